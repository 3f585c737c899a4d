//! Types for the settings that can change without a restart. The operator writes them to a file that each member
//! watches.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The name of the file with [`LiveSettings`], in the directory of the configuration file.
pub const LIVE_SETTINGS_FILE: &str = "live-settings.json";

/// The operator writes this file, and the member watches it. It takes precedence over the configuration file and the
/// environment, because a container that restarts keeps the variables with which its pod was created.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LiveSettings {
    /// The member reports it in [`SettingsStatus`].
    pub revision: String,
    /// `None` unsets a variable.
    pub environment: BTreeMap<String, Option<String>>,
    pub limits: LiveLimits,
}

/// Replaces these keys of the section `limits`. `None` stands for the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LiveLimits {
    pub connections: Option<u64>,
    pub memory_high_watermark_bytes: Option<u64>,
    pub disk_free_limit_bytes: Option<u64>,
    pub scrub_interval_seconds: Option<u64>,
    pub copy_mib_per_second: Option<u64>,
}

/// What became of the [`LiveSettings`] that the member has read last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsStatus {
    pub revision: String,
    /// Why the previous settings stay in effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejected: Option<String>,
}

/// `POST /v1/reload`. The lists have keys of the configuration file, such as `limits.queues`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Reloaded {
    pub applied: Vec<String>,
    pub restart_required: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub capped: Vec<CappedSetting>,
}

/// A changed key for which the member uses a lower value than that in the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CappedSetting {
    pub key: String,
    pub in_effect: u64,
    pub reason: String,
}
