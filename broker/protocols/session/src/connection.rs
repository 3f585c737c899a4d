//! The state machine of one AMQP 0-9-1 client connection, without I/O.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, FrameDecoder, Method, MethodId, Properties, ReplyCode, ShortStr};

use crate::adapter::amqp1_links::LinkEvent;
use crate::adapter::driver::Driver;
use crate::channel::{Channel, Stage};
use crate::frame_assembly::{Input, PUBLISH};
use crate::heartbeat::Heartbeat;
use crate::outbox::{Client, Outbox, Shared};
use crate::{AmqpError, ChannelId, Config, Delivery, LostReason, Refusal, Reply, Request, Settle, Turn};

/// The frame of `connection.close-ok`. After a framing error, the broker searches the input for these bytes.
const CLOSE_OK_FRAME: &[u8] = b"\x01\x00\x00\x00\x00\x00\x04\x00\x0a\x00\x33\xce";

/// See [`Connection::decode_lazily`].
const MAX_LAZY_REQUESTS: usize = 32;

/// One client connection, without I/O. Times are microseconds on a monotonic clock.
///
/// The caller passes in received bytes, timeouts and the engine's answers. After each of them it calls `poll_request`
/// and `poll_transmit` until both return `None`. `poll_transmit` can create new requests, since no-ack deliveries are
/// settled when they are sent.
#[derive(Debug)]
pub struct Connection {
    pub(crate) shared: Shared,
    pub(crate) phase: Phase,
    pub(crate) heartbeat: Heartbeat,
    pub(crate) decoder: FrameDecoder,
    /// Present if the client speaks another protocol.
    pub(crate) driver: Option<Box<Driver>>,
    /// Boxed, because a map allocates space for eleven values at once.
    pub(crate) channels: BTreeMap<u16, Box<Channel>>,
    pub(crate) generations: u32,
    /// The channel of the last frame. Only its incomplete message may still refer to a receive buffer.
    pub(crate) last_channel: u16,
    pub(crate) channel_max: u16,
    /// Largest frame from the client, in bytes, frame overhead included; 0 = no limit.
    pub(crate) frame_max: u32,
    paused: bool,
    pub(crate) decodes_lazily: bool,
    /// Whether decoding has stopped before the end of the input.
    pub(crate) has_stopped_decoding: bool,
    /// After a framing error, the input can no longer be split into frames.
    pub(crate) framing_lost: bool,
    blocked: bool,
    pub(crate) updating_secret: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Waits for the protocol header.
    Header { deadline_us: u64 },
    /// Waits for `connection.start-ok`.
    Start { deadline_us: u64 },
    /// Waits for the engine to check the login.
    Authenticating { deadline_us: u64 },
    /// Waits for `connection.tune-ok`.
    Tuning { deadline_us: u64 },
    /// Waits for `connection.open`.
    Opening { deadline_us: u64 },
    /// Waits for the engine to open the virtual host.
    OpeningVhost { deadline_us: u64 },
    /// In use.
    Open,
    /// The client has closed the connection, and calls of its channels are still unanswered.
    Draining,
    /// The client has closed the connection, and its publishes are not all durable yet.
    ClientClosing,
    /// The broker has closed the connection and waits for the client's close-ok.
    Closing { deadline_us: u64 },
    /// Nothing more is read or sent.
    Closed,
}

impl Connection {
    /// For a client that has just connected.
    pub fn new(config: Config, now_us: u64) -> Connection {
        let frame_max = crate::handshake::FIRST_FRAME_MAX + config.token_max_bytes;
        let deadline_us = now_us.saturating_add(config.handshake_timeout_us);
        Connection {
            shared: Shared {
                config,
                out: Outbox::default(),
                client: Client::default(),
                turn: Turn::default(),
                max_unread_bytes: u64::MAX,
                held_bytes: 0,
                waiting_bytes: 0,
                kept_publishes: 0,
                has_hung_up: false,
                held_delivery_bytes: 0,
                ends_by_us: None,
            },
            phase: Phase::Header { deadline_us },
            heartbeat: Heartbeat::new(now_us),
            decoder: FrameDecoder::new(),
            driver: None,
            channels: BTreeMap::new(),
            generations: 0,
            last_channel: 0,
            channel_max: 0,
            frame_max,
            paused: false,
            decodes_lazily: false,
            has_stopped_decoding: false,
            framing_lost: false,
            blocked: false,
            updating_secret: false,
        }
    }

