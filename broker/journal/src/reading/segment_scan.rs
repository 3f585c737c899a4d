//! Reads all record batches in one segment file of the write-ahead log, and distinguishes a write torn by a crash from
//! corruption.

use crate::format::record::{BatchHeader, ListedGroup, RECORD_HEADER_BYTES, Record, RecordHeader};
use crate::format::segment::align_up;
use crate::types::{Location, RaftGroupKey};
use bytes::Bytes;
use std::collections::BTreeMap;

/// A torn write is looked for in this many bytes behind the last batch of a reused file.
const TRACE_BYTES: usize = 1 << 20;

pub(crate) struct ScanPlan {
    pub number: u32,
    pub epoch: u64,
    pub block_bytes: u32,
    /// Offset of the first batch; `None` if the header is damaged. The batch must then be searched for.
    pub start: Option<u64>,
    pub first_sequence: u64,
    pub limit: ScanLimit,
}

/// Where the segment ends.
pub(crate) enum ScanLimit {
    /// The newest segment: it ends where no valid batch follows.
    Open,
    /// An older segment. Both values come from its entry in the header of the newest segment.
    Sealed { last_sequence: u64, proven: u64 },
}

pub(crate) enum Scanned {
    Batch(ScannedBatch),
    /// Unreadable batches that were durable.
    Lost {
        first_sequence: u64,
        offset: u64,
    },
}

/// A batch with at least a valid header.
pub(crate) struct ScannedBatch {
    pub sequence: u64,
    pub offset: u64,
    pub records: Vec<(Record, Location)>,
    /// Groups with damaged records in this batch. Their valid records are in `rest`, not in `records`.
    pub damaged: Vec<ListedGroup>,
    /// Valid records of the damaged groups.
    pub rest: Vec<(Record, Location)>,
}

pub(crate) struct ScanEnd {
    /// The end of the last batch.
    pub cut: u64,
    /// The last batch, even if it is lost; `first_sequence - 1` if there is none.
    pub last_sequence: u64,
}

/// Passes each batch and gap of the segment to `sink`.
pub(crate) fn scan(plan: &ScanPlan, file: &Bytes, sink: &mut dyn FnMut(Scanned)) -> ScanEnd {
    Scanner { plan, file }.run(sink)
}

/// Whether a torn write has left something behind the last batch, which ends at `cut`. This decides only what is
/// reported. Behind the batches of a reused file, old bytes are normal, and only the segment's own epoch counts.
pub(crate) fn is_torn(file: &[u8], cut: u64, epoch: u64, may_be_reused: bool) -> bool {
    let rest = file.get(cut as usize..).unwrap_or_default();
    match may_be_reused {
        true => rest.windows(8).take(TRACE_BYTES).any(|bytes| bytes == epoch.to_le_bytes()),
        false => rest.iter().any(|byte| *byte != 0),
    }
}

/// Returns epoch and sequence of the first valid batch. Used if the segment's header is damaged.
pub(crate) fn find_first_batch(file: &[u8], number: u32, block_bytes: u32) -> Option<(u64, u64)> {
    blocks(file, 0, block_bytes)
        .find_map(|offset| BatchHeader::decode(file, number, offset, None))
        .map(|header| (header.epoch, header.sequence))
}

fn blocks(file: &[u8], from: u64, block_bytes: u32) -> impl Iterator<Item = usize> {
    (align_up(from, u64::from(block_bytes)) as usize..file.len()).step_by(block_bytes as usize)
}

struct Scanner<'a> {
    plan: &'a ScanPlan,
    file: &'a Bytes,
}

