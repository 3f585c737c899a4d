//! Collects batches of commands for a Raft group's next log entry.
//!
//! They are encoded only when the entry is proposed. The entry's size is known by then, so each message is copied only
//! once.

use bytes::Bytes;
use holdfast_machines::codec::{Batch, CheckedBatch, DecodeError, EntryBuilder};
use holdfast_machines::queue::{Outcome, QueueCommand};

enum Part {
    Plain(Batch<QueueCommand>),
    Encoded(CheckedBatch),
}

#[derive(Default)]
pub(super) struct PendingEntry {
    parts: Vec<Part>,
    bytes: usize,
    kinds: CommandKinds,
}

/// The kinds of commands in an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct CommandKinds {
    /// Acknowledgements or credit, which free capacity for deliveries.
    pub(super) acks: bool,
    pub(super) publishes: u32,
    pub(super) others: bool,
    /// Those of the others that may delete a queue, or change its consumers or settings.
    pub(super) changes_queues: bool,
}

impl CommandKinds {
    fn add(&mut self, command: &QueueCommand) {
        match command {
            QueueCommand::Settle { outcome: Outcome::Ack, .. } | QueueCommand::Credit { up_to: 1.., .. } => {
                self.acks = true;
            }
            QueueCommand::Publish { .. }
            | QueueCommand::Produce { .. }
            | QueueCommand::ProduceAs { .. }
            | QueueCommand::ProduceIn { .. } => self.publishes += 1,
            QueueCommand::Stat { .. }
            | QueueCommand::Get { .. }
            | QueueCommand::Offer { .. }
            | QueueCommand::OfferMoved { .. }
            | QueueCommand::StoreForJob { .. }
            | QueueCommand::Forward { .. } => self.others = true,
            _ => (self.others, self.changes_queues) = (true, true),
        }
    }
}

impl PendingEntry {
    pub(super) fn of(batch: Batch<QueueCommand>) -> Self {
        let mut entry = Self::default();
        entry.push(batch);
        entry
    }

    pub(super) fn push(&mut self, batch: Batch<QueueCommand>) {
        batch.commands.iter().for_each(|command| self.kinds.add(command));
        self.bytes += batch.estimated_bytes();
        self.parts.push(Part::Plain(batch));
    }

    /// Adds a batch of another member, unless it is malformed.
    pub(super) fn push_encoded(&mut self, batch: &Bytes) -> Result<(), DecodeError> {
        let batch = CheckedBatch::of(batch, |command| self.kinds.add(command))?;
        self.push_checked(batch);
        Ok(())
    }

    pub(super) fn push_for_metadata(&mut self, batch: CheckedBatch) {
        self.kinds.others = true;
        self.push_checked(batch);
    }

    fn push_checked(&mut self, batch: CheckedBatch) {
        self.bytes += batch.as_ref().len();
        self.parts.push(Part::Encoded(batch));
    }

    pub(super) fn kinds(&self) -> CommandKinds {
        self.kinds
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