    pub fn handle_bytes(&mut self, bytes: Bytes, now_us: u64) {
        self.heartbeat.received(now_us);
        if self.framing_lost {
            if bytes.ends_with(CLOSE_OK_FRAME) {
                self.phase = Phase::Closed;
            }
            return;
        }
        if !matches!(self.phase, Phase::Closed | Phase::Draining | Phase::ClientClosing) {
            if self.driver.is_some() {
                self.feed_adapter(&bytes)
            } else {
                self.decoder.feed(bytes)
            }
            self.process(now_us);
        }
    }

    pub fn poll_request(&mut self) -> Option<Request> {
        if self.driver.is_some() && !self.shared.out.has_requests() {
            self.drive();
        } else if self.has_stopped_decoding && !self.shared.out.has_requests() {
            self.process(self.heartbeat.last_received_us());
        }
        if self.holds_requests() {
            return None;
        }
        self.shared.out.next_request().inspect(|request| self.shared.turn.spend(request.work()))
    }

    /// From now on, input is decoded only a few requests ahead of `poll_request`. A caller that keeps requests can then
    /// pause in time: small ones take many times the memory of their bytes. Nor is input decoded past a publish that
    /// waits in its channel, so no acknowledgement of another channel overtakes it.
    pub fn decode_lazily(&mut self) {
        self.decodes_lazily = true;
    }

    /// Returns the next bytes for the client. No-ack deliveries in them now count as settled.
    pub fn poll_transmit(&mut self, now_us: u64) -> Option<Bytes> {
        self.flush_confirms();
        self.drive();
        let bytes = self.shared.out.transmit()?;
        self.heartbeat.sent(now_us);
        Some(bytes)
    }

    /// The time at which `handle_timeout` must be called.
    pub fn poll_timeout(&self) -> Option<u64> {
        match self.phase {
            Phase::Header { deadline_us }
            | Phase::Start { deadline_us }
            | Phase::Authenticating { deadline_us }
            | Phase::Tuning { deadline_us }
            | Phase::Opening { deadline_us }
            | Phase::OpeningVhost { deadline_us }
            | Phase::Closing { deadline_us } => Some(deadline_us),
            Phase::Open => {
                // An adapter that is unblocked makes requests without any new input.
                let of_adapter = self
                    .adapter()
                    .and_then(|adapter| if self.shared.out.has_requests() { Some(0) } else { adapter.deadline_us() });
                self.heartbeat.next_due().into_iter().chain(self.shared.ends_by_us).chain(of_adapter).min()
            }
            Phase::Draining | Phase::ClientClosing => self.heartbeat.next_due(),
            Phase::Closed => None,
        }
    }

    /// Sends heartbeats and enforces deadlines.
    pub fn handle_timeout(&mut self, now_us: u64) {
        match self.phase {
            Phase::Closing { deadline_us } if now_us >= deadline_us => self.phase = Phase::Closed,
            Phase::Closing { .. } | Phase::Closed => {}
            Phase::Open | Phase::Draining | Phase::ClientClosing => {
                if self.phase == Phase::Open {
                    self.end_overdue_channels(now_us);
                    self.set_time(now_us);
                    self.drive();
                }
                // While input is not read, the client's heartbeats cannot be seen. They do not count as missing.
                if self.phase != Phase::Open || !self.wants_input() || self.shared.has_hung_up {
                    self.heartbeat.received(now_us);
                }
                if self.heartbeat.is_lost(now_us) {
                    return self.lose(LostReason::Heartbeat);
                }
                if self.heartbeat.must_send(now_us) {
                    self.shared.out.heartbeat();
                    self.heartbeat.sent(now_us);
                }
            }
            _ if self.poll_timeout().is_some_and(|deadline_us| now_us >= deadline_us) => {
                self.lose(LostReason::HandshakeTimeout);
            }
            _ => {}
        }
    }

    /// Gives back the memory that a burst has left unused. Call it now and then.
    pub fn shrink(&mut self) {
        self.shared.out.shrink();
    }

    /// Nothing more will be read or sent. The caller then drains `poll_transmit` and closes the socket.
    pub fn is_closed(&self) -> bool {
        self.phase == Phase::Closed
    }

    /// Whether the client's close was answered, and the socket must stay open until the client closes it. Libraries
    /// such as amqp091-go report an error if the socket ends before they have handled the answer.
    pub fn client_closes_socket(&self) -> bool {
        self.shared.client.closes_socket
    }

