//! Types for `spec.inheritedMetadata` of a `MessageQueueCluster`: labels and annotations for all of the cluster's
//! Kubernetes objects.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::custom_schemas;

/// Labels and annotations for all objects of a cluster.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct InheritedMetadata {
    /// The operator's own labels, and those of `pod` and `listeners.service`, take precedence. Keys that begin with
    /// `holdfast.dev/` are rejected.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "custom_schemas::labels")]
    pub labels: BTreeMap<String, String>,
    /// The same rules apply as for `labels`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "custom_schemas::annotations")]
    pub annotations: BTreeMap<String, String>,
}
