//! The state machine of one MQTT client connection, which handles the client's packets in order.
//!
//! A packet that needs the engine becomes a list of tasks, and the next packet is read once they are done. Publishes,
//! deliveries and the reading of retained messages go on meanwhile.

use std::collections::VecDeque;
use std::num::NonZeroU16;

use bytes::BytesMut;
use holdfast_amqp_codec::{Method, ReplyCode, ShortStr};
use holdfast_session::adapter::{Event, Message, ProtocolAdapter, Session, Step};
use holdfast_session::mqtt_engine_calls::{MqttCall, MqttReply, OfflineRules, without_share};
use holdfast_session::{Needs, Refusal};
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::Packet;

use crate::bulk_subscriptions::Lanes;
use crate::codec::Codec;
use crate::connect_disconnect::Negotiated;
use crate::delivery::Deliveries;
use crate::durability_barrier::Barrier;
use crate::packets_allowed_while_blocked::Blocked;
use crate::publish::{Publishes, Receipt};
use crate::reason_codes::{MqttError, Reason};
use crate::subscriptions::{RequestedFilter, Subscription, Subscriptions};
use crate::sys_topics::Sys;

// A channel carries out its calls in order, so each kind of work that must not wait for the others has its own.

pub(crate) const PUBLISH_CHANNEL: u16 = 1;
/// Claims the client id, and declares and binds the session's queue.
pub(crate) const CONTROL_CHANNEL: u16 = 2;
/// Consumes from the session's queue.
pub(crate) const QUEUE_CHANNEL: u16 = 3;
/// Reads retained messages for new subscriptions.
pub(crate) const RETAINED_CHANNEL: u16 = 4;
/// Stores the client's retained messages.
pub(crate) const RETAINING_CHANNEL: u16 = 5;
pub(crate) const SYS_CHANNEL: u16 = 6;
/// Each shared subscription has a channel from this one on.
pub(crate) const FIRST_SHARED_CHANNEL: u16 = 7;

/// The settings of a listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// A persistent session lasts at most this long without its client.
    pub max_expiry_s: u32,
    /// A clean session ends if more waits for its client.
    pub max_backlog_bytes: u64,
    pub offline: OfflineRules,
}

/// It only moves forward, and decides which packet reports an error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// Waits for `CONNECT`, and then for the check of its credentials.
    #[default]
    LoggingIn,
    /// Takes the client id from any other connection (§3.1.4), and resumes the session.
    Claiming,
    Connected,
    /// The client has sent `DISCONNECT`.
    Leaving,
}

/// One step of a packet's work. It begins when the calls of the one before it have ended.
#[derive(Debug)]
pub(crate) enum Task {
    /// Sends a method on this channel.
    Call(u16, Method),
    /// The same, but the next task does not wait for it.
    Send(u16, Method),
    /// The next task waits for the calls of this channel.
    Await(u16),
    Ask(MqttCall),
    ConsumeOwnQueue,
    /// Sends `CONNACK`.
    Accept {
        is_resumed: bool,
    },
    /// Checks one filter, and puts the tasks that it needs at the front.
    Subscribe(RequestedFilter),
    /// Consumes from the queue of a shared subscription.
    Join(String),
    /// The last task of a filter: its bindings exist.
    Subscribed(RequestedFilter, Subscription),
    /// The same for a filter that was bound in this lane, unless that was refused.
    Bound(u16, RequestedFilter, Subscription),
    SubAck(NonZeroU16),
    Respond(Packet),
    /// The first one with QoS 2 waits for the session's queue.
    Publish(Box<Publish>),
    /// A `PUBACK` or `PUBREC` that waits until the messages before it are routed.
    Settle(Packet),
    /// Waits for the results of all earlier publishes.
    Drain,
    /// Sends `PUBREC` again. It follows `Drain`, so the result of the first publish is known.
    AcknowledgeRepeat(NonZeroU16),
    /// A bad packet ends the connection only after the messages before it are routed.
    Fail(MqttError),
    Close,
}

