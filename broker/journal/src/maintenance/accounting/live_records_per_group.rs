//! Tracks which of a Raft group's records in the write-ahead log are still needed (*live*), and which segment file
//! contains each record.

use super::segment_usage::SegmentTable;
use crate::compact_index_collections::consecutive_entries::EntryRun;
use crate::compact_index_collections::live_set::{LiveSet, Piece, RecordSize};
use crate::compact_index_collections::raft_index_set::IndexSet;
use crate::compact_index_collections::range_set::RangeSet;
use crate::format::record::{CheckpointMark, Summary};
use crate::types::{Corruption, HardState};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct GroupAccount {
    pub hard_state: Option<HardState>,
    pub mark: Option<CheckpointMark>,
    pub compacted: u64,
    pub last: u64,
    pub log: Placed,
    pub bodies: Placed,
    /// Bodies that were written as [`Kind::Body`] records. All other bodies were log entries first.
    pub installed: IndexSet,
    pub corruption: Option<Corruption>,
    /// The segment with the group's last summary. Older segments can be removed without another summary.
    pub summary_in: Option<u32>,
    /// The segment under which `Accounting::log_starts` lists the group.
    pub log_start: Option<u32>,
}

/// Live indexes, and the segment that each is in.
#[derive(Debug, Default)]
pub(super) struct Placed {
    pub live: LiveSet,
    /// Start of each run of indexes, and the segment that the run is in.
    runs: BTreeMap<u64, u32>,
}

impl Placed {
    pub fn segment_of(&self, index: u64) -> Option<u32> {
        segment_of(&self.runs, index)
    }

    pub fn first_segment(&self) -> Option<u32> {
        self.segment_of(self.live.first()?)
    }

    fn put(&mut self, index: u64, segment: u32, size: RecordSize) {
        self.live.insert(index, size);
        // The common case: the index is in the same segment as the last run.
        if self.runs.last_key_value().is_some_and(|(start, last)| *start <= index && *last == segment) {
            return;
        }
        let before = self.segment_of(index);
        if before == Some(segment) {
            return;
        }
        self.runs.insert(index, segment);
        // This index ends a run of the segment `before`. If live indexes follow it in that run, they need a run of
        // their own.
        if let (Some(before), Some(next)) = (before, self.live.first_from(index + 1))
            && self.runs.range(index + 1..=next).next().is_none()
        {
            self.runs.insert(next, before);
        }
        if index > 0 && self.runs.range(..index).next_back().is_some_and(|(_, left)| *left == segment) {
            self.runs.remove(&index);
        }
    }

    /// Drops the runs that have no live index.
    fn prune(&mut self) {
        match self.live.first() {
            None => self.runs.clear(),
            Some(first) => {
                let start = self.runs.range(..=first).next_back().map_or(first, |(start, _)| *start);
                self.runs = self.runs.split_off(&start);
            }
        }
    }
}

fn segment_of(runs: &BTreeMap<u64, u32>, index: u64) -> Option<u32> {
    runs.range(..=index).next_back().map(|(_, segment)| *segment)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Entry,
    Body,
}

fn release(segments: &mut SegmentTable, segment: Option<u32>, role: Role, size: RecordSize) {
    release_all(segments, segment, role, Totals { payloads: 1, bytes: size.bytes() });
}

/// Releases neighbouring indexes. `runs` says which segments they are in, usually only one.
fn release_piece(segments: &mut SegmentTable, runs: &BTreeMap<u64, u32>, role: Role, piece: &Piece<'_>) {
    let (first, last) = (piece.first(), piece.last());
    if runs.range(first + 1..=last.max(first + 1)).next().is_none() {
        return release_all(segments, segment_of(runs, first), role, count(piece.iter()));
    }
    piece.iter().for_each(|(index, size)| release(segments, segment_of(runs, index), role, size));
}

