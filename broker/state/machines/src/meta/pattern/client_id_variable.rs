//! Substitutes an MQTT client's id for `{client_id}` in the regular expressions of topic permissions.

use std::sync::{Mutex, PoisonError};

use super::name_variables::NOTHING;
use super::{Matcher, Pattern, Plain};

const VARIABLE: &str = "{client_id}";

/// The id of an MQTT client, as it appears in routing keys.
#[derive(Debug)]
pub struct ClientIdInKeys {
    /// Stands for the id in the lists of shared subscriptions.
    pub digest: u64,
    /// `None` if it matches nothing.
    literal: Option<String>,
    without_levels: Option<Box<ClientIdInKeys>>,
    last: Mutex<Option<Expanded>>,
}

#[derive(Debug)]
struct Expanded {
    template: String,
    /// `None` if the text is no regular expression with this id.
    pattern: Option<Pattern>,
}

impl ClientIdInKeys {
    /// An id with a wildcard matches nothing: as a binding key, it would match the topics of all other clients.
    pub fn new(id: &str) -> Self {
        let literal = (!id.contains(['*', '#'])).then(|| id.to_owned());
        let without_levels = id.contains('.').then(|| Box::new(Self::new("#")));
        Self { digest: crate::snapshot::digest(id.as_bytes()), literal, without_levels, last: Mutex::default() }
    }

    /// If this id spans several topic levels: its replacement where an id must be one level, which matches nothing.
    pub fn without_levels(&self) -> Option<&Self> {
        self.without_levels.as_deref()
    }

    pub(super) fn literal(&self) -> Option<&str> {
        self.literal.as_deref()
    }

    pub fn matches(&self, template: &Pattern, key: &str) -> bool {
        if !template.text.contains(VARIABLE) {
            return template.matches(key);
        }
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|last| last.template != template.text);
        let expanded = last.get_or_insert_with(|| {
            let escaped = self.literal().map_or(NOTHING.into(), fancy_regex::escape);
            let text = template.text.replace(VARIABLE, &format!("(?:{escaped})"));
            let matcher = Plain::without_automaton(&text)
                .map(|plain| Matcher::Plain(plain.into()))
                .or_else(|| Matcher::new(&text).ok());
            Expanded { template: template.text.clone(), pattern: matcher.map(|matcher| Pattern { text, matcher }) }
        });
        expanded.pattern.as_ref().is_some_and(|pattern| pattern.matches(key))
    }
}

impl PartialEq for ClientIdInKeys {
    fn eq(&self, other: &Self) -> bool {
        self.literal == other.literal
    }
}

impl Eq for ClientIdInKeys {}
