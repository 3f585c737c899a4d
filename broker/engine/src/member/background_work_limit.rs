//! Adjusts how much bulk background work may run at once, according to this member's load.
//!
//! This concurrency limit is called the window. See docs/internals/decisions.md, "Overload".

use holdfast_machines::time::Duration;

use crate::member::Member;

impl Member {
    /// `late` is how late this tick is. Ticks stay on time while envelopes pile up, here or on a peer, so those count too.
    /// Once a round trip takes longer than a leader's lease, no group can finish its work or quiesce.
    pub(super) fn tick_concurrency_limit(&mut self, late: Duration) {
        let (now, concurrency) = (self.cx.now, &mut self.cx.concurrency);
        if self.cluster.replicas.hosts().is_some_and(|hosts| hosts.outpaces_peers(now)) {
            concurrency.halve();
        } else {
            concurrency.tick(late.max(self.cluster.network.backlog.longest_wait(now)));
        }
        if !self.clients.waits_for_slots() && !self.leaders.has_pending_boot_ends() {
            concurrency.mark_idle();
        }
    }
}
