//! Which groups have records in which segments, whether live or dead.

use crate::indexes::large_map::LargeMap;
use crate::types::GroupKey;
use std::collections::BTreeSet;
use std::collections::btree_map::Entry;

#[derive(Debug, Default)]
pub(crate) struct Presence {
    by_segment: LargeMap<u32, BTreeSet<GroupKey>>,
    /// A bitmap for each group and block of 64 segments. Empty blocks are dropped.
    by_group: LargeMap<(GroupKey, u32), u64>,
}

impl Presence {
    /// Returns whether this is the group's first record in the segment.
    pub(crate) fn insert(&mut self, key: GroupKey, segment: u32) -> bool {
        let is_first = self.by_segment.entry(segment).or_default().insert(key);
        if is_first {
            *self.by_group.entry((key, segment / 64)).or_default() |= 1 << (segment % 64);
        }
        is_first
    }

    /// Forgets a segment, and returns its groups.
    pub(crate) fn remove(&mut self, segment: u32) -> BTreeSet<GroupKey> {
        let keys = self.by_segment.remove(&segment).unwrap_or_default();
        for key in &keys {
            if let Entry::Occupied(mut bits) = self.by_group.entry((*key, segment / 64)) {
                *bits.get_mut() &= !(1 << (segment % 64));
                if *bits.get() == 0 {
                    bits.remove();
                }
            }
        }
        keys
    }

    pub(crate) fn contains(&self, key: GroupKey, segment: u32) -> bool {
        self.by_segment.get(&segment).is_some_and(|keys| keys.contains(&key))
    }

    pub(crate) fn groups_in(&self, segment: u32) -> impl Iterator<Item = GroupKey> {
        self.by_segment.get(&segment).into_iter().flatten().copied()
    }

    /// The group's segments that are older than `before`, oldest first.
    pub(crate) fn segments_of(&self, key: GroupKey, before: u32) -> impl Iterator<Item = u32> {
        self.by_group
            .range((key, 0)..=(key, u32::MAX))
            .flat_map(|(&(_, block), &bits)| {
                (0..64).filter(move |bit| bits >> bit & 1 == 1).map(move |bit| block * 64 + bit)
            })
            .take_while(move |segment| *segment < before)
    }
}
