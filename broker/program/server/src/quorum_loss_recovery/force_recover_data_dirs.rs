//! Reads the data directories of stopped members and replaces their write-ahead logs (journals), to force the recovery
//! of a cluster that has lost its quorum.
//!
//! The new journal is built in a directory beside the old one, and then replaces it
//! (`crate::storage::journal_replacement`). The old one is kept under the number of its epoch. A file in the new
//! journal describes the recovery and the former contents of the directories. With this file, an interrupted recovery
//! can be continued.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast_admin::OffsetGap;
use holdfast_engine::member_identity::MemberUuid;
use holdfast_journal::{
    Inspection, InspectionDepth, Journal, JournalConfig, JournalError, JournalReader, RealFileSystem,
    inspect_with_reader,
};
use holdfast_recovery::forced_recovery::{DiskInventory, InventoryError, Plan, rebuild, take_inventory};
use serde::{Deserialize, Serialize};

use crate::clock_and_randomness::random_u64;
use crate::fatal_error::{ExitKind, Failure};
use crate::storage::data_dir::{DataDir, JOURNAL};
use crate::storage::journal_replacement::replace_journal;

/// The file in a journal that a recovery has made.
const RECORD: &str = "recovery.json";

/// The name of an old journal, followed by the number of its epoch.
pub const OLD_JOURNAL: &str = "journal-of-epoch-";

/// The directory in which a new journal is built. Earlier versions built it under the name of an old journal.
const PREPARED: &str = "journal-recovered";

/// The record that a recovery stores in each journal that it makes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    pub plan_hash: String,
    /// The number of this recovery, the same in all of its directories.
    pub nonce: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset_gap: Option<OffsetGap>,
    /// The epoch that this recovery has begun.
    pub epoch: u64,
    /// UUIDs of the members that continue in this epoch. Each of them has one of the directories.
    pub parts: Vec<String>,
    /// The inventories that the plan was made from. With them the same plan can be made again, even if the disks have
    /// changed since.
    pub made_from: Vec<DiskInventory>,
}

/// The contents of a data directory, and the recovery that made its journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DirInventory {
    pub survey: DiskInventory,
    pub record: Option<Record>,
}

impl DirInventory {
    /// Returns the record of the recovery that made this journal, if that recovery carried out the plan with this hash.
    pub fn made_by(&self, plan_hash: &str) -> Option<&Record> {
        self.record.as_ref().filter(|record| record.plan_hash == plan_hash)
    }
}

/// A data directory that nobody writes to.
#[derive(Debug)]
pub struct StoppedDir {
    path: PathBuf,
    /// The directory's lock. `None` if this process runs on the directory, and has paused its journal.
    _lock: Option<DataDir>,
    pub dir_inventory: DirInventory,
}

fn to_failure(path: &Path, kind: ExitKind, what: impl std::fmt::Display, remedy: &str) -> Failure {
    Failure::new(kind, format!("{}: {what}", path.display()), remedy)
}

fn io_failure(path: &Path, what: &str, error: impl std::fmt::Display) -> Failure {
    to_failure(path, ExitKind::Io, format!("{what}: {error}"), "check the volume; the directory is unchanged")
}

impl StoppedDir {
    /// Locks the directory, and reads and verifies all of it. None if there is nothing to recover. Changes nothing.
    pub fn open(path: &Path) -> Result<Option<Self>, Failure> {
        Self::locked(DataDir::open_existing(path, Duration::ZERO)?)
    }

    /// The same as [`StoppedDir::open`], for reading only: the disk may be mounted read-only.
    pub fn open_to_read(path: &Path) -> Result<Option<Self>, Failure> {
        Self::locked(DataDir::open_to_read(path)?)
    }

    fn locked(lock: DataDir) -> Result<Option<Self>, Failure> {
        let found = if lock.journal().is_dir() { Self::with_journal(lock.path(), lock.journal())? } else { None };
        Ok(found.map(|dir| Self { _lock: Some(lock), ..dir }))
    }

    /// The same as [`StoppedDir::open`], for the directory of this process while its journal is paused.
    pub fn paused(path: &Path) -> Result<Option<Self>, Failure> {
        Self::with_journal(path, &path.join(JOURNAL))
    }

