//! Decides when dead letters and delayed messages wait for a disk alarm.
//!
//! If only their target is on the full disk, they wait until the alarm ends. If their source is on it too, they are
//! throttled instead, since consuming them may be what ends the alarm. At full speed they would fill the disk, because
//! each is written to its target before its source frees it.

use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::Volume;

use super::DeadLetterPublisher;
use crate::cluster::volume_usage::share_of_spare;
use crate::peer_protocol::raft_group_ids::group_of;

/// Letters for a queue without a backlog leave a quarter of the alarm's limit free, but no more than this.
const MAX_KEPT_BYTES: u64 = 64 << 20;

/// The bytes that dead letters may still use. If their target has a backlog, they leave space to repack their source.
fn spare_bytes(volume: Volume, target_has_backlog: bool) -> u64 {
    let quarter = volume.limit_bytes / 4;
    let kept = if target_has_backlog { 3 * quarter } else { quarter.min(MAX_KEPT_BYTES) };
    volume.free_bytes.saturating_sub(kept)
}

impl DeadLetterPublisher<'_> {
    /// Whether a group's dead letters and delayed messages must wait for a disk of this queue now.
    pub(super) fn waits_for_disk(&self, from: RaftGroupId, to: QueueId) -> bool {
        // The publishers of transient queues are blocked instead.
        if from == self.cluster.local.transient_group() || !self.cluster.reports_volumes() {
            return false;
        }
        let full_disks = self.cluster.full_disks();
        full_disks.reached_by(to).any(|member| {
            // A report from before the alarm shows too much space.
            let volume = self.cluster.volumes.of(member).filter(|volume| volume.has_alarm);
            let spare = volume.map_or(0, |volume| spare_bytes(volume, self.has_backlog(to)));
            !full_disks.has_replica_on(from, member)
                || self.leaders.dead_letters.bytes_to_full_disks >= share_of_spare(spare, self.cluster)
        })
    }

    /// Whether the queue has ready messages. False if this member has no replica of it.
    fn has_backlog(&self, queue: QueueId) -> bool {
        let group = self.cluster.metadata().and_then(|meta| group_of(meta, queue));
        let machine = group.and_then(|group| self.leaders.queue_machine(group, self.cluster));
        machine.is_some_and(|machine| machine.ready(queue).next().is_some())
    }

    pub(super) fn reaches_full_disk(&self, queue: QueueId) -> bool {
        self.cluster.full_disks().reached_by(queue).next().is_some()
    }
}
