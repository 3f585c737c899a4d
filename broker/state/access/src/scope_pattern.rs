//! Matches resource names against a wildcard pattern from an OAuth 2 permission scope in RabbitMQ's syntax.
//!
//! Only a `*` in the scope itself is a wildcard: `%2A` and the value of a `{variable}` are text.

use std::borrow::Cow;
use std::fmt;

use holdfast_machines::meta::Spelling;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};

const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'%').add(b'*').add(b'/').add(b'{');

/// Looks up the value of a `{variable}`.
pub type Variables<'a> = &'a dyn Fn(&str) -> Option<&'a str>;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Wildcard(Box<[Part]>);

#[derive(Debug, PartialEq, Eq)]
enum Part {
    Any,
    Vhost,
    Claim(Box<str>),
    Text(Box<[u8]>),
}

impl Wildcard {
    pub fn parse(mut rest: &str, variables: Variables) -> Self {
        let mut parts = Vec::new();
        while !rest.is_empty() {
            let variable = rest.strip_prefix('{').and_then(|it| it.split_once('}')).and_then(|(name, after)| {
                // An empty value would turn `{team}*` into `*`. No name is longer than 255 bytes.
                let value = || variables(name).filter(|value| (1..=255).contains(&value.len()));
                Some((if name == "vhost" { Part::Vhost } else { Part::Claim(value()?.into()) }, after))
            });
            let (part, after) = match variable {
                Some(found) => found,
                None if rest.starts_with('*') => (Part::Any, rest.trim_start_matches('*')),
                None => {
                    let end = rest.match_indices(['*', '{']).map(|(at, _)| at).find(|at| *at > 0);
                    let (text, after) = rest.split_at(end.unwrap_or(rest.len()));
                    (Part::Text(percent_decode_str(text).collect()), after)
                }
            };
            parts.push(part);
            rest = after;
        }
        Self(parts.into())
    }

    pub fn bytes(&self) -> usize {
        self.0.iter().map(|part| size_of::<Part>() + part.text("").map_or(0, <[u8]>::len)).sum()
    }

    pub fn is_any(&self) -> bool {
        self.0[..] == [Part::Any]
    }

    pub fn matches(&self, name: &[u8], vhost: &str) -> bool {
        self.matches_key(name, vhost, Spelling::Unchanged)
    }

    /// Only the last `*` is ever retried, so the time is at most the product of the two lengths.
    pub fn matches_key(&self, mut text: &[u8], vhost: &str, spelling: Spelling) -> bool {
        let mut parts = &self.0[..];
        let mut retry: Option<(&[Part], &[u8])> = None;
        loop {
            match parts.split_first().map(|(first, more)| (first.spelled(vhost, spelling), more)) {
                None if text.is_empty() => return true,
                Some((None, [])) => return true,
                Some((None, more)) => (parts, retry) = (more, Some((more, text))),
                Some((Some(wanted), more)) if text.starts_with(&wanted) => {
                    (parts, text) = (more, &text[wanted.len()..])
                }
                _ => {
                    let Some((after_any, [_, shorter @ ..])) = retry else { return false };
                    (parts, text, retry) = (after_any, shorter, Some((after_any, shorter)));
                }
            }
        }
    }

    pub fn as_regex(&self, vhost: &str) -> String {
        let escaped = |letter: char| r"\^$.*+?()[]{}|".contains(letter).then_some('\\').into_iter().chain([letter]);
        let parts = self.0.iter().map(|part| match part.text(vhost) {
            Some(text) => String::from_utf8_lossy(text).chars().flat_map(escaped).collect(),
            None => ".*".to_owned(),
        });
        format!("^{}$", String::from_iter(parts))
    }
}

impl Part {
    fn text<'a>(&'a self, vhost: &'a str) -> Option<&'a [u8]> {
        match self {
            Self::Any => None,
            Self::Vhost => Some(vhost.as_bytes()),
            Self::Claim(value) => Some(value.as_bytes()),
            Self::Text(text) => Some(text),
        }
    }

    /// The scope's own text is a routing key already. Only the values of variables are names that a client writes.
    fn spelled<'a>(&'a self, vhost: &'a str, spelling: Spelling) -> Option<Cow<'a, [u8]>> {
        let name = match self {
            Self::Vhost => vhost,
            Self::Claim(value) => value,
            Self::Any | Self::Text(_) => return self.text(vhost).map(Cow::Borrowed),
        };
        Some(match spelling.of(name) {
            Cow::Borrowed(name) => name.as_bytes().into(),
            Cow::Owned(name) => name.into_bytes().into(),
        })
    }
}

impl fmt::Display for Wildcard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|part| match part {
            Part::Any => f.write_str("*"),
            Part::Vhost => f.write_str("{vhost}"),
            Part::Claim(value) => write!(f, "{}", percent_encode(value.as_bytes(), ENCODED)),
            Part::Text(text) => write!(f, "{}", percent_encode(text, ENCODED)),
        })
    }
}
