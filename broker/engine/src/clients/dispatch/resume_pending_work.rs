//! Continues client work that is spread over several iterations of the event loop, such as fanning a message out to
//! many queues or committing a transaction.

use crate::clients::Clients;
use crate::clients::connections::session_state::Client;
use crate::clients::topology::queue_deletion::Deletion;
use crate::cluster::Cluster;
use crate::cx::Cx;

impl Clients {
    pub(crate) fn waits_for_slots(&self) -> bool {
        self.logins.admission.waiting_count() > 0 || self.commands.background.has_waiting()
    }

    pub(crate) fn begin_round(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.connections.turns.begin_round(cx);
        self.commands.begin_round(cluster);
        self.commands.release_background_slots(cx);
        self.streams.begin_round();
        self.committer().advance_commits(cluster, cx);
    }

    /// Tells whether copies, a commit, readers or connections wait only for the next round.
    pub(crate) fn wants_round(&self, cluster: &Cluster, cx: &Cx) -> bool {
        self.commands.wants_round(cx)
            || self.publishers.has_commit_step(cluster, cx)
            || self.connections.turns.has_waiting()
            || self.streams.wants_round()
            || self.logins.admission.wants_round(cx)
    }

    pub(crate) fn tick_deletions(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.deleter().retry_deletions(cluster, cx);
        while let Some(deletion @ Deletion { conn, channel, .. }) = self.deleter().next_overdue(cx) {
            match self.connections.connected.get_mut(&conn).and_then(|client| client.take_delayed_deletion(channel)) {
                // The delete was still waiting for earlier settlements of the channel. They may be for other queues, so
                // do not wait any longer.
                Some(call) => self.resume_call(conn, channel, call, cluster, cx),
                None => self.deleter().end_deletion(&deletion, cluster, cx),
            }
        }
    }

    /// Whether all sessions have ended, and the groups have applied all their commands.
    pub(crate) fn is_drained(&self) -> bool {
        !self.connections.connected.values().any(Client::is_served)
            && !self.connections.raw.values().any(|it| it.is_open())
            && self.publishers.commits.is_empty()
            && self.commands.background.is_empty()
            && self.commands.sequences.busy().all(|(_, sequence)| sequence.is_confirmed())
    }
}
