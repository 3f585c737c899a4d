//! The peer messages that members exchange to serve Kafka clients.
//!
//! All need [`holdfast_machines::MachineVersion::KAFKA`].

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_kafka::groups::Verification;
use holdfast_machines::ids::{BootId, QueueId, RaftGroupId};
use holdfast_machines::queue::{ProducerState, TransactionId};
use holdfast_machines::tenant_memory_accounts::Owner;
use holdfast_machines::{codec_enum, codec_struct};

use crate::peer_protocol::stream_reads::{EndOffsets, StreamId};
use crate::stats::MemoryKind;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KafkaMessage {
    /// From a gateway to a leader.
    Ask {
        ask: QueryRequest,
    },
    Answer {
        number: u64,
        response: QueryResponse,
    },
    /// From a coordinator to the leader of partitions.
    Positions {
        of: RaftGroupId,
        positions: Positions,
    },
    /// Instead of `Positions`, to all replicas of the partitions. Needs [`holdfast_machines::MachineVersion::FINDINGS`].
    DatedPositions {
        of: RaftGroupId,
        positions: Positions,
        /// When each of these groups last committed, by the wall clock.
        committed_ms: BTreeMap<String, u64>,
    },
    /// To all. This message and the next need [`holdfast_machines::MachineVersion::OWNED_GROUPS`].
    Usage {
        report: UsageReport,
    },
    /// To all, from an administrator. Without a user, it is for the whole virtual host.
    Free {
        kept: KafkaStateKind,
        vhost: String,
        user: Option<String>,
    },
    /// To a partition's leader: a gateway has rejected a batch. Needs
    /// [`holdfast_machines::MachineVersion::OWNED_PRODUCERS`].
    Rejected {
        of: StreamId,
        producer: i64,
    },
    /// From the leader of partitions to the coordinator. Needs [`holdfast_machines::MachineVersion::TRANSACTIONS`].
    StillOpen {
        of: StreamId,
        open: Vec<OpenInPartition>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OpenInPartition {
    pub stream: QueueId,
    pub transaction: TransactionId,
    pub epoch: i16,
}

/// What outlives the connections of Kafka clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KafkaStateKind {
    Producers,
    /// With their groups.
    Offsets,
    Members,
}

impl KafkaStateKind {
    pub(crate) fn of(kind: MemoryKind) -> Option<KafkaStateKind> {
        match kind {
            MemoryKind::KafkaProducers => Some(KafkaStateKind::Producers),
            MemoryKind::KafkaGroups => Some(KafkaStateKind::Offsets),
            MemoryKind::KafkaMembers => Some(KafkaStateKind::Members),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Share {
    pub kept: KafkaStateKind,
    pub vhost: String,
    pub user: String,
    pub bytes: u64,
}

impl Share {
    pub(crate) fn new(kept: KafkaStateKind, owner: Owner<'_>, bytes: u64) -> Share {
        Share { kept, vhost: owner.vhost.to_owned(), user: owner.user.to_owned(), bytes }
    }
}

/// What the replicas and coordinators of one member have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UsageReport {
    pub producer_limit: u64,
    pub shares: Vec<Share>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueryRequest {
    /// The numbers of one boot ascend.
    pub boot: BootId,
    pub number: u64,
    /// A partition, or the queue of groups.
    pub of: StreamId,
    pub term: u64,
    pub query: KafkaQuery,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KafkaQuery {
    /// Needs [`holdfast_machines::MachineVersion::KAFKA_TOOLS`].
    Size,
    /// The timestamp is as in ListOffsets.
    Bounds {
        timestamp: i64,
    },
    /// A client's request, and an encoded [`holdfast_kafka::groups::Access`]. `may_wait` is true if the response waits
    /// for a rebalance.
    Group {
        frame: Bytes,
        access: Bytes,
        may_wait: bool,
    },
    /// To any gateway: the records below this offset are deleted. Needs
    /// [`holdfast_machines::MachineVersion::TOLD_REMOVALS`].
    Deleted {
        floor: u64,
    },
    /// To the coordinator. This question and the next need [`holdfast_machines::MachineVersion::TRANSACTIONS`].
    Verify {
        user: String,
        verification: Verification,
    },
    Producers {
        max: u32,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueryResponse {
    Size {
        bytes: u64,
    },
    Bounds {
        bounds: Bounds,
    },
    /// The response, and the pattern to which the sender of a heartbeat subscribes.
    Group {
        frame: Bytes,
        pattern: Option<String>,
    },
    Unavailable,
    /// Responds to [`KafkaQuery::Deleted`].
    Noted,
    /// The number of the open transaction, or Kafka's error code.
    Verified {
        number: u64,
    },
    Unverified {
        code: i16,
    },
    Producers {
        states: Vec<ProducerState>,
    },
    /// In place of `Bounds`, for a stream that has had transactions.
    StableBounds {
        bounds: Bounds,
        stable: u64,
    },
}

impl QueryResponse {
    pub(crate) fn bounds(&self) -> Option<(Bounds, EndOffsets)> {
        match *self {
            QueryResponse::Bounds { bounds } => Some((bounds, EndOffsets { committed: bounds.end, uncommitted: None })),
            QueryResponse::StableBounds { bounds, stable } => {
                Some((bounds, EndOffsets { committed: stable, uncommitted: Some(bounds.end) }))
            }
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub floor: u64,
    pub end: u64,
    /// The stream was restored, and will skip the offsets after its end that consumers may have seen.
    pub will_jump: bool,
    /// The wanted offset if `timestamp` is negative. Otherwise the search for that timestamp starts here.
    pub offset: u64,
    pub timestamp: i64,
}

pub(crate) type Positions = BTreeMap<QueueId, Vec<ConsumerGroupPosition>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConsumerGroupPosition {
    pub group: String,
    pub offset: u64,
    pub has_members: bool,
}

codec_enum!(KafkaMessage, "Kafka message" {
    1 => Ask { ask },
    2 => Answer { number, response },
    3 => Positions { of, positions },
    4 => Usage { report },
    5 => Free { kept, vhost, user },
    6 => Rejected { of, producer },
    7 => StillOpen { of, open },
    8 => DatedPositions { of, positions, committed_ms },
});
codec_enum!(KafkaStateKind, "kind of Kafka state" { 1 => Producers, 2 => Offsets, 3 => Members });
codec_enum!(KafkaQuery, "Kafka question" {
    1 => Bounds { timestamp },
    10 => Size,
    2 => Group { frame, access, may_wait },
    3 => Deleted { floor },
    4 => Verify { user, verification },
    5 => Producers { max },
});
codec_enum!(QueryResponse, "Kafka answer" {
    1 => Bounds { bounds },
    10 => Size { bytes },
    2 => Group { frame, pattern },
    3 => Unavailable,
    4 => Noted,
    5 => Verified { number },
    6 => Unverified { code },
    7 => Producers { states },
    8 => StableBounds { bounds, stable },
});
codec_struct! {
    Share { kept, vhost, user, bytes }
    UsageReport { producer_limit, shares }
    OpenInPartition { stream, transaction, epoch }
    QueryRequest { boot, number, of, term, query }
    Bounds { floor, end, will_jump, offset, timestamp }
    ConsumerGroupPosition { group, offset, has_members }
}
