//! The deterministic state machines of queues and of the cluster's metadata.
//!
//! This crate does no I/O, reads no clock and draws no random numbers. A machine takes the payloads of committed log
//! entries and returns effects. Message contents stay in the journal; the state only has their positions.

pub mod codec;
pub mod command_deduplication;
mod disk_effect;
pub mod field_table;
pub mod ids;
pub mod in_place_restore_types;
pub mod invariant;
mod last_death;
pub mod machine;
pub mod meta;
#[cfg(feature = "mutants")]
pub mod mutants;
pub mod packed_map;
mod planted_bug;
mod prefix_compressed_map;
pub mod queue;
mod router;
pub mod selector;
mod snapshot;
mod suspended_expiration;
pub mod tenant_memory_accounts;
pub mod time;
mod version;

pub use disk_effect::DiskEffect;
pub use last_death::LastDeath;
pub use machine::{AnyEffect, AnyMachine, ApplyMeta, Machine};
pub use router::murmur2;
pub use router::{Candidate, Effort, Publication, RouteError, Router, Verdicts};
pub use version::MachineVersion;
