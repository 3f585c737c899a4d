//! Admin API types for restoring a backup into a member with an empty disk (`/v1/restore`), or into a running cluster
//! (`/v1/restore-in-place`).

use serde::{Deserialize, Serialize};

/// How much of a backup a blank member has received.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RestoreProgress {
    /// The barrier whose files the member receives.
    pub backup: Option<String>,
    pub manifest_sha256: Option<String>,
    /// The cluster that the restore has bootstrapped.
    pub cluster_id: Option<String>,
    pub state: RestoreState,
    pub files_present: u64,
    pub bytes_present: u64,
    pub bytes_needed: u64,
    /// How many groups are in none of the complete copies.
    pub uncovered_groups: u64,
    pub error: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RestoreState {
    /// Nothing was received yet.
    #[default]
    None,
    Receiving,
    /// Every queue is complete.
    Complete,
    /// The member is writing its own journal from the received files.
    Building,
    /// The received files are unusable.
    Failed,
    /// The member belongs to the cluster, or will after its restart.
    Done,
}

/// Which files of one member's copy have arrived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedFiles {
    /// Should the missing ones be sent?
    pub needed: bool,
    /// If set, they are needed only if the copy of another member remains incomplete: ask again before sending them.
    #[serde(default)]
    pub later: bool,
    /// In the order of the manifest.
    pub files: Vec<ReceivedFile>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedFile {
    pub name: String,
    pub present: bool,
}

/// The reply to a step of a restore in place. Its fields are set if the step concerns the messages of a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StepDone {
    /// How many messages the queue has so far; 0 once it is complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub complete: Option<bool>,
    /// Only in the reply to the step that asks for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub streams: Option<StreamsProgress>,
}

/// What the processes that share the restore of a topic or of streams learn from each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StreamsProgress {
    /// Then only `streams` is set.
    pub complete: bool,
    /// By their new names: their ids in the backup.
    pub streams: std::collections::BTreeMap<String, u64>,
    pub is_super_stream: bool,
    /// The name under which Kafka clients knew the streams, if it changes.
    pub former_topic: Option<String>,
    /// How open transactions were decided, as the process that has read Kafka's groups has encoded it.
    pub decisions: Option<Vec<u8>>,
    /// Whether the offsets of Kafka's groups are stored.
    pub has_offsets: bool,
}

/// The restore in place that has created a queue or virtual host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreId {
    pub id: String,
}

/// `POST /v1/lost-messages`: how far a queue has the messages that a failover has lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LostProgress {
    /// Whether the cluster has a durable queue of that name.
    pub exists: bool,
    /// The position of the last message that it has taken, or 0.
    pub position: u128,
    /// What it takes before it reaches a length limit.
    pub room_messages: u64,
    pub room_bytes: u64,
}
