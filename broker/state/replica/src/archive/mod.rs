//! What Raft replicas do for the continuous backup (the archive): they retain their logs, report their log positions,
//! and supply the data.
//!
//! | file | holds |
//! |---|---|
//! | `report_log_positions` | what they have reached, for the archive's points |
//! | `log_retention` | keeps what the archive lacks |
//! | `export` | gives it entries and states |

pub(crate) mod export;
pub(crate) mod log_retention;
pub(crate) mod report_log_positions;
