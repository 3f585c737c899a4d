//! Encodes and decodes AMQP 1.0 values and frames.
//!
//! See part 1 and §2.3 of the standard. Decoding allocates nothing: a [`Value`] is a view of the input.
//!
//! ```text
//! frame:  │ size (4) │ data offset (1) │ type (1) │ channel (2) │ performative │ payload │
//! value:  │ 0x00, descriptor (optional) │ format code (1) │ size (0, 1 or 4) │ content │
//! ```
//!
//! `decode` and `encode` hold the two directions, and `descriptors` the descriptors.

mod decode;
mod descriptors;
mod encode;

pub(crate) use decode::Scalar;
pub use decode::{Frame, MAX_DEPTH, Value};
pub use descriptors::Kind;
pub use encode::{OutValue, write_frame};

/// Protocol id 3, version 1.0.0. It begins the SASL layer (§5.3.1).
pub const SASL_HEADER: &[u8] = b"AMQP\x03\x01\x00\x00";
/// Protocol id 0. It follows a successful SASL exchange (§2.2).
pub const AMQP_HEADER: &[u8] = b"AMQP\x00\x01\x00\x00";
/// A frame without a body is a heartbeat (§2.4.5).
pub const EMPTY_FRAME: &[u8] = &[0, 0, 0, 8, 2, 0, 0, 0];
