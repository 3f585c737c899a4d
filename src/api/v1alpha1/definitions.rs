//! Types for `spec.definitions` of a `MessageQueueCluster`, which names a RabbitMQ definitions file to import, and for
//! the result of the import.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where the file of definitions is.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.secretName) != has(self.configMapName)").message("name either secretName or configMapName, not both"))]
pub struct DefinitionsSpec {
    /// The Secret with the file. Definitions with users belong in a Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,
    /// The ConfigMap with the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub config_map_name: Option<String>,
    /// The file's key in the Secret or ConfigMap.
    #[serde(default = "default_key")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

fn default_key() -> String {
    "definitions.json".into()
}

/// The definitions that were imported last.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct DefinitionsStatus {
    /// The beginning of the file's SHA-256, hexadecimal.
    pub digest: String,
    /// The definitions that the cluster rejected, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
}
