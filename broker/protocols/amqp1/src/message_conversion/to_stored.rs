//! Converts the sections of a published AMQP 1.0 message to the stored form, which is that of AMQP 0-9-1.

use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldArray, FieldTable, FieldValue, JMS_GROUP_HEADER, ReplyCode, ShortStr};
use holdfast_session::Refusal;
use holdfast_session::adapter::{MAX_HEADER_BYTES, Message};
use holdfast_session::amqp1_preserved_fields::ORIGIN_HEADER;

use super::{CORRELATION_ID, ENCODED, MESSAGE_ID, REPLY_TOPIC, Sections, bytes_of, is_brokers};
use crate::address::{Address, TOPICS};
use crate::codec::{Scalar, Value};
use crate::error::invalid;

/// Most of what a section says is stored twice.
pub(super) const MAX_BYTES: usize = MAX_HEADER_BYTES / 2;
/// JMS leaves the default priority out.
const JMS_PRIORITY: u8 = 4;

fn urn(uuid: u128) -> String {
    let hex = format!("{uuid:032x}");
    format!("urn:uuid:{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

/// The value must be sound, which bounds the recursion.
pub(crate) fn field_of(value: Value) -> Option<FieldValue> {
    if value.is_map() {
        return Some(FieldValue::Table(table_of(value)));
    }
    if value.is_list() || value.is_array() {
        return Some(FieldValue::Array(FieldArray::from_values(value.items().filter_map(field_of))));
    }
    Some(match value.scalar()? {
        Scalar::Null => FieldValue::Void,
        Scalar::Bool(it) => FieldValue::Bool(it),
        Scalar::Ubyte(it) => FieldValue::U8(it),
        Scalar::Ushort(it) => FieldValue::U16(it),
        Scalar::Uint(it) => FieldValue::U32(it),
        // Tables have no unsigned type of 64 bits.
        Scalar::Ulong(it) => FieldValue::I64(it.try_into().unwrap_or(i64::MAX)),
        Scalar::Byte(it) => FieldValue::I8(it),
        Scalar::Short(it) => FieldValue::I16(it),
        Scalar::Int(it) => FieldValue::I32(it),
        Scalar::Long(it) => FieldValue::I64(it),
        Scalar::Float(it) => FieldValue::F32(it.is_finite().then_some(it)?),
        Scalar::Double(it) => FieldValue::F64(it.is_finite().then_some(it)?),
        Scalar::Timestamp(ms) => FieldValue::Timestamp((ms / 1000).try_into().ok()?),
        Scalar::Uuid(it) => FieldValue::text(&urn(it)),
        Scalar::Binary(it) => FieldValue::Octets(Bytes::copy_from_slice(it)),
        Scalar::Text(it) => FieldValue::LongStr(Bytes::copy_from_slice(it)),
    })
}

/// Skips entries that a table cannot hold. Consumers over AMQP 1.0 still get them, from the origin.
fn fields_of(map: Value<'_>) -> impl Iterator<Item = (&str, FieldValue)> {
    map.entries().filter_map(|(key, value)| key.text().filter(|it| it.len() <= 255).zip(field_of(value)))
}

pub(crate) fn table_of(map: Value) -> FieldTable {
    FieldTable::from_entries(fields_of(map)).unwrap_or_default()
}

/// A value as a property of AMQP 0-9-1, if it has a text form that fits.
fn short(value: Value) -> Option<ShortStr> {
    match value.scalar()? {
        Scalar::Ulong(number) => ShortStr::new(number.to_string()).ok(),
        Scalar::Uuid(uuid) => ShortStr::new(urn(uuid)).ok(),
        Scalar::Text(text) if !text.is_empty() => ShortStr::new(text.to_vec()).ok(),
        _ => None,
    }
}

/// The headers of a stored message, while they are collected.
type Headers<'a> = Vec<(&'a str, FieldValue)>;

/// An id as a property. One that does not fit there is added as the header `name` instead.
fn stored_id(id: Value, name: &'static str, headers: &mut Headers) -> Option<ShortStr> {
    let property = short(id);
    if property.is_none() && !id.is_null() {
        headers.extend(field_of(id).map(|long| (name, long)));
    }
    property
}

/// Clients of AMQP 0-9-1 reply to a queue's bare name, and those of MQTT to the topic in a header.
fn stored_reply_to(reply_to: Value, is_topic: bool, headers: &mut Headers) -> Option<ShortStr> {
    match reply_to.text().and_then(|it| Address::parse(it, is_topic).ok()) {
        Some(Address::Queue { name, .. }) => Some(name),
        Some(Address::Exchange { name, key: Some(key) }) if name == TOPICS => {
            headers.push((REPLY_TOPIC, FieldValue::LongStr(key.into_bytes())));
            short(reply_to)
        }
        _ => short(reply_to),
    }
}

impl Sections<'_> {
    /// `None` if the stored form alone gives the same bytes again.
    pub(super) fn origin(&self) -> Option<FieldValue> {
        let constructor = self.data().map_or(&[][..], |_| self.first.constructor());
        // A size of 0 in the publisher's encoding keeps the origin a well-formed message.
        let size: &[u8] = match constructor.last() {
            None => &[],
            Some(0xa0) => &[0],
            Some(_) => &[0; 4],
        };
        let others = [self.annotations, self.properties, self.application, self.footer].map(bytes_of);
        let is_usual = |data: &[u8]| constructor == [0, 0x53, 0x75, if data.len() < 256 { 0xa0 } else { 0xb0 }];
        let is_needed = others.iter().any(|it| !it.is_empty()) || !self.data().is_some_and(is_usual);
        let [annotations, properties, application, footer] = others;
        is_needed.then(|| {
            FieldValue::Octets([annotations, properties, application, constructor, size, footer].concat().into())
        })
    }

    /// `payload` is what the sections were parsed from.
    pub fn stored(&self, payload: &Bytes, exchange: ShortStr, routing_key: ShortStr) -> Result<Message, Refusal> {
        let [durable, priority, ttl] = self.header.fields();
        let [id, _, _, _, reply_to, correlation, content_type, encoding, _, created, group] = self.properties.fields();
        let mut headers: Vec<_> = self.origin().map(|origin| (ORIGIN_HEADER, origin)).into_iter().collect();
        let message_id = stored_id(id, MESSAGE_ID, &mut headers);
        let correlation_id = stored_id(correlation, CORRELATION_ID, &mut headers);
        let reply_to = stored_reply_to(reply_to, self.replies_to_topic(), &mut headers);
        let app_id = if group.text() == Some("") { None } else { stored_id(group, JMS_GROUP_HEADER, &mut headers) };
        let annotations =
            fields_of(self.annotations).filter(|(name, _)| name.starts_with("x-") && *name != "x-basic-type");
        // Only the annotation `x-cc` adds routing keys. An application property that is called `CC` does not.
        let annotations = annotations.map(|(name, value)| (if name == "x-cc" { "CC" } else { name }, value));
        let application = fields_of(self.application).filter(|(name, _)| !["CC", "BCC"].contains(name));
        headers.extend(annotations.chain(application).filter(|(name, _)| !is_brokers(name)));
        let user_id = self.user_id().map(|it| ShortStr::new(it.to_vec())).transpose();
        let data = self.data();
        let properties = BasicProperties {
            content_type: short(content_type),
            content_encoding: short(encoding),
            headers: FieldTable::from_entries(headers).ok().filter(|it| !it.is_empty()),
            delivery_mode: Some(1 + u8::from(durable.is_true())),
            priority: priority.uint().map(|it| it.min(255) as u8).or(self.jms_destination().map(|_| JMS_PRIORITY)),
            correlation_id,
            reply_to,
            expiration: ttl.uint().map(|ms| ShortStr::truncated(&ms.to_string())),
            message_id,
            timestamp: if let Some(FieldValue::Timestamp(seconds)) = field_of(created) { Some(seconds) } else { None },
            kind: match data {
                None if !self.body.is_empty() => Some(ShortStr::from_static(ENCODED)),
                _ => short(self.annotations.get("x-basic-type")),
            },
            user_id: user_id.map_err(|_| invalid("user-id must be the name of the connection's user"))?,
            app_id,
            cluster_id: None,
        }
        .encode();
        if properties.as_bytes().len() > MAX_HEADER_BYTES {
            let text = format!("a message's properties and annotations may take about {} KiB", MAX_BYTES >> 10);
            return Err(Refusal::new(ReplyCode::ContentTooLarge, text));
        }
        // A single data section is stored as its content, which every protocol can read.
        Ok(Message { exchange, routing_key, properties, body: payload.slice_ref(data.unwrap_or(self.body)) })
    }
}
