//! Limits how fast a queue delivers, over all its consumers, so that a backlog does not overwhelm them.
//!
//! It is a token bucket in group time. All replicas therefore agree, and a new leader needs nothing.

use super::effect::QueueReply;
use super::machine::QueueMachine;
use super::state::Queue;
use crate::codec::codec_struct;
use crate::ids::QueueId;
use crate::planted_bug;

/// Credit is counted in thousandths of a delivery, so a millisecond adds as much as the rate says.
const ONE_DELIVERY: u64 = 1_000;
/// Unused credit of this long is kept, since entries come late and consumers take messages in bursts.
const SAVED_MS: u64 = 250;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliveryRate {
    pub per_second: u32,
    /// Group time at which the rate was set.
    pub since_ms: u64,
    credit: u64,
    refilled_ms: u64,
}

codec_struct! {
    DeliveryRate { per_second, since_ms, credit, refilled_ms }
}

impl DeliveryRate {
    /// The highest rate that users may set, for deliveries and for jobs.
    pub const MAX_PER_SECOND: u32 = 1_000_000;

    pub fn new(per_second: u32, now_ms: u64) -> Self {
        Self { per_second: per_second.max(1), since_ms: now_ms, credit: ONE_DELIVERY, refilled_ms: now_ms }
    }

    pub fn refill(&mut self, now_ms: u64) {
        let (per_ms, passed_ms) = (u64::from(self.per_second), now_ms.saturating_sub(self.refilled_ms));
        let max = ONE_DELIVERY + per_ms * SAVED_MS;
        self.credit = self.credit.saturating_add(per_ms.saturating_mul(passed_ms)).min(max);
        self.refilled_ms = self.refilled_ms.max(now_ms);
    }

    /// How many messages may go now.
    pub fn allowance(&self) -> u64 {
        self.credit / ONE_DELIVERY
    }

    pub fn spend(&mut self) {
        self.credit = self.credit.saturating_sub(ONE_DELIVERY);
    }

    /// When the next message may go, if none may now.
    pub(super) fn deadline_ms(&self) -> Option<u64> {
        let lacking = ONE_DELIVERY.saturating_sub(self.credit);
        (lacking > 0).then(|| self.refilled_ms + lacking.div_ceil(self.per_second.max(1).into()))
    }
}

impl Queue {
    /// How many messages the rate lets consumers have now.
    #[inline]
    pub(super) fn rate_allowance(&self) -> u64 {
        planted_bug!(RateIgnored => return u64::MAX);
        self.rate.as_ref().map_or(u64::MAX, DeliveryRate::allowance)
    }

    #[inline]
    pub(super) fn refill_rate(&mut self, now_ms: u64) {
        self.rate.iter_mut().for_each(|rate| rate.refill(now_ms));
    }
}

impl QueueMachine {
    pub fn delivery_rate(&self, queue: QueueId) -> Option<DeliveryRate> {
        self.queues.get(&queue)?.rate
    }

    pub(super) fn resume_at_rate(&mut self, id: QueueId, per_second: u32) -> QueueReply {
        let (before, now_ms) = (self.delivery_rate(id), self.time_ms);
        let reply = self.set_paused(id, false);
        if let Some(queue) = self.touch(id) {
            queue.rate =
                before.filter(|it| it.per_second == per_second).or(Some(DeliveryRate::new(per_second, now_ms)));
        }
        reply
    }
}
