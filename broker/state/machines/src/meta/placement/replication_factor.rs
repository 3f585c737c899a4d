//! Computes a queue's replication factor, its minimum of in-sync replicas and its placement constraints. Combines queue
//! arguments, policies and the cluster's defaults.

use crate::field_table::Value;
use crate::ids::{MemberId, QueueId, RaftGroupId};
use crate::meta::cluster::health_check_queues::CANARY_VHOST;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::placement::member_selection::{self, ChosenMembers, PlacementConstraints};
use crate::meta::record_types::{MemberInfo, MemberLifecycle, Placement, QueueInfo, RaftGroupMetadata};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::meta::settings::policy_keys::{HaMode, LeaderLocator};
use crate::meta::topology::queue_types::QueueType;
use std::collections::{BTreeMap, BTreeSet};

/// The largest number of voters of a queue, also for `ha-mode: all`. A confirm can therefore wait for at most this
/// number of copies.
pub const MAX_REPLICAS: u32 = 7;

impl MetaMachine {
    pub(in crate::meta) fn set_default_min_in_sync(
        &mut self,
        min_in_sync_replicas: u32,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        check_min_in_sync(min_in_sync_replicas)?;
        let Some(cluster) = &mut self.cluster else {
            return Err(Refusal { code: 406, text: "the cluster was not made yet".to_owned() });
        };
        cluster.default_min_in_sync_replicas = min_in_sync_replicas;
        changes.push(Change::Replication);
        Ok(MetaReply::Done)
    }

    /// Changes the number of replicas of all queues for which neither an argument nor a policy sets another one.
    pub(in crate::meta) fn set_replication_factor(&mut self, replicas: u32, changes: &mut Vec<Change>) -> Outcome {
        if !(1..=MAX_REPLICAS).contains(&replicas) {
            let text = format!("a queue can have 1 to {MAX_REPLICAS} replicas, not {replicas}");
            return Err(Refusal { code: 406, text });
        }
        let Some(cluster) = &mut self.cluster else {
            return Err(Refusal { code: 406, text: "the cluster was not made yet".to_owned() });
        };
        if cluster.replication_factor != replicas {
            cluster.replication_factor = replicas;
            let groups: Vec<RaftGroupId> =
                self.groups.keys().copied().filter(|group| *group != RaftGroupId::META).collect();
            groups.into_iter().for_each(|group| self.retarget(group, changes));
            changes.push(Change::Replication);
        }
        Ok(MetaReply::Done)
    }

    /// The minimum number of durable copies, on voters, before a publish to this queue is confirmed. A confirm always
    /// waits for a majority, so 0 and 1 have no effect.
    ///
    /// The number is limited, so that a queue with few replicas stays usable. A number from a policy is limited to the
    /// number of replicas that a policy sets. The cluster's default is limited to the number of replicas that the queue
    /// should have. Unsynchronised replicas do not count, since they may wait for ever. Neither do names in `ha-params`
    /// that no member has.
    pub fn min_in_sync_replicas(&self, queue: QueueId) -> u32 {
        let default = self.cluster.as_ref().map_or(0, |cluster| cluster.default_min_in_sync_replicas);
        if default == 0 && self.effective.is_empty() && self.topic_settings.is_empty() {
            return 0;
        }
        let Some(info) = self.queue(queue) else { return 0 };
        let Placement::Replicated { group } = info.placement else {
            return 0; // A transient queue has only one copy.
        };
        let of_policy = self.policy_of(queue).and_then(|policy| policy.replication.min_in_sync);
        let of_topic = self.topic_settings(queue).number("min.insync.replicas").and_then(|it| u32::try_from(it).ok());
        let wanted = of_policy.unwrap_or(default).max(of_topic.unwrap_or_default());
        if wanted == 0 {
            return 0;
        }
        let named = self.members_named(queue).unwrap_or(usize::MAX);
        let max = match of_policy {
            // One policy cannot ask for more copies than replicas. But a user policy may set the replicas, and an
            // operator policy a larger number of copies, or the reverse. Without this limit, every publish would then
            // be refused.
            Some(_) => self.replicas_by_policy(queue).unwrap_or(usize::MAX).min(named),
            None => {
                let waiting = self.group(group).map_or(0, |group| group.target.unsynchronised.len());
                self.replicas_wanted(queue).min(named).saturating_sub(waiting)
            }
        };
        wanted.min(u32::try_from(max).unwrap_or(u32::MAX))
    }

