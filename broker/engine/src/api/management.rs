//! The request and reply types of the RabbitMQ-compatible management API.
//!
//! The HTTP layer maps them to RabbitMQ's paths and JSON.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_access::{Identity, LoopbackUsers, ObjectKind, Operation};
use holdfast_machines::Machine;
use holdfast_machines::codec::Message;
use holdfast_machines::field_table::Arguments;
use holdfast_machines::ids::{BootId, MessageRef, QueueId, SessionId};
use holdfast_machines::meta::{
    AclSet, Binding, Component, Destination, ExchangeInfo, KafkaAccessCommand, Limits, LinkCommand, LinkParameter,
    MetaMachine, NewSuperStream, NewUser, ParameterName, QueueInfo, StreamRules, TopicPermission, TopicSettings, Vhost,
    VhostDetails,
};
use holdfast_machines::queue::QueueCapacity;
use holdfast_machines::queue::{JobId, JobSpec, QueueLimits};

use crate::api::{QueueReport, StreamChange, StreamPage, StreamStart};
use crate::stats::{
    ArchiveStatus, ClientReport, ExchangeStats, Inspection, InspectionResult, LeaderQueueStats, LinkReport,
    LoginReport, MemberCounters, MemberStats, MemoryKind, MessagePaths, OwnLink, OwnerMemoryUsage, PathEnd, QueueUsage,
    QuotaUse, RepairReport, Sample, SessionReport, WaitingMessage, ZoneRisk,
};

