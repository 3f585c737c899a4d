//! Sets of Raft log indexes, stored as ranges, which is compact and fast for long runs of consecutive indexes.

use crate::compact_index_collections::large_map_alias::LargeMap;

/// Ascending, disjoint ranges with excluded ends. The live indexes of a long queue are often a single range. Comparing
/// ten million indexes then costs next to nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RangeSet(Vec<(u64, u64)>);

impl FromIterator<u64> for RangeSet {
    /// The indexes must ascend.
    fn from_iter<I: IntoIterator<Item = u64>>(indexes: I) -> Self {
        let mut runs = Self::default();
        indexes.into_iter().for_each(|index| runs.push(index, index + 1));
        runs
    }
}

impl RangeSet {
    /// The indexes may be in any order, with duplicates.
    pub(crate) fn of(indexes: &[u64]) -> Self {
        let mut sorted = indexes.to_vec();
        sorted.sort_unstable();
        sorted.dedup();
        sorted.into_iter().collect()
    }

    /// Ascending ranges with excluded ends.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.0.iter().copied()
    }

    /// Adds `start..end`, which must not begin before the end of the last range.
    pub(crate) fn push(&mut self, start: u64, end: u64) {
        match self.0.last_mut() {
            Some(last) if last.1 == start => last.1 = end,
            _ if start < end => self.0.push((start, end)),
            _ => {}
        }
    }

    pub(crate) fn union(&self, other: &Self) -> Self {
        // Fast, because both halves are sorted.
        Self::of_ranges([&self.0[..], &other.0[..]].concat())
    }

    /// The ranges have excluded ends. They may be in any order, and overlap.
    pub(crate) fn of_ranges(mut all: Vec<(u64, u64)>) -> Self {
        all.sort();
        let mut union = Self::default();
        for (start, end) in all {
            let covered = union.0.last().map_or(0, |last| last.1);
            if end > covered {
                union.push(start.max(covered), end);
            }
        }
        union
    }

    pub(crate) fn without(&self, other: &Self) -> Self {
        let mut left = Self::default();
        let mut holes = other.0.iter().copied().peekable();
        for (mut start, end) in self.0.iter().copied() {
            while start < end {
                // A range of `other` may overlap several runs of this set. It is dropped only when the present run
                // begins after it.
                while holes.next_if(|hole| hole.1 <= start).is_some() {}
                let hole = holes.peek().map_or((end, end), |hole| (hole.0.clamp(start, end), hole.1.min(end)));
                left.push(start, hole.0);
                start = hole.1.max(hole.0);
            }
        }
        left
    }

    pub(crate) fn range(start: u64, end: u64) -> Self {
        let mut range = Self::default();
        range.push(start, end);
        range
    }

    pub(crate) fn len(&self) -> u64 {
        self.0.iter().map(|(start, end)| end - start).sum()
    }

    fn run_from(&self, index: u64) -> Option<(u64, u64)> {
        let at = self.0.partition_point(|(_, end)| *end <= index);
        self.0.get(at).copied()
    }

    pub(crate) fn contains(&self, index: u64) -> bool {
        self.run_from(index).is_some_and(|(start, _)| start <= index)
    }

    /// Whether all of `start..end` are in the set.
    pub(crate) fn covers(&self, start: u64, end: u64) -> bool {
        self.run_from(start).is_some_and(|run| run.0 <= start && run.1 >= end)
    }

    /// Of blocks with `width` indexes each, those up to the index `up_to` that are not completely in the set. It skips
    /// a run in one step, however many blocks the run covers.
    pub(crate) fn uncovered<'a, B>(
        &self,
        blocks: &'a LargeMap<u64, B>,
        width: u64,
        up_to: u64,
    ) -> impl Iterator<Item = (u64, &'a B)> {
        let mut rest = blocks.range(0..);
        std::iter::from_fn(move || {
            loop {
                let (number, block) = rest.next().filter(|(number, _)| **number <= up_to / width)?;
                match self.run_from(number * width) {
                    Some((start, end)) if start <= number * width && end / width > *number => {
                        rest = blocks.range(end / width..)
                    }
                    _ => return Some((*number, block)),
                }
            }
        })
    }

    pub(crate) fn last(&self) -> Option<u64> {
        self.0.last().map(|(_, end)| end - 1)
    }

    /// Removes the indexes from `index` on.
    pub(crate) fn truncate(&mut self, index: u64) {
        self.0.truncate(self.0.partition_point(|(start, _)| *start < index));
        if let Some((_, end)) = self.0.last_mut() {
            *end = index.min(*end);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = u64> + '_ {
        self.0.iter().flat_map(|(start, end)| *start..*end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn runs_contain_exactly_the_indexes_they_were_made_of() {
        let indexes: Vec<u64> = (0..400).filter(|index| index % 7 < 4 && index / 30 % 3 != 1).collect();
        let runs: RangeSet = indexes.iter().copied().collect();
        assert!(runs.iter().eq(indexes.iter().copied()));
        assert_eq!(runs.last(), indexes.last().copied());
        for start in 0..410 {
            assert_eq!(runs.contains(start), indexes.contains(&start));
            for end in start + 1..start + 9 {
                assert_eq!(runs.covers(start, end), (start..end).all(|index| indexes.contains(&index)));
            }
        }
    }

    #[test]
    fn union_and_difference_match_a_btreeset() {
        let mut state = 11u64;
        for round in 1..400 {
            let mut drawn = || {
                let mut set = BTreeSet::new();
                for _ in 0..round % 9 {
                    state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                    set.extend((state >> 40) % 60..(state >> 40) % 60 + (state >> 33) % 12);
                }
                set
            };
            let (one, other) = (drawn(), drawn());
            let [ours, others]: [RangeSet; 2] = [&one, &other].map(|set| set.iter().copied().collect());
            assert_eq!(ours.union(&others), one.union(&other).copied().collect());
            assert_eq!(ours.without(&others), one.difference(&other).copied().collect());
        }
    }
}
