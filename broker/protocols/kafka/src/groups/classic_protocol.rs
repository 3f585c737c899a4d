//! Kafka's classic consumer group protocol. In a rebalance, all consumers rejoin, their leader computes the
//! assignments, and each fetches its own with SyncGroup.
//!
//! ```text
//!  empty ─JoinGroup─► Joining ─all have joined, or time is up─► Syncing ─the leader's SyncGroup─► stable
//!                        ▲                                         │                                │
//!                        └────────a member comes, goes, or changes its subscription─────────────────┘
//! ```
//!
//! The responses to JoinGroup and SyncGroup are held back until their phase ends, which makes both a barrier.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;

use super::{Caller, CoordinatorResponse, MAX_ID_BYTES, Ticket};
use crate::Code;
use crate::codec::{Format, Reader, Wire, structures};
use crate::messages::*;
use crate::supported_apis::Response;

/// The defaults of Kafka's `group.min.session.timeout.ms` and `group.max.session.timeout.ms`.
const SESSION_MS: RangeInclusive<i32> = 6_000..=1_800_000;
/// An empty group waits this long after each new member, so that members that start together rebalance once.
const FIRST_DELAY_MS: u64 = 3_000;
const MAX_PROTOCOLS: usize = 32;
/// About what a member takes besides the values that its client has chosen.
const MEMBER_BYTES: usize = 1 << 10;

/// The phase of a rebalance. At `until_ms` it goes on without the members that are late.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rebalance {
    /// Waits for all members to join, and in a group that was empty also for `not_before_ms`.
    Joining { not_before_ms: Option<u64>, until_ms: u64 },
    /// Waits for the leader's assignments.
    Syncing { until_ms: u64 },
}

/// Why a member that the group knows sends JoinGroup.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RejoinReason {
    /// A static member has restarted, and gets a new id.
    Restarted,
    /// It has kept its id.
    Rejoined,
}

structures! {
    Classic {
        /// Grows with each rebalance, and fences members that have missed one.
        generation: i32,
        /// The kind of application, such as `consumer` or `connect`. All members must agree on it.
        protocol_type: String,
        /// The assignor that the members have voted for.
        protocol: String,
        /// The id of the member that computes the assignments.
        leader: String,
        members: BTreeMap<String, Member>,
        /// The members have their assignments. Otherwise a new coordinator starts a rebalance.
        is_stable: bool;
        unwritten
        rebalance: Option<Rebalance>,
        /// Ids that were given out, and until when their members may join.
        expected: BTreeMap<String, u64>,
        /// Responses that the coordinator has yet to collect.
        answers: Vec<CoordinatorResponse>,
        /// Whether the group's record must be stored again.
        has_changed: bool,
        last_joined: super::Joiner,
    }

    Member {
        /// The `group.instance.id` of a static member, which can restart without a rebalance (KIP-345).
        instance: Option<String>,
        client: String,
        host: String,
        /// It is removed after this long without a request.
        session_ms: u64,
        /// How long it may take to join again. Consumers send their `max.poll.interval.ms`.
        rebalance_ms: u64,
        /// The assignors that it supports, the preferred one first.
        protocols: Vec<Protocol>,
        /// From the leader, and opaque to the coordinator.
        assignment: Bytes;
        unwritten
        seen_ms: u64,
        /// Its requests that wait.
        joining: Option<Ticket>,
        syncing: Option<Ticket>,
    }
}

impl Member {
    pub(super) fn of(caller: &Caller<'_>, request: &JoinGroupRequest, now_ms: u64) -> Result<Member, Code> {
        if !SESSION_MS.contains(&request.session_ms) {
            return Err(Code::INVALID_SESSION_TIMEOUT);
        }
        if !(1..=MAX_ID_BYTES).contains(&request.protocol_type.len()) || request.protocols.len() > MAX_PROTOCOLS {
            return Err(Code::INCONSISTENT_GROUP_PROTOCOL);
        }
        Ok(Member {
            instance: request.instance.clone(),
            client: caller.header.client.clone(),
            host: caller.access.host.clone(),
            session_ms: request.session_ms as u64,
            // Version 0 has no rebalance timeout.
            rebalance_ms: u64::try_from(request.rebalance_ms).unwrap_or(request.session_ms as u64),
            protocols: request.protocols.clone(),
            seen_ms: now_ms,
            ..Member::default()
        })
    }

