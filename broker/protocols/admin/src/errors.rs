//! The errors of admin API calls, and the body of an error response.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// An error names at most this many refused objects.
const MAX_REFUSED: usize = 10;
/// An error quotes at most this many characters of an answer of an unknown form.
const MAX_QUOTED: usize = 200;

/// A member whose start takes long responds to `/v1/health` with 503. The error is this text and its progress.
pub const STARTING: &str = "starting: ";

/// The body of every error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ErrorBody {
    pub error: String,
    pub hint: String,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// No connection, no valid answer in time, or the wrong certificate.
    #[error("no answer: {0}")]
    Unreachable(String),
    #[error("{status}: {error} ({hint})")]
    Refused { status: u16, error: String, hint: String },
}

impl From<serde_json::Error> for CallError {
    fn from(error: serde_json::Error) -> Self {
        Self::Unreachable(format!("cannot write the request: {error}"))
    }
}

impl CallError {
    /// Reads an error of the admin API or of the management API.
    pub(crate) fn refusal(status: u16, answer: &[u8]) -> Self {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Said {
            #[serde(flatten)]
            body: ErrorBody,
            /// The message in answers of the management API, whose `error` is only a single word.
            reason: String,
            refused: Vec<BTreeMap<String, Value>>,
        }
        let Said { body: ErrorBody { error, hint }, reason, refused } =
            serde_json::from_slice(answer).unwrap_or_default();
        let error = match (reason.as_str(), error.as_str()) {
            ("", "") => String::from_utf8_lossy(answer).chars().take(MAX_QUOTED).collect(),
            ("", _) => error,
            _ => reason + &objects(&refused),
        };
        Self::Refused { status, error, hint }
    }

    /// If the member refused the caller's token as too old, returns the higher token that the member knows.
    pub fn newer_token(&self) -> Option<u64> {
        let Self::Refused { status: 409, error, .. } = self else { return None };
        error.strip_prefix("token ")?.split_once(" is older than ")?.1.parse().ok()
    }
}

/// Formats the refused objects of a definitions file, each with the reason: `; queues orders: …`.
fn objects(refused: &[BTreeMap<String, Value>]) -> String {
    let object = |object: &BTreeMap<String, Value>| {
        let field = |key: &str| object.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
        let name = ["name", "user", "source", "vhost"].map(&field).into_iter().find(|name| !name.is_empty());
        format!("; {} {}: {}", field("kind"), name.unwrap_or_default(), field("reason"))
    };
    refused.iter().take(MAX_REFUSED).map(object).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newer_token_is_parsed_from_a_brokers_refusal() {
        let said = |status, error: &str| CallError::Refused { status, error: error.into(), hint: String::new() };
        assert_eq!(said(409, "token 5 is older than 1800000000").newer_token(), Some(1_800_000_000));
        assert_eq!(said(409, "this member is not frozen").newer_token(), None);
        assert_eq!(said(503, "token 5 is older than 7").newer_token(), None);
    }

    #[test]
    fn refusals_of_any_form_keep_their_reason() {
        let import =
            r#"{"error":"bad_request","reason":"1 failed","refused":[{"kind":"queues","name":"q","reason":"no"}]}"#;
        let table = [
            (r#"{"error":"taken","hint":"use another"}"#, "taken", "use another"),
            (r#"{"error":"not_found","reason":"no such queue"}"#, "no such queue", ""),
            (import, "1 failed; queues q: no", ""),
            (r#"{"status":"failed"}"#, r#"{"status":"failed"}"#, ""),
            (&"x".repeat(5000), &"x".repeat(MAX_QUOTED), ""),
        ];
        for (answer, error, hint) in table {
            let expected = CallError::Refused { status: 400, error: error.into(), hint: hint.into() };
            assert_eq!(CallError::refusal(400, answer.as_bytes()), expected);
        }
    }
}
