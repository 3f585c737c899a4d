//! Starts, finds and ends the consumers and browsers of a connection.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_amqp_codec::{FieldValue, ShortStr};
use holdfast_machines::selector::Selector;
use holdfast_session::Outcome;
use holdfast_session::adapter::amqp1_links::{Browse, Browsed, Credit, LinkCall};
use holdfast_session::adapter::{Message, Session};
use holdfast_session::jms::{self, Destinations, Kind};

use crate::codec::{
    Ack, Command, ConsumerControl, ConsumerId, ConsumerInfo, Destination, DestinationKind, Header, LocalId, ObjectId,
    Pull, SessionId,
};
use crate::connection::{Continuation, FIRST_FREE_CHANNEL, OpenWire, Progress};
use crate::consumer::{Browser, Consumer, OpenPull, State};
use crate::destinations::parts_of;
use crate::error::{Class, JmsError, no_networks, required, unsupported};
use crate::temporary_destinations::advisory_topics;
use crate::unacked::Unacked;

const CONSUMER_BYTES: usize = 512;
/// What a parsed selector takes for each byte of its text, at most.
const SELECTOR_WEIGHT: usize = 32;
const MAX_CONNECTION_ID_BYTES: usize = 255;

#[derive(Debug, Default)]
pub(crate) struct Consumers {
    by_channel: BTreeMap<u16, Consumer>,
    channels: BTreeMap<LocalId, u16>,
    /// The channels of those that may want more messages.
    changed: BTreeSet<u16>,
    /// No pull ends earlier.
    deadline_us: Option<u64>,
    /// The `broker_sequence` of the last delivery.
    last_number: i64,
}

impl Consumers {
    /// Numbers begin with the time, so that those of a client's earlier connections are lower.
    pub fn new(wall_ms: u64) -> Self {
        Self { last_number: wall_ms.cast_signed() << 16, ..Self::default() }
    }

    pub fn needs_queue(&self, channel: u16) -> bool {
        self.by_channel.get(&channel).is_some_and(|it| it.state != State::Orphaned)
    }

    pub fn has_session(&self, session: i64) -> bool {
        self.channels_of(&ObjectId::Session(SessionId { connection: None, value: session })).next().is_some()
    }

    /// Whether the last message that an acknowledgement names is a delivery on this connection.
    pub fn has_delivered_last(&self, ack: &Ack) -> bool {
        let consumer = ack.consumer.as_ref().and_then(|id| self.by_channel.get(&self.channel_of(id)?));
        consumer.zip(ack.last.as_ref()).is_some_and(|(consumer, last)| consumer.unacked.has(last))
    }

    pub fn prefetch(&self, channel: u16) -> Option<u16> {
        self.by_channel.get(&channel).map(|it| u16::try_from(it.prefetch).unwrap_or(u16::MAX))
    }

    pub fn is_running(&self, channel: u16) -> bool {
        self.by_channel.get(&channel).is_some_and(|it| it.state != State::Starting)
    }

    pub fn channel_of(&self, id: &ConsumerId) -> Option<u16> {
        self.channels.get(&id.local()).copied()
    }

    /// Those of the consumers that end with this object.
    pub fn channels_of(&self, object: &ObjectId) -> impl Iterator<Item = u16> {
        let has_consumers = !matches!(object, ObjectId::Producer(_));
        self.channels.range(object.members()).filter(move |_| has_consumers).map(|(_, channel)| *channel)
    }

    /// The consumer's credit is brought up to date afterwards.
    pub fn change(&mut self, channel: u16) -> Option<&mut Consumer> {
        self.changed.insert(channel);
        self.by_channel.get_mut(&channel)
    }

    fn named(&mut self, id: Option<&ConsumerId>) -> Result<Option<&mut Consumer>, JmsError> {
        Ok(self.channel_of(required("consumer id", id)?).and_then(|channel| self.change(channel)))
    }