    /// Without its assignment.
    pub(super) fn bytes(&self) -> usize {
        let protocols: usize = self.protocols.iter().map(|it| 64 + it.name.len() + it.metadata.len()).sum();
        MEMBER_BYTES + self.client.len() + self.instance.as_ref().map_or(0, String::len) + protocols
    }

    /// Its subscription for an assignor. `None` if it does not support that one.
    pub(super) fn metadata(&self, protocol: &str) -> Option<&Bytes> {
        self.protocols.iter().find(|it| it.name == protocol).map(|it| &it.metadata)
    }

    /// The topics of a consumer. Its metadata start with a version and their names.
    pub(super) fn topics(&self) -> Option<BTreeSet<String>> {
        let input = &mut Reader::new(self.protocols.first()?.metadata.clone(), Format::default());
        i16::read(input).and_then(|_| Wire::read(input)).ok()
    }

    fn is_waiting(&self) -> bool {
        self.joining.or(self.syncing).is_some()
    }

    /// Every request needs a response, since a connection's later responses wait behind it.
    fn fail_requests(&mut self, code: Code, answers: &mut Vec<CoordinatorResponse>) {
        let response = Response::JoinGroup(JoinGroupResponse { code, ..Default::default() });
        answers.extend(self.joining.take().map(|ticket| CoordinatorResponse { ticket, response }));
        let response = Response::SyncGroup(SyncGroupResponse { code, ..Default::default() });
        answers.extend(self.syncing.take().map(|ticket| CoordinatorResponse { ticket, response }));
    }
}

impl Classic {
    pub(super) fn bytes(&self) -> usize {
        self.members.values().map(|it| it.bytes() + it.assignment.len()).sum::<usize>()
            + self.expected.len() * MEMBER_BYTES
    }

    /// Continues under a new coordinator. The requests that waited were lost, so an unfinished rebalance starts again.
    pub(super) fn resume(&mut self, now_ms: u64) {
        self.members.values_mut().for_each(|member| member.seen_ms = now_ms);
        if !self.is_stable && !self.members.is_empty() {
            self.begin_rebalance(now_ms);
        }
    }

    fn id_of(&self, instance: &String) -> Option<&String> {
        self.members.iter().find(|(_, member)| member.instance.as_ref() == Some(instance)).map(|(id, _)| id)
    }

    /// Of two processes with one instance id, the one that has joined last is the member, and the other is fenced.
    fn identify(&mut self, id: &str, instance: Option<&String>) -> Result<&mut Member, Code> {
        match instance.map(|instance| self.id_of(instance)) {
            Some(None) => Err(Code::UNKNOWN_MEMBER_ID),
            Some(Some(present)) if present != id => Err(Code::FENCED_INSTANCE_ID),
            _ => self.members.get_mut(id).ok_or(Code::UNKNOWN_MEMBER_ID),
        }
    }

    /// Checks that a member belongs to the present generation, and renews its session.
    pub(super) fn renew(
        &mut self,
        id: &str,
        instance: Option<&String>,
        generation: i32,
        now_ms: u64,
    ) -> Result<(), Code> {
        let is_present = generation == self.generation;
        let member = self.identify(id, instance)?;
        is_present.then(|| member.seen_ms = now_ms).ok_or(Code::ILLEGAL_GENERATION)
    }

    fn is_joining(&self) -> bool {
        matches!(self.rebalance, Some(Rebalance::Joining { .. }))
    }

    /// The error of a heartbeat is how a member learns that it must join again.
    pub(super) fn heartbeat(&mut self, request: &HeartbeatRequest, now_ms: u64) -> Result<(), Code> {
        self.renew(&request.member, request.instance.as_ref(), request.generation, now_ms)?;
        if self.is_joining() { Err(Code::REBALANCE_IN_PROGRESS) } else { Ok(()) }
    }

