//! Makes a stream's next offset jump ahead after a restore from backup or a recovery from permanent quorum loss, so
//! that no offset is used twice.
//!
//! In both cases, the stream continues from an older or incomplete state. Readers may have seen offsets that this state
//! has not assigned yet. If new messages got them again, these readers would skip them. So the next offset jumps beyond
//! all that the stream can have assigned.

use super::chunk::Chunk;
use super::state::Stream;
use crate::packed_map::PackedMap;
use crate::{invariant, planted_bug};

/// The least jump.
pub(super) const JUMP: u64 = 1 << 32;
/// More messages than a stream takes in a millisecond.
const OFFSETS_PER_MS: u64 = 1 << 12;
/// The beginning of the year 2026.
const EPOCH_MS: u64 = 1_767_225_600_000;
/// A clock that shows a later time counts as showing this one, 2,000 years on. Offsets then stay far below 2^63.
const LATEST_MS: u64 = 1 << 46;

impl Stream {
    /// Lets the next entry skip offsets. Only an entry has a time on which all replicas agree.
    pub(in crate::queue) fn skip_offsets(&mut self) {
        self.must_jump = true;
    }

    /// Whether the next entry skips offsets.
    pub fn must_jump(&self) -> bool {
        self.must_jump
    }

    /// Skips offsets, if that is due. The time tells two restores of one backup apart. `setbacks` grows with each
    /// recovery of the group, so that offsets also ascend if it has lost its whole state.
    pub(super) fn jump(&mut self, now_ms: u64, setbacks: u64) {
        if !std::mem::take(&mut self.must_jump) {
            return;
        }
        planted_bug!(NoJumpAfterRecovery => return);
        self.close_chunk();
        let by_time = now_ms.saturating_sub(EPOCH_MS).min(LATEST_MS) * OFFSETS_PER_MS;
        self.next = (self.next + JUMP).max(by_time + setbacks * JUMP);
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
