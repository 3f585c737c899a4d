//! The configuration section `clients.kafkaTopics`: the defaults of new Kafka topics.

use holdfast_engine::TopicDefaults;
use holdfast_machines::meta::MAX_PARTITIONS;
use serde::{Deserialize, Serialize};

use super::archive::section_of;
use super::parse_yaml::ConfigError;
use super::{Config, Environment};

/// Has the section in JSON, and replaces it.
const VARIABLE: &str = "HOLDFAST_KAFKA_TOPICS";
/// Only a topic's own `max.message.bytes` can be higher.
pub const MAX_MESSAGE_BYTES: i64 = 16 << 20;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct KafkaTopics {
    pub auto_create: Option<bool>,
    pub partitions: Option<i32>,
    pub retention_ms: Option<i64>,
    pub retention_bytes: Option<i64>,
    pub max_message_bytes: Option<i64>,
}

#[derive(Debug, thiserror::Error)]
#[error("{problem}: {remedy}")]
pub struct InvalidDefault {
    problem: String,
    remedy: String,
}

impl KafkaTopics {
    pub(super) fn with_every_key() -> Self {
        Self {
            auto_create: Some(true),
            partitions: Some(1),
            retention_ms: Some(-1),
            retention_bytes: Some(-1),
            max_message_bytes: Some(1),
        }
    }

    /// The defaults of a section that a request has brought in its field `place`. The error names the invalid value.
    pub fn checked(self, place: &str) -> Result<TopicDefaults, InvalidDefault> {
        self.check(place)
            .map(|()| self.defaults())
            .map_err(|it| InvalidDefault { problem: it.problem, remedy: it.remedy })
    }

    fn defaults(self) -> TopicDefaults {
        let KafkaTopics { auto_create, partitions, retention_ms, retention_bytes, max_message_bytes } = self;
        let unset = TopicDefaults::default();
        TopicDefaults {
            auto_create: auto_create.unwrap_or(unset.auto_create),
            partitions: partitions.unwrap_or(unset.partitions),
            retention_ms,
            retention_bytes,
            max_message_bytes,
        }
    }

    fn check(&self, place: &str) -> Result<(), ConfigError> {
        let unlimited = "write a limit, or -1 for none";
        for (key, value, range, remedy) in [
            ("partitions", self.partitions.map(i64::from), 1..=MAX_PARTITIONS as i64, "write 1 to 1000"),
            ("retentionMs", self.retention_ms, -1..=i64::MAX, unlimited),
            ("retentionBytes", self.retention_bytes, -1..=i64::MAX, unlimited),
            ("maxMessageBytes", self.max_message_bytes, 1..=MAX_MESSAGE_BYTES, "write 1 to 16777216"),
        ] {
            if let Some(value) = value.filter(|value| !range.contains(value)) {
                return Err(ConfigError::new(format!("{place}: {key} cannot be {value}"), remedy));
            }
        }
        Ok(())
    }
}

impl Config {
    fn kafka_topics(&self) -> KafkaTopics {
        self.clients.as_ref().and_then(|clients| clients.kafka_topics).unwrap_or_default()
    }

    pub(super) fn add_kafka_topics_of(&mut self, environment: Environment) -> Result<(), ConfigError> {
        match section_of::<KafkaTopics>(VARIABLE, environment)? {
            Some(section) => self.clients.get_or_insert_default().kafka_topics.insert(section).check(VARIABLE),
            None => self.kafka_topics().check("clients.kafkaTopics"),
        }
    }

    pub fn topic_defaults(&self) -> TopicDefaults {
        self.kafka_topics().defaults()
    }
}
