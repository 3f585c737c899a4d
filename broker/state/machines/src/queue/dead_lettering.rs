//! Dead-lettering in the queue state machine: lists the dead-lettered messages that await forwarding, and stores those
//! that arrive from queues in other Raft groups.

use super::command::{IfFull, Span};
use super::dead_letter_store::{DeadLetter, DeadLetterOrigin, DeadMessage};
use super::effect::{QueueEffect, QueueReply};
use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use crate::codec::Message;
use crate::ids::{MessageRef, QueueId};
use crate::machine::Machine;
use crate::version::MachineVersion;

impl QueueMachine {
    /// The next dead letters to publish to their queues' dead-letter exchanges, in order, at most
    /// [`super::DEAD_LETTER_WINDOW`].
    pub fn dead_letters(&self) -> impl Iterator<Item = DeadLetter> {
        self.dead_letters.next()
    }

    /// True if more dead letters wait behind those of [`QueueMachine::dead_letters`].
    pub fn has_more_dead_letters(&self) -> bool {
        self.dead_letters.has_more()
    }

    /// A range of dead letters that are stored in all their target queues. The group's leader reports it to other
    /// groups as `stored` in [`super::QueueCommand::TakeDeadLetter`].
    pub fn stored_dead_letters(&self) -> Span {
        self.dead_letters.stored_before()
    }

    /// As [`QueueMachine::stored_dead_letters`], for a range that ends before the dead letter `own_number`.
    pub fn stored_dead_letters_below(&self, own_number: u64) -> Span {
        self.dead_letters.stored_below(own_number)
    }

    /// The dead letter with this [`DeadLetter::own_number`], parked or not.
    pub fn dead_letter(&self, own_number: u64) -> Option<DeadLetter> {
        self.dead_letters.get(own_number)
    }

    /// Parked dead letters from number `from` on. While a dead letter is parked, its number is 2^61 higher than before.
    /// It gets its old number back when it returns to the line of those to be sent.
    pub fn parked_dead_letters(&self, from: u64) -> impl Iterator<Item = DeadLetter> {
        self.dead_letters.parked(from)
    }

    /// Number of dead letters of all queues, including parked ones.
    pub fn dead_letter_count(&self) -> u64 {
        self.dead_letters.len()
    }

    /// Number of dead letters of one queue, including parked ones.
    pub fn dead_letters_of(&self, queue: QueueId) -> u64 {
        self.dead_letters.counts_of(queue).all().messages
    }

    /// The size of a queue's messages, including dead letters that no other queue has yet.
    pub fn stored_bytes(&self, queue: QueueId) -> Option<u64> {
        let stats = self.stats(queue)?;
        Some(stats.ready_bytes + stats.unacked_bytes + self.dead_letters.counts_of(queue).all().bytes)
    }

    pub fn queues_with_dead_letters(&self) -> impl Iterator<Item = QueueId> {
        self.dead_letters.queues()
    }

    /// Whether dead letters count as messages of the queue that they have left.
    pub(super) fn counts_dead_letters(&self) -> bool {
        self.version() >= MachineVersion::WAITING_DEAD_LETTERS
    }

    pub(super) fn add_dead_letter(&mut self, queue: QueueId, DeadMessage { message, reason }: DeadMessage) {
        let uncounted = if self.counts_dead_letters() { message.uncounted } else { 0 };
        self.dead_letters.add(
            queue,
            DeadMessage { message: MessageRecord { uncounted, ..message }, reason },
            self.time_ms(),
        );
    }

    /// As [`QueueMachine::take_dead_letter`], unless the queue is full. It does not remember a dead letter that waits.
    pub(super) fn offer_dead_letter(
        &mut self,
        at: MessageRef,
        id: QueueId,
        origin: DeadLetterOrigin,
        if_full: IfFull,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        self.start_timers_for_dead_letter(id);
        let (now_ms, has_gap, version) = (self.time_ms(), self.has_gap, self.version());
        let Some(queue) = self.touch(id) else { return QueueReply::NoSuchQueue };
        // After a gap in the log, the queue refuses nothing: its group may have been told that the letter is stored.
        if has_gap || queue.has_had(origin.from, origin.number) || queue.is_duplicate(message) {
            return self.take_dead_letter(at, id, origin, message, effects);
        }
        let held = queue.message_record(at, message, now_ms, version);
        let overtakes = matches!(if_full, IfFull::Wait { after } if after > 0 && !queue.has_had(origin.from, after));
        if !overtakes && queue.makes_space_for_dead_letter(&held, now_ms, effects) {
            return self.take_dead_letter(at, id, origin, message, effects);
        }
        if if_full != IfFull::GiveUp {
            return QueueReply::Full;
        }
        queue.admit(origin, now_ms);
        self.reject_overflow(id, held, message);
        QueueReply::Taken
    }

    /// Stores a dead letter unless the queue has had it before.
    pub(super) fn take_dead_letter(
        &mut self,
        at: MessageRef,
        id: QueueId,
        origin: DeadLetterOrigin,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        self.start_timers_for_dead_letter(id);
        let now_ms = self.time_ms();
        let Some(queue) = self.queues.get_mut(&id) else { return QueueReply::NoSuchQueue };
        if queue.admit(origin, now_ms) {
            self.publish(at, id, message, effects);
        }
        QueueReply::Taken
    }

    /// Deletes an abandoned queue (see `Queue::is_abandoned`), but only once its dead letters are stored. Until then,
    /// the metadata must keep the queue, because only the metadata have the name of its dead-letter exchange.
    pub(super) fn drop_if_abandoned(&mut self, id: QueueId, effects: &mut Vec<QueueEffect>) {
        if self.has_gap {
            return; // A lost log entry may have added a consumer.
        }
        let now_ms = self.time_ms();
        let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.is_abandoned(now_ms)) else { return };
        if self.dead_letters.counts_of(id).all().messages > 0 {
            queue.leaving = true;
        } else {
            self.remove(id, effects);
        }
    }

    /// Drops the dead letters that wait in a queue, and returns their number.
    pub(super) fn drop_dead_letters_of(&mut self, queue: QueueId, effects: &mut Vec<QueueEffect>) -> u64 {
        self.record_purged_dead_letters(queue);
        let gone = self.dead_letters.forget(queue);
        if !gone.is_empty() {
            self.release(&gone);
            self.after_dead_letters_handled(effects);
        }
        gone.len() as u64
    }

    /// Called after dead letters were stored in their target queues, parked, or returned to the line. Announces the
    /// dead letters that can be sent. Deletes queues that were only kept until their dead letters were stored.
    pub(super) fn after_dead_letters_handled(&mut self, effects: &mut Vec<QueueEffect>) {
        if self.dead_letters.len() > 0 {
            effects.push(QueueEffect::DeadLetters { last: self.dead_letters.last() });
        }
        let leaving = self.queues.iter().filter(|(_, queue)| queue.leaving).map(|(id, _)| *id);
        for id in leaving.collect::<Vec<_>>() {
            self.drop_if_abandoned(id, effects);
        }
    }
}