/// A request of the management API to the member that serves it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ManagementAction {
    /// Returns these virtual hosts, as far as they exist, and whether the user may enter them.
    Caller {
        user: Identity,
        vhosts: NameSelector,
    },
    /// Returns all users, permissions and virtual hosts.
    Access,
    /// Returns these users and virtual hosts, as far as they exist, and the permissions of these users in these virtual
    /// hosts. The cost does not depend on how many others there are.
    AccessOf {
        users: NameSelector,
        vhosts: NameSelector,
    },
    /// Returns the Kafka ACLs of these users, who need not exist.
    Acls {
        users: NameSelector,
        vhosts: NameSelector,
        only_managed: bool,
    },
    ChangeKafkaAccess(KafkaAccessCommand),
    /// Asks all members what is in trouble.
    Findings,
    /// Asks all members who holds what.
    Holdings,
    /// Without a user, for the whole virtual host.
    FreeHoldings {
        kind: MemoryKind,
        vhost: String,
        user: Option<String>,
    },
    /// Returns whether a user has an operation's permission for the queue or exchange of this name, which need not exist.
    May {
        user: Identity,
        vhost: String,
        operation: Operation,
        kind: ObjectKind,
        name: String,
    },
    /// Creates a virtual host. Has no effect if a virtual host of this name exists.
    PutVhost {
        name: String,
    },
    /// Deletes a virtual host with everything in it, and closes its clients' connections.
    DeleteVhost {
        name: String,
    },
    /// Creates or replaces a user. Its permissions stay as they are.
    PutUser(NewUser),
    /// The same, and the user has no SCRAM verifiers afterwards, even if its hash stays.
    PutUserWithoutVerifiers(NewUser),
    /// As `PutUser`, and closes the user's connections on all members, also on those that are cut off now.
    PutUserAndDisconnect(NewUser),
    /// Replaces the permissions of a user in a virtual host.
    SetPermissions(PermissionRecord),
    /// Removes the permissions of a user in a virtual host.
    ClearPermissions {
        vhost: String,
        user: String,
    },
    /// Replaces a user's permission to use the routing keys of a topic exchange.
    SetTopicPermission(TopicPermission),
    /// Removes a user's topic permissions in a virtual host. If `exchange` is empty, they are removed for all
    /// exchanges.
    ClearTopicPermissions {
        vhost: String,
        user: String,
        exchange: String,
    },
    SetVhostLimits {
        vhost: String,
        limits: Limits,
    },
    SetUserLimits {
        user: String,
        limits: Limits,
    },
    SetVhostDetails {
        vhost: String,
        details: VhostDetails,
    },
    SetDeletionProtection {
        vhost: String,
        is_on: bool,
    },
    SetTracing {
        vhost: String,
        is_on: bool,
    },
    /// Returns the cluster's name, and the global parameters that are set.
    GlobalParameters,
    /// Creates or replaces a global parameter. The value is a JSON text.
    SetGlobalParameter {
        name: String,
        value: String,
    },
    ClearGlobalParameter {
        name: String,
    },
    /// Declares an object of imported definitions. The engine checks no permissions here, because only administrators
    /// import definitions.
    Declare {
        vhost: String,
        what: ImportedObject,
    },
    /// Creates a super stream, if `user` may declare and bind its parts.
    CreateSuperStream {
        user: Identity,
        new: NewSuperStream,
    },
    /// Creates a Kafka topic or adds partitions, as a Kafka client of `user` would.
    PutTopic {
        user: Identity,
        topic: DesiredTopic,
    },
    /// Replaces a stream's settings as a Kafka topic. The caller has checked the user's permission.
    SetTopicConfig {
        vhost: String,
        name: String,
        config: BTreeMap<String, String>,
    },
    /// Deletes a queue through the metadata, even if it is a partition of a Kafka topic.
    ForceDeleteQueue {
        vhost: String,
        name: String,
    },
    /// Deletes a super stream with its partitions, if `user` may delete each part.
    DeleteSuperStream {
        user: Identity,
        vhost: String,
        name: String,
    },
    /// Removes all ready messages of a queue, for an administrator who has a certificate but is no user. The engine
    /// checks no permissions here. For users, the node sends a `queue.purge` in an AMQP session, which checks them.
    Purge {
        vhost: String,
        name: String,
    },
    /// Deletes a queue if its own group finds the conditions met. The engine checks no permissions here.
    DeleteQueueIf {
        vhost: String,
        name: String,
        if_unused: bool,
        if_empty: bool,
    },
    CloseQueues(holdfast_machines::meta::ClosedQueues),
    /// Returns exchanges. If `counted` is set, all members are asked how much their clients have published to each.
    Exchanges {
        vhosts: Vhosts,
        counted: bool,
    },
    /// Returns bindings, including the bindings of all queues to the default exchange. If `destination` is given,
    /// returns only the bindings to it.
    Bindings {
        vhosts: Vhosts,
        destination: Option<Destination>,
    },
    /// Returns the queues that this member leads, its transient queues, and the streams that its clients read.
    OwnQueues,
    /// Returns queues. If `counted` is set, their leaders' counts are included.
    Queues {
        vhosts: Vhosts,
        name: Option<String>,
        counted: bool,
    },
    /// Returns what names each queue. That is enough to choose a page of a list, and costs much less than `Queues`.
    QueueNames {
        vhosts: Vhosts,
    },
    /// The same as `Queues` for chosen queues, in their order. Those that do not exist any more are left out.
    SomeQueues {
        queues: Vec<QueueId>,
        counted: bool,
    },
    /// Returns the number of queues in each virtual host. If `counted` is set, the sums of their counts are included.
    Totals {
        vhosts: Vhosts,
        counted: bool,
    },
    /// Returns the stats of the last hour: those of a queue, named by its virtual host and name, or the sums of all
    /// queues.
    History {
        queue: Option<(String, String)>,
    },
    /// Returns the state of all members, and which queues would stop if a zone failed.
    Members,
    /// Returns messages that wait in a queue for a consumer, if `user` may read them. The messages stay in the queue.
    Messages {
        vhost: String,
        name: String,
        user: Identity,
        skip: u64,
        count: u64,
    },
    /// Pauses or resumes a queue's deliveries, if `user` may configure it.
    SetPaused {
        vhost: String,
        name: String,
        user: Identity,
        is_paused: bool,
    },
    /// Resumes a queue's deliveries at so many messages a second, if `user` may configure it.
    ResumeAtRate {
        vhost: String,
        name: String,
        user: Identity,
        per_second: u32,
    },
    /// Returns the limits that a queue's arguments and policies give it.
    QueueLimits {
        vhost: String,
        name: String,
    },
    /// Lists and counts a queue's messages that match a filter, if `user` may read the queue.
    Find {
        vhost: String,
        name: String,
        user: Identity,
        request: Box<crate::stats::FindRequest>,
    },
    /// Checks, starts, resumes or cancels a job of a queue.
    Job {
        vhost: String,
        name: String,
        user: Identity,
        request: Box<JobRequest>,
    },
    /// Asks a queue's leader about its deliveries, if `user` may read the queue.
    Inspect {
        vhost: String,
        name: String,
        user: Identity,
        what: Inspection,
    },
    /// Returns those of these connections whose members respond.
    Sessions {
        sessions: BTreeSet<SessionId>,
    },
    /// Returns up to `count` messages of a stream, but at most 100, if `user` may read them.
    ReadStream {
        vhost: String,
        name: String,
        user: Identity,
        from: StreamStart,
        count: u64,
    },
    /// The same as `Queues` with counts, for streams alone.
    Streams {
        vhosts: Vhosts,
    },
    /// Returns all Kafka topics, or those of one name.
    Topics {
        vhosts: Vhosts,
        name: Option<String>,
    },
    /// Returns those of these virtual hosts that have a coordinator of consumer groups.
    VhostsWithGroups {
        vhosts: Vhosts,
    },
    /// For a trim, `user` needs the permission to configure the stream; else the one to read it.
    ChangeStream {
        vhost: String,
        name: String,
        user: Identity,
        change: StreamChange,
    },
    /// Returns how many messages a consumer must take from a queue to get all of `messages` that are still ready; 0 if
    /// none is. The user must be allowed to read the queue.
    Reach {
        vhost: String,
        name: String,
        user: Identity,
        messages: Vec<MessageRef>,
    },
    /// Returns the queues that a message would reach with the present bindings.
    Route {
        vhost: String,
        exchange: String,
        routing_key: String,
        headers: Arguments,
    },
    /// Returns where each of these messages would go if it were moved now. Their bodies do not matter.
    MoveRoutes {
        vhost: String,
        messages: Vec<Message>,
    },
    /// Asks a queue how much it takes before it would reject or drop a message.
    Capacity {
        queue: QueueId,
    },
    /// Returns those of these Kafka groups that `user` may see.
    VisibleGroups {
        user: Identity,
        vhost: String,
        groups: Vec<String>,
    },
    /// Returns the clients of all members.
    Clients,
    /// The same, but only with the consumers of one queue, their channels and their clients. While members of an
    /// earlier release belong to the cluster, the answer has all clients.
    Consumers {
        vhost: String,
        name: String,
    },
    /// Returns the counters of the members that answer. There are none while members of an earlier release belong to
    /// the cluster.
    Counters,
    /// Returns the logins at the member of this name.
    Logins {
        member: String,
    },
    /// Returns how many messages pass through an exchange, a queue or a connection: which channels publish them, which
    /// exchanges and queues they reach, and which channels get them. All members are asked for their clients' stats.
    Paths(PathEnd),
    /// Returns the status of the cluster's archive, if it has one.
    ArchiveStatus,
    /// Returns the shovels and federation links that the metadata ask for, ordered by their names. All members are
    /// asked for those that they run.
    Links {
        vhosts: Vhosts,
    },
    /// Returns the links that this member has to run.
    OwnLinks,
    /// Returns all quotas, with what the whole cluster uses of them.
    Quotas,
    /// Returns the parameters of shovels and federation, with their passwords: all, or `only` those of one component and
    /// name.
    LinkParameters {
        vhosts: Vhosts,
        only: Option<(Component, String)>,
    },
    /// Changes such parameters. The engine checks neither their values nor any permission here.
    ChangeLinks(LinkCommand),
    /// Returns a copy of the metadata, for a dry run.
    CopyMetadata,
    /// Closes one client's connection to the member of this name.
    CloseClient {
        member: String,
        conn: u64,
        reason: String,
    },
}

