//! Converts the string bodies of AMQP 1.0, such as those of JMS text messages, to plain text for clients of other
//! protocols.
//!
//! This happens only while the global parameter `amqp1_plain_text` is `true`.

use holdfast_amqp1::{plain_text, text_properties};
use holdfast_machines::codec::Message;

use crate::clients::connections::session_state::Client;
use crate::cluster::Cluster;

/// While this global parameter is `true`, such bodies are delivered without their encoding.
pub const PLAIN_TEXT_PARAMETER: &str = "amqp1_plain_text";

/// Whoever passes messages on gets them unchanged.
pub(in crate::clients) fn with_plain_text(message: Message, to: &Client, cluster: &Cluster) -> Message {
    let Some(body) = plain_text(&message.body) else { return message };
    let is_wanted =
        !(to.session.needs().encoded_strings || to.forwarder.is_some() || to.endpoint.caller.moving().is_some())
            && cluster.metadata().and_then(|meta| meta.global_parameter(PLAIN_TEXT_PARAMETER)) == Some("true");
    match is_wanted.then(|| text_properties(&message.properties)).flatten() {
        Some(properties) => Message { properties, body, ..message },
        None => message,
    }
}
