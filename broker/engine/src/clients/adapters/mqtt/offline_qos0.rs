//! Skips QoS 0 messages for offline MQTT sessions that are configured not to keep such messages.
//!
//! The messages are left out during routing, so the sessions' queues stay idle.

use std::cell::LazyCell;

use bytes::Bytes;
use holdfast_machines::Publication;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{Binding, Destination, MetaMachine, QueueInfo};
use holdfast_mqtt::{QOS_HEADER, is_owed_by_binding, is_owed_by_sorted_bindings};
use holdfast_session::mqtt_engine_calls::EXCHANGE;

use crate::amqp::convert_arguments_and_errors::table_of;

/// Up to this many bindings, it is cheaper to try each.
const FEW_BINDINGS: usize = 8;

fn skips_qos_0(queue: &QueueInfo, meta: &MetaMachine) -> bool {
    meta.mqtt_session_of_queue(queue).is_some_and(|it| it.options.skips_qos_0 && !meta.is_mqtt_client_connected(it))
}

/// Whether a subscription with QoS 1 or 2 matches.
fn is_owed(queue: &QueueInfo, key: &[u8], meta: &MetaMachine) -> bool {
    let destination = Destination::Queue { name: queue.name.clone() };
    let Some(own) = meta.vhost(&queue.vhost).and_then(|it| it.bindings.get(&destination)) else { return false };
    let is_owed = |it: &Binding| is_owed_by_binding(key, &it.routing_key, || table_of(&it.arguments));
    if own.len() <= FEW_BINDINGS {
        return own.iter().any(is_owed);
    }
    // Bindings are sorted by their source, and then by their key.
    let is_subscription = |it: &&Binding| it.source == EXCHANGE;
    let from = |pattern: &[u8]| {
        let (source, routing_key) = (EXCHANGE.to_owned(), Bytes::copy_from_slice(pattern));
        let first = Binding { source, destination: destination.clone(), routing_key, arguments: Arguments::default() };
        own.range(first..).take_while(is_subscription)
    };
    let before = own.iter().take_while(|it| it.source.as_str() < EXCHANGE);
    let after = own.iter().rev().take_while(|it| it.source.as_str() > EXCHANGE);
    is_owed_by_sorted_bindings(key, from, |it| &it.routing_key[..], |it| table_of(&it.arguments))
        || before.chain(after).any(is_owed)
}

/// A message is delivered with the lower of its own QoS and that of the subscription.
pub(in crate::clients) fn skip_absent(publication: &Publication<'_>, meta: &MetaMachine, queues: &mut Vec<QueueId>) {
    let Some(key) = publication.routing_keys.first().filter(|_| meta.has_sessions_that_skip_qos_0()) else { return };
    let has_qos_0 = LazyCell::new(|| (publication.headers)().get(QOS_HEADER).and_then(Value::as_integer) == Some(0));
    queues.retain(|queue| {
        let absent = meta.queue(*queue).filter(|queue| skips_qos_0(queue, meta));
        absent.is_none_or(|queue| !*has_qos_0 && is_owed(queue, key, meta))
    });
}
