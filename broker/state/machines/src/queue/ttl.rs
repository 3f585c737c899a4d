//! Message and queue TTL: expires messages, and deletes unused queues.
//!
//! The leader stamps each entry with the time. Every entry first removes overdue messages from their queues, so that
//! none is delivered too late. If there is no other entry, the leader proposes [`super::QueueCommand::Expire`] at the
//! next deadline ([`QueueMachine::next_deadline_ms`]).
//!
//! Unused queues are deleted only by `Expire`, never by the entry of another command. A new leader can therefore first
//! propose [`super::QueueCommand::RenewLeases`], which restarts the time after which they are deleted. Nobody could use
//! the queues while there was no leader.

use super::command::QueueSettings;
use super::dead_letter_store::{DeathReason, RemovedMessages};
use super::deduplication::DeduplicationIndex;
use super::effect::{QueueEffect, QueueStats};
use super::limit_and_delivery_settings::QueueLimits;
use super::machine::{QueueMachine, size_of};
use super::message_properties::{QueueingProperties, delay_ms};
use super::message_record::MessageRecord;
use super::state::Queue;
use crate::codec::{Message, codec_struct};
use crate::ids::{ConsumerId, MessageRef, QueueId};
use crate::version::MachineVersion;
use crate::{invariant, planted_bug};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The largest number of messages that one entry expires, or puts back in their places when their delay before
/// redelivery (`x-delayed-retry-min`) is over. A million at once would block the other groups of the member. If more
/// messages are due, the leader immediately proposes another entry.
pub(super) const MOVE_AT_ONCE: usize = 20_000;

/// The fields of a queue that snapshots of the first release did not have.
pub(super) struct Extension {
    limits: QueueLimits,
    lease_ends_ms: u64,
    active_consumer: Option<ConsumerId>,
    known_values: Vec<(MessageRef, Bytes)>,
}

codec_struct! {
    Extension { limits, lease_ends_ms, active_consumer, known_values }
}

pub(super) type Extensions = BTreeMap<QueueId, Extension>;

impl Queue {
    /// The record that this queue keeps of a new message.
    pub(super) fn message_record(
        &self,
        at: MessageRef,
        message: &Message,
        now_ms: u64,
        version: MachineVersion,
    ) -> MessageRecord {
        let queueing = QueueingProperties::of(&message.properties);
        let ttl_ms = match self.limits.delays {
            // In the queue of an exchange with delays, a message is due when its delay is over. Its own time to live
            // begins only then.
            true => Some(delay_ms(&message.properties)),
            false => self.limits.message_ttl_ms.into_iter().chain(queueing.ttl_ms).min(),
        };
        let uncounted = if self.limits.max_bytes.is_some() { message.properties.len() as u32 } else { 0 };
        let is_measured = version >= MachineVersion::DETAILED_REPORTS;
        MessageRecord {
            at,
            size: size_of(message),
            uncounted,
            properties_bytes: if is_measured { message.properties.len() as u32 } else { 0 },
            priority: queueing.priority.min(self.limits.max_priority),
            due_ms: ttl_ms.map_or(0, |ttl_ms| now_ms.saturating_add(ttl_ms).max(1)),
            ..MessageRecord::default()
        }
    }

    /// Restarts the time after which the unused queue is deleted. This time does not run while the queue has consumers,
    /// has a job, or is paused.
    pub(super) fn renew_lease(&mut self, now_ms: u64) {
        let is_unused = self.active == 0 && self.paused_since_ms.is_none() && self.job().is_none();
        let expires_ms = self.limits.expires_ms.filter(|_| is_unused);
        self.lease_ends_ms = expires_ms.map_or(0, |expires_ms| now_ms.saturating_add(expires_ms));
        self.leaving &= expires_ms.is_none();
    }

    /// True if nobody has used the queue for as long as `x-expires` says.
    pub(super) fn is_lease_over(&self, now_ms: u64) -> bool {
        self.lease_ends_ms > 0 && self.lease_ends_ms <= now_ms
    }

