//! Gradually deletes old segment files that were kept for reuse, when there are more than a steady load needs, for
//! example after a backlog has drained.
//!
//! On a volume that discards freed blocks, every sync waits while space is freed. So a journal that is being written
//! frees one small piece for each [`Journal::grant`]. Until its turn, a file can still become a segment.

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::maintenance::background_tasks::{self, TaskKind};
use crate::maintenance::segment_reuse::{Reclaimed, WANTED_FILES};
use crate::types::JournalError;
use crate::writing::writer::Journal;

const FREED_AT_ONCE: u64 = 1 << 20;

/// Cuts one piece off a spare file, or removes its rest. Only a failed sync is an error.
pub(crate) fn shrink(fs: &impl FileSystem, name: String) -> Result<Reclaimed, JournalError> {
    let shorter = fs.open(&name).ok().filter(|file| {
        let rest = file.len().unwrap_or(0).saturating_sub(FREED_AT_ONCE);
        rest > 0 && file.set_len(rest).is_ok()
    });
    let Some(file) = shorter else {
        return Ok(Reclaimed::Removed(background_tasks::remove(fs, &name).into_iter().collect()));
    };
    // Otherwise the file system would collect the pieces, and discard them together.
    file.sync_data().map_err(|error| JournalError::io("sync", &name, error))?;
    Ok(Reclaimed::Shrunk(name))
}

impl<F: FileSystem> Journal<F> {
    pub(crate) fn shrink_task(&mut self) -> Option<TaskKind<F>> {
        if !std::mem::take(&mut self.scheduler.reuse.may_shrink) {
            return None;
        }
        self.take_surplus_file().map(|name| TaskKind::Shrink { name })
    }

    /// Lets a task remove all surplus files at once.
    pub(crate) fn give_up_surplus(&mut self) {
        while let Some(name) = self.take_surplus_file() {
            self.scheduler.background.schedule_removal(name);
        }
    }

    fn take_surplus_file(&mut self) -> Option<String> {
        let space = &mut self.scheduler.space;
        space
            .shrunk_file
            .take()
            .or_else(|| (space.spare_files.len() > WANTED_FILES).then(|| space.spare_files.remove(0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::filesystem::RealFileSystem;

    #[test]
    fn a_file_goes_piece_by_piece() {
        let root = tempfile::tempdir().unwrap();
        let fs = RealFileSystem::new(root.path()).unwrap();
        let file = fs.create("spare", 3 * FREED_AT_ONCE).unwrap();
        let mut pieces_left = Vec::new();
        while let Reclaimed::Shrunk(_) = shrink(&fs, "spare".to_owned()).unwrap() {
            pieces_left.push(file.len().unwrap() / FREED_AT_ONCE);
        }
        assert_eq!(pieces_left, [2, 1]);
        assert!(!root.path().join("spare").exists());
    }
}
