//! Raft snapshots, which copy a group to a follower. They bypass raft-rs' messages.
//!
//! | file | holds |
//! |---|---|
//! | `send` | the leader's side |
//! | `reads` | reads payloads on another thread |
//! | `pace` | limits the rate of sending |
//! | `receive` | the follower's side |
//! | `room` | limits the disk space that copies may take |

pub(crate) mod pace;
pub(crate) mod reads;
pub(crate) mod receive;
pub(crate) mod room;
pub(crate) mod send;
