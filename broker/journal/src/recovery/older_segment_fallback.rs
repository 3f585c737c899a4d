//! Reads older segment files of the write-ahead log at startup, to recover information that is missing or damaged in
//! the newer ones.
//!
//! It rebuilds the list of segments if the newest header is damaged, and finds each segment's last batch if the next
//! segment has no copy of that batch.

use super::Recovery;
use super::newest_segment::{NewestSegment, removals};
use crate::disk::filesystem::FileSystem;
use crate::format::record::Record;
use crate::format::segment::{SealedSegment, SegmentHeader, segment_name};
use crate::maintenance::accounting::JOURNAL_KEY;
use crate::reading::segment_scan::{ScanLimit, ScanPlan, Scanned, find_first_batch, scan};
use crate::types::JournalError;
use std::collections::{BTreeMap, BTreeSet};

/// Whether the first batch of a segment is a copy of the previous segment's last batch. A start writes such copies.
fn is_copied(last: Option<&Scanned>, first: Option<&Scanned>) -> bool {
    let (Some(Scanned::Batch(last)), Some(Scanned::Batch(first))) = (last, first) else { return false };
    let counts =
        |record: &&Record| record.key != JOURNAL_KEY && first.damaged.iter().all(|listed| listed.key != record.key);
    let mut copies = first.records.iter().map(|(record, _)| record);
    let mut records = last.records.iter().map(|(record, _)| record).filter(counts).peekable();
    records.peek().is_some() && records.all(|record| copies.next() == Some(record))
}

struct ScannedSegment {
    own: SealedSegment,
    /// `None` if it is damaged.
    header: Option<SegmentHeader>,
    scanned: Vec<Scanned>,
}

impl<F: FileSystem> Recovery<F> {
    /// Returns the sequence numbers of the last batches that have no copy in a later segment. They must be read from
    /// the segment to which they were first written.
    ///
    /// Normally there are none, because a start writes an unproven last batch again at the beginning of the next
    /// segment. The copy is missing if the process died before writing it, or if the power failed before it was synced.
    /// After several such starts in a row, several batches have no copy.
    pub(super) fn uncopied(
        &mut self,
        newest: &NewestSegment,
        listed: &BTreeMap<u32, SealedSegment>,
        present: &BTreeSet<u32>,
    ) -> Result<BTreeSet<u64>, JournalError> {
        let mut uncopied = BTreeSet::new();
        if newest.begins_with_a_batch() {
            return Ok(uncopied);
        }
        let mut last = newest.first_sequence - 1;
        uncopied.insert(last);
        for sealed in listed.values().rev().take_while(|sealed| present.contains(&sealed.number)) {
            let has_a_copy_only = (sealed.first_sequence, sealed.last_sequence) == (last, last) && sealed.proven < last;
            let has_its_batch = |segment: ScannedSegment| segment.header.is_some() && !segment.scanned.is_empty();
            if !has_a_copy_only || self.scan_segment(sealed.number)?.is_some_and(has_its_batch) {
                break;
            }
            last -= 1;
            uncopied.insert(last);
        }
        Ok(uncopied)
    }

    /// Rebuilds the list of older segments when the newest header is damaged. `present` are the existing files.
    pub(super) fn list_older(
        &mut self,
        newest: &NewestSegment,
        present: &BTreeSet<u32>,
    ) -> Result<Vec<SealedSegment>, JournalError> {
        let name = segment_name(newest.number);
        if let Some(listed) = self.list_from_the_one_before(newest, present)? {
            self.damage(&name, "the header is damaged; the list of older segments is taken from the previous one");
            return Ok(listed);
        }
        self.damage(&name, "the header is damaged, and the list of older segments is lost with it");
        self.replay.lost(&format!("the header of {name} is damaged"));
        let mut listed: Vec<SealedSegment> = Vec::new();
        let mut last = None;
        for number in present {
            let Some(mut segment) = self.scan_segment(*number)? else { continue };
            if let Some(before) = listed.last_mut() {
                before.proven -= u64::from(is_copied(last.as_ref(), segment.scanned.first()));
            }
            listed.push(segment.own);
            last = segment.scanned.pop();
        }
        if let Some(before) = listed.last_mut() {
            before.proven -= u64::from(is_copied(last.as_ref(), newest.scanned.found.first()));
        }
        Ok(listed)
    }

