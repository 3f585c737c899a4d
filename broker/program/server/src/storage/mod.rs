//! A member's local storage: the data directory, and the thread that appends to the write-ahead log (journal).

pub(crate) mod clone_detection;
pub mod data_dir;
pub(crate) mod disk_metrics;
pub(crate) mod disk_space;
pub(crate) mod journal_pause;
pub(crate) mod journal_replacement;
pub(crate) mod journal_thread;
mod startup_read_retries;
pub(crate) mod wait_for_space;
pub(crate) mod wipe_demoted_primary;
