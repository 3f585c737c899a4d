//! Restores from backup files: builds the journal of the new cluster's first member, in an empty data directory.
//!
//! The journal is built beside the empty one, read again and compared with the manifest, and then replaces it
//! (`crate::storage::journal_replacement`). The process may end at any moment. The directory is then either that of the
//! bootstrap member, or still that of an empty member, perhaps with an unfinished journal. A file in the journal says
//! which restore has made it.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use holdfast_engine::backup::{Manifest, MemberEntry};
use holdfast_engine::member_identity::Identity;
use holdfast_journal::{FileSystem, Inspection, InspectionDepth, Journal, JournalConfig, RealFileSystem, inspect};
use holdfast_recovery::restore::{Coverage, HoldCopy, NewCluster, RestoreError, Restored, build, check};
use serde::{Deserialize, Serialize};

use crate::backup::restore_staging::StagedRestore;
use crate::clock_and_randomness::random_u64;
use crate::fatal_error::{ExitKind, Failure};
use crate::storage::data_dir::JOURNAL;
use crate::storage::journal_replacement::replace_journal;

/// The file in a journal that a restore has made.
const RECORD: &str = "restore.json";
/// The directory in which the new journal is built.
const BESIDE: &str = "journal-restored";
/// The new name of the empty journal.
pub(crate) const REPLACED: &str = "journal-replaced";
/// Space needed in addition to the files of the backup: for the open segment and the next one.
const SPARE_BYTES: u64 = 2 * (64 << 20);
/// The space that the group of an empty queue needs in the new journal: at most one block.
const CHECKPOINT_BYTES: u64 = 4096;

/// The restore that has made a journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreRecord {
    pub backup: String,
    pub manifest_sha256: String,
    pub cluster_id: String,
}

pub(super) fn to_failure(path: &Path, what: &str, error: impl std::fmt::Display) -> Failure {
    let problem = format!("{}: {what}: {error}", path.display());
    Failure::new(ExitKind::Io, problem, "check the volume; the directory is unchanged")
}

/// The restore that has made the journal of this data directory, if any.
///
/// # Errors
/// The record cannot be read.
pub(crate) fn record_of(data_dir: &Path) -> Result<Option<RestoreRecord>, Failure> {
    let path = data_dir.join(JOURNAL).join(RECORD);
    match std::fs::read(&path) {
        Ok(bytes) => {
            serde_json::from_slice(&bytes).map(Some).map_err(|error| to_failure(&path, "cannot be read", error))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(to_failure(&path, "cannot be read", error)),
    }
}

/// Removes what a restore has left beside the journal: an unfinished one, or the empty one that was replaced.
///
/// # Errors
/// A disk error.
pub fn clean_up(data_dir: &Path) -> Result<(), Failure> {
    for path in [BESIDE, REPLACED].map(|name| data_dir.join(name)) {
        match std::fs::remove_dir_all(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(to_failure(&path, "cannot be removed", error));
            }
            _ => {}
        }
    }
    Ok(())
}

/// At a start: removes what is left of a restore that is done or can never be finished. What an empty member has
/// received is kept, so that the restore can continue.
///
/// # Errors
/// A disk error.
pub(crate) fn clean_up_at_start(data_dir: &Path, is_blank: bool) -> Result<(), Failure> {
    clean_up(data_dir)?;
    match is_blank {
        true => Ok(()),
        false => {
            super::restore_from_archive::discard(data_dir)?;
            StagedRestore::remove(data_dir)
                .map_err(|error| to_failure(data_dir, "the received data cannot be removed", error))
        }
    }
}

/// Call this once the new journal is in use. Removes everything else that the restore has left. After an error, the
/// next start removes the rest.
pub(crate) fn clear_away(data_dir: &Path) {
    if let Err(failure) = clean_up_at_start(data_dir, false) {
        tracing::warn!("{failure}");
    }
}

/// Refuses a directory whose member is or was in a cluster. Returns the highest `X-Holdfast-Token` that the
/// member has seen, or 0.
///
/// # Errors
/// It is not empty, or cannot be read.
pub fn refuse_used(data_dir: &Path) -> Result<u64, Failure> {
    let journal = data_dir.join(JOURNAL);
    if !journal.is_dir() {
        return Ok(0);
    }
    let files = RealFileSystem::to_read(&journal).map_err(|error| to_failure(&journal, "cannot be opened", error))?;
    let used = |what: String| {
        let remedy = "a restore needs an empty directory; nothing was changed";
        Failure::new(ExitKind::Data, format!("{} is not empty: {what}", data_dir.display()), remedy)
    };
    let found: Inspection = inspect(&files, InspectionDepth::AsAtStart).map_err(|error| used(error.to_string()))?;
    let identity = found.identity.as_ref().map(|bytes| Identity::decode(bytes)).transpose();
    let identity = identity.map_err(|error| used(error.to_string()))?;
    if let Some(own) = identity.as_ref().and_then(|identity| identity.membership.as_ref()) {
        return Err(used(format!("it is that of member {} of cluster {}", own.member, own.cluster_id)));
    }
    match found.groups.first() {
        Some(group) => Err(used(format!("it holds group {}", group.key.group))),
        None => Ok(identity.map_or(0, |identity| identity.admin_token)),
    }
}

