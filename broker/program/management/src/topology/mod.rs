//! Exchanges, bindings and queues, which are declared and deleted as clients do it, and super streams.

pub(crate) mod bindings;
pub(crate) mod exchanges;
pub(crate) mod queues;
pub(crate) mod super_streams;