    /// The largest [`MetaMachine::min_in_sync_replicas`] among the queues of a group.
    pub fn group_min_in_sync_replicas(&self, group: RaftGroupId) -> u32 {
        let Some(group) = self.group(group) else { return 0 };
        group.queues.iter().map(|queue| self.min_in_sync_replicas(*queue)).max().unwrap_or(0)
    }

    /// The number of voters that a replicated queue should have, even if the cluster has fewer members.
    pub fn replicas_wanted(&self, queue: QueueId) -> usize {
        let Some(info) = self.queue(queue) else { return 0 };
        match self.policy_of(queue).and_then(|policy| policy.replication.mode.as_ref()) {
            Some(HaMode::All) => count_present(&self.members).min(MAX_REPLICAS as usize),
            _ => self.replicas_by_policy(queue).unwrap_or_else(|| self.declared_replicas(info)),
        }
    }

    /// The number of voters that a policy sets, by `ha-mode: exactly` or `nodes`. `None` without such a policy, or if
    /// no member has one of its names.
    fn replicas_by_policy(&self, queue: QueueId) -> Option<usize> {
        match self.policy_of(queue)?.replication.mode.as_ref()? {
            HaMode::Exactly(count) => Some(*count),
            HaMode::Nodes(names) => (self.known_among(names) > 0).then_some(names.len()),
            HaMode::All => None,
        }
    }

    /// The number of members that `ha-mode: nodes` names and that can hold replicas, now or once they have joined.
    /// `None` without such a policy or such a member: the queue then has as many replicas as without a policy.
    fn members_named(&self, queue: QueueId) -> Option<usize> {
        let Some(HaMode::Nodes(names)) = &self.policy_of(queue)?.replication.mode else { return None };
        let is_present = |name: &String| {
            self.members.values().any(|member| member.lifecycle == MemberLifecycle::Present && member.name == *name)
        };
        let is_expected = |name: &String| {
            self.cluster.iter().flat_map(|cluster| &cluster.expected).any(|member| member.name == *name)
        };
        // A name may be given twice.
        let is_first = |at: usize| !names[..at].contains(&names[at]);
        let counts = |(at, name): &(usize, &String)| is_first(*at) && (is_present(name) || is_expected(name));
        Some(names.iter().enumerate().filter(counts).count()).filter(|count| *count > 0)
    }

    /// The number of these names that belong to present or expected members.
    fn known_among(&self, names: &[String]) -> usize {
        let is_expected = |name: &str| {
            let expected = self.cluster.iter().flat_map(|cluster| &cluster.expected);
            expected.into_iter().any(|member| member.name == name)
        };
        let is_there = |name: &str| self.members.values().any(|member| member.name == name);
        names.iter().filter(|name| is_there(name) || is_expected(name)).count()
    }

    /// The number of voters that a group should have once all expected members have joined. This is less than its
    /// queues ask for if the cluster is too small or replicas wait to be synchronised.
    pub fn voters_expected(&self, group: RaftGroupId) -> usize {
        let expected = self.cluster.as_ref().map_or(0, |cluster| cluster.expected.len());
        let max = expected.max(count_present(&self.members));
        if group == RaftGroupId::META {
            return self.metadata_voters_of(max);
        }
        let wanted = |queue: &QueueId| self.members_named(*queue).unwrap_or_else(|| self.replicas_wanted(*queue));
        let queues = self.group(group).into_iter().flat_map(|info| &info.queues);
        let waiting = self.group(group).map_or(0, |info| info.target.unsynchronised.len());
        queues.map(wanted).max().unwrap_or(0).min(max).saturating_sub(waiting)
    }

    /// The number of replicas without a policy: from the queue's arguments or else the cluster's default.
    fn declared_replicas(&self, queue: &QueueInfo) -> usize {
        let asked = queue.arguments.get(QueueType::of(&queue.arguments).capabilities().replicas_argument);
        let asked = asked.and_then(Value::as_integer);
        let asked = asked.and_then(|count| u32::try_from(count).ok()).filter(|count| *count > 0);
        asked.unwrap_or_else(|| self.factor()).min(MAX_REPLICAS) as usize
    }

