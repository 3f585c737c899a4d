//! Reads the message properties that affect how a queue treats a message: `priority`, `expiration`, and individual
//! headers.
//!
//! A message keeps the property list of its content header (AMQP 0-9-1 §4.2.6.1) unchanged.

use bytes::Bytes;
use holdfast_amqp_codec::{FieldValue, Properties};

/// A header of a message. This parses all properties, so only queues that need a header call it.
pub(super) fn header(properties: &Bytes, name: &str) -> Option<FieldValue> {
    Properties::parse(properties.clone()).ok()?.headers().ok()??.get(name)
}

/// How long an `x-delayed-message` exchange keeps a message: its `x-delay` header, in milliseconds.
pub(super) fn delay_ms(properties: &Bytes) -> u64 {
    header(properties, "x-delay").and_then(|value| delay_of(&value)).unwrap_or_default()
}

/// Reads a delay from a number, or from a text that contains one. `None` if there is no number above 0. Delays of more
/// than ten years are shortened to ten years.
fn delay_of(value: &FieldValue) -> Option<u64> {
    let number = value.as_i64().or_else(|| value.as_text()?.parse().ok())?;
    u64::try_from(number).ok().filter(|delay| *delay > 0).map(|delay| delay.min(crate::router::MAX_DELAY_MS))
}

/// Flags of the properties that may stand before `expiration`, in the order of the list.
const CONTENT_TYPE: u16 = 1 << 15;
const CONTENT_ENCODING: u16 = 1 << 14;
const HEADERS: u16 = 1 << 13;
const DELIVERY_MODE: u16 = 1 << 12;
const PRIORITY: u16 = 1 << 11;
const CORRELATION_ID: u16 = 1 << 10;
const REPLY_TO: u16 = 1 << 9;
const EXPIRATION: u16 = 1 << 8;

/// Properties with which a publisher tells the queue how to treat a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct QueueingProperties {
    /// `priority`; 0 if absent.
    pub(super) priority: u8,
    /// `expiration`, in milliseconds.
    pub(super) ttl_ms: Option<u64>,
}

impl QueueingProperties {
    /// Reads `priority` and `expiration` from the property flags and the property list, which gateways have already
    /// checked.
    pub(super) fn of(properties: &[u8]) -> QueueingProperties {
        let Some((flags, list)) = properties.split_first_chunk::<2>() else { return QueueingProperties::default() };
        let flags = u16::from_be_bytes(*flags);
        if flags & (PRIORITY | EXPIRATION) == 0 {
            return QueueingProperties::default();
        }
        read(flags, list).unwrap_or_default()
    }
}

fn read(flags: u16, mut list: &[u8]) -> Option<QueueingProperties> {
    let mut queueing = QueueingProperties::default();
    for flag in [CONTENT_TYPE, CONTENT_ENCODING, HEADERS, DELIVERY_MODE, PRIORITY, CORRELATION_ID, REPLY_TO, EXPIRATION]
    {
        if flags & flag == 0 {
            continue;
        }
        let len = match flag {
            HEADERS => {
                let (len, rest) = list.split_first_chunk::<4>()?;
                list = rest;
                u32::from_be_bytes(*len) as usize
            }
            DELIVERY_MODE | PRIORITY => 1,
            _ => {
                let (len, rest) = list.split_first()?;
                list = rest;
                usize::from(*len)
            }
        };
        let (value, rest) = list.split_at_checked(len)?;
        list = rest;
        match flag {
            PRIORITY => queueing.priority = value[0],
            EXPIRATION => queueing.ttl_ms = std::str::from_utf8(value).ok()?.parse().ok(),
            _ => {}
        }
    }
    Some(queueing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn priority_and_expiration_are_found_among_all_properties() {
        let list = |parts: &[&[u8]]| parts.concat();
        let all = list(&[&[0xff, 0x00], b"\x04text\x04gzip\x00\x00\x00\x03\x01aV\x02\x07\x02id\x01r\x0260"]);
        assert_eq!(QueueingProperties::of(&all), QueueingProperties { priority: 7, ttl_ms: Some(60) });
        assert_eq!(
            QueueingProperties::of(&list(&[&[0x08, 0], &[9]])),
            QueueingProperties { priority: 9, ttl_ms: None }
        );
        assert_eq!(
            QueueingProperties::of(&list(&[&[0x01, 0], b"\x010"])),
            QueueingProperties { priority: 0, ttl_ms: Some(0) }
        );
        for none in [&[][..], &[0x10, 0, 2], &[0x01, 0], &[0x21, 0, 0, 0, 1]] {
            assert_eq!(QueueingProperties::of(none), QueueingProperties::default(), "{none:?}");
        }
    }
}
