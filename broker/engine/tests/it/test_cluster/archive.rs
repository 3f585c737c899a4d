//! A cluster's archive, in a store in memory.

use bytes::Bytes;
use holdfast_archive::{Archive, Creation, Keys, MemoryStore, Salt, Store, StoreError};
use holdfast_engine::{ArchiveJob, ArchiveLane, ArchiveSettings, Budgets, Input, MaxBacklog};
use holdfast_machines::MachineVersion;

use super::Cluster;

#[derive(Default)]
pub struct TestArchive {
    /// For members that start from now on.
    pub settings: Option<ArchiveSettings>,
    pub store: MemoryStore,
    /// All requests fail at once.
    pub is_away: bool,
    /// The members' writes are refused.
    pub is_read_only: bool,
    /// The jobs of these lanes wait until [`Cluster::resume_archive`].
    pub hanging: Vec<ArchiveLane>,
    /// What all jobs have read from the members' disks.
    pub read_bytes: u64,
    /// Each with its member, and that member's boot.
    waiting: Vec<(usize, u64, ArchiveJob)>,
    salts: u64,
}

struct ReadOnly(MemoryStore);

impl Store for ReadOnly {
    fn get(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.0.get(name)
    }

    fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<String>, StoreError> {
        self.0.list(folder, after, limit)
    }

    fn create(&self, _: &str, _: Bytes) -> Result<Creation, StoreError> {
        Err(StoreError::Refused("access denied".into()))
    }

    fn delete(&self, _: &[String]) -> Result<(), StoreError> {
        Err(StoreError::Refused("access denied".into()))
    }
}

/// A continuous archive with a page each second.
pub fn archive_settings() -> ArchiveSettings {
    ArchiveSettings {
        url: "memory".into(),
        retention_ms: 3_600_000,
        continuous: true,
        interval_ms: 1_000,
        max_backlog: MaxBacklog::Bytes(1 << 30),
    }
}

impl Cluster {
    /// As [`Cluster::ready`], with an archive.
    pub fn archiving(count: usize, settings: ArchiveSettings) -> Cluster {
        Cluster::blank_archiving(vec![MachineVersion::NEWEST; count], Budgets::default(), Some(settings)).bootstrapped()
    }

    /// Opens the archive, for a test to read.
    pub fn archive(&self) -> Archive {
        Archive::new(std::sync::Arc::new(self.archive.store.clone()), Keys::default())
    }

    pub(super) fn archive_job(&mut self, at: usize, job: ArchiveJob) {
        if self.archive.hanging.contains(&job.lane()) {
            return self.archive.waiting.push((at, self.member(at).boot().0, job));
        }
        let archive = match self.archive.is_read_only {
            true => Archive::new(std::sync::Arc::new(ReadOnly(self.archive.store.clone())), Keys::default()),
            false => self.archive(),
        };
        let away = StoreError::Unreachable("no connection".into());
        let archive = if self.archive.is_away { Err(away.into()) } else { Ok(&archive) };
        let count = &mut self.archive.salts;
        let mut salts = || {
            *count += 1;
            Salt(std::array::from_fn(|at| count.to_be_bytes()[at % 8]))
        };
        let before = self.disks[at].read_bytes();
        let result = job.perform(archive, &self.disks[at], &mut salts);
        self.archive.read_bytes += self.disks[at].read_bytes() - before;
        self.inputs.push_back((at, Input::Archive(result)));
    }

    /// Lets the store answer again. The jobs of members that have ended meanwhile are lost.
    pub fn resume_archive(&mut self) {
        (self.archive.is_away, self.archive.hanging) = (false, Vec::new());
        for (at, boot, job) in std::mem::take(&mut self.archive.waiting) {
            if self.is_alive(at) && self.member(at).boot().0 == boot {
                self.archive_job(at, job);
            }
        }
        self.settle();
    }
}
