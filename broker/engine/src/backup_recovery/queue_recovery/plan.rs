//! Plans the recovery of queues that have lost quorum: chooses the surviving replica from which each Raft group
//! continues, and works out what is lost.
//!
//! The plan is based on what the members report about their replicas.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{MemberLifecycle, MetaMachine, NextIncarnation, RaftGroupMetadata};
use sha2::{Digest, Sha256};

use super::quorum_checks::Memberships;
use crate::api::queue_recovery_types::{
    BlockedQueue, DamagedQueue, KnownCopy, Outcome, Position, QueueInventory, QueuePlan, QueueScope,
    RaftGroupRecoveryPlan,
};
use crate::peer_protocol::raft_group_ids::GroupIncarnation;
use crate::peer_protocol::surviving_replica_report::CopyReport;
use crate::placement::replica_lifecycle::is_given_up;

type ReportedCopies = BTreeMap<MemberId, Vec<CopyReport>>;
/// The members' copies of one group.
type Copies<'a> = BTreeMap<MemberId, &'a CopyReport>;

impl QueuePlan {
    /// Makes the plan from the reports of all members that answer.
    pub(crate) fn make(meta: &MetaMachine, found: &ReportedCopies, scope: &QueueScope) -> Self {
        let mut plan = Self::default();
        let mut by_group: BTreeMap<RaftGroupId, Copies> = BTreeMap::new();
        for (member, copies) in found {
            for copy in copies {
                by_group.entry(copy.group).or_default().entry(*member).or_insert(copy);
            }
        }
        let none = Copies::new();
        for (id, info) in meta.groups().filter(|(id, _)| *id != RaftGroupId::META) {
            let copies = by_group.get(&id).unwrap_or(&none);
            let planner = Planner { meta, found, copies, id, info };
            let Some(group) = planner.plan() else { continue };
            let is_asked_for = |queue: &QueueInventory| match &scope.queue {
                Some((vhost, name)) => (&queue.vhost, &queue.name) == (vhost, name),
                None => true,
            };
            if !group.queues.iter().any(is_asked_for) {
                continue;
            }
            // Do not start the queue again empty: an absent member may bring back a copy.
            let copy_may_return = group.position.is_none() && !group.away.is_empty();
            if (group.may_return || copy_may_return) && !scope.even_if_away {
                let held = |queue: &QueueInventory| BlockedQueue {
                    vhost: queue.vhost.clone(),
                    name: queue.name.clone(),
                    away: group.away.clone(),
                };
                plan.waiting.extend(group.queues.iter().map(held));
                continue;
            }
            let copies = planner.damaged();
            // A copy that lacks all older messages does not justify giving up a damaged copy that is mostly readable.
            let has_whole = group.position.is_some() && group.outcome != Outcome::Damaged;
            if !has_whole && !copies.is_empty() {
                let damaged = |queue: &QueueInventory| DamagedQueue {
                    vhost: queue.vhost.clone(),
                    name: queue.name.clone(),
                    copies: copies.clone(),
                };
                plan.damaged.extend(group.queues.iter().map(damaged));
            } else {
                plan.groups.push(group);
            }
        }
        plan
    }

