//! Creates the file for the journal's next segment in advance and fills it with zeros, which makes later syncs faster.
//!
//! This file is the *spare*. It is prepared while the open segment fills.
//!
//! A sync is more than twice as fast if its blocks were written before, because the file system then changes no
//! metadata of its own. Reserving the blocks is not enough. The zeros are left out while batches are large, since they
//! would double what is written for a small gain. No file is created if that of a dead segment is at hand
//! ([`crate::maintenance::segment_reuse`]).

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::segment::segment_name;
use crate::maintenance::background_tasks::sync_dir;
use crate::types::JournalError;
use std::sync::{Arc, Mutex, PoisonError};

/// Size of each step. A single large sync would delay those of the log.
const PIECE_BYTES: u64 = 1 << 20;

pub(crate) struct SpareSegment<F: FileSystem> {
    pub number: u32,
    file: F::File,
    size_bytes: u64,
    /// Zeros were written up to here. The rest is only reserved.
    prepared: u64,
    /// The file is in use as a segment. Locked while zeros are written, so that they never overwrite a batch.
    taken: Arc<Mutex<bool>>,
}

pub(crate) struct Piece {
    pub number: u32,
    offset: u64,
    bytes: u64,
    taken: Arc<Mutex<bool>>,
}

impl<F: FileSystem> SpareSegment<F> {
    /// Creates the file with its space reserved, and makes its name durable.
    pub fn make(fs: &F, number: u32, size_bytes: u64) -> Result<Self, JournalError> {
        let name = segment_name(number);
        let file = fs.create(&name, size_bytes).map_err(|error| JournalError::io("create", &name, error))?;
        file.sync_data().map_err(|error| JournalError::io("sync", &name, error))?;
        sync_dir(fs)?;
        Ok(Self { number, file, size_bytes, prepared: 0, taken: Arc::default() })
    }

    /// Returns the next step if it is due. `filled` of the `size_bytes` of the open segment are used. The last step is
    /// done before that segment is full.
    pub fn next_piece(&self, filled: u64, size_bytes: u64) -> Option<Piece> {
        let share = filled.saturating_sub(made_at(size_bytes)) * 4 / 3;
        let is_due = self.prepared < self.size_bytes.min(share);
        let bytes = PIECE_BYTES.min(self.size_bytes - self.prepared);
        is_due.then(|| Piece { number: self.number, offset: self.prepared, bytes, taken: Arc::clone(&self.taken) })
    }

    /// Called when the step was done or has failed. A failed step is not repeated.
    pub fn prepared(&mut self) {
        self.prepared = self.size_bytes.min(self.prepared + PIECE_BYTES);
    }

    /// Hands the file over as the open segment, even if zeros are missing. Waits for a step that is being written.
    pub fn take(self) -> (u32, F::File) {
        *self.taken.lock().unwrap_or_else(PoisonError::into_inner) = true;
        (self.number, self.file)
    }
}

impl Piece {
    /// Writes the zeros, unless the file is in use as a segment by now.
    pub fn write<F: FileSystem>(&self, fs: &F) -> Result<(), JournalError> {
        let is_taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        if *is_taken {
            return Ok(());
        }
        let name = segment_name(self.number);
        let written = fs.open(&name).and_then(|file| file.write_zeros(self.offset, self.bytes as usize));
        written.map_err(|error| JournalError::io("prepare", &name, error))
    }
}

/// The spare segment is created when this many bytes of the open segment are used.
pub(crate) fn made_at(size_bytes: u64) -> u64 {
    size_bytes / 8
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::filesystem::RealFileSystem;

    #[test]
    fn a_spare_segment_is_ready_before_the_open_one_is_full() {
        const SIZE: u64 = 16 * PIECE_BYTES;
        let dir = tempfile::tempdir().unwrap();
        let fs = RealFileSystem::new(dir.path()).unwrap();
        let mut spare = SpareSegment::make(&fs, 7, SIZE).unwrap();
        let mut pieces = Vec::new();
        for filled in (0..=SIZE).step_by(PIECE_BYTES as usize) {
            let mut count = 0;
            while let Some(piece) = spare.next_piece(filled, SIZE) {
                piece.write(&fs).unwrap();
                spare.prepared();
                count += 1;
            }
            pieces.push(count);
        }
        assert_eq!(pieces, [0, 0, 0, 2, 1, 1, 2, 1, 1, 2, 1, 1, 2, 1, 1, 0, 0]);
        assert_eq!(spare.take().1.len().unwrap(), SIZE);
    }

    #[test]
    fn late_zeros_do_not_overwrite_a_batch() {
        let dir = tempfile::tempdir().unwrap();
        let fs = RealFileSystem::new(dir.path()).unwrap();
        let spare = SpareSegment::make(&fs, 7, PIECE_BYTES).unwrap();
        let piece = spare.next_piece(PIECE_BYTES, PIECE_BYTES).expect("it is due");
        let (_, file) = spare.take();
        file.write_at(0, b"a batch").unwrap();
        piece.write(&fs).unwrap();
        let mut there = [0; 7];
        file.read_at(0, &mut there).unwrap();
        assert_eq!(&there, b"a batch");
    }
}
