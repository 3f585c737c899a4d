//! Builds a *cold segment*: a journal segment with only the long-lived message bodies that garbage collection moves out
//! of old segments.
//!
//! The segment is built in a temporary file beside the log. Background tasks write the records, so commits do not wait
//! for them. The segment's number and its place in the log are not known yet, so gaps are left for all headers until it
//! is [attached](crate::writing::attach_gc_segment). A start removes the file unread.
//!
//! ```text
//! ┌────────────────────────────┬──────┬────────────┬──────┬────────────┐
//! │ gap for the segment header │ gap  │ bodies pad │ gap  │ bodies pad │
//! └────────────────────────────┴──────┴────────────┴──────┴────────────┘
//! ```

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::checksum::Summed;
use crate::format::record::{BatchHeader, ListedGroup, Record};
use crate::format::segment::align_up;
use crate::maintenance::relocate_live_bodies::LiveBody;
use crate::reading::reader::{ReadError, ReadableSegment};
use crate::types::JournalError;
use crate::writing::writer::records_bytes;

pub(crate) struct ColdSegment {
    pub file: ColdFile,
    /// Offset of the first batch.
    pub start: u64,
    pub batches: Vec<ColdBatch>,
}

/// What a task needs to append a batch.
#[derive(Clone)]
pub(crate) struct ColdFile {
    pub name: String,
    pub exists: bool,
    pub epoch: u64,
    pub block_bytes: u32,
    /// Offset of the next batch.
    pub end: u64,
}

/// A batch whose records are written, and whose header is not.
pub(crate) struct ColdBatch {
    /// Without sequence numbers.
    pub header: BatchHeader,
    /// The records and their padding.
    pub summed: Summed,
    /// The originals of the records, in the same order.
    pub bodies: Vec<LiveBody>,
}

/// The outcome of [`ColdFile::copy`].
pub(crate) struct Copied {
    pub batch: Result<ColdBatch, JournalError>,
    pub unreadable: Vec<(LiveBody, ReadError)>,
}

impl ColdBatch {
    /// Offset of the first record.
    pub(crate) fn records_start(&self) -> u32 {
        self.header.offset + BatchHeader::stored_bytes(self.header.groups.len()) as u32
    }
}

impl ColdSegment {
    pub(crate) fn push(&mut self, batch: ColdBatch) {
        self.file.exists = true;
        self.file.end = u64::from(batch.records_start() + batch.summed.len);
        self.batches.push(batch);
    }

    pub(crate) fn bodies(&self) -> impl DoubleEndedIterator<Item = &LiveBody> {
        self.batches.iter().flat_map(|batch| &batch.bodies)
    }

    pub(crate) fn body_count(&self) -> usize {
        self.batches.iter().map(|batch| batch.bodies.len()).sum()
    }

    /// The size of the records, without padding.
    pub(crate) fn records_bytes(&self) -> u64 {
        self.batches.iter().map(|batch| u64::from(batch.header.records_bytes)).sum()
    }
}

impl ColdFile {
    /// Reads and verifies the bodies, and appends the readable ones as one batch.
    pub(crate) fn copy<F: FileSystem>(&self, fs: &F, from: &ReadableSegment<F::File>, wanted: Vec<LiveBody>) -> Copied {
        let (mut records, mut bodies, mut unreadable) = (Vec::new(), Vec::new(), Vec::new());
        for body in wanted {
            match from.read(body.location) {
                Ok(payload) => {
                    records.push(body.record(payload));
                    bodies.push(body);
                }
                Err(error) => unreadable.push((body, error)),
            }
        }
        let (header, bytes) = self.encode(self.end, &records);
        let batch = ColdBatch { header, summed: Summed::new(0, &bytes), bodies };
        Copied { batch: self.write(fs, batch.records_start(), &bytes).map(|()| batch), unreadable }
    }

    /// Returns the header of a batch at `offset`, without sequence numbers, and all bytes behind that header.
    pub(crate) fn encode(&self, offset: u64, records: &[Record]) -> (BatchHeader, Vec<u8>) {
        let header = BatchHeader {
            epoch: self.epoch,
            sequence: 0,
            durable: 0,
            records_bytes: records_bytes(records) as u32,
            records: records.len() as u32,
            offset: offset as u32,
            groups: ListedGroup::list(records, Vec::new()),
        };
        let start = offset + BatchHeader::stored_bytes(header.groups.len()) as u64;
        let len = (align_up(start + u64::from(header.records_bytes), u64::from(self.block_bytes)) - start) as usize;
        let mut bytes = Vec::with_capacity(len);
        for record in records {
            record.encode_header(self.epoch, start as u32 + bytes.len() as u32, &mut bytes);
            bytes.extend_from_slice(&record.payload);
        }
        bytes.resize(len, 0);
        (header, bytes)
    }

    /// Syncs each batch, since one large sync at the end would delay those of the log.
    fn write(&self, fs: &impl FileSystem, offset: u32, bytes: &[u8]) -> Result<(), JournalError> {
        let failed = |operation| move |error| JournalError::io(operation, &self.name, error);
        let file = if self.exists { fs.open(&self.name) } else { fs.create(&self.name, 0) };
        let file = file.map_err(failed("open"))?;
        file.write_at(u64::from(offset), bytes).map_err(failed("write"))?;
        file.sync_data().map_err(failed("sync"))
    }
}
