//! Lists the Raft replicas on a stopped member's disk and the state of each, to prepare a recovery from lost quorum.
//!
//! The API and the commands call this inventory a `survey`.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_journal::{EntryReader, Inspection, RecoveredGroup};
use holdfast_machines::AnyMachine;
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_machines::meta::{MetaMachine, Placement};
use holdfast_manifests::forced_recovery_types::{DeclaredSettings, GroupIncarnation, QueueInventory, is_zero};
use holdfast_manifests::member_identity::{Identity, IdentityError};
use holdfast_replica::{Loss, RaftGroupCopy, Tail};
use serde::{Deserialize, Serialize};

/// A replica, named by its member's Raft id and its generation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Replica {
    pub member: u64,
    pub generation: u32,
}

impl From<ReplicaId> for Replica {
    fn from(from: ReplicaId) -> Self {
        Self { member: from.member.0, generation: from.generation }
    }
}

/// The same disk contents always give the same inventory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskInventory {
    pub uuid: String,
    pub cluster_id: String,
    pub epoch: u64,
    /// The incarnation of group 0 in this epoch.
    #[serde(rename = "life")]
    pub incarnation: GroupIncarnation,
    pub member: u64,
    /// Whether the disk has lost unknown records. Missing replicas may then have been on this disk.
    pub forgetful: bool,
    /// Ascending by group and incarnation.
    pub copies: Vec<CopyInventory>,
    /// From this disk's copy of group 0.
    pub metadata: Option<MetadataInventory>,
}

/// One disk's copy of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CopyInventory {
    pub group: u64,
    #[serde(rename = "life")]
    pub incarnation: GroupIncarnation,
    pub generation: u32,
    pub last_term: u64,
    pub last_index: u64,
    /// The highest index that is known to be committed.
    pub commit: u64,
    /// The group's time at the last entry, in milliseconds since 1970; 0 if there is none.
    pub stamped_ms: u64,
    /// The memberships that may be in force. Each has one list of voters, or two while it is joint.
    pub memberships: Vec<Vec<Vec<Replica>>>,
    /// The index of the change that led to the first of these memberships.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub changed_at: u64,
    /// The queues in their state after the last entry.
    pub queues: Vec<QueueInventory>,
    /// What is wrong with the copy; `None` if it is whole. If nothing of it can be used, the only other known fields
    /// are `group`, `incarnation` and perhaps `commit`.
    pub damage: Option<String>,
    /// True if `damage` only says that the replica waits to be synchronised. Not part of the inventory's format.
    #[serde(skip)]
    pub is_partial: bool,
    /// Whether its member keeps it out of service, because its history differs from another copy's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_diverged: bool,
    /// Unreadable log entries in a copy that can be used without them.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unreadable_entries: u64,
    /// The last index of each term in the log, unless it was compacted away.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub terms: BTreeMap<u64, u64>,
}

impl CopyInventory {
    /// How many messages of all queues cannot be read.
    pub(super) fn unreadable_messages(&self) -> u64 {
        self.queues.iter().map(|queue| queue.unreadable).sum()
    }
}

/// The part of the metadata that a plan needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MetadataInventory {
    /// Name and UUID of each member, by Raft id.
    pub members: BTreeMap<u64, (String, String)>,
    pub groups: BTreeMap<u64, PlacedGroup>,
    pub last_member: u64,
    pub last_group: u64,
    pub last_queue: u64,
    /// Members that have joined this epoch, or were replaced in it; see [`MetaMachine::has_rejoined`]. They show how far
    /// the last recovery was carried out. Plans do not depend on them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub came: BTreeSet<u64>,
}

impl MetadataInventory {
    /// Tells whether a disk that the last recovery relies on has joined this epoch, or need not join any more because
    /// its member was replaced or removed.
    pub fn has_rejoined(&self, uuid: &str) -> bool {
        let mut members = self.members.iter();
        members.find(|(_, (_, known))| known == uuid).is_none_or(|(id, _)| self.came.contains(id))
    }
}

/// A group as recorded in the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlacedGroup {
    #[serde(rename = "life")]
    pub incarnation: GroupIncarnation,
    pub voters: Vec<Replica>,
    /// The index of the last recorded membership change; 0 for the initial membership.
    pub changed_at: u64,
    pub preferred_leader: u64,
    pub queues: Vec<QueueInventory>,
}

/// Why a disk cannot be inventoried.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InventoryError {
    /// The disk is empty, or its member has not joined any cluster.
    #[error("it belongs to no cluster yet: there is nothing on it to recover")]
    Blank,
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

/// Takes the inventory of all copies on a disk. Reads every entry after the last checkpoint.
///
/// # Errors
/// Fails if the disk has no identity of a cluster member.
pub fn take_inventory<R: EntryReader>(found: &Inspection, reader: &R) -> Result<DiskInventory, InventoryError> {
    let identity = Identity::decode(found.identity.as_ref().ok_or(InventoryError::Blank)?)?;
    let own = identity.membership.ok_or(InventoryError::Blank)?;
    let mut inventory = DiskInventory {
        uuid: identity.uuid.to_string(),
        cluster_id: own.cluster_id,
        epoch: own.cluster_epoch,
        incarnation: own.meta_incarnation.into(),
        member: own.member.0,
        forgetful: identity.forgetful || found.forgetful,
        ..DiskInventory::default()
    };
    for group in &found.groups {
        let (mut copy, metadata) = copy_inventory(group, reader);
        copy.is_diverged = identity.diverged.iter().any(|it| (it.key, it.generation) == (group.key, copy.generation));
        let of_this_epoch = copy.group == RaftGroupId::META.0 && copy.incarnation == inventory.incarnation;
        inventory.metadata = if of_this_epoch { metadata } else { inventory.metadata };
        inventory.copies.push(copy);
    }
    Ok(inventory)
}

