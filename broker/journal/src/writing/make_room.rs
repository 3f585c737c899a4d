//! Secures the disk space of a write before anything is changed, so that the write can wait for a full disk and be
//! repeated.

use crate::disk::filesystem::FileSystem;
use crate::format::checkpoint;
use crate::format::segment::align_up;
use crate::types::JournalError;
use crate::writing::writer::{Journal, Plan, batch_bytes};

/// On an exhausted disk, writes are so far apart that their padding would take this long to fill it. Compaction frees
/// that padding sooner.
const LASTS_FOR_US: u64 = 10_000_000;
/// Well below the time after which a leader takes its disk for stalled.
const MAX_INTERVAL_US: u64 = 250_000;

impl<F: FileSystem> Journal<F> {
    /// Stores the plan's checkpoint files, and makes sure that its batch and its identity fit. After
    /// [`JournalError::NoSpace`], nothing of the plan is left on the disk.
    pub(super) fn make_room(&mut self, plan: &Plan) -> Result<(), JournalError> {
        let made = self.store_checkpoints(plan).and_then(|()| self.make_room_for_records(plan));
        if matches!(made, Err(JournalError::NoSpace { .. })) {
            plan.checkpoints.iter().for_each(|(name, ..)| self.remove(name));
        }
        made
    }

    fn store_checkpoints(&mut self, plan: &Plan) -> Result<(), JournalError> {
        if plan.checkpoints.is_empty() {
            return Ok(());
        }
        let fs = self.file_system().clone();
        for (name, key, checkpoint) in &plan.checkpoints {
            self.scheduler.space.with_space(&fs, || checkpoint::store(&fs, name, *key, checkpoint))?;
        }
        self.sync_dir()
    }

    fn make_room_for_records(&mut self, plan: &Plan) -> Result<(), JournalError> {
        let block = u64::from(self.config().block_bytes);
        let bytes = if plan.records.is_empty() { 0 } else { batch_bytes(&plan.records) };
        if self.is_full_for(bytes) {
            self.roll(bytes)?;
        }
        // The first batch of a segment may be larger than its file.
        let beyond_segment = align_up(bytes, block).saturating_sub(self.active_free_bytes());
        let for_identity = plan.identity.as_ref().map_or(0, |bytes| align_up(bytes.len() as u64, block) + block);
        if beyond_segment + for_identity == 0 {
            return Ok(());
        }
        let fs = self.file_system().clone();
        self.scheduler.space.probe(&fs, beyond_segment + for_identity)
    }

    /// Whether [`Journal::write_many`] may be called again after this error of it, once there is more space.
    pub fn may_retry(&self, error: &JournalError) -> bool {
        matches!(error, JournalError::NoSpace { .. }) && !self.is_poisoned()
    }

    /// How long the caller should collect batches between two writes. Each write takes at least a block, so a stream of
    /// small ones, such as acknowledgements, could use up the last space. It is 0 unless that is about to happen.
    pub fn write_interval_us(&self) -> u64 {
        if !self.scheduler.space.is_exhausted() {
            return 0;
        }
        let blocks = self.space().writable_bytes() / u64::from(self.config().block_bytes);
        (LASTS_FOR_US / blocks.max(1)).min(MAX_INTERVAL_US)
    }
}
