//! The files of backups and restores: holds on a running member, their copies, and a journal that is built from them
//! or from an archive.

pub mod from_archive;
pub mod hold_dirs;
mod hold_reading;
pub(crate) mod holds;
pub(crate) mod received;
pub mod restored_journal;
pub(crate) mod source_files;
