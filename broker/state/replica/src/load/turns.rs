//! Work for many groups, of which only some may be under way.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_queue::ids::GroupId;
use holdfast_queue::time::{Duration, Instant};

/// A turn ends after this time even if its work has not, so that groups without quorum do not stop the others.
const LONGEST_TURN: Duration = Duration::from_secs(1);

/// Groups get their turns in the order in which they began to wait.
#[derive(Debug, Default)]
pub struct Turns {
    line: VecDeque<GroupId>,
    /// The groups in `line`.
    waiting: BTreeSet<GroupId>,
    under_way: BTreeMap<GroupId, Instant>,
}

impl Turns {
    /// A group that waits already keeps its place.
    pub fn wait(&mut self, group: GroupId) {
        if self.waiting.insert(group) {
            self.line.push_back(group);
        }
    }

    pub(crate) fn wait_first(&mut self, group: GroupId) {
        if self.waiting.insert(group) {
            self.line.push_front(group);
        }
    }

    pub(crate) fn is_waiting(&self, group: GroupId) -> bool {
        self.waiting.contains(&group)
    }

    pub(crate) fn is_under_way(&self, group: GroupId) -> bool {
        self.under_way.contains_key(&group)
    }

    pub fn has_waiting(&self) -> bool {
        !self.line.is_empty()
    }

    /// Removes the first waiting group, if fewer than `window` are under way. Call [`Turns::begin`] if it still has work.
    pub fn next(&mut self, window: usize) -> Option<GroupId> {
        let group = self.line.pop_front_if(|_| self.under_way.len() < window)?;
        self.waiting.remove(&group);
        Some(group)
    }

    pub fn begin(&mut self, group: GroupId, now: Instant) {
        self.under_way.insert(group, now);
    }

    pub fn end_finished(&mut self, now: Instant, is_finished: impl Fn(GroupId) -> bool) {
        self.under_way.retain(|group, since| now.since(*since) < LONGEST_TURN && !is_finished(*group));
    }

    pub(crate) fn under_way(&self) -> impl ExactSizeIterator<Item = GroupId> {
        self.under_way.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_begins_when_another_has_finished_or_lasted_too_long() {
        let mut turns = Turns::default();
        [5, 4, 5, 3, 2, 1].into_iter().for_each(|group| turns.wait(GroupId(group)));
        let mut begun = |now, finished| {
            turns.end_finished(now, |group| group.0 == finished);
            let begin = || turns.next(2).inspect(|group| turns.begin(*group, now));
            std::iter::from_fn(begin).map(|group| group.0).collect::<Vec<_>>()
        };
        assert_eq!(begun(Instant(0), 0), [5, 4]);
        assert!(begun(Instant(0), 0).is_empty());
        assert_eq!(begun(Instant(0), 4), [3]);
        assert_eq!(begun(Instant(0) + LONGEST_TURN, 0), [2, 1]);
    }
}
