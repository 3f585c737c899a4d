//! Moves messages for the management API by consuming and republishing them in batches.
//!
//! Batching avoids waiting for a response to each message.

use std::time::Duration;

use holdfast_amqp_codec::{FieldTable, Method, ShortStr};
use holdfast_machines::ids::MessageRef;

use crate::messages::amqp_session::{AmqpSession, Content, short};
use crate::responses::errors::Refusal;

/// If a queue delivers nothing for this long, it probably has no more messages.
const QUIET: Duration = Duration::from_millis(500);
const CONSUMER: &str = holdfast_machines::queue::MOVER_TAG;

/// A message that was taken from a queue and is not acknowledged yet.
pub(crate) struct UnackedMessage {
    pub(crate) place: Option<MessageRef>,
    pub(crate) delivery_tag: u64,
    pub(crate) exchange: String,
    pub(crate) routing_key: ShortStr,
    pub(crate) content: Content,
}

/// Where a message goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Destination {
    pub(crate) exchange: String,
    pub(crate) routing_key: ShortStr,
}

impl Destination {
    /// The queue that it names, if it uses the default exchange.
    pub(crate) fn queue(&self) -> Option<&str> {
        self.exchange.is_empty().then(|| self.routing_key.as_str())
    }
}

/// The answer to a published message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublishOutcome {
    /// There is no answer yet.
    Unknown,
    Stored,
    Unroutable,
    /// A queue was full, or had too few replicas.
    Refused,
}

impl AmqpSession {
    /// Takes the first message of a queue, if it has one.
    pub(crate) async fn take_one(&mut self, queue: &str) -> Result<Option<UnackedMessage>, Refusal> {
        match self.call(Method::BasicGet { queue: short(queue)?, no_ack: false }).await? {
            Method::BasicGetOk { delivery_tag, exchange, routing_key, .. } => {
                let exchange = exchange.to_string();
                let (place, content) = (self.position_of(delivery_tag), self.content());
                Ok(Some(UnackedMessage { place, delivery_tag, exchange, routing_key, content }))
            }
            _ => Ok(None),
        }
    }

    /// Takes the next messages of a queue in their order, up to `most`, and hands each to `see`. If `see` returns false,
    /// only those follow that are on their way. Returns how many were taken. That is 0 if the queue has no messages, or
    /// does not deliver any at the moment.
    pub(crate) async fn take(
        &mut self,
        queue: &str,
        max: u16,
        mut see: impl FnMut(UnackedMessage) -> bool,
    ) -> Result<u64, Refusal> {
        self.call(Method::BasicQos { prefetch_size: 0, prefetch_count: max, global: false }).await?;
        let consume = Method::BasicConsume {
            queue: short(queue)?,
            consumer_tag: short(CONSUMER)?,
            no_local: false,
            no_ack: false,
            exclusive: false,
            no_wait: false,
            arguments: FieldTable::default(),
        };
        self.call(consume).await?;
        let (mut taken, mut goes_on) = (0, true);
        let mut is_cancelled = false;
        loop {
            if !is_cancelled && (!goes_on || taken >= u64::from(max) || !self.arrives_within(QUIET).await?) {
                self.send(Method::BasicCancel { consumer_tag: short(CONSUMER)?, no_wait: false }).await?;
                is_cancelled = true;
            }
            match self.method().await? {
                Method::BasicDeliver { delivery_tag, exchange, routing_key, .. } => {
                    let exchange = exchange.to_string();
                    let (place, content) = (self.position_of(delivery_tag), self.content());
                    taken += 1;
                    goes_on &= see(UnackedMessage { place, delivery_tag, exchange, routing_key, content });
                }
                Method::BasicCancelOk { .. } => return Ok(taken),
                _ => return Err(Refusal::unexpected_reply()),
            }
        }
    }

    /// Publishes messages on a channel in confirm mode, and returns the broker's answer to each of them.
    pub(crate) async fn store_all(
        &mut self,
        messages: &[(Destination, Content)],
    ) -> Result<Vec<PublishOutcome>, Refusal> {
        let first = self.published + 1;
        for (destination, content) in messages {
            let (exchange, routing_key) = (short(&destination.exchange)?, destination.routing_key.clone());
            let method = Method::BasicPublish { exchange, routing_key, mandatory: true, immediate: false };
            self.publish(method, content).await?;
        }
        let mut fates = vec![PublishOutcome::Unknown; messages.len()];
        let mut confirmed = vec![false; messages.len()];
        while confirmed.contains(&false) {
            let (tag, multiple, fate) = match self.method().await? {
                Method::BasicReturn { exchange, routing_key, .. } => {
                    let returned = self.content();
                    let destination = Destination { exchange: exchange.to_string(), routing_key };
                    // The broker returns an unroutable message without its number, so this finds the message by its
                    // destination, properties and body. Messages that are equal in all three have the same fate.
                    let is_returned = |(sent, content): &(Destination, Content)| {
                        *sent == destination
                            && content.properties.as_bytes() == returned.properties.as_bytes()
                            && content.body == returned.body
                    };
                    let known = fates.iter_mut().zip(messages);
                    let mut known =
                        known.filter(|(fate, message)| **fate == PublishOutcome::Unknown && is_returned(message));
                    *known.next().ok_or_else(Refusal::unexpected_reply)?.0 = PublishOutcome::Unroutable;
                    continue;
                }
                Method::BasicAck { delivery_tag, multiple } => (delivery_tag, multiple, PublishOutcome::Stored),
                Method::BasicNack { delivery_tag, multiple, .. } => (delivery_tag, multiple, PublishOutcome::Refused),
                _ => return Err(Refusal::unexpected_reply()),
            };
            let last = usize::try_from(tag.saturating_sub(first)).unwrap_or(usize::MAX);
            let from = if multiple { 0 } else { last };
            for at in from..=last.min(messages.len() - 1) {
                if !std::mem::replace(&mut confirmed[at], true) && fates[at] == PublishOutcome::Unknown {
                    fates[at] = fate;
                }
            }
        }
        Ok(fates)
    }
}
