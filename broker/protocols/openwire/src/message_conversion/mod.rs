//! Converts messages between OpenWire and the AMQP 0-9-1 form in which the broker stores them.
//!
//! JMS headers become properties, and JMS properties become headers, so that selectors and other protocols can read
//! them. What has no such form is kept in the [`Origin`], which only OpenWire's consumers see.

mod body;
mod compression;
mod from_stored;
mod to_stored;

use bytes::Bytes;

use crate::codec::fields::{Field, structures};
use crate::codec::{BodyKind, Destination, MessageId};
pub(crate) use body::TextEncodings;
pub(crate) use compression::Inflater;
pub(crate) use from_stored::{DeliveryContext, from_stored, generated_id};
pub(crate) use to_stored::to_stored;

/// `JMSRedelivered` follows from the count of failures, by which clients also dead-letter. This property marks every
/// message that has returned to its queue, also from a prefetch or a member that has stopped.
pub const REQUEUED: &str = "JMS_Holdfast_Requeued";
const TIMESTAMP: &str = "timestamp_in_ms";
const GROUP_SEQUENCE: &str = "JMSXGroupSeq";
const USER: &str = "JMSXUserID";
/// These hold values that are too long for their properties.
const CORRELATION_ID: &str = "x-correlation-id";
const JMS_TYPE: &str = "JMSType";
/// As in MQTT and AMQP 1.0.
const REPLY_TOPIC: &str = "x-reply-to-topic";
/// Follows the origin of a text that was not sent in Java's encoding.
const SENT_AS_UTF8: u8 = 1;

structures! {
    /// The value of [`holdfast_amqp_codec::ORIGIN_HEADER`]. That of an AMQP 1.0 message begins with 0 instead.
    /// It is stored, so another layout needs another code. The AMQP 1.0 adapter reads it too. [`SENT_AS_UTF8`] may follow.
    Origin = 1 {
        kind: BodyKind,
        has_body: bool,
        id: MessageId,
        destination: Option<Destination>,
        reply_to: Option<Destination>,
        expires_at_ms: i64,
        /// A map of those that are no headers, or that their headers do not give again byte for byte.
        properties: Option<Bytes>,
    }
}

/// Whether a header means something to the broker, so that it neither is nor comes from a JMS property.
fn is_reserved(name: &str) -> bool {
    ["CC", "BCC", "x-death", "x-delivery-count", "x-acquired-count", TIMESTAMP, CORRELATION_ID, JMS_TYPE, REPLY_TOPIC]
        .contains(&name)
        || ["x-holdfast-", "x-mqtt-", "x-first-death-", "x-last-death-"].iter().any(|prefix| name.starts_with(prefix))
}
