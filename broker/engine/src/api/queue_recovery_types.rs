//! The admin API's types that describe a plan to recover queues that have permanently lost quorum.
//!
//! `backup_recovery/queue_recovery` makes the plan. The plan for a whole cluster describes queues, copies and losses
//! with the same types.

use holdfast_manifests::forced_recovery_types::is_zero;
pub(crate) use holdfast_manifests::forced_recovery_types::{Outcome, Position, QueueInventory};
use serde::{Deserialize, Serialize};

use crate::peer_protocol::raft_group_ids::GroupIncarnation;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct QueueScope {
    /// Whether to include queues that may regain their majority when unreachable members come back.
    pub even_if_away: bool,
    /// The virtual host and name of a single queue.
    pub queue: Option<(String, String)>,
    /// How many offsets the streams skip, instead of a jump. It does not change the plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset_gap: Option<u64>,
}

/// The same reports give the same plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueuePlan {
    pub groups: Vec<RaftGroupRecoveryPlan>,
    /// Queues that are left alone, because unreachable members may bring back the majority or the only copy.
    pub waiting: Vec<BlockedQueue>,
    /// Queues that are left alone, because they would lose messages that can still be read from a damaged copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged: Vec<DamagedQueue>,
}

/// A queue that waits for unreachable members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BlockedQueue {
    pub vhost: String,
    pub name: String,
    /// The names of these members.
    pub away: Vec<String>,
}

/// A queue with only damaged copies. This recovery needs an intact copy, but most of a damaged one can be read in other
/// ways.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DamagedQueue {
    pub vhost: String,
    pub name: String,
    pub copies: Vec<KnownCopy>,
}

impl DamagedQueue {
    /// Advice for a queue that has only damaged copies.
    pub const REMEDY: &str = "to go on with what can be read of it, stop the members and recover the cluster as a whole, with \
                              `holdfast-broker recover plan`; to give its messages up, delete the queue";

    /// Describes which copies are damaged, and how.
    #[must_use]
    pub fn describe(&self) -> String {
        let copy =
            |copy: &KnownCopy| format!("that of {} ({})", copy.member, copy.damage.as_deref().unwrap_or("damaged"));
        let copies: Vec<String> = self.copies.iter().map(copy).collect();
        format!("queue '{}' in vhost '{}' has no whole copy; damaged: {}", self.name, self.vhost, copies.join(", "))
    }
}

/// A copy of a group on a running member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KnownCopy {
    pub member: String,
    pub position: Position,
    pub messages: u64,
    /// Messages that `messages` does not count, because the copy lacks their contents. They are older than the copy,
    /// which waits to be synchronised.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lacks: u64,
    /// Why the copy cannot be used. `None` if it can.
    pub damage: Option<String>,
}

/// The plan for one group without a majority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RaftGroupRecoveryPlan {
    pub group: u64,
    /// The incarnation that would end.
    #[serde(rename = "life")]
    pub incarnation: GroupIncarnation,
    /// The group's queues, with the messages in the copy that it would continue from.
    pub queues: Vec<QueueInventory>,
    #[serde(flatten)]
    pub outcome: Outcome,
    /// The member whose copy the group would continue from, or on which it would start again empty.
    pub source: u64,
    pub source_name: String,
    /// The end of that copy. `None` if there is no copy.
    pub position: Option<Position>,
    pub copies: Vec<KnownCopy>,
    /// Members whose replicas are lost, because the members were replaced or removed, or their copies are damaged.
    pub lost: Vec<String>,
    /// Members with replicas of the group that do not answer and may come back.
    pub away: Vec<String>,
    /// Whether the group would have its majority again, without any loss, if the members in `away` came back.
    pub may_return: bool,
    /// Whether the group can be recovered without a person: it lacks only damaged replicas, and the remaining copies
    /// have all confirmed messages.
    #[serde(skip)]
    pub heals: bool,
}
