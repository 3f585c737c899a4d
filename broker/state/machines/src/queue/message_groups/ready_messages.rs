//! Holds the ready messages of all message groups of a queue, and decides when a group may deliver.

use super::compact_group_table::{Directory, MessageGroup};
use super::deterministic_slab::MessageGroupNumber;
use super::group_key::Grouping;
use super::round_robin::RoundRobin;
use crate::codec::Message;
use crate::ids::{ConsumerId, MessageRef};
use crate::packed_map::PackedMap;
use crate::queue::message_record::MessageRecord;
use crate::{impossible, planted_bug};
use std::collections::{BTreeMap, BTreeSet};

/// Who has taken a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::queue) enum Taker {
    Consumer(ConsumerId),
    /// A job, or a consumer of [`crate::queue::pause_and_move_messages`].
    Mover,
}

#[derive(Clone, Debug)]
pub(in crate::queue) struct GroupedMessages {
    pub(super) grouping: Grouping,
    /// Also those that wait for a retry, since they keep their places.
    pub(super) messages: PackedMap<MessageRecord>,
    pub(super) directory: Directory,
    pub(super) round_robin: RoundRobin,
    /// Messages without a group get every second delivery, so that neither kind starves the other.
    pub(super) is_ungrouped_next: bool,
    /// Groups whose turn came while their holder had no capacity. They go first when it has.
    pub(super) owed: BTreeSet<(ConsumerId, MessageGroupNumber)>,
    /// Derived: the consumer of each group with unacknowledged messages. Only kept if it may get further ones.
    pub(super) holders: BTreeMap<MessageGroupNumber, ConsumerId>,
    /// Derived: the messages that wait for a retry, by its time.
    pub(super) retries: BTreeMap<(u64, MessageRef), MessageGroupNumber>,
}

impl Grouping {
    pub(super) fn lets_deliver(&self, group: &MessageGroup) -> bool {
        group.waiting.len() > 0 && group.blockers == 0 && group.unacked < u32::from(self.max_unacked)
    }
}

impl GroupedMessages {
    pub(super) fn new(grouping: Grouping, seed: u64) -> GroupedMessages {
        GroupedMessages {
            grouping,
            messages: PackedMap::default().for_scattered_changes(),
            directory: Directory::new(seed),
            round_robin: RoundRobin::default(),
            is_ungrouped_next: false,
            owed: BTreeSet::new(),
            holders: BTreeMap::new(),
            retries: BTreeMap::new(),
        }
    }

    pub(in crate::queue) fn messages(&self) -> &PackedMap<MessageRecord> {
        &self.messages
    }

    /// Whether a group waits only for a consumer with capacity.
    pub(in crate::queue) fn has_next(&self) -> bool {
        !self.round_robin.is_empty()
    }

    /// Gives a new message its group, if it has one. It must be inserted next. A priority would let it overtake.
    pub(in crate::queue) fn assign(&mut self, held: MessageRecord, message: &Message) -> MessageRecord {
        let Some(name) = self.grouping.by.group_of(message) else { return held };
        MessageRecord { message_group: Some(self.directory.find_or_add(&name)), priority: 0, ..held }
    }

    /// Changes a group. It then joins or leaves the turns, and ends if it has no messages left.
    fn change(&mut self, number: MessageGroupNumber, change: impl FnOnce(&mut MessageGroup)) {
        let Some(group) = self.directory.get_mut(number) else {
            impossible!("a message group exists as long as its messages");
            return;
        };
        change(group);
        let may_deliver = self.grouping.lets_deliver(group);
        let mut is_owed = false;
        if let Some(&holder) = self.holders.get(&number) {
            if group.unacked == 0 {
                self.holders.remove(&number);
            }
            if group.unacked == 0 || !may_deliver {
                self.owed.remove(&(holder, number));
            }
            is_owed = self.owed.contains(&(holder, number));
        }
        match may_deliver && !is_owed {
            true => self.round_robin.join(number),
            false => self.round_robin.leave(number),
        }
        if !group.has_messages() {
            self.directory.remove(number);
            self.round_robin.shrink_to(self.directory.upper_bound());
        }
    }

    /// Adds a new message, or returns one to its place.
    pub(in crate::queue) fn insert(&mut self, message: MessageRecord) {
        self.messages.insert(message);
        self.list(&message);
    }

