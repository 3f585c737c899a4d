//! The management API routes that are specific to streams, under `/api/holdfast`.
//!
//! Streams are declared, bound and deleted through the same routes as queues.

pub(crate) mod list_streams_and_consumers;
pub(crate) mod read_seek_trim;
pub(crate) mod topic_config;
