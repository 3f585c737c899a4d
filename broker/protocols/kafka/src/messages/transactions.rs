//! The types for the Kafka requests and responses with which producers run transactions (KIP-98) and admin tools
//! inspect them (KIP-664).
//!
//! A field named `id` is a transactional id.

use std::collections::BTreeSet;

use super::{OfTopic, PartitionResult};
use crate::Code;
use crate::codec::structures;

structures! {
    AddPartitionsToTxnRequest { id: String, producer: i64, epoch: i16, topics: Vec<OfTopic<i32>> }
    TxnPartitionsResponse { throttle_ms: i32, topics: Vec<OfTopic<PartitionResult>> }

    AddOffsetsToTxnRequest { id: String, producer: i64, epoch: i16, group: String }
    AddOffsetsToTxnResponse { throttle_ms: i32, code: Code }

    /// The member is the consumer whose records the transaction has processed (KIP-447).
    TxnOffsetCommitRequest {
        id: String, group: String, producer: i64, epoch: i16, generation: i32 [3..] = -1, member: String [3..],
        instance: Option<String> [3..], topics: Vec<OfTopic<ToCommitInTxn>>,
    }
    ToCommitInTxn { index: i32, offset: i64, leader_epoch: i32 [2..] = -1, metadata: String }

    EndTxnRequest { id: String, producer: i64, epoch: i16, commits: bool }
    /// The producer and the epoch are those for the next transaction.
    EndTxnResponse { throttle_ms: i32, code: Code, producer: i64 [5..] = -1, epoch: i16 [5..] = -1 }

    /// An administrator aborts a transaction with this.
    WriteTxnMarkersRequest { markers: Vec<WantedMarker> }
    WantedMarker { producer: i64, epoch: i16, commits: bool, topics: Vec<OfTopic<i32>>, coordinator_epoch: i32 }
    WriteTxnMarkersResponse { markers: Vec<WrittenMarker> }
    WrittenMarker { producer: i64, topics: Vec<OfTopic<PartitionResult>> }

    DescribeProducersRequest { topics: Vec<OfTopic<i32>> }
    DescribeProducersResponse { throttle_ms: i32, topics: Vec<OfTopic<PartitionProducers>> }
    PartitionProducers { index: i32, code: Code, text: Option<String>, producers: Vec<ActiveProducer> }
    ActiveProducer {
        producer: i64, epoch: i32, last_sequence: i32, last_timestamp: i64, coordinator_epoch: i32, open_from: i64,
    }

    DescribeTransactionsRequest { ids: BTreeSet<String> }
    DescribeTransactionsResponse { throttle_ms: i32, transactions: Vec<TransactionDescription> }
    TransactionDescription {
        code: Code, id: String, state: String, timeout_ms: i32, began_ms: i64, producer: i64, epoch: i16,
        topics: Vec<OfTopic<i32>>,
    }

    /// A filter that is empty or negative lets all pass.
    ListTransactionsRequest {
        states: BTreeSet<String>, producers: BTreeSet<i64>, older_than_ms: i64 [1..] = -1, pattern: Option<String> [2..],
    }
    ListTransactionsResponse {
        throttle_ms: i32, code: Code, unknown_states: Vec<String>, transactions: Vec<ListedTransaction>,
    }
    ListedTransaction { id: String, producer: i64, state: String }
}

impl TxnOffsetCommitRequest {
    /// From this version on, the request adds its group to the transaction (KIP-890).
    pub const ENLISTS_FROM: i16 = 5;
}

impl EndTxnRequest {
    /// From this version on, the next transaction has another epoch (KIP-890).
    pub const RAISES_EPOCH_FROM: i16 = 5;
}
