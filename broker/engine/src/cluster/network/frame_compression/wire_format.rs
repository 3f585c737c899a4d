//! The wire format of a compressed frame between members, called a *short frame*.
//!
//! ```text
//! short frame = SHORT_FRAME | the ordinary frame's first byte | its length varint | count varint | part…
//! ```

use std::ops::Range;

use bytes::Bytes;
use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::codec_enum;
use holdfast_machines::ids::RaftGroupId;

use crate::cluster::network::peer_message::SHORT_FRAME;
use crate::peer_protocol::payload_references::Checksum;

/// No short frame stands for more. A larger one would hold up the core threads of both sides.
pub(super) const MAX_BYTES: usize = 16 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Plain {
        bytes: Bytes,
    },
    /// `length` is the size before compression.
    Zstd {
        length: u32,
        bytes: Bytes,
    },
    /// The messages of a pack that the receiver has built.
    Pack {
        length: u32,
        group: RaftGroupId,
        checksum: Checksum,
    },
}

codec_enum!(Part, "part of a short frame" { 0 => Plain { bytes }, 1 => Zstd { length, bytes }, 2 => Pack { length, group, checksum } });

pub(super) struct ShortFrame {
    /// For [`crate::is_sent_again`].
    pub first_byte: u8,
    pub length: usize,
    pub parts: Vec<Part>,
}

impl ShortFrame {
    /// The frame with a part in place of each range. The ranges ascend.
    pub(super) fn of(frame: &Bytes, replaced: Vec<(Range<usize>, Part)>) -> Self {
        let plain = |range: Range<usize>| (!range.is_empty()).then(|| Part::Plain { bytes: frame.slice(range) });
        let (mut parts, mut done) = (Vec::new(), 0);
        for (range, part) in replaced {
            parts.extend(plain(done..range.start));
            parts.push(part);
            done = range.end;
        }
        parts.extend(plain(done..frame.len()));
        Self { first_byte: frame.first().copied().unwrap_or_default(), length: frame.len(), parts }
    }
}

impl Codec for ShortFrame {
    fn encode(&self, out: &mut Writer) {
        out.raw(&[SHORT_FRAME, self.first_byte]);
        out.varint(self.length as u64);
        self.parts.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        input.skip(1)?;
        Ok(Self { first_byte: input.u8()?, length: length(input)?, parts: Codec::decode(input)? })
    }
}

fn length(input: &mut Reader) -> Result<usize, DecodeError> {
    let length = usize::try_from(input.varint()?).ok().filter(|length| *length <= MAX_BYTES);
    length.ok_or(DecodeError::Invalid("a short frame stands for too many bytes"))
}

/// The memory that a frame of another member takes once it is handled. A driver must bound its inputs by this, and not
/// by the bytes that have arrived.
pub fn expanded_bytes(frame: &Bytes) -> usize {
    match frame[..] {
        [SHORT_FRAME, _, ..] => length(&mut Reader::at(frame.clone(), 2)).unwrap_or(0).max(frame.len()),
        _ => frame.len(),
    }
}
