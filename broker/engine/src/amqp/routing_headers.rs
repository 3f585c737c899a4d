//! Reads the headers and properties that affect how an AMQP message is routed, such as `CC` and `BCC`.
//!
//! Also defines the fixed overhead that memory budgets count for each message.

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, FieldValue, Properties, ReplyCode, ShortStr};
use holdfast_machines::codec::{Codec, Message};
use holdfast_session::Refusal;

/// The bytes that budgets and batches count for each message besides its body, properties, exchange and routing key.
pub(crate) const OVERHEAD_BYTES: usize = 128;

/// Returns a copy that does not keep the message's frame in memory.
pub(crate) fn detached(message: Message) -> Message {
    Message::from_bytes(&message.to_bytes()).unwrap_or(message)
}

/// The property that a consistent-hash exchange names as `hash-property`.
pub(crate) fn property_of(properties: &Properties, name: &str) -> Option<Bytes> {
    match name {
        "message_id" => properties.message_id().map(ShortStr::into_bytes),
        "correlation_id" => properties.correlation_id().map(ShortStr::into_bytes),
        "timestamp" => Some(properties.view().ok()?.timestamp?.to_string().into()),
        _ => None,
    }
}

/// The routing keys of the `CC` and `BCC` headers (RabbitMQ's sender-selected distribution).
#[derive(Default)]
pub(crate) struct CcRoutingKeys {
    pub(crate) keys: Vec<Bytes>,
    /// The headers without `BCC`, if the message had this header.
    pub(crate) rest: Option<FieldTable>,
}

impl CcRoutingKeys {
    /// As in RabbitMQ, `CC` and `BCC` headers that are not lists are refused.
    pub(crate) fn of(headers: &FieldTable) -> Result<Self, Refusal> {
        let mut keys = Vec::new();
        for name in ["CC", "BCC"] {
            match headers.get(name) {
                None => {}
                Some(FieldValue::Array(array)) => keys.extend(array.iter().filter_map(|value| match value {
                    FieldValue::LongStr(key) => Some(key),
                    _ => None,
                })),
                Some(other) => {
                    let reason = format!("{{unacceptable_type_in_header,\"{name}\",{}}}", other.type_name());
                    let text = format!("invalid message: {reason}");
                    return Err(Refusal::new(ReplyCode::PreconditionFailed, text));
                }
            }
        }
        let rest = headers.get("BCC").map(|_| headers.without("BCC"));
        Ok(Self { keys, rest })
    }
}
