//! Forced recovery after a loss of quorum: the code that the admin API and the command `recover` share.

pub mod force_recover_data_dirs;
pub mod forced_recovery_plan;
