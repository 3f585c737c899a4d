//! The state of the cluster's archive. Its JSON is that of `GET /v1/archive`, whose types in the crate `holdfast-admin`
//! describe the fields. Members tell it to each other in the same form. Times are milliseconds since 1970.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ArchiveStatus {
    pub url: String,
    pub coordinator: bool,
    pub continuous: bool,
    pub state: ArchiveState,
    pub message: Option<String>,
    pub first_point: Option<ArchivePoint>,
    pub last_point: Option<ArchivePoint>,
    pub last_exact_point: Option<ArchivePoint>,
    pub gaps: Vec<ArchiveGap>,
    pub queues_behind: NamedQueues,
    pub backlog_bytes: u64,
    pub max_backlog_bytes: u64,
    pub backups: Vec<ArchiveBackup>,
    pub hand_over: Option<HandOver>,
    pub superseded: Option<Superseded>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ArchiveState {
    #[default]
    Starting,
    Healthy,
    WaitingForMembers,
    StoreUnreachable,
    StoreRefuses,
    ArchiveTaken,
    WrongKey,
    ArchiveDamaged,
    Lagging,
    QueuesBehind,
    /// A state that only the coordinator's newer build knows.
    #[serde(other)]
    Unknown,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchivePoint {
    pub point: u64,
    pub time_ms: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveGap {
    pub from_ms: u64,
    pub to_ms: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedQueues {
    pub count: u64,
    /// The first 20, as `vhost/name`.
    pub names: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ArchiveBackup {
    pub name: String,
    pub point: Option<ArchivePoint>,
    pub bytes: u64,
    pub queues: Option<u64>,
    pub queues_behind: NamedQueues,
    pub waits_for: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandOver {
    pub id: String,
    pub stage: HandOverStage,
    pub message: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HandOverStage {
    Closing,
    HandedOver,
    TakingBack,
    TakenBack,
    GivenUp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Superseded {
    pub by: String,
    pub promotion: Promotion,
    pub point: ArchivePoint,
    pub tail_archived: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Promotion {
    Switchover,
    Failover,
    ForcedFailover,
}
