//! The reason codes with which a connection is refused or closed (MQTT 5, section 2.4).

use holdfast_amqp_codec::ReplyCode;
use holdfast_session::Refusal;
use holdfast_session::mqtt_engine_calls::{FOREIGN_CLIENT_ID, TAKEN_OVER};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    Unspecified = 0x80,
    Malformed = 0x81,
    ProtocolError = 0x82,
    UnsupportedVersion = 0x84,
    InvalidClientId = 0x85,
    BadCredentials = 0x86,
    NotAuthorized = 0x87,
    BadAuthenticationMethod = 0x8c,
    TakenOver = 0x8e,
    InvalidTopic = 0x90,
    ReceiveMaximumExceeded = 0x93,
    InvalidAlias = 0x94,
    TooLarge = 0x95,
    QuotaExceeded = 0x97,
    AdministrativeAction = 0x98,
}

/// An error that closes the connection.
#[derive(Debug)]
pub(crate) struct MqttError {
    pub reason: Reason,
    /// For the log, and for the Reason String of version 5.
    pub text: String,
}

impl Reason {
    pub(crate) fn because(self, text: impl Into<String>) -> MqttError {
        MqttError { reason: self, text: text.into() }
    }

    /// The nearest code for an error of the session or the engine.
    pub(crate) fn of(refusal: &Refusal) -> Self {
        match refusal.code {
            ReplyCode::NotAllowed if refusal.text.starts_with(FOREIGN_CLIENT_ID) => Self::InvalidClientId,
            ReplyCode::AccessRefused | ReplyCode::NotAllowed => Self::NotAuthorized,
            ReplyCode::ConnectionForced if refusal.text == TAKEN_OVER => Self::TakenOver,
            ReplyCode::ConnectionForced => Self::AdministrativeAction,
            ReplyCode::ResourceError | ReplyCode::PreconditionFailed => Self::QuotaExceeded,
            _ => Self::Unspecified,
        }
    }
}

impl From<Refusal> for MqttError {
    fn from(refusal: Refusal) -> Self {
        Reason::of(&refusal).because(refusal.text)
    }
}