    fn remove(&mut self, channel: u16) -> Option<Consumer> {
        let consumer = self.by_channel.remove(&channel)?;
        self.channels.remove(&consumer.id.local());
        Some(consumer)
    }

    pub fn start(&mut self, channel: u16, creation: &Header, session: &mut Session) -> Progress {
        let Some(consumer) = self.change(channel) else { return Progress::Done };
        if consumer.needs_first_search() && session.takes_deliveries() {
            consumer.search_first(creation.clone(), channel, session);
            return Progress::Overlaps;
        }
        consumer.state = State::Ready;
        Progress::Done
    }

    /// After a failover, a client subscribes with a prefetch of 0, and raises it once it has emptied its buffers.
    pub fn set_prefetch(&mut self, control: &ConsumerControl) -> Result<Progress, JmsError> {
        if let Some(consumer) = self.named(control.consumer.as_ref())? {
            consumer.prefetch = usize::try_from(control.prefetch).unwrap_or(0);
        }
        Ok(Progress::Done)
    }

    /// Clients also replay the pulls of consumers that they have closed.
    pub fn pull(&mut self, pull: Pull, session: &Session) -> Result<Progress, JmsError> {
        let open = match u64::try_from(pull.timeout_ms) {
            Err(_) => OpenPull::Due,
            Ok(0) => OpenPull::Forever,
            Ok(timeout_ms) => OpenPull::Until(session.now_us().saturating_add(timeout_ms.saturating_mul(1000))),
        };
        if let Some(channel) = self.channel_of(required("consumer id", pull.consumer.as_ref())?) {
            self.open_pull(channel, open);
        }
        Ok(Progress::Done)
    }

    fn open_pull(&mut self, channel: u16, pull: OpenPull) {
        if let OpenPull::Until(until_us) = pull {
            self.deadline_us = Some(self.deadline_us.map_or(until_us, |known| known.min(until_us)));
        }
        if let Some(consumer) = self.change(channel) {
            (consumer.pull, consumer.served_pull) = (Some(pull), None);
        }
    }

    /// A client does not pull again after it has hidden a duplicate.
    pub fn reopen_hidden_pull(&mut self, ack: &Ack) {
        if let Some(channel) = ack.consumer.as_ref().and_then(|id| self.channel_of(id))
            && let Some(pull) = self.by_channel.get_mut(&channel).and_then(|it| it.take_hidden_pull(ack))
        {
            self.open_pull(channel, pull);
        }
    }

    pub fn deliver(&mut self, channel: u16, tag: u64, redelivered: bool, message: &Message, session: &mut Session) {
        if let Some(consumer) = self.by_channel.get_mut(&channel) {
            self.last_number += 1;
            consumer.dispatch(message, self.last_number, Some(tag), redelivered, session);
        }
    }

    pub fn browsed(&mut self, channel: u16, page: Vec<Browsed>, session: &mut Session) {
        if let Some(consumer) = self.by_channel.get_mut(&channel).filter(|it| it.state == State::Waiting) {
            consumer.browsed(page, &mut self.last_number, session);
            self.changed.insert(channel);
        }
    }

    /// Returns the request whose response has waited for this.
    pub fn drained(&mut self, channel: u16, session: &mut Session) -> Option<Header> {
        let consumer = self.change(channel)?;
        consumer.drained(session);
        consumer.creation.take()
    }

    pub fn ask_for_messages(&mut self, session: &mut Session) {
        if self.deadline_us.take_if(|at_us| *at_us <= session.now_us()).is_some() {
            self.time_out_pulls(session.now_us());
        }
        while let Some(channel) = self.changed.pop_first() {
            if let Some(consumer) = self.by_channel.get_mut(&channel).filter(|_| session.takes_deliveries()) {
                consumer.ask_for_messages(channel, session);
            }
        }
    }

