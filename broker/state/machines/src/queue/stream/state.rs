//! The state of a stream, and the appending of messages to it.

use super::chunk::{CHUNK_BYTES, CHUNK_MS, CHUNK_PAYLOADS, CHUNKS_PER_LIMIT, Chunk};
use super::compaction::Cleaned;
use super::idempotent_producers::Producers;
use super::messages_in_log::{Payload, crc_with, stored_size};
use super::named_consumers::NamedConsumers;
use super::overtaken_readers::Removed;
use super::read_committed_end::Tail;
use super::transactions::Transactions;
use crate::codec::{Codec, DecodeError, Message, Reader, Writer, codec_struct};
use crate::meta::StreamRules;
use crate::packed_map::PackedMap;
use crate::version::MachineVersion;
use crate::{impossible, invariant};
use std::collections::{BTreeSet, VecDeque};

codec_struct! {
    StreamRules { max_age_ms, max_bytes, filter_bytes, partition }
}

/// The state of a stream. Its offsets ascend, with gaps only after a recovery or a restore.
#[derive(Clone, Debug)]
pub struct Stream {
    pub(super) rules: StreamRules,
    pub(super) chunks: VecDeque<Chunk>,
    /// Those of all chunks. None belongs to two chunks.
    pub(super) payloads: PackedMap<Payload>,
    /// The offset of the next message.
    pub(super) next: u64,
    /// Messages below this offset were trimmed. Their chunk stays until all its messages are.
    pub(super) floor: u64,
    /// The index of the last entry that has added messages, and the offset of the first of them.
    pub(super) last_entry: (u64, u64),
    /// The arrival of the first message of the last chunk, while that chunk takes more.
    pub(super) open_since_ms: Option<u64>,
    /// The first message that arrived while the group was without cluster time.
    pub(super) no_cluster_time_from: Option<u64>,
    /// Offsets from `next` on may have named other messages. The next record skips them.
    pub(super) must_jump: bool,
    /// The next record gets at least this offset.
    pub(super) skip_to: u64,
    /// See [`Stream::rewound_to`].
    pub(super) rewound_to: Option<u64>,
    /// When its restore in place was completed, or 0. No age counts from an earlier time.
    pub(super) restored_ms: u64,
    pub(super) names: NamedConsumers,
    pub(super) producers: Producers,
    pub(super) transactions: Transactions,
    pub(super) tail: Tail,
    pub(super) cleaned: Cleaned,
    /// Derived: the size of all chunks.
    pub(super) bytes: u64,
    /// Derived: the first offsets of the closed chunks that are worth packing.
    pub(super) loose: BTreeSet<u64>,
    /// Not in snapshots.
    pub(super) removed: Option<Box<Removed>>,
    /// Not in snapshots: a buffer for checksums.
    head: Vec<u8>,
    /// Not in snapshots: the position in the current entry at which the last payload can continue.
    next_position: u32,
}

/// The command that brings a message, and when it does.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    pub(super) index: u64,
    /// As [`Payload::skip`].
    pub(super) position: u32,
    pub(super) now_ms: u64,
    pub(super) lacks_cluster_time: bool,
    pub(super) version: MachineVersion,
}

impl Stream {
    /// The memory of the index. A stream keeps no record for each message.
    pub(in crate::queue) fn index_bytes(&self) -> usize {
        let chunk_bytes = size_of::<Chunk>() + usize::from(self.rules.filter_bytes);
        self.chunks.len() * chunk_bytes + self.payloads.memory_bytes()
    }

    pub(super) fn new(rules: StreamRules) -> Stream {
        Stream {
            rules,
            chunks: VecDeque::new(),
            payloads: PackedMap::default(),
            next: 0,
            floor: 0,
            last_entry: (0, 0),
            open_since_ms: None,
            no_cluster_time_from: None,
            must_jump: false,
            skip_to: 0,
            rewound_to: None,
            restored_ms: 0,
            names: NamedConsumers::default(),
            producers: Producers::default(),
            transactions: Transactions::default(),
            tail: Tail::default(),
            cleaned: Cleaned::default(),
            bytes: 0,
            loose: BTreeSet::new(),
            removed: None,
            head: Vec::new(),
            next_position: 0,
        }
    }