    /// After `Ok`, the response appears in `answers`: at once, or when the phase of joining ends.
    pub(super) fn join(
        &mut self,
        caller: &Caller<'_>,
        request: JoinGroupRequest,
        new: Member,
        now_ms: u64,
    ) -> Result<(), Code> {
        let JoinGroupRequest { member: mut id, instance, protocol_type, .. } = request;
        let (is_first_try, version) = (id.is_empty(), caller.header.version);
        // The id under which the group knows this member.
        let old_id = match is_first_try {
            true => instance.as_ref().and_then(|instance| self.id_of(instance)).cloned(),
            false if instance.is_none() && self.expected.remove(&id).is_some() => None,
            false => self.identify(&id, instance.as_ref()).map(|_| Some(id.clone()))?,
        };
        if !self.is_compatible(&new, &protocol_type, old_id.as_ref()) {
            return Err(Code::INCONSISTENT_GROUP_PROTOCOL);
        }
        let mut response = None;
        if is_first_try {
            id = format!("{:.249}-{:032x}", instance.as_ref().unwrap_or(&new.client), caller.random);
        }
        // The client must come back with its id, so that retries of a first join add no members (KIP-394).
        if is_first_try && instance.is_none() && version >= 4 {
            self.expected.insert(id.clone(), now_ms + new.session_ms);
            response =
                Some(JoinGroupResponse { code: Code::MEMBER_ID_REQUIRED, member: id.clone(), ..Default::default() });
        } else if let Some(old_id) = old_id.filter(|old_id| self.members.contains_key(old_id)) {
            let why = if is_first_try { RejoinReason::Restarted } else { RejoinReason::Rejoined };
            response = self.take_back(&old_id, &id, new, why, version);
        } else {
            self.protocol_type = protocol_type;
            self.add(id.clone(), new, now_ms);
        }
        match response {
            Some(response) => self
                .answers
                .push(CoordinatorResponse { ticket: caller.ticket, response: Response::JoinGroup(response) }),
            None => {
                self.begin_rebalance(now_ms);
                self.members.entry(id).and_modify(|member| member.joining = Some(caller.ticket));
            }
        }
        Ok(())
    }

    /// Whether a member is of the group's kind, and shares an assignor with all members but its former self.
    fn is_compatible(&self, new: &Member, protocol_type: &str, old_id: Option<&String>) -> bool {
        let others = || self.members.iter().filter(|(id, _)| Some(*id) != old_id);
        let is_shared = |protocol: &Protocol| others().all(|(_, other)| other.metadata(&protocol.name).is_some());
        new.protocols.iter().any(is_shared) && (self.members.is_empty() || protocol_type == self.protocol_type)
    }

    /// Puts `new` in the place of a known member. Returns its response if that needs no rebalance.
    fn take_back(
        &mut self,
        old_id: &str,
        id: &str,
        mut new: Member,
        why: RejoinReason,
        version: i16,
    ) -> Option<JoinGroupResponse> {
        let mut old = self.members.remove(old_id)?;
        let code = if why == RejoinReason::Restarted { Code::FENCED_INSTANCE_ID } else { Code::REBALANCE_IN_PROGRESS };
        old.fail_requests(code, &mut self.answers);
        let is_same = old.protocols == new.protocols;
        let has_same_topics = old.topics() == new.topics();
        new.assignment = old.assignment;
        self.members.insert(id.to_owned(), new);
        if why == RejoinReason::Restarted {
            return self.replace(old_id, id, version).filter(|_| has_same_topics);
        }
        // The member has lost its response. A leader joins again in order to start a rebalance.
        let is_repeat = is_same && !self.is_joining() && !(self.is_stable && id == self.leader);
        is_repeat.then(|| self.joined(id))
    }

    /// Each new member extends the first delay, but never beyond the time limit of the phase.
    fn add(&mut self, id: String, member: Member, now_ms: u64) {
        let was_empty = self.members.is_empty();
        self.last_joined = super::Joiner { client: member.client.clone(), host: member.host.clone() };
        self.members.insert(id, member);
        self.begin_rebalance(now_ms);
        if let Some(Rebalance::Joining { not_before_ms, .. }) = &mut self.rebalance
            && (was_empty || not_before_ms.is_some())
        {
            *not_before_ms = Some(now_ms + FIRST_DELAY_MS);
        }
    }

