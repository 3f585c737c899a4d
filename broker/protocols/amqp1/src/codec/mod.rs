//! The type system (part 1) and frames (§2.3). Reading allocates nothing: a [`Value`] is a view of the input.

mod kind;
mod reading;
mod writing;

pub use kind::Kind;
pub(crate) use reading::Scalar;
pub use reading::{Frame, MOST_DEPTH, Value};
pub use writing::{Out, write_frame};

pub const SASL_HEADER: &[u8] = b"AMQP\x03\x01\x00\x00";
pub const AMQP_HEADER: &[u8] = b"AMQP\x00\x01\x00\x00";
pub const EMPTY_FRAME: &[u8] = &[0, 0, 0, 8, 2, 0, 0, 0];
