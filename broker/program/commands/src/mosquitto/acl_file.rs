//! Parses Mosquitto's `acl_file`. As in Mosquitto, an invalid line is an error, since the line might have been meant to
//! deny access.

use std::collections::BTreeMap;

use super::{Remark, lines_of};

#[derive(Default)]
pub(super) struct Acl {
    /// The `topic` lines before the first `user`.
    pub of_anonymous: Vec<Rule>,
    pub of_users: BTreeMap<String, Vec<Rule>>,
    /// They apply to every client, wherever they stand. Only they have `%u` and `%c`.
    pub patterns: Vec<Rule>,
}

pub(super) struct Rule {
    pub line: usize,
    pub access: Access,
    pub filter: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
    ReadWrite,
    Deny,
}

impl Acl {
    pub fn parse(text: &str) -> Result<Self, Remark> {
        let (mut acl, mut user) = (Self::default(), None);
        for (line, entry) in lines_of(text) {
            match entry.split_once(' ').map(|(word, rest)| (word, rest.trim_ascii())) {
                Some(("user", name)) => user = Some(acl.of_users.entry(name.to_owned()).or_default()),
                Some(("topic", rule)) => {
                    user.as_deref_mut().unwrap_or(&mut acl.of_anonymous).push(Rule::parse(line, rule)?)
                }
                Some(("pattern", rule)) => acl.patterns.push(Rule::parse(line, rule)?),
                _ => return Err(Remark { line, text: "expected user, topic or pattern, a space, and a value".into() }),
            }
        }
        Ok(acl)
    }
}

impl Rule {
    fn parse(line: usize, text: &str) -> Result<Self, Remark> {
        if text.contains('\t') {
            return Err(Remark { line, text: "a tab would be a part of the topic: use a space".into() });
        }
        let (access, filter) = text.split_once(' ').unwrap_or(("readwrite", text));
        let access = match access {
            "read" => Access::Read,
            "write" => Access::Write,
            "readwrite" => Access::ReadWrite,
            "deny" => Access::Deny,
            other => return Err(Remark { line, text: format!("{other:?} is not read, write, readwrite or deny") }),
        };
        let filter = filter.trim_ascii();
        let is_level = |level: &str| level == "+" || !level.contains(['+', '#']);
        if filter != "#" && !filter.strip_suffix("/#").unwrap_or(filter).split('/').all(is_level) {
            return Err(Remark { line, text: format!("{filter:?} is not a topic filter") });
        }
        Ok(Self { line, access, filter: filter.to_owned() })
    }
}
