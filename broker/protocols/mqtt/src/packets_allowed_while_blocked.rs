//! Decides which of an MQTT client's packets the broker still processes while the client is blocked from publishing.
//!
//! A device publishes and subscribes on one connection, so packets that free memory and disk space, such as
//! acknowledgements, must still be read. Its publishes stay in the input. An acknowledgement must not overtake them,
//! since they may result from the acknowledged message. So earlier publishes are let through with the acknowledgement,
//! up to a limit; beyond that, the acknowledgement waits too.

use bytes::BytesMut;

use crate::codec::{PUBLISH, Varint, after_topic_and_id, varint};

/// With this much input, the socket is no longer read.
const MAX_WAITING_BYTES: usize = 64 << 10;
/// What acknowledgements may take along until the client is unblocked.
const MAX_RELEASED_BYTES: usize = 64 << 10;
/// A larger deletion has properties that would fill the subscribers' queues.
const MAX_DELETION_BYTES: usize = 512;
const RETAIN_BIT: u8 = 1;
const PUBACK: u8 = 4;
const PUBREC: u8 = 5;
const PUBCOMP: u8 = 7;
const SUBSCRIBE: u8 = 8;
const UNSUBSCRIBE: u8 = 10;
const PINGREQ: u8 = 12;
const DISCONNECT: u8 = 14;

#[derive(Debug, Default)]
pub(crate) struct Blocked {
    /// The bytes at the front of the input that are known to wait.
    waiting: usize,
    /// The bytes at the front of the input that an acknowledgement takes along.
    releasing: usize,
    /// The sum of all such bytes.
    released: usize,
    /// An `UNSUBSCRIBE` must not overtake a `SUBSCRIBE`.
    has_subscribe: bool,
    /// The end of the socket would drop the publishes that wait, so it stays unread.
    has_disconnect: bool,
    is_full: bool,
}

/// A complete packet that is not decoded.
struct Raw<'a> {
    first: u8,
    content: &'a [u8],
    length: usize,
}

impl Raw<'_> {
    fn at_start_of(bytes: &[u8]) -> Option<Raw<'_>> {
        let (&first, rest) = bytes.split_first()?;
        let Varint { value, bytes } = varint(rest).ok()??;
        Some(Raw { first, content: rest.get(bytes..bytes + value)?, length: 1 + bytes + value })
    }

    fn deletes_retained(&self, is_v5: bool) -> bool {
        let rest = after_topic_and_id(self.first, self.content);
        let properties = varint(rest).ok().flatten().filter(|_| is_v5).map_or(0, |it| it.bytes + it.value);
        self.first & RETAIN_BIT != 0 && rest.len() == properties && self.length <= MAX_DELETION_BYTES
    }
}

impl Blocked {
    pub(crate) fn wants_input(&self) -> bool {
        !self.is_full && !self.has_disconnect
    }

    /// Moves the next packet that may be read to the front of the input. Returns false if there is none.
    pub(crate) fn bring_forward(&mut self, input: &mut BytesMut, is_v5: bool) -> bool {
        while let Some(packet) = input.get(self.waiting..).and_then(Raw::at_start_of).filter(|_| !self.has_disconnect) {
            let (kind, length) = (packet.first >> 4, packet.length);
            let passes = match kind {
                _ if self.releasing > 0 => {
                    self.releasing = self.releasing.saturating_sub(length);
                    true
                }
                PUBACK | PUBREC if self.waiting > 0 && self.released + self.waiting <= MAX_RELEASED_BYTES => {
                    self.released += self.waiting;
                    (self.releasing, self.waiting, self.has_subscribe) = (self.waiting, 0, false);
                    continue;
                }
                PUBCOMP | PINGREQ => true,
                UNSUBSCRIBE => !self.has_subscribe,
                PUBLISH => self.waiting == 0 && packet.deletes_retained(is_v5),
                // After a `PUBREL` that has overtaken it, a repeat would be taken for a new message.
                _ => self.waiting == 0,
            };
            if passes {
                input[..self.waiting + length].rotate_right(length);
                return true;
            }
            self.waiting += length;
            self.has_subscribe |= kind == SUBSCRIBE;
            self.has_disconnect |= kind == DISCONNECT;
        }
        self.is_full = input.len() >= MAX_WAITING_BYTES;
        false
    }
}
