//! Kafka's group coordinator: manages the membership, rebalances and committed offsets of the consumer groups in one
//! virtual host.
//!
//! The coordinator runs in one member's memory, and only its results are replicated. Its inputs are requests and time,
//! and its outputs are responses and changes to stored records. A response may be sent only when all earlier changes
//! are stored.
//!
//! | file | holds |
//! |---|---|
//! | `authorization` | what the gateway finds out about the client's permissions |
//! | `regex_subscriptions` | the topics that match a subscription |
//! | `consumer_group`, `offset_table`, `stored_records` | a group; its offsets; how both are stored |
//! | `memory_budget`, `expiration` | who is charged for a group, and who is refused; what expires |
//! | `offsets_from_backup` | the offsets of a topic that is restored in place |
//! | `classic_protocol` | members of the classic protocol, whose subscriptions and assignments are opaque |
//! | `consumer_protocol`, `assignors` | members of the consumer protocol (KIP-848), and their partitions |
//! | `offset_requests` | commits, fetches and deletes offsets |
//! | `describe`, `rebalance_counts` | lists and describes groups; how often they rebalance |
//! | `transactions` | transactional producers, whose offsets are stored in one write with their decisions |

mod assignors;
mod authorization;
mod classic_protocol;
mod consumer_group;
mod consumer_protocol;
mod describe;
mod expiration;
mod memory_budget;
mod offset_requests;
mod offset_table;
mod offsets_from_backup;
mod rebalance_counts;
mod regex_subscriptions;
mod stored_records;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::Rewind;
use holdfast_machines::queue::ConsumerGroupChange;

use crate::messages::*;
use crate::supported_apis::{Header, Request, Response};
use crate::topics::Topic;
use crate::{Code, Failure};
pub use authorization::{Access, Guards, groups_of, transactional_ids_of};
use consumer_group::Group;
use memory_budget::Charge;
pub use memory_budget::{BudgetKind, GroupBudget, GroupBudgets, Shortage};
pub use offset_requests::Position;
pub use offsets_from_backup::restored_record;
pub use rebalance_counts::{Joiner, Rebalances};
pub use regex_subscriptions::PatternMatcher;
pub use transactions::{Enlisted, Marker, Verdict, Verification, commits_by_stream, committed_transactions};

const MAX_ID_BYTES: usize = 255;
/// One DeleteGroups stores at most about this much. Clients retry the remaining groups.
const MAX_DELETION_BYTES: usize = 16 << 20;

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
pub struct CoordinatorContext<'a> {
    /// Monotonic.
    pub now_ms: u64,
    /// Since 1970. Only this time is stored.
    pub wall_ms: u64,
    /// Looks a topic up by its name, whatever the client may see.
    pub topic: &'a dyn Fn(&str) -> Option<Arc<Topic>>,
    /// Must be false for a stream that the metadata here do not know yet.
    pub is_deleted: &'a dyn Fn(QueueId) -> bool,
    /// The stream's last recovery without a jump of its offsets.
    pub rewind_of: &'a dyn Fn(QueueId) -> Option<Rewind>,
}

/// A response to this request or an earlier one: one member's JoinGroup can end the wait of all others.
#[derive(Clone, Debug)]
pub struct CoordinatorResponse {
    pub ticket: Ticket,
    pub response: Response,
}

/// What the caller takes after [`Coordinator::handle`] and [`Coordinator::tick`].
#[derive(Debug, Default)]
pub struct Output {
    /// Records to store or delete, in this order.
    pub changes: Vec<ConsumerGroupChange>,
    /// `changes` must be stored all or none.
    pub is_atomic: bool,
    /// They may leave once `changes`, and all earlier ones, are stored.
    pub responses: Vec<CoordinatorResponse>,
    /// These two wait like `answers`.
    pub verdicts: Vec<Verdict>,
    pub markers: Vec<Marker>,
    /// For the log: the users who were refused at a limit.
    pub shortages: BTreeMap<String, Shortage>,
}

/// All groups of one virtual host. After a failover, [`Coordinator::load`] rebuilds it from the records.
#[derive(Default)]
pub struct Coordinator {
    groups: BTreeMap<String, Group>,
    /// The groups that have members, or expect some.
    active: BTreeSet<String>,
    transactions: transactions::Transactions,
    pub budgets: GroupBudgets,
    /// When it took over, in monotonic time.
    loaded_ms: u64,
    sweep: expiration::Sweep,
    /// What every request fails with.
    refusal: Code,
    pub output: Output,
}

