//! The steps of backups, restores and forced recoveries that several controllers share.

pub(crate) mod archive_advice;
pub mod archive_writer;
pub(crate) mod forced_recovery;
pub mod jobs;
