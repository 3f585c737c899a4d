//! Handles the times in an AMQP 1.0 message: delays of its delivery, and its absolute expiry.

use bytes::Bytes;
use holdfast_amqp_codec::ShortStr;
use holdfast_session::adapter::Message;
use holdfast_session::amqp1_preserved_fields::ORIGIN_HEADER;
use holdfast_session::{Refusal, jms};

use super::{Sections, bytes_of, field_of};
use crate::codec::{Kind, OutValue, Scalar, Value};

/// The place of `absolute-expiry-time` among the properties (§3.2.4).
const EXPIRY: usize = 8;

/// The time that the annotations of the outcome `modified` ask for. Clients send timestamps, numbers or strings.
pub(crate) fn delivery_time_ms(annotations: Value) -> Option<u64> {
    let value = annotations.get("x-opt-delivery-time");
    let ms = match value.scalar()? {
        Scalar::Timestamp(ms) => ms,
        Scalar::Text(_) => value.text()?.trim().parse().ok()?,
        _ => field_of(value)?.as_i64()?,
    };
    ms.try_into().ok()
}

/// Qpid JMS discards a message whose `absolute-expiry-time` has passed.
pub(super) fn without_expiry(properties: Value) -> Vec<u8> {
    let given: [Value; 13] = properties.fields();
    if given[EXPIRY].is_null() {
        return bytes_of(properties).to_vec();
    }
    let mut fields = given.map(|it| OutValue::Raw(it.raw));
    fields[EXPIRY] = OutValue::Null;
    OutValue::Composite(Kind::Properties, &fields).to_vec()
}

fn without_delays(kind: Kind, map: Value) -> Vec<u8> {
    let kept = map.entries().filter(|(key, _)| !key.text().is_some_and(jms::is_delay));
    let kept: Vec<_> = kept.flat_map(|(key, value)| [OutValue::Raw(key.raw), OutValue::Raw(value.raw)]).collect();
    if kept.is_empty() { Vec::new() } else { OutValue::Described(kind, &OutValue::Map(&kept)).to_vec() }
}

pub(crate) struct TimedMessage {
    pub message: Message,
    pub is_delayed: bool,
}

impl Sections<'_> {
    /// As [`Sections::stored`], with the delivery delay that the message asks for.
    pub fn timed(
        &self,
        payload: &Bytes,
        exchange: ShortStr,
        key: ShortStr,
        now_ms: i64,
    ) -> Result<TimedMessage, Refusal> {
        let names = || self.annotations.entries().chain(self.application.entries()).filter_map(|(key, _)| key.text());
        let mut message = self.stored(payload, exchange, key)?;
        let is_delayed = names().any(jms::is_scheduling) && jms::schedule(&mut message, now_ms)?;
        if is_delayed && names().any(jms::is_delay) {
            // As in ActiveMQ, consumers do not get the delay, and the TTL starts after it.
            let encoded = [
                without_delays(Kind::MessageAnnotations, self.annotations),
                without_expiry(self.properties),
                without_delays(Kind::ApplicationProperties, self.application),
            ];
            let [annotations, properties, application] =
                encoded.each_ref().map(|bytes| Value::take(&mut &bytes[..]).unwrap_or_default());
            let headers = message.properties.headers().ok().flatten().unwrap_or_default();
            let headers = match (Sections { annotations, properties, application, ..*self }).origin() {
                Some(origin) => headers.with(ORIGIN_HEADER, origin).unwrap_or(headers),
                None => headers.without(ORIGIN_HEADER),
            };
            message.properties = message.properties.with_headers(Some(&headers));
        }
        Ok(TimedMessage { message, is_delayed })
    }
}
