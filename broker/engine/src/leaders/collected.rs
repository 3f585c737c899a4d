//! The batches for a group's next entry. They are encoded only when the entry is proposed. Its size is known then, so
//! each message is copied once.

use bytes::Bytes;
use holdfast_queue::codec::{Batch, CheckedBatch, DecodeError, EntryBuilder};
use holdfast_queue::queue::QueueCommand;

use crate::leaders::acks::is_ack;

enum Part {
    Plain(Batch<QueueCommand>),
    Encoded(CheckedBatch),
}

#[derive(Default)]
pub(super) struct Collected {
    parts: Vec<Part>,
    bytes: usize,
    has_more_than_acks: bool,
}

impl Collected {
    pub(super) fn push(&mut self, batch: Batch<QueueCommand>) {
        self.has_more_than_acks |= !batch.commands.iter().all(is_ack);
        self.bytes += batch.about_bytes();
        self.parts.push(Part::Plain(batch));
    }

    /// Adds a batch of another member, unless it is malformed.
    pub(super) fn push_encoded(&mut self, batch: &Bytes) -> Result<(), DecodeError> {
        let mut only_acks = true;
        let batch = CheckedBatch::of(batch, |command| only_acks &= is_ack(command))?;
        self.has_more_than_acks |= !only_acks;
        self.push_checked(batch);
        Ok(())
    }

    pub(super) fn push_for_metadata(&mut self, batch: CheckedBatch) {
        self.has_more_than_acks = true;
        self.push_checked(batch);
    }

    fn push_checked(&mut self, batch: CheckedBatch) {
        self.bytes += batch.as_ref().len();
        self.parts.push(Part::Encoded(batch));
    }

    pub(super) fn has_only_acks(&self) -> bool {
        !self.has_more_than_acks
    }

    pub(super) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// About how many bytes the entry will have.
    pub(super) fn len(&self) -> usize {
        self.bytes
    }

    /// Returns the payload with this time.
    pub(super) fn finish(self, time_ms: u64) -> Bytes {
        let mut entry = EntryBuilder::with_capacity(self.bytes);
        for part in self.parts {
            match part {
                Part::Plain(batch) => entry.push(&batch),
                Part::Encoded(batch) => entry.push_checked(&batch),
            }
        }
        entry.finish(time_ms)
    }
}
