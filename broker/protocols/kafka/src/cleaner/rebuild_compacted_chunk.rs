//! Rewrites one section (a chunk) of a Kafka partition so that it contains only the records that survive log
//! compaction.
//!
//! The resulting messages cover all of the chunk's offsets. Surviving records merge into batches that end at their last
//! record and keep their compression codec. AMQP messages keep their format, and empty batches cover the remaining
//! offsets.

use holdfast_machines::codec::{Codec, Message};
use holdfast_machines::queue::{BatchHeader, StreamMessage};

use crate::records::{Builder, Compression, Unpacked};

/// A batch of this size is kept as it is while all its records survive.
const KEPT_BYTES: usize = 4 << 10;
/// Records of further batches are added to a merged one until it has this size.
const MERGED_BYTES: usize = 64 << 10;

#[derive(Default)]
pub(super) struct Survivors {
    messages: Vec<StreamMessage>,
    bytes: usize,
    /// The end of `messages`, where the open batch begins.
    next: u64,
    /// The batch into which surviving records are being merged.
    open: Builder,
    compression: Compression,
    /// That of the last message that was looked at.
    arrived_ms: u64,
}

impl Survivors {
    pub(super) fn from(next: u64) -> Survivors {
        Survivors { next, ..Survivors::default() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Keeps or drops a message as a whole.
    pub(super) fn add_message(&mut self, one: StreamMessage, survives: bool) {
        if survives {
            self.cover_up_to(one.offset);
        }
        self.arrived_ms = one.arrived_ms;
        if survives {
            // A copy, so that a run does not keep the entries of all its chunks in memory.
            self.push(Message::from_bytes(&one.message.to_bytes()).unwrap_or(one.message));
        }
    }

    /// `kept` tells for each record whether it survives.
    pub(super) fn add_batch(&mut self, one: StreamMessage, batch: &Unpacked, kept: &[bool]) {
        if !kept.contains(&true) || (one.message.body.len() >= KEPT_BYTES && !kept.contains(&false)) {
            return self.add_message(one, kept.contains(&true));
        }
        let compression = Compression::of(&batch.header).unwrap_or_default();
        // A batch has only one append time.
        let has_other_time = batch.header.append_time() != self.open.header.append_time();
        if compression != self.compression || has_other_time || self.open.bytes() >= MERGED_BYTES {
            self.close();
        }
        (self.compression, self.arrived_ms) = (compression, one.arrived_ms);
        self.open.header.attributes = batch.header.attributes & BatchHeader::APPEND_TIME;
        for (record, _) in batch.records().zip(kept).filter(|(_, is_kept)| **is_kept) {
            // Compaction never changes a record's offset, so the deltas of a merged batch have gaps.
            self.open.copy((one.offset + u64::from(record.offset_delta) - self.next) as i32, &record);
        }
    }

    pub(super) fn finish(mut self, end: u64) -> Vec<StreamMessage> {
        self.cover_up_to(end);
        self.messages
    }

    /// A stream's messages must follow each other without a gap, so an empty batch stands for dropped offsets.
    fn cover_up_to(&mut self, end: u64) {
        self.close();
        if self.next < end {
            self.push(Message::of_batch(Builder::empty((end - self.next) as u32)));
        }
    }

    fn close(&mut self) {
        if self.open.header.records > 0 {
            let batch = std::mem::take(&mut self.open).finish(self.compression);
            self.push(Message::of_batch(batch));
        }
    }

    fn push(&mut self, message: Message) {
        let one = StreamMessage { offset: self.next, arrived_ms: self.arrived_ms, message };
        (self.next, self.bytes) = (one.end(), self.bytes + one.message.body.len());
        self.messages.push(one);
    }
}