impl Scanner<'_> {
    fn run(&self, sink: &mut dyn FnMut(Scanned)) -> ScanEnd {
        let plan = self.plan;
        let mut expected = plan.first_sequence;
        let mut position = match plan.start {
            Some(start) => start,
            None => self.find_from(0, expected).map_or(self.file.len() as u64, |header| u64::from(header.offset)),
        };
        let mut cut = position;
        while !self.past_last(expected) {
            let header = BatchHeader::decode(self.file, plan.number, position as usize, Some(plan.epoch))
                .filter(|header| header.sequence == expected);
            let batch = header.as_ref().and_then(|header| self.read_batch(header));
            match (batch, header) {
                (Some(batch), Some(header)) if batch.damaged.is_empty() || self.is_proven(expected, position) => {
                    position = self.end_of(&header);
                    cut = position;
                    expected += 1;
                    sink(Scanned::Batch(batch));
                }
                (None, _) if self.is_proven(expected, position) => {
                    sink(Scanned::Lost { first_sequence: expected, offset: position });
                    let Some(next) = self.find_from(position, expected + 1) else {
                        expected = self.last_expected(expected) + 1;
                        cut = self.file.len() as u64;
                        break;
                    };
                    position = u64::from(next.offset);
                    expected = next.sequence;
                }
                _ => break,
            }
        }
        ScanEnd { cut, last_sequence: expected - 1 }
    }

    fn past_last(&self, sequence: u64) -> bool {
        matches!(self.plan.limit, ScanLimit::Sealed { last_sequence, .. } if sequence > last_sequence)
    }

    fn last_expected(&self, sequence: u64) -> u64 {
        match self.plan.limit {
            ScanLimit::Sealed { last_sequence, .. } => last_sequence,
            ScanLimit::Open => sequence,
        }
    }

    /// Whether the batch with this sequence, expected at `position`, was durable.
    fn is_proven(&self, sequence: u64, position: u64) -> bool {
        match self.plan.limit {
            ScanLimit::Sealed { proven, .. } => sequence <= proven,
            ScanLimit::Open => self.find_from(position, sequence + 1).is_some_and(|later| later.durable >= sequence),
        }
    }

    /// Returns the first valid batch header at or after `from` with at least this sequence.
    fn find_from(&self, from: u64, sequence: u64) -> Option<BatchHeader> {
        blocks(self.file, from, self.plan.block_bytes)
            .filter_map(|offset| BatchHeader::decode(self.file, self.plan.number, offset, Some(self.plan.epoch)))
            .find(|header| header.sequence >= sequence)
    }

    /// Never beyond the file's last block, since a start sets the file's length to the end of its last batch.
    fn end_of(&self, header: &BatchHeader) -> u64 {
        let bytes = BatchHeader::stored_bytes(header.groups.len()) as u64 + u64::from(header.records_bytes);
        align_up((u64::from(header.offset) + bytes).min(self.file.len() as u64), u64::from(self.plan.block_bytes))
    }

    /// Returns `None` if the file ends within the batch's header, or if a later batch disproves that it ends within
    /// the records.
    fn read_batch(&self, header: &BatchHeader) -> Option<ScannedBatch> {
        let start = header.offset as usize + BatchHeader::stored_bytes(header.groups.len());
        let end = (start + header.records_bytes as usize).min(self.file.len());
        let is_cut = end < start + header.records_bytes as usize;
        if start > end || (is_cut && self.find_from(start as u64, header.sequence + 1).is_some()) {
            return None;
        }
        let mut records = Vec::with_capacity(header.records.min(1 << 16) as usize);
        let mut position = start;
        while position < end {
            match self.read_record(position, end) {
                Some(record) => {
                    position += record.0.stored_bytes();
                    records.push(record);
                }
                None => position += 1,
            }
        }
        let damaged = self.damaged_groups(header, &records);
        let is_damaged = |(record, _): &mut (Record, Location)| damaged.iter().any(|listed| listed.key == record.key);
        let rest = records.extract_if(.., is_damaged).collect();
        Some(ScannedBatch { sequence: header.sequence, offset: u64::from(header.offset), records, damaged, rest })
    }

    fn damaged_groups(&self, header: &BatchHeader, records: &[(Record, Location)]) -> Vec<ListedGroup> {
        if records.len() == header.records as usize {
            return Vec::new();
        }
        let mut counts: BTreeMap<RaftGroupKey, u32> = BTreeMap::new();
        for (record, _) in records {
            *counts.entry(record.key).or_default() += 1;
        }
        let is_damaged = |listed: &&ListedGroup| counts.get(&listed.key).copied().unwrap_or(0) != listed.records;
        header.groups.iter().filter(is_damaged).copied().collect()
    }

    fn read_record(&self, position: usize, end: usize) -> Option<(Record, Location)> {
        let header = RecordHeader::decode(&self.file[position..end], self.plan.epoch, position as u32)?;
        let start = position + RECORD_HEADER_BYTES;
        let payload_end = start.checked_add(header.len as usize).filter(|payload_end| *payload_end <= end)?;
        if !header.verify(&self.file[start..payload_end]) {
            return None;
        }
        let payload = self.file.slice(start..payload_end);
        let location = Location { segment: self.plan.number, offset: position as u32, len: header.len };
        let RecordHeader { kind, key, index, term, .. } = header;
        Some((Record { kind, key, index, term, payload }, location))
    }
}
