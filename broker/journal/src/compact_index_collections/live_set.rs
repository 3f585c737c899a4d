//! A compact set of the log indexes whose records a Raft group still needs (its *live* records), with the approximate
//! size of each record.

use crate::compact_index_collections::large_map_alias::LargeMap;
use crate::compact_index_collections::range_set::RangeSet;
use crate::format::record::RECORD_HEADER_BYTES;

/// The approximate size of a record, in one byte: the binary exponent and three more bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordSize(u8);

impl RecordSize {
    /// Rounds to one of the two nearest sizes, depending on the index, so that the errors of many equal records cancel
    /// out. Otherwise their sum could be off by a sixteenth, which is most of the garbage on a full volume.
    pub(crate) fn dithered(index: u64, payload_bytes: u32) -> Self {
        let bytes = u64::from(payload_bytes) + RECORD_HEADER_BYTES as u64;
        let nearest = Self::of_payload(payload_bytes);
        let other = Self(if nearest.bytes() > bytes { nearest.0 - 1 } else { nearest.0.saturating_add(1) });
        // Multiples of the golden ratio are spread evenly.
        let fraction = index.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 48;
        let drawn = (fraction * other.bytes().abs_diff(nearest.bytes())) >> 16;
        if drawn < bytes.abs_diff(nearest.bytes()) { other } else { nearest }
    }

    /// The error is at most a sixteenth.
    fn of_payload(bytes: u32) -> Self {
        let bytes = bytes.saturating_add(RECORD_HEADER_BYTES as u32).max(8);
        let exponent = bytes.ilog2();
        Self((exponent * 8 + ((bytes >> (exponent - 3)) & 7)) as u8)
    }

    pub(crate) fn bytes(self) -> u64 {
        let (exponent, fraction) = (u32::from(self.0 / 8), u64::from(self.0 % 8));
        ((17 + 2 * fraction) << exponent) >> 4
    }
}

/// Blocks of 64 indexes. Empty blocks are dropped.
#[derive(Clone, Debug, Default)]
pub(crate) struct LiveSet {
    blocks: LargeMap<u64, Block>,
}

#[derive(Clone, Debug)]
struct Block {
    bits: u64,
    sizes: [RecordSize; 64],
}

impl Default for Block {
    fn default() -> Self {
        Self { bits: 0, sizes: [RecordSize::default(); 64] }
    }
}

impl Block {
    fn iter(&self, number: u64) -> impl Iterator<Item = (u64, RecordSize)> + '_ {
        let mut bits = self.bits;
        std::iter::from_fn(move || {
            let bit = bits.trailing_zeros();
            bits &= bits.checked_sub(1)?;
            Some((number * 64 + u64::from(bit), self.sizes[bit as usize]))
        })
    }
}

/// One to 64 neighbouring indexes of a set.
pub(crate) struct Piece<'a> {
    number: u64,
    block: &'a Block,
}

impl Piece<'_> {
    pub(crate) fn first(&self) -> u64 {
        self.number * 64 + u64::from(self.block.bits.trailing_zeros())
    }

    pub(crate) fn last(&self) -> u64 {
        self.number * 64 + u64::from(63 - self.block.bits.leading_zeros())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, RecordSize)> + '_ {
        self.block.iter(self.number)
    }
}

impl LiveSet {
    pub(crate) fn get(&self, index: u64) -> Option<RecordSize> {
        let block = self.blocks.get(&(index / 64))?;
        (block.bits >> (index % 64) & 1 == 1).then(|| block.sizes[(index % 64) as usize])
    }

    pub(crate) fn contains(&self, index: u64) -> bool {
        self.get(index).is_some()
    }

    /// An upper bound of the number of indexes, which takes no walk.
    pub(crate) fn capacity(&self) -> u64 {
        self.blocks.len() as u64 * 64
    }

    /// Adds the index, or changes its size.
    pub(crate) fn insert(&mut self, index: u64, size: RecordSize) {
        let block = self.blocks.entry(index / 64).or_default();
        block.bits |= 1 << (index % 64);
        block.sizes[(index % 64) as usize] = size;
    }

