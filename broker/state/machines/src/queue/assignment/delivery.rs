//! Delivers what a queue's leader has assigned, serves an exclusive consumer, and ends drains.
//!
//! Other commands may come between the leader's decision and its entry, so all but the selector is checked again.

use super::group_owners::Membership;
use crate::codec::{codec_enum, codec_struct};
use crate::ids::{ConsumerId, QueueId};
use crate::queue::state::Queue;
use crate::queue::{Bookmark, QueueEffect, QueueMachine, QueueReply};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// In the order of delivery.
    pub(super) picks: Vec<Pick>,
    /// The consumers for which the queue has nothing else, with the tickets of their drains.
    pub(super) exhausted: Vec<(ConsumerId, u64)>,
    /// The number of the leader's change log, which counts this assignment.
    pub(super) log: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pick {
    pub(super) consumer: ConsumerId,
    pub(super) message: Bookmark,
    pub(super) membership: Option<Membership>,
}

/// Its ticket is the index of the entry that began it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Drain {
    Searching {
        ticket: u64,
    },
    /// Kept for a gateway that has missed the effect.
    Ended {
        ticket: u64,
        last: u64,
        is_final: bool,
    },
}

codec_struct! {
    Assignment { picks, exhausted, log }
    Pick { consumer, message, membership }
}
codec_enum!(Drain, "state of a drain" { 1 => Searching { ticket }, 2 => Ended { ticket, last, is_final } });

impl Queue {
    /// How many messages the rules, the rate and its credit let a consumer have now.
    pub(super) fn capacity_of(&self, id: &ConsumerId) -> u64 {
        let exclusive = self.rules.as_ref().and_then(|rules| rules.exclusive.first());
        let is_served = self.paused_since_ms.is_none() && exclusive.is_none_or(|first| first == id);
        let credit =
            match self.consumers.get(id).filter(|it| is_served && it.has_capacity() && !self.movers.contains(id)) {
                None => 0,
                Some(it) if it.prefetch == 0 => it.credit_to - it.last,
                Some(it) => (it.credit_to - it.last).min(u64::from(it.prefetch) - it.unacked.len() as u64),
            };
        credit.min(self.rate_allowance())
    }

    /// Takes the place of the usual dispatch while rules are in effect.
    pub(in crate::queue) fn dispatch_by_rules(&mut self, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        let rules = self.rules.as_ref().filter(|rules| !rules.needs_leader());
        let Some(&exclusive) = rules.and_then(|rules| rules.exclusive.first()) else { return };
        while self.has_capacity(&exclusive)
            && self.rate_allowance() > 0
            && let Some(message) = self.ready.pop()
        {
            effects.extend(self.deliver_to(exclusive, message, now_ms));
        }
    }

    /// Called after each dispatch of a queue with rules.
    pub(in crate::queue) fn follow_rules(&mut self, logs: &mut u64, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        let Some(rules) = &self.rules else { return };
        let needs_leader = rules.needs_leader();
        let over = rules.drains.iter().filter_map(|(id, drain)| match drain {
            Drain::Searching { ticket } if !needs_leader || self.capacity_of(id) == 0 => Some((*id, *ticket)),
            _ => None,
        });
        for (id, ticket) in Vec::from_iter(over) {
            effects.extend(self.end_drain(id, ticket, now_ms));
        }
        effects.extend(needs_leader.then_some(QueueEffect::AssignmentDue { queue: self.id }));
        self.update_change_log(logs);
        self.drop_unused_rules();
    }

    /// `None` if the drain need not wait for the leader.
    pub(in crate::queue) fn begin_drain(&mut self, id: ConsumerId, ticket: u64) -> Option<QueueReply> {
        crate::planted_bug!(DrainedBeforeSearch => return None);
        let may_get_more = !self.ready.is_empty() && self.capacity_of(&id) > 0;
        let rules = self.rules.as_mut().filter(|rules| rules.needs_leader() && may_get_more)?;
        rules.drains.insert(id, Drain::Searching { ticket });
        Some(QueueReply::Searching { ticket })
    }

    fn end_drain(&mut self, consumer: ConsumerId, ticket: u64, now_ms: u64) -> Option<QueueEffect> {
        let QueueReply::Drained { last, is_final } = self.drained(&consumer, now_ms)? else { return None };
        let drain = self.rules.as_mut()?.drains.get_mut(&consumer).filter(|it| **it == Drain::Searching { ticket })?;
        *drain = Drain::Ended { ticket, last, is_final };
        self.credit(&consumer, 0);
        Some(QueueEffect::DrainEnded { consumer, ticket, last, is_final })
    }

    pub(in crate::queue) fn assign(&mut self, assignment: Assignment, now_ms: u64, effects: &mut Vec<QueueEffect>) {
        let mut is_whole = true;
        for pick in assignment.picks {
            if let Some(delivery) = self.deliver_pick(pick, now_ms) {
                effects.push(delivery);
                continue;
            }
            // The cursors of other consumers have passed the message, and perhaps more of its group.
            is_whole = false;
            if let Some((message, log)) = self.ready.get(pick.message).zip(self.ready.changes.as_mut()) {
                log.add(&message);
            }
            if pick.membership.is_some() {
                self.log_released_groups();
            }
        }
        for (id, ticket) in assignment.exhausted.into_iter().filter(|_| is_whole) {
            effects.extend(self.end_drain(id, ticket, now_ms));
        }
        if let Some(log) = self.ready.changes.as_mut().filter(|log| log.number == assignment.log) {
            log.assignments += 1;
        }
    }

    fn deliver_pick(&mut self, Pick { consumer, message, membership }: Pick, now_ms: u64) -> Option<QueueEffect> {
        let rules = self.rules.as_ref().filter(|rules| rules.needs_leader())?;
        let membership = membership.filter(|_| rules.keeps_groups());
        let is_foreign = membership.and_then(|it| rules.owners.of(it.group)).is_some_and(|owner| owner != consumer);
        if is_foreign || self.capacity_of(&consumer) == 0 || self.ready.get(message)?.is_overdue(now_ms) {
            return None;
        }
        let record = self.ready.remove(message.priority, &message.at)?;
        let delivery = self.deliver_to(consumer, record, now_ms);
        if let Some((membership, rules)) = membership.zip(self.rules.as_mut())
            && rules.owners.record(membership, consumer, &self.consumers)
        {
            self.log_released_groups();
        }
        delivery
    }
}

impl QueueMachine {
    pub fn is_ready(&self, queue: QueueId, message: Bookmark) -> bool {
        self.queues.get(&queue).is_some_and(|queue| queue.ready.get(message).is_some())
    }

    pub(in crate::queue) fn ended_drains(&self) -> impl Iterator<Item = QueueEffect> {
        self.delivery_rules().flat_map(|(_, rules)| &rules.drains).filter_map(|(&consumer, drain)| match *drain {
            Drain::Ended { ticket, last, is_final } => {
                Some(QueueEffect::DrainEnded { consumer, ticket, last, is_final })
            }
            Drain::Searching { .. } => None,
        })
    }
}
