//! Parses the individual records in a Kafka record batch.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use holdfast_machines::queue::BatchHeader;

use super::{Compression, MAX_UNPACKED_BYTES};

/// A batch whose records are decompressed.
#[derive(Clone, Debug)]
pub struct Unpacked {
    pub header: BatchHeader,
    /// The records, without the batch's header.
    pub bytes: Bytes,
}

/// A view of one record. Its headers are decoded only on demand.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    /// From the first offset of its batch.
    pub offset_delta: u32,
    /// The producer's time or the batch's append time, in milliseconds since 1970.
    pub timestamp: i64,
    pub key: Option<&'a [u8]>,
    /// `None` is a tombstone, which deletes its key from a compacted topic.
    pub value: Option<&'a [u8]>,
    /// Key, value and headers, as they are encoded.
    pub(super) content: &'a [u8],
    header_count: i64,
    headers: &'a [u8],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader<'a> {
    pub name: &'a [u8],
    pub value: Option<&'a [u8]>,
}

/// Ends before the first malformed record.
pub struct Records<'a> {
    of: &'a Unpacked,
    /// Where the next record begins in the bytes.
    pub position: usize,
}

impl Unpacked {
    /// Unpacks a stored batch. One that compaction has rewritten may be larger than producers may send.
    ///
    /// # Errors
    /// The batch is damaged.
    pub fn of(batch: &Bytes) -> io::Result<Unpacked> {
        Unpacked::within(batch, 4 * MAX_UNPACKED_BYTES)
    }

    pub(super) fn within(batch: &Bytes, max_bytes: usize) -> io::Result<Unpacked> {
        let header = BatchHeader::of(batch).ok_or(ErrorKind::UnexpectedEof)?;
        let compression = Compression::of(&header).ok_or(ErrorKind::Unsupported)?;
        Ok(Unpacked { header, bytes: compression.decompress(batch.slice(BatchHeader::BYTES..), max_bytes)? })
    }

    pub fn records(&self) -> Records<'_> {
        Records { of: self, position: 0 }
    }
}

/// A signed varint in zigzag encoding.
fn varint(input: &mut &[u8]) -> Option<i64> {
    let mut value = 0;
    for (at, byte) in input.iter().take(10).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * at);
        if *byte < 0x80 {
            *input = &input[at + 1..];
            return Some((value >> 1) as i64 ^ -((value & 1) as i64));
        }
    }
    None
}

/// The inner `None` is null.
fn field<'a>(input: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match varint(input)? {
        -1 => Some(None),
        length => input.split_off(..usize::try_from(length).ok()?).map(Some),
    }
}

/// A header's value may be null, but not its name.
fn header<'a>(input: &mut &'a [u8]) -> Option<RecordHeader<'a>> {
    Some(RecordHeader { name: field(input)??, value: field(input)? })
}

impl<'a> Iterator for Records<'a> {
    type Item = Record<'a>;

    fn next(&mut self) -> Option<Record<'a>> {
        let mut rest = self.of.bytes.get(self.position..)?;
        // The first byte has attributes, of which none is defined.
        let input = &mut field(&mut rest)??.get(1..)?;
        let timestamp = self.of.header.base_timestamp.wrapping_add(varint(input)?);
        let timestamp = self.of.header.append_time().unwrap_or(timestamp);
        let (offset_delta, content) = (varint(input)?.try_into().ok()?, *input);
        let (key, value, header_count) = (field(input)?, field(input)?, varint(input)?);
        self.position = self.of.bytes.len() - rest.len();
        Some(Record { offset_delta, timestamp, key, value, content, header_count, headers: input })
    }
}

impl<'a> Record<'a> {
    pub fn headers(&self) -> impl Iterator<Item = RecordHeader<'a>> + use<'a> {
        let mut rest = self.headers;
        std::iter::from_fn(move || header(&mut rest))
    }

    /// Whether the headers are as many as announced, and fill the rest of the record.
    pub(super) fn has_valid_headers(&self) -> bool {
        let mut rest = self.headers;
        self.header_count >= 0 && (0..self.header_count).all(|_| header(&mut rest).is_some()) && rest.is_empty()
    }
}
