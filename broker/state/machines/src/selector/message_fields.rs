//! Finds the JMS properties and header fields in a stored message, whichever protocol has published it.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldValue, JMS_GROUP_HEADER, ORIGIN_HEADER, Properties, ShortStr};

use super::amqp1_properties::{self, Field};
use super::expression::Value;

const DEFAULT_PRIORITY: u8 = 4;
const GROUP_SEQUENCE: &str = "JMSXGroupSeq";
const HEADERS_FLAG: u16 = 1 << 13;
const APP_ID_FLAG: u16 = 1 << 3;

/// A quick test of an encoded property list, which may err towards true. AMQP 1.0's `group-id` is stored as `app_id`.
///
/// Queues ask this of each new message, so a change of this one function does need a machine version.
#[inline]
pub(crate) fn may_have_group(properties: &[u8]) -> bool {
    let flags = properties.first_chunk().map_or(0, |flags| u16::from_be_bytes(*flags));
    let has = |name: &[u8]| memchr::memchr_iter(name[0], properties).any(|at| properties[at..].starts_with(name));
    flags & HEADERS_FLAG != 0
        && (has(JMS_GROUP_HEADER.as_bytes()) || flags & APP_ID_FLAG != 0 && has(ORIGIN_HEADER.as_bytes()))
}

pub(crate) struct MessageFields {
    stored: BasicProperties,
    /// How often the message was delivered before.
    delivery_count: u32,
}

fn value_of(header: FieldValue) -> Value {
    match header {
        FieldValue::Void => Value::Null,
        FieldValue::Bool(it) => Value::Bool(it),
        FieldValue::F32(it) => Value::Float(it.into()),
        FieldValue::F64(it) => Value::Float(it),
        FieldValue::Decimal { scale, value } => Value::Float(f64::from(value) / 10f64.powi(scale.into())),
        FieldValue::LongStr(it) => Value::Text(it),
        FieldValue::Timestamp(seconds) => Value::Integer(milliseconds(seconds)),
        other => other.as_i64().map_or(Value::Opaque, Value::Integer),
    }
}

fn milliseconds(seconds: u64) -> i64 {
    seconds.saturating_mul(1000).try_into().unwrap_or(i64::MAX)
}

fn text(property: &Option<ShortStr>) -> Option<Value> {
    property.clone().map(|it| Value::Text(it.into_bytes()))
}

impl MessageFields {
    pub(crate) fn of(properties: &Properties, delivery_count: u32) -> Self {
        Self { stored: properties.view().unwrap_or_default(), delivery_count }
    }

    /// The values of these identifiers, by their numbers. A header of the same name comes before a field.
    pub(super) fn values(&self, slots: &BTreeMap<String, usize>) -> Vec<Value> {
        let mut values = vec![Value::Null; slots.len()];
        for (name, header) in self.stored.headers.iter().flat_map(|headers| headers.iter()) {
            if let Some(slot) = slots.get(name.as_str()).filter(|slot| values[**slot] == Value::Null) {
                values[*slot] = value_of(header);
            }
        }
        for (name, slot) in slots {
            if values[*slot] == Value::Null {
                values[*slot] = self.field(name).unwrap_or(Value::Null);
            }
        }
        values
    }

    pub(crate) fn group(&self) -> Option<Bytes> {
        match self.header(JMS_GROUP_HEADER).or_else(|| self.field(JMS_GROUP_HEADER))? {
            Value::Text(name) if !name.is_empty() => Some(name),
            Value::Integer(number) => Some(number.to_string().into()),
            _ => None,
        }
    }

    pub(crate) fn closes_group(&self) -> bool {
        match self.header(GROUP_SEQUENCE).or_else(|| self.field(GROUP_SEQUENCE)) {
            Some(Value::Integer(number)) => number < 0,
            Some(Value::Text(number)) => number.starts_with(b"-"),
            _ => false,
        }
    }

    pub(super) fn field(&self, name: &str) -> Option<Value> {
        let stored = &self.stored;
        let id =
            |field, property, header| self.original(field).or_else(|| text(property).or_else(|| self.header(header)));
        match name {
            "JMSMessageID" => id(Field::MessageId, &stored.message_id, "x-message-id"),
            "JMSCorrelationID" => id(Field::CorrelationId, &stored.correlation_id, "x-correlation-id"),
            // This type only marks the encoding of the body.
            "JMSType" if stored.kind.as_ref().is_some_and(|it| *it == "amqp-1.0") => self.original(Field::Subject),
            "JMSType" => self.original(Field::Subject).or_else(|| text(&stored.kind)),
            "JMSPriority" => Some(Value::Integer(stored.priority.unwrap_or(DEFAULT_PRIORITY).into())),
            "JMSDeliveryMode" if stored.delivery_mode == Some(2) => Some(Value::Text("PERSISTENT".into())),
            "JMSDeliveryMode" => Some(Value::Text("NON_PERSISTENT".into())),
            "JMSTimestamp" => Some(Value::Integer(self.sent_ms().unwrap_or(0))),
            "JMSExpiration" => self.original(Field::ExpiryTime).or(Some(Value::Integer(self.due_ms().unwrap_or(0)))),
            "JMSRedelivered" => Some(Value::Bool(self.delivery_count > 0)),
            "JMSXDeliveryCount" => Some(Value::Integer(i64::from(self.delivery_count) + 1)),
            "dlqDeliveryFailureCause" => self.header("x-first-death-reason"),
            "JMSXUserID" => text(&stored.user_id),
            JMS_GROUP_HEADER => self.original(Field::GroupId),
            GROUP_SEQUENCE => self.original(Field::GroupSequence).or(Some(Value::Integer(0))),
            _ => None,
        }
    }

    fn sent_ms(&self) -> Option<i64> {
        match self.original(Field::CreationTime).or_else(|| self.header("timestamp_in_ms")) {
            Some(Value::Integer(ms)) => Some(ms),
            _ => self.stored.timestamp.map(milliseconds),
        }
    }

    fn due_ms(&self) -> Option<i64> {
        self.sent_ms()?.checked_add(self.stored.expiration.as_ref()?.as_str().parse().ok()?)
    }

    fn header(&self, name: &str) -> Option<Value> {
        self.stored.headers.as_ref()?.get(name).map(value_of)
    }

    fn original(&self, field: Field) -> Option<Value> {
        let FieldValue::Octets(origin) = self.stored.headers.as_ref()?.get(ORIGIN_HEADER)? else { return None };
        amqp1_properties::read(&origin, field)
    }
}
