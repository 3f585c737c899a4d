//! Forced recovery after a lost majority, as the admin API and the command `recover` both do it.

pub mod dirs;
pub mod plan;
