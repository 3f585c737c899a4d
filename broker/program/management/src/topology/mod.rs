//! Management API routes for exchanges, bindings, queues and super streams.
//!
//! Exchanges, bindings and queues are declared and deleted in the same way as by an AMQP client.

pub(crate) mod bindings;
pub(crate) mod exchanges;
pub(crate) mod queues;
pub(crate) mod replica_status;
pub(crate) mod super_streams;
