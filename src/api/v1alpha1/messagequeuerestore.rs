//! The custom resource `MessageQueueRestore` (`mqrs`), which restores one backed-up queue or virtual host into a
//! running cluster.
//!
//! The source is a backup or a continuous backup (an archive). This module has only the data types; their methods are
//! in `messagequeuerestore_ext`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    ArchiveEncryption, ArchiveStore, BackupReference, ClusterReference, History, LostMessages, LostMessagesStatus,
    Reason, Replay, ReplayStatus,
};

/// Restores a queue, a topic or a whole virtual host from a backup or an archive into a running cluster.
/// It runs once, so the object can stay. Its spec is immutable: create another restore instead.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "holdfast.dev",
    version = "v1alpha1",
    kind = "MessageQueueRestore",
    plural = "messagequeuerestores",
    shortname = "mqrs",
    category = "messagequeue",
    namespaced,
    doc = "Restores a queue, a topic or a whole virtual host from a backup or an archive into a running MessageQueueCluster, or the messages that a failover has lost. It also replays past messages, and serves their history. It runs once, so the object can stay. Its spec is immutable: create another restore instead.",
    status = "MessageQueueRestoreStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Queues", type_ = "integer", json_path = ".status.queues"),
    printcolumn(name = "Messages", type_ = "integer", json_path = ".status.messages"),
    printcolumn(name = "Ended", type_ = "date", json_path = ".status.endedAt"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Backup", type_ = "string", json_path = ".spec.from.backup.name", priority = 1),
    printcolumn(name = "Point-Time", type_ = "string", json_path = ".status.archive.pointTime", priority = 1),
    printcolumn(name = "Holes", type_ = "integer", json_path = ".status.replay.holeCount", priority = 1),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason", priority = 1),
    validation = Rule::new("size(self.metadata.name) <= 50")
        .message("metadata.name has more than 50 characters: names of Jobs are made from it; use a shorter one"),
    validation = Rule::new("self.spec == oldSelf.spec")
        .message("a restore's spec cannot change: make another MessageQueueRestore")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(has(self.queue) ? 1 : 0) + (has(self.topic) ? 1 : 0) + (has(self.vhost) ? 1 : 0) + (has(self.lostMessages) ? 1 : 0) + (has(self.replay) ? 1 : 0) + (has(self.history) ? 1 : 0) == 1").message("name either a queue or a vhost or a topic or lostMessages or replay or history, not several"))]
#[x_kube(validation = Rule::new("!(has(self.replay) || has(self.history)) || (has(self.from.archive) && !has(self.from.archive.time) && !has(self.from.archive.point) && !has(self.from.archive.backup) && !(has(self.from.archive.afterFailover) && self.from.archive.afterFailover))").message("replay and history need from.archive, without time, point, backup and afterFailover"))]
#[x_kube(validation = Rule::new("!has(self.lostMessages) || (has(self.from.archive) && has(self.from.archive.afterFailover) && self.from.archive.afterFailover)").message("lostMessages needs from.archive.afterFailover: true"))]
#[x_kube(validation = Rule::new("!has(self.topic) || !has(self.from.archive) || !has(self.from.archive.afterFailover) || !self.from.archive.afterFailover").message("use lostMessages for what a topic has lost in a failover"))]
pub struct MessageQueueRestoreSpec {
    /// The cluster to restore into.
    pub cluster: ClusterReference,

    /// The backup or archive, of this cluster or of another one.
    pub from: RestoreSource,

    /// The queue to restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueToRestore>,

    /// The Kafka topic, super stream or stream to restore, with its consumers' offsets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<QueueToRestore>,

    /// The virtual host to restore, with its queues, topics, exchanges, bindings, policies and permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vhost: Option<VhostToRestore>,

    /// List the messages that a failover has lost, and append them to their queues, streams and delayed exchanges. `{}`
    /// is all of them. No restore adds one twice. Needs `from.archive.afterFailover`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_messages: Option<LostMessages>,

    /// Copy the messages of a time range from `from.archive` into a new queue, which is usable while it fills. The queue
    /// stays if the restore fails or is deleted, and another restore with the same `replay` continues it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<Replay>,

    /// Report from `from.archive` what happened to messages, to one client of a forwarded port. `kubectl holdfast
    /// history` sets this field, and is that client. It changes nothing, and the cluster may be down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<History>,

    /// How many offsets each restored stream and topic skips before its next record; 0 leaves no gap. Running readers and
    /// external checkpoints must then be reset. It has no effect on queues, `lostMessages` or `replay`. Default: all
    /// offsets that its name may have used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1_000_000_000_000_000_i64))]
    pub offset_gap: Option<i64>,

    /// Timeout of the restore, in seconds. Partial data is then removed, but appended `lostMessages` and the queue of a
    /// `replay` stay.
    #[serde(default = "deadline_seconds")]
    #[schemars(range(min = 10, max = 86400))]
    pub deadline_seconds: i32,
}

/// Half an hour: time to make a volume from a snapshot, and to send some ten gigabytes of messages.
fn deadline_seconds() -> i32 {
    1800
}

/// A backup, by its object or by its snapshots, or an archive.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(has(self.backup) ? 1 : 0) + (has(self.volumeSnapshots) ? 1 : 0) + (has(self.archive) ? 1 : 0) == 1").message("name either a backup or volumeSnapshots or an archive, not several"))]
pub struct RestoreSource {
    /// A completed MessageQueueBackup, of either method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupReference>,
    /// The VolumeSnapshots of one backup that together hold all queues. For a backup whose MessageQueueBackup is gone,
    /// or that comes from another Kubernetes cluster. The operator has annotated them with their contents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 9), inner(length(min = 1, max = 253)))]
    pub volume_snapshots: Vec<String>,
    /// An archive, as of a time, a point or a backup. `{}` is the latest point of the cluster's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveToRestore>,
    /// The storage class for volumes made from the snapshots, or for the scratch volume. Default: the cluster's
    /// `storage.storageClassName`, or else for snapshots the class of the backed-up volumes if it exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,
    /// The size of a volume on which the restored queues are rebuilt from an archive, before they are sent. With only
    /// `storageClassName`, it has the size of a member's volume. With neither, the node's disk is used (an emptyDir).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = Rule::new("self.matches('^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')").message("scratchSize must be a quantity such as 10Gi or 500Mi"))]
    pub scratch_size: Option<String>,
}

/// An archive, and a point in it. The archive is only read. Default: its latest exact point.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("(has(self.time) ? 1 : 0) + (has(self.point) ? 1 : 0) + (has(self.backup) ? 1 : 0) + (has(self.afterFailover) && self.afterFailover ? 1 : 0) <= 1").message("name only one of time, point, backup and afterFailover"))]
pub struct ArchiveToRestore {
    /// Default: the cluster's `archive.store`; with `afterFailover`, its `standby.store`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<ArchiveStore>,
    /// Required if the archive is encrypted. Default: the keys that the cluster's spec has for this store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<ArchiveEncryption>,
    /// Restore the last exact point at or before this time, RFC 3339, such as `2026-12-24T09:41:07Z`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 40), extend("format" = "date-time"))]
    pub time: Option<String>,
    /// Restore the point that has this number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 9_007_199_254_740_991_i64))]
    pub point: Option<i64>,
    /// Restore the backup that has this name in the archive, as `holdfast-broker archive list` shows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub backup: Option<String>,
    /// Restore only the messages that a failover has lost: those that the former primary confirmed after the point from
    /// which its successor continued. The restore waits until the former primary has archived them all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub after_failover: bool,
    /// Accept a point at which restored queues are behind, or one more than 5 s before `time`. With `afterFailover`:
    /// take what the former primary has archived so far. With `replay`: accept holes in the queue's entries.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_partial: bool,
}

/// A queue or topic, and its new place.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct QueueToRestore {
    /// The virtual host that it was in.
    #[serde(default = "root")]
    #[schemars(length(min = 1, max = 255))]
    pub vhost: String,
    /// The name that it had.
    #[schemars(length(min = 1, max = 255))]
    pub name: String,
    /// The existing virtual host to restore it into. Default: the one that it was in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub new_vhost: Option<String>,
    /// Its new name, which must be free. It can be the old one after a deletion.
    #[schemars(length(min = 1, max = 255))]
    pub new_name: String,
}

