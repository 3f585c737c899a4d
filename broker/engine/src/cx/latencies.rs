//! Summarises latencies for metrics: as a histogram, or as a recent mean.

use holdfast_machines::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LatencyHistogram {
    /// Not cumulative. The last bucket has no limit.
    pub counts: [u64; Self::LIMITS_US.len() + 1],
    pub sum_us: u64,
}

impl LatencyHistogram {
    pub const LIMITS_US: [u64; 15] = [
        500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000,
        10_000_000, 30_000_000,
    ];

    pub(crate) fn observe(&mut self, latency: Duration, times: u64) {
        let us = latency.as_micros() as u64;
        self.counts[Self::LIMITS_US.partition_point(|limit| *limit < us)] += times;
        // Prometheus takes an overflow for a restart.
        self.sum_us = self.sum_us.wrapping_add(us.saturating_mul(times));
    }
}

/// The mean of the last window that had any samples.
#[derive(Debug, Default)]
pub(crate) struct RecentLatency {
    began: Instant,
    sum: Duration,
    samples: u32,
}

impl RecentLatency {
    const WINDOW: Duration = Duration::from_secs(5);
    /// The longest scrape interval that the chart supports.
    const KEPT_FOR: Duration = Duration::from_secs(60);

    pub(crate) fn observe(&mut self, latency: Duration, now: Instant) {
        if now.since(self.began) >= Self::WINDOW {
            *self = Self { began: now, ..Self::default() };
        }
        self.sum += latency;
        self.samples += 1;
    }

    pub(crate) fn mean(&self, now: Instant) -> Option<Duration> {
        self.sum.checked_div(self.samples).filter(|_| now.since(self.began) < Self::KEPT_FOR)
    }
}