fn copy_inventory<R: EntryReader>(group: &RecoveredGroup, reader: &R) -> (CopyInventory, Option<MetadataInventory>) {
    let (number, incarnation) = (group.key.group, GroupIncarnation::from(group.key));
    let (copy, loss) = match RaftGroupCopy::salvage(group, reader, Tail::Sure) {
        Ok(read) => read,
        Err(why) => {
            let commit = group.hard_state.map_or(0, |state| state.commit);
            let damaged = CopyInventory {
                group: number,
                incarnation,
                commit,
                damage: Some(why.to_string()),
                ..CopyInventory::default()
            };
            return (damaged, None);
        }
    };
    let voter_sets = |voter_sets: &Vec<Vec<ReplicaId>>| -> Vec<Vec<Replica>> {
        voter_sets.iter().map(|half| half.iter().map(|replica| Replica::from(*replica)).collect()).collect()
    };
    let inventoried = CopyInventory {
        group: number,
        incarnation,
        generation: copy.generation,
        last_term: copy.last_term,
        last_index: copy.last_index,
        commit: copy.commit,
        stamped_ms: match &copy.machine {
            AnyMachine::Meta(machine) => machine.time_ms(),
            AnyMachine::Queue(machine) => machine.time_ms(),
        },
        memberships: copy.memberships.iter().map(voter_sets).collect(),
        changed_at: copy.changed_at,
        queues: queues_in(&copy.machine, loss.as_ref()),
        unreadable_entries: loss.as_ref().map_or(0, |loss| loss.entries),
        is_partial: loss.as_ref().is_some_and(|loss| loss.is_partial),
        is_diverged: false,
        damage: loss.map(|loss| loss.why),
        terms: terms_in(group, copy.last_index),
    };
    (inventoried, copy.machine.meta().map(metadata_inventory))
}

fn terms_in(group: &RecoveredGroup, last_index: u64) -> BTreeMap<u64, u64> {
    let first = group.checkpoint.as_ref().map_or((0, 0), |checkpoint| (checkpoint.term, checkpoint.index));
    let entries = group.entries.iter().filter(|entry| entry.index > first.1 && entry.index <= last_index);
    // The entries ascend, so the last one of each term remains in the map.
    std::iter::once(first).chain(entries.map(|entry| (entry.term, entry.index))).collect()
}

fn queues_in(machine: &AnyMachine, loss: Option<&Loss>) -> Vec<QueueInventory> {
    let Some(machine) = machine.queue() else { return Vec::new() };
    let queue = |(id, stats): (holdfast_machines::ids::QueueId, holdfast_machines::queue::QueueStats)| {
        let (vhost, name) = machine.queue_name(id).unwrap_or_default();
        let messages = stats.ready + stats.unacked;
        let declared = machine.queue_settings(id).map(DeclaredSettings::from);
        let unreadable = loss.and_then(|loss| loss.messages.get(&id)).copied().unwrap_or(0);
        let known = QueueInventory { id: id.0, vhost: vhost.into(), name: name.into(), ..QueueInventory::default() };
        QueueInventory { messages, unreadable, declared, is_stream: machine.stream(id).is_some(), ..known }
    };
    machine.queues().map(queue).collect()
}

fn metadata_inventory(meta: &MetaMachine) -> MetadataInventory {
    let (last_member, last_group, last_queue) = meta.last_numbers();
    let mut groups = BTreeMap::new();
    for (id, info) in meta.groups() {
        let placed = PlacedGroup {
            incarnation: info.incarnation.into(),
            voters: info.voters.iter().map(|replica| Replica::from(*replica)).collect(),
            changed_at: info.changed_at,
            preferred_leader: info.target.preferred_leader.0,
            queues: Vec::new(),
        };
        groups.insert(id.0, placed);
    }
    for (id, queue) in meta.queues() {
        let Placement::Replicated { group } = queue.placement else { continue };
        let promote = meta.promote(id);
        let queue = QueueInventory {
            id: id.0,
            vhost: queue.vhost.clone(),
            name: queue.name.clone(),
            promote_on_failure: promote.on_failure,
            promote_on_shutdown: promote.on_shutdown,
            ..QueueInventory::default()
        };
        groups.entry(group.0).or_insert_with(PlacedGroup::default).queues.push(queue);
    }
    MetadataInventory {
        members: meta.members().map(|(id, info)| (id.0, (info.name.clone(), info.uuid.clone()))).collect(),
        groups,
        last_member: last_member.0,
        last_group: last_group.0,
        last_queue: last_queue.0,
        came: meta.members().filter(|(_, info)| meta.has_rejoined(&info.uuid)).map(|(id, _)| id.0).collect(),
    }
}
