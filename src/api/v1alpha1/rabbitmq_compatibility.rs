//! The type for `spec.rabbitmqCompatibility` of a cluster: the RabbitMQ version that it imitates.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RabbitmqCompatibility {
    #[serde(rename = "3.13")]
    V3_13,
    #[serde(rename = "4.3")]
    V4_3,
}

impl RabbitmqCompatibility {
    pub fn name(self) -> &'static str {
        match self {
            Self::V3_13 => "3.13",
            Self::V4_3 => "4.3",
        }
    }
}
