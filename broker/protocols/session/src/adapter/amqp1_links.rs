//! The broker serves AMQP 1.0 clients on top of its AMQP 0-9-1 channels. This module defines the extra channel calls
//! and events that AMQP 1.0 needs.
//!
//! Each AMQP 1.0 link is a channel whose errors never close the connection, and whose consumer gets only as many
//! messages as the client has granted credit for.

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, Method, MethodId, PROTOCOL_HEADER, ReplyCode, ShortStr};

use super::{Event, Message, Routing, Session};
use crate::channel::{Channel, PendingResponse, Stage};
use crate::connection::Phase;
use crate::frame_assembly::Input;
use crate::outbox::Shared;
use crate::{AmqpError, Call, ChannelId, Connection, Outcome, QueuePosition, Refusal, Reply, Request, sasl};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkCall {
    /// Declares a durable queue unless one of that name exists, whatever its arguments.
    EnsureQueue(ShortStr),
    /// As `EnsureQueue`, with flags and arguments. STOMP uses it too.
    EnsureDeclared(Box<Declaration>),
    /// Fails unless the exchange exists and the user may publish to it.
    CheckExchange(ShortStr),
    /// Causes [`LinkEvent::TemporaryQueues`] now, and after each change.
    WatchTemporaryQueues,
    /// → [`Reply::Queue`], also for the exclusive queue of another connection.
    Describe(ShortStr),
    /// → [`Reply::Bindings`]: those from exchanges that the user may read.
    Bindings { destination: ShortStr, is_queue: bool },
    /// → [`Reply::Browsed`].
    Browse(Box<Browse>),
    /// See [`crate::jms`].
    Jms(Box<crate::jms::JmsCall>),
}

/// Asks for the next ready messages of a queue, which stay there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Browse {
    pub queue: ShortStr,
    pub after: Option<BrowserPosition>,
    /// Fewer may come. 0 only checks that the queue can be browsed.
    pub count: u32,
}

/// A message's place in the order of its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrowserPosition {
    pub priority: u8,
    pub position: QueuePosition,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Browsed {
    pub place: BrowserPosition,
    pub redelivered: bool,
    pub message: Message,
}

