//! Implements queues with `x-single-active-consumer`: one consumer gets all messages, the others wait to take its
//! place.

use super::effect::QueueEffect;
use super::state::Queue;
use crate::ids::ConsumerId;
use crate::planted_bug;

impl Queue {
    /// Delivers ready messages to the active consumer, as far as it has capacity.
    pub(super) fn dispatch_to_active(&mut self, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        let delivered_ms = self.time_to_record(now_ms);
        while !self.ready.is_empty()
            && self.rate_allowance() > 0
            && let Some(id) = self.choose_active()
            && let Some(consumer) = self.consumers.get_mut(&id).filter(|consumer| consumer.has_capacity())
            && let Some(message) = self.ready.pop()
        {
            let number = consumer.take(message, delivered_ms);
            if !consumer.has_capacity() {
                self.rotation.remove(consumer.priority, std::mem::take(&mut consumer.place));
            }
            self.count_unacked(&id, &message, now_ms);
            effects.push(QueueEffect::Deliver { delivery: self.delivery(id, number, &message) });
        }
    }

    /// The active consumer, for reports. It is chosen only when a message waits, so this finds the one that would be
    /// chosen now. If none has capacity for a message yet, that is the first one with the highest priority.
    pub(super) fn single_active(&self) -> Option<ConsumerId> {
        let present = self.active_consumer.and_then(|id| self.consumers.get_key_value(&id));
        match (present.filter(|(_, consumer)| !consumer.cancelled), self.rotation.first()) {
            (Some((_, it)), Some((priority, id))) if priority > it.priority && it.unacked.is_empty() => Some(id),
            (Some((id, _)), _) => Some(*id),
            (None, Some((_, id))) => Some(id),
            (None, None) => {
                let subscribed = self.consumers.iter().filter(|(_, consumer)| !consumer.cancelled);
                subscribed.rev().max_by_key(|(_, consumer)| consumer.priority).map(|(id, _)| *id)
            }
        }
    }

    /// The active consumer stays the same until it ends, or until a consumer with a higher priority has capacity.
    /// Before such a change, the active consumer must settle all its deliveries. Nobody gets a message in the meantime.
    fn choose_active(&mut self) -> Option<ConsumerId> {
        let present =
            self.active_consumer.and_then(|id| self.consumers.get(&id)).filter(|consumer| !consumer.cancelled);
        planted_bug!(SecondActive => let present = present.filter(|consumer| consumer.has_capacity()));
        let first = self.rotation.first();
        match (present, first) {
            (Some(present), Some((priority, id))) if priority > present.priority => {
                let is_busy = !present.unacked.is_empty();
                planted_bug!(TakenOverTooEarly => let is_busy = false);
                if is_busy {
                    return None;
                }
                self.active_consumer = Some(id);
            }
            (Some(_), _) => {}
            (None, first) => self.active_consumer = first.map(|(_, id)| id),
        }
        self.active_consumer
    }
}
