//! The state machine for one attempt to choose the point at which a consistent backup is taken.
//!
//! This point, called a *cut*, consists of one log position for each Raft group.
//!
//! It runs on the member that coordinates the backup. This is pure state; `now` is an argument.
//!
//! The coordinator asks the members in rounds. An answer lists the groups that the member leads, their commit indexes,
//! and whether a majority has proven the leadership. At first, the effect barrier is open, and rounds are repeated
//! until the leadership of every group was proven once. Elections therefore cause no delay for other clients. The next
//! round closes the effect barrier on every member, so that all effects are held back. The place of each group is its
//! leader's commit index.
//!
//! A *collection* gathers the answers of as many rounds as it takes to get a proven place for every group. The cut is
//! valid once *two* collections give the same places. The second begins after the first is complete, so it proves that
//! each leader still led its group after all places were recorded. No other member can therefore have sent effects in
//! between. This depends on no member's clock, and later leaders need not know of the barrier.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use super::idle_leaders::IdleLeaders;
use crate::peer_protocol::backup_barrier::{LedRaftGroupPlace, RaftGroupCut, ReplicaTerm};

/// Every group must have a proven leader within this time. An election takes less.
const PREPARE_WITHIN: Duration = Duration::from_secs(5);
/// The coordinator closes the effect barrier once every group has a proven leader and every live member has answered.
/// When the attempt has taken this long, it no longer waits for the answers. It prefers to wait, because a member that
/// is asked stops checkpoints and compaction. Any other member might take a checkpoint after the cut, and then no
/// longer have the state at the cut.
const TIMEOUT: Duration = Duration::from_millis(300);
/// If the cut is not complete this long after the effect barrier was closed, the attempt is given up. This limits the
/// pause for clients, even with 10,000 queues.
const HOLD_WITHIN: Duration = Duration::from_secs(3);
const ASK_EVERY: Duration = Duration::from_millis(100);
/// The interval while a live member has not answered the last round. An answer lists thousands of groups, so asking
/// faster would only put a busy member further behind.
const ASK_SLOW_MEMBERS_EVERY: Duration = Duration::from_millis(500);

/// The coordinator's next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Wait for an answer, or for time to pass.
    Wait,
    /// Ask all members. With `closes`, they close the effect barrier.
    Ask { round: u32, closes: bool },
    /// The cut succeeded. `places` is ascending, and `pause` is how long the effect barrier was closed.
    Cut { places: Vec<RaftGroupCut>, pause: Duration },
    /// The attempt failed because of these groups. Another attempt may succeed.
    GiveUp { why: String, groups: Vec<RaftGroupId> },
}

/// The cluster as the coordinator sees it now.
pub(crate) struct View<'a> {
    /// The groups in the coordinator's metadata, without group 0.
    pub groups: &'a BTreeSet<RaftGroupId>,
    pub applied: u64,
    /// Members that are not suspected, including the coordinator.
    pub live: &'a BTreeSet<MemberId>,
}

#[derive(Default)]
pub(crate) struct Attempt {
    pub barrier: u64,
    began: Instant,
    asked: Option<Instant>,
    round: u32,
    /// The first round of the present collection.
    collected_from: u32,
    /// When the effect barrier was closed; `None` while it is open.
    closed_at: Option<Instant>,
    /// Groups without a proven leader. The cut leaves them out, as the caller has allowed.
    pub missing: BTreeSet<RaftGroupId>,
    allow_partial: bool,
    /// The round of each member's latest answer.
    answered: BTreeMap<MemberId, u32>,
    /// Groups whose leadership was proven before the effect barrier was closed.
    seen: BTreeSet<RaftGroupId>,
    /// For each group, the answer with the highest term in the present collection.
    led: BTreeMap<RaftGroupId, (MemberId, LedRaftGroupPlace)>,
    idle: IdleLeaders,
    /// The groups in the metadata at the place of group 0.
    listed: Option<BTreeSet<RaftGroupId>>,
    /// The places of the previous collection, which the present one must confirm.
    candidate: Option<BTreeMap<RaftGroupId, (MemberId, RaftGroupCut)>>,
}

impl Attempt {
    pub fn new(barrier: u64, allow_partial: bool, now: Instant) -> Self {
        Self { barrier, allow_partial, began: now, ..Self::default() }
    }

    pub fn answered(&mut self, from: MemberId, round: u32, led: Vec<LedRaftGroupPlace>, groups: Vec<RaftGroupId>) {
        self.answered.insert(from, round);
        if round < self.collected_from {
            return;
        }
        led.into_iter().for_each(|one| self.record(from, one, &groups));
    }

    pub fn terms_reported(&mut self, from: MemberId, round: u32, replicas: Vec<ReplicaTerm>) {
        if round < self.collected_from {
            return;
        }
        for replica in replicas {
            if let Some((leader, place)) = self.idle.add(from, replica) {
                self.record(leader, LedRaftGroupPlace { place, proven: true }, &[]);
            }
        }
    }

