//! Decides how much disk space repacking may take before it frees any, and whether that space is urgently needed.

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;

/// In each interval, a leader takes at most this fraction of a replica's spare space. Other leaders take some too, and
/// the members' reports are about one interval old.
const FRACTION: u64 = 8;
const INTERVAL: Duration = Duration::from_secs(1);
/// A shortage lasts this much longer than its alarm. An alarm ends with too little space for ordinary repacking, so the
/// next one would follow at once.
const SHORTAGE_AFTER_ALARM: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct RepackingSpace {
    /// What was proposed in the present [`INTERVAL`], and when that ends.
    pub(super) proposed_bytes: u64,
    interval_end: Instant,
    /// The members that are short of space, and until when.
    shortages: BTreeMap<MemberId, Instant>,
}

fn members_of(group: RaftGroupId, cluster: &Cluster) -> impl Iterator<Item = MemberId> {
    let info = cluster.metadata().and_then(|meta| meta.group(group));
    info.into_iter().flat_map(|info| info.replicas()).map(|replica| replica.member)
}

impl RepackingSpace {
    pub(super) fn tick(&mut self, cluster: &Cluster, now: Instant) {
        if now >= self.interval_end {
            (self.proposed_bytes, self.interval_end) = (0, now + INTERVAL);
        }
        self.shortages.retain(|_, until| now < *until);
        self.shortages.extend(cluster.alarms.full_disks().map(|member| (member, now + SHORTAGE_AFTER_ALARM)));
    }

    /// Whether a replica of the group has a disk alarm, or has just had one.
    pub(super) fn is_short(&self, group: RaftGroupId, cluster: &Cluster) -> bool {
        !self.shortages.is_empty() && members_of(group, cluster).any(|member| self.shortages.contains_key(&member))
    }

    /// What may be proposed in one [`INTERVAL`], by the group's fullest replica. Nothing if a live one has not reported.
    ///
    /// Repacking must not raise the disk alarm, which also ends backups. In a shortage, it may use half of the limit.
    pub(super) fn allowed_bytes(&self, group: RaftGroupId, cluster: &Cluster) -> u64 {
        let (live, volumes) = (cluster.member_view().live_members(), cluster.volumes.by_member());
        let spare = members_of(group, cluster).map(|member| match volumes.get(&member) {
            Some(volume) if self.shortages.contains_key(&member) => {
                volume.free_bytes.saturating_sub(volume.limit_bytes / 2)
            }
            Some(volume) => volume.free_bytes.saturating_sub(volume.limit_bytes / 2 * 3),
            None if live.contains(&member) && !cluster.volumes.has_report_of(member) => 0,
            None => u64::MAX,
        });
        spare.min().unwrap_or(0) / FRACTION
    }
}
