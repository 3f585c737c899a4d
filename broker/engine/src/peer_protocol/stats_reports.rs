//! The requests and responses with which members fetch statistics from each other for the management API, and their
//! encoding.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{ConsumerId, MessageRef, QueueId, SessionId};

use crate::stats::{
    CertificateDetails, ChannelDeliveries, ChannelPlace, ChannelPublishes, ChannelReport, ClientDetails,
    ClientProtocol, ClientReport, ConnectionCounts, ConsumerActivity, ConsumerDetails, ConsumerReport, ExchangeStats,
    Finding, Growth, Inspection, InspectionResult, LeaderQueueStats, LoginCounts, LoginReport, MemberCounters,
    MemberResources, MemberStats, MessagePaths, OwnLink, OwnerMemoryUsage, PathDeliveries, PathEnd, PerProtocol,
    ProcessStats, QueueUsage, Rate, ReaderCounts, ReaderPosition, RepairReport, Sample, SessionReport, SocketDetails,
    StreamDiskUsage, ThreadStats, TlsDetails, Uncommitted, WaitingMessage, ZoneRisk,
};
use crate::stats::{FindRequest, FoundMessage, FoundPage, JobReport, RateLimitedDelivery, UnfinishedJob};

/// A question to a member, which it answers with a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReportQuery {
    /// The stats of all queues that the member leads.
    Queues,
    /// The stats of one queue.
    Queue(QueueId),
    Clients,
    /// The stats of the last hour: those of a queue, or the sums of all queues that the member has led.
    History(Option<QueueId>),
    /// How many messages the member's clients have published to each exchange.
    Exchanges,
    /// How many connections and channels the member's clients have.
    Uses,
    /// The member's own stats, its zone risks and repairs.
    Member,
    /// The messages that the member's clients have sent through an exchange, a queue or a connection.
    Paths(PathEnd),
    /// Messages that wait in a queue, without the first `skip` ones.
    Messages {
        queue: QueueId,
        skip: u64,
        count: u64,
    },
    /// How many messages a consumer must take from a queue to get all of `messages` that are still ready.
    Reach {
        queue: QueueId,
        messages: Vec<MessageRef>,
    },
    /// The stats of these queues. This question and the next two need
    /// [`holdfast_machines::MachineVersion::DETAILED_REPORTS`].
    SomeQueues(Vec<QueueId>),
    /// The consumers of a queue, with their channels and clients.
    Consumers(QueueId),
    Counters,
    /// Needs [`holdfast_machines::MachineVersion::LOGIN_REPORTS`].
    Logins,
    /// The shovels and federation links that the member has to run. Needs [`holdfast_machines::MachineVersion::LINKS`].
    Links,
    /// Who holds what. Needs [`holdfast_machines::MachineVersion::MEMORY_USAGE`].
    MemoryUsage,
    /// This question and the next need [`holdfast_machines::MachineVersion::MESSAGE_OPERATIONS`].
    Inspect {
        queue: QueueId,
        what: Inspection,
    },
    /// Those of these connections that the member serves.
    Sessions(BTreeSet<SessionId>),
    /// Only for a member whose build supports [`holdfast_machines::MachineVersion::FINDINGS`].
    Findings,
    /// Needs [`holdfast_machines::MachineVersion::JOBS`].
    Find {
        queue: QueueId,
        request: Box<FindRequest>,
    },
}

