//! Admin API types for bootstrap, membership, the replication factor, and rebalancing.

use serde::{Deserialize, Serialize};

use crate::{Credentials, KnownMember, OffsetGap};

/// Bootstraps the cluster. Repeating it with the same `cluster_id` does no harm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Bootstrap {
    pub cluster_id: String,
    pub members: Vec<ExpectedMember>,
    pub user: Credentials,
    #[serde(default = "three")]
    pub default_replication_factor: u8,
    /// How many replicas must have a message on disk before it is confirmed; 0 stands for a majority.
    #[serde(default)]
    pub default_min_in_sync_replicas: u8,
    /// Only for a restore or a failover. Default: offsets jump.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset_gap: Option<OffsetGap>,
}

fn three() -> u8 {
    3
}

/// The complete list of members that the cluster should have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExpectedMembers {
    pub members: Vec<ExpectedMember>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExpectedMember {
    pub name: String,
    /// `host:port` of the member's peer listener.
    pub address: String,
    /// If missing, a known member keeps its zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownMembers {
    pub members: Vec<KnownMember>,
}

/// The defaults for queues without a policy. Values that are left out do not change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Replication {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_min_in_sync_replicas: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_replication_factor: Option<u8>,
}

/// What only the leader of the metadata group knows about moving replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Rebalance {
    /// The members that were asked to leave. This cannot be undone.
    pub leaving: Vec<String>,
    /// At most 100 running and held moves, then the next ones, then the last 20 finished ones.
    pub moves: Vec<Move>,
    /// How many groups of queues do not have their target replicas.
    pub unsettled: usize,
    /// How many of these wait for their turn.
    pub waiting: usize,
    /// Does the metadata group have its target replicas?
    pub metadata_settled: bool,
    /// What is done to spread replicas evenly, or why nothing is.
    pub replicas: String,
    /// The same for leaders.
    pub leaders: String,
    /// What a removal lacks that this member has rejected in the last ten minutes, or else what the moves lack.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shortages: Vec<crate::SpaceShortage>,
}

/// A group that changes its replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Move {
    pub group: u64,
    /// The group's queues, as `vhost/name`; empty for the metadata group.
    pub queues: Vec<String>,
    /// The members that have a replica now.
    pub from: Vec<String>,
    /// The members that should have one.
    pub to: Vec<String>,
    pub state: MoveState,
    /// The present step, or the reason why the move is held.
    pub why: String,
    /// When the move was first permitted, in milliseconds since 1970; 0 if it was not yet.
    pub since_ms: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MoveState {
    /// The move has not begun. It is planned next, to spread replicas more evenly.
    Next,
    Running,
    /// The move is blocked, and is tried again every few seconds.
    Held,
    Done,
    /// A state that only a newer broker has.
    #[default]
    #[serde(other)]
    Unknown,
}
