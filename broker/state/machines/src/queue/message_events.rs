//! Tells what a machine does with each message, for those who run it over archived entries.
//!
//! Members never ask for events. They change no state, and are not in snapshots.

use std::collections::BTreeSet;

use super::command::Span;
use super::dead_letter_store::DeathReason;
use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use super::state::Queue;
use super::stream::{HiddenBatches, StreamMessage};
use crate::codec::Message;
use crate::ids::{ConsumerId, MessageRef, QueueId};
use crate::meta::queue_names;

/// The consumer tag with which the management API moves and deletes messages.
pub const MOVER_TAG: &str = "management";

/// What has become of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// Its queue or stream still has it.
    #[default]
    Waiting,
    Acknowledged,
    /// It went to a client, but the log does not prove an acknowledgement.
    Sent,
    Rejected,
    DeliveryLimit,
    Expired,
    LengthLimit,
    Retention,
    Purged,
    QueueDeleted,
    DeadLettered,
    Moved,
    Deleted,
    /// A mover has acknowledged it, and only its caller knew why.
    MovedOrDeleted,
    /// By compaction, or by a later retained message.
    Replaced,
    Aborted,
    /// Its transaction has not ended.
    Uncommitted,
    /// It has left in a hole of the archive.
    Unknown,
}

impl Fate {
    pub const ALL: [Fate; 18] = [
        Self::Waiting,
        Self::Acknowledged,
        Self::Sent,
        Self::Rejected,
        Self::DeliveryLimit,
        Self::Expired,
        Self::LengthLimit,
        Self::Retention,
        Self::Purged,
        Self::QueueDeleted,
        Self::DeadLettered,
        Self::Moved,
        Self::Deleted,
        Self::MovedOrDeleted,
        Self::Replaced,
        Self::Aborted,
        Self::Uncommitted,
        Self::Unknown,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Acknowledged => "acknowledged",
            Self::Sent => "sent",
            Self::Rejected => "rejected",
            Self::DeliveryLimit => "delivery-limit",
            Self::Expired => "expired",
            Self::LengthLimit => "length-limit",
            Self::Retention => "retention",
            Self::Purged => "purged",
            Self::QueueDeleted => "queue-deleted",
            Self::DeadLettered => "dead-lettered",
            Self::Moved => "moved",
            Self::Deleted => "deleted",
            Self::MovedOrDeleted => "moved-or-deleted",
            Self::Replaced => "replaced",
            Self::Aborted => "aborted",
            Self::Uncommitted => "uncommitted",
            Self::Unknown => "unknown",
        }
    }

    /// In a queue without a dead-letter exchange.
    pub fn of_dropped(reason: DeathReason) -> Self {
        match reason {
            DeathReason::Rejected => Self::Rejected,
            DeathReason::DeliveryLimit => Self::DeliveryLimit,
            DeathReason::Expired => Self::Expired,
            DeathReason::MaxLength => Self::LengthLimit,
        }
    }
}

/// A message that a queue has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldMessage {
    pub at: MessageRef,
    /// How often it was delivered so far, at least.
    pub deliveries: u32,
}

#[derive(Clone, Debug)]
pub enum MessageEvent {
    Arrived(HeldMessage, Message),
    Delivered(MessageRef),
    /// A dead letter ends once its targets have it.
    Ended(MessageRef, Fate),
    Purged(Vec<MessageRef>),
    /// This event and the next three are those of streams.
    Appended(StreamMessage),
    RemovedBelow(u64, Fate),
    Aborted(HiddenBatches),
    /// The survivors, whose batches cover all offsets of the run that they replace.
    Compacted(Vec<StreamMessage>),
    QueueDeleted,
}

impl MessageEvent {
    pub(super) fn arrival(held: &MessageRecord, content: &Message) -> Self {
        Self::Arrived(HeldMessage { at: held.at, deliveries: held.times_delivered() }, content.clone())
    }
}

/// What a queue keeps while events are asked for.
#[derive(Clone, Debug, Default)]
pub(super) struct Recorder {
    events: Vec<MessageEvent>,
    /// All movers. The queue itself knows only those whom it treats differently.
    movers: BTreeSet<ConsumerId>,
}

impl Queue {
    #[inline]
    pub(super) fn record(&mut self, event: impl FnOnce(&Self) -> MessageEvent) {
        if self.recorder.is_some() {
            let event = event(self);
            self.push_event(event);
        }
    }

    #[cold]
    fn push_event(&mut self, event: MessageEvent) {
        if let Some(recorder) = &mut self.recorder {
            recorder.events.push(event);
        }
    }

