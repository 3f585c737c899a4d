//! Converts between an MQTT `PUBLISH` packet and the AMQP 0-9-1 message that the broker stores. MQTT fields without a
//! matching AMQP property become headers.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldArray, FieldTable, FieldValue, ShortStr};
use holdfast_session::adapter::{MAX_HEADER_BYTES, Message};
use holdfast_session::mqtt_engine_calls::EXCHANGE;
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::{PublishProperties, QoS, UserProperties};

use crate::reason_codes::{MqttError, Reason};
use crate::topics_to_routing_keys::{is_brokers, is_clean, is_topic, swap};

/// Left out for QoS 1, so that the usual message needs no headers.
pub const QOS: &str = "x-mqtt-publish-qos";
const RETAIN: &str = "x-mqtt-retain";
/// The Payload Format Indicator.
const IS_UTF8: &str = "x-mqtt-utf8";
/// See [`Stored::sender`].
const SENDER: &str = "x-mqtt-sender";
/// Milliseconds since 1970. The property `expiration` alone does not tell how much time is left.
const EXPIRES_AT: &str = "x-mqtt-expires-at";
/// Only for a Content Type that is too long for the property.
const CONTENT_TYPE: &str = "x-mqtt-content-type";
/// Names and values in turn. Only present if the other headers do not give the same list.
const USER_PROPERTIES: &str = "x-mqtt-user-properties";
/// As a routing key, so that an AMQP consumer can reply to it.
const RESPONSE_TOPIC: &str = "x-reply-to-topic";
/// Only for Correlation Data that is binary, or too long for `correlation_id`.
const CORRELATION: &str = "x-correlation-id";
/// Ten years, the longest TTL of a queue's message.
const MAX_EXPIRY_S: u32 = 10 * 365 * 24 * 3600;

/// A stored message, as its publisher has sent it.
pub(crate) struct Stored {
    pub publish: Publish,
    /// The digest of the publisher's client id, if it has a subscription with No Local.
    pub sender: Option<i64>,
}

pub(crate) fn large_properties() -> MqttError {
    Reason::TooLarge.because(format!("the properties of a message may take {MAX_HEADER_BYTES} bytes"))
}

/// `now_ms` is `None` for a will, whose lifetime begins later.
pub(crate) fn to_message(publish: Publish, sender: Option<i64>, now_ms: Option<u64>) -> Result<Message, MqttError> {
    let given = publish.properties.unwrap_or_default();
    if !is_topic(&publish.topic) || given.response_topic.as_ref().is_some_and(|topic| !is_topic(topic)) {
        return Err(Reason::InvalidTopic.because("a topic has 1 to 255 bytes, without +, # or control characters"));
    }
    if is_brokers(&publish.topic) {
        return Err(Reason::NotAuthorized.because("only the broker publishes below $SYS: choose another topic"));
    }
    let short = |bytes: &Bytes| ShortStr::new(bytes.clone()).ok().filter(|text| text.as_text().is_some());
    let content_type = given.content_type.as_ref().and_then(|text| short(text.as_bytes()));
    let correlation_id = given.correlation_data.as_ref().and_then(short);
    let ttl_ms = given.message_expiry_interval.map(|seconds| u64::from(seconds.get().min(MAX_EXPIRY_S)) * 1000);
    let own = [
        (QOS, (publish.qos != QoS::AtLeastOnce).then_some(FieldValue::I8(publish.qos as i8))),
        (RETAIN, publish.retain.then_some(FieldValue::Bool(true))),
        (IS_UTF8, given.is_utf8_payload.then_some(FieldValue::Bool(true))),
        (SENDER, sender.map(FieldValue::I64)),
        (EXPIRES_AT, now_ms.zip(ttl_ms).map(|(now_ms, ttl_ms)| FieldValue::I64((now_ms + ttl_ms).cast_signed()))),
        (RESPONSE_TOPIC, given.response_topic.map(|topic| FieldValue::text(&swap(&topic)))),
        (CONTENT_TYPE, given.content_type.filter(|_| content_type.is_none()).map(|text| FieldValue::text(&text))),
        (CORRELATION, given.correlation_data.filter(|_| correlation_id.is_none()).map(FieldValue::LongStr)),
    ];
    let headers =
        own.into_iter().filter_map(|(name, value)| Some((name, value?))).chain(headers_of(&given.user_properties));
    let properties = BasicProperties {
        content_type,
        correlation_id,
        headers: FieldTable::from_entries(headers).ok().filter(|headers| !headers.is_empty()),
        delivery_mode: Some(if publish.qos == QoS::AtMostOnce { 1 } else { 2 }),
        expiration: ttl_ms.map(|ttl_ms| ShortStr::truncated(&ttl_ms.to_string())),
        ..BasicProperties::default()
    }
    .encode();
    if properties.as_bytes().len() > MAX_HEADER_BYTES {
        return Err(large_properties());
    }
    let routing_key = ShortStr::truncated(&swap(&publish.topic));
    Ok(Message { exchange: ShortStr::from_static(EXCHANGE), routing_key, properties, body: publish.payload })
}

/// Such a header is no user property.
fn is_reserved(name: &str) -> bool {
    name.starts_with("x-mqtt-")
        || name.starts_with("x-holdfast-")
        || ["CC", "BCC", "x-delivery-count", "x-acquired-count", RESPONSE_TOPIC, CORRELATION].contains(&name)
}

