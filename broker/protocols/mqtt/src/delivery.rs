//! Delivers live and retained messages to an MQTT subscriber.
//!
//! Each message is checked against the session's topic filters, because the queue's bindings match more topics than the
//! filters do. Live messages wait while retained ones are read, so the last value that a client gets is the newest.
//!
//! With QoS 2, a persistent session stores the packet id before `PUBLISH`, and removes the message from its queue before
//! `PUBREL`. After a reconnect, an id whose message is still in the queue repeats the former, and any other the latter.

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU16;

use holdfast_amqp_codec::{Method, ShortStr};
use holdfast_session::adapter::{Message, Session};
use holdfast_session::mqtt_engine_calls::{PacketId, Storage};
use holdfast_session::{Outcome, QueuePosition};
use rmqtt_codec::v5::{Packet, PublishAck, PublishAck2, PublishAck2Reason, QoS};

use crate::bulk_subscriptions::Lanes;
use crate::connection::{Mqtt, QUEUE_CHANNEL, Stage};
use crate::filter_search::matching;
use crate::message_conversion::{Stored, from_message};
use crate::retained_searches::RetainedSearches;
use crate::subscriptions::Options;
use crate::topics_to_routing_keys::{matches, shared};

/// The most unacknowledged deliveries, whatever the client's Receive Maximum is.
pub(crate) const MAX_IN_FLIGHT: u16 = 128;
/// Reason codes from this one on are failures (§2.4).
const FIRST_FAILURE: u8 = 0x80;
/// A session uses one of 256 ranges of packet ids.
const IDS_IN_RANGE: u16 = 256;

/// A delivery from a queue.
#[derive(Clone, Copy, Debug)]
struct Source {
    channel: u16,
    tag: u64,
    redelivered: bool,
    /// Where the message is in its queue. Unlike the tag, that identifies it after a reconnect.
    position: Option<QueuePosition>,
}

/// The packet that the client owes for a delivery (§4.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AwaitedPacket {
    /// `PUBACK`, with QoS 1.
    Ack,
    /// `PUBREC`, the first response with QoS 2.
    Receipt,
    /// `PUBCOMP`, the response to `PUBREL`.
    Completion,
}

/// A delivery that holds a packet id, and a slot of the client's Receive Maximum (§4.9).
#[derive(Debug)]
struct InFlightDelivery {
    awaits: AwaitedPacket,
    /// `None` if no queue waits for its acknowledgement.
    source: Option<Source>,
}

#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    /// From queues, and not yet sent. The prefetch of their consumers limits them.
    live: VecDeque<(Source, Message)>,
    pub retained: RetainedSearches,
    /// The size of the live and retained messages that wait.
    pub bytes: usize,
    in_flight: BTreeMap<NonZeroU16, InFlightDelivery>,
    /// The ids under which an earlier connection has sent messages that are still in the queue.
    resumed: BTreeMap<QueuePosition, NonZeroU16>,
    /// Where the range of a persistent session begins.
    first_id: Option<u16>,
    last_id: u16,
}

/// After a restore, the client may await the `PUBREL` of ids that the session does not know. It would take a new message
/// with such an id for a repeat. So four incarnations in a row never share a range, nor does a queue that is restored in
/// place with one that a client has declared. Other copies rarely do.
fn first_id_of(Storage { queue, incarnation, nonce, is_restored_in_place }: Storage) -> u16 {
    let (quarter, range) = (incarnation.wrapping_sub(1) % 4, (queue ^ nonce) % 32);
    (u16::from(is_restored_in_place) * 128 + quarter as u16 * 32 + range as u16) * IDS_IN_RANGE
}

/// Removes a message from its queue.
fn settle(source: Option<Source>, session: &mut Session) {
    if let Some(Source { channel, tag, .. }) = source {
        session.send(channel, Method::BasicAck { delivery_tag: tag, multiple: false });
    }
}

impl Deliveries {
    pub(crate) fn arrived(
        &mut self,
        channel: u16,
        tag: u64,
        redelivered: bool,
        position: Option<QueuePosition>,
        message: Message,
    ) {
        self.bytes += message.size_bytes();
        self.live.push_back((Source { channel, tag, redelivered, position }, message));
    }

    /// The channel closes, which requeues its messages. Their packet ids stay in use until the client responds.
    pub(crate) fn forget_channel(&mut self, channel: u16) {
        let gone = self.live.iter().filter(|(source, _)| source.channel == channel);
        self.bytes -= gone.map(|(_, message)| message.size_bytes()).sum::<usize>();
        self.live.retain(|(source, _)| source.channel != channel);
        for flight in self.in_flight.values_mut() {
            flight.source.take_if(|source| source.channel == channel);
        }
    }

    pub(crate) fn retained_found(&mut self, channel: u16, messages: Vec<Message>, more_after: ShortStr) {
        self.bytes += self.retained.found(channel, messages, more_after);
    }

