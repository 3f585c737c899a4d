//! Parses the configuration file's YAML, and finds the line of each key for error messages.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde::de::{DeserializeOwned, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_saphyr::{MessageFormatter, NonFiniteFloatPolicy, Spanned, UserMessageFormatter};

use crate::fatal_error::{ExitKind, Failure};

/// An error in the contents of the file.
#[derive(Debug)]
pub struct ConfigError {
    /// The line, if known.
    pub line: Option<u64>,
    pub problem: String,
    pub remedy: String,
}

impl ConfigError {
    /// An error that concerns the whole file.
    pub fn new(problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { line: None, problem: problem.into(), remedy: remedy.into() }
    }

    fn on(line: Option<u64>, problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { line, ..Self::new(problem, remedy) }
    }

    /// The error that ends the process.
    pub fn of_file(self, path: &Path) -> Failure {
        let line = self.line.map(|line| format!(", line {line}")).unwrap_or_default();
        Failure::new(ExitKind::Config, format!("{}{line}: {}", path.display(), self.problem), self.remedy)
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {:?}: {} ({})", self.line, self.problem, self.remedy)
    }
}

/// A YAML value, in as much detail as error messages need.
#[derive(Debug)]
pub enum Node {
    /// The keys, each with its line.
    Map(BTreeMap<String, (u64, Node)>),
    /// `key:` without a value.
    Nothing,
    Other,
}

impl Node {
    /// Finds the keys of a file. All of them must be in `known`, a document with every known key.
    pub fn of(text: &str, known: &Value) -> Result<Self, ConfigError> {
        // A name that looks like a special number, such as `.inf`, stays a text.
        let options = serde_saphyr::options! { non_finite_float_policy: NonFiniteFloatPolicy::AsString };
        let node: Self =
            serde_saphyr::from_str_with_options(text, options).map_err(|error| match error.without_snippet() {
                serde_saphyr::Error::DuplicateMappingKey { key, .. } => {
                    let key = key.as_deref().map(|key| format!("`{key}`")).unwrap_or_else(|| "a key".into());
                    ConfigError::on(line_of(&error), format!("{key} is set twice"), "keep one of them")
                }
                error => {
                    let problem = format!("not valid YAML: {}", in_words(error));
                    ConfigError::on(line_of(error), problem, "correct the file at the place shown")
                }
            })?;
        match &node {
            Self::Map(_) => {}
            Self::Nothing => return Err(ConfigError::new("the file holds no keys", WHAT_A_FILE_HOLDS)),
            Self::Other => return Err(ConfigError::new("the file is not a map of keys", WHAT_A_FILE_HOLDS)),
        }
        node.refuse_unknown_keys(known, "")?;
        Ok(node)
    }

    fn refuse_unknown_keys(&self, known: &Value, path: &str) -> Result<(), ConfigError> {
        let (Self::Map(keys), Value::Object(known)) = (self, known) else { return Ok(()) };
        for (key, (line, value)) in keys {
            let full = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
            let Some(inner) = known.get(key) else {
                let choices: Vec<&str> = known.keys().map(String::as_str).collect();
                let remedy = match nearest(key, &choices) {
                    Some(near) => format!("did you mean `{near}`?"),
                    None => format!("keys known here: {}", choices.join(", ")),
                };
                return Err(ConfigError::on(Some(*line), format!("unknown key `{full}`"), remedy));
            };
            value.refuse_unknown_keys(inner, &full)?;
        }
        Ok(())
    }

    /// Returns the line and the value of a key. If the key is missing, returns those of the innermost section on its
    /// path that exists.
    fn find(&self, path: &str) -> (Option<u64>, &Self) {
        let mut found = (None, self);
        for key in path.split('.') {
            let Self::Map(keys) = found.1 else { break };
            let Some((line, value)) = keys.get(key) else { break };
            found = (Some(*line), value);
        }
        found
    }

    /// An error about the value of a key such as `limits.workers`.
    pub fn error_at(&self, key: &str, problem: &str, remedy: &str) -> ConfigError {
        ConfigError::on(self.find(key).0, format!("{key}: {problem}"), remedy)
    }

    /// Deserializes `text`, which must be the text that this node was made from. `known` shows the type of each key.
    pub fn read<T: DeserializeOwned>(&self, text: &str, known: &Value) -> Result<T, ConfigError> {
        let mut track = serde_path_to_error::Track::new();
        let read = serde_saphyr::with_deserializer_from_str(text, |yaml| {
            T::deserialize(serde_path_to_error::Deserializer::new(yaml, &mut track))
        });
        read.map_err(|error| {
            let path = track.path().to_string();
            let (line, value) = self.find(&path);
            let (problem, remedy) = match (value, path.split('.').try_fold(known, |at, key| at.get(key))) {
                (Self::Nothing, Some(Value::String(_) | Value::Number(_))) => {
                    ("has no value".into(), "write one, or leave the key out")
                }
                (_, Some(Value::Number(_))) => ("expected a number that is not negative".into(), "write digits only"),
                _ => (without_value(&in_words(error.without_snippet())), "correct that key in the file"),
            };
            let key = if path == "." { String::new() } else { format!("{path}: ") };
            ConfigError::on(line.or_else(|| line_of(&error)), format!("{key}{problem}"), remedy)
        })
    }
}

const WHAT_A_FILE_HOLDS: &str = "write `key: value` lines, at least dataDir, advertise and tls";

fn line_of(error: &serde_saphyr::Error) -> Option<u64> {
    error.location().map(|location| location.line()).filter(|line| *line > 0)
}

fn in_words(error: &serde_saphyr::Error) -> String {
    UserMessageFormatter.format_message(error).into_owned()
}

/// Removes the rejected value from a message of serde, since it may be a secret in a wrong field.
pub(super) fn without_value(message: &str) -> String {
    let quotes: bool = ["invalid type", "invalid value", "unknown variant"].iter().any(|it| message.starts_with(it));
    message[message.rfind("expected ").filter(|_| quotes).unwrap_or(0)..].to_owned()
}

/// The choice that is most similar to `word`, if any is similar. Case, `-` and `_` are ignored.
fn nearest<'a>(word: &str, choices: &[&'a str]) -> Option<&'a str> {
    let plain = |s: &str| s.to_ascii_lowercase().replace(['-', '_'], "");
    choices
        .iter()
        .map(|choice| (strsim::jaro_winkler(&plain(word), &plain(choice)), *choice))
        .filter(|(likeness, _)| *likeness > 0.75)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, choice)| choice)
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyNode)
    }
}

struct AnyNode;

impl<'de> Visitor<'de> for AnyNode {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut keys = BTreeMap::new();
        while let Some(key) = map.next_key::<Spanned<String>>()? {
            keys.insert(key.value, (key.referenced.line(), map.next_value()?));
        }
        Ok(Node::Map(keys))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Node, A::Error> {
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Node::Other)
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Nothing)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Node, E> {
        Ok(Node::Other)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Node, E> {
        Ok(Node::Other)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Node, E> {
        Ok(Node::Other)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Node, E> {
        Ok(Node::Other)
    }

    fn visit_str<E>(self, _: &str) -> Result<Node, E> {
        Ok(Node::Other)
    }
}
