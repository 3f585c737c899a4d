//! Evicts the payloads of Raft log entries from the in-memory cache as soon as replication, delivery and backup no
//! longer need them.
//!
//! The allocator then reuses the same memory, which is much faster than cycling through the whole cache.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;

use crate::group::Group;
use crate::host::context::Context;

/// Of the applied entries with live messages, a follower that delivers nothing keeps only the last ones, in case it
/// becomes leader.
const KEPT_BY_FOLLOWERS: u64 = 64;

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Drops the payloads that this replica has applied, that its peers have, and that it will not deliver. A leader
    /// also keeps those that the archive lacks.
    pub fn evict_unneeded<E>(&mut self, cx: &Context<E>) {
        if self.id == RaftGroupId::META {
            return;
        }
        let dead = self.machine.oldest_live().map_or(u64::MAX, |oldest| oldest.saturating_sub(1));
        let evictable = if self.is_leader() {
            self.raw.raft.prs().iter().map(|(_, progress)| progress.matched).fold(dead, u64::min)
        } else if cx.now < self.delivers_until {
            self.floor.min(dead)
        } else {
            self.floor.min(dead.max(self.applied.saturating_sub(KEPT_BY_FOLLOWERS)))
        };
        let archived = if cx.archived.is_on && self.is_leader() { self.archived.index } else { u64::MAX };
        let up_to = evictable.min(archived).min(self.applied);
        self.log_mut().evict_to(up_to);
    }
}
