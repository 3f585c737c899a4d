//! The compact record that a queue keeps in memory for each message, without its content.

use super::message_groups::MessageGroupNumber;
use crate::ids::MessageRef;
use crate::packed_map::{Packed, Record, difference, follow, put_varint};

/// A message in the state of a queue group, without its content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MessageRecord {
    /// Position of the content, which also determines the message's place in the queue.
    pub(super) at: MessageRef,
    /// Size of its content, in bytes.
    pub(super) size: u32,
    /// The part of `size` that `x-max-length-bytes` does not count: the properties. 0 in queues without this limit.
    pub(super) uncounted: u32,
    /// The part of `size` that the properties take, for reports. 0 in messages that were stored before
    /// [`crate::MachineVersion::DETAILED_REPORTS`].
    pub(super) properties_bytes: u32,
    /// How often the message was delivered and returned, as the delivery limit counts it.
    pub(super) returns: u32,
    /// How often a client has released the message ([`super::Outcome::Release`]). It stops at its maximum.
    pub(super) releases: u16,
    /// The message was delivered before. `returns` may still be 0, since it does not count every return.
    pub(super) redelivered: bool,
    /// Messages with a higher priority are delivered first. 0 in queues without priorities.
    pub(super) priority: u8,
    /// Group time (see `QueueMachine::time_ms`) after which the message is not delivered any more, in milliseconds
    /// since the Unix epoch. 0 = never.
    pub(super) due_ms: u64,
    /// Group time before which the message is not delivered again, in milliseconds since the Unix epoch. 0 = it may be
    /// delivered now.
    pub(super) ready_ms: u64,
    pub(super) message_group: Option<MessageGroupNumber>,
}

/// Flags of a packed record, above the 32 bits of `returns`. [`EXTENDED`] is set in every record with a field that the
/// first release did not have. Records of the first release lack this flag and are still readable.
const REDELIVERED: u64 = 1 << 32;
const HAS_DUE: u64 = 1 << 33;
const HAS_UNCOUNTED: u64 = 1 << 34;
const EXTENDED: u64 = 1 << 35;
const PRIORITY_SHIFT: u32 = 36;
const HAS_READY: u64 = 1 << 44;
/// Without this flag, the properties are as large as those of the record before.
const HAS_OTHER_PROPERTIES: u64 = 1 << 45;
const HAS_GROUP: u64 = 1 << 46;
const HAS_RELEASES: u64 = 1 << 47;

impl MessageRecord {
    /// How often the message was delivered before, according to `returns`, but at least once if it was redelivered.
    pub(super) fn times_delivered(&self) -> u32 {
        self.returns.max(u32::from(self.redelivered))
    }

    /// Size of the message as `x-max-length-bytes` counts it: only the body.
    pub(super) fn counted_bytes(&self) -> u64 {
        u64::from(self.size.saturating_sub(self.uncounted))
    }

    /// Size of the body. It includes the properties if their size was not recorded.
    pub(super) fn body_bytes(&self) -> u64 {
        u64::from(self.size.saturating_sub(self.properties_bytes.max(self.uncounted)))
    }

    /// Whether the message must not be delivered any more.
    pub(super) fn is_overdue(&self, now_ms: u64) -> bool {
        self.due_ms > 0 && self.due_ms < now_ms
    }

    fn is_extended(&self, before: &Self) -> bool {
        let has_other_properties = self.properties_bytes != before.properties_bytes;
        self.due_ms > 0
            || self.uncounted > 0
            || self.priority > 0
            || self.ready_ms > 0
            || has_other_properties
            || self.message_group.is_some()
            || self.releases > 0
    }

    fn pack_extended(&self, before: &Self, out: &mut Vec<u8>) {
        let mut flags = u64::from(self.returns) | EXTENDED | u64::from(self.priority) << PRIORITY_SHIFT;
        for (is_set, flag) in [
            (self.redelivered, REDELIVERED),
            (self.due_ms > 0, HAS_DUE),
            (self.uncounted > 0, HAS_UNCOUNTED),
            (self.ready_ms > 0, HAS_READY),
            (self.properties_bytes != before.properties_bytes, HAS_OTHER_PROPERTIES),
            (self.message_group.is_some(), HAS_GROUP),
            (self.releases > 0, HAS_RELEASES),
        ] {
            flags |= if is_set { flag } else { 0 };
        }
        put_varint(flags, out);
        if self.due_ms > 0 {
            put_varint(difference(before.due_ms, self.due_ms), out);
        }
        if self.uncounted > 0 {
            put_varint(u64::from(self.uncounted), out);
        }
        if self.ready_ms > 0 {
            put_varint(difference(before.ready_ms, self.ready_ms), out);
        }
        if flags & HAS_OTHER_PROPERTIES > 0 {
            put_varint(u64::from(self.properties_bytes), out);
        }
        if let Some(group) = self.message_group {
            put_varint(u64::from(group.get()), out);
        }
        if self.releases > 0 {
            put_varint(u64::from(self.releases), out);
        }
    }
}

