//! Pairs each admin request type with the type of its reply, so that callers get a typed result.
//!
//! The member takes every request as an [`AdminAction`] and answers with an [`AdminReply`]; only this file knows which
//! reply belongs to which action. What a request does is described at its action.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_access::{Identity, ObjectKind, Operation};
use holdfast_admin_types::{LostProgress, StepDone};
use holdfast_machines::codec::Message;
use holdfast_machines::field_table::Arguments;
use holdfast_machines::ids::{MessageRef, QueueId, SessionId};
use holdfast_machines::in_place_restore_types;
use holdfast_machines::meta::{Binding, Component, Destination, LinkParameter, ParameterName, PolicyKind};
use holdfast_machines::queue::{JobId, LostBatch, MessageGroupsReport, QueueCapacity, UnackedPage, UnackedPlace};

use crate::admin::{self, AdminAction, AdminError, AdminErrorKind, AdminReply, ManagementAction, ManagementReply};
use crate::admin::{Inspection, InspectionResult, NameSelector, PathEnd, Vhosts};
use crate::api::refused;
use crate::backup_recovery::backup::{BarrierReport, BarrierRequest};
use crate::backup_recovery::queue_recovery::{QueuePlan, QueueScope};

/// A request that is answered with a [`Self::Reply`].
pub trait TypedRequest {
    type Reply;

    fn into_action(self) -> AdminAction;

    /// Unpacks the member's answer. One of another kind is a bug, but no reason to end the process.
    fn reply(answer: AdminReply) -> Result<Self::Reply, AdminError>;
}

/// An action that makes a change needs no type of its own: it has no result except success or an error.
impl TypedRequest for AdminAction {
    type Reply = ();

    fn into_action(self) -> AdminAction {
        self
    }

    fn reply(_: AdminReply) -> Result<(), AdminError> {
        Ok(())
    }
}

fn wrong_kind() -> AdminError {
    refused(
        AdminErrorKind::Unavailable,
        "the engine returned an unexpected response",
        "this is a defect; please report it",
    )
}

/// A row is `Name { fields } -> Reply: pattern of the answer => value;`. Its action is the variant of `$actions` with
/// that name and those fields, unless the row gives another with `= (action)` before the arrow. `$pack` makes an
/// [`AdminAction`] of it, and `$unpack` returns what the patterns match.
macro_rules! asks {
    ($actions:ident, $pack:path, $unpack:path; $(
        $name:ident $({ $($field:ident: $type:ty),* })? $(= ($action:expr))? -> $reply:ty: $answer:pat => $value:expr;
    )*) => {$(
        pub struct $name {
            $($(pub $field: $type,)*)?
        }

        impl TypedRequest for $name {
            type Reply = $reply;

            fn into_action(self) -> AdminAction {
                let Self { $($($field),*)? } = self;
                $pack(asks!(@first $(($action))? ($actions::$name $({ $($field),* })?)))
            }

            fn reply(answer: AdminReply) -> Result<$reply, AdminError> {
                match $unpack(answer) {
                    Some($answer) => Ok($value),
                    _ => Err(wrong_kind()),
                }
            }
        }
    )*};
    (@first ($first:expr) $($other:tt)?) => { $first };
}

asks! {
    AdminAction, std::convert::identity, Some;
    Health -> admin::Health: AdminReply::Health(health) => *health;
    Groups { limit: usize } -> Vec<admin::GroupReport>: AdminReply::Groups(groups) => groups;
    DrainLeaders { deadline_ms: u64 } -> usize: AdminReply::Drained { remaining } => remaining;
    CanaryReadiness { needs: admin::CanaryNeeds } -> admin::CanaryReadiness:
        AdminReply::CanaryReadiness(readiness) => readiness;
    Users -> Vec<admin::UserReport>: AdminReply::Users(users) => users;
    Members -> Vec<admin::KnownMember>: AdminReply::Members(members) => members;
    Policies { kind: PolicyKind } -> Vec<admin::PolicyReport>: AdminReply::Policies(policies) => policies;
    Queues { limit: usize } -> Vec<admin::QueueReport>: AdminReply::Queues(queues) => queues;
    Rebalance -> admin::RebalanceReport: AdminReply::Rebalance(report) => *report;
    ArchiveStatus -> admin::ArchiveStatus: AdminReply::Archive(status) => *status;
    ArchiveBackup { name: String, allow_partial: bool } -> admin::ArchiveBackup:
        AdminReply::ArchiveBackup(backup) => *backup;
    AppendLost { batch: LostBatch } -> LostProgress: AdminReply::LostProgress(progress) => *progress;
    RestoreId { vhost: String, name: String } -> String: AdminReply::RestoreId(id) => id;
    Barrier { request: BarrierRequest } = (AdminAction::Barrier(request)) -> BarrierReport:
        AdminReply::Barrier(report) => *report;
    PlanQueueRecovery { scope: QueueScope } = (AdminAction::RecoverQueues { scope, plan_hash: None }) -> QueuePlan:
        AdminReply::QueuePlan(plan) => *plan;
}

