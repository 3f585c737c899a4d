//! The coordinator of a virtual host's consumer groups. It is memory in one member, and only its results are replicated:
//! requests and time go in, responses and changes of records come out. A response may leave only when all changes
//! before it are stored.
//!
//! | file | holds |
//! |---|---|
//! | `access` | what the gateway finds out about the client's permissions |
//! | `group`, `records` | a group with its offsets; how it is stored |
//! | `classic` | members of the classic protocol, whose subscriptions and assignments are opaque |
//! | `consumer`, `assignors` | members of the consumer protocol (KIP-848), and their partitions |
//! | `offsets` | commits, fetches and deletes offsets |
//! | `describe` | lists and describes groups |

mod access;
mod assignors;
mod classic;
mod consumer;
mod describe;
mod group;
mod offsets;
mod records;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_queue::ids::QueueId;
use holdfast_queue::queue::GroupChange;

use crate::api::{Header, Request, Response};
use crate::messages::*;
use crate::topics::Topic;
use crate::{Code, Failure};
pub use access::{Access, Guards, groups_of};
use group::Group;
pub use offsets::Position;

/// What all groups of a virtual host may take, and the members of one group.
const MOST_BYTES: usize = 64 << 20;
const MOST_MEMBER_BYTES: usize = 8 << 20;
const MOST_ID_BYTES: usize = 255;
/// A sweep visits every offset, so it runs less often than a tick.
const SWEEP_EVERY_MS: u64 = 5_000;

/// Stands for a request until it has its response.
pub type Ticket = u64;

/// What comes with a request.
pub struct Caller<'a> {
    pub ticket: Ticket,
    pub header: &'a Header,
    pub access: &'a Access,
    /// For the id of a new member.
    pub random: u128,
}

/// The time and the metadata, which the coordinator gets with each call.
pub struct Surroundings<'a> {
    /// Monotonic.
    pub now_ms: u64,
    /// Since 1970. Only this time is stored.
    pub wall_ms: u64,
    /// Looks a topic up by its name, whatever the client may see.
    pub topic: &'a dyn Fn(&str) -> Option<Arc<Topic>>,
    /// Must be false for a stream that the metadata here do not know yet.
    pub is_deleted: &'a dyn Fn(QueueId) -> bool,
}

/// A response to this request or an earlier one: one member's JoinGroup can end the wait of all others.
#[derive(Clone, Debug)]
pub struct Answer {
    pub ticket: Ticket,
    pub response: Response,
}

/// What the caller takes after [`Coordinator::handle`] and [`Coordinator::tick`].
#[derive(Debug, Default)]
pub struct Output {
    /// Records to store or delete, in this order.
    pub changes: Vec<GroupChange>,
    /// They may leave once `changes`, and all earlier ones, are stored.
    pub answers: Vec<Answer>,
}

/// All groups of one virtual host. After a failover, [`Coordinator::load`] rebuilds it from the records.
#[derive(Default)]
pub struct Coordinator {
    groups: BTreeMap<String, Group>,
    /// The groups that have members, or expect some.
    active: BTreeSet<String>,
    /// As counted by the last sweep, and what was added since.
    bytes: usize,
    /// When it took over, in monotonic time.
    loaded_ms: u64,
    swept_ms: u64,
    /// What every request fails with.
    refusal: Code,
    pub output: Output,
}

fn code_of<T>(result: Result<T, Code>) -> Code {
    result.err().unwrap_or_default()
}

/// Counts `more` bytes if there is room for them.
fn take_room(used: &mut usize, more: usize) -> bool {
    // What does not grow always fits, so existing groups keep working at the limit.
    let has_room = more == 0 || *used + more <= MOST_BYTES;
    *used += if has_room { more } else { 0 };
    has_room
}

/// The response of a coordinator without groups, which fails every request with `refusal` unless that is `NONE`.
pub fn respond_alone(header: &Header, request: Request, access: &Access, refusal: Code) -> Option<Response> {
    let around = Surroundings { now_ms: 0, wall_ms: 0, topic: &|_| None, is_deleted: &|_| false };
    let mut alone = Coordinator { refusal, ..Coordinator::default() };
    alone.respond(&Caller { ticket: 0, header, access, random: 0 }, request, &around)
}

impl Coordinator {
    /// Takes a request for which [`groups_of`] is `Some`. Its response appears in `output`, now or after a later call.
    pub fn handle(&mut self, caller: &Caller<'_>, request: Request, around: &Surroundings<'_>) {
        let ids: Vec<String> = groups_of(&request).into_iter().flatten().cloned().collect();
        let response = self.respond(caller, request, around);
        self.output.answers.extend(response.map(|response| Answer { ticket: caller.ticket, response }));
        ids.iter().for_each(|id| self.settle(id, around));
    }

