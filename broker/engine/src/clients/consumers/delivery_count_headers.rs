//! Adds the headers that tell how often a message has returned to its queue: `x-delivery-count` and `x-acquired-count`.

use bytes::Bytes;
use holdfast_amqp_codec::{FieldValue, Properties};
use holdfast_machines::meta::QueueType;
use holdfast_machines::queue::Delivery;
use holdfast_session::Needs;

use crate::cluster::Cluster;

pub(super) fn with_counts(properties: Bytes, delivery: &Delivery, needs: Needs, cluster: &Cluster) -> Bytes {
    if !delivery.redelivered() {
        return properties;
    }
    let behaviour = cluster.rabbitmq_behaviour();
    let queue_type = cluster.metadata().and_then(|meta| meta.queue(delivery.queue));
    let queue_type = queue_type.map(|info| QueueType::of(&info.arguments)).unwrap_or_default();
    let has_acquired_count = queue_type == QueueType::Quorum && behaviour.counts_only_failures;
    let delivery_count = match queue_type {
        // The protocol has a field for the count, which is filled from this header.
        _ if needs.uncounted_releases => Some(delivery.failures()),
        QueueType::Classic if !behaviour.classic_queues_report_counts => None,
        _ if has_acquired_count => Some(delivery.failures()).filter(|failures| *failures > 0),
        _ => Some(delivery.delivery_count),
    };
    let properties = delivery_count.into_iter().fold(properties, with_delivery_count);
    if has_acquired_count { with_count(properties, "x-acquired-count", delivery.acquisitions()) } else { properties }
}

pub(super) fn with_delivery_count(properties: Bytes, count: u32) -> Bytes {
    with_count(properties, "x-delivery-count", count)
}

fn with_count(properties: Bytes, name: &str, count: u32) -> Bytes {
    let Ok(list) = Properties::parse(properties.clone()) else { return properties };
    let headers = list.headers().ok().flatten().unwrap_or_default();
    match headers.with(name, FieldValue::I64(i64::from(count))) {
        Ok(headers) => list.with_headers(Some(&headers)).into_bytes(),
        Err(_) => properties,
    }
}
