//! The record types of the metadata: cluster, members, users, virtual hosts, exchanges, queues and Raft groups.

use super::access::permission_map::PermissionMap;
use super::access::users::Grant;
use super::command::{Binding, Destination, ExpectedMember};
use super::settings::policies::Policy;
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_enum, codec_struct};
use crate::field_table::{Arguments, Value};
use crate::ids::{BootId, Incarnation, MemberId, QueueId, RaftGroupId, ReplicaId, SessionId};
use crate::version::MachineVersion;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterInfo {
    /// The cluster's id, assigned by the operator.
    pub cluster_id: String,
    /// Increases with each forced recovery.
    pub epoch: u64,
    /// Replicas of a queue without a policy.
    pub replication_factor: u32,
    /// Minimum number of durable copies before a publish is confirmed, for queues without a policy; 0 = a majority.
    pub default_min_in_sync_replicas: u32,
    pub expected: Vec<ExpectedMember>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberInfo {
    /// The UUID in its data directory.
    pub uuid: String,
    pub name: String,
    /// Its failure zone; empty if there are no zones.
    pub zone: String,
    /// Host and port at which its peers reach it.
    pub address: String,
    /// Its present boot; `None` after that boot has ended, until a new one begins.
    pub boot: Option<BootId>,
    pub lifecycle: MemberLifecycle,
}

/// Whether a member stays in the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberLifecycle {
    /// The member stays and can hold replicas.
    #[default]
    Present,
    /// The member was asked to leave. It is removed after its replicas have moved to others.
    Leaving,
    /// Another member with an empty disk has joined under the same name. The others refuse links with this member, and
    /// it is removed after its replicas have moved to the new one.
    Replaced {
        /// The new member.
        by: MemberId,
    },
}

codec_enum!(MemberLifecycle, "standing" { 1 => Present, 2 => Leaving, 3 => Replaced { by } });

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserInfo {
    /// The text of a [`super::StoredPassword`].
    pub hash: String,
    pub tags: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vhost {
    /// Exchanges by name; the name of the default exchange is empty.
    pub exchanges: BTreeMap<String, ExchangeInfo>,
    pub queues: BTreeMap<String, QueueId>,
    /// Bindings by the queue or exchange to which they route.
    pub bindings: BTreeMap<Destination, BTreeSet<Binding>>,
    /// Permissions by user name.
    pub(super) grants: PermissionMap<Grant>,
    /// The policies that users set, by name.
    pub(super) policies: BTreeMap<String, Policy>,
    /// What RabbitMQ calls operator policies, by name. Administrators set them, not the Kubernetes operator.
    pub(super) operator_policies: BTreeMap<String, Policy>,
}

/// The rule by which an exchange selects bindings (AMQP 0-9-1 §3.1.3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExchangeKind {
    /// The routing key equals the key of the binding.
    #[default]
    Direct,
    /// All bindings are selected.
    Fanout,
    /// The routing key matches the pattern of the binding.
    Topic,
    /// The message headers match the arguments of the binding.
    Headers,
    /// One binding is selected by the hash of the routing key, of a header or of a property, so that messages with the
    /// same value go to the same target.
    ConsistentHash,
    /// One binding is selected by the hash of the routing key, modulo the number of targets.
    ModulusHash,
    /// One binding is selected at random.
    Random,
    /// Messages with an `x-delay` header wait in a queue of the exchange. Then they are routed by the rule that
    /// `x-delayed-type` names.
    Delayed,
    /// All bindings are selected, unless the message has made all its hops or has been at the downstream before. A
    /// federation link declares such an exchange at its upstream.
    FederationUpstream,
    /// The selector of the binding is true for the message. RabbitMQ's JMS client declares such exchanges.
    JmsTopic,
}

codec_enum!(ExchangeKind, "exchange kind" { 1 => Direct, 2 => Fanout, 3 => Topic, 4 => Headers, 5 => ConsistentHash, 6 => ModulusHash, 7 => Random, 8 => Delayed, 9 => FederationUpstream, 20 => JmsTopic });

