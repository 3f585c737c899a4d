//! State machine versions, which gate new commands and behaviour during rolling upgrades.
//!
//! All replicas of a group must apply its log in the same way. This is also true while members run different builds
//! during a rolling update, and when a newer build replays an old log. Every new command, and every change of what a
//! command does, therefore needs a new machine version.
//!
//! The version is part of each group's state. The group's leader raises it with a command, once every member of the
//! cluster supports the new version. Until then, no member writes anything to a log or a snapshot that the previous
//! release cannot read.

use crate::codec::{Codec, DecodeError, Reader, Writer};
use std::fmt;

/// The version of a group's state machine. Decoding fails for a version that this build does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MachineVersion(pub u32);

impl MachineVersion {
    /// The version of the first release. Versions 1 to 6 were never released, and no build reads them.
    pub const OLDEST: MachineVersion = MachineVersion(7);
    /// Declarations are compared and refused as in RabbitMQ. Two declarations of a queue are equal even if only one of
    /// them names the queue's type. The `durable` flag of an exclusive queue is ignored. The default exchange cannot be
    /// declared. An unknown exchange type closes only the channel, not the connection.
    pub const COMPARED_AS_IN_RABBITMQ: MachineVersion = MachineVersion(8);
    /// Adds [`crate::meta::MetaCommand::DropTransientExchanges`].
    pub const TRANSIENT_EXCHANGES: MachineVersion = MachineVersion(8);
    /// Queues have limits ([`crate::queue::QueueLimits`]): messages and unused queues expire, full queues drop or
    /// refuse messages, some messages have priority, and one consumer may be the only active one.
    pub const QUEUE_LIMITS: MachineVersion = MachineVersion(8);
    /// Before a queue answers `basic.get`, `queue.purge` or a question for its length, it delivers what its consumers can
    /// take. Earlier versions deliver only at the end of a log entry, so that these requests could find messages that a
    /// consumer should have had.
    pub const CONSUMERS_BEFORE_REQUESTS: MachineVersion = MachineVersion(8);
    /// Members forward direct replies (`amq.rabbitmq.reply-to`) to each other.
    pub const DIRECT_REPLIES: MachineVersion = MachineVersion(8);
    /// The address of a direct reply is valid only in its client's virtual host.
    pub const REPLIES_WITHIN_VHOST: MachineVersion = MachineVersion(11);
    /// Exchanges that send each message to one of their queues: `x-consistent-hash`, `x-modulus-hash`, `x-random`.
    pub const HASH_EXCHANGES: MachineVersion = MachineVersion(8);
    /// Members ask each other for the stats of the management API, and users may have password hashes of RabbitMQ.
    /// Adds topic permissions, limits, global parameters and message tracing.
    pub const MANAGEMENT: MachineVersion = MachineVersion(8);
    /// Limits may have [`crate::meta::Quotas`], and members tell each other what is used of them.
    pub const QUOTAS: MachineVersion = MachineVersion(11);
    /// The metadata tell a user or virtual host from a deleted one of the same name ([`crate::meta::AccessEra`]).
    pub const CREATION_ERAS: MachineVersion = MachineVersion(11);
    /// Adds [`crate::meta::MetaCommand::SetDeletionProtection`].
    pub const PROTECTED_VHOSTS: MachineVersion = MachineVersion(13);
    /// Users may have SCRAM verifiers ([`crate::meta::StoredPassword`]).
    pub const SCRAM: MachineVersion = MachineVersion(11);
    /// Users may have password hashes of Mosquitto, and the tag that limits them to MQTT.
    pub const MOSQUITTO_USERS: MachineVersion = MachineVersion(11);
    /// A pattern with look-around may repeat `\w`, `\d` and `\s` as often as other classes, as in `(?!amq)\w{1,255}`.
    pub const COUNTED_CLASSES: MachineVersion = MachineVersion(9);
    /// Policies take `target-group-size`, a negative `delivery-limit`, and the keys that only tune RabbitMQ's internals.
    pub const MORE_POLICY_KEYS: MachineVersion = MachineVersion(9);
    /// Members ask each other for their clocks, and an entry may have a [`crate::time::Stamp::NoClusterTime`].
    pub const AGREED_TIME: MachineVersion = MachineVersion(9);
    /// Queues record how large the properties of each message are, so that they can report the size of the bodies.
    /// Members report details of queues, connections and consumers, and their own counters.
    pub const DETAILED_REPORTS: MachineVersion = MachineVersion(9);
    /// Members report how many logins they have accepted and refused.
    pub const LOGIN_REPORTS: MachineVersion = MachineVersion(13);
    /// Dead letters and delayed messages wait while their target queue refuses messages
    /// ([`crate::queue::QueueCommand::OfferDeadLetter`]). Dead letters that wait make their queue not empty, and count
    /// when it decides whether to refuse a client's message. Members ask each other for capacity, and report these
    /// letters.
    pub const WAITING_DEAD_LETTERS: MachineVersion = MachineVersion(9);
    /// The reply to a queue's deletion counts the dead letters that still waited in it.
    pub const DELETED_DEAD_LETTERS: MachineVersion = MachineVersion(13);
    /// A member tells the sender of a direct reply whether it has kept the reply.
    pub const CONFIRMED_REPLIES: MachineVersion = MachineVersion(9);
    /// The client ids, wills, retained messages and packet ids of MQTT.
    pub const MQTT: MachineVersion = MachineVersion(10);
    /// A topic permission is accepted if it is a regular expression with its names as literal text.
    pub const LITERAL_NAMES: MachineVersion = MachineVersion(11);
    /// Adds [`crate::queue::QueueCommand::PublishOnce`] and [`crate::queue::mqtt_state::PacketId::Opened`].
    pub const MQTT_EXACTLY_ONCE: MachineVersion = MachineVersion(11);
    /// Adds [`crate::meta::mqtt_sessions::SessionCommand::Supersede`].
    pub const SUPERSEDED_WILLS: MachineVersion = MachineVersion(14);
    /// A will names its user, and is deleted with that user.
    pub const WILL_USERS: MachineVersion = MachineVersion(11);
    /// Queues, exchanges and MQTT sessions have owners ([`crate::meta::ChargedCommand`]), and shared subscriptions know
    /// their subscribers. An MQTT session may limit what it collects without its client.
    pub const OWNED_TOPOLOGY: MachineVersion = MachineVersion(11);
    /// Adds [`crate::meta::MetaCommand::CloseQueues`].
    pub const CLOSED_QUEUES: MachineVersion = MachineVersion(10);
    /// Members make points and ship their logs to an archive.
    pub const ARCHIVE: MachineVersion = MachineVersion(9);
    /// A backup's barrier wakes no idle group: members report the terms of their replicas instead.
    pub const IDLE_BARRIERS: MachineVersion = MachineVersion(13);
    /// Archive format 2: the bases of a stream share its unchanged parts.
    pub const SHARED_PARTS: MachineVersion = MachineVersion(10);
    /// Half of a shared part's fingerprint is a hash of its stream's index. An older member would upload it again.
    pub const INDEX_HASHES: MachineVersion = MachineVersion(12);
    /// Shovels and federation: their parameters, policy keys and exchange type, and what members and queues do for them.
    pub const LINKS: MachineVersion = MachineVersion(9);
    /// An exchange that picks one target gives federation links a copy, in addition to its choice.
    pub const FEDERATED_HASHES: MachineVersion = MachineVersion(10);
    /// Shovels have a [`crate::meta::Creation`], and the parameters of links accept more keys, values and URI options.
    pub const SHOVEL_IDS: MachineVersion = MachineVersion(10);
    /// A shovel from an exchange of its own cluster keeps its backlog in a replicated queue.
    pub const SHOVEL_BACKLOGS: MachineVersion = MachineVersion(11);
    /// Streams and super streams: the queue type, `apply-to: streams`, and what members and queues do for them.
    pub const STREAMS: MachineVersion = MachineVersion(9);
    /// Adds [`crate::queue::QueueCommand::ResumeName`].
    pub const RESUMED_NAMES: MachineVersion = MachineVersion(10);
    /// Kafka's batches, topics, consumer groups and compaction. Retention raises the floor of a stream.
    pub const KAFKA: MachineVersion = MachineVersion(10);
    /// Gateways tell the coordinator of Kafka's groups when a request arrived, and which groups its client may delete.
    pub const GUARDED_GROUPS: MachineVersion = MachineVersion(11);
    /// Idempotent producers have users, and only [`crate::queue::QueueCommand::ForgetProducers`] forgets them.
    pub const OWNED_PRODUCERS: MachineVersion = MachineVersion(11);
    /// Kafka's groups have users, and snapshots pack their records. Members tell each other what Kafka's users hold.
    pub const OWNED_GROUPS: MachineVersion = MachineVersion(11);
    /// Kafka's transactions: their commands and records, and what gateways ask coordinators and replicas for them.
    pub const TRANSACTIONS: MachineVersion = MachineVersion(11);
    /// Streams know their last committed records, and merge the runs of aborted ones. Retention waits for transactions.
    pub const COMMITTED_TAILS: MachineVersion = MachineVersion(12);
    /// A gateway may repeat EndTxn at the next coordinator, which does not take that for the client's second attempt.
    pub const REPEATED_END_TXN: MachineVersion = MachineVersion(12);
    /// Streams are restored in place: [`crate::meta::StreamRestoreCommand`], and the commands that fill them.
    pub const RESTORED_STREAMS: MachineVersion = MachineVersion(11);
    /// Kafka's `LogAppendTime`, reassignments, and the sizes of partitions.
    pub const KAFKA_TOOLS: MachineVersion = MachineVersion(11);
    /// Adds [`crate::meta::TopicCommand::Repair`]. Freeing a user's queues spares the partitions of others' topics.
    pub const WHOLE_TOPICS: MachineVersion = MachineVersion(13);
    /// Adds [`crate::meta::KafkaAccessCommand`], and passwords whose hash is a SCRAM verifier.
    pub const KAFKA_ACLS: MachineVersion = MachineVersion(13);
    /// Members can unpack and compact Kafka batches of up to 64 MiB.
    pub const LARGE_BATCHES: MachineVersion = MachineVersion(13);
    /// Members accept the version of Kafka's Fetch that names topics by their ids.
    pub const FETCH_BY_ID: MachineVersion = MachineVersion(13);
    /// The queue of Kafka's groups does not count towards `max-queues`.
    pub const UNCOUNTED_GROUPS_QUEUE: MachineVersion = MachineVersion(11);
    /// A canary also has a stream and an MQTT session's queue, which the canaries of earlier members would delete.
    pub const CANARY_TOPICS: MachineVersion = MachineVersion(11);
    /// Members report who holds what, and tell each other which virtual hosts have caused their alarms.
    pub const MEMORY_USAGE: MachineVersion = MachineVersion(11);
    /// Gateways learn what trims, retention and compaction have removed from a stream.
    pub const TOLD_REMOVALS: MachineVersion = MachineVersion(11);
    /// A stream finds AMQP messages by their [`crate::queue::RECORD_TIMESTAMP`].
    pub const RECORD_TIMESTAMPS: MachineVersion = MachineVersion(11);
    /// The pause before a retry may grow exponentially: `x-delayed-retry-multiplier`, and its policy key.
    pub const RETRY_MULTIPLIER: MachineVersion = MachineVersion(9);
    /// The timers of a queue that is restored in place start when clients can use it
    /// ([`crate::queue::QueueCommand::PauseTimers`]).
    pub const PAUSED_TIMERS: MachineVersion = MachineVersion(10);
    /// Adds [`crate::queue::QueueCommand::AppendLost`], whose progress is in the snapshots of queues.
    pub const LOST_MESSAGES: MachineVersion = MachineVersion(10);
    /// Clients may speak AMQP 1.0. Adds [`crate::queue::QueueCommand::Drain`].
    pub const AMQP_1: MachineVersion = MachineVersion(10);
    /// Queues may have message groups ([`crate::queue::Grouping`]).
    pub const MESSAGE_GROUPS: MachineVersion = MachineVersion(11);
    /// Consumers may have [`crate::queue::ConsumerRules`], and bindings a selector or `noLocal`. Adds `x-jms-topic`.
    pub const SELECTORS: MachineVersion = MachineVersion(13);
    /// Queues can be paused, and browsed by clients. They record the time of each delivery, and leaders list these.
    pub const MESSAGE_OPERATIONS: MachineVersion = MachineVersion(11);
    /// Adds [`crate::queue::QueueCommand::OfferMoved`].
    pub const MOVES_WITHIN_LIMITS: MachineVersion = MachineVersion(14);
    /// Members accept [`crate::in_place_restore_types::RestoreStep::Pause`].
    pub const RESTORED_PAUSES: MachineVersion = MachineVersion(12);
    /// A virtual host that is restored in place keeps its dead letters in transit
    /// ([`crate::queue::QueueCommand::RestoreDeadLetter`]). The manifests of backups have their numbering.
    pub const RESTORED_DEAD_LETTERS: MachineVersion = MachineVersion(13);
    /// Adds [`crate::queue::QueueCommand::Repack`], and the places of repacked messages in snapshots.
    pub const REPACKING: MachineVersion = MachineVersion(12);
    /// Leaders send [`crate::queue::Delivery::was_only_released`].
    pub const RELEASED_DELIVERIES: MachineVersion = MachineVersion(11);
    /// Gateways take the messages of deliveries from their own replicas.
    pub const LOCAL_DELIVERIES: MachineVersion = MachineVersion(11);
    /// Frames between members may be compressed, or lack a pack that their receiver has built itself.
    pub const SHORT_FRAMES: MachineVersion = MachineVersion(11);
    /// Leaders send samples of their logs, and a member's identity lists its diverged replicas.
    pub const DIVERGED_REPLICAS: MachineVersion = MachineVersion(10);
    /// A member's identity has its last boot, and members tell each other how far their disks are.
    pub const SECOND_PROCESSES: MachineVersion = MachineVersion(11);
    /// Members tell each other how fast they are, and a slow one gives up its leaderships.
    pub const SLOW_MEMBERS: MachineVersion = MachineVersion(11);
    /// Members report their volumes and the sizes of their replicas, and a new topic's partitions avoid each other. Adds
    /// [`crate::meta::MetaCommand::SetFullMembers`] and [`crate::meta::MetaCommand::Redirect`].
    pub const PLACEMENT_BY_BYTES: MachineVersion = MachineVersion(12);
    /// Checkpoints and Raft messages describe how the last terms of a log began.
    pub const TERM_HISTORIES: MachineVersion = MachineVersion(11);
    /// Gateways read a queue's counts from its leader, and tell each other whose acknowledgements wait behind a flood.
    pub const COUNT_READS: MachineVersion = MachineVersion(13);
    /// A checkpoint may record that its replica has freed bodies for an incoming Raft snapshot.
    pub const FREED_BODIES: MachineVersion = MachineVersion(13);
    /// Queues keep the marks of JMS producers through a recovery.
    pub const OPENWIRE: MachineVersion = MachineVersion(13);
    /// Members report their files and threads, the memory of queues, and what transactions hold.
    pub const RESOURCE_REPORTS: MachineVersion = MachineVersion(13);
    /// Adds the queues for JMS client ids and delivery delays, the argument `x-activemq-dlq`, and
    /// [`crate::meta::MetaCommand::UseDefaultDlq`].
    pub const JMS_CONVENTIONS: MachineVersion = MachineVersion(13);
    /// A restored or promoted cluster remembers the clusters that it continues.
    pub const ANCESTORS: MachineVersion = MachineVersion(11);
    /// A lost retained message that is appended replaces its topic's present one.
    pub const LOST_RETAINED: MachineVersion = MachineVersion(11);
    /// A stream's offsets jump only with its next record. The metadata remember where deleted streams ended, and the gap
    /// that a user has chosen for a recovery ([`crate::meta::OffsetsCommand`]).
    pub const OFFSET_GAPS: MachineVersion = MachineVersion(13);
    /// Adds [`crate::meta::MetaCommand::RecordCompatibility`], and what its values need: released and delayed returns
    /// ([`crate::queue::Outcome`]), their count in messages and deliveries, and retry types. Policies take
    /// RabbitMQ 4.3's `consumer-disconnected-timeout`.
    pub const RABBITMQ_COMPATIBILITY: MachineVersion = MachineVersion(13);
    /// The voters of the metadata are spread over zones again when a member starts or its zone changes.
    pub const METADATA_OVER_ZONES: MachineVersion = MachineVersion(13);
    /// The names of OpenWire's temporary destinations are reserved, the metadata remember whose they were, and only its
    /// owner gets a temporary topic's messages ([`crate::meta::temporary_destinations`]).
    pub const TEMPORARY_OWNERS: MachineVersion = MachineVersion(14);
    /// Four members have three voters of the metadata, and a member that runs gets a vote before one that is down.
    pub const ODD_METADATA_VOTERS: MachineVersion = MachineVersion(14);
    /// A member without a lease of the metadata asks which others have one, to hand its leaderships over to them.
    pub const LEASE_HANDOVERS: MachineVersion = MachineVersion(14);
    /// Members report each change of their free space, and what their journals can still write.
    pub const SPACE_REPORTS: MachineVersion = MachineVersion(14);
    /// Adds [`crate::queue::QueueCommand::PurgeWithDeadLetters`].
    pub const PURGED_DEAD_LETTERS: MachineVersion = MachineVersion(14);
    /// Members report their findings, and coordinators tell all replicas of a partition when its groups committed.
    /// Adds [`crate::queue::Outcome::Decline`].
    pub const FINDINGS: MachineVersion = MachineVersion(14);
    /// Adds jobs, searches for messages, parked queues and delivery rates.
    pub const JOBS: MachineVersion = MachineVersion(14);
    /// Adds the queues and streams of replays, which no policy empties.
    pub const REPLAYS: MachineVersion = MachineVersion(14);
    /// Limits may have a rate of bytes read and one of new producers, and Kafka's requests may set quotas.
    pub const CLIENT_QUOTAS: MachineVersion = MachineVersion(14);
    /// Adds [`crate::meta::MetaCommand::PutUserAndDisconnect`].
    pub const DISCONNECTED_USERS: MachineVersion = MachineVersion(14);
    /// The newest version that this build supports.
    pub const NEWEST: MachineVersion = MachineVersion(14);
}

/// The version of a new group, unless the cluster has an older one.
impl Default for MachineVersion {
    fn default() -> MachineVersion {
        MachineVersion::NEWEST
    }
}

impl fmt::Display for MachineVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Codec for MachineVersion {
    fn encode(&self, out: &mut Writer) {
        self.0.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let version = MachineVersion(Codec::decode(input)?);
        if version > MachineVersion::NEWEST {
            return Err(DecodeError::NewerMachine { version });
        }
        if version < MachineVersion::OLDEST {
            return Err(DecodeError::Invalid("the machine version is older than the first release"));
        }
        Ok(version)
    }
}
