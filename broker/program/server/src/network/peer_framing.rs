//! The framing of peer connections: `length: u32` (of the payload, big-endian), `checksum: u32` (crc32c over the length
//! and the payload), then the payload.
//!
//! TLS already protects the bytes on the wire; the checksum also covers this program's own buffers, so that a fault
//! there ends a link and never reaches a journal.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use holdfast_machines::codec::Pieces;
use holdfast_machines::invariant;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Bytes before each payload.
pub const HEADER_BYTES: usize = 8;

/// The largest payload. A message body of 128 MiB is sent as one entry, and everything else is much smaller. A false
/// length takes no memory, since the system gives pages only as bytes arrive.
pub const MAX_PAYLOAD_BYTES: usize = 144 << 20;
const _: () = assert!(MAX_PAYLOAD_BYTES >= (128 << 20) + holdfast_engine::FRAME_OVERHEAD_BYTES);

/// Bytes that a reader allocates at a time.
const READ_BYTES: usize = 64 << 10;
/// The reader allocates a new buffer when less than this is left of the present one. Until then, payloads share the
/// buffer. With a buffer for each read, every small message would take a page of memory.
const MIN_SPARE_BYTES: usize = 4 << 10;

/// The bytes of a link are not valid frames. The link is closed.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    #[error("a frame claims {0} bytes, over the limit of {MAX_PAYLOAD_BYTES}")]
    TooLarge(usize),
    #[error("a frame's checksum is wrong (stated {stated:08x}, computed {computed:08x})")]
    Checksum { stated: u32, computed: u32 },
    #[error("the connection ended inside a frame")]
    CutShort,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The pieces of the frame for `payload`, which the caller has checked to be at most [`MAX_PAYLOAD_BYTES`] long.
pub fn framed(payload: Pieces) -> impl Iterator<Item = Bytes> {
    std::iter::once(header(&payload)).chain(payload)
}

fn header(payload: &Pieces) -> Bytes {
    invariant!(payload.len() <= MAX_PAYLOAD_BYTES, "the caller has checked the length of a frame");
    let length = payload.len() as u32;
    let mut out = BytesMut::with_capacity(HEADER_BYTES);
    out.put_u32(length);
    out.put_u32(checksum(length, payload.iter()));
    out.freeze()
}

fn checksum<'a>(length: u32, payload: impl IntoIterator<Item = &'a Bytes>) -> u32 {
    payload.into_iter().fold(holdfast_checksum::crc32c(&length.to_be_bytes()), |sum, piece| {
        holdfast_checksum::crc32c_append(sum, piece)
    })
}

/// Splits a stream into payloads without copying them.
#[derive(Default)]
pub struct FrameReader {
    buffer: BytesMut,
}

