//! Defines the topology CRDs, such as `Queue` and `User`, with the same fields and defaults as RabbitMQ's
//! messaging-topology-operator.
//!
//! This module holds only data types, including those that the CRDs share.
//!
//! What identifies a broker object cannot change in its resource. Other fields that a cluster cannot change are
//! accepted, and reported as a condition: a broker object that was adopted may differ from the first spec, which must
//! then be corrected.

use k8s_openapi::{
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
    apimachinery::pkg::apis::meta::v1::Condition,
};
use kube::CustomResourceExt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Defines a kind by its spec, which gets the fields of [`Ownership`] too.
macro_rules! kind {
    ($kind:tt, $plural:tt, $short:tt, ($column:tt, $path:tt), $doc:tt, $(#[$($rule:tt)*])* pub struct $spec:ident { $($fields:tt)* }) => {
        #[doc = $doc]
        #[derive(kube::CustomResource, schemars::JsonSchema, serde::Serialize, serde::Deserialize, Clone, Debug, PartialEq)]
        #[kube(
            group = "holdfast.dev",
            version = "v1alpha1",
            kind = $kind,
            plural = $plural,
            shortname = $short,
            category = "mqtopology",
            namespaced,
            doc = $doc,
            status = "super::TopologyStatus",
            derive = "PartialEq",
            printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster.name"),
            printcolumn(name = $column, type_ = "string", json_path = $path),
            printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
            printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[0].reason"),
            printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
            printcolumn(
                name = "Message",
                type_ = "string",
                json_path = ".status.conditions[0].message",
                priority = 1
            )
        )]
        #[serde(rename_all = "camelCase")]
        $(#[$($rule)*])*
        pub struct $spec {
            #[serde(flatten)]
            pub ownership: super::Ownership,
            $($fields)*
        }
    };
}

mod cel_rules;
mod kafka_acls;
mod policies;
mod queues_and_exchanges;
mod shovel_federation;
mod topic;
mod vhosts_users_permissions;

pub use kafka_acls::*;
pub use policies::*;
pub use queues_and_exchanges::*;
pub use shovel_federation::*;
pub use topic::*;
pub use vhosts_users_permissions::*;

/// Arguments, or the definition of a policy.
pub type Table = serde_json::Map<String, serde_json::Value>;

pub(super) fn definitions() -> [CustomResourceDefinition; 13] {
    [
        Vhost::crd(),
        User::crd(),
        Permission::crd(),
        TopicPermission::crd(),
        Queue::crd(),
        Exchange::crd(),
        Binding::crd(),
        Policy::crd(),
        OperatorPolicy::crd(),
        Shovel::crd(),
        Federation::crd(),
        SuperStream::crd(),
        Topic::crd(),
    ]
    .map(cel_rules::references_immutable_once_recorded)
}

/// The cluster of a broker object, and its deletion policy.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Ownership {
    /// The MessageQueueCluster. It cannot change once `status.clusterUid` is set.
    #[schemars(transform = cel_rules::named)]
    pub cluster: TopologyCluster,
    /// With `retain`, deleting this object changes nothing in the cluster.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TopologyCluster {
    /// Its name. Required.
    // A rule requires it. If the schema did, the API server would not get to the rule that refuses `connectionSecret`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1, max = 40))]
    pub name: String,
    /// Its namespace, if that is not this object's. The cluster must then allow this one, in `spec.topology.namespaces`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
    /// Rejected: the operator manages only its own clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = cel_rules::of_foreign_broker)]
    pub connection_secret: Option<NameReference>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum DeletionPolicy {
    #[default]
    Delete,
    Retain,
}

/// An object in the same namespace.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct NameReference {
    /// Its name.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"))]
    pub name: String,
}

/// The state of the object. Only the operator writes it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TopologyStatus {
    /// The spec generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The UID of the cluster in which the broker object was declared or adopted; after a failback, `UID/TERM`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_uid: Option<String>,
    /// Users and permissions: the name of the user in the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Users: the connection Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<NameReference>,
    /// True if the cluster has rejected every declaration so far. Deleting the object then deletes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected: Option<bool>,
    /// Virtual hosts: the operator is creating it, and has yet to give the default user permissions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub grant_pending: bool,
    /// While the spec has this generation, a team's older object wins, as it did before the operator was upgraded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub yielding_generation: Option<i64>,
    /// Shovels: the queues that the shovel declared because they were missing. A Queue object may replace them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub declared_queues: Vec<DeclaredQueue>,
    /// Queues and topics: what the brokers find wrong with the applications that use them. It changes no condition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<TopologyFinding>,
    /// The conditions of the object, such as Ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// A finding of the brokers.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct TopologyFinding {
    /// Such as `redelivery-loop`.
    pub kind: String,
    /// `notice`, `warning` or `critical`.
    pub severity: String,
    /// The consumer group or named consumer that it concerns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader: Option<String>,
    /// When it was first found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<k8s_openapi::apimachinery::pkg::apis::meta::v1::Time>,
    /// What to do.
    pub advice: String,
}

/// A queue of the cluster.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct DeclaredQueue {
    /// Its virtual host.
    pub vhost: String,
    /// Its name.
    pub name: String,
}

fn default_vhost() -> String {
    "/".to_owned()
}

fn yes() -> bool {
    true
}