    #[inline]
    pub(super) fn record_delivery(&mut self, to: &ConsumerId, at: MessageRef) {
        if self.recorder.as_ref().is_some_and(|recorder| !recorder.movers.contains(to)) {
            self.push_event(MessageEvent::Delivered(at));
        }
    }

    pub(super) fn record_mover(&mut self, id: ConsumerId) {
        if let Some(recorder) = &mut self.recorder {
            recorder.movers.retain(|other| self.consumers.contains_key(other));
            recorder.movers.insert(id);
        }
    }

    /// Gateways acknowledge for clients that do not. The log does not say so for a `basic.get` or for MQTT's QoS 0.
    #[cold]
    pub(super) fn fate_after_ack(&self, by: &ConsumerId) -> Fate {
        let acknowledges = self.consumers.get(by).is_some_and(|consumer| !consumer.no_ack && !consumer.is_of_get());
        match self.recorder.as_ref().is_some_and(|recorder| recorder.movers.contains(by)) {
            true => Fate::MovedOrDeleted,
            false if acknowledges && queue_names::client_id(&self.name).is_none() => Fate::Acknowledged,
            false => Fate::Sent,
        }
    }

    /// For a stream whose start may have moved.
    pub(super) fn record_start(&mut self, fate: Fate) {
        if self.stream.is_some() {
            self.record(|it| MessageEvent::RemovedBelow(it.stream.as_ref().map_or(0, |it| it.first_offset()), fate));
        }
    }
}

impl QueueMachine {
    /// From now on, [`Self::take_events`] must be called after each entry.
    pub fn record_events(&mut self) {
        self.events_of_deleted = Some(Vec::new());
        for queue in self.queues.values_mut() {
            let tagged = queue.consumers.iter().filter(|(_, it)| it.tag.text() == MOVER_TAG).map(|(id, _)| *id);
            let movers = tagged.chain(queue.movers.iter().copied()).collect();
            queue.recorder = Some(Box::new(Recorder { events: Vec::new(), movers }));
        }
    }

    /// The events of one queue since the last call, in order. Those of the group's other queues are dropped.
    pub fn take_events(&mut self, id: QueueId) -> Vec<MessageEvent> {
        let of_deleted = self.events_of_deleted.iter_mut().flat_map(std::mem::take);
        let present =
            self.queues.values_mut().filter_map(|it| Some((it.id, std::mem::take(&mut it.recorder.as_mut()?.events))));
        of_deleted.chain(present).filter(|(of, _)| *of == id).fold(Vec::new(), |_, (_, events)| events)
    }

    /// The messages of [`QueueMachine::messages`].
    pub fn held_messages(&self, id: QueueId) -> Vec<HeldMessage> {
        let unacked = self.queues.get(&id).into_iter().flat_map(|queue| queue.consumers.values());
        let unacked =
            unacked.flat_map(|it| it.unacked.iter()).map(|it| (it.message.at, it.message.times_delivered() + 1));
        let mut all = Vec::from_iter(
            self.waiting(id).into_iter().chain(unacked).map(|(at, deliveries)| HeldMessage { at, deliveries }),
        );
        all.sort_unstable_by_key(|held| held.at);
        all
    }

    #[inline]
    pub(super) fn record(&mut self, id: QueueId, event: impl FnOnce(&Queue) -> MessageEvent) {
        if self.events_of_deleted.is_some()
            && let Some(queue) = self.queues.get_mut(&id)
        {
            queue.record(event);
        }
    }

    pub(super) fn record_deletion(&mut self, queue: &mut Queue) {
        queue.record(|_| MessageEvent::QueueDeleted);
        if let Some((all, recorder)) = self.events_of_deleted.as_mut().zip(queue.recorder.take()) {
            all.push((queue.id, recorder.events));
        }
    }

    /// Called before these dead letters leave for their targets.
    pub(super) fn record_dead_lettered(&mut self, spans: &[Span]) {
        if self.events_of_deleted.is_some() {
            for letter in Vec::from_iter(spans.iter().flat_map(|span| self.dead_letters.within(*span))) {
                self.record(letter.queue, |_| MessageEvent::Ended(letter.message, Fate::DeadLettered));
            }
        }
    }

    pub(super) fn record_purged_dead_letters(&mut self, id: QueueId) {
        if self.events_of_deleted.is_some() {
            let letters = self.dead_letters.of(id).map(|message| message.at).collect();
            self.record(id, |_| MessageEvent::Purged(letters));
        }
    }

    /// Called before the open transaction of this producer is aborted.
    pub(super) fn record_abort(&mut self, id: QueueId, producer: i64) {
        self.record(id, |queue| {
            let open = queue.stream.as_ref().and_then(|stream| stream.open_transaction(producer));
            MessageEvent::Aborted(open.map(HiddenBatches::of).unwrap_or_default())
        });
    }
}
