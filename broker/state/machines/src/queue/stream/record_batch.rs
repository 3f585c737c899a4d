//! Represents Kafka record batches in a stream, which stores each batch as a unit.
//!
//! A batch is one [`Message`] that covers several offsets.

use crate::codec::Message;
use crate::queue::message_properties::header;
use crate::version::MachineVersion;
use bytes::Bytes;

/// The header in which an AMQP message has the timestamp of a Kafka record, in milliseconds.
pub const RECORD_TIMESTAMP: &str = "x-kafka-timestamp";
/// The exchange of a batch. It is not UTF-8, so no client can publish to it.
const MARK: &[u8] = &[0xff];

/// The fixed part of a batch in Kafka's format 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    pub attributes: i16,
    pub last_offset_delta: i32,
    pub base_timestamp: i64,
    pub max_timestamp: i64,
    /// Negative unless the producer is idempotent.
    pub producer: i64,
    pub epoch: i16,
    pub sequence: i32,
    /// After compaction there may be fewer records than offsets.
    pub records: i32,
}

impl BatchHeader {
    pub const BYTES: usize = 61;
    /// Bits of the attributes.
    pub const TRANSACTIONAL: i16 = 0x10;
    pub const CONTROL: i16 = 0x20;
    /// `LogAppendTime`: all records have the time `max_timestamp`.
    pub const APPEND_TIME: i16 = 8;

    pub fn of(batch: &[u8]) -> Option<BatchHeader> {
        Some(BatchHeader {
            records: i32::from_be_bytes(*batch.get(57..)?.first_chunk()?),
            attributes: i16::from_be_bytes(*batch[21..].first_chunk()?),
            last_offset_delta: i32::from_be_bytes(*batch[23..].first_chunk()?),
            base_timestamp: i64::from_be_bytes(*batch[27..].first_chunk()?),
            max_timestamp: i64::from_be_bytes(*batch[35..].first_chunk()?),
            producer: i64::from_be_bytes(*batch[43..].first_chunk()?),
            epoch: i16::from_be_bytes(*batch[51..].first_chunk()?),
            sequence: i32::from_be_bytes(*batch[53..].first_chunk()?),
        })
    }

    pub fn is_transactional(&self) -> bool {
        self.attributes & Self::TRANSACTIONAL != 0
    }

    pub fn append_time(&self) -> Option<i64> {
        (self.attributes & Self::APPEND_TIME != 0).then_some(self.max_timestamp)
    }

    pub fn offsets(&self) -> u32 {
        self.last_offset_delta.max(0) as u32 + 1
    }
}

impl Message {
    pub fn of_batch(body: Bytes) -> Message {
        Message { exchange: Bytes::from_static(MARK), body, ..Message::default() }
    }

    /// `None` for an AMQP message.
    #[inline]
    pub fn batch(&self) -> Option<BatchHeader> {
        if self.exchange == MARK { BatchHeader::of(&self.body) } else { None }
    }

    /// Whether it ends a Kafka transaction. Its record is not for applications.
    #[inline]
    pub fn is_marker(&self) -> bool {
        self.batch().is_some_and(|batch| batch.attributes & BatchHeader::CONTROL != 0)
    }

    /// The highest timestamp that Kafka clients see in the message. `None` if that is the time of its arrival.
    pub fn record_timestamp(&self) -> Option<i64> {
        match self.batch() {
            Some(batch) => Some(batch.max_timestamp),
            None if self.properties.len() < RECORD_TIMESTAMP.len() => None,
            None => header(&self.properties, RECORD_TIMESTAMP)?.as_i64(),
        }
    }

    /// The same, as far as a machine of this version knows it.
    pub(super) fn indexed_timestamp(&self, version: MachineVersion) -> Option<i64> {
        self.record_timestamp().filter(|_| version >= MachineVersion::RECORD_TIMESTAMPS || self.batch().is_some())
    }

    /// Whether it is a batch into which readers must write the time of its arrival. Its log entry cannot have that time.
    #[inline]
    pub fn awaits_append_time(&self) -> bool {
        self.batch().and_then(|batch| batch.append_time()).is_some_and(i64::is_negative)
    }

    /// How many records it has for applications.
    pub fn records(&self) -> u32 {
        if self.is_marker() { 0 } else { self.batch().map_or(1, |batch| batch.records.max(0) as u32) }
    }

    /// How many offsets the message covers in a stream.
    #[inline]
    pub fn offsets(&self) -> u32 {
        self.batch().map_or(1, |batch| batch.offsets())
    }
}
