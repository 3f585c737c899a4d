//! Restores a stream from a backup into a running cluster, keeping the original offsets and times of arrival.
//!
//! The stream receives the original's chunks one by one. As in a queue, its number of messages tells which chunk comes
//! next.

use super::aborted_transactions::HiddenBatches;
use super::chunk::Chunk;
use super::integrity_checks::StreamDamage;
use super::merge_small_entries::Pack;
use super::messages_in_log::{Payload, StreamMessage, crc_with};
use super::offset_jump_after_recovery::{HIGHEST_OFFSET, UsedOffsets};
use super::state::{Arrival, Stream};
use crate::MachineVersion;
use crate::codec::codec_struct;
use crate::ids::{MessageRef, QueueId};
use crate::queue::in_place_restore::Restore;
use crate::queue::{Fate, MessageEvent, QueueMachine, QueueReply};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::error::Error;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoredChunk {
    /// The number of messages before it.
    pub position: u64,
    /// The original's [`Stream::floor`], which may lie within its first chunk.
    pub floor: u64,
    pub pack: Pack,
}

/// What the original has besides its chunks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamOutline {
    pub messages: u64,
    pub floor: u64,
    pub last_offset: u64,
    pub next_offset: u64,
    /// Those of named consumers.
    pub stored_offsets: BTreeMap<String, u64>,
}

codec_struct! {
    RestoredChunk { position, floor, pack }
    StreamOutline { messages, floor, last_offset, next_offset, stored_offsets }
}

impl Stream {
    pub fn outline(&self) -> StreamOutline {
        StreamOutline {
            messages: self.messages(),
            floor: self.floor,
            last_offset: self.last_offset(),
            next_offset: self.next,
            stored_offsets: self.named_consumers().map(|it| (it.name, it.offset)).collect(),
        }
    }

    /// The outline of a copy that ends with its last message, even if the original ends with a gap.
    pub fn outline_without_gap(&self) -> StreamOutline {
        let end = self.chunks.back().map_or(0, Chunk::end).max(self.floor);
        StreamOutline { next_offset: end, last_offset: self.last_offset().min(end), ..self.outline() }
    }

    /// How many records the readers of a copy get. Only chunks with batches are read.
    ///
    /// # Errors
    /// Such a chunk is damaged.
    pub fn count_records(
        &self,
        hidden: &HiddenBatches,
        mut read: impl FnMut(u64) -> Result<Bytes, Box<dyn Error>>,
    ) -> Result<u64, StreamDamage> {
        let untrimmed = |count: u32, end: u64| u64::from(count).min(end.saturating_sub(self.floor));
        let count = |chunk: &Chunk| -> Result<u64, StreamDamage> {
            if !chunk.has_batches() {
                return Ok(untrimmed(chunk.count, chunk.end()));
            }
            let visible = self.checked_messages(chunk, &mut read)?.into_iter().filter(|it| !hidden.has(it));
            Ok(visible.map(|it| untrimmed(it.message.records(), it.end())).sum())
        };
        self.chunks_from(self.floor).map(count).sum()
    }

    /// The chunks that a copy with `position` messages lacks. `read` gives the payload of the entry with an index.
    /// `rewrite` may replace a message by one that covers the same offsets.
    pub fn chunks_to_restore(
        &self,
        position: u64,
        mut read: impl FnMut(u64) -> Result<Bytes, Box<dyn Error>>,
        rewrite: impl Fn(&mut StreamMessage),
    ) -> impl Iterator<Item = Result<RestoredChunk, StreamDamage>> {
        let position_of = move |chunk: &Chunk| self.messages() - self.messages_from(chunk.first);
        let copied = self.chunks.partition_point(|chunk| chunk.end() <= self.floor || position_of(chunk) < position);
        self.chunks.range(copied..).map(move |chunk| {
            let mut messages = self.checked_messages(chunk, &mut read)?;
            messages.iter_mut().for_each(&rewrite);
            Ok(RestoredChunk { position: position_of(chunk), floor: self.floor, pack: Pack::of(&messages) })
        })
    }

