//! Slows down a follower that catches up from its leader's log, while its disk is about to be full.
//!
//! The disk alarm stops only publishers. What a member has missed arrives at full speed in all its groups, and faster
//! than garbage collection frees what it replaces. A full disk would end the member's process. So the follower drops
//! such appends for a while, and the leader sends them again as if they were lost.

use holdfast_machines::time::Duration;
use raft::eraftpb::Message;

use crate::host::context::Context;
use crate::log::compaction::ENTRY_OVERHEAD_BYTES;
use crate::snapshot::space_wait::SpaceWait;

/// The pause ends if no space is freed for this long. Only later entries may free some, such as a purge.
const MAX_STAGNATION: Duration = Duration::from_secs(10);

/// The size of an append on disk, if it begins with a committed entry.
fn missed_bytes(append: &Message) -> Option<u64> {
    append.entries.first().filter(|first| first.index <= append.commit)?;
    Some(append.entries.iter().map(|entry| entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES).sum())
}

impl<E> Context<E> {
    /// Tells whether the append may be stored now. If so, its space is reserved until it is written.
    pub fn admits_append(&mut self, append: &Message) -> bool {
        let Some(bytes) = missed_bytes(append) else { return true };
        if self.disk_budget.allows_append(bytes) {
            self.catch_up_wait = None;
        } else if !self.disk_budget.is_small(bytes) {
            let free_bytes = self.disk_budget.free_bytes();
            let wait = self.catch_up_wait.get_or_insert(SpaceWait::new(free_bytes, self.now));
            if wait.stagnation(free_bytes, self.now) < MAX_STAGNATION {
                return false;
            }
        }
        self.writes.hold_until_written(self.disk_budget.reserve_append(bytes));
        true
    }
}