impl ReportQuery {
    /// The queues whose stats are asked for, unless that is all or none.
    pub(crate) fn queues(&self) -> Option<&[QueueId]> {
        match self {
            Self::Queue(queue) => Some(std::slice::from_ref(queue)),
            Self::SomeQueues(queues) => Some(queues),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReportPart {
    pub(crate) queues: Vec<(QueueId, LeaderQueueStats)>,
    pub(crate) clients: Vec<ClientReport>,
    /// Virtual host, name and messages.
    pub(crate) exchanges: Vec<((String, String), ExchangeStats)>,
    /// Times in milliseconds since 1970, and the stats then.
    pub(crate) history: Vec<(u64, Sample)>,
    pub(crate) uses: Vec<ConnectionCounts>,
    pub(crate) members: Vec<MemberStats>,
    pub(crate) risks: Vec<ZoneRisk>,
    pub(crate) repairs: Vec<RepairReport>,
    pub(crate) messages: Vec<WaitingMessage>,
    pub(crate) paths: Vec<MessagePaths>,
    pub(crate) reach: u64,
    pub(crate) details: PartDetails,
    /// A part with these has nothing else, and an encoding of its own.
    pub(crate) memory_usage: Vec<OwnerMemoryUsage>,
    /// So has a part with this.
    pub(crate) logins: Option<LoginReport>,
    /// And one with these.
    pub(crate) findings: Vec<Finding>,
    pub(crate) inspection: Option<InspectionResult>,
    pub(crate) sessions: BTreeMap<SessionId, SessionReport>,
}

impl Codec for ReportQuery {
    fn encode(&self, out: &mut Writer) {
        match self {
            Self::Queues => out.u8(1),
            Self::Queue(queue) => {
                out.u8(2);
                queue.encode(out);
            }
            Self::SomeQueues(queues) => {
                out.u8(20);
                queues.encode(out);
            }
            Self::Consumers(queue) => {
                out.u8(21);
                queue.encode(out);
            }
            Self::Counters => out.u8(22),
            Self::Logins => out.u8(23),
            Self::Links => out.u8(120),
            Self::MemoryUsage => out.u8(130),
            Self::Inspect { queue, what } => {
                out.u8(140);
                (*queue, *what).encode(out);
            }
            Self::Sessions(sessions) => {
                out.u8(141);
                sessions.encode(out);
            }
            Self::Findings => out.u8(150),
            Self::Find { queue, request } => {
                out.u8(151);
                queue.encode(out);
                request.encode(out);
            }
            Self::Clients => out.u8(3),
            Self::Uses => out.u8(4),
            Self::Member => out.u8(5),
            Self::Exchanges => out.u8(7),
            Self::History(queue) => {
                out.u8(8);
                queue.encode(out);
            }
            Self::Paths(end) => {
                out.u8(9);
                end.encode(out);
            }
            Self::Reach { queue, messages } => {
                out.u8(10);
                queue.encode(out);
                messages.encode(out);
            }
            Self::Messages { queue, skip, count } => {
                out.u8(6);
                queue.encode(out);
                skip.encode(out);
                count.encode(out);
            }
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        match input.u8()? {
            1 => Ok(Self::Queues),
            2 => Ok(Self::Queue(Codec::decode(input)?)),
            20 => Ok(Self::SomeQueues(Codec::decode(input)?)),
            21 => Ok(Self::Consumers(Codec::decode(input)?)),
            22 => Ok(Self::Counters),
            23 => Ok(Self::Logins),
            120 => Ok(Self::Links),
            130 => Ok(Self::MemoryUsage),
            140 => Ok(Self::Inspect { queue: Codec::decode(input)?, what: Codec::decode(input)? }),
            141 => Ok(Self::Sessions(Codec::decode(input)?)),
            150 => Ok(Self::Findings),
            151 => Ok(Self::Find { queue: Codec::decode(input)?, request: Codec::decode(input)? }),
            3 => Ok(Self::Clients),
            4 => Ok(Self::Uses),
            5 => Ok(Self::Member),
            7 => Ok(Self::Exchanges),
            8 => Ok(Self::History(Codec::decode(input)?)),
            9 => Ok(Self::Paths(Codec::decode(input)?)),
            10 => Ok(Self::Reach { queue: Codec::decode(input)?, messages: Codec::decode(input)? }),
            6 => {
                let (queue, skip, count) = (Codec::decode(input)?, Codec::decode(input)?, Codec::decode(input)?);
                Ok(Self::Messages { queue, skip, count })
            }
            tag => Err(DecodeError::UnknownTag { what: "question for a report", tag }),
        }
    }
}

impl Codec for PathEnd {
    fn encode(&self, out: &mut Writer) {
        match self {
            Self::Queue { vhost, name } => {
                out.u8(1);
                vhost.encode(out);
                name.encode(out);
            }
            Self::Exchange { vhost, name } => {
                out.u8(2);
                vhost.encode(out);
                name.encode(out);
            }
            Self::Connection { conn } => {
                out.u8(3);
                conn.encode(out);
            }
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        match input.u8()? {
            1 => Ok(Self::Queue { vhost: Codec::decode(input)?, name: Codec::decode(input)? }),
            2 => Ok(Self::Exchange { vhost: Codec::decode(input)?, name: Codec::decode(input)? }),
            3 => Ok(Self::Connection { conn: Codec::decode(input)? }),
            tag => Err(DecodeError::UnknownTag { what: "end of the paths of messages", tag }),
        }
    }
}

/// By label, so that a later release can add a protocol.
impl Codec for PerProtocol<LoginCounts> {
    fn encode(&self, out: &mut Writer) {
        self.labelled().map(|(label, counts)| (label.to_owned(), *counts)).collect::<Vec<_>>().encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut all = Self::default();
        for (label, counts) in Vec::<(String, LoginCounts)>::decode(input)? {
            if let Some(protocol) = ClientProtocol::ALL.into_iter().find(|it| it.label() == label) {
                all[protocol] = counts;
            }
        }
        Ok(all)
    }
}

/// Implements `Codec` for structs: their fields are encoded in the given order. Those after a semicolon are not
/// encoded, and are decoded as their defaults.
macro_rules! fields {
    ($($ty:ident { $($field:ident),* $(; $($other:ident),*)? })*) => {
        $(impl Codec for $ty {
            fn encode(&self, out: &mut Writer) {
                $(self.$field.encode(out);)*
            }

            fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
                $(let $field = Codec::decode(input)?;)*
                Ok(Self { $($field,)* $($($other: Default::default(),)*)? })
            }
        })*
    };
}

fields! {
    ReportPart {
        queues, clients, exchanges, history, uses, members, risks, repairs, messages, paths, reach;
        details, memory_usage, logins, findings, inspection, sessions
    }
    FindRequest { selection, from, shown, counts_all }
    FoundMessage { message, is_unacked, age_ms }
    FoundPage { examined, matched, unacked, body_bytes, messages, next }
    JobReport { summary, marked, taken, wait }
    UnfinishedJob { id, state }
    RateLimitedDelivery { per_second, first_expiry_ms }
    LoginReport { clients, http }
    LoginCounts { accepted, refused }
    SessionReport { member, peer, user, own_name }
    OwnerMemoryUsage { kind, vhost, user, bytes }
    MessagePaths { published, filled, routed, delivered }
    ChannelPlace { conn, channel, peer, user, own_name }
    PathDeliveries { delivered, redelivered, acknowledged }
    RepairReport { queues, from, to, state, why, since_ms }
    WaitingMessage { at, message, body_bytes, delivery_count, expires_in_ms, rests_for_ms }
    MemberStats {
        leading, replicas, behind, memory_bytes, memory_limit_bytes, disk_free_bytes, disk_total_bytes, disk_limit_bytes,
        write_us, slowest_write_us, still_ms, connections, dead_letters; streams
    }
    ZoneRisk { zone, queue, left, needed }
    Rate { total, per_1000_s }
    ExchangeStats { published, routed }
    Sample { ready, unacked, published, delivered, redelivered, acknowledged }
    ConnectionCounts { vhost, user, connections, channels }
    LeaderQueueStats {
        ready, ready_bytes, unacked, unacked_bytes, consumers, oldest_age_ms, published, delivered, redelivered, acknowledged;
        growth, dead_letters
    }
    ClientReport {
        conn, peer, user, vhost, tls, blocked, connected_ms, received_bytes, sent_bytes, published, delivered,
        acknowledged, properties, channels; details
    }
    ChannelReport {
        number, confirms, transactional, prefetch, unacked, unconfirmed, consumers, publishes, deliveries; uncommitted
    }
    ChannelPublishes { published, confirmed, returned, dropped }
    ChannelDeliveries { consumed_acked, consumed_unacked, got_acked, got_unacked, got_empty, redelivered, acknowledged }
    ConsumerReport { tag, queue, no_ack, exclusive, prefetch, unacked, timeout_ms; details, activity }
}

/// The details in a part of a report, besides those in the stats of its queues, clients and consumers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartDetails {
    pub(crate) usages: Vec<(QueueId, QueueUsage)>,
    /// The active consumers of queues that have only one.
    pub(crate) single_active: Vec<(QueueId, ConsumerId)>,
    pub(crate) counters: Option<MemberCounters>,
    pub(crate) links: Vec<OwnLink>,
    /// The readers of streams that are clients of the member.
    pub(crate) readers: Vec<(QueueId, ReaderCounts)>,
}

fields! {
    PartDetails { usages, single_active, counters, links, readers }
    QueueUsage {
        capacity_millionths, head_timestamp, single_active_tag, exclusive_tag, stream, lags_ms;
        paused_for_ms, memory_bytes, delivery_rate, job
    }
    ReaderCounts { consumers, delivered, redelivered, acknowledged }
    ReaderPosition { activity, offset, lag }
    StreamDiskUsage { streams, without_limit, bytes, unbounded_bytes, claimed_bytes, volume_bytes }
    Growth { ready, unacked }
    SocketDetails { local, tls }
    TlsDetails { protocol, cipher, certificate }
    CertificateDetails { subject, issuer, validity }
    ClientDetails { mechanism, heartbeat_s, frame_max, channel_max, socket }
    ConsumerDetails { id, arguments, place }
    MemberCounters {
        uptime_ms, connections_opened, connections_closed, channels_opened, channels_closed, queues_declared,
        queues_created, queues_deleted, confirmed, returned, dropped, got_empty; resources
    }
    MemberResources { max_connections, process }
    ProcessStats { pid, open_files, max_files, processors, threads }
    ThreadStats { count, runnable, max }
    Uncommitted { messages, acks }
}

impl Codec for ConsumerActivity {
    fn encode(&self, out: &mut Writer) {
        let tag: u8 = match self {
            Self::Up => 1,
            Self::SingleActive => 2,
            Self::Waiting => 3,
        };
        tag.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        match u8::decode(input)? {
            1 => Ok(Self::Up),
            2 => Ok(Self::SingleActive),
            3 => Ok(Self::Waiting),
            _ => Err(DecodeError::Invalid("unknown activity of a consumer")),
        }
    }
}

impl ReportPart {
    /// Whether it has a queue with something that exists only from [`holdfast_machines::MachineVersion::JOBS`] on.
    pub(crate) fn has_jobs_or_rates(&self) -> bool {
        self.details.usages.iter().any(|(_, usage)| usage.delivery_rate.is_some() || usage.job.is_some())
    }

    pub(crate) fn encode_with_jobs(&self, out: &mut Writer) {
        self.encode_with_resources(out);
        self.details.usages.iter().for_each(|(_, usage)| (usage.delivery_rate, usage.job).encode(out));
    }

    pub(crate) fn decode_with_jobs(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut part = Self::decode_with_resources(input)?;
        for (_, usage) in &mut part.details.usages {
            (usage.delivery_rate, usage.job) = Codec::decode(input)?;
        }
        Ok(part)
    }

    /// Whether it has something that exists only from [`holdfast_machines::MachineVersion::RESOURCE_REPORTS`] on.
    pub(crate) fn has_resources(&self) -> bool {
        self.details.counters.is_some_and(|counters| counters.resources.is_some())
            || self.details.usages.iter().any(|(_, usage)| usage.memory_bytes.is_some())
            || self.clients.iter().flat_map(|client| &client.channels).any(|channel| channel.uncommitted.is_some())
    }

    pub(crate) fn remove_resources(&mut self) {
        self.details.counters.iter_mut().for_each(|counters| counters.resources = None);
        self.details.usages.iter_mut().for_each(|(_, usage)| usage.memory_bytes = None);
        self.clients.iter_mut().flat_map(|client| &mut client.channels).for_each(|channel| channel.uncommitted = None);
    }

    pub(crate) fn encode_with_resources(&self, out: &mut Writer) {
        self.encode_with_message_operations(out);
        self.details.counters.iter().for_each(|counters| counters.resources.encode(out));
        self.details.usages.iter().for_each(|(_, usage)| usage.memory_bytes.encode(out));
        self.clients.iter().flat_map(|client| &client.channels).for_each(|channel| channel.uncommitted.encode(out));
    }

    pub(crate) fn decode_with_resources(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut part = Self::decode_with_message_operations(input)?;
        if let Some(counters) = &mut part.details.counters {
            counters.resources = Codec::decode(input)?;
        }
        for (_, usage) in &mut part.details.usages {
            usage.memory_bytes = Codec::decode(input)?;
        }
        for channel in part.clients.iter_mut().flat_map(|client| &mut client.channels) {
            channel.uncommitted = Codec::decode(input)?;
        }
        Ok(part)
    }

    /// Whether it has something that exists only from [`holdfast_machines::MachineVersion::MESSAGE_OPERATIONS`] on.
    pub(crate) fn has_message_operations(&self) -> bool {
        self.inspection.is_some()
            || !self.sessions.is_empty()
            || self.details.usages.iter().any(|(_, usage)| usage.paused_for_ms.is_some())
    }

    pub(crate) fn encode_with_message_operations(&self, out: &mut Writer) {
        self.encode_with_details(out);
        self.inspection.encode(out);
        self.sessions.encode(out);
        self.details.usages.iter().for_each(|(_, usage)| usage.paused_for_ms.encode(out));
    }

    pub(crate) fn decode_with_message_operations(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut part = Self::decode_with_details(input)?;
        (part.inspection, part.sessions) = Codec::decode(input)?;
        for (_, usage) in &mut part.details.usages {
            usage.paused_for_ms = Codec::decode(input)?;
        }
        Ok(part)
    }

    /// Encodes the part, and then the details that its plain encoding leaves out.
    pub(crate) fn encode_with_details(&self, out: &mut Writer) {
        self.encode(out);
        self.details.encode(out);
        for (_, stats) in &self.queues {
            stats.growth.encode(out);
            stats.dead_letters.encode(out);
        }
        self.members.iter().for_each(|member| member.streams.encode(out));
        for client in &self.clients {
            client.details.encode(out);
            let consumers = client.channels.iter().flat_map(|channel| &channel.consumers);
            consumers.for_each(|consumer| consumer.details.encode(out));
        }
    }

    pub(crate) fn decode_with_details(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut part = Self::decode(input)?;
        part.details = Codec::decode(input)?;
        for (_, stats) in &mut part.queues {
            stats.growth = Codec::decode(input)?;
            stats.dead_letters = Codec::decode(input)?;
        }
        for member in &mut part.members {
            member.streams = Codec::decode(input)?;
        }
        for client in &mut part.clients {
            client.details = Codec::decode(input)?;
            for consumer in client.channels.iter_mut().flat_map(|channel| &mut channel.consumers) {
                consumer.details = Codec::decode(input)?;
            }
        }
        Ok(part)
    }
}
