//! Types for `spec.audit` of a cluster: the settings of the audit log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The audit log.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq)]
pub struct AuditSpec {
    /// `Changes`: changes, refused logins and refused permissions. `All`: also connections and consumers. `Off` (write it
    /// in quotes in YAML): nothing.
    pub level: AuditLevel,
}

/// What the audit log records.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditLevel {
    Off,
    Changes,
    All,
}
