//! The custom resource `MessageQueueBackupSchedule` (`mqbs`), which creates backups on a cron schedule and deletes old
//! ones.
//!
//! This file has only the types. Their methods are in `messagequeuebackupschedule_ext`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::messagequeuebackup::{ClusterReference, MessageQueueBackupTemplate, VerificationSpec};

/// Creates a `MessageQueueBackup` at the times of a cron expression, and deletes those that are not kept.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "holdfast.dev",
    version = "v1alpha1",
    kind = "MessageQueueBackupSchedule",
    plural = "messagequeuebackupschedules",
    shortname = "mqbs",
    category = "messagequeue",
    namespaced,
    doc = "Creates a MessageQueueBackup at the times of a cron expression, and deletes those that are not kept.",
    status = "MessageQueueBackupScheduleStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster.name"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Suspend", type_ = "boolean", json_path = ".spec.suspend"),
    printcolumn(name = "Last", type_ = "date", json_path = ".status.lastScheduleTime"),
    printcolumn(name = "Last-Completed", type_ = "string", json_path = ".status.lastCompleted.name"),
    printcolumn(
        name = "Healthy",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"BackupHealthy\")].status"
    ),
    printcolumn(
        name = "Verified",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"BackupVerified\")].status"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Zone", type_ = "string", json_path = ".spec.timeZone", priority = 1),
    printcolumn(name = "Next", type_ = "string", json_path = ".status.nextScheduleTime", priority = 1),
    validation = Rule::new("size(self.metadata.name) <= 40")
        .message("metadata.name has more than 40 characters: names of backups and snapshots are made from it; use a shorter one")
)]
#[serde(rename_all = "camelCase")]
pub struct MessageQueueBackupScheduleSpec {
    /// The cluster to back up.
    pub cluster: ClusterReference,

    /// When backups are due: minute, hour, day of month, month, day of week, as in cron(5), or `@daily` and the like. A
    /// time that a clock change skips is due right after the change; one that it repeats is due once.
    #[schemars(length(min = 1, max = 100))]
    #[x_kube(validation = Rule::new("self.matches('^@(yearly|annually|monthly|weekly|daily|hourly)$') || self.matches('^([^ ]+ ){4}[^ ]+$')")
        .message("schedule has five fields with one space between them, such as '0 3 * * *' (minute, hour, day of month, month, day of week)"))]
    pub schedule: String,

    /// The time zone of `schedule` and of the days, weeks and months of `retention`, by its IANA name.
    #[serde(default = "utc")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,

    /// While true, no backup is created and none is deleted.
    #[serde(default)]
    pub suspend: bool,

    /// Create the first backup as soon as the schedule exists.
    #[serde(default)]
    pub immediate: bool,

    /// What happens when a backup is due while the last one is still running.
    #[serde(default)]
    pub concurrency_policy: ConcurrencyPolicy,

    /// Which completed backups are kept: all that at least one of these rules keeps, and always the newest.
    /// Backups of an earlier cluster with the same name are never deleted. Default: all.
    /// A backup of method Archive is released in the bucket first, so it stays while its cluster cannot do that.
    #[serde(default)]
    pub retention: RetentionSpec,

    /// Number of failed backups that are kept, newest first. If `retention` has a rule, damaged backups count as
    /// failed.
    #[serde(default = "failed_limit")]
    #[schemars(range(min = 0, max = 100))]
    pub failed_history_limit: i32,

    /// Delete the snapshots of pruned backups and failed attempts from the storage, even if their VolumeSnapshotClass
    /// has `deletionPolicy: Retain`. Snapshots of backups that were deleted in any other way stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete_retained_snapshots: Option<bool>,

    /// Verifies backups by test restores.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<ScheduledVerificationSpec>,

    /// How each backup is made.
    #[serde(default)]
    pub backup: MessageQueueBackupTemplate,
}

/// Which backups are verified, and how.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ScheduledVerificationSpec {
    /// Verify every Nth backup.
    #[serde(default = "each")]
    #[schemars(range(min = 1, max = 1000))]
    pub every: i32,
    #[serde(flatten)]
    pub how: VerificationSpec,
}

fn each() -> i32 {
    1
}

fn utc() -> String {
    "Etc/UTC".into()
}

/// By default, three failed backups are kept. (A CronJob keeps only one failed Job.)
fn failed_limit() -> i32 {
    3
}

/// What happens when a backup is due while the last one is still running.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConcurrencyPolicy {
    /// No new one is created.
    #[default]
    Forbid,
    /// The one in progress is deleted, and the new one is created.
    Replace,
}

/// Which completed backups are kept.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RetentionSpec {
    /// Keep the newest N backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub count: Option<i32>,
    /// Keep all backups that are younger than N days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 36500))]
    pub days: Option<i32>,
    /// Keep the newest backup of each day, for the last N days that have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub daily: Option<i32>,
    /// Keep the newest backup of each week (from Monday), for the last N weeks that have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub weekly: Option<i32>,
    /// Keep the newest backup of each month, for the last N months that have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub monthly: Option<i32>,
}

/// The state of the schedule. Only the operator writes it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessageQueueBackupScheduleStatus {
    /// The spec generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The last due time that was handled, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_schedule_time: Option<String>,
    /// The next due time, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_schedule_time: Option<String>,
    /// When the last suspension of the schedule, or the cluster's last hibernation or time as a standby, ended, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumed_at: Option<String>,
    /// The newest backup that completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_completed: Option<BackupMention>,
    /// The newest verified backup. `retention` never deletes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified: Option<BackupMention>,
    /// The newest backup that failed, or had a defect and was deleted, if it is newer than `lastCompleted`. It may no
    /// longer exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failed: Option<BackupMention>,
    /// The backup in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active: Option<String>,
    /// Completed backups of this schedule that exist.
    #[serde(default)]
    pub kept: i32,
    /// The conditions of the schedule.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// A backup, by name.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupMention {
    /// The name of the MessageQueueBackup.
    pub name: String,
    /// When it completed, failed or was verified, RFC 3339.
    pub at: String,
}
