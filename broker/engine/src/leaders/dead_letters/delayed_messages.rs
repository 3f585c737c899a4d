//! Publishes the messages held by a delayed exchange once their `x-delay` has passed.
//!
//! They leave the exchange's queue as dead letters do, and are routed by the exchange's current bindings.

use holdfast_amqp_codec::{FieldTable, FieldValue, Properties};
use holdfast_machines::codec::Message;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaMachine;
use holdfast_session::jms::SCHEDULED_HEADER;

use super::{RoutingAttempt, routes_of};
use crate::amqp::routing_headers::{CcRoutingKeys, detached};

/// Returns the message for its target queues, and these queues.
pub(super) fn routed(
    meta: &MetaMachine,
    vhost: &str,
    exchange: &str,
    message: Message,
    attempt: RoutingAttempt<'_>,
) -> (Message, Vec<QueueId>) {
    let properties = Properties::parse(message.properties.clone()).unwrap_or_default();
    let headers = without_delay(properties.headers().ok().flatten().unwrap_or_default());
    let copies = CcRoutingKeys::of(&headers).unwrap_or_default();
    let found = routes_of(meta, vhost, exchange, &message, &headers, &copies, attempt);
    let properties = properties.with_headers(Some(copies.rest.as_ref().unwrap_or(&headers))).into_bytes();
    (detached(Message { properties, ..message }), found)
}

/// As [`routed`], for a message with a delivery delay. It names its exchange itself, and loses the broker's marks.
pub(super) fn scheduled(
    meta: &MetaMachine,
    vhost: &str,
    message: Message,
    attempt: RoutingAttempt<'_>,
) -> (Message, Vec<QueueId>) {
    let properties = Properties::parse(message.properties.clone()).unwrap_or_default();
    let headers = properties.headers().ok().flatten().unwrap_or_default().without(SCHEDULED_HEADER).without("x-delay");
    let exchange = String::from_utf8_lossy(&message.exchange).into_owned();
    let properties = properties.with_headers(Some(&headers)).into_bytes();
    routed(meta, vhost, &exchange, Message { properties, ..message }, attempt)
}

/// Makes the delay negative, as RabbitMQ's plugin does, so that no other exchange delays the message again. Consumers
/// can still read how long the message has waited.
fn without_delay(headers: FieldTable) -> FieldTable {
    let Some(value) = headers.get("x-delay") else { return headers };
    let delay = value.as_i64().or_else(|| value.as_text()?.parse().ok()).unwrap_or_default();
    let waited = match i32::try_from(-delay.abs()) {
        Ok(waited) => FieldValue::I32(waited),
        Err(_) => FieldValue::I64(-delay.abs()),
    };
    headers.with("x-delay", waited).unwrap_or_default()
}
