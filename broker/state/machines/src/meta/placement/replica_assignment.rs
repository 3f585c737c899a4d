//! Records the target and the current replicas of each Raft group, and reassigns them when members leave or are
//! replaced.

use crate::ids::{MemberId, RaftGroupId, ReplicaId};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::placement::member_selection::{self, ChosenMembers, PlacementConstraints};
use crate::meta::record_types::{MemberLifecycle, Placement, QueueInfo, RaftGroupMetadata, Target};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::version::MachineVersion;
use std::collections::BTreeSet;

fn refused(code: u16, text: String) -> Refusal {
    Refusal { code, text }
}

impl MetaMachine {
    /// Groups whose replicas are not where they should be, in ascending order.
    pub fn unsettled(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.unsettled.iter().copied()
    }

    /// Chooses members for a group by the present members and their loads.
    pub fn place(&self, constraints: &PlacementConstraints) -> Option<ChosenMembers> {
        member_selection::place(&self.members, &self.loads, constraints)
    }

    /// Sets where a group's replicas should be. Members that already hold a suitable replica keep it; all others get a
    /// replica of a new generation (see [`MetaMachine::put_target`]). Setting the same target again has no effect.
    pub(in crate::meta) fn set_target(
        &mut self,
        id: RaftGroupId,
        chosen: ChosenMembers,
        changes: &mut Vec<Change>,
    ) -> Result<(), Refusal> {
        let Some(group) = self.groups.get(&id) else { return Err(refused(404, format!("no group {id}"))) };
        let unsynchronised = self.still_unsynchronised(group, &chosen);
        self.set_whole_target(id, chosen, unsynchronised, changes)
    }

    /// Like [`MetaMachine::set_target`], and also sets which members have unsynchronised replicas.
    pub(in crate::meta) fn set_whole_target(
        &mut self,
        id: RaftGroupId,
        chosen: ChosenMembers,
        unsynchronised: Vec<MemberId>,
        changes: &mut Vec<Change>,
    ) -> Result<(), Refusal> {
        if !self.groups.contains_key(&id) {
            return Err(refused(404, format!("no group {id}")));
        }
        self.check_target(id, &chosen)?;
        self.put_target(id, &chosen, unsynchronised, changes);
        Ok(())
    }

    /// Like [`MetaMachine::set_whole_target`], without checks.
    ///
    /// If an unsynchronised replica should become a complete one, or the reverse, its member gets a new replica
    /// instead. So a member that learns of the change late cannot take one kind for the other.
    pub(in crate::meta) fn put_target(
        &mut self,
        id: RaftGroupId,
        chosen: &ChosenMembers,
        unsynchronised: Vec<MemberId>,
        changes: &mut Vec<Change>,
    ) {
        let Some(before) = self.groups.get(&id).cloned() else { return };
        let mut group = before.clone();
        let mut replica = |member: &MemberId, waits: bool| {
            let known = before.target.replica_on(*member).filter(|_| before.target.waits(*member) == waits);
            // A learner that is no longer part of the target may be complete or unsynchronised, so only voters are
            // reused.
            let is_whole = |replica: &ReplicaId| id == RaftGroupId::META || (!waits && before.voters.contains(replica));
            let there = || before.replicas().find(|replica| replica.member == *member).filter(is_whole);
            known.or_else(there).unwrap_or_else(|| {
                group.last_generation += 1;
                ReplicaId { member: *member, generation: group.last_generation }
            })
        };
        let mut voters: Vec<ReplicaId> = chosen.voters.iter().map(|member| replica(member, false)).collect();
        let mut learners: Vec<ReplicaId> = chosen.learners.iter().map(|member| replica(member, false)).collect();
        learners.extend(unsynchronised.iter().map(|waiting| replica(waiting, true)));
        voters.sort_unstable();
        learners.sort_unstable();
        group.target = Target { voters, learners, preferred_leader: chosen.leader, unsynchronised };
        self.replace_group(id, &before, group, changes);
    }

    fn check_target(&self, id: RaftGroupId, chosen: &ChosenMembers) -> Result<(), Refusal> {
        let all = || chosen.voters.iter().chain(&chosen.learners);
        if chosen.voters.is_empty() {
            return Err(refused(406, format!("group {id} needs a voter")));
        }
        if all().collect::<BTreeSet<_>>().len() != all().count() {
            return Err(refused(406, format!("a member is named twice for group {id}")));
        }
        if !chosen.voters.contains(&chosen.leader) {
            let text = format!("member {} cannot lead group {id}: it is not to vote in it", chosen.leader);
            return Err(refused(406, text));
        }
        for member in all() {
            match self.members.get(member).map(|info| info.lifecycle) {
                Some(MemberLifecycle::Present) => {}
                // A leaving member remains a learner of group 0 until it is removed.
                Some(MemberLifecycle::Leaving) if id == RaftGroupId::META && chosen.learners.contains(member) => {}
                Some(_) => return Err(refused(406, format!("member {member} leaves, group {id} cannot go there"))),
                None => return Err(refused(404, format!("no member {member}"))),
            }
        }
        Ok(())
    }

