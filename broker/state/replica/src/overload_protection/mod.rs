//! Protects a member from overload by limiting how much Raft work, such as elections and heartbeats, it does at once.
//!
//! The member thus makes progress under any load (docs/internals/decisions.md, "Overload").
//!
//! | file | holds |
//! |---|---|
//! | `concurrency_window` | how much may be in flight, judged by how late the ticks are |
//! | `work_queue` | groups that wait for a place in such a window |
//! | `heartbeat_throttle` | the ticks of a host with many awake groups |
//! | `election_throttle` | wakes a few groups at a time after a member has died or returned |

pub(crate) mod concurrency_window;
pub(crate) mod election_throttle;
pub(crate) mod heartbeat_throttle;
pub(crate) mod work_queue;
