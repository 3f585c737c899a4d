//! Applies backpressure to publishers that are faster than their queues.
//!
//! The byte budgets alone allow a backlog of many seconds on members with little CPU. Timeouts would then repeat work,
//! and the backlog would outlast the load.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::{Duration, Instant};

use crate::clients::{Commands, Connections};
use crate::cluster::command_sequence::MAX_BATCH_BYTES;
use crate::command_waiters::Tracked;
use crate::cx::Cx;
use crate::io::ConnId;

/// A group is congested if more commands wait for it than it has accepted in this time.
const BACKLOG: Duration = Duration::from_millis(500);
/// A group that accepts nothing for this long is unavailable, not slow. Its publishers may have work for other queues,
/// so only the byte budgets stop them.
const UNAVAILABLE_AFTER: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Congestion {
    /// The groups for which more than one batch waits.
    gauges: BTreeMap<RaftGroupId, Gauge>,
    slowed: BTreeSet<ConnId>,
}

#[derive(Default)]
struct Gauge {
    /// The numbers of the unconfirmed commands at the ticks of the last [`BACKLOG`], and at one earlier tick.
    ticks: VecDeque<(Instant, Range<u64>)>,
    progress: Option<Instant>,
    /// The connections that have published since the group became congested.
    publishers: BTreeSet<ConnId>,
}

impl Gauge {
    /// If the group is congested, returns the number of the first command since the last tick.
    fn tick(&mut self, unconfirmed: Range<u64>, now: Instant) -> Option<u64> {
        let last = self.ticks.back().map_or(&unconfirmed, |(_, last)| last).clone();
        if unconfirmed.start > last.start {
            self.progress = Some(now);
        }
        self.ticks.push_back((now, unconfirmed.clone()));
        while self.ticks.get(1).is_some_and(|(at, _)| now.since(*at) >= BACKLOG) {
            self.ticks.pop_front();
        }
        let (_, earlier) = self.ticks.front().filter(|(at, _)| now.since(*at) >= BACKLOG)?;
        let is_slow = unconfirmed.end - unconfirmed.start > unconfirmed.start.saturating_sub(earlier.start);
        (is_slow && now.since(self.progress?) < UNAVAILABLE_AFTER).then_some(last.end)
    }
}

impl Commands {
    /// Stops reading from the connections that publish to congested groups, and resumes reading from the others.
    pub(crate) fn tick_congestion(&mut self, connections: &mut Connections, cx: &Cx) {
        let (mut gauges, mut slowed) = (std::mem::take(&mut self.congestion.gauges), BTreeSet::new());
        for (group, sequence) in self.sequences.busy().filter(|(_, it)| it.retained_bytes() > MAX_BATCH_BYTES) {
            let gauge = self.congestion.gauges.entry(group).or_insert(gauges.remove(&group).unwrap_or_default());
            let Some(first_new) = gauge.tick(sequence.unconfirmed(), cx.now) else {
                gauge.publishers.clear();
                continue;
            };
            gauge.publishers.extend(sequence.tracked_from(first_new).filter_map(|tracked| match tracked {
                Tracked::Publish { conn, .. } => Some(*conn),
                _ => None,
            }));
            // A connection goes on once its own messages are stored, even if others keep the group congested.
            gauge.publishers.retain(|conn| connections.connected.get(conn).is_some_and(|it| it.unconfirmed_bytes > 0));
            slowed.extend(&gauge.publishers);
        }
        for conn in slowed.union(&self.congestion.slowed) {
            if let Some(client) = connections.connected.get_mut(conn) {
                client.session.set_reading_paused(client.paused || slowed.contains(conn), cx.now.0);
                connections.touch(*conn);
            }
        }
        self.congestion.slowed = slowed;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_group_that_works_and_has_a_long_backlog_is_congested() {
        let is_congested = |backlog: u64, accepted_by_tick: fn(u64) -> u64| {
            let mut gauge = Gauge::default();
            (0..100).fold(false, |_, tick| {
                let first = accepted_by_tick(tick);
                gauge.tick(first..first + backlog, Instant(tick * 50_000)).is_some()
            })
        };
        assert!(!is_congested(1_000, |tick| 100 * tick));
        assert!(is_congested(1_001, |tick| 100 * tick));
        assert!(is_congested(1_000, |tick| 100 * tick.min(80)));
        assert!(!is_congested(1_000, |tick| 100 * tick.min(50)), "it has become unavailable");
        assert!(!is_congested(1_000, |_| 0));
    }
}