    /// `None` if the response comes later.
    fn respond(&mut self, caller: &Caller<'_>, request: Request, around: &Surroundings<'_>) -> Option<Response> {
        let now_ms = around.now_ms;
        Some(match request {
            Request::JoinGroup(request) => {
                let member = request.member.clone();
                let code = self.join(caller, request, now_ms).err()?;
                Response::JoinGroup(JoinGroupResponse { code, member, ..Default::default() })
            }
            Request::SyncGroup(request) => {
                let code = self.sync(caller, request, now_ms).err()?;
                Response::SyncGroup(SyncGroupResponse { code, ..Default::default() })
            }
            Request::Heartbeat(request) => {
                let group = self.existing(caller, &request.group, Code::UNKNOWN_MEMBER_ID);
                let code = code_of(group.and_then(|group| group.classic.heartbeat(&request, now_ms)));
                Response::Heartbeat(HeartbeatResponse { throttle_ms: 0, code })
            }
            Request::LeaveGroup(request) => Response::LeaveGroup(self.leave(caller, request, now_ms)),
            Request::ConsumerGroupHeartbeat(request) => {
                let failed =
                    |Failure { code, text }| ConsumerGroupHeartbeatResponse { code, text, ..Default::default() };
                Response::ConsumerGroupHeartbeat(
                    self.consumer_heartbeat(caller, request, around).unwrap_or_else(failed),
                )
            }
            Request::OffsetCommit(request) => Response::OffsetCommit(self.commit(caller, request, around)),
            Request::OffsetFetch(request) => Response::OffsetFetch(self.fetch_offsets(caller, request, around)),
            Request::OffsetDelete(request) => Response::OffsetDelete(self.delete_offsets(caller, request, around)),
            Request::ListGroups(request) => Response::ListGroups(self.list(&request)),
            Request::DescribeGroups(request) => Response::DescribeGroups(self.describe_classic(caller, request)),
            Request::ConsumerGroupDescribe(request) => {
                Response::ConsumerGroupDescribe(self.describe_consumers(caller, request))
            }
            Request::DeleteGroups(request) => {
                let groups =
                    request.groups.iter().map(|id| (id.clone(), code_of(self.delete(caller, id, around)))).collect();
                Response::DeleteGroups(DeleteGroupsResponse { throttle_ms: 0, groups })
            }
            _ => return None,
        })
    }

    /// The first check for each group that a request names. A denial comes first, so it tells nothing about the group.
    fn admit(&self, caller: &Caller<'_>, id: &str) -> Result<(), Code> {
        match self.refusal {
            _ if caller.access.denied_groups.contains(id) => Err(Code::GROUP_AUTHORIZATION_FAILED),
            Code::NONE if id.is_empty() || id.len() > MOST_ID_BYTES => Err(Code::INVALID_GROUP_ID),
            Code::NONE => Ok(()),
            refusal => Err(refusal),
        }
    }

    /// `absent` is the code for an unknown group, which differs between requests.
    fn existing(&mut self, caller: &Caller<'_>, id: &str, absent: Code) -> Result<&mut Group, Code> {
        self.admit(caller, id)?;
        self.groups.get_mut(id).ok_or(absent)
    }

    /// A group whose members are about to take `more` bytes. It is created if needed.
    fn growing(&mut self, id: &str, more: usize) -> Result<&mut Group, Code> {
        let present = self.groups.get(id).filter(|_| more > 0).map_or(0, Group::member_bytes);
        let own = if self.groups.contains_key(id) { 0 } else { Group::BYTES };
        if present + more > MOST_MEMBER_BYTES || !take_room(&mut self.bytes, own + more) {
            return Err(Code::GROUP_MAX_SIZE_REACHED);
        }
        Ok(self.groups.entry(id.to_owned()).or_default())
    }

    fn join(&mut self, caller: &Caller<'_>, request: JoinGroupRequest, now_ms: u64) -> Result<(), Code> {
        self.admit(caller, &request.group)?;
        let new = classic::Member::of(caller, &request, now_ms)?;
        let old = self.groups.get(&request.group).and_then(|group| group.classic.members.get(&request.member));
        let group = self.growing(&request.group, new.bytes().saturating_sub(old.map_or(0, classic::Member::bytes)))?;
        // Unlike Kafka, a group cannot mix the two protocols.
        if !group.consumers.members.is_empty() {
            return Err(Code::INCONSISTENT_GROUP_PROTOCOL);
        }
        group.classic.join(caller, request, new, now_ms)
    }

    /// The leader chooses the size of the assignments, so they count towards the limits.
    fn sync(&mut self, caller: &Caller<'_>, request: SyncGroupRequest, now_ms: u64) -> Result<(), Code> {
        let group = self.existing(caller, &request.group, Code::UNKNOWN_MEMBER_ID)?;
        let old: usize = group.classic.members.values().map(|member| member.assignment.len()).sum();
        let new: usize = request.assignments.values().map(|assignment| assignment.len()).sum();
        self.growing(&request.group, new.saturating_sub(old))?.classic.sync(caller.ticket, request, now_ms)
    }

