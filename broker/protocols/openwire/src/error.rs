//! The errors of commands, which clients throw as Java exceptions.

use holdfast_amqp_codec::{ReplyCode, ShortStr};
use holdfast_session::Refusal;

use crate::codec::Exception;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    General,
    Security,
    IllegalState,
    InvalidClientId,
    InvalidDestination,
    InvalidSelector,
    MessageFormat,
    ResourceAllocation,
    RolledBack,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JmsError {
    pub class: Class,
    pub text: String,
}

impl Class {
    pub fn error(self, text: impl Into<String>) -> JmsError {
        JmsError { class: self, text: text.into() }
    }
}

impl JmsError {
    /// `package` is the one that the client has JMS in.
    pub fn into_exception(self, package: &str) -> Exception {
        let (package, name) = match self.class {
            // Only this class makes a client with failover give up a refused login.
            Class::Security => ("java.lang", "SecurityException"),
            Class::General => (package, "JMSException"),
            Class::IllegalState => (package, "IllegalStateException"),
            Class::InvalidClientId => (package, "InvalidClientIDException"),
            Class::InvalidDestination => (package, "InvalidDestinationException"),
            Class::InvalidSelector => (package, "InvalidSelectorException"),
            Class::MessageFormat => (package, "MessageFormatException"),
            Class::ResourceAllocation => (package, "ResourceAllocationException"),
            Class::RolledBack => (package, "TransactionRolledBackException"),
        };
        Exception { class: Some(format!("{package}.{name}")), text: Some(self.text) }
    }
}

impl From<Refusal> for JmsError {
    fn from(Refusal { code, text }: Refusal) -> Self {
        let class = match code {
            ReplyCode::AccessRefused | ReplyCode::NotAllowed => Class::Security,
            ReplyCode::NotFound => Class::InvalidDestination,
            ReplyCode::ResourceError => Class::ResourceAllocation,
            _ => Class::General,
        };
        Self { class, text }
    }
}

/// `what` is a plural.
pub(crate) fn unsupported(what: &str, remedy: &str) -> JmsError {
    Class::General.error(format!("{what} are not supported: {remedy}"))
}

pub(crate) fn no_networks() -> Refusal {
    Refusal::new(ReplyCode::NotImplemented, "networks of brokers are not supported: use federation or a shovel")
}

pub(crate) fn required<T>(field: &str, value: Option<T>) -> Result<T, JmsError> {
    value.ok_or_else(|| Class::General.error(format!("the command has no {field}")))
}

/// A client's text as a part of an error.
pub(crate) fn quoted(text: &str) -> String {
    format!("'{}'", ShortStr::truncated(text))
}
