//! The replicated state machine for the queues and streams of one Raft group.
//!
//! It also tracks the numbered commands that members send for their clients, so that each is applied once and in order.

mod assignment;
mod browsing;
mod command;
mod consumer;
mod consumer_group_store;
mod consumer_rotation;
mod continue_after_data_loss;
mod dead_letter_store;
mod dead_lettering;
mod deduplication;
mod deleted_queues;
mod delivery_rate;
mod effect;
mod in_place_restore;
mod invariants;
mod jobs;
mod length_limits;
mod limit_and_delivery_settings;
mod log_entry_refcounts;
mod machine;
mod memory_usage;
mod message_events;
mod message_groups;
mod message_properties;
mod message_rates;
mod message_record;
mod monitoring_stats;
mod mqtt_backlog_limits;
mod mqtt_exactly_once;
pub mod mqtt_state;
mod numbering_after_recovery;
mod pause_and_move_messages;
mod pending_dead_letter_counts;
#[cfg(feature = "mutants")]
mod planted_bugs;
mod queues_by_channel;
mod ready_messages;
mod repacking;
mod replicated_clock;
mod restore_after_failover;
mod restored_dead_letters;
mod select_k_smallest;
mod shovel_federation_dedup;
mod single_active_consumer;
mod state;
mod stream;
mod ttl;
mod unacked_listing;
mod warning_signs;

pub use assignment::{Assignment, ConsumerRules, MessageSource, Plan, Planner, Progress};
pub use browsing::{Bookmark, WantedPage};
pub use command::{IfFull, Outcome, QueueCommand, QueueSettings, Span};
pub use consumer_group_store::{ConsumerGroupChange, TRANSACTIONS_KEY};
pub use dead_letter_store::{DEAD_LETTER_WINDOW, DeadLetter, DeathReason};
pub use delivery_rate::DeliveryRate;
pub use effect::{CancelReason, Delivery, QueueEffect, QueueReply, QueueStats};
pub use jobs::{
    Job, JobAction, JobCommand, JobCounts, JobGrant, JobId, JobReply, JobSpec, JobState, JobStep, JobSummary,
    JobTarget, MessageScan, PauseReason, PermissionCheck, Pick, RoundId, RoundPart, ScannedMessage,
};
pub use length_limits::QueueCapacity;
pub use limit_and_delivery_settings::{Overflow, QueueLimits, Retry, RetryType};
pub use machine::{Outstanding, QueueMachine};
pub use message_events::{Fate, HeldMessage, MOVER_TAG, MessageEvent};
pub use message_groups::{GroupBy, Grouping, MessageGroupSummary, MessageGroupsReport, with_original_key};
pub use message_rates::{Activity, Meter, Ready};
pub use repacking::{LiveScan, Repack, SURVIVOR_OVERHEAD_BYTES, ScannedEntry};
pub use restore_after_failover::{LostBatch, LostRecord};
pub use restored_dead_letters::{DeadLetterNumbering, RestoredDeadLetter};
pub use shovel_federation_dedup::{IDS_KEPT_MS, MAX_IDS, Provenance};
pub(crate) use stream::jump_target_in;
pub use stream::{
    BatchHeader, BatchSender, Cleaned, ClosedChunk, MAX_NAMES, NamedConsumer, Pack, Packer, Payload, Producers,
    RECORD_TIMESTAMP, RestoredChunk, Stream, StreamDamage, StreamMessage, StreamOutline, StreamStart, StreamSummary,
    UseTime, filter_value, stored_size,
};
pub use stream::{Decision, HiddenBatches, OpenTransaction, ProducerState, TransactionId, TransactionalSender};
pub use stream::{Overtaken, UsedOffsets};
pub use unacked_listing::{UnackedMessage, UnackedPage, UnackedPlace};
pub use warning_signs::{DropCounts, Holder, LimitUse, ReturnStreak};