fn code_of<T>(result: Result<T, Code>) -> Code {
    result.err().unwrap_or_default()
}

/// The response of a coordinator without groups, which fails every request with `refusal` unless that is `NONE`.
pub fn respond_alone(header: &Header, request: Request, access: &Access, refusal: Code) -> Option<Response> {
    let around =
        CoordinatorContext { now_ms: 0, wall_ms: 0, topic: &|_| None, is_deleted: &|_| false, rewind_of: &|_| None };
    let mut alone = Coordinator { refusal, ..Coordinator::default() };
    alone.respond(&Caller { ticket: 0, header, access, random: 0 }, request, &around)
}

impl Coordinator {
    /// Takes a request for which [`groups_of`] is `Some`. Its response appears in `output`, now or after a later call.
    pub fn handle(&mut self, caller: &Caller<'_>, request: Request, around: &CoordinatorContext<'_>) {
        let named = groups_of(&request).into_iter().flatten();
        let ids: BTreeSet<String> = named.filter(|id| !caller.access.denied_groups.contains(*id)).cloned().collect();
        let response = self.respond(caller, request, around);
        self.output.responses.extend(response.map(|response| CoordinatorResponse { ticket: caller.ticket, response }));
        ids.iter().for_each(|id| self.settle(id, Some(&caller.access.guards.user), around));
    }

