//! Commands that verify a backup, or restore from one.

pub(crate) mod dead_letter_sources;
pub mod restore;
pub(crate) mod restore_client;
mod restore_from_files;
pub(crate) mod restore_into_running_cluster;
pub(crate) mod restore_push;
pub(crate) mod restored_offsets;
pub(crate) mod select_streams_to_restore;
mod source_options;
pub(crate) mod stream_restore;
pub(crate) mod verify_data_directory;
