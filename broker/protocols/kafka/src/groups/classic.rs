//! The classic group protocol. In a rebalance all members join again, the leader among them computes the assignments,
//! and all fetch theirs with SyncGroup.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;

use super::{Answer, Caller, MOST_ID_BYTES, Ticket};
use crate::Code;
use crate::api::Response;
use crate::codec::{Format, Reader, Wire, structures};
use crate::messages::*;

const SESSION_MS: RangeInclusive<i32> = 6_000..=1_800_000;
/// An empty group waits this long after each new member, so that members that start together rebalance once.
const FIRST_DELAY_MS: u64 = 3_000;
const MOST_PROTOCOLS: usize = 32;
const MEMBER_BYTES: usize = 1 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rebalance {
    /// Waits for all members to join, and in a group that was empty also for `not_before_ms`.
    Joining { not_before_ms: Option<u64>, until_ms: u64 },
    /// Waits for the leader's assignments.
    Syncing { until_ms: u64 },
}

structures! {
    Classic {
        generation: i32,
        protocol_type: String,
        protocol: String,
        leader: String,
        members: BTreeMap<String, Member>,
        /// The members have their assignments. Otherwise a new coordinator starts a rebalance.
        is_stable: bool;
        unwritten
        rebalance: Option<Rebalance>,
        /// Ids that were given out, and until when their members may join.
        expected: BTreeMap<String, u64>,
        answers: Vec<Answer>,
        has_changed: bool,
    }

    Member {
        instance: Option<String>,
        client: String,
        host: String,
        session_ms: u64,
        rebalance_ms: u64,
        protocols: Vec<Protocol>,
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
        if !(1..=MOST_ID_BYTES).contains(&request.protocol_type.len()) || request.protocols.len() > MOST_PROTOCOLS {
            return Err(Code::INCONSISTENT_GROUP_PROTOCOL);
        }
        Ok(Member {
            instance: request.instance.clone(),
            client: caller.header.client.clone(),
            host: caller.access.host.clone(),
            session_ms: request.session_ms as u64,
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

    fn fail_requests(&mut self, code: Code, answers: &mut Vec<Answer>) {
        let response = Response::JoinGroup(JoinGroupResponse { code, ..Default::default() });
        answers.extend(self.joining.take().map(|ticket| Answer { ticket, response }));
        let response = Response::SyncGroup(SyncGroupResponse { code, ..Default::default() });
        answers.extend(self.syncing.take().map(|ticket| Answer { ticket, response }));
    }
}

impl Classic {
    pub(super) fn bytes(&self) -> usize {
        self.members.values().map(|it| it.bytes() + it.assignment.len()).sum::<usize>()
            + self.expected.len() * MEMBER_BYTES
    }

    pub(super) fn resume(&mut self, now_ms: u64) {
        self.members.values_mut().for_each(|member| member.seen_ms = now_ms);
        if !self.is_stable && !self.members.is_empty() {
            self.begin_rebalance(now_ms);
        }
    }

    fn id_of(&self, instance: &String) -> Option<&String> {
        self.members.iter().find(|(_, member)| member.instance.as_ref() == Some(instance)).map(|(id, _)| id)
    }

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

    pub(super) fn heartbeat(&mut self, request: &HeartbeatRequest, now_ms: u64) -> Result<(), Code> {
        self.renew(&request.member, request.instance.as_ref(), request.generation, now_ms)?;
        if self.is_joining() { Err(Code::REBALANCE_IN_PROGRESS) } else { Ok(()) }
    }

    pub(super) fn join(
        &mut self,
        caller: &Caller<'_>,
        request: JoinGroupRequest,
        mut new: Member,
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
        let others = || self.members.iter().filter(|(id, _)| Some(*id) != old_id.as_ref());
        let is_shared = |protocol: &Protocol| others().all(|(_, other)| other.metadata(&protocol.name).is_some());
        if !new.protocols.iter().any(is_shared) || (!self.members.is_empty() && protocol_type != self.protocol_type) {
            return Err(Code::INCONSISTENT_GROUP_PROTOCOL);
        }
        let mut response = None;
        if is_first_try {
            id = format!("{:.249}-{:032x}", instance.as_ref().unwrap_or(&new.client), caller.random);
        }
        if is_first_try && instance.is_none() && version >= 4 {
            self.expected.insert(id.clone(), now_ms + new.session_ms);
            response =
                Some(JoinGroupResponse { code: Code::MEMBER_ID_REQUIRED, member: id.clone(), ..Default::default() });
        } else if let Some((old_id, mut old)) = old_id.and_then(|old_id| self.members.remove_entry(&old_id)) {
            let code = if is_first_try { Code::FENCED_INSTANCE_ID } else { Code::REBALANCE_IN_PROGRESS };
            old.fail_requests(code, &mut self.answers);
            let (is_same, has_same_topics) = (old.protocols == new.protocols, old.topics() == new.topics());
            new.assignment = old.assignment;
            self.members.insert(id.clone(), new);
            if is_first_try {
                response = self.replace(&old_id, &id, version).filter(|_| has_same_topics);
            } else if is_same && !self.is_joining() && !(self.is_stable && id == self.leader) {
                // The member has lost its response. A leader joins again in order to start a rebalance.
                response = Some(self.joined(&id));
            }
        } else {
            self.protocol_type = protocol_type;
            self.add(id.clone(), new, now_ms);
        }
        match response {
            Some(response) => {
                self.answers.push(Answer { ticket: caller.ticket, response: Response::JoinGroup(response) })
            }
            None => {
                self.begin_rebalance(now_ms);
                self.members.entry(id).and_modify(|member| member.joining = Some(caller.ticket));
            }
        }
        Ok(())
    }

    fn add(&mut self, id: String, member: Member, now_ms: u64) {
        let was_empty = self.members.is_empty();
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
        member.fail_requests(Code::REBALANCE_IN_PROGRESS, &mut self.answers);
        member.syncing = Some(ticket);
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
            self.answers.push(Answer { ticket, response });
        }
        Ok(())
    }

    pub(super) fn leave(&mut self, id: &str, instance: Option<&String>, now_ms: u64) -> Result<(), Code> {
        if self.expected.remove(id).is_some() {
            return Ok(());
        }
        let by_instance = instance.filter(|_| id.is_empty()).and_then(|instance| self.id_of(instance));
        let id = by_instance.map_or(id, String::as_str).to_owned();
        self.identify(&id, instance)?;
        self.remove(&|other, _| *other == id, now_ms);
        Ok(())
    }

    fn remove(&mut self, goes: &dyn Fn(&String, &Member) -> bool, now_ms: u64) {
        let before = self.members.len();
        for (_, mut member) in self.members.extract_if(.., |id, member| goes(id, member)) {
            member.fail_requests(Code::UNKNOWN_MEMBER_ID, &mut self.answers);
        }
        if self.members.len() < before {
            self.has_changed = true;
            self.begin_rebalance(now_ms);
        }
    }

    fn deadline_ms(&self, now_ms: u64) -> u64 {
        now_ms + self.members.values().map(|member| member.rebalance_ms).max().unwrap_or(0)
    }

    fn begin_rebalance(&mut self, now_ms: u64) {
        if !self.is_joining() {
            self.members.values_mut().for_each(|it| it.fail_requests(Code::REBALANCE_IN_PROGRESS, &mut self.answers));
            self.rebalance = Some(Rebalance::Joining { not_before_ms: None, until_ms: self.deadline_ms(now_ms) });
            self.is_stable = false;
        }
    }

    pub(super) fn advance(&mut self, now_ms: u64) {
        self.expected.retain(|_, until_ms| now_ms < *until_ms);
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
        if joined.is_empty() && !self.members.is_empty() {
            self.rebalance = Some(Rebalance::Joining { not_before_ms: None, until_ms: self.deadline_ms(now_ms) });
            return;
        }
        if !joined.contains_key(&self.leader) {
            self.leader = joined.keys().next().cloned().unwrap_or_default();
        }
        (self.generation, self.protocol, self.has_changed) = (self.generation % i32::MAX + 1, self.vote(), true);
        self.rebalance = (!joined.is_empty()).then(|| Rebalance::Syncing { until_ms: self.deadline_ms(now_ms) });
        for (id, ticket) in joined {
            self.answers.push(Answer { ticket, response: Response::JoinGroup(self.joined(&id)) });
        }
    }
}
