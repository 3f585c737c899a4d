//! Chooses which members vote in group 0, the metadata. All others are its learners.

use std::collections::BTreeSet;

use crate::ids::{MemberId, RaftGroupId};
use crate::meta::machine::MetaMachine;
use crate::meta::placement::member_selection::{self, ChosenMembers, PlacementConstraints};
use crate::meta::record_types::{MemberInfo, MemberLifecycle, RaftGroupMetadata};
use crate::meta::replies_and_changes::Change;
use crate::version::MachineVersion;

/// The maximum number of voters (docs/internals/decisions.md, "One Raft group for each queue").
const META_VOTERS: usize = 5;
/// The number of voters of three or four members. Four voters would tolerate no more failures, and one more could fail.
const FEW_META_VOTERS: usize = 3;

impl MetaMachine {
    /// The number of voters that this number of members should have.
    pub(in crate::meta) fn metadata_voters_of(&self, members: usize) -> usize {
        match members < META_VOTERS && self.version >= MachineVersion::ODD_METADATA_VOTERS {
            true => members.min(FEW_META_VOTERS),
            false => members.min(META_VOTERS),
        }
    }

    /// The number of voters for the next target. It grows to five only while five members run: the failed successors of
    /// a dead member must not get votes.
    pub(in crate::meta) fn metadata_voters_after(&self, before: &RaftGroupMetadata) -> usize {
        if self.version < MachineVersion::ODD_METADATA_VOTERS {
            return META_VOTERS;
        }
        let present = || self.members.values().filter(|member| member.lifecycle == MemberLifecycle::Present);
        let wanted = self.metadata_voters_of(present().count());
        let has_five = before.target.voters.len().max(present().filter(|it| it.boot.is_some()).count()) >= META_VOTERS;
        if has_five { wanted } else { wanted.min(FEW_META_VOTERS) }
    }

    /// Recomputes the target of group 0, which has a replica on every member that stays.
    pub(in crate::meta) fn spread_metadata(&mut self, changes: &mut Vec<Change>) {
        if let Some(chosen) = self.choose_metadata_members() {
            let _ = self.set_target(RaftGroupId::META, chosen, changes);
        }
    }

    /// Changes the voters if that leaves fewer of them in one zone, or if their number is wrong. A member that joins
    /// does not run yet, so it gets no vote that another member has. It can take one once it runs, or once its zone is
    /// known.
    pub(in crate::meta) fn spread_metadata_over_zones(&mut self, changes: &mut Vec<Change>) {
        if self.version < MachineVersion::METADATA_OVER_ZONES {
            return;
        }
        let (Some(group), Some(chosen)) = (self.groups.get(&RaftGroupId::META), self.choose_metadata_members()) else {
            return;
        };
        let voters = ChosenMembers::of(&group.target).voters;
        let is_resized = self.version >= MachineVersion::ODD_METADATA_VOTERS && chosen.voters.len() != voters.len();
        if is_resized || self.most_in_one_zone(&chosen.voters) < self.most_in_one_zone(&voters) {
            let _ = self.set_target(RaftGroupId::META, chosen, changes);
        }
    }

    /// A leaving member keeps a learner while it holds other replicas: it needs the metadata to hand over the groups
    /// that it leads.
    fn choose_metadata_members(&self) -> Option<ChosenMembers> {
        let group = self.groups.get(&RaftGroupId::META)?;
        let voters = self.metadata_voters_after(group);
        let keep: Vec<MemberId> = group.target.voters.iter().map(|replica| replica.member).collect();
        let constraints = PlacementConstraints {
            voters,
            among: (self.version >= MachineVersion::ODD_METADATA_VOTERS).then(|| self.candidates(voters, &keep)),
            keep,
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
        chosen.learners = self.present_members().filter(|id| !chosen.voters.contains(id)).collect();
        chosen.learners.extend(self.members.iter().filter_map(leaving));
        Some(chosen)
    }

    /// All members that run, and as many others as it takes to have `count`, the present `voters` first. So a member
    /// that runs never loses its vote while one that is down keeps its own.
    fn candidates(&self, count: usize, voters: &[MemberId]) -> BTreeSet<MemberId> {
        let runs = |id: &MemberId| self.members.get(id).is_some_and(|member| member.boot.is_some());
        let (running, mut down): (Vec<MemberId>, Vec<MemberId>) = self.present_members().partition(runs);
        down.sort_by_key(|id| !voters.contains(id));
        down.truncate(count.saturating_sub(running.len()));
        running.into_iter().chain(down).collect()
    }

    fn present_members(&self) -> impl Iterator<Item = MemberId> {
        self.members.iter().filter(|(_, member)| member.lifecycle == MemberLifecycle::Present).map(|(id, _)| *id)
    }

    fn most_in_one_zone(&self, members: &[MemberId]) -> usize {
        let zones = || members.iter().filter_map(|id| self.members.get(id)).map(|member| &member.zone);
        zones().map(|zone| zones().filter(|other| *other == zone).count()).max().unwrap_or(0)
    }
}
