//! An index that finds the transient queues of a broker process, and the exclusive queues of a client connection.

use crate::ids::{BootId, QueueId, SessionId};
use crate::invariant;
use crate::meta::record_types::{Placement, QueueInfo};
use std::collections::{BTreeMap, BTreeSet};

/// Transient queues, ordered by the boot that holds them and, if they are exclusive, by their connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::meta) struct TransientQueueIndex(BTreeSet<(BootId, Option<u64>, QueueId)>);

fn key(id: QueueId, queue: &QueueInfo) -> Option<(BootId, Option<u64>, QueueId)> {
    match queue.placement {
        Placement::Transient { owner } => Some((owner.boot, queue.exclusive.map(|session| session.conn), id)),
        Placement::Replicated { .. } => None,
    }
}

impl TransientQueueIndex {
    pub(in crate::meta) fn of(queues: &BTreeMap<QueueId, QueueInfo>) -> TransientQueueIndex {
        TransientQueueIndex(queues.iter().filter_map(|(id, queue)| key(*id, queue)).collect())
    }

    pub(in crate::meta) fn add(&mut self, id: QueueId, queue: &QueueInfo) {
        self.0.extend(key(id, queue));
    }

    pub(in crate::meta) fn remove(&mut self, id: QueueId, queue: &QueueInfo) {
        if let Some(key) = key(id, queue) {
            let was_indexed = self.0.remove(&key);
            invariant!(was_indexed, "each transient queue is in the index");
        }
    }

    /// The exclusive queues of a connection, in ascending order.
    pub(in crate::meta) fn of_session(&self, SessionId { boot, conn }: SessionId) -> Vec<QueueId> {
        let all = (boot, Some(conn), QueueId(0))..=(boot, Some(conn), QueueId(u64::MAX));
        self.0.range(all).map(|(.., queue)| *queue).collect()
    }

    /// All queues held by a boot, in ascending order.
    pub(in crate::meta) fn of_boot(&self, boot: BootId) -> Vec<QueueId> {
        let all = (boot, None, QueueId(0))..=(boot, Some(u64::MAX), QueueId(u64::MAX));
        let mut queues: Vec<QueueId> = self.0.range(all).map(|(.., queue)| *queue).collect();
        queues.sort_unstable();
        queues
    }
}
