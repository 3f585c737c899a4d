//! Decides when dead letters, delayed messages and the messages of jobs wait for disk space.
//!
//! If only their target is on a full disk, they wait until the alarm ends. If their source is on it too, they are
//! throttled instead, since consuming them may be what ends the alarm. At full speed they would fill the disk, because
//! each is written to its target before its source frees it. Those of transient queues are throttled likewise, since
//! they would wait in memory.

use holdfast_journal::SpaceUse;
use holdfast_machines::ids::{MemberId, QueueId, RaftGroupId};
use holdfast_machines::meta::Placement;

use super::DeadLetterPublisher;
use crate::cluster::Cluster;
use crate::cluster::disk_owner::{Disks, Room, members_of};
use crate::leaders::Leaders;

/// The bytes in a target queue.
#[derive(Clone, Copy)]
struct TargetBytes {
    /// Including those that consumers have not acknowledged.
    stored: u64,
    /// The same, or 0 if no message waits for a consumer.
    backlog: u64,
}

impl DeadLetterPublisher<'_> {
    pub(super) fn waits_for_disk(&self, from: RaftGroupId, to: QueueId, bytes: u64) -> bool {
        self.leaders.waits_for_disk(from, to, bytes, self.cluster)
    }
}

impl Leaders {
    /// Whether this many bytes that move out of a group must wait for a disk of this queue now.
    pub(in crate::leaders) fn waits_for_disk(
        &self,
        from: RaftGroupId,
        to: QueueId,
        bytes: u64,
        cluster: &Cluster,
    ) -> bool {
        if cluster.disk_owner.has_plenty_for(bytes) || !cluster.reports_volumes() {
            return false;
        }
        let (is_transient, full_disks) = (from == cluster.local.transient_group(), cluster.full_disks());
        if !is_transient && full_disks.reached_by(to).any(|member| !full_disks.has_replica_on(from, member)) {
            return true;
        }
        match cluster.metadata().and_then(|meta| meta.queue(to)).map(|info| &info.placement) {
            Some(Placement::Replicated { group }) => {
                members_of(*group, cluster).any(|member| !self.may_move(to, *group, member, bytes, cluster))
            }
            // Its own dead letters may be waiting for the full disk, in memory.
            Some(Placement::Transient { .. }) => {
                !is_transient && cluster.transient_overdraft.is_used_up() && full_disks.reached_by(to).next().is_some()
            }
            None => false,
        }
    }

    /// The less space is left, the emptier the target must be.
    fn may_move(&self, queue: QueueId, group: RaftGroupId, member: MemberId, bytes: u64, cluster: &Cluster) -> bool {
        let has_room = |by, held_bytes| Disks(cluster).room_on(member, bytes, by, held_bytes) == Room::Now;
        has_room(SpaceUse::MoveToBacklog, 0) || {
            let TargetBytes { stored, backlog } = self.target_bytes(queue, group, member, cluster);
            has_room(SpaceUse::MoveToConsumer, backlog) || has_room(SpaceUse::SlowMove, stored)
        }
    }

    /// From this member's replica, or else from the last report of the member with the disk.
    fn target_bytes(&self, queue: QueueId, group: RaftGroupId, member: MemberId, cluster: &Cluster) -> TargetBytes {
        let Some(machine) = self.queue_machine(group, cluster) else {
            let stored = cluster.volumes.replica_bytes(member, group);
            return TargetBytes { stored, backlog: stored };
        };
        let stored = machine.stored_bytes(queue).unwrap_or(0);
        TargetBytes { stored, backlog: if machine.ready(queue).next().is_some() { stored } else { 0 } }
    }
}
