//! Kafka's incremental rebalance protocol (KIP-848): the broker computes a target assignment for each consumer, and
//! consumers move towards their targets with each heartbeat.
//!
//! A partition is reassigned only after its previous owner has released it.
//!
//! ```text
//!  stable ─a new target─► revoking ─reports that it has let go─► in the group's epoch ─gets the rest─► stable
//!                            └─its rebalance timeout passes─► removed
//! ```
//!
//! Each member goes through this by itself, and keeps consuming the partitions that stay with it.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::planted_bug;

use super::assignors::{self, RANGE, UNIFORM};
use super::{Access, Caller, CoordinatorContext, MAX_ID_BYTES};
use crate::codec::{Nullable, structures};
use crate::messages::*;
use crate::{Code, Failure};

/// In this protocol the broker sets the session timeout and the heartbeat interval. Both are Kafka's defaults.
const SESSION_MS: u64 = 45_000;
const HEARTBEAT_MS: i32 = 5_000;
/// For a member that waits for partitions.
const SOON_MS: i32 = 500;
/// Epochs with a special meaning. A static member that leaves for a restart keeps its partitions.
const JOINS: i32 = 0;
const LEAVES: i32 = -1;
const RESTARTS: i32 = -2;
/// What a partition takes in a target and an assignment.
pub(super) const PARTITION_BYTES: usize = 128;

structures! {
    Consumers {
        /// The group epoch. Targets are computed at once, so it is also the assignment epoch.
        epoch: i32,
        members: BTreeMap<String, Member>,
        /// The topics from which the targets were computed.
        topics: BTreeMap<String, Shape>;
        unwritten
        /// Members, subscriptions or topics have changed since the targets were computed.
        needs_targets: bool,
        /// Whether the group's record must be stored again.
        has_changed: bool,
        last_joined: super::Joiner,
    }

    /// What assignors need of a topic. It changes when the topic grows, or is deleted and created again.
    #[derive(Copy, PartialEq, Eq)]
    Shape { id: TopicId, partitions: i32 }

    /// One partition. The order keeps those of a topic together.
    #[derive(Copy, PartialEq, Eq, PartialOrd, Ord)]
    Share { topic: TopicId, index: i32 }

    /// What a member has said about itself.
    #[derive(PartialEq, Eq)]
    MemberMetadata {
        /// The `group.instance.id` of a static member.
        instance: Option<String>,
        rack: Option<String>,
        client: String,
        host: String,
        /// How long it may take to give up partitions.
        rebalance_ms: u64,
        assignor: Option<String>,
        topics: BTreeSet<String>,
        pattern: Option<String>,
        /// The topics that its gateway has found for `pattern`.
        matched: BTreeSet<String>,
    }

    Member {
        metadata: MemberMetadata,
        /// The last group epoch that it has caught up with. It fences the member's commits.
        epoch: i32,
        /// Still accepted in a heartbeat, since the response with the new epoch may have been lost.
        previous_epoch: i32,
        /// What it should have in the end.
        target: BTreeSet<Share>,
        /// What it may consume now.
        assigned: BTreeSet<Share>,
        /// What it was told to give up, and may still use.
        revoking: BTreeSet<Share>;
        unwritten
        seen_ms: u64,
        revoking_since_ms: u64,
    }
}

/// The checks that need no group, so that a bad request creates none.
pub(super) fn check(request: &ConsumerGroupHeartbeatRequest, access: &Access) -> Result<(), Failure> {
    let is_whole = request.rebalance_ms >= 0 && (request.topics.is_some() || request.pattern.is_some());
    if request.member.len() > MAX_ID_BYTES || request.epoch < RESTARTS || (request.epoch == JOINS && !is_whole) {
        return Err(
            Code::INVALID_REQUEST.because("the member's id, epoch, rebalance timeout or subscription is invalid")
        );
    }
    if request.assignor.as_ref().is_some_and(|name| name != UNIFORM && name != RANGE) {
        return Err(Code::UNSUPPORTED_ASSIGNOR.because("the assignors are uniform and range"));
    }
    // The gateway passes on only a pattern that it could compile.
    if request.pattern.as_ref().is_some_and(|pattern| !pattern.is_empty()) && request.pattern != access.pattern {
        return Err(Code::INVALID_REGULAR_EXPRESSION.because("the subscription's pattern is invalid or too large"));
    }
    if access.denied_topics.is_empty() { Ok(()) } else { Err(Code::TOPIC_AUTHORIZATION_FAILED.into()) }
}

