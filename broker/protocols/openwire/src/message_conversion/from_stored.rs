//! Converts a stored message, of any protocol, for an OpenWire consumer.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, JMS_GROUP_HEADER, ORIGIN_HEADER, ShortStr};
use holdfast_amqp1::codec::{Kind, Value};
use holdfast_session::adapter::Message;

use super::{
    CORRELATION_ID, GROUP_SEQUENCE, JMS_TYPE, Origin, REPLY_TOPIC, REQUEUED, SENT_AS_UTF8, TIMESTAMP, TextEncodings,
    USER, body, is_reserved,
};
use crate::codec::fields::Field;
use crate::codec::typed_values::{Entry, MapWriter, read_map};
use crate::codec::{BodyKind, Destination, DestinationKind, JmsMessage, MessageId, ProducerId};

const DEFAULT_PRIORITY: u8 = 4;
const MAX_PRIORITY: u8 = 9;
/// The `type` of a message whose body consists of AMQP 1.0 sections.
const AMQP1_BODY: &str = "amqp-1.0";
/// To find duplicates, the C++ client keeps a bit for each number up to a producer's highest, for each queue.
const IDS_OF_A_PRODUCER: i64 = 1 << 16;

pub(crate) struct DeliveryContext {
    pub destination: Destination,
    /// Differs between connections.
    pub connection: u64,
    /// The delivery's `broker_sequence`.
    pub number: i64,
    pub redelivered: bool,
    pub text_encodings: TextEncodings,
}

/// For a message that has no OpenWire id. It is new for each delivery, so no client takes the message for a duplicate.
pub(crate) fn generated_id(connection: u64, number: i64) -> MessageId {
    let (value, sequence) = (number / IDS_OF_A_PRODUCER, number % IDS_OF_A_PRODUCER);
    let producer = ProducerId { connection: Some(format!("ID:{connection:016x}")), session: 0, value };
    MessageId { text: None, producer: Some(producer), sequence, broker_sequence: number }
}

pub(crate) fn from_stored(stored: &Message, context: DeliveryContext) -> JmsMessage {
    let view = stored.properties.view().unwrap_or_default();
    let headers = view.headers.clone().unwrap_or_default();
    let text = |property: &Option<ShortStr>| property.as_ref().map(ShortStr::to_string);
    let mut message = JmsMessage {
        destination: Some(context.destination),
        correlation_id: text(&view.correlation_id),
        jms_type: text(&view.kind),
        user: text(&view.user_id),
        is_persistent: view.delivery_mode == Some(2),
        priority: view.priority.unwrap_or(DEFAULT_PRIORITY).min(MAX_PRIORITY),
        timestamp_ms: view.timestamp.map_or(0, |seconds| seconds.cast_signed().saturating_mul(1000)),
        reply_to: view.reply_to.as_ref().and_then(|it| Destination::checked(DestinationKind::Queue, it.as_str())),
        ..JmsMessage::default()
    };
    let encoded = if let Some(FieldValue::Octets(bytes)) = headers.get(ORIGIN_HEADER) { bytes } else { Bytes::new() };
    let mut after_origin = encoded.clone();
    let origin = Origin::read(&mut after_origin).filter(|it| it.fits(&view));
    let as_sent = origin.as_ref().and_then(|it| read_map(it.properties.as_ref())).unwrap_or_default();
    let properties = read_headers(&headers, &as_sent, context.redelivered, &mut message);
    if let Some(origin) = origin {
        origin.restore(&view, &stored.body, context.number, &mut message);
        let keeps_utf8 = after_origin.starts_with(&[SENT_AS_UTF8]) && context.text_encodings == TextEncodings::Any;
        if keeps_utf8 && message.kind == BodyKind::Text {
            message.content = Some(body::text_content(&stored.body));
        }
    } else {
        message.id =
            Some(MessageId { text: text(&view.message_id), ..generated_id(context.connection, context.number) });
        convert_foreign(&view, &stored.body, &encoded, &mut message);
    }
    message.producer = message.id.as_ref().and_then(|id| id.producer.clone());
    message.properties = properties.finish();
    message
}