impl FrameReader {
    /// The next payload, or `None` at the end of the stream. The end must not be within a frame.
    pub async fn next(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> Result<Option<Bytes>, FrameError> {
        loop {
            if let Some(payload) = self.take()? {
                return Ok(Some(payload));
            }
            // A frame gets all its space at once, so that it is not copied again and again while it arrives.
            let spare = self.buffer.capacity() - self.buffer.len();
            let missing = self.head().map(|(length, _)| HEADER_BYTES + length as usize - self.buffer.len());
            if spare < missing.unwrap_or(MIN_SPARE_BYTES) {
                let mut larger = BytesMut::with_capacity(self.buffer.len() + missing.unwrap_or(0).max(READ_BYTES));
                larger.extend_from_slice(&self.buffer);
                self.buffer = larger;
            }
            if stream.read_buf(&mut self.buffer).await? == 0 {
                return if self.buffer.is_empty() { Ok(None) } else { Err(FrameError::CutShort) };
            }
        }
    }

    /// Bytes that have arrived and were not returned yet.
    pub fn buffered(&self) -> usize {
        self.buffer.len()
    }

    /// The length and the checksum of the next frame, if they have arrived.
    fn head(&self) -> Option<(u32, u32)> {
        let mut head = self.buffer.get(..HEADER_BYTES)?;
        Some((head.get_u32(), head.get_u32()))
    }

    /// The next payload, if it has arrived completely.
    pub fn take(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some((length, stated)) = self.head() else { return Ok(None) };
        let size = length as usize;
        if size > MAX_PAYLOAD_BYTES {
            return Err(FrameError::TooLarge(size));
        }
        if self.buffer.len() < HEADER_BYTES + size {
            return Ok(None);
        }
        self.buffer.advance(HEADER_BYTES);
        let payload = self.buffer.split_to(size).freeze();
        match checksum(length, [&payload]) {
            computed if computed == stated => Ok(Some(payload)),
            computed => Err(FrameError::Checksum { stated, computed }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(payloads: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::new();
        for payload in payloads {
            let pieces =
                Pieces::spliced(Bytes::new(), payload.chunks(1000).map(|it| (0, it.to_vec().into())).collect());
            out.extend_from_slice(&header(&pieces));
            out.extend_from_slice(payload);
        }
        out
    }

    /// Guards against this bug: with little memory and many small messages the memory alarm never ended, and publishers
    /// waited for ever.
    #[tokio::test]
    async fn small_payloads_share_one_buffer() {
        let (mut sender, mut stream) = tokio::io::duplex(1 << 16);
        let mut reader = FrameReader::default();
        let mut kept = Vec::new();
        for _ in 0..100 {
            tokio::io::AsyncWriteExt::write_all(&mut sender, &framed(&[&[7; 100]])).await.unwrap();
            kept.push(reader.next(&mut stream).await.unwrap().unwrap());
        }
        let places = kept.iter().map(|payload| payload.as_ptr() as usize);
        let spread = places.clone().max().unwrap() - places.min().unwrap();
        assert_eq!(spread, 99 * (100 + HEADER_BYTES), "one after the other");
    }

    fn read_all(bytes: &[u8], piece: usize) -> Result<Vec<Bytes>, FrameError> {
        let mut reader = FrameReader::default();
        let mut out = Vec::new();
        for part in bytes.chunks(piece) {
            reader.buffer.extend_from_slice(part);
            while let Some(payload) = reader.take()? {
                out.push(payload);
            }
        }
        Ok(out)
    }

    #[test]
    fn frames_are_whole_however_the_stream_is_split() {
        let payloads: [&[u8]; 4] = [b"one", b"", &[7; 3000], b"last"];
        let bytes = framed(&payloads);
        for piece in [1, 2, 7, 8, 9, 1000, bytes.len()] {
            assert_eq!(read_all(&bytes, piece).unwrap(), payloads, "in pieces of {piece}");
        }
    }

    #[test]
    fn a_changed_byte_in_a_frame_never_yields_a_payload() {
        let bytes = framed(&[b"payload"]);
        for at in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[at] ^= 0x10;
            assert!(!matches!(read_all(&bad, 64), Ok(payloads) if !payloads.is_empty()), "byte {at}");
        }
    }

    #[test]
    fn a_frame_length_over_the_limit_is_refused() {
        let mut bytes = (MAX_PAYLOAD_BYTES as u32 + 1).to_be_bytes().to_vec();
        bytes.extend_from_slice(&[0; 4]);
        assert!(matches!(read_all(&bytes, 8), Err(FrameError::TooLarge(_))));
    }

    #[tokio::test]
    async fn a_stream_may_end_between_frames_but_not_inside_one() {
        let bytes = framed(&[b"payload"]);
        let mut whole = &bytes[..];
        let mut reader = FrameReader::default();
        assert_eq!(reader.next(&mut whole).await.unwrap().unwrap(), &b"payload"[..]);
        assert!(reader.next(&mut whole).await.unwrap().is_none());
        let mut cut = &bytes[..bytes.len() - 1];
        assert!(matches!(FrameReader::default().next(&mut cut).await, Err(FrameError::CutShort)));
    }
}
