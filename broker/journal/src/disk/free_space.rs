//! Monitors free disk space for the disk alarm. Also keeps a placeholder file, which is deleted to free emergency space
//! when the disk is full.
//!
//! This file is called the *reserve*.

use crate::disk::filesystem::{DiskSpace, FileSystem};
use crate::disk::space_uses::SpaceUse;
use crate::maintenance::background_tasks;
use crate::types::{JournalConfig, JournalError, Space};
use std::io;

/// A file that only occupies space. It is removed when there is no space for a new segment. Elections,
/// acknowledgements, purges and deletes can then continue while publishers are blocked.
pub(crate) const RESERVE: &str = "reserve";

/// The free space is reported when it has changed by more than the size of the disk divided by this number.
const NOTABLE_PART: u64 = 64;
/// It is also reported when what the journal can still write has changed by this part of itself.
const NOTABLE_PART_OF_REST: u64 = 32;

/// Shows whether a write would find space.
const PROBE: &str = "probe.tmp";
/// Without a reserve, footers leave this much free, or a segment if that is less. It is twice what a start gains by
/// cutting them off, so that they do not take that back.
const KEPT_FROM_FOOTERS: u64 = 8 << 20;

/// After a failed attempt to create the reserve, the next attempt waits for this many calls of [`SpaceMonitor::poll`].
/// While nothing is written, the calls are a second apart.
///
/// The next attempt comes earlier if files are removed or the free space changes notably. A raised quota, however, does
/// not show in the free space.
const POLLS_BEFORE_RETRY: u32 = 60;

#[derive(Debug, Default)]
pub(crate) struct SpaceMonitor {
    segment_bytes: u64,
    low_bytes: u64,
    reserve_bytes: u64,
    /// The reserve exists in full.
    has_reserve: bool,
    /// Number of calls of [`SpaceMonitor::poll`] before the next attempt to create the reserve.
    looks_to_wait: u32,
    low: bool,
    reported: Option<Space>,
    seen: DiskSpace,
    /// Files were removed since `seen` was measured.
    is_outdated: bool,
    /// A [pass](crate::maintenance::gc_planning) uses space that it is about to give back; see [`Self::loan_bytes`].
    pub(crate) is_lending: bool,
    /// Files of dead segments that wait to be used again ([`crate::maintenance::segment_reuse`]). They count as free space, since they are
    /// removed as soon as space is needed.
    pub(crate) spare_files: Vec<String>,
    /// A former spare file that is [freed piece by piece](crate::maintenance::spare_file_cleanup).
    pub(crate) shrunk_file: Option<String>,
}

impl SpaceMonitor {
    /// Checks whether the reserve exists. Creates nothing.
    pub(crate) fn new<F: FileSystem>(fs: &F, config: &JournalConfig) -> Self {
        let (low_bytes, reserve_bytes) = (config.low_space_bytes, config.reserve_bytes);
        let mut watch = Self { segment_bytes: config.segment_bytes, low_bytes, reserve_bytes, ..Self::default() };
        watch.look_for_reserve(fs);
        watch
    }

    pub(crate) fn look_for_reserve<F: FileSystem>(&mut self, fs: &F) {
        self.has_reserve = self.reserve_bytes == 0 || fs.is_reserved(RESERVE, self.reserve_bytes);
    }