    /// True from `connection.open-ok` until the connection begins to close.
    pub fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// False while the caller should not read the socket. Either reading is paused, an answer of the engine is needed
    /// first, too many bytes are held, too much output is unread, or the turn is over.
    pub fn wants_input(&self) -> bool {
        match self.phase {
            Phase::Authenticating { .. } | Phase::OpeningVhost { .. } => false,
            _ if self.holds_requests() => false,
            Phase::Open if self.driver.as_deref().is_some_and(Driver::is_congested) => false,
            Phase::Open if self.decodes_lazily && self.shared.out.request_count() >= MAX_LAZY_REQUESTS => false,
            Phase::Open if self.decodes_lazily && self.has_postponed_publish() => false,
            Phase::Open => !self.paused && self.shared.held_bytes < self.shared.config.assembly_max_bytes,
            _ => true,
        }
    }

    fn has_postponed_publish(&self) -> bool {
        let publishes = |input: &Input| matches!(input, Input::Publish(_) | Input::Method(Method::TxCommit {}));
        self.shared.waiting_bytes > 0 && self.channels.values().any(|it| it.backlog.back().is_some_and(publishes))
    }

    /// Pauses or resumes reading from the client, for example because too many of its messages are unconfirmed. While
    /// paused, the session keeps bytes that are passed in, and the client's heartbeats do not count as missing.
    pub fn set_reading_paused(&mut self, paused: bool, now_us: u64) {
        if self.paused && !paused {
            self.heartbeat.received(now_us);
        }
        self.paused = paused;
        self.process(now_us);
    }

    /// Bytes that wait for `poll_transmit`.
    pub fn queued_bytes(&self) -> usize {
        self.shared.out.queued_bytes()
    }

    /// Bytes of deliveries held back by channel-wide prefetch limits.
    pub fn held_delivery_bytes(&self) -> usize {
        self.shared.held_delivery_bytes
    }

    /// Bytes of incomplete messages and open transactions. They are held until the client sends more.
    pub fn assembling_bytes(&self) -> usize {
        self.shared.held_bytes - self.shared.waiting_bytes + self.driver.as_deref().map_or(0, Driver::assembling_bytes)
    }

    /// How many publishes transactions have kept since the last call. No request tells of them before the commit.
    pub fn take_kept_count(&mut self) -> usize {
        std::mem::take(&mut self.shared.kept_publishes)
    }

    /// The last `count` publishes of each open transaction.
    pub fn last_kept(&self, count: usize) -> impl Iterator<Item = &crate::Publish> {
        let open = self.channels.values().filter_map(|channel| channel.transaction.as_ref());
        open.flat_map(move |transaction| transaction.publishes.iter().rev().take(count))
    }

    /// Bytes of methods and publishes that wait until an earlier call is answered.
    pub fn waiting_bytes(&self) -> usize {
        self.shared.waiting_bytes + self.driver.as_deref().map_or(0, Driver::unread_bytes)
    }

    /// Takes the engine's answer to [`Request::UpdateSecret`].
    pub fn reply_secret_updated(&mut self, result: Result<(), Refusal>) {
        if !std::mem::take(&mut self.updating_secret) {
            return;
        }
        match result {
            Ok(()) if self.needs().individual_results => self.shared.notify_link(0, LinkEvent::SecretUpdated),
            Ok(()) => self.shared.out.method(0, &Method::ConnectionUpdateSecretOk {}),
            Err(Refusal { code, text }) => {
                // The client has just sent the request, so the time of its last input can stand for the present time.
                let now_us = self.heartbeat.last_received_us();
                self.fail(0, AmqpError::new(code, text, MethodId { class: 10, method: 70 }), now_us);
            }
        }
    }

    /// Takes the engine's answer to [`Request::CloseConnection`]: all publishes are durable. Sends
    /// `connection.close-ok`.
    pub fn reply_connection_closed(&mut self) {
        if self.phase == Phase::ClientClosing {
            self.flush_confirms();
            self.shared.out.method(0, &Method::ConnectionCloseOk {});
            self.phase = Phase::Closed;
            // With WebSocket, the server closes first (RFC 6455 §7.1.1).
            let is_websocket = self.driver.as_deref().is_some_and(Driver::is_websocket);
            self.shared.client.closes_socket = !self.needs().broker_closes_socket && !is_websocket;
        }
    }

