//! Carries dead letters and delayed messages that are in transit through the restore of a virtual host in place.
//!
//! A backup may have such a message in its source queue and in some of its target queues. So the source gets it back
//! with its number, and each target gets its *receipts*: the numbers of the letters that it has had. The source then
//! sends the letter again, and only the other targets store it.

use super::command::Span;
use super::dead_letter_store::{DeadLetterOrigin, DeathReason};
use super::effect::{QueueEffect, QueueReply};
use super::in_place_restore::Restore;
use super::machine::QueueMachine;
use super::message_events::MessageEvent;
use super::numbering_after_recovery::NUMBERS_PER_INCARNATION;
use crate::codec::{Message, codec_struct};
use crate::ids::{MessageRef, QueueId, RaftGroupId};
use crate::machine::Machine;
use std::collections::BTreeMap;

/// Numbers jump by multiples of this, and no group assigns so many.
const RANGE: u64 = NUMBERS_PER_INCARNATION / 2;

/// What a backup knows of a dead letter, besides its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoredDeadLetter {
    /// Its number in the restored queue's group.
    pub number: u64,
    pub is_parked: bool,
    pub reason: DeathReason,
    pub died_ms: u64,
}

codec_struct! {
    RestoredDeadLetter { number, is_parked, reason, died_ms }
}

/// Translates the numbers of a queue's dead letters for its copy. The copy is in its first incarnation, and must leave
/// higher numbers to its own recoveries. So the jumps that the original has made are taken out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeadLetterNumbering {
    /// The highest number of a waiting letter in each range between two jumps, ascending.
    pub highest: Vec<u64>,
}

impl DeadLetterNumbering {
    fn of(numbers: impl Iterator<Item = u64>) -> Self {
        let mut by_range = BTreeMap::new();
        for number in numbers {
            let highest = by_range.entry(number / RANGE).or_default();
            *highest = number.max(*highest);
        }
        Self { highest: by_range.into_values().collect() }
    }

    /// Keeps the order of numbers. `None` only for letters that do not wait any more.
    pub fn translate(&self, number: u64) -> Option<u64> {
        let (earlier, later) = self.highest.split_at(self.highest.partition_point(|highest| *highest < number));
        let before: u64 = earlier.iter().map(|highest| highest % RANGE).sum();
        (later.first()? / RANGE == number / RANGE).then_some(before + number % RANGE)
    }
}

impl QueueMachine {
    pub fn dead_letter_numbering(&self, queue: QueueId) -> DeadLetterNumbering {
        DeadLetterNumbering::of(self.dead_letters.letters_of(queue).map(|letter| letter.own_number()))
    }

    /// The dead letters among the messages of [`QueueMachine::waiting`].
    pub fn dead_letters_to_restore(&self, queue: QueueId) -> BTreeMap<MessageRef, RestoredDeadLetter> {
        let numbering = self.dead_letter_numbering(queue);
        let letters = self.dead_letters.letters_of(queue).filter_map(|letter| {
            let (number, is_parked) = (numbering.translate(letter.own_number())?, letter.number != letter.own_number());
            Some((
                letter.message,
                RestoredDeadLetter { number, is_parked, reason: letter.reason, died_ms: letter.died_ms },
            ))
        });
        letters.collect()
    }

    /// The numbers of the letters that a queue has had and may be sent again, by the group that sends them.
    pub fn dead_letter_receipts(&self, queue: QueueId) -> BTreeMap<RaftGroupId, Vec<u64>> {
        self.queues.get(&queue).map(|queue| queue.arrivals.receipts()).unwrap_or_default()
    }

    pub(super) fn restore_dead_letter(
        &mut self,
        at: MessageRef,
        id: QueueId,
        position: u64,
        letter: RestoredDeadLetter,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) {
        let Some(queue) = self.queues.get(&id).filter(|queue| queue.stream.is_none()) else { return };
        let is_unused = (1..RANGE).contains(&letter.number) && self.dead_letter(letter.number).is_none();
        if queue.restore != Restore::Filling || !is_unused {
            return self.restore_message(at, id, position, 0, message);
        }
        if position == self.restored_count(id) {
            let held = queue.message_record(at, message, 0, self.version());
            self.record(id, |_| MessageEvent::arrival(&held, message));
            self.dead_letters.restore(id, held, letter);
            self.live.add(at.index);
            effects.push(QueueEffect::DeadLetters { last: self.dead_letters.last() });
        }
    }

    pub(super) fn reserve_dead_letter_numbers(&mut self, id: QueueId, through: u64) -> QueueReply {
        if !self.queues.contains_key(&id) || through >= RANGE {
            return QueueReply::NoSuchQueue;
        }
        self.dead_letters.reserve(through);
        QueueReply::Taken
    }

    pub(super) fn restore_receipts(&mut self, id: QueueId, from: RaftGroupId, numbers: &[u64]) -> QueueReply {
        let now_ms = self.time_ms();
        let Some(queue) = self.queues.get_mut(&id) else { return QueueReply::NoSuchQueue };
        if queue.restore.is_paused() {
            for &number in numbers.iter().filter(|number| **number < RANGE) {
                queue.admit(DeadLetterOrigin { from, number, stored: Span::one(0) }, now_ms);
            }
        }
        QueueReply::Taken
    }
}
