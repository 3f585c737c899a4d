//! The types for stats that members exchange only when all of them run a recent enough version, such as consumer
//! capacity and TLS details.
//!
//! They extend the stats of queues, connections and members. They are sent only once the cluster has
//! [`holdfast_machines::MachineVersion::DETAILED_REPORTS`]; machine version 8 does not have them. Until then, they are
//! known only of the member that is asked.

use holdfast_machines::field_table::Arguments;
use holdfast_machines::ids::ConsumerId;
use holdfast_machines::queue::{NamedConsumer, StreamSummary};

use crate::stats::rate::Rate;
use crate::stats::streams::ReaderPosition;

/// How a queue is used, by its leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueUsage {
    /// The share of the recent time in which a consumer had capacity for a message, in millionths.
    pub capacity_millionths: u32,
    /// The property `timestamp` of the first message, if there is a message that has one. The outer value is `None`
    /// while that message must be read from the disk.
    pub head_timestamp: Option<Option<u64>>,
    pub single_active_tag: Option<String>,
    pub exclusive_tag: Option<String>,
    /// `None` if the queue is no stream.
    pub stream: Option<StreamSummary>,
    /// For each named consumer in `stream`, how long the message at its stored offset has been there; 0 if there is none.
    pub lags_ms: Vec<u64>,
    /// For how long the queue's deliveries have been paused.
    pub paused_for_ms: Option<u64>,
    pub delivery_rate: Option<super::RateLimitedDelivery>,
    pub job: Option<super::UnfinishedJob>,
    /// See [`holdfast_machines::queue::QueueMachine::memory_bytes`].
    pub memory_bytes: Option<u64>,
}

impl QueueUsage {
    /// The named consumers of a stream, each with its lag in milliseconds.
    pub fn named_consumers(&self) -> impl Iterator<Item = (&NamedConsumer, u64)> {
        self.stream.iter().flat_map(|stream| &stream.consumers).zip(self.lags_ms.iter().copied())
    }

    /// [`Self::capacity_millionths`] from 0 to 1.
    pub fn capacity(&self) -> f64 {
        f64::from(self.capacity_millionths) / 1e6
    }
}

/// How fast the numbers of ready and of unsettled messages grow, in messages per 1,000 seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Growth {
    pub ready: i64,
    pub unacked: i64,
}

/// What only the driver knows of a client's connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SocketDetails {
    /// The address and port to which the client has connected.
    pub local: String,
    pub tls: Option<TlsDetails>,
}

/// Protocol and cipher have RabbitMQ's names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsDetails {
    pub protocol: String,
    pub cipher: String,
    /// The certificate that the client has presented.
    pub certificate: Option<CertificateDetails>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateDetails {
    pub subject: String,
    pub issuer: String,
    pub validity: String,
}

/// How a client has connected and logged in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientDetails {
    pub mechanism: String,
    /// 0 = no heartbeats.
    pub heartbeat_s: u16,
    pub frame_max: u32,
    pub channel_max: u16,
    pub socket: Option<SocketDetails>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerDetails {
    pub id: ConsumerId,
    /// The arguments of `basic.consume`; `None` if they were too large to be kept.
    pub arguments: Option<Arguments>,
    /// `None` if the queue is no stream.
    pub place: Option<ReaderPosition>,
}

/// Whether a consumer gets messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumerActivity {
    /// Its queue serves all its consumers.
    Up,
    /// It is the only one that gets the messages of its queue.
    SingleActive,
    /// Another consumer is the only one that gets the messages.
    Waiting,
}

/// What a channel's open transaction holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Uncommitted {
    pub messages: u64,
    pub acks: u64,
}

/// What a member uses of its machine, and may use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberResources {
    pub max_connections: u64,
    /// `None` until the driver has measured it.
    pub process: Option<ProcessStats>,
}

/// What the operating system says about a member's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessStats {
    pub pid: u32,
    pub open_files: u64,
    pub max_files: u64,
    pub processors: u64,
    pub threads: Option<ThreadStats>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ThreadStats {
    pub count: u64,
    /// Those that run, or wait for a processor.
    pub runnable: u64,
    pub max: Option<u64>,
}

/// What has happened at a member since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberCounters {
    pub uptime_ms: u64,
    /// `None` if the member has not reported them.
    pub resources: Option<MemberResources>,
    pub connections_opened: Rate,
    pub connections_closed: Rate,
    pub channels_opened: Rate,
    pub channels_closed: Rate,
    pub queues_declared: Rate,
    pub queues_created: Rate,
    pub queues_deleted: Rate,
    pub confirmed: Rate,
    /// Messages without a queue that went back to their clients, and those that were dropped.
    pub returned: Rate,
    pub dropped: Rate,
    /// Requests for a message that found the queue empty.
    pub got_empty: Rate,
}