    fn time_out_pulls(&mut self, now_us: u64) {
        for (channel, consumer) in &mut self.by_channel {
            let Some(OpenPull::Until(until_us)) = consumer.pull else { continue };
            if until_us <= now_us {
                consumer.pull = Some(OpenPull::Due);
                self.changed.insert(*channel);
            } else {
                self.deadline_us = Some(self.deadline_us.map_or(until_us, |known| known.min(until_us)));
            }
        }
    }

    pub fn deadline_us(&self) -> Option<u64> {
        self.deadline_us
    }

    pub fn size_bytes(&self) -> usize {
        self.by_channel.values().map(|it| it.fixed_bytes + it.unacked.size_bytes()).sum()
    }
}

fn selector_of(info: &ConsumerInfo) -> Result<Option<Selector>, JmsError> {
    let text = info.selector.as_deref().filter(|text| !text.trim().is_empty());
    text.map(Selector::parse).transpose().map_err(|error| Class::InvalidSelector.error(error.to_string()))
}

fn start_browser(
    parts: &Destinations,
    selector: Option<Selector>,
    channel: u16,
    session: &mut Session,
) -> Result<Browser, JmsError> {
    let [queue @ jms::Destination { kind: Kind::Queue, name }] = &parts.all[..] else {
        return Err(unsupported("browsers of topics and of several queues", "browse each queue by itself"));
    };
    queue.prepare(channel, session);
    session.call(channel, LinkCall::Browse(Browse { queue: name.clone(), after: None, count: 0 }.into()));
    Ok(Browser { queue: name.clone(), selector, after: None })
}

impl OpenWire {
    pub(crate) fn add_consumer(&mut self, mut info: ConsumerInfo, session: &mut Session) -> Result<Progress, JmsError> {
        let is_short = |id: &ConsumerId| id.connection.as_ref().is_none_or(|it| it.len() <= MAX_CONNECTION_ID_BYTES);
        let id = required("valid consumer id", info.id.take().filter(is_short))?;
        let destination = required("destination", info.destination.take())?;
        if info.is_network {
            return Err(no_networks().into());
        }
        if self.consumers.channel_of(&id).is_some() || self.temporary.is_watcher(&id) {
            return Ok(Progress::Done);
        }
        if let Some(topics) = advisory_topics(&destination) {
            return self.temporary.watch(id, topics).map(|()| Progress::Waits(Continuation::Respond));
        }
        let (channel, local) = (session.free_channel(FIRST_FREE_CHANNEL)?, id.local());
        let consumer = self.subscribe(id, destination, info, channel, session)?;
        self.consumers.by_channel.insert(channel, consumer);
        self.consumers.channels.insert(local, channel);
        Ok(self.wait_for(channel, Continuation::StartConsumer(channel)))
    }

    /// Makes no call if it fails.
    fn subscribe(
        &self,
        id: ConsumerId,
        destination: Destination,
        info: ConsumerInfo,
        channel: u16,
        session: &mut Session,
    ) -> Result<Consumer, JmsError> {
        let (parts, selector) = (self.sources(&destination, &info, session)?, selector_of(&info)?);
        let durable = info.subscription.as_deref().map(|name| self.unused_subscription(name)).transpose()?;
        let mut fixed_bytes = CONSUMER_BYTES + 2 * destination.name().len();
        let has_selector = selector.is_some();
        let browser = if info.is_browser {
            fixed_bytes += info.selector.map_or(0, |text| text.len() * SELECTOR_WEIGHT);
            Some(start_browser(&parts, selector, channel, session)?)
        } else {
            let publisher = match durable {
                Some(_) => FieldValue::text(self.client.client_id.as_str()),
                None => FieldValue::Bool(true),
            };
            let consumer = jms::Consumer {
                destinations: parts.clone(),
                durable: durable.clone(),
                selector: info.selector,
                no_local: info.no_local.then_some(publisher),
                tag: ShortStr::truncated(&format!("consumer-{}-{}", id.session, id.value)),
                no_ack: false,
            };
            consumer.start(channel, session)?;
            None
        };
        Ok(Consumer {
            id,
            destination,
            parts,
            durable,
            browser,
            has_selector,
            state: State::Starting,
            creation: None,
            prefetch: usize::try_from(info.prefetch).unwrap_or(0),
            pull: None,
            served_pull: None,
            text_encodings: self.client.text_encodings,
            unacked: Unacked::default(),
            dispatched: 0,
            granted: 0,
            fixed_bytes,
        })
    }

