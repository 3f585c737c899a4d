//! Encodes and decodes OpenWire 10 to 12, whose commands have the same layout.
//!
//! Only the loose encoding without a cache is needed, since the broker offers no other in the negotiation. A frame is
//! its size in four bytes, a type code, and the command's fields in a fixed order.

mod commands;
pub(crate) mod fields;
mod identifiers;
pub(crate) mod typed_values;

pub use commands::*;
pub use identifiers::*;

pub const OLDEST_VERSION: i32 = 10;
pub const NEWEST_VERSION: i32 = 12;
pub const SIZE_BYTES: usize = 4;

/// The size of the frame with which `input` begins, including the bytes that give it.
pub fn frame_size(input: &[u8]) -> Option<usize> {
    Some(SIZE_BYTES + u32::from_be_bytes(*input.first_chunk()?) as usize)
}
