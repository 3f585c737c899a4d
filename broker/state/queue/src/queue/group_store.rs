//! What the coordinator of Kafka's consumer groups has stored. The machine does not interpret the records.

use super::{QueueMachine, QueueReply};
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::ids::QueueId;
use bytes::Bytes;
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupChange {
    pub key: Bytes,
    /// `None` deletes the record.
    pub value: Option<Bytes>,
}

codec_struct! { GroupChange { key, value } }

impl GroupChange {
    pub fn about_bytes(&self) -> usize {
        16 + self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct GroupStore {
    /// That of the last coordinator to claim the store. The commands of an earlier one may still arrive, since its
    /// member sends them again to the next leader.
    token: u64,
    pub(super) records: BTreeMap<Bytes, Bytes>,
}

impl GroupStore {
    pub(super) fn store(&mut self, token: u64, claims: bool, changes: Vec<GroupChange>) -> QueueReply {
        if !claims && token != self.token {
            return QueueReply::StaleEpoch;
        }
        self.token = token;
        for GroupChange { key, value } in changes {
            match value {
                Some(value) => self.put(&key, &value),
                None => drop(self.records.remove(&key)),
            }
        }
        QueueReply::Taken
    }

    /// Copies the bytes, which would otherwise keep a whole entry or snapshot in memory.
    fn put(&mut self, key: &[u8], value: &[u8]) {
        self.records.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
    }
}

impl Codec for GroupStore {
    fn encode(&self, out: &mut Writer) {
        self.token.encode(out);
        self.records.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut store = GroupStore { token: Codec::decode(input)?, records: BTreeMap::new() };
        for _ in 0..input.length()? {
            store.put(&input.bytes()?, &input.bytes()?);
        }
        Ok(store)
    }
}

impl QueueMachine {
    /// The keys and values that [`super::QueueCommand::StoreGroups`] has stored.
    pub fn group_records(&self, queue: QueueId) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.queues.get(&queue).and_then(|queue| queue.groups.as_ref()).into_iter().flat_map(|store| &store.records)
    }
}
