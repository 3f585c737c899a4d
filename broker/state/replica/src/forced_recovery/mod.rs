//! Forces a Raft group back into service from a surviving replica after the group has permanently lost quorum.
//!
//! | file | holds |
//! |---|---|
//! | `read_offline_replica` | reads a stopped member's copy of the group |
//! | `missing_payloads` | what a running replica lacks |
//! | `unusable_replica_error` | why such a copy cannot be used |
//! | `forced_takeover` | turns a running member's copy into the first replica of the next incarnation |

pub(crate) mod forced_takeover;
pub(crate) mod missing_payloads;
pub(crate) mod read_offline_replica;
pub(crate) mod unusable_replica_error;
