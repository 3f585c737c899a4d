//! Types for the fields of a `MessageQueueRestore` for putting back the messages that were lost in a failover to a
//! standby cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which lost messages to restore.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct LostMessages {
    /// Only those of this virtual host. Default: all, or `/` with `queue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub vhost: Option<String>,
    /// Only those of this queue or stream. That of a delayed exchange is `amq.delayed.EXCHANGE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub queue: Option<String>,
    /// List them in the status, and append nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub list_only: bool,
    /// Complete although the cluster lacks some of their queues.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_missing: bool,
    /// Also append the records of Kafka transactions, even to compacted topics. The offsets that they committed do not
    /// return, so an application that processes their input again writes them twice.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub include_transactions: bool,
}

/// What a failover has lost.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct LostMessagesStatus {
    /// The number of lost messages.
    pub lost: i64,
    /// How many of them are not appended.
    pub pending: i64,
    /// The former primary has not archived everything yet, so more may be lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tail_incomplete: bool,
    /// The number of queues, streams and delayed exchanges that have lost messages.
    pub queue_count: i64,
    /// As many of them as fit into 4 KiB, missing ones first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queues: Vec<QueueLoss>,
    /// The lost records that only `includeTransactions` appends. The other fields do not count them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions_left_out: Option<TransactionsLeftOut>,
}

/// Lost records of Kafka transactions.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionsLeftOut {
    /// Their number.
    pub records: i64,
    /// Their streams, with the number for each.
    pub streams: String,
}

/// What one queue, stream or delayed exchange has lost.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct QueueLoss {
    /// `Queue`, `Stream` or `DelayedExchange`.
    pub kind: String,
    /// Its virtual host.
    pub vhost: String,
    /// Its name.
    pub name: String,
    /// The number of its lost messages.
    pub lost: i64,
    /// How many of them are not appended.
    pub pending: i64,
    /// The cluster has no durable object of this name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub missing: bool,
}
