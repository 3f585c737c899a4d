//! An index from client channels to the queues in which they have consumers, so that closing a channel needs no search
//! through all queues.
//!
//! There can be many: all transient queues of a member are in one state machine.

use super::state::Queue;
use crate::ids::{ChannelRef, ConsumerId, QueueId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// Up to this number of queues, all are searched and no index is needed.
const FEW: usize = 16;
/// The index is rebuilt when it has more than twice the entries that it had after the last rebuild, plus this number.
const MIN_PRUNED: usize = 256;

/// Derived from the consumers of the queues when it is first needed. It contains each channel that has a consumer, and
/// maybe some whose consumers have ended.
#[derive(Clone, Debug, Default)]
pub(super) struct ChannelIndex {
    known: Option<BTreeSet<(ChannelRef, QueueId)>>,
    prune_at: usize,
}

impl ChannelIndex {
    /// Adds a consumer's channel to the index.
    pub(super) fn add(&mut self, queues: &BTreeMap<QueueId, Box<Queue>>, consumer: ConsumerId, queue: QueueId) {
        let Some(known) = &mut self.known else { return };
        known.insert((consumer.channel, queue));
        if known.len() > self.prune_at {
            self.derive(queues);
        }
    }

    /// True if [`ChannelIndex::queues_of`] would find this queue for the consumer.
    pub(super) fn may_use(&self, consumer: ConsumerId, queue: QueueId) -> bool {
        self.known.as_ref().is_none_or(|known| known.contains(&(consumer.channel, queue)))
    }

    fn derive(&mut self, queues: &BTreeMap<QueueId, Box<Queue>>) {
        let mut known = BTreeSet::new();
        for (id, queue) in queues {
            known.extend(queue.positions().map(|(consumer, _)| (consumer.channel, *id)));
        }
        self.prune_at = 2 * known.len() + MIN_PRUNED;
        self.known = Some(known);
    }

    /// Queues in which the consumers in `range` may be, in order.
    pub(super) fn queues_of(
        &mut self,
        queues: &BTreeMap<QueueId, Box<Queue>>,
        range: &RangeInclusive<ConsumerId>,
    ) -> BTreeSet<QueueId> {
        if queues.len() <= FEW {
            self.known = None;
            return queues.keys().copied().collect();
        }
        if self.known.is_none() {
            self.derive(queues);
        }
        let channels = (range.start().channel, QueueId(0))..=(range.end().channel, QueueId(u64::MAX));
        self.known.iter().flat_map(|known| known.range(channels.clone())).map(|(_, queue)| *queue).collect()
    }
}
