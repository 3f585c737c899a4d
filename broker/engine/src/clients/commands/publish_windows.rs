//! Works out how many commands a gateway may have under way to a Raft group, from the time that they take.
//!
//! See docs/internals/decisions.md, "Publish windows".

use std::collections::VecDeque;
use std::ops::Range;

use holdfast_machines::time::{Duration, Instant};

/// A congested group may have as many commands under way as it accepts in this time.
const BACKLOG: Duration = Duration::from_millis(400);
/// Its rate is measured over the second time, and known after the first.
const MEASURED: Range<Duration> = Duration::from_millis(200)..Duration::from_secs(1);
/// A group that accepts nothing for this long is unavailable, not slow. Its publishers may have work for other queues,
/// so only the byte budgets stop them.
const UNAVAILABLE_AFTER: Duration = Duration::from_secs(2);

/// The bounds of a [`LatencyWindow`].
const MIN_COMMANDS: u64 = 32;
const MAX_COMMANDS: u64 = 1 << 16;
/// It grows while the latency is below this range, in percent of that with the smallest window, and shrinks above it.
const LATENCY_PERCENT: Range<u32> = 105..120;

/// Keeps the backlog of an overloaded group short.
#[derive(Default)]
pub(super) struct BacklogWindow {
    /// The numbers of the unconfirmed commands at recent ticks.
    ticks: VecDeque<(Instant, Range<u64>)>,
    progress: Option<Instant>,
    /// `None` until the group is congested.
    pub(super) size: Option<u64>,
}

impl BacklogWindow {
    pub(super) fn tick(&mut self, unconfirmed: Range<u64>, now: Instant) {
        if self.ticks.back().is_some_and(|(_, last)| unconfirmed.start > last.start) {
            self.progress = Some(now);
        }
        self.ticks.push_back((now, unconfirmed.clone()));
        while self.ticks.get(1).is_some_and(|(at, _)| now.since(*at) >= MEASURED.end) {
            self.ticks.pop_front();
        }
        let (since, earlier) = &self.ticks[0];
        let accepted = unconfirmed.start.saturating_sub(earlier.start);
        let size = accepted * BACKLOG.as_micros() as u64 / now.since(*since).as_micros().max(1) as u64;
        // A burst after a calm exceeds the recent rate too, but it does not stay.
        let is_late =
            self.ticks.iter().any(|(at, then)| now.since(*at) >= MEASURED.start && then.end > unconfirmed.start);
        let is_congested = self.size.is_some() || (is_late && unconfirmed.end - unconfirmed.start > size);
        self.size = (is_congested && self.is_available(now)).then_some(size);
    }

    pub(super) fn is_available(&self, now: Instant) -> bool {
        self.progress.is_some_and(|at| now.since(at) < UNAVAILABLE_AFTER)
    }
}

/// Keeps a group's latency near what it would be without a flood, as TCP Vegas does.
pub(super) struct LatencyWindow {
    pub(super) size: u64,
    /// The latency with the smallest window.
    base: Option<Duration>,
    /// One command at a time is timed: its number, and when it was added.
    timed: Option<(u64, Instant)>,
    total: Duration,
    samples: u32,
}

impl Default for LatencyWindow {
    fn default() -> Self {
        Self { size: MIN_COMMANDS, base: None, timed: None, total: Duration::ZERO, samples: 0 }
    }
}

impl LatencyWindow {
    /// Called when the newest command has filled the window.
    pub(super) fn filled(&mut self, unconfirmed: &Range<u64>, now: Instant) {
        // The backlog from before the window says nothing about it.
        if self.base.is_some() || unconfirmed.end - unconfirmed.start <= 4 * self.size {
            self.timed.get_or_insert((unconfirmed.end - 1, now));
        }
    }

    pub(super) fn confirmed(&mut self, first_unconfirmed: u64, now: Instant) {
        if let Some((_, since)) = self.timed.take_if(|(seq, _)| *seq < first_unconfirmed) {
            self.total += now.since(since);
            self.samples += 1;
        }
    }

    /// The window stays above a quarter of the consumers' `prefetch`, so that publishers keep them busy. A window turns
    /// over several times while a delivery is handled and its acknowledgement is stored.
    pub(super) fn tick(&mut self, prefetch: u64) {
        let min = (prefetch / 4 + MIN_COMMANDS).min(MAX_COMMANDS);
        if let Some(latency) = std::mem::take(&mut self.total).checked_div(std::mem::take(&mut self.samples)) {
            let base = self.base.get_or_insert(latency);
            *base = if self.size <= min { (*base + latency) / 2 } else { latency.min(*base) };
            if latency * 100 <= *base * LATENCY_PERCENT.start {
                self.size += self.size / 2;
            } else if latency * 100 > *base * LATENCY_PERCENT.end {
                self.size -= self.size / 4;
            }
        }
        self.size = self.size.clamp(min, MAX_COMMANDS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_group_that_works_and_has_a_long_backlog_is_congested() {
        let size = |backlog: u64, accepted_by_tick: fn(u64) -> u64| {
            let mut window = BacklogWindow::default();
            for tick in 0..100 {
                let first = accepted_by_tick(tick);
                window.tick(first..first + backlog, Instant(tick * 50_000));
            }
            window.size
        };
        assert_eq!(size(800, |tick| 100 * tick), None);
        assert_eq!(size(801, |tick| 100 * tick), Some(800));
        assert_eq!(size(800, |tick| 100 * tick.min(70)), Some(0));
        assert_eq!(size(800, |tick| 100 * tick.min(50)), None, "it has become unavailable");
        assert_eq!(size(800, |_| 0), None);
    }
}
