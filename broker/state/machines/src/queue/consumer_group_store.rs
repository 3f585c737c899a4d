//! A replicated key-value store for the state of Kafka consumer groups.
//!
//! Only the group coordinator interprets the records; the state machine just stores them.

use super::{QueueMachine, QueueReply};
use crate::MachineVersion;
use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::ids::QueueId;
use crate::prefix_compressed_map::DenseMap;
use bytes::Bytes;

/// The keys of transactional ids begin with this. A record with just this key says that none of them was set back.
pub const TRANSACTIONS_KEY: &[u8] = &[0];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerGroupChange {
    pub key: Bytes,
    /// `None` deletes the record.
    pub value: Option<Bytes>,
}

codec_struct! { ConsumerGroupChange { key, value } }

impl ConsumerGroupChange {
    pub fn estimated_bytes(&self) -> usize {
        16 + self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct ConsumerGroupStore {
    /// That of the last coordinator to claim the store. The commands of an earlier one may still arrive, since its
    /// member sends them again to the next leader.
    token: u64,
    pub(super) records: DenseMap,
}

impl ConsumerGroupStore {
    pub(super) fn store(&mut self, token: u64, claims: bool, changes: Vec<ConsumerGroupChange>) -> QueueReply {
        if !claims && token != self.token {
            return QueueReply::StaleEpoch;
        }
        self.token = token;
        for ConsumerGroupChange { key, value } in changes {
            self.records.set(&key, value.as_deref());
        }
        QueueReply::Taken
    }

    pub(super) fn encode(&self, version: MachineVersion, out: &mut Writer) {
        self.token.encode(out);
        if version >= MachineVersion::OWNED_GROUPS {
            return self.records.encode(out);
        }
        out.varint(self.records.len() as u64);
        for record in self.records.iter() {
            out.bytes(&record.key());
            out.bytes(record.value);
        }
    }

    pub(super) fn decode(version: MachineVersion, input: &mut Reader) -> Result<Self, DecodeError> {
        let (token, mut records) = (Codec::decode(input)?, DenseMap::default());
        if version >= MachineVersion::OWNED_GROUPS {
            return Ok(ConsumerGroupStore { token, records: Codec::decode(input)? });
        }
        for _ in 0..input.length()? {
            records.set(&input.bytes()?, Some(&input.bytes()?));
        }
        Ok(ConsumerGroupStore { token, records })
    }
}

impl QueueMachine {
    /// Called when the group continues from an older state. The next coordinator then fences all transactional producers.
    pub fn mark_transactions_uncertain(&mut self) {
        for store in self.queues.values_mut().filter_map(|queue| queue.groups.as_mut()) {
            store.records.set(TRANSACTIONS_KEY, None);
        }
    }

    /// The token under which records are stored now. A coordinator with another one is outdated.
    pub fn consumer_groups_token(&self, queue: QueueId) -> Option<u64> {
        Some(self.queues.get(&queue)?.groups.as_ref()?.token)
    }

    /// Stores offsets without the coordinator, and changes the token, so that the next coordinator loads them.
    ///
    /// The record of an offset begins with its stream's id, and ids ascend. Only an offset into an earlier stream is
    /// replaced, so a late command undoes no commit.
    pub(super) fn restore_offsets(&mut self, queue: QueueId, records: Vec<ConsumerGroupChange>) -> QueueReply {
        self.version = self.version.max(MachineVersion::RESTORED_STREAMS);
        let Some(queue) = self.queues.get_mut(&queue) else { return QueueReply::NoSuchQueue };
        let store = queue.groups.get_or_insert_default();
        let stream_of = |record: Option<&[u8]>| Some(u64::from_be_bytes(*record?.first_chunk()?));
        for ConsumerGroupChange { key, value } in records {
            if stream_of(store.records.get(&key)) < stream_of(value.as_deref()) {
                store.records.set(&key, value.as_deref());
                store.token = store.token.wrapping_add(1);
            }
        }
        QueueReply::Taken
    }

    /// The keys and values that [`super::QueueCommand::StoreGroups`] has stored.
    pub fn consumer_group_records(&self, queue: QueueId) -> impl Iterator<Item = (Bytes, Bytes)> {
        let store = self.queues.get(&queue).and_then(|queue| queue.groups.as_ref());
        store
            .into_iter()
            .flat_map(|store| store.records.iter())
            .map(|it| (it.key().into(), Bytes::copy_from_slice(it.value)))
    }
}
