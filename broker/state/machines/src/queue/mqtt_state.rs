//! The MQTT state that is kept in queues: the unfinished QoS 2 handshakes of persistent sessions, and retained
//! messages.
//!
//! The queue of retained messages indexes them by routing key, as a deduplicating queue does by header, but here the
//! newer message wins.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;

use super::effect::{CancelReason, QueueEffect, QueueReply};
use super::machine::QueueMachine;
pub use super::mqtt_backlog_limits::{MIN_BACKLOG_BYTES, OfflineLimit};
use super::mqtt_exactly_once::Qos2Marks;
pub use super::mqtt_exactly_once::{
    JMS_PRODUCER_BIT, LastQos2Mark, MANY_MARKS_BYTES, MAX_MARKS, Qos2ExchangeId, Qos2Mark,
};
use super::state::{EndedBy, Queue};
use crate::codec::{Message, codec_enum, codec_struct};
use crate::ids::{ConsumerId, MessageRef, QueueId, SessionId};
use crate::meta::InternalQueue;
use crate::planted_bug;
use crate::version::MachineVersion;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MqttRequest {
    /// Gives a session's queue to a connection, and ends all consumers. The reply is `PacketIds`.
    Resume { holder: SessionId },
    /// The reply is `Taken`, or `ExclusiveUse` if another connection has resumed the session.
    Store { holder: SessionId, steps: Vec<PacketId> },
    /// Changes nothing. The leader adds the messages to the reply `Retained`.
    Find { search: Box<Search> },
    /// Drops the oldest ready messages. A member tells this only its own transient queues, so it is in no log.
    Shed { through: MessageRef },
    /// `Resume` with a limit, which lasts until the next one. This request and the next two need
    /// [`MachineVersion::OWNED_TOPOLOGY`].
    ResumeWithin { holder: SessionId, limit: OfflineLimit },
    /// Forgets the QoS 2 messages of the publishers that were silent longest, until the rest takes this much.
    TrimMarks { to_bytes: u64 },
    /// Forgets publishers that will repeat nothing, unless they have published since.
    ForgetMarks { settled: Vec<LastQos2Mark> },
}

/// The limits for one page of a [`Search`].
pub const MAX_KEYS_SEEN: usize = 10_000;
pub const PAGE_MESSAGES: usize = 256;
/// The last message of a page may exceed this.
pub const PAGE_BYTES: usize = 128 << 10;

/// What the topic of a retained message takes, besides its own bytes.
pub const RETAINED_BYTES: u64 = 256;
/// What an open exchange of a client's message takes.
pub const EXCHANGE_BYTES: u64 = 80;

/// About how much memory a replica of a queue needs for MQTT.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MqttBytes {
    pub retained: u64,
    pub exchanges: u64,
    pub marks: u64,
}

/// A step of a QoS 2 exchange. The first three are of a message from the client. `Opened` needs
/// [`MachineVersion::MQTT_EXACTLY_ONCE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketId {
    Opened { id: u16, opening: Opening },
    Received { id: u16 },
    Released { id: u16 },
    Sent { id: u16, message: Option<MessageRef> },
    Completed { id: u16 },
}

/// What a session stores before it publishes a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opening {
    pub exchange: Qos2ExchangeId,
    /// Of the message. It tells a repeat from another message with the same packet id.
    pub digest: u64,
}

