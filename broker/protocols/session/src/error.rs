//! The AMQP errors that are reported to clients.

use holdfast_amqp_codec::{MethodId, ReplyCode, ShortStr, WireError};

/// An error that is reported to the client. A soft error closes the channel, a hard error the connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{} - {text}", code.name())]
pub struct AmqpError {
    pub code: ReplyCode,
    /// The description, without the name of the code.
    pub text: String,
    /// The method that caused the error; (0, 0) if no method did.
    pub method: MethodId,
}

impl AmqpError {
    pub fn new(code: ReplyCode, text: impl Into<String>, method: MethodId) -> AmqpError {
        AmqpError { code, text: text.into(), method }
    }

    /// RabbitMQ's form `NAME - text`, truncated to the length of a short string.
    pub fn reply_text(&self) -> ShortStr {
        ShortStr::truncated(&self.to_string())
    }
}

impl From<WireError> for AmqpError {
    fn from(error: WireError) -> AmqpError {
        let method = match error {
            WireError::UnknownMethod { class, method } => MethodId { class, method },
            _ => MethodId::NONE,
        };
        AmqpError::new(error.reply_code(), error.to_string(), method)
    }
}