/// The most space that the new journal can need, including its open segment and the next one.
#[must_use]
pub(crate) fn bytes_needed(manifest: &Manifest, members: &[&MemberEntry]) -> u64 {
    let read = members.iter().flat_map(|member| &member.files).map(|file| file.length).sum::<u64>();
    // The new journal contains only a part of the bytes that are read, but also a checkpoint for every group.
    read + CHECKPOINT_BYTES * manifest.totals.groups + SPARE_BYTES
}

/// Refuses a directory if its volume has less free space.
///
/// # Errors
/// The error says how much is needed.
pub(crate) fn check_free_space(dir: &Path, needed: u64) -> Result<(), Failure> {
    let stat = rustix::fs::statvfs(dir).map_err(|error| to_failure(dir, "its free space cannot be read", error))?;
    let free = stat.f_bavail * stat.f_frsize;
    if free >= needed {
        return Ok(());
    }
    Err(Failure::new(
        ExitKind::Io,
        format!("{} has too little space: the restore needs {needed} bytes, and {free} are free", dir.display()),
        "make the volume larger, or free some of it; nothing was changed",
    ))
}

/// Builds the bootstrap member's journal beside the empty one, and verifies it. It has no effect before [`install`].
///
/// # Errors
/// After an error, the present journal is unchanged.
pub fn prepare<F: FileSystem>(
    data_dir: &Path,
    manifest: &Manifest,
    copies: &[HoldCopy<F>],
    new: &NewCluster,
    record: &RestoreRecord,
) -> Result<Restored, Failure> {
    clean_up(data_dir)?;
    let beside = data_dir.join(BESIDE);
    let made = make(&beside, manifest, copies, new, record);
    if made.is_err() {
        // An unfinished journal is useless, and takes space. If it cannot be removed, the next attempt does it.
        let _ = clean_up(data_dir);
    }
    made
}

fn make<F: FileSystem>(
    beside: &Path,
    manifest: &Manifest,
    copies: &[HoldCopy<F>],
    new: &NewCluster,
    record: &RestoreRecord,
) -> Result<Restored, Failure> {
    let files = RealFileSystem::new(beside).map_err(|error| to_failure(beside, "cannot be made", error))?;
    let members = copies.iter().map(|copy| copy.member.clone()).collect();
    check_free_space(beside, bytes_needed(manifest, &Coverage::of(manifest).chosen(&members)))?;
    let nonce = random_u64().map_err(|error| to_failure(beside, "cannot generate random numbers", error))?;
    let config = JournalConfig { nonce, ..JournalConfig::default() };
    let (mut journal, _) =
        Journal::open(files.clone(), config).map_err(|error| failed(beside, &RestoreError::Journal(error)))?;
    let restored = build(&mut journal, manifest, copies, new).map_err(|error| failed(beside, &error))?;
    journal.close().map_err(|error| failed(beside, &RestoreError::Journal(error)))?;
    check(&files, manifest, new, &restored.abandoned).map_err(|error| failed(beside, &error))?;
    let path = beside.join(RECORD);
    let bytes = serde_json::to_vec(record).map_err(|error| to_failure(&path, "cannot be written", error))?;
    let write = || -> std::io::Result<()> {
        let mut file = File::create(&path)?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        File::open(beside)?.sync_all()
    };
    write().map_err(|error| to_failure(&path, "cannot be written", error))?;
    Ok(restored)
}

fn failed(beside: &Path, error: &RestoreError) -> Failure {
    match error {
        RestoreError::Backup(why) => Failure::new(
            ExitKind::Data,
            why.clone(),
            "give an intact copy of another member's hold; nothing was changed",
        ),
        RestoreError::Journal(error) => to_failure(beside, "the new journal cannot be written", error),
        RestoreError::Differs(_) => {
            let remedy = "nothing was changed; if it happens again, report it, with the manifest";
            Failure::new(ExitKind::Internal, error.to_string(), remedy)
        }
    }
}

/// Replaces the empty journal by the prepared one. If this process ends before that is done, the next process that
/// opens the directory finishes the replacement.
///
/// # Errors
/// A disk error.
pub fn install(data_dir: &Path) -> Result<(), Failure> {
    replace_journal(data_dir, &data_dir.join(BESIDE), &data_dir.join(REPLACED))
}
