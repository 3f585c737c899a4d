//! Decides which messages a disk alarm blocks: only those that the full disk would have to store.

use holdfast_machines::ids::{MemberId, QueueId, RaftGroupId};
use holdfast_machines::meta::Placement;
use holdfast_machines::queue::QueueCommand;
use holdfast_machines::{Machine, MachineVersion};

use crate::api::alarm_types::Alarms;
use crate::cluster::Cluster;
use crate::cluster::disk_owner::members_of;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Destination {
    /// The message is unroutable, or a direct reply.
    Nowhere,
    Queue(QueueId),
    /// It cannot be routed yet, and may reach any disk.
    Unknown,
}

#[derive(Clone, Copy)]
pub(crate) struct FullDisks<'a> {
    cluster: &'a Cluster,
}

impl Cluster {
    pub(crate) fn full_disks(&self) -> FullDisks<'_> {
        FullDisks { cluster: self }
    }
}

impl FullDisks<'_> {
    pub(crate) fn has_replica_on(self, group: RaftGroupId, member: MemberId) -> bool {
        members_of(group, self.cluster).any(|other| other == member)
    }

    fn reaches_disk_of(self, queue: QueueId, member: MemberId) -> bool {
        self.cluster.metadata().is_some_and(|meta| match meta.queue(queue).map(|info| &info.placement) {
            Some(Placement::Replicated { group }) => self.has_replica_on(*group, member),
            // Its dead letters may go anywhere, and would wait in memory.
            Some(Placement::Transient { .. }) => meta.dead_letter_target(queue).is_some(),
            None => false,
        })
    }

    pub(crate) fn block(self, destination: Destination) -> bool {
        self.cluster.alarms.full_disks().any(|member| match destination {
            // Leaders of earlier releases do not hold dead letters back, so any message may reach that disk.
            _ if !self.cluster.reports_volumes() => true,
            Destination::Nowhere => false,
            Destination::Queue(queue) => self.reaches_disk_of(queue, member),
            Destination::Unknown => true,
        })
    }

    /// The command that purges a queue. On a full disk, its dead letters may wait for as long as the alarm lasts, and
    /// take the space that the purge is to free.
    pub(crate) fn purge_of(self, queue: QueueId, group: RaftGroupId) -> QueueCommand {
        let is_known = self.cluster.metadata().is_some_and(|it| it.version() >= MachineVersion::PURGED_DEAD_LETTERS);
        match is_known && self.cluster.alarms.full_disks().any(|member| self.has_replica_on(group, member)) {
            true => QueueCommand::PurgeWithDeadLetters { queue },
            false => QueueCommand::Purge { queue },
        }
    }

    /// The members with a full disk on which a message for this queue may be stored.
    pub(crate) fn reached_by(self, queue: QueueId) -> impl Iterator<Item = MemberId> {
        self.cluster.alarms.full_disks().filter(move |member| self.reaches_disk_of(queue, *member))
    }
}

/// Why a publish must wait, for a memory alarm or a disk alarm.
pub(crate) fn alarm_for(vhost: &str, destination: Destination, cluster: &Cluster) -> Option<&'static str> {
    let (memory, disk) = (cluster.alarms.waits_for_memory(vhost), cluster.full_disks().block(destination));
    Alarms { memory, disk, transient: false }.reason()
}