/// User properties may repeat a name, and must keep their order (§3.3.2.3.7). A table cannot promise that, so the whole
/// list is stored too where needed. `CC` and `BCC` never become headers, since they would add routes.
fn headers_of(properties: &UserProperties) -> Vec<(&str, FieldValue)> {
    let mut taken = BTreeSet::new();
    let all = properties.iter().map(|(name, value)| (&**name, FieldValue::text(value)));
    let mut headers: Vec<_> =
        all.filter(|(name, _)| name.len() <= 255 && !is_reserved(name) && taken.insert(*name)).collect();
    if headers.len() < properties.len() || headers.iter().any(|(name, _)| name.starts_with("x-")) {
        let texts = properties.iter().flat_map(|(name, value)| [FieldValue::text(name), FieldValue::text(value)]);
        headers.push((USER_PROPERTIES, FieldValue::Array(FieldArray::from_values(texts))));
    }
    headers
}

/// `None` if the routing key is no topic for clients. Any publisher can set any header, so all are checked.
pub(crate) fn from_message(message: Message, with_properties: bool, now_ms: u64) -> Option<Stored> {
    let topic = Some(swap(message.routing_key.as_text()?)).filter(|topic| is_topic(topic) && !is_brokers(topic))?;
    let view = message.properties.view().unwrap_or_default();
    let string = view.kind.as_ref().filter(|kind| **kind == "amqp-1.0").and_then(|_| amqp1_string(&message.body));
    let (is_string, body) = (string.is_some(), string.unwrap_or(message.body));
    let headers = view.headers.unwrap_or_default();
    let (text, number) = (|name| headers.get(name)?.to_plain_text(), |name| headers.get(name)?.as_i64());
    let is_set = |name| headers.get(name) == Some(FieldValue::Bool(true));
    let properties = with_properties.then(|| {
        // The subscriber gets the interval less the time that the message has waited (§3.3.2.3.3).
        let left_ms = number(EXPIRES_AT).map(|at_ms| at_ms.cast_unsigned().saturating_sub(now_ms));
        let left_ms: Option<u64> = view.expiration.and_then(|ttl_ms| left_ms.or(ttl_ms.as_str().parse().ok()));
        let content_type = text(CONTENT_TYPE).or(view.content_type.map(|text| text.to_string()));
        PublishProperties {
            correlation_data: match headers.get(CORRELATION) {
                Some(FieldValue::LongStr(data) | FieldValue::Octets(data)) if data.len() <= usize::from(u16::MAX) => {
                    Some(data)
                }
                _ => view.correlation_id.map(ShortStr::into_bytes),
            },
            message_expiry_interval: left_ms
                .and_then(|ms| NonZeroU32::new(ms.div_ceil(1000).clamp(1, MAX_EXPIRY_S.into()) as u32)),
            content_type: content_type.filter(|text| is_clean(text)).map(Into::into),
            user_properties: user_properties_of(&headers),
            // A client may disconnect if the indicator is wrong (§3.3.2.3.2).
            is_utf8_payload: (is_string || is_set(IS_UTF8)) && std::str::from_utf8(&body).is_ok(),
            response_topic: text(RESPONSE_TOPIC).map(|key| swap(&key)).filter(|topic| is_topic(topic)).map(Into::into),
            ..PublishProperties::default()
        }
    });
    let publish = Publish {
        dup: false,
        retain: is_set(RETAIN),
        // A publisher of another protocol may have got a confirm, so its message must not be lost.
        qos: number(QOS).and_then(qos_of).unwrap_or(QoS::AtLeastOnce),
        topic: topic.into(),
        packet_id: None,
        payload: body,
        properties,
    };
    Some(Stored { publish, sender: number(SENDER) })
}

/// The text of an AMQP 1.0 body that is one string, such as that of a `TextMessage` in JMS.
fn amqp1_string(body: &Bytes) -> Option<Bytes> {
    match &body[..] {
        // An `amqp-value` section with a string whose length has one byte or four.
        [0, 0x53, 0x77, 0xa1, _, text @ ..] | [0, 0x53, 0x77, 0xb1, _, _, _, _, text @ ..] => {
            Some(body.slice_ref(text))
        }
        _ => None,
    }
}

pub(crate) fn qos_of(number: i64) -> Option<QoS> {
    u8::try_from(number).ok()?.try_into().ok()
}

/// The publisher's own list if it was stored, or else the headers that can be shown as text.
fn user_properties_of(headers: &FieldTable) -> UserProperties {
    let pairs: Vec<(String, String)> = match headers.get(USER_PROPERTIES) {
        Some(FieldValue::Array(list)) => {
            let mut texts = list.iter().filter_map(|value| value.to_plain_text());
            std::iter::from_fn(|| texts.next().zip(texts.next())).collect()
        }
        _ => {
            let plain = headers.iter().filter(|(name, _)| !is_reserved(name.as_str()));
            plain.filter_map(|(name, value)| Some((name.to_string(), value.to_plain_text()?))).collect()
        }
    };
    let clean = pairs.into_iter().filter(|(name, value)| is_clean(name) && is_clean(value));
    clean.map(|(name, value)| (name.into(), value.into())).collect()
}