    pub(crate) fn extend(&mut self, all: impl Iterator<Item = (u64, RecordSize)>) {
        let mut all = all.peekable();
        while let Some(number) = all.peek().map(|(index, _)| index / 64) {
            let block = self.blocks.entry(number).or_default();
            while let Some((index, size)) = all.next_if(|(index, _)| index / 64 == number) {
                block.bits |= 1 << (index % 64);
                block.sizes[(index % 64) as usize] = size;
            }
        }
    }

    /// The contents in pieces of at most 64 indexes, ascending.
    pub(crate) fn pieces(&self) -> impl Iterator<Item = Piece<'_>> {
        self.blocks.iter().map(|(number, block)| Piece { number: *number, block })
    }

    /// Adds a piece of another set. None of its indexes may be here.
    pub(crate) fn insert_piece(&mut self, piece: &Piece<'_>) {
        let block = self.blocks.entry(piece.number).or_default();
        for (index, size) in piece.block.iter(0) {
            block.bits |= 1 << index;
            block.sizes[index as usize] = size;
        }
    }

    /// Removes the indexes of `start..end`, and passes them on in pieces of at most 64, ascending.
    pub(crate) fn take(&mut self, start: u64, end: u64, mut taken: impl FnMut(&Piece<'_>)) {
        let numbers = start / 64..if start < end { end.div_ceil(64) } else { start / 64 };
        let emptied = self.blocks.extract_if(numbers, |number, block| {
            let first = start.max(number * 64) - number * 64;
            let last = end.min((number + 1) * 64) - number * 64;
            let asked = (u64::MAX >> (64 - (last - first))) << first;
            let piece = Block { bits: block.bits & asked, sizes: block.sizes };
            block.bits &= !asked;
            if piece.bits != 0 {
                taken(&Piece { number: *number, block: &piece });
            }
            block.bits == 0
        });
        emptied.for_each(drop);
    }

    pub(crate) fn remove(&mut self, index: u64) -> Option<RecordSize> {
        let size = self.get(index)?;
        let block = self.blocks.get_mut(&(index / 64))?;
        block.bits &= !(1 << (index % 64));
        if block.bits == 0 {
            self.blocks.remove(&(index / 64));
        }
        Some(size)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, RecordSize)> + '_ {
        self.blocks.iter().flat_map(|(number, block)| block.iter(*number))
    }

    pub(crate) fn first(&self) -> Option<u64> {
        self.first_from(0)
    }

    pub(crate) fn first_from(&self, index: u64) -> Option<u64> {
        let mut blocks = self.blocks.range(index / 64..);
        blocks.find_map(|(number, block)| block.iter(*number).map(|(found, _)| found).find(|found| *found >= index))
    }

    pub(crate) fn last(&self) -> Option<u64> {
        let (number, block) = self.blocks.last_key_value()?;
        Some(number * 64 + u64::from(block.bits.checked_ilog2()?))
    }

    pub(crate) fn split_off(&mut self, index: u64) -> Self {
        if self.last().is_none_or(|last| last < index) {
            return Self::default();
        }
        let mut tail = Self { blocks: self.blocks.split_off(&(index / 64)) };
        let below = (1u64 << (index % 64)) - 1;
        if let Some(mut first) = tail.blocks.first_entry()
            && *first.key() == index / 64
            && first.get().bits & below != 0
        {
            let mut kept = first.get().clone();
            kept.bits &= below;
            first.get_mut().bits &= !below;
            if first.get().bits == 0 {
                first.remove();
            }
            self.blocks.insert(index / 64, kept);
        }
        tail
    }

    pub(crate) fn indexes(&self) -> RangeSet {
        let mut indexes = RangeSet::default();
        for (number, block) in self.blocks.iter() {
            let (mut bits, mut start) = (block.bits, number * 64);
            while bits != 0 {
                start += u64::from(bits.trailing_zeros());
                bits >>= bits.trailing_zeros();
                let ones = bits.trailing_ones();
                indexes.push(start, start + u64::from(ones));
                start += u64::from(ones);
                bits = bits.checked_shr(ones).unwrap_or(0);
            }
        }
        indexes
    }

    /// The indexes at or below `up_to` that are not `listed`, ascending.
    pub(crate) fn unlisted(&self, up_to: u64, listed: &RangeSet) -> Vec<u64> {
        let partly = listed.uncovered(&self.blocks, 64, up_to);
        let indexes = partly.flat_map(|(number, block)| block.iter(number).map(|(index, _)| index));
        indexes.filter(|index| *index <= up_to && !listed.contains(*index)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn a_coded_record_size_is_off_by_at_most_a_sixteenth() {
        for payload in (0..5_000).chain([1 << 20, (1 << 20) - 57, 1 << 30, u32::MAX]) {
            let true_bytes = u64::from(payload.saturating_add(RECORD_HEADER_BYTES as u32));
            let coded = RecordSize::of_payload(payload).bytes();
            assert!(coded.abs_diff(true_bytes) * 16 <= true_bytes + 16, "{true_bytes} became {coded}");
        }
    }

    #[test]
    fn the_sum_of_equal_records_is_off_by_less_than_a_thousandth() {
        for payload in (0..3_000).step_by(7).chain([16 << 10, 1 << 20, (1 << 20) - 57, 1 << 30]) {
            let true_bytes = 1_000 * (u64::from(payload) + RECORD_HEADER_BYTES as u64);
            let sum: u64 = (1..=1_000).map(|index| RecordSize::dithered(index, payload).bytes()).sum();
            assert!(sum.abs_diff(true_bytes) < true_bytes / 1_000, "{true_bytes} became {sum}");
        }
    }

    #[test]
    fn a_live_set_matches_a_btreemap() {
        let mut state = 7u64;
        let mut ours = LiveSet::default();
        let mut plain: BTreeMap<u64, RecordSize> = BTreeMap::new();
        for step in 0..20_000u64 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let index = (state >> 33) % 1_000;
            let size = RecordSize::of_payload(step as u32);
            match state >> 61 {
                0..=3 => {
                    ours.insert(index, size);
                    plain.insert(index, size);
                }
                4..=5 => assert_eq!(ours.remove(index), plain.remove(&index)),
                7 if step % 20 == 1 => {
                    let mut taken = Vec::new();
                    ours.take(index, index + step % 150, |piece| taken.extend(piece.iter()));
                    let theirs: Vec<_> = plain.extract_if(index..index + step % 150, |_, _| true).collect();
                    assert_eq!(taken, theirs);
                }
                7 if step % 20 == 0 => {
                    let start = plain.last_key_value().map_or(0, |(last, _)| last + 1);
                    let more = (start..start + 100).filter(|index| index % 5 > 0).map(|index| (index, RecordSize(9)));
                    ours.extend(more.clone());
                    plain.extend(more);
                }
                6 if step % 20 == 0 => {
                    let tail = ours.split_off(index);
                    assert!(tail.iter().eq(plain.split_off(&index)));
                }
                _ => assert_eq!(ours.get(index), plain.get(&index).copied()),
            }
        }
        assert!(ours.iter().eq(plain.iter().map(|(index, size)| (*index, *size))));
        assert!(ours.indexes().iter().eq(plain.keys().copied()));
        let mut copy = LiveSet::default();
        for piece in ours.pieces() {
            assert_eq!(
                (piece.iter().next().map(|it| it.0), piece.iter().last().map(|it| it.0)),
                (Some(piece.first()), Some(piece.last()))
            );
            copy.insert_piece(&piece);
        }
        assert!(copy.iter().eq(ours.iter()));
        let listed: RangeSet = (0..1_000).filter(|index| index % 300 < 200).collect();
        for up_to in [0, 63, 64, 250, 999, 5_000] {
            let unlisted = plain.keys().copied().filter(|index| *index <= up_to && !listed.contains(*index));
            assert!(ours.unlisted(up_to, &listed).into_iter().eq(unlisted));
        }
        assert_eq!(ours.last(), plain.keys().last().copied());
        for index in 0..1_100 {
            assert_eq!(ours.first_from(index), plain.range(index..).next().map(|(found, _)| *found));
        }
    }
}
