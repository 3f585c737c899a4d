//! The custom resource `MessageQueueBackup` (`mqb`), which represents one consistent backup of a cluster.
//!
//! A backup is either a set of volume snapshots, or a point in time that is retained in the cluster's continuous
//! backup. The snapshots are of members that together have every queue.
//!
//! This file has only the types. Their methods are in `messagequeuebackup_ext`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ArchiveEncryption, ArchiveStore};

/// One consistent copy of a cluster. Its spec is immutable: create another backup instead.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "holdfast.dev",
    version = "v1alpha1",
    kind = "MessageQueueBackup",
    plural = "messagequeuebackups",
    shortname = "mqb",
    category = "messagequeue",
    namespaced,
    doc = "One consistent copy of a MessageQueueCluster. Its spec is immutable: create another backup instead.",
    status = "MessageQueueBackupStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Messages", type_ = "integer", json_path = ".status.totals.messages"),
    printcolumn(name = "Queues", type_ = "integer", json_path = ".status.totals.queues"),
    printcolumn(name = "Completed", type_ = "date", json_path = ".status.completedAt"),
    printcolumn(name = "Verified", type_ = "string", json_path = ".status.verification.result"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Method", type_ = "string", json_path = ".spec.method", priority = 1),
    printcolumn(name = "Point-Time", type_ = "string", json_path = ".status.archive.pointTime", priority = 1),
    printcolumn(name = "Pause-Ms", type_ = "integer", json_path = ".status.barrier.pauseMs", priority = 1),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason", priority = 1),
    validation = Rule::new("size(self.metadata.name) <= 60")
        .message("metadata.name has more than 60 characters: names of snapshots are made from it; use a shorter one"),
    validation = Rule::new("self.spec == oldSelf.spec")
        .message("a backup's spec cannot change: make another MessageQueueBackup")
)]
#[serde(rename_all = "camelCase")]
pub struct MessageQueueBackupSpec {
    /// The cluster to back up.
    pub cluster: ClusterReference,

    #[serde(flatten)]
    pub template: MessageQueueBackupTemplate,

    /// Verifies the completed backup by a test restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<VerificationSpec>,
}

/// How a backup is verified. A cluster of one member, with its own identity, is created from the backup, and deleted
/// afterwards. Its broker compares what it reads with the checksums that the backed-up cluster's brokers recorded. Its
/// pod follows the backed-up cluster's `spec.pod`, but has none of its labels. It never writes to an archive.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct VerificationSpec {
    /// Timeout of the test restore, in seconds. The wait for other verifications and for repairs does not count.
    #[serde(default = "verification_deadline_seconds")]
    #[schemars(range(min = 10, max = 86400))]
    pub deadline_seconds: i32,
    /// Size of the volume. Default: twice the size of all snapshotted volumes, since the received files and the
    /// restored data are there at the same time. For `method: Archive`: the size of a member's volume plus twice the
    /// size of the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 20))]
    #[x_kube(validation = Rule::new("self.matches('^[0-9]+([.][0-9]+)?(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?$')").message("storageSize must be a quantity such as 10Gi or 500Mi"))]
    pub storage_size: Option<String>,
    /// Storage class of that volume and of the volumes made from the snapshots. Default: the backed-up cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,
}

fn verification_deadline_seconds() -> i32 {
    3600
}

/// A cluster in the same namespace.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ClusterReference {
    /// The name of the MessageQueueCluster.
    #[schemars(length(min = 1, max = 40))]
    pub name: String,
}

/// How a backup is made; all of the spec but the cluster.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
// The API server fills in the defaults of `volumeSnapshot` before it checks this rule.
#[x_kube(validation = Rule::new("self.method != 'Archive' || !(has(self.volumeSnapshot.className) || has(self.volumeSnapshot.labels) || has(self.volumeSnapshot.errorTimeoutSeconds) || self.volumeSnapshot.members != 'Covering' || self.volumeSnapshot.holdUntil != 'Cut' || self.volumeSnapshot.owner != 'Backup')")
    .message("volumeSnapshot has no effect with method Archive: remove it"))]
pub struct MessageQueueBackupTemplate {
    /// Where the copy is stored.
    #[serde(default)]
    pub method: BackupMethod,

    /// For `method: VolumeSnapshot`.
    #[serde(default)]
    pub volume_snapshot: VolumeSnapshotSpec,

