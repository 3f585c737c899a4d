//! Handles producers and their sends.
//!
//! ```text
//!  message ─► Publication ─its queues exist─┬─► a publish for each part ─all resolved─► response
//!                                           └─► its transaction, until the commit
//! ```

use std::collections::BTreeMap;

use holdfast_amqp_codec::ShortStr;
use holdfast_machines::planted_bug;
use holdfast_session::adapter::{Message, Routing, Session};
use holdfast_session::jms::{self, Destinations};

use crate::codec::{
    Command, Destination, DestinationKind, Header, JmsMessage, LocalId, ObjectId, ProducerAck, ProducerId,
    ProducerInfo, TransactionId,
};
use crate::connection::{CONTROL_CHANNEL, Continuation, OpenWire, PUBLISH_CHANNEL, Progress};
use crate::destinations::{is_lasting_queue, parts_of, prepare_for_sends};
use crate::error::{Class, JmsError, quoted, required};
use crate::message_conversion::{self, Inflater};
use crate::replay::Sends;
use crate::replayed_sends::{Sender, StoredSends};
use crate::transactions::local_transaction;

const MAX_PRODUCERS: usize = 65_536;
/// With so many unresolved sends, no more input is read.
const MAX_PENDING: usize = 8192;
/// Sends that arrive together share the checks of so many destinations.
const MAX_CHECKED: usize = 32;
const PRODUCER_BYTES: usize = 64;
const PENDING_BYTES: usize = 512;

#[derive(Debug, Default)]
struct Producer {
    /// It stops once too many of its asynchronous sends have no [`ProducerAck`].
    has_window: bool,
    stored: StoredSends,
}

/// What is needed to tell the client the result of a send.
#[derive(Debug)]
pub(crate) struct Receipt {
    header: Header,
    producer: ProducerId,
    sequence: i64,
    window_bytes: usize,
    transaction: Option<i64>,
}

/// A converted message.
#[derive(Debug)]
pub(crate) struct Publication {
    pub receipt: Receipt,
    content: Content,
}

#[derive(Debug)]
struct Content {
    destination: Destination,
    parts: Destinations,
    /// Still without exchange and routing key.
    message: Message,
    is_delayed: bool,
    may_be_replayed: bool,
}

#[derive(Debug)]
struct Pending {
    receipt: Receipt,
    unresolved: usize,
    failure: Option<JmsError>,
}

#[derive(Debug, Default)]
pub(crate) struct Producers {
    all: BTreeMap<LocalId, Producer>,
    /// The number of the last publish, as the channel counts them.
    published: u64,
    /// By the number of each send's last publish.
    pending: BTreeMap<u64, Pending>,
    /// Of the next publish to be resolved.
    failure: Option<JmsError>,
    /// The destinations that were known to exist at `checked_us`. A queue may expire or be deleted at any time.
    checked: Vec<Destinations>,
    checked_us: u64,
    inflater: Inflater,
}

pub(crate) fn too_large(session: &Session) -> JmsError {
    let max = session.config().message_max_bytes;
    Class::ResourceAllocation.error(format!("a message's body has at most {max} bytes: split it"))
}

impl Publication {
    pub fn size_bytes(&self) -> usize {
        self.content.message.size_bytes()
    }
}

impl Producers {
    pub fn add(&mut self, info: &ProducerInfo) -> Result<(), JmsError> {
        if self.all.len() >= MAX_PRODUCERS {
            let text = format!("a connection has at most {MAX_PRODUCERS} producers: close those that are done");
            return Err(Class::ResourceAllocation.error(text));
        }
        self.all.entry(required("producer id", info.id.as_ref())?.local()).or_default().has_window =
            info.window_bytes > 0;
        Ok(())
    }

    pub fn remove(&mut self, object: &ObjectId) {
        if !matches!(object, ObjectId::Consumer(_)) {
            self.all.extract_if(object.members(), |_, _| true).for_each(drop);
        }
    }

    pub fn fail_next(&mut self, error: JmsError) {
        self.failure = Some(error);
    }

    /// Whether the client waits for the result of this publish.
    pub fn is_awaited(&self, number: u64) -> bool {
        self.pending.range(number..).next().is_some_and(|(_, send)| send.receipt.header.wants_response)
    }

