//! Implements streams: append-only queues whose messages are read by offset and kept until a retention limit is
//! reached.
//!
//! The machine keeps nothing for each message. It knows which log entries hold which offsets ([`Payload`]), and groups
//! them into chunks. Readers are not part of the state, unless they have a name.
//!
//! | file | holds |
//! |---|---|
//! | `state` | a stream, and how messages are added to it |
//! | `chunk`, `messages_in_log` | its two kinds of records; the messages in the bytes of a payload |
//! | `offset_lookup` | from an offset or a time to the payloads; the summary |
//! | `bloom_filter` | the filter values of messages, and what a chunk knows of them |
//! | `merge_small_entries` | replaces the many small payloads of a chunk by one |
//! | `retention`, `overtaken_readers` | drops chunks by age, by size and on request; what readers have missed |
//! | `offset_jump_after_recovery` | the jump of offsets, and lost payloads |
//! | `in_place_restore` | copies a stream into a running cluster |
//! | `named_consumers` | named consumers: their stored offsets, and which one is active |
//! | `apply_commands` | what the machine of the group does with its streams |
//! | `record_batch`, `producer_state`, `idempotent_producers` | Kafka's record batches; the last batches of idempotent producers |
//! | `transactions`, `aborted_transactions` | Kafka's open transactions; the records of aborted ones |
//! | `read_committed_end` | the last committed records, and the lag up to them |
//! | `compaction` | replaces a run of chunks by the records that survive |
//! | `kafka_commands` | the commands for Kafka clients |
//! | `integrity_checks` | invariants, and the comparison of payloads with checksums |

mod aborted_transactions;
mod apply_commands;
mod bloom_filter;
mod chunk;
mod compaction;
mod idempotent_producers;
mod in_place_restore;
mod integrity_checks;
mod kafka_commands;
mod merge_small_entries;
mod messages_in_log;
mod named_consumers;
mod offset_jump_after_recovery;
mod offset_lookup;
mod overtaken_readers;
mod producer_state;
mod read_committed_end;
mod record_batch;
mod retention;
mod state;
mod transactions;

pub use aborted_transactions::HiddenBatches;
pub use bloom_filter::filter_value;
pub use compaction::{Cleaned, ClosedChunk};
pub use idempotent_producers::{BatchSender, ProducerState, Producers};
pub use in_place_restore::{RestoredChunk, StreamOutline};
pub use integrity_checks::StreamDamage;
pub use merge_small_entries::{Pack, Packer};
pub use messages_in_log::{Payload, StreamMessage, stored_size};
pub use named_consumers::{MAX_NAMES, NamedConsumer};
pub use offset_jump_after_recovery::UsedOffsets;
pub(crate) use offset_jump_after_recovery::jump_target_in;
pub use offset_lookup::{StreamStart, StreamSummary};
pub use overtaken_readers::Overtaken;
pub use producer_state::UseTime;
pub use record_batch::{BatchHeader, RECORD_TIMESTAMP};
pub use state::Stream;
pub use transactions::{Decision, OpenTransaction, TransactionId, TransactionalSender};