/// Partitions in the form that responses have.
pub(super) fn by_topic(shares: &BTreeSet<Share>) -> Vec<TopicPartitions> {
    let listed =
        |run: &[&Share]| TopicPartitions { id: run[0].topic, partitions: run.iter().map(|it| it.index).collect() };
    Vec::from_iter(shares).chunk_by(|one, next| one.topic == next.topic).map(listed).collect()
}

impl MemberMetadata {
    /// A heartbeat has only the fields that have changed.
    pub(super) fn updated(self, caller: &Caller<'_>, request: &ConsumerGroupHeartbeatRequest) -> MemberMetadata {
        let pattern = request.pattern.clone().or(self.pattern).filter(|pattern| !pattern.is_empty());
        let matched = match &pattern {
            None => BTreeSet::new(),
            Some(_) if pattern == caller.access.pattern => caller.access.matched.clone(),
            // A gateway that the client has just moved to does not know the pattern yet.
            Some(_) => self.matched,
        };
        MemberMetadata {
            instance: if request.epoch == JOINS { request.instance.clone() } else { self.instance },
            rack: request.rack.clone().or(self.rack),
            client: caller.header.client.clone(),
            host: caller.access.host.clone(),
            rebalance_ms: u64::try_from(request.rebalance_ms).unwrap_or(self.rebalance_ms),
            assignor: request.assignor.clone().or(self.assignor),
            topics: request.topics.clone().unwrap_or(self.topics),
            pattern,
            matched,
        }
    }

    /// The topics to which the member subscribes.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.topics.union(&self.matched)
    }

    /// An estimate, for the limits on the memory of groups.
    pub(super) fn bytes(&self) -> usize {
        let texts = [&self.instance, &self.rack, &self.pattern].into_iter().flatten().chain(self.names());
        2048 + self.client.len() + texts.map(|text| 64 + text.len()).sum::<usize>()
    }
}

impl Member {
    /// A static member leaves for a restart. It keeps its target, so nobody else gets its partitions meanwhile.
    fn suspend(&mut self, now_ms: u64) {
        self.epoch = RESTARTS;
        self.previous_epoch = RESTARTS;
        self.seen_ms = now_ms;
        self.assigned.clear();
        self.revoking.clear();
    }

    /// Whether a heartbeat may have this epoch. The previous one is harmless if the client uses only what it holds.
    fn accepts(&self, epoch: i32, owned: Option<&BTreeSet<Share>>) -> bool {
        let is_held = |share: &Share| self.assigned.contains(share) || self.revoking.contains(share);
        epoch == self.epoch || (epoch == self.previous_epoch && owned.is_some_and(|it| it.iter().all(is_held)))
    }
}

impl Consumers {
    pub(super) fn bytes(&self) -> usize {
        self.members.values().map(|member| member.metadata.bytes() + member.target.len() * PARTITION_BYTES).sum()
    }

    /// Times are not stored, so all time limits start again under a new coordinator.
    pub(super) fn resume(&mut self, now_ms: u64) {
        self.members.values_mut().for_each(|it| (it.seen_ms, it.revoking_since_ms) = (now_ms, now_ms));
    }