    pub fn is_sending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub fn must_pause(&mut self, session: &Session) -> bool {
        self.inflater.must_pause(session.now_us()) || self.pending.len() >= MAX_PENDING
    }

    pub fn paused_until_us(&self) -> Option<u64> {
        self.inflater.paused_until_us()
    }

    pub fn size_bytes(&self) -> usize {
        self.all.len() * PRODUCER_BYTES + self.pending.len() * PENDING_BYTES
    }

    fn is_checked(&self, parts: &Destinations, session: &Session) -> bool {
        self.checked_us == session.now_us() && self.checked.contains(parts)
    }

    fn set_checked(&mut self, parts: Destinations, session: &Session) {
        if self.is_checked(&parts, session) {
            return;
        }
        if self.checked_us != session.now_us() || self.checked.len() >= MAX_CHECKED {
            self.checked.clear();
        }
        self.checked_us = session.now_us();
        self.checked.push(parts);
    }
}

impl OpenWire {
    pub(crate) fn check_producer(&mut self, info: ProducerInfo, session: &mut Session) -> Result<Progress, JmsError> {
        if let Some(destination) = &info.destination {
            prepare_for_sends(destination, &parts_of(destination)?, session);
        }
        Ok(self.wait_for(CONTROL_CHANNEL, Continuation::AddProducer(info)))
    }

    pub(crate) fn send(&mut self, message: JmsMessage, session: &mut Session) -> Progress {
        let id = message.id.as_ref();
        let receipt = Receipt {
            header: message.header.clone(),
            producer: id.and_then(|id| id.producer.clone()).unwrap_or_default(),
            sequence: id.map_or(0, |id| id.sequence),
            window_bytes: message.window_bytes(),
            transaction: if let Some(TransactionId::Local(id)) = &message.transaction { Some(id.value) } else { None },
        };
        if let Some(id) = receipt.transaction {
            let sends = match self.consumers.has_session(receipt.producer.session) {
                true => Sends::FromSessionWithConsumers,
                false => Sends::FromSessionWithoutConsumers,
            };
            self.transactions.note_send(id, sends);
        }
        let content = match self.convert(message, session) {
            Ok(content) => content,
            Err(error) => {
                self.end_send(receipt, Err(error), session);
                return Progress::Overlaps;
            }
        };
        if !content.is_delayed && self.producers.is_checked(&content.parts, session) {
            return self.publish(Publication { receipt, content }, session);
        }
        prepare_for_sends(&content.destination, &content.parts, session);
        if content.is_delayed {
            jms::Prepared::default().scheduler(CONTROL_CHANNEL, session);
        }
        self.wait_for(CONTROL_CHANNEL, Continuation::Publish(Publication { receipt, content }.into()))
    }

    fn convert(&mut self, mut sent: JmsMessage, session: &Session) -> Result<Content, JmsError> {
        sent.transaction.as_ref().map(local_transaction).transpose()?;
        for named in [&mut sent.destination, &mut sent.reply_to].into_iter().flatten() {
            self.temporary.use_listed_name(named, session);
        }
        let destination = required("destination", sent.destination.clone())?;
        let parts = parts_of(&destination)?;
        let max_bytes = session.config().message_max_bytes as usize;
        self.producers.inflater.inflate(&mut sent, max_bytes, session.now_us())?;
        let reply_key = sent.reply_to.as_ref().and_then(|to| match to.is_temporary() {
            true => self.temporary.routing_keys(to).last().cloned(),
            false => ShortStr::new(to.name().to_owned()).ok(),
        });
        let may_be_replayed = self.client.replays_sends() && (sent.header.wants_response || sent.is_persistent);
        planted_bug!(ReplayedSendStored => let may_be_replayed = false);
        let stored = message_conversion::to_stored(sent, reply_key, self.wall_ms(session))?;
        if stored.message.body.len() > max_bytes {
            return Err(too_large(session));
        }
        Ok(Content { destination, parts, message: stored.message, is_delayed: stored.is_delayed, may_be_replayed })
    }