pub struct RestoreStep(pub in_place_restore_types::RestoreStep);

impl TypedRequest for RestoreStep {
    type Reply = StepDone;

    fn into_action(self) -> AdminAction {
        AdminAction::RestoreStep(Box::new(self.0))
    }

    fn reply(answer: AdminReply) -> Result<Self::Reply, AdminError> {
        match answer {
            AdminReply::Done => Ok(StepDone::default()),
            AdminReply::InPlace { messages, complete } => {
                Ok(StepDone { messages: Some(messages), complete: Some(complete), streams: None })
            }
            AdminReply::StreamsProgress(streams) => Ok(StepDone { streams: Some(*streams), ..StepDone::default() }),
            _ => Err(wrong_kind()),
        }
    }
}

/// The requests of [`ManagementAction`] that have a result.
pub mod manage {
    use super::*;

    fn unpack(answer: AdminReply) -> Option<ManagementReply> {
        let AdminReply::Management(reply) = answer else { return None };
        Some(*reply)
    }

    asks! {
        ManagementAction, AdminAction::Manage, unpack;
        Caller { user: Identity, vhosts: NameSelector } -> admin::Caller: ManagementReply::Caller(caller) => caller;
        Access -> admin::AccessReport: ManagementReply::Access(report) => report;
        AccessOf { users: NameSelector, vhosts: NameSelector } -> admin::AccessReport: ManagementReply::Access(report) => report;
        Acls { users: NameSelector, vhosts: NameSelector, only_managed: bool } -> Vec<admin::AclRecord>:
            ManagementReply::Acls(records) => records;
        May { user: Identity, vhost: String, operation: Operation, kind: ObjectKind, name: String } -> bool:
            ManagementReply::May(may) => may;
        CopyMetadata -> Box<admin::MetadataCopy>: ManagementReply::Metadata(copy) => copy;
        GlobalParameters -> admin::GlobalParametersReport: ManagementReply::GlobalParameters(report) => report;
        Exchanges { vhosts: Vhosts, counted: bool } -> Vec<admin::ExchangeDetail>:
            ManagementReply::Exchanges(exchanges) => exchanges;
        Bindings { vhosts: Vhosts, destination: Option<Destination> } -> Vec<(String, Binding)>:
            ManagementReply::Bindings(bindings) => bindings;
        OwnQueues -> Vec<admin::OwnQueue>: ManagementReply::OwnQueues(queues) => queues;
        Queues { vhosts: Vhosts, name: Option<String>, counted: bool } -> Vec<admin::QueueDetail>:
            ManagementReply::Queues(queues) => queues;
        QueueNames { vhosts: Vhosts } -> Vec<admin::QueueName>: ManagementReply::QueueNames(names) => names;
        SomeQueues { queues: Vec<QueueId>, counted: bool } -> Vec<admin::QueueDetail>:
            ManagementReply::Queues(queues) => queues;
        Totals { vhosts: Vhosts, counted: bool } -> Vec<admin::VhostTotals>: ManagementReply::Totals(totals) => totals;
        History { queue: Option<(String, String)> } -> (u64, Vec<(u64, admin::Sample)>):
            ManagementReply::History { now_ms, samples } => (now_ms, samples);
        Members -> admin::MembersReport: ManagementReply::Members(report) => report;
        Messages { vhost: String, name: String, user: Identity, skip: u64, count: u64 } -> Vec<admin::WaitingMessage>:
            ManagementReply::Messages(messages) => messages;
        Unacked { vhost: String, name: String, user: Identity, after: UnackedPlace, count: u16 }
            = (ManagementAction::Inspect { vhost, name, user, what: Inspection::Unacked { after, count } }) -> UnackedPage:
            ManagementReply::Inspection(InspectionResult::Unacked { page }) => page;
        MessageGroups { vhost: String, name: String, user: Identity, count: u16 }
            = (ManagementAction::Inspect { vhost, name, user, what: Inspection::MessageGroups { count } }) -> MessageGroupsReport:
            ManagementReply::Inspection(InspectionResult::MessageGroups { report }) => report;
        QueueLimits { vhost: String, name: String } -> holdfast_machines::queue::QueueLimits:
            ManagementReply::QueueLimits(limits) => limits;
        Jobs { vhost: String, name: String, user: Identity }
            = (ManagementAction::Inspect { vhost, name, user, what: Inspection::Jobs }) -> Vec<admin::JobReport>:
            ManagementReply::Inspection(InspectionResult::Jobs { jobs }) => jobs;
        Find { vhost: String, name: String, user: Identity, request: Box<admin::FindRequest> } -> admin::FoundPage:
            ManagementReply::Inspection(InspectionResult::Found { page }) => page;
        Job { vhost: String, name: String, user: Identity, request: Box<admin::JobRequest> } -> Option<JobId>:
            ManagementReply::Job(job) => job;
        Sessions { sessions: BTreeSet<SessionId> } -> BTreeMap<SessionId, admin::SessionReport>:
            ManagementReply::Sessions(found) => found;
        ReadStream { vhost: String, name: String, user: Identity, from: admin::StreamStart, count: u64 } -> admin::StreamPage:
            ManagementReply::StreamPage(page) => page;
        Streams { vhosts: Vhosts } -> Vec<admin::QueueDetail>: ManagementReply::Queues(streams) => streams;
        Topics { vhosts: Vhosts, name: Option<String> } -> Vec<admin::TopicLayout>: ManagementReply::Topics(topics) => topics;
        VhostsWithGroups { vhosts: Vhosts } -> Vec<String>: ManagementReply::VhostNames(names) => names;
        ChangeStream { vhost: String, name: String, user: Identity, change: admin::StreamChange } -> u64:
            ManagementReply::StreamChanged(number) => number;
        Reach { vhost: String, name: String, user: Identity, messages: Vec<MessageRef> } -> u64:
            ManagementReply::Reach(reach) => reach;
        Route { vhost: String, exchange: String, routing_key: String, headers: Arguments } -> Vec<String>:
            ManagementReply::Route(queues) => queues;
        MoveRoutes { vhost: String, messages: Vec<Message> } -> Vec<admin::MoveRoute>:
            ManagementReply::MoveRoutes(routes) => routes;
        Capacity { queue: QueueId } -> QueueCapacity: ManagementReply::Capacity(capacity) => capacity;
        VisibleGroups { user: Identity, vhost: String, groups: Vec<String> } -> Vec<String>:
            ManagementReply::GroupNames(names) => names;
        Clients -> admin::ClientsReport: ManagementReply::Clients(report) => report;
        Consumers { vhost: String, name: String } -> admin::ClientsReport: ManagementReply::Clients(report) => report;
        ArchiveStatus -> Option<admin::ArchiveStatus>: ManagementReply::Archive(status) => status.map(|status| *status);
        Links { vhosts: Vhosts } -> Vec<admin::LinkReport>: ManagementReply::Links(links) => links;
        Holdings -> Vec<(String, admin::OwnerMemoryUsage)>: ManagementReply::Holdings(all) => all;
        Findings -> Vec<admin::Finding>: ManagementReply::Findings(all) => all;
        Quotas -> Vec<admin::QuotaUse>: ManagementReply::Quotas(uses) => uses;
        OwnLinks -> Vec<admin::OwnLink>: ManagementReply::OwnLinks(links) => links;
        LinkParameters { vhosts: Vhosts, only: Option<(Component, String)> } -> Vec<(ParameterName, LinkParameter)>:
            ManagementReply::LinkParameters(parameters) => parameters;
        Logins { member: String } -> admin::LoginReport: ManagementReply::Logins(report) => report;
        Counters -> Vec<(String, admin::MemberCounters)>: ManagementReply::Counters(counters) => counters;
        Paths { end: PathEnd } = (ManagementAction::Paths(end)) -> Vec<(String, admin::MessagePaths)>:
            ManagementReply::Paths(reports) => reports;
    }
}
