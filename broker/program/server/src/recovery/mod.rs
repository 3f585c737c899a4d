//! Forced recovery after a lost majority, as the admin API and the command `recover` both do it.

pub mod data_dirs;
pub mod plan;
