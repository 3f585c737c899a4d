//! Exchanges, bindings and queues, which are declared and deleted as clients do it.

pub(crate) mod bindings;
pub(crate) mod exchanges;
pub(crate) mod queues;
