//! Handles STOMP subscriptions: subscribing, delivering messages, and the client's acknowledgements.

use std::collections::BTreeSet;

use holdfast_amqp_codec::{FieldTable, Method, ShortStr};
use holdfast_session::Refusal;
use holdfast_session::adapter::{Message, Session};

use crate::connection::{Continuation, FIRST_SUBSCRIPTION_CHANNEL, Stomp, session_name};
use crate::destination::{Destination, TEMP_QUEUE, destination_of, subscription_queue};
use crate::frame::{Frame, Version, invalid};
use crate::headers::{consumer_arguments, headers_of, queue_arguments, selector_of, short, with_selector};
use crate::send_and_transactions::declare;

/// The header `ack` of `SUBSCRIBE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AckMode {
    /// `auto`: a message is settled when it is sent.
    Auto,
    /// `client`: an `ACK` or `NACK` also covers the subscription's earlier messages.
    Cumulative,
    /// `client-individual`: it covers one message.
    Individual,
}

#[derive(Debug)]
pub(crate) struct Subscription {
    /// The destination, if the client has sent no id.
    pub id: String,
    /// Empty unless the subscription has declared its queue.
    pub queue: ShortStr,
    /// Tells it from earlier subscriptions on its channel.
    number: u64,
    mode: AckMode,
    /// Whether the queue exists only for this subscription.
    owns_queue: bool,
    /// What a `NACK` does by default. To ActiveMQ, it means that the message is poison.
    requeues: bool,
}

/// An `ACK` or `NACK`. The message's id has all three numbers, so nothing is kept here for each delivery.
#[derive(Debug)]
pub(crate) struct Settlement {
    channel: u16,
    /// See [`Subscription::number`].
    subscription: u64,
    tag: u64,
    verdict: Verdict,
}

#[derive(Clone, Copy, Debug)]
enum Verdict {
    Ack,
    /// Unless it is requeued, the message is dead-lettered or dropped.
    Nack {
        requeue: Option<bool>,
    },
}

/// RabbitMQ accepts both names for a subscription that outlives its connection.
fn is_durable(frame: &Frame) -> Result<bool, Refusal> {
    Ok(frame.parsed("durable")? == Some(true) || frame.parsed("persistent")? == Some(true))
}

/// `id` is optional in version 1.0.
fn id_of(frame: &Frame) -> Result<&str, Refusal> {
    frame.need("id").or_else(|missing| frame.get("destination").ok_or(missing))
}

fn consumer_tag(id: &str) -> ShortStr {
    ShortStr::truncated(&format!("T_{id}"))
}

/// An empty name stands for the queue that the channel has just declared.
fn consume(queue: ShortStr, id: &str, mode: AckMode, arguments: FieldTable) -> Method {
    let (consumer_tag, no_ack) = (consumer_tag(id), mode == AckMode::Auto);
    Method::BasicConsume { queue, consumer_tag, no_local: false, no_ack, exclusive: false, no_wait: false, arguments }
}

impl Stomp {
    /// Returns the new subscription's channel, for which the current frame then waits.
    fn add_subscription(
        &mut self,
        id: &str,
        mode: AckMode,
        owns_queue: bool,
        session: &Session,
    ) -> Result<u16, Refusal> {
        short("id", id)?;
        let channel = session.free_channel(FIRST_SUBSCRIPTION_CHANNEL)?;
        self.last_subscription += 1;
        let (id, number) = (id.to_owned(), self.last_subscription);
        self.subscriptions
            .insert(channel, Subscription { id, queue: ShortStr::EMPTY, number, mode, owns_queue, requeues: true });
        self.awaited.push(channel);
        Ok(channel)
    }

