//! Buffers the messages that a shovel or federation link has consumed, until its destination has them.
//!
//! Messages with the same exchange and routing key form a *lane*. When the destination does not take one, its lane is
//! stuck: later messages wait behind it, and other lanes go on. A stuck lane tries its first message alone, and then
//! twice as many after each success.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use holdfast_amqp_codec::{Properties, ShortStr};

use crate::client::Content;
use crate::deduplication::Ticket;
use crate::link_behavior::Unroutable;

/// What a message costs besides its body and properties.
const OVERHEAD_BYTES: u64 = 512;
/// Messages beyond this many are copied, since each may keep a whole buffer of the socket alive.
const MAX_UNCOPIED: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) exchange: ShortStr,
    pub(super) routing_key: ShortStr,
}

/// What the source knows of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// It waits for the acknowledgement of this delivery tag.
    Tag(u64),
    /// It does not have the message any more.
    Forgotten,
    /// It has taken the message back, and will deliver it again.
    Requeued,
    /// The same, but the link tries this copy until the destination takes it, and consumes nothing meanwhile.
    Probe,
}

#[derive(Debug)]
pub(super) struct Message {
    pub(super) origin: Origin,
    pub(super) address: Address,
    pub(super) content: Content,
    pub(super) ticket: Ticket,
}

impl Message {
    fn bytes(&self) -> u64 {
        (self.content.body.len() + self.content.properties.as_bytes().len()) as u64 + OVERHEAD_BYTES
    }

    fn copied(self) -> Self {
        let Self { origin, address, content, ticket } = self;
        let properties = Properties::parse(Bytes::copy_from_slice(content.properties.as_bytes()));
        Self {
            origin,
            ticket,
            address: Address { exchange: address.exchange.detached(), routing_key: address.routing_key.detached() },
            content: Content {
                properties: properties.unwrap_or(content.properties),
                body: Bytes::copy_from_slice(&content.body),
            },
        }
    }
}

/// A publish that has no confirm yet.
#[derive(Debug)]
pub(super) struct InFlightPublish {
    sequence: u64,
    pub(super) number: u64,
    pub(super) is_returned: bool,
}

#[derive(Debug, Default)]
struct Lane {
    parked: BTreeSet<u64>,
    /// Those that are being tried.
    tried: BTreeSet<u64>,
    /// How many were let go last; 0 after a failure.
    window: usize,
}

/// Messages have numbers in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct MessageBuffer {
    messages: BTreeMap<u64, Message>,
    next_number: u64,
    bytes: u64,
    /// To be published, unless their lane is stuck.
    waiting: VecDeque<u64>,
    /// Stuck lanes have let these go.
    released: VecDeque<u64>,
    flights: VecDeque<InFlightPublish>,
    lanes: BTreeMap<Address, Lane>,
    /// Whether all messages share one lane, since one of them makes the destination close the channel for all.
    has_one_lane: bool,
}

impl MessageBuffer {
    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// How many messages the source does not have any more.
    pub(super) fn only_copies(&self) -> u64 {
        self.messages.values().filter(|message| message.origin == Origin::Forgotten).count() as u64
    }

    pub(super) fn is_in_flight(&self) -> bool {
        !self.flights.is_empty()
    }

    pub(super) fn has_unpublished(&self) -> bool {
        !self.waiting.is_empty() || !self.released.is_empty()
    }

    /// Whether a lane waits for [`MessageBuffer::retry`].
    pub(super) fn has_failed(&self) -> bool {
        self.lanes.values().any(|lane| lane.window == 0)
    }

    /// Whether a lane has had no success since its last failure.
    pub(super) fn is_stuck(&self) -> bool {
        self.lanes.values().any(|lane| lane.window <= 1)
    }

    pub(super) fn get(&mut self, number: u64) -> Option<&mut Message> {
        self.messages.get_mut(&number)
    }

    /// The lowest delivery tag that may not be acknowledged yet.
    pub(super) fn lowest_tag(&self) -> Option<u64> {
        self.messages.values().find_map(|message| if let Origin::Tag(tag) = message.origin { Some(tag) } else { None })
    }

    pub(super) fn push(&mut self, message: Message) {
        let number = self.keep(message);
        self.waiting.push_back(number);
    }

    /// Holds a message without ever publishing it.
    pub(super) fn keep(&mut self, message: Message) -> u64 {
        let message = if self.messages.len() < MAX_UNCOPIED { message } else { message.copied() };
        self.next_number += 1;
        self.bytes += message.bytes();
        self.messages.insert(self.next_number, message);
        self.next_number
    }

    /// The next message to publish. Follow with [`MessageBuffer::published`], [`MessageBuffer::remove`] or [`MessageBuffer::failed`].
    pub(super) fn take_next(&mut self) -> Option<u64> {
        if let Some(number) = self.released.pop_front() {
            return Some(number);
        }
        while let Some(number) = self.waiting.pop_front() {
            match self.lane_of(number).and_then(|key| self.lanes.get_mut(&key)) {
                Some(lane) => lane.parked.insert(number),
                None => return Some(number),
            };
        }
        None
    }

    /// `None` if no lane is stuck, which is quick to find out.
    fn lane_of(&self, number: u64) -> Option<Address> {
        if self.lanes.is_empty() { None } else { self.messages.get(&number).map(|message| self.key(message)) }
    }

    fn key(&self, message: &Message) -> Address {
        if self.has_one_lane { Address::default() } else { message.address.clone() }
    }

    pub(super) fn published(&mut self, number: u64, sequence: u64) {
        self.flights.push_back(InFlightPublish { sequence, number, is_returned: false });
    }