    /// Takes the engine's answer to the pending call or `CloseChannel` of a channel. Ignored if the channel no longer
    /// exists.
    pub fn reply(&mut self, channel: ChannelId, reply: Reply, now_us: u64) {
        if self.close_failed_channel(channel, &reply) {
            return;
        }
        let Some(known) = live(&mut self.channels, channel) else { return };
        let for_link = (self.shared.client.needs.individual_results && known.waiting.is_some()).then(|| reply.clone());
        let result = match known.reply(reply, &mut self.shared) {
            Ok(true) => {
                known.abandon(&mut self.shared);
                self.channels.remove(&channel.number);
                Ok(())
            }
            Ok(false) => known.resume(&mut self.shared),
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            self.fail(channel.number, error, now_us);
        }
        if let Err(error) = self.check_held(channel.number) {
            self.fail(channel.number, error, now_us);
        }
        if let Some(reply) = for_link {
            self.link_replied(channel.number, reply);
        }
        self.finish_draining();
        self.process(now_us);
    }

    /// Handles the reply for a failed channel that the client has closed too. The client now gets its close-ok, since
    /// everything before the failure is durable. Returns false if the reply is for something else.
    fn close_failed_channel(&mut self, id: ChannelId, reply: &Reply) -> bool {
        let failed =
            |channel: &Channel| channel.id == id && channel.is_closed_by_client && channel.stage == Stage::Failed;
        let is_done = *reply == Reply::Done && self.channels.get(&id.number).is_some_and(|channel| failed(channel));
        if is_done {
            self.channels.remove(&id.number);
            self.shared.out.method(id.number, &Method::ChannelCloseOk {});
        }
        is_done
    }

    /// The publish is durable in all queues to which it was routed. Confirms may arrive in any order. Returns whether
    /// the client gets a confirm.
    pub fn confirm(&mut self, channel: ChannelId, seq: u64) -> bool {
        self.resolve(channel, seq, true)
    }

    /// The publish was refused or lost. In confirm mode, the client gets `basic.nack`.
    pub fn reject_publish(&mut self, channel: ChannelId, seq: u64) {
        self.resolve(channel, seq, false);
    }

    fn resolve(&mut self, channel: ChannelId, seq: u64, accepted: bool) -> bool {
        let Some(known) = live(&mut self.channels, channel) else { return false };
        let is_awaited = known.resolve(seq, accepted, &mut self.shared);
        if let Some(error) = known.due_failure() {
            self.fail_channel(channel, error);
        }
        is_awaited
    }

    /// Ends a channel with a soft error. Called only when the error need not wait for confirms of earlier publishes. So
    /// no deadline starts, and the time of the client's last input can stand for the present time.
    fn fail_channel(&mut self, channel: ChannelId, error: AmqpError) {
        let now_us = self.heartbeat.last_received_us();
        self.fail(channel.number, error, now_us);
    }

    /// Returns an unroutable mandatory message to the client (code 312). Must be called before `confirm`.
    pub fn return_message(
        &mut self,
        channel: ChannelId,
        exchange: &ShortStr,
        routing_key: &ShortStr,
        properties: &Properties,
        body: &Bytes,
    ) {
        self.return_with(channel, ReplyCode::NoRoute, exchange, routing_key, properties, body);
    }

    /// Sends a `basic.return` with this code.
    pub fn return_with(
        &mut self,
        channel: ChannelId,
        code: ReplyCode,
        exchange: &ShortStr,
        routing_key: &ShortStr,
        properties: &Properties,
        body: &Bytes,
    ) {
        if live(&mut self.channels, channel).is_none() {
            return;
        }
        if self.driver.is_some() {
            let returned = crate::adapter::Event::Link { channel: channel.number, event: LinkEvent::Returned };
            return self.shared.out.event(returned);
        }
        let method = Method::BasicReturn {
            reply_code: code.number(),
            reply_text: ShortStr::from_static(code.name()),
            exchange: exchange.clone(),
            routing_key: routing_key.clone(),
        };
        self.shared.out.content(channel.number, &method, properties.as_bytes(), body);
    }

    /// Whether deliveries on this channel still reach the client's program. After the client has sent a close, it
    /// ignores them.
    pub fn takes_deliveries(&self, channel: ChannelId) -> bool {
        let known = self.channels.get(&channel.number).filter(|known| known.id == channel);
        self.phase == Phase::Open
            && !self.shared.has_hung_up
            && known.is_some_and(|known| known.stage == Stage::Open && !known.closes_later)
    }