    fn sources(&self, named: &Destination, info: &ConsumerInfo, session: &Session) -> Result<Destinations, JmsError> {
        let mut parts = parts_of(named)?;
        parts.options.is_exclusive |= info.is_exclusive;
        parts.options.priority = parts.options.priority.or((info.priority != 0).then_some(info.priority.into()));
        if named.is_temporary() {
            let kind = if named.kind == DestinationKind::TemporaryQueue { Kind::Queue } else { Kind::Topic };
            parts.all = vec![jms::Destination { kind, name: self.temporary.own_source(named, session)? }];
        }
        Ok(parts)
    }

    /// No other connection can use it, since none has this client id.
    fn unused_subscription(&self, name: &str) -> Result<ShortStr, JmsError> {
        let queue = jms::durable_queue(self.client.client_id.as_str(), name)?;
        if self.consumers.by_channel.values().any(|it| it.durable.as_ref() == Some(&queue)) {
            return Err(
                Class::General.error(format!("the durable subscription '{name}' is in use: close its consumer"))
            );
        }
        Ok(queue)
    }

    /// A consumer that was replayed after a failover would wait for ever, since nobody reads the response.
    pub(crate) fn consumer_refused(&mut self, channel: u16, error: JmsError, session: &mut Session) -> JmsError {
        if let Some(consumer) = self.consumers.remove(channel).filter(|_| self.client.is_reconnect) {
            let close = ConsumerControl { consumer: Some(consumer.id), closes: true, ..ConsumerControl::default() };
            session.write(&Command::ConsumerControl(close).encode());
            self.respond(Header::default(), Err(error.clone()), session);
        }
        error
    }

    /// The consumers of a temporary queue that its connection deletes get nothing more, but can still acknowledge.
    pub(crate) fn orphan_consumers(&mut self, deleted: &Destination, session: &mut Session) {
        let is_orphan = |it: &Consumer| {
            deleted.kind == DestinationKind::TemporaryQueue && it.destination == *deleted && it.browser.is_none()
        };
        let mut creations = Vec::new();
        for (channel, consumer) in self.consumers.by_channel.iter_mut().filter(|(_, it)| is_orphan(it)) {
            consumer.state = State::Orphaned;
            creations.extend(consumer.creation.take());
            self.consumers.changed.insert(*channel);
        }
        creations.into_iter().for_each(|creation| self.respond(creation, Ok(()), session));
    }

    /// Only the messages that the application has seen count as redelivered.
    pub(crate) fn remove_consumers(&mut self, object: &ObjectId, last_delivered: i64, session: &mut Session) {
        if !matches!(object, ObjectId::Producer(_)) {
            self.temporary.remove_watchers(|id| object.members().contains(&id.local()));
        }
        let last_seen = if matches!(last_delivered, -2 | 0) { i64::MAX } else { last_delivered };
        for channel in self.consumers.channels_of(object).collect::<Vec<_>>() {
            let Some(consumer) = self.consumers.remove(channel) else { continue };
            self.transactions.consumer_closed(channel);
            if let Some(creation) = consumer.creation {
                self.respond(creation, Ok(()), session);
            }
            if consumer.browser.is_none() && consumer.state == State::Ready {
                // Otherwise the queue would deliver the returned messages here again.
                session.grant(channel, Credit { total: 0, drains: false });
            }
            for delivery in consumer.unacked.into_deliveries() {
                let outcome = if delivery.number > last_seen { Outcome::Return } else { Outcome::Requeue };
                session.settle(channel, delivery.tag, outcome);
            }
            session.close_channel(channel);
            self.awaited.push(channel);
        }
    }
}
