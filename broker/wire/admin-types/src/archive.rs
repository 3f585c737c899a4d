//! Admin API types for a cluster's continuous backup, the archive (`/v1/archive`).
//!
//! Times are milliseconds since 1970. Members send each other the archive's status in the same JSON.

use serde::{Deserialize, Serialize};

/// A point of an archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ArchivePoint {
    pub point: u64,
    pub time_ms: u64,
}

impl ArchivePoint {
    /// The name of the fencing record of a standby that took over at this point. An archive has at most one.
    pub fn fencing_record(self) -> String {
        format!("{}-{}", self.point, self.time_ms)
    }
}

/// `GET /v1/archive`, and a part of the health of a member that has an archive in its configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ArchiveStatus {
    pub url: String,
    /// This member writes the pages. The others repeat what it last told them, with their own backlog.
    pub coordinator: bool,
    pub continuous: bool,
    pub state: ArchiveState,
    /// Unless the archive is healthy: what failed, and what to do.
    pub message: Option<String>,
    /// A restore is possible from the first point to the last, except in the gaps.
    pub first_point: Option<ArchivePoint>,
    pub last_point: Option<ArchivePoint>,
    pub last_exact_point: Option<ArchivePoint>,
    /// The newest 20, oldest first.
    pub gaps: Vec<ArchiveGap>,
    pub queues_behind: NamedQueues,
    /// What this member keeps only because the archive lacks it.
    pub backlog_bytes: u64,
    pub max_backlog_bytes: u64,
    /// The backups that the store keeps.
    pub backups: Vec<ArchiveBackup>,
    pub hand_over: Option<HandOver>,
    pub superseded: Option<Superseded>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ArchiveState {
    /// The store has not answered yet, or the first base is not complete.
    #[default]
    Starting,
    Healthy,
    /// A member is too old for an archive, or has none or another in its configuration.
    WaitingForMembers,
    StoreUnreachable,
    StoreRefuses,
    /// Another cluster writes to this URL.
    ArchiveTaken,
    WrongKey,
    ArchiveDamaged,
    Lagging,
    QueuesBehind,
    /// A state that only a newer broker knows.
    #[serde(other)]
    Unknown,
}

/// A time without an exact point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ArchiveGap {
    pub from_ms: u64,
    /// None while it lasts.
    pub to_ms: Option<u64>,
}

/// Some queues.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NamedQueues {
    pub count: u64,
    /// The first 20, as `vhost/name`.
    pub names: Vec<String>,
}

impl From<Vec<String>> for NamedQueues {
    fn from(all: Vec<String>) -> Self {
        Self { count: all.len() as u64, names: all.into_iter().take(20).collect() }
    }
}

/// Shows the first five names, and how many more there are.
impl std::fmt::Display for NamedQueues {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let shown = &self.names[..self.names.len().min(5)];
        match self.count.saturating_sub(shown.len() as u64) {
            0 => f.write_str(&shown.join(", ")),
            more => write!(f, "{} and {more} more", shown.join(", ")),
        }
    }
}

/// `PUT /v1/archive/backups/{name}`: begins a backup, or says how far it is. Repeat it until the backup has a point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ArchiveBackupRequest {
    /// Accept a point with queues behind, instead of waiting for an exact one.
    pub allow_partial: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ArchiveBackup {
    pub name: String,
    /// None until the store keeps the backup.
    pub point: Option<ArchivePoint>,
    /// The size of its base, before compression.
    pub bytes: u64,
    /// The number of its queues. This and `queues_behind` are known only to the coordinator that has made the backup.
    pub queues: Option<u64>,
    pub queues_behind: NamedQueues,
    /// What an unfinished backup waits for.
    pub waits_for: Option<String>,
}

/// `PUT /v1/archive/hand-over`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HandOverRequest {
    /// Names this attempt: the same id again changes nothing, also after the attempt was given up. None takes a
    /// hand-over back, unless a successor has claimed the archive.
    pub id: Option<String>,
}

/// The last hand-over that was asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HandOver {
    pub id: String,
    pub stage: HandOverStage,
    pub message: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HandOverStage {
    /// Clients are refused, and the last point is not stored yet.
    #[default]
    Closing,
    /// The store has the last point, and a standby may switch over.
    HandedOver,
    /// Clients are refused until the store has the page that takes it back.
    TakingBack,
    /// The cluster serves again, as it was asked to.
    TakenBack,
    /// The cluster serves again, since it could not store an exact point in time.
    GivenUp,
}

/// A successor has claimed the archive. This cluster refuses clients for good.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Superseded {
    /// The successor's name.
    pub by: String,
    pub promotion: Promotion,
    /// From where the successor went on.
    pub point: ArchivePoint,
    /// What this cluster had after that point is in the store, too.
    pub tail_archived: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Promotion {
    /// Waits for the primary's hand-over, and loses nothing.
    #[default]
    Switchover,
    /// Goes on from the last point in the store.
    Failover,
    /// Goes on from what the standby has, without the store.
    ForcedFailover,
}
