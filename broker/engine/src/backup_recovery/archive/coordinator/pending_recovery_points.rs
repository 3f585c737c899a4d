//! Buffers the recovery points (consistent log positions of all Raft groups) that are not written to the backup archive
//! yet.
//!
//! Until then they are called *cuts*. They are kept as differences, and thinned out during a long outage of the object
//! storage.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_archive::{Cut, Head, LogPosition};
use holdfast_machines::ids::{Incarnation, RaftGroupId};
use holdfast_machines::time::Instant;

use crate::peer_protocol::archive_status::CutChange;

/// The waiting cuts take about 16 MiB at most. That is some hours of cuts with a few busy queues.
const MAX_WEIGHT: usize = 300_000;
/// A status broadcast has at most about 1 MiB of earlier cuts.
const MAX_TOLD_WEIGHT: usize = 50_000;
/// The cuts for one page have at most this many places together, unless they are fewer than [`MIN_IN_PAGE`].
const MAX_PAGE_PLACES: usize = 200_000;
const MIN_IN_PAGE: usize = 8;

#[derive(Default)]
pub(super) struct PendingCuts {
    /// The last cut that waits no more. The first waiting one is a change of it.
    before: Cut,
    /// The number of `before`.
    done: u64,
    /// Each with the time at which it came here.
    waiting: VecDeque<(CutChange, Instant)>,
    weight: usize,
    newest: Cut,
}

impl CutChange {
    /// About its memory, in units of one place.
    fn weight(&self) -> usize {
        10 + self.moved.len() + self.behind.len()
    }

    fn apply(&self, cut: &mut Cut) {
        for (group, place) in &self.moved {
            match place {
                Some(place) => cut.places.insert(*group, *place),
                None => cut.places.remove(group),
            };
        }
        cut.time_ms = self.time_ms;
        cut.behind.clone_from(&self.behind);
    }

    fn between(number: u64, from: &BTreeMap<RaftGroupId, LogPosition>, to: &Cut) -> Self {
        let moved = holdfast_archive::differences(from, &to.places).collect();
        Self { number, time_ms: to.time_ms, moved, behind: to.behind.clone() }
    }
}

impl PendingCuts {
    /// The number of the newest cut.
    pub(super) fn last(&self) -> u64 {
        self.waiting.back().map_or(self.done, |(change, _)| change.number)
    }

    pub(super) fn done(&self) -> u64 {
        self.done
    }

    pub(super) fn newest(&self) -> &Cut {
        &self.newest
    }

    /// The groups that have a place in any waiting cut.
    pub(super) fn groups(&self) -> BTreeSet<RaftGroupId> {
        let moved = self.waiting.iter().flat_map(|(change, _)| change.moved.keys());
        self.before.places.keys().chain(moved).copied().collect()
    }

    pub(super) fn push(&mut self, cut: &Cut, now: Instant) {
        self.add(CutChange::between(self.last() + 1, &self.newest.places, cut), now);
    }

    pub(super) fn add(&mut self, change: CutChange, now: Instant) {
        change.apply(&mut self.newest);
        self.weight += change.weight();
        self.waiting.push_back((change, now));
        while self.weight > MAX_WEIGHT && self.waiting.len() > MIN_IN_PAGE {
            self.thin_out();
        }
    }

    /// Drops a quarter of the cuts: those whose neighbours are nearest to each other. So the rest stay evenly spread.
    fn thin_out(&mut self) {
        let time = |at: usize| self.waiting[at].0.time_ms;
        let mut spans: Vec<_> =
            (1..self.waiting.len() - 1).step_by(2).map(|at| (time(at + 1).saturating_sub(time(at - 1)), at)).collect();
        spans.sort_unstable();
        let mut dropped: Vec<usize> = spans[..spans.len().div_ceil(2)].iter().map(|(_, at)| *at).collect();
        dropped.sort_unstable();
        let mut moved = BTreeMap::new();
        for (at, (mut change, came)) in std::mem::take(&mut self.waiting).into_iter().enumerate() {
            moved.append(&mut change.moved);
            if dropped.binary_search(&at).is_err() {
                self.waiting.push_back((CutChange { moved: std::mem::take(&mut moved), ..change }, came));
            }
        }
        self.weight = self.waiting.iter().map(|(change, _)| change.weight()).sum();
    }

    /// Lets the cuts up to this number wait no more.
    pub(super) fn finish(&mut self, number: u64) {
        while let Some((change, _)) = self.waiting.pop_front_if(|(change, _)| change.number <= number) {
            change.apply(&mut self.before);
            self.weight -= change.weight();
            self.done = change.number;
        }
    }

    /// Drops the cuts that are not later than the newest point, which another coordinator has listed.
    pub(super) fn keep_later_than(&mut self, head: &Head) {
        let listed_ms = head.newest.map_or(0, |newest| newest.time_ms);
        let listed = head.places.get(&RaftGroupId::META);
        let mut metadata = self.before.places.get(&RaftGroupId::META).copied();
        let mut stale = self.done;
        for (change, _) in &self.waiting {
            metadata = change.moved.get(&RaftGroupId::META).copied().unwrap_or(metadata);
            let is_earlier = |(own, listed): (LogPosition, &LogPosition)| {
                own.incarnation == listed.incarnation && own.index < listed.index
            };
            if change.time_ms <= listed_ms || metadata.zip(listed).is_some_and(is_earlier) {
                stale = change.number;
            }
        }
        self.finish(stale);
    }

