//! The background I/O jobs of the backup archive in object storage, and their results.
//!
//! The driver (the server or the simulator) runs them on other threads.

use holdfast_archive::{Archive, Error, Salt};
use holdfast_journal::EntryReader;

use super::archive_index_jobs::{PageJob, PageJobResult, PageTask};
use super::archive_upload::{ShipJob, ShipJobResult};

#[derive(Debug)]
pub enum ArchiveJob {
    Ship(ShipJob),
    Page(PageJob),
}

#[derive(Debug)]
pub enum ArchiveJobResult {
    Ship(ShipJobResult),
    Page(PageJobResult),
}

/// The jobs of one lane run in order. No job may wait for one of another lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ArchiveLane {
    /// Ships what the next points need.
    Entries,
    /// Ships the states of a base.
    Base,
    Pages,
}

impl ArchiveLane {
    pub const ALL: [ArchiveLane; 3] = [Self::Entries, Self::Base, Self::Pages];
}

impl ArchiveJob {
    pub fn lane(&self) -> ArchiveLane {
        match self {
            Self::Ship(job) => job.lane(),
            Self::Page(_) => ArchiveLane::Pages,
        }
    }

    /// Whether the job writes objects with the active key.
    pub fn seals(&self) -> bool {
        matches!(self, Self::Ship(_) | Self::Page(PageJob { task: PageTask::Commit(_), .. }))
    }

    /// Does the job, and waits for the disk and the store. `archive` is an error if the driver cannot open the store
    /// or read the keys. `salts` gives new random bytes at each call.
    pub fn perform(
        self,
        archive: Result<&Archive, Error>,
        reader: &impl EntryReader,
        salts: &mut dyn FnMut() -> Salt,
    ) -> ArchiveJobResult {
        match self {
            Self::Ship(job) => ArchiveJobResult::Ship(job.perform(archive, reader, salts)),
            Self::Page(job) => ArchiveJobResult::Page(job.perform(archive, salts)),
        }
    }
}
