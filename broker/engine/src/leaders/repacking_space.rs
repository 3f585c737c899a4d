//! Decides how much disk space repacking may take before it frees any, and whether that space is urgently needed.

use std::collections::BTreeMap;

use holdfast_journal::SpaceUse;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::disk_owner::{Disks, members_of};

const INTERVAL: Duration = Duration::from_secs(1);
/// A shortage lasts this much longer than its alarm. An alarm ends with too little space for ordinary repacking, so the
/// next one would follow at once.
const SHORTAGE_AFTER_ALARM: Duration = Duration::from_secs(60);

/// How much a group's fullest replica needs the space of sparse entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    Low,
    /// Its volume is nearly full. Once the alarm begins, little space is left to repack in.
    NearlyFull,
    /// It has a disk alarm, or has just had one.
    Shortage,
}

impl Urgency {
    /// Entries are sparse if they take more than this, in percent of their live messages. Messages that fill 80 % of a
    /// volume must neither raise nor keep its alarm.
    pub(super) fn sparse_percent(self) -> u64 {
        match self {
            Urgency::Low => 175,
            Urgency::NearlyFull => 110,
            Urgency::Shortage => 105,
        }
    }
}

#[derive(Default)]
pub(super) struct RepackingSpace {
    /// What was proposed in the present [`INTERVAL`], and when that ends.
    pub(super) proposed_bytes: u64,
    interval_end: Instant,
    /// The members that are short of space, and until when.
    shortages: BTreeMap<MemberId, Instant>,
}

impl RepackingSpace {
    pub(super) fn tick(&mut self, cluster: &Cluster, now: Instant) {
        if now >= self.interval_end {
            (self.proposed_bytes, self.interval_end) = (0, now + INTERVAL);
        }
        self.shortages.retain(|_, until| now < *until);
        self.shortages.extend(cluster.alarms.full_disks().map(|member| (member, now + SHORTAGE_AFTER_ALARM)));
    }

    pub(super) fn urgency(&self, group: RaftGroupId, cluster: &Cluster) -> Urgency {
        let volumes = cluster.volumes.by_member();
        let of_member = |member| match volumes.get(&member) {
            _ if self.shortages.contains_key(&member) => Urgency::Shortage,
            Some(volume) if volume.is_nearly_full() => Urgency::NearlyFull,
            _ => Urgency::Low,
        };
        members_of(group, cluster).map(of_member).max().unwrap_or(Urgency::Low)
    }

    /// What may be proposed in one [`INTERVAL`], by the group's fullest replica. Nothing if a live one has not reported.
    ///
    /// Repacking must not raise the disk alarm, which also ends backups. In a shortage, it is urgent on all replicas.
    /// Otherwise one that is just short of its own alarm would keep that of another for ever.
    pub(super) fn allowed_bytes(&self, group: RaftGroupId, cluster: &Cluster) -> u64 {
        let live = cluster.member_view().live_members();
        let has_shortage = self.urgency(group, cluster) == Urgency::Shortage;
        let by = if has_shortage { SpaceUse::UrgentRepacking } else { SpaceUse::Repacking };
        let spare = members_of(group, cluster).map(|member| match cluster.disk_owner.space_of(member) {
            Some(space) => space.spare_bytes(by),
            None if live.contains(&member) && !cluster.volumes.has_report_of(member) => 0,
            None => u64::MAX,
        });
        Disks(cluster).share_of(spare.min().unwrap_or(0))
    }
}
