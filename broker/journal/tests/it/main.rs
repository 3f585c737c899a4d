//! The journal on real files, whole and damaged.

mod damaged_batches;
mod damaged_header;
mod impossible_headers;
mod large_checkpoints;
mod lost_checkpoint_marks;
mod missing_files;
mod real_disk;