impl ExchangeKind {
    /// The name that clients use, for example `direct`.
    pub fn name(self) -> &'static str {
        match self {
            ExchangeKind::Direct => "direct",
            ExchangeKind::Fanout => "fanout",
            ExchangeKind::Topic => "topic",
            ExchangeKind::Headers => "headers",
            ExchangeKind::ConsistentHash => "x-consistent-hash",
            ExchangeKind::ModulusHash => "x-modulus-hash",
            ExchangeKind::Random => "x-random",
            ExchangeKind::Delayed => "x-delayed-message",
            ExchangeKind::FederationUpstream => "x-federation-upstream",
            ExchangeKind::JmsTopic => "x-jms-topic",
        }
    }

    const ALL: [ExchangeKind; 10] = [
        ExchangeKind::Direct,
        ExchangeKind::Fanout,
        ExchangeKind::Topic,
        ExchangeKind::Headers,
        ExchangeKind::ConsistentHash,
        ExchangeKind::ModulusHash,
        ExchangeKind::Random,
        ExchangeKind::Delayed,
        ExchangeKind::FederationUpstream,
        ExchangeKind::JmsTopic,
    ];

    /// The kind with this name, if it exists in this machine version.
    pub fn from_name(name: &str, version: MachineVersion) -> Option<ExchangeKind> {
        Self::ALL.into_iter().find(|kind| kind.name() == name && kind.since() <= version)
    }

    fn since(self) -> MachineVersion {
        match self {
            Self::Direct | Self::Fanout | Self::Topic | Self::Headers => MachineVersion::OLDEST,
            Self::ConsistentHash | Self::ModulusHash | Self::Random | Self::Delayed => MachineVersion::HASH_EXCHANGES,
            Self::FederationUpstream => MachineVersion::LINKS,
            Self::JmsTopic => MachineVersion::SELECTORS,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExchangeInfo {
    pub kind: ExchangeKind,
    /// True if the exchange survives a stop of all members.
    pub durable: bool,
    /// True if the exchange is deleted with its last binding.
    pub auto_delete: bool,
    /// True if clients cannot publish to it.
    pub internal: bool,
    /// All arguments, including unknown ones.
    pub arguments: Arguments,
}

impl ExchangeInfo {
    /// The rule by which the exchange selects bindings. For an exchange with delays, this is the rule for messages that
    /// are due. `None` if `x-delayed-type` names no such rule.
    pub(crate) fn rule(&self) -> Option<ExchangeKind> {
        if self.kind != ExchangeKind::Delayed {
            return Some(self.kind);
        }
        let named = self.arguments.get("x-delayed-type").and_then(Value::as_text)?;
        let kind = ExchangeKind::ALL.into_iter().find(|kind| kind.name() == named)?;
        (!matches!(kind, ExchangeKind::Delayed | ExchangeKind::FederationUpstream | ExchangeKind::JmsTopic))
            .then_some(kind)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueInfo {
    pub vhost: String,
    pub name: String,
    pub durable: bool,
    /// The connection to which the queue belongs, if it is exclusive.
    pub exclusive: Option<SessionId>,
    /// True if the queue is deleted with its last consumer.
    pub auto_delete: bool,
    /// All arguments, including unknown ones.
    pub arguments: Arguments,
    pub placement: Placement,
}

/// Where the messages of a queue are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// In a Raft group, on disk.
    Replicated {
        /// The group.
        group: RaftGroupId,
    },
    /// In the memory of one member. The queue ends with the present boot of that member.
    Transient {
        /// The member and its boot.
        owner: Owner,
    },
}

codec_enum!(Placement, "placement" { 1 => Replicated { group }, 2 => Transient { owner } });

/// The member that holds a transient queue, and its boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    pub member: MemberId,
    pub boot: BootId,
}

/// A Raft group: where its replicas are (voters, learners), and where they should be (target). Declarations, policies
/// and leaving members only change the target. The group's leader then moves the replicas there, one change at a time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftGroupMetadata {
    pub incarnation: Incarnation,
    /// The voter that leads the first term without an election. It never changes, because initial voters that create
    /// their replicas late must start from the same state as the others.
    pub first_leader: MemberId,
    /// Voters in ascending order, as last recorded by the group's leader. During a joint change, those of the old and
    /// the new configuration.
    pub voters: Vec<ReplicaId>,
    pub learners: Vec<ReplicaId>,
    /// Index in the group's log of the membership change that led to these replicas; 0 until the first change.
    pub changed_at: u64,
    pub target: Target,
    /// The highest generation number assigned to a replica of the group.
    pub last_generation: u32,
    pub queues: BTreeSet<QueueId>,
    /// The number of voters that the group has already had and should still have. Lost replicas up to this number are
    /// replaced at once, even if a policy says that new replicas wait to be synchronised. 0 = unknown.
    pub copies: u32,
}

/// Where the replicas of a group should be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    /// Replicas that should vote, in ascending order.
    pub voters: Vec<ReplicaId>,
    /// Replicas that should be learners, in ascending order, including the unsynchronised ones.
    pub learners: Vec<ReplicaId>,
    /// The voter that should lead if it can.
    pub preferred_leader: MemberId,
    /// Members whose replicas should become voters, but wait to be synchronised (`ha-sync-mode: manual`); in ascending
    /// order.
    pub unsynchronised: Vec<MemberId>,
}

