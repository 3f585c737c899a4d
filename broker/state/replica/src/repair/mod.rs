//! Finds unsound replicas, and repairs them while their group has quorum.
//!
//! | file | holds |
//! |---|---|
//! | `start_repair` | gets lost records back from peers at a start |
//! | `running_repair` | does the same while the replica runs |
//! | `rebuilding` | restarts a replica from its disk after its code panicked |
//! | `divergence` | replicas whose committed entries differ from their leader's |
//! | `stuck` | replicas that do not catch up |
//! | `outdated` | replicas that only a newer build can read |

pub(crate) mod divergence;
pub(crate) mod outdated;
pub(crate) mod rebuilding;
pub(crate) mod running_repair;
pub(crate) mod start_repair;
pub(crate) mod stuck;
