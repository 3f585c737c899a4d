//! A counter's total together with its rate.

use std::ops::Add;

use holdfast_machines::queue::Meter;

/// A count since the start of the member that reports it, and how fast the count grows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rate {
    pub total: u64,
    /// The present rate, in counts per 1,000 seconds.
    pub per_1000_s: u64,
}

impl Rate {
    pub(crate) fn of(meter: &Meter, now_ms: u64) -> Self {
        Self { total: meter.total, per_1000_s: meter.per_1000_s(now_ms) }
    }
}

impl Add for Rate {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { total: self.total + other.total, per_1000_s: self.per_1000_s + other.per_1000_s }
    }
}
