//! Handles the client requests that declare, bind and delete queues and exchanges.
//!
//! | file | holds |
//! |---|---|
//! | `exchanges`, `queues` | exchanges and bindings; declares and purges of queues |
//! | `queue_deletion` | deletes of queues, which wait for dead letters |
//! | `declare_limits` | the limits for what lasts |
//! | `short_lived_limits` | the limit for a connection's consumers, and its queues, exchanges and bindings that end by themselves |

pub(crate) mod declare_limits;
pub(super) mod exchanges;
pub(super) mod queue_deletion;
pub(super) mod queues;
pub(super) mod short_lived_limits;
