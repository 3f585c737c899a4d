//! The broker's threads: the core thread, which runs the main event loop, and the helper threads that take slow work
//! off that loop.
//!
//! The core thread owns the [`holdfast_engine::Member`], and receives input through its inbox.

pub(crate) mod disk_readers;
pub(crate) mod event_loop;
pub mod event_loop_inbox;
mod kafka_workers;
pub(crate) mod raft_worker_pool;
pub mod runtimes;
mod scheduling_policy;
pub(crate) mod snapshot_encoder;

/// The stack of a thread that runs tasks or writes the journal. An unoptimised build needs over 512 KiB for a login
/// through HTTP. Only the pages in use cost memory, as long as the stack is smaller than a huge page.
pub(crate) const STACK_BYTES: usize = 1536 << 10;
