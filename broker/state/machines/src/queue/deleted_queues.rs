//! Remembers which queues of a Raft group have been deleted, to distinguish them from queues that have not been created
//! yet.
//!
//! It needs only a bounded amount of memory.

use crate::codec::codec_struct;
use crate::ids::QueueId;
use std::collections::BTreeSet;

/// Number of deleted queues that are remembered one by one.
const KEPT: usize = 4096;

/// The deleted queues of a group. A group gets its queues in the order of their ids. For the oldest deleted queues, it
/// is therefore enough to remember the highest id: no queue up to this id will be created any more.
#[derive(Clone, Debug, Default)]
pub(super) struct DeletedQueues {
    /// No queue up to this id will be created here any more. If it does not exist, it counts as deleted.
    through: u64,
    /// Deleted queues with higher ids.
    recent: BTreeSet<QueueId>,
}

impl DeletedQueues {
    /// Records a queue that does not exist any more, or never will.
    pub(super) fn insert(&mut self, queue: QueueId) {
        if queue.0 <= self.through {
            return;
        }
        self.recent.insert(queue);
        if self.recent.len() > KEPT
            && let Some(oldest) = self.recent.pop_first()
        {
            self.through = oldest.0;
        }
    }

    /// Tells, for a queue that does not exist, whether it was deleted. If not, it may still be created.
    pub(super) fn contains(&self, queue: QueueId) -> bool {
        queue.0 <= self.through || self.recent.contains(&queue)
    }

    /// The deleted queues that are remembered one by one.
    pub(super) fn recent(&self) -> impl Iterator<Item = QueueId> {
        self.recent.iter().copied()
    }
}

codec_struct! {
    DeletedQueues { through, recent }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_deleted_queues_are_still_recognised_by_their_number() {
        let mut deleted = DeletedQueues::default();
        let last = 10 + KEPT as u64 + 3;
        for queue in 10..last {
            deleted.insert(QueueId(queue));
        }
        assert_eq!(deleted.recent().count(), KEPT);
        assert!((10..last).all(|queue| deleted.contains(QueueId(queue))));
        assert!(!deleted.contains(QueueId(last)), "it is yet to come");
        deleted.insert(QueueId(10));
        assert_eq!(deleted.recent().next(), Some(QueueId(13)));
    }
}
