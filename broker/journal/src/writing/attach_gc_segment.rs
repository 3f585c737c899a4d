//! Adds a segment file written by garbage collection to the end of the write-ahead log (journal).
//!
//! Such a file is built separately, as a [cold segment](crate::maintenance::cold_segment).
//!
//! The file gets its headers, is synced, and only then gets a segment's name. From then on it is an ordinary segment, as if
//! the journal had just written all of its batches. So a crash leaves the whole segment or none of it.

use crate::compact_index_collections::range_set::RangeSet;
use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::checksum::Summed;
use crate::format::record::{BatchHeader, Kind, RECORD_HEADER_BYTES, Record, bare_record, indexes_record};
use crate::format::segment::{SegmentHeader, Stamp};
use crate::maintenance::accounting::BodyState;
use crate::maintenance::cold_segment::ColdSegment;
use crate::types::{JournalError, Location, RaftGroupKey};
use crate::writing::active_segment::NewFile;
use crate::writing::writer::Journal;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// Writes the batch headers of a cold segment, from its first batch to its last.
struct HeaderWriter<'a, T> {
    cold: &'a ColdSegment,
    file: &'a T,
    stamp: Stamp,
    /// Of the next batch.
    sequence: u64,
    /// Offset of the next batch.
    position: u64,
    /// Everything up to `position`, for the segment's checksum.
    content: Vec<Summed>,
}

impl<T: StoredFile> HeaderWriter<'_, T> {
    /// Returns the offset of the first cancellation.
    fn write_all(&mut self, cancellations: &[Record]) -> Result<u32, JournalError> {
        // Empty batches fill what the segment header leaves of its gap.
        while self.position < self.cold.start {
            self.write_batch(&[])?;
        }
        for batch in &self.cold.batches {
            self.write_header(batch.header.clone())?;
            self.advance(batch.summed);
        }
        let offset = self.write_batch(cancellations)?;
        // Damage to the last batch looks like a torn write, so that batch is always an empty one.
        if !cancellations.is_empty() {
            self.write_batch(&[])?;
        }
        Ok(offset)
    }

    /// Returns the offset of the first record.
    fn write_batch(&mut self, records: &[Record]) -> Result<u32, JournalError> {
        let (header, rest) = self.cold.file.encode(self.position, records);
        self.write_header(header)?;
        let offset = self.position as u32;
        self.write(&rest).map(|()| offset)
    }

    fn write_header(&mut self, header: BatchHeader) -> Result<(), JournalError> {
        let mut bytes = Vec::new();
        BatchHeader { sequence: self.sequence, durable: self.sequence - 1, ..header }.encode(self.stamp, &mut bytes);
        self.sequence += 1;
        self.write(&bytes)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), JournalError> {
        let name = &self.cold.file.name;
        self.file.write_at(self.position, bytes).map_err(|error| JournalError::io("write", name, error))?;
        self.advance(Summed::new(0, bytes));
        Ok(())
    }

    fn advance(&mut self, summed: Summed) {
        self.position += u64::from(summed.len);
        self.content.push(summed);
    }
}

impl<F: FileSystem> Journal<F> {
    /// Makes the cold segment the open one, and returns its number. Returns `None` if it is outdated. Then, and after
    /// [`JournalError::NoSpace`], the log is unchanged.
    pub(crate) fn attach(&mut self, cold: &ColdSegment) -> Result<Option<u32>, JournalError> {
        let older = self.older().len() + usize::from(self.active_batches() > 0);
        let position = SegmentHeader::bytes_for(older, cold.file.block_bytes);
        let Some(cancellations) = self.cancellations(cold).filter(|_| position <= cold.start) else { return Ok(None) };
        let name = &cold.file.name;
        let file = self.file_system().open(name).map_err(|error| JournalError::io("open", name, error))?;
        let number = self.scheduler.new_number();
        let (stamp, sequence) = (self.scheduler.reuse.stamp_of(number), self.next_sequence());
        let mut headers = HeaderWriter { cold, file: &file, stamp, sequence, position, content: Vec::new() };
        let mut offset = headers.write_all(&cancellations)?;
        let HeaderWriter { sequence, content, .. } = headers;
        self.renumber_spare()?;
        self.roll_to(NewFile { number, file, spare_name: Some(name.clone()), cold_epoch: Some(cold.file.epoch) })?;
        self.skip_written(&content, sequence);
        self.account_for_copies(cold);
        for record in &cancellations {
            self.account_for(record, record.payload.len() as u32, &mut offset);
        }
        Ok(Some(number))
    }

    /// Returns the records that cancel the copies of bodies which have died since they were read. Without them, a start
    /// would bring these bodies back. Returns `None` if a copy would replace a newer body.
    fn cancellations(&self, cold: &ColdSegment) -> Option<Vec<Record>> {
        let (mut dead, mut destroyed) = (BTreeMap::<RaftGroupKey, BTreeSet<u64>>::new(), BTreeSet::new());
        for body in cold.bodies() {
            match self.state_of(body) {
                BodyState::Live => continue,
                BodyState::Dead => dead.entry(body.key).or_default().insert(body.index),
                BodyState::Destroyed => destroyed.insert(body.key),
                BodyState::Replaced => return None,
            };
        }
        let dead =
            dead.into_iter().map(|(key, indexes)| indexes_record(Kind::Dead, key, 0, &RangeSet::from_iter(indexes)));
        Some(dead.chain(destroyed.into_iter().map(|key| bare_record(Kind::Destroy, key, 0, 0))).collect())
    }

    fn account_for_copies(&mut self, cold: &ColdSegment) {
        for batch in &cold.batches {
            let (mut offset, mut moved) = (batch.records_start(), Vec::new());
            for body in &batch.bodies {
                let is_live = self.state_of(body) == BodyState::Live;
                let to = self.account_for(&body.record(Bytes::new()), body.location.len, &mut offset);
                moved.extend(is_live.then(|| body.moved_to(to)));
            }
            self.report_moves(&moved);
        }
    }

    /// Counts the record at `offset` of the open segment, and advances `offset`. `len` is the size of its payload.
    fn account_for(&mut self, record: &Record, len: u32, offset: &mut u32) -> Location {
        let location = Location { segment: self.active_number(), offset: *offset, len };
        *offset += RECORD_HEADER_BYTES as u32 + len;
        self.accounting_mut().apply(record, location.segment, len);
        self.active_footer().record(record, location);
        location
    }
}
