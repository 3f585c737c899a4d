//! Counts, for each queue, the dead-lettered messages that still wait to be forwarded.
//!
//! The counts are derived, so they are not in snapshots.

use super::dead_letter_store::DeathReason;
use super::message_record::MessageRecord;
use crate::ids::QueueId;
use crate::{impossible, invariant};
use std::collections::BTreeMap;

/// A number of messages and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Amount {
    pub(super) messages: u64,
    /// In bytes, as `x-max-length-bytes` counts them.
    pub(super) bytes: u64,
}

impl Amount {
    pub(super) fn of(message: &MessageRecord) -> Amount {
        Amount { messages: 1, bytes: message.counted_bytes() }
    }

    pub(super) fn plus(self, other: Amount) -> Amount {
        Amount { messages: self.messages.saturating_add(other.messages), bytes: self.bytes.saturating_add(other.bytes) }
    }

    fn minus(self, other: Amount) -> Amount {
        Amount { messages: self.messages.saturating_sub(other.messages), bytes: self.bytes.saturating_sub(other.bytes) }
    }
}

/// The dead letters of one queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct DeadLetterCount {
    /// Those for which the queue had no capacity.
    overflowed: Amount,
    pub(super) others: Amount,
}

impl DeadLetterCount {
    pub(super) fn all(&self) -> Amount {
        self.overflowed.plus(self.others)
    }

    fn part(&mut self, reason: DeathReason) -> &mut Amount {
        if reason == DeathReason::MaxLength { &mut self.overflowed } else { &mut self.others }
    }
}

/// Holds only the queues that have dead letters.
#[derive(Clone, Debug, Default)]
pub(super) struct DeadLetterCounts(BTreeMap<QueueId, DeadLetterCount>);

impl DeadLetterCounts {
    pub(super) fn of(&self, queue: QueueId) -> DeadLetterCount {
        self.0.get(&queue).copied().unwrap_or_default()
    }

    pub(super) fn queues(&self) -> impl Iterator<Item = QueueId> {
        self.0.keys().copied()
    }

    pub(super) fn add(&mut self, queue: QueueId, reason: DeathReason, message: &MessageRecord) {
        let part = self.0.entry(queue).or_default().part(reason);
        *part = part.plus(Amount::of(message));
    }

    pub(super) fn remove(&mut self, queue: QueueId, reason: DeathReason, message: &MessageRecord) {
        let Some(tally) = self.0.get_mut(&queue) else {
            impossible!("a queue with a dead letter has a tally");
            return;
        };
        let part = tally.part(reason);
        invariant!(part.messages > 0, "a dead letter is counted under its reason");
        *part = part.minus(Amount::of(message));
        if tally.all().messages == 0 {
            self.0.remove(&queue);
        }
    }
}
