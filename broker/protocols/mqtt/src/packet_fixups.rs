//! Works around the third-party MQTT decoder, which rejects some valid MQTT 5 packets, by rewriting those packets
//! before they are decoded.

use crate::codec::{after_string, varint};

/// Splits a list of properties, without its length, from what follows.
fn split_properties(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = varint(bytes).ok()??;
    bytes[length.bytes..].split_at_checked(length.value)
}

/// A client without an id has no session, so it may as well ask for a clean start.
pub(crate) fn fix_connect(content: &mut [u8]) {
    const CLEAN_START: u8 = 2;
    const HAS_WILL: u8 = 4;
    // The protocol's name, level, flags, Keep Alive and properties (§3.1.2), then the client id and the will (§3.1.3).
    let Some((&[_level, flags, _, _], rest)) = after_string(content).split_first_chunk() else { return };
    let Some((_, payload)) = split_properties(rest) else { return };
    let (flags_at, will_at) = (content.len() - rest.len() - 3, content.len() - after_string(payload).len());
    if payload.starts_with(&[0, 0]) {
        content[flags_at] |= CLEAN_START;
    }
    if flags & HAS_WILL != 0 {
        fix_message(&mut content[will_at..]);
    }
}

/// `bytes` begin with a message's properties. An expiry of 0 becomes one second.
pub(crate) fn fix_message(bytes: &mut [u8]) {
    if let Some(after) = bytes_after_zero_expiry(bytes) {
        bytes[bytes.len() - after - 1] = 1;
    }
}

/// How many bytes follow a Message Expiry Interval of 0, if there is one. It must skip every property of a message.
fn bytes_after_zero_expiry(bytes: &[u8]) -> Option<usize> {
    let (mut properties, after) = split_properties(bytes)?;
    loop {
        // The identifiers are in MQTT 5, section 2.2.2.2.
        properties = match properties {
            [0x02, 0, 0, 0, 0, rest @ ..] => return Some(rest.len() + after.len()),
            [0x01, _, rest @ ..] | [0x23, _, _, rest @ ..] | [0x18, _, _, _, _, rest @ ..] => rest,
            [0x03 | 0x08 | 0x09, rest @ ..] => after_string(rest),
            [0x26, rest @ ..] => after_string(after_string(rest)),
            _ => return None,
        };
    }
}
