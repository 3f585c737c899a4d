//! Writes the records that the write-ahead log (journal) needs for its own housekeeping, such as garbage collection.
//!
//! They are message bodies that garbage collection has moved, references to new checkpoint files, and records that must
//! be rewritten before their segment is deleted.
//!
//! These records are written with the next batch, or alone if none comes. If the disk has no space for them, they wait.
//! Waiting does no harm, except that the journal uses more of the disk than it needs.

use crate::disk::filesystem::FileSystem;
use crate::format::record::Record;
use crate::types::JournalError;
use crate::writing::writer::{Journal, added_bytes, batch_bytes};

impl<F: FileSystem> Journal<F> {
    pub(crate) fn has_internal_records(&self) -> bool {
        let waits = self.scheduler.relocation.has_bodies() || self.scheduler.background.has_stored();
        waits || self.accounting().can_retire(self.active_number())
    }

    /// Called when the caller has written no batch for a while.
    pub(crate) fn write_internal_records(&mut self) -> Result<(), JournalError> {
        let is_urgent = self.scheduler.relocation.has_bodies() && self.is_relocation_behind();
        let bodies_waited = self.scheduler.relocation.waited_long_enough();
        let marks_waited = self.scheduler.background.waited_long_enough();
        if is_urgent || bodies_waited || marks_waited || self.accounting().can_retire(self.active_number()) {
            self.poison();
            self.append_internal_records()?;
            self.unpoison();
        }
        Ok(())
    }

    /// Writes the journal's own records without a batch of the caller. If there is no space for them, they wait.
    pub(crate) fn append_internal_records(&mut self) -> Result<(), JournalError> {
        if !self.has_internal_records() {
            return Ok(());
        }
        let (going, carried) = self.accounting().retirement(self.active_number());
        let carried_bytes = batch_bytes(&carried);
        let marks_bytes = self.scheduler.background.stored_bytes();
        let bytes = self.scheduler.relocation.ready_bytes() + marks_bytes + carried_bytes;
        // Removals free space, and checkpoints make removals possible. Write these two kinds of records even if the
        // segment has no space for the others.
        let goes_alone = |journal: &Self| {
            let has_space = |bytes| bytes <= journal.active_free_bytes();
            let marks_fit = journal.scheduler.background.has_stored() && has_space(batch_bytes(&[]) + marks_bytes);
            marks_fit || (!going.is_empty() && has_space(carried_bytes))
        };
        if self.make_space_for_internal_records(bytes)? || goes_alone(self) {
            self.write_batch(&mut Vec::new(), true)?;
        }
        Ok(())
    }

    /// Begins a new segment if the open one has less than this space left. Writing past the reserved end could fail on
    /// a full disk, which would end the member. Returns false if there is no space for a new segment.
    fn make_space_for_internal_records(&mut self, bytes: u64) -> Result<bool, JournalError> {
        // Repeat this if needed, because a segment that was created ahead of time may be too small.
        while bytes > self.active_free_bytes() {
            if self.scheduler.own_refused {
                return Ok(false);
            }
            match self.roll(bytes) {
                Err(JournalError::NoSpace { .. }) => self.scheduler.own_refused = true,
                rolled => rolled?,
            }
        }
        Ok(true)
    }

    /// Adds the journal's own records to a batch, and returns the segments that are removed with it. Records that do
    /// not fit into the open segment wait for another batch.
    pub(crate) fn add_internal_records(&mut self, records: &mut Vec<Record>) -> Vec<u32> {
        let (active, left) = (self.active_number(), self.active_free_bytes());
        let (mut going, mut carried) = self.accounting().retirement(active);
        if batch_bytes(records) + added_bytes(&carried) > left {
            (going, carried) = (Vec::new(), Vec::new());
        }
        if batch_bytes(records) + added_bytes(&carried) + self.scheduler.relocation.ready_bytes() <= left {
            self.add_moves(records);
        }
        for record in &carried {
            self.accounting_mut().apply(record, active, record.payload.len() as u32);
        }
        records.extend(carried);
        // The marks must come after `carried`, which has summaries with the previous checkpoints.
        if batch_bytes(records) + self.scheduler.background.stored_bytes() <= left {
            self.add_marks(records);
        }
        going
    }
}
