//! Computes statistics for monitoring a queue: the size of its message bodies, its first message, its growth, and how
//! well its consumers keep up.
//!
//! No command of the state machine depends on them.

use super::machine::QueueMachine;
use super::message_rates::Meter;
use super::state::Queue;
use crate::ids::{ConsumerId, MessageRef, QueueId};
use std::cmp::Ordering;

/// In the share of time with a backlog, what was this long ago counts half as much as the present, as in RabbitMQ.
const HALF_LIFE_MS: f64 = 1000.0;

/// The share of the recent time in which messages waited, because no consumer had capacity for them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backlog {
    is_there: bool,
    /// Group time at which `is_there` last changed, and the share at that time.
    since_ms: u64,
    share: f64,
}

impl Backlog {
    fn share_at(&self, now_ms: u64) -> f64 {
        let weight = 0.5f64.powf(now_ms.saturating_sub(self.since_ms) as f64 / HALF_LIFE_MS);
        self.share * weight + if self.is_there { 1.0 - weight } else { 0.0 }
    }
}

/// How fast a number rises and falls.
#[derive(Clone, Copy, Debug, Default)]
struct Trend {
    last: u64,
    risen: Meter,
    fallen: Meter,
}

impl Trend {
    fn record(&mut self, number: u64, now_ms: u64) {
        match number.cmp(&self.last) {
            Ordering::Greater => self.risen.add(number - self.last, now_ms),
            Ordering::Less => self.fallen.add(self.last - number, now_ms),
            Ordering::Equal => {}
        }
        self.last = number;
    }

    fn per_1000_s(&self, now_ms: u64) -> i64 {
        self.risen.per_1000_s(now_ms) as i64 - self.fallen.per_1000_s(now_ms) as i64
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    backlog: Backlog,
    ready: Trend,
    unacked: Trend,
}

impl Usage {
    /// For a queue that was read from a snapshot: its messages have not just arrived.
    pub(super) fn beginning_with(queue: &Queue) -> Usage {
        let at = |last| Trend { last, ..Trend::default() };
        let backlog = Backlog { is_there: queue.ready.has_next(), ..Backlog::default() };
        Usage { backlog, ready: at(queue.ready.len() as u64), unacked: at(queue.unacked) }
    }
}

impl Queue {
    pub(super) fn record_usage(&mut self, now_ms: u64) {
        let (usage, is_there) = (&mut self.usage, self.ready.has_next());
        if is_there != usage.backlog.is_there {
            usage.backlog = Backlog { is_there, since_ms: now_ms, share: usage.backlog.share_at(now_ms) };
        }
        usage.ready.record(self.ready.len() as u64, now_ms);
        usage.unacked.record(self.unacked, now_ms);
    }
}

impl QueueMachine {
    /// The size of the bodies of a queue's ready messages, and that of its unsettled ones. Messages that were stored
    /// before [`crate::MachineVersion::DETAILED_REPORTS`] count with their properties, as do those of streams.
    pub fn body_bytes(&self, queue: QueueId) -> (u64, u64) {
        if let Some(stream) = self.stream(queue) {
            return (stream.bytes(), 0);
        }
        self.queues.get(&queue).map_or((0, 0), |queue| (queue.ready.body_bytes(), queue.unacked_body_bytes))
    }

    /// The share of the recent time in which the queue could deliver a message at once, from 0 to 1. It is 0 without
    /// consumers.
    pub fn consumer_capacity(&self, queue: QueueId, now_ms: u64) -> f64 {
        let Some(queue) = self.queues.get(&queue).filter(|queue| queue.active > 0) else { return 0.0 };
        1.0 - queue.usage.backlog.share_at(now_ms)
    }

    /// True if the queue is empty, and a consumer of priority 0 or more has capacity. Only then does a federated queue
    /// take messages from its upstream. Federation links themselves consume with priority -1.
    pub fn wants_messages(&self, queue: QueueId) -> bool {
        let is_idle = |queue: &Queue| !queue.ready.has_next() && queue.paused_since_ms.is_none();
        let Some(queue) = self.queues.get(&queue).filter(|queue| is_idle(queue)) else { return false };
        let waits =
            |id| queue.consumers.get(&id).is_some_and(|consumer| consumer.priority >= 0 && consumer.has_capacity());
        if queue.limits.single_active {
            return queue.single_active().is_some_and(waits);
        }
        queue.rotation.places().any(|(id, _)| waits(id))
    }

    /// How fast the numbers of ready and of unsettled messages grow, in messages per 1,000 seconds.
    pub fn growth(&self, queue: QueueId, now_ms: u64) -> (i64, i64) {
        let Some(usage) = self.queues.get(&queue).map(|queue| &queue.usage) else { return (0, 0) };
        (usage.ready.per_1000_s(now_ms), usage.unacked.per_1000_s(now_ms))
    }

    /// The first message of a queue: the oldest among the next one to deliver and the first one of each consumer.
    pub fn head(&self, queue: QueueId) -> Option<MessageRef> {
        let queue = self.queues.get(&queue)?;
        let out = queue.consumers.values().filter_map(|consumer| consumer.unacked.first()).map(|one| one.message);
        out.chain(queue.ready.in_order(0).next()).map(|message| message.at).min()
    }

    /// The consumer that gets the messages of a queue with `x-single-active-consumer`, and its tag.
    pub fn single_active_consumer(&self, queue: QueueId) -> Option<(ConsumerId, String)> {
        let queue = self.queues.get(&queue).filter(|queue| queue.limits.single_active)?;
        let id = queue.single_active()?;
        Some((id, queue.consumers.get(&id)?.tag.text()))
    }

    pub fn exclusive_consumer_tag(&self, queue: QueueId) -> Option<String> {
        let queue = self.queues.get(&queue).filter(|queue| queue.exclusive > 0)?;
        queue.consumers.values().find(|consumer| consumer.exclusive && !consumer.cancelled).map(|it| it.tag.text())
    }
}
