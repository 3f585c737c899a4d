//! Detects publishes that are scattered over many quiet queues, and delays them briefly so that they share disk writes.
//!
//! Each would otherwise cost all replicas a write of its own. They wait only as long as that saves writes.

use holdfast_machines::time::{Duration, Instant};

const JUDGED_EVERY: Duration = Duration::from_millis(100);
/// With longer pauses between such publishes, few would meet another.
const MEAN_PAUSE: Duration = Duration::from_millis(3);
/// A publisher that awaits each confirm is only slowed down by waits, so they are not tried again soon.
const RETRY_AFTER: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct CrossQueueBatching {
    is_gathered: bool,
    retry_at: Instant,
    since: Instant,
    last: Instant,
    /// The rounds with such publishes since `since`, and those of them in which an earlier one still waited.
    arrivals: u32,
    met: u32,
    has_waiting: bool,
}

impl CrossQueueBatching {
    pub(super) fn is_gathered(&self, now: Instant) -> bool {
        self.is_gathered && now.since(self.last) < JUDGED_EVERY
    }

    pub(super) fn arrived(&mut self, now: Instant) {
        if std::mem::replace(&mut self.last, now) == now {
            return;
        }
        self.arrivals += 1;
        self.met += u32::from(std::mem::replace(&mut self.has_waiting, true));
        let time = now.since(self.since);
        if time >= JUDGED_EVERY {
            if self.is_gathered && self.met * 8 < self.arrivals {
                self.retry_at = now + RETRY_AFTER;
            }
            self.is_gathered = MEAN_PAUSE * self.arrivals >= time && now >= self.retry_at;
            (self.since, self.arrivals, self.met) = (now, 0, 0);
        }
    }

    pub(super) fn proposed(&mut self) {
        self.has_waiting = false;
    }
}