    /// The assignor that most members ask for. A tie goes to the default.
    pub(super) fn assignor(&self) -> &'static str {
        let votes =
            |name: &str| self.members.values().filter(|it| it.metadata.assignor.as_deref() == Some(name)).count();
        if votes(RANGE) > votes(UNIFORM) { RANGE } else { UNIFORM }
    }

    /// For requests about offsets. After `STALE_MEMBER_EPOCH`, a client retries with the epoch of its next heartbeat.
    pub(super) fn check_epoch(&self, id: &str, epoch: i32) -> Result<(), Code> {
        let member = self.members.get(id).ok_or(Code::UNKNOWN_MEMBER_ID)?;
        if member.epoch == epoch && epoch > 0 { Ok(()) } else { Err(Code::STALE_MEMBER_EPOCH) }
    }

    fn id_of(&self, instance: Option<&String>) -> Option<String> {
        let mut members = self.members.iter().take_while(|_| instance.is_some());
        members.find(|(_, member)| member.metadata.instance.as_ref() == instance).map(|(id, _)| id.clone())
    }

    /// Removes a member by its id, or without one by its instance id. Its partitions are free at once.
    pub(super) fn remove(&mut self, id: &str, instance: Option<&String>) -> Result<(), Code> {
        let by_instance = self.id_of(instance).filter(|_| id.is_empty());
        self.members.remove(by_instance.as_deref().unwrap_or(id)).ok_or(Code::UNKNOWN_MEMBER_ID)?;
        self.needs_targets = true;
        Ok(())
    }

    /// Adds a member that joins. A static one takes the place of its predecessor, if that has left.
    fn admit(&mut self, id: &str, request: &ConsumerGroupHeartbeatRequest) -> Result<(), Code> {
        let predecessor = self.id_of(request.instance.as_ref()).filter(|other| other != id);
        if request.epoch != JOINS {
            return predecessor.map_or(Ok(()), |_| Err(Code::FENCED_INSTANCE_ID));
        }
        if predecessor
            .as_ref()
            .is_some_and(|other| self.members[other].epoch != RESTARTS || self.members.contains_key(id))
        {
            return Err(Code::UNRELEASED_INSTANCE_ID);
        }
        let old = self.members.remove(predecessor.as_deref().unwrap_or(id));
        self.needs_targets |= old.is_none();
        // A member that joins uses no partitions, so it has none to give up.
        self.members.insert(
            id.to_owned(),
            Member {
                target: old.iter().flat_map(|it| it.target.clone()).collect(),
                metadata: old.unwrap_or_default().metadata,
                ..Member::default()
            },
        );
        Ok(())
    }

    /// The protocol's only request: it joins, leaves, changes the subscription, and acknowledges an assignment.
    pub(super) fn heartbeat(
        &mut self,
        caller: &Caller<'_>,
        request: ConsumerGroupHeartbeatRequest,
        metadata: MemberMetadata,
        around: &CoordinatorContext<'_>,
    ) -> Result<ConsumerGroupHeartbeatResponse, Code> {
        // From version 1 on, clients choose their own ids (KIP-1082).
        let id = if request.member.is_empty() { format!("{:032x}", caller.random) } else { request.member.clone() };
        self.admit(&id, &request)?;
        let member = self.members.get_mut(&id).ok_or(Code::UNKNOWN_MEMBER_ID)?;
        let response =
            ConsumerGroupHeartbeatResponse { member: Some(id.clone()), epoch: request.epoch, ..Default::default() };
        if request.epoch == RESTARTS && member.metadata.instance.is_some() {
            member.suspend(around.now_ms);
            self.has_changed = true;
            return Ok(response);
        }
        if request.epoch <= LEAVES {
            return self.remove(&id, None).map(|()| response);
        }
        let shares = |of: TopicPartitions| of.partitions.into_iter().map(move |index| Share { topic: of.id, index });
        let owned: Option<BTreeSet<Share>> = request.owned.map(|owned| owned.into_iter().flat_map(shares).collect());
        if !member.accepts(request.epoch, owned.as_ref()) {
            return Err(Code::FENCED_MEMBER_EPOCH);
        }
        // The client acknowledges a revocation by no longer listing the partitions.
        if !member.revoking.is_empty() && owned.as_ref().is_some_and(|owned| owned.is_disjoint(&member.revoking)) {
            (member.revoking, self.has_changed) = (BTreeSet::new(), true);
        }
        // The coordinator is not told when topics change, so each heartbeat compares those of its member.
        let is_outdated = |name: &String| self.topics.get(name).copied() != shape_of(name, around);
        self.needs_targets |= metadata.names().ne(member.metadata.names())
            || metadata.assignor != member.metadata.assignor
            || metadata.names().any(is_outdated);
        self.has_changed |= metadata != member.metadata;
        if request.epoch == JOINS {
            self.last_joined = super::Joiner { client: metadata.client.clone(), host: metadata.host.clone() };
        }
        (member.metadata, member.seen_ms) = (metadata, around.now_ms);
        self.compute_targets(around);
        let assignment_changed = self.reconcile(&id, around.now_ms);
        let member = &self.members[&id];
        // A client sends all its fields again after an error, since it may have missed a response.
        let tells =
            assignment_changed || request.rebalance_ms >= 0 || owned.is_some_and(|owned| owned != member.assigned);
        Ok(ConsumerGroupHeartbeatResponse {
            epoch: member.epoch,
            interval_ms: if member.target.is_subset(&member.assigned) { HEARTBEAT_MS } else { SOON_MS },
            assignment: Nullable(tells.then(|| Assignment { topics: by_topic(&member.assigned) })),
            ..response
        })
    }

    /// Moves a member one step towards its target. Returns true if its assignment has changed.
    fn reconcile(&mut self, id: &str, now_ms: u64) -> bool {
        let is_free = |share: &&Share| {
            planted_bug!(AssignedBeforeRevoked => return true);
            self.members.values().all(|other| !other.assigned.contains(share) && !other.revoking.contains(share))
        };
        let Member { target, assigned, .. } = &self.members[id];
        let free: Vec<Share> = target.difference(assigned).filter(is_free).copied().collect();
        let Some(member) = self.members.get_mut(id).filter(|member| member.revoking.is_empty()) else { return false };
        member.revoking = member.assigned.extract_if(.., |share| !member.target.contains(share)).collect();
        member.revoking_since_ms = now_ms;
        let assignment_changed = !member.revoking.is_empty() || !free.is_empty();
        self.has_changed |= assignment_changed || member.epoch != self.epoch;
        // A member gets new partitions and the new epoch only when it has nothing left to give up.
        if member.revoking.is_empty() {
            member.assigned.extend(free);
            if member.epoch != self.epoch {
                member.previous_epoch = std::mem::replace(&mut member.epoch, self.epoch);
            }
        }
        assignment_changed
    }

    /// Removes members that are silent, or that hold on to partitions for which others wait.
    pub(super) fn advance(&mut self, around: &CoordinatorContext<'_>) {
        let is_stuck =
            |it: &Member| !it.revoking.is_empty() && around.now_ms > it.revoking_since_ms + it.metadata.rebalance_ms;
        let gone = self.members.extract_if(.., |_, it| around.now_ms >= it.seen_ms + SESSION_MS || is_stuck(it));
        self.needs_targets |= gone.count() > 0;
        self.compute_targets(around);
    }

    /// Begins a new group epoch if one is needed. Members learn of it with their next heartbeats.
    fn compute_targets(&mut self, around: &CoordinatorContext<'_>) {
        if !std::mem::take(&mut self.needs_targets) {
            return;
        }
        let names: BTreeSet<&String> = self.members.values().flat_map(|member| member.metadata.names()).collect();
        self.topics = names.into_iter().filter_map(|name| Some((name.clone(), shape_of(name, around)?))).collect();
        assignors::assign(self.assignor(), &self.topics, self.members.values_mut().collect());
        (self.epoch, self.has_changed) = (self.epoch % i32::MAX + 1, true);
    }
}

fn shape_of(name: &str, around: &CoordinatorContext<'_>) -> Option<Shape> {
    (around.topic)(name).map(|topic| Shape { id: topic.id(), partitions: topic.partitions.len() as i32 })
}
