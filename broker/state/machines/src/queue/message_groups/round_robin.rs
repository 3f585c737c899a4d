//! Delivers from a queue's message groups in round-robin order, one message per group. A message group is the set of
//! messages with the same group key.
//!
//! Within a round, the oldest message goes first. A log entry holds many messages and is read as a whole, so in any
//! other order, a backlog on disk would cost one read for each message.

use super::deterministic_slab::MessageGroupNumber;
use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::ids::MessageRef;

/// Limits the time that it takes to sort a round. Further groups are first in the next one.
const MAX_IN_ROUND: usize = 16_384;

/// The numbers of a group's neighbours in the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Link {
    before: u32,
    after: u32,
}

const ABSENT: Link = Link { before: u32::MAX, after: u32::MAX };
/// Comes before the first group, and after the last.
const END: u32 = 0;

/// A linked list, because a group leaves from anywhere when its last message expires.
#[derive(Clone, Debug)]
pub(super) struct RoundRobin {
    /// By the number of the group.
    links: Vec<Link>,
    left_in_round: u32,
}

impl Default for RoundRobin {
    fn default() -> RoundRobin {
        RoundRobin { links: vec![Link { before: END, after: END }], left_in_round: 0 }
    }
}

impl RoundRobin {
    fn after(&self, number: u32) -> Option<MessageGroupNumber> {
        MessageGroupNumber::new(self.links[number as usize].after)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = MessageGroupNumber> {
        std::iter::successors(self.after(END), |group| self.after(group.get()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.after(END).is_none()
    }

    pub(super) fn contains(&self, group: MessageGroupNumber) -> bool {
        self.links.get(group.get() as usize).is_some_and(|link| *link != ABSENT)
    }

    fn connect(&mut self, before: u32, after: u32) {
        self.links[before as usize].after = after;
        self.links[after as usize].before = before;
    }

    /// Adds a group at the end, unless it has a place.
    pub(super) fn join(&mut self, group: MessageGroupNumber) {
        if !self.contains(group) {
            self.links.resize(self.links.len().max(group.get() as usize + 1), ABSENT);
            self.connect(self.links[END as usize].before, group.get());
            self.connect(group.get(), END);
        }
    }

    pub(super) fn leave(&mut self, group: MessageGroupNumber) {
        if self.contains(group) {
            let Link { before, after } = std::mem::replace(&mut self.links[group.get() as usize], ABSENT);
            self.connect(before, after);
        }
    }

    /// Takes the group whose turn it is. `next_of` gives the position of a group's next message.
    pub(super) fn pop(
        &mut self,
        next_of: impl Fn(MessageGroupNumber) -> Option<MessageRef>,
    ) -> Option<MessageGroupNumber> {
        if self.left_in_round == 0 {
            self.begin_round(next_of);
        }
        let group = self.after(END)?;
        self.leave(group);
        self.left_in_round -= 1;
        Some(group)
    }

    fn begin_round(&mut self, next_of: impl Fn(MessageGroupNumber) -> Option<MessageRef>) {
        let mut round: Vec<_> = self.iter().take(MAX_IN_ROUND).map(|group| (next_of(group), group.get())).collect();
        let Some((_, last)) = round.last() else { return };
        let mut after = self.links[*last as usize].after;
        round.sort_unstable();
        for (_, group) in round.iter().rev() {
            self.connect(*group, after);
            after = *group;
        }
        self.connect(END, after);
        self.left_in_round = round.len() as u32;
    }

    /// Frees the memory for numbers above `upper_bound`, which no group has.
    pub(super) fn shrink_to(&mut self, upper_bound: usize) {
        self.links.truncate(upper_bound + 1);
        if self.links.len() < self.links.capacity() / 8 {
            self.links.shrink_to(self.links.len() * 2);
        }
    }
}

impl Codec for RoundRobin {
    fn encode(&self, out: &mut Writer) {
        self.left_in_round.encode(out);
        Vec::from_iter(self.iter()).encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut round_robin = RoundRobin { left_in_round: Codec::decode(input)?, ..RoundRobin::default() };
        Vec::decode(input)?.into_iter().for_each(|group| round_robin.join(group));
        Ok(round_robin)
    }
}
