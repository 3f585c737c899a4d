//! Finds and limits the backlogs of MQTT sessions whose clients are slow or offline.
//!
//! Only a client's connection knows which messages are delivered with QoS 0, so the member with that connection decides
//! what a clean session drops. A persistent session may have an [`OfflineLimit`].

use super::dead_letter_store::{DeathReason, RemovedMessages};
use super::machine::{QueueMachine, size_of};
use super::state::Queue;
use crate::codec::{Message, codec_struct};
use crate::ids::{MessageRef, QueueId};
use crate::meta::queue_names;

/// Smaller backlogs are not reported.
pub const MIN_BACKLOG_BYTES: u64 = 1 << 20;
/// What a message counts besides its properties and body.
const MESSAGE_BYTES: u64 = 128;

/// How much a persistent session keeps while its client is absent. The oldest messages give way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OfflineLimit {
    pub messages: Option<u64>,
    pub bytes: Option<u64>,
}

codec_struct! {
    OfflineLimit { messages, bytes }
}

impl OfflineLimit {
    fn is_exceeded_by(self, messages: usize, bytes: u64) -> bool {
        self.messages.is_some_and(|max| messages as u64 > max) || self.bytes.is_some_and(|max| bytes > max)
    }
}

impl Queue {
    fn exceeds(&self, limit: OfflineLimit) -> bool {
        limit.is_exceeded_by(self.ready.len(), self.backlog_bytes())
    }

    pub(super) fn has_mqtt_backlog(&self) -> bool {
        self.backlog_bytes() > MIN_BACKLOG_BYTES && queue_names::client_id(&self.name).is_some()
    }

    fn backlog_bytes(&self) -> u64 {
        self.ready.bytes() + self.ready.len() as u64 * MESSAGE_BYTES
    }
}

impl QueueMachine {
    /// Each such queue, with the bytes that wait in it.
    pub fn mqtt_backlogs(&self) -> impl Iterator<Item = (QueueId, u64)> {
        self.mqtt.backlogs.iter().filter_map(|id| Some((*id, self.queues.get(id)?.backlog_bytes())))
    }

    /// The messages that wait in a queue, the oldest first, with the bytes that each counts.
    pub fn mqtt_backlog(&self, id: QueueId) -> impl Iterator<Item = (MessageRef, u64)> {
        let waiting = self.queues.get(&id).into_iter().flat_map(|queue| queue.ready.in_order(0));
        waiting.map(|held| (held.at, u64::from(held.size) + MESSAGE_BYTES))
    }

    pub(super) fn would_exceed_offline_limit(&self, id: QueueId, message: &Message) -> bool {
        let offline = self.queues.get(&id).filter(|queue| queue.active == 0);
        offline.zip(self.mqtt.offline_limits.get(&id)).is_some_and(|(queue, limit)| {
            let bytes = queue.backlog_bytes() + u64::from(size_of(message)) + MESSAGE_BYTES;
            limit.is_exceeded_by(queue.ready.len() + 1, bytes)
        })
    }

    /// After a gap in the log, nothing is dropped, as in [`QueueMachine::drop_excess`].
    pub(super) fn limit_offline_backlog(&mut self, id: QueueId) {
        let Some(&limit) = self.mqtt.offline_limits.get(&id).filter(|_| !self.has_gap) else { return };
        let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.active == 0) else { return };
        let mut departed = RemovedMessages::default();
        while queue.exceeds(limit)
            && let Some(message) = queue.ready.pop_first(None)
        {
            queue.give_up(message, DeathReason::MaxLength, &mut departed);
        }
        self.handle_removed(id, departed);
    }

    pub(super) fn shed(&mut self, id: QueueId, through: MessageRef) {
        let Some(queue) = self.touch(id) else { return };
        let count = queue.ready.in_order(0).take_while(|held| held.at <= through).count();
        let mut departed = RemovedMessages::default();
        for _ in 0..count {
            let Some(message) = queue.ready.pop_first(None) else { break };
            queue.give_up(message, DeathReason::MaxLength, &mut departed);
        }
        self.handle_removed(id, departed);
    }
}
