//! The configuration of the backup archives that a cluster writes and reads.
//!
//! The section `archive` says where the cluster writes its own archive. The section `source` names an archive that a
//! member without data may restore from, or follow as a standby.

use std::fmt;
use std::path::PathBuf;

use holdfast_engine::{ArchiveSettings, MaxBacklog};
use holdfast_store::{AddressingStyle, Credentials, Encryption, Settings};
use serde::de::{DeserializeOwned, Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::config::Environment;
use crate::config::parse_yaml::{ConfigError, Node, without_value};
use crate::fatal_error::{ExitKind, Failure};

const DAY_MS: u64 = 24 * 3600 * 1000;
const MAX_RETENTION_DAYS: u64 = 36_500;
const MAX_INTERVAL_SECONDS: u64 = 3600;
const MIN_BACKLOG_BYTES: u64 = 1 << 20;

/// What the cluster writes. It must be the same on all members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ArchiveConfig {
    pub store: Settings,
    /// The keys are read again when they change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// For how many days each point can be restored.
    #[serde(default = "retention_days")]
    pub retention_days: u64,
    /// If false, the archive gets only backups.
    #[serde(default = "continuous")]
    pub continuous: bool,
    /// The time between two pages.
    #[serde(default = "interval_seconds")]
    pub interval_seconds: u64,
    /// How much a member keeps for an archive that lags: a share of its disk such as `20%`, or a size such as `2Gi`.
    #[serde(default, serialize_with = "write_backlog", deserialize_with = "read_backlog")]
    pub max_backlog: MaxBacklog,
}

/// What a blank member may read. A member of a cluster uses it only for a claim that the store does not have yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SourceConfig {
    pub store: Settings,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// At each start without a cluster, follow the source until this member is promoted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
}

fn retention_days() -> u64 {
    7
}

fn continuous() -> bool {
    true
}

fn interval_seconds() -> u64 {
    5
}

impl ArchiveConfig {
    /// With the defaults, and without encryption.
    pub fn new(store: Settings) -> Self {
        Self {
            store,
            encryption: None,
            retention_days: retention_days(),
            continuous: continuous(),
            interval_seconds: interval_seconds(),
            max_backlog: MaxBacklog::default(),
        }
    }

    pub fn settings(&self) -> ArchiveSettings {
        ArchiveSettings {
            url: self.store.url.clone(),
            retention_ms: self.retention_days * DAY_MS,
            continuous: self.continuous,
            interval_ms: self.interval_seconds * 1000,
            max_backlog: self.max_backlog,
        }
    }

    pub(super) fn with_every_key() -> Self {
        let SourceConfig { store, encryption, .. } = SourceConfig::with_every_key();
        Self { encryption, ..Self::new(store) }
    }

    pub(super) fn check(&self, keys: &Node) -> Result<(), ConfigError> {
        check_store(&self.store, "archive.store", keys)?;
        let within = |key: &str, value: u64, max: u64| match (1..=max).contains(&value) {
            true => Ok(()),
            false => {
                Err(keys.error_at(key, &format!("{value} is out of range"), &format!("write a number from 1 to {max}")))
            }
        };
        within("archive.retentionDays", self.retention_days, MAX_RETENTION_DAYS)?;
        within("archive.intervalSeconds", self.interval_seconds, MAX_INTERVAL_SECONDS)?;
        match self.max_backlog {
            MaxBacklog::Percent(1..=100) | MaxBacklog::Bytes(MIN_BACKLOG_BYTES..) => Ok(()),
            _ => Err(keys.error_at(
                "archive.maxBacklog",
                "is out of range",
                &format!("write 1% to 100%, or a number of bytes from {MIN_BACKLOG_BYTES}"),
            )),
        }
    }
}

impl SourceConfig {
    pub(super) fn with_every_key() -> Self {
        let store = Settings {
            url: String::new(),
            region: Some(String::new()),
            endpoint: Some(String::new()),
            addressing_style: Some(AddressingStyle::Path),
            proxy: Some(String::new()),
            ca_file: Some(PathBuf::new()),
            credentials: Credentials::Ambient,
            credentials_path: Some(PathBuf::new()),
            timeout_seconds: Some(0),
        };
        let encryption = Some(Encryption { keys_path: PathBuf::new(), active_key: Some(String::new()) });
        Self { store, encryption, standby: true }
    }

    pub(super) fn check(&self, keys: &Node) -> Result<(), ConfigError> {
        check_store(&self.store, "source.store", keys)
    }
}

