//! The files of backups and restores: holds on a running member, their copies, and a journal that is built from them
//! or from an archive.

pub(crate) mod archive_restore_state;
pub mod hold_copies;
pub(crate) mod hold_manager;
mod hold_scanner;
pub mod restore_from_archive;
pub(crate) mod restore_staging;
pub mod restored_journal;