    /// The number of the last cut that the next page may list, if it lists at most `most`.
    pub(super) fn horizon(&self, max: usize) -> u64 {
        let max = max.min(MAX_PAGE_PLACES / self.newest.places.len().max(1)).max(MIN_IN_PAGE);
        self.waiting.iter().take(max).next_back().map_or(self.done, |(change, _)| change.number)
    }

    fn up_to(&self, number: u64) -> impl Iterator<Item = &(CutChange, Instant)> {
        self.waiting.iter().take_while(move |(change, _)| change.number <= number)
    }

    /// The waiting cuts up to this number, and their numbers.
    pub(super) fn whole(&self, number: u64) -> (Vec<Cut>, Vec<u64>) {
        let mut cuts: Vec<Cut> = Vec::new();
        for (change, _) in self.up_to(number) {
            let mut cut = cuts.last().unwrap_or(&self.before).clone();
            change.apply(&mut cut);
            cuts.push(cut);
        }
        (cuts, self.up_to(number).map(|(change, _)| change.number).collect())
    }

    /// The time of the last cut that came here up to `came`; 0 if there is none.
    pub(super) fn time_of_those_before(&self, came: Instant) -> u64 {
        let old = self.waiting.iter().take_while(|(_, at)| *at <= came);
        old.last().map_or(0, |(change, _)| change.time_ms)
    }

    /// Up to which index the archive may need each group to list the cuts up to this number. Groups that were deleted
    /// in one of them are included.
    pub(super) fn needs(&self, head: &Head, number: u64) -> BTreeMap<(RaftGroupId, Incarnation), u64> {
        let mut needs: BTreeMap<_, _> =
            head.missing_ranges(&self.before).map(|it| ((it.group, it.incarnation), it.to)).collect();
        for (group, place) in self.up_to(number).flat_map(|(change, _)| &change.moved) {
            if let Some(place) = place {
                let need = needs.entry((*group, place.incarnation)).or_default();
                *need = place.index.max(*need);
            }
        }
        needs
    }

    /// The cuts for a member that has all up to this number.
    pub(super) fn since(&self, number: u64) -> Option<Vec<CutChange>> {
        let new = self.waiting.iter().rev().take_while(|(change, _)| change.number > number);
        let mut new: Vec<CutChange> = new.map(|(change, _)| change.clone()).collect();
        new.reverse();
        (number >= self.done).then_some(new)
    }

    /// The cuts for a member that has none. The first is a change of nothing, and need not be kept. If many wait, the
    /// member gets only those from now on.
    pub(super) fn all(&self) -> Vec<CutChange> {
        let nothing = BTreeMap::new();
        if self.weight > MAX_TOLD_WEIGHT {
            return vec![CutChange::between(self.last(), &nothing, &self.newest)];
        }
        let waiting = self.waiting.iter().map(|(change, _)| change.clone());
        [CutChange::between(self.done, &nothing, &self.before)].into_iter().chain(waiting).collect()
    }

    /// Makes a copy from [`PendingCuts::all`].
    pub(super) fn of(all: Vec<CutChange>, now: Instant) -> Self {
        let (mut cuts, first) = (Self::default(), all.first().map_or(0, |change| change.number));
        all.into_iter().for_each(|change| cuts.add(change, now));
        cuts.finish(first);
        cuts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten of a thousand groups move in each second, one is created, and one is deleted.
    fn cut(second: u64) -> Cut {
        let place = |group: u64| LogPosition { index: 1 + (second + group) / 100, ..LogPosition::default() };
        let places = (second..second + 1000).map(|group| (RaftGroupId(group), place(group))).collect();
        Cut { time_ms: second * 1000, places, behind: [RaftGroupId(second)].into() }
    }

    #[test]
    fn cuts_of_a_day_take_bounded_memory_and_stay_true_and_evenly_spread() {
        let small = |second: u64| {
            let places = [(RaftGroupId(second % 3), LogPosition { index: second, ..LogPosition::default() })].into();
            Cut { time_ms: second * 1000, places, ..Cut::default() }
        };
        let mut cuts = PendingCuts::default();
        for second in 1..=86_400 {
            cuts.push(&small(second), Instant(0));
            assert!(cuts.weight <= MAX_WEIGHT);
        }
        let (whole, numbers) = cuts.whole(u64::MAX);
        assert!(whole.iter().zip(&numbers).all(|(cut, number)| *cut == small(*number)));
        assert_eq!((numbers[0], numbers.last()), (1, Some(&86_400)));
        assert!(numbers.windows(2).all(|pair| pair[1] - pair[0] <= 8));
    }

    #[test]
    fn a_copy_has_the_same_cuts() {
        let (mut cuts, now) = (PendingCuts::default(), Instant(0));
        (1..=5).for_each(|second| cuts.push(&cut(second), now));
        cuts.finish(2);
        let mut copy = PendingCuts::of(cuts.all(), now);
        (6..=7).for_each(|second| cuts.push(&cut(second), now));
        cuts.since(copy.last()).unwrap().into_iter().for_each(|change| copy.add(change, now));
        assert_eq!(copy.whole(u64::MAX), ((3..=7).map(cut).collect(), (3..=7).collect()));
        assert_eq!(cuts.since(1), None, "the changes up to 2 are gone");
        let needs = copy.needs(&Head::default(), 4);
        assert_eq!(needs.keys().map(|(group, _)| group.0).collect::<Vec<_>>(), (2..1004).collect::<Vec<_>>());
    }
}