    fn record(&mut self, from: MemberId, one: LedRaftGroupPlace, groups: &[RaftGroupId]) {
        let group = one.place.group;
        if one.proven {
            self.seen.insert(group);
        }
        let worse = |(_, before): &(MemberId, LedRaftGroupPlace)| {
            (before.place.term, before.proven) < (one.place.term, one.proven)
        };
        if self.led.get(&group).is_none_or(worse) {
            if group == RaftGroupId::META && self.closed_at.is_some() && one.proven {
                self.listed = Some(groups.iter().copied().collect());
            }
            self.led.insert(group, (from, one));
        }
    }

    pub fn next(&mut self, now: Instant, view: &View<'_>) -> Step {
        match self.closed_at {
            None => self.prepare(now, view),
            Some(at) => self.hold(at, now, view),
        }
    }

    fn begin_collection(&mut self, now: Instant) -> Step {
        self.collected_from = self.round + 1;
        self.led.clear();
        self.idle = IdleLeaders::default();
        self.listed = None;
        self.ask(now)
    }

    fn ask(&mut self, now: Instant) -> Step {
        self.round += 1;
        self.asked = Some(now);
        Step::Ask { round: self.round, closes: self.closed_at.is_some() }
    }

    fn is_due(&self, now: Instant, view: &View<'_>) -> bool {
        let all_keep_up = view.live.iter().all(|member| self.answered.get(member) == Some(&self.round));
        let interval = if all_keep_up { ASK_EVERY } else { ASK_SLOW_MEMBERS_EVERY };
        self.asked.is_none_or(|at| now.since(at) >= interval)
    }

    fn prepare(&mut self, now: Instant, view: &View<'_>) -> Step {
        let waited = now.since(self.began);
        let all = std::iter::once(RaftGroupId::META).chain(view.groups.iter().copied());
        let unproven: BTreeSet<RaftGroupId> = all.filter(|group| !self.seen.contains(group)).collect();
        let late = waited >= PREPARE_WITHIN;
        let all_answered = view.live.iter().all(|member| self.answered.contains_key(member));
        let is_whole = unproven.is_empty() && (waited >= TIMEOUT || all_answered);
        let is_partial = late && self.allow_partial && !unproven.contains(&RaftGroupId::META);
        if is_whole || is_partial {
            self.missing = unproven;
            self.closed_at = Some(now);
            return self.begin_collection(now);
        }
        if late {
            let why = "no leader has quorum".to_owned();
            return Step::GiveUp { why, groups: unproven.into_iter().collect() };
        }
        if self.is_due(now, view) { self.ask(now) } else { Step::Wait }
    }

    fn hold(&mut self, closed_at: Instant, now: Instant, view: &View<'_>) -> Step {
        let open = self.without_place(view);
        if open.is_empty() {
            let wanted = self.wanted(view);
            let places: BTreeMap<RaftGroupId, (MemberId, RaftGroupCut)> = wanted
                .into_iter()
                .filter_map(|group| self.led.get(&group).map(|(at, led)| (group, (*at, led.place))))
                .collect();
            if self.candidate.as_ref() == Some(&places) {
                let places = places.into_values().map(|(_, place)| place).collect();
                return Step::Cut { places, pause: now.since(closed_at) };
            }
            self.candidate = Some(places);
        }
        if now.since(closed_at) >= HOLD_WITHIN {
            let why = "its leader changed or did not respond within the pause limit".to_owned();
            return Step::GiveUp { why, groups: open.into_iter().collect() };
        }
        if open.is_empty() {
            return self.begin_collection(now);
        }
        if self.is_due(now, view) { self.ask(now) } else { Step::Wait }
    }

    /// The groups that the cut must include: those at the place of group 0, unless they were left out or deleted since.
    fn wanted(&self, view: &View<'_>) -> BTreeSet<RaftGroupId> {
        let mut wanted = BTreeSet::from([RaftGroupId::META]);
        let meta = self.led.get(&RaftGroupId::META).map(|(_, led)| led.place.index);
        if let (Some(listed), Some(meta)) = (&self.listed, meta) {
            let is_deleted = |group: &RaftGroupId| view.applied >= meta && !view.groups.contains(group);
            let counts = |group: &&RaftGroupId| !self.missing.contains(group) && !is_deleted(group);
            wanted.extend(listed.iter().filter(counts));
        }
        wanted
    }

    fn without_place(&self, view: &View<'_>) -> BTreeSet<RaftGroupId> {
        let has = |group: &RaftGroupId| self.led.get(group).is_some_and(|(_, led)| led.proven);
        self.wanted(view).into_iter().filter(|group| !has(group)).collect()
    }
}

#[cfg(test)]
#[path = "attempt_tests.rs"]
mod tests;
