//! The types for the commands that change the cluster's metadata, replicated through the metadata Raft group.

use super::access::vhost_and_user_settings::{Limits, TopicPermission, VhostDetails};
use super::backup_recovery::archive_writers_and_switchover::ArchiveCommand;
use super::backup_recovery::forced_queue_recovery::NextIncarnation;
use super::cluster::rabbitmq_compatibility::RabbitmqCompatibility;
use super::links::parameters::LinkCommand;
use super::protocols::kafka_topic_settings::TopicCommand;
use super::protocols::mqtt_sessions::{ClientId, SessionCommand};
use super::record_types::Vhost;
use super::settings::policies::{NewPolicy, PolicyKind};
use super::topology::delete_tenant_objects::MetaMemoryKind;
use super::topology::memory_budget::ChargedCommand;
use super::topology::refuse_publishes_before_delete::ClosedQueues;
use super::topology::super_streams::NewSuperStream;
use crate::codec::{codec_enum, codec_struct};
use crate::field_table::Arguments;
use crate::ids::{BootId, MemberId, QueueId, RaftGroupId, ReplicaId, SessionId};
use crate::version::MachineVersion;
use bytes::Bytes;
use std::collections::BTreeSet;

/// A command to the metadata machine. Commands in a numbered batch are answered with a [`super::MetaReply`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetaCommand {
    /// Creates the cluster. A repeated command with the same cluster id has no effect and gives the same answer;
    /// another id is refused.
    Init {
        /// The cluster's id, which the operator keeps outside the brokers' disks (docs/internals/decisions.md, "Founding happens
        /// once").
        cluster_id: String,
        /// Increases with each forced recovery.
        epoch: u64,
        expected: Vec<ExpectedMember>,
        /// Number of replicas of a queue without a policy; 0 = 1 replica with fewer than 3 expected members, else 3.
        replication_factor: u32,
        /// Minimum number of durable copies before a publish is confirmed, for queues without a policy; 0 = a majority.
        default_min_in_sync_replicas: u32,
        /// The first user, with all permissions in the virtual host `/`.
        user: Option<NewUser>,
        /// The first member, which gets id 1 and runs group 0 alone until others join.
        first: NewMember,
    },
    /// Changes the list of members that the operator wants in the cluster.
    SetExpected {
        /// The complete new list.
        expected: Vec<ExpectedMember>,
    },
    /// Adds a member and assigns its id. A repeated command for the same UUID gives the same id and updates the other
    /// fields.
    AddMember {
        /// The new member.
        member: NewMember,
    },
    /// Removes a member from the cluster. Refused while it holds a replica.
    RemoveMember {
        /// The member to remove.
        member: MemberId,
    },
    /// Records a new boot of a member, which ends its previous boot.
    BootStarted {
        /// The member that has started.
        member: MemberId,
        boot: BootId,
    },
    /// Declares a boot of a member ended, because it was silent for too long. Deletes its transient queues. If the
    /// process still runs, it drops its sessions.
    BootEnded {
        /// The boot that has ended.
        boot: BootId,
    },
    /// Deletes the exclusive queues of a connection that has ended.
    SessionEnded {
        /// The connection that has ended.
        session: SessionId,
    },
    /// Records the present voters and learners of a group, after the group itself has changed its membership.
    SetReplicas {
        /// The group; 0 is the metadata group itself.
        group: RaftGroupId,
        /// Its voters. During a joint change, those of the old and the new configuration.
        voters: Vec<ReplicaId>,
        learners: Vec<ReplicaId>,
        /// Index of the membership change in the group's log. A record that is older than the known one is ignored.
        changed_at: u64,
    },
    /// Sets the target of a group: where its replicas should be, and which member should lead it. The group's leader
    /// then moves the replicas step by step.
    SetTarget {
        group: RaftGroupId,
        /// Members that should hold a voter.
        voters: Vec<MemberId>,
        /// Members that should hold a learner.
        learners: Vec<MemberId>,
        /// The member that should lead; one of the voters.
        preferred_leader: MemberId,
    },
    /// Replaces a damaged replica by a new one, with a new Raft id, on the same member. Has no effect if the group's
    /// target does not contain the replica.
    RenewReplica {
        group: RaftGroupId,
        /// The damaged replica.
        replica: ReplicaId,
    },
    /// Asks a member to leave: its replicas move to other members. Refused, with the reason, if a group would then have
    /// too few voters. When the last replica has moved, the command is sent again. It then also removes group 0 from
    /// the member.
    RetireMember {
        /// The member that should leave.
        member: MemberId,
    },
    /// Replaces unsynchronised replicas by replicas that fetch all messages and then vote.
    Synchronise {
        group: RaftGroupId,
        /// The member whose replica is replaced; `None` = all unsynchronised replicas of the group.
        member: Option<MemberId>,
    },
    /// Makes an unsynchronised replica a voter: all messages that it lacked have left the queue. Has no effect if the
    /// replica is not waiting to be synchronised.
    Synchronised {
        group: RaftGroupId,
        /// The replica that now lacks no message. Another replica on the same member may still lack some.
        replica: ReplicaId,
    },
    /// Cancels a synchronisation: replicas that do not vote yet become unsynchronised again.
    CancelSynchronise {
        /// The group whose synchronisation is cancelled.
        group: RaftGroupId,
    },
    /// Moves a voter of a group to another member, or only the leadership if that member already votes. This
    /// distributes replicas and leaders more evenly. Refused if a change of the group has made the move useless.
    Relocate {
        group: RaftGroupId,
        /// The member that loses its voter or the leadership.
        from: MemberId,
        to: MemberId,
    },
    /// Gives a target voter that does not vote yet to another member. If that is the voter that it was to replace, the
    /// move is cancelled. This command and the next need [`MachineVersion::PLACEMENT_BY_BYTES`].
    Redirect { group: RaftGroupId, from: MemberId, to: MemberId },
    /// Sets the members that get a new replica only if zones or policies leave no other.
    SetFullMembers { members: BTreeSet<MemberId> },
    /// Raises the machine version of group 0. The other groups then follow. Proposed once every member supports the
    /// version. A lower version than the present one has no effect.
    RaiseVersion {
        /// The new version.
        version: MachineVersion,
    },
    /// Creates a virtual host with its predeclared exchanges.
    PutVhost {
        /// Its name.
        name: String,
    },
    /// Deletes a virtual host and everything in it.
    DeleteVhost {
        /// Its name.
        name: String,
    },
    /// Creates or replaces a user.
    PutUser {
        /// The user.
        user: NewUser,
    },
    /// Deletes a user and its permissions.
    DeleteUser {
        /// Its name.
        name: String,
    },
    /// Sets a user's permissions in a virtual host. Each is a regular expression for names of queues and exchanges.
    SetPermissions {
        vhost: String,
        user: String,
        /// Permission to declare and delete.
        configure: String,
        /// Permission to publish, and to bind to.
        write: String,
        /// Permission to consume, and to bind from.
        read: String,
    },
    /// Removes a user's permissions in a virtual host.
    ClearPermissions {
        /// The virtual host.
        vhost: String,
        user: String,
    },
    /// Executes `exchange.declare`, unless it is passive.
    DeclareExchange {
        vhost: String,
        name: String,
        /// The name of an exchange type, for example `direct`; see [`super::ExchangeKind::name`].
        kind: String,
        /// True if the exchange survives a stop of all members.
        durable: bool,
        /// True if the exchange is deleted with its last binding.
        auto_delete: bool,
        /// True if clients cannot publish to the exchange.
        internal: bool,
        /// All arguments, including unknown ones.
        arguments: Arguments,
    },
    /// Executes `exchange.delete`. Has no effect if the exchange does not exist.
    DeleteExchange {
        vhost: String,
        name: String,
        /// Refuses the command if the exchange has bindings.
        if_unused: bool,
    },
    /// Deletes all exchanges that are not durable, with their bindings, after all members were down at the same time.
    /// Only used from [`MachineVersion::TRANSIENT_EXCHANGES`] on.
    DropTransientExchanges,
    /// Executes `queue.bind` and `exchange.bind`. Has no effect if the binding exists.
    Bind {
        vhost: String,
        binding: Binding,
        /// The connection that asks. An exclusive queue can only be bound by its own connection.
        session: SessionId,
    },
    /// Executes `queue.unbind` and `exchange.unbind`. Has no effect if the binding does not exist.
    Unbind {
        vhost: String,
        /// The binding to remove.
        binding: Binding,
        session: SessionId,
    },
    /// Executes `queue.declare`, unless it is passive. An exclusive or non-durable queue lives only on the declaring
    /// member; any other queue gets a Raft group.
    DeclareQueue {
        vhost: String,
        /// The queue's name; never empty, since the gateway generates the names of server-named queues.
        name: String,
        durable: bool,
        /// True if the queue belongs to the declaring connection.
        exclusive: bool,
        /// True if the queue is deleted with its last consumer.
        auto_delete: bool,
        /// All arguments, including unknown ones.
        arguments: Arguments,
        session: SessionId,
    },
    /// As `DeclareQueue`, for a durable, non-exclusive queue, while the gateway cannot reach some members (`silent`). A
    /// new queue is placed on other members if there are enough.
    DeclareQueueElsewhere {
        silent: Vec<MemberId>,
        vhost: String,
        name: String,
        auto_delete: bool,
        arguments: Arguments,
        session: SessionId,
    },
    /// Runs a declaration if its user has capacity for it. Used from [`MachineVersion::OWNED_TOPOLOGY`] on.
    Charged { charged: Box<ChargedCommand> },
    /// Deletes what a user holds in a virtual host, or without one, what all do. It needs the same version.
    Free { kind: MetaMemoryKind, vhost: String, user: Option<String> },
    /// Removes a queue and its bindings. The queue's own machine has checked `if-unused` and `if-empty` before. Has no
    /// effect if the queue does not exist.
    DeleteQueue {
        /// The queue to remove.
        queue: QueueId,
    },
    /// Closes queues to publishers, or reopens them. `at_ms` is the time of the request. Changes no state. Used from
    /// [`MachineVersion::CLOSED_QUEUES`] on.
    CloseQueues { order: ClosedQueues, at_ms: u64 },
    /// Changes [`MetaCommand::Init`]'s `default_min_in_sync_replicas`.
    SetDefaultMinInSync {
        /// The new number; 0 = a majority.
        min_in_sync_replicas: u32,
    },
    /// Changes [`MetaCommand::Init`]'s `replication_factor`, and moves replicas accordingly.
    SetReplicationFactor {
        /// From 1 to [`super::MAX_REPLICAS`].
        replicas: u32,
    },
    /// Creates or replaces a policy, and moves replicas accordingly.
    PutPolicy {
        /// Whether it is a user policy or an operator policy, as RabbitMQ calls them.
        kind: PolicyKind,
        vhost: String,
        name: String,
        policy: NewPolicy,
    },
    /// Deletes a policy, and moves replicas accordingly.
    DeletePolicy {
        /// Whether it is a user policy or an operator policy, as RabbitMQ calls them.
        kind: PolicyKind,
        vhost: String,
        name: String,
    },
    /// Creates a virtual host for a restore in place, with its exchanges and policies. Repeating it has no effect.
    BeginVhostRestore {
        vhost: String,
        id: String,
        /// The virtual host in the backup. This command ignores its queues, bindings and permissions.
        content: Vhost,
    },
    /// Creates a queue for a restore in place. Clients cannot use it until the restore is complete. Repeating it has no
    /// effect.
    BeginQueueRestore {
        vhost: String,
        name: String,
        /// The id of the restore.
        id: String,
        auto_delete: bool,
        arguments: Arguments,
    },
    /// Makes a restored queue usable, after all its messages were restored.
    CompleteQueueRestore {
        vhost: String,
        name: String,
        /// The id of the restore.
        id: String,
    },
    /// Makes a restored virtual host usable, after all its queues were restored.
    CompleteVhostRestore {
        vhost: String,
        id: String,
        /// The virtual host in the backup, for its bindings and permissions.
        content: Vhost,
    },
    /// Removes the incomplete results of a restore.
    AbandonRestore {
        vhost: String,
        /// The queue; empty for the whole virtual host.
        name: String,
        /// The id of the restore; empty for any.
        id: String,
    },
    /// Begins a new incarnation of each group that has lost its majority for good. The group continues from the copy on
    /// one member, or begins empty. Refused as a whole if one of the groups is already in another incarnation.
    BeginNextIncarnations {
        /// The new incarnations, one for each group.
        incarnations: Vec<NextIncarnation>,
    },
    /// Sets which routing keys a user may use with a topic exchange. This command and those below it are used from
    /// [`MachineVersion::MANAGEMENT`] on.
    SetTopicPermission { permission: TopicPermission },
    /// Removes a user's topic permissions in a virtual host.
    ClearTopicPermissions {
        vhost: String,
        user: String,
        /// The exchange; empty for all.
        exchange: String,
    },
    /// Replaces the limits of a virtual host.
    SetVhostLimits { vhost: String, limits: Limits },
    /// Replaces the limits of a user.
    SetUserLimits { user: String, limits: Limits },
    /// Replaces the details of a virtual host, such as its description.
    SetVhostDetails { vhost: String, details: VhostDetails },
    /// Creates or replaces a global parameter.
    SetGlobalParameter {
        name: String,
        /// A JSON text.
        value: String,
    },
    /// Removes a global parameter. Has no effect if it does not exist.
    ClearGlobalParameter { name: String },
    /// Changes the session of an MQTT client id. Used from [`MachineVersion::MQTT`] on.
    Mqtt { id: ClientId, holder: SessionId, command: SessionCommand },
    /// Starts or stops the tracing of a virtual host's messages.
    SetTracing { vhost: String, is_on: bool },
    /// While it is on, `DeleteVhost` is refused. Used from [`MachineVersion::PROTECTED_VHOSTS`] on.
    SetDeletionProtection { vhost: String, is_on: bool },
    /// Records the value that a member's configuration has. Used from [`MachineVersion::RABBITMQ_COMPATIBILITY`] on.
    RecordCompatibility { member: MemberId, value: RabbitmqCompatibility },
    /// Gives a queue the argument `x-activemq-dlq`. Used from [`MachineVersion::JMS_CONVENTIONS`] on.
    UseDefaultDlq { queue: QueueId },
    /// Changes what the cluster knows of its archive. Used from [`MachineVersion::ARCHIVE`] on.
    Archive { command: ArchiveCommand },
    /// Changes what the cluster knows of gaps in the offsets of streams. Used from [`MachineVersion::OFFSET_GAPS`] on.
    Offsets { command: super::OffsetsCommand },
    /// Changes the parameters of shovels and federation. Used from [`MachineVersion::LINKS`] on.
    Links { command: LinkCommand },
    /// Creates the exchanges, partitions and bindings of a super stream, or nothing. The partitions are placed on other
    /// members than the `silent` ones if there are enough. Used from [`MachineVersion::STREAMS`] on, as is the next one.
    CreateSuperStream { new: NewSuperStream, silent: Vec<MemberId> },
    /// Deletes the parts of a super stream. They are listed, so that nothing is deleted that was bound to it after the
    /// user's permissions were checked.
    DeleteSuperStream { vhost: String, exchanges: Vec<String>, partitions: Vec<QueueId> },
    /// Changes Kafka topics. `silent` is as for `CreateSuperStream`. Used from [`MachineVersion::KAFKA`] on.
    Topics { command: TopicCommand, silent: Vec<MemberId> },
    /// Changes Kafka's ACLs or credentials. Used from [`MachineVersion::KAFKA_ACLS`] on.
    KafkaAccess { command: super::KafkaAccessCommand },
    /// As `PutUser`, and each member closes the connections that have logged in as this user before. Used from
    /// [`MachineVersion::DISCONNECTED_USERS`] on.
    PutUserAndDisconnect { user: NewUser },
}

