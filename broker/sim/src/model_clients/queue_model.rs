//! A reference model of a queue with one client: tracks each message's state, and predicts the next delivery.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ShortStr};

use super::amqp_api::{Amqp, Stop};
use super::amqp_connection::ReceivedMessage;
use crate::Violation;
use crate::ledger::MessageId;

/// The channel on which a queue is emptied after its user has lost a connection.
const EMPTIES_ON: u16 = 9;
/// The interval at which the user checks for messages of a lost session. They return to the queue once the broker
/// notices that the session is lost.
const LOOKS_EVERY_US: u64 = 50_000;

/// Where a message is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MessageState {
    /// The message is on its way to the queue. It may never arrive if the connection is lost.
    Sent,
    /// It waits in the queue.
    Ready,
    /// The client has received the message and has not settled it.
    Held { channel: u16, tag: u64 },
    /// The message was settled or purged, or was delivered with `no_ack`. If the connection is lost before the next
    /// answer on that channel, the message may be delivered again; after that answer, never.
    Leaving { channel: u16 },
}

/// The maximum length of a queue.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limit {
    pub(super) messages: u32,
    /// Whether the full queue refuses what is published. Otherwise it drops its oldest messages of the lowest priority.
    pub(super) refuses: bool,
}

/// What is known of a queue: its settings, and where each of its messages is. The queue must deliver messages of the
/// same priority in the order of their numbers. Messages that have left the queue are not listed.
pub(super) struct QueueModel {
    pub(super) queue: String,
    /// Whether the queue is exclusive to the connection, and deleted with it.
    pub(super) is_exclusive: bool,
    /// The highest priority of the queue; 0 if it has no priorities.
    pub(super) max_priority: u8,
    pub(super) limit: Option<Limit>,
    /// Whether all messages go to a single active consumer.
    pub(super) is_single_active: bool,
    /// Whether all messages that are on their way at the same time belong to one commit, so that the queue gets all of
    /// them or none.
    pub(super) is_committed: bool,
    producer: u32,
    /// By message number. Messages that are not listed have priority 0.
    priorities: BTreeMap<u64, u8>,
    places: BTreeMap<u64, MessageState>,
    /// Messages that were sent before an error ended their channel. Until the next confirm proves that they are
    /// durable, they may be lost with the connection.
    accepted: BTreeSet<u64>,
    /// Messages that were delivered to the client before.
    seen: BTreeSet<u64>,
    /// Whether a consumer with `no_ack` takes every message as it arrives.
    pub(super) is_poured_out: bool,
}

impl QueueModel {
    pub(super) fn new(queue: String, producer: u32) -> Self {
        Self {
            queue,
            is_exclusive: false,
            max_priority: 0,
            limit: None,
            is_single_active: false,
            is_committed: false,
            producer,
            priorities: BTreeMap::new(),
            places: BTreeMap::new(),
            accepted: BTreeSet::new(),
            seen: BTreeSet::new(),
            is_poured_out: false,
        }
    }

    fn broken(&self, what: String) -> Stop {
        Stop::Broken(format!("queue {}: {what}; it should be {:?}", self.queue, self.places))
    }

    pub(super) fn sent(&mut self, id: MessageId) {
        self.places.insert(id.number, MessageState::Sent);
    }

    /// As [`Self::sent`], but with a priority.
    pub(super) fn sent_with(&mut self, id: MessageId, priority: u8) {
        self.sent(id);
        self.priorities.insert(id.number, priority.min(self.max_priority));
    }

    fn priority(&self, number: u64) -> u8 {
        self.priorities.get(&number).copied().unwrap_or_default()
    }

    fn sent_so_far(&self) -> BTreeSet<u64> {
        self.places.iter().filter(|(_, place)| **place == MessageState::Sent).map(|(number, _)| *number).collect()
    }

    /// Records that all sent messages are stored unless the connection is lost before the next confirm: the error that
    /// ended their channel does not prove that they are durable.
    pub(super) fn all_accepted(&mut self) {
        let sent = self.sent_so_far();
        self.all_stored();
        self.accepted = sent;
    }

    /// Records that all sent messages have reached the queue. Returns those that a full queue has refused.
    pub(super) fn all_stored(&mut self) -> BTreeSet<u64> {
        self.accepted.clear();
        let sent = self.sent_so_far();
        let mut refused = BTreeSet::new();
        for number in sent {
            self.places.insert(number, MessageState::Ready);
            let Some(limit) = self.limit else { continue };
            while self.ready() > limit.messages {
                let gone = if limit.refuses { Some(number) } else { self.first_to_drop() };
                let Some(gone) = gone else { break };
                self.places.remove(&gone);
                if limit.refuses {
                    refused.insert(gone);
                    break;
                }
            }
        }
        refused
    }

