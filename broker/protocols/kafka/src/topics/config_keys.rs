//! Lists the configuration keys of a Kafka topic, with their defaults and valid values.
//!
//! Many keys only tune Apache Kafka's internals. They are still stored and shown, because tools set them.

use std::collections::BTreeMap;
use std::str::FromStr;

use holdfast_machines::MachineVersion;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{MetaMachine, TopicDefault, TopicSettings};

use crate::{Code, Failure};
use Kind::{Boolean, Int, List, Long, OneOf, Ratio, Text};

const MAX_VALUE_BYTES: usize = 255;
const TIMESTAMP_TYPE: &str = "message.timestamp.type";
const APPEND_TIME: &str = "LogAppendTime";
/// Java's `Long.MAX_VALUE`.
const UNLIMITED: &str = "9223372036854775807";

/// Why a setting is rejected. Kafka's clients get it as `INVALID_CONFIG`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingError {
    #[error("Unknown topic config name: {name}")]
    Unknown { name: String },
    #[error("Invalid value {value} for configuration {name}: Holdfast accepts {expected}")]
    Invalid { name: String, value: String, expected: Expected },
    #[error("Null value not supported for topic configs: {name}")]
    Null { name: String },
    #[error("{name} has no value, or is not a list")]
    BadEdit { name: String },
    #[error("{APPEND_TIME} can be used once all members run this release")]
    TooNew,
}

impl From<SettingError> for Failure {
    fn from(error: SettingError) -> Failure {
        Code::INVALID_CONFIG.because(error.to_string())
    }
}

/// What a rejected value should have been.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Expected {
    #[error("at most {MAX_VALUE_BYTES} bytes")]
    Shorter,
    #[error("a whole number from {min} to {max}")]
    WholeNumber { min: i64, max: i64 },
    #[error("a number from 0 to 1")]
    Ratio,
    #[error("{}", .0.join(" or "))]
    OneOf(&'static [&'static str]),
}

/// The values that a setting accepts. All are sent and stored as text.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Boolean,
    /// With the lowest value.
    Int(i64),
    Long(i64),
    Ratio,
    OneOf(&'static [&'static str]),
    /// Any of these, separated by commas.
    List(&'static [&'static str]),
    Text,
}

pub(super) struct Key {
    pub name: &'static str,
    pub kind: Kind,
    /// `None` for a key that only some releases of Kafka have, up to 4.4. MirrorMaker copies all keys that a cluster
    /// lists, so it is accepted, and listed only if it is set.
    pub default: Option<&'static str>,
}

pub(super) const fn key(name: &'static str, kind: Kind, default: &'static str) -> Key {
    Key { name, kind, default: Some(default) }
}

pub(super) const KEYS: &[Key] = &[
    key("cleanup.policy", List(&["compact", "delete"]), "delete"),
    key("delete.retention.ms", Long(0), "86400000"),
    key("max.compaction.lag.ms", Long(1), UNLIMITED),
    key("max.message.bytes", Int(0), "1048588"),
    key(TIMESTAMP_TYPE, OneOf(&["CreateTime", APPEND_TIME]), "CreateTime"),
    key("min.cleanable.dirty.ratio", Ratio, "0.5"),
    key("min.compaction.lag.ms", Long(0), "0"),
    key("min.insync.replicas", Int(1), "1"),
    key("retention.bytes", Long(i64::MIN), "-1"),
    key("retention.ms", Long(-1), "604800000"),
    key("segment.ms", Long(1), "604800000"),
    // The rest have no effect.
    key("compression.gzip.level", Int(-1), "-1"),
    key("compression.lz4.level", Int(1), "9"),
    key("compression.type", OneOf(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]), "producer"),
    key("compression.zstd.level", Int(-131_072), "3"),
    key("file.delete.delay.ms", Long(0), "60000"),
    key("flush.messages", Long(1), "1"),
    key("flush.ms", Long(0), "0"),
    key("follower.replication.throttled.replicas", Text, ""),
    key("index.interval.bytes", Int(0), "4096"),
    key("leader.replication.throttled.replicas", Text, ""),
    key("local.retention.bytes", Long(-2), "-2"),
    key("local.retention.ms", Long(-2), "-2"),
    key("message.timestamp.after.max.ms", Long(0), UNLIMITED),
    key("message.timestamp.before.max.ms", Long(0), UNLIMITED),
    key("preallocate", Boolean, "false"),
    key("remote.log.copy.disable", Boolean, "false"),
    key("remote.log.delete.on.disable", Boolean, "false"),
    key("remote.storage.enable", Boolean, "false"),
    key("segment.bytes", Int(14), "1073741824"),
    key("segment.index.bytes", Int(4), "10485760"),
    key("segment.jitter.ms", Long(0), "0"),
    key("unclean.leader.election.enable", Boolean, "false"),
    Key { name: "errors.deadletterqueue.group.enable", kind: Boolean, default: None },
    Key { name: "internal.segment.bytes", kind: Int(1), default: None },
    Key { name: "max.decompressed.message.bytes", kind: Int(1), default: None },
    Key { name: "message.downconversion.enable", kind: Boolean, default: None },
    Key { name: "message.format.version", kind: Text, default: None },
    Key { name: "message.timestamp.difference.max.ms", kind: Long(0), default: None },
    Key { name: "remote.copy.lag.bytes", kind: Long(-1), default: None },
    Key { name: "remote.copy.lag.ms", kind: Long(-1), default: None },
];

