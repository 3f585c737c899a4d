//! A simulated AMQP producer or consumer, which records what it sends and receives so that lost messages are detected.
//!
//! It does no I/O. The record is called the ledger.
//!
//! The client exchanges real AMQP frames through `holdfast-amqp-codec`. When its connection ends, or a reply takes too long,
//! the client reports that, and the world connects it to the next member.

mod amqp1;
mod consumer_acks;
mod long_ttl_queue;
mod message_mover;
mod openwire;
mod poison_messages;
mod producer;
mod queue_churn_and_get;
mod stomp_mqtt;
mod two_connection_mover;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{
    ContentHeader, FieldTable, Frame, FrameDecoder, FrameKind, LongStr, Method, PROTOCOL_HEADER, ShortStr,
};

use crate::Violation;
use crate::ledger::{Ledger, MessageId};
use crate::model_clients::shared_routing_model::SharedModel;
use crate::model_clients::{ModelClient, Program};
use crate::rng::Rng;

pub use amqp1::{AMQP1_QUEUES, JMS_QUEUE};
pub use long_ttl_queue::TTL_QUEUE;
pub use openwire::OPENWIRE_QUEUES;
pub use poison_messages::{DEAD_LETTER_QUEUE, DELIVERY_LIMIT, POISONED, PoisonHandling};
pub use stomp_mqtt::{MQTT_QUEUES, STOMP_QUEUE};
pub use two_connection_mover::Relay;

const CHANNEL: u16 = 1;
/// After this virtual time without a reply, a client gives up its connection.
const TIMEOUT_US: u64 = 15_000_000;
/// Maximum number of unconfirmed publishes of one producer.
const WINDOW: usize = 64;
/// The most channels that one client opens, over all of its connections. With this limit, [`Client::session`] gives
/// each channel of all clients a number of its own.
const CHANNELS_PER_CLIENT: u32 = 10_000;
/// A client closes its connection in an orderly way at about one in this many ticks.
const TICKS_PER_CLOSE: u64 = 800;
/// Most bodies are smaller than this. A few in a hundred may be larger.
const SMALL_BODY_BYTES: u64 = 600;
/// The largest body that is published.
pub const LARGEST_BODY_BYTES: usize = 100_000;
const LARGE_BODIES_PERCENT: u64 = 2;
/// After this many acks, a consumer asks for a synchronous reply, which proves that the acks are durable.
const ACKS_PER_SYNC: usize = 16;

#[derive(Clone, Debug)]
pub enum Role {
    /// Publishes with confirms. If the connection ends, it is unknown whether unconfirmed messages were stored. The
    /// producer sends them again as new messages, so that the ledger can tell the first sending from the second one.
    Producer {
        /// The number of messages that must be confirmed, unless the producer is stopped before.
        total: u64,
        /// The percentage of ticks at which it publishes.
        eagerness: u64,
        /// The percentage of channels that use confirms. On the other channels, only a close-ok proves that the
        /// messages are stored.
        confirms: u64,
    },
    /// Consumes messages and acknowledges them. It returns some to the queue, and holds others for a while.
    Consumer {
        /// The most unacknowledged messages that it accepts. With `u16::MAX`, the consumer settles no message before
        /// [`Client::drain`].
        prefetch: u16,
    },
    /// Takes one message, and settles it only after [`Client::drain`].
    HoldingConsumer,
    /// Publishes each message that it receives to another queue, which must exist, and acknowledges the original once
    /// the copy is confirmed.
    Mover {
        /// The queue that it publishes to.
        to: &'static str,
    },
    /// Consumes messages, and acknowledges each once the [`Role::Giver`] has the confirm of its successor.
    Taker,
    /// Publishes a successor of each message that the [`Role::Taker`] has received.
    Giver,
    /// Takes messages one by one with `basic.get`, and acks them.
    Getter,
    /// Declares queues, publishes a little into them, and deletes them again.
    Churner {
        /// Whether it always uses the same queue name. Messages of a deleted queue must not appear in the next queue of
        /// that name.
        same_name: bool,
    },
    /// Knows by itself which messages it must receive, and keeps no ledger.
    Exact(Program),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Disconnected,
    Handshake,
    Ready,
    /// The client has sent `connection.close` or `channel.close`. Once the answer arrives, everything that it published
    /// or acknowledged before is durable.
    Closing,
}