    /// True if the queue takes this many messages together.
    pub(super) fn has_capacity_for(&self, messages: usize) -> bool {
        messages == 0 || self.limit.is_none_or(|limit| self.ready() + messages as u32 <= limit.messages)
    }

    /// Records that the commit to which the sent messages belong has reached the queue.
    pub(super) fn committed(&mut self) {
        let sent = self.places.values_mut().filter(|place| **place == MessageState::Sent);
        sent.for_each(|place| *place = MessageState::Ready);
    }

    /// Returns an error if a message of the last commit has not reached the queue.
    pub(super) fn has_all_committed(&self) -> Result<(), Violation> {
        match self.places.iter().find(|(_, place)| **place == MessageState::Sent) {
            None => Ok(()),
            Some((number, _)) => Err(Violation(format!(
                "queue {}: a commit has acknowledged messages, and has not stored {number}: {:?}",
                self.queue, self.places
            ))),
        }
    }

    /// True if the client has acknowledged a message on this channel, no answer has proved that the broker got the
    /// acknowledgement, and the message has not come again.
    pub(super) fn is_leaving(&self, on: u16) -> bool {
        self.places.values().any(|place| matches!(place, MessageState::Leaving { channel } if *channel == on))
    }

    /// Returns the message that a full queue drops first.
    fn first_to_drop(&self) -> Option<u64> {
        self.waiting().min_by_key(|number| (self.priority(*number), *number))
    }

    fn waiting(&self) -> impl Iterator<Item = u64> {
        self.places.iter().filter(|(_, place)| **place == MessageState::Ready).map(|(number, _)| *number)
    }

    /// Returns the number of messages that wait.
    pub(super) fn ready(&self) -> u32 {
        self.places.values().filter(|place| **place == MessageState::Ready).count() as u32
    }

    /// Returns the message that must be delivered next: the oldest one of the highest priority.
    fn next(&self) -> Option<u64> {
        match self.max_priority {
            0 => self.waiting().next(),
            _ => self.waiting().min_by_key(|number| (Reverse(self.priority(*number)), *number)),
        }
    }

    /// Returns the delivery tags of the messages that the client holds on a channel.
    pub(super) fn held_on(&self, on: u16) -> Vec<u64> {
        let tag = |place: &MessageState| match place {
            MessageState::Held { channel, tag } if *channel == on => Some(*tag),
            _ => None,
        };
        let mut tags: Vec<u64> = self.places.values().filter_map(tag).collect();
        tags.sort_unstable();
        tags
    }

    /// True if the message belongs to this queue and has not left it.
    pub(super) fn knows(&self, got: &ReceivedMessage) -> bool {
        got.id.producer == self.producer && self.places.contains_key(&got.id.number)
    }

    /// Handles a delivery. The message must be waiting in the queue according to this book, and must be the next one if
    /// `in_order`.
    pub(super) fn on_delivery(
        &mut self,
        got: &ReceivedMessage,
        channel: u16,
        no_ack: bool,
        in_order: bool,
    ) -> Result<(), Stop> {
        let number = got.id.number;
        let is_ready = got.id.producer == self.producer && self.places.get(&number) == Some(&MessageState::Ready);
        if got.key.as_str() != self.queue {
            return Err(self.broken(format!("{got:?} came, and was published with the queue's name as its key")));
        }
        if !is_ready || (in_order && self.next() != Some(number)) {
            return Err(self.broken(format!("{got:?} came, and the next that waits is {:?}", self.next())));
        }
        self.is_flagged(got)?;
        let place =
            if no_ack { MessageState::Leaving { channel } } else { MessageState::Held { channel, tag: got.tag } };
        self.places.insert(number, place);
        Ok(())
    }

    /// Checks that a message is marked as redelivered if the client received it before.
    fn is_flagged(&mut self, got: &ReceivedMessage) -> Result<(), Stop> {
        if !self.seen.insert(got.id.number) && !got.redelivered {
            return Err(self.broken(format!("{got:?} came again as new")));
        }
        Ok(())
    }

    /// Handles the broker's answer that the queue is empty. This is an error if a message waits according to this book.
    pub(super) fn is_empty(&self) -> Result<(), Stop> {
        match self.next() {
            None => Ok(()),
            Some(number) => Err(self.broken(format!("it gave nothing, and {number} waits"))),
        }
    }

    /// Compares the number of messages that wait according to this book with the number that the broker reports.
    pub(super) fn counts(&self, what: &str, count: u32) -> Result<(), Stop> {
        match count == self.ready() {
            true => Ok(()),
            false => Err(self.broken(format!("{what} counts {count} messages, and {} wait", self.ready()))),
        }
    }

