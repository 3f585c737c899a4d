//! Estimates when a Kafka request really arrived, including the time that it waited unread in its socket.
//!
//! Requests wait there while the process stands still, or the connection is not read. The coordinator of consumer
//! groups and transactions needs their true age, since their clients may have moved to another member.

use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cx::Cx;

/// Several ticks.
const SHORTEST_GAP: Duration = Duration::from_millis(250);
/// What has waited in a socket is read within this time after a gap.
const READ_WITHIN: Duration = Duration::from_secs(2);

/// A time in which nothing was read.
#[derive(Clone, Copy)]
pub(super) struct ReadGap {
    from: Instant,
    to: Instant,
}

impl ReadGap {
    /// `None` if it is too short to matter.
    pub(super) fn between(from: Instant, to: Instant) -> Option<ReadGap> {
        (to.since(from) >= SHORTEST_GAP).then_some(ReadGap { from, to })
    }

    fn is_recent(self, now: Instant) -> bool {
        now.since(self.to) < READ_WITHIN
    }
}

/// Of one connection.
#[derive(Default)]
pub(super) struct ArrivalTime {
    /// Of the requests that are received and not decoded yet.
    earliest: Instant,
    /// Since the last bytes.
    gap: Option<ReadGap>,
    /// The gap in which the last bytes have waited.
    last_gap: Option<ReadGap>,
    paused_at: Option<Instant>,
}

impl ArrivalTime {
    pub(super) fn record(&mut self, gap: ReadGap) {
        let earlier = self.gap.filter(|earlier| earlier.is_recent(gap.from));
        self.gap = Some(ReadGap { from: earlier.map_or(gap.from, |earlier| earlier.from.min(gap.from)), ..gap });
    }

    pub(super) fn set_reading(&mut self, is_reading: bool, now: Instant) {
        if !is_reading {
            self.paused_at.get_or_insert(now);
        } else if let Some(gap) = self.paused_at.take().and_then(|at| ReadGap::between(at, now)) {
            self.record(gap);
        }
    }

    /// Called for bytes that come while no whole request waits. What has waited in a socket can come in several reads,
    /// so bytes are as old as the last ones if those are still `unanswered`.
    pub(super) fn received(&mut self, now: Instant, unanswered: bool) {
        self.last_gap = self.gap.take().or(self.last_gap.filter(|_| unanswered)).filter(|gap| gap.is_recent(now));
        self.earliest = self.last_gap.map_or(now, |gap| gap.from);
    }

    /// The arrival of the next request, in the time of the cluster.
    pub(super) fn agreed_ms(&self, cluster: &Cluster, cx: &Cx) -> u64 {
        cluster.time.best_time_ms(cx).saturating_sub(cx.now.since(self.earliest).as_millis() as u64)
    }
}
