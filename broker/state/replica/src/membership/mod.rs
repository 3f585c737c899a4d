//! Raft membership: the voters and learners of a group, and their changes.
//!
//! | file | holds |
//! |---|---|
//! | `changes` | which changes are accepted, and how they are applied |
//! | `await_durable_change` | when a change may be acted upon |
//! | `possible_voters` | tells a forced recovery which memberships may be in force |
//! | `encoding` | the encoding of memberships and their changes |

pub(crate) mod await_durable_change;
pub(crate) mod changes;
pub(crate) mod encoding;
pub(crate) mod possible_voters;
