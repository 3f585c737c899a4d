//! Deletes the oldest messages of a stream when they exceed its age or size limit, or on request.
//!
//! Messages are dropped in whole chunks, and never early:
//!
//! - By age: once the last message of the chunk is older than the limit.
//! - By size: once the later chunks alone have the size of the limit. The messages that were written last stay, so
//!   that readers at the end get them whatever the limit is.
//! - On request: once all its messages are trimmed.
//!
//! Age and size drop nothing from the first open transaction on, and leave readers some time once it has ended.
//!
//! A chunk that is due gives its queue a deadline, as a message with a time to live does.

use super::chunk::Chunk;
use super::offset_lookup::StreamStart;
use super::state::Stream;
use crate::invariant;
use crate::{MachineVersion, planted_bug};

/// The earliest deadline, since 0 stands for none.
const AT_ONCE: u64 = 1;
/// How long readers have for the messages that a transaction has held back, whatever the limits are.
const GRACE_MS: u64 = 30_000;

impl Stream {
    /// Group time at which the first chunk is dropped.
    pub(in crate::queue) fn deadline_ms(&self) -> Option<u64> {
        let chunk = self.chunks.front()?;
        if chunk.end() <= self.floor {
            return Some(AT_ONCE);
        }
        if self.tail.has_open_transaction() && chunk.end() > self.stable_offset() {
            return None;
        }
        self.due_ms(chunk, self.bytes - u64::from(chunk.bytes)).map(|at_ms| at_ms.max(chunk.kept_until_ms))
    }

    /// Called when a transaction has ended, which may have let readers go on from the offset `held_from`.
    pub(super) fn keep_released(&mut self, held_from: u64, now_ms: u64) {
        if self.stable_offset() == held_from {
            return;
        }
        let (until_ms, mut rest) = (now_ms.saturating_add(GRACE_MS), 0);
        for place in (self.chunks.partition_point(|chunk| chunk.end() <= held_from)..self.chunks.len()).rev() {
            if self.due_ms(&self.chunks[place], rest).is_some_and(|at_ms| at_ms < until_ms) {
                self.chunks[place].kept_until_ms = until_ms;
            }
            rest += u64::from(self.chunks[place].bytes);
        }
    }

    /// When a chunk exceeds the limits, if the later ones have `rest` bytes.
    fn due_ms(&self, chunk: &Chunk, rest: u64) -> Option<u64> {
        planted_bug!(RetentionEarly => let rest = self.bytes);
        let is_excess = self.rules.max_bytes.is_some_and(|max| rest >= max) && chunk.end() <= self.last_entry.1;
        if is_excess {
            return Some(AT_ONCE);
        }
        self.rules.max_age_ms.map(|age_ms| chunk.last_ms.max(self.restored_ms).saturating_add(age_ms).saturating_add(1))
    }

    /// Drops the chunks that are due at `up_to_ms`, until `may_move` payloads are gone. Adds the index of each payload
    /// to `gone`.
    pub(in crate::queue) fn expire(
        &mut self,
        up_to_ms: u64,
        version: MachineVersion,
        may_move: &mut usize,
        gone: &mut Vec<u64>,
    ) {
        while *may_move > 0
            && self.deadline_ms().is_some_and(|at_ms| at_ms <= up_to_ms)
            && let Some(chunk) = self.chunks.pop_front()
        {
            invariant!(
                self.payloads.first().is_some_and(|payload| payload.first == chunk.first),
                "the first chunk begins with the first payload"
            );
            self.record_removed(chunk.first..chunk.end(), self.committed_end());
            gone.extend((0..chunk.payloads).filter_map(|_| self.payloads.pop_first()).map(|payload| payload.index));
            *may_move = may_move.saturating_sub(chunk.payloads as usize);
            self.bytes -= u64::from(chunk.bytes);
            self.loose.remove(&chunk.first);
            self.transactions.release(&chunk.aborted);
            if version >= MachineVersion::KAFKA {
                self.floor = self.floor.max(chunk.end());
            }
        }
        if self.chunks.is_empty() {
            invariant!(self.payloads.is_empty() && self.bytes == 0, "payloads are dropped with their chunks");
            self.open_since_ms = None;
        }
    }

    /// Removes the messages before a place, and returns their number.
    pub(super) fn trim(&mut self, before: StreamStart) -> u64 {
        let messages = self.messages();
        self.floor = self.locate(before);
        invariant!(self.floor <= self.next, "only assigned offsets are trimmed");
        messages - self.messages()
    }

    /// Called when the group's time has jumped at the end of a drift. The jump does not count towards the age of the
    /// messages that arrived without cluster time.
    pub(in crate::queue) fn postpone(&mut self, by_ms: u64) {
        let Some(from) = self.no_cluster_time_from.take() else { return };
        for chunk in self.chunks.iter_mut().rev().take_while(|chunk| chunk.end() > from) {
            chunk.last_ms = chunk.last_ms.saturating_add(by_ms);
        }
    }
}
