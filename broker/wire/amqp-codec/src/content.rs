//! Encodes and decodes AMQP 0-9-1 content headers, and splits message bodies into frames.

use bytes::{BufMut, Bytes, BytesMut};

use crate::frame::{FRAME_END, FRAME_OVERHEAD_BYTES, FrameKind};
use crate::{ArgumentReader, BASIC_CLASS, Properties, WireError};

/// Size of the class, weight and body size, which precede the property list.
const FIXED_BYTES: usize = 12;

/// A content header (AMQP 0-9-1 §4.2.6.1).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContentHeader {
    /// The class of the method that the header belongs to.
    pub class_id: u16,
    /// Unused; must be zero.
    pub weight: u16,
    pub body_bytes: u64,
    /// The property list, validated and kept as received.
    pub properties: Properties,
}

impl ContentHeader {
    /// Decodes the payload of a header frame.
    pub fn decode(payload: Bytes) -> Result<ContentHeader, WireError> {
        let mut from = ArgumentReader::new(payload);
        let class_id = from.short()?;
        let weight = from.short()?;
        let body_bytes = from.long_long()?;
        let properties = Properties::parse(from.rest())?;
        Ok(ContentHeader { class_id, weight, body_bytes, properties })
    }

    /// The size of a header frame whose property list has `properties_bytes` octets. A header must fit into a single
    /// frame (§4.2.6.1).
    pub fn frame_bytes(properties_bytes: usize) -> usize {
        FRAME_OVERHEAD_BYTES + FIXED_BYTES + properties_bytes
    }

    /// Appends a complete header frame of the basic class. `properties` has the form of [`Properties::as_bytes`].
    pub fn encode(channel: u16, body_bytes: u64, properties: &[u8], out: &mut BytesMut) {
        out.put_u8(FrameKind::Header as u8);
        out.put_u16(channel);
        out.put_u32((FIXED_BYTES + properties.len()) as u32);
        out.put_u16(BASIC_CLASS);
        out.put_u16(0);
        out.put_u64(body_bytes);
        out.put_slice(properties);
        out.put_u8(FRAME_END);
    }
}

/// Splits a body into the payloads of body frames, without copying. Each frame has at most `frame_max` octets (0 = no
/// limit). An empty body has no frame.
pub fn body_frames(body: &Bytes, frame_max: u32) -> impl Iterator<Item = Bytes> + '_ {
    let piece = match frame_max {
        0 => body.len().max(1),
        max => (max as usize).saturating_sub(FRAME_OVERHEAD_BYTES).max(1),
    };
    (0..body.len()).step_by(piece).map(move |at| body.slice(at..(at + piece).min(body.len())))
}

/// Appends the first part of a body frame, for a payload of `payload_bytes` octets. The caller appends the payload and
/// calls [`write_frame_end`].
pub fn write_body_frame(channel: u16, payload_bytes: usize, out: &mut BytesMut) {
    out.put_u8(FrameKind::Body as u8);
    out.put_u16(channel);
    out.put_u32(payload_bytes as u32);
}

pub fn write_frame_end(out: &mut BytesMut) {
    out.put_u8(FRAME_END);
}
