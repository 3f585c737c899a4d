//! Restores from a backup archive in object storage: builds the journal of the new cluster's first member, in an empty
//! data directory.
//!
//! As with a backup ([`super::restore_from_files`]), it is built beside the empty journal, and replaces that at the end.
//! But what was read outlives the process.

use std::path::Path;

use holdfast_admin::{SourceProblem, SourceProgress, Until};
use holdfast_archive::{Archive, Error, Plan, StoreError, Target};
use holdfast_journal::{Journal, JournalConfig, JournalError, RealFileSystem};
use holdfast_recovery::restore::{
    ArchiveRestore, NewCluster, Restored, SourceError, check_bootstrap_member, is_finished, listed, metadata_at,
    queue_names,
};

use super::archive_restore_state::{BootstrapOrder, Orders, Record, progress_of};
use super::restore_from_files::{REPLACED, clean_up, clear_away, to_failure};
use crate::clock_and_randomness::random_u64;
use crate::fatal_error::{ExitKind, Failure};
use crate::storage::journal_replacement::replace_journal;

/// The directory in which the new journal is built.
const BESIDE: &str = "journal-source";
/// Reading pauses if there is space for fewer segments than this, so that the cluster can still be bootstrapped.
const LOW_SPACE_SEGMENTS: u64 = 2;

pub(crate) type DiskRestore = ArchiveRestore<RealFileSystem>;

/// Opens the journal that is read into. Returns `None` if it is finished and checked, and only has to be put in place.
pub(crate) fn open(data_dir: &Path, segment_bytes: u64) -> Result<Option<DiskRestore>, SourceError> {
    let path = data_dir.join(BESIDE);
    let failed = |source| JournalError::Io { operation: "open", file: path.display().to_string(), source };
    let files = RealFileSystem::new(&path).map_err(failed)?;
    let (nonce, low_space_bytes) = (random_u64().map_err(failed)?, LOW_SPACE_SEGMENTS * segment_bytes);
    let config = JournalConfig { nonce, segment_bytes, low_space_bytes, ..JournalConfig::default() };
    let (journal, recovered) = Journal::open(files.clone(), config)?;
    if is_finished(&recovered) {
        journal.close()?;
        return check_bootstrap_member(&files).map(|_| None);
    }
    ArchiveRestore::open(journal, recovered, random_u64().map_err(failed)?).map(Some)
}

/// Removes what was read. The journal must be closed.
pub(crate) fn start_over(data_dir: &Path) -> Result<(), Failure> {
    // It goes under another name first: a part of a journal could be taken for one that has fewer records.
    let path = data_dir.join(BESIDE);
    clean_up(data_dir)?;
    match std::fs::rename(&path, data_dir.join(REPLACED)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(to_failure(&path, "cannot be removed", error)),
        Ok(()) => clean_up(data_dir),
    }
}

/// Removes the orders, and what was read.
pub(crate) fn discard(data_dir: &Path) -> Result<(), Failure> {
    Orders::remove(data_dir)?;
    start_over(data_dir)
}

/// Stores what the finished journal will say of itself.
pub(crate) fn store_record(data_dir: &Path, record: &Record) -> Result<(), Failure> {
    record.store(&data_dir.join(BESIDE))
}

/// Replaces the empty journal by the finished one. If this process ends before that is done, the next process that
/// opens the directory finishes the replacement.
pub(crate) fn install(data_dir: &Path) -> Result<(), Failure> {
    clean_up(data_dir)?;
    replace_journal(data_dir, &data_dir.join(BESIDE), &data_dir.join(REPLACED))?;
    clear_away(data_dir);
    Ok(())
}

/// As [`Archive::plan`] from the newest page, but a point that needs `allow_partial` is refused with the names of its
/// queues that are behind.
///
/// # Errors
/// The archive cannot be read, or does not have the target.
pub fn plan(archive: &Archive, target: &Target, allow_partial: bool) -> Result<Plan, SourceError> {
    match archive.plan(&archive.salvage()?.head_for(target)?, target, allow_partial) {
        Err(Error::Partial(plan)) if !plan.behind.is_empty() => {
            let names = queue_names(&metadata_at(archive, &plan)?, plan.behind.iter().copied());
            Err(SourceError::Partial(format!("{}; behind are {}", plan.shortfall(), listed(&names))))
        }
        planned => Ok(planned?),
    }
}

