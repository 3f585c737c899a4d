//! Parses the addresses that AMQP 1.0 clients publish to and consume from.
//!
//! It accepts RabbitMQ's address formats v1 and v2, and the plain destination names that JMS clients use.

use holdfast_amqp_codec::ShortStr;
use holdfast_session::Refusal;
use holdfast_session::adapter::Session;
use holdfast_session::adapter::temporary_queues::TEMPORARY_PREFIX;
use holdfast_session::jms::{self, Destinations};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, percent_decode_str, percent_encode};

use crate::codec::Value;
use crate::error::invalid;

/// The node that takes the requests of [`crate::management`].
pub(crate) const MANAGEMENT: &str = "/management";
pub(crate) const TOPICS: &str = "amq.topic";
/// All but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The standard leaves the syntax of addresses to the broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// With `is_created`, it is declared if it is missing.
    Queue { name: ShortStr, is_created: bool },
    /// Without a key, each message's subject is its routing key.
    Exchange { name: ShortStr, key: Option<ShortStr> },
}

/// How a consumer's client expects a reply address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum AddressStyle {
    #[default]
    Paths,
    /// The plain name of a queue or topic, as Qpid JMS sends it.
    JmsNames,
}

impl AddressStyle {
    pub fn of_source(source: Value) -> Self {
        let [.., capabilities] = source.fields::<11>();
        let is_jms = ["queue", "topic", "temporary-queue", "temporary-topic"].iter().any(|it| capabilities.has(it));
        if is_jms { Self::JmsNames } else { Self::Paths }
    }
}

/// The session would drop line ends from some uses of a name, but not from others.
pub(crate) fn short(text: &str) -> Result<ShortStr, Refusal> {
    let name = ShortStr::new(text.to_owned()).ok().filter(|_| !text.contains(['\r', '\n']));
    name.ok_or_else(|| invalid(format!("a name or key has at most 255 bytes, and no line ends: {text:?}")))
}

/// The name in a percent-encoded segment of a path.
pub(crate) fn decoded(segment: &str) -> Result<ShortStr, Refusal> {
    short(&percent_decode_str(segment).decode_utf8().map_err(|_| invalid(format!("{segment:?} is not UTF-8")))?)
}

pub(crate) fn encoded(bytes: &[u8]) -> PercentEncode<'_> {
    percent_encode(bytes, RESERVED)
}

/// The address by which a client reaches this queue.
pub(crate) fn of_queue(name: &ShortStr) -> String {
    format!("/queues/{}", encoded(name.as_bytes()))
}

/// What a plain name means by ActiveMQ's conventions. `None` if they do not apply.
pub(crate) fn jms_destinations(text: &str, is_topic: bool, session: &Session) -> Result<Option<Destinations>, Refusal> {
    let (kind, names) = match text.strip_prefix("topic://") {
        Some(names) => (jms::Kind::Topic, names),
        None => (if is_topic { jms::Kind::Topic } else { jms::Kind::Queue }, text),
    };
    (session.config().follows_activemq && !text.starts_with('/')).then(|| Destinations::parse(names, kind)).transpose()
}

impl Address {
    /// Whether it ends with the client that waits for replies there.
    pub fn is_temporary_queue(&self) -> bool {
        let Self::Queue { name, is_created: false } = self else { return false };
        ["amq.gen-", "amq.rabbitmq.reply-to.", TEMPORARY_PREFIX].iter().any(|start| name.as_str().starts_with(start))
    }

    /// `is_topic` says what a plain name means.
    pub fn parse(text: &str, is_topic: bool) -> Result<Self, Refusal> {
        let topic = |key| Self::Exchange { name: ShortStr::from_static(TOPICS), key: Some(key) };
        // Version 1 escapes only the slash.
        let old = |segment: &str| short(&segment.replace("%2F", "/"));
        let unknown =
            || invalid(format!("use /queues/NAME or /exchanges/NAME/KEY, percent-encoded, not the address {text:?}"));
        let address = match text.splitn(5, '/').collect::<Vec<_>>()[..] {
            // Version 2, which never declares anything.
            ["", "queues", name] => Self::Queue { name: decoded(name)?, is_created: false },
            ["", "exchanges", name] => Self::Exchange { name: decoded(name)?, key: Some(ShortStr::EMPTY) },
            ["", "exchanges", name, key] => Self::Exchange { name: decoded(name)?, key: Some(decoded(key)?) },
            // Version 1.
            ["", "exchange", "", name] | ["", "amq", "queue", name] => {
                Self::Queue { name: old(name)?, is_created: false }
            }
            ["", "exchange", name] => Self::Exchange { name: old(name)?, key: None },
            ["", "exchange", name, key] => Self::Exchange { name: old(name)?, key: Some(old(key)?) },
            ["", "topic", key] => topic(old(key)?),
            ["", "queue", name] => Self::Queue { name: old(name)?, is_created: true },
            // The default exchange: each message's subject names its queue.
            ["", "queue"] => return Ok(Self::Exchange { name: ShortStr::EMPTY, key: None }),
            // A mistyped path must not become the name of a new queue.
            ["", ..] => return Err(unknown()),
            _ => match text.strip_prefix("topic://").or(is_topic.then_some(text)) {
                Some(key) => topic(short(key)?),
                None => Self::Queue { name: short(text.strip_prefix("queue://").unwrap_or(text))?, is_created: true },
            },
        };
        let (Self::Queue { name, .. } | Self::Exchange { name, .. }) = &address;
        if name.is_empty() { Err(unknown()) } else { Ok(address) }
    }
}
