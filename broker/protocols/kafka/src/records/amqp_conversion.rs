//! Converts between Kafka records and AMQP messages, so that clients of both protocols can share one stream.
//!
//! Data is stored in the format in which it was published, and converted only when a client of the other protocol reads
//! it.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, Properties, ShortStr};
use holdfast_machines::codec::Message;
use holdfast_machines::queue::{RECORD_TIMESTAMP, StreamMessage};

use super::{Builder, Record, RecordHeader, Unpacked};

/// The header for a key that the routing key cannot carry: one that is binary, empty or too long.
const KEY: &str = "x-kafka-key";
/// Marks a tombstone, since AMQP cannot tell a null body from an empty one.
const NULL: &str = "x-kafka-null";
/// Consumers trust this header, since it comes from a property that the broker has validated. No client may set it.
pub(super) const USER_ID: &str = "amqp.user_id";
/// What a record gets on its way through links and queues.
const ADDED_IN_TRANSIT: [&str; 4] = [RECORD_TIMESTAMP, "x-stream-offset", "x-delivery-count", "x-acquired-count"];
/// Members trust headers with this prefix, so a producer must not set them.
const RESERVED: &[u8] = b"x-holdfast-";
const SHORT_STRING_BYTES: usize = 255;
/// AMQP's properties must fit into one frame.
const MAX_HEADER_BYTES: usize = 64 << 10;

/// Who reads records as AMQP messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// Gets each header once, and a key only as the routing key if it fits there.
    Application,
    /// Passes messages on, perhaps with another routing key. The headers have all that makes the same record again.
    Link,
}

/// An AMQP message as Kafka clients see it.
pub struct AsRecord {
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    properties: BasicProperties,
}

/// Tables and arrays keep AMQP's encoding.
fn bytes_of(value: FieldValue) -> Option<Bytes> {
    Some(match value {
        FieldValue::LongStr(bytes) | FieldValue::Octets(bytes) => bytes,
        FieldValue::Array(array) => array.as_bytes().clone(),
        FieldValue::Table(table) => table.as_bytes().clone(),
        FieldValue::Bool(value) => value.to_string().into(),
        FieldValue::F32(value) => value.to_string().into(),
        FieldValue::F64(value) => value.to_string().into(),
        FieldValue::Timestamp(value) => value.to_string().into(),
        FieldValue::Decimal { scale, value } => format!("{value}e-{scale}").into(),
        other => other.as_i64()?.to_string().into(),
    })
}

impl AsRecord {
    /// With the default exchange or the topic's own, the routing key only names a partition, and is no key.
    pub fn of(message: &Message, topic: &str) -> AsRecord {
        let properties = Properties::parse(message.properties.clone()).and_then(|it| it.view()).unwrap_or_default();
        let header = |name: &str| properties.headers.as_ref()?.get(name);
        let is_key = !message.exchange.is_empty() && message.exchange != topic && !message.routing_key.is_empty();
        let key = header(KEY).map_or_else(|| is_key.then(|| message.routing_key.clone()), bytes_of);
        let is_null = message.body.is_empty() && header(NULL) == Some(FieldValue::Bool(true));
        AsRecord { key, value: (!is_null).then(|| message.body.clone()), properties }
    }

    /// Appends it as a record. Properties become headers with the prefix `amqp.`, and numbers become decimal text.
    pub fn add_to(self, batch: &mut Builder, arrived_ms: u64) {
        let of = self.properties;
        let text = |text: Option<ShortStr>| text.map(ShortStr::into_bytes);
        let number = |number: Option<u64>| number.map(|number| Bytes::from(number.to_string()));
        let properties = [
            ("amqp.content_type", text(of.content_type)),
            ("amqp.content_encoding", text(of.content_encoding)),
            ("amqp.priority", number(of.priority.map(u64::from))),
            ("amqp.correlation_id", text(of.correlation_id)),
            ("amqp.reply_to", text(of.reply_to)),
            ("amqp.expiration", text(of.expiration)),
            ("amqp.message_id", text(of.message_id)),
            ("amqp.timestamp", number(of.timestamp)),
            ("amqp.type", text(of.kind)),
            (USER_ID, text(of.user_id)),
            ("amqp.app_id", text(of.app_id)),
        ];
        let properties = properties.into_iter().filter(|it| it.1.is_some()).map(|(name, value)| (name.into(), value));
        // A message with this header was a record before, and must become the same one again.
        let timestamp = of.headers.as_ref().and_then(|headers| headers.get(RECORD_TIMESTAMP)?.as_i64());
        let own = of.headers.unwrap_or_default().iter().map(|(name, value)| (name.into_bytes(), bytes_of(value)));
        let own = own.filter(|(name, _)| name != "x-holdfast-origin" && name != USER_ID);
        let own = own.filter(|(name, _)| timestamp.is_none() || !ADDED_IN_TRANSIT.iter().any(|added| name == added));
        let all: Vec<(Bytes, Option<Bytes>)> = own.filter(|it| it.0 != KEY && it.0 != NULL).chain(properties).collect();
        let headers: Vec<_> = all.iter().map(|(name, value)| RecordHeader { name, value: value.as_deref() }).collect();
        batch.push(timestamp.unwrap_or(arrived_ms as i64), self.key.as_deref(), self.value.as_deref(), &headers);
    }
}

