//! Converts a stored message to AMQP 1.0 sections for delivery.

use std::collections::BTreeSet;

use holdfast_amqp_codec::{BasicProperties, FieldValue, JMS_GROUP_HEADER, ShortStr};
use holdfast_session::adapter::Message;
use holdfast_session::amqp1_preserved_fields::ORIGIN_HEADER;

use super::delivery_times::without_expiry;
use super::openwire_origin::OpenWireOrigin;
use super::{CORRELATION_ID, ENCODED, JMS_REPLY_KIND, MESSAGE_ID, REPLY_TOPIC, Sections, bytes_of, is_brokers};
use crate::address::{Address, AddressStyle, TOPICS, encoded, of_queue};
use crate::codec::{Kind, OutValue};

const DELIVERY_COUNT: &str = "x-delivery-count";
const DEATHS: &str = "x-death";

/// A stored message whose properties and headers are decoded once.
struct Stored<'a> {
    message: &'a Message,
    view: BasicProperties,
    headers: Vec<(ShortStr, FieldValue)>,
    openwire: Option<OpenWireOrigin>,
    addresses: AddressStyle,
}

/// The payload of a delivery. The header and the annotations are the broker's to write. The bare message must not
/// change on its way (§3.2), so it is the publisher's own bytes if it came over AMQP 1.0.
pub(crate) fn encode(message: &Message, redelivered: bool, addresses: AddressStyle) -> Vec<u8> {
    let view = message.properties.view().unwrap_or_default();
    let headers = view.headers.iter().flat_map(|table| table.iter()).collect();
    let mut stored = Stored { message, view, headers, openwire: None, addresses };
    if let Some(FieldValue::Octets(origin)) = stored.header(ORIGIN_HEADER) {
        stored.openwire = OpenWireOrigin::read(origin);
    }
    let mut out = Vec::with_capacity(256 + message.properties.as_bytes().len() + message.body.len());
    let origin = stored.origin();
    stored.write_header(redelivered, &mut out);
    stored.write_annotations(origin.as_ref(), &mut out);
    match &origin {
        Some(origin) => stored.write_original(origin, &mut out),
        None => stored.write_converted(&mut out),
    }
    out
}

fn text_of(property: Option<&ShortStr>) -> Option<&str> {
    property?.as_text()
}

/// An id that is a UUID is stored as its URN.
fn uuid_of(text: &str) -> Option<u128> {
    let parts = text.strip_prefix("urn:uuid:")?.split('-');
    let is_uuid = parts.clone().map(str::len).eq([8, 4, 4, 4, 12]);
    u128::from_str_radix(&parts.collect::<String>(), 16).ok().filter(|_| is_uuid)
}

/// An entry of `x-death` as one of `x-opt-deaths`. Only the first time is stored.
fn death_of(entry: FieldValue) -> Option<Vec<u8>> {
    let FieldValue::Table(death) = entry else { return None };
    let [queue, reason, count, time, exchange, keys] = ["queue", "reason", "count", "time", "exchange", "routing-keys"]
        .map(|name| death.get(name).unwrap_or(FieldValue::Void));
    let keys: Vec<_> = if let FieldValue::Array(keys) = keys { keys.iter().collect() } else { Vec::new() };
    let keys: Vec<_> = keys.iter().filter_map(FieldValue::as_text).map(OutValue::Text).collect();
    let entries = [
        [OutValue::Symbol("queue"), OutValue::Field(&queue)],
        [OutValue::Symbol("reason"), OutValue::Symbol(reason.as_text()?)],
        [OutValue::Symbol("count"), OutValue::Ulong(count.as_i64()?.cast_unsigned())],
        [OutValue::Symbol("first-time"), OutValue::Field(&time)],
        [OutValue::Symbol("exchange"), OutValue::Field(&exchange)],
        [OutValue::Symbol("routing-keys"), OutValue::Array(&keys)],
    ];
    Some(OutValue::Map(entries.as_flattened()).to_vec())
}

/// Whether a header must not become an annotation, since a field or one of the broker's annotations stands for it.
fn is_told_elsewhere(name: &str) -> bool {
    [ORIGIN_HEADER, DELIVERY_COUNT, DEATHS, MESSAGE_ID, CORRELATION_ID, REPLY_TOPIC].contains(&name)
        || ["x-exchange", "x-routing-key", "x-opt-deaths"].contains(&name)
        || name.starts_with("x-mqtt-")
}

