//! Chooses the next consumer of a queue: by priority, and round robin within a priority.

use crate::codec::{Codec, DecodeError, Reader, Writer};
use crate::ids::ConsumerId;
use crate::{impossible, invariant};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// Consumers that may have capacity for a message, by descending priority, and in turn within a priority.
#[derive(Clone, Debug, Default)]
pub(super) struct Rotation {
    classes: BTreeMap<Reverse<i32>, PriorityClass>,
}

/// The consumers of one priority. Each has a number, so that a consumer can be removed without a search through all
/// others.
#[derive(Clone, Debug, Default)]
struct PriorityClass {
    /// The consumers with their numbers, in ascending order. `None` marks a consumer that was removed before its turn.
    line: VecDeque<(u64, Option<ConsumerId>)>,
    /// Number of `None` in `line`.
    left: usize,
    next: u64,
}

/// A consumer's place in the rotation: its number in its class, or `None` if it is not in the rotation. Snapshots
/// contain the rotation in order, and for each consumer only whether it has a place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RotationSlot(Option<u64>);

impl RotationSlot {
    pub(super) fn is_taken(self) -> bool {
        self.0.is_some()
    }
}

impl Codec for RotationSlot {
    fn encode(&self, out: &mut Writer) {
        self.is_taken().encode(out);
    }

    /// [`Rotation::places`] gives the real number later. Until then, the place has a number that no consumer has.
    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(RotationSlot(bool::decode(input)?.then_some(u64::MAX)))
    }
}

impl PriorityClass {
    fn push(&mut self, consumer: ConsumerId) -> u64 {
        let number = self.next;
        self.next += 1;
        self.line.push_back((number, Some(consumer)));
        number
    }

    fn pop(&mut self) -> Option<ConsumerId> {
        while let Some((_, consumer)) = self.line.pop_front() {
            if consumer.is_some() {
                return consumer;
            }
            self.left -= 1;
        }
        invariant!(self.left == 0, "an empty line has no vacant slots");
        None
    }

    fn remove(&mut self, number: u64) {
        let Ok(at) = self.line.binary_search_by_key(&number, |(number, _)| *number) else {
            impossible!("a consumer's slot is in the line of its priority");
            return;
        };
        if self.line[at].1.take().is_none() {
            impossible!("a slot is given up once");
            return;
        }
        self.left += 1;
        if self.left > self.line.len() / 2 {
            self.line.retain(|(_, consumer)| consumer.is_some());
            self.left = 0;
        }
    }

    fn len(&self) -> usize {
        self.line.len() - self.left
    }

    fn consumers(&self) -> impl Iterator<Item = &ConsumerId> {
        self.line.iter().filter_map(|(_, consumer)| consumer.as_ref())
    }
}

impl Rotation {
    /// Puts a consumer at the end of its class.
    pub(super) fn push(&mut self, priority: i32, consumer: ConsumerId) -> RotationSlot {
        RotationSlot(Some(self.classes.entry(Reverse(priority)).or_default().push(consumer)))
    }

    /// Takes the next consumer. An emptied class stays until [`Rotation::tidy`], since its consumer usually returns
    /// immediately.
    pub(super) fn next(&mut self) -> Option<ConsumerId> {
        self.classes.values_mut().find_map(PriorityClass::pop)
    }

    pub(super) fn tidy(&mut self) {
        self.classes.retain(|_, class| class.len() > 0);
    }

    /// Removes a consumer from its place, if it has one.
    pub(super) fn remove(&mut self, priority: i32, place: RotationSlot) {
        if let (Some(class), Some(number)) = (self.classes.get_mut(&Reverse(priority)), place.0) {
            class.remove(number);
        }
        self.tidy();
    }

    /// The consumer whose turn it is, and its priority.
    pub(super) fn first(&self) -> Option<(i32, ConsumerId)> {
        self.classes.iter().find_map(|(Reverse(priority), class)| Some((*priority, *class.consumers().next()?)))
    }

    /// All consumers in the rotation and their places.
    pub(super) fn places(&self) -> impl Iterator<Item = (ConsumerId, RotationSlot)> {
        let line = self.classes.values().flat_map(|class| &class.line);
        line.filter_map(|(number, consumer)| Some(((*consumer)?, RotationSlot(Some(*number)))))
    }
}

impl Codec for Rotation {
    fn encode(&self, out: &mut Writer) {
        let classes: Vec<_> = self.classes.iter().filter(|(_, class)| class.len() > 0).collect();
        out.varint(classes.len() as u64);
        for (Reverse(priority), class) in classes {
            priority.encode(out);
            out.varint(class.len() as u64);
            for consumer in class.consumers() {
                consumer.encode(out);
            }
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let classes: Vec<(i32, Vec<ConsumerId>)> = Codec::decode(input)?;
        let mut rotation = Rotation::default();
        for (priority, consumers) in classes {
            let class = rotation.classes.entry(Reverse(priority)).or_default();
            for consumer in consumers {
                class.push(consumer);
            }
        }
        Ok(rotation)
    }
}
