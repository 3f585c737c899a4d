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
