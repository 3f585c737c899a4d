//! The CRD type for the cluster-wide settings of shovels and federation links (`spec.shovels`).
//!
//! It says which remote brokers and Secrets they may use, and whether they resume after a restore.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What shovels and federation links may use.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ShovelsSpec {
    /// The other brokers that policymakers may name, such as `*.mq.example.com:5671`, `10.8.0.0/16:5672-5675` or
    /// `[fd00::/8]:*`. Without ports: 5671 and 5672. Administrators need an entry only for loopback, link-local and
    /// metadata addresses, and for the numbers of the members' other ports. A change causes a rolling restart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 200), inner(length(min = 1, max = 270)))]
    pub allow: Vec<String>,

    /// Secrets whose keys administrators may name in a URI as `SECRET/KEY`, with `cacertfile`, `certfile`, `keyfile`
    /// and `password_file`. A change of the list causes a rolling restart; a change of a Secret does not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20), inner(length(min = 1, max = 253)))]
    pub secret_names: Vec<String>,

    /// A cluster that begins with a backup has its links paused, so that it takes no messages from the original's
    /// sources. If this is true, the operator resumes them. Links that were paused manually, or that a
    /// MessageQueueRestore has brought, stay paused. It restarts no pod.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resume_after_restore: bool,
}
