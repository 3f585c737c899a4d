//! Consumes messages from the source of a shovel or federation link, with backpressure and acknowledgements.

use holdfast_amqp_codec::{FieldValue, Method, ShortStr};

use super::connection_handling::Loss;
use super::connection_state::MESSAGES;
use super::events_and_actions::Action;
use super::message_buffer::{Address, Message, Origin};
use super::{Runner, error_messages};
use crate::client::{Content, Failure, Incoming};
use crate::deduplication::RunMode;
use crate::link_behavior::{Consumer, Delivery, Publish};
use crate::link_config::{AckMode, LinkKind};
use crate::status::{Problem, Side};

/// With so many bytes held the link stops reading, until half of them are gone.
const MAX_HELD_BYTES: u64 = 32 << 20;
/// What an acknowledgement counts that has to wait. There are never more than a prefetch can allow.
const SETTLED_BYTES: u64 = MAX_HELD_BYTES >> 16;
const CHECK_US: u64 = 30_000_000;
/// RabbitMQ closes a connection that is not read for 30 s. Each time, that would count against the delivery limit of all
/// messages that the link holds. So after this time the link reads on, and leaves what it has no capacity for.
const LONGEST_PAUSE_US: u64 = 10_000_000;
/// A consumer timeout would requeue the messages of a blocked link, too. Heartbeats detect a link that is dead. RabbitMQ up
/// to 4.2 ignores this argument.
const CONSUMER_TIMEOUT: (&str, i64) = ("x-consumer-timeout", 30 * 24 * 3_600_000);

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum Consuming {
    #[default]
    No,
    Asked(Consumer),
    /// With the tag that the broker has confirmed.
    Yes(Consumer, ShortStr),
    Cancelling,
}

/// What lasts as long as one connection to the source.
#[derive(Debug, Default)]
pub(super) struct Source {
    pub(super) consuming: Consuming,
    /// Whether the broker counts what a link returns towards a delivery limit.
    pub(super) counts_returns: bool,
    /// The last prefetch that was sent.
    prefetch: Option<u16>,
    /// Delivery tags to acknowledge.
    settled: Vec<u64>,
    /// The first delivery that the link has left to go back to its queue. It takes no later one either.
    first_left: Option<u64>,
    /// Whether acknowledgements were sent after the last call on their channel.
    has_unproven_acks: bool,
    is_paused: bool,
    /// When the pause has lasted for [`LONGEST_PAUSE_US`].
    pub(super) overflows_at_us: Option<u64>,
    /// Whether the link reads although it is full. It has no consumer then, and leaves the deliveries that still come.
    overflows: bool,
    /// The numbers of held messages that are too large for the link, and what to say about them.
    pub(super) too_large: Vec<u64>,
    pub(super) blocker: Option<Problem>,
    pub(super) check_at_us: Option<u64>,
}

impl Source {
    /// Messages that the destination has, and whose acknowledgements wait for an earlier message.
    pub(super) fn unacknowledged(&self) -> usize {
        self.settled.len()
    }
}

impl Runner {
    pub(super) fn source_opened(&mut self) {
        if let Some(client) = self.ends[Side::Source as usize].client() {
            self.deduplicator.source_opened(client.server_properties());
        }
        self.ends[Side::Source as usize].request(self.now_us, MESSAGES, &Method::ChannelOpen {});
        self.source.check_at_us = (self.context.name.kind != LinkKind::Shovel).then_some(self.now_us + CHECK_US);
    }

    pub(super) fn source_lost(&mut self) {
        for number in std::mem::take(&mut self.source).too_large {
            self.held.remove(number);
        }
        self.held.source_lost(if self.route.redelivers() { Origin::Requeued } else { Origin::Forgotten });
        self.quota.source_lost(self.held.only_copies());
    }

