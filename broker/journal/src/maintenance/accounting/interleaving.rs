//! Measures how finely the entries of different Raft groups are mixed in a segment file, to decide whether sorting the
//! file would speed up reads.
//!
//! The segment is measured while it is written or replayed.

use crate::types::RaftGroupKey;

/// Runs of this size use a network disk's bandwidth before its IOPS run out.
const LONG_RUN_BYTES: u64 = 128 << 10;
/// With fewer groups, the kernel's readahead does well enough.
pub(super) const MIN_GROUPS: u64 = 4;
/// Sorting must make the runs at least this many times as long.
const MIN_GAIN: u64 = 3;

#[derive(Debug, Default)]
pub(super) struct Interleaving {
    segment: u32,
    last: Option<RaftGroupKey>,
    /// A run is a sequence of entries of one group.
    runs: u64,
}

impl Interleaving {
    pub(super) fn record_entry(&mut self, key: RaftGroupKey, segment: u32) {
        if segment != self.segment {
            *self = Self { segment, ..Self::default() };
        }
        self.runs += u64::from(self.last.replace(key) != Some(key));
    }

    /// Whether the full segment is worth [sorting](crate::maintenance::defragmentation).
    pub(super) fn is_scattered(&self, segment: u32, size_bytes: u64, groups: u64) -> bool {
        let has_short_runs = segment == self.segment && self.runs * LONG_RUN_BYTES > size_bytes;
        has_short_runs && groups >= MIN_GROUPS && self.runs >= MIN_GAIN * groups
    }
}
