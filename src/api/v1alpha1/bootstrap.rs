//! The spec and status types for creating a new `MessageQueueCluster` from a backup (`spec.bootstrap`).

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ArchiveRecovery, LeftOut};

/// How a new cluster is bootstrapped.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapSpec {
    /// The backup that bootstraps a new cluster: users, queues, policies and messages. The new cluster has its own
    /// identity. The field is used only while every disk is blank, so it can stay in the spec. Default: the cluster
    /// begins empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoverySource>,
}

/// A backup, by its object or by its snapshots, or an archive.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(has(self.backup) ? 1 : 0) + (has(self.volumeSnapshots) ? 1 : 0) + (has(self.archive) ? 1 : 0) == 1").message("name either a backup or volumeSnapshots or an archive, not several"))]
pub struct RecoverySource {
    /// A completed MessageQueueBackup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupReference>,
    /// The VolumeSnapshots of one backup that together hold all queues. For a backup whose MessageQueueBackup is gone,
    /// or that comes from another Kubernetes cluster. The operator has annotated them with their contents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 9), inner(length(min = 1, max = 253)))]
    pub volume_snapshots: Vec<String>,
    /// An archive, as of a time, a point or a backup. It needs only the bucket and the keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveRecovery>,
    /// The storage class for volumes made from the snapshots. Default: the cluster's `storage.storageClassName`, or
    /// else the class of the backed-up volumes if it exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,
    /// How many offsets each stream and topic skips before its next record; 0 leaves no gap. Running readers and
    /// external checkpoints must then be reset. Default: offsets jump, so that none is used twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1_000_000_000_000_000_i64))]
    pub offset_gap: Option<i64>,
}

/// A `MessageQueueBackup` in the same namespace.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupReference {
    /// The name of the MessageQueueBackup.
    #[schemars(length(min = 1, max = 60))]
    pub name: String,
}

/// The restore that a cluster begins with.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RestoreStatus {
    /// The barrier of a backup in snapshots.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub barrier: String,
    /// SHA-256 of the backup's manifest, hexadecimal.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub manifest_sha256: String,
    /// The bucket of the archive that is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<String>,
    /// The number of the archive's point that was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<i64>,
    /// The time of that point, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point_time: Option<String>,
    /// The number of queues in that point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queues: Option<i64>,
    /// The number of messages in that point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<i64>,
    /// The first 20 queues that are behind in that point, as `vhost/name`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queues_behind: Vec<String>,
    /// Bytes of files that the first member has received.
    #[serde(default)]
    pub bytes_present: i64,
    /// Bytes of files that the first member needs in total.
    #[serde(default)]
    pub bytes_needed: i64,
    /// Snapshots that could not be read, or are damaged; their data came from other copies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged: Vec<String>,
    // The left-out queues exist in the new cluster, empty. The flattened fields are described in `LeftOut`.
    #[serde(flatten)]
    pub left_out: LeftOut,
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    /// When the cluster was bootstrapped from the backup, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<String>,
}
