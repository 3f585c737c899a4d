//! The steps of backups, restores and forced recoveries that several controllers share.

pub(crate) mod archive_error_hints;
pub mod find_archive_writer;
pub(crate) mod forced_recovery;
pub mod restore_jobs;
