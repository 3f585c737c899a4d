//! Enforces queue length limits: a full queue drops its oldest messages, or refuses new ones.

use super::dead_letter_store::{DeadMessage, DeathReason, RemovedMessages};
use super::effect::{QueueEffect, QueueReply};
use super::limit_and_delivery_settings::{Overflow, QueueLimits};
use super::machine::QueueMachine;
use super::message_events::MessageEvent;
use super::message_record::MessageRecord;
use super::pending_dead_letter_counts::Amount;
use super::state::Queue;
use crate::codec::{Message, codec_struct};
use crate::ids::{MessageRef, QueueId};
use crate::machine::Machine;
use crate::planted_bug;

/// How much a queue takes before it refuses a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueCapacity {
    pub messages: u64,
    /// Size of their bodies, in bytes.
    pub bytes: u64,
}

codec_struct! {
    QueueCapacity { messages, bytes }
}

impl QueueCapacity {
    pub const NONE: QueueCapacity = QueueCapacity { messages: 0, bytes: 0 };
    pub const UNLIMITED: QueueCapacity = QueueCapacity { messages: u64::MAX, bytes: u64::MAX };

    /// The capacity of a queue with these limits while it is empty.
    pub fn within(limits: &QueueLimits) -> QueueCapacity {
        let max = |limit: Option<u64>| limit.filter(|_| limits.refuses_publishes()).unwrap_or(u64::MAX);
        QueueCapacity { messages: max(limits.max_length), bytes: max(limits.max_bytes) }
    }

    /// Whether a message with a body of this size fits.
    pub fn fits(&self, bytes: u64) -> bool {
        self.messages > 0 && bytes <= self.bytes
    }
}

impl Queue {
    fn is_too_long(&self) -> bool {
        self.limits.exceeded_by(self.ready.undelayed_count() as u64, self.ready.counted_bytes())
    }

    /// `besides` is what counts towards the limit apart from the ready messages.
    pub(super) fn has_capacity_for(&self, message: &MessageRecord, besides: Amount) -> bool {
        let Amount { messages, bytes } = self.counted().plus(besides).plus(Amount::of(message));
        planted_bug!(LimitExceeded => let messages = messages - 1);
        !self.limits.refuses_publishes() || !self.limits.exceeded_by(messages, bytes)
    }

    /// The ready messages, as the limits count them.
    fn counted(&self) -> Amount {
        Amount { messages: self.ready.undelayed_count() as u64, bytes: self.ready.counted_bytes() }
    }

    /// Tells whether a dead letter fits. If not, the queue first delivers as many messages as its consumers can take.
    pub(super) fn makes_space_for_dead_letter(
        &mut self,
        letter: &MessageRecord,
        now_ms: u64,
        effects: &mut Vec<QueueEffect>,
    ) -> bool {
        if !self.has_capacity_for(letter, Amount::default()) {
            self.dispatch(now_ms, effects);
        }
        self.has_capacity_for(letter, Amount::default())
    }
}

impl QueueMachine {
    /// The capacity that a queue has for dead letters; `None` if the queue does not exist.
    pub fn capacity(&self, id: QueueId) -> Option<QueueCapacity> {
        let queue = self.queues.get(&id)?;
        let (max, used) = (QueueCapacity::within(&queue.limits), queue.counted());
        let left = max.messages.checked_sub(used.messages).zip(max.bytes.checked_sub(used.bytes));
        Some(left.map_or(QueueCapacity::NONE, |(messages, bytes)| QueueCapacity { messages, bytes }))
    }

    /// How much a queue takes before it would reject or drop a message. The limits of a stream are its retention.
    pub(super) fn capacity_below_limits(&self, id: QueueId) -> QueueCapacity {
        let Some(queue) = self.queues.get(&id).filter(|queue| queue.stream.is_none()) else {
            return QueueCapacity::UNLIMITED;
        };
        let used = queue.counted().plus(self.counted_dead_letters(id));
        let left = |limit: Option<u64>, used: u64| limit.unwrap_or(u64::MAX).checked_sub(used);
        let left = left(queue.limits.max_length, used.messages).zip(left(queue.limits.max_bytes, used.bytes));
        left.map_or(QueueCapacity::NONE, |(messages, bytes)| QueueCapacity { messages, bytes })
    }

    /// The dead letters of a queue that count towards its limit when a client publishes. With `reject-publish-dlx`,
    /// each refused message becomes a dead letter. If these counted, each refusal would cause the next one.
    fn counted_dead_letters(&self, id: QueueId) -> Amount {
        let tally = self.dead_letters.counts_of(id);
        match self.queues.get(&id).filter(|_| self.counts_dead_letters()).map(|queue| queue.limits.overflow) {
            Some(Overflow::Reject) => tally.all(),
            Some(Overflow::RejectAndDeadLetter) => tally.others,
            Some(Overflow::DropHead) | None => Amount::default(),
        }
    }