pub struct Client {
    /// A number that no other client has.
    pub id: u32,
    pub queue: String,
    /// The exchange to which it publishes, with the name of a queue as the key.
    pub exchange: &'static str,
    pub role: Role,
    stage: Stage,
    decoder: FrameDecoder,
    outgoing: BytesMut,
    waiting_since: Option<u64>,
    gave_up: bool,
    connections: u32,
    rng: Rng,
    // The next fields are used by producers.
    next_number: u64,
    confirmed: u64,
    /// The unconfirmed messages: number, and time of sending.
    unconfirmed: BTreeMap<u64, u64>,
    /// The longest that a confirm took.
    pub slowest_confirm_us: u64,
    /// When the latest confirmed message was sent.
    pub confirmed_sent_us: u64,
    /// Whether the channel uses confirms. Without them, only a close-ok proves that messages are stored.
    has_confirms: bool,
    // The next fields are used by the other clients, most of them by consumers.
    partial: Option<Partial>,
    /// The number of queues that a [`Role::Churner`] has declared and deleted so far.
    churned: u64,
    /// Whether the queue that the client declares next must be empty, because the client has deleted it or the queue is
    /// new.
    deleted: bool,
    held: Vec<(u64, MessageId)>,
    /// A mover's deliveries. The key is the number under which the mover has published the copy of the message.
    moving: BTreeMap<u64, (u64, MessageId)>,
    acked: Vec<MessageId>,
    awaiting_sync: Vec<MessageId>,
    draining: bool,
    /// A [`Role::Getter`] asks again at this time at the earliest.
    next_get_us: u64,
    /// Messages whose confirms the client has read since the last check.
    pub confirms: Vec<MessageId>,
    /// Messages that the client has published since the last check.
    pub sends: Vec<MessageId>,
    /// Broken promises that only the client can see.
    pub complaint: Option<String>,
    /// Descriptions of what the client did since the last check.
    pub notes: Vec<String>,
    /// The program of a client without a ledger. Most of the fields above are then unused.
    model_client: Option<ModelClient>,
    amqp1: amqp1::Amqp1State,
    openwire: openwire::OpenWireState,
    speech: stomp_mqtt::StompMqttState,
    shared_model: Rc<RefCell<SharedModel>>,
}

struct Partial {
    tag: u64,
    redelivered: bool,
    size: Option<u64>,
    body: Vec<u8>,
}

impl Client {
    #[must_use]
    pub fn new(id: u32, queue: &str, role: Role, mut rng: Rng, shared_model: &Rc<RefCell<SharedModel>>) -> Self {
        let model_client = match role {
            Role::Exact(program) => Some(ModelClient::new(id, program, rng.split(1), shared_model.clone())),
            _ => None,
        };
        Self {
            model_client,
            amqp1: amqp1::Amqp1State::default(),
            openwire: Default::default(),
            speech: Default::default(),
            shared_model: shared_model.clone(),
            id,
            queue: queue.to_owned(),
            exchange: "",
            role,
            stage: Stage::Disconnected,
            decoder: FrameDecoder::new(),
            outgoing: BytesMut::new(),
            waiting_since: None,
            gave_up: false,
            connections: 0,
            rng,
            next_number: 1,
            confirmed: 0,
            unconfirmed: BTreeMap::new(),
            slowest_confirm_us: 0,
            confirmed_sent_us: 0,
            has_confirms: true,
            partial: None,
            churned: 0,
            deleted: true,
            held: Vec::new(),
            moving: BTreeMap::new(),
            acked: Vec::new(),
            awaiting_sync: Vec::new(),
            draining: false,
            next_get_us: 0,
            confirms: Vec::new(),
            sends: Vec::new(),
            complaint: None,
            notes: Vec::new(),
        }
    }

