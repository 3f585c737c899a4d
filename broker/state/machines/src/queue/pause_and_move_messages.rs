//! Applies administrative operations on a queue: pausing its deliveries, and moving or deleting messages.
//!
//! A *mover* is the consumer with which the management API moves or deletes messages in a queue that is paused or has
//! message groups. It gets the messages in the order in which they are browsed, whatever holds them back. It processes
//! none, so those that it returns have not failed.

use super::command::QueueCommand;
use super::effect::{QueueEffect, QueueReply};
use super::limit_and_delivery_settings::Overflow;
use super::machine::QueueMachine;
use super::message_groups::Taker;
use super::monitoring_stats::Usage;
use super::state::Queue;
use crate::codec::{Codec, DecodeError, Message, Reader, Writer};
use crate::ids::{ConsumerId, MessageRef, QueueId};

impl Queue {
    /// False for an ordinary queue, which delivers whatever is next.
    pub(super) fn has_special_dispatch(&self) -> bool {
        self.paused_since_ms.is_some() || self.rate.is_some() || self.ready.grouped.is_some() || !self.movers.is_empty()
    }

    pub(super) fn taker(&self, id: &ConsumerId) -> Taker {
        if self.movers.contains(id) { Taker::Mover } else { Taker::Consumer(*id) }
    }

    /// Whether a new message is sure to be delivered without waiting, so that no length limit applies to it.
    fn delivers_next_at_once(&mut self) -> bool {
        let has_rotation = !self.has_special_dispatch() && !self.has_rules_in_effect() && !self.limits.single_active;
        has_rotation && self.ready.is_empty() && self.next_with_capacity().is_some()
    }

    pub(super) fn dispatch_to_movers(&mut self, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        for id in self.movers.clone() {
            while self.has_capacity(&id)
                && let Some(message) = self.ready.pop_first(Some(Taker::Mover))
            {
                effects.extend(self.deliver_to(id, message, now_ms));
            }
        }
    }
}

impl QueueMachine {
    /// The group time at which a queue's deliveries were paused.
    pub fn paused_since_ms(&self, queue: QueueId) -> Option<u64> {
        self.queues.get(&queue)?.paused_since_ms
    }

    pub(super) fn apply_message_operation(
        &mut self,
        request: QueueCommand,
        effects: &mut Vec<QueueEffect>,
    ) -> Option<QueueReply> {
        Some(match request {
            QueueCommand::SetPaused { queue, is_paused } => self.set_paused(queue, is_paused),
            QueueCommand::GetToMove { queue, consumer } => {
                self.begin_mover(queue, consumer, QueueCommand::Get { queue, consumer }, effects)
            }
            QueueCommand::SubscribeToMove { queue, consumer, tag, prefetch, credit_to } => {
                let (no_ack, exclusive, priority) = (false, false, 0);
                let request =
                    QueueCommand::Subscribe { queue, consumer, tag, no_ack, exclusive, prefetch, credit_to, priority };
                self.begin_mover(queue, consumer, request, effects)
            }
            QueueCommand::Browse { wanted } if self.queues.contains_key(&wanted.queue) => QueueReply::Page { wanted },
            QueueCommand::Browse { .. } => QueueReply::NoSuchQueue,
            _ => return None,
        })
    }

    /// Stores a moved message, unless that would cost this message or another one. A deleted queue refuses it too, so
    /// that it stays in its source.
    pub(super) fn offer_moved(
        &mut self,
        at: MessageRef,
        id: QueueId,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        // After a gap in the log, the queue may only seem full.
        if !self.queues.contains_key(&id) || (!self.has_gap && self.would_drop_for(id, message, effects)) {
            return QueueReply::Full;
        }
        self.store_if_fits(at, id, message, effects).unwrap_or(QueueReply::Full)
    }

    /// Whether the queue would drop messages to take this one, even after it has delivered what its consumers can take.
    fn would_drop_for(&mut self, id: QueueId, message: &Message, effects: &mut Vec<QueueEffect>) -> bool {
        let fits = |machine: &Self| machine.capacity_below_limits(id).fits(message.body.len() as u64);
        if self.would_exceed_offline_limit(id, message) {
            return true;
        }
        if fits(self) {
            return false;
        }
        let now_ms = self.time_ms;
        let Some(queue) = self.touch(id).filter(|queue| queue.limits.overflow == Overflow::DropHead) else {
            return false;
        };
        queue.dispatch(now_ms, effects);
        !queue.delivers_next_at_once() && !fits(self)
    }

    pub(super) fn set_paused(&mut self, queue: QueueId, is_paused: bool) -> QueueReply {
        let now_ms = self.time_ms;
        let Some(queue) = self.touch(queue) else { return QueueReply::NoSuchQueue };
        queue.paused_since_ms = is_paused.then(|| queue.paused_since_ms.unwrap_or(now_ms));
        queue.rate = None;
        let (id, stats) = (queue.id, queue.stats());
        self.renew_lease_of(id);
        QueueReply::Stats { stats }
    }

    /// Responds to the `Get` or `Subscribe` with which `consumer` begins.
    fn begin_mover(
        &mut self,
        id: QueueId,
        consumer: ConsumerId,
        request: QueueCommand,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        let is_new = |queue: &&mut Queue| !queue.consumers.contains_key(&consumer);
        let holds_back = |queue: &&mut Queue| queue.has_special_dispatch() || queue.has_rules_in_effect();
        if let Some(queue) = self.touch(id).filter(is_new).filter(holds_back) {
            queue.movers.insert(consumer);
        }
        self.queues.entry(id).and_modify(|queue| queue.record_mover(consumer));
        let reply = self.answer(request, effects);
        if let Some(queue) = self.touch(id).filter(is_new) {
            queue.movers.remove(&consumer);
        }
        reply
    }

    pub(super) fn queues_with_special_dispatch(&self) -> impl Iterator<Item = &Queue> {
        self.queues.values().map(Box::as_ref).filter(|queue| queue.has_special_dispatch())
    }

    pub(super) fn encode_message_operations(&self, out: &mut Writer) {
        out.varint(self.queues_with_special_dispatch().count() as u64);
        for queue in self.queues_with_special_dispatch() {
            (queue.id, queue.paused_since_ms).encode(out);
            queue.movers.encode(out);
            queue.encode_message_groups(out);
        }
    }

    pub(super) fn decode_message_operations(&mut self, input: &mut Reader) -> Result<(), DecodeError> {
        for _ in 0..input.length()? {
            let id = QueueId::decode(input)?;
            let queue = self.queues.get_mut(&id).ok_or(DecodeError::Invalid("a pause or group belongs to no queue"))?;
            (queue.paused_since_ms, queue.movers) = Codec::decode(input)?;
            queue.decode_message_groups(self.time_ms, input)?;
            queue.usage = Usage::beginning_with(queue);
            self.update_deadline(id);
        }
        Ok(())
    }
}