    /// Returns `None` and changes nothing unless the chunk is the next one.
    fn add_restored(&mut self, restored: &RestoredChunk, arrival: Arrival) -> Option<()> {
        let RestoredChunk { position, floor, pack } = restored;
        let messages = pack.messages().ok()?;
        let (first, last) = (pack.first, messages.last()?);
        if *position != self.messages() || first < self.next || last.end() <= *floor || last.end() > HIGHEST_OFFSET {
            return None;
        }
        let (count, bytes) = (u32::try_from(last.end() - first).ok()?, u32::try_from(pack.contents.len()).ok()?);
        // The clocks of the original's cluster may have been ahead.
        let (arrived_ms, previous) = (last.arrived_ms.min(arrival.now_ms), self.chunks.back());
        let has_timestamps = messages.iter().any(|it| it.message.record_timestamp().is_some());
        let timestamps = messages.iter().map(|it| it.message.record_timestamp().unwrap_or(it.arrived_ms as i64));
        let mut head = Vec::new();
        let mut chunk = Chunk {
            first,
            crc: Some(messages.iter().fold(0, |crc, it| crc_with(crc, &it.message, &mut head))),
            last_ms: previous.map_or(arrived_ms, |it| it.last_ms.max(arrived_ms)),
            max_timestamp: timestamps.max().filter(|_| has_timestamps),
            before: previous.map_or(0, |it| it.before + u64::from(it.count)),
            ..Chunk::default()
        };
        messages.iter().for_each(|it| chunk.filter.add(&it.message, self.rules.filter_bytes));
        let payload = Payload { first, count, index: arrival.index, skip: arrival.position, bytes, arrived_ms };
        chunk.add(&payload);
        self.close_chunk();
        (self.floor, self.next) = (*floor, chunk.end());
        self.bytes += u64::from(bytes);
        self.payloads.insert(payload);
        self.chunks.push_back(chunk);
        if arrival.version >= MachineVersion::COMMITTED_TAILS {
            self.tail.record_restored(&messages);
        }
        Some(())
    }

    fn complete(&mut self, outline: StreamOutline, used: UsedOffsets) {
        self.next = self.next.max(outline.next_offset.min(HIGHEST_OFFSET));
        self.floor = outline.floor.min(self.next);
        self.last_entry = (0, outline.last_offset);
        self.tail.committed.iter_mut().for_each(|it| it.first = it.first.min(outline.last_offset));
        self.restore_names(outline.stored_offsets);
        (self.skip_to, self.must_jump) = (used.end.min(HIGHEST_OFFSET), used.is_open_ended);
    }

    /// Otherwise a stream from a backup that is older than its retention would be emptied at once.
    pub(in crate::queue) fn restart_retention(&mut self, now_ms: u64) {
        self.restored_ms = now_ms;
    }
}

impl QueueMachine {
    pub(in crate::queue) fn restore_chunk(&mut self, at: MessageRef, id: QueueId, chunk: &RestoredChunk) {
        let arrival = self.arrival(at);
        let queue = self.touch(id).filter(|queue| queue.restore == Restore::Filling);
        if queue.and_then(|queue| queue.stream.as_mut()?.add_restored(chunk, arrival)).is_some() {
            self.live.add(at.index);
            for one in self.events_of_deleted.as_ref().and_then(|_| chunk.pack.messages().ok()).unwrap_or_default() {
                self.record(id, |_| MessageEvent::Appended(one));
            }
            self.queues.entry(id).and_modify(|queue| queue.record_start(Fate::Deleted));
        }
    }

    pub(in crate::queue) fn end_stream_restore(
        &mut self,
        id: QueueId,
        outline: StreamOutline,
        used: UsedOffsets,
    ) -> QueueReply {
        let Some(queue) = self.touch(id) else { return QueueReply::NoSuchQueue };
        let is_whole = queue.restore == Restore::Filling && queue.stats().ready == outline.messages;
        if let Some(stream) = queue.stream.as_mut().filter(|_| is_whole) {
            stream.complete(outline, used);
            queue.restore = Restore::Filled;
        }
        if queue.restore.has_all() { QueueReply::RestoreEnded } else { QueueReply::Stats { stats: queue.stats() } }
    }
}
