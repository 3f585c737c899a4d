//! How a number has changed over the last looks, and when it reaches its limit.

use holdfast_machines::time::Duration;

use crate::stats::FindingSeverity;

pub(super) const LOOK_EVERY: Duration = Duration::from_secs(5);
const LOOKS_PER_HALF: usize = 4;
/// A trend has two halves of this length.
pub(super) const HALF_S: u64 = LOOKS_PER_HALF as u64 * LOOK_EVERY.as_secs();

/// A number at each of the last looks, the newest last.
#[derive(Clone, Copy, Debug)]
pub(super) struct History([u64; 2 * LOOKS_PER_HALF + 1]);

impl History {
    /// As if it had always had this value.
    pub(super) fn new(value: u64) -> Self {
        Self([value; _])
    }

    pub(super) fn push(&mut self, value: u64) {
        self.0.copy_within(1.., 0);
        self.0[2 * LOOKS_PER_HALF] = value;
    }

    pub(super) fn trend(&self) -> Trend {
        Trend { oldest: self.0[0], middle: self.0[LOOKS_PER_HALF], now: self.0[2 * LOOKS_PER_HALF] }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Trend {
    pub(super) oldest: u64,
    pub(super) middle: u64,
    pub(super) now: u64,
}

impl Trend {
    pub(super) fn plus(self, other: Self) -> Self {
        Self { oldest: self.oldest + other.oldest, middle: self.middle + other.middle, now: self.now + other.now }
    }

    /// A single burst is no growth.
    pub(super) fn grows(self) -> bool {
        self.oldest < self.middle && self.middle < self.now
    }

    pub(super) fn growth(self) -> u64 {
        self.now.saturating_sub(self.oldest)
    }

    /// In the second half.
    pub(super) fn recent_growth(self) -> u64 {
        self.now.saturating_sub(self.middle)
    }

    pub(super) fn per_s(self) -> f64 {
        self.recent_growth() as f64 / HALF_S as f64
    }
}

/// Something that approaches a limit.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Filling {
    pub(super) used: Trend,
    pub(super) free: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Forecast {
    pub(super) seconds_left: u64,
    pub(super) severity: FindingSeverity,
}

impl Filling {
    /// `None` unless the limit is near. A batch may start fast, so speed alone is not enough.
    pub(super) fn forecast(self) -> Option<Forecast> {
        let seconds_left = self.used.grows().then(|| (self.free as f64 / self.used.per_s()) as u64)?;
        let share = self.used.now as f64 / (self.used.now as f64 + self.free as f64);
        let severity = match seconds_left {
            ..=300 if share >= 0.25 => FindingSeverity::Warning,
            ..=3_600 if share >= 0.5 => FindingSeverity::Warning,
            ..=3_600 if share >= 0.1 => FindingSeverity::Notice,
            ..=21_600 if share >= 0.5 => FindingSeverity::Notice,
            _ => return None,
        };
        Some(Forecast { seconds_left, severity })
    }
}
