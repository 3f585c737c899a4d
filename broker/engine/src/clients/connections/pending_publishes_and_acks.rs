//! Tracks which publishes, acknowledgements and rejections of an AMQP channel are still in progress. This lets the
//! broker delay its reply to a later request until they have completed.

use std::collections::{BTreeMap, VecDeque};

use holdfast_machines::time::Instant;

/// With this many slots and only a few open items, an [`InFlight`] moves the open items to `aside`. Otherwise, one item
/// that never ends would keep all later slots in memory.
const MANY: usize = 1024;

/// Tells whether all publishes, or settlements, of a channel before a certain one have ended. These items are numbered
/// 0, 1, 2 …, and may end in any order. An item ends with the last of its parts, for example one for each target queue.
///
/// Items nearly always end in order, so they are kept in a row of slots.
#[derive(Debug, Default)]
pub(crate) struct InFlight {
    /// Open items that were moved out of the row, by their numbers, which are below `base`.
    aside: BTreeMap<u64, Item>,
    /// The number of the item in the first slot.
    base: u64,
    /// The items from `base` on.
    slots: VecDeque<Item>,
    /// How many items in the row are open.
    open: usize,
}

#[derive(Debug)]
struct Item {
    /// 0 if the item has ended.
    open_parts: u32,
    began: Instant,
}

impl InFlight {
    /// Adds an item with this many parts, and returns its number.
    pub(crate) fn begin(&mut self, parts: u32) -> u64 {
        self.begin_timed(parts, Instant::default())
    }

    /// The same for an item that ends with [`Self::end_timed_part`].
    pub(crate) fn begin_timed(&mut self, parts: u32, now: Instant) -> u64 {
        self.slots.push_back(Item { open_parts: parts, began: now });
        self.open += usize::from(parts > 0);
        let number = self.next() - 1;
        self.pop_ended();
        if self.slots.len() >= MANY && self.open <= self.slots.len() / 8 {
            self.set_aside();
        }
        number
    }

    fn pop_ended(&mut self) {
        while self.slots.front().is_some_and(|item| item.open_parts == 0) {
            self.slots.pop_front();
            self.base += 1;
        }
        // A channel gives the memory of a burst back.
        if self.slots.is_empty() {
            self.slots.shrink_to(MANY);
        }
    }

    /// Moves all open items out of the row. Each slot is visited only once, because the row is then empty.
    fn set_aside(&mut self) {
        let next = self.next();
        let slots = (self.base..).zip(std::mem::take(&mut self.slots));
        self.aside.extend(slots.filter(|(_, item)| item.open_parts > 0));
        (self.base, self.open) = (next, 0);
    }

    /// Ends `parts` of an item. If this has ended the item, returns when it began.
    fn take(&mut self, number: u64, parts: u32) -> Option<Instant> {
        let Some(at) = number.checked_sub(self.base) else {
            let left = &mut self.aside.get_mut(&number)?.open_parts;
            *left = left.saturating_sub(parts);
            return if *left == 0 { self.aside.remove(&number).map(|item| item.began) } else { None };
        };
        let item = self.slots.get_mut(at as usize).filter(|item| item.open_parts > 0)?;
        item.open_parts = item.open_parts.saturating_sub(parts);
        let began = (item.open_parts == 0).then_some(item.began)?;
        self.open -= 1;
        self.pop_ended();
        Some(began)
    }

    /// Ends an item with all its parts. Returns true if it had not ended before.
    pub(crate) fn fail(&mut self, number: u64) -> bool {
        self.take(number, u32::MAX).is_some()
    }

    /// Returns true if it was the last part.
    pub(crate) fn end_part(&mut self, number: u64) -> bool {
        self.end_timed_part(number).is_some()
    }

    /// If it was the last part, returns when the item began.
    pub(crate) fn end_timed_part(&mut self, number: u64) -> Option<Instant> {
        self.take(number, 1)
    }

    /// The number of the next item.
    pub(crate) fn next(&self) -> u64 {
        self.base + self.slots.len() as u64
    }

    /// How many items have not ended.
    pub(crate) fn open(&self) -> u64 {
        (self.aside.len() + self.open) as u64
    }

    /// Tells whether every item below `number` has ended.
    pub(crate) fn ended_below(&self, number: u64) -> bool {
        self.aside.first_key_value().map_or(self.base, |(first, _)| *first) >= number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishes_in_flight_may_end_in_any_order() {
        let mut flight = InFlight::default();
        let (first, second, third) = (flight.begin(2), flight.begin(1), flight.begin(2));
        let barrier = third;
        assert_eq!(flight.open(), 3);
        assert!(flight.end_part(second));
        assert!(!flight.end_part(first));
        assert!(!flight.ended_below(barrier));
        assert!(flight.end_part(first));
        assert!(flight.ended_below(barrier));
        assert!(!flight.ended_below(flight.next()));
        assert_eq!(flight.open(), 1);
        assert!(!flight.end_part(first), "what has ended stays so");
        assert!(!flight.fail(first));
        assert!(flight.fail(third), "it fails with its first part");
        assert!(!flight.end_part(third));
        assert!(flight.ended_below(flight.next()));
    }

    #[test]
    fn a_publish_that_never_ends_keeps_no_later_ones_in_memory() {
        let mut flight = InFlight::default();
        let mut stuck = Vec::new();
        for round in 0..200_000 {
            let number = flight.begin(2);
            assert_eq!(number, round);
            assert!(!flight.end_part(number));
            match round % 50_000 {
                7 => stuck.push(number),
                _ => assert!(flight.end_part(number)),
            }
        }
        assert!(flight.slots.len() + flight.aside.len() <= MANY + stuck.len());
        assert!(flight.slots.capacity() <= 2 * MANY);
        assert!(!flight.end_part(8) && !flight.fail(8), "it has ended");
        for (at, number) in stuck.iter().enumerate() {
            assert!(flight.ended_below(*number) && !flight.ended_below(number + 1));
            assert!(if at % 2 == 0 { flight.end_part(*number) } else { flight.fail(*number) });
            assert!(!flight.end_part(*number));
        }
        assert!(flight.ended_below(flight.next()));
    }
}