    pub(super) fn source_sent(&mut self, incoming: Incoming) -> Result<(), Failure> {
        match incoming {
            Incoming::Message {
                channel: MESSAGES,
                method: Method::BasicDeliver { delivery_tag, redelivered, exchange, routing_key, .. },
                content: Content { properties, body },
            } => {
                let Some(origin) = self.take(delivery_tag) else { return Ok(()) };
                let (ticket, properties) = self.deduplicator.delivered(properties);
                self.deduplicator.took(&ticket);
                self.quota.is_stream = self.deduplicator.is_from_stream(&properties);
                match self.route.forward(Delivery { exchange, routing_key, redelivered, properties }, self.wall_ms) {
                    Some(Publish { exchange, routing_key, properties }) => {
                        let address = Address { exchange, routing_key };
                        self.held.push(Message { origin, address, content: Content { properties, body }, ticket });
                    }
                    None => {
                        self.counts.dropped += 1;
                        self.settle(origin);
                    }
                }
            }
            Incoming::TooLarge { channel: MESSAGES, method: Method::BasicDeliver { delivery_tag, .. }, body_bytes } => {
                self.too_large(delivery_tag, body_bytes);
            }
            Incoming::Method { channel: MESSAGES, method } => self.consumer_replied(method)?,
            // The link publishes nothing at its source, so an alarm there does not concern it.
            Incoming::Method { method: Method::ConnectionBlocked { .. } | Method::ConnectionUnblocked {}, .. } => {}
            Incoming::Method { method, .. } | Incoming::Message { method, .. } | Incoming::TooLarge { method, .. } => {
                return Err(Failure::Unexpected(method.name()));
            }
            Incoming::Open | Incoming::Closed => {}
        }
        Ok(())
    }

    /// `None` for a delivery that is left to go back to its queue when the connection ends.
    fn take(&mut self, tag: u64) -> Option<Origin> {
        let origin = if self.transfer.ack_mode == AckMode::NoAck { Origin::Forgotten } else { Origin::Tag(tag) };
        let is_too_late = self.ending.is_some() && self.is_source_keeping() && self.held.bytes() > MAX_HELD_BYTES;
        let is_full = self.source.overflows && self.held.len() > 0;
        if is_full && self.source.first_left.is_none() {
            self.transfer.prefetch = u16::try_from(self.held.len().div_ceil(2)).unwrap_or(u16::MAX);
        }
        let is_left = is_too_late || is_full || self.quota.is_taken() || self.source.first_left.is_some();
        if origin != Origin::Forgotten && is_left {
            self.source.first_left.get_or_insert(tag);
            return None;
        }
        self.quota.took(self.now_us);
        Some(origin)
    }

    /// The message stays unacknowledged. To give it back would use up its delivery limit.
    fn too_large(&mut self, tag: u64, body_bytes: u64) {
        let Some(origin) = self.take(tag) else { return };
        let name = self.end(Side::Source).name();
        let problem =
            error_messages::too_large(&name, body_bytes, self.context.max_message_bytes, origin == Origin::Forgotten);
        if origin == Origin::Forgotten {
            self.counts.dropped += 1;
            self.settle(origin);
            self.report(problem);
        } else {
            let (address, content, ticket) = Default::default();
            let number = self.held.keep(Message { origin, address, content, ticket });
            self.source.too_large.push(number);
            self.source.blocker = Some(self.report_blocker(problem));
        }
    }

    /// Reports why the link is blocked, with a warning if that endangers the messages that it holds. Returns the report.
    pub(super) fn report_blocker(&mut self, mut problem: Problem) -> Problem {
        if !self.is_source_keeping() {
            problem.advice.push_str(error_messages::ONLY_COPIES);
        } else if self.source.counts_returns {
            problem.advice.push_str(error_messages::DELIVERY_LIMIT);
        }
        self.report(problem.clone());
        problem
    }