/// Kafka's headers have no types. AMQP clients decode long strings as UTF-8, so other bytes get the binary type.
fn field_of(bytes: Bytes) -> FieldValue {
    if std::str::from_utf8(&bytes).is_ok() { FieldValue::LongStr(bytes) } else { FieldValue::Octets(bytes) }
}

/// An AMQP message of a topic for [`Audience::Link`]: with the key and the timestamp that Kafka clients see there.
pub fn with_key_and_timestamp(message: Message, topic: &str, arrived_ms: u64) -> Message {
    let AsRecord { key, properties, .. } = AsRecord::of(&message, topic);
    let mut headers = properties.headers.unwrap_or_default();
    let key = key.map_or(FieldValue::Void, field_of);
    for (name, value) in [(KEY, key), (RECORD_TIMESTAMP, FieldValue::I64(arrived_ms as i64))] {
        if headers.get(name).is_none() {
            headers = headers.with(name, value).unwrap_or(headers);
        }
    }
    Message { properties: BasicProperties { headers: Some(headers), ..properties }.encode().into_bytes(), ..message }
}

/// A record as AMQP consumers see it.
pub fn message_of(record: &Record<'_>, batch: &Unpacked, audience: Audience) -> Message {
    let value_of = |bytes: &[u8]| field_of(batch.bytes.slice_ref(bytes));
    let fits = |text: &[u8]| text.len() <= SHORT_STRING_BYTES && std::str::from_utf8(text).is_ok();
    let routing_key = record.key.filter(|key| !key.is_empty() && fits(key));
    let needs_key = audience == Audience::Link || record.key != routing_key;
    let key = needs_key.then_some(RecordHeader { name: KEY.as_bytes(), value: record.key });
    let is_reserved = |name: &[u8]| {
        name.starts_with(RESERVED) || [KEY, NULL, RECORD_TIMESTAMP, USER_ID].iter().any(|it| name == it.as_bytes())
    };
    let (mut headers, mut budget) = (Vec::new(), MAX_HEADER_BYTES);
    for header in key.into_iter().chain(record.headers().filter(|it| fits(it.name) && !is_reserved(it.name))) {
        // An entry takes 6 bytes for its type and two lengths. A header that does not fit is left out.
        if let Some(left) = budget.checked_sub(6 + header.name.len() + header.value.map_or(0, <[u8]>::len)) {
            headers.push((header.name, header.value.map_or(FieldValue::Void, value_of)));
            budget = left;
        }
    }
    headers.push((RECORD_TIMESTAMP.as_bytes(), FieldValue::I64(record.timestamp)));
    headers.extend(record.value.is_none().then_some((NULL.as_bytes(), FieldValue::Bool(true))));
    // A record may repeat a header's name. The last value counts.
    if audience == Audience::Application {
        headers = BTreeMap::from_iter(headers).into_iter().collect();
    }
    let headers = FieldTable::from_entries(headers).ok();
    let properties = BasicProperties { headers, delivery_mode: Some(2), ..BasicProperties::default() };
    // Copies, so that a small delivery does not keep a large batch in memory.
    Message {
        exchange: Bytes::new(),
        routing_key: Bytes::copy_from_slice(routing_key.unwrap_or_default()),
        properties: properties.encode().into_bytes(),
        body: Bytes::copy_from_slice(record.value.unwrap_or_default()),
    }
}

/// Lets an AMQP message keep its key, or its lack of one, when its topic gets another name: see [`AsRecord::of`].
pub fn move_to_topic(one: &mut StreamMessage, former: &str, new: &str) {
    if one.message.exchange == former {
        one.message.exchange = Bytes::copy_from_slice(new.as_bytes());
    } else if one.message.exchange == new {
        one.message = with_key_and_timestamp(std::mem::take(&mut one.message), former, one.arrived_ms);
    }
}
