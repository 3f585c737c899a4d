//! Passes changes of the cluster's metadata to the engine's modules that must act on them.

use std::collections::BTreeSet;

use holdfast_machines::AnyEffect;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::{Change, MetaEffect};
use holdfast_machines::queue::QueueCommand;
use holdfast_replica::group_key;

use crate::backup_recovery::deleted_stream_report;
use crate::io::ConnId;
use crate::member::Member;
use crate::peer_protocol::raft_group_ids::{incarnation_of, transient_group_of};

impl Member {
    pub(crate) fn after_replay(&mut self) {
        if self.cluster.freshness.is_replayed(&self.cluster.replicas) {
            self.compare_with_metadata();
        }
    }

    pub(crate) fn metadata_applied(&mut self, index: u64, leading: bool, effects: Vec<AnyEffect>) {
        self.cluster.freshness.record_applied(index);
        self.clients.temporary_queues.refresh(&mut self.clients.connections, &self.cluster);
        for effect in effects {
            match effect {
                AnyEffect::Meta(MetaEffect::Changed { change }) => self.metadata_changed(change),
                AnyEffect::Meta(effect) if leading => self.cluster.meta_leader.defer_effect(index, effect),
                _ => {}
            }
        }
        if self.cluster.freshness.ends_replay(index) {
            self.compare_with_metadata();
        }
    }

    /// Acts on a change of the metadata, but not while the log is replayed after a start: later entries may have undone
    /// the change. After the replay, [`Self::compare_with_metadata`] catches up.
    fn metadata_changed(&mut self, change: Change) {
        // Closed queues are not in the state, so no comparison would find them.
        if self.cluster.freshness.is_replaying() && !matches!(change, Change::QueuesClosed { .. }) {
            return;
        }
        match change {
            Change::Cluster => self.cluster.dial_members(&mut self.cx),
            Change::Member { member } => {
                self.cluster.dial_members(&mut self.cx);
                self.cluster.fence_replaced(member, &mut self.cx);
            }
            Change::MemberRemoved { member } => {
                self.cluster.fence(member, "it was removed from the cluster", &mut self.cx);
                self.cluster.network.peers.remove(member);
                self.cluster.dial_members(&mut self.cx);
            }
            Change::BootEnded { boot, .. } => {
                if boot == self.cluster.local.boot() {
                    return self.declared_dead();
                }
                self.leaders.propose_boot_ended(boot, &mut self.cluster, &mut self.cx);
                self.clients.end_sequence(transient_group_of(boot), &mut self.cluster, &mut self.cx);
            }
            Change::GroupCreated { group } => self.reconcile_replica(group),
            Change::GroupChanged { group } => {
                self.reconcile_replica(group);
                self.leaders.watch_copies(group, &mut self.cluster, &mut self.cx);
            }
            Change::Replication => {
                self.leaders.watch_all_copies(&mut self.cluster, &mut self.cx);
                self.leaders.follow_metadata(&self.cluster);
                self.leaders.configure_transient_queues(&self.cluster);
                self.clients.consumers.set_timeouts(&mut self.clients.connections, &self.cluster);
            }
            Change::Version => {
                self.cluster.version_raised(&mut self.cx);
                self.leaders.follow_metadata(&self.cluster);
            }
            Change::ClientIdTaken { from } if from.boot == self.cluster.local.boot() => {
                self.clients.connections.lose_client_id(ConnId(from.conn), &self.cx)
            }
            Change::ClientIdTaken { .. } => {}
            Change::Access => {
                self.clients.publishers.quotas.outdate();
                self.clients.connections.close_clients_of_deleted_users(&self.cluster, &self.cx);
                self.clients.connections.close_clients_of_deleted_vhosts(&self.cluster, &self.cx);
            }
            Change::TransientExchangesDropped => self.clients.connections.transient_exchanges_dropped(&self.cx),
            Change::GroupDestroyed { group, incarnation } => {
                deleted_stream_report::report_if_stream(group, incarnation, &mut self.cluster);
                // The replica here may still be of an earlier incarnation. It must be destroyed too.
                let here = self.cluster.replicas.hosts().and_then(|host| host.key(group)).map(incarnation_of);
                let earlier = here.filter(|here| here.counter < incarnation.counter);
                let incarnation = earlier.unwrap_or(incarnation);
                if let Some(host) = self.cluster.replicas.hosts_mut() {
                    host.retire_group(group_key(group, incarnation), self.cluster.freshness.applied(), self.cx.now);
                }
                self.placement.destroy_replica(group, incarnation, &mut self.cluster);
                self.leaders.no_longer_leads(group, &mut self.cluster);
                self.clients.commands.forget_in_sync(group);
                self.cluster.replicas.forget_incarnation(group);
                self.clients.end_sequence(group, &mut self.cluster, &mut self.cx);
            }
            Change::QueuesClosed { order, at_ms } => self.clients.publishers.close_queues(
                order,
                at_ms,
                &mut self.clients.connections,
                &mut self.clients.commands,
                &self.cluster,
                &mut self.cx,
            ),
            Change::QueueCreated { queue } => self.leaders.queue_created(queue, &mut self.cluster, &mut self.cx),
            Change::QueueDeleted { queue, owner } => {
                self.clients.consumer_context().cancel_consumers_of(queue, &self.cluster, &mut self.cx);
                if owner == Some(self.cluster.local.boot()) {
                    self.leaders.transient_command(QueueCommand::DeleteQueue {
                        queue,
                        if_unused: false,
                        if_empty: false,
                    });
                }
            }
        }
    }