/// The retained messages with keys above `after` that match a pattern, in which `#` can only be the last word.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    pub queue: QueueId,
    pub pattern: String,
    pub after: String,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Qos2Exchanges {
    holder: SessionId,
    received: BTreeSet<u16>,
    sent: BTreeMap<u16, Option<MessageRef>>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct MqttState {
    pub sessions: BTreeMap<QueueId, Qos2Exchanges>,
    /// By the session's queue and the packet id.
    pub openings: BTreeMap<(QueueId, u16), Opening>,
    /// By the queue that has got the messages.
    pub marks: BTreeMap<QueueId, Qos2Marks>,
    pub offline_limits: BTreeMap<QueueId, OfflineLimit>,
    /// Not in snapshots: see [`QueueMachine::mqtt_backlogs`].
    pub backlogs: BTreeSet<QueueId>,
}

codec_enum!(MqttRequest, "MQTT request" {
    1 => Resume { holder },
    2 => Store { holder, steps },
    3 => Find { search },
    4 => Shed { through },
    5 => ResumeWithin { holder, limit },
    6 => TrimMarks { to_bytes },
    7 => ForgetMarks { settled },
});
codec_enum!(PacketId, "step of a packet id" {
    1 => Received { id },
    2 => Released { id },
    3 => Sent { id, message },
    4 => Completed { id },
    5 => Opened { id, opening },
});
codec_struct! {
    Search { queue, pattern, after }
    Qos2Exchanges { holder, received, sent }
    Opening { exchange, digest }
}

impl MqttState {
    pub(super) fn has_exchange_ids(&self) -> bool {
        !self.openings.is_empty() || !self.marks.is_empty()
    }

    pub(super) fn record_backlog(&mut self, queue: &Queue) {
        if queue.has_mqtt_backlog() {
            self.backlogs.insert(queue.id);
        } else {
            self.backlogs.remove(&queue.id);
        }
    }

    pub(super) fn queue_deleted(&mut self, id: QueueId) {
        self.sessions.remove(&id);
        self.openings.retain(|(queue, _), _| *queue != id);
        self.marks.remove(&id);
        self.offline_limits.remove(&id);
        self.backlogs.remove(&id);
    }
}

impl Search {
    pub fn matches(&self, key: &[u8]) -> bool {
        let mut words = key.split(|byte| *byte == b'.');
        let fits = |wanted: &str| words.next().is_some_and(|word| wanted == "*" || wanted.as_bytes() == word);
        self.pattern.split('.').take_while(|wanted| *wanted != "#").all(fits)
            && (self.pattern.ends_with('#') || words.next().is_none())
    }
}

impl Queue {
    pub(super) fn retains(&self) -> bool {
        self.limits.deduplicates && InternalQueue::named(&self.name) == Some(InternalQueue::Retained)
    }
}

impl QueueMachine {
    /// For a group that continues from an older state. Its clients may have completed the exchanges that are open here,
    /// and use their packet ids for new messages.
    pub fn forget_mqtt_publishers(&mut self) {
        self.mqtt.openings.clear();
        planted_bug!(PacketIdsRecovered => return);
        self.mqtt.sessions.values_mut().for_each(|open| open.received.clear());
        self.mqtt.marks.retain(|_, marks| marks.keep_only_jms_producers());
    }

    pub fn mqtt_bytes(&self, id: QueueId) -> MqttBytes {
        let topics = self.queues.get(&id).filter(|queue| queue.retains()).map(|queue| &queue.deduplication_index);
        // A session's queue is alone in its group.
        let open = self.mqtt.sessions.get(&id).map_or(0, |it| it.received.len().max(self.mqtt.openings.len()));
        MqttBytes {
            retained: topics.map_or(0, |topics| topics.len() as u64 * RETAINED_BYTES + topics.bytes),
            exchanges: open as u64 * EXCHANGE_BYTES,
            marks: self.mqtt.marks.get(&id).map_or(0, Qos2Marks::bytes),
        }
    }

    /// Whether a session has begun to publish a QoS 2 message, and has not stored the result.
    pub fn may_publish_again(&self, session: QueueId) -> bool {
        let is_received = |id| self.mqtt.sessions.get(&session).is_some_and(|open| open.received.contains(id));
        self.mqtt.openings.range((session, 0)..=(session, u16::MAX)).any(|((_, id), _)| !is_received(id))
    }

    pub fn is_retained(&self, id: QueueId, key: &[u8]) -> bool {
        self.queues.get(&id).is_some_and(|queue| queue.deduplication_index.places.contains_key(key))
    }

    /// The keys that begin as the pattern does, in order. The caller checks [`Search::matches`].
    pub fn retained<'a>(&'a self, search: &'a Search) -> impl Iterator<Item = (&'a Bytes, &'a MessageRef)> {
        let prefix = search.pattern.split(['*', '#']).next().unwrap_or_default().trim_end_matches('.').as_bytes();
        let from =
            if search.after.is_empty() { Bound::Included(prefix) } else { Bound::Excluded(search.after.as_bytes()) };
        let queue = self.queues.get(&search.queue).into_iter();
        let rest =
            queue.flat_map(move |queue| queue.deduplication_index.places.range::<[u8], _>((from, Bound::Unbounded)));
        rest.take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// At least the size of the next page of a search. Its topics, which [`PAGE_BYTES`] leaves out, take less than that.
    pub fn page_bytes(&self, search: &Search) -> u64 {
        let Some(queue) = self.queues.get(&search.queue) else { return 0 };
        let found = self.retained(search).take(MAX_KEYS_SEEN + 1).filter(|(key, _)| search.matches(key));
        let sizes =
            found.take(PAGE_MESSAGES).filter_map(|(key, at)| Some(key.len() + queue.ready.size_at(at)? as usize));
        sizes.fold(0, |page, size| if page < 2 * PAGE_BYTES { page + size } else { page }) as u64
    }

    /// Removes the retained message that this one replaces. Returns true if that is all, because this one is empty.
    pub(super) fn clears_retained(&mut self, id: QueueId, message: &Message) -> bool {
        let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.retains()) else { return false };
        if let Some(old) =
            queue.deduplication_index.places.get(&message.routing_key).and_then(|at| queue.ready.remove(0, at))
        {
            queue.deduplication_index.forget(&old.at);
            queue.record(|_| super::MessageEvent::Ended(old.at, super::Fate::Replaced));
            self.release(&[old.at.index]);
            self.update_deadline(id);
        }
        message.body.is_empty()
    }

    pub(super) fn apply_for_mqtt(
        &mut self,
        id: QueueId,
        request: MqttRequest,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        let Some(queue) = self.queues.get(&id) else { return QueueReply::NoSuchQueue };
        match request {
            MqttRequest::Find { search } => QueueReply::Retained { search },
            MqttRequest::Resume { holder } => {
                for consumer in queue.positions().map(|(consumer, _)| consumer).collect::<Vec<ConsumerId>>() {
                    effects.push(QueueEffect::ConsumerCancelled {
                        consumer,
                        queue: id,
                        reason: CancelReason::TakenOver,
                    });
                    self.close(consumer..=consumer, EndedBy::Broker, effects);
                }
                self.mqtt.offline_limits.remove(&id);
                self.resume_exchanges(id, holder)
            }
            MqttRequest::ResumeWithin { holder, limit } => {
                self.version = self.version.max(MachineVersion::OWNED_TOPOLOGY);
                let reply = self.apply_for_mqtt(id, MqttRequest::Resume { holder }, effects);
                if self.queues.contains_key(&id) {
                    self.mqtt.offline_limits.insert(id, limit);
                }
                reply
            }
            MqttRequest::TrimMarks { to_bytes } => {
                if let Some(marks) = self.mqtt.marks.get_mut(&id) {
                    marks.trim(to_bytes);
                }
                QueueReply::Taken
            }
            MqttRequest::ForgetMarks { settled } => {
                if let Some(marks) = self.mqtt.marks.get_mut(&id) {
                    settled.into_iter().for_each(|last| marks.forget(last));
                }
                QueueReply::Taken
            }
            MqttRequest::Store { holder, steps } => self.store_steps(id, holder, steps),
            MqttRequest::Shed { through } => {
                self.shed(id, through);
                QueueReply::Taken
            }
        }
    }

    fn store_steps(&mut self, queue: QueueId, holder: SessionId, steps: Vec<PacketId>) -> QueueReply {
        let Some(open) = self.mqtt.sessions.get_mut(&queue).filter(|open| open.holder == holder) else {
            return QueueReply::ExclusiveUse;
        };
        for step in steps {
            match step {
                PacketId::Opened { id, opening } => {
                    self.version = self.version.max(MachineVersion::MQTT_EXACTLY_ONCE);
                    self.mqtt.openings.insert((queue, id), opening);
                }
                PacketId::Received { id } => _ = open.received.insert(id),
                PacketId::Released { id } => {
                    open.received.remove(&id);
                    self.mqtt.openings.remove(&(queue, id));
                }
                PacketId::Sent { id, message } => _ = open.sent.insert(id, message),
                PacketId::Completed { id } => _ = open.sent.remove(&id),
            }
        }
        QueueReply::Taken
    }

    fn resume_exchanges(&mut self, id: QueueId, holder: SessionId) -> QueueReply {
        let Some(queue) = self.queues.get(&id) else { return QueueReply::NoSuchQueue };
        let open = self.mqtt.sessions.entry(id).or_default();
        open.holder = holder;
        planted_bug!(PacketIdsForgotten => open.sent.clear());
        let sent =
            open.sent.iter().map(|(&id, at)| PacketId::Sent { id, message: at.filter(|at| queue.ready.contains(at)) });
        let openings = self.mqtt.openings.range((id, 0)..=(id, u16::MAX));
        let opened = openings.map(|(&(_, id), &opening)| PacketId::Opened { id, opening });
        let received = open.received.iter().map(|&id| PacketId::Received { id });
        QueueReply::PacketIds { open: opened.chain(received).chain(sent).collect() }
    }
}