impl Kind {
    /// Its number in DescribeConfigs.
    pub(super) fn number(self) -> i8 {
        match self {
            Boolean => 1,
            OneOf(_) | Text => 2,
            Int(_) => 3,
            Long(_) => 5,
            Ratio => 6,
            List(_) => 7,
        }
    }

    /// The value in its usual spelling. The error says what is expected.
    fn normalise(self, text: &str) -> Result<String, Expected> {
        let whole = |min: i64, max: i64| {
            let number = text.parse().ok().filter(|number: &i64| (min..=max).contains(number));
            number.map(|number| number.to_string()).ok_or(Expected::WholeNumber { min, max })
        };
        match self {
            _ if text.len() > MAX_VALUE_BYTES => Err(Expected::Shorter),
            Boolean => OneOf(&["true", "false"]).normalise(text),
            Int(min) => whole(min, i32::MAX.into()),
            Long(min) => whole(min, i64::MAX),
            Ratio if text.parse().is_ok_and(|ratio: f64| (0.0..=1.0).contains(&ratio)) => Ok(text.to_owned()),
            Ratio => Err(Expected::Ratio),
            OneOf(choices) => {
                let choice = choices.iter().find(|choice| choice.eq_ignore_ascii_case(text));
                choice.map(|choice| (*choice).to_owned()).ok_or(Expected::OneOf(choices))
            }
            List(choices) => {
                let mut items = Vec::new();
                for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
                    let item = OneOf(choices).normalise(item)?;
                    items.extend((!items.contains(&item)).then_some(item));
                }
                Ok(items.join(","))
            }
            Text => Ok(text.to_owned()),
        }
    }
}

pub(super) fn key_named(name: &str) -> Result<&'static Key, SettingError> {
    KEYS.iter().find(|key| key.name == name).ok_or_else(|| SettingError::Unknown { name: name.to_owned() })
}

/// Checks a setting, and returns the value to store.
///
/// # Errors
/// Names the setting and what it accepts.
pub fn checked(name: &str, value: &str) -> Result<String, SettingError> {
    let normal = key_named(name)?.kind.normalise(value.trim());
    normal.map_err(|expected| SettingError::Invalid { name: name.to_owned(), value: value.to_owned(), expected })
}

/// As [`checked`], in a cluster with this machine version.
///
/// # Errors
/// Also if some members would ignore the value.
pub fn checked_in(version: MachineVersion, name: &str, value: &str) -> Result<String, SettingError> {
    let value = checked(name, value)?;
    let is_too_new = name == TIMESTAMP_TYPE && value == APPEND_TIME && version < MachineVersion::KAFKA_TOOLS;
    if is_too_new { Err(SettingError::TooNew) } else { Ok(value) }
}

/// All settings of a topic, from CreateTopics or AlterConfigs. One bad value rejects them all.
pub(super) fn of_request(
    configs: &BTreeMap<String, Option<String>>,
    version: MachineVersion,
) -> Result<TopicSettings, Failure> {
    let mut values = BTreeMap::new();
    for (name, value) in configs {
        let value = value.as_ref().ok_or_else(|| SettingError::Null { name: name.clone() })?;
        values.insert(name.clone(), checked_in(version, name, value)?);
    }
    Ok(TopicSettings { values })
}

/// A topic's setting, or its default.
pub fn value_of<T: FromStr + Default>(settings: &TopicSettings, name: &str) -> T {
    let text = settings.values.get(name).map(String::as_str).or_else(|| key_named(name).ok()?.default);
    text.and_then(|text| text.parse().ok()).unwrap_or_default()
}

pub fn has_append_time(settings: &TopicSettings) -> bool {
    settings.values.get(TIMESTAMP_TYPE).is_some_and(|kind| kind == APPEND_TIME)
}

/// The largest batch that a partition accepts.
pub fn max_message_bytes(meta: &MetaMachine, stream: QueueId) -> u64 {
    const NAME: &str = "max.message.bytes";
    let settings = meta.topic_settings(stream);
    let set = settings.number(NAME).or_else(|| meta.queue(stream)?.topic_default(TopicDefault::MaxMessageBytes));
    set.and_then(|bytes| bytes.try_into().ok()).unwrap_or_else(|| value_of(settings, NAME))
}
