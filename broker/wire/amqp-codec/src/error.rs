//! The codec's errors, and the reply codes of AMQP 0-9-1.

use thiserror::Error;

/// An error in received bytes, or in a value that cannot be encoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum WireError {
    /// A frame's payload is larger than the negotiated `frame_max` allows (AMQP 0-9-1 §4.2.3).
    #[error("frame payload of {size_bytes} octets is over the limit of {limit_bytes}")]
    FrameTooLarge {
        /// The payload size that the frame announces.
        size_bytes: u32,
        /// The largest payload that is allowed.
        limit_bytes: u32,
    },
    /// A frame does not end with 0xCE (§4.2.3).
    #[error("frame ends with octet {0:#04x} instead of 0xce")]
    FrameEnd(u8),
    /// The frame type is not method, header, body or heartbeat.
    #[error("unknown frame type {0}")]
    FrameType(u8),
    /// The payload ended inside a field.
    #[error("payload ends inside a field")]
    Truncated,
    /// Octets remain after the last field.
    #[error("{0} octets left after the last field")]
    TrailingBytes(usize),
    /// The method exists neither in 0-9-1 nor in RabbitMQ's extensions.
    #[error("unknown method id ({class}, {method})")]
    UnknownMethod {
        /// Class id.
        class: u16,
        /// Method id within the class.
        method: u16,
    },
    /// A short string in a method without content is not UTF-8. §4.2.5.3 demands UTF-8, and RabbitMQ checks it.
    #[error("Malformed UTF-8 in shortstr")]
    Utf8,
    /// A field table contains a type octet that RabbitMQ does not know.
    #[error("unknown field type {0:#04x} in a table")]
    FieldType(u8),
    /// Tables and arrays are nested too deeply.
    #[error("field table is nested more than {0} levels deep")]
    TooDeep(usize),
    /// A string is too long for its length prefix.
    #[error("a short string of {0} octets; 255 is the limit")]
    StringTooLong(usize),
    /// The property flags have one of the two lowest bits set. The basic class does not define them.
    #[error("property flags {0:#06x} are not of the basic class")]
    PropertyFlags(u16),
}

impl WireError {
    /// The reply code with which the server closes the connection after this error.
    pub fn reply_code(&self) -> ReplyCode {
        match self {
            WireError::FieldType(_) | WireError::TooDeep(_) | WireError::StringTooLong(_) => ReplyCode::SyntaxError,
            WireError::UnknownMethod { .. } => ReplyCode::NotImplemented,
            _ => ReplyCode::FrameError,
        }
    }
}

macro_rules! reply_codes {
    ($($(#[$doc:meta])* $variant:ident = $code:literal, $name:literal, hard: $hard:literal;)*) => {
        /// The reply codes of AMQP 0-9-1 §1.2, with the names that RabbitMQ puts at the start of reply texts.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u16)]
        pub enum ReplyCode { $($(#[$doc])* $variant = $code,)* }

        impl ReplyCode {
            pub fn number(self) -> u16 { self as u16 }

            /// The name, for example `NOT_FOUND`.
            pub fn name(self) -> &'static str { match self { $(ReplyCode::$variant => $name,)* } }

            /// True if the error closes the connection; otherwise it closes the channel.
            pub fn is_hard(self) -> bool { match self { $(ReplyCode::$variant => $hard,)* } }

            /// Returns `None` if 0-9-1 does not define the number.
            pub fn from_number(number: u16) -> Option<ReplyCode> {
                match number { $($code => Some(ReplyCode::$variant),)* _ => None }
            }
        }
    };
}

reply_codes! {
    Success = 200, "SUCCESS", hard: false;
    /// The content is too large for the target.
    ContentTooLarge = 311, "CONTENT_TOO_LARGE", hard: false;
    /// A message with the flag `mandatory` has no route to a queue.
    NoRoute = 312, "NO_ROUTE", hard: false;
    /// A message with the flag `immediate` has no consumer.
    NoConsumers = 313, "NO_CONSUMERS", hard: false;
    /// The broker closes the connection by its own decision, for example because it shuts down, or because an
    /// administrator asked for it.
    ConnectionForced = 320, "CONNECTION_FORCED", hard: true;
    /// Unknown virtual host. Listed for completeness: RabbitMQ and this broker answer with 530.
    InvalidPath = 402, "INVALID_PATH", hard: true;
    AccessRefused = 403, "ACCESS_REFUSED", hard: false;
    /// The queue or exchange does not exist.
    NotFound = 404, "NOT_FOUND", hard: false;
    /// The queue is exclusive to another connection.
    ResourceLocked = 405, "RESOURCE_LOCKED", hard: false;
    PreconditionFailed = 406, "PRECONDITION_FAILED", hard: false;
    /// A frame could not be decoded.
    FrameError = 501, "FRAME_ERROR", hard: true;
    /// A field has an invalid value.
    SyntaxError = 502, "SYNTAX_ERROR", hard: true;
    /// A method arrived in the wrong order.
    CommandInvalid = 503, "COMMAND_INVALID", hard: true;
    /// The channel was not opened, or was opened twice.
    ChannelError = 504, "CHANNEL_ERROR", hard: true;
    /// A content frame arrived where none was expected, or an expected one did not come.
    UnexpectedFrame = 505, "UNEXPECTED_FRAME", hard: true;
    ResourceError = 506, "RESOURCE_ERROR", hard: true;
    /// The operation is not allowed on this entity.
    NotAllowed = 530, "NOT_ALLOWED", hard: true;
    NotImplemented = 540, "NOT_IMPLEMENTED", hard: true;
    InternalError = 541, "INTERNAL_ERROR", hard: true;
}
