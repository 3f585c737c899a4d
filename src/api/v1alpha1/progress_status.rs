//! The type for the part of a cluster's status that shows how much work remains until a spec change has taken full
//! effect.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The remaining work of a change of the spec. If it does not decrease for ten minutes, the condition Stalled says so.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ProgressStatus {
    /// The generation of the spec that is being brought into effect.
    #[serde(default)]
    pub generation: i64,
    /// Members that do not run what the spec asks for.
    #[serde(default)]
    pub outdated: i64,
    /// Members that are not ready or are to leave; for a cluster that is to hibernate, members that still run.
    #[serde(default)]
    pub unready: i64,
    /// Groups with replicas that are behind, missing, or on a member that is leaving.
    #[serde(default)]
    pub behind: i64,
    /// Since when the remaining work has not decreased, RFC 3339.
    #[serde(default)]
    pub since: String,
}
