//! Gives `/queue` and `/topic` destinations and the headers `activemq.*` the meaning that they have in ActiveMQ.
//!
//! This needs the setting `activemqCompatibility`. A frame with RabbitMQ's headers for queues or consumers keeps
//! RabbitMQ's meaning, so that both kinds of application can share a cluster.

use holdfast_amqp_codec::{FieldValue, ShortStr};
use holdfast_session::Refusal;
use holdfast_session::adapter::Session;
use holdfast_session::jms::{self, Consumer, Destinations, Kind};

use crate::connection::Stomp;
use crate::frame::{Frame, invalid};
use crate::headers::queue_arguments;

fn is_for_rabbitmq(frame: &Frame) -> Result<bool, Refusal> {
    let of_queues = |name: &str| ["auto-delete", "exclusive"].contains(&name);
    let of_consumers = |name: &str| {
        ["durable", "persistent", "x-queue-name", "x-priority"].contains(&name) || name.starts_with("x-stream-")
    };
    let is_rabbitmqs = |name: &str| of_queues(name) || (frame.command == "SUBSCRIBE" && of_consumers(name));
    let names = || frame.headers.iter().map(|(name, _)| name.as_str());
    let has_activemqs = names().any(|name| name.starts_with("activemq."));
    Ok(!has_activemqs && (names().any(is_rabbitmqs) || !queue_arguments(frame)?.is_empty()))
}

/// `None` if the conventions do not apply to this frame.
pub(crate) fn destinations_of(frame: &Frame, session: &Session) -> Result<Option<Destinations>, Refusal> {
    if !session.config().follows_activemq || is_for_rabbitmq(frame)? {
        return Ok(None);
    }
    let text = frame.need("destination")?;
    let (kind, names) = match (text.strip_prefix("/queue/"), text.strip_prefix("/topic/")) {
        (Some(names), _) => (Kind::Queue, names),
        (_, Some(names)) => (Kind::Topic, names),
        _ if text.starts_with('/') => return Ok(None),
        _ => (Kind::Queue, text),
    };
    let names = names.replace(", ", ",").replace(",/queue/", ",queue://").replace(",/topic/", ",topic://");
    Destinations::parse(&names.replace("%2F", "/"), kind).map(Some)
}

/// The TTL for the header `expires`, which is a time since 1970.
pub(crate) fn expiration_of(frame: &Frame, now_ms: i64) -> Result<Option<ShortStr>, Refusal> {
    let expires = frame.parsed::<i64>("expires")?.filter(|time| *time > 0);
    Ok(expires.map(|time| ShortStr::truncated(&time.saturating_sub(now_ms).max(0).to_string())))
}

impl Stomp {
    /// The queue of the durable subscription that a `SUBSCRIBE` or `UNSUBSCRIBE` names.
    pub(crate) fn durable_queue(&self, frame: &Frame, session: &Session) -> Result<Option<ShortStr>, Refusal> {
        let name = frame.get("activemq.subscriptionName").filter(|_| session.config().follows_activemq);
        let missing = || invalid("activemq.subscriptionName needs the header client-id in CONNECT");
        name.map(|name| jms::durable_queue(self.client_id.as_deref().ok_or_else(missing)?, name)).transpose()
    }

    pub(crate) fn jms_consumer(
        &self,
        mut destinations: Destinations,
        frame: &Frame,
        tag: ShortStr,
        no_ack: bool,
        session: &Session,
    ) -> Result<Consumer, Refusal> {
        let options = &mut destinations.options;
        options.is_exclusive |= frame.parsed("activemq.exclusive")? == Some(true);
        options.priority = frame.parsed("activemq.priority")?.or(options.priority);
        if frame.parsed("browser")? == Some(true) {
            return Err(invalid("STOMP cannot browse queues: use a JMS client or the management API"));
        }
        let has_topics = destinations.of_kind(Kind::Topic).next().is_some();
        let durable = if has_topics { self.durable_queue(frame, session)? } else { None };
        let local = durable.as_ref().and(self.client_id.as_deref()).map_or(FieldValue::Bool(true), FieldValue::text);
        let no_local = (frame.parsed("activemq.noLocal")? == Some(true)).then_some(local);
        Ok(Consumer { destinations, durable, selector: crate::headers::selector_of(frame)?, no_local, tag, no_ack })
    }
}