/// Consecutive messages of the same size that were never delivered take three bytes each.
impl Record for MessageRecord {
    type Key = MessageRef;

    fn key(&self) -> MessageRef {
        self.at
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        let has_more = self.redelivered || self.is_extended(before);
        // An index has at most 62 bits, so the shift loses none: a million entries a second need more than 100,000
        // years to exceed that.
        put_varint(difference(before.at.index, self.at.index) << 1 | u64::from(has_more), out);
        put_varint(difference(u64::from(before.at.sub), u64::from(self.at.sub)), out);
        put_varint(difference(u64::from(before.size), u64::from(self.size)), out);
        if self.is_extended(before) {
            self.pack_extended(before, out);
        } else if self.redelivered {
            put_varint(u64::from(self.returns), out);
        }
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        let head = input.varint()?;
        let index = follow(before.at.index, head >> 1);
        let at = MessageRef { index, sub: input.follow32(before.at.sub)? };
        let size = input.follow32(before.size)?;
        let mut held =
            MessageRecord { at, size, properties_bytes: before.properties_bytes, ..MessageRecord::default() };
        if head & 1 == 0 {
            return Some(held);
        }
        let flags = input.varint()?;
        let returns = flags as u32;
        if flags & EXTENDED == 0 {
            return (flags >> 32 == 0).then_some(MessageRecord { returns, redelivered: true, ..held });
        }
        let due_ms = if flags & HAS_DUE > 0 { follow(before.due_ms, input.varint()?) } else { 0 };
        let uncounted = if flags & HAS_UNCOUNTED > 0 { input.varint32()? } else { 0 };
        let ready_ms = if flags & HAS_READY > 0 { follow(before.ready_ms, input.varint()?) } else { 0 };
        if flags & HAS_OTHER_PROPERTIES > 0 {
            held.properties_bytes = input.varint32()?;
        }
        if flags & HAS_GROUP > 0 {
            held.message_group = Some(MessageGroupNumber::new(input.varint32()?)?);
        }
        if flags & HAS_RELEASES > 0 {
            held.releases = input.varint()?.try_into().ok()?;
        }
        let higher_flags = HAS_READY | HAS_OTHER_PROPERTIES | HAS_GROUP | HAS_RELEASES;
        let priority = u8::try_from((flags & !higher_flags) >> PRIORITY_SHIFT).ok()?;
        Some(MessageRecord {
            returns,
            redelivered: flags & REDELIVERED > 0,
            due_ms,
            ready_ms,
            uncounted,
            priority,
            ..held
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{Codec, Reader, Writer};
    use crate::packed_map::PackedMap;
    use proptest::prelude::*;

    fn message() -> impl Strategy<Value = (u64, u32, u32, u32, bool, u8, u64)> {
        (
            1..9u64,
            0..3u32,
            0..900u32,
            0..4u32,
            any::<bool>(),
            0..4u8,
            prop_oneof![Just(0), 1_700_000_000_000..1_700_000_999_000u64],
        )
    }

    #[test]
    fn properties_of_the_same_size_take_no_space() {
        let bytes = |properties_bytes| {
            let at = |index| MessageRef { index, sub: 0 };
            let line = (1..=1000).map(|index| MessageRecord {
                at: at(index),
                size: 103,
                properties_bytes,
                ..MessageRecord::default()
            });
            line.collect::<PackedMap<MessageRecord>>().to_bytes().len()
        };
        assert!(bytes(3) < bytes(0) + 10, "{} instead of {}", bytes(3), bytes(0));
    }

    proptest! {
        #[test]
        fn packed_messages_decode_to_themselves(messages in prop::collection::vec(message(), 0..400)) {
            let (mut index, mut line) = (0, PackedMap::default());
            for (step, sub, size, returns, redelivered, priority, due_ms) in messages {
                index += step;
                let (at, uncounted) = (MessageRef { index, sub }, size / 3 * u32::from(priority % 2));
                let returns = if redelivered { returns } else { 0 };
                let ready_ms = if redelivered { due_ms / 2 } else { 0 };
                let properties_bytes = size / 400;
                let held = MessageRecord { at, size, uncounted, properties_bytes, returns, redelivered, ..MessageRecord::default() };
                let releases = if redelivered { (size % 4 * 200) as u16 } else { 0 };
                line.insert(MessageRecord { releases, priority, due_ms, ready_ms, message_group: MessageGroupNumber::new(size % 3), ..held });
            }
            let mut out = Writer::default();
            line.encode(&mut out);
            let read: PackedMap<MessageRecord> = Codec::decode(&mut Reader::new(out.into_bytes())).expect("readable");
            prop_assert!(read.iter().eq(line.iter()));
        }
    }
}
