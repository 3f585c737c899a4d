//! The state of one consumer of a queue, including its unsettled deliveries.

use super::consumer_rotation::RotationSlot;
use super::message_record::MessageRecord;
use super::numbering_after_recovery::last_number_before;
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::invariant;
use crate::packed_map::{Packed, PackedMap, Record, difference, follow, put_varint};
use bytes::Bytes;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Unsettled {
    pub(super) number: u64,
    pub(super) message: MessageRecord,
    /// Group time of the delivery; 0 before [`crate::MachineVersion::MESSAGE_OPERATIONS`].
    pub(super) delivered_ms: u64,
}

/// A delivery whose number follows the previous one takes one byte more than its message. If it has another time,
/// that comes first, after a 0. Released versions have the difference of the numbers there, which is never 0.
impl Record for Unsettled {
    type Key = u64;

    fn key(&self) -> u64 {
        self.number
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        if self.delivered_ms != before.delivered_ms {
            put_varint(0, out);
            put_varint(difference(before.delivered_ms, self.delivered_ms), out);
        }
        put_varint(difference(before.number, self.number), out);
        self.message.pack(&before.message, out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        let (delivered_ms, step) = match input.varint()? {
            0 => (follow(before.delivered_ms, input.varint()?), input.varint()?),
            step => (before.delivered_ms, step),
        };
        Some(Unsettled {
            number: follow(before.number, step),
            delivered_ms,
            message: MessageRecord::unpack(&before.message, input)?,
        })
    }
}

/// A client's consumer tag. It is copied, because the decoded bytes are a slice of a whole log entry or snapshot. The
/// slice would keep all of that in memory.
#[derive(Clone, Debug, Default)]
pub(super) struct Tag(Bytes);

impl Tag {
    pub(super) fn copied(tag: &[u8]) -> Self {
        Self(Bytes::copy_from_slice(tag))
    }

    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.0).into_owned()
    }
}

impl Codec for Tag {
    fn encode(&self, out: &mut Writer) {
        self.0.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Bytes::decode(input).map(|tag| Self::copied(&tag))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Consumer {
    pub(super) tag: Tag,
    pub(super) no_ack: bool,
    pub(super) exclusive: bool,
    /// Maximum number of unsettled deliveries; 0 = no limit.
    pub(super) prefetch: u32,
    pub(super) priority: i32,
    /// The highest delivery number that may be sent.
    pub(super) credit_to: u64,
    /// The highest delivery number that was sent.
    pub(super) last: u64,
    /// The consumer gets no more messages, and is removed once its deliveries are settled. The consumer of a
    /// `basic.get` has this set from the start.
    pub(super) cancelled: bool,
    /// Its place in the rotation.
    pub(super) place: RotationSlot,
    pub(super) unacked: PackedMap<Unsettled>,
}

codec_struct! {
    Consumer { tag, no_ack, exclusive, prefetch, priority, credit_to, last, cancelled, place, unacked }
}

impl Consumer {
    /// True if the consumer can get another message now.
    pub(super) fn has_capacity(&self) -> bool {
        !self.cancelled
            && self.last < self.credit_to
            && (self.prefetch == 0 || self.unacked.len() < self.prefetch as usize)
    }

    /// Any other consumer has had credit for its deliveries.
    pub(super) fn is_of_get(&self) -> bool {
        self.credit_to == 0 && self.last > 0
    }

    /// Begins a new incarnation of the group, and skips all delivery numbers of earlier ones. Gateways may know
    /// deliveries that the group has lost. Without the skip, a new delivery could get the number of an old one, and an
    /// old acknowledgement would settle it.
    pub(super) fn begin_incarnation(&mut self, counter: u32) {
        let left_out = last_number_before(counter).saturating_sub(self.last);
        self.last += left_out;
        self.credit_to = self.credit_to.saturating_add(left_out);
    }

    /// Adds a message to the unsettled deliveries and returns its delivery number.
    pub(super) fn take(&mut self, message: MessageRecord, delivered_ms: u64) -> u64 {
        // The consumer of a `basic.get` is cancelled from the start, and gets one message.
        invariant!(
            self.has_capacity() || self.cancelled && self.last == 0,
            "a delivery stays within credit and prefetch"
        );
        let unsettled = self.unacked.len();
        self.last += 1;
        self.unacked.insert(Unsettled { number: self.last, message, delivered_ms });
        invariant!(self.unacked.len() == unsettled + 1, "a delivery number is used once");
        self.last
    }
}