    /// True if the client has a connection, even if the handshake is not complete.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        self.stage != Stage::Disconnected
    }

    /// True when it publishes with a ledger.
    #[must_use]
    pub fn is_producer(&self) -> bool {
        matches!(self.role, Role::Producer { .. })
    }

    /// True once the client has nothing left to do: its publishes are confirmed, and the messages that it received are
    /// settled for good.
    #[must_use]
    pub fn is_done(&self) -> bool {
        match self.role {
            Role::Exact(_) => self.model_client.as_ref().is_none_or(ModelClient::is_done),
            Role::Producer { total, .. } => (self.draining || self.confirmed >= total) && self.unconfirmed.is_empty(),
            Role::Consumer { .. } | Role::HoldingConsumer | Role::Getter | Role::Mover { .. } | Role::Taker => {
                self.held.is_empty() && self.acked.is_empty() && self.awaiting_sync.is_empty()
            }
            Role::Giver => self.unconfirmed.is_empty(),
            Role::Churner { .. } => self.draining && self.waiting_since.is_none(),
        }
    }

    /// From now on a consumer acknowledges every message immediately, and a producer publishes nothing new.
    pub fn drain(&mut self) {
        self.draining = true;
        if let Some(model_client) = &mut self.model_client {
            model_client.drain();
        }
    }

    /// True if the client publishes with confirms on an open connection.
    #[must_use]
    pub fn awaits_confirms(&self) -> bool {
        self.is_producer() && self.has_confirms && self.stage == Stage::Ready
    }

    /// The number of channels that the client has opened, over all of its connections. For a client without a ledger,
    /// the number of connections.
    #[must_use]
    pub fn connections(&self) -> u32 {
        self.connections
    }

    /// Since when the client has waited for an answer of the broker; for confirms, since the oldest unconfirmed
    /// publish.
    #[must_use]
    pub fn stuck_since(&self) -> Option<u64> {
        if let Some(model_client) = &self.model_client {
            return model_client.stuck_since();
        }
        let unconfirmed = self.unconfirmed.values().min().copied().filter(|_| self.awaits_confirms());
        self.waiting_since.into_iter().chain(unconfirmed).min().filter(|_| self.stage != Stage::Disconnected)
    }

    #[must_use]
    pub fn waits_for(&self) -> String {
        if let Some(model_client) = &self.model_client {
            return model_client.waits_for();
        }
        let (confirms, acks) = (self.unconfirmed.len(), self.awaiting_sync.len());
        format!("{:?}, {confirms} publishes and {acks} acks not answered", self.stage)
    }

    pub fn connected(&mut self, now_us: u64) {
        if let Some(model_client) = &mut self.model_client {
            (self.stage, self.connections) = (Stage::Ready, self.connections + 1);
            return model_client.connected(now_us);
        }
        self.decoder = FrameDecoder::new();
        self.outgoing.clear();
        self.outgoing.extend_from_slice(&PROTOCOL_HEADER);
        self.gave_up = false;
        self.begin_session(now_us);
        if self.speaks_amqp1() {
            self.greet_in_amqp1();
        }
        if self.speaks_openwire() {
            self.greet_in_openwire();
        } else if self.protocol().is_some() {
            self.greet_in_stomp_or_mqtt();
        }
    }

    /// Prepares for a new channel. Each channel is a session of its own, with delivery tags and publish numbers from 1.
    fn begin_session(&mut self, now_us: u64) {
        self.stage = Stage::Handshake;
        self.waiting_since = Some(now_us);
        self.connections += 1;
        self.next_number = 1;
        self.unconfirmed.clear();
        if let Role::Producer { confirms, .. } = self.role {
            self.has_confirms = self.rng.chance(confirms);
        }
        self.partial = None;
        self.held.clear();
        self.moving.clear();
        // It is unknown whether the broker has received these acks, so they are not recorded in the ledger.
        self.acked.clear();
        self.awaiting_sync.clear();
    }

    pub fn disconnected(&mut self) {
        self.stage = Stage::Disconnected;
        self.outgoing.clear();
        if let Some(model_client) = &mut self.model_client {
            model_client.disconnected();
        }
    }

    #[must_use]
    pub fn wants_to_close(&self) -> bool {
        self.gave_up || self.model_client.as_ref().is_some_and(ModelClient::wants_to_close)
    }

    pub fn take_outgoing(&mut self) -> Option<Bytes> {
        if let Some(model_client) = &mut self.model_client {
            return model_client.take_outgoing();
        }
        (!self.outgoing.is_empty()).then(|| self.outgoing.split().freeze())
    }

    pub fn received(&mut self, now_us: u64, bytes: Bytes, ledger: &mut Ledger) {
        if let Some(model_client) = &mut self.model_client {
            model_client.received(now_us, bytes);
            return self.hear_exact();
        }
        if self.speaks_amqp1() {
            self.complaint = self.received_in_amqp1(now_us, &bytes, ledger).err().map(|Violation(what)| what);
            return;
        }
        if self.speaks_openwire() {
            self.complaint = self.received_in_openwire(now_us, &bytes, ledger).err().map(|Violation(what)| what);
            return;
        }
        if self.protocol().is_some() {
            self.complaint = self.received_in_stomp_or_mqtt(now_us, &bytes, ledger).err().map(|Violation(what)| what);
            return;
        }
        self.decoder.feed(bytes);
        loop {
            match self.decoder.next_frame(0) {
                Ok(Some(frame)) => self.frame(now_us, frame, ledger),
                Ok(None) => return,
                Err(_) => {
                    self.gave_up = true;
                    return;
                }
            }
        }
    }

    /// Adds the notes, confirms and complaint of a client without a ledger to the fields of this client.
    fn hear_exact(&mut self) {
        let Some(model_client) = &mut self.model_client else { return };
        self.notes.extend(model_client.take_trace_lines());
        self.confirms.extend(model_client.take_confirms());
        self.complaint = self.complaint.take().or_else(|| model_client.take_violation());
    }

    /// Returns the number of confirms that a client without a ledger has read.
    #[must_use]
    pub fn confirmed_exactly(&self) -> u64 {
        self.model_client.as_ref().map_or(0, ModelClient::confirmed)
    }

    /// Called at regular intervals: the client publishes, acknowledges, or gives up waiting.
    pub fn tick(&mut self, now_us: u64, ledger: &mut Ledger) {
        if let Some(model_client) = &mut self.model_client {
            model_client.tick(now_us);
            return self.hear_exact();
        }
        if self.waiting_since.is_some_and(|since| now_us > since + TIMEOUT_US) {
            self.gave_up = true;
        }
        if self.stage != Stage::Ready || self.gave_up {
            return;
        }
        if self.speaks_amqp1() {
            return self.tick_in_amqp1(now_us, ledger);
        }
        if self.speaks_openwire() {
            return self.tick_in_openwire(now_us, ledger);
        }
        if self.protocol().is_some() {
            return self.tick_in_stomp_or_mqtt(now_us, ledger);
        }
        match self.role {
            Role::Producer { total, eagerness, .. } => self.publish_some(now_us, total, eagerness, ledger),
            Role::Consumer { .. } | Role::HoldingConsumer => self.settle_some(now_us, ledger),
            Role::Getter => self.get_one(now_us, ledger),
            Role::Churner { .. } => self.churn(now_us),
            Role::Taker => self.take_some(now_us, ledger),
            Role::Giver => self.give_some(now_us, ledger),
            Role::Mover { to } => self.move_some(now_us, to),
            Role::Exact(_) => {}
        }
        let is_churner = matches!(self.role, Role::Churner { .. });
        let may_close = !self.draining && !matches!(self.role, Role::Mover { .. } | Role::HoldingConsumer);
        if may_close && self.rng.range(0, TICKS_PER_CLOSE) == 0 {
            self.close(now_us, ledger);
        } else if may_close && !is_churner && self.rng.range(0, TICKS_PER_CLOSE) == 0 {
            self.close_channel(now_us, ledger);
        }
    }

    /// Ends the connection in an orderly way.
    fn close(&mut self, now_us: u64, ledger: &mut Ledger) {
        self.begin_closing("closes", now_us, ledger);
        let reply_text = ShortStr::from_static("done");
        self.send_connection(&Method::ConnectionClose { reply_code: 200, reply_text, class_id: 0, method_id: 0 });
    }

    /// Closes the client's channel, and continues on another one.
    fn close_channel(&mut self, now_us: u64, ledger: &mut Ledger) {
        self.begin_closing("closes its channel", now_us, ledger);
        let reply_text = ShortStr::from_static("done");
        self.send(&Method::ChannelClose { reply_code: 200, reply_text, class_id: 0, method_id: 0 });
    }

    fn begin_closing(&mut self, note: &str, now_us: u64, ledger: &mut Ledger) {
        ledger.session_ended(self.session());
        // A message that has arrived only in part is ignored, like everything else that arrives on this channel from
        // now on.
        self.partial = None;
        (self.stage, self.waiting_since) = (Stage::Closing, Some(now_us));
        self.notes.push(note.into());
    }

    fn channel_closed(&mut self, now_us: u64, ledger: &mut Ledger) {
        self.all_is_durable(ledger);
        self.begin_session(now_us);
        self.send(&Method::ChannelOpen {});
    }

    fn closed(&mut self, ledger: &mut Ledger) {
        self.all_is_durable(ledger);
        self.gave_up = true;
    }

    /// Records that everything published and acknowledged before the close is durable.
    fn all_is_durable(&mut self, ledger: &mut Ledger) {
        for number in std::mem::take(&mut self.unconfirmed).into_keys() {
            ledger.confirmed(self.message(number));
            self.confirms.push(self.message(number));
            self.confirmed += 1;
        }
        let mut durable = std::mem::take(&mut self.awaiting_sync);
        durable.append(&mut self.acked);
        self.acks_are_durable(&durable, ledger);
    }

    fn acks_are_durable(&mut self, acked: &[MessageId], ledger: &mut Ledger) {
        if !acked.is_empty() {
            self.notes.push(format!("acks durable: {}", summary(acked)));
            ledger.acks_durable(acked);
        }
    }

    fn send(&mut self, method: &Method) {
        method.encode(CHANNEL, &mut self.outgoing);
    }

    fn send_connection(&mut self, method: &Method) {
        method.encode(0, &mut self.outgoing);
    }

    fn frame(&mut self, now_us: u64, frame: Frame, ledger: &mut Ledger) {
        match frame.kind {
            FrameKind::Method => match Method::decode(frame.payload) {
                Ok(method) => self.method(now_us, method, ledger),
                Err(_) => self.gave_up = true,
            },
            FrameKind::Header => {
                let size = ContentHeader::decode(frame.payload).map(|header| header.body_bytes);
                if let (Some(partial), Ok(size)) = (&mut self.partial, size) {
                    partial.size = Some(size);
                }
                self.finish_delivery(ledger);
            }
            FrameKind::Body => {
                if let Some(partial) = &mut self.partial {
                    partial.body.extend_from_slice(&frame.payload);
                }
                self.finish_delivery(ledger);
            }
            FrameKind::Heartbeat => {}
        }
    }

    fn method(&mut self, now_us: u64, method: Method, ledger: &mut Ledger) {
        if self.stage == Stage::Closing && is_passed_over(&method) {
            return;
        }
        match method {
            Method::ConnectionStart { .. } => self.send_connection(&Method::ConnectionStartOk {
                client_properties: FieldTable::default(),
                mechanism: ShortStr::from_static("PLAIN"),
                response: LongStr::new(&b"\0guest\0guest"[..]),
                locale: ShortStr::from_static("en_US"),
            }),
            Method::ConnectionTune { channel_max, frame_max, .. } => {
                self.send_connection(&Method::ConnectionTuneOk { channel_max, frame_max, heartbeat_s: 0 });
                self.send_connection(&Method::ConnectionOpen { virtual_host: ShortStr::from_static("/") });
            }
            Method::ConnectionOpenOk {} => self.send(&Method::ChannelOpen {}),
            Method::ChannelOpenOk {} if matches!(self.role, Role::Churner { .. }) => self.ready(),
            Method::ChannelOpenOk {} => self.declare(&self.queue.clone()),
            Method::QueueDeclareOk { message_count, .. } => self.declared(message_count),
            Method::QueueDeleteOk { .. } => {
                self.waiting_since = None;
                self.deleted = true;
                self.churned += 1;
            }
            Method::ConfirmSelectOk {} if matches!(self.role, Role::Mover { .. }) => self.qos(message_mover::PREFETCH),
            Method::ConfirmSelectOk {} => self.ready(),
            Method::BasicQosOk {} | Method::ExchangeDeclareOk {} => self.qos_ok(now_us, ledger),
            Method::BasicConsumeOk { .. } => self.ready(),
            Method::BasicAck { delivery_tag, multiple } => self.confirmed(now_us, delivery_tag, multiple, ledger),
            Method::BasicNack { delivery_tag, multiple, .. } => self.refused(now_us, delivery_tag, multiple, ledger),
            Method::BasicGetOk { delivery_tag, redelivered, .. } => {
                self.on_get_ok(ledger);
                self.partial = Some(Partial { tag: delivery_tag, redelivered, size: None, body: Vec::new() });
            }
            Method::BasicGetEmpty { .. } => self.on_get_empty(now_us, ledger),
            Method::ConnectionCloseOk {} => self.closed(ledger),
            Method::ChannelCloseOk {} => self.channel_closed(now_us, ledger),
            Method::BasicDeliver { delivery_tag, redelivered, .. } => {
                self.partial = Some(Partial { tag: delivery_tag, redelivered, size: None, body: Vec::new() });
            }
            // The error may refuse a publish, and drop the later ones. A close-ok that follows does not cover them.
            Method::ChannelClose { .. } => {
                self.unconfirmed.clear();
                self.gave_up = true;
            }
            // The broker cancelled the consumer, or sent a method that nobody asked for. The client starts again at
            // another member.
            _ => self.gave_up = true,
        }
    }

    fn declare(&mut self, queue: &str) {
        let arguments =
            if queue == TTL_QUEUE { long_ttl_queue::arguments() } else { poison_messages::arguments_of(queue) };
        let queue = ShortStr::truncated(queue);
        self.send(&Method::QueueDeclare {
            queue,
            passive: false,
            durable: true,
            exclusive: false,
            auto_delete: false,
            no_wait: false,
            arguments,
        });
    }

    fn declared(&mut self, messages: u32) {
        match self.role {
            Role::Producer { .. } if self.has_confirms => self.send(&Method::ConfirmSelect { no_wait: false }),
            Role::Producer { .. } | Role::Getter => self.ready(),
            Role::Consumer { prefetch } => self.qos(prefetch),
            Role::HoldingConsumer => self.qos(1),
            Role::Taker => self.qos(message_mover::PREFETCH),
            Role::Mover { .. } | Role::Giver => self.send(&Method::ConfirmSelect { no_wait: false }),
            Role::Churner { .. } => {
                if messages > 0 && self.deleted {
                    self.complaint = Some(format!("a queue was made again and held {messages} messages"));
                }
                self.fill_and_delete();
            }
            Role::Exact(_) => {}
        }
    }

    fn qos(&mut self, prefetch: u16) {
        self.send(&Method::BasicQos { prefetch_size: 0, prefetch_count: prefetch, global: false });
    }

    fn qos_ok(&mut self, _now_us: u64, ledger: &mut Ledger) {
        self.waiting_since = None;
        if self.stage == Stage::Handshake {
            let queue = ShortStr::truncated(&self.queue);
            self.send(&Method::BasicConsume {
                queue,
                consumer_tag: ShortStr::default(),
                no_local: false,
                no_ack: false,
                exclusive: false,
                no_wait: false,
                arguments: FieldTable::default(),
            });
        } else {
            let durable = std::mem::take(&mut self.awaiting_sync);
            self.acks_are_durable(&durable, ledger);
        }
    }

    fn ready(&mut self) {
        self.stage = Stage::Ready;
        self.waiting_since = None;
    }

    /// Returns the number of the client's present channel, which no other channel of any client has.
    #[must_use]
    pub fn session(&self) -> u32 {
        self.id * CHANNELS_PER_CLIENT + self.connections
    }

    fn finish_delivery(&mut self, ledger: &mut Ledger) {
        let complete = |partial: &Partial| partial.size.is_some_and(|size| partial.body.len() as u64 >= size);
        let Some(partial) = self.partial.take_if(|partial| complete(partial)) else { return };
        let session = self.session();
        if let Some(id) = ledger.delivered(session, &partial.body, partial.redelivered) {
            ledger.held(session, id, partial.redelivered);
            let flag = if partial.redelivered { ", redelivered" } else { "" };
            self.notes.push(format!("tag {}: {}.{}{flag}", partial.tag, id.producer, id.number));
            self.held.push((partial.tag, id));
        }
    }
}

/// Tells whether a method is ignored after the client has closed its channel. Only confirms and returns of its
/// publishes still count.
fn is_passed_over(method: &Method) -> bool {
    use Method::{BasicDeliver, BasicGetEmpty, BasicGetOk, BasicQosOk};
    matches!(method, BasicDeliver { .. } | BasicGetOk { .. } | BasicGetEmpty { .. } | BasicQosOk {})
}

fn summary(ids: &[MessageId]) -> String {
    let names: Vec<String> = ids.iter().map(|id| format!("{}.{}", id.producer, id.number)).collect();
    names.join(" ")
}
