//! Converts messages between AMQP 1.0 and the AMQP 0-9-1 form in which the broker stores them, following RabbitMQ's
//! conversion tables.
//!
//! A header ([`holdfast_session::amqp1_preserved_fields`]) preserves what the conversion would lose: the message's
//! original bytes from its annotations on, without the body. A single data section is kept there too, emptied, because
//! it has several encodings.
//!
//! ```text
//! │ header │ delivery annotations │ annotations │ properties │ application properties │ body │ footer │
//!                                               └───────────── bare message ─────────────────┘
//! ```
//!
//! `to_stored` and `from_stored` hold the two directions. `delivery_times` handles delays, and `to_plain_text` shows a body
//! that is a string to other protocols. `openwire_origin` reads the JMS headers of a message that came over OpenWire.

mod delivery_times;
mod from_stored;
mod openwire_origin;
#[cfg(test)]
mod tests;
mod to_plain_text;
mod to_stored;

use holdfast_amqp_codec::ReplyCode;
use holdfast_session::Refusal;

use crate::codec::{Kind, MAX_DEPTH, Value};
pub(crate) use delivery_times::{TimedMessage, delivery_time_ms};
pub(crate) use from_stored::encode;
pub use to_plain_text::{plain_text, text_properties};
pub(crate) use to_stored::{field_of, table_of};

/// The `type` of a stored message whose body consists of encoded sections.
const ENCODED: &str = "amqp-1.0";
/// MQTT's response topic.
const REPLY_TOPIC: &str = "x-reply-to-topic";
/// What Qpid JMS says of the reply address, with the numbers of [`Sections::jms_destination`].
const JMS_REPLY_KIND: &str = "x-opt-jms-reply-to";
/// These two headers hold ids that are binary, or too long for their properties.
const MESSAGE_ID: &str = "x-message-id";
const CORRELATION_ID: &str = "x-correlation-id";

/// What only the broker may say. A client that publishes a received message again sends it back.
fn is_brokers(name: &str) -> bool {
    let Some(name) = name.strip_prefix("x-") else { return false };
    ["exchange", "routing-key", "stream-offset", "delivery-count", "acquired-count", "death", "opt-deaths"]
        .contains(&name)
        || ["first-death-", "last-death-", "holdfast-", "mqtt-"].iter().any(|start| name.starts_with(start))
}

/// §3.2. A missing section is null.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sections<'a> {
    header: Value<'a>,
    annotations: Value<'a>,
    pub properties: Value<'a>,
    application: Value<'a>,
    /// The first section of the body.
    pub first: Value<'a>,
    /// All sections of the body.
    body: &'a [u8],
    footer: Value<'a>,
}

/// The bytes of a section, if it is there.
fn bytes_of(section: Value<'_>) -> &[u8] {
    if section.raw.len() > 1 { section.raw } else { &[] }
}

/// Whether a section has the type that §3.2 gives its kind.
fn has_its_type(section: Value, kind: Kind) -> bool {
    match kind {
        Kind::Header | Kind::Properties | Kind::Sequence => section.is_list(),
        Kind::Data => section.binary().is_some(),
        _ => kind == Kind::Value || section.is_map(),
    }
}

impl<'a> Sections<'a> {
    pub fn parse(message: &'a [u8]) -> Result<Self, Refusal> {
        Self::read(message).ok_or_else(|| {
            let text = format!(
                "the message's sections are malformed, out of order, or nested more than {MAX_DEPTH} deep; or one outside its \
                 body has more than {} KiB",
                to_stored::MAX_BYTES >> 10
            );
            Refusal::new(ReplyCode::SyntaxError, text)
        })
    }

    /// RabbitMQ's Python client sends a null body before the properties.
    pub fn of_request(message: &'a [u8]) -> Result<Self, Refusal> {
        let mut rest = message;
        let first = Value::take(&mut rest).filter(|it| it.kind() == Some(Kind::Value) && it.is_null());
        Self::parse(if first.is_some() { rest } else { message })
    }

    /// Splits a message into its sections, and checks all but the body, which the broker only passes on.
    fn read(message: &'a [u8]) -> Option<Self> {
        let (mut found, mut rest, mut last) = (Self::default(), message, None);
        while !rest.is_empty() {
            let section = Value::take(&mut rest)?;
            let kind = section.kind()?;
            let is_body = matches!(kind, Kind::Data | Kind::Sequence | Kind::Value);
            // Only a body may repeat a section, and only as several data sections or several sequences.
            let is_in_order = match is_body && !found.body.is_empty() {
                true => last == Some(kind) && kind != Kind::Value,
                false => last < Some(kind),
            };
            let is_readable =
                is_body || (section.raw.len() <= to_stored::MAX_BYTES && section.is_well_formed(MAX_DEPTH));
            if !(is_in_order && is_readable && (has_its_type(section, kind) || section.is_null())) {
                return None;
            }
            last = Some(kind);
            match kind {
                Kind::Header => found.header = section,
                // They are meant for one hop (§3.2.2).
                Kind::DeliveryAnnotations => {}
                Kind::MessageAnnotations => found.annotations = section,
                Kind::Properties => found.properties = section,
                Kind::ApplicationProperties => found.application = section,
                Kind::Footer => found.footer = section,
                _ if !is_body => return None,
                _ if found.body.is_empty() => (found.first, found.body) = (section, section.raw),
                _ => {
                    let end = message.len() - rest.len();
                    found.body = &message[end - section.raw.len() - found.body.len()..end];
                }
            }
        }
        Some(found)
    }

    /// The content of the body, if that is a single data section.
    fn data(&self) -> Option<&'a [u8]> {
        self.first.binary().filter(|_| self.first.raw.len() == self.body.len() && self.first.kind() == Some(Kind::Data))
    }

    /// Clients send an empty one for none.
    fn user_id(&self) -> Option<&'a [u8]> {
        let [_, user] = self.properties.fields();
        user.binary().or(user.text().map(str::as_bytes)).filter(|it| !it.is_empty())
    }

    /// What Qpid JMS says of the destination: 0 is a queue, 1 a topic, 2 and 3 are their temporary forms.
    fn jms_destination(&self) -> Option<i64> {
        field_of(self.annotations.get("x-opt-jms-dest"))?.as_i64()
    }

    pub fn is_from_jms(&self) -> bool {
        self.jms_destination().is_some()
    }

    pub fn is_for_topic(&self) -> bool {
        matches!(self.jms_destination(), Some(1 | 3))
    }

    fn replies_to_topic(&self) -> bool {
        matches!(field_of(self.annotations.get(JMS_REPLY_KIND)).and_then(|kind| kind.as_i64()), Some(1 | 3))
    }
}
