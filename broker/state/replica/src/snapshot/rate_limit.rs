//! Limits the rate at which Raft snapshots are sent, to leave disk and network bandwidth for clients.

use std::collections::VecDeque;

use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_machines::time::Instant;

/// The budget never exceeds the bytes of one second divided by this number. After a pause, a larger budget would allow
/// a burst that slows clients down.
const BURSTS_PER_SECOND: u64 = 4;

/// The budget of all snapshot transfers of a replica host. It is refilled at ticks. Transfers that found it empty wait,
/// and continue in turn.
pub(crate) struct SnapshotRateLimiter {
    bytes_per_second: u64,
    /// The bytes that may still be sent. Negative after a payload that was larger than the rest of the budget.
    left: i64,
    filled: Instant,
    /// Something was sent since the last refill. Transfers to slow followers are noticed only by this field, because
    /// they never wait for the budget.
    sent: bool,
    waiting: VecDeque<(RaftGroupId, ReplicaId)>,
}

impl SnapshotRateLimiter {
    pub fn new(bytes_per_second: u64, now: Instant) -> Self {
        let mut limiter = Self { bytes_per_second, left: 0, filled: now, sent: false, waiting: VecDeque::new() };
        limiter.left = limiter.burst();
        limiter
    }

    fn burst(&self) -> i64 {
        i64::try_from(self.bytes_per_second / BURSTS_PER_SECOND).unwrap_or(i64::MAX).max(1)
    }

    pub fn has_budget(&self) -> bool {
        self.left > 0
    }

    /// The rate takes effect at the next tick.
    pub fn set_rate(&mut self, bytes_per_second: u64) {
        self.bytes_per_second = bytes_per_second;
    }

    /// Tells whether a transfer is sending or waiting for its turn.
    pub fn is_used(&self) -> bool {
        self.sent || !self.waiting.is_empty()
    }

    pub fn sent(&mut self, bytes: usize) {
        self.sent = true;
        self.left = self.left.saturating_sub_unsigned(bytes as u64);
    }

    /// Takes back bytes that have counted as sent.
    pub fn give_back(&mut self, bytes: usize) {
        self.left = self.left.saturating_add_unsigned(bytes as u64).min(self.burst());
    }

    /// Queues a transfer until the budget allows it to continue.
    pub fn wait(&mut self, group: RaftGroupId, to: ReplicaId) {
        self.waiting.push_back((group, to));
    }

    /// Refills the budget for the time that has passed.
    pub fn fill(&mut self, now: Instant) {
        self.sent = false;
        let micros = now.since(std::mem::replace(&mut self.filled, now)).as_micros();
        let more = micros.saturating_mul(u128::from(self.bytes_per_second)) / 1_000_000;
        self.left = self.left.saturating_add(i64::try_from(more).unwrap_or(i64::MAX)).min(self.burst());
    }

    /// Returns the next waiting transfer, or `None` if the budget is used up.
    pub fn next(&mut self) -> Option<(RaftGroupId, ReplicaId)> {
        if self.has_budget() { self.waiting.pop_front() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_machines::ids::MemberId;

    #[test]
    fn a_snapshot_transfer_counts_as_active_without_waiting() {
        let mut limiter = SnapshotRateLimiter::new(1_000, Instant(0));
        assert!(!limiter.is_used());
        limiter.sent(1);
        assert!(limiter.is_used() && limiter.has_budget());
        limiter.fill(Instant(50_000));
        assert!(!limiter.is_used());
    }

    #[test]
    fn waiting_snapshot_transfers_continue_in_turn() {
        let to = ReplicaId { member: MemberId(2), generation: 0 };
        let at = |ms: u64| Instant(ms * 1_000);
        let mut limiter = SnapshotRateLimiter::new(1_000, at(0));
        limiter.sent(600);
        assert!(!limiter.has_budget(), "a quarter of a second's worth is there at the start, and 600 is over it");
        limiter.wait(RaftGroupId(7), to);
        limiter.wait(RaftGroupId(3), to);
        limiter.fill(at(300));
        assert_eq!(limiter.next(), None, "50 bytes are still owed");
        limiter.fill(at(400));
        assert_eq!(limiter.next(), Some((RaftGroupId(7), to)));
        limiter.sent(50);
        assert_eq!(limiter.next(), None);
        limiter.fill(at(60_000));
        assert_eq!(limiter.next(), Some((RaftGroupId(3), to)));
        assert_eq!(limiter.next(), None);
        limiter.sent(250);
        assert!(!limiter.has_budget(), "what was not sent in a minute is not sent at once");
    }
}