    /// Whether an error has ended this channel, or is about to end it. The client then cannot be told that a publish
    /// was refused.
    pub fn has_failed(&self, channel: ChannelId) -> bool {
        let known = self.channels.get(&channel.number).filter(|known| known.id == channel);
        known.is_none_or(|known| !matches!(known.stage, Stage::Open | Stage::Closing))
    }

    /// Sends a message to a consumer. If the consumer no longer exists, the message returns to its queue. If the
    /// channel or connection is no longer open, does nothing: the queue takes the message back when it is told of the
    /// end.
    pub fn deliver(&mut self, channel: ChannelId, consumer: u32, delivery: Delivery) {
        if self.phase != Phase::Open || self.shared.has_hung_up {
            return;
        }
        let Some(known) = live(&mut self.channels, channel) else { return };
        if let Err(error) = known.deliver(consumer, delivery, &mut self.shared) {
            self.fail_channel(channel, error);
        }
    }

    /// Ends a consumer whose queue was deleted or lost. Clients that support it get `basic.cancel`.
    pub fn cancel_consumer(&mut self, channel: ChannelId, consumer: u32) {
        if let Some(known) = live(&mut self.channels, channel) {
            known.cancel_consumer(consumer, &mut self.shared);
        }
    }

    /// Fails a publish with an error such as 404 (no exchange) or 403, which closes the channel or connection. Later
    /// requests of the channel are dropped if the engine has not polled them yet, as in RabbitMQ.
    pub fn fail_publish(&mut self, channel: ChannelId, seq: u64, refusal: Refusal, now_us: u64) {
        let Some(known) = live(&mut self.channels, channel) else { return };
        if let Some(confirms) = &mut known.confirms {
            confirms.forget_from(seq);
        }
        self.shared.out.drop_requests_of(channel);
        self.fail(channel.number, AmqpError::new(refusal.code, refusal.text, PUBLISH), now_us);
    }

    /// Closes a channel with an error that no method of the client has caused.
    pub fn close_channel(&mut self, channel: ChannelId, refusal: Refusal, now_us: u64) {
        if live(&mut self.channels, channel).is_some() {
            self.fail(channel.number, AmqpError::new(refusal.code, refusal.text, MethodId::NONE), now_us);
        }
    }

    /// The number of the oldest unacknowledged delivery. `consumer` can also be the number of a `basic.get`.
    pub fn oldest_unacked(&self, channel: ChannelId, consumer: u32) -> Option<u64> {
        let known = self.channels.get(&channel.number).filter(|known| known.id == channel)?;
        let of_it = known.unacked.runs().filter(|run| run.handle.consumer == consumer);
        of_it.map(|run| run.handle.number).min()
    }

    /// The numbers of a channel's consumers and `basic.get`s that have unacknowledged deliveries.
    pub fn holders(&self, channel: ChannelId) -> std::collections::BTreeSet<u32> {
        let known = self.channels.get(&channel.number).filter(|known| known.id == channel);
        known.into_iter().flat_map(|known| known.unacked.runs()).map(|run| run.handle.consumer).collect()
    }

    /// Closes the connection from the broker's side, for example with 320 CONNECTION_FORCED at shutdown.
    pub fn close(&mut self, refusal: Refusal, now_us: u64) {
        self.fail(0, AmqpError::new(refusal.code, refusal.text, MethodId::NONE), now_us);
    }

    pub fn is_blocked(&self) -> bool {
        self.blocked
    }

    /// Sends `connection.blocked`, or `connection.unblocked` for `None`, to clients that support it. Does nothing if
    /// the state has not changed.
    pub fn set_blocked(&mut self, reason: Option<&str>) {
        if self.blocked == reason.is_some() || self.phase != Phase::Open {
            return;
        }
        self.blocked = reason.is_some();
        if self.needs().individual_results {
            self.shared.notify_link(0, LinkEvent::Blocked(self.blocked));
        }
        self.drive();
        if self.shared.client.reads_blocked {
            let method = match reason {
                Some(reason) => Method::ConnectionBlocked { reason: ShortStr::truncated(reason) },
                None => Method::ConnectionUnblocked {},
            };
            self.shared.out.method(0, &method);
        }
    }

    /// How many more unacknowledged deliveries a channel allows. `None` if `basic.qos` with global=true has set no
    /// limit.
    pub fn channel_capacity(&self, channel: ChannelId) -> Option<u64> {
        self.channels.get(&channel.number).filter(|known| known.id == channel)?.prefetch_capacity()
    }