    /// All calls are made at once. The channel carries them out in order, and drops the rest if one fails.
    pub(crate) fn subscribe(&mut self, frame: &Frame, session: &mut Session) -> Result<(), Refusal> {
        let (destination, id) = (Destination::of(frame, session)?, id_of(frame)?);
        if id.starts_with(TEMP_QUEUE) || self.subscriptions.values().any(|other| other.id == id) {
            return Err(invalid(format!("the subscription id {id:?} is in use or reserved")));
        }
        let selector = selector_of(frame)?;
        let mode = match frame.get("ack") {
            None | Some("auto") => AckMode::Auto,
            Some("client") => AckMode::Cumulative,
            Some("client-individual") => AckMode::Individual,
            Some(other) => return Err(invalid(format!("ack is {other:?}: write auto, client or client-individual"))),
        };
        // The selector of a subscription to an exchange is in its binding.
        let of_queue = selector.filter(|_| !matches!(destination, Destination::Exchange { .. }));
        let (prefetch, arguments) =
            (frame.parsed("prefetch-count")?, with_selector(consumer_arguments(frame)?, of_queue));
        let channel = self.add_subscription(id, mode, matches!(destination, Destination::Exchange { .. }), session)?;
        let queue = match destination {
            Destination::Jms(named) => {
                self.subscriptions.entry(channel).and_modify(|it| it.requeues = false);
                session.set_prefetch(channel, frame.parsed("activemq.prefetchSize")?.or(prefetch).unwrap_or(0));
                return self
                    .jms_consumer(named, frame, consumer_tag(id), mode == AckMode::Auto, session)?
                    .start(channel, session);
            }
            Destination::ExistingQueue(queue) => queue,
            Destination::Queue(queue) => {
                session.send(channel, declare(self.declaration(&queue, frame, session)?));
                queue
            }
            Destination::Exchange { name, key } => self.bind_own_queue(channel, name, key, frame, session)?,
        };
        if let Some(prefetch) = prefetch {
            session.set_prefetch(channel, prefetch);
        }
        session.send(channel, consume(queue, id, mode, arguments));
        Ok(())
    }

    /// Declares and binds the queue of a subscription to an exchange. The name of a durable one depends only on the key
    /// and the id, so that a later connection finds it.
    fn bind_own_queue(
        &self,
        channel: u16,
        exchange: ShortStr,
        routing_key: ShortStr,
        frame: &Frame,
        session: &mut Session,
    ) -> Result<ShortStr, Refusal> {
        let (durable, named) = (is_durable(frame)?, frame.get("x-queue-name"));
        let selector = selector_of(frame)?;
        // Such a queue keeps its earlier bindings, so it would deliver what a changed selector excludes.
        if selector.is_some() && (durable || named.is_some()) {
            return Err(invalid(
                "a selector is not supported with durable or x-queue-name: bind a queue with the argument x-holdfast-selector",
            ));
        }
        let name = match named {
            Some(name) => name.to_owned(),
            None if durable => subscription_queue(&routing_key, frame.need("id")?),
            None => subscription_queue(&routing_key, &format!("{}-{}", session_name(session), self.last_subscription)),
        };
        let queue = short("x-queue-name", &name)?;
        let declare = Method::QueueDeclare {
            queue: queue.clone(),
            passive: false,
            durable,
            // Nobody can come back to a queue with a random name.
            exclusive: frame.parsed("exclusive")? == Some(true) || (!durable && named.is_none()),
            auto_delete: frame.parsed("auto-delete")?.unwrap_or(true),
            no_wait: false,
            arguments: queue_arguments(frame)?,
        };
        session.send(channel, declare);
        let arguments = with_selector(FieldTable::default(), selector);
        session.send(
            channel,
            Method::QueueBind { queue: queue.clone(), exchange, routing_key, no_wait: false, arguments },
        );
        Ok(queue)
    }

    /// The queue behind a `/temp-queue` name. At its first use, this begins to create it, and returns `None`.
    pub(crate) fn reply_queue(&mut self, id: &str, session: &mut Session) -> Result<Option<ShortStr>, Refusal> {
        if let Some(known) = self.subscriptions.values().find(|subscription| subscription.id == id) {
            return Ok(Some(known.queue.clone()));
        }
        let channel = self.add_subscription(id, AckMode::Auto, true, session)?;
        let declare = Method::QueueDeclare {
            queue: ShortStr::EMPTY,
            passive: false,
            durable: false,
            exclusive: true,
            auto_delete: true,
            no_wait: false,
            arguments: FieldTable::default(),
        };
        session.send(channel, declare);
        session.send(channel, consume(ShortStr::EMPTY, id, AckMode::Auto, FieldTable::default()));
        Ok(None)
    }