    fn with_journal(path: &Path, journal: &Path) -> Result<Option<Self>, Failure> {
        let (found, reader) = read(path, journal)?;
        let inventory = match take_inventory(&found, &reader) {
            Ok(dir_inventory) => dir_inventory,
            Err(InventoryError::Blank) if found.identity.is_none() && !found.groups.is_empty() => {
                let what = "both copies of its identity are missing, so it is unknown which member it belongs to";
                return Err(to_failure(path, ExitKind::Data, what, "leave this directory out; nothing was changed"));
            }
            Err(InventoryError::Blank) => return Ok(None),
            Err(error) => {
                let remedy = "leave this directory out, or use the version of holdfast-broker that wrote it";
                return Err(to_failure(path, ExitKind::Data, error, remedy));
            }
        };
        let dir_inventory = DirInventory { survey: inventory, record: read_record(journal)? };
        Ok(Some(Self { path: path.to_path_buf(), _lock: None, dir_inventory }))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Builds the new journal beside the present one, and returns its path. It has no effect before
    /// [`StoppedDir::exchange`].
    pub fn prepare(&self, plan: &Plan, record: &Record) -> Result<PathBuf, Failure> {
        remove_unfinished(&self.path, plan.epoch)?;
        self.name_for_old()?;
        let prepared = self.path.join(PREPARED);
        if let Err(failure) = self.make_journal(&prepared, plan, record) {
            // An unfinished journal is useless, and takes space.
            let _ = std::fs::remove_dir_all(&prepared);
            return Err(failure);
        }
        Ok(prepared)
    }

    /// Replaces the journal by the prepared one. If this process ends before that is done, the next process that opens
    /// the directory finishes the replacement.
    pub fn exchange(&self, prepared: &Path) -> Result<(), Failure> {
        replace_journal(&self.path, prepared, &self.path.join(self.name_for_old()?))
    }

    /// Removes a prepared journal that is not used. If that fails it does no harm: the next one is built in its place.
    pub fn discard(&self, prepared: &Path) {
        let _ = std::fs::remove_dir_all(prepared);
    }

    fn make_journal(&self, at: &Path, plan: &Plan, record: &Record) -> Result<(), Failure> {
        let (found, reader) = read(&self.path, &self.path.join(JOURNAL))?;
        let files = RealFileSystem::new(at).map_err(|error| io_failure(at, "cannot be made", error))?;
        // Without this record, an interrupted recovery could not be continued.
        write_record(at, record)?;
        let nonce = random_u64().map_err(|error| io_failure(at, "cannot generate random numbers", error))?;
        let config = JournalConfig { nonce, ..JournalConfig::default() };
        let made = Journal::open(files, config).map_err(Into::into);
        let made = made.and_then(|(mut journal, _)| {
            let rebuilt =
                rebuild(&mut journal, &found, &reader, plan, record.nonce, record.offset_gap.map(OffsetGap::size));
            rebuilt.and_then(|()| journal.close().map_err(Into::into))
        });
        made.map_err(|error| {
            let remedy = "nothing was changed here; make the plan again (after freeing space, if that was the reason)";
            to_failure(self.path(), ExitKind::Io, error, remedy)
        })?;
        sync_dir(at)
    }

    /// An unused name for the old journal.
    fn name_for_old(&self) -> Result<String, Failure> {
        let name = format!("{OLD_JOURNAL}{}", self.dir_inventory.survey.epoch);
        let more = (2..100).map(|number| format!("{name}-{number}"));
        let free = std::iter::once(name.clone()).chain(more).find(|name| !self.path.join(name).exists());
        free.ok_or_else(|| io_failure(self.path(), "there is no free name for the old journal", "100 names are in use"))
    }
}

type Found = (Inspection, JournalReader<RealFileSystem>);

fn read(path: &Path, journal: &Path) -> Result<Found, Failure> {
    let files =
        RealFileSystem::to_read(journal).map_err(|error| io_failure(path, "the journal cannot be opened", error))?;
    inspect_with_reader(&files, InspectionDepth::EveryByte).map_err(|error| {
        let kind = match error {
            JournalError::IdentityDamaged | JournalError::UnknownVersion { .. } => ExitKind::Data,
            _ => ExitKind::Io,
        };
        to_failure(path, kind, error, "leave this directory out, or repair its volume; nothing was changed")
    })
}

fn read_record(journal: &Path) -> Result<Option<Record>, Failure> {
    let path = journal.join(RECORD);
    match std::fs::read(&path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(|error| {
            to_failure(&path, ExitKind::Data, error, "use the version of holdfast-broker that wrote it")
        }),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(io_failure(&path, "cannot be read", error)),
    }
}

/// The members that continue in the epoch that the last recovery of this data directory has begun.
pub(crate) fn recovered_with(data_dir: &Path) -> Vec<MemberUuid> {
    match read_record(&data_dir.join(JOURNAL)) {
        Ok(record) => record.iter().flat_map(|record| &record.parts).filter_map(|uuid| uuid.parse().ok()).collect(),
        Err(failure) => {
            // Other members may still have to carry out their part of the recovery. Their processes keep running for
            // that only if the `Hello` of this member names them. Without the record it names none.
            tracing::warn!("{failure}");
            Vec::new()
        }
    }
}

/// At a start: removes journals that a recovery has built and not used. If the recovery is continued, it builds them
/// again from the present contents.
pub(crate) fn clean_up_at_start(data_dir: &Path, epoch: u64) {
    if let Err(failure) = remove_unfinished(data_dir, epoch) {
        tracing::warn!("{failure}");
    }
}

/// Removes new journals that were never put in place. Earlier versions built them under the name of an old journal.
/// Such a journal is recognised by its record, which has a later epoch than the disk.
fn remove_unfinished(data_dir: &Path, epoch: u64) -> Result<(), Failure> {
    let entries = std::fs::read_dir(data_dir).map_err(|error| io_failure(data_dir, "cannot be listed", error))?;
    for entry in entries.flatten() {
        let (path, name) = (entry.path(), entry.file_name());
        let is_later = || read_record(&path).is_ok_and(|record| record.is_some_and(|record| record.epoch > epoch));
        if name == PREPARED || name.to_string_lossy().starts_with(OLD_JOURNAL) && is_later() {
            std::fs::remove_dir_all(&path).map_err(|error| io_failure(&path, "cannot be removed", error))?;
        }
    }
    Ok(())
}

fn write_record(journal: &Path, record: &Record) -> Result<(), Failure> {
    let path = journal.join(RECORD);
    let bytes = serde_json::to_vec(record).map_err(|error| io_failure(&path, "cannot be written", error))?;
    let write = || -> std::io::Result<()> {
        let mut file = File::create(&path)?;
        file.write_all(&bytes)?;
        file.sync_all()
    };
    write().map_err(|error| io_failure(&path, "cannot be written", error))
}

fn sync_dir(path: &Path) -> Result<(), Failure> {
    let synced = File::open(path).and_then(|dir| dir.sync_all());
    synced.map_err(|error| io_failure(path, "cannot be synced", error))
}
