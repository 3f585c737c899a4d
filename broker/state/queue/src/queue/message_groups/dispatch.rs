//! Which consumer gets the next message of a queue with groups. A group belongs to a consumer, its *holder*, only while
//! that has unacknowledged messages of it, so there is nothing to rebalance.

use super::line::{GroupedLine, Taker};
use super::naming::Grouping;
use super::numbered::GroupNumber;
use crate::ids::{ConsumerId, QueueId};
use crate::planted_bug;
use crate::queue::consumer::Consumer;
use crate::queue::effect::QueueEffect;
use crate::queue::held::Held;
use crate::queue::machine::QueueMachine;
use crate::queue::state::Queue;
use std::ops::Bound;

enum Turn {
    Ungrouped,
    /// Any consumer may get the group's next message.
    Free(GroupNumber),
    Held(GroupNumber, ConsumerId),
}

impl Queue {
    pub(in crate::queue) fn dispatch_to_groups(&mut self, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        self.deliver_owed(now_ms, effects);
        while let Some(next) = self.next_with_room()
            && let Some(turn) = self.next_turn()
        {
            let (id, message) = match turn {
                Turn::Ungrouped => (next, self.ready.pop()),
                Turn::Free(group) => (next, self.take_from(group, next)),
                Turn::Held(group, holder) if self.has_room(&holder) => (holder, self.take_from(group, holder)),
                Turn::Held(group, holder) => {
                    self.owe(group, holder);
                    continue;
                }
            };
            effects.extend(message.and_then(|message| self.hand_to(id, message, now_ms)));
        }
        self.rotation.tidy();
    }

    /// The message for a `basic.get`, which is a consumer of its own.
    pub(in crate::queue) fn get_from_groups(&mut self, id: ConsumerId) -> Option<Held> {
        loop {
            match self.next_turn()? {
                Turn::Ungrouped => return self.ready.pop(),
                Turn::Free(group) => return self.take_from(group, id),
                Turn::Held(group, holder) => self.owe(group, holder),
            }
        }
    }

    fn next_turn(&mut self) -> Option<Turn> {
        let has_ungrouped = !self.ready.is_empty();
        let line = self.ready.grouped.as_mut()?;
        if has_ungrouped && (line.is_turn_of_ungrouped || !line.has_next()) {
            line.is_turn_of_ungrouped = false;
            return Some(Turn::Ungrouped);
        }
        let group = line.pop_turn()?;
        line.is_turn_of_ungrouped = true;
        let holder = line.holders.get(&group);
        planted_bug!(GroupShared => let holder = None);
        Some(holder.map_or(Turn::Free(group), |holder| Turn::Held(group, *holder)))
    }

    fn take_from(&mut self, group: GroupNumber, id: ConsumerId) -> Option<Held> {
        let at = self.ready.grouped.as_ref()?.next_of(group)?;
        self.ready.remove_grouped(&at, Some(Taker::Consumer(id)))
    }

    /// A cancelled holder gets nothing more. Its groups join the turns again when it settles.
    fn owe(&mut self, group: GroupNumber, holder: ConsumerId) {
        let is_subscribed = self.consumers.get(&holder).is_some_and(|consumer| !consumer.cancelled);
        if let Some(line) = self.ready.grouped.as_mut().filter(|_| is_subscribed) {
            line.owed.insert((holder, group));
        }
    }

    fn deliver_owed(&mut self, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        let mut from = Bound::Unbounded;
        while let Some(line) = &mut self.ready.grouped
            && let Some(&(holder, group)) = line.owed.range((from, Bound::Unbounded)).next()
        {
            if self.consumers.get(&holder).is_some_and(Consumer::has_room) {
                line.owed.remove(&(holder, group));
                effects.extend(self.take_from(group, holder).and_then(|it| self.hand_to(holder, it, now_ms)));
            } else {
                from = Bound::Excluded((holder, GroupNumber::MAX));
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
            queue.ready.attach(Some(Box::new(GroupedLine::new(grouping, seed))));
        }
    }
}