    /// Group time (see `QueueMachine::time_ms`) at which the next time limit of this queue ends. The group then needs a
    /// log entry, which applies the limit.
    pub(super) fn deadline_ms(&self) -> Option<u64> {
        if self.restore.keeps_all() {
            return None;
        }
        let lease = (self.lease_ends_ms > 0 && !self.leaving).then_some(self.lease_ends_ms);
        let of_messages = self.ready.first_due_ms().into_iter().chain(self.ready.first_ready_ms());
        let of_stream = self.stream.as_ref().and_then(|stream| stream.deadline_ms());
        let of_rate = self.rate.and_then(|rate| rate.deadline_ms());
        of_messages.chain(of_stream).chain(of_rate).chain(lease).chain(self.forwarded.deadline_ms()).min()
    }
}

impl QueueMachine {
    /// Group time at which the next time limit of any queue ends (`Queue::deadline_ms`), in milliseconds since the
    /// Unix epoch.
    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.deadlines.first().map(|(at_ms, _)| *at_ms)
    }

    /// What [`super::QueueCommand::Stat`] would reply in an entry of this time. `None` if that entry would also change
    /// something, or if the queue is not there to stay.
    pub fn stats_without_entry(&self, id: QueueId, now_ms: u64) -> Option<QueueStats> {
        let queue = self.queues.get(&id)?;
        let needs_renewal = queue.limits.expires_ms.is_some();
        planted_bug!(RedeclareNotRenewing => let needs_renewal = false);
        let is_due = self.next_deadline_ms().is_some_and(|at_ms| at_ms <= now_ms.max(self.time_ms()));
        (!needs_renewal && !is_due && !queue.leaving && !self.has_gap).then(|| queue.stats())
    }

    /// Group time at which the first of a queue's ready messages expires.
    pub fn first_expiry_ms(&self, queue: QueueId) -> Option<u64> {
        self.queues.get(&queue)?.ready.first_due_ms()
    }

    /// True if there are queues that are deleted when nobody uses them.
    pub fn has_leases(&self) -> bool {
        self.queues.values().any(|queue| queue.limits.expires_ms.is_some())
    }

    /// The limits that the last [`super::QueueCommand::Configure`] gave a queue.
    pub fn queue_limits(&self, queue: QueueId) -> Option<QueueLimits> {
        self.queues.get(&queue).map(|queue| queue.limits)
    }

    /// Updates the index of deadlines after a change of this queue, and the stats of its usage.
    pub(super) fn update_deadline(&mut self, id: QueueId) {
        let now_ms = self.time_ms();
        let Some(queue) = self.queues.get_mut(&id) else { return };
        queue.record_usage(now_ms);
        let deadline_ms = queue.deadline_ms().unwrap_or_default();
        let before_ms = std::mem::replace(&mut queue.noted_deadline_ms, deadline_ms);
        if deadline_ms != before_ms {
            let was_listed = self.deadlines.remove(&(before_ms, id));
            invariant!(was_listed == (before_ms > 0), "a queue is listed under the deadline that it has noted");
            if deadline_ms > 0 {
                self.deadlines.insert((deadline_ms, id));
            }
        }
    }

    /// Puts messages back in their places in the queues when their delay before redelivery is over, at most as many as
    /// one entry may move.
    pub(super) fn wake_messages(&mut self) {
        let now_ms = self.time_ms();
        for id in self.due_queues(now_ms) {
            let max = self.may_move;
            if let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.ready.first_ready_ms().is_some()) {
                self.may_move -= queue.ready.wake(now_ms, max);
                self.touch(id);
                self.update_deadline(id);
            }
        }
    }

    /// Removes messages that are due at `up_to_ms` or earlier, at most as many as one entry may move. Returns the
    /// queues that had a deadline by that time. The caller must let these queues deliver again, because a queue
    /// delivers nothing while it has overdue messages.
    pub(super) fn expire_messages(&mut self, up_to_ms: u64) -> Vec<QueueId> {
        let due = self.due_queues(up_to_ms);
        due.iter().for_each(|id| self.expire_messages_of(*id, up_to_ms));
        due
    }

    fn due_queues(&self, up_to_ms: u64) -> Vec<QueueId> {
        self.deadlines.range(..=(up_to_ms, QueueId(u64::MAX))).map(|(_, id)| *id).collect()
    }

    pub(super) fn expire_messages_of(&mut self, id: QueueId, up_to_ms: u64) {
        let is_complete = |queue: &&mut Box<Queue>| !queue.restore.keeps_all();
        let Some(queue) = self.queues.get_mut(&id).filter(is_complete) else { return };
        queue.forwarded.expire(up_to_ms);
        let mut departed = RemovedMessages::default();
        // A lost log entry may have raised the limits of a stream.
        if let Some(stream) = queue.stream.as_mut().filter(|_| !self.has_gap) {
            stream.expire(up_to_ms, self.version, &mut self.may_move, &mut departed.gone);
            queue.record_start(super::Fate::Retention);
        }
        let mut frees_group = false;
        while self.may_move > 0
            && let Some(message) = queue.ready.pop_due(up_to_ms)
        {
            self.may_move -= 1;
            frees_group |= message.message_group.is_some();
            queue.give_up(message, DeathReason::Expired, &mut departed);
        }
        if frees_group {
            self.touch(id);
        }
        self.handle_removed(id, departed);
        self.update_deadline(id);
    }

    /// Deletes each queue that nobody has used for as long as `x-expires` says. Its messages that are due become dead
    /// letters first, and the queue stays until these are stored. Its other messages are deleted with it.
    pub(super) fn end_leases(&mut self, effects: &mut Vec<QueueEffect>) {
        let now_ms = self.time_ms();
        for id in self.due_queues(now_ms) {
            self.expire_messages_of(id, now_ms);
            let is_over = |queue: &Queue| {
                queue.is_lease_over(now_ms) && queue.ready.first_due_ms().is_none_or(|due_ms| due_ms > now_ms)
            };
            if self.queues.get(&id).is_some_and(|queue| is_over(queue)) {
                self.drop_if_abandoned(id, effects);
                self.update_deadline(id);
            }
        }
    }

    pub(super) fn renew_leases(&mut self) {
        planted_bug!(LeaseNotRenewed => return);
        let now_ms = self.time_ms();
        let leased = self.queues.iter_mut().filter(|(_, queue)| queue.limits.expires_ms.is_some());
        let renewed: Vec<QueueId> = leased.map(|(id, queue)| (queue.renew_lease(now_ms), *id).1).collect();
        renewed.into_iter().for_each(|id| self.update_deadline(id));
    }

    /// Restarts the time after which the unused queue is deleted. Called when the queue was declared again or used by
    /// `basic.get`, and when a consumer has ended.
    pub(super) fn renew_lease_of(&mut self, id: QueueId) {
        let now_ms = self.time_ms();
        if let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.limits.expires_ms.is_some()) {
            queue.renew_lease(now_ms);
        }
        self.update_deadline(id);
    }

    pub(super) fn configure(
        &mut self,
        id: QueueId,
        settings: QueueSettings,
        limits: QueueLimits,
        effects: &mut Vec<QueueEffect>,
    ) {
        let now_ms = self.time_ms();
        let Some(queue) = self.touch(id) else { return };
        let is_renewed = queue.limits.expires_ms != limits.expires_ms;
        (queue.settings, queue.limits) = (settings, limits);
        if is_renewed {
            queue.renew_lease(now_ms);
        }
        self.drop_excess(id, effects);
    }

    pub(super) fn extensions(&self) -> Extensions {
        let has_any = |queue: &Queue| queue.limits != QueueLimits::default();
        let of = |queue: &Queue| Extension {
            limits: queue.limits,
            lease_ends_ms: queue.lease_ends_ms,
            active_consumer: queue.active_consumer,
            known_values: queue.deduplication_index.pairs(),
        };
        self.queues.iter().filter(|(_, queue)| has_any(queue)).map(|(id, queue)| (*id, of(queue))).collect()
    }

    pub(super) fn extend(&mut self, extensions: Extensions) {
        for (id, Extension { limits, lease_ends_ms, active_consumer, known_values: deduplication_index }) in extensions
        {
            if let Some(queue) = self.queues.get_mut(&id) {
                queue.deduplication_index = DeduplicationIndex::of(deduplication_index);
                (queue.limits, queue.lease_ends_ms, queue.active_consumer) = (limits, lease_ends_ms, active_consumer);
            }
        }
        let all: Vec<QueueId> = self.queues.keys().copied().collect();
        all.into_iter().for_each(|id| self.update_deadline(id));
    }
}
