//! The steps of backups, restores and forced recoveries that several controllers share.

pub(crate) mod archive_error_hints;
pub mod archive_leader;
pub(crate) mod forced_recovery;
pub mod jobs;