impl ManagementAction {
    /// The user, if the engine checks its permissions for this action.
    pub fn checked_user(&mut self) -> Option<&mut Identity> {
        match self {
            Self::Caller { user, .. }
            | Self::May { user, .. }
            | Self::VisibleGroups { user, .. }
            | Self::CreateSuperStream { user, .. }
            | Self::PutTopic { user, .. }
            | Self::DeleteSuperStream { user, .. }
            | Self::Messages { user, .. }
            | Self::SetPaused { user, .. }
            | Self::ResumeAtRate { user, .. }
            | Self::Find { user, .. }
            | Self::Job { user, .. }
            | Self::Inspect { user, .. }
            | Self::ReadStream { user, .. }
            | Self::ChangeStream { user, .. }
            | Self::Reach { user, .. } => Some(user),
            _ => None,
        }
    }
}

/// `accepts_unsafe_target` is the user's consent to a target that may lose or drop the messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobRequest {
    /// Fails if a start would, except for a parked queue that is still missing. Changes nothing.
    Check {
        spec: JobSpec,
        accepts_unsafe_target: bool,
    },
    Start {
        spec: JobSpec,
        accepts_unsafe_target: bool,
    },
    /// The job goes on in the name of the user who resumes it. `spec` is its own.
    Resume {
        job: JobId,
        spec: JobSpec,
        accepts_unsafe_target: bool,
    },
    /// `owner` is the job's user. Anybody else needs the permission to configure the queue.
    Cancel {
        job: JobId,
        owner: String,
    },
}

