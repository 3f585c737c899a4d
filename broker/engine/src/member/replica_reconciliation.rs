//! Creates, destroys and replaces this member's Raft replicas to match the cluster's metadata.
//!
//! If a forced recovery has given a Raft group a new incarnation, that is handled first.

use holdfast_machines::ids::RaftGroupId;

use crate::cluster::metadata::create_or_replace_replica::report_damaged_metadata;
use crate::member::Member;
use crate::peer_protocol::raft_group_ids::FIRST_LATER_TERM;

impl Member {
    pub(super) fn reconcile_replica(&mut self, group: RaftGroupId) {
        let Self { backup_recovery, placement, cluster, cx, .. } = self;
        cluster.replicas.record_incarnation(group);
        if !cluster.keeps_diverged(group, cx)
            && !backup_recovery.next_incarnations.reconcile(group, placement, cluster, cx)
        {
            placement.reconcile_replica(group, cluster, cx);
        }
    }

    /// Creates and destroys the replicas that have waited for fresh metadata.
    pub(super) fn reconcile_deferred_replicas(&mut self) {
        for group in self.placement.take_deferred(&self.cluster, &self.cx) {
            self.reconcile_replica(group);
        }
    }

    /// Requests successors for damaged replicas.
    pub(super) fn replace_damaged_replicas(&mut self) {
        self.cluster.tick_diverged(&mut self.cx);
        for group in self.placement.look_for_damaged(&mut self.cluster, &mut self.cx) {
            if group == RaftGroupId::META {
                report_damaged_metadata(&self.cluster.local, &mut self.cluster.network, &mut self.cx);
            } else if self.placement.renew_replica(group, &mut self.cluster, &mut self.cx) {
                self.reconcile_replica(group);
            }
        }
    }

    /// Called when a group has a leader in `term`. If that leader is of a later incarnation than this member's replica,
    /// the replica is perhaps no longer needed.
    pub(super) fn later_incarnation_led(&mut self, group: RaftGroupId, term: u64) {
        if term >= FIRST_LATER_TERM && self.cluster.replicas.is_of_earlier_incarnation(group) {
            self.reconcile_replica(group);
        }
    }
}