/// In the encoding, each unsynchronised member is followed by an optional number that no release has used.
impl Codec for Target {
    fn encode(&self, out: &mut Writer) {
        self.voters.encode(out);
        self.learners.encode(out);
        self.preferred_leader.encode(out);
        let unsynchronised: Vec<(MemberId, Option<u64>)> = self.unsynchronised.iter().map(|it| (*it, None)).collect();
        unsynchronised.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (voters, learners, preferred_leader) =
            (Codec::decode(input)?, Codec::decode(input)?, Codec::decode(input)?);
        let unsynchronised: Vec<(MemberId, Option<u64>)> = Codec::decode(input)?;
        let unsynchronised = unsynchronised.into_iter().map(|(member, _)| member).collect();
        Ok(Target { voters, learners, preferred_leader, unsynchronised })
    }
}

impl Target {
    /// All replicas, voters first.
    pub fn replicas(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.voters.iter().chain(&self.learners).copied()
    }

    /// True if this member's replica waits to be synchronised.
    pub fn waits(&self, member: MemberId) -> bool {
        self.unsynchronised.contains(&member)
    }

    /// All replicas that should hold every message, voters first.
    pub fn full_replicas(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.replicas().filter(|replica| !self.waits(replica.member))
    }

    /// The replica that this member should hold, if any.
    pub fn replica_on(&self, member: MemberId) -> Option<ReplicaId> {
        self.replicas().find(|replica| replica.member == member)
    }
}

impl RaftGroupMetadata {
    /// A new group whose replicas are on the members `initial_voters` and should stay there.
    pub(super) fn bootstrapped(
        incarnation: Incarnation,
        initial_voters: &[MemberId],
        leader: MemberId,
    ) -> RaftGroupMetadata {
        let mut voters: Vec<ReplicaId> = initial_voters.iter().copied().map(ReplicaId::initial_voter).collect();
        voters.sort_unstable();
        let copies = u32::try_from(voters.len()).unwrap_or(u32::MAX);
        let target = Target { voters: voters.clone(), preferred_leader: leader, ..Target::default() };
        RaftGroupMetadata { incarnation, first_leader: leader, voters, target, copies, ..RaftGroupMetadata::default() }
    }

    /// All present replicas, voters first.
    pub fn replicas(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        self.voters.iter().chain(&self.learners).copied()
    }

    /// True if all replicas are where they should be. The leader may still differ from the preferred one.
    pub fn is_settled(&self) -> bool {
        self.voters == self.target.voters && self.learners == self.target.learners
    }

    /// True if the member holds a replica of the group or should get one.
    pub fn concerns(&self, member: MemberId) -> bool {
        self.replicas().chain(self.target.replicas()).any(|replica| replica.member == member)
    }

    /// True if this replica belongs to the group or should. Once removed, a replica never returns.
    pub fn knows(&self, replica: ReplicaId) -> bool {
        self.replicas().chain(self.target.replicas()).any(|known| known == replica)
    }
}

codec_struct! {
    ClusterInfo { cluster_id, epoch, replication_factor, default_min_in_sync_replicas, expected }
    MemberInfo { uuid, name, zone, address, boot, lifecycle }
    UserInfo { hash, tags }
    Vhost { exchanges, queues, bindings, grants, policies, operator_policies }
    ExchangeInfo { kind, durable, auto_delete, internal, arguments }
    QueueInfo { vhost, name, durable, exclusive, auto_delete, arguments, placement }
    Owner { member, boot }
    RaftGroupMetadata { incarnation, first_leader, voters, learners, changed_at, target, last_generation, queues, copies }
}