    /// Replaces a group by its changed version, and updates the data derived from it.
    pub(in crate::meta) fn replace_group(
        &mut self,
        id: RaftGroupId,
        before: &RaftGroupMetadata,
        after: RaftGroupMetadata,
        changes: &mut Vec<Change>,
    ) {
        if *before == after {
            return;
        }
        if id != RaftGroupId::META {
            member_selection::discount(&mut self.loads, before);
            member_selection::count(&mut self.loads, &after);
        }
        if after.is_settled() {
            self.unsettled.remove(&id);
        } else {
            self.unsettled.insert(id);
        }
        if after.target.unsynchronised.is_empty() {
            self.unsynchronised.remove(&id);
        } else {
            self.unsynchronised.insert(id);
        }
        self.groups.insert(id, after);
        self.record_copies(id);
        changes.push(Change::GroupChanged { group: id });
    }

    /// Records the present replicas of a group. Ignored if the known record is newer.
    pub(in crate::meta) fn set_replicas(
        &mut self,
        id: RaftGroupId,
        mut voters: Vec<ReplicaId>,
        mut learners: Vec<ReplicaId>,
        changed_at: u64,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let Some(before) = self.groups.get(&id).cloned() else {
            return Err(refused(404, format!("no group {id}")));
        };
        // A late record may come from an earlier incarnation. All its replicas then have lower generations than those
        // known here.
        let earliest = before.replicas().chain(before.target.replicas()).map(|known| known.generation).min();
        let is_of_this_incarnation = voters.iter().chain(&learners).any(|replica| Some(replica.generation) >= earliest);
        if changed_at <= before.changed_at || !is_of_this_incarnation {
            return Ok(MetaReply::Done);
        }
        voters.sort_unstable();
        learners.sort_unstable();
        let mut group = RaftGroupMetadata { voters, learners, changed_at, ..before.clone() };
        // A removed replica never returns. If the target still contains it, its member gets a replica of a new
        // generation.
        let left: BTreeSet<ReplicaId> =
            before.replicas().filter(|replica| group.replicas().all(|there| there != *replica)).collect();
        let last = &mut group.last_generation;
        for list in [&mut group.target.voters, &mut group.target.learners] {
            for replica in list.iter_mut().filter(|replica| left.contains(replica)) {
                *last += 1;
                replica.generation = *last;
            }
            list.sort_unstable();
        }
        if group.voters == group.target.voters && (id != RaftGroupId::META || group.is_settled()) {
            group.copies = group.copies.max(u32::try_from(group.voters.len()).unwrap_or(u32::MAX));
        }
        self.replace_group(id, &before, group, changes);
        Ok(MetaReply::Done)
    }

    /// Replaces a replica that is damaged beyond repair by a new one on the same member.
    pub(in crate::meta) fn renew_replica(
        &mut self,
        id: RaftGroupId,
        damaged: ReplicaId,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let Some(before) = self.groups.get(&id).cloned() else {
            return Err(refused(404, format!("no group {id}")));
        };
        let mut group = before.clone();
        for list in [&mut group.target.voters, &mut group.target.learners] {
            for replica in list.iter_mut().filter(|replica| **replica == damaged) {
                group.last_generation += 1;
                replica.generation = group.last_generation;
            }
            list.sort_unstable();
        }
        self.replace_group(id, &before, group, changes);
        Ok(MetaReply::Done)
    }

    /// Says what keeps a member from leaving.
    fn too_few_replicas(&self, member: &str, group: RaftGroupId, left: usize, wanted: usize) -> String {
        let is_in_group = |queue: &QueueInfo| queue.placement == Placement::Replicated { group };
        let queue = self.queues().find(|(_, queue)| is_in_group(queue));
        // The text is part of the reply, which must be the same on members with an earlier version.
        let Some((id, QueueInfo { vhost, name, .. })) = queue.filter(|_| self.version >= MachineVersion::MANAGEMENT)
        else {
            return format!(
                "without member '{member}' group {group} would have {left} of the {wanted} voters it should have: add \
                 a member first, or ask for fewer replicas"
            );
        };
        let policy = self.policy_of(id).filter(|policy| policy.replication.mode.is_some());
        let (by, remedy) = match policy.and_then(|policy| policy.user.as_ref().or(policy.operator.as_ref())) {
            Some(policy) => (format!("policy '{policy}' asks for"), "change the policy"),
            None => ("it should have".to_owned(), "lower the replication factor"),
        };
        format!(
            "without member '{member}' queue '{name}' in vhost '{vhost}' would have {left} of the {wanted} replicas \
             that {by}: {remedy}, or add a member"
        )
    }

