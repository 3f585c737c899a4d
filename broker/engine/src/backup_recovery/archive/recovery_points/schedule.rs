//! Schedules the creation of recovery points: the moments to which a cluster can be restored from its backup archive.
//!
//! Also limits how long each attempt to create one may pause deliveries and publisher confirms.

use holdfast_machines::time::{Duration, Instant};

const EVERY: Duration = Duration::from_secs(1);
const SHORTEST_LIMIT: Duration = Duration::from_millis(25);
pub(super) const LONGEST_LIMIT: Duration = Duration::from_millis(400);
/// The limit is halved after this many points in a row for which half of it would have been enough.
const HALVED_AFTER: u32 = 10;
/// Attempts are at least this many times their pause apart, so clients wait for at most 5 % of the time.
const APART: u32 = 20;
/// The wait if no attempt can be made yet, and the least time between two attempts.
const SOON: Duration = Duration::from_millis(50);

/// The limit that a member accepts from a coordinator.
pub(super) fn allowed(limit_ms: u64) -> Duration {
    Duration::from_millis(limit_ms).min(LONGEST_LIMIT)
}

pub(super) struct PointSchedule {
    /// After this time, effect barriers open by themselves.
    limit: Duration,
    /// That of the last attempt.
    pause: Duration,
    quick_points: u32,
    due: Instant,
    allowed_from: Instant,
}

impl Default for PointSchedule {
    fn default() -> Self {
        let (due, allowed_from) = Default::default();
        Self { limit: SHORTEST_LIMIT, pause: Duration::ZERO, quick_points: 0, due, allowed_from }
    }
}

impl PointSchedule {
    pub(super) fn next(&self) -> Instant {
        self.due.max(self.allowed_from)
    }

    pub(super) fn hurry(&mut self) {
        self.due = Instant(0);
    }

    pub(super) fn postpone(&mut self, now: Instant) {
        self.allowed_from = now + SOON;
    }

    /// Returns the attempt's limit.
    pub(super) fn begin(&mut self, now: Instant) -> Duration {
        (self.due, self.allowed_from) = (now + EVERY, now + self.limit * APART);
        self.limit
    }

    /// Called when the effect barriers are told to open.
    pub(super) fn paused(&mut self, began: Instant, now: Instant) {
        self.pause = now.since(began);
        self.allowed_from = began + (self.pause * APART).max(SOON);
    }

    pub(super) fn succeeded(&mut self) {
        self.quick_points = if self.pause < self.limit / 2 { self.quick_points + 1 } else { 0 };
        if self.quick_points >= HALVED_AFTER {
            (self.limit, self.quick_points) = ((self.limit / 2).max(SHORTEST_LIMIT), 0);
        }
    }

    /// Called when an effect barrier has opened by itself.
    pub(super) fn failed(&mut self, began: Instant, now: Instant) {
        (self.due, self.allowed_from) = (now, began + self.limit * APART);
        (self.limit, self.quick_points) = ((self.limit * 2).min(LONGEST_LIMIT), 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes an attempt that needs `needs_ms`. Returns its limit and the time until the next one, in milliseconds.
    fn attempt(schedule: &mut PointSchedule, needs_ms: u64) -> (u128, u128) {
        let (began, needs) = (schedule.next(), Duration::from_millis(needs_ms));
        let limit = schedule.begin(began);
        if needs < limit {
            schedule.paused(began, began + needs);
            schedule.succeeded();
        } else {
            schedule.failed(began, began + limit);
        }
        (limit.as_millis(), schedule.next().since(began).as_millis())
    }

    #[test]
    fn the_limit_follows_the_answers_and_pauses_take_a_twentieth_of_the_time_at_most() {
        let mut schedule = PointSchedule::default();
        assert_eq!(attempt(&mut schedule, 1), (25, 1_000));
        let failures = [(); 6].map(|()| attempt(&mut schedule, 500));
        assert_eq!(failures, [(25, 500), (50, 1_000), (100, 2_000), (200, 4_000), (400, 8_000), (400, 8_000)]);
        for _ in 0..20 {
            assert_eq!(attempt(&mut schedule, 210), (400, 4_200));
        }
        for limit in [400, 200, 100, 50, 25, 25] {
            assert_eq!([(); 10].map(|()| attempt(&mut schedule, 1)), [(limit, 1_000); 10]);
        }
    }
}
