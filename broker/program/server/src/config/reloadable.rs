//! Lists the settings that can change without a restart, and reads the values that the Kubernetes operator supplies for
//! them.
//!
//! These values ([`LiveSettings`]) override the configuration file.

use std::collections::BTreeSet;
use std::path::Path;

use holdfast_admin::{LIVE_SETTINGS_FILE, LiveLimits, LiveSettings, Reloaded};
use serde_json::{Value, json};

use super::{Config, Limits};
use crate::fatal_error::{ExitKind, Failure};
use crate::monitoring::logging;

/// With all keys below them.
const LIVE_KEYS: [&str; 13] = [
    "activemqCompatibility",
    "audit",
    "avoidSlowMembers",
    "clients.kafkaTopics",
    "limits.connections",
    "limits.copyMibPerSecond",
    "limits.diskFreeLimitBytes",
    "limits.memoryHighWatermarkBytes",
    "limits.queues",
    "limits.scrubIntervalSeconds",
    "logLevel",
    "peerCompression",
    "rabbitmqCompatibility",
];

/// Reads the live settings beside a configuration file. `None` if there are none.
pub fn read_settings(config_file: &Path) -> Result<Option<LiveSettings>, Failure> {
    let path = config_file.with_file_name(LIVE_SETTINGS_FILE);
    let failed = |error: String| {
        Failure::new(ExitKind::Config, format!("cannot read {}: {error}", path.display()), "correct or delete the file")
    };
    match std::fs::read(&path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| failed(error.to_string())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(error.to_string())),
    }
}

/// Reads the configuration file with all overrides. If it is valid, its log level takes effect.
pub fn load_and_set_log_level(file: &Path, live: Option<&LiveSettings>) -> Result<Config, Failure> {
    let environment = |name: &str| match live.and_then(|live| live.environment.get(name)) {
        Some(value) => value.clone(),
        None => std::env::var(name).ok(),
    };
    let mut config = Config::load_with(file, &environment, live.map(|live| live.limits))?;
    let filter = environment("RUST_LOG");
    // An overridden key must not be reported as applied.
    config.log_level = config.log_level.filter(|_| filter.is_none());
    logging::set_filter(filter.as_deref(), config.log_level.unwrap_or_default());
    Ok(config)
}

impl Limits {
    pub(super) fn set_live(&mut self, live: LiveLimits) {
        let default = Self::default();
        self.connections = live.connections.map_or(default.connections, |it| it.try_into().unwrap_or(usize::MAX));
        self.memory_high_watermark_bytes = live.memory_high_watermark_bytes;
        self.disk_free_limit_bytes = live.disk_free_limit_bytes;
        self.scrub_interval_seconds = live.scrub_interval_seconds.unwrap_or(default.scrub_interval_seconds);
        self.copy_mib_per_second = live.copy_mib_per_second.unwrap_or(default.copy_mib_per_second);
    }
}

/// Compares the live keys with those of the `previous` reload, and the others with those of the start.
pub fn changes(at_start: &Config, previous: &Config, new: &Config) -> Reloaded {
    let is_live = |key: &String| LIVE_KEYS.iter().any(|live| key == live || key.starts_with(&format!("{live}.")));
    let since = |old: &Config| changed_keys("", &json!(old), &json!(new)).into_iter();
    Reloaded {
        applied: since(previous).filter(is_live).collect(),
        restart_required: since(at_start).filter(|key| !is_live(key)).collect(),
        capped: Vec::new(),
    }
}

fn changed_keys(path: &str, old: &Value, new: &Value) -> Vec<String> {
    let keys: BTreeSet<&String> =
        [old, new].into_iter().filter_map(Value::as_object).flat_map(|it| it.keys()).collect();
    if keys.is_empty() {
        return Vec::from_iter((old != new).then(|| path.trim_start_matches('.').to_owned()));
    }
    keys.into_iter().flat_map(|key| changed_keys(&format!("{path}.{key}"), &old[key], &new[key])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::GOOD;

    #[test]
    fn a_changed_key_is_applied_or_needs_a_restart() {
        let with = |line: &str| Config::parse(&format!("{GOOD}{line}"), &|_| None).unwrap();
        for (line, applied, restart_required) in [
            ("", "", ""),
            ("logLevel: debug", "logLevel", ""),
            ("rabbitmqCompatibility: 4.3", "rabbitmqCompatibility", ""),
            ("activemqCompatibility: true", "activemqCompatibility", ""),
            ("audit: {level: All}", "audit.level", ""),
            ("clients: {kafkaTopics: {partitions: 3}}", "clients.kafkaTopics.partitions", ""),
            ("clients: {anonymousUser: a}", "", "clients.anonymousUser"),
            ("limits: {queues: 3, workers: 2}", "limits.queues", "limits.workers"),
        ] {
            let (plain, new) = (with(""), with(line));
            let first = changes(&plain, &plain, &new);
            assert_eq!([first.applied.concat(), first.restart_required.concat()], [applied, restart_required]);
            assert_eq!(changes(&plain, &new, &new), Reloaded { applied: Vec::new(), ..first }, "{line}");
        }
    }
}
