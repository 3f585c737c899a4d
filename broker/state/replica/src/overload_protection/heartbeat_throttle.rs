//! Slows down Raft ticks and heartbeats when too many groups are active at once.
//!
//! A group that is awake (not quiesced) costs heartbeats even without work. If thousands are awake, their heartbeats
//! alone can take longer than a leader's lease. No group could then finish its work or quiesce, so the load would never
//! fall.
//!
//! A host with many awake groups is *overloaded*. Its groups trust the heartbeats of members, as quiesced ones do. If
//! its ticks or its peers are late too, it is *strained*: groups quiesce early, and take turns at getting a tick. None
//! of this extends a lease, which is measured in time and not in ticks.

use std::collections::BTreeSet;

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::{Duration, Instant};

use crate::config::HostConfig;
use crate::group::Group;
use crate::host::context::Context;
use crate::overload_protection::concurrency_window::TOO_LATE;

/// A host counts as overloaded or late for this long after it last was. Its peers may still be working off the same
/// load.
const REMEMBERED_FOR: Duration = Duration::from_secs(3);
/// A heartbeat that is answered this late has waited behind too many others.
const SLOW_ANSWER: Duration = Duration::from_millis(350);
/// While ticks are on time, each may visit this part more groups than the last.
const GROWTH: usize = 16;
/// The ration after a quiet time is this many times [`HostConfig::overload_threshold`], and the least one is this part of it.
const RANGE: usize = 8;
/// In an overloaded host, a follower waits this many times longer for a leader whose member is alive.
const TIMEOUT_FACTOR: u64 = 16;

#[derive(Debug)]
pub(crate) struct HeartbeatThrottle {
    overloaded_until: Instant,
    late_until: Instant,
    peers_late_until: Instant,
    /// Since the last tick.
    slowest_answer: Duration,
    /// The most groups that the next tick visits, and the first of them.
    ration: usize,
    next: RaftGroupId,
}

impl HeartbeatThrottle {
    pub fn new() -> Self {
        Self {
            overloaded_until: Instant(0),
            late_until: Instant(0),
            peers_late_until: Instant(0),
            slowest_answer: Duration::ZERO,
            ration: usize::MAX,
            next: RaftGroupId::META,
        }
    }

    pub fn heartbeat_answered(&mut self, after: Duration) {
        self.slowest_answer = self.slowest_answer.max(after);
    }

    pub fn is_late(&self, now: Instant) -> bool {
        now < self.late_until
    }

    /// Whether many groups are awake, and their heartbeats are answered late.
    pub fn outpaces_peers(&self, now: Instant) -> bool {
        now < self.overloaded_until.min(self.peers_late_until)
    }

    /// Returns those of the `awake` groups that get this tick. Group 0 gets every one.
    pub fn tick(
        &mut self,
        awake: &BTreeSet<RaftGroupId>,
        late: Duration,
        now: Instant,
        config: &HostConfig,
    ) -> Vec<RaftGroupId> {
        if awake.len() > config.overload_threshold {
            self.overloaded_until = now + REMEMBERED_FOR;
        }
        if late >= config.tick / 2 {
            self.late_until = now + REMEMBERED_FOR;
        }
        let are_peers_late = std::mem::take(&mut self.slowest_answer) >= SLOW_ANSWER;
        if are_peers_late {
            self.peers_late_until = now + REMEMBERED_FOR;
        }
        let ration = match late >= TOO_LATE || are_peers_late {
            true => self.ration.min(awake.len()) / 2,
            false => self.ration.saturating_add(self.ration.div_ceil(GROWTH)),
        };
        self.ration = ration
            .clamp(config.overload_threshold.div_ceil(RANGE), (2 * awake.len()).max(config.overload_threshold * RANGE));
        if awake.len() <= self.ration || now >= self.overloaded_until {
            return awake.iter().copied().collect();
        }
        let mut round_robin = awake.range(self.next..).chain(awake.range(..self.next)).copied();
        let mut due: Vec<RaftGroupId> =
            round_robin.by_ref().take(self.ration).filter(|it| *it != RaftGroupId::META).collect();
        self.next = round_robin.next().unwrap_or(RaftGroupId::META);
        due.extend(awake.get(&RaftGroupId::META));
        due
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    pub fn is_overloaded<E>(&self, cx: &Context<E>) -> bool {
        cx.now < cx.throttle.overloaded_until && self.id != RaftGroupId::META
    }

    pub fn is_overloaded_and_late<E>(&self, cx: &Context<E>) -> bool {
        self.is_overloaded(cx) && (cx.throttle.is_late(cx.now) || cx.now < cx.throttle.peers_late_until)
    }

    /// Advances raft-rs' clock, but takes no replica for dead only because it is late, and elects only in turns.
    pub fn tick_overloaded(&mut self, cx: &mut Context<M::Effect>) {
        if !self.is_leader() {
            if self.has_live_leader(cx) {
                if (self.idle_ticks + 1).is_multiple_of(TIMEOUT_FACTOR) {
                    self.tick_raft();
                }
            } else if cx.waking.is_in_flight(self.id) {
                self.tick_raft();
            } else if self.needs_election(cx) && self.raw.raft.promotable() {
                self.wait_for_slot(cx);
            }
            return;
        }
        for (id, progress) in self.raw.raft.mut_prs().iter_mut() {
            progress.recent_active |= cx.is_up(*id) && self.heard.contains_key(id) && !self.unheard.contains(id);
        }
        self.tick_raft();
        // If this group gets few ticks, its heartbeats are overdue at each of them.
        if cx.now.since(self.pinged_at.max(self.worked_at)) >= cx.config.election_timeout() && !self.raw.has_ready() {
            self.raw.ping();
        }
    }

    /// Whether a leader without a lease should ask for one now, because its next tick may be far away.
    pub fn is_ping_overdue<E>(&self, now: Instant, cx: &Context<E>) -> bool {
        self.is_overloaded(cx) && now.since(self.pinged_at) >= cx.config.election_timeout()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_ticks_visit_few_groups_but_each_in_its_turn_and_always_the_metadata() {
        let (awake, config, mut crowd) =
            ((0..1_000).map(RaftGroupId).collect(), HostConfig::default(), HeartbeatThrottle::new());
        let mut ticks = |count, late| -> Vec<Vec<RaftGroupId>> {
            (0..count).map(|_| crowd.tick(&awake, late, Instant(1), &config)).collect()
        };
        assert_eq!(ticks(1, Duration::ZERO)[0].len(), 1_000);
        let late = ticks(135, TOO_LATE).split_off(10);
        assert!(late.iter().all(|due| due.len() < config.overload_threshold && due.contains(&RaftGroupId::META)));
        assert_eq!(late.into_iter().flatten().collect::<BTreeSet<_>>(), awake);
        assert_eq!(ticks(100, Duration::ZERO)[99].len(), 1_000);
    }
}
