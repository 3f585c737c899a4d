//! Updates the engine's modules when this member gains, keeps or loses the leadership of a Raft group.

use bytes::Bytes;
use holdfast_machines::AnyEffect;
use holdfast_machines::ids::{MemberId, RaftGroupId};

use crate::member::Member;

impl Member {
    pub(super) fn take_commands(&mut self, group: RaftGroupId, from: MemberId, batch: &Bytes) {
        let is_plan = self.leaders.take_commands(group, from, batch, &mut self.cluster, &mut self.cx);
        if is_plan {
            self.backup_recovery.queue_recovery.decide_about(from, batch, &mut self.cluster, &self.cx);
        }
    }

    /// Called when a replica here has applied an entry.
    pub(super) fn applied(&mut self, group: RaftGroupId, index: u64, leading: bool, effects: Vec<AnyEffect>) {
        if group == RaftGroupId::META {
            self.metadata_applied(index, leading, effects);
        } else {
            self.findings.group_applied(group);
            self.shovels.group_applied(group);
            self.clients.streams.group_applied(group);
            self.leaders.stream_ends.group_applied(group);
            self.leaders.applied(group, index, leading, effects, &mut self.cluster, &mut self.cx);
        }
    }

    /// Called when a group has a new leader or a new term.
    pub(super) fn leader_changed(&mut self, group: RaftGroupId, term: u64, me_leading: bool) {
        self.shovels.request_reconcile();
        self.leaders.end_term(group, &mut self.cluster);
        // Members with copies of an earlier incarnation may still elect a leader among themselves. Such a leader must
        // not serve clients.
        if !me_leading || self.cluster.replicas.is_of_earlier_incarnation(group) {
            self.placement.stop_moving(group);
            self.publisher().stop_sending_dead_letters(group);
            return self.leaders.no_longer_leads(group, &mut self.cluster);
        }
        self.leaders.begin_to_lead(group, term, &mut self.cluster);
        self.admin.record_failover(group, &mut self.cluster, &mut self.cx);
        if group == RaftGroupId::META {
            self.began_to_lead_metadata(term);
            return self.serve_group(group);
        }
        self.leaders.await_adoption(group, &mut self.cluster, &mut self.cx);
        self.adopt_groups();
    }

    /// Begins to accept commands of gateways for the group, and announces this.
    fn serve_group(&mut self, group: RaftGroupId) {
        if !self.leaders.accept_commands(group) {
            return;
        }
        if let Some(term) = self.cluster.leaders.own_term(group) {
            self.group_led_by(group, self.cluster.me(), term);
        }
        self.placement.record_if_changed(group, &mut self.cluster, &self.cx);
        self.leaders.take_over_work(group, &self.cluster);
    }

    /// Compares new groups of this leader with the metadata, once the metadata are proven fresh. Old metadata could
    /// lack a queue to which a gateway already publishes. They could also lack a new boot, whose sessions would then be
    /// ended.
    pub(super) fn adopt_groups(&mut self) {
        self.leaders.follow_lease(&self.cluster, &self.cx);
        let Some(groups) = self.leaders.take_unadopted(&self.cluster, &self.cx) else { return };
        for group in groups {
            if self.leaders.adopt(group, &mut self.cluster, &mut self.cx) {
                self.serve_group(group);
            }
        }
        self.leaders.sweep_boots(&mut self.cluster, &mut self.cx);
    }
}