    /// Takes the next publish that a `basic.ack` or `basic.nack` answers.
    pub(super) fn take_flight(&mut self, sequence: u64, multiple: bool) -> Option<InFlightPublish> {
        if multiple {
            return self.flights.pop_front_if(|flight| flight.sequence <= sequence || sequence == 0);
        }
        let at = self.flights.binary_search_by_key(&sequence, |flight| flight.sequence).ok()?;
        self.flights.remove(at)
    }

    /// Notes a `basic.return`, which does not say which publish it answers. Returns false if it can be none of them.
    ///
    /// Where it matters, all that it may be count as returned: a wrong guess would lose a message. Brokers change
    /// properties, so these decide only if some are equal.
    pub(super) fn returned(&mut self, address: &Address, content: &Content, unroutable: Unroutable) -> bool {
        let messages = &self.messages;
        let properties_if_alike = |flight: &InFlightPublish| {
            let message = messages.get(&flight.number)?;
            (message.address == *address && message.content.body == content.body).then_some(&message.content.properties)
        };
        if unroutable == Unroutable::IsDropped {
            let first = self.flights.iter_mut().find(|it| !it.is_returned && properties_if_alike(it).is_some());
            return first.map(|flight| flight.is_returned = true).is_some();
        }
        let is_exact = self.flights.iter().any(|flight| properties_if_alike(flight) == Some(&content.properties));
        for flight in self.flights.iter_mut().filter(|flight| !flight.is_returned) {
            flight.is_returned = properties_if_alike(flight).is_some_and(|it| !is_exact || *it == content.properties);
        }
        is_exact || self.flights.iter().any(|flight| properties_if_alike(flight).is_some())
    }

    /// The message has arrived, or is given up.
    pub(super) fn remove(&mut self, number: u64) -> Option<Message> {
        if let Some(key) = self.lane_of(number)
            && let Some(lane) = self.lanes.get_mut(&key)
            && lane.tried.remove(&number)
            && lane.tried.is_empty()
            && lane.window > 0
        {
            lane.window = lane.window.saturating_mul(2);
            self.release(&key);
        }
        let message = self.messages.remove(&number)?;
        self.bytes -= message.bytes();
        Some(message)
    }

    /// The destination has not taken the message.
    pub(super) fn failed(&mut self, number: u64) {
        let Some(message) = self.messages.get(&number) else { return };
        let (key, is_requeued) = (self.key(message), message.origin == Origin::Requeued);
        if is_requeued {
            self.remove(number);
            return;
        }
        let lane = self.lanes.entry(key).or_default();
        lane.tried.remove(&number);
        lane.parked.insert(number);
        lane.window = 0;
    }

    /// Tries the first message of each lane that has failed.
    pub(super) fn retry(&mut self) {
        let failed = self.lanes.iter_mut().filter(|(_, lane)| lane.window == 0 && lane.tried.is_empty());
        let keys: Vec<Address> = failed
            .map(|(key, lane)| {
                lane.window = 1;
                key.clone()
            })
            .collect();
        keys.iter().for_each(|key| self.release(key));
    }

    fn release(&mut self, key: &Address) {
        let Some(lane) = self.lanes.get_mut(key) else { return };
        for number in std::iter::from_fn(|| lane.parked.pop_first()).take(lane.window) {
            lane.tried.insert(number);
            self.released.push_back(number);
        }
        if lane.tried.is_empty() {
            self.lanes.remove(key);
            self.has_one_lane &= !self.lanes.is_empty();
        }
    }

    /// Takes all messages out of their lanes, and out of flight if `with_flights`. They wait in their first order.
    fn gather(&mut self, with_flights: bool) {
        let mut numbers: Vec<u64> = self.waiting.drain(..).chain(self.released.drain(..)).collect();
        numbers.extend(std::mem::take(&mut self.lanes).into_values().flat_map(|lane| lane.parked));
        if with_flights {
            numbers.extend(self.flights.drain(..).map(|flight| flight.number));
        }
        self.has_one_lane = false;
        numbers.sort_unstable();
        for number in numbers {
            match self.messages.get(&number) {
                Some(Message { origin: Origin::Requeued, .. }) => drop(self.remove(number)),
                Some(_) => self.waiting.push_back(number),
                None => {}
            }
        }
    }

    /// No confirms will come: all is published again.
    pub(super) fn destination_lost(&mut self) {
        self.gather(true);
    }

    /// The destination has closed the channel because of some message. To publish all again at once would repeat those
    /// before it each time.
    pub(super) fn channel_refused(&mut self) {
        self.gather(true);
        if let Some(first) = self.waiting.pop_front() {
            self.has_one_lane = true;
            self.failed(first);
        }
    }

    /// Makes the first message that is stuck an [`Origin::Probe`]. Follow with [`MessageBuffer::source_lost`].
    pub(super) fn keep_probe(&mut self) {
        let stuck = self.lanes.values().filter(|lane| lane.window <= 1);
        let first = stuck.filter_map(|lane| lane.tried.first().or(lane.parked.first())).min();
        if let Some(message) = first.and_then(|number| self.messages.get_mut(number)) {
            message.origin = Origin::Probe;
        }
    }

    /// Nothing is consumed after a probe, so few messages are held beside one.
    pub(super) fn has_probe(&self) -> bool {
        self.messages.values().any(|message| message.origin == Origin::Probe)
    }

    /// Delivery tags mean nothing any more. What the source delivers again is dropped here, once it is not in flight.
    pub(super) fn source_lost(&mut self, origin: Origin) {
        let with_tags = self.messages.values_mut().filter(|message| matches!(message.origin, Origin::Tag(_)));
        with_tags.for_each(|message| message.origin = origin);
        if origin == Origin::Requeued {
            self.gather(false);
        }
    }
}
