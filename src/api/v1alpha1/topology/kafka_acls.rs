//! The Kafka ACLs of a `Permission`, with the fields of Strimzi's `KafkaUser`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cel_rules;

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[schemars(transform = cel_rules::acl_operations)]
pub struct AclRule {
    /// What the rule applies to.
    pub resource: AclResource,
    /// What the user may do with it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 20))]
    pub operations: Vec<AclOperation>,
    /// A single operation, instead of `operations`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<AclOperation>,
    /// Only `allow`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 10), transform = cel_rules::only_allow)]
    pub type_: Option<String>,
    /// Only `*`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 255), transform = cel_rules::any_host)]
    pub host: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = cel_rules::acl_name)]
pub struct AclResource {
    /// The kind of resource. `cluster` stands for the virtual host.
    #[serde(rename = "type")]
    pub type_: AclResourceType,
    /// A name or a prefix. The literal name `*` matches all. It has no effect for `cluster`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub name: Option<String>,
    /// How `name` is matched. The default is `literal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pattern_type: Option<AclPatternType>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
pub enum AclResourceType {
    Topic,
    Group,
    TransactionalId,
    Cluster,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub enum AclPatternType {
    Literal,
    Prefix,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AclOperation {
    All,
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    ClusterAction,
    DescribeConfigs,
    AlterConfigs,
    IdempotentWrite,
}
