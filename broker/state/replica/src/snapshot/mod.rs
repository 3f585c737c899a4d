//! Transfers Raft snapshots from a leader to a follower.
//!
//! The transfer uses Holdfast's own protocol, not the snapshot messages of the `raft-rs` library.
//!
//! | file | holds |
//! |---|---|
//! | `send` | the leader's side |
//! | `read_ahead` | reads payloads on another thread |
//! | `rate_limit` | limits the rate of sending |
//! | `receive` | the follower's side |
//! | `disk_reservation` | limits the disk space that copies may take |
//! | `obsolete_bodies` | frees the bodies that an incoming snapshot does not need |
//! | `space_wait` | pauses an incoming snapshot while space is freed |

pub(crate) mod disk_reservation;
pub(crate) mod obsolete_bodies;
pub(crate) mod rate_limit;
pub(crate) mod read_ahead;
pub(crate) mod receive;
pub(crate) mod send;
pub(crate) mod space_wait;
