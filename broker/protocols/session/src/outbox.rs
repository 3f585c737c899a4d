//! Buffers a client connection's output, such as bytes to send to the client and requests to the broker's engine.
//!
//! Events for the connection's protocol adapter are buffered here too.

use std::collections::VecDeque;

use bytes::{BufMut, Bytes, BytesMut};
use holdfast_amqp_codec::{
    ContentHeader, FieldTable, FieldValue, Method, Properties, ShortStr, body_frames, write_body_frame,
    write_frame_end, write_heartbeat,
};

use crate::adapter::{Event, Message};
use crate::{ChannelId, Config, Needs, QueuePosition, Request, Settle, TaggedPosition, Turn};

/// Body frames with at least this many payload bytes are sent without copying. Smaller payloads are copied behind their
/// frame headers.
const COPY_LIMIT_BYTES: usize = 16 << 10;
/// The size of the buffers for the client's bytes while many wait.
const BUFFER_BYTES: usize = 128 << 10;
/// Space for a usual method with its names.
const METHOD_BYTES: usize = 128;

#[derive(Debug)]
pub(crate) struct Shared {
    pub config: Config,
    pub out: Outbox,
    pub client: Client,
    pub turn: Turn,
    /// See [`crate::Connection::set_max_unread`].
    pub max_unread_bytes: u64,
    /// Bytes of incomplete messages, of open transactions, and of input that waits for the answer to an earlier call.
    pub held_bytes: usize,
    /// The part of `held_bytes` that waits for the answer to an earlier call.
    pub waiting_bytes: usize,
    /// See [`crate::Connection::take_kept_count`].
    pub kept_publishes: usize,
    /// See [`crate::Connection::hang_up`].
    pub has_hung_up: bool,
    /// Bytes of deliveries held back by channel-wide prefetch limits.
    pub held_delivery_bytes: usize,
    /// The earliest deadline of a channel that waits for confirms before it ends. The channel may have ended already.
    pub ends_by_us: Option<u64>,
}

impl Shared {
    /// Notes that a failed channel must end by this time.
    pub fn end_by(&mut self, by_us: u64) {
        self.ends_by_us = Some(self.ends_by_us.map_or(by_us, |first_us| first_us.min(by_us)));
    }
}

/// Data that the client sent in the handshake.
#[derive(Debug, Default)]
pub(crate) struct Client {
    pub user: Option<ShortStr>,
    /// Whether the client may publish with any `user_id`.
    pub is_impersonator: bool,
    pub vhost: Option<ShortStr>,
    pub properties: Option<FieldTable>,
    pub mechanism: &'static str,
    pub reads_authentication_failure: bool,
    pub reads_cancel: bool,
    pub reads_blocked: bool,
    pub needs: Needs,
    /// Whether only the `Origin` of its WebSocket request keeps it from a login without a password.
    pub is_untrusted_page: bool,
    /// See [`crate::Connection::has_bad_sasl`].
    pub has_bad_sasl: bool,
    /// See [`crate::Connection::client_closes_socket`].
    pub closes_socket: bool,
    pub device: Option<Box<crate::adapter::MqttLogin>>,
    /// See [`crate::Connection::subscription_qos`].
    pub subscription_qos: Option<u8>,
}

