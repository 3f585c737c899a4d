//! The server's file handling for backups and restores.
//!
//! A backup keeps a running member's files until they are copied. A restore builds a new write-ahead log (journal) from
//! such copies, or from an archive in object storage.

pub(crate) mod archive_restore_state;
pub mod open_backup_files;
pub mod restore_from_archive;
pub mod restore_from_files;
pub(crate) mod restore_staging;
pub(crate) mod retain_files_until_copied;
mod scan_files_for_manifest;
