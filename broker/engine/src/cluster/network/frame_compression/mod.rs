//! Compresses the network frames that members send each other.
//!
//! A *short frame* stands for an ordinary frame with one message or one envelope of Raft messages, parts of which are
//! compressed or left out.
//!
//! Each part is compressed alone, and has the data of only one queue. So its size tells one virtual host nothing about
//! the messages of another, or about the metadata.
//!
//! | file | holds |
//! |---|---|
//! | `wire_format` | the encoding |
//! | `zstd_blocks` | zstd, and the blocks that were compressed lately |
//! | `omit_known_messages` | the packs of streams that both sides have |

mod omit_known_messages;
#[cfg(test)]
mod tests;
pub(crate) mod wire_format;
mod zstd_blocks;

use std::ops::Range;

use bytes::Bytes;
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::{Codec, DecodeError, Message, Pieces, batch_ranges};
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::queue::stored_size;
use holdfast_machines::time::Instant;
use holdfast_replica::Envelope;

use crate::cluster::network::peer_message::{ENVELOPE_FRAME, PeerMessage, SHORT_FRAME};
use crate::cluster::network::peers::Lane;
use crate::cluster::replicas::workers::Shape;
use crate::cx::config::Compression;
use crate::cx::metrics::TrafficSavings;
use crate::peer_protocol::raft_group_ids::TRANSIENT;
use crate::peer_protocol::stream_reads::ReaderMessage;
use omit_known_messages::Packs;
use wire_format::{MAX_BYTES, Part, ShortFrame};
use zstd_blocks::{BlockCompressor, MIN_BYTES};

#[derive(Default)]
pub(crate) struct FrameCompressor {
    are_read: bool,
    /// The setting, once all members can read short frames.
    compression: Compression,
    blocks: BlockCompressor,
    pub(crate) packs: Packs,
}

impl FrameCompressor {
    pub(super) fn compresses(&self) -> bool {
        self.compression != Compression::None
    }

    pub(super) fn may_shorten_envelopes(&self) -> bool {
        self.compresses() || self.packs.has_any_to_omit()
    }

    /// `None` if the message is to be sent as it is.
    pub(super) fn of_message(&mut self, message: &PeerMessage, savings: &mut TrafficSavings) -> Option<Bytes> {
        if !(MIN_BYTES..=MAX_BYTES).contains(&compressible_bytes(message)) {
            return None;
        }
        let frame = Some(message.to_bytes()).filter(|frame| frame.len() <= MAX_BYTES)?;
        // A batch becomes part of an entry as it is, so the leader can pass the same block on to its followers.
        let start = if let PeerMessage::Commands { batch, .. } = message { frame.len() - batch.len() } else { 0 };
        let part = self.compressed(&frame[start..], savings)?;
        Some(ShortFrame::of(&frame, vec![(start..frame.len(), part)]).to_bytes())
    }

    /// `None` if the envelope is to be sent as it is.
    pub(super) fn of_envelope(
        &mut self,
        to: MemberId,
        bytes: &Pieces,
        shape: Shape,
        savings: &mut TrafficSavings,
    ) -> Option<Bytes> {
        if !(MIN_BYTES..MAX_BYTES).contains(&bytes.len()) {
            return None;
        }
        let (missing_tag, head): (&[u8], _) = match shape {
            Shape::Frame => (&[], bytes.first().slice(1..)),
            Shape::Message(Lane::InOrder) => (&[ENVELOPE_FRAME], bytes.first().clone()),
            Shape::Message(Lane::Beside) => return None,
        };
        let group = Envelope::group_of(&head).ok().filter(|group| is_one_queue(*group))?;
        if !self.compresses() && !self.packs.may_omit(group, to) {
            return None;
        }
        let pieces: Vec<&[u8]> = std::iter::once(missing_tag).chain(bytes.iter().map(Bytes::as_ref)).collect();
        let frame = Bytes::from(pieces.concat());
        let mut replaced = Vec::new();
        for range in blocks_of(&frame) {
            if let Some((length, checksum)) = self.packs.omit(group, to, &frame[range.clone()]) {
                savings.pack_bytes += length as u64;
                replaced.push((range.end - length..range.end, Part::Pack { length: length as u32, group, checksum }));
            } else if let Some(part) = self.compressed(&frame[range.clone()], savings) {
                replaced.push((range, part));
            }
        }
        (!replaced.is_empty()).then(|| ShortFrame::of(&frame, replaced).to_bytes())
    }