/// The sections `archive` and `source` of a process without a configuration file.
pub fn of_environment(environment: Environment) -> Result<(Option<ArchiveConfig>, Option<SourceConfig>), Failure> {
    let read = || Ok((section_of("HOLDFAST_ARCHIVE", environment)?, section_of("HOLDFAST_SOURCE", environment)?));
    read().map_err(|it: ConfigError| Failure::new(ExitKind::Config, it.problem, it.remedy))
}

/// Reads a section from a variable, in JSON. The operator sets them so, since earlier versions refuse these keys in the
/// file. For the same reason, newer keys of `store` come in a second variable, whose name ends in `_STORE`; and
/// with a URL of Google or Azure, `_CLOUD` follows the name of the section.
pub(super) fn section_of<T: DeserializeOwned>(
    variable: &str,
    environment: Environment,
) -> Result<Option<T>, ConfigError> {
    let for_clouds = format!("{variable}_CLOUD");
    let variable: &str = if environment(&for_clouds).is_some() { &for_clouds } else { variable };
    let complaint = |problem: String| {
        ConfigError::new(format!("{variable}: {problem}"), "write the section as JSON, with its keys in the file")
    };
    let read = |name: &str| {
        let value = environment(name).map(|text| serde_json::from_str::<Value>(&text)).transpose();
        value.map_err(|error| complaint(error.to_string()))
    };
    let Some(mut section) = read(variable)? else { return Ok(None) };
    if let (Some(Value::Object(store)), Some(Value::Object(more))) =
        (section.get_mut("store"), read(&format!("{variable}_STORE"))?)
    {
        store.extend(more);
    }
    serde_path_to_error::deserialize(section)
        .map(Some)
        .map_err(|error| complaint(format!("{} (at `{}`)", without_value(&error.inner().to_string()), error.path())))
}

fn check_store(store: &Settings, key: &str, keys: &Node) -> Result<(), ConfigError> {
    store.check().map_err(|error| keys.error_at(key, &error.to_string(), "correct that key in the file"))?;
    match store.directory().filter(|path| !path.is_absolute()) {
        Some(_) => Err(keys.error_at(
            &format!("{key}.url"),
            "is not an absolute path",
            "write a URL such as s3://BUCKET/PREFIX, or a directory such as /var/lib/archive",
        )),
        None => Ok(()),
    }
}

fn write_backlog<S: Serializer>(backlog: &MaxBacklog, serializer: S) -> Result<S::Ok, S::Error> {
    match backlog {
        MaxBacklog::Percent(percent) => serializer.collect_str(&format_args!("{percent}%")),
        MaxBacklog::Bytes(bytes) => serializer.serialize_u64(*bytes),
    }
}

fn read_backlog<'de, D: Deserializer<'de>>(deserializer: D) -> Result<MaxBacklog, D::Error> {
    deserializer.deserialize_any(BacklogVisitor)
}

struct BacklogVisitor;

impl Visitor<'_> for BacklogVisitor {
    type Value = MaxBacklog;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a share of the disk such as 20%, or a quantity such as 2Gi")
    }

    fn visit_u64<E: Error>(self, bytes: u64) -> Result<MaxBacklog, E> {
        Ok(MaxBacklog::Bytes(bytes))
    }

    fn visit_i64<E: Error>(self, bytes: i64) -> Result<MaxBacklog, E> {
        self.visit_str(&bytes.to_string())
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<MaxBacklog, E> {
        let read = match text.trim().strip_suffix('%') {
            Some(percent) => percent.trim_end().parse().ok().map(MaxBacklog::Percent),
            None => quantity_bytes(text.trim()).map(MaxBacklog::Bytes),
        };
        read.ok_or_else(|| E::custom("is neither a share of the disk such as 20% nor a quantity such as 2Gi"))
    }
}

/// A size as in Kubernetes: `2000000`, `500M`, `1.5Gi`.
fn quantity_bytes(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let power = |units: [&str; 6], base: f64| Some(base.powi(units.iter().position(|it| *it == unit)? as i32));
    let factor: f64 =
        power(["", "k", "M", "G", "T", "P"], 1000.0).or(power(["", "Ki", "Mi", "Gi", "Ti", "Pi"], 1024.0))?;
    number.parse::<f64>().ok().filter(|number| *number >= 0.0).map(|number| (number * factor).round() as u64)
}
