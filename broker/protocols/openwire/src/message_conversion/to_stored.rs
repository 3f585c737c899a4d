//! Converts a sent message to the stored form.

use holdfast_amqp_codec::{
    BasicProperties, FieldTable, FieldValue, JMS_GROUP_HEADER, ORIGIN_HEADER, Properties, ShortStr,
};
use holdfast_session::adapter::{MAX_HEADER_BYTES, Message};
use holdfast_session::jms;

use super::body::{self, StoredBody};
use super::{
    CORRELATION_ID, GROUP_SEQUENCE, JMS_TYPE, Origin, REPLY_TOPIC, REQUEUED, SENT_AS_UTF8, TIMESTAMP, USER, is_reserved,
};
use crate::codec::fields::Field;
use crate::codec::typed_values::{MAX_DEPTH, MapWriter, read_map};
use crate::codec::{DestinationKind, JmsMessage};
use crate::error::{Class, JmsError, required};

/// The longest that the session accepts: ten years.
const MAX_TTL_MS: i64 = 10 * 365 * 24 * 3_600_000;

pub(crate) struct Stored {
    pub message: Message,
    pub is_delayed: bool,
}

type Headers<'a> = Vec<(&'a str, FieldValue)>;

/// What becomes of a property whose text is not in Java's encoding.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ForeignText {
    AlsoAsSent,
    OnlyDecoded,
}

fn too_many_properties() -> JmsError {
    let max = MAX_HEADER_BYTES >> 10;
    Class::MessageFormat.error(format!("a message's properties may take about {max} KiB: move data into the body"))
}

/// The body must not be compressed. Clients of other protocols reply to the queue or topic `reply_key`.
pub(crate) fn to_stored(mut sent: JmsMessage, reply_key: Option<ShortStr>, now_ms: i64) -> Result<Stored, JmsError> {
    let body = body::to_stored(sent.kind, sent.content.take())?;
    // The difference of the client's two times does not depend on whether its clock is right.
    let sent_at_ms = if sent.timestamp_ms > 0 { sent.timestamp_ms } else { now_ms };
    let ttl_ms = (sent.expires_at_ms > 0).then(|| sent.expires_at_ms.saturating_sub(sent_at_ms).clamp(0, MAX_TTL_MS));
    let convert = |sent: &JmsMessage| {
        let with = |foreign| properties_of(sent, &body, reply_key.clone(), ttl_ms, foreign);
        // Two copies of a large property may not fit.
        let properties = with(ForeignText::AlsoAsSent).or_else(|_| with(ForeignText::OnlyDecoded))?;
        let mut message = Message { properties, body: body.bytes.clone().unwrap_or_default(), ..Message::default() };
        let is_delayed = sent.properties.is_some() && jms::schedule(&mut message, now_ms)?;
        Ok::<_, JmsError>(Stored { message, is_delayed })
    };
    let stored = convert(&sent)?;
    if !stored.is_delayed || ttl_ms.is_none() {
        return Ok(stored);
    }
    // The TTL begins after the delay, and consumers check `JMSExpiration` themselves.
    let delay_ms = stored.message.properties.headers().ok().flatten().and_then(|it| it.get("x-delay")?.as_i64());
    sent.expires_at_ms = sent.expires_at_ms.saturating_add(delay_ms.unwrap_or(0));
    convert(&sent)
}

/// A text as a property. One that does not fit there is added as the header `name` instead.
fn property(text: Option<&str>, name: &'static str, headers: &mut Headers) -> Option<ShortStr> {
    let text = text?;
    ShortStr::new(text.to_owned()).inspect_err(|_| headers.push((name, FieldValue::text(text)))).ok()
}

fn headers_of_fields(sent: &JmsMessage, reply_topic: Option<&ShortStr>) -> Headers<'static> {
    let fields = [
        (TIMESTAMP, (sent.timestamp_ms != 0).then_some(FieldValue::I64(sent.timestamp_ms))),
        (JMS_GROUP_HEADER, sent.group.as_deref().map(FieldValue::text)),
        (GROUP_SEQUENCE, (sent.group_sequence != 0).then_some(FieldValue::I32(sent.group_sequence))),
        (USER, sent.user.as_deref().map(FieldValue::text)),
        (REPLY_TOPIC, reply_topic.map(|key| FieldValue::text(key.as_str()))),
    ];
    fields.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

fn properties_of(
    sent: &JmsMessage,
    body: &StoredBody,
    reply_key: Option<ShortStr>,
    ttl_ms: Option<i64>,
    foreign: ForeignText,
) -> Result<Properties, JmsError> {
    if sent.properties.as_ref().is_some_and(|it| it.len() > MAX_HEADER_BYTES) {
        return Err(too_many_properties());
    }
    let entries = read_map(sent.properties.as_ref()).ok_or_else(|| {
        Class::MessageFormat
            .error(format!("a message's properties are malformed, or nested more than {MAX_DEPTH} deep"))
    })?;
    let (reply_to, reply_topic) = match sent.reply_to.as_ref().map(|to| to.kind) {
        Some(DestinationKind::Topic | DestinationKind::TemporaryTopic) => (None, reply_key),
        _ => (reply_key, None),
    };
    let (mut headers, mut others) = (headers_of_fields(sent, reply_topic.as_ref()), MapWriter::default());
    for entry in entries.iter().filter(|entry| entry.name != REQUEUED) {
        let header = entry.value.clone().filter(|_| entry.name.len() <= 255 && !is_reserved(&entry.name));
        if header.is_none() || (!entry.is_java_text && foreign == ForeignText::AlsoAsSent) {
            others.add_unchanged(entry);
        }
        headers.extend(header.map(|value| (entry.name.as_str(), value)));
    }
    let id = required("message id", sent.id.clone().filter(|id| id.producer.is_some()))?;
    let message_id = ShortStr::new(id.to_string())
        .map_err(|_| Class::MessageFormat.error("a message id has at most 255 bytes: shorten connectionIDPrefix"))?;
    let origin = Origin {
        kind: sent.kind,
        has_body: body.bytes.is_some(),
        id,
        destination: sent.destination.clone(),
        reply_to: sent.reply_to.clone(),
        expires_at_ms: sent.expires_at_ms,
        properties: others.finish(),
    };
    let mut encoded = Vec::with_capacity(192);
    origin.write(&mut encoded);
    encoded.extend(body.was_sent_as_utf8.then_some(SENT_AS_UTF8));
    // Only as the first header is it hidden from other protocols.
    headers.insert(0, (ORIGIN_HEADER, FieldValue::Octets(encoded.into())));
    let properties = BasicProperties {
        content_type: body.content_type.map(ShortStr::from_static),
        delivery_mode: Some(1 + u8::from(sent.is_persistent)),
        priority: Some(sent.priority),
        correlation_id: property(sent.correlation_id.as_deref(), CORRELATION_ID, &mut headers),
        kind: property(sent.jms_type.as_deref(), JMS_TYPE, &mut headers),
        reply_to,
        expiration: ttl_ms.map(|ttl_ms| ShortStr::truncated(&ttl_ms.to_string())),
        message_id: Some(message_id),
        timestamp: u64::try_from(sent.timestamp_ms / 1000).ok().filter(|seconds| *seconds > 0),
        headers: Some(FieldTable::from_entries(headers).map_err(|_| too_many_properties())?),
        ..BasicProperties::default()
    }
    .encode();
    if properties.as_bytes().len() > MAX_HEADER_BYTES { Err(too_many_properties()) } else { Ok(properties) }
}
