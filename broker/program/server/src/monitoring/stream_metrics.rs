//! Exports Prometheus metrics about streams and their consumers.
//!
//! There are totals for this member, and separate series for each stream that the member leads and for that stream's
//! named consumers.

use std::fmt::{self, Write};

use holdfast_engine::Metrics;
use holdfast_engine::admin::{NamedConsumer, OwnQueue, StreamSummary};

use super::queue_metrics::escaped;

/// The family by which `/metrics/detailed` selects the series of single streams.
pub(super) const FAMILY: &str = "stream_metrics";

pub(super) fn write_sums(out: &mut String, metrics: &Metrics) -> fmt::Result {
    let (usage, lags, producers) = (&metrics.stream_disk_usage, &metrics.stream_lags, &metrics.kafka_producers);
    let sums = [
        ("holdfast_streams", "Streams with a replica on this member", usage.streams),
        (
            "holdfast_streams_without_limit",
            "Streams on this member with neither max-age nor max-length-bytes",
            usage.without_limit,
        ),
        ("holdfast_streams_bytes", "Size of the messages of the streams with a replica on this member", usage.bytes),
        (
            "holdfast_streams_unbounded_bytes",
            "Size of the messages of the streams on this member without max-length-bytes",
            usage.unbounded_bytes,
        ),
        (
            "holdfast_streams_claimed_bytes",
            "Sum of the size limits of the streams on this member, or of their sizes if larger",
            usage.claimed_bytes,
        ),
        ("holdfast_disk_size_bytes", "Size of the volume of the journal", usage.volume_bytes),
        ("holdfast_streams_named_consumers", "Stored offsets of the streams led by this member", lags.names),
        (
            "holdfast_streams_max_lag_messages",
            "Highest lag in messages of a stored offset in the streams led by this member",
            lags.max_messages,
        ),
        (
            "holdfast_streams_max_lag_seconds",
            "Age of the oldest unread message at a stored offset in the streams led by this member",
            lags.max_ms / 1000,
        ),
        (
            "holdfast_kafka_producers_bytes",
            "Memory of Kafka's producers and transactions on this member",
            producers.bytes,
        ),
        (
            "holdfast_kafka_producers_limit_bytes",
            "Memory limit for Kafka's producers and transactions on this member",
            producers.limit_bytes,
        ),
        (
            "holdfast_kafka_oldest_transaction_seconds",
            "Age of the oldest open transaction in the partitions led by this member",
            producers.oldest_transaction_ms / 1000,
        ),
    ];
    for (name, help, value) in sums {
        writeln!(out, "# HELP {name} {help}.\n# TYPE {name} gauge\n{name} {value}")?;
    }
    Ok(())
}

type OfStream = fn(&StreamSummary) -> u64;
/// The second argument is the lag in milliseconds.
type OfName = fn(&NamedConsumer, u64) -> u64;

const OF_STREAMS: [(&str, OfStream); 2] =
    [("holdfast_stream_first_offset", |it| it.first_offset), ("holdfast_stream_next_offset", |it| it.next_offset)];

const OF_NAMES: [(&str, OfName); 4] = [
    ("holdfast_stream_consumer_offset", |it, _| it.offset),
    ("holdfast_stream_consumer_lag_messages", |it, _| it.lag),
    ("holdfast_stream_consumer_lag_seconds", |_, lag_ms| lag_ms / 1000),
    ("holdfast_stream_consumer_active", |it, _| u64::from(it.active.is_some())),
];

pub(super) fn write_each(out: &mut String, queues: &[OwnQueue]) -> fmt::Result {
    let labels = |it: &OwnQueue| format!("vhost=\"{}\",queue=\"{}\"", escaped(&it.vhost), escaped(&it.name));
    let streams: Vec<_> = queues.iter().filter_map(|it| Some((it.usage.stream.as_ref()?, it, labels(it)))).collect();
    if streams.is_empty() {
        return Ok(());
    }
    for (name, value) in OF_STREAMS {
        writeln!(out, "# TYPE {name} gauge")?;
        for (summary, _, labels) in &streams {
            writeln!(out, "{name}{{{labels}}} {}", value(summary))?;
        }
    }
    for (name, value) in OF_NAMES {
        writeln!(out, "# TYPE {name} gauge")?;
        for (_, stream, labels) in &streams {
            for (consumer, lag_ms) in stream.usage.named_consumers() {
                let (own, value) = (escaped(&consumer.name), value(consumer, lag_ms));
                writeln!(out, "{name}{{{labels},consumer=\"{own}\"}} {value}")?;
            }
        }
    }
    Ok(())
}
