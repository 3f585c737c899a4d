//! Lets tests verify the space accounting of the write-ahead log (the journal) by recounting all records that are still
//! in use.
//!
//! Panics if the recount disagrees with the journal's running totals, or with the sorted sets in which it lists its
//! segments.

use super::Accounting;
use super::segment_usage::SegmentUse;
use crate::disk::filesystem::FileSystem;
use crate::writing::writer::Journal;
use std::collections::{BTreeMap, BTreeSet};

/// Panics unless the journal's accounting matches a full recount.
pub fn recount<F: FileSystem>(journal: &Journal<F>) {
    let accounting = journal.accounting();
    let segments: BTreeMap<u32, SegmentUse> =
        accounting.segments.recount().map(|(number, used)| (*number, *used)).collect();
    let blank = |used: &SegmentUse| SegmentUse {
        entries: 0,
        bodies: 0,
        live_bytes: 0,
        content_bytes: 0,
        separators: 0,
        ..*used
    };
    let mut counted: BTreeMap<u32, SegmentUse> = segments.iter().map(|(number, used)| (*number, blank(used))).collect();
    for sealed in journal.older().values() {
        counted.entry(sealed.number).or_default().content_bytes = sealed.end;
    }
    count_records(accounting, &mut counted);
    for (key, tombstone) in accounting.tombstones.iter() {
        let older = segments.range(..tombstone.segment).map(|(number, _)| *number);
        let older: Vec<u32> = older.filter(|number| accounting.presence.contains(*key, *number)).collect();
        assert_eq!(accounting.presence.segments_of(*key, tombstone.segment).collect::<Vec<_>>(), older);
        let separates = accounting.groups.contains_key(key) && !older.is_empty();
        counted.entry(tombstone.segment).or_default().separators += u32::from(separates);
    }
    assert_eq!(segments, counted);
    let log_starts: BTreeSet<_> =
        accounting.groups.iter().filter_map(|(key, group)| Some((group.log.first_segment()?, *key))).collect();
    assert_eq!(accounting.log_starts, log_starts);
}

fn count_records(accounting: &Accounting, counted: &mut BTreeMap<u32, SegmentUse>) {
    for group in accounting.groups.values() {
        for (placed, is_log) in [(&group.log, true), (&group.bodies, false)] {
            for (index, size) in placed.live.iter() {
                let used = counted.entry(placed.segment_of(index).expect("a live record has a segment")).or_default();
                *(if is_log { &mut used.entries } else { &mut used.bodies }) += 1;
                used.live_bytes += size.bytes();
            }
        }
    }
}
