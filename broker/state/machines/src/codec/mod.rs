//! The binary format of the state machines' commands, outputs and snapshots, used in Raft logs and between members.
//!
//! It is versioned and compact, and message bodies are not copied.
//!
//! Integers are LEB128 varints, signed ones in zigzag encoding. Random ids are eight bytes in little-endian order.
//! Strings and byte strings have a length prefix. Enums begin with a tag byte.
//!
//! Malformed input gives an error, never a panic or a large allocation.

mod basic_types;
mod log_entry;
mod reader_writer;
mod zero_copy;

pub use log_entry::{
    Batch, CheckedBatch, Entry, EntryBuilder, Message, Origin, Positioned, batch_ranges, entry_time_ms, message_at,
};
pub use reader_writer::{Codec, DecodeError, Reader, Writer};
pub use zero_copy::{PieceWriter, Pieces};

pub(crate) use reader_writer::{codec_enum, codec_struct};
