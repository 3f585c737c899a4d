//! Forced recovery after a loss of quorum: the code that the admin API and the command `recover` share.

pub mod data_dirs;
pub mod plan;
