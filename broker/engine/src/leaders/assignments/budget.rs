//! Limits the share of the core thread's time that searches for selected messages take.

use holdfast_machines::time::{Duration, Instant};

/// The most steps of one queue before the next has its turn.
pub(super) const TURN_STEPS: usize = 2_000;
const PERIOD_STEPS: usize = 4 * TURN_STEPS;
const PERIOD: Duration = Duration::from_millis(4);

#[derive(Default)]
pub(in crate::leaders) struct SearchBudget {
    since: Instant,
    spent: usize,
}

impl SearchBudget {
    /// One message may cost more than a period has. The pause is longer then.
    pub(in crate::leaders) fn refills_at(&self) -> Instant {
        self.since + PERIOD * (self.spent / PERIOD_STEPS).max(1) as u32
    }

    pub(in crate::leaders) fn has_steps(&mut self, now: Instant) -> bool {
        if now >= self.refills_at() {
            *self = Self { since: now, spent: 0 };
        }
        self.spent < PERIOD_STEPS
    }

    pub(in crate::leaders) fn spend(&mut self, steps: usize) {
        self.spent += steps;
    }
}
