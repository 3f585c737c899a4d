//! Slows down a follower that takes entries from its leader's log, while its disk is about to be full.
//!
//! The disk alarm stops only publishers. What a member has missed arrives at full speed in all its groups, and faster
//! than garbage collection frees what it replaces. A full disk would stop all its replicas. So the follower drops
//! such appends for a while, and the leader sends them again as if they were lost.

use holdfast_journal::SpaceUse;
use holdfast_machines::time::Duration;
use raft::eraftpb::Message;

use crate::host::context::Context;
use crate::log::compaction::ENTRY_OVERHEAD_BYTES;
use crate::snapshot::space_wait::SpaceWait;

/// The pause ends if no space is freed for this long. Only later entries may free some, such as a purge.
const MAX_STAGNATION: Duration = Duration::from_secs(10);

/// Entries up to this size fit into the block that any write takes.
const TINY_BYTES: u64 = 2 << 10;

impl<E> Context<E> {
    /// Tells whether the append may be stored now. If so, its space is reserved until it is written.
    pub fn admits_append(&mut self, append: &Message) -> bool {
        let by = match append.entries.first() {
            Some(first) if first.index <= append.commit => SpaceUse::CatchUp,
            Some(_) if self.disk_budget.is_low() => SpaceUse::Entry,
            _ => return true,
        };
        let bytes = append.entries.iter().map(|entry| entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES).sum();
        if self.disk_budget.allows_append(bytes, by) {
            self.catch_up_wait.take_if(|_| by == SpaceUse::CatchUp);
        } else if !self.may_pass_floor(bytes, by) {
            return false;
        }
        self.writes.hold_until_written(self.disk_budget.reserve_append(bytes));
        true
    }

    fn may_pass_floor(&mut self, bytes: u64, by: SpaceUse) -> bool {
        let budget = &self.disk_budget;
        if by == SpaceUse::CatchUp && budget.is_small(bytes) && budget.allows_append(bytes, SpaceUse::Entry) {
            return true;
        }
        if bytes <= TINY_BYTES {
            return true;
        }
        let wait = self.catch_up_wait.get_or_insert(SpaceWait::new(budget.free_bytes(), self.now));
        wait.stagnation(budget.free_bytes(), self.now) >= MAX_STAGNATION && budget.fits_append(bytes)
    }
}