/// The state of one connection. Pass it to the session's `Connection::set_adapter`.
#[derive(Debug, Default)]
pub struct Mqtt {
    pub(crate) codec: Codec,
    pub(crate) stage: Stage,
    pub(crate) negotiated: Negotiated,
    pub(crate) tasks: VecDeque<Task>,
    /// The channel for whose calls the next task waits.
    pub(crate) awaited: Option<u16>,
    /// The name of the session's queue, which the engine tells when the client id is claimed.
    pub(crate) queue: ShortStr,
    /// Whether this connection consumes from it. A client that only publishes usually needs no queue.
    pub(crate) has_queue: bool,
    pub(crate) publishes: Publishes,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) lanes: Lanes,
    pub(crate) deliveries: Deliveries,
    pub(crate) barrier: Barrier,
    pub(crate) sys: Sys,
    pub(crate) limits: Limits,
    blocked: Option<Blocked>,
    /// The difference between the time since 1970 and the session's monotonic time.
    clock_offset_ms: u64,
    /// Why this adapter has closed the connection.
    reason: Option<Reason>,
}

impl Mqtt {
    /// `wall_ms` is the time since 1970 at the session's time `now_us`.
    pub fn new(limits: Limits, wall_ms: u64, now_us: u64) -> Self {
        Self { limits, clock_offset_ms: wall_ms.wrapping_sub(now_us / 1000), ..Self::default() }
    }

    pub(crate) fn wall_ms(&self, session: &Session) -> u64 {
        self.clock_offset_ms.wrapping_add(session.now_us() / 1000)
    }

    /// Sends a packet once the packet ids that were recorded before it are durable.
    pub(crate) fn respond(&mut self, packet: Packet, session: &mut Session) {
        if let Some(bytes) = self.codec.encode(packet) {
            self.barrier.push(bytes, session);
        }
    }

    /// Unlike [`Mqtt::respond`], this overtakes the packets that wait.
    pub(crate) fn write(&self, packet: Packet, session: &mut Session) {
        if let Some(bytes) = self.codec.encode(packet) {
            session.write(&bytes);
        }
    }

    /// Puts tasks before those that wait, keeping their order.
    pub(crate) fn do_first(&mut self, tasks: Vec<Task>) {
        tasks.into_iter().rev().for_each(|task| self.tasks.push_front(task));
    }

    /// Handles a packet at once if it needs no response of the engine, and otherwise adds its tasks.
    fn packet(&mut self, packet: Packet, session: &mut Session) -> Result<(), MqttError> {
        match packet {
            Packet::Connect(connect) => self.connect(*connect, session)?,
            Packet::Publish(publish) => self.publish(*publish, session)?,
            Packet::PublishRelease(release) => self.release(release.packet_id, session),
            Packet::PublishAck(_) | Packet::PublishReceived(_)
                if session.is_limited() && !self.publishes.queue.is_empty() =>
            {
                self.tasks.push_back(Task::Settle(packet))
            }
            Packet::PublishAck(ack) => self.delivery_acknowledged(ack.packet_id, session),
            Packet::PublishReceived(ack) => self.delivery_received(&ack, session),
            Packet::PublishComplete(ack) => self.delivery_completed(ack.packet_id),
            Packet::Subscribe(subscribe) => self.subscribe_all(subscribe)?,
            Packet::Unsubscribe(unsubscribe) => self.unsubscribe(&unsubscribe, session),
            // A ping promises nothing about stored state, so it skips the barrier.
            Packet::PingRequest => self.write(Packet::PingResponse, session),
            Packet::Disconnect(disconnect) => self.disconnect(&disconnect)?,
            other => {
                return Err(
                    Reason::ProtocolError.because(format!("unexpected packet of type {}", other.packet_type() >> 4))
                );
            }
        }
        Ok(())
    }

