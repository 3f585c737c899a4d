//! Types for the fields of a `MessageQueueRestore` that ask an archive what happened to messages, and that copy past
//! messages into a new queue.

use std::{collections::BTreeMap, fmt};

use clap::ValueEnum;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::messagequeuerestore::root;

/// The Job of a history listens on this port of its pod's loopback address.
pub const HISTORY_PORT: u16 = 5699;

/// Which messages to replay, and their new queue.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.since)").message("replay needs since, the beginning of the time range"))]
#[x_kube(validation = Rule::new("!has(self.since) || !has(self.until) || self.since <= self.until").message("since must not be later than until"))]
#[x_kube(validation = Rule::new("self.newName != self.queue").message("newName must differ from queue: a replay never writes to the original"))]
#[x_kube(validation = Rule::new("!has(self.fates) || !('aborted' in self.fates || 'uncommitted' in self.fates)").message("aborted and uncommitted records cannot be replayed: remove them from fates"))]
pub struct Replay {
    /// The virtual host of the original.
    #[serde(default = "root")]
    #[schemars(length(min = 1, max = 255))]
    pub vhost: String,
    /// The original queue, stream, super stream or Kafka topic. It may have been deleted.
    #[schemars(length(min = 1, max = 255))]
    pub queue: String,
    /// The existing virtual host of the new queue. Default: that of the original.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub new_vhost: Option<String>,
    /// The name of the new queue. It must be free, unless a restore with the same `replay` has created the queue.
    #[schemars(length(min = 1, max = 255))]
    pub new_name: String,
    #[serde(flatten)]
    pub messages: MessageSelection,
}

/// Which messages to report on, and to whom.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.since) || !has(self.until) || self.since <= self.until").message("since must not be later than until"))]
pub struct History {
    /// The virtual host.
    #[serde(default = "root")]
    #[schemars(length(min = 1, max = 255))]
    pub vhost: String,
    /// A queue, stream, super stream or Kafka topic. Default: all of the virtual host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub queue: Option<String>,
    #[serde(flatten)]
    pub messages: MessageSelection,
    /// Include the messages' bodies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bodies: bool,
    /// Only count the messages by their fate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub summary: bool,
    /// Send JSON instead of text.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub json: bool,
    /// The SHA-256 of the token that the client must send, in lower-case hexadecimal.
    #[schemars(length(min = 64, max = 64), pattern("^[0-9a-f]+$"))]
    pub token_sha256: String,
}

/// A time range, and conditions on its messages.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MessageSelection {
    /// The beginning of the time range, RFC 3339, such as `2026-12-24T09:00:00Z`. A replay requires it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 40), extend("format" = "date-time"))]
    pub since: Option<String>,
    /// The end of the time range, RFC 3339. Default: the end of the archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 40), extend("format" = "date-time"))]
    pub until: Option<String>,
    /// Whether a message's `arrival` or its `end` must be in the range. Default: `arrival`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<RangeBy>,
    /// Only the messages for which this condition is true, such as `kind = 'bad'`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4096))]
    pub selector: Option<String>,
    /// Only the messages with this text in their bodies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4096))]
    pub body_contains: Option<String>,
    /// Only the messages with one of these fates. Default for a history: all. Default for a replay: all but `waiting`,
    /// `dead-lettered`, `moved`, `deleted`, `moved-or-deleted`, `replaced`, `aborted` and `uncommitted`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub fates: Vec<Fate>,
}

/// The moment of a message that a time range refers to.
#[derive(JsonSchema, Serialize, Deserialize, ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum RangeBy {
    Arrival,
    End,
}

/// What became of a message.
#[derive(JsonSchema, Serialize, Deserialize, ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    Waiting,
    Acknowledged,
    Sent,
    Rejected,
    DeliveryLimit,
    Expired,
    LengthLimit,
    Retention,
    Purged,
    QueueDeleted,
    DeadLettered,
    Moved,
    Deleted,
    MovedOrDeleted,
    Replaced,
    Aborted,
    Uncommitted,
    Unknown,
}

/// As in a manifest, and on the broker's command line.
impl fmt::Display for RangeBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// As in a manifest, and on the broker's command line.
impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// What a replay has found.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ReplayStatus {
    /// The number of replayed messages for each fate.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fates: BTreeMap<String, i64>,
    /// The number of messages that match the range and the selector, for each fate that was not replayed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub left_out: BTreeMap<String, i64>,
    /// The first holes in the queue's archived entries. Their messages are missing, which `allowPartial` has accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holes: Vec<String>,
    /// The number of all holes.
    #[serde(default)]
    pub hole_count: i64,
}