/// Where a moved message would go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MoveRoute {
    /// Its target queues that have a length limit.
    pub limited: Vec<QueueId>,
    /// It has only one target, which refuses it if it is full. So an attempt neither drops nor duplicates a message.
    pub is_safe_to_try: bool,
    /// It reaches these queues only after its `x-delay`.
    pub is_delayed: bool,
}

/// The virtual hosts for which a request is made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Vhosts {
    All,
    Named(Vec<String>),
}

impl Vhosts {
    /// Those that exist, with their names.
    pub(crate) fn within<'a>(&'a self, meta: &'a MetaMachine) -> Vec<(&'a str, &'a Vhost)> {
        match self {
            Self::All => meta.user_vhosts().collect(),
            Self::Named(names) => names.iter().filter_map(|name| Some((name.as_str(), meta.vhost(name)?))).collect(),
        }
    }

    pub(crate) fn include(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named(names) => names.iter().any(|named| named == name),
        }
    }
}

/// The users, or the virtual hosts, that a request is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameSelector {
    All,
    None,
    Named(String),
}

impl NameSelector {
    pub fn named(name: &str) -> Self {
        Self::Named(name.to_owned())
    }

    pub(crate) fn among<'a>(&'a self, all: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
        match self {
            Self::All => all.collect(),
            Self::None => Vec::new(),
            Self::Named(name) => vec![name],
        }
    }
}

/// An object of imported definitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImportedObject {
    Exchange { name: String, kind: String, durable: bool, auto_delete: bool, internal: bool, arguments: Arguments },
    Queue { name: String, durable: bool, auto_delete: bool, arguments: Arguments },
    Binding(Binding),
}

/// The metadata, and what else the member's checks of a change depend on.
#[derive(Clone, Debug)]
pub struct MetadataCopy {
    pub(crate) meta: MetaMachine,
    pub(crate) boot: BootId,
    /// The limits of durable queues in the cluster, and of replicas on a member.
    pub(crate) max_queues: u64,
    pub(crate) max_replicas: u64,
    pub(crate) budget: holdfast_machines::meta::TopologyBudget,
}

impl PartialEq for MetadataCopy {
    fn eq(&self, other: &Self) -> bool {
        let parts = |it: &Self| (it.meta.snapshot(), it.boot, it.max_queues, it.max_replicas, it.budget);
        parts(self) == parts(other)
    }
}

