//! Tracks which Raft groups have records in each segment file of the write-ahead log (the journal).
//!
//! Both live and dead records count.

use crate::compact_index_collections::large_map_alias::LargeMap;
use crate::types::RaftGroupKey;
use std::collections::BTreeMap;

/// Both maps have the same bitmaps, one for each group and block of 64 segments. Empty ones are dropped.
#[derive(Debug, Default)]
pub(crate) struct Presence {
    by_block: LargeMap<u32, BTreeMap<RaftGroupKey, u64>>,
    by_group: LargeMap<(RaftGroupKey, u32), u64>,
}

fn bit_of(segment: u32) -> u64 {
    1 << (segment % 64)
}

impl Presence {
    /// Returns whether this is the group's first record in the segment.
    pub(crate) fn insert(&mut self, key: RaftGroupKey, segment: u32) -> bool {
        let bits = self.by_block.entry(segment / 64).or_default().entry(key).or_default();
        let is_first = *bits & bit_of(segment) == 0;
        if is_first {
            *bits |= bit_of(segment);
            self.by_group.insert((key, segment / 64), *bits);
        }
        is_first
    }

    /// Forgets a segment, and returns its groups.
    pub(crate) fn remove(&mut self, segment: u32) -> Vec<RaftGroupKey> {
        let (keys, block): (Vec<_>, _) = (self.groups_in(segment).collect(), segment / 64);
        let groups = self.by_block.entry(block).or_default();
        for key in &keys {
            let bits = groups.remove(key).unwrap_or(0) & !bit_of(segment);
            if bits == 0 {
                self.by_group.remove(&(*key, block));
            } else {
                groups.insert(*key, bits);
                self.by_group.insert((*key, block), bits);
            }
        }
        if groups.is_empty() {
            self.by_block.remove(&block);
        }
        keys
    }

    pub(crate) fn contains(&self, key: RaftGroupKey, segment: u32) -> bool {
        let bits = self.by_block.get(&(segment / 64)).and_then(|groups| groups.get(&key));
        bits.is_some_and(|bits| bits & bit_of(segment) != 0)
    }

    pub(crate) fn groups_in(&self, segment: u32) -> impl Iterator<Item = RaftGroupKey> {
        let groups = self.by_block.get(&(segment / 64)).into_iter().flatten();
        groups.filter(move |(_, bits)| *bits & bit_of(segment) != 0).map(|(key, _)| *key)
    }

    /// The group's segments that are older than `before`, oldest first.
    pub(crate) fn segments_of(&self, key: RaftGroupKey, before: u32) -> impl Iterator<Item = u32> {
        self.by_group
            .range((key, 0)..=(key, u32::MAX))
            .flat_map(|(&(_, block), &bits)| {
                (0..64).filter(move |bit| bits >> bit & 1 == 1).map(move |bit| block * 64 + bit)
            })
            .take_while(move |segment| *segment < before)
    }
}