    /// Removes the deliveries that a channel's prefetch limit holds back. Returns the settlements that give them back
    /// to their queues, so that other consumers can get them.
    pub fn take_held(&mut self, channel: ChannelId) -> Vec<Settle> {
        live(&mut self.channels, channel).map(|known| known.take_held(&mut self.shared)).unwrap_or_default()
    }

    /// The queues of this channel's deliveries that are unsettled, or settled only in an open transaction. A queue can
    /// occur several times.
    pub fn unsettled(&self, channel: ChannelId) -> impl Iterator<Item = u64> {
        self.channels
            .get(&channel.number)
            .filter(|known| known.id == channel)
            .into_iter()
            .flat_map(|known| known.unsettled())
    }

    /// The number of records that a channel keeps of its unacknowledged deliveries. Consecutive ones share a record.
    pub fn unacked_runs(&self, channel: ChannelId) -> usize {
        self.channels
            .get(&channel.number)
            .filter(|known| known.id == channel)
            .map_or(0, |known| known.unacked.runs().len())
    }

    pub fn user(&self) -> Option<&ShortStr> {
        self.shared.client.user.as_ref()
    }

    pub fn vhost(&self) -> Option<&ShortStr> {
        self.shared.client.vhost.as_ref()
    }

    /// The properties that the client sent in the handshake.
    pub fn client_properties(&self) -> Option<&FieldTable> {
        self.shared.client.properties.as_ref()
    }
}

/// The channel with this id, unless it no longer exists or has failed.
fn live(channels: &mut BTreeMap<u16, Box<Channel>>, id: ChannelId) -> Option<&mut Channel> {
    channels.get_mut(&id.number).map(Box::as_mut).filter(|channel| channel.id == id && channel.stage != Stage::Failed)
}

impl Connection {
    /// A soft error closes the channel. A hard error, or any error on channel 0, closes the connection.
    pub(crate) fn fail(&mut self, number: u16, error: AmqpError, now_us: u64) {
        if matches!(self.phase, Phase::Closing { .. } | Phase::Closed) {
            return;
        }
        let is_hard = (error.code.is_hard() && !self.needs().individual_results) || number == 0;
        if self.phase == Phase::ClientClosing && !is_hard {
            return;
        }
        self.flush_confirms();
        if let (false, Some(channel)) = (is_hard, self.channels.get_mut(&number)) {
            if !channel.fail_once_confirmed(&error, &mut self.shared, now_us) {
                channel.fail(error, &mut self.shared);
            }
            return self.finish_draining();
        }
        let method = Method::ConnectionClose {
            reply_code: error.code.number(),
            reply_text: error.reply_text(),
            class_id: error.method.class,
            method_id: error.method.method,
        };
        self.shared.out.settle_handed(None);
        self.shared.out.method(0, &method);
        let expects_sasl = matches!(self.phase, Phase::Start { .. }) && (self.driver.is_none() || self.needs().sasl);
        self.shared.client.has_bad_sasl = expects_sasl && error.code != ReplyCode::ConnectionForced;
        self.lose(LostReason::Error(error));
        // If the client has closed the connection too, it gets no close-ok. A close-ok would tell it that its publishes
        // are durable.
        let deadline_us = now_us.saturating_add(self.shared.config.close_timeout_us);
        self.phase = Phase::Closing { deadline_us };
    }

    /// Ends the connection at once. Output that is already queued may still be sent.
    pub(crate) fn lose(&mut self, why: LostReason) {
        if self.phase == Phase::Closed {
            return;
        }
        for mut channel in std::mem::take(&mut self.channels).into_values() {
            channel.return_held(&mut self.shared);
            channel.return_uncounted(&mut self.shared);
        }
        self.shared.held_bytes = 0;
        self.shared.waiting_bytes = 0;
        self.shared.held_delivery_bytes = 0;
        self.shared.out.forget_handed();
        self.shared.out.request(Request::ConnectionLost { why });
        self.phase = Phase::Closed;
    }

    pub(crate) fn flush_confirms(&mut self) {
        for at in 0..self.shared.out.confirming.len() {
            if let Some(channel) = self.channels.get_mut(&self.shared.out.confirming[at]) {
                channel.flush_confirms(&mut self.shared);
            }
        }
        self.shared.out.confirming.clear();
    }
}

#[cfg(test)]
#[path = "connection_tests/mod.rs"]
mod tests;
