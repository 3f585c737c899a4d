//! Counts the Raft log entries that a starting member has replayed, so that health probes and log messages can show the
//! progress.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Clones share the counts, so another thread can read them during the replay. No decision of a replica depends on them.
#[derive(Clone, Debug, Default)]
pub struct ReplayProgress(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    total: AtomicU64,
    replayed: AtomicU64,
}

impl ReplayProgress {
    /// The committed entries that were found after the checkpoints.
    pub fn total(&self) -> u64 {
        self.0.total.load(Relaxed)
    }

    pub fn replayed(&self) -> u64 {
        self.0.replayed.load(Relaxed)
    }

    pub(crate) fn add_total(&self, entries: u64) {
        self.0.total.fetch_add(entries, Relaxed);
    }

    pub(crate) fn add_replayed(&self) {
        self.0.replayed.fetch_add(1, Relaxed);
    }
}
