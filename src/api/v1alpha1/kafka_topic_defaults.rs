//! The type for `spec.kafkaTopics` of a cluster: the settings for new Kafka topics.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Brokers get it as it is, in JSON.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct KafkaTopicsSpec {
    /// Whether clients create a missing topic by using it. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_create: Option<bool>,
    /// Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub partitions: Option<i32>,
    /// -1 is unlimited. Default: 7 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1, max = 9_007_199_254_740_991_i64))]
    pub retention_ms: Option<i64>,
    /// For each partition. Default: -1, unlimited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1, max = 9_007_199_254_740_991_i64))]
    pub retention_bytes: Option<i64>,
    /// The largest batch. Default: 1048588.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 16_777_216))]
    pub max_message_bytes: Option<i32>,
}
