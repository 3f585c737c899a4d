//! Background maintenance of the write-ahead log (the journal): garbage collection, checkpoints, and scanning for
//! corruption (scrubbing).
//!
//! Commits do not wait for this work.
//!
//! | file | holds |
//! |---|---|
//! | `scheduler` | chooses the next task, and takes its outcome |
//! | `background_tasks` | one piece of work for another thread |
//! | `background_checkpoints` | stores checkpoints and removes files |
//! | `accounting` | which segments are still needed |
//! | `relocate_live_bodies` | moves live bodies out of old segments |
//! | `gc_planning` | chooses the segments to empty, and where their bodies go |
//! | `cold_segment` | builds a segment of relocated bodies beside the log |
//! | `relocation_reports` | reports the new locations |
//! | `defragmentation` | sorts long-lived messages by group |
//! | `disk_pressure` | frees space faster as the volume fills |
//! | `preallocation` | prepares the next segment's file |
//! | `segment_reuse` | uses the files of dead segments again |
//! | `spare_file_cleanup` | slowly frees those that are not needed |
//! | `scrub` | looks for damage in sealed segments |
//! | `scrub_checkpoint_files` | looks for damage in checkpoints |
//! | `scrub_progress` | lets a scrub resume after a restart |
//! | `keep_orphan_checkpoints` | checkpoint files that no record names |

pub(crate) mod accounting;
pub(crate) mod background_checkpoints;
pub(crate) mod background_tasks;
pub(crate) mod cold_segment;
pub(crate) mod defragmentation;
pub(crate) mod disk_pressure;
pub(crate) mod gc_planning;
pub(crate) mod keep_orphan_checkpoints;
pub(crate) mod preallocation;
pub(crate) mod relocate_live_bodies;
pub(crate) mod relocation_reports;
pub(crate) mod scheduler;
pub(crate) mod scrub;
pub(crate) mod scrub_checkpoint_files;
pub(crate) mod scrub_progress;
pub(crate) mod segment_reuse;
pub(crate) mod spare_file_cleanup;
