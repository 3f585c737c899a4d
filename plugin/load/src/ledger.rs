//! Records each test message's publish, confirm and delivery during a load test, and measures confirm latency.
//!
//! This is a thread-safe wrapper of [`holdfast_ledger`].

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

pub use holdfast_ledger::{MessageId, Verdict, encode_body};

#[derive(Default)]
struct State {
    ledger: holdfast_ledger::Ledger,
    confirms: Vec<(Instant, u32)>,
    first_sent: BTreeMap<MessageId, Instant>,
    latencies: Vec<(Instant, MessageId, Duration)>,
    /// The time of every publish, including repeated ones.
    sendings: Vec<(Instant, MessageId)>,
    /// When each message was first received. The consumer acknowledged it later.
    received: BTreeMap<MessageId, Instant>,
    /// Deliveries of messages that were received before.
    repeats: u64,
    /// When a reply proved each acknowledgement durable.
    acks: Vec<(Instant, MessageId)>,
    /// When a producer had received all of its confirms. After that, the lack of confirms is no gap.
    finished: BTreeMap<u32, Instant>,
}

/// A ledger shared by all producers and consumers of one queue.
#[derive(Default)]
pub struct Ledger {
    state: Mutex<State>,
}

impl Ledger {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ends the check of the order.
    pub fn order_does_not_matter(&self) {
        self.lock().ledger.order_does_not_matter();
    }

    /// Called before the message is written to a socket.
    pub fn sent(&self, id: MessageId) {
        let mut state = self.lock();
        state.ledger.sent(id);
        let now = Instant::now();
        state.first_sent.entry(id).or_insert(now);
        state.sendings.push((now, id));
    }

    /// Called when the confirm of the message was read.
    pub fn confirmed(&self, id: MessageId) {
        let mut state = self.lock();
        state.ledger.confirmed(id);
        let now = Instant::now();
        state.confirms.push((now, id.producer));
        if let Some(sent) = state.first_sent.remove(&id) {
            state.latencies.push((now, id, now - sent));
        }
    }

    /// Called when the producer has sent all messages and received all confirms.
    pub fn finished(&self, producer: u32) {
        self.lock().finished.insert(producer, Instant::now());
    }

    /// Called when the broker has refused the message with a nack.
    pub fn refused(&self, id: MessageId) {
        self.lock().ledger.refused(id);
    }

    pub fn delivered(&self, consumer: u32, body: &[u8], redelivered: bool) -> Option<MessageId> {
        let mut state = self.lock();
        let id = state.ledger.delivered(consumer, body, redelivered)?;
        state.repeats += u64::from(state.received.contains_key(&id));
        state.received.entry(id).or_insert_with(Instant::now);
        Some(id)
    }

    /// Called before a consumer acknowledges the message.
    pub fn settling(&self, id: MessageId) {
        self.lock().ledger.settling(id);
    }

    pub fn acks_durable(&self, ids: &[MessageId]) {
        let mut state = self.lock();
        state.ledger.acks_durable(ids);
        let now = Instant::now();
        state.acks.extend(ids.iter().map(|id| (now, *id)));
    }

    /// The number of different messages whose acknowledgements are durable. They must not be delivered again.
    #[must_use]
    pub fn acked_count(&self) -> usize {
        self.lock().ledger.durably_acked_ids().len()
    }

    /// The number of deliveries of messages that were received before, whether or not that is allowed.
    #[must_use]
    pub fn repeat_count(&self) -> u64 {
        self.lock().repeats
    }

    /// The number of different messages confirmed so far.
    #[must_use]
    pub fn confirmed_count(&self) -> u64 {
        self.lock().ledger.confirmed_count()
    }

    /// The number of confirmed messages that no consumer has received and settled yet.
    #[must_use]
    pub fn unsettled_count(&self) -> u64 {
        self.lock().ledger.unsettled_count()
    }

    /// Returns the longest time for which any single one of `producers` got no confirm, between `from` and `from +
    /// window`. If no confirm follows, the gap lasts until the end of the window, or until the producer had all of its
    /// confirms.
    #[must_use]
    pub fn longest_confirm_gap(&self, from: Instant, window: Duration, producers: &[u32]) -> Duration {
        let state = self.lock();
        let (end, now) = (from + window, Instant::now());
        let gap_of = |producer: &u32| {
            let mut last = from;
            let mut longest = Duration::ZERO;
            let own = state.confirms.iter().filter(|(at, of)| of == producer && *at >= from && *at <= end);
            for (at, _) in own {
                longest = longest.max(at.duration_since(last));
                last = *at;
            }
            let end = state.finished.get(producer).map_or(end, |finished| end.min(*finished));
            longest.max(end.min(now).saturating_duration_since(last))
        };
        producers.iter().map(gap_of).max().unwrap_or_default()
    }

