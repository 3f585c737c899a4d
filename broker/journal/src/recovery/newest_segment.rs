//! Finds and replays the journal's newest segment at startup.
//!
//! This segment is a special case: only it may end in a torn write, and there is no later segment whose header records
//! its length.

use super::Recovery;
use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::footer::Footer;
use crate::format::record::{Kind, indexes_of};
use crate::format::segment::{SealedSegment, SegmentHeader, segment_name};
use crate::maintenance::accounting::JOURNAL_KEY;
use crate::reading::best_effort_segment_read::WholeSegment;
use crate::reading::low_memory_scan::{CondensedScan, ScanRest};
use crate::reading::reader::ReadableSegment;
use crate::reading::segment_scan::{ScanEnd, ScanLimit, ScanPlan, Scanned, find_first_batch, is_torn};
use crate::types::JournalError;
use crate::writing::writer::Unsealed;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The newest segment, scanned but not replayed.
pub(super) struct NewestSegment {
    pub(super) number: u32,
    epoch: u64,
    pub(super) first_sequence: u64,
    pub(super) scanned: CondensedScan,
    end: ScanEnd,
    /// A torn write has left something behind the last batch.
    is_torn: bool,
    pub(super) file_bytes: u64,
    /// End of the last unreadable block that may have had contents.
    unreadable_end: u64,
    /// Original size of the file; 0 if the header is damaged.
    made_bytes: u64,
    /// The older segments that the header lists; `None` if the header is damaged.
    pub(super) older: Option<Vec<SealedSegment>>,
    /// The segment has a footer. So it was full, and another segment was begun.
    was_sealed: bool,
    /// The last batch was made durable where it is, and needs no copy.
    is_rewritten: bool,
}

impl NewestSegment {
    /// Whether the reserved space behind the last batch is missing. It is cut off only after another segment was begun.
    fn was_shortened(&self) -> bool {
        self.file_bytes < self.made_bytes
    }

    /// Whether the first batch exists. If the segment was begun when the process started, the first batch is a copy of
    /// the last batch in the segment before, which may not have been durable there.
    pub(super) fn begins_with_a_batch(&self) -> bool {
        matches!(self.scanned.found.first(), Some(Scanned::Batch(batch)) if batch.sequence == self.first_sequence)
    }
}

impl<F: FileSystem> Recovery<F> {
    /// Finds and scans the newest segment with a valid header or batch. After a crash, newer files may have neither:
    /// the header is synced before any batch is written. `replay_newest` checks whether they are damaged instead.
    pub(super) fn find_newest(&mut self, present: &mut BTreeSet<u32>) -> Result<Option<NewestSegment>, JournalError> {
        while let Some(number) = present.pop_last() {
            let name = segment_name(number);
            let Some(mut whole) = self.read_segment(number)? else {
                self.unread.push(name);
                continue;
            };
            let header = SegmentHeader::decode(&whole.bytes, &name)?;
            let first = match &header {
                Some(header) => Some((header.epoch, header.first_sequence)),
                None => find_first_batch(&whole.bytes, number, self.config.block_bytes),
            };
            let Some((epoch, first_sequence)) = first else {
                self.take_unfinished(name, whole);
                continue;
            };
            if self.inspects.is_none() {
                whole.file.sync_data().map_err(|error| JournalError::io("sync", &name, error))?;
            }
            let plan = ScanPlan {
                number,
                epoch,
                block_bytes: header.as_ref().map_or(self.config.block_bytes, |header| header.block_bytes),
                start: header.as_ref().map(SegmentHeader::stored_bytes),
                first_sequence,
                limit: ScanLimit::Open,
            };
            let (mut scanned, end) = CondensedScan::of(&plan, &whole.bytes);
            let spared = whole.leave_out_unwritten(end.cut);
            self.record_unreadable(&name, &whole, spared);
            let unreadable_end = whole.unreadable_end();
            let WholeSegment { file, bytes, .. } = whole;
            let intact = bytes.get(..end.cut as usize).filter(|_| header.is_some() && unreadable_end == 0);
            let is_rewritten =
                self.rewrite_last_batch(&file, &name, intact.unwrap_or_default(), scanned.found.last())?;
            if header.is_some() {
                scanned.complete_footer(&bytes, end.last_sequence.saturating_sub(u64::from(!is_rewritten)), end.cut);
            }
            let was_sealed =
                Footer::load(&file, end.cut as u32).is_some_and(|found| (found.number, found.epoch) == (number, epoch));
            self.segments.insert(number, Arc::new(ReadableSegment::new(file, epoch)));
            let made_bytes = header.as_ref().map_or(0, |header| header.file_bytes);
            let is_torn = is_torn(&bytes, end.cut, epoch, header.as_ref().is_none_or(|header| header.is_reused));
            let older = header.map(|header| header.older);
            let file_bytes = bytes.len() as u64;
            return Ok(Some(NewestSegment {
                number,
                epoch,
                first_sequence,
                scanned,
                end,
                is_torn,
                file_bytes,
                unreadable_end,
                made_bytes,
                older,
                was_sealed,
                is_rewritten,
            }));
        }
        Ok(None)
    }

