//! Keeps leaders in office while a very large entry occupies the disks and links that all Raft groups share.
//!
//! Their own entries are then late, but they would be late under any other leader too.

use holdfast_journal::{Batch, Op};
use holdfast_machines::time::{Duration, Instant};

const LARGE_BYTES: usize = 4 << 20;
/// A quarter of a slow volume's speed, because the entry is also sent twice, and the disk has other work.
const BYTES_PER_MS: usize = 32 << 10;
/// The allowance outlasts the delay that it allows by this much, which is more than the limits that it extends.
const OUTLASTS: Duration = Duration::from_secs(2);

/// The time that is added to [`crate::HostConfig::slow_disk`] and [`crate::HostConfig::slow_links`] for a while.
#[derive(Clone, Copy, Debug, Default)]
pub struct LargeEntryAllowance {
    extra: Duration,
    until: Instant,
}

impl LargeEntryAllowance {
    /// `None` if the batch has no large entry.
    pub fn of(batch: &Batch, now: Instant) -> Option<Self> {
        let sizes = batch.ops.iter().map(|op| if let Op::Entry { payload, .. } = op { payload.len() } else { 0 });
        let bytes = sizes.max().filter(|bytes| *bytes >= LARGE_BYTES)?;
        let extra = Duration::from_millis((bytes / BYTES_PER_MS) as u64);
        Some(Self { extra, until: now + extra + OUTLASTS })
    }

    pub(crate) fn extra(self, now: Instant) -> Duration {
        if now < self.until { self.extra } else { Duration::ZERO }
    }

    /// Allowances do not add up, so a stalled disk is still noticed among large entries.
    pub(crate) fn extend(&mut self, other: Self, now: Instant) {
        *self = Self { extra: self.extra(now).max(other.extra), until: self.until.max(other.until) };
    }
}
