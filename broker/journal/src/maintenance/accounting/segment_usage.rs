//! Tracks how much live data is in each segment file of the write-ahead log (the journal), so that garbage collection
//! can choose which files to reclaim.
//!
//! Running totals and ordered sets answer each query without walking all segments.

use crate::compact_index_collections::large_map_alias::LargeMap;
use std::collections::BTreeSet;
use std::ops::Range;

/// Segments are sorted into bands by their live part. A band is this many thousandths wide, and the limits that
/// callers name are rounded down to a multiple of it.
const BAND_WIDTH: u64 = 25;
/// A scattered segment with a smaller live part, in thousandths, is not worth reading whole.
const WORTH_SORTING: u64 = 250;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SegmentUse {
    /// Live log entries above their group's prefix. They cannot be moved.
    pub entries: u64,
    /// Live bodies below their group's prefix. They can be moved.
    pub bodies: u64,
    /// Approximate size of these entries and bodies.
    pub live_bytes: u64,
    /// The size without the footer; 0 while the segment is open.
    pub content_bytes: u32,
    /// 0 while there is no footer.
    pub footer_bytes: u32,
    /// Bodies were moved out, and a reader may still use their old places.
    pub is_awaited: bool,
    /// The number of tombstones here that keep two uses of a group's key apart.
    pub separators: u32,
    /// The number of bodies that were left after an attempt to empty the segment. There is no further attempt until one
    /// of them dies.
    pub stuck_bodies: u64,
    /// Bodies were moved into it, or came with a snapshot.
    pub is_cold: bool,
    /// The pass under way has taken it as a source.
    pub is_copied: bool,
    /// See [`crate::maintenance::defragmentation`].
    pub is_scattered: bool,
}

/// A choice among the segments that can be emptied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidates {
    /// Their live part is below this many thousandths.
    pub below_part: u64,
    /// See [`SegmentUse::is_cold`].
    pub with_cold: bool,
}

impl Candidates {
    pub(crate) fn below(below_part: u64) -> Self {
        Self { below_part, with_cold: true }
    }
}

/// What can be done to free a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Removable,
    Movable {
        band: u64,
        is_cold: bool,
    },
    /// Groups must compact their logs first.
    Pinned {
        band: u64,
    },
}

/// What keeps a scattered segment from being sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SortBlocker {
    None,
    LogEntries,
}

impl SegmentUse {
    pub(crate) fn size_bytes(&self) -> u64 {
        u64::from(self.content_bytes) + u64::from(self.footer_bytes)
    }

    /// In thousandths of the segment's size.
    pub(crate) fn live_part(&self) -> u64 {
        self.live_bytes * 1000 / self.size_bytes().max(1)
    }

    pub(crate) fn is_worth_sorting(&self) -> bool {
        self.is_scattered && self.live_part() >= WORTH_SORTING
    }

    /// `None` if the segment is not to be sorted.
    fn sort_blocker(&self) -> Option<SortBlocker> {
        match self.is_worth_sorting().then(|| self.class())?? {
            Class::Removable => None,
            Class::Movable { .. } => Some(SortBlocker::None),
            Class::Pinned { .. } => Some(SortBlocker::LogEntries),
        }
    }

