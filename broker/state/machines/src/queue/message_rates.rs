//! Measures each queue's message rates and the age of its oldest message, for monitoring.
//!
//! No command depends on these stats, so they are not in snapshots, and each replica counts from its own start.

use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use super::state::Queue;
use crate::ids::{MessageRef, QueueId};
use std::collections::VecDeque;

/// Length of the windows in which a [`Meter`] counts. A rate is the average over the present window and a part of the
/// previous one.
const WINDOW_MS: u64 = 5_000;
/// Maximum number of [`ApplyTimes`]. Beyond this number, each new mark replaces an old one.
const MAX_MARKS: usize = 128;
/// Minimum time between two marks.
const MARK_EVERY_MS: u64 = 1_000;

/// A count, and how fast it grows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meter {
    pub total: u64,
    window: u64,
    present: u64,
    before: u64,
}

impl Meter {
    pub(super) fn count(&mut self, now_ms: u64) {
        self.add(1, now_ms);
    }

    pub fn add(&mut self, count: u64, now_ms: u64) {
        let window = now_ms / WINDOW_MS;
        if window != self.window {
            self.before = if window == self.window + 1 { self.present } else { 0 };
            (self.present, self.window) = (0, window);
        }
        self.present += count;
        self.total += count;
    }

    /// The rate, in counts per 1000 seconds.
    pub fn per_1000_s(&self, now_ms: u64) -> u64 {
        let (window, past_ms) = (now_ms / WINDOW_MS, now_ms % WINDOW_MS);
        let (present, before) = match window.saturating_sub(self.window) {
            0 => (self.present, self.before),
            1 => (0, self.present),
            _ => (0, 0),
        };
        // Divide the divisor by 1,000,000 (the milliseconds in 1000 s) instead of multiplying the sum by it. The
        // product could overflow, because counts of bytes can be large.
        (present * WINDOW_MS + before * (WINDOW_MS - past_ms)) / (WINDOW_MS * WINDOW_MS / 1_000_000)
    }
}

/// The meters of a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    /// Messages that were added to the queue.
    pub published: Meter,
    /// Messages that were delivered to consumers or by `basic.get`, including redelivered ones.
    pub delivered: Meter,
    /// Messages in `delivered` that had been delivered before.
    pub redelivered: Meter,
    pub acknowledged: Meter,
}

/// Indexes of some log entries and the group times (see `QueueMachine::time_ms`) at which they were applied. Old
/// entries have fewer marks than recent ones.
#[derive(Clone, Debug, Default)]
pub(super) struct ApplyTimes(VecDeque<(u64, u64)>);

impl ApplyTimes {
    pub(super) fn record(&mut self, index: u64, now_ms: u64) {
        if self.0.back().is_some_and(|(_, at_ms)| now_ms < at_ms + MARK_EVERY_MS) {
            return;
        }
        if self.0.len() >= MAX_MARKS {
            self.drop_one(now_ms);
        }
        self.0.push_back((index, now_ms));
    }

    /// Drops the mark that is needed least: the one whose neighbours are closest together, in relation to its age.
    fn drop_one(&mut self, now_ms: u64) {
        let at = |place: usize| self.0.get(place).map_or(now_ms, |(_, at_ms)| *at_ms);
        let loss = |place: &usize| {
            let gap = at(place + 1).saturating_sub(at(place - 1));
            u128::from(gap) * 1_000_000 / u128::from(now_ms.saturating_sub(at(*place)).max(1))
        };
        if let Some(place) = (1..self.0.len().saturating_sub(1)).min_by_key(loss) {
            self.0.remove(place);
        }
    }

    /// The time of the last mark at or before this entry. The entry was applied at that time or a little later.
    fn before(&self, index: u64) -> Option<u64> {
        let after = self.0.partition_point(|(marked, _)| *marked <= index);
        self.0.get(after.checked_sub(1)?).map(|(_, at_ms)| *at_ms)
    }
}

impl Queue {
    pub(super) fn delivered(&mut self, is_redelivered: bool, now_ms: u64) {
        self.activity.delivered.count(now_ms);
        if is_redelivered {
            self.activity.redelivered.count(now_ms);
        }
    }
}

/// A message that waits in a queue. Its times are group times (see `QueueMachine::time_ms`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ready {
    pub at: MessageRef,
    pub priority: u8,
    /// How often it was delivered before.
    pub delivery_count: u32,
    /// The time after which it expires; 0 = never.
    pub due_ms: u64,
    /// The time until which a returned message is held back before it is delivered again (`x-delayed-retry-min`); 0 =
    /// it is not held back.
    pub ready_ms: u64,
}

impl Ready {
    pub(super) fn of(held: MessageRecord) -> Ready {
        let MessageRecord { at, priority, due_ms, ready_ms, .. } = held;
        Ready { at, priority, delivery_count: held.times_delivered(), due_ms, ready_ms }
    }
}

impl QueueMachine {
    /// The messages that wait in a queue, in the order in which they are delivered.
    pub fn ready(&self, queue: QueueId) -> impl Iterator<Item = Ready> {
        self.ready_skipping(queue, 0)
    }

    /// The same without the first `skip` messages, which are not looked at.
    pub fn ready_skipping(&self, queue: QueueId, skip: usize) -> impl Iterator<Item = Ready> {
        let held = self.queues.get(&queue).into_iter().flat_map(move |queue| queue.ready.in_order(skip));
        held.map(Ready::of)
    }

    /// The meters of a queue, which count since this replica started.
    pub fn activity(&self, queue: QueueId) -> Option<Activity> {
        self.queues.get(&queue).map(|queue| queue.activity)
    }

    /// The index of the log entry that holds the oldest ready message of a queue. `None` if the queue has none.
    pub fn oldest_index(&self, queue: QueueId) -> Option<u64> {
        self.queues.get(&queue)?.ready.oldest_index()
    }

    /// Group time at which the entry at this index was applied, or a little earlier. `None` if that was before this
    /// replica started, and the time must be read from the entry.
    pub fn applied_ms(&self, index: u64) -> Option<u64> {
        self.apply_times.before(index).or_else(|| self.time_of_repacked_ms(index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_rate_reacts_within_two_windows() {
        let mut meter = Meter::default();
        (0..200u64).for_each(|step| meter.count(10_000 + step * 50));
        assert_eq!((meter.total, meter.per_1000_s(20_000)), (200, 20_000));
        assert_eq!(meter.per_1000_s(22_500), 10_000);
        assert_eq!((meter.per_1000_s(25_000), meter.per_1000_s(90_000)), (0, 0));
    }

    #[test]
    fn the_recorded_time_of_an_entry_is_never_too_late() {
        let mut marks = ApplyTimes::default();
        (1..=10_000u64).for_each(|index| marks.record(index, index * 500));
        assert!(marks.0.len() <= MAX_MARKS);
        for index in [1, 77, 5_000, 9_998] {
            let at_ms = marks.before(index).expect("a mark before");
            let (age_ms, error_ms) = (5_000_000 - index * 500, (index * 500).saturating_sub(at_ms));
            assert!(at_ms <= index * 500 && error_ms <= age_ms / 4 + MARK_EVERY_MS, "{index}: {at_ms}");
        }
        assert_eq!(marks.before(0), None);
    }
}
