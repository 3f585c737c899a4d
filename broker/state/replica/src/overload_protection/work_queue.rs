//! A FIFO queue of Raft groups that have work pending, which limits how many groups are served at once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::{Duration, Instant};

/// A turn ends after this time even if its work has not, so that groups without quorum do not stop the others.
const MAX_SLOT_TIME: Duration = Duration::from_secs(1);

/// Groups get their turns in the order in which they began to wait.
#[derive(Debug, Default)]
pub struct GroupWorkQueue {
    wait_queue: VecDeque<RaftGroupId>,
    /// The groups in `wait_queue`.
    waiting: BTreeSet<RaftGroupId>,
    in_flight: BTreeMap<RaftGroupId, Instant>,
}

impl GroupWorkQueue {
    /// A group that waits already keeps its place.
    pub fn wait(&mut self, group: RaftGroupId) {
        if self.waiting.insert(group) {
            self.wait_queue.push_back(group);
        }
    }

    pub(crate) fn wait_first(&mut self, group: RaftGroupId) {
        if self.waiting.insert(group) {
            self.wait_queue.push_front(group);
        }
    }

    pub(crate) fn is_waiting(&self, group: RaftGroupId) -> bool {
        self.waiting.contains(&group)
    }

    pub(crate) fn is_in_flight(&self, group: RaftGroupId) -> bool {
        self.in_flight.contains_key(&group)
    }

    pub fn has_waiting(&self) -> bool {
        !self.wait_queue.is_empty()
    }

    /// Removes the first waiting group, if fewer than `window` are under way. Call [`GroupWorkQueue::begin`] if it still has work.
    pub fn next(&mut self, window: usize) -> Option<RaftGroupId> {
        let group = self.wait_queue.pop_front_if(|_| self.in_flight.len() < window)?;
        self.waiting.remove(&group);
        Some(group)
    }

    pub fn begin(&mut self, group: RaftGroupId, now: Instant) {
        self.in_flight.insert(group, now);
    }

    pub fn end_finished(&mut self, now: Instant, is_finished: impl Fn(RaftGroupId) -> bool) {
        self.in_flight.retain(|group, since| now.since(*since) < MAX_SLOT_TIME && !is_finished(*group));
    }

    pub(crate) fn in_flight(&self) -> impl ExactSizeIterator<Item = RaftGroupId> {
        self.in_flight.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_begins_when_another_has_finished_or_lasted_too_long() {
        let mut work_queue = GroupWorkQueue::default();
        [5, 4, 5, 3, 2, 1].into_iter().for_each(|group| work_queue.wait(RaftGroupId(group)));
        let mut begun = |now, finished| {
            work_queue.end_finished(now, |group| group.0 == finished);
            let begin = || work_queue.next(2).inspect(|group| work_queue.begin(*group, now));
            std::iter::from_fn(begin).map(|group| group.0).collect::<Vec<_>>()
        };
        assert_eq!(begun(Instant(0), 0), [5, 4]);
        assert!(begun(Instant(0), 0).is_empty());
        assert_eq!(begun(Instant(0), 4), [3]);
        assert_eq!(begun(Instant(0) + MAX_SLOT_TIME, 0), [2, 1]);
    }
}
