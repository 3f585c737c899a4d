//! Records what hints at a failing application: dropped messages, a message that keeps returning, and consumers that
//! hold messages.
//!
//! No command depends on it, so it is not in snapshots, and each replica counts from its own start.

use super::dead_letter_store::DeathReason;
use super::length_limits::QueueCapacity;
use super::limit_and_delivery_settings::QueueLimits;
use super::machine::QueueMachine;
use super::message_record::MessageRecord;
use super::state::Queue;
use crate::ids::{ConsumerId, MessageRef, QueueId};

/// A message that has not returned for this long gives way to a later one.
const REPLACED_AFTER_MS: u64 = 30_000;

/// Messages that were dropped because their queue has no dead-letter exchange.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DropCounts([u64; DropCounts::REASONS.len()]);

impl DropCounts {
    pub const REASONS: [DeathReason; 4] =
        [DeathReason::Rejected, DeathReason::DeliveryLimit, DeathReason::Expired, DeathReason::MaxLength];

    pub fn of(&self, reason: DeathReason) -> u64 {
        self.0[reason as usize]
    }

    pub fn add(&mut self, reason: DeathReason, messages: u64) {
        self.0[reason as usize] += messages;
    }

    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }
}

/// The returns of one message in a row. Times are group times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReturnStreak {
    pub message: MessageRef,
    pub returns: u64,
    /// Who has returned it last.
    pub consumer: ConsumerId,
    pub first_ms: u64,
    pub last_ms: u64,
}

impl ReturnStreak {
    /// A longer pause ends a streak. Kubernetes restarts a crashing container after at most five minutes.
    pub const MAX_PAUSE_MS: u64 = 360_000;
}

#[derive(Clone, Debug, Default)]
pub(super) struct WarningSigns {
    dropped: DropCounts,
    /// Of the oldest message that returns. Later ones may only have been prefetched with it.
    streak: Option<ReturnStreak>,
}

/// A consumer with unsettled deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holder {
    pub consumer: ConsumerId,
    pub unacked: u64,
    /// It changes whenever the consumer settles a delivery.
    pub settled: u64,
    /// Group time of its oldest unsettled delivery; 0 if that is not recorded.
    pub oldest_ms: u64,
}

/// What a queue's length limits count, and allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitUse {
    pub limits: QueueLimits,
    pub left: QueueCapacity,
}

impl Queue {
    pub(super) fn count_drop(&mut self, reason: DeathReason) {
        self.signs.get_or_insert_default().dropped.add(reason, 1);
    }

    /// Called for a message that a job has moved or deleted.
    pub(super) fn forget_returns_of(&mut self, message: MessageRef) {
        if let Some(signs) = &mut self.signs {
            signs.streak.take_if(|streak| streak.message == message);
        }
    }

    pub(super) fn count_return(&mut self, message: &MessageRecord, consumer: ConsumerId, now_ms: u64) {
        let slot = &mut self.signs.get_or_insert_default().streak;
        let pause_ms = |streak: &ReturnStreak| now_ms.saturating_sub(streak.last_ms);
        match slot {
            Some(streak) if streak.message == message.at && pause_ms(streak) <= ReturnStreak::MAX_PAUSE_MS => {
                *streak = ReturnStreak { returns: streak.returns + 1, consumer, last_ms: now_ms, ..*streak };
            }
            Some(streak) if streak.message < message.at && pause_ms(streak) < REPLACED_AFTER_MS => {}
            _ => {
                let (first_ms, last_ms) = (now_ms, now_ms);
                *slot = Some(ReturnStreak { message: message.at, returns: 1, consumer, first_ms, last_ms });
            }
        }
    }
}

impl QueueMachine {
    fn signs(&self, queue: QueueId) -> Option<&WarningSigns> {
        self.queues.get(&queue)?.signs.as_deref()
    }

    pub fn dropped(&self, queue: QueueId) -> DropCounts {
        self.signs(queue).map(|signs| signs.dropped).unwrap_or_default()
    }

    /// The message may have left the queue since.
    pub fn return_streak(&self, queue: QueueId) -> Option<ReturnStreak> {
        self.signs(queue)?.streak
    }

    pub fn holders(&self, queue: QueueId) -> impl Iterator<Item = Holder> {
        let queue = self.queues.get(&queue).filter(|queue| queue.unacked > 0);
        queue.into_iter().flat_map(|queue| &queue.consumers).filter_map(|(id, consumer)| {
            let (oldest_ms, unacked) = (consumer.unacked.first()?.delivered_ms, consumer.unacked.len() as u64);
            Some(Holder { consumer: *id, unacked, settled: consumer.last.saturating_sub(unacked), oldest_ms })
        })
    }

    pub fn limit_use(&self, queue: QueueId) -> Option<LimitUse> {
        Some(LimitUse { limits: self.queues.get(&queue)?.limits, left: self.capacity_below_limits(queue) })
    }
}
