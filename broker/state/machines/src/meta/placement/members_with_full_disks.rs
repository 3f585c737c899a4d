//! Lists the members whose disks are so full that new replicas avoid them.
//!
//! The list is replicated, because replicas are placed while Raft commands are applied.

use crate::ids::MemberId;
use crate::meta::machine::MetaMachine;
use crate::meta::placement::disk_usage::Volume;
use crate::meta::record_types::MemberLifecycle;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fullness {
    Normal,
    NearlyFull,
    Alarm,
}

impl MetaMachine {
    pub fn full_members(&self) -> &BTreeSet<MemberId> {
        &self.full_members
    }

    /// What [`Self::full_members`] should be: those that are fuller than the emptiest member. A member with an unknown
    /// volume stays what it was.
    pub fn find_full_members(&self, volumes: &BTreeMap<MemberId, Volume>) -> BTreeSet<MemberId> {
        let was_full = |member: &MemberId| self.full_members.contains(member);
        let fullness = |member: &MemberId| {
            Some(match volumes.get(member)? {
                volume if volume.has_alarm => Fullness::Alarm,
                volume if volume.is_nearly_full() => Fullness::NearlyFull,
                volume if was_full(member) && !volume.has_headroom_for(0) => Fullness::NearlyFull,
                _ => Fullness::Normal,
            })
        };
        let present =
            || self.members.iter().filter(|(_, it)| it.lifecycle == MemberLifecycle::Present).map(|(id, _)| id);
        let emptiest = present().filter_map(fullness).min();
        present().filter(|id| fullness(id).map_or(was_full(id), |own| Some(own) > emptiest)).copied().collect()
    }
}
