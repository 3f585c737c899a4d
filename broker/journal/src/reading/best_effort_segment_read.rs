//! Reads a whole segment, even if some of its blocks are unreadable.

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::segment::segment_name;
use crate::types::JournalError;
use bytes::Bytes;
use rustix::io::Errno;
use std::io;
use std::ops::Range;

/// The size of each read.
const PIECE_BYTES: usize = 1 << 20;

pub(crate) struct WholeSegment<T> {
    pub file: T,
    /// Unreadable blocks are filled with zeros, which no checksum accepts.
    pub bytes: Bytes,
    /// Unreadable blocks that may have had contents, ascending.
    pub unreadable: Vec<Range<u64>>,
}

impl<T: StoredFile> WholeSegment<T> {
    /// Reads the file, block by block if a large read fails. Returns `None` if the disk cannot open the file.
    pub(crate) fn read<F: FileSystem<File = T>>(
        fs: &F,
        number: u32,
        block_bytes: u32,
    ) -> Result<Option<Self>, JournalError> {
        let name = segment_name(number);
        let Some(file) = open(fs, &name)? else { return Ok(None) };
        let len = file.len().map_err(|error| JournalError::io("read", &name, error))?;
        let mut bytes = vec![0; len as usize];
        let mut unreadable = Vec::new();
        if read_sparsely(&file, &mut bytes).is_err() {
            let mut offset = 0;
            for chunk in bytes.chunks_mut(block_bytes as usize) {
                let end = offset + chunk.len() as u64;
                if file.read_at(offset, chunk).is_err() {
                    chunk.fill(0);
                    unreadable.push(offset..end);
                }
                offset = end;
            }
        }
        Ok(Some(Self { file, bytes: bytes.into(), unreadable }))
    }

    /// End of the last unreadable block; 0 if there is none. A crash leaves no unreadable blocks. If the log ends
    /// before such a block, the cause is therefore more than a torn write.
    pub(crate) fn unreadable_end(&self) -> u64 {
        self.unreadable.last().map_or(0, |block| block.end)
    }

    /// Drops the unreadable blocks from `end` on, and returns their number. The caller knows that they had no contents.
    pub(crate) fn leave_out_from(&mut self, end: u64) -> usize {
        let all = self.unreadable.len();
        self.unreadable.retain(|block| block.start < end);
        all - self.unreadable.len()
    }

    /// Drops the unreadable blocks from `next` on if they are certainly unused, and returns their number. `next` is the
    /// offset of the next write.
    ///
    /// Each write is durable before the next one begins. If the block at `next` is readable and empty, no durable batch
    /// can follow it. Any other contents from `next` on may be damaged batches, and no block is dropped. This
    /// includes the old contents of a reused file.
    pub(crate) fn leave_out_unwritten(&mut self, next: u64) -> usize {
        let is_unwritten = || {
            let is_read = !self.unreadable.iter().any(|block| block.contains(&next));
            is_read && self.bytes.iter().skip(next as usize).all(|byte| *byte == 0)
        };
        if self.unreadable_end() > next && is_unwritten() { self.leave_out_from(next) } else { 0 }
    }
}

/// Reads the file into zeroed memory. The unused end of a segment is not copied, so its pages stay untouched.
fn read_sparsely(file: &impl StoredFile, zeroed: &mut [u8]) -> io::Result<()> {
    let mut buffer = vec![0; PIECE_BYTES.min(zeroed.len())];
    for (number, piece) in zeroed.chunks_mut(PIECE_BYTES).enumerate() {
        let count = file.read_at((number * PIECE_BYTES) as u64, &mut buffer[..piece.len()])?;
        if piece[..count] != buffer[..count] {
            piece[..count].copy_from_slice(&buffer[..count]);
        }
    }
    Ok(())
}

/// Returns `None` if the file's inode is damaged. Other errors, such as too many open files or a wrong owner, say
/// nothing about the disk.
pub(crate) fn open<F: FileSystem>(fs: &F, name: &str) -> Result<Option<F::File>, JournalError> {
    match fs.open(name) {
        Err(error) if is_damage(&error) => Ok(None),
        opened => opened.map(Some).map_err(|error| JournalError::io("open", name, error)),
    }
}

fn is_damage(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|number| holdfast_os::DAMAGE.contains(&number))
}
