//! Detects damaged, diverged and stuck replicas, and repairs them while their Raft group has quorum.
//!
//! | file | holds |
//! |---|---|
//! | `startup_repair` | gets lost records back from peers at a start |
//! | `online_repair` | does the same while the replica runs |
//! | `panic_restart` | restarts a replica from its disk after its code panicked |
//! | `divergence` | replicas whose committed entries differ from their leader's |
//! | `stuck_replicas` | replicas that do not catch up |
//! | `quarantine_too_new_data` | replicas that only a newer build can read |

pub(crate) mod divergence;
pub(crate) mod online_repair;
pub(crate) mod panic_restart;
pub(crate) mod quarantine_too_new_data;
pub(crate) mod startup_repair;
pub(crate) mod stuck_replicas;