// Tag 43 belonged to a command that was removed before the first release. Never reuse it.
codec_enum!(MetaCommand, "metadata command" {
    1 => Init { cluster_id, epoch, expected, replication_factor, default_min_in_sync_replicas, user, first },
    2 => SetExpected { expected },
    3 => AddMember { member },
    4 => RemoveMember { member },
    5 => BootStarted { member, boot },
    6 => BootEnded { boot },
    7 => SessionEnded { session },
    8 => SetReplicas { group, voters, learners, changed_at },
    9 => PutVhost { name },
    10 => DeleteVhost { name },
    11 => PutUser { user },
    12 => DeleteUser { name },
    13 => SetPermissions { vhost, user, configure, write, read },
    14 => ClearPermissions { vhost, user },
    15 => DeclareExchange { vhost, name, kind, durable, auto_delete, internal, arguments },
    16 => DeleteExchange { vhost, name, if_unused },
    17 => Bind { vhost, binding, session },
    18 => Unbind { vhost, binding, session },
    19 => DeclareQueue { vhost, name, durable, exclusive, auto_delete, arguments, session },
    20 => DeleteQueue { queue },
    21 => DeclareQueueElsewhere { silent, vhost, name, auto_delete, arguments, session },
    22 => DropTransientExchanges,
    23 => Charged { charged },
    24 => Free { kind, vhost, user },
    30 => CloseQueues { order, at_ms },
    40 => SetTarget { group, voters, learners, preferred_leader },
    41 => RenewReplica { group, replica },
    42 => RetireMember { member },
    44 => Synchronise { group, member },
    45 => CancelSynchronise { group },
    46 => Relocate { group, from, to },
    47 => RaiseVersion { version },
    48 => Synchronised { group, replica },
    51 => Redirect { group, from, to },
    52 => SetFullMembers { members },
    60 => SetDefaultMinInSync { min_in_sync_replicas },
    61 => PutPolicy { kind, vhost, name, policy },
    62 => DeletePolicy { kind, vhost, name },
    70 => BeginVhostRestore { vhost, id, content },
    71 => BeginQueueRestore { vhost, name, id, auto_delete, arguments },
    72 => CompleteQueueRestore { vhost, name, id },
    73 => CompleteVhostRestore { vhost, id, content },
    74 => AbandonRestore { vhost, name, id },
    80 => BeginNextIncarnations { incarnations },
    90 => SetTopicPermission { permission },
    91 => ClearTopicPermissions { vhost, user, exchange },
    92 => SetVhostLimits { vhost, limits },
    93 => SetUserLimits { user, limits },
    94 => SetVhostDetails { vhost, details },
    95 => SetReplicationFactor { replicas },
    96 => SetGlobalParameter { name, value },
    97 => ClearGlobalParameter { name },
    98 => SetTracing { vhost, is_on },
    99 => SetDeletionProtection { vhost, is_on },
    102 => RecordCompatibility { member, value },
    103 => UseDefaultDlq { queue },
    105 => Mqtt { id, holder, command },
    110 => Archive { command },
    115 => Offsets { command },
    120 => Links { command },
    130 => CreateSuperStream { new, silent },
    131 => DeleteSuperStream { vhost, exchanges, partitions },
    135 => Topics { command, silent },
    140 => KafkaAccess { command },
    145 => PutUserAndDisconnect { user },
});

