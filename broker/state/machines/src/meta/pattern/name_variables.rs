//! Expands the variables `{username}` and `{vhost}` in the regular expressions of topic permissions.
//!
//! The substituted values are escaped, so they match literally.

use std::borrow::Cow;

/// A regular expression that matches no text.
pub(in crate::meta) const NOTHING: &str = r"(?:\b\B)";

/// How a name that a client writes in a topic appears in the routing key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spelling {
    Unchanged,
    /// `/` and `.` change places, so the topic `ann.lee/a` is the key `ann/lee.a`.
    Mqtt,
}

impl Spelling {
    pub fn of(self, name: &str) -> Cow<'_, str> {
        let swapped = |sign| match sign {
            '/' => '.',
            '.' => '/',
            other => other,
        };
        match self {
            Spelling::Mqtt if name.contains(['/', '.']) => name.chars().map(swapped).collect(),
            _ => name.into(),
        }
    }
}

/// Whether a binding key with this name could match the topics of other users, in any spelling.
pub fn has_wildcard_word(name: &str) -> bool {
    name.split(['.', '/']).any(|word| matches!(word, "*" | "#"))
}

/// A regular expression for exactly this name. Braces are escaped too, so a name is never taken for a variable.
pub(in crate::meta) fn literal(name: &str, spelling: Spelling) -> String {
    match has_wildcard_word(name) {
        true => NOTHING.to_owned(),
        false => format!("(?:{})", fancy_regex::escape(&spelling.of(name))),
    }
}
