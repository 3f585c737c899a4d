//! The request and response types of the admin API for taking backups (`/v1/backup/barriers`).
//!
//! Members agree on a consistent position in all queues (a *barrier*). They keep the files for that position until the
//! backup has copied them (a *hold*).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// `POST /v1/backup/barriers`: takes a barrier, and has all members hold its files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BarrierRequest {
    /// The name of the backup: at most 64 letters, digits, `-`, `_` and `.`, beginning with a letter or digit.
    pub id: String,
    #[serde(default = "default_hold_seconds")]
    pub hold_seconds: u64,
    /// Leave out queues without a majority, instead of failing.
    #[serde(default)]
    pub allow_partial: bool,
}

/// How long a hold lasts by default: enough to snapshot cloud volumes.
fn default_hold_seconds() -> u64 {
    600
}

/// The hold expires after this time from now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HoldRenewal {
    pub hold_seconds: u64,
}

/// A barrier: a consistent cut through all queues.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Barrier {
    pub id: String,
    pub cluster_id: String,
    pub cluster_epoch: u64,
    /// Milliseconds since 1970.
    pub taken_at_ms: u64,
    /// How long all confirms and deliveries were held back to take the barrier.
    pub pause_ms: u64,
    /// SHA-256 of the manifest, hexadecimal. All members that hold files have the same manifest.
    pub manifest_sha256: String,
    pub totals: BarrierTotals,
    pub missing: Vec<MissingRaftGroup>,
    /// Members that hold files.
    pub members: BTreeSet<String>,
    /// For the metadata and each queue, the set of members with a complete replica. Equal sets are listed once.
    pub holders: Vec<BTreeSet<String>>,
}

/// `GET /v1/backup/barriers`: a member's holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holds {
    pub holds: Vec<Hold>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Hold {
    pub id: String,
    pub member: String,
    /// Milliseconds since 1970.
    pub expires_at_ms: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BarrierTotals {
    pub groups: u64,
    pub queues: u64,
    pub messages: u64,
    pub message_bytes: u64,
    pub files: u64,
    pub file_bytes: u64,
}

/// A group that the barrier left out because the group had no majority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MissingRaftGroup {
    pub group: u64,
    /// Its queues, as `vhost/name`.
    pub queues: Vec<String>,
}
