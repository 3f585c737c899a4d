//! The errors that explain why the broker rejects a user-supplied regular expression.

use super::MAX_TEXT_BYTES;
use super::backtracking::{MAX_STEPS, USUAL_NAME};
use crate::meta::replies_and_changes::Refusal;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    #[error("{} is not a regular expression: {why}", quoted(.text))]
    Invalid { text: String, why: String },
    #[error("the pattern {} is too large: it has {} bytes; at most {MAX_TEXT_BYTES} are allowed", quoted(.text), .text.len())]
    TooLong { text: String },
    #[error(
        "the pattern {} is too large once its repetitions are written out; use smaller counts in {{…}}, or * and + instead",
        quoted(.text)
    )]
    TooManyRepetitions { text: String },
    #[error(
        "the pattern {} needs more than {MAX_STEPS} steps for a name such as '{USUAL_NAME}'; do not repeat what is \
         itself repeated",
        quoted(.text)
    )]
    TooManySteps { text: String },
}

impl From<PatternError> for Refusal {
    fn from(error: PatternError) -> Refusal {
        Refusal { code: 406, text: error.to_string() }
    }
}

pub(super) fn invalid(text: &str, why: &str) -> PatternError {
    PatternError::Invalid { text: text.to_owned(), why: why.to_owned() }
}

/// The beginning of a pattern, for error texts.
fn quoted(text: &str) -> String {
    match text.char_indices().nth(255) {
        Some((end, _)) => format!("'{}…'", &text[..end]),
        None => format!("'{text}'"),
    }
}