/// The virtual host that every cluster has.
pub(super) fn root() -> String {
    "/".into()
}

/// A virtual host, and its new name.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct VhostToRestore {
    /// The name that it had.
    #[schemars(length(min = 1, max = 255))]
    pub name: String,
    /// Its new name, which must be free.
    #[schemars(length(min = 1, max = 255))]
    pub new_name: String,
}

/// The phase of a restore.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestorePhase {
    /// Nothing has begun: the cluster, the backup or a snapshot is missing or not ready.
    #[default]
    Pending,
    /// Snapshots or an archive are being read and their data sent to the cluster, where it is still hidden.
    Restoring,
    /// The restore failed, and its partial data is being removed.
    CleaningUp,
    Completed,
    Failed,
}

/// The state of the restore. Only the operator writes it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessageQueueRestoreStatus {
    /// The spec generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    #[serde(default)]
    pub phase: RestorePhase,
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    /// When it completed, or had failed and was cleaned up, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<String>,
    /// Restored queues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queues: Option<i64>,
    /// Restored messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<i64>,
    /// The streams that were not restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub streams_left_out: Option<String>,
    /// What the failover has lost. It is written before anything is appended, and again on completion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_messages: Option<LostMessagesStatus>,
    /// What a completed replay has found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<ReplayStatus>,
    /// The pod that serves the history, while it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_pod: Option<String>,
    /// The snapshots that are read, and those that were unusable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub snapshots: Vec<SnapshotReading>,
    /// The archive that is read, and the point that was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveReading>,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<RestoreFailure>,
    /// The conditions of the restore.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// The archive of a restore. It is recorded at the beginning, so that a later change of the cluster has no effect.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveReading {
    pub store: ArchiveStore,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<ArchiveEncryption>,
    /// The name in the archive of the backup that is read, if one is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// The number of the point that was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<i64>,
    /// The time of that point, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point_time: Option<String>,
    /// By how much that is earlier than the time asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub short_seconds: Option<i64>,
    /// The first 20 queues that were restored with an earlier state or not at all, as `vhost/name`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queues_behind: Vec<String>,
    /// The number of all such queues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queues_behind_count: Option<i64>,
}

/// The state of reading one snapshot.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotReading {
    /// Name of the VolumeSnapshot.
    pub name: String,
    /// The member whose volume it is of; absent if the snapshot has lost its labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    #[serde(default)]
    pub state: ReadingState,
    /// Queues that were sent from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queues: Option<i64>,
    /// Messages that were sent from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<i64>,
    /// The streams that were not restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub streams_left_out: Option<String>,
    /// Why it is unusable, as its reader reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The state of reading a snapshot.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadingState {
    #[default]
    Reading,
    /// This snapshot's share of the data is in the cluster.
    Done,
    /// The snapshot is gone or damaged, or does not have the data.
    Unusable,
}

/// Why a restore failed. Recorded before its partial data is removed.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RestoreFailure {
    /// A reason as in conditions.
    #[schemars(with = "String")]
    pub reason: Reason,
    /// Why the restore failed.
    pub message: String,
    /// When it failed, RFC 3339.
    pub at: String,
}