    /// Measures the free space for the first time. Creates the reserve if it is missing and there is space.
    pub(crate) fn begin<F: FileSystem>(&mut self, fs: &F) -> Result<(), JournalError> {
        self.seen = fs.space().unwrap_or_default();
        if self.wants_reserve() {
            match make_reserve(fs, self.reserve_bytes) {
                Ok(()) => self.has_reserve = true,
                Err(JournalError::NoSpace { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns a report if the free space has changed notably. See [`Space::unwritten_bytes`].
    pub(crate) fn poll<F: FileSystem>(&mut self, fs: &F, unwritten_bytes: u64) -> Option<Space> {
        self.is_outdated = false;
        self.seen = fs.space().ok()?;
        // `low` ends only some way above the threshold, so that it does not flap.
        let enough = if self.low { SpaceUse::ResumedPublishing.kept_bytes(self.low_bytes) } else { self.low_bytes };
        let lent = if self.is_lending { self.loan_bytes() } else { 0 };
        self.low = self.seen.free_bytes < enough - lent || !self.has_reserve;
        let space = self.report(unwritten_bytes);
        let notable = self.reported.is_none_or(|last| {
            let part = space.total_bytes / NOTABLE_PART;
            // A queue that is to be copied to this member may wait for space although publishers are not blocked. It
            // learns of new space only from these reports, so report each change by half a segment.
            let notable = if self.low_bytes > 0 { part.min(self.segment_bytes / 2) } else { part };
            let writable_bytes = space.writable_bytes();
            last.low != space.low
                || last.free_bytes.abs_diff(space.free_bytes) > notable
                || last.writable_bytes().abs_diff(writable_bytes) > writable_bytes / NOTABLE_PART_OF_REST
        });
        self.looks_to_wait = self.looks_to_wait.saturating_sub(1);
        if notable {
            self.reported = Some(space);
            self.looks_to_wait = 0;
        }
        notable.then_some(space)
    }

    pub(crate) fn report(&self, unwritten_bytes: u64) -> Space {
        let spare_files = if self.has_plenty() { self.spare_files.len() as u64 } else { 0 };
        Space {
            total_bytes: self.seen.total_bytes,
            free_bytes: self.seen.free_bytes + spare_files * self.segment_bytes,
            limit_bytes: self.low_bytes,
            reserve_bytes: if self.has_reserve { self.reserve_bytes } else { 0 },
            full_reserve_bytes: self.reserve_bytes,
            unwritten_bytes,
            low: self.low,
        }
    }

    /// The next look judges by this limit alone, without the margin for ending an alarm, and is reported.
    pub(crate) fn set_low_bytes(&mut self, bytes: u64) {
        if bytes != self.low_bytes {
            (self.low_bytes, self.reported) = (bytes, None);
            self.low &= self.seen.free_bytes < bytes || !self.has_reserve;
        }
    }

    /// If true, publishers are blocked.
    pub(crate) fn is_low(&self) -> bool {
        self.low
    }

    /// Whether the disk is far enough from being full to keep [`Self::spare_files`].
    pub(crate) fn has_plenty(&self) -> bool {
        let kept_bytes = SpaceUse::SpareFiles.kept_bytes(self.low_bytes);
        !self.low && self.seen.free_bytes >= kept_bytes.saturating_add(self.segment_bytes)
    }

    /// What can still be written before publishers are blocked. Unlimited if the file system does not tell its size.
    pub(crate) fn headroom_bytes(&self) -> u64 {
        let free_bytes = self.seen.free_bytes.saturating_add(self.spare_files.len() as u64 * self.segment_bytes);
        match self.seen.total_bytes {
            0 => u64::MAX,
            _ if self.low => 0,
            _ => free_bytes.saturating_sub(self.low_bytes),
        }
    }

    /// How far a pass may take the free space below the alarm's limit. Otherwise, the work that prevents the alarm on a
    /// small volume would raise it.
    fn loan_bytes(&self) -> u64 {
        let max_bytes = self.low_bytes - SpaceUse::GarbageCollection.kept_bytes(self.low_bytes);
        if self.low { 0 } else { max_bytes.min(2 * self.segment_bytes) }
    }

    /// What a pass can write before publishers are blocked.
    pub(crate) fn headroom_with_loan(&self) -> u64 {
        let overdrawn = self.low_bytes.saturating_sub(self.seen.free_bytes);
        self.headroom_bytes().saturating_add(self.loan_bytes()).saturating_sub(overdrawn)
    }

    /// Whether a footer of this size leaves enough space for the log.
    pub(crate) fn fits_footer(&self, bytes: usize) -> bool {
        self.seen.free_bytes >= bytes as u64 + KEPT_FROM_FOOTERS.min(self.segment_bytes)
    }

    pub(crate) fn has_spent_reserve(&self) -> bool {
        !self.has_reserve
    }

    /// The size of a segment that is created now. Below the alarm's limit, it takes at most half of the free space. Only
    /// a full segment can be freed, and that needs space for the next one.
    pub(crate) fn next_segment_bytes<F: FileSystem>(&mut self, fs: &F) -> Result<u64, JournalError> {
        let free_bytes = || fs.space().ok().filter(|space| space.total_bytes > 0).map(|space| space.free_bytes);
        let Some(mut free) = free_bytes().filter(|free| *free < self.low_bytes || !self.has_reserve) else {
            return Ok(self.segment_bytes);
        };
        if free < self.segment_bytes / 2 && self.has_reserve && self.spend_reserve(fs)? {
            free = free_bytes().unwrap_or(free);
        }
        Ok(self.segment_bytes.min(free / 2))
    }

    /// Fails if a write of this size would find no space, not even in the reserve.
    pub(crate) fn probe<F: FileSystem>(&mut self, fs: &F, bytes: u64) -> Result<(), JournalError> {
        if self.has_reserve && bytes <= self.reserve_bytes.max(self.seen.free_bytes / 2) {
            return Ok(());
        }
        self.with_space(fs, || {
            fs.create(PROBE, bytes).map(drop).map_err(|error| JournalError::io("create", PROBE, error))
        })?;
        fs.remove(PROBE).map_err(|error| JournalError::io("remove", PROBE, error))
    }

    /// Called when there was no space for the reserve, whatever the number of free bytes says.
    pub(crate) fn reserve_refused(&mut self) {
        self.looks_to_wait = POLLS_BEFORE_RETRY;
    }

    /// Called when files were removed, so that there may be space for the reserve.
    pub(crate) fn files_removed(&mut self) {
        (self.looks_to_wait, self.is_outdated) = (0, true);
    }

    pub(crate) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    /// Whether the log itself is about to need the last free space.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.low && (!self.has_reserve || self.seen.free_bytes < self.segment_bytes)
    }

    /// Whether to create the reserve again. It must be missing, and the free space must stay above the threshold.
    pub(crate) fn wants_reserve(&self) -> bool {
        let is_missing = !self.has_reserve && self.looks_to_wait == 0;
        is_missing && self.seen.free_bytes >= self.reserve_bytes.saturating_add(self.low_bytes)
    }

    pub(crate) fn reserve_bytes(&self) -> u64 {
        self.reserve_bytes
    }

    /// The caller must remove them.
    pub(crate) fn take_unused_files(&mut self) -> impl Iterator<Item = String> {
        self.spare_files.drain(..).chain(self.shrunk_file.take())
    }

    /// Calls `write`. If the disk is full, removes the spare files and then the reserve, and calls `write` again.
    pub(crate) fn with_space<F: FileSystem, T>(
        &mut self,
        fs: &F,
        write: impl Fn() -> Result<T, JournalError>,
    ) -> Result<T, JournalError> {
        let mut written = write();
        let has_unused_files = !self.spare_files.is_empty() || self.shrunk_file.is_some();
        if matches!(written, Err(JournalError::NoSpace { .. })) && has_unused_files {
            // The next start removes and reports a file that stays.
            self.take_unused_files().for_each(|name| drop(background_tasks::remove(fs, &name)));
            background_tasks::sync_dir(fs)?;
            written = write();
        }
        match written {
            Err(error @ JournalError::NoSpace { .. }) => {
                if !self.spend_reserve(fs)? {
                    return Err(error);
                }
                write()
            }
            result => result,
        }
    }

    /// Removes the reserve, whatever its size: it may be from another configuration. Returns false if there was no
    /// reserve.
    fn spend_reserve<F: FileSystem>(&mut self, fs: &F) -> Result<bool, JournalError> {
        self.has_reserve = false;
        let was_there = remove_old(fs)?;
        if was_there {
            fs.sync_dir().map_err(|error| JournalError::io("sync", "the data directory", error))?;
        }
        Ok(was_there)
    }
}

/// Returns whether there was a reserve.
fn remove_old<F: FileSystem>(fs: &F) -> Result<bool, JournalError> {
    match fs.remove(RESERVE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        removed => removed.map(|()| true).map_err(|error| JournalError::io("remove", RESERVE, error)),
    }
}

pub(crate) fn make_reserve<F: FileSystem>(fs: &F, size_bytes: u64) -> Result<(), JournalError> {
    remove_old(fs)?;
    fs.reserve(RESERVE, size_bytes).map_err(|error| JournalError::io("create", RESERVE, error))?;
    fs.sync_dir().map_err(|error| JournalError::io("sync", "the data directory", error))
}