    /// Returns the longest time in which consumers got no new message, between `from` and `from + window`.
    #[must_use]
    pub fn longest_delivery_gap(&self, from: Instant, window: Duration) -> Duration {
        let end = from + window;
        let mut times: Vec<Instant> =
            self.lock().received.values().copied().filter(|at| (from..end).contains(at)).collect();
        times.extend([from, end]);
        times.sort_unstable();
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }

    /// The time of the first confirm after `from` for any of `producers`.
    #[must_use]
    pub fn first_confirm_after(&self, from: Instant, producers: &[u32]) -> Option<Instant> {
        // Confirms are sorted by time, so read them backwards from the end.
        let state = self.lock();
        let after = state.confirms.iter().rev().take_while(|(at, _)| *at > from);
        after.filter(|(_, producer)| producers.contains(producer)).last().map(|(at, _)| *at)
    }

    #[must_use]
    pub fn confirms_between(&self, from: Instant, to: Instant) -> usize {
        self.lock().confirms.iter().filter(|(at, _)| *at > from && *at <= to).count()
    }

    /// Messages that were confirmed before `at` and that no consumer has received yet.
    #[must_use]
    pub fn undelivered_since(&self, at: Instant) -> Vec<MessageId> {
        let state = self.lock();
        let before = state.latencies.iter().take_while(|(confirmed, ..)| *confirmed < at).map(|(_, id, _)| *id);
        before.filter(|id| !state.ledger.was_delivered(*id)).collect()
    }

    /// Returns the time from publish to confirm that `percent` of the messages did not exceed. Only messages of these
    /// producers count that were confirmed between these times. `None` if there are none.
    #[must_use]
    pub fn confirm_latency(&self, from: Instant, to: Instant, producers: &[u32], percent: usize) -> Option<Duration> {
        let state = self.lock();
        let within =
            state.latencies.iter().filter(|(at, id, _)| *at > from && *at <= to && producers.contains(&id.producer));
        let mut latencies: Vec<Duration> = within.map(|(_, _, latency)| *latency).collect();
        drop(state);
        latencies.sort_unstable();
        let rank = (latencies.len() * percent).div_ceil(100).max(1) - 1;
        latencies.get(rank).copied()
    }

    /// The ledger for a copy of this queue that was made between two instants.
    ///
    /// The copy must contain every message that was confirmed before `from` and not received before `to`. It must not
    /// contain messages that were first sent after `to`, or whose acknowledgements were durable before `from`. All
    /// others may be in it.
    #[must_use]
    pub fn of_a_copy(&self, from: Instant, to: Instant) -> Ledger {
        let (copy, state) = (Ledger::default(), self.lock());
        let sent = state.sendings.iter().filter(|(at, _)| *at < to);
        sent.for_each(|(_, id)| copy.sent(*id));
        let is_left = |id: &MessageId| state.received.get(id).is_none_or(|at| *at >= to);
        let confirmed = state.latencies.iter().filter(|(at, id, _)| *at < from && is_left(id));
        confirmed.for_each(|(_, id, _)| copy.confirmed(*id));
        let acked = state.acks.iter().filter(|(at, _)| *at < from);
        acked.for_each(|(_, id)| copy.acks_durable(&[*id]));
        drop(state);
        copy
    }

