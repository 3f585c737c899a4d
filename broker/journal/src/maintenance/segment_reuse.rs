//! Reuses the files of obsolete journal segments for new segments, which is cheaper than creating files.
//!
//! Their blocks were written before, so they need not be filled with zeros ([`crate::maintenance::preallocation`]).
//! They are also often in the page cache, and then need no fresh memory.
//!
//! ```text
//! segment-7.log ──rename, sync──▶ spare-7.tmp ──new header, sync──▶ ──rename, sync──▶ segment-12.log ──▶ batches
//! ```
//!
//! The old records stay in the file until they are overwritten. None of them can be taken for a new one:
//! - A file never has the name of a segment and the header of another one. A start removes `.tmp` files unread.
//! - Records, batches and footers have the epoch of their segment, and the header says which epoch counts.
//! - If the header is damaged, the epoch is taken from a batch. So only segments with a [`crate::format::segment::Stamp`] are
//!   used again: their header and batches are valid only under their own number.
//!
//! A file is removed instead if anybody else may still read it: a hold, a reader, or another process.

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::segment::{Stamp, segment_name};
use crate::maintenance::background_tasks::{self, TaskKind, sync_dir};
use crate::reading::reader::ReadableSegment;
use crate::types::{Finding, JournalError};
use crate::writing::active_segment::NewFile;
use crate::writing::writer::Journal;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The number of spare files to keep. Segments die in bursts, when groups compact their logs.
pub(crate) const WANTED_FILES: usize = 4;
/// The limit on spare files, including the [surplus](crate::maintenance::spare_file_cleanup). Further ones are removed at once.
const MAX_FILES: usize = 128;
/// A sealed segment lacks the space behind its footer, which is filled with zeros in pieces of this size.
const PIECE_BYTES: u64 = 1 << 20;

pub(crate) struct Reuse<F: FileSystem> {
    /// See [`crate::Op::ReuseSegments`]. New segments get a stamp.
    pub is_allowed: bool,
    /// Segments with lower numbers are not used again. They have no stamp, were in a hold, or were damaged.
    pub first: AtomicU32,
    /// Dead segments that a task is to turn into spare files.
    dead: Vec<(u32, Arc<ReadableSegment<F::File>>)>,
    /// A piece of the [surplus](crate::maintenance::spare_file_cleanup) may be freed.
    pub may_shrink: bool,
}

impl<F: FileSystem> Reuse<F> {
    pub(crate) fn new() -> Self {
        Self { is_allowed: false, first: AtomicU32::new(0), dead: Vec::new(), may_shrink: false }
    }

    pub(crate) fn stamp_of(&self, number: u32) -> Stamp {
        if self.is_allowed { Stamp::of(number) } else { Stamp::NONE }
    }

    /// Neither this segment nor an older one will be used again.
    pub(crate) fn exclude_up_to(&self, number: u32) {
        self.first.fetch_max(number + 1, Ordering::Relaxed);
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.dead.is_empty()
    }
}

/// What became of a dead segment.
pub(crate) enum Reclaimed {
    /// The name of the spare file.
    Kept(String),
    /// The name of a surplus file that has lost a piece.
    Shrunk(String),
    /// The files that could not be removed.
    Removed(Vec<Finding>),
}

fn spare_name(number: u32) -> String {
    format!("spare-{number:010}.tmp")
}

/// Renames the file of a dead segment, and returns it if nobody else can read it.
fn take_over<F: FileSystem>(fs: &F, number: u32, segment: Arc<ReadableSegment<F::File>>) -> Option<F::File> {
    // Readers can no longer find the segment, but one of them may be in the middle of a read.
    let file = Arc::into_inner(segment)?.file;
    // The name goes first, so that nobody can open the file after the check that it is private.
    (fs.rename(&segment_name(number), &spare_name(number)).is_ok() && file.is_private()).then_some(file)
}

fn remove(fs: &impl FileSystem, number: u32) -> Reclaimed {
    let names = [segment_name(number), spare_name(number)];
    Reclaimed::Removed(names.iter().filter_map(|name| background_tasks::remove(fs, name)).collect())
}

/// Turns a dead segment into a spare file of this size, or removes it. Only a failed sync is an error.
pub(crate) fn reclaim<F: FileSystem>(
    fs: &F,
    number: u32,
    segment: Arc<ReadableSegment<F::File>>,
    size_bytes: u64,
) -> Result<Reclaimed, JournalError> {
    let new = spare_name(number);
    let Some(file) = take_over(fs, number, segment).filter(|file| resize(file, size_bytes)) else {
        return Ok(remove(fs, number));
    };
    file.sync_data().map_err(|error| JournalError::io("sync", &new, error))?;
    // If the old name came back after a power loss, a start could need the segment's old contents.
    sync_dir(fs)?;
    Ok(Reclaimed::Kept(new))
}

/// Gives the file this size, with all of its blocks written. Returns false if that fails, or if much is missing.
fn resize(file: &impl StoredFile, size_bytes: u64) -> bool {
    let fill = |offset: u64| file.write_at(offset, &vec![0; PIECE_BYTES.min(size_bytes - offset) as usize]).is_ok();
    match file.len() {
        Ok(len) if len > size_bytes => file.set_len(size_bytes).is_ok(),
        Ok(len) if len >= size_bytes / 4 * 3 => (len..size_bytes).step_by(PIECE_BYTES as usize).all(fill),
        _ => false,
    }
}

