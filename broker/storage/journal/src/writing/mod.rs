//! The path of a commit: one batch, one write, one sync.
//!
//! | file | holds |
//! |---|---|
//! | `writer` | the journal itself, which writes batches |
//! | `batch_buffer` | the bytes of the batch that is being written |
//! | `open_segment` | the segment that is written to, and how the next one begins |
//! | `attach` | adds a segment that was built beside the log |
//! | `own_records` | records that the journal writes for itself |
//! | `idle_proof` | the empty batch that proves the last one durable |

mod attach;
pub(crate) mod batch_buffer;
pub(crate) mod idle_proof;
pub(crate) mod open_segment;
pub(crate) mod own_records;
pub(crate) mod writer;
