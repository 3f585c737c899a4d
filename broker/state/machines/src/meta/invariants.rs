//! Checks the invariants of the metadata, which must hold after every log entry. Used by simulators and tests.

use super::command::Destination;
use super::machine::MetaMachine;
use super::placement::member_selection::{self, Load};
use super::record_types::{Placement, QueueInfo, RaftGroupMetadata, Vhost};
use super::topology::transient_queue_index::TransientQueueIndex;
use crate::ids::{MemberId, QueueId, RaftGroupId};
use crate::invariant::Inconsistency;
use std::collections::{BTreeMap, BTreeSet};

type Checked = Result<(), String>;

fn ensure(holds: bool, broken: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(broken()) }
}

impl MetaMachine {
    /// Checks that all references between objects are valid, and that all derived data are up to date.
    ///
    /// # Errors
    /// Describes the first broken invariant.
    pub fn check_invariants(&self) -> Result<(), Inconsistency> {
        for (id, queue) in &self.queues {
            self.check_queue(*id, queue).map_err(|found| Inconsistency::Queue { id: *id, found })?;
        }
        for (name, vhost) in &self.vhosts {
            self.check_vhost(name, vhost).map_err(|found| Inconsistency::Vhost { name: name.clone(), found })?;
        }
        for (id, group) in &self.groups {
            self.check_group(*id, group).map_err(|found| Inconsistency::Group { id: *id, found })?;
        }
        self.check_bookkeeping().map_err(Inconsistency::Bookkeeping)
    }

    fn check_bookkeeping(&self) -> Checked {
        let last_member = self.members.keys().next_back().map_or(0, |id| id.0);
        ensure(last_member <= self.last_member, || format!("member {last_member} has an unassigned id"))?;
        let ended = self.members.values().filter_map(|member| member.boot).find(|boot| self.sequences.has_ended(*boot));
        ensure(ended.is_none(), || format!("{ended:?} has ended, but a member shows it as running"))?;
        let unknown = self.undeclared.keys().find(|id| !self.queues.contains_key(id));
        ensure(unknown.is_none(), || format!("{unknown:?} is recorded as undeclared but does not exist"))?;
        let is_older = |(version, last_group): (&_, &u64)| *version < self.version && *last_group <= self.last_group;
        ensure(self.outgrown.iter().all(is_older), || "the list of earlier machine versions is wrong".to_owned())?;
        self.check_derived()
    }

    fn check_queue(&self, id: QueueId, queue: &QueueInfo) -> Checked {
        let by_name = self.vhost(&queue.vhost).and_then(|vhost| vhost.queues.get(&queue.name));
        ensure(by_name == Some(&id), || format!("its name leads to {by_name:?}"))?;
        ensure(id.0 <= self.last_queue, || "its id was never assigned".to_owned())?;
        match queue.placement {
            Placement::Transient { owner } => {
                let boot = self.members.get(&owner.member).and_then(|member| member.boot);
                ensure(boot == Some(owner.boot), || "it still exists after its member's boot has ended".to_owned())
            }
            Placement::Replicated { group } => {
                let is_there = self.groups.get(&group).is_some_and(|group| group.queues.contains(&id));
                ensure(is_there, || format!("group {group} does not list it"))
            }
        }
    }

    fn check_vhost(&self, name: &str, vhost: &Vhost) -> Checked {
        let is_known = |(queue, id): (&String, &QueueId)| {
            self.queues.get(id).is_some_and(|info| info.vhost == name && info.name == *queue)
        };
        ensure(vhost.queues.iter().all(is_known), || "a queue name leads to the wrong queue or to none".to_owned())?;
        for (destination, bindings) in &vhost.bindings {
            let is_there = match destination {
                Destination::Queue { name } => vhost.queues.contains_key(name),
                Destination::Exchange { name } => vhost.exchanges.contains_key(name),
            };
            ensure(is_there && !bindings.is_empty(), || format!("{destination:?} has no bindings or does not exist"))?;
            let dangling =
                bindings.iter().find(|it| it.destination != *destination || !vhost.exchanges.contains_key(&it.source));
            ensure(dangling.is_none(), || format!("{dangling:?} has no source or is in the wrong list"))?;
        }
        let unknown_user = vhost.grants.keys().find(|user| !self.users.contains_key(*user));
        ensure(unknown_user.is_none(), || format!("user {unknown_user:?} has permissions but does not exist"))
    }

    fn check_group(&self, id: RaftGroupId, group: &RaftGroupMetadata) -> Checked {
        let holds = |queue: &QueueId| {
            self.queues.get(queue).is_some_and(|info| info.placement == Placement::Replicated { group: id })
        };
        ensure(group.queues.iter().all(holds), || "it lists a queue that is in another group".to_owned())?;
        ensure(group.queues.is_empty() == (id == RaftGroupId::META), || {
            "it has no queue, or should have none".to_owned()
        })?;
        ensure(id.0 <= self.last_group, || "its id was never assigned".to_owned())?;
        let target = &group.target;
        let members: BTreeSet<MemberId> = target.replicas().map(|replica| replica.member).collect();
        ensure(members.len() == target.replicas().count(), || format!("two replicas are on one member: {target:?}"))?;
        let leads = target.voters.iter().any(|voter| voter.member == target.preferred_leader);
        ensure(leads, || format!("its preferred leader is not a voter: {target:?}"))?;
        let follows = |member: &MemberId| target.learners.iter().any(|learner| learner.member == *member);
        ensure(target.unsynchronised.iter().all(follows), || format!("unsynchronised without learner: {target:?}"))?;
        let highest = target.replicas().map(|replica| replica.generation).max().unwrap_or(0);
        ensure(highest <= group.last_generation, || format!("generation {highest} was never assigned"))
    }

    fn check_derived(&self) -> Checked {
        let used = |loads: &BTreeMap<MemberId, Load>| -> BTreeMap<MemberId, Load> {
            loads.iter().filter(|(_, load)| **load != Load::default()).map(|(id, load)| (*id, *load)).collect()
        };
        ensure(used(&self.loads) == used(&member_selection::loads(&self.groups)), || {
            "the members' loads are wrong".to_owned()
        })?;
        let groups = |wanted: &dyn Fn(&RaftGroupMetadata) -> bool| -> BTreeSet<RaftGroupId> {
            self.groups.iter().filter(|(_, group)| wanted(group)).map(|(id, _)| *id).collect()
        };
        ensure(self.unsettled == groups(&|group| !group.is_settled()), || {
            "the list of unsettled groups is wrong".to_owned()
        })?;
        let waiting = groups(&|group| !group.target.unsynchronised.is_empty());
        ensure(self.unsynchronised == waiting, || "the list of unsynchronised groups is wrong".to_owned())?;
        ensure(self.transients == TransientQueueIndex::of(&self.queues), || {
            "the list of transient queues is wrong".to_owned()
        })?;
        ensure(self.effective == self.match_all_policies(), || "the effective policies are wrong".to_owned())?;
        let counted = self.recounted_accounts();
        let is_right = self.accounts.bytes == counted.bytes && self.accounts.groups == counted.groups;
        ensure(is_right, || "the accounts of queues and exchanges are wrong".to_owned())?;
        let differs = self.router.difference(&self.routes());
        ensure(differs.is_none(), || format!("the routes are wrong: {differs:?}"))
    }
}
