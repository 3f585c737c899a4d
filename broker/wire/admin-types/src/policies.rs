//! Admin API types for RabbitMQ-style policies and operator policies. They use RabbitMQ's field names.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Policy {
    pub pattern: String,
    pub definition: Map<String, Value>,
    #[serde(default)]
    pub priority: i64,
    #[serde(default = "all")]
    pub apply_to: String,
}

fn all() -> String {
    "all".to_owned()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policies {
    pub policies: Vec<ListedPolicy>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct ListedPolicy {
    pub vhost: String,
    pub name: String,
    pub pattern: String,
    pub definition: Map<String, Value>,
    pub priority: i64,
    pub apply_to: String,
}