    fn perform(&mut self, task: Task, session: &mut Session) -> Result<(), MqttError> {
        match task {
            Task::Call(channel, method) => session.send(*self.awaited.insert(channel), method),
            Task::Send(channel, method) => session.send(channel, method),
            Task::Await(channel) => self.awaited = Some(channel),
            Task::Ask(call) => session.call_mqtt(*self.awaited.insert(CONTROL_CHANNEL), call),
            Task::ConsumeOwnQueue => self.consume_own_queue(session),
            Task::Accept { is_resumed } => self.accept(is_resumed, session),
            Task::Subscribe(requested) => self.subscribe(requested, session),
            Task::Join(filter) => self.join(filter, session)?,
            Task::Subscribed(requested, subscription) => self.subscribed(requested, subscription),
            Task::Bound(lane, requested, subscription) => self.bound(lane, requested, subscription),
            Task::SubAck(id) => self.end_subscribing(id, session),
            Task::Respond(packet) => self.respond(packet, session),
            Task::Publish(publish) => self.publish(*publish, session)?,
            Task::Settle(packet) => self.packet(packet, session)?,
            Task::Drain => {}
            Task::AcknowledgeRepeat(id) => self.acknowledge(Receipt::Repeat(id), true, session)?,
            Task::Fail(fault) => return Err(fault),
            Task::Close => session.close(),
        }
        Ok(())
    }

    /// Whether the next task, or else the next packet, must wait for earlier publishes and packets.
    fn must_wait(&self) -> bool {
        match self.tasks.front() {
            // A task must not overtake messages that the client has sent before its packet.
            Some(_) if !self.publishes.queue.is_empty() => true,
            Some(Task::Fail(_)) => false,
            Some(Task::Drain) => !self.publishes.publisher.is_idle(),
            Some(Task::Close) => !self.barrier.is_idle(),
            // Backpressure: the input stays unread.
            _ => self.publishes.publisher.is_full() || self.publishes.queue.is_full() || self.barrier.is_full(),
        }
    }

    /// Performs the next task, or reads the next packet if there is none.
    fn advance(&mut self, input: Option<&mut BytesMut>, session: &mut Session) -> Result<Step, MqttError> {
        self.awaited.take_if(|channel| !session.is_waiting(*channel));
        self.advance_publish_queue(session)?;
        if self.must_wait() || self.awaited.is_some() {
            return Ok(Step::Waits);
        }
        if let Some(task) = self.tasks.pop_front() {
            return self.perform(task, session).map(|()| Step::Again);
        }
        // Most connections are idle, and should not keep the memory of one large `SUBSCRIBE`.
        self.tasks.shrink_to(2);
        let Some(input) = input else { return Ok(Step::Waits) };
        if !input.is_empty() && self.blocked.as_mut().is_some_and(|it| !it.bring_forward(input, self.codec.is_v5())) {
            return Ok(Step::Waits);
        }
        let Some(packet) = self.codec.decode(input, session.config().message_max_bytes).transpose() else {
            return Ok(Step::NeedsInput);
        };
        if let Err(fault) = packet.and_then(|packet| self.packet(packet, session)) {
            self.tasks.push_front(Task::Fail(fault));
        }
        Ok(Step::Again)
    }

    fn replied(&mut self, channel: u16, reply: MqttReply, session: &mut Session) {
        match reply {
            MqttReply::Claimed { is_resumed, queue, bindings } => {
                self.queue = queue;
                if let Some(bindings) = bindings {
                    self.resume_subscriptions(bindings);
                }
                self.tasks.push_back(Task::Accept { is_resumed });
            }
            MqttReply::Withheld { queue } => {
                (self.queue, self.negotiated.expiry_s) = (queue, 0);
                self.tasks.push_back(Task::Accept { is_resumed: false });
            }
            MqttReply::Resumed(storage, ids) => self.resume_exchanges(storage, ids),
            MqttReply::Stored => {
                self.barrier.batch_stored(session);
                self.publishes.exchanges.batch_stored(&self.barrier);
            }
            MqttReply::Retained { messages, more_after } => {
                self.deliveries.retained_found(channel, messages, more_after)
            }
            MqttReply::Kept(results) => self.publishes.queue.retained(results),
            MqttReply::SysValues(facts) => self.send_sys_values(facts, session),
            MqttReply::Done => {}
        }
    }

    /// The session's errors have no field for a reason code, so it is kept here until [`Event::Failed`].
    fn refusal(&mut self, MqttError { reason, text }: MqttError) -> Refusal {
        self.reason.get_or_insert(reason);
        Refusal::new(ReplyCode::CommandInvalid, text)
    }
}

