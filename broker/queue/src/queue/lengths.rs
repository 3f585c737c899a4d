//! Queues with a limited length: they drop their oldest messages, or refuse new ones.

use super::dead_letters::{Dead, DeathReason, Departed};
use super::effect::{QueueEffect, QueueReply};
use super::held::Held;
use super::limits::Overflow;
use super::machine::QueueMachine;
use super::restoring::Restore;
use super::state::Queue;
use crate::codec::Message;
use crate::ids::{MessageRef, QueueId};
use crate::machine::Machine;
#[cfg(feature = "mutants")]
use crate::mutants::{Mutant, is_planted};

impl Queue {
    fn is_too_long(&self) -> bool {
        self.limits.exceeded_by(self.ready.in_line() as u64, self.ready.counted_bytes())
    }

    fn has_room_for(&self, message: &Held) -> bool {
        let (messages, bytes) = (self.ready.in_line() as u64 + 1, self.ready.counted_bytes() + message.counted_bytes());
        #[cfg(feature = "mutants")]
        let messages = messages - u64::from(is_planted(Mutant::LimitExceeded));
        !self.limits.refuses_publishes() || !self.limits.exceeded_by(messages, bytes)
    }
}

impl QueueMachine {
    /// Drops messages of a queue that exceeds its length limit. Before that, the queue delivers as many as its
    /// consumers can take.
    ///
    /// After a gap in the log, the queue drops nothing. It may hold messages again that had already left it, and such
    /// messages must not displace others.
    pub(super) fn drop_excess(&mut self, id: QueueId, effects: &mut Vec<QueueEffect>) {
        let (now_ms, has_gap) = (self.time_ms(), self.has_gap);
        let is_complete = |queue: &Queue| queue.restore != Restore::UnderWay && !has_gap;
        let drops =
            |queue: &Queue| queue.limits.overflow == Overflow::DropHead && queue.is_too_long() && is_complete(queue);
        let Some(queue) = self.queues.get_mut(&id).filter(|queue| drops(queue)) else { return };
        queue.dispatch(now_ms, effects);
        let mut departed = Departed::default();
        while queue.is_too_long()
            && let Some(message) = queue.ready.pop_least()
        {
            queue.give_up(message, DeathReason::MaxLength, &mut departed);
        }
        self.depart(id, departed);
    }

    /// Makes the queue refuse all messages of the present transaction if it has no room for them together. Before that,
    /// the queue delivers as many messages as its consumers can take.
    pub(super) fn check_room(&mut self, id: QueueId, messages: u64, bytes: u64, effects: &mut Vec<QueueEffect>) {
        #[cfg(feature = "mutants")]
        let messages = if is_planted(Mutant::PartlyCommitted) { 0 } else { messages };
        let (now_ms, has_gap) = (self.time_ms(), self.has_gap);
        let Some(queue) = self.touch(id).filter(|queue| queue.limits.refuses_publishes() && !has_gap) else { return };
        let is_short_of_room = |queue: &Queue| {
            let (held, held_bytes) = (queue.ready.in_line() as u64, queue.ready.counted_bytes());
            queue.limits.exceeded_by(held.saturating_add(messages), held_bytes.saturating_add(bytes))
        };
        if is_short_of_room(queue) {
            queue.dispatch(now_ms, effects);
        }
        if is_short_of_room(queue) {
            self.turns_away.insert(id, messages);
        }
    }

    /// Stores a message, or refuses it if the queue is full. After a gap in the log, the queue refuses nothing: it may
    /// only seem full ([`QueueMachine::drop_excess`]), and the message may already have been confirmed.
    pub(super) fn offer(
        &mut self,
        at: MessageRef,
        id: QueueId,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        let (now_ms, has_gap) = (self.time_ms(), self.has_gap);
        let left = self.turns_away.get_mut(&id).filter(|left| **left > 0);
        let is_turned_away = left.map(|left| *left -= 1).is_some();
        let version = self.version();
        let Some(queue) = self.touch(id) else { return QueueReply::NoSuchQueue };
        if queue.is_duplicate(message) {
            #[cfg(feature = "mutants")]
            if is_planted(Mutant::DuplicateRefused) && !queue.has_room_for(&queue.held(at, message, now_ms, version)) {
                return QueueReply::Full;
            }
            return QueueReply::Taken;
        }
        let held = queue.held(at, message, now_ms, version);
        if !has_gap && !queue.has_room_for(&held) {
            queue.dispatch(now_ms, effects);
        }
        if has_gap || queue.has_room_for(&held) && !is_turned_away {
            queue.store(held, message, now_ms);
            self.live.add(at.index);
            return QueueReply::Taken;
        }
        if queue.limits.overflow == Overflow::RejectAndDeadLetter && queue.settings.dead_letters {
            self.live.add(at.index);
            self.dead_letters.add(id, Dead { message: held, reason: DeathReason::MaxLength }, now_ms);
        }
        QueueReply::Full
    }
}
