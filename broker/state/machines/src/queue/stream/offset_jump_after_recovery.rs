//! Makes a stream's next offset jump ahead after a restore from backup or a recovery from permanent quorum loss, so
//! that no offset is used twice.
//!
//! In both cases, the stream continues from an older or incomplete state. Readers may have seen offsets that this state
//! has not assigned yet. If new messages got them again, these readers would skip them. So the next offset jumps beyond
//! all that the stream can have assigned, unless its former end is known, or a user has chosen the size of the gap.
//!
//! The gap is pending until the next record arrives, because applications wait for the record before a stream's end.

use super::chunk::Chunk;
use super::state::Stream;
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::ids::QueueId;
use crate::packed_map::PackedMap;
use crate::queue::QueueMachine;
use crate::queue::numbering_after_recovery::NUMBERS_PER_INCARNATION;
use crate::{invariant, planted_bug};

/// The least jump.
pub(super) const JUMP: u64 = 1 << 32;
/// No stream reaches this offset, and later jumps from it still fit into Kafka's 63 bits.
pub(super) const HIGHEST_OFFSET: u64 = 1 << 62;
/// More messages than a stream takes in a millisecond.
const OFFSETS_PER_MS: u64 = 1 << 12;
/// The beginning of the year 2026.
const EPOCH_MS: u64 = 1_767_225_600_000;
/// A clock that shows a later time counts as showing this one, 2,000 years on. Offsets then stay far below 2^63.
const LATEST_MS: u64 = 1 << 46;

/// The offsets that readers may know, so that a new record must not get them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsedOffsets {
    /// All below this one.
    pub end: u64,
    /// Perhaps higher ones too. Only a jump is sure to pass them.
    pub is_open_ended: bool,
}

codec_struct! {
    UsedOffsets { end, is_open_ended }
}

/// The lowest offset that a jump reaches. The time tells two restores of one backup apart. `setbacks` grows with each
/// recovery of the group, so that offsets also ascend if it has lost its whole state.
pub(super) fn jump_target(now_ms: u64, setbacks: u64) -> u64 {
    now_ms.saturating_sub(EPOCH_MS).min(LATEST_MS) * OFFSETS_PER_MS + setbacks * JUMP
}

/// Where a jump would take a stream whose group is in the incarnation with this counter.
pub(crate) fn jump_target_in(incarnation: u32, now_ms: u64) -> u64 {
    jump_target(now_ms, 2 * u64::from(incarnation.saturating_sub(1)))
}

impl Stream {
    /// Lets the next record skip offsets. Only an entry has a time on which all replicas agree.
    pub(in crate::queue) fn skip_offsets(&mut self) {
        (self.must_jump, self.rewound_to) = (true, None);
    }

    /// Whether the next record skips an unknown number of offsets.
    pub fn must_jump(&self) -> bool {
        self.must_jump
    }

    /// Whether the next record gets a higher offset than [`Stream::next_offset`].
    pub fn has_pending_gap(&self) -> bool {
        self.must_jump || self.skip_to > self.next
    }

    pub fn used_offsets(&self) -> UsedOffsets {
        UsedOffsets { end: self.next.max(self.skip_to), is_open_ended: self.must_jump }
    }

    /// The end at the last recovery, if the user has chosen its gap.
    pub fn rewound_to(&self) -> Option<u64> {
        self.rewound_to
    }

    /// The offset of the next record. `target` is a [`jump_target`].
    pub(super) fn offset_after_gap(&self, target: u64) -> u64 {
        planted_bug!(NoJumpAfterRecovery => return self.next);
        let jumped = if self.must_jump { target.max(self.next + JUMP) } else { self.next };
        jumped.max(self.skip_to)
    }

    /// Skips offsets, if that is due.
    pub(super) fn jump(&mut self, target: u64) {
        if self.has_pending_gap() {
            self.close_chunk();
            self.next = self.offset_after_gap(target);
        }
        (self.must_jump, self.skip_to) = (false, 0);
    }