    fn consumer_replied(&mut self, method: Method) -> Result<(), Failure> {
        let end = &mut self.ends[Side::Source as usize];
        if let Method::BasicCancel { .. } = method {
            let problem = error_messages::cancelled(&end.name());
            self.quota.queue_lost();
            self.give_up(Side::Source, problem, Loss::Broken);
            return Ok(());
        }
        if !end.replied(self.now_us, MESSAGES) {
            return Err(Failure::Unexpected(method.name()));
        }
        self.source.consuming = match (std::mem::take(&mut self.source.consuming), method) {
            (Consuming::Asked(consumer), Method::BasicConsumeOk { consumer_tag }) => {
                end.mark_healthy(self.now_us);
                self.quota.consumes(self.now_us);
                Consuming::Yes(consumer, consumer_tag.detached())
            }
            (Consuming::Cancelling, Method::BasicCancelOk { .. }) => Consuming::No,
            (consuming, Method::ChannelOpenOk {} | Method::BasicQosOk {}) => consuming,
            (_, method) => return Err(Failure::Unexpected(method.name())),
        };
        Ok(())
    }

    pub(super) fn consumer_refused(&mut self, code: u16, text: &str) {
        // The channel is gone, and its delivery tags with it.
        self.source.settled.clear();
        // After a consumer timeout, to consume again while blocked would only lead to the next one, and so use up the
        // delivery limit.
        if self.is_source_keeping() {
            self.held.keep_probe();
        }
        let problem = error_messages::consumer_refused(&self.end(Side::Source).name(), code, text);
        self.give_up(Side::Source, problem, Loss::Refused);
    }

    /// The link is done with a message.
    pub(super) fn settle(&mut self, origin: Origin) {
        if let Origin::Tag(tag) = origin {
            self.source.settled.push(tag);
        }
        if !matches!(origin, Origin::Requeued | Origin::Probe) {
            self.quota.settled();
        }
    }

    /// One `basic.ack` covers all tags below the lowest that is still held. Each above it needs its own.
    /// `is_last` tells that the connection is about to close, which gives back what is not acknowledged.
    pub(super) fn acknowledge(&mut self, is_last: bool) {
        if self.source.settled.is_empty() {
            return;
        }
        let lowest_kept = self.held.lowest_tag().into_iter().chain(self.source.first_left).min().unwrap_or(u64::MAX);
        let (end, settled) = (&mut self.ends[Side::Source as usize], &mut self.source.settled);
        if let Some(delivery_tag) = settled.extract_if(.., |tag| *tag < lowest_kept).max() {
            end.send(MESSAGES, &Method::BasicAck { delivery_tag, multiple: true });
        }
        // A destination that knows messages again forgets them in the order of their delivery.
        if is_last || !self.deduplicator.carries_marks() {
            for delivery_tag in settled.drain(..) {
                end.send(MESSAGES, &Method::BasicAck { delivery_tag, multiple: false });
            }
        }
        self.source.has_unproven_acks = true;
    }

    /// Whether the source is known to have all acknowledgements. If not, this asks for a reply that proves it.
    pub(super) fn has_proven_acks(&mut self) -> bool {
        if std::mem::take(&mut self.source.has_unproven_acks) {
            self.set_prefetch(self.source.prefetch.unwrap_or_default());
        }
        let end = self.end(Side::Source);
        end.is_open() && !end.awaits_reply(MESSAGES)
    }

    fn set_prefetch(&mut self, prefetch_count: u16) {
        self.source.prefetch = Some(prefetch_count);
        let qos = Method::BasicQos { prefetch_size: 0, prefetch_count, global: false };
        self.ends[Side::Source as usize].request(self.now_us, MESSAGES, &qos);
    }