    /// A retained message has no source.
    fn next_message(&mut self, lanes: &Lanes, session: &mut Session) -> Option<(Option<Source>, Message)> {
        match self.retained.next_message(lanes.for_searches(), session) {
            Some(message) => Some((None, message)),
            None if self.retained.is_done() => self.live.pop_front().map(|(source, message)| (Some(source), message)),
            None => None,
        }
    }

    /// The next unused packet id, from the session's own range if possible. 0 is no valid id (§2.2.1).
    fn free_id(&self) -> Option<NonZeroU16> {
        let next = |count| (1..=count).map(|step| self.last_id.wrapping_add(step));
        let own =
            self.first_id.into_iter().flat_map(|first| next(IDS_IN_RANGE).map(move |id| first + id % IDS_IN_RANGE));
        let mut ids = own.chain(next(u16::MAX)).filter_map(NonZeroU16::new);
        ids.find(|id| !self.in_flight.contains_key(id) && self.resumed.values().all(|used| used != id))
    }

    /// Ends a flight if it awaits this packet. Any other acknowledgement is ignored.
    fn land(&mut self, id: NonZeroU16, awaits: AwaitedPacket) -> Option<InFlightDelivery> {
        self.in_flight.get(&id).filter(|flight| flight.awaits == awaits)?;
        self.in_flight.remove(&id)
    }
}

impl Mqtt {
    /// Sends as many messages as the client's Receive Maximum allows.
    pub(crate) fn deliver(&mut self, session: &mut Session) {
        // During a `SUBSCRIBE`, a binding exists before its filter is known here. Its messages would be dropped.
        if self.stage != Stage::Connected || self.subscriptions.results.is_some() {
            return;
        }
        self.request_sys_values(session);
        while session.takes_deliveries()
            && self.deliveries.in_flight.len() < usize::from(self.negotiated.window)
            && !self.barrier.is_full()
            && let Some(id) = self.deliveries.free_id()
            && let Some((source, message)) = self.deliveries.next_message(&self.lanes, session)
        {
            self.deliveries.bytes -= message.size_bytes();
            let sent = from_message(message, self.codec.is_v5(), self.wall_ms(session))
                .and_then(|stored| self.send(stored, source, id, session));
            // The client will not acknowledge these.
            if let Some(Source { channel, tag, .. }) = source.filter(|_| sent.is_none_or(|it| it == QoS::AtMostOnce)) {
                session.settle(channel, tag, Outcome::Sent);
            }
        }
        if self.deliveries.live.is_empty() {
            self.deliveries.live.shrink_to(4);
        }
    }

    /// Whether the client gets this message of the session's queue with QoS 1 or 2.
    pub(crate) fn is_owed(&self, message: Message) -> bool {
        let source = Some(Source { channel: QUEUE_CHANNEL, tag: 0, redelivered: false, position: None });
        let stored = from_message(message, false, 0).filter(|stored| stored.publish.qos != QoS::AtMostOnce);
        stored.is_some_and(|stored| self.matching(&stored, source).iter().any(|it| it.qos != QoS::AtMostOnce))
    }

    /// The subscriptions for which the client gets this message.
    fn matching(&self, stored: &Stored, source: Option<Source>) -> Vec<Options> {
        let (all, topic) = (self.subscriptions.by_filter(), &stored.publish.topic);
        let is_wanted = |options: &Options| !options.no_local || stored.sender != Some(self.negotiated.id_digest);
        let only = match source {
            None => self.deliveries.retained.current_filter(),
            Some(Source { channel: QUEUE_CHANNEL, .. }) => {
                let own = matching(all, topic).into_iter().filter(|(filter, _)| shared(filter).is_none());
                return own.map(|(_, subscription)| subscription.options).filter(is_wanted).collect();
            }
            Some(Source { channel, .. }) => self.subscriptions.shared.get(&channel),
        };
        let only = only.filter(|filter| matches(shared(filter).map_or(filter.as_str(), |it| it.filter), topic));
        Vec::from_iter(only.and_then(|filter| all.get(filter)).map(|it| it.options).filter(is_wanted))
    }

