//! Reads and writes Kafka record batches (message format v2).
//!
//! ```text
//! batch:    0 base offset │ 8 size │ 12 leader epoch │ 16 format │ 17 CRC-32C of the rest │ 21 attributes │
//!          23 last offset delta │ 27 base timestamp │ 35 max timestamp │ 43 producer id │ 51 producer epoch │
//!          53 base sequence │ 57 number of records │ 61 records, perhaps compressed
//! record:  length │ attributes │ timestamp delta │ offset delta │ key │ value │ number of headers │ headers
//! ```
//!
//! | file | holds |
//! |---|---|
//! | `record_reader`, `builder` | reading a batch; writing one |
//! | `compression` | the codecs, with a limit on what they expand to |
//! | `validation` | what a producer's batch must satisfy |
//! | `keyless_records` | the records that a compacted topic rejects |
//! | `append_time` | the broker's time in place of the producer's |
//! | `amqp_conversion` | records as AMQP messages, and back |

pub mod amqp_conversion;
pub mod append_time;
mod builder;
mod compression;
mod keyless_records;
mod record_reader;
mod validation;

pub use builder::Builder;
pub use compression::Compression;
pub use keyless_records::{KeylessRecords, MAX_NAMED_RECORDS};
pub use record_reader::{Record, RecordHeader, Records, Unpacked};
pub use validation::{
    BatchLimits, Checked, CheckedProduce, DEFAULT_UNPACKED_BYTES, MAX_UNPACKED_BYTES, ProduceCheck, Verified,
};
