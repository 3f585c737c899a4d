//! The types for a queue's name, settings and message counts, as a migration reads them from the management API of
//! RabbitMQ or Holdfast.

use std::collections::BTreeMap;
use std::fmt;

use holdfast_admin::percent_encoded;
use serde_json::{Value as Json, json};

use super::formatting::{Name, items, shown, text};

/// Makes RabbitMQ ask the queues for their counts. Its statistics are seconds old, and may be switched off.
pub const COUNTED: &str = "disable_stats=true&enable_queue_totals=true";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueName {
    pub vhost: String,
    pub name: String,
}

impl QueueName {
    pub fn of(object: &Json) -> Self {
        Self { vhost: text(object, "vhost").to_owned(), name: text(object, "name").to_owned() }
    }

    pub fn path(&self) -> String {
        format!("queues/{}/{}", percent_encoded(&self.vhost), percent_encoded(&self.name))
    }

    pub fn in_report(&self) -> Name {
        Name::in_vhost("queues", &self.vhost, &self.name)
    }
}

impl fmt::Display for QueueName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.vhost.as_str() {
            "/" => f.write_str(&shown(&self.name)),
            vhost => write!(f, "{} in {}", shown(&self.name), shown(vhost)),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Queue(pub Json);

pub type Queues = BTreeMap<QueueName, Queue>;

pub fn by_name(list: &Json) -> Queues {
    items(list).iter().map(|object| (QueueName::of(object), Queue(object.clone()))).collect()
}

impl Queue {
    /// Stands for a queue that no longer exists.
    pub fn deleted() -> Self {
        Self(json!({ "messages": 0, "messages_ready": 0 }))
    }

    pub fn kind(&self) -> &str {
        self.0["type"].as_str().unwrap_or("classic")
    }

    pub fn is(&self, flag: &str) -> bool {
        self.0[flag] == true
    }

    /// `None` if the cluster does not say it, as for a queue that is down.
    pub fn count(&self, name: &str) -> Option<u64> {
        self.0[name].as_u64()
    }

    /// Also `None` if Holdfast shows only the last count that it knew.
    pub fn fresh_count(&self, name: &str) -> Option<u64> {
        self.count(name).filter(|_| self.0["stale_since_ms"].is_null())
    }

    pub fn ready(&self) -> u64 {
        self.count("messages_ready").unwrap_or_default()
    }

    /// Ready and unacknowledged ones.
    pub fn messages(&self) -> u64 {
        self.count("messages").unwrap_or_default()
    }

    /// The smaller of the argument `x-{key}` and the policy's key.
    pub fn limit(&self, key: &str) -> Option<u64> {
        self.values(key).into_iter().filter_map(Json::as_u64).min()
    }

    /// The argument `x-{key}`, or else the policy's key.
    pub fn setting(&self, key: &str) -> Option<&Json> {
        self.values(key).into_iter().find(|value| !value.is_null())
    }

    fn values(&self, key: &str) -> [&Json; 2] {
        [&self.0["arguments"][format!("x-{key}")], &self.0["effective_policy_definition"][key]]
    }
}
