//! Handles the client requests that declare, bind and delete queues and exchanges.
//!
//! | file | holds |
//! |---|---|
//! | `exchanges_and_bindings`, `queue_declare_and_purge` | exchanges and bindings; declares and purges of queues |
//! | `queue_deletion` | deletes of queues, which wait for dead letters |
//! | `declare_limits` | the limits for what lasts |
//! | `per_connection_limits` | the limit for a connection's consumers, and its queues, exchanges and bindings that end by themselves |

pub(crate) mod declare_limits;
pub(super) mod exchanges_and_bindings;
pub(super) mod per_connection_limits;
pub(super) mod queue_declare_and_purge;
pub(super) mod queue_deletion;
