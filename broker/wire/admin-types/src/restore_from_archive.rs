//! Admin API types for restoring a cluster from a backup archive, and for running a standby cluster that keeps reading
//! the primary's archive.
//!
//! The requests (`/v1/source`) go to a member with an empty disk. An archive is a continuous backup.

use serde::{Deserialize, Serialize};

use crate::{ArchivePoint, Bootstrap, NamedQueues, Promotion};

/// `PUT /v1/source`. The same order again changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SourceOrder {
    pub until: Until,
    /// Accept a point with queues behind, or one more than 5 s before the time.
    #[serde(default)]
    pub allow_partial: bool,
    /// Withdraws a promotion that has not claimed the archive yet. It is no part of the order that the member keeps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cancel_promotion: bool,
}

/// How far an archive is read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Until {
    /// A standby: every new point, until it is promoted.
    Promoted,
    Latest,
    /// Milliseconds since 1970.
    TimeMs(u64),
    Point(u64),
    Backup(String),
}

/// `POST /v1/source/apply`: makes the member the bootstrap member of a cluster with what it has read.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApplySourceRequest {
    /// A user without a name keeps the archive's users, and a replication factor of 0 its defaults for queues.
    pub bootstrap: Bootstrap,
    /// Required for a standby, and refused for a restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promotion: Option<Promotion>,
    /// The name by which the former primary calls its successor.
    #[serde(default)]
    pub name: String,
    /// Accept a failover with queues behind.
    #[serde(default)]
    pub allow_partial: bool,
}

/// `GET /v1/source`, and a part of the health of a member that reads an archive or has bootstrapped its cluster with
/// one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SourceProgress {
    pub stage: SourceStage,
    /// The order that is carried out.
    pub order: Option<SourceOrder>,
    /// What hinders it. The member keeps trying.
    pub trouble: Option<SourceProblem>,
    /// What failed, and what to do.
    pub message: Option<String>,
    /// The cluster that wrote the archive.
    pub source_cluster_id: Option<String>,
    /// The point that the member has; in `Done`, the one from which the cluster went on.
    pub point: Option<ArchivePoint>,
    /// By how much that point is earlier than the time asked for. For a standby: than now.
    pub lag_ms: u64,
    pub queues_behind: NamedQueues,
    pub bytes_read: u64,
    /// What the member has at `point`.
    pub queues: u64,
    pub messages: u64,
    pub message_bytes: u64,
    /// The primary has handed over, and the standby has its last point.
    pub handed_over: bool,
    /// The promotion that was asked for or done.
    pub promotion: Option<Promotion>,
    /// The cluster that was bootstrapped, and when, in milliseconds since 1970.
    pub cluster_id: Option<String>,
    pub founded_at_ms: Option<u64>,
    /// After a forced failover, the store does not have the claim yet, so the former primary may still serve.
    pub unfenced: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SourceStage {
    /// No order was given.
    #[default]
    None,
    /// On the way to the point of a restore, or to a standby's first.
    Reading,
    /// A restore has its point, and can be applied.
    Complete,
    /// A standby has a point, and reads the later ones.
    Following,
    /// An apply is under way. A switchover waits here for the hand-over.
    Founding,
    /// The member belongs to the new cluster, or will after its restart.
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SourceProblem {
    StoreUnreachable,
    StoreRefuses,
    WrongKey,
    ArchiveDamaged,
    /// The archive has a newer format or machine version than this build.
    NeedsUpgrade,
    /// The archive is empty, or lacks the time, point or backup.
    NotThere,
    NeedsAllowPartial,
    /// The newest point is older than a minute.
    SourceSilent,
    WaitsForHandOver,
    /// Another standby has claimed the archive. This one is never promoted.
    ClaimedByAnother,
    /// The archive that the new cluster would write is unusable, or has pages already.
    OwnArchiveUnusable,
    DiskTrouble,
    #[serde(other)]
    Unknown,
}