/// Subtracts payloads that are no longer live from a segment's account.
fn release_all(segments: &mut SegmentTable, segment: Option<u32>, role: Role, Totals { payloads, bytes }: Totals) {
    let Some(segment) = segment else { return };
    segments.update(segment, |account| {
        let count = if role == Role::Entry { &mut account.entries } else { &mut account.bodies };
        *count -= payloads;
        account.live_bytes -= bytes;
    });
}

fn occupy(segments: &mut SegmentTable, segment: u32, role: Role, size: RecordSize) {
    occupy_all(segments, segment, role, Totals { payloads: 1, bytes: size.bytes() });
}

fn occupy_all(segments: &mut SegmentTable, segment: u32, role: Role, Totals { payloads, bytes }: Totals) {
    segments.update(segment, |account| {
        let count = if role == Role::Entry { &mut account.entries } else { &mut account.bodies };
        *count += payloads;
        account.live_bytes += bytes;
    });
}

/// The number and total size of some payloads.
#[derive(Clone, Copy, Default)]
struct Totals {
    payloads: u64,
    bytes: u64,
}

fn count(sizes: impl Iterator<Item = (u64, RecordSize)>) -> Totals {
    let add = |sum: Totals, bytes| Totals { payloads: sum.payloads + 1, bytes: sum.bytes + bytes };
    sizes.map(|(_, size)| size.bytes()).fold(Totals::default(), add)
}

impl GroupAccount {
    pub fn truncate(&mut self, from: u64, segments: &mut SegmentTable) {
        let dropped = self.log.live.split_off(from);
        for (index, size) in dropped.iter() {
            release(segments, self.log.segment_of(index), Role::Entry, size);
        }
        if self.log.runs.last_key_value().is_some_and(|(start, _)| *start >= from) {
            self.log.runs.split_off(&from);
        }
        self.last = from.saturating_sub(1);
    }

    pub fn entry(&mut self, index: u64, segment: u32, size: RecordSize, segments: &mut SegmentTable) {
        if index > self.compacted {
            self.truncate(index, segments);
            self.log.put(index, segment, size);
            self.last = index;
            occupy(segments, segment, Role::Entry, size);
        }
    }

    pub fn entries(&mut self, run: &EntryRun, segment: u32, segments: &mut SegmentTable) {
        let sizes = || run.iter().map(|(index, location)| (index, RecordSize::dithered(index, location.len)));
        if run.first <= self.compacted {
            sizes().for_each(|(index, size)| self.entry(index, segment, size, segments));
            return;
        }
        self.truncate(run.first, segments);
        let Some((first, size)) = sizes().next() else { return };
        // `put` notes the segment of the first entry. The other entries are in the same segment and above all live
        // indexes, so appending them is enough.
        self.log.put(first, segment, size);
        self.log.live.extend(sizes());
        self.last = first + run.locations.len() as u64 - 1;
        occupy_all(segments, segment, Role::Entry, count(sizes()));
    }

    pub fn body(&mut self, index: u64, segment: u32, size: RecordSize, segments: &mut SegmentTable) {
        self.drop_body(index, segments);
        self.bodies.put(index, segment, size);
        self.installed.insert(index);
        segments.update(segment, |account| account.is_cold = true);
        occupy(segments, segment, Role::Body, size);
    }

    fn drop_body(&mut self, index: u64, segments: &mut SegmentTable) {
        self.installed.remove(index);
        if let Some(size) = self.bodies.live.remove(index) {
            release(segments, self.bodies.segment_of(index), Role::Body, size);
        }
    }

    /// Releases whole ranges together: a purge may drop ten million neighbouring bodies.
    pub fn drop_bodies(&mut self, dead: &RangeSet, segments: &mut SegmentTable) {
        let Self { bodies: Placed { live, runs }, installed, .. } = self;
        for (start, end) in dead.ranges() {
            live.take(start, end, |piece| {
                release_piece(segments, runs, Role::Body, piece);
                if !installed.is_empty() {
                    for (index, _) in piece.iter() {
                        installed.remove(index);
                    }
                }
            });
        }
    }

