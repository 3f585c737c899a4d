//! Compresses and decompresses record batches.

use std::io::{self, ErrorKind, Read, Write};

use bytes::Bytes;
use holdfast_machines::queue::BatchHeader;
use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

/// Java's Snappy starts with this and two versions, and then has blocks with their sizes. Others send one bare block.
const XERIAL: &[u8] = b"\x82SNAPPY\0";

/// In the order of their numbers in a batch's attributes. Only the records are compressed, never the header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Compression {
    pub const ALL: [Compression; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// `None` for the numbers 5 to 7, which Kafka has not assigned.
    pub fn of(batch: &BatchHeader) -> Option<Compression> {
        Self::ALL.get(batch.attributes as usize & 7).copied()
    }

    /// Fails with [`ErrorKind::FileTooLarge`] as soon as the result exceeds `most` bytes.
    pub(super) fn decompress(self, packed: Bytes, max_bytes: usize) -> io::Result<Bytes> {
        let read = |from: &mut dyn Read| {
            let mut plain = Vec::with_capacity(max_bytes.min(4 * packed.len()));
            // One byte more tells a result that is too large from one that just fits.
            from.take(max_bytes as u64 + 1).read_to_end(&mut plain).map(|_| Bytes::from(plain))
        };
        let plain = match self {
            Self::None => packed.clone(),
            Self::Gzip => read(&mut flate2::bufread::MultiGzDecoder::new(&packed[..]))?,
            Self::Snappy => decompress_snappy(&packed, max_bytes)?.into(),
            Self::Lz4 => read(&mut FrameDecoder::new(&packed[..]))?,
            Self::Zstd => read(&mut zstd::Decoder::with_buffer(&packed[..])?)?,
        };
        if plain.len() <= max_bytes { Ok(plain) } else { Err(ErrorKind::FileTooLarge.into()) }
    }

    /// Appends to `out`.
    pub(super) fn compress(self, plain: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Self::None => out.write_all(plain),
            Self::Gzip => flate2::bufread::GzEncoder::new(plain, Default::default()).read_to_end(out).map(drop),
            Self::Snappy => out.write_all(&snap::raw::Encoder::new().compress_vec(plain)?),
            Self::Lz4 => {
                let mut encoder = FrameEncoder::with_frame_info(FrameInfo::new().block_size(BlockSize::Max64KB), out);
                encoder.write_all(plain)?;
                Ok(encoder.try_finish()?)
            }
            Self::Zstd => out.write_all(&zstd::bulk::compress(plain, 0)?),
        }
    }
}

fn decompress_snappy(packed: &[u8], max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    let mut add = |block: &[u8]| -> io::Result<()> {
        let start = plain.len();
        // A block announces its size, which is checked before memory is taken for it.
        let end = Some(start + snap::raw::decompress_len(block)?).filter(|end| *end <= max_bytes);
        plain.resize(end.ok_or(ErrorKind::FileTooLarge)?, 0);
        snap::raw::Decoder::new().decompress(block, &mut plain[start..])?;
        Ok(())
    };
    let Some(mut rest) = packed.strip_prefix(XERIAL).and_then(|rest| rest.get(8..)) else {
        return add(packed).map(|()| plain);
    };
    while !rest.is_empty() {
        let (size, after) = rest.split_first_chunk().ok_or(ErrorKind::UnexpectedEof)?;
        rest = after;
        add(rest.split_off(..u32::from_be_bytes(*size) as usize).ok_or(ErrorKind::UnexpectedEof)?)?;
    }
    Ok(plain)
}
