//! The files of backups and restores: holds on a running member, their copies, and a journal that is built from them
//! or from an archive.

pub(crate) mod archive_restore_state;
pub mod open_backup_files;
pub mod restore_from_archive;
pub mod restore_from_files;
pub(crate) mod restore_staging;
pub(crate) mod retain_files_until_copied;
mod scan_files_for_manifest;
