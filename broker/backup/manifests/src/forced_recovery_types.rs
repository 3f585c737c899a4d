//! Types that describe surviving replicas, queues and possible data loss, for a forced recovery after quorum is
//! permanently lost.
//!
//! Disk inventories and recovery plans use them, for a whole cluster and for single queues.

use holdfast_journal::RaftGroupKey;
use holdfast_machines::ids::Incarnation;
use holdfast_machines::queue::QueueSettings;
use serde::{Deserialize, Serialize};

/// A group's incarnation, in the format of inventories and plans.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupIncarnation {
    pub counter: u32,
    pub nonce: u64,
}

impl From<Incarnation> for GroupIncarnation {
    fn from(from: Incarnation) -> Self {
        Self { counter: from.counter, nonce: from.nonce }
    }
}

impl From<GroupIncarnation> for Incarnation {
    fn from(from: GroupIncarnation) -> Self {
        Self { counter: from.counter, nonce: from.nonce }
    }
}

impl From<RaftGroupKey> for GroupIncarnation {
    fn from(key: RaftGroupKey) -> Self {
        Self { counter: key.incarnation.counter, nonce: key.incarnation.nonce }
    }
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
    /// Some copies have another history than the one that the group continues from. What only they have is lost.
    Diverged,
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
pub struct QueueInventory {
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
    pub declared: Option<DeclaredSettings>,
    /// Known only for queues in copies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stream: bool,
}

/// The settings from a queue's declaration that its copy has; see [`QueueSettings`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeclaredSettings {
    pub auto_delete: bool,
    pub delivery_limit: Option<u32>,
    pub dead_letters: bool,
}

impl From<QueueSettings> for DeclaredSettings {
    fn from(from: QueueSettings) -> Self {
        let QueueSettings { auto_delete, delivery_limit, dead_letters } = from;
        Self { auto_delete, delivery_limit, dead_letters }
    }
}

impl From<DeclaredSettings> for QueueSettings {
    fn from(from: DeclaredSettings) -> Self {
        let DeclaredSettings { auto_delete, delivery_limit, dead_letters } = from;
        Self { auto_delete, delivery_limit, dead_letters }
    }
}

/// For fields that JSON leaves out while they are 0.
pub fn is_zero(number: &u64) -> bool {
    *number == 0
}