    /// If the list of segments is lost, returns those that the next batch does not follow. It may have been removed, or
    /// lost. Call this before the replay, which may find other losses.
    pub(super) fn before_unexplained_gaps(
        &self,
        newest: &NewestSegment,
        listed: &BTreeMap<u32, SealedSegment>,
    ) -> BTreeSet<u32> {
        if !self.replay.has_unattributed_loss() {
            return BTreeSet::new();
        }
        let following = listed.values().skip(1).map(|sealed| sealed.first_sequence).chain([newest.first_sequence]);
        let gaps = listed.values().zip(following).filter(|(sealed, next)| sealed.last_sequence + 1 < *next);
        gaps.map(|(sealed, _)| sealed.number).collect()
    }

    /// Takes the list of older segments from the header of the previous segment. Segments whose removal the previous
    /// segment announces are left out.
    ///
    /// Returns `None` if the list may be wrong. The previous segment may be damaged, a segment between it and the
    /// newest one may be missing, or the newest file may have been truncated.
    fn list_from_the_one_before(
        &mut self,
        newest: &NewestSegment,
        present: &BTreeSet<u32>,
    ) -> Result<Option<Vec<SealedSegment>>, JournalError> {
        for number in present.iter().rev() {
            let Some(ScannedSegment { mut own, header: Some(header), scanned }) = self.scan_segment(*number)? else {
                continue;
            };
            let SegmentHeader { file_bytes: made_bytes, mut older, .. } = header;
            let is_sound = |found: &Scanned| matches!(found, Scanned::Batch(batch) if batch.damaged.is_empty());
            let is_followed = own.last_sequence + 1 == newest.first_sequence && newest.file_bytes >= made_bytes;
            if !is_followed || !scanned.iter().all(is_sound) {
                return Ok(None);
            }
            let removed: BTreeSet<u32> = scanned.iter().flat_map(removals).collect();
            older.retain(|sealed| !removed.contains(&sealed.number));
            own.proven -= u64::from(is_copied(scanned.last(), newest.scanned.found.first()));
            older.extend((!scanned.is_empty()).then_some(own));
            return Ok(Some(older));
        }
        Ok(None)
    }

    /// Returns `None` if the file has neither a valid header nor a batch, or if the disk cannot open it.
    fn scan_segment(&mut self, number: u32) -> Result<Option<ScannedSegment>, JournalError> {
        let name = segment_name(number);
        let Some(whole) = self.read_segment(number)? else { return Ok(None) };
        self.record_unreadable(&name, &whole, 0);
        let bytes = whole.bytes;
        let header = SegmentHeader::decode(&bytes, &name)?;
        let first = match &header {
            Some(header) => Some((header.epoch, header.first_sequence)),
            None => find_first_batch(&bytes, number, self.config.block_bytes),
        };
        let Some((epoch, first_sequence)) = first else { return Ok(None) };
        let plan = ScanPlan {
            number,
            epoch,
            block_bytes: header.as_ref().map_or(self.config.block_bytes, |header| header.block_bytes),
            start: header.as_ref().map(SegmentHeader::stored_bytes),
            first_sequence,
            limit: ScanLimit::Open,
        };
        let mut scanned = Vec::new();
        let end = scan(&plan, &bytes, &mut |found| scanned.push(found));
        let own = SealedSegment {
            number,
            end: end.cut as u32,
            epoch,
            first_sequence,
            last_sequence: end.last_sequence,
            proven: end.last_sequence,
        };
        Ok(Some(ScannedSegment { own, header, scanned }))
    }
}