    pub(super) fn list(&mut self, message: &MessageRecord) {
        let Some(number) = message.message_group else { return };
        if message.ready_ms > 0 {
            self.retries.insert((message.ready_ms, message.at), number);
        }
        self.change(number, |group| {
            group.waiting.insert(message.at);
            group.blockers += u32::from(message.ready_ms > 0);
        });
    }

    /// Removes a message. Without a taker, it leaves the queue.
    pub(in crate::queue) fn remove(&mut self, at: &MessageRef, taker: Option<Taker>) -> Option<MessageRecord> {
        let message = self.messages.remove(at)?;
        let number = message.message_group?;
        if let Some(taker) = taker {
            self.count_taken(number, taker);
        }
        let was_blocker = message.ready_ms > 0 && self.retries.remove(&(message.ready_ms, *at)).is_some();
        self.change(number, |group| {
            group.waiting.remove(*at);
            group.blockers -= u32::from(was_blocker);
        });
        Some(message)
    }

    pub(super) fn count_taken(&mut self, number: MessageGroupNumber, taker: Taker) {
        let Some(group) = self.directory.get_mut(number) else { return };
        match taker {
            Taker::Mover => group.blockers += 1,
            Taker::Consumer(id) => {
                group.unacked += 1;
                if self.grouping.max_unacked > 1 {
                    self.holders.insert(number, id);
                }
            }
        }
    }

    /// Until [`GroupedMessages::settled`] is called for a mover.
    pub(in crate::queue) fn hold_back(&mut self, number: MessageGroupNumber) {
        self.change(number, |group| group.blockers += 1);
    }

    /// Ends a delivery. A message that returns must have been inserted before, or its group might end here.
    pub(in crate::queue) fn settled(&mut self, number: MessageGroupNumber, taker: Taker) {
        self.change(number, |group| match taker {
            Taker::Mover => group.blockers -= 1,
            Taker::Consumer(_) => group.unacked -= 1,
        });
    }

    /// Gives a waiting message other times.
    pub(in crate::queue) fn replace(&mut self, old: &MessageRecord, new: MessageRecord) {
        self.messages.insert(new);
        let Some(number) = self.retries.remove(&(old.ready_ms, old.at)) else { return };
        match new.ready_ms {
            0 => self.change(number, |group| group.blockers -= 1),
            ready_ms => drop(self.retries.insert((ready_ms, new.at), number)),
        }
    }

    /// The messages that wait for a retry, the earliest retry first.
    pub(in crate::queue) fn retried(&self) -> impl Iterator<Item = MessageRecord> {
        self.retries.keys().filter_map(|(_, at)| self.messages.get(at))
    }

    pub(in crate::queue) fn first_retry_ms(&self) -> Option<u64> {
        self.retries.first_key_value().map(|((ready_ms, _), _)| *ready_ms)
    }

    /// Ends the delays that are over by `now_ms`, at most `max` of them. Returns how many.
    pub(in crate::queue) fn wake(&mut self, now_ms: u64, max: usize) -> usize {
        let over: Vec<MessageRecord> =
            self.retried().take_while(|message| message.ready_ms <= now_ms).take(max).collect();
        over.iter().for_each(|message| self.replace(message, MessageRecord { ready_ms: 0, ..*message }));
        over.len()
    }

    /// Drops all waiting messages.
    pub(in crate::queue) fn purge(&mut self) {
        for number in std::mem::take(&mut self.retries).into_values() {
            self.change(number, |group| group.blockers -= 1);
        }
        self.messages = PackedMap::default().for_scattered_changes();
        (self.round_robin, self.owed) = Default::default();
        self.directory.purge();
    }

    /// The position of the message that a group delivers next.
    pub(super) fn next_of(&self, number: MessageGroupNumber) -> Option<MessageRef> {
        let first = self.directory.get(number)?.waiting.first()?;
        planted_bug!(GroupOvertaken => let first = self.first_undelivered(number, first).unwrap_or(first));
        Some(first)
    }

    pub(super) fn pop_next_group(&mut self) -> Option<MessageGroupNumber> {
        self.round_robin.pop(|number| self.directory.get(number)?.waiting.first())
    }
}
