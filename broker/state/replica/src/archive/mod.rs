//! The Raft replicas' part in continuous backup: they keep log entries until these are archived, report their log
//! positions, and supply the data to upload.
//!
//! | file | holds |
//! |---|---|
//! | `report_log_positions` | what they have reached, for the archive's points |
//! | `log_retention` | keeps what the archive lacks |
//! | `export` | gives it entries and states |

pub(crate) mod export;
pub(crate) mod log_retention;
pub(crate) mod report_log_positions;
