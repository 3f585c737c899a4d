//! The plan for a forced recovery of queues, which `safekeeping/queue_recovery` makes. The plan for a whole cluster
//! describes queues, copies and losses with the same types.

use holdfast_queue::queue::QueueSettings;
use serde::{Deserialize, Serialize};

use crate::protocol::groups::GroupIncarnation;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct QueueScope {
    /// Whether to include queues that may regain their majority when unreachable members come back.
    pub even_if_away: bool,
    /// The virtual host and name of a single queue.
    pub queue: Option<(String, String)>,
}

/// The same reports give the same plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueuePlan {
    pub groups: Vec<QueueGroupPlan>,
    /// Queues that are left alone, because unreachable members may bring back the majority or the only copy.
    pub waiting: Vec<Held>,
    /// Queues that are left alone, because they would lose messages that can still be read from a damaged copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged: Vec<DamagedQueue>,
}

/// A queue that waits for unreachable members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Held {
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
    pub fn in_words(&self) -> String {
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
pub struct QueueGroupPlan {
    pub group: u64,
    /// The incarnation that would end.
    #[serde(rename = "life")]
    pub incarnation: GroupIncarnation,
    /// The group's queues, with the messages in the copy that it would continue from.
    pub queues: Vec<QueueSurvey>,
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

/// The end of a copy's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Position {
    pub term: u64,
    pub index: u64,
    /// The time stamp of the last entry, in milliseconds since 1970; 0 if there is none.
    pub stamped_ms: u64,
}

/// The possible loss of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "camelCase")]
pub enum Outcome {
    /// Nothing confirmed is missing.
    Whole,
    /// The group was never created, so nothing was ever confirmed in it.
    Unborn,
    /// The missing voters may have confirmed more among themselves, after the end of the best copy.
    Unknown,
    /// Entries up to this index were committed, and no usable copy has them.
    Behind { committed: u64 },
    /// The best copy is damaged, or waits to be synchronised. The group continues without its missing messages.
    Damaged,
    /// There is no usable copy: all messages are lost, and the queues start again empty.
    NoCopy,
    /// The metadata show that the group was deleted.
    Deleted,
    /// The recovery was interrupted, and members of the old epoch have continued since: the copy of `by` reaches up to
    /// `index`. Messages that they have confirmed meanwhile are lost if the recovery is finished.
    Overtaken { by: u64, index: u64 },
}

/// A queue in a copy or in the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueSurvey {
    pub id: u64,
    pub vhost: String,
    pub name: String,
    /// Ready and unacknowledged messages.
    pub messages: u64,
    /// Messages that `messages` does not count, because their contents cannot be read.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unreadable: u64,
    /// Whether the queue's policies allow a recovery without a person after members have failed
    /// (`ha-promote-on-failure: always`). Known only for queues in the metadata.
    #[serde(default)]
    pub promote_on_failure: bool,
    /// As `promote_on_failure`, but after members were stopped on purpose (`ha-promote-on-shutdown: always`).
    #[serde(default)]
    pub promote_on_shutdown: bool,
    /// The settings from the queue's declaration. Known only for queues in copies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declared: Option<Declared>,
    /// Known only for queues in copies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stream: bool,
}

/// The settings from a queue's declaration that its copy has; see [`QueueSettings`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Declared {
    pub auto_delete: bool,
    pub delivery_limit: Option<u32>,
    pub dead_letters: bool,
}

impl From<QueueSettings> for Declared {
    fn from(from: QueueSettings) -> Self {
        let QueueSettings { auto_delete, delivery_limit, dead_letters } = from;
        Self { auto_delete, delivery_limit, dead_letters }
    }
}

impl From<Declared> for QueueSettings {
    fn from(from: Declared) -> Self {
        let Declared { auto_delete, delivery_limit, dead_letters } = from;
        Self { auto_delete, delivery_limit, dead_letters }
    }
}

pub(crate) fn is_zero(number: &u64) -> bool {
    *number == 0
}