    /// Where a new queue should be, according to its arguments and policies. The declaring member `near` should lead
    /// it, unless the leader locator asks for the member that leads the fewest queues.
    pub(in crate::meta) fn constraints_for_new(
        &self,
        queue: &QueueInfo,
        near: Option<MemberId>,
    ) -> PlacementConstraints {
        let policy = self.match_policies(queue).map(|policy| policy.replication).unwrap_or_default();
        let argument =
            queue.arguments.get("x-queue-leader-locator").or_else(|| queue.arguments.get("x-queue-master-locator"));
        // As in RabbitMQ, an argument takes precedence over a policy.
        let locator = argument.and_then(LeaderLocator::of).or(policy.leader_locator);
        let leader = near.filter(|_| locator != Some(LeaderLocator::Balanced));
        let placement = constraints(&self.members, policy.mode.as_ref(), self.declared_replicas(queue), leader);
        // A canary's queue has to be led by its own member.
        let full = if queue.vhost == CANARY_VHOST { BTreeSet::new() } else { self.full_members.clone() };
        PlacementConstraints { leader_zones: policy.leader_zones, full, ..placement }
    }

    /// Where the replicas of an existing group should be if the cluster had these members.
    pub(in crate::meta) fn constraints_for_group(
        &self,
        members: &BTreeMap<MemberId, MemberInfo>,
        group: &RaftGroupMetadata,
    ) -> PlacementConstraints {
        let queue = group.queues.first();
        let policy = queue.and_then(|queue| self.policy_of(*queue)).map(|policy| &policy.replication);
        let mode = policy.and_then(|policy| policy.mode.as_ref());
        let declared = queue.and_then(|queue| self.queue(*queue)).map(|info| self.declared_replicas(info));
        let declared = declared.unwrap_or(group.target.voters.len());
        let placement = constraints(members, mode, declared, Some(group.target.preferred_leader));
        let waiting = group.target.unsynchronised.iter().copied();
        let keep = group.target.replicas().map(|replica| replica.member).chain(waiting).collect();
        let leader_zones = self.leader_zones(group).to_vec();
        let learners = ChosenMembers::of(&group.target).learners.len();
        PlacementConstraints { keep, learners, leader_zones, full: self.full_members.clone(), ..placement }
    }

    /// The zones where a policy wants the leader of a group, the preferred one first.
    pub(in crate::meta) fn leader_zones(&self, group: &RaftGroupMetadata) -> &[String] {
        let policy = group.queues.first().and_then(|queue| self.policy_of(*queue));
        policy.map_or(&[], |policy| &policy.replication.leader_zones)
    }

    /// Recomputes the target of a queue's group after the queue's policies have changed.
    pub(in crate::meta) fn retarget_queue(&mut self, queue: QueueId, changes: &mut Vec<Change>) {
        if let Some(Placement::Replicated { group }) = self.queue(queue).map(|info| info.placement) {
            self.retarget(group, changes);
        }
    }

    /// Recomputes the targets of groups that can use a member that has just joined. Such a group lacks voters, has
    /// replicas on the wrong members, or could now be led from a preferred zone.
    pub(in crate::meta) fn retarget_under_replicated(&mut self, changes: &mut Vec<Change>) {
        let hungry = |(id, group): (&RaftGroupId, &RaftGroupMetadata)| {
            if *id == RaftGroupId::META {
                return None;
            }
            let placement = self.constraints_for_group(&self.members, group);
            let named = |among: BTreeSet<MemberId>| group.target.voters.iter().any(|it| !among.contains(&it.member));
            let misplaced = placement.among.as_ref().is_some_and(|among| named(among.clone()));
            let stays = |id: &MemberId| self.members.get(id).is_some_and(|it| it.lifecycle == MemberLifecycle::Present);
            let misplaced = misplaced || group.target.replicas().any(|replica| !stays(&replica.member));
            let rank = |member: &MemberId| placement.zone_rank(&self.members, *member);
            let misplaced = misplaced || self.members.keys().any(|it| rank(it) < rank(&group.target.preferred_leader));
            (misplaced || self.lacks_voters(group, &placement)).then_some(*id)
        };
        let groups: Vec<RaftGroupId> = self.groups.iter().filter_map(hungry).collect();
        for group in groups {
            self.retarget(group, changes);
            self.share_leaderships(group, changes);
        }
    }

    /// True if a group has fewer voters than the present members would allow.
    pub(in crate::meta) fn is_under_replicated(&self, id: RaftGroupId) -> bool {
        self.groups
            .get(&id)
            .is_some_and(|group| self.lacks_voters(group, &self.constraints_for_group(&self.members, group)))
    }

    fn lacks_voters(&self, group: &RaftGroupMetadata, placement: &PlacementConstraints) -> bool {
        let wanted = group.target.voters.len() + group.target.unsynchronised.len();
        wanted < placement.voters.min(count_present(&self.members))
    }

