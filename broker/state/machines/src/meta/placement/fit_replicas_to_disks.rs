//! Checks whether new replicas fit on their members' disks, and finds other members for those that do not.
//!
//! Each group's leader begins its own copies. All leaders compute this plan from the same reports, and it hands out
//! space in the order of the groups. So copies that fit alone do not fill a volume together.

use crate::ids::{MemberId, RaftGroupId};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::placement::disk_usage::{DiskUsage, SMALL_REPLICA_BYTES};
use crate::meta::placement::member_selection::ChosenMembers;
use crate::meta::placement::replica_balance::Relocation;
use crate::meta::record_types::{MemberLifecycle, RaftGroupMetadata};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Whether a copy may begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fit {
    Fits,
    /// It is not known how much the running copies have written already.
    AfterRunningCopies,
    /// This member's report is missing or stale.
    Unreported(MemberId),
    NoSpace {
        missing_bytes: u64,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyPlan {
    /// For each replica that a group lacks.
    pub fits: BTreeMap<(RaftGroupId, MemberId), Fit>,
    /// Replicas that do not fit, but do on another member; see [`crate::meta::MetaCommand::Redirect`].
    pub redirects: Vec<Relocation>,
    /// What each volume lacks for the replicas that can go nowhere else. A running copy counts with its whole size.
    pub missing_bytes: BTreeMap<MemberId, u64>,
}

#[derive(Clone, Copy)]
struct NewReplica<'a> {
    id: RaftGroupId,
    group: &'a RaftGroupMetadata,
    member: MemberId,
    bytes: u64,
    is_running: bool,
}

/// After a forced recovery, a member gives up its copy of the former incarnation only for the new one. Its space would
/// never become free if the new replica waited for it.
fn is_recovering(group: &RaftGroupMetadata) -> bool {
    group.incarnation.counter > 1 && group.voters.len() <= group.target.voters.len() / 2
}

impl MetaMachine {
    fn new_replicas<'a>(&'a self, usage: &'a DiskUsage) -> impl Iterator<Item = NewReplica<'a>> {
        let groups = self.unsettled().filter_map(|id| Some((id, self.groups.get(&id)?)));
        groups.filter(|(id, _)| *id != RaftGroupId::META).flat_map(move |(id, group)| {
            group.target.full_replicas().filter(|new| !group.voters.contains(new)).map(move |new| {
                let is_running = group.learners.contains(&new) || is_recovering(group);
                NewReplica { id, group, member: new.member, bytes: usage.footprint(id), is_running }
            })
        })
    }

    /// The size of all replicas that groups lack.
    pub fn bytes_to_copy(&self, usage: &DiskUsage) -> u64 {
        self.new_replicas(usage).map(|new| usage.size(new.id)).sum()
    }

    pub fn plan_copies(&self, usage: &DiskUsage) -> CopyPlan {
        let (mut running, mut waiting) = (usage.arriving.clone(), BTreeMap::new());
        for new in self.new_replicas(usage) {
            let sums = if new.is_running { &mut running } else { &mut waiting };
            *sums.entry(new.member).or_default() += new.bytes;
        }
        let of = |sums: &BTreeMap<MemberId, u64>, member: MemberId| sums.get(&member).copied().unwrap_or(0);
        let (mut plan, mut promised, mut rejected) = (CopyPlan::default(), BTreeMap::new(), Vec::new());
        for new in self.new_replicas(usage) {
            let (volume, needed) = (usage.volumes.get(&new.member), of(&promised, new.member) + new.bytes);
            let has_run_out = volume.is_some_and(|it| it.has_alarm && it.missing_for(0) > 0);
            let is_small = new.bytes == 0 || of(&waiting, new.member) <= SMALL_REPLICA_BYTES;
            let fit = match (usage.awaited_voter(new.group), volume) {
                _ if new.is_running => Fit::Fits,
                (Some(voter), _) => Fit::Unreported(voter),
                _ if is_small && !has_run_out => Fit::Fits,
                (_, None) => Fit::Unreported(new.member),
                (_, Some(volume)) => match volume.missing_for(needed) {
                    0 if volume.missing_for(needed + of(&running, new.member)) == 0 => Fit::Fits,
                    0 => Fit::AfterRunningCopies,
                    missing_bytes => Fit::NoSpace { missing_bytes },
                },
            };
            plan.fits.insert((new.id, new.member), fit);
            // Publishers may have used the space since the copy began.
            if matches!(fit, Fit::NoSpace { .. }) || new.is_running && has_run_out && new.bytes > SMALL_REPLICA_BYTES {
                rejected.push(new);
            } else if !new.is_running {
                promised.insert(new.member, needed);
            }
        }
        rejected.sort_by_key(|new| Reverse(new.bytes));
        for NewReplica { id, group, member, bytes, .. } in rejected {
            let has_it = |to: MemberId| group.voters.iter().any(|voter| voter.member == to);
            let left = |to: MemberId| match usage.volumes.get(&to)? {
                _ if has_it(to) => Some(u64::MAX),
                volume if volume.has_alarm => None,
                volume => volume.left_after(of(&promised, to) + of(&running, to) + bytes),
            };
            let best = self.alternatives(group, member).into_iter().filter_map(|to| Some((left(to)?, to))).max();
            if let Some((_, to)) = best {
                *promised.entry(to).or_default() += if has_it(to) { 0 } else { bytes };
                let why = format!("does not fit on '{}'", self.member_name(member));
                plan.redirects.push(Relocation { group: id, from: member, to, why });
            } else if let Some(volume) = usage.volumes.get(&member) {
                let needed = of(&promised, member) + bytes;
                promised.insert(member, needed);
                plan.missing_bytes.insert(member, volume.missing_for(needed));
            }
        }
        plan
    }

    pub(super) fn member_name(&self, member: MemberId) -> &str {
        self.members.get(&member).map_or("", |info| &info.name)
    }

    /// The members that can take the place of `from` among a group's target voters. Policies allow them, and the group
    /// is spread over zones at least as well.
    pub(super) fn alternatives(&self, group: &RaftGroupMetadata, from: MemberId) -> Vec<MemberId> {
        let voters = || group.target.voters.iter().map(|voter| voter.member);
        if !voters().any(|voter| voter == from) {
            return Vec::new();
        }
        let constraints = self.constraints_for_group(&self.members, group);
        let zone = |member: MemberId| self.members.get(&member).map(|info| &info.zone);
        let neighbours = |member: MemberId| voters().filter(|it| *it != from && zone(*it) == zone(member)).count();
        let is_suitable = |to: &MemberId| {
            group.target.replica_on(*to).is_none()
                && neighbours(*to) <= neighbours(from)
                && constraints.among.as_ref().is_none_or(|among| among.contains(to))
                && self.keeps_leader_zone(&constraints, group, from, *to)
        };
        let present = self.members.iter().filter(|(_, info)| info.lifecycle == MemberLifecycle::Present);
        present.map(|(id, _)| *id).filter(is_suitable).collect()
    }

    pub(in crate::meta) fn redirect(
        &mut self,
        id: RaftGroupId,
        from: MemberId,
        to: MemberId,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let is_possible = |group: &&RaftGroupMetadata| {
            let is_new = group.target.replica_on(from).is_some_and(|replica| !group.voters.contains(&replica));
            id != RaftGroupId::META && is_new && self.alternatives(group, from).contains(&to)
        };
        let Some(group) = self.groups.get(&id).filter(is_possible) else {
            let text = format!("group {id} has no new replica on member {from} that can go to member {to}");
            return Err(Refusal { code: 406, text });
        };
        let mut chosen = ChosenMembers::of(&group.target);
        chosen.voters.iter_mut().chain([&mut chosen.leader]).filter(|it| **it == from).for_each(|it| *it = to);
        chosen.voters.sort_unstable();
        self.set_target(id, chosen, changes)?;
        Ok(MetaReply::Done)
    }
}
