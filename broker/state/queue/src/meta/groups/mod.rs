//! Where the replicas and leaders of Raft groups are, and where they should be.
//!
//! | file | holds |
//! |---|---|
//! | `replication` | how many replicas a queue should have |
//! | `placement` | chooses the members for them |
//! | `replicas` | targets, actual replicas, and the replacement of members |
//! | `synchronising` | replicas that do not fetch older messages |
//! | `balance` | which replicas should move |
//! | `leaders` | which leaders should move |

pub(super) mod balance;
pub(super) mod leaders;
pub(super) mod placement;
pub(super) mod replicas;
pub(super) mod replication;
pub(super) mod synchronising;
