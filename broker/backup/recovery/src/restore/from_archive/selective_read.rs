//! Reads only selected data from the backup archive: the cluster's metadata, or the Raft groups that a restore into a
//! running cluster needs.
//!
//! They are read as of one recovery point.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_archive::{Archive, Item, Piece, Plan, Reader};
use holdfast_journal::{FileSystem, InspectionDepth, Journal, JournalReader, Location, Recovered, inspect_with_reader};
use holdfast_kafka::groups::commits_by_stream;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::{InternalQueue, MetaMachine, Placement};
use holdfast_machines::queue::{QueueMachine, TransactionId};
use holdfast_machines::{AnyMachine, ApplyMeta, Machine};

use super::replay_raft_group::Applied;
use super::{ArchiveRestore, SourceError, refuse_newer};

/// A group of queues as it was at a point, with its consumers.
pub struct ArchivedGroup {
    pub machine: QueueMachine,
    /// Where each payload is that the machine needs, by index.
    pub places: BTreeMap<u64, Location>,
}

/// The machines of these groups, without their payloads.
fn machines_at(
    archive: &Archive,
    plan: &Plan,
    groups: impl IntoIterator<Item = RaftGroupId>,
) -> Result<BTreeMap<RaftGroupId, Applied>, SourceError> {
    refuse_newer(plan)?;
    let mut applied = BTreeMap::<RaftGroupId, Applied>::new();
    Reader::only(groups).advance(archive, plan, |Item { group, piece, .. }| {
        match (piece, applied.get_mut(&group)) {
            (Piece::Machine { index, term, snapshot }, _) => {
                applied.insert(group, Applied::restore(group.0, ApplyMeta { index, term }, &snapshot)?);
            }
            (Piece::Entry { index, term, payload }, Some(it)) => {
                it.apply(group.0, ApplyMeta { index, term }, &payload)?;
            }
            _ => {}
        }
        Ok::<(), SourceError>(())
    })?;
    Ok(applied)
}

/// The Kafka transactions that are committed at a point, by the streams that may lack their markers there.
pub(super) fn commits_at(
    archive: &Archive,
    plan: &Plan,
    meta: &MetaMachine,
) -> Result<BTreeMap<QueueId, BTreeSet<TransactionId>>, SourceError> {
    let queues = meta.queues().filter(|(_, info)| InternalQueue::named(&info.name) == Some(InternalQueue::KafkaGroups));
    let stores = queues.filter_map(|(id, info)| {
        let Placement::Replicated { group } = info.placement else { return None };
        Some((id, group))
    });
    let stores: BTreeMap<QueueId, RaftGroupId> = stores.collect();
    if stores.is_empty() {
        return Ok(BTreeMap::new());
    }
    let machines = machines_at(archive, plan, stores.values().copied())?;
    let records =
        stores.iter().filter_map(|(id, group)| Some(machines.get(group)?.machine.queue()?.consumer_group_records(*id)));
    commits_by_stream(records.flatten())
        .map_err(|why| SourceError::Invalid(format!("a Kafka transaction cannot be read: {why}")))
}

/// The metadata at the point of `plan`. They need no disk.
///
/// # Errors
/// The archive cannot be read.
pub fn metadata_at(archive: &Archive, plan: &Plan) -> Result<MetaMachine, SourceError> {
    match machines_at(archive, plan, [RaftGroupId::META])?.remove(&RaftGroupId::META) {
        Some(Applied { machine: AnyMachine::Meta(meta), .. }) => Ok(meta),
        _ => Err(SourceError::Invalid(format!("the point {} has no metadata", plan.point.point))),
    }
}

/// The queues of these groups, as `vhost/name`.
pub fn queue_names(meta: &MetaMachine, groups: impl IntoIterator<Item = RaftGroupId>) -> Vec<String> {
    let mut names = Vec::new();
    for group in groups {
        let queues = meta.group(group).into_iter().flat_map(|info| &info.queues).filter_map(|id| meta.queue(*id));
        let before = names.len();
        names.extend(queues.map(|queue| format!("{}/{}", queue.vhost, queue.name)));
        if names.len() == before {
            names.push(if group == RaftGroupId::META { "the metadata".into() } else { format!("group {group}") });
        }
    }
    names
}

/// Reads these groups of queues at the point of `plan` into an empty journal, and closes it. Returns those that the
/// point has, and the reader of their payloads.
///
/// # Errors
/// The archive cannot be read, or the journal written.
pub fn read_groups<F: FileSystem>(
    journal: Journal<F>,
    archive: &Archive,
    plan: &Plan,
    groups: impl IntoIterator<Item = RaftGroupId>,
) -> Result<(BTreeMap<RaftGroupId, ArchivedGroup>, JournalReader<F>), SourceError> {
    let mut restore = restore_of(journal, groups)?;
    restore.advance(archive, plan)?;
    into_groups(restore)
}

pub(super) fn restore_of<F: FileSystem>(
    journal: Journal<F>,
    groups: impl IntoIterator<Item = RaftGroupId>,
) -> Result<ArchiveRestore<F>, SourceError> {
    let mut restore = ArchiveRestore::open(journal, Recovered::default(), 0)?;
    restore.reader = Reader::only(groups);
    Ok(restore)
}

pub(super) fn into_groups<F: FileSystem>(
    restore: ArchiveRestore<F>,
) -> Result<(BTreeMap<RaftGroupId, ArchivedGroup>, JournalReader<F>), SourceError> {
    let (mut followers, journal) = (restore.groups.followers, restore.groups.journal);
    let files = journal.file_system().clone();
    journal.close()?;
    let (found, reader) = inspect_with_reader(&files, InspectionDepth::AsAtStart)?;
    let mut read = BTreeMap::new();
    for group in found.groups {
        let applied = followers.remove(&group.key).and_then(|follower| follower.into_applied());
        let Some(Applied { machine: AnyMachine::Queue(machine), .. }) = applied else { continue };
        let live = machine.live_indexes();
        let all = group.bodies.into_iter().chain(group.entries.iter().map(|entry| (entry.index, entry.location)));
        let places: BTreeMap<u64, Location> = all.filter(|(index, _)| live.binary_search(index).is_ok()).collect();
        if let Some(index) = live.iter().find(|index| !places.contains_key(index)) {
            let group = group.key.group;
            return Err(SourceError::Invalid(format!("group {group} lacks the contents of its entry {index}")));
        }
        read.insert(RaftGroupId(group.key.group), ArchivedGroup { machine, places });
    }
    Ok((read, reader))
}