    /// Leave queues without quorum out, and list them in the status, instead of failing. With `method: Archive`, the
    /// backup may have an earlier state of them.
    #[serde(default)]
    pub allow_partial: bool,

    /// Timeout of the backup, in seconds.
    #[serde(default = "deadline_seconds")]
    #[schemars(range(min = 10, max = 86400))]
    pub deadline_seconds: i32,

    /// Retries after a failed attempt, within the deadline: after a minute, then after ten, or earlier if the deadline
    /// is near.
    #[serde(default = "retries")]
    #[schemars(range(min = 0, max = 10))]
    pub retries: i32,
}

/// An hour: the slower cloud providers need that for a snapshot of some hundred gigabytes.
fn deadline_seconds() -> i32 {
    3600
}

fn retries() -> i32 {
    2
}

impl Default for MessageQueueBackupTemplate {
    fn default() -> Self {
        Self {
            method: BackupMethod::default(),
            volume_snapshot: VolumeSnapshotSpec::default(),
            allow_partial: false,
            deadline_seconds: deadline_seconds(),
            retries: retries(),
        }
    }
}

/// Where a backup's copy is stored.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BackupMethod {
    /// Snapshots of members' volumes, by the storage's CSI driver.
    #[default]
    VolumeSnapshot,
    /// The bucket of the cluster's `spec.archive`. It needs no CSI driver. The bucket keeps a completed backup until a
    /// schedule's retention or `holdfast-broker archive release` releases it, also if this object is deleted.
    Archive,
}

/// How the snapshots are made.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct VolumeSnapshotSpec {
    /// The VolumeSnapshotClass. Default: the default class of the volumes' driver, or its only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub class_name: Option<String>,

    /// Which members' volumes are snapshotted.
    #[serde(default)]
    pub members: SnapshotMembers,

    /// Until when the brokers hold the files of the backup unchanged.
    #[serde(default)]
    pub hold_until: HoldUntil,

    /// Seconds before the attempt fails while a snapshot is not taken because of storage errors, a quota, or a
    /// snapshot-controller that is down.
    /// Default: 300. The deadline still applies, and a nearly full disk still ends the attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 86400))]
    pub error_timeout_seconds: Option<i32>,

    /// The owner of the snapshots: they are deleted with it.
    #[serde(default)]
    pub owner: SnapshotOwner,

    /// Labels for the snapshots, besides the operator's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "super::custom_schemas::labels")]
    pub labels: BTreeMap<String, String>,
}

/// Which members' volumes are snapshotted.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SnapshotMembers {
    /// The fewest members that together hold every queue twice (once if it has only one replica), spread over zones.
    #[default]
    Covering,
    /// All members that respond.
    All,
}

/// Until when the brokers hold the files of the backup unchanged.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HoldUntil {
    /// Until every snapshot has a `creationTime`. Only for classes whose snapshots no longer read the live volume after
    /// that time.
    #[default]
    Cut,
    /// Until every snapshot is `readyToUse`, for classes that copy the live volume after `creationTime`.
    ReadyToUse,
}

/// The owner of the snapshots.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SnapshotOwner {
    /// They are deleted with this MessageQueueBackup.
    #[default]
    Backup,
    /// They are deleted with the MessageQueueCluster.
    Cluster,
    /// They stay, with their labels and annotations, until they are deleted directly.
    None,
}

/// The phase of a backup.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BackupPhase {
    /// No attempt is under way. The condition Ready says what the first or next attempt waits for.
    #[default]
    Pending,
    /// The brokers take the barrier, a consistent cut through all queues.
    Barrier,
    /// The brokers hold their files while the storage takes the snapshots.
    Cutting,
    /// Every snapshot is taken and all holds are released; the storage completes the snapshots.
    Finishing,
    /// With `method: Archive`: the brokers write to the bucket what the backup needs.
    Archiving,
    Completed,
    Failed,
}

