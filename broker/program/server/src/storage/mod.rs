//! The disk: the data directory, and the thread that writes the journal in it.

pub mod data_dir;
pub(crate) mod demoted;
pub(crate) mod disk_figures;
pub(crate) mod journal_pause;
pub(crate) mod journal_replacement;
pub(crate) mod journal_thread;
pub(crate) mod measured_files;
mod read_retries;
pub(crate) mod whereabouts;
