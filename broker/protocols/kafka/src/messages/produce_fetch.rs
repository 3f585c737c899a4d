//! The types for the Kafka requests and responses that write and read partitions, such as Produce and Fetch.

use super::{OfTopic, OfTopicId};
use crate::Code;
use crate::codec::{Batches, structures};

structures! {
    /// An idempotent producer asks for the id under which it numbers its batches (KIP-98).
    InitProducerIdRequest {
        transactional_id: Option<String>, timeout_ms: i32, producer: i64 [3..] = -1, epoch: i16 [3..] = -1,
    }
    InitProducerIdResponse { throttle_ms: i32, code: Code, producer: i64 = -1, epoch: i16 }

    /// `acks` is -1 for all replicas, 1 for the leader, or 0, with which the client expects no response.
    ProduceRequest {
        transactional_id: Option<String> [3..], acks: i16, timeout_ms: i32, topics: Vec<OfTopic<ToProduce>>,
    }
    ToProduce { index: i32, batches: Batches }
    ProduceResponse { topics: Vec<OfTopic<Produced>>, throttle_ms: i32 [1..] }
    /// A record because of which its whole batch was rejected (KIP-467).
    RecordError { position: i32, text: Option<String> }
    Produced {
        index: i32, code: Code, offset: i64 = -1, append_time: i64 [2..] = -1, log_start: i64 [5..] = -1,
        record_errors: Vec<RecordError> [8..], text: Option<String> [8..],
    }

    /// A long poll: the response waits up to `max_wait_ms` for `min_bytes`. `session`, `session_epoch` and `forgotten`
    /// belong to incremental fetches (KIP-227).
    FetchRequest {
        replica: i32 = -1, max_wait_ms: i32, min_bytes: i32, max_bytes: i32, isolation: i8, session: i32 [7..],
        session_epoch: i32 [7..] = -1, topics: Vec<OfTopic<ToFetch>> [0..=12],
        topics_by_id: Vec<OfTopicId<ToFetch>> [13..], forgotten: Vec<OfTopic<i32>> [7..=12],
        forgotten_by_id: Vec<OfTopicId<i32>> [13..], rack: String [11..],
    }
    ToFetch {
        index: i32, leader_epoch: i32 [9..] = -1, offset: i64, last_epoch: i32 [12..] = -1, log_start: i64 [5..] = -1,
        max_bytes: i32,
    }
    FetchResponse {
        throttle_ms: i32, code: Code [7..], session: i32 [7..], topics: Vec<OfTopic<Fetched>> [0..=12],
        topics_by_id: Vec<OfTopicId<Fetched>> [13..],
    }
    /// `aborted` is always empty: a `read_committed` fetch gets no aborted batches that it would have to skip.
    /// `end` is Kafka's high watermark, and `stable_end` its last stable offset.
    Fetched {
        index: i32, code: Code, end: i64 = -1, stable_end: i64 = -1, log_start: i64 [5..] = -1, aborted: Vec<i8>,
        preferred_replica: i32 [11..] = -1, batches: Batches,
    }

    ListOffsetsRequest { replica: i32 = -1, isolation: i8 [2..], topics: Vec<OfTopic<ToList>> }
    /// Asks for the first offset whose record has at least this timestamp.
    ToList { index: i32, leader_epoch: i32 [4..] = -1, timestamp: i64 }
    ListOffsetsResponse { throttle_ms: i32 [2..], topics: Vec<OfTopic<Listed>> }
    Listed { index: i32, code: Code, timestamp: i64 = -1, offset: i64 = -1, leader_epoch: i32 [4..] = -1 }

    DeleteRecordsRequest { topics: Vec<OfTopic<ToTrim>>, timeout_ms: i32 }
    /// Drops the records below `offset`. -1 stands for the end of the partition.
    ToTrim { index: i32, offset: i64 }
    DeleteRecordsResponse { throttle_ms: i32, topics: Vec<OfTopic<Trimmed>> }
    Trimmed { index: i32, log_start: i64 = -1, code: Code }
}

impl ProduceRequest {
    /// From this version on, a batch adds its partition to its transaction (KIP-890).
    pub const ENLISTS_FROM: i16 = 12;
}

/// The timestamps that have a special meaning.
impl ToList {
    /// The offset that the next record will get.
    pub const LATEST: i64 = -1;
    /// The first offset that retention has left.
    pub const EARLIEST: i64 = -2;
    /// The offset of the record with the highest timestamp (KIP-734).
    pub const MAX_TIMESTAMP: i64 = -3;
}
