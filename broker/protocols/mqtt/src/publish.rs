//! Handles an MQTT client's `PUBLISH` packets. `PUBACK` or `PUBREC` is sent once the broker has confirmed the message,
//! in the order of the publishes.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use holdfast_session::adapter::{Message, Publisher, Routing, Session};
use holdfast_session::mqtt_engine_calls::{ExchangeId, Mark};
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::{Packet, PublishAck, PublishAck2, PublishAck2Reason, PublishAckReason, QoS};

use crate::connection::{Mqtt, PUBLISH_CHANNEL, Task};
use crate::inbound_qos2::Exchanges;
use crate::message_conversion::to_message;
use crate::publishes_awaiting_routing::{Next, PublishQueue, Waiting};
use crate::reason_codes::{MqttError, Reason};

/// Announced in `CONNACK`. It is enforced only for QoS 2, whose state the client could otherwise grow without end.
pub(crate) const RECEIVE_MAXIMUM: NonZeroU16 = NonZeroU16::new(8192).unwrap();
/// The Topic Alias Maximum. Only the client's messages use aliases.
pub(crate) const MAX_ALIASES: u16 = 16;

/// How a publish is acknowledged.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Receipt {
    /// QoS 0.
    None,
    PubAck(NonZeroU16),
    PubRec(NonZeroU16, ExchangeId),
    /// A `PUBREC` for a message that is not published again.
    Repeat(NonZeroU16),
}

#[derive(Debug)]
pub(crate) struct Publishes {
    /// Routed messages that wait for their confirms. Those with QoS 0 count too, for backpressure.
    pub publisher: Publisher<Receipt>,
    pub exchanges: Exchanges,
    pub queue: PublishQueue,
    /// They last for the connection, not for the session.
    aliases: BTreeMap<NonZeroU16, String>,
}

impl Default for Publishes {
    fn default() -> Self {
        Self {
            publisher: Publisher::new(PUBLISH_CHANNEL),
            exchanges: Exchanges::default(),
            queue: PublishQueue::default(),
            aliases: BTreeMap::new(),
        }
    }
}

impl Publishes {
    pub(crate) fn mark(&self, receipt: Receipt) -> Option<Mark> {
        if let Receipt::PubRec(_, exchange) = receipt { self.exchanges.mark(exchange) } else { None }
    }

    pub(crate) fn route(&mut self, message: Message, receipt: Receipt, session: &mut Session) {
        let routing = self.mark(receipt).map_or(Routing::Plain, Routing::Once);
        self.publisher.publish(message, routing, receipt, session);
    }

    /// An alias with a topic defines it, and one with an empty topic uses it (§3.3.2.3.4).
    fn resolve_alias(&mut self, publish: &mut Publish) -> Result<(), MqttError> {
        let Some(alias) = publish.properties.as_ref().and_then(|properties| properties.topic_alias) else {
            return Ok(());
        };
        if alias.get() <= MAX_ALIASES && !publish.topic.is_empty() {
            self.aliases.insert(alias, publish.topic.to_string());
        }
        let unknown =
            || Reason::InvalidAlias.because(format!("topic alias {alias} is unknown, or above {MAX_ALIASES}"));
        publish.topic = self.aliases.get(&alias).ok_or_else(unknown)?.as_str().into();
        Ok(())
    }
}

impl Mqtt {
    pub(crate) fn publish(&mut self, mut publish: Publish, session: &mut Session) -> Result<(), MqttError> {
        // A persistent session keeps packet ids in its queue, even if it has no subscription.
        if publish.qos == QoS::ExactlyOnce && self.negotiated.expiry_s > 0 && !self.has_queue {
            self.tasks.extend(self.tasks_for_own_queue());
            self.tasks.push_back(Task::Publish(publish.into()));
            return Ok(());
        }
        self.publishes.resolve_alias(&mut publish)?;
        let (receipt, batch) = match (publish.qos, publish.packet_id) {
            (QoS::AtLeastOnce, Some(id)) => (Receipt::PubAck(id), 0),
            (QoS::ExactlyOnce, Some(id)) => {
                if !self.publishes.exchanges.has_capacity_for(id.get()) {
                    return Err(Reason::ReceiveMaximumExceeded
                        .because(format!("more than {RECEIVE_MAXIMUM} messages with QoS 2 are not released")));
                }
                let Some(exchange) = self.publishes.exchanges.begin(id.get(), &publish, &mut self.barrier) else {
                    self.tasks.extend([Task::Drain, Task::AcknowledgeRepeat(id)]);
                    return Ok(());
                };
                (Receipt::PubRec(id, exchange), self.barrier.last_batch())
            }
            _ => (Receipt::None, 0),
        };
        let next = if publish.retain { Next::Retaining } else { Next::Routing };
        let sender = self.subscriptions.uses_no_local.then_some(self.negotiated.id_digest);
        let message = to_message(publish, sender, Some(self.wall_ms(session)))?;
        // The usual message has nothing to wait for, and skips the line.
        if next == Next::Routing && self.barrier.has_stored(batch) && self.publishes.queue.is_empty() {
            self.publishes.route(message, receipt, session);
        } else {
            self.publishes.queue.push(Waiting { message, receipt, next, batch });
        }
        Ok(())
    }

    /// Sends `PUBACK` or `PUBREC` for the result of a publish.
    pub(crate) fn acknowledge(
        &mut self,
        receipt: Receipt,
        is_stored: bool,
        session: &mut Session,
    ) -> Result<(), MqttError> {
        let (packet_id, is_stored) = match receipt {
            Receipt::None => return Ok(()),
            Receipt::PubAck(id) | Receipt::PubRec(id, _) => (id, is_stored),
            // A repeated publish has the result of the first one.
            Receipt::Repeat(id) => (id, self.publishes.exchanges.is_stored(id.get())),
        };
        // Before version 5 an acknowledgement cannot say no. The connection closes, and acknowledges nothing later.
        if !is_stored && !self.codec.is_v5() {
            self.publishes = Publishes::default();
            return Err(Reason::QuotaExceeded
                .because("a queue has rejected a message: it is full, or has too few replicas in sync"));
        }
        let reason_code = if is_stored { PublishAckReason::Success } else { PublishAckReason::QuotaExceeded };
        let ack = PublishAck { packet_id, reason_code, ..PublishAck::default() };
        if let Receipt::PubAck(_) = receipt {
            self.respond(Packet::PublishAck(ack), session);
            return Ok(());
        }
        if let Receipt::PubRec(_, exchange) = receipt {
            self.publishes.exchanges.end(packet_id.get(), exchange, is_stored, &mut self.barrier);
        }
        self.respond(Packet::PublishReceived(ack), session);
        Ok(())
    }

    /// The client uses the id again after `PUBCOMP`, so that waits until the id is forgotten for good.
    pub(crate) fn release(&mut self, packet_id: NonZeroU16, session: &mut Session) {
        let was_known = self.publishes.exchanges.release(packet_id.get(), &mut self.barrier);
        let reason_code = if was_known { PublishAck2Reason::Success } else { PublishAck2Reason::PacketIdNotFound };
        self.respond(
            Packet::PublishComplete(PublishAck2 { packet_id, reason_code, ..PublishAck2::default() }),
            session,
        );
    }
}
