//! Bitmaps in which log compaction marks the records that a newer record with the same key has replaced, so that they
//! can be dropped later.
//!
//! The marks come from the earlier rounds of one compaction pass.

use std::collections::BTreeMap;

use holdfast_machines::queue::ClosedChunk;

use super::PassError;

/// What a chunk takes besides its bits.
const CHUNK_BYTES: usize = 96;

/// Records are numbered as they come in their chunk, without those that are void or have no key. Offsets would not do,
/// since an old chunk has few records among billions of offsets.
#[derive(Debug, Default)]
pub(super) struct Bitmap(Vec<u64>);

impl Bitmap {
    pub(super) fn set(&mut self, number: usize) {
        self.0.resize(self.0.len().max(number / 64 + 1), 0);
        self.0[number / 64] |= 1 << (number % 64);
    }

    /// Whether each record is marked, without end.
    pub(super) fn iter(&self) -> impl Iterator<Item = bool> {
        (0..).map(|number: usize| self.0.get(number / 64).is_some_and(|word| word & (1 << (number % 64)) != 0))
    }

    fn memory_bytes(&self) -> usize {
        CHUNK_BYTES + size_of_val(self.0.as_slice())
    }
}

#[derive(Debug)]
struct Marked {
    /// Of the chunk as it was read.
    checksum: u32,
    replaced: Bitmap,
}

#[derive(Debug, Default)]
pub(super) struct Marks {
    /// By first offset. It has every chunk below `end` that is not rewritten yet.
    chunks: BTreeMap<u64, Marked>,
    end: u64,
    bytes: usize,
}

impl Marks {
    /// Fails if the chunk is not the one that was marked: a late command of an earlier pass may have replaced it. Its
    /// marks would then drop other records, and without them a value would outlive its tombstone.
    pub(super) fn take(&mut self, chunk: ClosedChunk) -> Result<Bitmap, PassError> {
        if chunk.first >= self.end {
            return Ok(Bitmap::default());
        }
        let marked = self.chunks.remove(&chunk.first).filter(|it| it.checksum == chunk.added_to(0));
        let replaced = marked.ok_or(PassError::Changed { first: chunk.first })?.replaced;
        self.bytes -= replaced.memory_bytes();
        Ok(replaced)
    }

    pub(super) fn put(&mut self, chunk: ClosedChunk, mut replaced: Bitmap) {
        replaced.0.shrink_to_fit();
        self.bytes += replaced.memory_bytes();
        self.end = self.end.max(chunk.end);
        self.chunks.insert(chunk.first, Marked { checksum: chunk.added_to(0), replaced });
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes
    }
}