/// A member that the operator wants in the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpectedMember {
    /// For example `demo-0`.
    pub name: String,
    /// Host and port at which its peers reach it.
    pub address: String,
    /// Its failure zone; empty if there are none.
    pub zone: String,
}

/// A member that joins the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewMember {
    /// The UUID in its data directory.
    pub uuid: String,
    pub name: String,
    pub zone: String,
    pub address: String,
    /// Its present boot, or `None` if it is not running.
    pub boot: Option<BootId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewUser {
    pub name: String,
    /// The text of a [`super::StoredPassword`].
    pub hash: String,
    /// Management tags, for example `administrator`.
    pub tags: Vec<String>,
}

codec_struct! {
    ExpectedMember { name, address, zone }
    NewMember { uuid, name, zone, address, boot }
    NewUser { name, hash, tags }
    Binding { source, destination, routing_key, arguments }
}

/// A binding: a rule that routes messages from an exchange to a queue or to another exchange.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Binding {
    pub source: String,
    pub destination: Destination,
    /// The key, or the pattern of a topic exchange.
    pub routing_key: Bytes,
    /// All arguments. If the source is a headers exchange, they select the messages.
    pub arguments: Arguments,
}

/// The queue or exchange to which a binding routes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// A queue.
    Queue {
        name: String,
    },
    Exchange {
        name: String,
    },
}

codec_enum!(Destination, "destination" { 1 => Queue { name }, 2 => Exchange { name } });