    /// Replaces a pending jump by a gap of this size.
    pub(super) fn choose_gap(&mut self, size: u64) {
        if std::mem::take(&mut self.must_jump) {
            self.skip_to = self.next.saturating_add(size).min(HIGHEST_OFFSET);
            self.rewound_to = Some(self.next);
        }
    }

    /// The number of messages in these entries.
    pub(in crate::queue) fn messages_in(&self, entries: &dyn Fn(u64) -> bool) -> u64 {
        let payloads = self.payloads_from(0).filter(|payload| entries(payload.index));
        payloads.map(|payload| payload.end() - payload.first.max(self.floor)).sum()
    }

    /// Removes the messages that were in lost entries, and returns their number. The others keep their offsets. Adds
    /// the index of each lost payload to `gone`.
    pub(in crate::queue) fn lose(&mut self, is_lost: &dyn Fn(u64) -> bool, gone: &mut Vec<u64>) -> u64 {
        if !self.indexes().any(is_lost) {
            return 0;
        }
        let messages = self.messages();
        self.close_chunk();
        // The retry of a lost batch must be stored.
        self.producers = Default::default();
        let (chunks, mut left) = (std::mem::take(&mut self.chunks), PackedMap::default());
        let mut payloads = self.payloads.iter();
        for chunk in chunks {
            // What is left of a chunk becomes one chunk for each run of offsets.
            let mut runs: Vec<Chunk> = Vec::new();
            for payload in payloads.by_ref().take(chunk.payloads as usize) {
                if is_lost(payload.index) {
                    gone.push(payload.index);
                    continue;
                }
                if runs.last().is_none_or(|run| run.end() != payload.first) {
                    let (last_ms, max_timestamp, filter) = (chunk.last_ms, chunk.max_timestamp, chunk.filter.clone());
                    let (first, aborted) = (payload.first, chunk.aborted.clone());
                    runs.push(Chunk { first, last_ms, max_timestamp, filter, aborted, ..Chunk::default() });
                }
                runs.last_mut().into_iter().for_each(|run| run.add(&payload));
                left.insert(payload);
            }
            match runs.first().is_some_and(|run| run.count == chunk.count) {
                true => self.chunks.push_back(chunk),
                false => self.chunks.extend(runs),
            }
        }
        let stray = payloads.next();
        invariant!(stray.is_none(), "each payload belongs to a chunk");
        drop(payloads);
        self.payloads = left;
        self.derive();
        messages - self.messages()
    }
}

impl QueueMachine {
    /// A number that is 0 in a group that has never lost anything, and grows with each recovery. The numbers of dead
    /// letters show this: they skip a range with each incarnation, and half a range after lost entries.
    pub(super) fn recovery_counter(&self) -> u64 {
        self.dead_letters.last() / (NUMBERS_PER_INCARNATION / 2)
    }

    /// What a stream has used, also if it is yet to be created, or was just deleted. `None` if that is not known.
    pub fn used_offsets(&self, queue: QueueId) -> Option<UsedOffsets> {
        match self.stream(queue) {
            Some(stream) => Some(stream.used_offsets()),
            None if self.deleted.contains(queue) => self.deleted_stream.filter(|it| it.0 == queue).map(|it| it.1),
            None => Some(UsedOffsets { end: 0, is_open_ended: self.recovery_counter() > 0 }),
        }
    }

    pub(in crate::queue) fn has_offset_gaps(&self) -> bool {
        self.streams().any(|(_, stream)| stream.skip_to > 0 || stream.rewound_to.is_some())
    }

    pub(in crate::queue) fn encode_offset_gaps(&self, out: &mut Writer) {
        self.streams().for_each(|(_, stream)| (stream.skip_to, stream.rewound_to).encode(out));
    }

    pub(in crate::queue) fn decode_offset_gaps(&mut self, input: &mut Reader) -> Result<(), DecodeError> {
        for (_, stream) in self.streams_mut() {
            (stream.skip_to, stream.rewound_to) = Codec::decode(input)?;
        }
        Ok(())
    }
}