    /// Moves the preferred leadership of a group to another voter, if its present leader leads more groups than the
    /// average. Voters in preferred leader zones are chosen first, and then those that lead the fewest groups. Needed
    /// after a restore, when one member leads every group.
    pub(in crate::meta) fn share_leaderships(&mut self, id: RaftGroupId, changes: &mut Vec<Change>) {
        let Some(group) = self.groups.get(&id) else { return };
        let (target, placement) = (&group.target, self.constraints_for_group(&self.members, group));
        let leads = |member: &MemberId| self.loads.get(member).map_or(0, |load| load.leaders);
        let share =
            self.loads.values().map(|load| load.leaders).sum::<u64>().div_ceil(count_present(&self.members) as u64);
        if leads(&target.preferred_leader) <= share {
            return;
        }
        let voters = target.voters.iter().map(|replica| replica.member);
        let key = |member: &MemberId| (placement.zone_rank(&self.members, *member), leads(member), *member);
        let Some(leader) = voters.min_by_key(key) else { return };
        let chosen = ChosenMembers { leader, ..ChosenMembers::of(target) };
        let _ = self.set_target(id, chosen, changes);
    }

    pub(in crate::meta) fn retarget(&mut self, id: RaftGroupId, changes: &mut Vec<Change>) {
        let Some(group) = self.groups.get(&id) else { return };
        let placement = self.constraints_for_group(&self.members, group);
        // If all candidates are leaving, no member can take the group, and it stays where it is.
        let Some(mut chosen) = member_selection::place(&self.members, &self.loads, &placement) else { return };
        let have = group.voters.iter().chain(&group.target.voters).map(|replica| replica.member).collect();
        let unsynchronised = self.hold_growth_back(group, &have, &mut chosen);
        // If the group should have fewer voters from now on, lost replicas are only replaced up to the new number.
        let meant = self.replicas_meant(group);
        if let Some(group) = self.groups.get_mut(&id) {
            group.copies = group.copies.min(meant);
        }
        let _ = self.set_whole_target(id, chosen, unsynchronised, changes);
    }

    /// The number of voters that a group should have, independent of the members present at the moment.
    fn replicas_meant(&self, group: &RaftGroupMetadata) -> u32 {
        let expected = self.cluster.as_ref().map_or(0, |cluster| cluster.expected.len());
        let everywhere = expected.max(count_present(&self.members)).min(MAX_REPLICAS as usize);
        let meant = |queue: &QueueId| match self.policy_of(*queue).and_then(|it| it.replication.mode.as_ref()) {
            Some(HaMode::All) => everywhere,
            _ => self.replicas_wanted(*queue),
        };
        group.queues.iter().map(meant).max().map_or(u32::MAX, |count| u32::try_from(count).unwrap_or(u32::MAX))
    }
}

fn count_present(members: &BTreeMap<MemberId, MemberInfo>) -> usize {
    members.values().filter(|member| member.lifecycle == MemberLifecycle::Present).count()
}

/// Turns a replication mode into a wish for these members. Unknown names are ignored; if none is known, the queue gets
/// as many replicas as without a policy.
fn constraints(
    members: &BTreeMap<MemberId, MemberInfo>,
    mode: Option<&HaMode>,
    declared: usize,
    leader: Option<MemberId>,
) -> PlacementConstraints {
    let max = MAX_REPLICAS as usize;
    let (voters, among) = match mode {
        Some(HaMode::All) => (count_present(members).clamp(1, max), None),
        Some(HaMode::Exactly(count)) => (*count, None),
        Some(HaMode::Nodes(names)) => {
            let named =
                |member: &MemberInfo| member.lifecycle == MemberLifecycle::Present && names.contains(&member.name);
            let among: BTreeSet<MemberId> =
                members.iter().filter(|(_, member)| named(member)).map(|(id, _)| *id).collect();
            if among.is_empty() { (declared, None) } else { (among.len().min(max), Some(among)) }
        }
        None => (declared, None),
    };
    PlacementConstraints { voters, among, leader, ..PlacementConstraints::default() }
}

pub(in crate::meta) fn check_min_in_sync(replicas: u32) -> Result<(), Refusal> {
    if replicas <= MAX_REPLICAS {
        return Ok(());
    }
    let text = format!("min-in-sync-replicas is {replicas}, but a queue has at most {MAX_REPLICAS} replicas");
    Err(Refusal { code: 406, text })
}