    /// Asks a member to leave, and moves everything that it holds to other members. It can be removed once it holds
    /// nothing.
    pub(in crate::meta) fn retire_member(&mut self, id: MemberId, changes: &mut Vec<Change>) -> Outcome {
        let Some(member) = self.members.get(&id) else { return Err(refused(404, format!("no member {id}"))) };
        if member.lifecycle != MemberLifecycle::Present {
            self.spread_metadata(changes);
            return Ok(MetaReply::Done);
        }
        let name = member.name.clone();
        let mut without = self.members.clone();
        if let Some(member) = without.get_mut(&id) {
            member.lifecycle = MemberLifecycle::Leaving;
        }
        if without.values().all(|member| member.lifecycle != MemberLifecycle::Present) {
            return Err(refused(406, format!("member '{name}' is the last one: remove the cluster instead")));
        }
        let mut moves = Vec::new();
        let mut loads = self.loads.clone();
        let concerned = |(group, info): &(&RaftGroupId, &RaftGroupMetadata)| {
            **group != RaftGroupId::META && info.target.full_replicas().any(|it| it.member == id)
        };
        for (group, info) in self.groups.iter().filter(concerned) {
            let mut constraints = self.constraints_for_group(&without, info);
            // The group may already have fewer voters than it should. It must then keep as many as it has.
            let voters = constraints.voters.min(info.target.voters.len());
            constraints.voters = voters;
            constraints.keep.retain(|member| *member != id);
            constraints.leader = constraints.leader.filter(|leader| *leader != id);
            let chosen = member_selection::place(&without, &loads, &constraints).unwrap_or_default();
            if chosen.voters.len() < voters {
                return Err(refused(406, self.too_few_replicas(&name, *group, chosen.voters.len(), voters)));
            }
            for member in chosen.voters.iter().filter(|member| info.target.replica_on(**member).is_none()) {
                loads.entry(*member).or_default().replicas += 1;
            }
            if chosen.leader != info.target.preferred_leader {
                loads.entry(chosen.leader).or_default().leaders += 1;
            }
            moves.push((*group, chosen));
        }
        self.members = without;
        if let Some(cluster) = &mut self.cluster {
            cluster.expected.retain(|expected| expected.name != name);
        }
        changes.push(Change::Cluster);
        changes.push(Change::Member { member: id });
        for (group, chosen) in moves {
            let waits = self.unsynchronised.contains(&group);
            self.set_target(group, chosen, changes)?;
            // The target is recomputed in two cases:
            // - The group has unsynchronised replicas, one of which may be on a member that was just chosen for a
            //   voter.
            // - The last member that a policy names leaves. The group then needs as many voters as without the policy.
            if waits || self.is_under_replicated(group) {
                self.retarget(group, changes);
            }
        }
        self.move_unsynchronised(id, None, changes);
        self.spread_metadata(changes);
        Ok(MetaReply::Done)
    }

    /// Handles a member that has joined with an empty disk under the name of another member: the new member takes over
    /// the replicas of the old one.
    pub(in crate::meta) fn replace_members_named(
        &mut self,
        new: MemberId,
        changes: &mut Vec<Change>,
    ) -> Result<(), Refusal> {
        let Some(name) = self.members.get(&new).map(|member| member.name.clone()) else { return Ok(()) };
        let same = |(id, member): (&MemberId, &crate::meta::record_types::MemberInfo)| {
            (*id != new && member.name == name && member.lifecycle == MemberLifecycle::Present).then_some(*id)
        };
        let replaced: Vec<MemberId> = self.members.iter().filter_map(same).collect();
        for old in replaced {
            if let Some(boot) = self.members.get(&old).and_then(|member| member.boot) {
                self.boot_ended(boot, changes)?;
            }
            if let Some(member) = self.members.get_mut(&old) {
                member.lifecycle = MemberLifecycle::Replaced { by: new };
            }
            changes.push(Change::Member { member: old });
            self.move_replicas(old, new, changes);
        }
        Ok(())
    }

    /// Replaces member `from` by `to` in the targets of all groups. The rest of each target is not checked again: the
    /// new member has already joined, so the change must not be refused.
    fn move_replicas(&mut self, from: MemberId, to: MemberId, changes: &mut Vec<Change>) {
        let concerned = |(id, group): (&RaftGroupId, &RaftGroupMetadata)| {
            (*id != RaftGroupId::META && group.target.full_replicas().any(|replica| replica.member == from))
                .then_some(*id)
        };
        let groups: Vec<RaftGroupId> = self.groups.iter().filter_map(concerned).collect();
        for id in groups {
            let Some(mut chosen) = self.groups.get(&id).map(|group| ChosenMembers::of(&group.target)) else { continue };
            let places = chosen.voters.iter_mut().chain(&mut chosen.learners).chain([&mut chosen.leader]);
            places.filter(|member| **member == from).for_each(|member| *member = to);
            chosen.voters.sort_unstable();
            chosen.learners.sort_unstable();
            chosen.learners.dedup();
            chosen.voters.dedup();
            let unsynchronised = self.groups.get(&id).map(|group| self.still_unsynchronised(group, &chosen));
            self.put_target(id, &chosen, unsynchronised.unwrap_or_default(), changes);
        }
        self.move_unsynchronised(from, Some(to), changes);
    }
}
