//! Tells the management API which message of a queue it has got, so that it can find the messages that a person has
//! chosen. MQTT sessions recognise redeliveries with QoS 2 in the same way. No client gets it.

use holdfast_amqp_codec::{FieldValue, Properties};
use holdfast_queue::codec::Message;
use holdfast_queue::ids::MessageRef;
use holdfast_session::mqtt::PLACE_HEADER;

use crate::clients::INTERNAL_PEER;
use crate::clients::sessions::Client;

impl Client {
    /// Adds the place of a message to its headers if the session needs it.
    pub(super) fn with_place(&self, message: Message, at: MessageRef) -> Message {
        if self.endpoint.peer != INTERNAL_PEER && !self.session.dialect().is_some_and(|dialect| dialect.wants_places())
        {
            return message;
        }
        let Ok(properties) = Properties::parse(message.properties.clone()) else { return message };
        // An empty table of headers is not the same as none, so the text says whether there was one.
        let text = format!("{} {} {}", at.index, at.sub, properties.has_headers());
        let headers = properties.headers().ok().flatten().unwrap_or_default();
        match headers.with(PLACE_HEADER, FieldValue::text(&text)) {
            Ok(headers) => Message { properties: properties.with_headers(Some(&headers)).into_bytes(), ..message },
            Err(_) => message,
        }
    }
}

/// Returns the place of a message that the management API has got, and the message's own properties.
pub fn take_place(properties: Properties) -> (Option<MessageRef>, Properties) {
    let Some(headers) = properties.headers().ok().flatten() else { return (None, properties) };
    let Some(text) = headers.get(PLACE_HEADER) else { return (None, properties) };
    let others = headers.without(PLACE_HEADER);
    let mut words = text.as_text().unwrap_or_default().split(' ');
    let index = words.next().and_then(|word| word.parse().ok());
    let sub = words.next().and_then(|word| word.parse().ok());
    let had_headers = words.next() == Some("true") || !others.is_empty();
    let place = index.zip(sub).map(|(index, sub)| MessageRef { index, sub });
    (place, properties.with_headers(Some(&others).filter(|_| had_headers)))
}