impl<F: FileSystem> Journal<F> {
    pub(crate) fn allow_reuse(&mut self) {
        if !std::mem::replace(&mut self.scheduler.reuse.is_allowed, true) {
            self.scheduler.reuse.exclude_up_to(self.active_number());
        }
    }

    /// Called when the removal of a segment is durable. Its file is used again, or removed.
    pub(crate) fn segment_died(&mut self, number: u32, segment: Option<Arc<ReadableSegment<F::File>>>) {
        let (reuse, space) = (&mut self.scheduler.reuse, &self.scheduler.space);
        let may = reuse.is_allowed && number >= reuse.first.load(Ordering::Relaxed);
        let has_space = space.spare_files.len() + reuse.dead.len() < MAX_FILES;
        match segment.filter(|_| may && space.has_plenty()) {
            Some(segment) if has_space => reuse.dead.push((number, segment)),
            _ => self.scheduler.background.schedule_segment_removal(number, !space.is_low()),
        }
    }

    pub(crate) fn reclaim_task(&mut self) -> Option<TaskKind<F>> {
        let (number, segment) = self.scheduler.reuse.dead.pop()?;
        Some(TaskKind::Reclaim { number, segment, size_bytes: self.segment_bytes() })
    }

    pub(crate) fn reclaimed(&mut self, reclaimed: Reclaimed) {
        let scheduler = &mut self.scheduler;
        match reclaimed {
            Reclaimed::Kept(name) => scheduler.space.spare_files.push(name),
            Reclaimed::Shrunk(name) => scheduler.space.shrunk_file = Some(name),
            Reclaimed::Removed(findings) => {
                scheduler.pending_report.findings.extend(findings);
                scheduler.space.files_removed();
            }
        }
    }

    /// Returns the file of a dead segment for the next segment. The newest one is most likely in the page cache.
    pub(crate) fn take_spare_file(&mut self) -> Option<NewFile<F>> {
        let name = self.scheduler.space.spare_files.pop()?;
        let Ok(file) = self.file_system().open(&name) else {
            self.scheduler.background.schedule_removal(name);
            return None;
        };
        Some(NewFile { number: self.scheduler.new_number(), file, spare_name: Some(name), cold_epoch: None })
    }

    /// Lets a task remove all files that wait to be used again.
    pub(crate) fn give_up_spare_files(&mut self) {
        let scheduler = &mut self.scheduler;
        let dead = scheduler.reuse.dead.drain(..).map(|(number, _)| segment_name(number));
        dead.chain(scheduler.space.take_unused_files()).for_each(|name| scheduler.background.schedule_removal(name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::backup_file_pinning::HoldingFileSystem;
    use crate::disk::filesystem::RealFileSystem;
    use crate::filesystem_conformance::{churn, small_config};
    use crate::types::{JournalConfig, Location};
    use std::fs::File;
    use std::path::Path;

    type Real = Journal<RealFileSystem>;

    /// Whether a record stays readable long after its segment has died. `open` gets the journal, its directory and the
    /// record's segment while that is open, and returns the way in which the record is read.
    fn survives(open: impl FnOnce(&Real, &Path, u32) -> Arc<ReadableSegment<File>>) -> bool {
        let root = tempfile::tempdir().unwrap();
        let config = JournalConfig { block_bytes: 4096, segment_bytes: 32 << 10, ..small_config(1) };
        let (mut journal, _) = Journal::open(RealFileSystem::new(root.path()).unwrap(), config).unwrap();
        journal.allow_reuse();
        let mut write_until = |segment: u32| -> Location {
            (1..).map(|term| churn(&mut journal, term).unwrap()).find(|at| at.segment == segment).unwrap()
        };
        let location = write_until(2);
        let segment = open(&journal, root.path(), location.segment);
        while churn(&mut journal, 1).unwrap().segment < 6 {}
        assert!(!root.path().join(segment_name(location.segment)).exists());
        segment.read(location).is_ok()
    }

    fn readable(journal: &Real, number: u32, file: File) -> Arc<ReadableSegment<File>> {
        Arc::new(ReadableSegment::new(file, journal.open_segment(number).unwrap().epoch))
    }

    #[test]
    fn a_file_that_nobody_is_known_to_read_is_overwritten() {
        assert!(!survives(|journal, root, number| {
            readable(journal, number, File::open(root.join(segment_name(number))).unwrap())
        }));
    }

    #[test]
    fn a_file_is_not_reused_in_the_middle_of_a_read() {
        assert!(survives(|journal, _, number| journal.open_segment(number).unwrap()));
    }

    #[test]
    fn a_file_that_an_inspection_has_open_is_not_reused() {
        assert!(survives(|journal, root, number| {
            readable(journal, number, RealFileSystem::to_read(root).unwrap().open(&segment_name(number)).unwrap())
        }));
    }

    #[test]
    fn a_file_of_a_hold_is_not_reused_even_after_the_hold_is_gone() {
        assert!(survives(|journal, _, number| {
            let file = journal.hold("h").unwrap().0.open(&segment_name(number)).unwrap();
            journal.file_system().remove_hold("h").unwrap();
            readable(journal, number, file)
        }));
    }

    #[test]
    fn a_file_with_a_second_name_is_not_reused() {
        assert!(survives(|journal, root, number| {
            std::fs::hard_link(root.join(segment_name(number)), root.join("copy")).unwrap();
            readable(journal, number, File::open(root.join("copy")).unwrap())
        }));
    }
}