impl Client {
    /// Stores the client's properties, and reads its capabilities from them.
    pub fn introduce(&mut self, properties: FieldTable) {
        let capabilities = match properties.get("capabilities") {
            Some(FieldValue::Table(table)) => table,
            _ => FieldTable::default(),
        };
        let can = |name| capabilities.get(name) == Some(FieldValue::Bool(true));
        self.reads_authentication_failure = can("authentication_failure_close");
        self.reads_cancel = can("consumer_cancel_notify");
        self.reads_blocked = can("connection.blocked");
        self.properties = Some(properties);
    }
}

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    requests: VecDeque<Request>,
    /// For an adapter, methods are not encoded, but wait here.
    events: Option<VecDeque<Event>>,
    /// The size of the deliveries in `events`.
    event_bytes: usize,
    ready: VecDeque<Bytes>,
    tail: BytesMut,
    ready_bytes: usize,
    /// The size of the buffers that were allocated since nothing was queued. The next one is larger the more there are.
    copied_bytes: usize,
    /// Bytes that were handed out since the connection began.
    transmitted: u64,
    /// The position in all output up to which nothing counts as unread. See [`crate::request_gate`].
    exempt: u64,
    /// Settlements of no-ack deliveries whose bytes are still queued here.
    handed: Vec<Settle>,
    /// See [`crate::Connection::take_positions`].
    pub positions: Vec<TaggedPosition>,
    /// Channels with results of publishes that are not yet sent as confirms.
    pub confirming: Vec<u16>,
    /// Largest frame to the client, in bytes, frame overhead included; 0 = no limit.
    pub frame_max: u32,
}

impl Outbox {
    pub fn request(&mut self, request: Request) {
        self.requests.push_back(request);
    }

    /// Adds a settlement. If the last request settles the deliveries right before these, that request is extended
    /// instead.
    pub fn settle(&mut self, settle: Settle) {
        if let Some(Request::Settle(last)) = self.requests.back_mut()
            && extend(last, &settle)
        {
            return;
        }
        self.requests.push_back(Request::Settle(settle));
    }

    /// Adds a settlement that takes effect once all bytes queued so far were handed out.
    pub fn settle_when_sent(&mut self, settle: Settle) {
        if !self.handed.last_mut().is_some_and(|last| extend(last, &settle)) {
            self.handed.push(settle);
        }
    }

    /// Settles the queued no-ack deliveries of one channel, or of all. Called before an error closes the channel or the
    /// connection. The client still receives these deliveries, because they are sent before the error.
    pub fn settle_handed(&mut self, channel: Option<ChannelId>) {
        let of_it = self.handed.extract_if(.., |settle| channel.is_none_or(|id| settle.channel == id));
        self.requests.extend(of_it.map(Request::Settle));
    }

    /// Drops requests of a channel that the engine has not polled yet.
    pub fn drop_requests_of(&mut self, id: ChannelId) {
        self.requests.retain(|request| !request.is_of(id));
    }

    pub fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    pub fn request_count(&self) -> usize {
        self.requests.len()
    }

    pub fn next_request(&mut self) -> Option<Request> {
        self.requests.pop_front()
    }

    /// Begins a new buffer if the present one lacks space, since growing it would copy its bytes again.
    fn reserve(&mut self, bytes: usize) {
        if self.tail.capacity() - self.tail.len() < bytes {
            self.seal();
            self.tail = BytesMut::with_capacity(bytes.max(BUFFER_BYTES.min(3 * self.copied_bytes)));
            self.copied_bytes += self.tail.capacity();
        }
    }

    pub fn keep_events(&mut self) {
        self.events = Some(VecDeque::new());
    }

    pub fn event(&mut self, event: Event) {
        self.events.get_or_insert_default().push_back(event);
    }

    pub fn has_events(&self) -> bool {
        self.events.as_ref().is_some_and(|events| !events.is_empty())
    }

    pub fn next_event(&mut self) -> Option<Event> {
        let event = self.events.as_mut()?.pop_front()?;
        if let Event::Delivered { message, .. } = &event {
            self.event_bytes -= message.size_bytes();
        }
        Some(event)
    }

    pub fn method(&mut self, channel: u16, method: &Method) {
        if let Some(events) = &mut self.events {
            return events.extend(Event::of(channel, method));
        }
        self.reserve(METHOD_BYTES / 2);
        method.encode(channel, &mut self.tail);
    }

