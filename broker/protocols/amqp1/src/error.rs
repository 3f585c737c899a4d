//! The errors reported to AMQP 1.0 clients, with their standard error conditions.

use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_session::Refusal;

use crate::codec::{Kind, OutValue};

/// The `error` in a `close`, a `detach` or the outcome `rejected` (§2.8.14).
#[derive(Clone, Debug)]
pub(crate) struct Amqp1Error {
    /// The symbol by which clients choose their exception.
    condition: &'static str,
    pub text: ShortStr,
}

impl Amqp1Error {
    /// The text is cut, so that it fits into the smallest frame.
    pub fn new(condition: &'static str, text: &str) -> Self {
        Self { condition, text: ShortStr::truncated(text) }
    }

    pub fn encode(&self) -> Vec<u8> {
        OutValue::Composite(Kind::Error, &[OutValue::Symbol(self.condition), OutValue::Text(self.text.as_str())])
            .to_vec()
    }

    /// The form that Qpid JMS reports as `InvalidClientIDException`.
    pub fn of_container_id(&self) -> Vec<u8> {
        let info = ["invalid-field", "container-id"].map(OutValue::Symbol);
        let fields = [OutValue::Symbol("amqp:invalid-field"), OutValue::Text(self.text.as_str()), OutValue::Map(&info)];
        OutValue::Composite(Kind::Error, &fields).to_vec()
    }

    /// The outcome `rejected` with this error.
    pub fn rejection(&self) -> Vec<u8> {
        OutValue::Composite(Kind::Rejected, &[OutValue::Raw(&self.encode())]).to_vec()
    }
}

impl From<Refusal> for Amqp1Error {
    fn from(Refusal { code, text }: Refusal) -> Self {
        let condition = match code {
            ReplyCode::AccessRefused => "amqp:unauthorized-access",
            ReplyCode::NotFound => "amqp:not-found",
            ReplyCode::ResourceLocked => "amqp:resource-locked",
            ReplyCode::PreconditionFailed => "amqp:precondition-failed",
            ReplyCode::ContentTooLarge => "amqp:link:message-size-exceeded",
            ReplyCode::ConnectionForced => "amqp:connection:forced",
            ReplyCode::FrameError => "amqp:connection:framing-error",
            ReplyCode::SyntaxError => "amqp:decode-error",
            ReplyCode::CommandInvalid => "amqp:invalid-field",
            ReplyCode::UnexpectedFrame => "amqp:illegal-state",
            ReplyCode::ResourceError => "amqp:resource-limit-exceeded",
            ReplyCode::NotAllowed => "amqp:not-allowed",
            ReplyCode::NotImplemented => "amqp:not-implemented",
            _ => "amqp:internal-error",
        };
        Self::new(condition, &text)
    }
}

/// Becomes `amqp:invalid-field`.
pub(crate) fn invalid(text: impl Into<String>) -> Refusal {
    Refusal::new(ReplyCode::CommandInvalid, text)
}

/// Becomes `amqp:illegal-state`: the frame is well formed, but not allowed now.
pub(crate) fn unexpected(text: impl Into<String>) -> Refusal {
    Refusal::new(ReplyCode::UnexpectedFrame, text)
}

/// Becomes `amqp:resource-limit-exceeded`.
pub(crate) fn over_limit(text: impl Into<String>) -> Refusal {
    Refusal::new(ReplyCode::ResourceError, text)
}

/// `what` is a plural.
pub(crate) fn unsupported(what: &str, advice: &str) -> Refusal {
    Refusal::new(ReplyCode::NotImplemented, format!("{what} are not supported: {advice}"))
}

pub(crate) fn no_queue(name: &ShortStr, vhost: &str) -> Refusal {
    Refusal::new(ReplyCode::NotFound, format!("no queue '{name}' in vhost '{vhost}'"))
}

/// For a mandatory field. `field` is its name in the standard.
pub(crate) fn required<T>(field: &str, value: Option<T>) -> Result<T, Refusal> {
    value.ok_or_else(|| invalid(format!("`{field}` is missing, or has the wrong type")))
}
