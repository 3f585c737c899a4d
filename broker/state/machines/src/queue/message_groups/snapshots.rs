//! Writes a queue's message groups (sets of messages with the same group key) to Raft snapshots, and reads them back.
//!
//! Each message is stored with the number of its group, from which the groups' lists are rebuilt.

use super::deterministic_slab::MessageGroupNumber;
use super::ready_messages::GroupedMessages;
use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::packed_map::PackedMap;
use crate::queue::message_record::MessageRecord;
use crate::queue::state::Queue;

impl Queue {
    pub(in crate::queue) fn encode_message_groups(&self, out: &mut Writer) {
        self.ready.grouped.is_some().encode(out);
        let Some(line) = &self.ready.grouped else { return };
        line.grouping.encode(out);
        out.varint(line.directory.len() as u64);
        for (number, group) in line.directory.iter() {
            number.encode(out);
            out.bytes(group.name());
        }
        line.messages.encode(out);
        line.round_robin.encode(out);
        line.owed.encode(out);
        line.is_ungrouped_next.encode(out);
    }

    /// The queue must have its consumers and movers already.
    pub(in crate::queue) fn decode_message_groups(&mut self, seed: u64, input: &mut Reader) -> Result<(), DecodeError> {
        if !bool::decode(input)? {
            return Ok(());
        }
        let mut line = GroupedMessages::new(Codec::decode(input)?, seed);
        for _ in 0..input.length()? {
            let number = MessageGroupNumber::decode(input)?;
            if line.directory.get(number).is_some() {
                return Err(DecodeError::Invalid("two message groups have the same number"));
            }
            line.directory.add(number, &input.bytes()?);
        }
        let messages = PackedMap::<MessageRecord>::decode(input)?;
        for message in messages.iter() {
            if message.message_group.and_then(|number| line.directory.get(number)).is_none() {
                return Err(DecodeError::Invalid("a message belongs to no message group"));
            }
            line.list(&message);
        }
        for (id, consumer) in &self.consumers {
            let groups = consumer.unacked.iter().filter_map(|one| one.message.message_group);
            groups.for_each(|number| line.count_taken(number, self.taker(id)));
        }
        line.messages = messages.for_scattered_changes();
        line.round_robin = Codec::decode(input)?;
        line.owed = Codec::decode(input)?;
        line.is_ungrouped_next = Codec::decode(input)?;
        self.ready.attach(Some(Box::new(line)));
        Ok(())
    }
}
