//! The journal's write path, which makes each batch of records durable with one write and one sync.
//!
//! | file | holds |
//! |---|---|
//! | `writer` | the journal itself, which writes batches |
//! | `make_room` | the disk space of a write |
//! | `batch_buffer` | the bytes of the batch that is being written |
//! | `active_segment` | the segment that is written to, and how the next one begins |
//! | `attach_gc_segment` | adds a segment that was built beside the log |
//! | `internal_records` | records that the journal writes for itself |
//! | `durability_marker` | the empty batch that proves the last one durable |

pub(crate) mod active_segment;
mod attach_gc_segment;
pub(crate) mod batch_buffer;
pub(crate) mod durability_marker;
pub(crate) mod internal_records;
mod make_room;
pub(crate) mod writer;
