//! Streams: queues that keep their messages, each under an offset, until retention takes them.
//!
//! The machine keeps nothing for each message. It knows which log entries hold which offsets ([`Payload`]), and groups
//! them into chunks. Readers are not part of the state, unless they have a name.
//!
//! | file | holds |
//! |---|---|
//! | `state` | a stream, and how messages are added to it |
//! | `chunk`, `payload` | its two kinds of records; the messages in the bytes of a payload |
//! | `reading` | from an offset or a time to the payloads; the summary |
//! | `filter` | the filter values of messages, and what a chunk knows of them |
//! | `packing` | replaces the many small payloads of a chunk by one |
//! | `retention` | drops chunks by age, by size and on request |
//! | `recovery` | the jump of offsets, and lost payloads |
//! | `in_place` | copies a stream into a running cluster |
//! | `named` | named consumers: their stored offsets, and whose turn it is |
//! | `commands` | what the machine of the group does with its streams |
//! | `batch`, `producer`, `producers` | Kafka's record batches; the last batches of idempotent producers |
//! | `transactions`, `aborted` | Kafka's open transactions; the records of aborted ones |
//! | `tail` | the last committed records, and the lag up to them |
//! | `compaction` | replaces a run of chunks by the records that survive |
//! | `kafka` | the commands for Kafka clients |
//! | `checks` | invariants, and the comparison of payloads with checksums |

mod aborted;
mod batch;
mod checks;
mod chunk;
mod commands;
mod compaction;
mod filter;
mod in_place;
mod kafka;
mod named;
mod packing;
mod payload;
mod producer;
mod producers;
mod reading;
mod recovery;
mod retention;
mod state;
mod tail;
mod transactions;

pub use aborted::Hidden;
pub use batch::{BatchHeader, RECORD_TIMESTAMP};
pub use checks::StreamDamage;
pub use compaction::{Cleaned, ClosedChunk};
pub use filter::filter_value;
pub use in_place::{RestoredChunk, StreamOutline};
pub use named::{MOST_NAMES, NamedConsumer};
pub use packing::{Pack, Packer};
pub use payload::{Payload, StreamMessage, stored_size};
pub use producer::UseTime;
pub use producers::{BatchSender, ProducerState, Producers};
pub use reading::{StreamStart, StreamSummary};
pub use state::Stream;
pub use transactions::{Decision, OpenTransaction, TransactionId, TransactionalSender};