    /// The queues and topics that get a message.
    fn targets(&self, Content { destination, parts, .. }: &Content) -> Result<Vec<jms::Destination>, JmsError> {
        if !destination.is_temporary() {
            return Ok(parts.all.clone());
        }
        let is_topic = destination.kind == DestinationKind::TemporaryTopic;
        let kind = if is_topic { jms::Kind::Topic } else { jms::Kind::Queue };
        match self.temporary.routing_keys(destination) {
            [] => {
                let text = format!("the temporary destination {} no longer exists", quoted(destination.name()));
                Err(Class::InvalidDestination.error(text))
            }
            keys => Ok(keys.iter().cloned().map(|name| jms::Destination { kind, name }).collect()),
        }
    }

    /// Called when the message's queues exist.
    pub(crate) fn publish(&mut self, Publication { receipt, content }: Publication, session: &mut Session) -> Progress {
        match (self.targets(&content), receipt.transaction) {
            // The requester has gone, which is no reason to repeat the work of a transaction.
            (Err(error), _) => self.end_send(Receipt { transaction: None, ..receipt }, Err(error), session),
            (Ok(targets), Some(id)) => {
                let result = self.transactions.add_send(id, &content.message, &targets, session);
                self.end_send(receipt, result, session);
            }
            (Ok(targets), None) => {
                for (part, target) in (0..=u8::MAX).zip(&targets) {
                    let part = if content.destination.is_temporary() { 0 } else { part };
                    let routing = self.routing(&receipt, content.may_be_replayed.then_some(part), target, session);
                    session.publish_with(PUBLISH_CHANNEL, addressed(&content.message, target), routing);
                    self.producers.published += 1;
                }
                let pending = Pending { receipt, unresolved: targets.len(), failure: None };
                self.producers.pending.insert(self.producers.published, pending);
            }
        }
        self.producers.set_checked(content.parts, session);
        Progress::Overlaps
    }

    /// With `marked_part`, the publish is stored only once.
    fn routing(&self, send: &Receipt, marked_part: Option<u8>, to: &jms::Destination, session: &Session) -> Routing {
        let Some(part) = marked_part else { return unmarked_routing(to) };
        let stored = self.producers.all.get(&send.producer.local()).map(|it| it.stored).unwrap_or_default();
        let mark = stored.mark(&Sender { user: session.user(), producer: &send.producer, part }, send.sequence);
        if is_lasting_queue(to) { Routing::MandatoryOnce(mark) } else { Routing::Once(mark) }
    }

    pub(crate) fn resolved(&mut self, number: u64, is_stored: bool, session: &mut Session) {
        let full = || Class::ResourceAllocation.error("a queue is full, or has too few replicas in sync: send later");
        let failure = self.producers.failure.take().or_else(|| (!is_stored).then(full));
        let Some((&last, send)) = self.producers.pending.range_mut(number..).next() else { return };
        send.failure = send.failure.take().or(failure);
        send.unresolved -= 1;
        if send.unresolved == 0
            && let Some(Pending { receipt, failure, .. }) = self.producers.pending.remove(&last)
        {
            if let Some(producer) = self.producers.all.get_mut(&receipt.producer.local()).filter(|_| failure.is_none())
            {
                producer.stored.record(receipt.sequence);
            }
            self.end_send(receipt, failure.map_or(Ok(()), Err), session);
        }
    }

    pub(crate) fn end_send(&mut self, receipt: Receipt, result: Result<(), JmsError>, session: &mut Session) {
        let Receipt { header, producer, window_bytes, transaction, .. } = receipt;
        if !header.wants_response && self.producers.all.get(&producer.local()).is_some_and(|it| it.has_window) {
            let ack = ProducerAck { header: Header::default(), producer: Some(producer), bytes: window_bytes as i32 };
            session.write(&Command::ProducerAck(ack).encode());
        }
        // After a failover, nobody reads the response to a send that is replayed with its transaction.
        let may_go_unnoticed = !header.wants_response || self.client.is_reconnect;
        if let (Some(id), Err(error)) = (transaction.filter(|_| may_go_unnoticed), &result) {
            self.transactions.fail(id, error.clone());
        }
        if header.wants_response || transaction.is_none() {
            self.respond(header, result, session);
        }
    }
}

pub(crate) fn addressed(message: &Message, to: &jms::Destination) -> Message {
    Message { exchange: to.exchange(), routing_key: to.name.clone(), ..message.clone() }
}

/// A topic may have no subscriber, and a requester may have gone.
pub(crate) fn unmarked_routing(to: &jms::Destination) -> Routing {
    if is_lasting_queue(to) { Routing::Mandatory } else { Routing::Plain }
}
