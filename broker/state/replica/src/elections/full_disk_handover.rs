//! Transfers Raft leadership away from a new leader whose last entries fit on no other disk.
//!
//! When disks fill up, one replica may have stored entries that the others have not. Its log is the longest, so it is
//! elected. It could commit nothing after those entries, not even the purge that frees space. They were never confirmed,
//! so a leader without them may replace them.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::time::Duration;
use tracing::info;

use crate::group::Group;
use crate::host::context::Context;

/// Followers get this long to find space.
const FIRST_COMMIT_WITHIN: Duration = Duration::from_secs(12);

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Must be called at each tick.
    pub fn watch_first_commit(&mut self, cx: &mut Context<M::Effect>) {
        let is_waiting = self.is_leader() && cx.disk_budget.is_low() && !self.raw.raft.commit_to_current_term();
        self.ticks_without_commit = if is_waiting { self.ticks_without_commit + 1 } else { 0 };
        if cx.config.tick * self.ticks_without_commit < FIRST_COMMIT_WITHIN {
            return;
        }
        self.ticks_without_commit = 0;
        if let Some(to) = self.hand_over_without_tail(cx) {
            info!(group = %self.id, to = %to.member, "followers have no space for the log: handing leadership over");
        }
    }
}
