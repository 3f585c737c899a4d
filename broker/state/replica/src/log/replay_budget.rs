//! Keeps restarts fast by limiting the amount of Raft log that a member must replay at startup. All its Raft groups
//! share this limit.
//!
//! See docs/internals/decisions.md, "Checkpoints".
//!
//! A group's *tail* is what it has applied since its last checkpoint. Each group limits its own tail, but thousands of
//! tails add up to gigabytes. So the groups with the longest tails take early checkpoints.

use std::cmp::Reverse;

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;

use crate::host::Host;
use crate::log::compaction::ENTRY_OVERHEAD_BYTES;

/// Replaying an entry costs about as much as reading this many more bytes.
pub(crate) const ENTRY_REPLAY_BYTES: u64 = 512;
/// The tails are added up each time this fraction of the budget was applied, since that visits every group.
const CHECKS_PER_BUDGET: u64 = 16;
/// A tail pays for a checkpoint once it has this many times its size. Such checkpoints take an eighth of the writes.
pub(crate) const MIN_GAIN: u64 = 7;
/// A shutdown leaves this fraction of the budget.
const LEFT_AT_SHUTDOWN: u64 = 16;

#[derive(Clone, Copy, Default)]
pub(crate) struct Tail {
    entries: u64,
    bytes: u64,
}

impl Tail {
    pub fn add_entry(&mut self, bytes: u64) {
        self.entries += 1;
        self.bytes += bytes;
    }

    fn replay_bytes(self) -> u64 {
        self.bytes + self.entries * ENTRY_REPLAY_BYTES
    }

    pub fn pays_for(self, checkpoint_bytes: u64) -> bool {
        self.bytes + self.entries * ENTRY_OVERHEAD_BYTES > MIN_GAIN * checkpoint_bytes
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    pub(crate) fn limit_tails(&mut self) {
        let budget = self.cx.config.max_tail_bytes;
        if self.cx.unchecked_tail_bytes > budget / CHECKS_PER_BUDGET && !self.cx.keeps_history() {
            self.cx.unchecked_tail_bytes = 0;
            self.shorten_tails(budget, Tail::pays_for);
        }
    }

    /// Takes the checkpoints that make the next start short. Nothing is lost if they are not stored.
    pub fn checkpoint_for_shutdown(&mut self) {
        self.shorten_tails(self.cx.config.max_tail_bytes / LEFT_AT_SHUTDOWN, |tail, checkpoint_bytes| {
            tail.replay_bytes() > checkpoint_bytes
        });
    }

    fn shorten_tails(&mut self, budget: u64, is_worthwhile: fn(Tail, u64) -> bool) {
        let groups = || self.groups().filter_map(|id| self.running(id));
        let mut total: u64 = groups().map(|group| group.tail.replay_bytes()).sum();
        if total <= budget {
            return;
        }
        let mut longest: Vec<(Reverse<u64>, RaftGroupId)> = groups()
            .filter(|group| group.can_checkpoint(&self.cx) && is_worthwhile(group.tail, group.checkpoint_size))
            .map(|group| (Reverse(group.tail.replay_bytes()), group.id))
            .collect();
        longest.sort_unstable();
        for (Reverse(bytes), id) in longest {
            self.guarded(id, |group, cx| group.checkpoint_early(cx));
            total -= bytes;
            if total <= budget {
                return;
            }
        }
    }
}