    pub fn compact(&mut self, up_to: u64, live: &RangeSet, segments: &mut SegmentTable) {
        self.keep_bodies(live, up_to, segments);
        let above = self.log.live.split_off(up_to.saturating_add(1));
        let below = std::mem::replace(&mut self.log.live, above);
        for piece in below.pieces() {
            if !self.compact_piece(&piece, live, segments) {
                self.compact_each(&piece, live, segments);
            }
        }
        self.log.prune();
        self.bodies.prune();
        self.compacted = self.compacted.max(up_to);
        self.last = self.last.max(up_to);
    }

    /// Turns neighbouring entries into bodies together. Returns false if they must be handled one by one.
    fn compact_piece(&mut self, piece: &Piece<'_>, live: &RangeSet, segments: &mut SegmentTable) -> bool {
        let (first, last) = (piece.first(), piece.last());
        // `runs` may still list bodies that are gone, so compare with it too.
        let is_above = self.bodies.live.last().is_none_or(|body| body < first)
            && self.bodies.runs.last_key_value().is_none_or(|(start, _)| *start <= first);
        let in_one = self.log.runs.range(first + 1..=last.max(first + 1)).next().is_none();
        let segment = self.log.segment_of(first).filter(|_| is_above && in_one && self.installed.is_empty());
        let Some(segment) = segment.filter(|_| live.covers(first, last + 1)) else { return false };
        let counted = count(piece.iter());
        release_all(segments, Some(segment), Role::Entry, counted);
        for (index, size) in piece.iter().take(1) {
            self.bodies.put(index, segment, size);
        }
        self.bodies.live.insert_piece(piece);
        occupy_all(segments, segment, Role::Body, counted);
        true
    }

    fn compact_each(&mut self, piece: &Piece<'_>, live: &RangeSet, segments: &mut SegmentTable) {
        for (index, size) in piece.iter() {
            let segment = self.log.segment_of(index);
            release(segments, segment, Role::Entry, size);
            let has_body =
                self.bodies.live.last().is_some_and(|last| last >= index) && self.bodies.live.contains(index);
            if let Some(segment) = segment.filter(|_| live.contains(index) && !has_body) {
                self.bodies.put(index, segment, size);
                self.installed.remove(index);
                occupy(segments, segment, Role::Body, size);
            }
        }
    }

    /// Drops the bodies at or below `up_to` that are not in `live`.
    pub fn keep_bodies(&mut self, live: &RangeSet, up_to: u64, segments: &mut SegmentTable) {
        let dead = self.bodies.live.unlisted(up_to, live);
        for index in dead {
            self.drop_body(index, segments);
        }
    }

    pub fn reset(&mut self, index: u64, segments: &mut SegmentTable) {
        self.truncate(index.saturating_add(1), segments);
        let here = self.bodies.live.iter().chain(self.log.live.iter());
        let mut kept: Vec<u64> = here.map(|(index, _)| index).collect();
        kept.sort_unstable();
        kept.dedup();
        let kept = kept.into_iter().collect();
        self.compact(index, &kept, segments);
        self.compacted = index;
        self.last = index;
        if let Some(corruption) = &mut self.corruption {
            *corruption = Corruption { hard_state: corruption.hard_state, ..Corruption::default() };
        }
        self.corruption.take_if(|corruption| !corruption.hard_state);
    }

    pub fn release_all(&self, segments: &mut SegmentTable) {
        for (placed, role) in [(&self.log, Role::Entry), (&self.bodies, Role::Body)] {
            placed.live.pieces().for_each(|piece| release_piece(segments, &placed.runs, role, &piece));
        }
    }

    /// The segments of its entries and bodies. Some may be repeated, or have none left.
    pub fn segments(&self) -> impl Iterator<Item = u32> {
        self.log.runs.values().chain(self.bodies.runs.values()).copied()
    }

    pub fn summary(&self) -> Summary {
        Summary {
            hard_state: self.hard_state,
            mark: self.mark.clone(),
            compacted: self.compacted,
            last: self.last,
            live_bodies: self.bodies.live.indexes(),
        }
    }
}
