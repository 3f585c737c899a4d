//! A compact set of the sequence numbers of dead-lettered messages.
//!
//! Millions of these messages may be waiting because their target queue is full, so each number takes only about a
//! byte.

use holdfast_machines::packed_map::{Packed, PackedMap, Record, difference, follow, put_varint};

#[derive(Clone, Copy, Debug, Default)]
struct Number(u64);

impl Record for Number {
    type Key = u64;

    fn key(&self) -> u64 {
        self.0
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        put_varint(difference(before.0, self.0), out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        Some(Number(follow(before.0, input.varint()?)))
    }
}

#[derive(Default)]
pub(super) struct NumberSet(PackedMap<Number>);

impl NumberSet {
    /// Returns true if the number is new.
    pub(super) fn insert(&mut self, number: u64) -> bool {
        let before = self.0.len();
        self.0.insert(Number(number));
        self.0.len() > before
    }

    pub(super) fn remove(&mut self, number: u64) {
        if self.contains(number) {
            self.0.remove(&number);
        }
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.0.get(&number).is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// In ascending order.
    pub(super) fn iter(&self) -> impl Iterator<Item = u64> {
        self.0.iter().map(|number| number.0)
    }
}
