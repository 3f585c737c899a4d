//! Encodes a batch of journal records into a buffer for writing. Large payloads are not copied into the buffer, and are
//! checksummed only once.

use crate::disk::filesystem::{DIRECT_ALIGNMENT, StoredFile};
use crate::format::checksum::Summed;
use crate::format::footer::FooterBuilder;
use crate::format::record::{BatchHeader, RECORD_HEADER_BYTES, Record};
use crate::format::segment::{Stamp, align_up};
use crate::types::Location;
use bytes::Bytes;
use std::io;

/// Payloads of this size are not copied into the buffer.
const LONG_PAYLOAD_BYTES: usize = 8 << 10;
/// Batches up to this size are small. What they cost depends on their number more than on their bytes.
pub(crate) const SMALL_BATCH_BYTES: u64 = 16 << 10;
/// Each batch changes [`BatchBuffer::usual_bytes`] by its difference from that size, divided by this number.
const USUAL_OF_BATCHES: u64 = 16;
/// The buffer is freed if it has this many times the usual size of a batch, and more than [`KEPT_BYTES`].
const OVERSIZED: u64 = 16;
const KEPT_BYTES: usize = 64 << 10;

#[derive(Default)]
pub(crate) struct BatchBuffer {
    /// The batch without its long payloads, from `start` on.
    bytes: Vec<u8>,
    /// The first position in `bytes` whose address is aligned for a direct write.
    start: usize,
    long: Vec<LongPayload>,
    /// Size of the batch with its padding.
    len: u64,
    /// The moving average of `len`.
    usual_bytes: u64,
    is_direct: bool,
}

struct LongPayload {
    /// Its place is before this position in [`BatchBuffer::bytes`].
    at: usize,
    payload: Bytes,
    summed: Summed,
}

impl BatchBuffer {
    /// Encodes a batch for the segment `number`, padded to whole blocks. Returns the locations of the records.
    pub(crate) fn encode(
        &mut self,
        header: &BatchHeader,
        records: &[Record],
        number: u32,
        stamp: Stamp,
        block_bytes: u32,
    ) -> Vec<Location> {
        let header_bytes = BatchHeader::stored_bytes(header.groups.len()) as u64;
        let unpadded = header_bytes + u64::from(header.records_bytes);
        self.len = align_up(unpadded, u64::from(block_bytes));
        self.usual_bytes = (self.usual_bytes * (USUAL_OF_BATCHES - 1) + self.len) / USUAL_OF_BATCHES;
        self.is_direct = self.len <= SMALL_BATCH_BYTES && self.usual_bytes <= SMALL_BATCH_BYTES;
        let min_long = if self.is_direct { usize::MAX } else { LONG_PAYLOAD_BYTES };
        let long_bytes: usize = records.iter().map(|record| record.payload.len()).filter(|len| *len >= min_long).sum();
        self.long.clear();
        self.bytes.clear();
        self.bytes.reserve(DIRECT_ALIGNMENT + self.len as usize - long_bytes);
        self.start = self.bytes.as_ptr().addr().wrapping_neg() % DIRECT_ALIGNMENT;
        self.bytes.resize(self.start, 0);
        header.encode(stamp, &mut self.bytes);
        let mut offset = header.offset + header_bytes as u32;
        let mut locations = Vec::with_capacity(records.len());
        for record in records {
            let summed = record.encode_header(header.epoch, offset, &mut self.bytes);
            if record.payload.len() < min_long {
                self.bytes.extend_from_slice(&record.payload);
            } else {
                self.long.push(LongPayload { at: self.bytes.len(), payload: record.payload.clone(), summed });
            }
            locations.push(Location { segment: number, offset, len: summed.len });
            offset += RECORD_HEADER_BYTES as u32 + summed.len;
        }
        self.bytes.resize(self.bytes.len() + (self.len - unpadded) as usize, 0);
        locations
    }

    /// Writes the batch to `file`, or to `direct`, which is the same file without the page cache.
    ///
    /// A direct write is cheaper for a small batch, and slower for a large one. It also drops its neighbours from the
    /// page cache, so it is not used for a small batch among large ones.
    pub(crate) fn write<T: StoredFile>(&self, file: &T, direct: Option<&T>, offset: u64) -> io::Result<()> {
        let bytes = &self.bytes[self.start..];
        if let Some(direct) = direct.filter(|_| self.is_direct) {
            match direct.write_at(offset, bytes) {
                // The disk has larger blocks than the journal.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
                written => return written,
            }
        }
        if self.long.is_empty() {
            return file.write_at(offset, bytes);
        }
        let mut parts = Vec::with_capacity(2 * self.long.len() + 1);
        let mut from = self.start;
        for long in &self.long {
            parts.extend([&self.bytes[from..long.at], &long.payload[..]]);
            from = long.at;
        }
        parts.push(&self.bytes[from..]);
        file.write_parts_at(offset, &parts)
    }

    /// Called when the batch is durable. Adds it to the checksum of its segment, and returns its size.
    pub(crate) fn written(&mut self, footer: &mut FooterBuilder) -> u64 {
        let mut from = self.start;
        for long in self.long.drain(..) {
            footer.content(&self.bytes[from..long.at]);
            footer.summed_content(long.summed);
            from = long.at;
        }
        footer.content(&self.bytes[from..]);
        if self.bytes.capacity() as u64 > OVERSIZED * self.usual_bytes {
            self.shrink();
        }
        self.len
    }

    /// Frees what a burst has left.
    pub(crate) fn shrink(&mut self) {
        if self.bytes.capacity() > KEPT_BYTES {
            (self.bytes, self.long) = (Vec::new(), Vec::new());
        }
    }
}
