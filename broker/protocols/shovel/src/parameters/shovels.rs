//! Parses and validates the JSON definition of a shovel (RabbitMQ's runtime parameter `shovel`).

use holdfast_amqp_codec::{FieldTable, FieldValue};

use super::json_fields::{DEFAULT_PREFETCH, DEFAULT_RECONNECT_DELAY, Fields};
use super::{InvalidParameter, parse};
use crate::link_behavior::Unroutable;
use crate::link_config::{AckMode, BrokerObject, DeleteAfter, End, Shovel, Transfer};
use crate::uri::Uri;

const TEXT_PROPERTIES: [&str; 10] = [
    "content_type",
    "content_encoding",
    "correlation_id",
    "reply_to",
    "expiration",
    "message_id",
    "type",
    "user_id",
    "app_id",
    "cluster_id",
];

/// # Errors
/// A key is missing, unknown or has a wrong value, or two keys exclude each other.
pub fn shovel(json: &str) -> Result<Shovel, InvalidParameter> {
    let mut fields = Fields::of_value(parse(json)?)?;
    let shovel = Shovel {
        source: end(&mut fields, "src")?,
        destination: end(&mut fields, "dest")?,
        transfer: Transfer {
            ack_mode: fields.ack_mode()?,
            prefetch: fields.or_older("src-prefetch-count", Fields::prefetch)?.unwrap_or(DEFAULT_PREFETCH),
            reconnect_delay: Some(fields.seconds("reconnect-delay")?.unwrap_or(DEFAULT_RECONNECT_DELAY))
                .filter(|delay| !delay.is_zero()),
        },
        unroutable: fields
            .word("on-unroutable", &["hold", "drop"])?
            .map(|word| if word == "drop" { Unroutable::IsDropped } else { Unroutable::Blocks }),
        consumer_arguments: fields.table("src-consumer-args")?,
        consumer_name: fields.name("src-consumer-name")?,
        backlog_queue: None,
        delete_after: fields.or_older("src-delete-after", delete_after)?.unwrap_or_default(),
        delete_after_duration: fields.seconds("src-delete-after-duration")?,
        adds_forward_headers: fields.or_older("dest-add-forward-headers", Fields::flag)?.unwrap_or_default(),
        adds_timestamp_header: fields.or_older("dest-add-timestamp-header", Fields::flag)?.unwrap_or_default(),
        publish_properties: fields.or_older("dest-publish-properties", properties)?.unwrap_or_default(),
    };
    fields.finish("a shovel")?;
    if matches!(&shovel.source.object, BrokerObject::Exchange { name, .. } if name.as_ref().is_none_or(String::is_empty))
    {
        return Err(InvalidParameter::new("a shovel needs `src-queue` or `src-exchange`"));
    }
    if shovel.transfer.ack_mode == AckMode::NoAck && matches!(shovel.delete_after, DeleteAfter::Messages(_)) {
        return Err(InvalidParameter::new("with `ack-mode` no-ack, `src-delete-after` cannot be a number"));
    }
    if shovel.transfer.ack_mode != AckMode::OnConfirm && shovel.unroutable == Some(Unroutable::Blocks) {
        return Err(InvalidParameter::new("`on-unroutable` hold needs `ack-mode` on-confirm"));
    }
    if shovel.delete_after_duration.is_some_and(|duration| duration.is_zero()) {
        return Err(InvalidParameter::new("`src-delete-after-duration` must be more than 0"));
    }
    Ok(shovel)
}

fn end(fields: &mut Fields, side: &str) -> Result<End, InvalidParameter> {
    let key = |name: &str| format!("{side}-{name}");
    let protocol = fields.word(&key("protocol"), &["amqp091", "local", "amqp10"])?;
    if protocol == Some("amqp10") {
        return Err(InvalidParameter::new(format!("`{side}-protocol` amqp10 is not supported: use amqp091 or local")));
    }
    let mut uris = fields.uris(&key("uri"))?;
    if protocol == Some("local") {
        // As in RabbitMQ, such an end is in this cluster, whatever host its URI names.
        uris = uris.into_iter().map(|uri| Uri { vhost: uri.vhost, ..Uri::default() }).collect();
    }
    let (exchange, routing_key) = (fields.text(&key("exchange"))?, fields.text(&key("exchange-key"))?);
    let arguments = fields.table(&key("queue-args"))?;
    let object = match fields.name(&key("queue"))? {
        Some(_) if exchange.as_ref().is_some_and(|name| !name.is_empty()) => {
            return Err(InvalidParameter::new(format!(
                "a shovel cannot have both `{side}-queue` and `{side}-exchange`"
            )));
        }
        Some(name) => BrokerObject::Queue { name, arguments },
        None => BrokerObject::Exchange { name: exchange, key: routing_key },
    };
    Ok(End { uris, object, is_predeclared: fields.flag(&key("predeclared"))?.unwrap_or_default() })
}

fn delete_after(fields: &mut Fields, key: &str) -> Result<Option<DeleteAfter>, InvalidParameter> {
    fields.take(key, "never, queue-length or a whole number of messages", |value| match value.as_str() {
        Some("never") => Some(DeleteAfter::Never),
        Some("queue-length") => Some(DeleteAfter::QueueLength),
        _ => value.as_u64().map(DeleteAfter::Messages),
    })
}

/// Texts become long strings, and numbers 64-bit integers.
fn properties(fields: &mut Fields, key: &str) -> Result<Option<FieldTable>, InvalidParameter> {
    let Some(mut given) = fields.object(key)? else { return Ok(None) };
    let mut entries = Vec::new();
    for name in TEXT_PROPERTIES {
        entries.extend(given.text(name)?.map(|text| (name, FieldValue::text(&text))));
    }
    for (name, min, max) in [("delivery_mode", 1, 2), ("priority", 0, 255), ("timestamp", 0, u64::MAX >> 1)] {
        entries.extend(given.number(name, min, max)?.map(|number| (name, FieldValue::I64(number.cast_signed()))));
    }
    given.finish(&format!("`{key}`"))?;
    FieldTable::from_entries(entries).map(Some).map_err(|error| InvalidParameter::new(format!("`{key}`: {error}")))
}
