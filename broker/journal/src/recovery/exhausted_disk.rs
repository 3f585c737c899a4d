//! Finds the space for a start on a volume that is full, and whose reserve is used up.
//!
//! The member needs some blocks for elections, acknowledgements and purges before it can remove any segment.

use std::collections::BTreeMap;

use super::Recovery;
use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::segment::{SealedSegment, segment_name};
use crate::reading::segment_scan::Scanned;
use crate::types::JournalError;

/// Enough for a thousand small writes.
const WANTED_BYTES: u64 = 4 << 20;
/// A start reads a segment without a footer whole. It accepts this much more to read.
const MAX_READ_BYTES: u64 = 4 << 30;
/// The copy of the last batch may take at most this part of the free space.
const MAX_COPY_PART: u64 = 8;

impl<F: FileSystem> Recovery<F> {
    /// The free bytes, if this start changes the disk and has no reserve to fall back on.
    fn last_free_bytes(&self) -> Option<u64> {
        let space = self.fs.space().ok().filter(|space| space.total_bytes > 0)?;
        (self.inspects.is_none() && self.space.has_spent_reserve()).then_some(space.free_bytes)
    }

    /// Cuts off footers, which only repeat what is in their segments. They are written again once there is space. A
    /// footer that cannot be cut off stays.
    pub(super) fn borrow_space_of_footers(&self, listed: &BTreeMap<u32, SealedSegment>) {
        let (wanted_bytes, mut read_bytes) = (WANTED_BYTES.min(self.config.segment_bytes / 2), 0);
        for sealed in listed.values().rev() {
            read_bytes += u64::from(sealed.end);
            if read_bytes > MAX_READ_BYTES || self.last_free_bytes().is_none_or(|free| free >= wanted_bytes) {
                return;
            }
            // A hold's copy of the file must stay as it is.
            if let Ok(file) = self.fs.open(&segment_name(sealed.number))
                && !file.is_linked()
                && file.len().is_ok_and(|len| len > u64::from(sealed.end))
            {
                let _ = file.set_len(u64::from(sealed.end));
            }
        }
    }

    /// Makes the last batch durable by writing the same bytes over it, if a copy would take too much of the free space.
    /// Returns whether it has done so. `bytes` is the segment up to the end of that batch.
    pub(super) fn rewrite_last_batch(
        &self,
        file: &F::File,
        name: &str,
        bytes: &[u8],
        last: Option<&Scanned>,
    ) -> Result<bool, JournalError> {
        let Some(Scanned::Batch(batch)) = last else { return Ok(false) };
        let content = bytes.get(batch.offset as usize..).unwrap_or_default();
        let is_too_large = self.last_free_bytes().is_some_and(|free| content.len() as u64 > free / MAX_COPY_PART);
        if !is_too_large || !batch.damaged.is_empty() {
            return Ok(false);
        }
        file.write_at(batch.offset, content).map_err(|error| JournalError::io("write", name, error))?;
        file.sync_data().map_err(|error| JournalError::io("sync", name, error))?;
        Ok(true)
    }
}