    pub fn content(&mut self, channel: u16, method: &Method, properties: &[u8], body: &Bytes) {
        let copied = if body.len() < COPY_LIMIT_BYTES { body.len() } else { 0 };
        self.reserve(METHOD_BYTES + ContentHeader::frame_bytes(properties.len()) + copied);
        method.encode(channel, &mut self.tail);
        ContentHeader::encode(channel, body.len() as u64, properties, &mut self.tail);
        for piece in body_frames(body, self.frame_max) {
            write_body_frame(channel, piece.len(), &mut self.tail);
            if piece.len() < COPY_LIMIT_BYTES {
                self.tail.put_slice(&piece);
            } else {
                self.seal();
                self.ready_bytes += piece.len();
                self.ready.push_back(piece);
            }
            write_frame_end(&mut self.tail);
        }
    }

    /// Queues a message from a queue. `method` is `basic.deliver` or `basic.get-ok`.
    pub fn delivery(
        &mut self,
        channel: u16,
        method: &Method,
        properties: &Bytes,
        body: &Bytes,
        position: Option<QueuePosition>,
    ) {
        if self.events.is_some()
            && let Method::BasicDeliver { delivery_tag: tag, redelivered, exchange, routing_key, .. } = method.clone()
        {
            let properties = Properties::parse(properties.clone()).unwrap_or_default();
            let message = Message { exchange, routing_key, properties, body: body.clone() };
            self.event_bytes += message.size_bytes();
            return self.event(Event::Delivered { channel, tag, redelivered, message, position });
        }
        if let Some(position) = position
            && let Method::BasicDeliver { delivery_tag, .. } | Method::BasicGetOk { delivery_tag, .. } = *method
        {
            self.positions.push(TaggedPosition { delivery_tag, position });
        }
        self.content(channel, method, properties, body);
        self.exempt_up_to(self.position());
    }

    /// The number of all bytes that were written for the client so far.
    #[inline]
    pub fn position(&self) -> u64 {
        self.transmitted + (self.ready_bytes + self.tail.len()) as u64
    }

    #[inline]
    pub fn exempt_up_to(&mut self, position: u64) {
        self.exempt = self.exempt.max(position);
    }

    #[inline]
    pub fn counted_bytes(&self) -> u64 {
        self.position().saturating_sub(self.exempt)
    }

    pub fn heartbeat(&mut self) {
        if self.events.is_some() { self.event(Event::Heartbeat) } else { write_heartbeat(&mut self.tail) }
    }

    pub fn raw(&mut self, bytes: &[u8]) {
        self.reserve(bytes.len());
        self.tail.put_slice(bytes);
    }

    pub fn queued_bytes(&self) -> usize {
        self.ready_bytes + self.tail.len() + self.event_bytes
    }

    /// Returns the next bytes for the client. Settles the no-ack deliveries once all bytes are handed out.
    pub fn transmit(&mut self) -> Option<Bytes> {
        let bytes = match self.ready.pop_front() {
            Some(bytes) => {
                self.ready_bytes -= bytes.len();
                bytes
            }
            None if self.tail.is_empty() => return None,
            None => std::mem::take(&mut self.tail).freeze(),
        };
        self.transmitted += bytes.len() as u64;
        if self.queued_bytes() == 0 {
            self.copied_bytes = 0;
            self.requests.extend(self.handed.drain(..).map(Request::Settle));
        }
        Some(bytes)
    }

    fn seal(&mut self) {
        if !self.tail.is_empty() {
            self.ready_bytes += self.tail.len();
            self.ready.push_back(self.tail.split().freeze());
        }
    }

    pub fn shrink(&mut self) {
        self.requests.shrink_to_fit();
        self.ready.shrink_to_fit();
        self.events.iter_mut().for_each(|events| events.shrink_to_fit());
    }

    /// Drops the pending settlements. The connection has ended, and the engine returns all deliveries to their queues.
    pub fn forget_handed(&mut self) {
        self.handed.clear();
    }
}

/// Extends `last` by `next` if `next` continues its range for the same consumer, queue and outcome.
pub(crate) fn extend(last: &mut Settle, next: &Settle) -> bool {
    let continues = last.channel == next.channel
        && last.consumer == next.consumer
        && last.queue == next.queue
        && last.outcome == next.outcome
        && last.last.checked_add(1) == Some(next.first);
    if continues {
        last.last = next.last;
    }
    continues
}
