//! Buffers Raft traffic from other members when it arrives faster than this member's event loop can handle it.
//!
//! Each iteration of the loop handles only so many *envelopes* (bundles of Raft messages) for the queues' groups. The
//! others wait here, as they might in the network. The members' heartbeats, and messages about leases and the metadata,
//! overtake them.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::Envelope;

use crate::cluster::Cluster;
use crate::cx::Cx;

/// The envelopes of a round, in windows.
const WINDOWS_PER_ROUND: usize = 4;
/// Beyond this, envelopes are handled however long that takes, so that the driver reads less.
const MAX_BYTES: usize = 8 << 20;

struct Waiting {
    from: MemberId,
    envelope: Bytes,
    since: Instant,
}

impl Waiting {
    fn memory(&self) -> usize {
        size_of::<Self>() + self.envelope.len()
    }
}

#[derive(Default)]
pub(crate) struct InboundBacklog {
    waiting: VecDeque<Waiting>,
    bytes: usize,
    handled_in_round: usize,
}

impl InboundBacklog {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn longest_wait(&self, now: Instant) -> Duration {
        self.waiting.front().map_or(Duration::ZERO, |oldest| now.since(oldest.since))
    }

    pub(crate) fn end_round(&mut self) {
        self.handled_in_round = 0;
    }

    /// Envelopes must not outlast their link: their sender may be fenced, or may return with another disk.
    pub(super) fn forget(&mut self, member: MemberId) {
        self.waiting.retain(|it| it.from != member);
        self.bytes = self.waiting.iter().map(Waiting::memory).sum();
    }

    fn push(&mut self, waiting: Waiting) {
        self.bytes += waiting.memory();
        self.waiting.push_back(waiting);
    }

    fn pop(&mut self, window: usize) -> Option<Waiting> {
        let has_capacity = self.handled_in_round < WINDOWS_PER_ROUND * window;
        let first = self.waiting.pop_front_if(|_| has_capacity || self.bytes > MAX_BYTES)?;
        self.bytes -= first.memory();
        self.handled_in_round += 1;
        Some(first)
    }
}

impl Cluster {
    pub(crate) fn envelope_arrived(&mut self, from: MemberId, bytes: Bytes, cx: &mut Cx) {
        if Envelope::group_of(&bytes).is_ok_and(|group| group == RaftGroupId::META) {
            return self.envelope(from, bytes, cx);
        }
        self.network.backlog.push(Waiting { from, envelope: bytes, since: cx.now });
        self.drain_envelopes(cx);
    }

    pub(crate) fn drain_envelopes(&mut self, cx: &mut Cx) {
        // An envelope that the barrier keeps would return behind later ones.
        let window = if self.effect_barrier.is_paused() { usize::MAX / WINDOWS_PER_ROUND } else { cx.window.size() };
        while let Some(Waiting { from, envelope, .. }) = self.network.backlog.pop(window) {
            self.envelope(from, envelope, cx);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn envelopes_wait_in_order_within_a_limit_of_memory() {
        let mut backlog = InboundBacklog::default();
        let senders =
            |backlog: &mut InboundBacklog| std::iter::from_fn(|| Some(backlog.pop(1)?.from.0)).collect::<Vec<_>>();
        let waiting = |from, envelope| Waiting { from: MemberId(from), envelope, since: Instant(from) };
        (1..=10).for_each(|from| backlog.push(waiting(from, Bytes::new())));
        assert_eq!(senders(&mut backlog), [1, 2, 3, 4]);
        assert_eq!(backlog.longest_wait(Instant(25)), Duration::from_micros(20));
        backlog.forget(MemberId(6));
        backlog.end_round();
        assert_eq!(senders(&mut backlog), [5, 7, 8, 9]);
        backlog.push(waiting(11, vec![0; MAX_BYTES].into()));
        assert_eq!(senders(&mut backlog), [10, 11]);
    }
}