impl Stored<'_> {
    fn header(&self, name: &str) -> Option<&FieldValue> {
        self.headers.iter().find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// Any publisher can set the `type`, so the body must really consist of body sections.
    fn has_encoded_body(&self) -> bool {
        let body = &self.message.body;
        text_of(self.view.kind.as_ref()) == Some(ENCODED)
            && Sections::read(body).is_some_and(|it| it.body.len() == body.len())
    }

    /// A publisher of another protocol may have made it up. The stored user id has been checked.
    fn origin(&self) -> Option<Sections<'_>> {
        let FieldValue::Octets(bytes) = self.header(ORIGIN_HEADER)? else { return None };
        let (origin, body) = (Sections::read(bytes)?, &self.message.body);
        let fits = match origin.data() {
            // The short encoding of a binary has one byte for its size.
            Some(_) => body.len() < 256 || origin.first.constructor().ends_with(&[0xb0]),
            None => body.is_empty() || self.has_encoded_body(),
        };
        (fits && origin.user_id() == self.view.user_id.as_ref().map(|it| &it.as_bytes()[..])).then_some(origin)
    }

    fn write_header(&self, redelivered: bool, out: &mut Vec<u8>) {
        let ttl = text_of(self.view.expiration.as_ref()).and_then(|ms| ms.parse().ok());
        let count = self.header(DELIVERY_COUNT).filter(|_| redelivered).and_then(FieldValue::as_i64);
        // `durable`, `priority`, `ttl`, `first-acquirer`, `delivery-count` (§3.2.1).
        let fields = [
            OutValue::Bool(self.view.delivery_mode == Some(2)),
            self.view.priority.map_or(OutValue::Null, OutValue::Ubyte),
            ttl.map_or(OutValue::Null, OutValue::Uint),
            OutValue::Bool(!redelivered),
            count.map_or(OutValue::Null, |count| OutValue::Uint(count as u32)),
        ];
        OutValue::Composite(Kind::Header, &fields).write(out);
    }

    /// Writes the message's route, the publisher's annotations, and then the other headers that begin with `x-`.
    fn write_annotations(&self, origin: Option<&Sections>, out: &mut Vec<u8>) {
        let mut map = vec![
            OutValue::Symbol("x-exchange"),
            OutValue::Text(self.message.exchange.as_str()),
            OutValue::Symbol("x-routing-key"),
            OutValue::Text(self.message.routing_key.as_str()),
        ];
        // A map with a repeated key is invalid (§1.6.23).
        let mut taken = BTreeSet::new();
        if let Some(Sections { annotations, application, .. }) = origin {
            let own = annotations.entries().filter(|(key, _)| !key.text().is_some_and(is_brokers));
            map.extend(own.flat_map(|(key, value)| [OutValue::Raw(key.raw), OutValue::Raw(value.raw)]));
            let names = annotations.entries().chain(application.entries()).filter_map(|(key, _)| key.text());
            taken.extend(names.filter(|name| name.starts_with("x-") && !is_brokers(name)));
        }
        if let Some(kind) =
            text_of(self.view.kind.as_ref()).filter(|kind| *kind != ENCODED && taken.insert("x-basic-type"))
        {
            map.extend([OutValue::Symbol("x-basic-type"), OutValue::Text(kind)]);
        }
        let reply_kind = self.openwire.and_then(|it| it.reply_kind).map(FieldValue::I8);
        if let Some(kind) = reply_kind.as_ref().filter(|_| taken.insert(JMS_REPLY_KIND)) {
            map.extend([OutValue::Symbol(JMS_REPLY_KIND), OutValue::Field(kind)]);
        }
        for (name, value) in &self.headers {
            let name = if *name == "CC" { "x-cc" } else { name.as_str() };
            // The keys of annotations are symbols, which are ASCII.
            if name.starts_with("x-") && name.is_ascii() && !is_told_elsewhere(name) && taken.insert(name) {
                map.extend([OutValue::Symbol(name), OutValue::Field(value)]);
            }
        }
        let deaths: Vec<_> = match self.header(DEATHS) {
            Some(FieldValue::Array(history)) => history.iter().filter_map(death_of).collect(),
            _ => Vec::new(),
        };
        let deaths: Vec<_> = deaths.iter().map(|death| OutValue::Raw(death)).collect();
        if !deaths.is_empty() {
            map.extend([OutValue::Symbol("x-opt-deaths"), OutValue::Array(&deaths)]);
        }
        OutValue::Described(Kind::MessageAnnotations, &OutValue::Map(&map)).write(out);
    }

    /// Puts the stored body back between the publisher's own sections.
    fn write_original(&self, origin: &Sections, out: &mut Vec<u8>) {
        // A dead letter has lost its TTL, and must not expire again in the client.
        if self.view.expiration.is_none() && self.header(DEATHS).is_some() && origin.is_from_jms() {
            out.extend(without_expiry(origin.properties));
        } else {
            out.extend_from_slice(bytes_of(origin.properties));
        }
        out.extend_from_slice(bytes_of(origin.application));
        if origin.data().is_some() {
            let (constructor, size) = (origin.first.constructor(), (self.message.body.len() as u32).to_be_bytes());
            out.extend_from_slice(constructor);
            out.extend_from_slice(if constructor.ends_with(&[0xa0]) { &size[3..] } else { &size });
        }
        out.extend_from_slice(&self.message.body);
        out.extend_from_slice(bytes_of(origin.footer));
    }

    /// A message id or correlation id, from its property or else from the header `long`.
    fn id<'a>(&'a self, short: Option<&'a ShortStr>, long: &str) -> OutValue<'a> {
        match (short, self.header(long)) {
            (Some(id), _) => id
                .as_text()
                .map_or(OutValue::Binary(id.as_bytes()), |id| uuid_of(id).map_or(OutValue::Text(id), OutValue::Uuid)),
            (None, Some(id @ (FieldValue::LongStr(_) | FieldValue::Octets(_)))) => OutValue::Field(id),
            _ => OutValue::Null,
        }
    }

    /// The bare message for one that was published over another protocol.
    fn write_converted(&self, out: &mut Vec<u8>) {
        self.write_properties(out);
        self.write_application_properties(out);
        self.write_body(out);
    }

    fn reply_address(&self) -> Option<String> {
        let wants_name = self.addresses == AddressStyle::JmsNames && self.openwire.is_some();
        let is_plain = |name: &str| wants_name && !name.starts_with('/');
        if let Some(key) = self.header(REPLY_TOPIC).and_then(FieldValue::as_text) {
            let path = || format!("/exchanges/{TOPICS}/{}", encoded(key.as_bytes()));
            return Some(if is_plain(key) { key.to_owned() } else { path() });
        }
        let queue = self.view.reply_to.as_ref()?;
        // A send to a plain name would create the queue again.
        let is_temporary = Address::Queue { name: queue.clone(), is_created: false }.is_temporary_queue();
        Some(if is_plain(queue.as_str()) && !is_temporary { queue.to_string() } else { of_queue(queue) })
    }

    /// §3.2.4. `to` stays null, and `app_id` becomes `group-id`. Only OpenWire's messages have a subject, an expiry
    /// time, a group sequence, and milliseconds in their creation time.
    fn write_properties(&self, out: &mut Vec<u8>) {
        let (view, reply_to) = (&self.view, self.reply_address());
        let jms_text = |name| self.openwire.and_then(|_| self.header(name)?.as_text());
        let jms_number = |name| self.openwire.and_then(|_| self.header(name)?.as_i64());
        let subject = self.openwire.and(text_of(view.kind.as_ref())).or(jms_text("JMSType"));
        // A dead letter has lost its TTL, and must not expire again in the client.
        let expires_at_ms = self.openwire.filter(|_| view.expiration.is_some()).map(|it| it.expires_at_ms);
        let expires_at_ms = expires_at_ms.filter(|ms| *ms > 0).map(i64::cast_unsigned);
        let created_ms = jms_number("timestamp_in_ms").and_then(|ms| u64::try_from(ms).ok());
        let created_ms = created_ms.or(view.timestamp.map(|seconds| seconds.saturating_mul(1000)));
        let symbol = |property| text_of(property).filter(|it| it.is_ascii()).map_or(OutValue::Null, OutValue::Symbol);
        let properties = [
            self.id(view.message_id.as_ref(), MESSAGE_ID),
            view.user_id.as_ref().map_or(OutValue::Null, |user| OutValue::Binary(user.as_bytes())),
            OutValue::Null,
            subject.map_or(OutValue::Null, OutValue::Text),
            reply_to.as_deref().map_or(OutValue::Null, OutValue::Text),
            self.id(view.correlation_id.as_ref(), CORRELATION_ID),
            symbol(view.content_type.as_ref()),
            symbol(view.content_encoding.as_ref()),
            expires_at_ms.map_or(OutValue::Null, OutValue::Timestamp),
            created_ms.map_or(OutValue::Null, OutValue::Timestamp),
            jms_text(JMS_GROUP_HEADER).or(text_of(view.app_id.as_ref())).map_or(OutValue::Null, OutValue::Text),
            jms_number("JMSXGroupSeq").map_or(OutValue::Null, |sequence| OutValue::Uint(sequence as u32)),
        ];
        if !properties.iter().all(OutValue::is_null) {
            OutValue::Composite(Kind::Properties, &properties).write(out);
        }
    }

    /// The headers that are no annotations. Only simple types are allowed here (§3.2.5).
    fn write_application_properties(&self, out: &mut Vec<u8>) {
        let (mut application, mut taken) = (Vec::new(), BTreeSet::new());
        for (name, value) in &self.headers {
            let is_simple = !matches!(value, FieldValue::Array(_) | FieldValue::Table(_) | FieldValue::Decimal { .. });
            if let Some(name) =
                name.as_text().filter(|name| is_simple && !name.starts_with("x-") && taken.insert(*name))
            {
                application.extend([OutValue::Text(name), OutValue::Field(value)]);
            }
        }
        if !application.is_empty() {
            OutValue::Described(Kind::ApplicationProperties, &OutValue::Map(&application)).write(out);
        }
    }

    /// A data section, unless the body is encoded already, or an MQTT client has marked it as text.
    fn write_body(&self, out: &mut Vec<u8>) {
        let body = &self.message.body;
        match self.header("x-mqtt-utf8").and_then(|_| str::from_utf8(body).ok()) {
            _ if self.has_encoded_body() => out.extend_from_slice(body),
            Some(text) => OutValue::Described(Kind::Value, &OutValue::Text(text)).write(out),
            None => OutValue::Described(Kind::Data, &OutValue::Binary(body)).write(out),
        }
    }
}
