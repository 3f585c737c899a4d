//! Splits a byte stream into the protocol header and AMQP 0-9-1 frames.

use std::collections::VecDeque;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::WireError;

/// The last octet of every frame (AMQP 0-9-1 §4.2.3).
pub const FRAME_END: u8 = 0xCE;

/// Octets of a frame in addition to its payload: type, channel, size and end octet.
pub const FRAME_OVERHEAD_BYTES: usize = 8;

/// The first octets that a client sends. The server answers any other protocol header with this one (§4.2.2).
pub const PROTOCOL_HEADER: [u8; 8] = *b"AMQP\x00\x00\x09\x01";

const HEADER_BYTES: usize = 7;
/// The most memory that is allocated for the part of a frame that has not arrived yet.
const RESERVED_BYTES: usize = 256 << 10;

/// The frame types of §4.2.3.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum FrameKind {
    Method = 1,
    Header = 2,
    /// A piece of a content body.
    Body = 3,
    Heartbeat = 8,
}

/// The payload is a slice of the received bytes if the frame arrived in one piece.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub kind: FrameKind,
    /// The channel number; 0 for the connection.
    pub channel: u16,
    /// The octets between the frame header and the end octet.
    pub payload: Bytes,
}

/// The first eight octets of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProtocolHeader {
    /// `AMQP 0 0 9 1`.
    Amqp091,
    /// Another version of AMQP, or another protocol.
    Other {
        /// The received octets, at most eight.
        received: Bytes,
    },
}

/// Splits a byte stream into frames. A frame is copied only if it arrived in several pieces.
#[derive(Debug, Default)]
pub struct FrameDecoder {
    current: Bytes,
    later: VecDeque<Bytes>,
    partial: BytesMut,
}

impl FrameDecoder {
    pub fn new() -> FrameDecoder {
        FrameDecoder::default()
    }

    pub fn feed(&mut self, bytes: Bytes) {
        if bytes.is_empty() {
            return;
        }
        if self.current.is_empty() && self.later.is_empty() {
            self.current = bytes
        } else {
            self.later.push_back(bytes)
        }
    }

    /// Number of octets that were received but not yet returned.
    pub fn buffered_bytes(&self) -> usize {
        self.partial.len() + self.current.len() + self.later.iter().map(Bytes::len).sum::<usize>()
    }

    /// Takes the protocol header. Returns `None` while only the beginning of the AMQP 0-9-1 header has arrived. A
    /// client that sends `GET ` or starts a TLS handshake therefore gets its answer at once.
    pub fn protocol_header(&mut self) -> Option<ProtocolHeader> {
        self.gather(PROTOCOL_HEADER.len());
        if self.partial.is_empty() {
            return None;
        }
        if !PROTOCOL_HEADER.starts_with(&self.partial) {
            let max = self.partial.len().min(PROTOCOL_HEADER.len());
            return Some(ProtocolHeader::Other { received: Bytes::copy_from_slice(&self.partial[..max]) });
        }
        if self.partial.len() < PROTOCOL_HEADER.len() {
            return None;
        }
        self.partial.clear();
        Some(ProtocolHeader::Amqp091)
    }

    /// Returns the next complete frame. `frame_max` limits the size of the whole frame, or of the payload for body
    /// frames (0 = no limit). After an error, nothing more can be decoded, because the frame boundaries are lost.
    pub fn next_frame(&mut self, frame_max: u32) -> Result<Option<Frame>, WireError> {
        if self.partial.is_empty() {
            self.advance();
            if self.current.len() >= HEADER_BYTES {
                let total = frame_length(&self.current, frame_max)?;
                if self.current.len() >= total {
                    return parse(self.current.split_to(total)).map(Some);
                }
            }
        }
        self.gather(HEADER_BYTES);
        if self.partial.len() < HEADER_BYTES {
            return Ok(None);
        }
        let total = frame_length(&self.partial, frame_max)?;
        self.partial.reserve(total.min(RESERVED_BYTES).saturating_sub(self.partial.len()));
        self.gather(total);
        if self.partial.len() < total {
            return Ok(None);
        }
        parse(std::mem::take(&mut self.partial).freeze()).map(Some)
    }

    fn advance(&mut self) {
        if self.current.is_empty()
            && let Some(next) = self.later.pop_front()
        {
            self.current = next;
        }
    }

    /// Moves octets into `partial` until it has `total` octets, or no more are left.
    fn gather(&mut self, total: usize) {
        while self.partial.len() < total {
            self.advance();
            if self.current.is_empty() {
                return;
            }
            let count = (total - self.partial.len()).min(self.current.len());
            self.partial.put_slice(&self.current[..count]);
            self.current.advance(count);
            if self.current.is_empty() {
                // Even an empty slice keeps its buffer in memory.
                self.current = Bytes::new();
            }
        }
    }
}

/// The length of the whole frame. `head` has at least its first seven octets.
///
/// Some clients split bodies into payloads of `frame_max` octets, and forget the frame overhead. RabbitMQ accepts that,
/// so the payload of a body frame may have `frame_max` octets. A header frame may not be larger than `frame_max`, since
/// a consumer with the same limit could not receive it.
fn frame_length(head: &[u8], frame_max: u32) -> Result<usize, WireError> {
    let overhead_bytes = FRAME_OVERHEAD_BYTES as u32;
    let size_bytes = u32::from_be_bytes([head[3], head[4], head[5], head[6]]);
    let limit_bytes = match (frame_max, kind_of(head[0])?) {
        (0, _) => u32::MAX - overhead_bytes,
        (max, FrameKind::Body) => max,
        (max, _) => max.saturating_sub(overhead_bytes),
    };
    if size_bytes > limit_bytes {
        return Err(WireError::FrameTooLarge { size_bytes, limit_bytes });
    }
    Ok(size_bytes as usize + FRAME_OVERHEAD_BYTES)
}

fn kind_of(octet: u8) -> Result<FrameKind, WireError> {
    match octet {
        1 => Ok(FrameKind::Method),
        2 => Ok(FrameKind::Header),
        3 => Ok(FrameKind::Body),
        8 => Ok(FrameKind::Heartbeat),
        other => Err(WireError::FrameType(other)),
    }
}

fn parse(mut whole: Bytes) -> Result<Frame, WireError> {
    let kind = kind_of(whole[0])?;
    let channel = u16::from_be_bytes([whole[1], whole[2]]);
    let end = whole[whole.len() - 1];
    if end != FRAME_END {
        return Err(WireError::FrameEnd(end));
    }
    whole.advance(HEADER_BYTES);
    whole.truncate(whole.len() - 1);
    Ok(Frame { kind, channel, payload: whole })
}

pub fn write_heartbeat(out: &mut BytesMut) {
    out.put_slice(&[FrameKind::Heartbeat as u8, 0, 0, 0, 0, 0, 0, FRAME_END]);
}

#[cfg(test)]
#[path = "frame_tests.rs"]
mod tests;
