//! The files of backups and restores: holds on a running member, their copies, and a journal that is built from them.

pub mod hold_dirs;
mod hold_reading;
pub(crate) mod holds;
pub(crate) mod received;
pub mod restored_journal;
