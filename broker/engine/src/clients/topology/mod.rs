//! What clients declare, bind and delete.
//!
//! | file | holds |
//! |---|---|
//! | `exchanges`, `queues` | exchanges and bindings; declares and purges of queues |
//! | `deletions` | deletes of queues, which wait for dead letters |
//! | `queue_limits` | the limits for what lasts |
//! | `short_lived` | the limit for a connection's consumers, and its queues, exchanges and bindings that end by themselves |

pub(super) mod deletions;
pub(super) mod exchanges;
pub(crate) mod queue_limits;
pub(super) mod queues;
pub(super) mod short_lived;