    fn class(&self) -> Option<Class> {
        let band = || self.live_part().min(1000) / BAND_WIDTH;
        if self.entries > 0 {
            (self.content_bytes > 0).then(|| Class::Pinned { band: band() })
        } else if self.is_awaited {
            None
        } else if self.bodies > 0 {
            (self.footer_bytes > 0 && self.stuck_bodies != self.bodies && !self.is_copied)
                .then(|| Class::Movable { band: band(), is_cold: self.is_cold })
        } else {
            (self.separators == 0).then_some(Class::Removable)
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub live_bytes: u64,
    /// The size of all segments but the open one.
    pub sealed_bytes: u64,
    /// The size of the segments with [`SegmentUse::is_awaited`].
    pub awaited_bytes: u64,
}

#[derive(Debug, Default, PartialEq)]
struct Members {
    numbers: BTreeSet<u32>,
    size_bytes: u64,
    live_bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct SegmentTable {
    segments: LargeMap<u32, SegmentUse>,
    /// No class is empty.
    classes: LargeMap<Class, Members>,
    scattered: BTreeSet<(SortBlocker, u32)>,
    totals: Totals,
}

impl SegmentTable {
    pub(crate) fn get(&self, number: u32) -> SegmentUse {
        self.segments.get(&number).copied().unwrap_or_default()
    }

    pub(crate) fn totals(&self) -> Totals {
        self.totals
    }

    /// Does nothing if the segment is known.
    pub(crate) fn add(&mut self, number: u32) {
        if let std::collections::btree_map::Entry::Vacant(entry) = self.segments.entry(number) {
            entry.insert(SegmentUse::default());
            self.changed(number, None, Some(SegmentUse::default()));
        }
    }

    /// Does nothing if the segment is not known.
    pub(crate) fn update(&mut self, number: u32, change: impl FnOnce(&mut SegmentUse)) {
        let Some(segment) = self.segments.get_mut(&number) else { return };
        let before = *segment;
        change(segment);
        let after = *segment;
        self.changed(number, Some(before), Some(after));
    }

    pub(crate) fn remove(&mut self, number: u32) {
        let before = self.segments.remove(&number);
        self.changed(number, before, None);
    }

    fn changed(&mut self, number: u32, before: Option<SegmentUse>, after: Option<SegmentUse>) {
        let (left, joined) = (before.and_then(|used| used.class()), after.and_then(|used| used.class()));
        let (before, after) = (before.unwrap_or_default(), after.unwrap_or_default());
        if before.sort_blocker() != after.sort_blocker() {
            if let Some(blocker) = before.sort_blocker() {
                self.scattered.remove(&(blocker, number));
            }
            self.scattered.extend(after.sort_blocker().map(|blocker| (blocker, number)));
        }
        let awaited = |used: SegmentUse| if used.is_awaited { used.size_bytes() } else { 0 };
        self.totals = Totals {
            live_bytes: self.totals.live_bytes + after.live_bytes - before.live_bytes,
            sealed_bytes: self.totals.sealed_bytes + after.size_bytes() - before.size_bytes(),
            awaited_bytes: self.totals.awaited_bytes + awaited(after) - awaited(before),
        };
        if let Some(class) = joined {
            let members = self.classes.entry(class).or_default();
            members.live_bytes += after.live_bytes;
            members.size_bytes += after.size_bytes();
            if left != joined {
                members.numbers.insert(number);
            }
        }
        if let Some(class) = left
            && let Some(members) = self.classes.get_mut(&class)
        {
            members.live_bytes -= before.live_bytes;
            members.size_bytes -= before.size_bytes();
            if left != joined && members.numbers.remove(&number) && members.numbers.is_empty() {
                self.classes.remove(&class);
            }
        }
    }

    /// The segments older than `before` that nothing needs, oldest first.
    pub(crate) fn removable(&self, before: u32) -> impl Iterator<Item = u32> {
        self.classes
            .get(&Class::Removable)
            .into_iter()
            .flat_map(move |members| members.numbers.range(..before))
            .copied()
    }

    fn movable(&self, candidates: Candidates) -> impl Iterator<Item = &Members> {
        let first_of = |band| Class::Movable { band, is_cold: false };
        self.classes
            .range(first_of(0)..first_of(candidates.below_part / BAND_WIDTH))
            .filter(move |(class, _)| candidates.with_cold || matches!(class, Class::Movable { is_cold: false, .. }))
            .map(|(_, members)| members)
    }

    /// Of the segments older than `before` that can be emptied, the oldest of each band. The sparsest comes first.
    pub(crate) fn oldest_movable(&self, candidates: Candidates, before: u32) -> impl Iterator<Item = u32> {
        self.movable(candidates).filter_map(move |members| members.numbers.range(..before).next().copied())
    }

    /// The newest segment older than `before` that can be emptied.
    pub(crate) fn newest_movable(&self, candidates: Candidates, before: u32) -> Option<u32> {
        self.movable(candidates).filter_map(|members| members.numbers.range(..before).next_back().copied()).max()
    }

    /// The live bytes of the segments that can be emptied.
    pub(crate) fn movable_bytes(&self, candidates: Candidates) -> u64 {
        self.movable(candidates).map(|members| members.live_bytes).sum()
    }

    /// What emptying these segments would free.
    pub(crate) fn garbage_in(&self, candidates: Candidates) -> u64 {
        self.movable(candidates).map(|members| members.size_bytes.saturating_sub(members.live_bytes)).sum()
    }

    /// The newest full segment that log entries keep.
    pub(crate) fn newest_pinned(&self, below_part: u64) -> Option<u32> {
        let bands = Class::Pinned { band: 0 }..Class::Pinned { band: below_part / BAND_WIDTH };
        self.classes.range(bands).filter_map(|(_, members)| members.numbers.last().copied()).max()
    }

    /// The oldest scattered segment before `before` that can be emptied.
    pub(crate) fn oldest_scattered(&self, before: u32) -> Option<u32> {
        self.scattered.range(..(SortBlocker::None, before)).next().map(|(_, number)| *number)
    }

    /// The scattered segments among these that log entries keep, oldest first.
    pub(crate) fn pinned_scattered(&self, numbers: Range<u32>) -> impl Iterator<Item = u32> {
        let pinned = (SortBlocker::LogEntries, numbers.start)..(SortBlocker::LogEntries, numbers.end);
        self.scattered.range(pinned).map(|(_, number)| *number)
    }

    /// For tests: panics unless the totals and sets match a full recount. Returns all segments.
    pub(crate) fn recount(&self) -> impl Iterator<Item = (&u32, &SegmentUse)> {
        let mut classes = LargeMap::<Class, Members>::default();
        for (number, used) in self.segments.iter() {
            let Some(class) = used.class() else { continue };
            let members = classes.entry(class).or_default();
            members.numbers.insert(*number);
            members.live_bytes += used.live_bytes;
            members.size_bytes += used.size_bytes();
        }
        let totals = Totals {
            live_bytes: self.segments.values().map(|used| used.live_bytes).sum(),
            sealed_bytes: self.segments.values().map(SegmentUse::size_bytes).sum(),
            awaited_bytes: self.segments.values().filter(|used| used.is_awaited).map(SegmentUse::size_bytes).sum(),
        };
        assert_eq!((&self.classes, self.totals), (&classes, totals));
        let scattered = self.segments.iter().filter_map(|(number, used)| Some((used.sort_blocker()?, *number)));
        assert_eq!(self.scattered, scattered.collect());
        self.segments.iter()
    }
}
