//! Appends a marker to the write-ahead log (the journal) to record that all earlier writes have reached the disk.
//!
//! Each batch header says that the previous batch is durable. Nothing says so about the last batch, so damage to it
//! looks like a torn write. A start would then drop the batch with its confirmed entries and votes. To prevent this,
//! the journal appends the marker, an empty batch, when it is idle or closes. Losing an empty batch does no harm.

use crate::disk::filesystem::FileSystem;
use crate::types::JournalError;
use crate::writing::writer::Journal;

/// Added to [`IdleProof::quiet`] by each call of [`Journal::maintenance_report`] without a write before it. Such calls are about a
/// second apart.
const IDLE_CALL: u32 = 5;
/// Added instead of [`IDLE_CALL`] while there is background work. The calls are then at most a tenth of a second apart.
const BUSY_CALL: u32 = 1;
/// The empty batch is written when [`IdleProof::quiet`] reaches this value, which takes one to two seconds.
const ENOUGH: u32 = 10;
/// [`IdleProof::quiet`] after about a minute.
const LONG: u32 = 60 * IDLE_CALL;

/// Measures how long nothing was written.
#[derive(Debug, Default)]
pub(crate) struct IdleProof {
    /// The next batch's sequence number at the last call of [`IdleProof::is_due`]. If the number is unchanged at the
    /// next call, nothing was written in between.
    seen: u64,
    /// The sum of [`IDLE_CALL`] or [`BUSY_CALL`] for each call since the last write.
    quiet: u32,
    /// The next sequence number after the last empty batch was written; 0 if there was none. While the number stays the
    /// same, no other empty batch is needed.
    proven: u64,
}

impl IdleProof {
    pub(crate) fn is_idle(&self) -> bool {
        self.quiet >= ENOUGH
    }

    pub(crate) fn is_long_idle(&self) -> bool {
        self.quiet >= LONG
    }

    fn is_due(&mut self, next_sequence: u64, call: u32) -> bool {
        if std::mem::replace(&mut self.seen, next_sequence) != next_sequence {
            self.quiet = 0;
            return false;
        }
        self.quiet = self.quiet.saturating_add(call);
        self.quiet >= ENOUGH && self.proven != next_sequence
    }
}

impl<F: FileSystem> Journal<F> {
    /// Returns true if the journal has just become idle.
    pub(crate) fn prove_when_idle(&mut self) -> Result<bool, JournalError> {
        let call = if self.has_work() { BUSY_CALL } else { IDLE_CALL };
        let next_sequence = self.next_sequence();
        if !self.scheduler.idle_proof.is_due(next_sequence, call) {
            return Ok(false);
        }
        self.poison();
        let is_proven = self.append_empty_batch()?;
        self.unpoison();
        self.buffer.shrink();
        if is_proven {
            self.scheduler.idle_proof =
                IdleProof { seen: self.next_sequence(), quiet: 0, proven: self.next_sequence() };
        }
        Ok(true)
    }

    /// Closes the journal. An empty batch at its end proves that the last batch was durable. The proof is needed if the
    /// disk is damaged while the member is off.
    pub fn close(mut self) -> Result<(), JournalError> {
        if self.is_poisoned() || self.scheduler.idle_proof.proven == self.next_sequence() {
            return Ok(());
        }
        match self.end_with_empty_batch() {
            // Only the empty batch found no space. All other batches are durable.
            Err(JournalError::NoSpace { .. }) => Ok(()),
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_log_gets_one_empty_batch_until_the_next_write() {
        let mut proof = IdleProof::default();
        let calls = |proof: &mut IdleProof, sequence, call| (0..20).position(|_| proof.is_due(sequence, call));
        assert_eq!(calls(&mut proof, 7, IDLE_CALL), Some(2));
        assert_eq!(calls(&mut proof, 8, BUSY_CALL), Some(10));
        proof = IdleProof { seen: 9, quiet: 0, proven: 9 };
        assert_eq!(calls(&mut proof, 9, IDLE_CALL), None);
        assert_eq!(calls(&mut proof, 10, IDLE_CALL), Some(2));
    }
}