/// Sets the fields that are stored as headers, and returns the other headers as properties, together with `as_sent`.
fn read_headers(headers: &FieldTable, as_sent: &[Entry], redelivered: bool, message: &mut JmsMessage) -> MapWriter {
    let mut properties = MapWriter::default();
    let replaced: BTreeSet<_> = as_sent.iter().map(|entry| entry.name.as_str()).collect();
    if redelivered {
        properties.add(REQUEUED, &FieldValue::Bool(true));
    }
    for (name, value) in headers.iter() {
        let number = || value.as_i64().or_else(|| value.as_text()?.parse().ok()).unwrap_or(0);
        let named = |kind| Destination::checked(kind, value.as_text()?);
        match name.as_str() {
            TIMESTAMP => message.timestamp_ms = number(),
            JMS_GROUP_HEADER => message.group = value.to_plain_text(),
            GROUP_SEQUENCE => message.group_sequence = number() as i32,
            USER if message.user.is_none() => message.user = value.to_plain_text(),
            CORRELATION_ID => message.correlation_id = value.to_plain_text(),
            JMS_TYPE => message.jms_type = value.to_plain_text(),
            REPLY_TOPIC => message.reply_to = named(DestinationKind::Topic),
            "x-delivery-count" if redelivered => message.redeliveries = number() as i32,
            "x-first-death-queue" => message.original_destination = named(DestinationKind::Queue),
            "x-first-death-reason" => properties.add("dlqDeliveryFailureCause", &value),
            // These are annotations of Qpid JMS, not properties of its application.
            name if is_reserved(name) || [USER, REQUEUED].contains(&name) || name.starts_with("x-opt-jms-") => {}
            name if replaced.contains(name) => {}
            name => properties.add(name, &value),
        }
    }
    as_sent.iter().for_each(|entry| properties.add_unchanged(entry));
    properties
}

impl Origin {
    /// Any publisher can set the header, and a client drops its connection if it cannot decode a message.
    fn fits(&self, view: &BasicProperties) -> bool {
        self.kind != BodyKind::Blob
            && self.id.producer.as_ref().is_some_and(|producer| producer.connection.is_some())
            && view.message_id.is_some()
    }

    fn restore(self, view: &BasicProperties, body: &Bytes, number: i64, message: &mut JmsMessage) {
        let (kind, content) = body::from_stored(self.kind, view, body.clone());
        (message.kind, message.content) = (kind, (self.has_body || !body.is_empty()).then_some(content));
        message.id = Some(MessageId { broker_sequence: number, ..self.id });
        message.reply_to = self.reply_to.filter(Destination::is_decodable);
        // A dead letter has lost its TTL, and the client must not drop it.
        message.expires_at_ms = if view.expiration.is_some() { self.expires_at_ms } else { 0 };
        if self.destination != message.destination {
            message.original_destination = self.destination.filter(Destination::is_decodable);
        }
    }
}

/// `origin` has the sections of a message that came over AMQP 1.0.
fn convert_foreign(view: &BasicProperties, body: &Bytes, mut origin: &[u8], message: &mut JmsMessage) {
    let is_encoded = message.jms_type.take_if(|kind| kind == AMQP1_BODY).is_some();
    let (kind, content) = match holdfast_amqp1::plain_text(body).filter(|_| is_encoded) {
        Some(text) => body::from_stored(BodyKind::Text, view, text),
        None if is_encoded => (BodyKind::Bytes, body.clone()),
        None => body::from_stored(body::kind_of(view), view, body.clone()),
    };
    (message.kind, message.content) = (kind, Some(content));
    let mut sections = std::iter::from_fn(|| Value::take(&mut origin));
    if let Some(properties) = sections.find(|section| section.kind() == Some(Kind::Properties)) {
        let [_, _, _, subject, .., expires, created, group, sequence] = properties.fields::<12>();
        message.timestamp_ms = created.timestamp().unwrap_or(message.timestamp_ms);
        // A dead letter has lost its TTL, and the client must not drop it.
        message.expires_at_ms = expires.timestamp().filter(|_| view.expiration.is_some()).unwrap_or(0);
        message.jms_type = subject.text().map(str::to_owned).or(message.jms_type.take());
        message.group = group.text().map(str::to_owned).or(message.group.take());
        message.group_sequence = sequence.uint().map_or(message.group_sequence, u32::cast_signed);
    }
}
