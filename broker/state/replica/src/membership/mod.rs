//! The voters and learners of a group.
//!
//! | file | holds |
//! |---|---|
//! | `changes` | which changes are accepted, and how they are applied |
//! | `change_known` | when a change may be acted upon |
//! | `in_force` | tells a forced recovery which memberships may be in force |
//! | `conf` | the encoding of memberships and their changes |

pub(crate) mod change_known;
pub(crate) mod changes;
pub(crate) mod conf;
pub(crate) mod in_force;
