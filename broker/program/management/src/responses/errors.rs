//! The type for the management API's error responses, in RabbitMQ's form: `{"error": "bad_request", "reason": "what is
//! wrong"}`.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use holdfast_engine::AuditOutcome;
use holdfast_engine::admin::{AdminError, AdminErrorKind};
use serde_json::json;

/// A longer reason is cut. It may quote a value of the body.
const MAX_REASON_BYTES: usize = 4 << 10;

#[derive(Debug)]
pub(crate) struct Refusal {
    status: StatusCode,
    error: &'static str,
    reason: String,
    /// The header that asks for a password.
    challenge: Option<&'static str>,
    /// For the audit log, if the status does not tell.
    outcome: Option<AuditOutcome>,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, error: &'static str, reason: impl Into<String>) -> Self {
        let mut reason: String = reason.into();
        if reason.len() > MAX_REASON_BYTES {
            reason = format!("{}…", &reason[..reason.floor_char_boundary(MAX_REASON_BYTES)]);
        }
        Self { status, error, reason, challenge: None, outcome: None }
    }

    pub(crate) fn bad(reason: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "bad_request", reason)
    }

    /// The path or its object does not exist.
    pub(crate) fn missing() -> Self {
        Self::new(StatusCode::NOT_FOUND, "Object Not Found", "Not Found")
    }

    /// The login is missing or wrong.
    pub(crate) fn not_authenticated(challenge: &'static str) -> Self {
        let refusal = Self::new(StatusCode::UNAUTHORIZED, "not_authorized", "Not_Authorized");
        Self { challenge: Some(challenge), ..refusal }
    }

    /// The user may not do this. RabbitMQ answers with 401 here, too.
    pub(crate) fn not_authorised(reason: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "not_authorised", reason)
    }

    pub(crate) fn unavailable(reason: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "service_unavailable", reason)
    }

    /// A queue has refused a message, for example because it is full. The text is RabbitMQ's.
    pub(crate) fn full() -> Self {
        Self::bad("Unable to publish message. Check queue limits.")
    }

    /// The engine's answer does not fit the request. This is a bug, but no reason to end the process.
    pub(crate) fn unexpected_reply() -> Self {
        let reason = "the engine returned an unexpected response; please report it";
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "internal_server_error", reason)
    }

    /// True if the same request may succeed later.
    pub(crate) fn is_temporary(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE
    }

    pub(crate) fn reason(&self) -> &str {
        &self.reason
    }
}

impl From<AdminError> for Refusal {
    fn from(error: AdminError) -> Self {
        let reason = match error.hint.is_empty() {
            true => error.error,
            false => format!("{}: {}", error.error, error.hint),
        };
        match error.kind {
            AdminErrorKind::BadRequest | AdminErrorKind::Conflict => Self::bad(reason),
            AdminErrorKind::Denied => Self { outcome: Some(AuditOutcome::Denied), ..Self::bad(reason) },
            AdminErrorKind::NotFound => Self::new(StatusCode::NOT_FOUND, "not_found", reason),
            AdminErrorKind::Unavailable => Self::unavailable(reason),
        }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let body = axum::Json(json!({ "error": self.error, "reason": self.reason }));
        let mut response = (self.status, body).into_response();
        if let Some(outcome) = self.outcome {
            response.extensions_mut().insert(outcome);
        }
        if let Some(challenge) = self.challenge {
            response.headers_mut().insert(header::WWW_AUTHENTICATE, header::HeaderValue::from_static(challenge));
        }
        response
    }
}