/// A durable queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declaration {
    pub name: ShortStr,
    pub exclusive: bool,
    pub auto_delete: bool,
    pub arguments: FieldTable,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueAttributes {
    pub durable: bool,
    pub exclusive: bool,
    pub auto_delete: bool,
    /// As in `x-queue-type`.
    pub kind: &'static str,
    pub arguments: FieldTable,
    pub leader: Option<String>,
    pub replicas: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedBinding {
    pub source: ShortStr,
    pub key: ShortStr,
    pub arguments: FieldTable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Credit {
    /// How many deliveries the consumer may have got since it began. It may be lower than before; those that are on
    /// their way still arrive then.
    pub total: u64,
    /// What the queue cannot use now expires. No other credit may follow before [`LinkEvent::Drained`].
    pub drains: bool,
}

#[derive(Debug)]
pub enum LinkEvent {
    /// On channel 0. [`Session::open_vhost`] comes next.
    Authenticated,
    /// On channel 0.
    SecretUpdated,
    /// On channel 0: whether publishers must wait.
    Blocked(bool),
    /// On channel 0.
    TemporaryQueues(std::sync::Arc<super::temporary_queues::TemporaryQueues>),
    /// A call has succeeded. With `is_last`, so have all calls of the channel.
    Replied {
        reply: Reply,
        is_last: bool,
    },
    /// A publish has no route. Outside a commit, it is the next one to be resolved.
    Returned,
    /// Why the next publish to be resolved was not stored.
    Refused(Refusal),
    /// Publishes are numbered from 1.
    Resolved {
        number: u64,
        is_stored: bool,
    },
    Drained,
    /// The deliveries up to this tag were not settled in time, and are back in their queue.
    TimedOut {
        through_tag: u64,
    },
    /// The channel's publishes and settlements are durable, and its number is free.
    Closed,
}

#[derive(Debug)]
pub(crate) enum LinkInput {
    Call(LinkCall),
    Credit(Credit),
    /// With an outcome that AMQP 0-9-1 has no method for.
    Settle {
        tag: u64,
        outcome: Outcome,
    },
}

impl Shared {
    pub(crate) fn notify_link(&mut self, channel: u16, event: LinkEvent) {
        if self.client.needs.individual_results {
            self.out.event(Event::Link { channel, event });
        }
    }
}

impl Channel {
    pub(crate) fn link_input(&mut self, input: LinkInput, shared: &mut Shared) -> Result<(), AmqpError> {
        match input {
            LinkInput::Call(call) => self.call(Call::Link(call), PendingResponse::Link, false, MethodId::NONE, shared),
            LinkInput::Credit(credit) if self.consumers.len() > 1 || self.shared_credit.is_some() => {
                self.share_credit(credit, shared)?
            }
            LinkInput::Credit(credit) => {
                shared.out.request(Request::Credit { channel: self.id, consumer: self.consumer_numbers.last, credit })
            }
            LinkInput::Settle { tag, outcome } => self.settle(tag, false, outcome, MethodId::NONE, shared)?,
        }
        Ok(())
    }
}

impl Connection {
    /// Whether these next bytes show that the client speaks AMQP 1.0, with or without SASL.
    #[inline]
    pub fn begins_amqp1(&self, bytes: &[u8]) -> bool {
        matches!(self.phase, Phase::Header { .. }) && {
            let first: Vec<u8> = self.header_so_far().iter().chain(bytes).take(6).copied().collect();
            first.starts_with(b"AMQP\x03") || first == b"AMQP\x00\x01"
        }
    }

    /// The decoder waits only while it has the beginning of its own header.
    pub(super) fn header_so_far(&self) -> &'static [u8] {
        PROTOCOL_HEADER.get(..self.decoder.buffered_bytes()).unwrap_or_default()
    }

    /// The consumer has got all that its queue had for it, and has no credit left.
    pub fn drained(&mut self, channel: ChannelId) {
        if !self.has_failed(channel)
            && self.channels.get_mut(&channel.number).is_none_or(|open| open.consumer_drained(&mut self.shared))
        {
            self.shared.notify_link(channel.number, LinkEvent::Drained);
        }
    }

    /// Like [`Connection::reject_publish`]. A link also learns the reason.
    pub fn refuse_publish(&mut self, channel: ChannelId, seq: u64, refusal: Refusal) {
        if self.channels.get(&channel.number).is_some_and(|known| known.id == channel) {
            self.shared.notify_link(channel.number, LinkEvent::Refused(refusal));
            self.reject_publish(channel, seq);
        }
    }

    pub(crate) fn link_replied(&mut self, number: u16, reply: Reply) {
        let event = match self.channels.get(&number) {
            None => LinkEvent::Closed,
            Some(open) if open.stage == Stage::Open => LinkEvent::Replied { reply, is_last: open.waiting.is_none() },
            Some(_) => return,
        };
        self.shared.notify_link(number, event);
    }
}

impl Session<'_> {
    /// Ends in [`LinkEvent::Authenticated`] or [`Event::Failed`].
    pub fn authenticate(&mut self, mechanism: &str, response: &[u8]) -> Result<(), Refusal> {
        let Phase::Start { deadline_us } = self.connection.phase else { return Ok(()) };
        let shared = &mut self.connection.shared;
        let offered = shared.config.mechanisms.iter().find(|it| it.name() == mechanism);
        let credentials = offered
            .and_then(|it| sasl::credentials(*it, &Bytes::copy_from_slice(response), &shared.config))
            .ok_or_else(|| Refusal::new(ReplyCode::AccessRefused, "unknown SASL mechanism, or malformed response"))?;
        shared.client.mechanism = credentials.mechanism.name();
        shared.out.request(Request::Authenticate(credentials));
        self.connection.phase = Phase::Authenticating { deadline_us };
        Ok(())
    }

    /// Ends in [`Event::LoggedIn`] or [`Event::Failed`].
    pub fn open_vhost(&mut self, vhost: ShortStr, properties: FieldTable) {
        let Phase::Opening { deadline_us } = self.connection.phase else { return };
        self.connection.phase = Phase::OpeningVhost { deadline_us };
        let shared = &mut self.connection.shared;
        (shared.client.vhost, shared.client.properties) = (Some(vhost.clone()), Some(properties));
        shared.out.request(Request::OpenVhost { vhost });
    }

    pub fn vhost(&self) -> &str {
        self.connection.vhost().map_or("", ShortStr::as_str)
    }

    /// Ends in [`LinkEvent::SecretUpdated`] or [`Event::Failed`].
    pub fn update_secret(&mut self, secret: Bytes) {
        self.connection.updating_secret = true;
        self.connection.shared.out.request(Request::UpdateSecret { secret, reason: ShortStr::EMPTY });
    }

    pub fn call(&mut self, channel: u16, call: LinkCall) {
        self.accept(channel, Input::Link(LinkInput::Call(call)));
    }

    pub fn grant(&mut self, channel: u16, credit: Credit) {
        self.accept(channel, Input::Link(LinkInput::Credit(credit)));
    }

    pub fn settle(&mut self, channel: u16, delivery_tag: u64, outcome: Outcome) {
        match outcome {
            Outcome::Ack => self.send(channel, Method::BasicAck { delivery_tag, multiple: false }),
            Outcome::Requeue | Outcome::Reject => {
                self.send(channel, Method::BasicReject { delivery_tag, requeue: outcome == Outcome::Requeue })
            }
            _ => self.accept(channel, Input::Link(LinkInput::Settle { tag: delivery_tag, outcome })),
        }
    }

    /// Without a route, the message causes [`LinkEvent::Returned`].
    pub fn publish_mandatory(&mut self, channel: u16, message: Message) {
        self.publish_with(channel, message, Routing::Mandatory);
    }
}
