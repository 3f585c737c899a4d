//! Routes that are specific to streams, below `/api/holdfast`. Streams are declared, bound and deleted as other queues
//! are.

pub(crate) mod list_streams_and_consumers;
pub(crate) mod read_seek_trim;
pub(crate) mod topic_config;
