//! Collects Kafka's settings from the variables of its images, and from a mounted `server.properties`.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use super::Unusable;

/// Where Compose files mount Kafka's configuration.
const FILES: [&str; 7] = [
    "/mnt/shared/config/server.properties",
    "/etc/kafka/server.properties",
    "/etc/kafka/kraft/server.properties",
    "/opt/kafka/config/server.properties",
    "/opt/kafka/config/kraft/server.properties",
    "/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
];

#[derive(Clone)]
pub(super) struct Property {
    /// As the user has written it.
    pub(super) name: String,
    pub(super) value: String,
    is_used: bool,
}

#[derive(Default)]
pub(super) struct Properties {
    /// By [`key_of`].
    all: BTreeMap<String, Property>,
    /// Why it is not certain what protects the listeners.
    pub(super) doubt: Option<Unusable>,
}

/// The images differ in how they spell dots, dashes and underscores, so all of these count as the same.
fn key_of(name: &str) -> String {
    let words: Vec<_> = name.split(['.', '-', '_']).filter(|word| !word.is_empty()).collect();
    words.join(".").to_ascii_lowercase()
}

/// Reads the entries of a Java properties file.
pub(crate) fn entries_of(text: &str) -> BTreeMap<String, String> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|it| !it.starts_with(['#', '!']));
    let joined = lines.collect::<Vec<_>>().join("\n").replace("\\\n", "");
    let separators = ['=', ':', ' ', '\t'];
    let pairs = joined.lines().filter_map(|line| line.split_once(separators));
    pairs.map(|(key, value)| (key.into(), value.trim_start_matches(separators).replace("\\:", ":"))).collect()
}

/// The items of a comma-separated list.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

impl Properties {
    pub(super) fn of_environment() -> Self {
        let mut found = Self::default();
        for (name, value) in std::env::vars_os() {
            let (name, value) = (name.to_string_lossy(), value.to_string_lossy());
            let key = key_of(&name);
            let Some(key) = key.strip_prefix("kafka.cfg.").or(key.strip_prefix("kafka.")) else { continue };
            let may_protect = ["listener", "sasl", "authorizer", "acl", "users"].iter().any(|word| key.contains(word));
            let value = value.trim();
            if let Some(other) = found.all.get(key).filter(|it| may_protect && !value.is_empty() && it.value != value) {
                found.doubt = Some(Unusable(format!("{name} contradicts {}: remove one of them", other.name)));
            }
            found.add(key, &name, value);
        }
        found
    }

    /// Variables override the files.
    pub(super) fn add_mounted_files(&mut self) {
        for file in FILES {
            match std::fs::read(file) {
                Ok(bytes) => {
                    for (name, value) in entries_of(&String::from_utf8_lossy(&bytes)) {
                        self.add(&key_of(&name), &name, &value);
                    }
                }
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => self.doubt = Some(Unusable(format!("cannot read {file}: {error}: check its mount"))),
            }
        }
    }

    /// Compose writes an empty value for a variable that its own environment lacks.
    fn add(&mut self, key: &str, name: &str, value: &str) {
        if !value.is_empty() {
            self.all.entry(key.into()).or_insert(Property { name: name.into(), value: value.into(), is_used: false });
        }
    }

    /// Also notes that the setting has an effect.
    pub(super) fn get(&mut self, name: &str) -> Option<Property> {
        let property = self.all.get_mut(&key_of(name))?;
        property.is_used = true;
        Some(property.clone())
    }

    pub(super) fn value(&mut self, name: &str) -> Option<String> {
        self.get(name).map(|it| it.value)
    }

    /// Empty if it is not set. The setting still counts as having no effect.
    pub(super) fn peek(&self, name: &str) -> &str {
        self.all.get(&key_of(name)).map_or("", |it| &it.value)
    }

    pub(super) fn unused(&self) -> Vec<&str> {
        self.all.values().filter(|it| !it.is_used).map(|it| it.name.as_str()).collect()
    }
}
