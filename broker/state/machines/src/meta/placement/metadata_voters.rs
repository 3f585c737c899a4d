//! Chooses which members vote in group 0, the metadata. All others are its learners.

use crate::ids::{MemberId, RaftGroupId};
use crate::meta::machine::MetaMachine;
use crate::meta::placement::member_selection::{self, ChosenMembers, PlacementConstraints};
use crate::meta::record_types::{MemberInfo, MemberLifecycle, RaftGroupMetadata};
use crate::meta::replies_and_changes::Change;
use crate::version::MachineVersion;

/// The maximum number of voters (docs/internals/decisions.md, "One Raft group for each queue").
pub(in crate::meta) const META_VOTERS: usize = 5;

impl MetaMachine {
    /// Recomputes the target of group 0, which has a replica on every member that stays.
    pub(in crate::meta) fn spread_metadata(&mut self, changes: &mut Vec<Change>) {
        if let Some(chosen) = self.choose_metadata_members() {
            let _ = self.set_target(RaftGroupId::META, chosen, changes);
        }
    }

    /// Exchanges voters if that leaves fewer of them in one zone. A member that joins does not run yet, so it gets no
    /// vote that another member has. It can take one once it runs, or once its zone is known.
    pub(in crate::meta) fn spread_metadata_over_zones(&mut self, changes: &mut Vec<Change>) {
        if self.version < MachineVersion::METADATA_OVER_ZONES {
            return;
        }
        let (Some(group), Some(chosen)) = (self.groups.get(&RaftGroupId::META), self.choose_metadata_members()) else {
            return;
        };
        if self.most_in_one_zone(&chosen.voters) < self.most_in_one_zone(&ChosenMembers::of(&group.target).voters) {
            let _ = self.set_target(RaftGroupId::META, chosen, changes);
        }
    }

    /// A leaving member keeps a learner while it holds other replicas: it needs the metadata to hand over the groups
    /// that it leads.
    fn choose_metadata_members(&self) -> Option<ChosenMembers> {
        let group = self.groups.get(&RaftGroupId::META)?;
        let constraints = PlacementConstraints {
            voters: META_VOTERS,
            learners: self.members.len().saturating_sub(META_VOTERS),
            keep: group.target.voters.iter().map(|replica| replica.member).collect(),
            leader: Some(group.target.preferred_leader),
            ..PlacementConstraints::default()
        };
        let leaving = |(id, member): (&MemberId, &MemberInfo)| {
            let holds =
                |(group, info): (&RaftGroupId, &RaftGroupMetadata)| *group != RaftGroupId::META && info.concerns(*id);
            (member.lifecycle == MemberLifecycle::Leaving && group.concerns(*id) && self.groups.iter().any(holds))
                .then_some(*id)
        };
        let mut chosen = member_selection::place(&self.members, &self.loads, &constraints)?;
        chosen.learners.extend(self.members.iter().filter_map(leaving));
        Some(chosen)
    }

    fn most_in_one_zone(&self, members: &[MemberId]) -> usize {
        let zones = || members.iter().filter_map(|id| self.members.get(id)).map(|member| &member.zone);
        zones().map(|zone| zones().filter(|other| *other == zone).count()).max().unwrap_or(0)
    }
}