    /// Returns `None` if the client does not want the message, or cannot take one of its size.
    fn send(
        &mut self,
        stored: Stored,
        source: Option<Source>,
        free_id: NonZeroU16,
        session: &mut Session,
    ) -> Option<QoS> {
        let matching = self.matching(&stored, source);
        let Stored { mut publish, .. } = stored;
        let position = source.filter(|source| source.channel == QUEUE_CHANNEL).and_then(|source| source.position);
        let resumed = position.and_then(|position| self.deliveries.resumed.get(&position).copied());
        // Overlapping subscriptions get one copy, with their highest QoS and all their identifiers (§3.3.4).
        let granted = || matching.iter().map(|options| options.qos).max_by_key(QoS::value);
        let (qos, id) = match resumed {
            // A repeat keeps its packet id (§4.4), even if the subscription has ended since.
            Some(id) => (QoS::ExactlyOnce, id),
            None => (publish.qos.less_value(granted()?), free_id),
        };
        (publish.qos, publish.packet_id) = (qos, (qos != QoS::AtMostOnce).then_some(id));
        publish.dup = resumed.is_some() || (qos == QoS::AtLeastOnce && source.is_some_and(|source| source.redelivered));
        // A live message loses its flag, unless Retain As Published is set (§3.3.1.3).
        publish.retain = source.is_none() || (publish.retain && matching.iter().any(|it| it.retain_as_published));
        publish.properties.get_or_insert_default().subscription_ids = matching.iter().filter_map(|it| it.id).collect();
        // A message above the client's Maximum Packet Size is dropped as if it had been sent (§3.1.2.11.4).
        let packet =
            self.codec.encode(publish.into()).filter(|packet| packet.len() <= self.negotiated.max_packet_bytes)?;
        if qos != QoS::AtMostOnce {
            let awaits = if qos == QoS::AtLeastOnce { AwaitedPacket::Ack } else { AwaitedPacket::Receipt };
            self.deliveries.in_flight.insert(id, InFlightDelivery { awaits, source });
            self.deliveries.last_id = id.get();
        }
        if qos == QoS::ExactlyOnce && position.and_then(|position| self.deliveries.resumed.remove(&position)).is_none()
        {
            self.barrier.record(Some(PacketId::Sent(id.get(), position)));
        }
        self.barrier.push(packet, session);
        Some(qos)
    }

    pub(crate) fn delivery_acknowledged(&mut self, id: NonZeroU16, session: &mut Session) {
        settle(self.deliveries.land(id, AwaitedPacket::Ack).and_then(|flight| flight.source), session);
    }

    /// `PUBREC`: the client owns the message now, and must never get it again (§4.3.3).
    pub(crate) fn delivery_received(&mut self, ack: &PublishAck, session: &mut Session) {
        let packet_id = ack.packet_id;
        if let Some(flight) = self.deliveries.land(packet_id, AwaitedPacket::Receipt) {
            settle(flight.source, session);
            // Holds `PUBREL` back until the removal is durable.
            self.barrier.record(None);
            self.deliveries
                .in_flight
                .insert(packet_id, InFlightDelivery { awaits: AwaitedPacket::Completion, source: None });
        }
        // A `PUBREC` with an error ends the exchange without `PUBREL`.
        if ack.reason_code as u8 >= FIRST_FAILURE {
            return self.delivery_completed(packet_id);
        }
        // Some clients repeat PUBREC before they get the PUBLISH again. After a PUBREL they would take that for new.
        if self.deliveries.resumed.values().all(|id| *id != packet_id) {
            self.send_release(packet_id, session);
        }
    }

    fn send_release(&mut self, packet_id: NonZeroU16, session: &mut Session) {
        let is_known = self.deliveries.in_flight.contains_key(&packet_id);
        let reason_code = if is_known { PublishAck2Reason::Success } else { PublishAck2Reason::PacketIdNotFound };
        self.respond(Packet::PublishRelease(PublishAck2 { packet_id, reason_code, ..PublishAck2::default() }), session);
    }

    /// `PUBCOMP`: the packet id is free for another message (§4.3.3).
    pub(crate) fn delivery_completed(&mut self, id: NonZeroU16) {
        if self.deliveries.land(id, AwaitedPacket::Completion).is_some() {
            self.barrier.record(Some(PacketId::Completed(id.get())));
        }
    }

    /// Rebuilds the open QoS 2 exchanges of both directions from what the session's queue has stored.
    pub(crate) fn resume_exchanges(&mut self, storage: Storage, ids: Vec<PacketId>) {
        self.publishes.exchanges.session = Some(storage.queue);
        self.deliveries.first_id = Some(first_id_of(storage));
        self.barrier.is_durable = true;
        for step in ids {
            match step {
                PacketId::Opened(id, opening) => self.publishes.exchanges.resume_opened(id, opening),
                PacketId::Received(id) => self.publishes.exchanges.resume_stored(id),
                PacketId::Sent(id, Some(position)) => {
                    self.deliveries.resumed.extend(NonZeroU16::new(id).map(|id| (position, id)))
                }
                PacketId::Sent(id, None) => {
                    let flight = InFlightDelivery { awaits: AwaitedPacket::Completion, source: None };
                    self.deliveries.in_flight.extend(NonZeroU16::new(id).map(|id| (id, flight)));
                }
                PacketId::Released(_) | PacketId::Completed(_) => {}
            }
        }
    }

    /// A resumed session sends its unacknowledged `PUBREL` packets again (§4.4). Nothing else is in flight yet.
    pub(crate) fn repeat_releases(&mut self, session: &mut Session) {
        for id in self.deliveries.in_flight.keys().copied().collect::<Vec<_>>() {
            self.send_release(id, session);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_session_that_is_restored_in_place_never_has_the_packet_ids_of_its_original() {
        let ids = |is_restored_in_place| -> BTreeSet<u16> {
            let storage = |n: u32| Storage { queue: 7, incarnation: n / 32, nonce: n.into(), is_restored_in_place };
            (0..128).map(storage).map(first_id_of).flat_map(|first| first..=first + (IDS_IN_RANGE - 1)).collect()
        };
        assert!(ids(true).is_disjoint(&ids(false)));
    }
}
