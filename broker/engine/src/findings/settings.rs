//! Reads the global parameter with which users mute findings, make them alert, and set limits.
//!
//! It is no policy, because only one policy applies to a queue: a mute would displace the queue's other settings.

use holdfast_machines::meta::{MetaMachine, Pattern};
use serde::Deserialize;

use super::collector::Object;
use crate::stats::{FindingKind, ObjectType};

pub const FINDINGS_PARAMETER: &str = "findings";
const MAX_RULES: usize = 100;
const ALL_KINDS: &str = "all";
const EXAMPLE: &str = r#"[{"pattern": "^tmp", "mute": ["messages-dropped"]}]"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct WrittenRule {
    vhost: Option<String>,
    #[serde(rename = "type")]
    type_: Option<String>,
    pattern: Option<String>,
    #[serde(default)]
    mute: Vec<String>,
    #[serde(default)]
    alert: Vec<String>,
    max_age_seconds: Option<u64>,
    max_idle_seconds: Option<u64>,
}

struct Rule {
    written: WrittenRule,
    pattern: Option<Pattern>,
}

#[derive(Clone, Copy)]
pub(super) enum Limit {
    /// Of the oldest message that waits in a queue, or for a reader of a stream.
    Age,
    /// How long a consumer may have work without finishing any.
    Idle,
}

#[derive(Default)]
pub struct FindingSettings(Vec<Rule>);

#[derive(Debug, thiserror::Error)]
pub enum InvalidFindingSettings {
    #[error("`{FINDINGS_PARAMETER}` must be a list of rules, such as {EXAMPLE}: {0}")]
    Malformed(#[from] serde_json::Error),
    #[error("`{FINDINGS_PARAMETER}` has more than {MAX_RULES} rules; combine their patterns")]
    TooManyRules,
    #[error("rule {number} of `{FINDINGS_PARAMETER}`: {why}")]
    Rule { number: usize, why: String },
}

impl Rule {
    fn new(written: WrittenRule) -> Result<Self, String> {
        let is_kind = |name: &&String| FindingKind::NAMES.contains(&name.as_str()) || *name == ALL_KINDS;
        if let Some(name) = written.mute.iter().chain(&written.alert).find(|name| !is_kind(name)) {
            return Err(format!("{name:?} is no kind of finding; use {ALL_KINDS}, {}", FindingKind::NAMES.join(", ")));
        }
        if let Some(name) = written.type_.as_deref().filter(|name| !ObjectType::NAMES.contains(name)) {
            return Err(format!("{name:?} is no type; use {}", ObjectType::NAMES.join(", ")));
        }
        let limits = [written.max_age_seconds, written.max_idle_seconds];
        if written.mute.is_empty() && written.alert.is_empty() && limits == [None; 2] {
            return Err("it has no effect; add mute, alert, max-age-seconds or max-idle-seconds".into());
        }
        let has_backlog = |name: &&str| ["queue", "group", "consumer"].contains(name);
        if let Some(name) = written.type_.as_deref().filter(|name| limits != [None; 2] && !has_backlog(name)) {
            return Err(format!("limits have no effect on the type {name}; use queue, group or consumer"));
        }
        let pattern =
            written.pattern.as_deref().map(Pattern::bounded).transpose().map_err(|error| error.to_string())?;
        Ok(Self { written, pattern })
    }

    fn matches(&self, object: Object<'_>) -> bool {
        self.written.vhost.as_deref().is_none_or(|vhost| vhost == object.vhost)
            && self.written.type_.as_deref().is_none_or(|name| name == object.type_.name())
            && self.pattern.as_ref().is_none_or(|pattern| pattern.matches(object.name))
    }

    fn seconds(&self, limit: Limit) -> Option<u64> {
        match limit {
            Limit::Age => self.written.max_age_seconds,
            Limit::Idle => self.written.max_idle_seconds,
        }
    }
}

fn has(names: &[String], kind: FindingKind) -> bool {
    names.iter().any(|name| name == kind.name() || name == ALL_KINDS)
}

impl FindingSettings {
    /// # Errors
    /// Says which rule is wrong, and why.
    pub fn parse(json: &str) -> Result<Self, InvalidFindingSettings> {
        let all: Vec<WrittenRule> = serde_json::from_str(json)?;
        if all.len() > MAX_RULES {
            return Err(InvalidFindingSettings::TooManyRules);
        }
        let rule = |(at, it)| Rule::new(it).map_err(|why| InvalidFindingSettings::Rule { number: at + 1, why });
        all.into_iter().enumerate().map(rule).collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn mutes(&self, kind: FindingKind, object: Object<'_>) -> bool {
        self.0.iter().any(|rule| has(&rule.written.mute, kind) && rule.matches(object))
    }

    pub(super) fn alerts(&self, kind: FindingKind, object: Object<'_>) -> bool {
        self.0.iter().any(|rule| has(&rule.written.alert, kind) && rule.matches(object))
    }

    /// In seconds, by the first rule for the object that has this limit.
    pub(super) fn limit(&self, limit: Limit, object: Object<'_>) -> Option<u64> {
        self.0.iter().find_map(|rule| rule.seconds(limit).filter(|_| rule.matches(object)))
    }
}

#[derive(Default)]
pub(super) struct CurrentSettings {
    json: String,
    parsed: FindingSettings,
}

impl CurrentSettings {
    /// A value that an earlier release has accepted may be invalid. It has no effect.
    pub(super) fn follow(&mut self, meta: &MetaMachine) -> &FindingSettings {
        let json = meta.global_parameter(FINDINGS_PARAMETER).unwrap_or_default();
        if json != self.json {
            *self = Self { json: json.to_owned(), parsed: FindingSettings::parse(json).unwrap_or_default() };
        }
        &self.parsed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_rule_is_named_with_its_cause() {
        for (json, cause) in [
            (r#"{"mute": ["all"]}"#, "must be a list of rules"),
            (r#"[{"mute": ["all"]}, {"mute": ["stuck"]}]"#, "rule 2 of `findings`: \"stuck\" is no kind"),
            (r#"[{"type": "queues", "mute": ["all"]}]"#, "\"queues\" is no type"),
            (r#"[{"name": "q", "mute": ["all"]}]"#, "unknown field `name`"),
            (r#"[{"pattern": "(", "mute": ["all"]}]"#, "rule 1"),
            (r#"[{"pattern": "q"}]"#, "has no effect"),
            (r#"[{"type": "topic", "max-age-seconds": 5}]"#, "no effect on the type topic"),
            (r#"[{"max-age-seconds": -1}]"#, "must be a list of rules"),
        ] {
            let error = FindingSettings::parse(json).err().map(|it| it.to_string()).unwrap_or_default();
            assert!(error.contains(cause), "{json}: {error}");
        }
    }
}
