//! Records where message bodies are on disk after their Raft log entries have been compacted.
//!
//! A *body* is a payload that is kept after that compaction. There may be many millions, so each location is packed
//! into about four bytes.

use std::iter::Peekable;

use holdfast_journal::Location;
use holdfast_machines::packed_map::{Packed, PackedMap, Record, difference, follow, put_varint};

/// The index of a payload below the prefix, and its place on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PlacedBody {
    pub index: u64,
    pub location: Location,
}

pub(crate) type Bodies = PackedMap<PlacedBody>;

impl Record for PlacedBody {
    type Key = u64;

    fn key(&self) -> u64 {
        self.index
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        let (then, now) = (before.location, self.location);
        let other_segment = u64::from(then.segment != now.segment);
        put_varint(difference(before.index, self.index) << 1 | other_segment, out);
        if other_segment == 1 {
            put_varint(difference(u64::from(then.segment), u64::from(now.segment)), out);
        }
        put_varint(difference(u64::from(then.len), u64::from(now.len)), out);
        // Records follow each other on disk, so each begins about where the previous record ends.
        put_varint(difference(u64::from(then.offset) + u64::from(then.len), u64::from(now.offset)), out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        let head = input.varint()?;
        let then = before.location;
        let segment = if head & 1 == 1 { input.follow32(then.segment)? } else { then.segment };
        let len = input.follow32(then.len)?;
        let offset = u32::try_from(follow(u64::from(then.offset) + u64::from(then.len), input.varint()?)).ok()?;
        Some(PlacedBody { index: follow(before.index, head >> 1), location: Location { segment, offset, len } })
    }
}

pub(crate) fn total_bytes(bodies: impl IntoIterator<Item = PlacedBody>) -> u64 {
    bodies.into_iter().map(|body| u64::from(body.location.len)).sum()
}

/// Updates the place of a payload that the journal has moved, unless the payload was replaced since.
pub(crate) fn move_body(bodies: &mut Bodies, index: u64, from: Location, to: Location) {
    if bodies.get(&index).is_some_and(|body| body.location == from) {
        bodies.insert(PlacedBody { index, location: to });
    }
}

/// Tells whether `bodies` has each payload in `indexes` that is at or below the prefix. `indexes` ascend.
pub(crate) fn has_bodies(bodies: &Bodies, prefix: u64, indexes: &[u64]) -> bool {
    let mut bodies = Seeker::new(bodies.iter());
    indexes.iter().take_while(|index| **index <= prefix).all(|index| bodies.seek(*index).is_some())
}

/// Walking over more indexes than this may take longer than a new search.
const MAX_WALK: u64 = 128;

/// Returns a look-up for indexes in any order. It goes on from the last index if the next one follows closely, whereas
/// [`PackedMap::get`] unpacks its block from the start each time.
pub(crate) fn finder(bodies: &Bodies) -> impl FnMut(u64) -> Option<Location> {
    let (mut last, mut seeker) = (0u64, None);
    move |index: u64| {
        if index <= last || index - last > MAX_WALK {
            seeker = None;
        }
        last = index;
        seeker.get_or_insert_with(move || Seeker::new(bodies.from(index))).seek(index)
    }
}

/// Looks up many ascending indexes in one pass.
pub(crate) struct Seeker<I: Iterator<Item = PlacedBody>>(Peekable<I>);

impl<I: Iterator<Item = PlacedBody>> Seeker<I> {
    pub fn new(bodies: I) -> Self {
        Self(bodies.peekable())
    }

    /// Returns the payload's place, if it has one. `index` must be above the index of the last call.
    pub fn seek(&mut self, index: u64) -> Option<Location> {
        while self.0.next_if(|body| body.index < index).is_some() {}
        self.0.next_if(|body| body.index == index).map(|body| body.location)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finder_takes_indexes_in_any_order() {
        let mut bodies = Bodies::default();
        for offset in (3..6_000u32).step_by(3) {
            bodies.insert(PlacedBody { index: u64::from(offset), location: Location { segment: 1, offset, len: 2 } });
        }
        let mut find = finder(&bodies);
        for index in (0..1_000u64).chain([999, 999, 6, 4_500, 4_503, 9_000, 5_997, 0, 3]) {
            assert_eq!(find(index), bodies.get(&index).map(|body| body.location), "{index}");
        }
    }
}
