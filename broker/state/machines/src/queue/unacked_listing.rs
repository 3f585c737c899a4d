//! Lists a queue's unacknowledged messages with pagination, the oldest delivery first.
//!
//! Each consumer keeps its deliveries in that order, so the cost of a page depends on the number of consumers, and not
//! on that of messages.

use super::consumer::Unsettled;
use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use super::select_k_smallest::SmallestK;
use crate::codec::codec_struct;
use crate::ids::{ConsumerId, QueueId};
use crate::version::MachineVersion;

/// A place in the list. It stays valid when its message is settled, and under another leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnackedPlace {
    delivered_ms: u64,
    pub consumer: ConsumerId,
    number: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnackedMessage {
    pub place: UnackedPlace,
    /// Empty for a `basic.get`.
    pub consumer_tag: String,
    /// The time since the delivery. `None` if that was before [`MachineVersion::MESSAGE_OPERATIONS`].
    pub age_ms: Option<u64>,
    /// How often it was delivered before.
    pub delivery_count: u32,
    pub body_bytes: u64,
    pub message_group: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnackedPage {
    /// Of the whole queue.
    pub total: u64,
    pub messages: Vec<UnackedMessage>,
    pub has_more: bool,
}

codec_struct! {
    UnackedPlace { delivered_ms, consumer, number }
    UnackedMessage { place, consumer_tag, age_ms, delivery_count, body_bytes, message_group }
    UnackedPage { total, messages, has_more }
}

impl QueueMachine {
    /// The first page is the one after the default place.
    pub fn unacked(&self, queue: QueueId, after: UnackedPlace, count: usize, now_ms: u64) -> UnackedPage {
        let Some(queue) = self.queues.get(&queue) else { return UnackedPage::default() };
        let mut oldest = SmallestK::new(count + 1);
        for (&consumer, state) in &queue.consumers {
            let place = |one: &Unsettled| UnackedPlace { delivered_ms: one.delivered_ms, consumer, number: one.number };
            for one in state.unacked.skipping_while(|one| place(one) <= after) {
                if !oldest.offer(place(&one), one.message) {
                    break;
                }
            }
        }
        let describe = |(place, message): (UnackedPlace, MessageRecord)| UnackedMessage {
            place,
            consumer_tag: queue.consumers[&place.consumer].tag.text(),
            age_ms: (place.delivered_ms > 0).then(|| now_ms.saturating_sub(place.delivered_ms)),
            delivery_count: message.times_delivered(),
            body_bytes: message.body_bytes(),
            message_group: message.message_group.and_then(|number| queue.ready.grouped.as_ref()?.name_of(number)),
        };
        let mut oldest = oldest.into_sorted();
        let messages = oldest.by_ref().take(count).map(describe).collect();
        UnackedPage { total: queue.unacked, messages, has_more: oldest.next().is_some() }
    }

    /// Called when the version may have changed. Earlier builds cannot read snapshots with the times of deliveries.
    pub(super) fn begin_to_time_deliveries(&mut self) {
        let is_known = self.version >= MachineVersion::MESSAGE_OPERATIONS;
        self.queues.values_mut().for_each(|queue| queue.times_deliveries = is_known);
    }
}
