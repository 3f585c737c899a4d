//! Reads the values of Secrets as text, without the line ends and byte-order marks that editors add.

/// AMQP carries a user's name as a short string.
pub const LONGEST_NAME: usize = 255;
/// A login has to fit into the first frames of a connection, which may be as small as 4096 bytes.
pub const LONGEST_PASSWORD: usize = 1024;

/// `echo` and editors add line ends and a byte-order mark, which nobody means to be part of a value. None if it is not
/// UTF-8.
pub fn text(bytes: &[u8]) -> Option<&str> {
    Some(std::str::from_utf8(bytes).ok()?.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']))
}

/// Its text continues "the value …", and does not quote the value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{problem}: write one line of UTF-8, of at most {longest} bytes")]
pub struct NotOneLine {
    problem: LineProblem,
    longest: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum LineProblem {
    #[error("is not UTF-8")]
    NotUtf8,
    #[error("is empty")]
    Empty,
    #[error("has several lines or a NUL byte")]
    LineEndOrNul,
    #[error("is too long")]
    TooLong,
}

/// A name or a password.
pub fn one_line(bytes: &[u8], longest: usize) -> Result<String, NotOneLine> {
    let problem = match text(bytes) {
        None => LineProblem::NotUtf8,
        Some("") => LineProblem::Empty,
        Some(text) if text.contains(['\0', '\r', '\n']) => LineProblem::LineEndOrNul,
        Some(text) if text.len() > longest => LineProblem::TooLong,
        Some(text) => return Ok(text.to_owned()),
    };
    Err(NotOneLine { problem, longest })
}
