//! Notifies this member's components when the cluster stops or resumes serving clients, for example during a switchover
//! to a standby cluster.
//!
//! [`crate::cluster::stop_serving_on_takeover`] decides when.

use crate::cluster::stop_serving_on_takeover;
use crate::member::Member;

impl Member {
    pub(super) fn tick_service(&mut self) {
        self.cluster.service.tick(self.cluster.replicas.metadata(), &self.cluster.freshness, &mut self.cx);
        if self.cluster.metadata().is_none() || self.cluster.freshness.is_replaying() {
            return;
        }
        let closing = stop_serving_on_takeover::closing(self.cluster.metadata());
        if closing.is_none() && self.clients.connections.is_draining_clients() {
            // Nobody could use the queues, so the time after which unused ones are deleted begins again.
            self.leaders.adopt_again(&mut self.cluster, &mut self.cx);
        }
        self.clients.commands.tick_client_drain(&mut self.clients.connections, &mut self.cluster, &self.cx);
        let is_drained =
            || self.shovels.is_idle() && self.clients.is_drained() && !self.cluster.metadata_requests.are_pending();
        if let Some(closing) = closing.filter(|_| is_drained()) {
            self.cluster.service.drained = closing;
        }
    }
}