/// The state of the backup. Only the operator writes it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessageQueueBackupStatus {
    /// The spec generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    #[serde(default)]
    pub phase: BackupPhase,
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<String>,
    /// The current attempt, from 1.
    #[serde(default)]
    pub attempt: i32,
    /// Why earlier attempts failed, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<String>,
    /// Members whose volumes could not be snapshotted, newest first. A retry chooses others where it can.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_members: Vec<String>,
    /// If this object was imported or copied: the UID of the MessageQueueBackup that took the backup. A copy never
    /// deletes snapshots or releases an archive point, and retention ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_of: Option<String>,
    /// When the next attempt begins, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<String>,
    /// The consistent cut through all queues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub barrier: Option<BarrierStatus>,
    /// With `method: Archive`: where the backup is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchivedBackup>,
    /// The contents of the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub totals: Option<BackupTotals>,
    #[serde(flatten)]
    pub left_out: LeftOut,
    /// The cluster at the time of the backup, as a restore needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<BackedUpCluster>,
    /// The verification of the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<VerificationStatus>,
    /// The VolumeSnapshots of the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub snapshots: Vec<SnapshotStatus>,
    /// The conditions of the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// The consistent cut that the brokers took through all queues.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BarrierStatus {
    /// The barrier's id on the brokers. Recorded before they are asked.
    pub id: String,
    /// The members that were asked to hold files, and have to be told when to release them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub asked: Vec<String>,
    /// When it was taken, RFC 3339. Everything confirmed before is in the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// For how long nothing was confirmed or delivered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_ms: Option<i64>,
    /// SHA-256 of the manifest, hexadecimal. The manifest is a file on every snapshotted volume. It lists all files of
    /// the backup with their checksums, and the contents of each queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifest_sha256: Option<String>,
    /// Sets of snapshotted members. The snapshots of one member from each set hold all queues.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<Vec<String>>,
    /// Since when a member that has to hold files has not responded, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent_since: Option<String>,
    /// When all members were told to release their holds, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_at: Option<String>,
}

/// A backup in an archive. `store`, `encryption` and `name` are all that a restore needs, in any Kubernetes cluster.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ArchivedBackup {
    pub store: ArchiveStore,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<ArchiveEncryption>,
    /// The backup's name in the archive. Recorded before the brokers are asked.
    pub name: String,
    /// The number of its point. Absent until the bucket keeps the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point: Option<i64>,
    /// The time of its point, RFC 3339. Everything confirmed before is in the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point_time: Option<String>,
    /// The size of its base, before compression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<i64>,
}

/// The verification of a backup.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct VerificationStatus {
    #[serde(default)]
    pub result: VerificationResult,
    /// The MessageQueueCluster that is created for it and deleted afterwards. Empty while the verification waits.
    pub cluster: String,
    /// RFC 3339.
    pub started_at: String,
    /// RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<String>,
    /// Seconds from the request for the cluster until it served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<i64>,
    /// Messages that were restored and verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<i64>,
    /// The progress, the damage, or why the verification failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// The result of a verification.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VerificationResult {
    #[default]
    Running,
    /// Every queue was restored as it was.
    Verified,
    /// A file, object or queue differs from its checksum. Intact queues can still be restored.
    Damaged,
    /// The verification could not run.
    Failed,
}

/// The contents of a backup.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupTotals {
    /// The number of queues.
    #[serde(default)]
    pub queues: i64,
    /// With `method: Archive`, only a verification counts them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<i64>,
    /// Size of the message bodies. Absent with `method: Archive`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<i64>,
}

/// Queues that a backup does not contain (`allowPartial`).
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct LeftOut {
    /// Queues that are not in the backup because they had no quorum, as `vhost/name`; at most 20.
    #[serde(rename = "leftOut", default, skip_serializing_if = "Vec::is_empty")]
    pub queues: Vec<String>,
    /// The number of all queues that are not in the backup.
    #[serde(rename = "leftOutCount", default)]
    pub count: i64,
}

/// The backed-up cluster.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackedUpCluster {
    /// The cluster's `status.clusterID`.
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// The number of members.
    pub members: i32,
    /// Size of each volume.
    pub storage_size: String,
    /// The storage class of the snapshotted volumes. With `method: Archive`, the one that the cluster names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class_name: Option<String>,
    /// The broker image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The number of replicas of a queue without a policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication_factor: Option<i32>,
}

/// The snapshot of one member's volume.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotStatus {
    /// Name of the VolumeSnapshot.
    pub name: String,
    /// The member whose volume is snapshotted.
    pub member: String,
    /// The zone of that member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// When the storage took it, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creation_time: Option<String>,
    /// Whether a volume can be restored from the snapshot, as the storage reports it.
    #[serde(default)]
    pub ready_to_use: bool,
    /// The minimum size of a volume that is restored from the snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_size: Option<String>,
    /// The storage's error message, or why the request has not reached the storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Since when the snapshot has had errors, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_since: Option<String>,
}
