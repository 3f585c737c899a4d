//! Chooses the consumer for the next message in a queue whose messages are grouped by key for ordered delivery.
//!
//! A group belongs to a consumer, its *holder*, only while that consumer has unacknowledged messages of the group. So
//! there is nothing to rebalance.

use super::deterministic_slab::MessageGroupNumber;
use super::group_key::Grouping;
use super::ready_messages::{GroupedMessages, Taker};
use crate::ids::{ConsumerId, QueueId};
use crate::planted_bug;
use crate::queue::consumer::Consumer;
use crate::queue::effect::QueueEffect;
use crate::queue::machine::QueueMachine;
use crate::queue::message_record::MessageRecord;
use crate::queue::state::Queue;
use std::ops::Bound;

enum NextDispatch {
    Ungrouped,
    /// Any consumer may get the group's next message.
    Free(MessageGroupNumber),
    Held(MessageGroupNumber, ConsumerId),
}

impl Queue {
    pub(in crate::queue) fn dispatch_to_groups(&mut self, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        self.deliver_owed(now_ms, effects);
        while self.rate_allowance() > 0
            && let Some(next) = self.next_with_capacity()
            && let Some(dispatch) = self.next_dispatch()
        {
            let (id, message) = match dispatch {
                NextDispatch::Ungrouped => (next, self.ready.pop()),
                NextDispatch::Free(group) => (next, self.take_from(group, next)),
                NextDispatch::Held(group, holder) if self.has_capacity(&holder) => {
                    (holder, self.take_from(group, holder))
                }
                NextDispatch::Held(group, holder) => {
                    self.owe(group, holder);
                    continue;
                }
            };
            effects.extend(message.and_then(|message| self.deliver_to(id, message, now_ms)));
        }
        self.rotation.tidy();
    }

    /// The message for a `basic.get`, which is a consumer of its own.
    pub(in crate::queue) fn get_from_groups(&mut self, id: ConsumerId) -> Option<MessageRecord> {
        loop {
            match self.next_dispatch()? {
                NextDispatch::Ungrouped => return self.ready.pop(),
                NextDispatch::Free(group) => return self.take_from(group, id),
                NextDispatch::Held(group, holder) => self.owe(group, holder),
            }
        }
    }

    fn next_dispatch(&mut self) -> Option<NextDispatch> {
        let has_ungrouped = !self.ready.is_empty();
        let line = self.ready.grouped.as_mut()?;
        if has_ungrouped && (line.is_ungrouped_next || !line.has_next()) {
            line.is_ungrouped_next = false;
            return Some(NextDispatch::Ungrouped);
        }
        let group = line.pop_next_group()?;
        line.is_ungrouped_next = true;
        let holder = line.holders.get(&group);
        planted_bug!(GroupShared => let holder = None);
        Some(holder.map_or(NextDispatch::Free(group), |holder| NextDispatch::Held(group, *holder)))
    }

    fn take_from(&mut self, group: MessageGroupNumber, id: ConsumerId) -> Option<MessageRecord> {
        let at = self.ready.grouped.as_ref()?.next_of(group)?;
        self.ready.remove_grouped(&at, Some(Taker::Consumer(id)))
    }

    /// A cancelled holder gets nothing more. Its groups join the turns again when it settles.
    fn owe(&mut self, group: MessageGroupNumber, holder: ConsumerId) {
        let is_subscribed = self.consumers.get(&holder).is_some_and(|consumer| !consumer.cancelled);
        if let Some(line) = self.ready.grouped.as_mut().filter(|_| is_subscribed) {
            line.owed.insert((holder, group));
        }
    }

    fn deliver_owed(&mut self, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        let mut from = Bound::Unbounded;
        while self.rate_allowance() > 0
            && let Some(line) = &mut self.ready.grouped
            && let Some(&(holder, group)) = line.owed.range((from, Bound::Unbounded)).next()
        {
            if self.consumers.get(&holder).is_some_and(Consumer::has_capacity) {
                line.owed.remove(&(holder, group));
                effects.extend(self.take_from(group, holder).and_then(|it| self.deliver_to(holder, it, now_ms)));
            } else {
                from = Bound::Excluded((holder, MessageGroupNumber::MAX));
            }
        }
    }
}

impl QueueMachine {
    pub fn grouping(&self, queue: QueueId) -> Option<&Grouping> {
        Some(&self.queues.get(&queue)?.ready.grouped.as_ref()?.grouping)
    }

    pub fn has_message_groups(&self) -> bool {
        self.queues.values().any(|queue| queue.ready.grouped.is_some())
    }

    pub(in crate::queue) fn group_messages(&mut self, queue: QueueId, grouping: Grouping) {
        let seed = self.time_ms;
        if let Some(queue) = self.queues.get_mut(&queue).filter(|queue| queue.ready.grouped.is_none()) {
            queue.ready.attach(Some(Box::new(GroupedMessages::new(grouping, seed))));
        }
    }
}
