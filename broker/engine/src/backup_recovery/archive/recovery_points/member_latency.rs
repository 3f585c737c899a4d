//! Tracks how quickly each member responds while the cluster creates a backup's recovery point.
//!
//! It also chooses the slow members that the next attempt leaves out.
//!
//! A member that is left out is still sent each `Close`, with a limit of 0. Its response shows when it is quick again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::ids::MemberId;
use holdfast_machines::time::{Duration, Instant};

use super::schedule::LONGEST_LIMIT;

/// A member that no group needs is left out if [`REPEATEDLY`] of its last [`RECENT`] responses took this long.
const LATE: Duration = Duration::from_millis(100);
/// Any other is left out while its last responses took this long, since points would be more than 5 s apart.
const VERY_LATE: Duration = Duration::from_millis(250);
const REPEATEDLY: usize = 2;
const RECENT: usize = 8;
/// Attempts may be so close together that the newest eight are neither answered nor late yet.
const KEPT: usize = 2 * RECENT;

struct Sample {
    attempt: u64,
    sent: Instant,
    took: Option<Duration>,
}

/// The samples of each member, newest first.
#[derive(Default)]
pub(super) struct Latencies(BTreeMap<MemberId, VecDeque<Sample>>);

impl Latencies {
    pub(super) fn sent(&mut self, member: MemberId, attempt: u64, now: Instant) {
        let samples: &mut VecDeque<Sample> = self.0.entry(member).or_default();
        samples.push_front(Sample { attempt, sent: now, took: None });
        samples.truncate(KEPT);
    }

    pub(super) fn responded(&mut self, member: MemberId, attempt: u64, now: Instant) {
        if let Some(sample) = self.0.get_mut(&member).into_iter().flatten().find(|it| it.attempt == attempt) {
            sample.took.get_or_insert(now.since(sample.sent));
        }
    }

    /// The member's notes have not come in time. A second such wait would leave a gap, so it counts twice.
    pub(super) fn missed_positions(&mut self, member: MemberId) {
        self.0.get_mut(&member).into_iter().flatten().take(REPEATEDLY).for_each(|it| it.took = Some(Duration::MAX));
    }

    /// How many of the member's `last` responses took at least `limit`, or are overdue by now.
    fn late(&self, member: MemberId, limit: Duration, last: usize, now: Instant) -> usize {
        let is_late = |it: &Sample| it.took.map(|took| took >= limit).or((now.since(it.sent) >= limit).then_some(true));
        self.0.get(&member).into_iter().flatten().filter_map(is_late).take(last).filter(|is_late| *is_late).count()
    }

    /// Those of `members` that would make points rare. Without a member that `is_needed`, a point may not be exact.
    pub(super) fn slow(
        &self,
        members: &BTreeSet<MemberId>,
        is_needed: impl Fn(MemberId) -> bool,
        now: Instant,
    ) -> BTreeSet<MemberId> {
        let is_slow = |member: &MemberId| {
            self.late(*member, VERY_LATE, REPEATEDLY, now) == REPEATEDLY
                || (self.late(*member, LATE, RECENT, now) >= REPEATEDLY && !is_needed(*member))
        };
        members.iter().copied().filter(is_slow).collect()
    }

    /// Those of `members` with which no attempt can succeed.
    pub(super) fn too_slow(&self, members: &BTreeSet<MemberId>, now: Instant) -> BTreeSet<MemberId> {
        members.iter().copied().filter(|it| self.late(*it, LONGEST_LIMIT, REPEATEDLY, now) == REPEATEDLY).collect()
    }
}
