//! The types for the custom resource `MessageQueueRecovery` (`mqrec`), which forces a cluster back into service after
//! it has lost a majority of its disks.
//!
//! The cluster continues from the remaining disks, once a person has reviewed and approved the data loss.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::messagequeuebackup::ClusterReference;

/// Lets a cluster that has permanently lost most of its disks continue from those that are left. The status says what
/// would be lost; nothing is changed before `spec.approve` names that plan.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "holdfast.dev",
    version = "v1alpha1",
    kind = "MessageQueueRecovery",
    plural = "messagequeuerecoveries",
    shortname = "mqrec",
    category = "messagequeue",
    namespaced,
    doc = "Lets a MessageQueueCluster that has lost a majority of its disks for good continue from those that are left. The status says what would be lost; nothing is changed before spec.approve names that plan.",
    status = "MessageQueueRecoveryStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Queues", type_ = "integer", json_path = ".status.forecast.queues"),
    printcolumn(name = "Losing", type_ = "integer", json_path = ".status.forecast.losing"),
    printcolumn(name = "Plan", type_ = "string", json_path = ".status.planHash"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.spec.cluster == oldSelf.spec.cluster")
        .message("a recovery's cluster cannot change: make another MessageQueueRecovery")
)]
#[serde(rename_all = "camelCase")]
pub struct MessageQueueRecoverySpec {
    /// The cluster to recover.
    pub cluster: ClusterReference,

    /// The `status.planHash` of the plan that you have read. Make sure first that the members in
    /// `status.forecast.missing` can never start again on their old disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128))]
    pub approve: Option<String>,

    /// How many offsets each stream and topic skips before its next record; 0 leaves no gap. Running readers and
    /// external checkpoints must then be reset. Set it no later than `approve`. Default: offsets jump, so
    /// that none is used twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1_000_000_000_000_000_i64))]
    pub offset_gap: Option<i64>,
}

/// The phase of a recovery.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RecoveryPhase {
    /// No plan yet: the cluster has quorum, or no member responds.
    #[default]
    Pending,
    /// The plan waits for `spec.approve`.
    WaitingForApproval,
    /// The plan is running.
    Recovering,
    Completed,
    /// The cluster was deleted while the plan was running.
    Failed,
}

/// The state of the recovery. Only the operator writes it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessageQueueRecoveryStatus {
    /// The spec generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    #[serde(default)]
    pub phase: RecoveryPhase,
    /// Identifies the plan. If the disks that are left change, a new plan with another hash follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan_hash: Option<String>,
    /// What the plan would do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forecast: Option<RecoveryForecast>,
    /// When it completed or failed, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<String>,
    /// The conditions of the recovery.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// What a recovery would do.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryForecast {
    /// The members whose disks are left.
    pub from: Vec<String>,
    /// The members whose disks are missing.
    pub missing: Vec<String>,
    /// Queues that continue.
    pub queues: i64,
    /// Queues that continue but may lose confirmed messages.
    pub losing: i64,
    /// The queues that may lose messages, each with the time after which something may be lost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<String>,
    /// The queues that lose nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unharmed: Vec<String>,
    /// Queues that are in neither list, since an object has no room for more than about a megabyte of names. Those that
    /// may lose messages are listed first. The condition Ready says where to find all.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unlisted: i64,
    /// Whether the newest bindings, policies, users or queues may be lost.
    #[serde(default)]
    pub loses_metadata: bool,
}

fn is_zero(count: &i64) -> bool {
    *count == 0
}
