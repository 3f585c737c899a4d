//! Looks up offsets in a stream, and finds the Raft log entries that hold their messages.
//!
//! Every replica can answer, up to the entry that it has applied.

use super::chunk::Chunk;
use super::messages_in_log::Payload;
use super::named_consumers::NamedConsumer;
use super::state::Stream;
use crate::codec::{codec_enum, codec_struct};
use crate::meta::StreamRules;
use crate::snapshot::digest;
use bytes::Bytes;

/// A search for filter values stops after this many chunks, as if the next one matched, so that it takes little time.
const MAX_PASSED: usize = 1_024;

/// A place in a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamStart {
    First,
    /// See [`Stream::last_offset`].
    Last,
    Next,
    /// The first message with this offset or a higher one.
    Offset {
        offset: u64,
    },
    /// See [`Stream::offset_at`].
    Time {
        at_ms: u64,
    },
}

codec_enum!(StreamStart, "place in a stream" {
    1 => First,
    2 => Last,
    3 => Next,
    4 => Offset { offset },
    5 => Time { at_ms },
});

/// A stream, as it is shown to people.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamSummary {
    /// Equal to `next_offset` if the stream is empty.
    pub first_offset: u64,
    pub next_offset: u64,
    pub messages: u64,
    /// See [`Stream::bytes`].
    pub bytes: u64,
    /// When the first payload was complete, and when the last message arrived. `None` if the stream is empty.
    pub oldest_ms: Option<u64>,
    pub newest_ms: Option<u64>,
    /// In the order of their names.
    pub consumers: Vec<NamedConsumer>,
}

codec_struct! {
    StreamSummary { first_offset, next_offset, messages, bytes, oldest_ms, newest_ms, consumers }
}

impl Stream {
    pub fn rules(&self) -> StreamRules {
        self.rules
    }

    /// The offset of the oldest message, or the next offset if the stream is empty.
    pub fn first_offset(&self) -> u64 {
        self.at_or_after(0)
    }

    pub fn next_offset(&self) -> u64 {
        self.next
    }

    /// The offset of the first of the committed messages that were written last, in one log entry.
    pub fn last_offset(&self) -> u64 {
        self.at_or_after(self.last_committed().first)
    }

    /// An offset below which all messages arrived before this group time. It is that of the first payload with a later
    /// message, so a packed payload may have earlier ones too.
    pub fn offset_at(&self, time_ms: u64) -> u64 {
        let Some(chunk) = self.chunks.get(self.chunks.partition_point(|chunk| chunk.last_ms < time_ms)) else {
            return self.next;
        };
        // Messages that arrived without cluster time have times that are too early. They count from the time of their
        // chunk.
        let payload = self.payloads_of(chunk).find(|payload| payload.arrived_ms >= time_ms);
        self.at_or_after(payload.map_or(chunk.first, |payload| payload.first))
    }

    /// The offset of a message, or the next offset.
    pub fn locate(&self, start: StreamStart) -> u64 {
        match start {
            StreamStart::First => self.first_offset(),
            StreamStart::Last => self.last_offset(),
            StreamStart::Next => self.next,
            StreamStart::Offset { offset } => self.at_or_after(offset),
            StreamStart::Time { at_ms } => self.offset_at(at_ms),
        }
    }

    /// The offset of the first message from `offset` on, or the next offset if there is none.
    fn at_or_after(&self, offset: u64) -> u64 {
        let offset = offset.max(self.floor);
        self.chunks_from(offset).next().map_or(self.next, |chunk| chunk.first.max(offset))
    }

    /// The chunks with messages from `offset` on.
    pub(super) fn chunks_from(&self, offset: u64) -> impl Iterator<Item = &Chunk> {
        self.chunks.range(self.chunks.partition_point(|chunk| chunk.end() <= offset)..)
    }

    /// The payloads with messages from `offset` on, in the order of their offsets. The first one may begin before
    /// `offset`, and even before [`Stream::first_offset`].
    pub fn payloads_from(&self, offset: u64) -> impl Iterator<Item = Payload> {
        let offset = offset.max(self.floor);
        let around = self.payloads.before(&offset).filter(|payload| payload.end() > offset);
        around.into_iter().chain(self.payloads.from(offset))
    }

    /// The first offset from `offset` on whose message may have one of these filter values, or, with `unfiltered`, none
    /// at all. If there is no such message, it is the next offset, or `offset` if that is higher.
    pub fn next_match(&self, offset: u64, values: &[Bytes], unfiltered: bool) -> u64 {
        let digests: Vec<u64> = values.iter().map(|value| digest(value)).collect();
        let mut chunks = self.chunks_from(offset).enumerate();
        let found = chunks.find(|(passed, chunk)| {
            *passed >= MAX_PASSED || chunk.has_batches() || chunk.filter.may_match(&digests, unfiltered)
        });
        found.map_or(self.next, |(_, chunk)| chunk.first).max(offset)
    }

    pub fn messages(&self) -> u64 {
        self.messages_from(0)
    }

    /// How many messages have this offset or a higher one.
    pub fn messages_from(&self, offset: u64) -> u64 {
        let offset = offset.max(self.floor);
        let Some((chunk, last)) = self.chunks_from(offset).next().zip(self.chunks.back()) else { return 0 };
        last.before + u64::from(last.count) - chunk.before - offset.saturating_sub(chunk.first)
    }

    /// The sum of [`super::stored_size`] for the messages, and for trimmed ones that share a chunk with them.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn summary(&self) -> StreamSummary {
        let oldest_ms = self.payloads_from(0).next().map(|payload| payload.arrived_ms);
        StreamSummary {
            first_offset: self.first_offset(),
            next_offset: self.next,
            messages: self.messages(),
            bytes: self.bytes,
            oldest_ms,
            newest_ms: oldest_ms.and(self.payloads.last()).map(|payload| payload.arrived_ms),
            consumers: self.named_consumers().collect(),
        }
    }
}
