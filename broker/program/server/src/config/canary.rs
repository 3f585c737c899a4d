//! The configuration section `canary`, which makes a member test itself regularly by publishing and consuming a
//! message.

use serde::{Deserialize, Serialize};

use crate::config::parse_yaml::{ConfigError, Node};
use crate::config::{Listen, Listeners};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CanaryConfig {
    pub interval_seconds: u64,
    pub timeout_seconds: u64,
    /// After each start, the member does not raise the machine version until the admin API releases it.
    pub hold_machine_version: bool,
}

impl Default for CanaryConfig {
    fn default() -> Self {
        Self { interval_seconds: 5, timeout_seconds: 5, hold_machine_version: false }
    }
}

impl CanaryConfig {
    pub(super) fn check(&self, listeners: &Listeners, keys: &Node) -> Result<(), ConfigError> {
        let times =
            [("canary.intervalSeconds", self.interval_seconds), ("canary.timeoutSeconds", self.timeout_seconds)];
        if let Some((key, seconds)) = times.into_iter().find(|(_, seconds)| !(1..=60).contains(seconds)) {
            return Err(keys.error_at(key, &format!("{seconds} is out of range"), "write a number from 1 to 60"));
        }
        if listeners.amqp == Listen::Off && listeners.amqps == Listen::Off {
            let remedy = "turn listeners.amqp or listeners.amqps on, or remove the section";
            return Err(keys.error_at("canary", "has no listener to probe", remedy));
        }
        Ok(())
    }
}
