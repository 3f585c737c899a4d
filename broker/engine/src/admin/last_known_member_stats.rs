//! Caches each member's latest stats, as a fallback for when that member is slow to answer.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{MemberId, QueueId};
use holdfast_machines::time::{Duration, Instant};

use crate::admin::scatter_gather::REPORT_TIMEOUT;
use crate::admin::{LeaderQueueStats, MemberStats, MemberStatus, QueueUsage};
use crate::cx::Cx;
use crate::peer_protocol::stats_reports::ReportPart;
use crate::stats::ReaderCounts;

/// Older stats are not shown.
const KEPT_FOR: Duration = Duration::from_secs(300);
/// In older stats, the rates are 0. If nobody leads a queue, no message moves, but the queue still has its messages.
const RATES_KEPT_FOR: Duration = Duration::from_secs(10);
/// Old stats are looked for at most this often, since that visits all queues.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct StatsCache {
    queues: BTreeMap<QueueId, (Instant, LeaderQueueStats)>,
    /// The details that came with the stats in `queues`.
    usages: BTreeMap<QueueId, QueueUsage>,
    members: BTreeMap<MemberId, (Instant, MemberStats)>,
    next_sweep: Instant,
}

impl StatsCache {
    /// Takes the stats out of a part of a report.
    pub(super) fn take(&mut self, from: MemberId, part: &mut ReportPart, now: Instant) {
        if part.details.usages.is_empty() {
            part.queues.iter().for_each(|(queue, _)| drop(self.usages.remove(queue)));
        }
        self.usages.extend(part.details.usages.drain(..));
        self.queues.extend(part.queues.drain(..).map(|(queue, stats)| (queue, (now, stats))));
        self.members.extend(part.members.drain(..).map(|stats| (from, (now, stats))));
    }

    /// Takes stats that arrived after their request had ended, unless newer ones are known. Another member may lead
    /// the queue by now and have reported it.
    pub(super) fn take_late(&mut self, from: MemberId, mut part: ReportPart, now: Instant) {
        let is_newer = |queue: &QueueId| self.queues.get(queue).is_some_and(|(at, _)| now.since(*at) < REPORT_TIMEOUT);
        part.queues.retain(|(queue, _)| !is_newer(queue));
        part.details.usages.retain(|(queue, _)| !is_newer(queue));
        self.take(from, &mut part, now);
    }

    pub(super) fn forget_old(&mut self, now: Instant) {
        if now < self.next_sweep {
            return;
        }
        self.next_sweep = now + SWEEP_EVERY;
        for (queue, _) in self.queues.extract_if(.., |_, (at, _)| now.since(*at) > KEPT_FOR) {
            self.usages.remove(&queue);
        }
        self.members.retain(|_, (at, _)| now.since(*at) <= KEPT_FOR);
    }
}

/// The stats from which the answer to a request is built. If a member has not reported since the request began, its
/// older stats are used.
#[derive(Clone, Copy)]
pub(super) struct StatsView<'a> {
    pub(super) known: &'a StatsCache,
    /// When the request began.
    pub(super) since: Instant,
    /// The names of members that run but have not answered in time.
    pub(super) late: &'a BTreeSet<String>,
    /// The readers of streams, at the members that have answered.
    pub(super) readers: &'a BTreeMap<QueueId, ReaderCounts>,
}

impl StatsView<'_> {
    /// Returns the stats of a queue, and when they were reported if that was before the request.
    pub(super) fn of_queue(&self, queue: QueueId, cx: &Cx) -> Option<(LeaderQueueStats, Option<u64>)> {
        let (at, stats) = self.known.queues.get(&queue)?;
        let is_old = cx.now.since(*at) > RATES_KEPT_FOR;
        let stats = if is_old { stats.without_rates() } else { *stats };
        let stats = self.readers.get(&queue).map_or(stats, |readers| stats.with_readers(*readers));
        Some((stats, self.stale_since(*at, cx)))
    }

    pub(super) fn usage_of(&self, queue: QueueId) -> Option<QueueUsage> {
        self.known.usages.get(&queue).cloned()
    }

    pub(super) fn of_member(&self, member: MemberId, name: String, cx: &Cx) -> Option<MemberStatus> {
        let (at, stats) = self.known.members.get(&member)?;
        Some(MemberStatus { name, stats: stats.clone(), stale_since_ms: self.stale_since(*at, cx) })
    }

    fn stale_since(&self, at: Instant, cx: &Cx) -> Option<u64> {
        (at < self.since).then(|| cx.wall_ms.saturating_sub(cx.now.since(at).as_micros() as u64 / 1000))
    }
}