    /// Catches up with the metadata after a start, and after a Raft snapshot of group 0.
    pub(crate) fn compare_with_metadata(&mut self) {
        self.clients.temporary_queues.refresh(&mut self.clients.connections, &self.cluster);
        if self.cluster.metadata().is_some_and(|meta| meta.has_ended(self.cluster.local.boot())) {
            // A snapshot replaced the entry that ended this boot, so `metadata_changed` did not see the change.
            self.declared_dead();
        }
        let Some(meta) = self.cluster.metadata() else { return };
        let groups: Vec<RaftGroupId> = meta.groups().map(|(group, _)| group).collect();
        let deleted: Vec<QueueId> =
            self.clients.consumers.consumed_queues().into_iter().filter(|queue| meta.queue(*queue).is_none()).collect();
        // The groups of transient queues are not in the metadata. Commands to such a group continue until its boot
        // ends.
        let runs = meta.members().filter_map(|(_, member)| member.boot).map(transient_group_of);
        let kept: BTreeSet<RaftGroupId> = groups.iter().copied().chain(runs).collect();
        for queue in deleted {
            self.clients.consumer_context().cancel_consumers_of(queue, &self.cluster, &mut self.cx);
        }
        self.clients.keep_sequences(&kept, &mut self.cluster, &mut self.cx);
        for group in groups {
            self.reconcile_replica(group);
        }
        self.clients.mqtt.close_displaced(&mut self.clients.connections, &self.cluster, &self.cx);
        self.clients.publishers.quotas.outdate();
        self.cluster.fence_outdated(&mut self.cx);
        self.leaders.adopt_again(&mut self.cluster, &mut self.cx);
        self.leaders.adopt_transient_queues(&self.cluster);
        self.cluster.replicas.look_for_unknown_groups();
        self.cluster.dial_members(&mut self.cx);
        self.leaders.watch_all_copies(&mut self.cluster, &mut self.cx);
        self.clients.connections.close_clients_of_deleted_users(&self.cluster, &self.cx);
        self.clients.connections.close_clients_of_deleted_vhosts(&self.cluster, &self.cx);
    }

    pub(crate) fn began_to_lead_metadata(&mut self, term: u64) {
        self.cluster.lead_metadata(term, &self.cx);
        self.leaders.drop_transient_exchanges(&self.cluster, &mut self.cx);
        self.placement.begin_to_coordinate(&self.cx);
    }
}