    /// Call this after the queue was drained.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        self.lock().ledger.verdict()
    }

    /// Up to ten confirmed messages that no consumer received and settled, for a report.
    #[must_use]
    pub fn some_lost(&self) -> Vec<MessageId> {
        self.lock().ledger.some_lost()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_without_confirms_is_one_gap() {
        let ledger = Ledger::default();
        let from = Instant::now() - Duration::from_secs(5);
        let gap = ledger.longest_confirm_gap(from, Duration::from_secs(2), &[1]);
        assert_eq!(gap, Duration::from_secs(2));
    }

    #[test]
    fn a_finished_producer_causes_no_confirm_gap() {
        let ledger = Ledger::default();
        let from = Instant::now() - Duration::from_secs(5);
        ledger.lock().confirms.push((from + Duration::from_millis(300), 1));
        ledger.lock().finished.insert(1, from + Duration::from_millis(350));
        let gap = ledger.longest_confirm_gap(from, Duration::from_secs(2), &[1]);
        assert_eq!(gap, Duration::from_millis(300));
        assert_eq!(
            ledger.longest_confirm_gap(from + Duration::from_secs(1), Duration::from_secs(1), &[1]),
            Duration::ZERO
        );
    }

    #[test]
    fn confirms_are_found_and_timed_within_a_window() {
        let ledger = Ledger::default();
        let from = Instant::now();
        assert_eq!(ledger.confirm_latency(from, from + Duration::from_secs(1), &[1], 99), None);
        for number in 1..=3 {
            let id = MessageId { producer: 1, number };
            ledger.sent(id);
            ledger.sent(id);
            ledger.confirmed(id);
        }
        let to = Instant::now();
        assert_eq!(ledger.confirms_between(from, to), 3);
        assert!(ledger.confirm_latency(from, to, &[1], 99).is_some_and(|latency| latency <= to - from));
        let first = ledger.first_confirm_after(from, &[1]).expect("a confirm");
        assert!(first > from && ledger.first_confirm_after(first, &[1, 2]) > Some(first));
        assert_eq!(ledger.first_confirm_after(from, &[2]), None);
        assert_eq!(ledger.first_confirm_after(to, &[1]), None);
        let id = |number| MessageId { producer: 1, number };
        ledger.delivered(0, &encode_body(id(2), 32), false);
        assert_eq!(ledger.undelivered_since(to), [id(1), id(3)]);
        assert_eq!(ledger.undelivered_since(from), []);
        assert_eq!(ledger.repeat_count(), 0);
        ledger.delivered(0, &encode_body(id(2), 32), true);
        assert_eq!(ledger.repeat_count(), 1);
    }

    #[test]
    fn a_copy_must_have_messages_confirmed_before_it_and_none_sent_after() {
        let ledger = Ledger::default();
        let id = |number| MessageId { producer: 1, number };
        let from = Instant::now();
        let to = from + Duration::from_secs(1);
        let (before, after) = (from - Duration::from_millis(5), to + Duration::from_secs(5));
        // Messages 1 and 2 were sent before the copy began, and 3 after it was complete. Message 1 was confirmed before
        // the copy began, and 2 while the copy was made. Message 4 was sent before the copy and never confirmed.
        ledger.lock().sendings = vec![(before, id(1)), (before, id(2)), (after, id(3)), (before, id(4))];
        ledger.lock().latencies =
            [(before, id(1)), (to, id(2)), (after, id(3))].map(|(at, id)| (at, id, Duration::ZERO)).into();
        let verdict = |numbers: &[u64]| read(&ledger.of_a_copy(from, to), numbers);
        assert!(verdict(&[1]).is_clean() && verdict(&[1, 2, 4]).is_clean());
        assert_eq!(verdict(&[2]).lost, 1);
        assert_eq!(verdict(&[1, 1]).duplicates, 1);
        assert_eq!(verdict(&[1, 3]).violations.len(), 1);
    }

    #[test]
    fn a_copy_must_not_have_messages_acked_before_it() {
        let ledger = Ledger::default();
        let id = |number| MessageId { producer: 1, number };
        let from = Instant::now();
        let to = from + Duration::from_secs(1);
        let before = from - Duration::from_millis(5);
        for number in 1..=4 {
            ledger.lock().sendings.push((before, id(number)));
            ledger.lock().latencies.push((before, id(number), Duration::ZERO));
        }
        // Message 1 was received and acknowledged before the copy began. Message 2 was received before that, and
        // acknowledged while the copy was made. Message 3 was received after the copy was complete, and 4 never.
        ledger.lock().received = [(id(1), before), (id(2), before), (id(3), to)].into();
        ledger.lock().acks = vec![(before, id(1)), (from, id(2)), (to, id(3))];
        let verdict = |numbers: &[u64]| read(&ledger.of_a_copy(from, to), numbers);
        assert!(verdict(&[3, 4]).is_clean() && verdict(&[2, 3, 4]).is_clean());
        assert_eq!(verdict(&[4]).lost, 1);
        assert_eq!(verdict(&[1, 3, 4]).violations.len(), 1);
        assert_eq!(ledger.of_a_copy(from, to).acked_count(), 1);
        // Message 1 was sent twice, so it was in the queue twice. The copy may still contain one of the two.
        ledger.lock().sendings.push((before, id(1)));
        assert!(verdict(&[1, 3, 4]).is_clean());
    }

    fn read(copy: &Ledger, numbers: &[u64]) -> Verdict {
        for number in numbers {
            let id = MessageId { producer: 1, number: *number };
            copy.delivered(0, &encode_body(id, 32), false);
            copy.settling(id);
        }
        copy.verdict()
    }

    #[test]
    fn the_confirm_gap_is_that_of_the_slowest_producer() {
        let ledger = Ledger::default();
        let from = Instant::now() - Duration::from_secs(5);
        let mut state = ledger.lock();
        for step in 0..40 {
            state.confirms.push((from + Duration::from_millis(step * 50), 1));
        }
        state.confirms.push((from + Duration::from_millis(10), 2));
        drop(state);
        let gap = |producers: &[u32]| ledger.longest_confirm_gap(from, Duration::from_secs(2), producers);
        assert_eq!(gap(&[1]), Duration::from_millis(50));
        assert_eq!(gap(&[1, 2]), Duration::from_millis(1990));
        assert_eq!(gap(&[]), Duration::ZERO);
    }
}