/// Makes an empty data directory that of the bootstrap member of `new`, at the point of `plan`. The caller holds the
/// directory's lock, and has called [`super::restore_from_files::refuse_used`]. After an error, a call for the same point
/// goes on with what was read.
///
/// # Errors
/// The directory is still that of a blank member.
pub fn build(data_dir: &Path, archive: &Archive, plan: &Plan, new: &NewCluster) -> Result<Restored, Failure> {
    let orders = Orders::new(Until::Point(plan.point.point), plan.is_partial());
    let before = Orders::load(data_dir)?;
    if before.as_ref().is_some_and(Orders::is_standby) {
        let problem = format!("{} is the data directory of a standby", data_dir.display());
        return Err(Failure::new(ExitKind::Data, problem, "a restore needs an empty directory; nothing was changed"));
    }
    let open = || open(data_dir, JournalConfig::default().segment_bytes);
    let is_of_plan = |reading: &DiskRestore| reading.source_cluster_id() == Some(&plan.author.cluster_id);
    let begun = before.filter(|before| *before == orders).and_then(|_| open().ok()?).filter(is_of_plan);
    let mut reading = match begun {
        Some(reading) => reading,
        None => {
            discard(data_dir)?;
            orders.store(data_dir)?;
            let reading = open().map_err(|error| failure_of(&error))?;
            reading.ok_or_else(|| to_failure(data_dir, "cannot be used", "another restore has left its journal"))?
        }
    };
    reading.advance(archive, plan).map_err(|error| failure_of(&error))?;
    let progress = SourceProgress { order: Some(orders.order), lag_ms: plan.short_ms, ..progress_of(&reading) };
    store_record(data_dir, &Record::new(progress, plan.point.page, &BootstrapOrder::new(new, None, "", false), false))?;
    let restored = reading.finish(new, None).map_err(|error| failure_of(&error))?;
    install(data_dir)?;
    Ok(restored)
}

pub(crate) fn problem_of(error: &SourceError) -> SourceProblem {
    match error {
        SourceError::Archive(error) => match error {
            Error::Store(StoreError::Unreachable(_)) => SourceProblem::StoreUnreachable,
            Error::Store(StoreError::Refused(_)) => SourceProblem::StoreRefuses,
            Error::NoKey { .. } | Error::WrongKey { .. } | Error::NotEncrypted { .. } | Error::Keys(_) => {
                SourceProblem::WrongKey
            }
            Error::NewerFormat { .. } => SourceProblem::NeedsUpgrade,
            Error::NotThere(_) => SourceProblem::NotThere,
            Error::Partial(_) => SourceProblem::NeedsAllowPartial,
            Error::Missing { .. }
            | Error::Damaged { .. }
            | Error::Taken { .. }
            | Error::NewEpoch { .. }
            | Error::NotAllowed(_) => SourceProblem::ArchiveDamaged,
        },
        SourceError::NeedsUpgrade(_) => SourceProblem::NeedsUpgrade,
        SourceError::Partial(_) => SourceProblem::NeedsAllowPartial,
        SourceError::Invalid(_) => SourceProblem::ArchiveDamaged,
        SourceError::Outdated(_) | SourceError::NoSpace | SourceError::Journal(_) => SourceProblem::DiskTrouble,
    }
}

/// What to do about an error, and whether a command may be repeated after it.
pub fn failure_of(error: &SourceError) -> Failure {
    let (kind, remedy) = match problem_of(error) {
        SourceProblem::StoreUnreachable => (ExitKind::Unavailable, "check that object storage is reachable"),
        SourceProblem::StoreRefuses => (ExitKind::Unavailable, "check the store's URL, credentials and permissions"),
        SourceProblem::WrongKey => (ExitKind::Data, "give all keys with which the archive was written"),
        SourceProblem::NeedsUpgrade => (ExitKind::Data, "use at least the version that has written the archive"),
        SourceProblem::NotThere => (ExitKind::Data, "`holdfast-broker archive list` shows what the archive has"),
        SourceProblem::NeedsAllowPartial => (ExitKind::Data, "allow a partial restore, or choose another point"),
        SourceProblem::DiskTrouble => (ExitKind::Io, "check the volume, or make it larger"),
        _ => (ExitKind::Data, "check the URL; `holdfast-broker archive verify` names all damaged objects"),
    };
    Failure::new(kind, error.to_string(), remedy)
}