    fn leave(&mut self, caller: &Caller<'_>, request: LeaveGroupRequest, now_ms: u64) -> LeaveGroupResponse {
        if let Err(code) = self.admit(caller, &request.group) {
            return LeaveGroupResponse { code, ..Default::default() };
        }
        let mut leave = |Leaving { member, instance, .. }| {
            let group = self.groups.get_mut(&request.group).ok_or(Code::UNKNOWN_MEMBER_ID);
            let code = code_of(group.and_then(|group| group.leave(&member, instance.as_ref(), now_ms)));
            Left { member, instance, code }
        };
        // From version 3 on, a request names several members, and each gets its own code.
        let code = match caller.header.version {
            ..=2 => leave(Leaving { member: request.member, ..Default::default() }).code,
            _ => Code::NONE,
        };
        LeaveGroupResponse { throttle_ms: 0, code, members: request.members.into_iter().map(leave).collect() }
    }

    fn consumer_heartbeat(
        &mut self,
        caller: &Caller<'_>,
        request: ConsumerGroupHeartbeatRequest,
        around: &Surroundings<'_>,
    ) -> Result<ConsumerGroupHeartbeatResponse, Failure> {
        self.admit(caller, &request.group)?;
        consumer::check(&request, caller.access)?;
        let group = self.groups.get(&request.group);
        if group.is_some_and(|group| !group.classic.members.is_empty()) {
            let text = "the group has members of the classic protocol: stop them before you change group.protocol";
            return Err(Code::GROUP_ID_NOT_FOUND.because(text));
        }
        let old = group.and_then(|group| group.consumers.members.get(&request.member)).map(|it| &it.wishes);
        let wishes = old.cloned().unwrap_or_default().updated(caller, &request);
        // A small request can subscribe to many partitions, so room for their targets is taken first.
        let is_new = |name: &&String| group.is_none_or(|group| !group.consumers.topics.contains_key(*name));
        let partitions =
            wishes.names().filter(is_new).filter_map(|name| (around.topic)(name)).map(|it| it.partitions.len());
        let more = wishes.bytes() + partitions.sum::<usize>() * consumer::PARTITION_BYTES;
        let group = self.growing(&request.group, more.saturating_sub(old.map_or(0, consumer::Wishes::bytes)))?;
        Ok(group.consumers.heartbeat(caller, request, wishes, around)?)
    }

    /// The pattern to which the sender of a heartbeat subscribes. Its gateway matches it against the topics.
    pub fn pattern_of(&self, request: &ConsumerGroupHeartbeatRequest) -> Option<String> {
        let known = || self.groups.get(&request.group)?.consumers.members.get(&request.member)?.wishes.pattern.clone();
        request.pattern.clone().or_else(known)
    }

    /// Deletes an empty group with its offsets.
    fn delete(&mut self, caller: &Caller<'_>, id: &str, around: &Surroundings<'_>) -> Result<(), Code> {
        let (group, guards) = (self.existing(caller, id, Code::GROUP_ID_NOT_FOUND)?, &caller.access.guards);
        let mut streams = group.offsets.values().map(|it| it.stream).filter(|it| !(around.is_deleted)(QueueId(*it)));
        if guards.read_only_groups.contains(id) && !streams.all(|it| guards.readable_streams.contains(&it)) {
            return Err(Code::GROUP_AUTHORIZATION_FAILED);
        }
        if group.members() > 0 {
            return Err(Code::NON_EMPTY_GROUP);
        }
        group.offsets.values().try_for_each(|offset| caller.check_not_overtaken(offset, around))?;
        self.remove(id);
        Ok(())
    }

    /// Its memory counts as used until the next sweep.
    fn remove(&mut self, id: &str) {
        let Some(group) = self.groups.remove(id) else { return };
        self.active.remove(id);
        self.output.changes.extend(group.offsets.keys().map(|partition| records::of_offset(id, partition, None)));
        self.output.changes.push(records::of_group(id, None));
    }

    /// Applies a group's time limits, and passes on its responses and its record.
    fn settle(&mut self, id: &str, around: &Surroundings<'_>) {
        let Some(group) = self.groups.get_mut(id) else { return };
        if group.advance(around) {
            self.output.changes.push(records::of_group(id, Some(group)));
        }
        self.output.answers.append(&mut group.classic.answers);
        if group.members() > 0 || !group.classic.expected.is_empty() {
            self.active.insert(id.to_owned());
            return;
        }
        self.active.remove(id);
        // The request that created the group has failed.
        if group.changed_ms == 0 && group.offsets.is_empty() {
            self.groups.remove(id);
        }
    }

    /// Call this a few times a second.
    pub fn tick(&mut self, around: &Surroundings<'_>) {
        self.active.clone().iter().for_each(|id| self.settle(id, around));
        if around.now_ms >= self.swept_ms + SWEEP_EVERY_MS {
            self.swept_ms = around.now_ms;
            self.expire_offsets(around);
            self.bytes = self.groups.values().map(Group::bytes).sum();
        }
    }
}
