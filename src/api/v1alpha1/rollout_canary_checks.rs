//! The CRD types for canary checks, which test each member during a rolling update by publishing and consuming
//! messages.
//!
//! If the checks fail, the update is rolled back. The types are those of `spec.rollout.canary` and `status.rollout` in
//! a `MessageQueueCluster`.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Each member regularly publishes and consumes a test message. Rolling updates wait for that, and are rolled back if
/// it fails.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct CanarySpec {
    /// Seconds between two probes. A change causes a rolling restart.
    #[schemars(range(min = 1, max = 60))]
    pub interval_seconds: i32,
    /// Seconds after which a probe fails. A change causes a rolling restart.
    #[schemars(range(min = 1, max = 60))]
    pub timeout_seconds: i32,
    /// Consecutive failed probes after which a member counts as failing.
    #[schemars(range(min = 1, max = 100))]
    pub failure_threshold: i32,
    /// Seconds for which an updated member must pass every probe, without restarting, before the next one is updated.
    #[schemars(range(min = 1, max = 86_400))]
    pub stable_seconds: i32,
    /// Seconds that an updated member has to start and catch up, in addition to `stableSeconds`. If it has not passed
    /// by then, the update is rolled back.
    #[schemars(range(min = 30, max = 86_400))]
    pub progress_deadline_seconds: i32,
}

impl Default for CanarySpec {
    fn default() -> Self {
        Self {
            interval_seconds: 5,
            timeout_seconds: 5,
            failure_threshold: 3,
            stable_seconds: 60,
            progress_deadline_seconds: 600,
        }
    }
}

impl CanarySpec {
    pub fn stable(&self) -> Duration {
        seconds(self.stable_seconds)
    }

    /// The time in which an updated member must have passed.
    pub fn deadline(&self) -> Duration {
        seconds(self.progress_deadline_seconds) + self.stable()
    }

    /// The time in which a running probe ends, and a whole new one follows.
    pub fn fresh_probe(&self) -> Duration {
        seconds(self.interval_seconds) + 2 * seconds(self.timeout_seconds)
    }

    pub fn is_failing(&self, consecutive_failures: u32) -> bool {
        consecutive_failures >= self.failure_threshold.unsigned_abs().max(1)
    }
}

fn seconds(count: i32) -> Duration {
    Duration::from_secs(count.max(0) as u64)
}

/// What a rollback needs.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RolloutStatus {
    /// The cluster that this record is valid for.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The spec that gave the last good pod template, as JSON. It is also recorded without `rollout.canary`, so that the
    /// change that enables the canary can be rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_good_spec: Option<String>,
    /// The update that the canary is checking, or has rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update: Option<UpdateStatus>,
}

/// A rolling update that is gated by the canary.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct UpdateStatus {
    /// A digest of the desired pod template.
    pub template: String,
    /// When the operator first saw it, in RFC 3339.
    pub since: String,
    /// Members that were failing before the update. Their failures cause no rollback.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failing_before: Vec<String>,
    /// The updated member that has to pass the canary next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checking: Option<CheckedMember>,
    /// Why the update was rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// An updated member that has not passed the canary yet.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct CheckedMember {
    /// The name of its pod.
    pub name: String,
    /// Since when nothing but the update would explain a failure, in RFC 3339.
    pub since: String,
}
