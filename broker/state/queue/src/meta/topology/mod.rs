//! Virtual hosts, exchanges, queues and bindings.
//!
//! | file | holds |
//! |---|---|
//! | `exchanges` | virtual hosts, exchanges and bindings |
//! | `queues` | declaration and deletion of queues; the arguments that are accepted |
//! | `queue_types` | the table of what each type of queue accepts |
//! | `internal_queues` | the table of what may be done with the broker's own queues |
//! | `accounts`, `budget` | who has created what, and how much memory all of it may take |
//! | `freeing` | deletes all that one owner has |
//! | `transients` | an index of transient queues |
//! | `closed_queues` | queues that are closed to publishers |
//! | `delayed` | exchanges that delay messages |
//! | `super_streams` | partitioned streams |
//! | `tracing` | message tracing |

pub(super) mod accounts;
pub(super) mod budget;
pub(super) mod closed_queues;
pub(super) mod delayed;
pub(super) mod exchanges;
pub(super) mod freeing;
pub(super) mod internal_queues;
pub(super) mod queue_types;
pub(super) mod queues;
pub(super) mod super_streams;
pub(super) mod tracing;
pub(super) mod transients;
