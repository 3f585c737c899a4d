//! What only streams have, below `/api/holdfast`. They are declared, bound and deleted as other queues are.

pub(crate) mod config;
pub(crate) mod lists;
pub(crate) mod places;