    /// `None` if the response comes later.
    fn respond(&mut self, caller: &Caller<'_>, request: Request, around: &CoordinatorContext<'_>) -> Option<Response> {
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
            Request::DeleteGroups(request) => Response::DeleteGroups(self.delete_groups(caller, request, around)),
            request => return self.respond_about_transactions(caller, request, around),
        })
    }

    /// The first check for each group that a request names. A denial comes first, so it tells nothing about the group.
    fn admit(&self, caller: &Caller<'_>, id: &str) -> Result<(), Code> {
        match self.refusal {
            _ if caller.access.denied_groups.contains(id) => Err(Code::GROUP_AUTHORIZATION_FAILED),
            Code::NONE if id.is_empty() || id.len() > MAX_ID_BYTES => Err(Code::INVALID_GROUP_ID),
            Code::NONE => Ok(()),
            refusal => Err(refusal),
        }
    }

    /// `absent` is the code for an unknown group, which differs between requests.
    fn existing(&mut self, caller: &Caller<'_>, id: &str, absent: Code) -> Result<&mut Group, Code> {
        self.admit(caller, id)?;
        self.groups.get_mut(id).ok_or(absent)
    }

    fn join(&mut self, caller: &Caller<'_>, request: JoinGroupRequest, now_ms: u64) -> Result<(), Code> {
        self.admit(caller, &request.group)?;
        let new = classic_protocol::Member::of(caller, &request, now_ms)?;
        let old = self.groups.get(&request.group).and_then(|group| group.classic.members.get(&request.member));
        let group = self.growing(
            caller,
            &request.group,
            new.bytes().saturating_sub(old.map_or(0, classic_protocol::Member::bytes)),
        )?;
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
        self.growing(caller, &request.group, new.saturating_sub(old))?.classic.sync(caller.ticket, request, now_ms)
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
        around: &CoordinatorContext<'_>,
    ) -> Result<ConsumerGroupHeartbeatResponse, Failure> {
        self.admit(caller, &request.group)?;
        consumer_protocol::check(&request, caller.access)?;
        let group = self.groups.get(&request.group);
        if group.is_some_and(|group| !group.classic.members.is_empty()) {
            let text = "the group has members of the classic protocol: stop them before you change group.protocol";
            return Err(Code::GROUP_ID_NOT_FOUND.because(text));
        }
        let old = group.and_then(|group| group.consumers.members.get(&request.member)).map(|it| &it.metadata);
        let metadata = old.cloned().unwrap_or_default().updated(caller, &request);
        // A small request can subscribe to many partitions, so the budget for their targets is taken first.
        let is_new = |name: &&String| group.is_none_or(|group| !group.consumers.topics.contains_key(*name));
        let partitions =
            metadata.names().filter(is_new).filter_map(|name| (around.topic)(name)).map(|it| it.partitions.len());
        let more = metadata.bytes() + partitions.sum::<usize>() * consumer_protocol::PARTITION_BYTES;
        let group = self.growing(
            caller,
            &request.group,
            more.saturating_sub(old.map_or(0, consumer_protocol::MemberMetadata::bytes)),
        )?;
        Ok(group.consumers.heartbeat(caller, request, metadata, around)?)
    }

    /// The pattern to which the sender of a heartbeat subscribes. Its gateway matches it against the topics.
    pub fn pattern_of(&self, request: &ConsumerGroupHeartbeatRequest) -> Option<String> {
        let known =
            || self.groups.get(&request.group)?.consumers.members.get(&request.member)?.metadata.pattern.clone();
        request.pattern.clone().or_else(known)
    }

    fn delete_groups(
        &mut self,
        caller: &Caller<'_>,
        request: DeleteGroupsRequest,
        around: &CoordinatorContext<'_>,
    ) -> DeleteGroupsResponse {
        let (mut groups, mut bytes) = (BTreeMap::new(), 0);
        for id in request.groups {
            let before = self.output.changes.len();
            let result = match bytes < MAX_DELETION_BYTES {
                true => self.delete(caller, &id, around),
                false => Err(Code::COORDINATOR_LOAD_IN_PROGRESS),
            };
            bytes += self.output.changes[before..].iter().map(ConsumerGroupChange::estimated_bytes).sum::<usize>();
            groups.insert(id, code_of(result));
        }
        DeleteGroupsResponse { throttle_ms: 0, groups }
    }

    /// Deletes an empty group with its offsets.
    fn delete(&mut self, caller: &Caller<'_>, id: &str, around: &CoordinatorContext<'_>) -> Result<(), Code> {
        let (group, guards) = (self.existing(caller, id, Code::GROUP_ID_NOT_FOUND)?, &caller.access.guards);
        let is_readable = group
            .offsets
            .values()
            .all(|it| guards.readable_streams.contains(&it.stream) || (around.is_deleted)(QueueId(it.stream)));
        if !is_readable && guards.read_only_groups.contains(id) {
            return Err(Code::GROUP_AUTHORIZATION_FAILED);
        }
        if group.members() > 0 {
            return Err(Code::NON_EMPTY_GROUP);
        }
        group.offsets.values().try_for_each(|offset| caller.check_not_overtaken(offset, around))?;
        self.remove(id);
        Ok(())
    }

    fn remove(&mut self, id: &str) {
        let Some(group) = self.groups.remove(id) else { return };
        self.active.remove(id);
        self.budgets.release(&group);
        self.output
            .changes
            .extend(group.offsets.partitions().map(|partition| stored_records::of_offset(id, &partition, None)));
        self.output.changes.push(stored_records::of_group(id, None));
    }

    /// Applies a group's time limits, and passes on its responses and its record.
    /// `user` has sent a request for it.
    fn settle(&mut self, id: &str, user: Option<&str>, around: &CoordinatorContext<'_>) {
        let Some(group) = self.groups.get_mut(id) else { return };
        let has_changed = group.advance(around);
        self.output.responses.append(&mut group.classic.answers);
        if group.members() > 0 || !group.classic.expected.is_empty() {
            group.is_doomed = false;
            self.active.insert(id.to_owned());
        } else if group.changed_ms > 0 || !group.offsets.is_empty() {
            self.active.remove(id);
        } else if group.charge == Charge::default() {
            // The request that created the group has failed.
            self.groups.remove(id);
            return;
        } else {
            return self.remove(id);
        }
        // Members of the consumer protocol take long to count, and never change without their record.
        let is_counted = !has_changed && !group.consumers.members.is_empty();
        let members = if is_counted { group.charge.members } else { group.member_bytes() };
        let charge = Charge { offsets: group.stored_bytes(), members };
        if self.budgets.recharge(group, charge, user) || has_changed {
            self.output.changes.push(stored_records::of_group(id, Some(group)));
        }
    }

    /// Call this a few times a second.
    pub fn tick(&mut self, around: &CoordinatorContext<'_>) {
        self.active.clone().iter().for_each(|id| self.settle(id, None, around));
        self.sweep(around);
        self.tick_transactions(around);
    }
}
