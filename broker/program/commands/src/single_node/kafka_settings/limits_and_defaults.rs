//! Applies Kafka's limits and its defaults for new topics.

use std::ops::RangeInclusive;

use holdfast_machines::meta::MAX_PARTITIONS;
use holdfast_server::config::Config;
use holdfast_server::config::kafka_topics::MAX_MESSAGE_BYTES;

use super::properties::{Properties, Property};

/// With their units in milliseconds, in Kafka's order of precedence.
const RETENTIONS: [(&str, i64); 3] =
    [("log.retention.ms", 1), ("log.retention.minutes", 60_000), ("log.retention.hours", 3_600_000)];

/// What `HOLDFAST_KAFKA_TOPICS` has set stays.
pub(super) fn apply(properties: &mut Properties, config: &mut Config, warnings: &mut Vec<String>) {
    let topics = config.clients.get_or_insert_default().kafka_topics.get_or_insert_default();
    if let Some(Property { name, value, .. }) = properties.get("auto.create.topics.enable") {
        match value.to_ascii_lowercase().parse() {
            Ok(is_on) => topics.auto_create = topics.auto_create.or(Some(is_on)),
            Err(_) => warnings.push(format!("{name} is ignored: write true or false")),
        }
    }
    // Topics that should be compacted must not lose their records to retention instead.
    let only_compacts = properties.peek("log.cleanup.policy").eq_ignore_ascii_case("compact");
    if only_compacts && let Some(Property { name, .. }) = properties.get("log.cleanup.policy") {
        warnings.push(format!("{name} only turns retention off: set cleanup.policy on each topic to compact it"));
    }
    let unlimited = only_compacts.then_some(-1);
    let mut number = |key, range| number(properties.get(key)?, range, warnings);
    let retention_ms =
        RETENTIONS.iter().find_map(|(key, unit)| Some(number(key, -1..=i64::MAX)?.saturating_mul(*unit).max(-1)));
    topics.retention_ms = topics.retention_ms.or(unlimited).or(retention_ms);
    topics.retention_bytes = topics.retention_bytes.or(unlimited).or(number("log.retention.bytes", -1..=i64::MAX));
    topics.partitions = topics.partitions.or(number("num.partitions", 1..=MAX_PARTITIONS as i64).map(|it| it as i32));
    topics.max_message_bytes = topics.max_message_bytes.or(number("message.max.bytes", 1..=MAX_MESSAGE_BYTES));
    if let Some(max) = number("max.connections", 1..=config.limits.connections as i64) {
        config.limits.connections = max as usize;
    }
}

fn number(
    Property { name, value, .. }: Property,
    range: RangeInclusive<i64>,
    warnings: &mut Vec<String>,
) -> Option<i64> {
    let Ok(given) = value.parse::<i64>() else {
        warnings.push(format!("{name} is ignored: write a whole number"));
        return None;
    };
    let nearest = given.clamp(*range.start(), *range.end());
    if nearest != given {
        warnings.push(format!("{name} cannot be {given}, and is {nearest} instead"));
    }
    Some(nearest)
}