    /// Starts or cancels the consumer, as route, quota and destination want it.
    pub(super) fn reconcile_consumer(&mut self) {
        if !self.end(Side::Source).is_open() {
            return;
        }
        if self.source.check_at_us.is_some_and(|at_us| at_us <= self.now_us) {
            self.source.check_at_us = Some(self.now_us + CHECK_US);
            self.route.check();
            self.route_changed();
        }
        let may_go_on = self.ending.is_none() && self.context.run_mode != RunMode::Preparing && !self.quota.is_taken();
        self.watch_overflow(may_go_on);
        let may_go_on = may_go_on && !self.source.overflows;
        // Without acknowledgements nothing else holds the source back, and what it has sent is lost with this member.
        let may_go_on = may_go_on && (self.transfer.ack_mode != AckMode::NoAck || self.may_publish());
        let waits = self.source.consuming == Consuming::No && (self.takes_nothing() || self.held.has_probe());
        let may_begin = may_go_on && !waits && self.is_destination_ready() && self.quota.is_known();
        let (now_us, end) = (self.now_us, &mut self.ends[Side::Source as usize]);
        match (&self.source.consuming, &self.wanted) {
            (Consuming::Yes(consumer, tag), wanted) if !may_go_on || wanted.as_ref() != Some(consumer) => {
                end.request(now_us, MESSAGES, &Method::BasicCancel { consumer_tag: tag.clone(), no_wait: false });
                self.source.consuming = Consuming::Cancelling;
            }
            (Consuming::No, Some(consumer)) if may_begin => self.consume(consumer.clone()),
            (Consuming::No, wanted)
                if end.session.is_prepared && (waits || (self.route.is_idle() && wanted.is_none())) =>
            {
                end.mark_healthy(now_us);
            }
            _ => {}
        }
    }

    /// Begins an overflow when it is due, and ends it when there is capacity. What was left goes back once, and the
    /// smaller prefetch keeps that from happening again.
    fn watch_overflow(&mut self, may_go_on: bool) {
        let source = &mut self.source;
        source.overflows |= source.overflows_at_us.take_if(|at_us| *at_us <= self.now_us).is_some();
        let has_capacity = match source.first_left {
            Some(_) => self.held.len() == 0,
            None => self.held.bytes() <= MAX_HELD_BYTES / 2 && !self.is_over_budget,
        };
        if may_go_on && source.overflows && has_capacity && source.consuming == Consuming::No {
            source.overflows = false;
            if source.first_left.take().is_some() {
                let all = Method::BasicNack { delivery_tag: 0, multiple: true, requeue: true };
                self.ends[Side::Source as usize].send(MESSAGES, &all);
            }
        }
    }

    fn consume(&mut self, consumer: Consumer) {
        let (no_ack, prefetch) =
            (self.transfer.ack_mode == AckMode::NoAck, self.quota.prefetch(self.transfer.prefetch));
        if !no_ack && self.source.prefetch != Some(prefetch) {
            self.set_prefetch(prefetch);
        }
        let (mut arguments, (key, ms)) = (self.deduplicator.consumer_arguments(&consumer.arguments), CONSUMER_TIMEOUT);
        if !no_ack && arguments.get(key).is_none() {
            arguments = arguments.with(key, FieldValue::I64(ms)).unwrap_or(arguments);
        }
        let consume = Method::BasicConsume {
            queue: consumer.queue.clone(),
            consumer_tag: consumer.tag.clone(),
            no_local: false,
            no_ack,
            exclusive: false,
            no_wait: false,
            arguments,
        };
        self.ends[Side::Source as usize].request(self.now_us, MESSAGES, &consume);
        self.source.consuming = Consuming::Asked(consumer);
    }

    /// Stops reading while too much is held, and goes on afterwards.
    pub(super) fn apply_backpressure(&mut self) {
        let max_bytes = if self.source.is_paused { MAX_HELD_BYTES / 2 } else { MAX_HELD_BYTES };
        let bytes = self.held.bytes() + self.source.settled.len() as u64 * SETTLED_BYTES;
        let is_full = bytes > max_bytes || (self.is_over_budget && self.source.consuming != Consuming::No);
        // A link that ends must hear the source's last replies. It keeps no more deliveries if they can go back.
        let paused = is_full && !self.source.overflows && (self.ending.is_none() || !self.is_source_keeping());
        let may_overflow = paused && self.is_source_keeping() && !self.deduplicator.has_marking_source();
        let end = &mut self.ends[Side::Source as usize];
        if paused != self.source.is_paused
            && end.is_open()
            && let Some(client) = end.client()
        {
            client.pause(self.now_us, paused);
            end.hold_up(self.now_us, paused);
            self.source.is_paused = paused;
            self.source.overflows_at_us = may_overflow.then_some(self.now_us + LONGEST_PAUSE_US);
            self.actions.push_back(Action::Pause { side: Side::Source, paused });
        }
    }
}
