//! The types of a cluster's `spec.topology`, which says which other namespaces (teams) may declare queues, users and
//! the like in the cluster.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::topology::VhostLimits;

/// Who else may declare topology in the cluster, and when it is deleted.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TopologySpec {
    /// The teams. A team gets no tag above `management`, no operator policy and no user but its own, and its links have
    /// the limits of a policymaker.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 500), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub namespaces: Vec<TeamSpec>,
    /// Further teams, chosen by the labels of their namespaces, such as review environments. Needs the chart's
    /// `rbac.namespaces`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selected_namespaces: Option<SelectedNamespaces>,
    /// The names of a team's users must begin with its namespace and a dot, as generated names do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prefixed_user_names: bool,
    /// How long a virtual host, exchange, queue, super stream, binding or policy stays after the deletion of a resource
    /// that Argo CD tracks, so that a renamed resource can adopt it. It should exceed the longest sync. Default: 120.
    #[serde(default, rename = "argoCDGraceSeconds", skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 3600))]
    pub argo_cd_grace_seconds: Option<i32>,
}

/// A namespace that may manage topology in some virtual hosts.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct TeamSpec {
    /// The name of the namespace.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// The names of the virtual hosts that the team may create, use and delete. They are not patterns.
    #[schemars(length(min = 1, max = 100), inner(length(min = 1, max = 255)))]
    pub vhosts: Vec<String>,
    /// The limits and quotas of each of these virtual hosts. A `Vhost` in the cluster's namespace can override them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<VhostLimits>,
}

/// Namespaces that each get one virtual host of their own.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SelectedNamespaces {
    /// A label selector for namespaces. An empty one selects all.
    pub selector: LabelSelector,
    /// A namespace may create the virtual host with this prefix and the namespace's name. It never adopts an existing
    /// one.
    #[schemars(length(min = 1, max = 190))]
    pub vhost_prefix: String,
    /// The limits and quotas of each such virtual host. A `Vhost` in the cluster's namespace can override them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<VhostLimits>,
}