    /// Called for a newer file without a valid header or batch.
    fn take_unfinished(&mut self, name: String, mut whole: WholeSegment<F::File>) {
        let spared = whole.leave_out_unwritten(0);
        self.record_unreadable(&name, &whole, spared);
        let written = whole.bytes.iter().rposition(|byte| *byte != 0).map(|last| last as u64 + 1);
        match (whole.unreadable.is_empty(), written) {
            (true, None) => self.unused.push(name),
            (true, Some(end)) => {
                let other = self.begun.replace((name, end));
                self.unused.extend(other.map(|(name, _)| name));
            }
            _ => self.unread.push(name),
        }
    }

    /// Whether the newest intact segment had a successor that only contained a header, which is now damaged.
    /// `was_followed` says whether the intact segment shows that it had a successor. If not, the file in `begun` was
    /// left by a start that crashed.
    fn had_a_header_only(&mut self, was_followed: bool) -> bool {
        let Some((name, end)) = self.begun.take() else { return false };
        if !was_followed {
            self.unused.push(name);
            return false;
        }
        // A header lists all older segments. Their number therefore limits the length of the damaged header.
        let is_header = end <= SegmentHeader::bytes_for(self.kept.len() + 1, self.config.block_bytes);
        if is_header {
            self.damage(&name, "the header is damaged; there was nothing else in the file");
        }
        // The file is removed only once there is a new segment. If this start fails earlier, the next start needs the
        // file as a sign that there was a successor.
        self.leftovers.push(name);
        is_header
    }

    /// Replays the newest segment after all others. Returns the sequence number of its last batch.
    pub(super) fn replay_newest(&mut self, newest: NewestSegment) -> u64 {
        let name = segment_name(newest.number);
        let has_successor = self.had_a_header_only(newest.was_sealed || newest.was_shortened());
        let lost = lost_at_the_end(&newest, &name, has_successor);
        // If blocks behind the last batch are unreadable, leave the file as it is. They may have contained more than a
        // torn write.
        let is_read = newest.unreadable_end <= newest.end.cut;
        let NewestSegment { number, epoch, first_sequence, scanned, end, file_bytes, was_sealed, .. } = newest;
        let ScanRest { found: scanned, footer } = self.take_condensed(number, scanned);
        if newest.is_torn && lost.is_none() {
            let what = format!("the last write was torn; the log is truncated at byte {} of {file_bytes}", end.cut);
            self.find(&name, &what);
        }
        if scanned.is_empty() {
            self.segments.remove(&number);
            let unneeded = if is_read { &mut self.leftovers } else { &mut self.set_aside };
            unneeded.push(name.clone());
        } else {
            self.cuts.extend(is_read.then(|| (name.clone(), end.cut)));
            // The scan returns a damaged batch only if a later batch header proves that it was durable. So a damaged
            // batch at the end counts as proven.
            let is_damaged = !matches!(scanned.last(), Some(Scanned::Batch(batch)) if batch.damaged.is_empty());
            let is_proven = is_damaged || newest.is_rewritten;
            let last = scanned.len() - 1;
            for (position, found) in scanned.into_iter().enumerate() {
                self.take(number, found, position == last && !is_proven);
            }
            let sealed = SealedSegment {
                number,
                end: end.cut as u32,
                epoch,
                first_sequence,
                last_sequence: end.last_sequence,
                proven: end.last_sequence - u64::from(!is_proven),
            };
            self.keep(sealed);
            let footer = footer.filter(|_| is_read && !was_sealed && !is_damaged);
            if let (Some(footer), Some(segment)) = (footer, self.segments.get(&number)) {
                self.unsealed.push(Unsealed { sealed, segment: Arc::clone(segment), footer });
            }
        }
        // Recorded after the replay, because the lost batches are later than all batches that were replayed.
        if let Some(why) = lost {
            self.damage(&name, &format!("{why}; a crash cannot cause this, so it is no torn write"));
            self.replay.lost(&why);
        }
        for name in std::mem::take(&mut self.unread) {
            let why = format!("{name} is unreadable, and may have had batches");
            self.damage(&name, &why);
            self.replay.lost(&why);
            self.set_aside.push(name);
        }
        end.last_sequence
    }
}

