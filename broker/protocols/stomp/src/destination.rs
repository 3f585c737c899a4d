//! Parses STOMP destinations in RabbitMQ's syntax, such as `/queue/NAME`, and maps them to queues.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use holdfast_amqp_codec::ShortStr;
use holdfast_session::Refusal;
use holdfast_session::adapter::{Message, Session};
use holdfast_session::jms::Destinations;
use md5::{Digest, Md5};

use crate::activemq::destinations_of;
use crate::frame::{Frame, invalid};
use crate::headers::short;

/// Valid only in `reply-to`. The rest of the name is private to the connection.
pub(crate) const TEMP_QUEUE: &str = "/temp-queue/";
const TOPICS: &str = "amq.topic";

/// STOMP leaves the syntax of destinations to the server.
#[derive(Debug)]
pub(crate) enum Destination {
    /// A queue that is declared at its first use.
    Queue(ShortStr),
    /// A queue that is never declared, so it may have any arguments.
    ExistingQueue(ShortStr),
    /// `key` is the routing key of a `SEND`, or the binding key of a subscription.
    Exchange { name: ShortStr, key: ShortStr },
    /// Queues and topics, by ActiveMQ's conventions.
    Jms(Destinations),
}

impl Destination {
    pub(crate) fn of(frame: &Frame, session: &Session) -> Result<Self, Refusal> {
        match destinations_of(frame, session)? {
            Some(named) => Ok(Self::Jms(named)),
            None => Self::parse(frame.need("destination")?),
        }
    }

    pub(crate) fn parse(text: &str) -> Result<Self, Refusal> {
        let name = |part: &str| short("destination", &part.replace("%2F", "/"));
        // The broker has written this name itself, without escapes, so it may contain slashes.
        if let Some(queue) = text.strip_prefix("/reply-queue/").filter(|queue| !queue.is_empty()) {
            return Ok(Self::ExistingQueue(short("destination", queue)?));
        }
        Ok(match text.splitn(5, '/').collect::<Vec<_>>()[..] {
            [queue] | ["", "queue", queue] if !queue.is_empty() => Self::Queue(name(queue)?),
            ["", "amq", "queue", queue] if !queue.is_empty() => Self::ExistingQueue(name(queue)?),
            ["", "topic", key] if !key.is_empty() => Self::Exchange { name: name(TOPICS)?, key: name(key)? },
            ["", "exchange", to] if !to.is_empty() => Self::Exchange { name: name(to)?, key: ShortStr::EMPTY },
            ["", "exchange", to, key] if !to.is_empty() => Self::Exchange { name: name(to)?, key: name(key)? },
            _ => {
                let forms =
                    "/queue/NAME, /amq/queue/NAME, /topic/KEY or /exchange/NAME/KEY, with %2F for other slashes";
                return Err(invalid(format!("{text:?} is not a valid destination: write {forms}")));
            }
        })
    }
}

/// The destination to which a message was sent.
pub(crate) fn destination_of(message: &Message) -> String {
    let [exchange, key] = [&message.exchange, &message.routing_key].map(|name| name.to_string().replace('/', "%2F"));
    match (exchange.as_str(), key.as_str()) {
        ("", _) => format!("/queue/{key}"),
        (TOPICS, _) => format!("/topic/{key}"),
        (_, "") => format!("/exchange/{exchange}"),
        _ => format!("/exchange/{exchange}/{key}"),
    }
}

/// A `reply_to` that is no destination names a queue.
pub(crate) fn reply_destination(reply_to: &str) -> String {
    let is_destination = reply_to.starts_with('/') && Destination::parse(reply_to).is_ok();
    if is_destination { reply_to.to_owned() } else { format!("/reply-queue/{reply_to}") }
}

/// RabbitMQ's name for the queue of a subscription, so that migrated queues are found. It is the digest of a pair of
/// strings in Erlang's external term format.
pub(crate) fn subscription_queue(key: &ShortStr, id: &str) -> String {
    const PAIR: [u8; 3] = [131, 104, 2];
    const EMPTY: u8 = 106;
    const STRING: u8 = 107;
    let mut term = PAIR.to_vec();
    for text in [&key.as_bytes()[..], id.as_bytes()] {
        let [high, low] = (text.len() as u16).to_be_bytes();
        if text.is_empty() { term.push(EMPTY) } else { term.extend([STRING, high, low].iter().chain(text)) }
    }
    format!("stomp-subscription-{}", URL_SAFE_NO_PAD.encode(Md5::digest(term)))
}
