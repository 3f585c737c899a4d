//! Applies administrative operations on a queue: pausing its deliveries, and moving or deleting messages.
//!
//! A *mover* is the consumer with which the management API moves or deletes messages in a queue that is paused or has
//! message groups. It gets the messages in the order in which they are browsed, whatever holds them back. It processes
//! none, so those that it returns have not failed.

use super::command::QueueCommand;
use super::effect::{QueueEffect, QueueReply};
use super::machine::QueueMachine;
use super::message_groups::Taker;
use super::monitoring_stats::Usage;
use super::state::Queue;
use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::ids::{ConsumerId, QueueId};

impl Queue {
    /// False for an ordinary queue, which delivers whatever is next.
    pub(super) fn has_special_dispatch(&self) -> bool {
        self.paused_since_ms.is_some() || self.ready.grouped.is_some() || !self.movers.is_empty()
    }

    pub(super) fn taker(&self, id: &ConsumerId) -> Taker {
        if self.movers.contains(id) { Taker::Mover } else { Taker::Consumer(*id) }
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

    fn set_paused(&mut self, queue: QueueId, is_paused: bool) -> QueueReply {
        let now_ms = self.time_ms;
        let Some(queue) = self.touch(queue) else { return QueueReply::NoSuchQueue };
        queue.paused_since_ms = is_paused.then(|| queue.paused_since_ms.unwrap_or(now_ms));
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