/// Explains why durable batches may be missing at the end of the newest segment. Returns `None` if only a torn write
/// can be missing.
fn lost_at_the_end(newest: &NewestSegment, name: &str, has_successor: bool) -> Option<String> {
    let NewestSegment { file_bytes, unreadable_end, made_bytes, end, .. } = newest;
    if newest.was_sealed {
        let missing = format!("{name} is full, and the next segment is missing");
        return (!has_successor).then_some(missing);
    }
    // The file's size is durable before the first batch is written, so a crash cannot have made the file shorter.
    if newest.was_shortened() && !newest.scanned.found.is_empty() && !(has_successor && *file_bytes == end.cut) {
        return Some(format!("{name} was cut: it has {file_bytes} bytes of {made_bytes}"));
    }
    (*unreadable_end > end.cut)
        .then(|| format!("{name} is unreadable after its last intact batch, at byte {}", end.cut))
}

/// Returns the segments whose removal the batches announce. The last batch may not have been durable, so it counts only
/// if one of its files is missing. A file is removed only after the batch that announces the removal is durable.
pub(super) fn removed_segments(scanned: &[Scanned], present: &BTreeSet<u32>) -> BTreeSet<u32> {
    let Some((last, durable)) = scanned.split_last() else { return BTreeSet::new() };
    let mut removed: BTreeSet<u32> = durable.iter().flat_map(removals).collect();
    let unproven = removals(last);
    if !unproven.iter().all(|number| present.contains(number)) {
        removed.extend(unproven);
    }
    removed
}

/// Ignores a record that names a later segment than its own. If it did remove files, they are reported as missing.
pub(super) fn removals(found: &Scanned) -> BTreeSet<u32> {
    let mut numbers = BTreeSet::new();
    let Scanned::Batch(batch) = found else { return numbers };
    for (record, location) in &batch.records {
        if record.key == JOURNAL_KEY
            && record.kind == Kind::Removed
            && let Some(named) = indexes_of(record)
            && named.last().is_some_and(|last| last <= u64::from(location.segment))
        {
            numbers.extend(named.iter().map(|number| number as u32));
        }
    }
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compact_index_collections::range_set::RangeSet;
    use crate::format::record::indexes_record;
    use crate::reading::segment_scan::ScannedBatch;
    use crate::types::Location;

    #[test]
    fn a_record_that_names_later_segments_removes_none() {
        for (end, count) in [(9, 2), (100_000, 0)] {
            let record = indexes_record(Kind::Removed, JOURNAL_KEY, 0, &RangeSet::range(7, end));
            let records = vec![(record, Location { segment: 9, offset: 0, len: 0 })];
            let batch = ScannedBatch { sequence: 1, offset: 0, records, damaged: Vec::new(), rest: Vec::new() };
            assert_eq!(removals(&Scanned::Batch(batch)).len(), count);
        }
    }
}
