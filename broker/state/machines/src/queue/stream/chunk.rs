//! Defines a chunk: a run of stream messages with consecutive offsets. Chunks are the unit of checksums, filtering and
//! retention.
//!
//! The log entries of a chunk can be merged (packed) into one.

use super::aborted_transactions::AbortedIndex;
use super::bloom_filter::Filter;
use super::messages_in_log::Payload;
use crate::codec::{Codec, DecodeError, Reader, Writer};

/// A chunk has at most this many bytes, unless it has only one message.
pub(super) const CHUNK_BYTES: u64 = 1 << 20;
pub(super) const CHUNK_PAYLOADS: u32 = 4096;
/// The longest time between the first and the last message of a chunk.
pub(super) const CHUNK_MS: u64 = 3_600_000;
/// A chunk has at most this part of the age and of the size that its stream keeps, apart from the rest of its last entry.
pub(super) const CHUNKS_PER_LIMIT: u64 = 16;
/// A chunk is packed if its payloads are smaller than this on average.
const SMALL_PAYLOAD: u64 = 32 << 10;
/// The same for a chunk with batches. Those of Java's producer have 16 KiB, and must not all be written twice.
const SMALL_BATCHES: u64 = 8 << 10;

/// Messages with consecutive offsets.
#[derive(Clone, Debug, Default)]
pub(super) struct Chunk {
    pub(super) first: u64,
    pub(super) count: u32,
    /// The number of its [`Payload`] records.
    pub(super) payloads: u32,
    pub(super) bytes: u32,
    /// The CRC-32C of the encoded messages. `None` for what is left of a chunk that has lost payloads.
    pub(super) crc: Option<u32>,
    /// Group time from which its age counts: the arrival of its last message, or later.
    pub(super) last_ms: u64,
    pub(super) filter: Filter,
    /// The highest timestamp of its records, if any has one of its own. It is in the last part of a snapshot.
    pub(super) max_timestamp: Option<i64>,
    /// Also in the last part of a snapshot.
    pub(super) aborted: AbortedIndex,
    /// Group time before which retention keeps it, because readers had to wait for a transaction. Also in that part.
    pub(super) kept_until_ms: u64,
    /// Derived: the number of messages in earlier chunks, plus a number that is the same for all chunks.
    pub(super) before: u64,
}

impl Chunk {
    pub(super) fn end(&self) -> u64 {
        self.first + u64::from(self.count)
    }

    pub(super) fn has_batches(&self) -> bool {
        self.max_timestamp.is_some()
    }

    /// The highest timestamp that Kafka clients see in it.
    pub(super) fn latest(&self) -> i64 {
        self.max_timestamp.unwrap_or(self.last_ms as i64)
    }

    pub(super) fn is_worth_packing(&self) -> bool {
        let small = if self.has_batches() { SMALL_BATCHES } else { SMALL_PAYLOAD };
        self.crc.is_some() && self.payloads > 1 && u64::from(self.bytes) < u64::from(self.payloads) * small
    }

    pub(super) fn add(&mut self, payload: &Payload) {
        self.count += payload.count;
        self.bytes += payload.bytes;
        self.payloads += 1;
    }
}

impl Codec for Chunk {
    fn encode(&self, out: &mut Writer) {
        (self.first, self.count).encode(out);
        (self.payloads, self.bytes).encode(out);
        (self.crc, self.last_ms).encode(out);
        self.filter.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (first, count): (u64, u32) = Codec::decode(input)?;
        first.checked_add(u64::from(count)).ok_or(DecodeError::Invalid("a chunk ends beyond the last offset"))?;
        let (payloads, bytes) = Codec::decode(input)?;
        let (crc, last_ms) = Codec::decode(input)?;
        Ok(Chunk { first, count, payloads, bytes, crc, last_ms, filter: Codec::decode(input)?, ..Chunk::default() })
    }
}
