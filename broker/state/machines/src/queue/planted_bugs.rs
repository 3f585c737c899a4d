//! Deliberate bugs in queues and streams, which tests switch on to check that the simulator detects them.
//!
//! This file defines when each bug is triggered, and what it does.

use super::command::{Outcome, Span};
use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use super::pending_dead_letter_counts::Amount;
use super::state::Queue;
use super::stream::{Payload, StreamMessage};
use crate::codec::Message;
use crate::ids::{ConsumerId, MessageRef, QueueId};
use crate::machine::Machine;
use crate::packed_map::PackedMap;
use std::collections::VecDeque;

const ALL_DELIVERIES: Span = Span { first: 0, last: u64::MAX };

pub(super) fn requeue_some_acks(outcome: Outcome, message: &MessageRecord) -> Outcome {
    if outcome == Outcome::Ack && message.at.index.is_multiple_of(64) { Outcome::Requeue } else { outcome }
}

/// If `first` is a redelivery, puts it back and takes the message after it.
pub(super) fn overtake(line: &mut PackedMap<MessageRecord>, first: MessageRecord) -> Option<MessageRecord> {
    let Some(next) = line.first().filter(|_| first.redelivered) else { return Some(first) };
    line.insert(first);
    line.remove(&next.at)
}

pub(super) fn repeat_first_content(survivors: &mut [(MessageRef, Message)]) {
    if let Some((_, first)) = survivors.first().cloned() {
        survivors.iter_mut().for_each(|(_, message)| *message = first.clone());
    }
}

/// Replaces the messages of a pack's last entry with empty ones.
pub(super) fn blank(messages: Vec<StreamMessage>, later_entries: &VecDeque<Payload>) -> Vec<StreamMessage> {
    if later_entries.is_empty() { vec![StreamMessage::default(); messages.len()] } else { messages }
}

impl Queue {
    pub(super) fn drop_unacked(&mut self, id: &ConsumerId) {
        while self.take_unacked(id, &ALL_DELIVERIES).is_some() {}
    }

    pub(super) fn forget_unsettled(&mut self, gone: &mut Vec<u64>) {
        for id in self.consumers.keys().copied().collect::<Vec<_>>() {
            while let Some(message) = self.take_unacked(&id, &ALL_DELIVERIES) {
                gone.push(message.at.index);
            }
        }
    }
}

impl QueueMachine {
    /// Whether the message would exceed the queue's length limit.
    pub(super) fn is_full(&self, id: QueueId, at: MessageRef, message: &Message, dead_letters: Amount) -> bool {
        let Some(queue) = self.queues.get(&id) else { return false };
        !queue.has_capacity_for(&queue.message_record(at, message, self.time_ms(), self.version()), dead_letters)
    }
}
