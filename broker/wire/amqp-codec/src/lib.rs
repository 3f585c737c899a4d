//! AMQP 0-9-1 codec: frames, methods, content headers and field tables, without I/O.
//!
//! Decoded values are slices of the received bytes. A `basic.publish`, for example, needs no allocation for its
//! exchange, routing key, properties or body. Decoders never panic: bad input gives a [`WireError`].
//!
//! - [`FrameDecoder`] splits a byte stream, received in pieces of any size, into [`Frame`]s.
//! - [`Method`] has every method of 0-9-1 and of RabbitMQ's extensions, in both directions.
//! - [`ContentHeader`] and [`Properties`] keep a message's property list byte for byte, and decode it on demand.
//! - [`FieldTable`] is a validated table in its encoded form.

mod client_handshake;
mod content;
mod error;
mod frame;
mod method;
mod method_arguments;
mod properties;
mod strings;
mod table;

pub use client_handshake::PlainLogin;
pub use content::{ContentHeader, body_frames, write_body_frame, write_frame_end};
pub use error::{ReplyCode, WireError};
pub use frame::{
    FRAME_END, FRAME_OVERHEAD_BYTES, Frame, FrameDecoder, FrameKind, PROTOCOL_HEADER, ProtocolHeader, write_heartbeat,
};
pub use method::{Method, MethodId};
pub use method_arguments::{ArgumentReader, ArgumentWriter};
pub use properties::{BasicProperties, Properties};
pub use strings::{LongStr, ShortStr};
pub use table::{FieldArray, FieldTable, FieldValue, TableIter};

/// The class id of all methods and headers that carry content.
pub const BASIC_CLASS: u16 = 60;

/// The header with what an AMQP 1.0 message loses in its stored form. It is the first header.
pub const ORIGIN_HEADER: &str = "x-holdfast-origin";
/// The header for a message's group id, in protocols that have no field for it.
pub const JMS_GROUP_HEADER: &str = "JMSXGroupID";

/// True in test builds. Larger crates use this instead of `cfg!(debug_assertions)`, because their debug assertions are
/// turned off to save compile time.
pub const IS_TEST_BUILD: bool = cfg!(debug_assertions);
