//! The threads around the [`holdfast_engine::Member`]: the core, which owns it, its inbox, and those that work for it.

pub(crate) mod disk_readers;
pub(crate) mod event_loop;
pub mod event_loop_inbox;
mod kafka_workers;
pub(crate) mod raft_worker_pool;
pub mod runtimes;
mod scheduling_policy;
pub(crate) mod snapshot_encoder;
