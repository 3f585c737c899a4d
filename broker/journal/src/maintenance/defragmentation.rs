//! Chooses which segments of the write-ahead log (the journal) to defragment, so that reading a stream or Kafka
//! partition takes only a few large disk reads.
//!
//! Defragmenting rewrites the segments' long-lived messages, sorted by Raft group.
//!
//! Groups that are written at the same time interleave in the log. A segment in which they do so in small pieces is
//! *scattered*. If it stays live for a while, a [pass](crate::maintenance::gc_planning) writes it once more, group by group. The same
//! closes the gaps of destroyed groups. Neither is urgent, so it only gets the bandwidth that the caller leaves.

use crate::disk::filesystem::FileSystem;
use crate::types::RaftGroupKey;
use crate::writing::writer::Journal;

/// Sorting and the caller together may use this many times the bytes of each [`Journal::grant`].
const GRANTS: u64 = 6;
/// Groups are asked to compact their logs only if that lets the journal sort this many times what their checkpoints cost.
const GAIN_FOR_CHECKPOINTS: u64 = 16;
/// The cost of a checkpoint, in bytes: its syncs, and the state for each live body.
const CHECKPOINT_BYTES: u64 = 256 << 10;
const CHECKPOINT_BYTES_PER_BODY: u64 = 8;

#[derive(Default)]
pub(crate) struct Locality {
    /// The segment that was open at the last call of [`Journal::age_segments`].
    young_from: u32,
    /// Segments with lower numbers are old enough to be sorted.
    old_before: u32,
    /// Groups whose logs begin in an earlier segment were asked to compact them. A second request would make them drop
    /// entries that followers need.
    asked_before: u32,
    /// What may be read and written for sorting until the next grant.
    pub credit: u64,
    /// What the caller has written since the last grant.
    pub written_bytes: u64,
}

impl Locality {
    /// `read_bytes` is what the caller has read since the last grant.
    pub(crate) fn grant(&mut self, bytes: u64, read_bytes: u64) {
        let used = std::mem::take(&mut self.written_bytes) + read_bytes;
        self.credit = bytes.saturating_mul(GRANTS).saturating_sub(used);
    }

    /// Nothing is sorted until the next call of [`Journal::age_segments`].
    pub(crate) fn postpone(&mut self) {
        self.old_before = 0;
    }
}

impl<F: FileSystem> Journal<F> {
    /// Lets the journal sort the segments that were already full at the previous call. Call it at intervals that most
    /// messages of queues do not outlive. Without calls, nothing is sorted.
    pub fn age_segments(&mut self) {
        let (active, locality) = (self.active_number(), &mut self.scheduler.locality);
        locality.old_before = std::mem::replace(&mut locality.young_from, active);
        let pinning = self.pinning_scattered();
        self.scheduler.pending_report.pinning.extend(pinning);
    }

    /// A segment of a hold stays on the disk, so its copy would only take space.
    pub(crate) fn next_to_sort(&self) -> Option<u32> {
        let oldest = self.accounting().segments().oldest_scattered(self.scheduler.locality.old_before)?;
        (self.scheduler.space.has_plenty() && !self.is_under_pressure() && !self.is_held(oldest)).then_some(oldest)
    }

    /// The groups whose logs keep old segments from being sorted, if they are worth asking.
    fn pinning_scattered(&mut self) -> Vec<RaftGroupKey> {
        let (accounting, locality) = (self.accounting(), &self.scheduler.locality);
        let unasked = locality.asked_before..locality.old_before.max(locality.asked_before);
        let pinned = || accounting.segments().pinned_scattered(unasked.clone());
        let Some(newest) = pinned().last() else { return Vec::new() };
        let groups = accounting.groups_starting_in(unasked.start..=newest);
        let cost = |key: &RaftGroupKey| CHECKPOINT_BYTES + CHECKPOINT_BYTES_PER_BODY * accounting.body_count(*key);
        let gain: u64 = pinned().map(|number| accounting.usage(number).live_bytes).sum();
        if gain < GAIN_FOR_CHECKPOINTS * groups.iter().map(cost).sum::<u64>() {
            return Vec::new();
        }
        self.scheduler.locality.asked_before = newest + 1;
        groups
    }
}