impl ProtocolAdapter for Mqtt {
    fn web_name(&self) -> &'static str {
        match self.codec.level {
            3 => "Web MQTT 3.1",
            5 => "Web MQTT 5.0",
            _ => "Web MQTT 3.1.1",
        }
    }

    fn subprotocols(&self) -> &'static [&'static str] {
        &["mqtt", "mqttv3.1"]
    }

    fn event(&mut self, event: Event, session: &mut Session) -> Result<(), Refusal> {
        match event {
            Event::LoggedIn => self.stage = Stage::Claiming,
            Event::Confirmed { tag, multiple, is_stored } => {
                self.publishes.publisher.resolve(tag, multiple, is_stored);
                while let Some((receipt, is_stored)) = self.publishes.publisher.next_result() {
                    self.acknowledge(receipt, is_stored, session).map_err(|fault| self.refusal(fault))?;
                }
            }
            Event::Delivered { channel, tag, redelivered, message, position } => {
                self.deliveries.arrived(channel, tag, redelivered, position, message)
            }
            Event::Heartbeat => self.sys.interval_passed(),
            Event::Mqtt { channel, reply } => self.replied(channel, reply, session),
            // A server cannot end one subscription, so the client must reconnect to learn what is left of its session.
            Event::Cancelled { .. } if self.stage != Stage::Leaving => {
                let text = "the session was taken over, or the queue of a subscription is gone";
                return Err(Refusal::new(ReplyCode::ConnectionForced, text));
            }
            Event::ChannelFailed { channel, refusal } => self.call_failed(channel, refusal, session)?,
            Event::Failed(refusal) => self.write_error(self.reason.unwrap_or(Reason::of(&refusal)), refusal, session),
            Event::Cancelled { .. } | Event::Declared { .. } | Event::Closed | Event::Link { .. } => {}
        }
        Ok(())
    }

    fn step(&mut self, input: Option<&mut BytesMut>, session: &mut Session) -> Result<Step, Refusal> {
        self.blocked = session.is_blocked().then(|| self.blocked.take().unwrap_or_default());
        let step = self.advance(input, session).map_err(|fault| self.refusal(fault))?;
        // Only after all readable input, so that one batch has the packet ids of many packets.
        if step != Step::Again {
            self.deliver(session);
            self.barrier.start_batch(session);
        }
        Ok(step)
    }

    fn has_pending_writes(&self) -> bool {
        // The confirm of a publish with QoS 2 will record a further step.
        let owes_ids =
            self.barrier.is_durable && !self.publishes.exchanges.is_empty() && !self.publishes.publisher.is_idle();
        let has_work = !self.tasks.is_empty() || !self.publishes.queue.is_empty();
        self.stage >= Stage::Connected && (has_work || owes_ids || !self.barrier.is_idle())
    }

    fn assembling_bytes(&self) -> usize {
        let waiting = if let Some(Task::Publish(publish)) = self.tasks.back() { publish.payload.len() } else { 0 };
        self.tasks.len() * size_of::<Task>() + waiting + self.publishes.queue.bytes + self.publishes.exchanges.bytes()
    }

    fn nacks(&self, _channel: u16, publish: Option<u64>) -> bool {
        let has_qos_0 = match publish {
            Some(number) => matches!(self.publishes.publisher.note_of(number), None | Some(Receipt::None)),
            None => self.publishes.queue.retains_with_qos_0(),
        };
        self.codec.is_v5() && !has_qos_0
    }

    fn restrains_publishers(&self) -> bool {
        self.blocked.as_ref().is_some_and(Blocked::wants_input)
    }

    fn lasting_bytes(&self) -> usize {
        self.subscriptions.bytes()
    }

    fn parked_bytes(&self) -> usize {
        self.deliveries.bytes + self.barrier.bytes
    }

    fn may_drop(&self, message: Message) -> bool {
        !self.is_owed(message)
    }

    fn needs(&self) -> Needs {
        Needs {
            encoded_strings: true,
            positions: true,
            prompt_confirms: true,
            broker_closes_socket: true,
            ..Needs::default()
        }
    }

    /// `PINGRESP`.
    fn pong(&self) -> Option<&'static [u8]> {
        Some(b"\xd0\x00")
    }

    fn topic_of_binding<'a>(&self, key: &'a [u8]) -> &'a [u8] {
        without_share(key)
    }
}
