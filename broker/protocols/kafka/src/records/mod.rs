//! Record batches in Kafka's format 2.

pub mod amqp;
mod builder;
mod check;
mod compression;
mod record;

pub use builder::Builder;
pub use check::{Checked, CheckedProduce, MOST_BATCH_BYTES};
pub use compression::Compression;
pub use record::{Record, RecordHeader, Records, Unpacked};