    /// SHA-256 in hex. A request to carry out the plan must contain it.
    #[must_use]
    pub fn hash(&self) -> String {
        let json = serde_json::to_string(self).unwrap_or_default();
        Sha256::digest(json).iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

impl RaftGroupRecoveryPlan {
    /// The incarnation that the plan would begin.
    pub(crate) fn next_incarnation(&self, nonce: u64) -> NextIncarnation {
        NextIncarnation {
            group: RaftGroupId(self.group),
            ended: self.incarnation.into(),
            nonce,
            member: MemberId(self.source),
            is_empty: self.position.is_none(),
        }
    }

    /// Tells whether confirmed messages are or may be lost.
    #[must_use]
    pub fn may_lose(&self) -> bool {
        self.outcome != Outcome::Whole
    }

    /// Returns the reason if a person must decide about the group. The policies of its queues can decide instead if
    /// there is a copy and all of them say `ha-promote-on-failure: always`. Unreachable members may have been stopped
    /// on purpose. If they could bring back messages, `ha-promote-on-shutdown: always` is required too.
    #[must_use]
    pub fn blocker(&self) -> Option<String> {
        if let Some(queue) = self.queues.iter().find(|queue| !queue.promote_on_failure) {
            let QueueInventory { name, vhost, .. } = queue;
            return Some(format!(
                "queue '{name}' in vhost '{vhost}' has no policy that says ha-promote-on-failure: always"
            ));
        }
        if self.position.is_none() {
            return Some("no copy of it is left, and a missing disk may still be found".to_owned());
        }
        let decided_by_shutdown =
            |queue: &&QueueInventory| !self.away.is_empty() && self.may_lose() && !queue.promote_on_shutdown;
        self.queues.iter().find(decided_by_shutdown).map(|queue| {
            let QueueInventory { name, vhost, .. } = queue;
            format!(
                "{} may have been stopped on purpose, and queue '{name}' in vhost '{vhost}' has no policy that says {}",
                self.away.join(", "),
                "ha-promote-on-shutdown: always"
            )
        })
    }

    /// Describes the plan for an event.
    pub(crate) fn describe(&self) -> String {
        let queues: Vec<String> =
            self.queues.iter().map(|queue| format!("queue '{}' in vhost '{}'", queue.name, queue.vhost)).collect();
        let (queues, source) = (queues.join(", "), &self.source_name);
        match &self.outcome {
            Outcome::Whole => format!("{queues} continues from the copy of {source}, nothing confirmed is lost"),
            Outcome::Damaged => format!(
                "{queues} continues from the copy of {source}; the older messages that it lacks are lost, and perhaps \
                 what was confirmed after its end"
            ),
            _ => format!("{queues} continues from the copy of {source}; what was confirmed after that is lost"),
        }
    }
}

struct Planner<'a> {
    meta: &'a MetaMachine,
    found: &'a ReportedCopies,
    copies: &'a Copies<'a>,
    id: RaftGroupId,
    info: &'a RaftGroupMetadata,
}

impl Planner<'_> {
    fn copies(&self) -> impl Iterator<Item = (MemberId, &CopyReport)> {
        self.copies.iter().map(|(member, copy)| (*member, *copy))
    }

    /// The usable copies of the present incarnation.
    fn usable(&self) -> impl Iterator<Item = (MemberId, &CopyReport)> {
        let incarnation = GroupIncarnation::from(self.info.incarnation);
        self.copies().filter(move |(_, copy)| copy.incarnation == incarnation && copy.damage.is_none())
    }

    /// Tells whether the replica can take part in the group. If its member's report does not mention the group, the
    /// replica is intact and has a leader.
    fn takes_part(&self, voter: &ReplicaId) -> bool {
        let is_sound = |copy: &&CopyReport| {
            let is_it = copy.generation == Some(voter.generation)
                && copy.incarnation == GroupIncarnation::from(self.info.incarnation);
            is_it && copy.damage.is_none()
        };
        self.found.contains_key(&voter.member) && self.copies.get(&voter.member).is_none_or(is_sound)
    }

    /// Tells whether some voter still has a leader. The members' reports leave out groups that have a leader. The
    /// leader's majority may consist of members that do not answer this one.
    fn is_served(&self, voters: &BTreeSet<ReplicaId>) -> bool {
        let says_nothing = |member: &MemberId| self.found.contains_key(member) && !self.copies.contains_key(member);
        voters.iter().any(|voter| says_nothing(&voter.member))
    }

    /// Returns `None` if the group needs no plan: a majority of its voters is available, or some voter has a leader.
    fn plan(&self) -> Option<RaftGroupRecoveryPlan> {
        let memberships = Memberships::new(self.info, self.usable().map(|(_, copy)| copy));
        let voters = memberships.voters();
        if self.is_served(&voters) {
            return None;
        }
        let (here, missing): (BTreeSet<ReplicaId>, BTreeSet<ReplicaId>) =
            voters.iter().partition(|voter| self.takes_part(voter));
        if memberships.is_majority(&here) {
            return None;
        }
        let may_come = |member: MemberId| {
            let lifecycle = self.meta.member(member).map(|info| info.lifecycle);
            !self.found.contains_key(&member)
                && matches!(lifecycle, Some(MemberLifecycle::Present | MemberLifecycle::Leaving))
        };
        let (away, lost): (BTreeSet<ReplicaId>, BTreeSet<ReplicaId>) =
            missing.iter().partition(|voter| may_come(voter.member));
        let best = self.best();
        let replica =
            |(member, copy): (MemberId, &CopyReport)| Some(ReplicaId { member, generation: copy.generation? });
        let is_party = memberships.intersects_all_quorums(&self.usable().filter_map(replica).collect());
        let outcome = self.outcome(best.map(|(_, copy)| copy), is_party);
        let source = best.map_or_else(|| self.beginner(), |(member, _)| Some(member))?;
        let heals = outcome == Outcome::Whole && away.is_empty() && lost.iter().all(|it| is_given_up(self.info, it));
        let names = |replicas: &BTreeSet<ReplicaId>| {
            let names: BTreeSet<String> = replicas.iter().map(|replica| self.name(replica.member)).collect();
            names.into_iter().collect::<Vec<String>>()
        };
        Some(RaftGroupRecoveryPlan {
            group: self.id.0,
            incarnation: self.info.incarnation.into(),
            queues: self.queues(best.map(|(_, copy)| copy)),
            outcome,
            source: source.0,
            source_name: self.name(source),
            position: best.map(|(_, copy)| position_of(copy)),
            copies: self.copies().map(|(member, copy)| self.known(member, copy)).collect(),
            may_return: memberships.is_majority(&here.union(&away).copied().collect()),
            lost: names(&lost),
            away: names(&away),
            heals,
        })
    }