    /// A static member has restarted. Returns its response if it can keep its assignment without a rebalance.
    fn replace(&mut self, old_id: &str, id: &str, version: i16) -> Option<JoinGroupResponse> {
        // Before version 9, a leader can only be kept from assigning by not telling it that it leads.
        let as_follower = self.joined(id);
        let leads = self.leader == old_id;
        if leads {
            self.leader = id.to_owned();
        }
        self.has_changed = true;
        (self.is_stable && self.vote() == self.protocol).then(|| match version {
            9.. => JoinGroupResponse { skips_assignment: leads, ..self.joined(id) },
            _ => as_follower,
        })
    }

    /// The protocol that most members prefer, of those that all support.
    fn vote(&self) -> String {
        let offered = self.members.values().take(1).flat_map(|first| &first.protocols).map(|it| &it.name);
        let shared = offered.filter(|name| self.members.values().all(|member| member.metadata(name).is_some()));
        let mut votes: BTreeMap<&String, usize> = shared.map(|name| (name, 0)).collect();
        for member in self.members.values() {
            if let Some(choice) = member.protocols.iter().find(|it| votes.contains_key(&it.name)) {
                *votes.entry(&choice.name).or_default() += 1;
            }
        }
        votes.into_iter().max_by_key(|(_, votes)| *votes).map(|(name, _)| name.clone()).unwrap_or_default()
    }

    /// The response to JoinGroup. Only the leader gets the members and their subscriptions.
    fn joined(&self, id: &str) -> JoinGroupResponse {
        let listed = |(id, member): (&String, &Member)| Joined {
            member: id.clone(),
            instance: member.instance.clone(),
            metadata: member.metadata(&self.protocol).cloned().unwrap_or_default(),
        };
        JoinGroupResponse {
            generation: self.generation,
            protocol_type: Some(self.protocol_type.clone()),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            member: id.to_owned(),
            members: self.members.iter().take_while(|_| id == self.leader).map(listed).collect(),
            ..Default::default()
        }
    }

    /// Followers wait until the leader's request brings the assignments. In a stable group, a member gets its own at
    /// once.
    pub(super) fn sync(&mut self, ticket: Ticket, mut request: SyncGroupRequest, now_ms: u64) -> Result<(), Code> {
        self.renew(&request.member, request.instance.as_ref(), request.generation, now_ms)?;
        let differs = |asked: &Option<String>, own: &String| asked.as_ref().is_some_and(|asked| asked != own);
        if differs(&request.protocol_type, &self.protocol_type) || differs(&request.protocol, &self.protocol) {
            return Err(Code::INCONSISTENT_GROUP_PROTOCOL);
        }
        if self.is_joining() {
            return Err(Code::REBALANCE_IN_PROGRESS);
        }
        let member = self.members.get_mut(&request.member).ok_or(Code::UNKNOWN_MEMBER_ID)?;
        // A retry replaces the request that still waits.
        member.fail_requests(Code::REBALANCE_IN_PROGRESS, &mut self.answers);
        member.syncing = Some(ticket);
        // A member that the leader has left out gets an empty assignment.
        if !self.is_stable && request.member == self.leader {
            for (id, member) in &mut self.members {
                member.assignment = request.assignments.remove(id).unwrap_or_default();
            }
            (self.rebalance, self.is_stable, self.has_changed) = (None, true, true);
        }
        for member in self.members.values_mut().filter(|_| self.is_stable) {
            let Some(ticket) = member.syncing.take() else { continue };
            let response = Response::SyncGroup(SyncGroupResponse {
                protocol_type: Some(self.protocol_type.clone()),
                protocol: Some(self.protocol.clone()),
                assignment: member.assignment.clone(),
                ..Default::default()
            });
            self.answers.push(CoordinatorResponse { ticket, response });
        }
        Ok(())
    }

