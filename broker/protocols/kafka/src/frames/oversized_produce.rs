//! Reads a Produce request that is too large for a member's memory, so that its producer gets an error.
//!
//! A producer whose connection is closed sends the same request again. So this module follows the request's fields as
//! they arrive, and keeps only the header of each batch that is too large. The header still has the batch's size, for
//! which its check then rejects it.

use bytes::{Buf, Bytes};
use holdfast_machines::queue::BatchHeader;

use crate::codec::{Format, Malformed, Reader, TRUNCATED, Width, Wire, Writer};
use crate::supported_apis::Header;

/// More than the longest field: a request's header with a client id and a transactional id.
const MAX_FIELD_BYTES: usize = 128 << 10;

#[derive(Clone, Copy, Debug)]
enum Field {
    Header,
    /// A topic's name and its number of partitions.
    Topic,
    /// A partition's index and the length of its batch.
    Partition,
    EndOfPartition,
    EndOfTopic,
}

#[derive(Debug)]
pub(super) struct OversizedProduce {
    /// The size that the frame claims.
    pub size: usize,
    /// How much of it has not been pushed yet.
    pub missing_bytes: usize,
    max_batch_bytes: usize,
    /// The shortened request so far.
    kept: Vec<u8>,
    /// The beginning of a field.
    incomplete: Bytes,
    /// What lies before `next`: bytes to keep, and then bytes to drop.
    keep_bytes: usize,
    drop_bytes: usize,
    next: Field,
    format: Format,
    topics_left: usize,
    partitions_left: usize,
}

impl OversizedProduce {
    pub(super) fn new(size: usize, max_batch_bytes: usize) -> Self {
        Self {
            size,
            missing_bytes: size,
            max_batch_bytes,
            kept: Vec::new(),
            incomplete: Bytes::new(),
            keep_bytes: 0,
            drop_bytes: 0,
            next: Field::Header,
            format: Format::default(),
            topics_left: 0,
            partitions_left: 0,
        }
    }

    pub(super) fn buffered_bytes(&self) -> usize {
        self.kept.len() + self.incomplete.len()
    }

    /// Takes the next bytes of the frame, after its size.
    pub(super) fn push(&mut self, bytes: Bytes) {
        self.missing_bytes -= bytes.len();
        let incomplete = std::mem::take(&mut self.incomplete);
        let mut input = if incomplete.is_empty() { bytes } else { [incomplete, bytes].concat().into() };
        loop {
            let kept = input.split_to(self.keep_bytes.min(input.len()));
            let dropped = input.split_to(self.drop_bytes.min(input.len()));
            self.kept.extend_from_slice(&kept);
            (self.keep_bytes, self.drop_bytes) = (self.keep_bytes - kept.len(), self.drop_bytes - dropped.len());
            if input.is_empty() {
                return;
            }
            match self.read_field(&mut input) {
                Ok(()) => {}
                Err(TRUNCATED) if self.missing_bytes > 0 && input.len() < MAX_FIELD_BYTES => {
                    self.incomplete = input;
                    return;
                }
                // Decoding the request will say what is wrong with it.
                Err(_) => self.keep_bytes = usize::MAX,
            }
        }
    }

    /// The request without its size, once no byte is missing.
    pub(super) fn finish(self) -> Bytes {
        self.kept.into()
    }

    /// Decides what to keep of the field at the start of `input`. An error changes nothing.
    fn read_field(&mut self, input: &mut Bytes) -> Result<(), Malformed> {
        let reader = &mut Reader::new(input.clone(), self.format);
        let mut batch_bytes = 0;
        match self.next {
            Field::Header => {
                let header = Header::read(reader)?;
                reader.format = header.format();
                reader.skip_tags()?;
                if header.version >= 3 {
                    let _transactional_id = String::read(reader)?;
                }
                let (_acks, _timeout_ms) = (i16::read(reader)?, i32::read(reader)?);
                self.topics_left = reader.length(Width::Int32)?.unwrap_or(0);
                (self.format, self.next) = (reader.format, Field::Topic);
            }
            Field::Topic if self.topics_left == 0 => {
                self.keep_bytes = usize::MAX;
                return Ok(());
            }
            Field::Topic => {
                let _name = String::read(reader)?;
                self.partitions_left = reader.length(Width::Int32)?.unwrap_or(0);
                self.next = Field::Partition;
            }
            Field::Partition if self.partitions_left == 0 => self.next = Field::EndOfTopic,
            Field::Partition => {
                let index = i32::read(reader)?;
                batch_bytes = reader.length(Width::Int32)?.unwrap_or(0);
                self.next = Field::EndOfPartition;
                if batch_bytes > self.max_batch_bytes.max(BatchHeader::BYTES) {
                    input.advance(input.len() - reader.remaining_bytes());
                    self.keep_only_header(index, batch_bytes);
                    return Ok(());
                }
            }
            Field::EndOfPartition => {
                reader.skip_tags()?;
                (self.partitions_left, self.next) = (self.partitions_left - 1, Field::Partition);
            }
            Field::EndOfTopic => {
                reader.skip_tags()?;
                (self.topics_left, self.next) = (self.topics_left - 1, Field::Topic);
            }
        }
        self.keep_bytes = input.len() - reader.remaining_bytes() + batch_bytes;
        Ok(())
    }

    fn keep_only_header(&mut self, partition: i32, batch_bytes: usize) {
        let mut field = Writer::new(self.format);
        partition.write(&mut field);
        field.length(Some(BatchHeader::BYTES), Width::Int32);
        self.kept.extend_from_slice(&field.into_bytes());
        (self.keep_bytes, self.drop_bytes) = (BatchHeader::BYTES, batch_bytes - BatchHeader::BYTES);
    }
}