    /// Changes the state of the messages that are held on a channel under these tags.
    fn move_held(&mut self, on: u16, tags: &[u64], to: MessageState) {
        for place in self.places.values_mut() {
            if matches!(place, MessageState::Held { channel, tag } if *channel == on && tags.contains(tag)) {
                *place = to;
            }
        }
    }

    pub(super) fn settled(&mut self, channel: u16, tags: &[u64]) {
        self.move_held(channel, tags, MessageState::Leaving { channel });
    }

    pub(super) fn requeued(&mut self, channel: u16, tags: &[u64]) {
        self.move_held(channel, tags, MessageState::Ready);
    }

    /// Handles the end of a channel: the messages that it held return to the queue.
    pub(super) fn channel_ended(&mut self, channel: u16) {
        self.requeued(channel, &self.held_on(channel));
    }

    /// Handles a synchronous answer on a channel: messages that were settled there before are never delivered again.
    pub(super) fn synced(&mut self, on: u16) {
        self.places.retain(|_, place| !matches!(place, MessageState::Leaving { channel } if *channel == on));
    }

    /// Records that all waiting messages are about to be dropped.
    pub(super) fn purging(&mut self, channel: u16) {
        let ready = self.places.values_mut().filter(|place| **place == MessageState::Ready);
        ready.for_each(|place| *place = MessageState::Leaving { channel });
    }

    /// Handles the loss of the connection.
    pub(super) fn connection_lost(&mut self) {
        if self.is_exclusive {
            return self.places.clear();
        }
        for number in std::mem::take(&mut self.accepted) {
            self.places.entry(number).and_modify(|place| *place = MessageState::Sent);
        }
        if self.is_poured_out {
            self.purging(0);
        }
        let drops = self.limit.is_some_and(|limit| !limit.refuses);
        if drops && self.places.values().any(|place| *place == MessageState::Sent) {
            // It is unknown which of the messages that were on their way have reached the queue. For each of them, the
            // full queue may have dropped any other message.
            self.places.values_mut().for_each(|place| *place = MessageState::Leaving { channel: 0 });
        }
        let held = self.places.values_mut().filter(|place| matches!(place, MessageState::Held { .. }));
        held.for_each(|place| *place = MessageState::Ready);
    }

    fn arguments(&self) -> FieldTable {
        let mut arguments = Vec::new();
        if self.max_priority > 0 {
            arguments.push(("x-max-priority", FieldValue::I32(self.max_priority.into())));
        }
        if let Some(Limit { messages, refuses }) = self.limit {
            arguments.push(("x-max-length", FieldValue::I64(messages.into())));
            arguments.push(("x-overflow", FieldValue::text(if refuses { "reject-publish" } else { "drop-head" })));
        }
        if self.is_single_active {
            arguments.push(("x-single-active-consumer", FieldValue::Bool(true)));
        }
        FieldTable::from_entries(arguments).unwrap_or_default()
    }

    /// Returns the method that declares the queue.
    pub(super) fn declaration(&self) -> Method {
        Method::QueueDeclare {
            queue: ShortStr::truncated(&self.queue),
            passive: false,
            durable: !self.is_exclusive,
            exclusive: self.is_exclusive,
            auto_delete: false,
            no_wait: false,
            arguments: self.arguments(),
        }
    }

    /// Takes all remaining messages, waits for those that must still return to the queue, and deletes the queue.
    pub(super) async fn drain(&mut self, amqp: &Amqp) -> Result<(), Stop> {
        amqp.connected().await;
        // An earlier attempt to empty the queue may have lost its connection, and its last acknowledgements with it.
        // Answers on the new channel prove nothing about them, so they are moved to a channel that does not exist.
        let earlier = self.places.values_mut().filter(|place| **place == MessageState::Leaving { channel: EMPTIES_ON });
        earlier.for_each(|place| *place = MessageState::Leaving { channel: 0 });
        let channel = amqp.open(EMPTIES_ON).await?;
        channel.call(&self.declaration()).await?;
        loop {
            while let Some(got) = channel.get(&self.queue, false).await? {
                self.synced(EMPTIES_ON);
                if !self.knows(&got) {
                    return Err(self.broken(format!("{got:?} came, which is gone for good")));
                }
                self.is_flagged(&got)?;
                if self.is_committed && self.places.get(&got.id.number) == Some(&MessageState::Sent) {
                    self.committed();
                }
                channel.ack(got.tag);
                self.places.insert(got.id.number, MessageState::Leaving { channel: EMPTIES_ON });
            }
            self.synced(EMPTIES_ON);
            match self.next() {
                None => break,
                Some(number) => amqp.set_waiting_for(format!("message {number} of queue {}", self.queue)),
            }
            amqp.pause(LOOKS_EVERY_US).await?;
        }
        channel.delete(&self.queue).await?;
        channel.close().await
    }
}
