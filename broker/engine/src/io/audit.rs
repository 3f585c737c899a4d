//! Defines the records of the audit log.
//!
//! A record identifies objects by name, and never contains a message body, an argument or a secret.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub enum AuditLevel {
    #[default]
    Off,
    /// Changes, refused logins and refused permissions.
    Changes,
    /// Also connections and consumers.
    All,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not an audit level; write Off, Changes or All")]
pub struct UnknownAuditLevel(String);

impl TryFrom<String> for AuditLevel {
    type Error = UnknownAuditLevel;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match text.trim().to_lowercase().as_str() {
            // Without quotes, YAML 1.1 reads `off` as `false`.
            "off" | "false" => Ok(Self::Off),
            "changes" => Ok(Self::Changes),
            "all" => Ok(Self::All),
            _ => Err(UnknownAuditLevel(text)),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum AuditOutcome {
    Success,
    /// The login or the permission was refused.
    Denied,
    Failed,
    /// The client left before the result was known. The request may still take effect.
    #[default]
    Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AuditRecord {
    pub user: String,
    pub source: String,
    pub address: String,
    pub protocol: &'static str,
    pub action: &'static str,
    pub vhost: String,
    pub object: String,
    pub outcome: AuditOutcome,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub detail: String,
}

impl AuditRecord {
    pub const LOGIN: &str = "login";
}
