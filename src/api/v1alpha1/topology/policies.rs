//! The types for the CRDs `Policy` and `OperatorPolicy`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Table, cel_rules, default_vhost};
use crate::api::v1alpha1::custom_schemas;

kind! {
    "Policy", "policies", "mqpol", ("Vhost", ".spec.vhost"),
    "A policy of a MessageQueueCluster: settings for the queues and exchanges whose names match.",
    pub struct PolicySpec {
        #[serde(flatten)]
        pub rule: PolicyRule,
        /// What it applies to.
        #[serde(default)]
        pub apply_to: PolicyTarget,
    }
}

kind! {
    "OperatorPolicy", "operatorpolicies", "mqoppol", ("Vhost", ".spec.vhost"),
    "An operator policy of a MessageQueueCluster: limits that hold whatever arguments and policies say. Not for teams.",
    pub struct OperatorPolicySpec {
        #[serde(flatten)]
        pub rule: PolicyRule,
        /// What it applies to.
        #[serde(default)]
        pub apply_to: OperatorPolicyTarget,
    }
}

/// What both kinds of policies have.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub struct PolicyRule {
    /// Its name in the cluster. It cannot change.
    #[schemars(transform = cel_rules::name)]
    pub name: String,
    /// Its virtual host. It cannot change once `status.clusterUid` is set.
    #[serde(default = "default_vhost")]
    #[schemars(transform = cel_rules::reference)]
    pub vhost: String,
    /// A regular expression for names.
    #[schemars(length(max = 8192))]
    pub pattern: String,
    /// Of several that match, the one with the highest priority applies.
    #[serde(default)]
    #[schemars(range(max = i32::MAX))]
    pub priority: i32,
    /// The settings, such as `max-length: 100000`.
    #[schemars(schema_with = "custom_schemas::free_object")]
    pub definition: Table,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum PolicyTarget {
    Queues,
    ClassicQueues,
    QuorumQueues,
    Streams,
    Exchanges,
    #[default]
    All,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum OperatorPolicyTarget {
    #[default]
    Queues,
    ClassicQueues,
    QuorumQueues,
    Streams,
}