impl Eq for MetadataCopy {}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ManagementReply {
    Caller(Caller),
    Archive(Option<Box<ArchiveStatus>>),
    Access(AccessReport),
    Acls(Vec<AclRecord>),
    May(bool),
    /// Each with the name of its member.
    Holdings(Vec<(String, OwnerMemoryUsage)>),
    Exchanges(Vec<ExchangeDetail>),
    /// Each binding with its virtual host.
    Bindings(Vec<(String, Binding)>),
    Queues(Vec<QueueDetail>),
    QueueNames(Vec<QueueName>),
    Topics(Vec<TopicLayout>),
    VhostNames(Vec<String>),
    /// Each member's name and counters.
    Counters(Vec<(String, MemberCounters)>),
    Logins(LoginReport),
    Totals(Vec<VhostTotals>),
    /// `samples` are in the order of time, each with its time in milliseconds since 1970.
    History {
        now_ms: u64,
        samples: Vec<(u64, Sample)>,
    },
    OwnQueues(Vec<OwnQueue>),
    Members(MembersReport),
    Messages(Vec<WaitingMessage>),
    Inspection(InspectionResult),
    /// The worst come first.
    Findings(Vec<crate::stats::Finding>),
    Sessions(BTreeMap<SessionId, SessionReport>),
    StreamPage(StreamPage),
    /// The result of a [`StreamChange`].
    StreamChanged(u64),
    Reach(u64),
    QueueLimits(QueueLimits),
    /// `None` after [`JobRequest::Check`].
    Job(Option<JobId>),
    /// Names of queues.
    Route(Vec<String>),
    MoveRoutes(Vec<MoveRoute>),
    Capacity(QueueCapacity),
    GroupNames(Vec<String>),
    Clients(ClientsReport),
    /// Each member's name, and the counts of the messages that its clients have published and received.
    Paths(Vec<(String, MessagePaths)>),
    GlobalParameters(GlobalParametersReport),
    Metadata(Box<MetadataCopy>),
    Links(Vec<LinkReport>),
    OwnLinks(Vec<OwnLink>),
    Quotas(Vec<QuotaUse>),
    LinkParameters(Vec<(ParameterName, LinkParameter)>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GlobalParametersReport {
    /// The cluster's name, which is its id until one is set.
    pub cluster_name: String,
    /// The names and values of the global parameters that are set. The values are JSON texts.
    pub parameters: Vec<(String, String)>,
}

/// A queue that the asked member leads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnQueue {
    pub vhost: String,
    pub name: String,
    pub stats: LeaderQueueStats,
    pub usage: QueueUsage,
    pub dropped: holdfast_machines::queue::DropCounts,
    /// It is a stream that another member leads. Of any stream, `stats` has the consumers and deliveries here.
    pub is_only_read: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueName {
    pub queue: QueueId,
    pub vhost: String,
    pub name: String,
    /// The names of the policy and of the operator policy that apply to the queue.
    pub policy: Option<String>,
    pub operator_policy: Option<String>,
    pub is_kafka_partition: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MembersReport {
    /// The members that have reported in the last minutes.
    pub members: Vec<MemberStatus>,
    /// The queues that would stop if a zone failed, according to their leaders.
    pub risks: Vec<ZoneRisk>,
    /// Groups whose replicas are being moved or copied, according to the leader of the metadata.
    pub repairs: Vec<RepairReport>,
    /// The names of the members that did not answer.
    pub silent: Vec<String>,
    /// The name of each member whose clock is known, and how far that is ahead, in milliseconds. Negative if it is
    /// behind.
    pub clocks: Vec<(String, i64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberStatus {
    pub name: String,
    pub stats: MemberStats,
    /// When the stats were reported, in milliseconds since 1970, if the member has not answered this request.
    pub stale_since_ms: Option<u64>,
}

/// The user who sent a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// The names of virtual hosts, and whether the user may enter them.
    pub vhosts: Vec<(String, bool)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessReport {
    pub users: Vec<NewUser>,
    pub vhosts: Vec<VhostReport>,
    pub permissions: Vec<PermissionRecord>,
    pub topic_permissions: Vec<TopicPermission>,
    /// The users that have limits, each with its limits.
    pub user_limits: Vec<(String, Limits)>,
    pub loopback_users: Option<LoopbackUsers>,
    /// Those of `users` that the operator manages. `None` until the cluster can record that.
    pub managed_users: Option<BTreeSet<String>>,
}

/// The Kafka ACLs of a user in a virtual host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclRecord {
    pub vhost: String,
    pub user: String,
    pub acls: AclSet,
    /// By the operator.
    pub is_managed: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VhostReport {
    pub name: String,
    pub details: VhostDetails,
    pub limits: Limits,
    pub is_traced: bool,
    pub is_protected_from_deletion: bool,
}

/// A user's permissions in a virtual host, as regular expressions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PermissionRecord {
    pub vhost: String,
    pub user: String,
    pub configure: String,
    pub write: String,
    pub read: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExchangeDetail {
    pub vhost: String,
    pub name: String,
    pub info: ExchangeInfo,
    /// The name of the policy that applies to the exchange.
    pub policy: Option<String>,
    /// `None` if the members were not asked.
    pub stats: Option<ExchangeStats>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueDetail {
    pub info: QueueInfo,
    pub report: QueueReport,
    /// See [`MetaMachine::stream_rules`].
    pub stream_rules: Option<StreamRules>,
    pub topic_settings: TopicSettings,
    /// `None` if the queue's leader was not asked, or has not answered for some minutes.
    pub stats: Option<LeaderQueueStats>,
    /// `None` without `stats`, and if the leader has reported no details.
    pub usage: Option<QueueUsage>,
    /// When the stats were reported, in milliseconds since 1970, if the leader has not answered this request.
    pub stale_since_ms: Option<u64>,
    /// Whether the queue's leader runs, but is too slow to answer.
    pub is_late: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VhostTotals {
    pub vhost: String,
    pub queues: usize,
    /// `None` if the queues' leaders were not asked.
    pub stats: Option<LeaderQueueStats>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientsReport {
    /// The clients, each with the name of its member.
    pub clients: Vec<(String, ClientReport)>,
    /// The names of the members that did not answer.
    pub silent: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredTopic {
    pub vhost: String,
    pub name: String,
    /// For a new topic, in place of this member's.
    pub defaults: Option<holdfast_kafka::topics::TopicDefaults>,
    pub partitions: Option<i32>,
    /// The replication factor that Kafka clients see.
    pub replicas: Option<i64>,
    /// The settings that it gets if it is new.
    pub config: BTreeMap<String, String>,
}

/// A Kafka topic, and the streams that it consists of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicLayout {
    pub vhost: String,
    pub name: String,
    /// By number. `None` stands for a partition that was deleted.
    pub partitions: Vec<Option<PartitionStream>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionStream {
    pub queue: QueueId,
    pub name: String,
}
