//! The volume usage and replica sizes that members report, used to decide which replicas to move.
//!
//! These stats are not replicated: the coordinator chooses moves by them, and the metadata group only checks the moves.

use crate::codec::codec_struct;
use crate::ids::{MemberId, RaftGroupId};
use crate::meta::record_types::RaftGroupMetadata;
use crate::planted_bug;
use std::collections::{BTreeMap, BTreeSet};

/// A replica up to this size is placed by count alone.
pub const SMALL_REPLICA_BYTES: u64 = 1 << 20;
/// A volume is nearly full once it has used this much of the space before its disk alarm.
const NEARLY_FULL_PERCENT: u64 = 85;
/// Balancing fills a volume only up to this mark, and a nearly full one has to return to it.
const FILL_PERCENT: u64 = 80;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Volume {
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// Dead records, which the journal frees when space gets short.
    pub reclaimable_bytes: u64,
    /// The disk alarm begins when less is free.
    pub limit_bytes: u64,
    pub has_alarm: bool,
}

codec_struct! {
    Volume { total_bytes, free_bytes, reclaimable_bytes, limit_bytes, has_alarm }
}

impl Volume {
    fn available_bytes(self) -> u64 {
        self.free_bytes.saturating_add(self.reclaimable_bytes)
    }

    /// What copies leave free: as much as ends a disk alarm.
    fn floor_bytes(self) -> u64 {
        self.limit_bytes.saturating_add(self.limit_bytes / 4)
    }

    /// How much larger the volume would have to be to store `bytes` more.
    pub fn missing_for(self, bytes: u64) -> u64 {
        planted_bug!(ReplicaSizeIgnored => let bytes = 0);
        self.floor_bytes().saturating_add(bytes).saturating_sub(self.available_bytes())
    }

    /// What is left after `bytes` more, if they fit.
    pub(super) fn left_after(self, bytes: u64) -> Option<u64> {
        self.available_bytes().checked_sub(self.floor_bytes().saturating_add(bytes))
    }

    /// How much of the space before its disk alarm it has used with `more_bytes`.
    pub(super) fn used_percent(self, more_bytes: u64) -> u64 {
        let used = self.total_bytes.saturating_sub(self.available_bytes()).saturating_add(more_bytes);
        used / (self.total_bytes.saturating_sub(self.limit_bytes) / 100).max(1)
    }

    fn exceeds(self, percent: u64, more_bytes: u64) -> bool {
        let wanted = self.total_bytes.saturating_sub(self.limit_bytes) / 100 * (100 - percent);
        self.available_bytes() < (self.limit_bytes + wanted).saturating_add(more_bytes)
    }

    pub fn is_nearly_full(self) -> bool {
        self.exceeds(NEARLY_FULL_PERCENT, 0)
    }

    /// Whether it is still well below [`Self::is_nearly_full`] with `bytes` more.
    pub fn has_headroom_for(self, bytes: u64) -> bool {
        !self.exceeds(FILL_PERCENT, bytes)
    }
}

/// The fresh reports of all members together. With the default, replicas are placed by count alone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// The volume of any other member is unknown.
    pub volumes: BTreeMap<MemberId, Volume>,
    /// The bytes of each group's largest replica. Empty groups are left out.
    pub sizes: BTreeMap<RaftGroupId, u64>,
    /// An estimate of what a large replica takes on disk besides its messages.
    pub overheads: BTreeMap<RaftGroupId, u64>,
    /// The bytes that a queue has had all through the last minutes.
    pub lasting: BTreeMap<RaftGroupId, u64>,
    /// The most bytes that a large group has had in the last days.
    pub peaks: BTreeMap<RaftGroupId, u64>,
    /// The bytes that a member's voters lack by its last report, and that its free space may not show yet.
    pub arriving: BTreeMap<MemberId, u64>,
    /// The members that have reported all their replicas.
    pub reported: BTreeSet<MemberId>,
    /// The members that are up, and have not.
    pub awaited: BTreeSet<MemberId>,
}

impl DiskUsage {
    pub fn size(&self, group: RaftGroupId) -> u64 {
        self.sizes.get(&group).copied().unwrap_or(0)
    }

    /// The disk space that a new replica of the group needs.
    pub(super) fn footprint(&self, group: RaftGroupId) -> u64 {
        self.size(group) + self.overheads.get(&group).copied().unwrap_or(0)
    }

    pub fn large_groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.sizes.iter().filter(|(_, bytes)| **bytes > SMALL_REPLICA_BYTES).map(|(group, _)| *group)
    }

    pub(super) fn arriving_at(&self, member: MemberId) -> u64 {
        self.arriving.get(&member).copied().unwrap_or(0)
    }

    /// A voter that has yet to tell the group's size, if none has told it.
    pub(super) fn awaited_voter(&self, group: &RaftGroupMetadata) -> Option<MemberId> {
        let voters = || group.voters.iter().map(|voter| voter.member);
        voters().find(|it| self.awaited.contains(it)).filter(|_| !voters().any(|it| self.reported.contains(&it)))
    }

    /// Whether a move that can wait may copy the group to this member now.
    pub(super) fn fits(&self, group: RaftGroupId, to: MemberId) -> bool {
        let bytes = self.footprint(group);
        let is_small = bytes <= SMALL_REPLICA_BYTES;
        let has_space = |volume: &Volume| is_small || volume.missing_for(bytes + self.arriving_at(to)) == 0;
        self.volumes.get(&to).map_or(is_small, |volume| !volume.has_alarm && has_space(volume))
    }
}