    pub(super) fn leave(&mut self, id: &str, instance: Option<&String>, now_ms: u64) -> Result<(), Code> {
        if self.expected.remove(id).is_some() {
            return Ok(());
        }
        // An administrator removes a static member by its instance id alone.
        let by_instance = instance.filter(|_| id.is_empty()).and_then(|instance| self.id_of(instance));
        let id = by_instance.map_or(id, String::as_str).to_owned();
        self.identify(&id, instance)?;
        self.remove(&|other, _| *other == id, now_ms);
        Ok(())
    }

    /// Removes the members for which `goes` is true, and starts a rebalance if there were any.
    pub(super) fn remove(&mut self, goes: &dyn Fn(&String, &Member) -> bool, now_ms: u64) {
        let before = self.members.len();
        for (_, mut member) in self.members.extract_if(.., |id, member| goes(id, member)) {
            member.fail_requests(Code::UNKNOWN_MEMBER_ID, &mut self.answers);
        }
        if self.members.len() < before {
            self.has_changed = true;
            self.begin_rebalance(now_ms);
        }
    }

    /// A phase may take as long as the slowest member has asked for.
    fn deadline_ms(&self, now_ms: u64) -> u64 {
        now_ms + self.members.values().map(|member| member.rebalance_ms).max().unwrap_or(0)
    }

    /// Does nothing while members are joining, so that further changes do not extend the time limit.
    fn begin_rebalance(&mut self, now_ms: u64) {
        if !self.is_joining() {
            self.members.values_mut().for_each(|it| it.fail_requests(Code::REBALANCE_IN_PROGRESS, &mut self.answers));
            self.rebalance = Some(Rebalance::Joining { not_before_ms: None, until_ms: self.deadline_ms(now_ms) });
            self.is_stable = false;
        }
    }

    /// Removes the members whose time is up, and ends the phase of joining when it is due.
    pub(super) fn advance(&mut self, now_ms: u64) {
        self.expected.retain(|_, until_ms| now_ms < *until_ms);
        // A member sends no heartbeats while it waits for a response.
        self.members.values_mut().filter(|member| member.is_waiting()).for_each(|member| member.seen_ms = now_ms);
        let is_late = matches!(self.rebalance, Some(Rebalance::Syncing { until_ms }) if now_ms > until_ms);
        self.remove(&|_, it| now_ms >= it.seen_ms + it.session_ms || (is_late && !it.is_waiting()), now_ms);
        let Some(Rebalance::Joining { not_before_ms, until_ms }) = self.rebalance else { return };
        let have_joined = self.expected.is_empty() && self.members.values().all(Member::is_waiting);
        if self.members.is_empty() || now_ms >= until_ms || (have_joined && Some(now_ms) >= not_before_ms) {
            self.end_joining(now_ms);
        }
    }

    /// Static members that have not joined stay until their sessions end.
    fn end_joining(&mut self, now_ms: u64) {
        self.remove(&|_, member| !member.is_waiting() && member.instance.is_none(), now_ms);
        let take = |(id, member): (&String, &mut Member)| Some((id.clone(), member.joining.take()?));
        let joined: BTreeMap<String, Ticket> = self.members.iter_mut().filter_map(take).collect();
        // Only absent static members are left, and none of them could lead.
        if joined.is_empty() && !self.members.is_empty() {
            self.rebalance = Some(Rebalance::Joining { not_before_ms: None, until_ms: self.deadline_ms(now_ms) });
            return;
        }
        // The leader stays if it can. It must be among those that get a response, or nobody would assign.
        if !joined.contains_key(&self.leader) {
            self.leader = joined.keys().next().cloned().unwrap_or_default();
        }
        // The generation wraps around to 1, since a negative one means "no member" in a commit.
        (self.generation, self.protocol, self.has_changed) = (self.generation % i32::MAX + 1, self.vote(), true);
        self.rebalance = (!joined.is_empty()).then(|| Rebalance::Syncing { until_ms: self.deadline_ms(now_ms) });
        for (id, ticket) in joined {
            self.answers.push(CoordinatorResponse { ticket, response: Response::JoinGroup(self.joined(&id)) });
        }
    }
}