    pub(crate) fn unsubscribe(&mut self, frame: &Frame, session: &mut Session) -> Result<(), Refusal> {
        let id = id_of(frame)?;
        let found = self.subscriptions.extract_if(.., |_, subscription| subscription.id == id).next();
        self.continuation = self.durable_queue(frame, session)?.map(Continuation::DeleteQueue);
        // Spring's relay may end a subscription twice.
        let Some((channel, subscription)) = found else { return Ok(()) };
        session.close_channel(channel);
        self.awaited.push(channel);
        // As in RabbitMQ, the client deletes a durable subscription by repeating `durable` in `UNSUBSCRIBE`.
        if subscription.owns_queue && is_durable(frame)? {
            self.continuation = Some(Continuation::DeleteQueue(subscription.queue));
        }
        Ok(())
    }

    /// Writes a `MESSAGE`. One for a subscription that has just ended returns to its queue with the channel.
    pub(crate) fn deliver(&self, channel: u16, tag: u64, redelivered: bool, message: Message, session: &mut Session) {
        let Some(subscription) = self.subscriptions.get(&channel) else { return };
        let id = format!("{}@@{channel}@@{}@@{tag}", session_name(session), subscription.number);
        let mut frame = Frame::new("MESSAGE")
            .with("subscription", &subscription.id)
            .with("destination", destination_of(&message))
            .with("message-id", &id)
            .with("redelivered", redelivered)
            .with("content-length", message.body.len());
        // Version 1.2 acknowledges by this header, and earlier versions by `message-id`.
        if self.version == Version::V12 && subscription.mode != AckMode::Auto {
            frame = frame.with("ack", id);
        }
        frame.headers.extend(headers_of(&message.properties));
        session.write(&Frame { body: message.body, ..frame }.encode(self.version));
    }

    /// Takes an `ACK` or `NACK`. The id is `SESSION@@CHANNEL@@SUBSCRIPTION@@TAG`, as [`Stomp::deliver`] has written it.
    pub(crate) fn acknowledge(&mut self, frame: &Frame, session: &mut Session) -> Result<(), Refusal> {
        let id = frame.need(if self.version == Version::V12 { "id" } else { "message-id" })?;
        let requeue = frame.parsed("requeue")?;
        let verdict = if frame.command == "NACK" { Verdict::Nack { requeue } } else { Verdict::Ack };
        let parse = || {
            let mut parts = id.strip_prefix(&session_name(session))?.split("@@").skip(1);
            let (channel, subscription) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
            // To a channel, tag 0 would mean all deliveries.
            Some(Settlement { channel, subscription, tag: parts.next()?.parse().ok().filter(|tag| *tag > 0)?, verdict })
        };
        let settlement = parse().ok_or_else(|| invalid(format!("{id:?} is not a message of this connection")))?;
        let Some(id) = frame.get("transaction") else { return self.settle(&[settlement], session) };
        self.grow_transaction(id, size_of::<Settlement>(), session)?.settlements.push(settlement);
        Ok(())
    }

    /// Channels are used again, and their tags start again, so a late `ACK` could otherwise settle another message.
    pub(crate) fn subscription_of(&self, settlement: &Settlement) -> Result<&Subscription, Refusal> {
        let found = self.subscriptions.get(&settlement.channel).filter(|it| it.number == settlement.subscription);
        found.ok_or_else(|| invalid("the message's subscription has ended, and the message has returned to its queue"))
    }

    /// A receipt waits until the settlements are durable.
    pub(crate) fn settle(&mut self, settlements: &[Settlement], session: &mut Session) -> Result<(), Refusal> {
        for settlement in settlements {
            let subscription = self.subscription_of(settlement)?;
            let (delivery_tag, multiple) = (settlement.tag, subscription.mode == AckMode::Cumulative);
            let method = match settlement.verdict {
                Verdict::Ack => Method::BasicAck { delivery_tag, multiple },
                Verdict::Nack { requeue } => {
                    Method::BasicNack { delivery_tag, multiple, requeue: requeue.unwrap_or(subscription.requeues) }
                }
            };
            session.send(settlement.channel, method);
        }
        if self.receipt.is_some() {
            for channel in settlements.iter().map(|settlement| settlement.channel).collect::<BTreeSet<_>>() {
                // Settlements get no response. This call does, and leaves the running consumer's prefetch alone.
                session.set_prefetch(channel, 0);
                self.awaited.push(channel);
            }
        }
        Ok(())
    }
}
