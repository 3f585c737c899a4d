//! Types for `spec.limits` of a `MessageQueueCluster`: limits on connections, queues, memory, disk space and the like.
//!
//! The allowed ranges are those of the broker's configuration.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Limits of each broker.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct LimitsSpec {
    /// Client connections of each member. More are rejected. Default: 30000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10_000_000))]
    pub connections: Option<i32>,

    /// Durable queues in the whole cluster. Clients cannot declare more. Default: what the members' memory allows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10_000_000))]
    pub queues: Option<i32>,

    /// Publishers are blocked while a broker uses more memory than this quantity, such as `3Gi`. It must be below
    /// `resources.limits.memory`. Default: 0.6 of that limit, or of the node's memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = Rule::new("self.matches('^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$')").message("memoryHighWatermark must be a quantity such as 3Gi or 500Mi, not a share of the memory"))]
    pub memory_high_watermark: Option<String>,

    /// Publishers are blocked while less than this quantity, such as `2Gi`, is free on a member's volume. It must be
    /// below `storage.size`. Default: four journal segments.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = Rule::new("self.matches('^[0-9]+(([.][0-9]+)?(Ki|Mi|Gi|Ti|k|M|G|T))?$')").message("diskFreeLimit must be a quantity such as 2Gi or 500Mi"))]
    pub disk_free_limit: Option<String>,

    /// Size of a journal segment in MiB. Default: 64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1024))]
    pub journal_segment_mib: Option<i32>,

    /// Seconds after which a member reads its sealed segments again, to find damage. Default: 86400, a day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 31_536_000))]
    pub scrub_interval_seconds: Option<i32>,

    /// Maximum MiB/s that a member sends to replicas that are catching up. Default: 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_048_576))]
    pub copy_mib_per_second: Option<i32>,

    /// Threads that share a member's replicas. Default: one for every two cores, at most 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 64))]
    pub workers: Option<i32>,
}