    /// Handles a message that a full queue does not take: with `reject-publish-dlx`, it becomes a dead letter.
    pub(super) fn reject_overflow(&mut self, id: QueueId, message: MessageRecord, content: &Message) {
        let keeps =
            |queue: &Queue| queue.limits.overflow == Overflow::RejectAndDeadLetter && queue.settings.dead_letters;
        if self.queues.get(&id).is_some_and(|queue| keeps(queue)) {
            self.live.add(message.at.index);
            self.record(id, |_| MessageEvent::arrival(&message, content));
            self.add_dead_letter(id, DeadMessage { message, reason: DeathReason::MaxLength });
        }
    }

    /// Drops messages of a queue that exceeds its length limit. Before that, the queue delivers as many as its
    /// consumers can take.
    ///
    /// After a gap in the log, the queue drops nothing. It may hold messages again that had already left it, and such
    /// messages must not displace others.
    pub(super) fn drop_excess(&mut self, id: QueueId, effects: &mut Vec<QueueEffect>) {
        let (now_ms, has_gap) = (self.time_ms(), self.has_gap);
        let is_complete = |queue: &Queue| !queue.restore.keeps_all() && !has_gap;
        let drops =
            |queue: &Queue| queue.limits.overflow == Overflow::DropHead && queue.is_too_long() && is_complete(queue);
        let Some(queue) = self.queues.get_mut(&id).filter(|queue| drops(queue)) else { return };
        queue.dispatch(now_ms, effects);
        let mut departed = RemovedMessages::default();
        while queue.is_too_long()
            && let Some(message) = queue.ready.pop_lowest_priority()
        {
            queue.give_up(message, DeathReason::MaxLength, &mut departed);
        }
        self.handle_removed(id, departed);
    }

    /// Makes the queue refuse all messages of the present transaction if it has no capacity for them together. Before
    /// that, the queue delivers as many messages as its consumers can take.
    pub(super) fn check_capacity(&mut self, id: QueueId, messages: u64, bytes: u64, effects: &mut Vec<QueueEffect>) {
        planted_bug!(PartlyCommitted => let messages = 0);
        let (now_ms, has_gap) = (self.time_ms(), self.has_gap);
        let letters = self.counted_dead_letters(id);
        let Some(queue) = self.touch(id).filter(|queue| queue.limits.refuses_publishes() && !has_gap) else { return };
        let lacks_capacity = |queue: &Queue| {
            let all = queue.counted().plus(letters).plus(Amount { messages, bytes });
            queue.limits.exceeded_by(all.messages, all.bytes)
        };
        if lacks_capacity(queue) {
            queue.dispatch(now_ms, effects);
        }
        if lacks_capacity(queue) {
            self.rejecting_queues.insert(id, messages);
        }
    }

    /// Stores a client's message, or turns it away if the queue is full.
    pub(super) fn offer(
        &mut self,
        at: MessageRef,
        id: QueueId,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        self.store_if_fits(at, id, message, effects).unwrap_or_else(|refused| {
            self.reject_overflow(id, refused, message);
            QueueReply::Full
        })
    }

    /// Stores a message, or returns it if the queue is full. After a gap in the log, the queue refuses nothing: it may
    /// only seem full ([`QueueMachine::drop_excess`]), and the message may already have been confirmed.
    pub(super) fn store_if_fits(
        &mut self,
        at: MessageRef,
        id: QueueId,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> Result<QueueReply, MessageRecord> {
        if (self.has_streams && self.append(at, id, message, effects)) || self.clears_retained(id, message) {
            return Ok(QueueReply::Taken);
        }
        let (now_ms, has_gap) = (self.time_ms(), self.has_gap);
        let left = self.rejecting_queues.get_mut(&id).filter(|left| **left > 0);
        let is_turned_away = left.map(|left| *left -= 1).is_some();
        let version = self.version();
        let letters = self.counted_dead_letters(id);
        let Some(queue) = self.touch(id) else { return Ok(QueueReply::NoSuchQueue) };
        if queue.is_duplicate(message) {
            planted_bug!(DuplicateRefused if self.is_full(id, at, message, letters) => return Ok(QueueReply::Full));
            return Ok(QueueReply::Taken);
        }
        let held = queue.message_record(at, message, now_ms, version);
        if !has_gap && !queue.has_capacity_for(&held, letters) {
            queue.dispatch(now_ms, effects);
        }
        if has_gap || queue.has_capacity_for(&held, letters) && !is_turned_away {
            queue.store(held, message, now_ms, version);
            self.live.add(at.index);
            return Ok(QueueReply::Taken);
        }
        Err(held)
    }
}
