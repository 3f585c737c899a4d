//! The default settings of new topics, which apply unless the creator of a topic sets others.

use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::TopicDefault;

/// `None` stands for Kafka's default, and -1 for unlimited retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicDefaults {
    /// Whether a Metadata request creates the missing topics that it names.
    pub auto_create: bool,
    pub partitions: i32,
    pub retention_ms: Option<i64>,
    pub retention_bytes: Option<i64>,
    pub max_message_bytes: Option<i64>,
}

impl Default for TopicDefaults {
    fn default() -> Self {
        Self { auto_create: true, partitions: 1, retention_ms: None, retention_bytes: None, max_message_bytes: None }
    }
}

impl TopicDefaults {
    /// A topic keeps them, so a lower default deletes no existing records.
    pub(super) fn add_to(&self, arguments: &mut Arguments) {
        arguments.set(TopicDefault::RetentionMs.argument(), self.retention_ms.map(Value::I64));
        arguments.set(TopicDefault::RetentionBytes.argument(), self.retention_bytes.map(Value::I64));
        arguments.set(TopicDefault::MaxMessageBytes.argument(), self.max_message_bytes.map(Value::I64));
    }

    /// By the name that it has among the settings of a Kafka broker.
    pub(super) fn value_of(&self, name: &str) -> Option<String> {
        Some(match name {
            "auto.create.topics.enable" => self.auto_create.to_string(),
            "num.partitions" => self.partitions.to_string(),
            "log.retention.ms" => self.retention_ms?.to_string(),
            "log.retention.bytes" => self.retention_bytes?.to_string(),
            "message.max.bytes" => self.max_message_bytes?.to_string(),
            _ => return None,
        })
    }
}