    /// Gives a message the next offset. True if it begins a new [`Payload`].
    pub(super) fn append(&mut self, message: &Message, arrival: Arrival) -> bool {
        let Arrival { index, position, now_ms, lacks_cluster_time, version } = arrival;
        let (offset, bytes) = (self.next, stored_size(message));
        invariant!(offset >= self.floor, "a new message is above all trimmed ones");
        let (timestamp, count) = (message.indexed_timestamp(version), message.offsets());
        let timestamp = if message.awaits_append_time() { Some(now_ms as i64) } else { timestamp };
        if !self.has_capacity(bytes, count, arrival) {
            self.close_chunk();
            invariant!(self.chunks.back().is_none_or(|last| last.end() <= offset), "chunks do not overlap");
            let before = self.chunks.back().map_or(0, |last| last.before + u64::from(last.count));
            self.chunks.push_back(Chunk { first: offset, crc: Some(0), before, ..Chunk::default() });
            self.open_since_ms = Some(now_ms);
        }
        let Some(chunk) = self.chunks.back_mut() else {
            impossible!("a stream has an open chunk when it appends");
            return false;
        };
        invariant!(chunk.end() == offset, "the open chunk ends at the stream's next offset");
        let goes_on = |last: &Payload| chunk.count > 0 && last.index == index && self.next_position == position;
        let last = self.payloads.last().filter(goes_on).and_then(|last| self.payloads.get_mut(&last.first));
        let is_new = last.is_none();
        match last {
            Some(last) => (last.count, last.bytes) = (last.count + count, last.bytes + bytes),
            None => {
                let payload = Payload { first: offset, count, index, skip: position, bytes, arrived_ms: now_ms };
                self.payloads.insert(payload);
            }
        }
        if timestamp.is_some() || chunk.has_batches() {
            let timestamp = timestamp.unwrap_or(now_ms as i64);
            chunk.max_timestamp = Some(timestamp).max((chunk.count > 0).then(|| chunk.latest()));
        }
        chunk.count += count;
        chunk.payloads += u32::from(is_new);
        invariant!(chunk.payloads <= CHUNK_PAYLOADS, "a full chunk takes no more payloads");
        chunk.bytes += bytes;
        chunk.crc = chunk.crc.map(|crc| crc_with(crc, message, &mut self.head));
        chunk.last_ms = now_ms;
        chunk.filter.add(message, self.rules.filter_bytes);
        self.bytes += u64::from(bytes);
        self.next += u64::from(count);
        self.next_position = position + 1;
        if self.last_entry.0 != index && !message.is_marker() {
            self.last_entry = (index, offset);
        }
        self.tail.committed = None;
        if lacks_cluster_time {
            self.no_cluster_time_from.get_or_insert(offset);
        }
        is_new
    }

    /// Whether the last chunk takes a message of this size. A small limit does not split an entry, because readers
    /// decode the whole entry for each of its pieces.
    fn has_capacity(&self, bytes: u32, count: u32, Arrival { index, now_ms, .. }: Arrival) -> bool {
        let Some((chunk, since_ms)) = self.chunks.back().zip(self.open_since_ms) else { return false };
        let max = |limit: Option<u64>, max: u64| limit.map_or(max, |limit| max.min(limit / CHUNKS_PER_LIMIT));
        let max_bytes = self.rules.max_bytes.filter(|_| index != self.last_entry.0);
        u64::from(chunk.bytes) + u64::from(bytes) <= max(max_bytes, CHUNK_BYTES)
            && now_ms.saturating_sub(since_ms) <= max(self.rules.max_age_ms, CHUNK_MS)
            && chunk.payloads < CHUNK_PAYLOADS
            && chunk.count.saturating_add(count) <= i32::MAX as u32
    }

    pub(super) fn close_chunk(&mut self) {
        let was_open = self.open_since_ms.take().is_some();
        self.loose.extend(self.chunks.back().filter(|last| was_open && last.is_worth_packing()).map(|last| last.first));
    }

    pub(super) fn payloads_of(&self, chunk: &Chunk) -> impl Iterator<Item = Payload> {
        self.payloads.from(chunk.first).take(chunk.payloads as usize)
    }

    /// For each [`Payload`], the index of its entry.
    pub(in crate::queue) fn indexes(&self) -> impl Iterator<Item = u64> {
        self.payloads.iter().map(|payload| payload.index)
    }

    /// The number of records in a snapshot.
    pub(in crate::queue) fn records(&self) -> usize {
        self.chunks.len() + self.payloads.len() + self.producers.count()
    }

    /// Computes the derived fields from the chunks.
    pub(super) fn derive(&mut self) {
        let mut before = 0;
        for chunk in &mut self.chunks {
            chunk.before = before;
            before += u64::from(chunk.count);
        }
        self.bytes = self.chunks.iter().map(|chunk| u64::from(chunk.bytes)).sum();
        self.loose = self.worth_packing().collect();
        self.derive_transactions();
    }

    pub(super) fn worth_packing(&self) -> impl Iterator<Item = u64> {
        let closed = self.chunks.len().saturating_sub(usize::from(self.open_since_ms.is_some()));
        self.chunks.range(..closed).filter(|chunk| chunk.is_worth_packing()).map(|chunk| chunk.first)
    }
}

impl Codec for Stream {
    fn encode(&self, out: &mut Writer) {
        self.rules.encode(out);
        out.varint(self.chunks.len() as u64);
        self.chunks.iter().for_each(|chunk| chunk.encode(out));
        self.payloads.encode(out);
        (self.next, self.floor).encode(out);
        self.last_entry.encode(out);
        (self.open_since_ms, self.no_cluster_time_from).encode(out);
        self.must_jump.encode(out);
        self.names.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut stream = Stream::new(Codec::decode(input)?);
        stream.chunks = Vec::decode(input)?.into();
        stream.payloads = Codec::decode(input)?;
        (stream.next, stream.floor) = Codec::decode(input)?;
        stream.last_entry = Codec::decode(input)?;
        (stream.open_since_ms, stream.no_cluster_time_from) = Codec::decode(input)?;
        stream.must_jump = Codec::decode(input)?;
        stream.names = Codec::decode(input)?;
        stream.derive();
        Ok(stream)
    }
}
