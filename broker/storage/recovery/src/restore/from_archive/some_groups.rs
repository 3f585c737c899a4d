//! Reads a part of a point: the metadata, or the groups that a restore into a running cluster needs.

use std::collections::BTreeMap;

use holdfast_archive::{Archive, Item, Piece, Plan, Reader};
use holdfast_journal::{FileSystem, Journal, JournalReader, Location, Recovered, Scrutiny, inspect_with_reader};
use holdfast_queue::ids::GroupId;
use holdfast_queue::meta::MetaMachine;
use holdfast_queue::queue::QueueMachine;
use holdfast_queue::{AnyMachine, ApplyMeta, Machine};

use super::follower::Applied;
use super::{ArchiveRestore, SourceError, refuse_newer};

/// A group of queues as it was at a point, with its consumers.
pub struct ArchivedGroup {
    pub machine: QueueMachine,
    /// Where each payload is that the machine needs, by index.
    pub places: BTreeMap<u64, Location>,
}

/// The metadata at the point of `plan`. They need no disk.
///
/// # Errors
/// The archive cannot be read.
pub fn metadata_at(archive: &Archive, plan: &Plan) -> Result<MetaMachine, SourceError> {
    refuse_newer(plan)?;
    let mut applied: Option<Applied> = None;
    Reader::only([GroupId::META]).advance(archive, plan, |Item { piece, .. }| {
        match (piece, &mut applied) {
            (Piece::Machine { index, term, snapshot }, _) => {
                applied = Some(Applied::restore(0, ApplyMeta { index, term }, &snapshot)?);
            }
            (Piece::Entry { index, term, payload }, Some(it)) => it.apply(0, ApplyMeta { index, term }, &payload)?,
            _ => {}
        }
        Ok::<(), SourceError>(())
    })?;
    match applied {
        Some(Applied { machine: AnyMachine::Meta(meta), .. }) => Ok(meta),
        _ => Err(SourceError::Invalid(format!("the point {} has no metadata", plan.point.point))),
    }
}

/// The queues of these groups, as `vhost/name`.
pub fn queue_names(meta: &MetaMachine, groups: impl IntoIterator<Item = GroupId>) -> Vec<String> {
    let mut names = Vec::new();
    for group in groups {
        let queues = meta.group(group).into_iter().flat_map(|info| &info.queues).filter_map(|id| meta.queue(*id));
        let before = names.len();
        names.extend(queues.map(|queue| format!("{}/{}", queue.vhost, queue.name)));
        if names.len() == before {
            names.push(if group == GroupId::META { "the metadata".into() } else { format!("group {group}") });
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
    groups: impl IntoIterator<Item = GroupId>,
) -> Result<(BTreeMap<GroupId, ArchivedGroup>, JournalReader<F>), SourceError> {
    let mut restore = restore_of(journal, groups)?;
    restore.advance(archive, plan)?;
    into_groups(restore)
}

pub(super) fn restore_of<F: FileSystem>(
    journal: Journal<F>,
    groups: impl IntoIterator<Item = GroupId>,
) -> Result<ArchiveRestore<F>, SourceError> {
    let mut restore = ArchiveRestore::open(journal, Recovered::default(), 0)?;
    restore.reader = Reader::only(groups);
    Ok(restore)
}

pub(super) fn into_groups<F: FileSystem>(
    restore: ArchiveRestore<F>,
) -> Result<(BTreeMap<GroupId, ArchivedGroup>, JournalReader<F>), SourceError> {
    let (mut followers, journal) = (restore.groups.followers, restore.groups.journal);
    let files = journal.file_system().clone();
    journal.close()?;
    let (found, reader) = inspect_with_reader(&files, Scrutiny::AsAtStart)?;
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
        read.insert(GroupId(group.key.group), ArchivedGroup { machine, places });
    }
    Ok((read, reader))
}
