//! What only streams have, below `/api/holdfast`. They are declared, bound and deleted as other queues are.

pub(crate) mod lists;
pub(crate) mod offsets;
pub(crate) mod topic_config;
