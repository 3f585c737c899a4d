//! The machine of a queue group: its queues, and the command sequences of the gateways that use them.

mod activity;
mod backlogs;
mod browsing;
mod command;
mod consumer;
mod dead_lettering;
mod dead_letters;
mod deleted;
mod duplicates;
mod effect;
mod exactly_once;
mod forwarded;
mod group_store;
mod group_time;
mod held;
mod incarnations;
mod invariants;
mod least;
mod lengths;
mod lifetimes;
mod limits;
mod live;
mod loss;
mod lost_messages;
mod machine;
mod memory;
mod message_groups;
pub mod mqtt;
#[cfg(feature = "mutants")]
mod planted_bugs;
mod properties;
mod ready;
mod repacking;
mod restoring;
mod rotation;
mod single_active;
mod state;
mod steering;
mod stream;
mod tallies;
mod unacked;
mod usage;
mod users;

pub use activity::{Activity, Meter, Ready};
pub use browsing::{Bookmark, WantedPage};
pub use command::{IfFull, Outcome, QueueCommand, QueueSettings, Span};
pub use dead_letters::{DEAD_LETTER_WINDOW, DeadLetter, DeathReason};
pub use effect::{CancelReason, Delivery, QueueEffect, QueueReply, QueueStats};
pub use forwarded::{IDS_KEPT_MS, MOST_IDS, Provenance};
pub use group_store::{GroupChange, TRANSACTIONS_KEY};
pub use lengths::Room;
pub use limits::{Overflow, QueueLimits, Retry};
pub use lost_messages::{LostBatch, LostRecord};
pub use machine::{Outstanding, QueueMachine};
pub use message_groups::{GroupBy, GroupSummary, Grouping, GroupsReport, with_original_key};
pub use repacking::{Repack, SURVIVOR_OVERHEAD_BYTES, Survey, SurveyedEntry};
pub use stream::{
    BatchHeader, BatchSender, Cleaned, ClosedChunk, MOST_NAMES, NamedConsumer, Pack, Packer, Payload, Producers,
    RECORD_TIMESTAMP, RestoredChunk, Stream, StreamDamage, StreamMessage, StreamOutline, StreamStart, StreamSummary,
    UseTime, filter_value, stored_size,
};
pub use stream::{Decision, Hidden, OpenTransaction, ProducerState, TransactionId, TransactionalSender};
pub use unacked::{UnackedMessage, UnackedPage, UnackedPlace};
