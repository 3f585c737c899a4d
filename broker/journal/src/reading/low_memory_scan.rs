//! Lists the records of a journal segment that has no index (footer), in a compact encoding that saves memory.
//!
//! A segment can have 600,000 records, which take 96 bytes each as a plain list, and about 10 in the encoding of a
//! footer.

use crate::format::footer::{FooterBuilder, is_elsewhere};
use crate::format::record::Record;
use crate::maintenance::accounting::JOURNAL_KEY;
use crate::reading::segment_scan::{ScanEnd, ScanPlan, Scanned, ScannedBatch, scan};
use crate::types::Location;
use bytes::Bytes;

/// The batches and gaps of a segment. Nothing in it refers to the bytes of the file.
#[derive(Default)]
pub(crate) struct CondensedScan {
    /// Only the first and the last batch have the payloads of entries and bodies, since they may be compared or written
    /// again. Condensed batches after the first have only the records about the journal itself.
    pub found: Vec<Scanned>,
    /// The number of batches at the beginning whose records are in `footer`. They are intact, and none is the last.
    condensed: usize,
    footer: FooterBuilder,
    /// The records of `footer` that belong to condensed batches.
    condensed_records: usize,
    has_whole_footer: bool,
}

/// What is left of a [`CondensedScan`] after its condensed records.
pub(crate) struct ScanRest {
    pub found: Vec<Scanned>,
    /// `None` if a batch is damaged.
    pub footer: Option<FooterBuilder>,
}

impl CondensedScan {
    pub(crate) fn of(plan: &ScanPlan, file: &Bytes) -> (Self, ScanEnd) {
        let mut all = Self::default();
        let end = scan(plan, file, &mut |found| {
            all.condense_last();
            all.found.push(found);
        });
        all.detach_payloads();
        (all, end)
    }

    fn condense_last(&mut self) {
        let [Scanned::Batch(ScannedBatch { records, damaged, .. })] = &mut self.found[self.condensed..] else { return };
        if !damaged.is_empty() {
            return;
        }
        records.iter().for_each(|(record, location)| self.footer.record(record, *location));
        self.condensed_records += records.len();
        if self.condensed > 0 {
            records.retain(|(record, _)| record.key == JOURNAL_KEY);
            records.shrink_to_fit();
        }
        self.condensed += 1;
    }

    fn detach_payloads(&mut self) {
        let last = self.found.len().saturating_sub(1);
        for (position, found) in self.found.iter_mut().enumerate() {
            let Scanned::Batch(batch) = found else { continue };
            for (record, _) in batch.records.iter_mut().chain(&mut batch.rest) {
                let is_needed = position == 0 || position == last || !is_elsewhere(record.kind);
                record.payload = if is_needed { Bytes::copy_from_slice(&record.payload) } else { Bytes::new() };
            }
        }
    }

    /// Builds the segment's footer up to the batch `proven`, unless a batch is damaged. `end` is that of the last batch.
    pub(crate) fn complete_footer(&mut self, file: &[u8], proven: u64, mut end: u64) {
        for found in &self.found[self.condensed..] {
            match found {
                Scanned::Batch(batch) if batch.sequence > proven => end = end.min(batch.offset),
                Scanned::Batch(batch) if batch.damaged.is_empty() => {
                    batch.records.iter().for_each(|(record, location)| self.footer.record(record, *location));
                }
                _ => return,
            }
        }
        if let Some(content) = file.get(..end as usize) {
            self.footer.content(content);
            self.has_whole_footer = true;
        }
    }

    /// Passes the condensed records to `take`, in order.
    pub(crate) fn replay(mut self, segment: u32, mut take: impl FnMut(&Record, Location)) -> ScanRest {
        self.footer.records(segment).take(self.condensed_records).for_each(|(record, at)| take(&record, at));
        ScanRest { found: self.found.split_off(self.condensed), footer: self.has_whole_footer.then_some(self.footer) }
    }
}