    fn known(&self, member: MemberId, copy: &CopyReport) -> KnownCopy {
        KnownCopy {
            member: self.name(member),
            position: position_of(copy),
            messages: copy.readable(),
            lacks: copy.lacks,
            damage: copy.damage.clone(),
        }
    }

    /// The copies that exist but cannot be used as they are.
    fn damaged(&self) -> Vec<KnownCopy> {
        let damaged = self.copies().filter(|(_, copy)| copy.damage.is_some() && copy.exists());
        damaged.map(|(member, copy)| self.known(member, copy)).collect()
    }

    /// Returns the copy from which the fewest messages are lost. Usually, it is the one that would win an election. A
    /// copy that waits to be synchronised lacks older messages. It is chosen only if the best other copy lacks even
    /// more, or if there is none.
    fn best(&self) -> Option<(MemberId, &CopyReport)> {
        let usable = || self.copies().filter(|(_, copy)| copy.damage.is_none() && copy.last_index > 0);
        let preferred = self.info.target.preferred_leader;
        let end = |copy: &CopyReport| (copy.incarnation, copy.last_term, copy.last_index);
        let rank = |(member, copy): &(MemberId, &CopyReport)| (end(copy), *member == preferred, Reverse(*member));
        let whole = usable().filter(|(_, copy)| copy.lacks == 0).max_by_key(rank);
        let partial = usable().filter(|(_, copy)| copy.lacks > 0).max_by_key(rank);
        let (Some((_, first)), Some((_, second))) = (whole, partial) else { return whole.or(partial) };
        let has_more = end(second) > end(first) && second.last_index.saturating_sub(first.last_index) > second.lacks;
        if has_more { partial } else { whole }
    }

    /// Returns the possible loss. `is_party` means that every confirm needed at least one of the copies here. Messages
    /// may still be lost if the best copy ends before the last membership change that the metadata know.
    fn outcome(&self, best: Option<&CopyReport>, is_party: bool) -> Outcome {
        let Some(best) = best else { return Outcome::NoCopy };
        if best.lacks > 0 {
            return Outcome::Damaged;
        }
        let committed =
            self.copies().filter(|(_, copy)| copy.incarnation == best.incarnation).map(|(_, copy)| copy.commit).max();
        let is_party = is_party && best.last_index >= self.info.changed_at;
        match committed.unwrap_or(0) {
            committed if committed > best.last_index => Outcome::Behind { committed },
            _ if is_party && best.incarnation == GroupIncarnation::from(self.info.incarnation) => Outcome::Whole,
            _ => Outcome::Unknown,
        }
    }

    /// A member on which a group without a copy can start again.
    fn beginner(&self) -> Option<MemberId> {
        let stays = |member: &MemberId| {
            let lifecycle = self.meta.member(*member).map(|info| info.lifecycle);
            self.found.contains_key(member) && lifecycle == Some(MemberLifecycle::Present)
        };
        let wanted = self.info.target.voters.iter().map(|voter| voter.member);
        let mut first = std::iter::once(self.info.target.preferred_leader).chain(wanted).filter(stays);
        first.next().or_else(|| self.found.keys().copied().find(stays))
    }

    fn queues(&self, best: Option<&CopyReport>) -> Vec<QueueInventory> {
        let (messages, unreadable) = best.map_or((0, 0), |copy| (copy.readable(), copy.lacks));
        let known = self.info.queues.iter().filter_map(|id| Some((*id, self.meta.queue(*id)?)));
        let inventory = |(id, info): (holdfast_machines::ids::QueueId, &holdfast_machines::meta::QueueInfo)| {
            let promote = self.meta.promote(id);
            QueueInventory {
                id: id.0,
                vhost: info.vhost.clone(),
                name: info.name.clone(),
                messages,
                unreadable,
                promote_on_failure: promote.on_failure,
                promote_on_shutdown: promote.on_shutdown,
                ..QueueInventory::default()
            }
        };
        known.map(inventory).collect()
    }

    fn name(&self, member: MemberId) -> String {
        self.meta.member(member).map_or_else(|| format!("member {member}"), |info| info.name.clone())
    }
}

fn position_of(copy: &CopyReport) -> Position {
    Position { term: copy.last_term, index: copy.last_index, stamped_ms: copy.stamped_ms }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