    fn compressed(&mut self, plain: &[u8], savings: &mut TrafficSavings) -> Option<Part> {
        let bytes = match self.compression {
            Compression::None => return None,
            Compression::Zstd => self.blocks.compress(plain)?,
        };
        savings.compression_bytes += plain.len().saturating_sub(bytes.len()) as u64;
        Some(Part::Zstd { length: plain.len() as u32, bytes })
    }

    /// The ordinary frame for any frame that has arrived. `None` if it needs a pack that is no longer here: Raft then
    /// sends the entry again, and in full.
    pub(crate) fn expand(&mut self, frame: Bytes) -> Result<Option<Bytes>, DecodeError> {
        if frame.first() != Some(&SHORT_FRAME) {
            return Ok(Some(frame));
        }
        let ShortFrame { length, parts, .. } = ShortFrame::from_bytes(&frame)?;
        let wrong_length = DecodeError::Invalid("the parts of a short frame do not have its length");
        let mut whole = Vec::with_capacity(length);
        for part in parts {
            let remaining = length - whole.len();
            let bytes = match part {
                Part::Plain { bytes } => bytes,
                Part::Zstd { length, bytes } => self.blocks.decompress(&bytes, remaining.min(length as usize))?,
                Part::Pack { group, checksum, .. } => match self.packs.take_built(group, checksum) {
                    Some(contents) => contents,
                    None => return Ok(None),
                },
            };
            if bytes.len() > remaining {
                return Err(wrong_length);
            }
            whole.extend_from_slice(&bytes);
        }
        if whole.len() == length { Ok(Some(whole.into())) } else { Err(wrong_length) }
    }

    pub(crate) fn end_round(&mut self) {
        self.blocks.end_round();
    }

    /// Whether all members can read short frames.
    pub(crate) fn are_read(&self) -> bool {
        self.are_read
    }

    /// `version` is the cluster's.
    pub(crate) fn tick(&mut self, version: Option<MachineVersion>, compression: Compression, now: Instant) {
        self.are_read = version >= Some(MachineVersion::SHORT_FRAMES);
        self.compression = if self.are_read { compression } else { Compression::None };
        self.blocks.tick();
        self.packs.tick(now);
    }
}

/// A frame as the simulator sees it on a link, with zeros in place of the packs that only its receiver has.
pub(crate) fn overheard(mut frame: Bytes) -> Result<Bytes, DecodeError> {
    if frame.first() == Some(&SHORT_FRAME) {
        let mut short = ShortFrame::from_bytes(&frame)?;
        for part in &mut short.parts {
            if let Part::Pack { length, .. } = *part {
                *part = Part::Plain { bytes: vec![0; short.length.min(length as usize)].into() };
            }
        }
        frame = short.to_bytes();
    }
    FrameCompressor::default().expand(frame).map(Option::unwrap_or_default)
}

/// The transient queues of all virtual hosts share a group.
fn is_one_queue(group: RaftGroupId) -> bool {
    group != RaftGroupId::META && group.0 & TRANSIENT == 0
}

/// The size of the clients' data in a message. 0 unless these are known to be of one virtual host.
fn compressible_bytes(message: &PeerMessage) -> usize {
    let size = |message: &Message| stored_size(message) as usize;
    match message {
        PeerMessage::Commands { group, batch } if is_one_queue(*group) => batch.len(),
        PeerMessage::QueueEffect { effect, .. } => effect.content.as_ref().map_or(0, size),
        PeerMessage::Outstanding { deliveries, .. } => deliveries.iter().flat_map(|it| &it.content).map(size).sum(),
        PeerMessage::Stream(ReaderMessage::Messages(range)) => range.records.iter().map(|it| size(&it.message)).sum(),
        PeerMessage::DirectReply { message, .. } | PeerMessage::OfferReply { message, .. } => size(message),
        _ => 0,
    }
}

/// What is compressed separately in the frame of an envelope: each batch of an append, or else all of it.
fn blocks_of(frame: &Bytes) -> Vec<Range<usize>> {
    let envelope = frame.slice(1..);
    let Some(payloads) = Envelope::payload_ranges(&envelope) else { return std::iter::once(0..frame.len()).collect() };
    let batches = |payload: Range<usize>| {
        let start = 1 + payload.start;
        batch_ranges(envelope.slice(payload)).map(move |batch| start + batch.start..start + batch.end)
    };
    payloads.into_iter().flat_map(batches).collect()
}
