//! Tracks the message payloads (*bodies*) that are still in use, and so must stay on disk when a Raft log is compacted.
//!
//! In an [`Op::Compact`], the caller lists only the live indexes above the previous prefix. So the list is short even
//! for a long queue. The record on disk lists all remaining bodies, so that a replay can tell which are missing.

use crate::compact_index_collections::range_set::RangeSet;
use crate::maintenance::accounting::Accounting;
use crate::types::{Batch, Op, RaftGroupKey};
use std::collections::{BTreeMap, BTreeSet};

/// The bodies of each group that one call of `Journal::write_many` compacts. [`KeptBodies::record`] updates them for each
/// operation.
pub(crate) struct KeptBodies(BTreeMap<RaftGroupKey, Kept>);

#[derive(Default)]
struct Kept {
    bodies: RangeSet,
    /// Indexes that must still be removed from `bodies`. Removing them together is faster for a long list.
    gone: Vec<u64>,
    /// How many compactions of the group are still to come in this call.
    compactions: usize,
}

impl Kept {
    fn settle(&mut self) {
        if !self.gone.is_empty() {
            self.bodies = self.bodies.without(&RangeSet::of(&self.gone));
            self.gone.clear();
        }
    }
}

impl KeptBodies {
    /// Starts with the bodies that the groups have before the call.
    pub(crate) fn new(batches: &[Batch], accounting: &Accounting) -> Self {
        let mut groups: BTreeMap<RaftGroupKey, Kept> = BTreeMap::new();
        let mut partial = BTreeSet::new();
        for op in batches.iter().flat_map(|batch| &batch.ops) {
            if let Op::Compact { key, above, .. } = op {
                groups.entry(*key).or_default().compactions += 1;
                partial.extend((*above > 0).then_some(*key));
            }
        }
        groups.retain(|key, _| partial.contains(key));
        groups.iter_mut().for_each(|(key, kept)| kept.bodies = accounting.bodies(*key));
        Self(groups)
    }

    pub(crate) fn record(&mut self, op: &Op) {
        let Some(kept) = op.key().and_then(|key| self.0.get_mut(&key)) else { return };
        match op {
            Op::Body { index, .. } => {
                kept.settle();
                kept.bodies = kept.bodies.union(&RangeSet::range(*index, index + 1));
            }
            Op::Dead { indexes, .. } => kept.gone.extend(indexes),
            Op::Destroy { .. } => (kept.bodies, kept.gone) = (RangeSet::default(), Vec::new()),
            Op::Compact { key, .. } => {
                kept.compactions -= 1;
                if kept.compactions == 0 {
                    self.0.remove(key);
                }
            }
            _ => {}
        }
    }

    /// The bodies at or below `up_to` that remain after a compaction.
    pub(crate) fn compact(&mut self, key: RaftGroupKey, above: u64, up_to: u64, live: &[u64]) -> RangeSet {
        let live: RangeSet = live.iter().copied().collect();
        let Some(kept) = self.0.get_mut(&key) else { return live };
        kept.settle();
        let end = up_to.saturating_add(1);
        kept.bodies = kept.bodies.without(&RangeSet::range(above + 1, end)).union(&live);
        kept.bodies.without(&RangeSet::range(end, u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filesystem_conformance::test_key;
    use bytes::Bytes;

    #[test]
    fn a_compaction_record_lists_all_bodies_that_remain() {
        let key = test_key(1);
        let kept = Kept { bodies: (1..=100).collect(), compactions: 4, ..Kept::default() };
        let mut bodies = KeptBodies(BTreeMap::from([(key, kept)]));
        let compact = |bodies: &mut KeptBodies, above, up_to, live: &[u64]| {
            bodies.compact(key, above, up_to, live).iter().collect::<Vec<_>>()
        };
        bodies.record(&Op::Dead { key, indexes: vec![98, 3, 4, 98] });
        bodies.record(&Op::Body { key, index: 130, payload: Bytes::new() });
        let first = [&[1, 2][..], &(5..=97).collect::<Vec<_>>(), &[99, 100, 107]].concat();
        assert_eq!(compact(&mut bodies, 100, 120, &[107]), first);
        assert_eq!(compact(&mut bodies, 120, 140, &[]), first, "the body at 130 was decided about, and is not live");
        assert_eq!(compact(&mut bodies, 0, 150, &[5, 107]), [5, 107], "without a bound it speaks of all");
        bodies.record(&Op::Destroy { key });
        assert_eq!(compact(&mut bodies, 2, 4, &[4]), [4]);
    }
}
