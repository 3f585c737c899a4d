//! Types for `spec.listeners.additionalServices` of a `MessageQueueCluster`: extra Kubernetes Services that each expose
//! some of the listeners.

use std::collections::BTreeMap;

use kube::{KubeSchema, core::Rule};
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::{ExternalTrafficPolicy, ServiceType, TrafficDistribution, custom_schemas};

/// What a Service can have a port for.
pub const LISTENER_KEYS: [&str; 16] = [
    "amqp",
    "amqps",
    "kafka",
    "kafkaTLS",
    "stomp",
    "stomps",
    "webStomp",
    "webStompTLS",
    "mqtt",
    "mqtts",
    "webMqtt",
    "webMqttTLS",
    "openwire",
    "openwireTLS",
    "management",
    "managementTLS",
];

/// A Service with some of the listeners.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!(self.name in ['nodes', 'management'])")
        .message("the Services <cluster>-nodes and <cluster>-management are the operator's: choose another name"),
    validation = Rule::new("self.type != 'ClusterIP' || !(has(self.externalTrafficPolicy) || (has(self.nodePorts) && size(self.nodePorts) > 0))")
        .message("a ClusterIP has no external traffic: set type to NodePort or LoadBalancer, or remove nodePorts and externalTrafficPolicy"),
    validation = Rule::new("self.type == 'LoadBalancer' || !(has(self.loadBalancerClass) || (has(self.loadBalancerSourceRanges) && size(self.loadBalancerSourceRanges) > 0))")
        .message("only a load balancer has a class and source ranges: set type to LoadBalancer, or remove them"),
    validation = Rule::new("!has(self.nodePorts) || self.nodePorts.all(key, key in self.listeners)")
        .message("nodePorts names a listener that this Service does not have: add it to listeners, or remove its node port"),
    validation = Rule::new("(!has(self.labels) || self.labels.all(key, !key.startsWith('holdfast.dev/'))) && (!has(self.annotations) || self.annotations.all(key, !key.startsWith('holdfast.dev/')))")
        .message("labels and annotations that begin with holdfast.dev/ are the operator's: use another prefix")
)]
pub struct AdditionalService {
    /// The Service is named `<cluster>-<name>`.
    #[schemars(length(min = 1, max = 22), regex(pattern = r"^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// The listeners that it has ports for, such as `mqtts`. They must be enabled.
    #[schemars(schema_with = "listeners")]
    pub listeners: Vec<String>,
    #[serde(default, rename = "type")]
    pub type_: ServiceType,
    /// Its external names and IP addresses, for the certificate. Its names in Kubernetes are always there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20), inner(length(min = 1, max = 253)))]
    #[x_kube(validation = Rule::new("self.all(name, isIP(name) || name.matches('^([*][.])?[-a-zA-Z0-9._]+$'))").message("write each as an IP address or a host name in ASCII, without a scheme or a port"))]
    pub hostnames: Vec<String>,
    /// As in `service`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "custom_schemas::annotations")]
    pub annotations: BTreeMap<String, String>,
    /// As in `service`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "custom_schemas::labels")]
    pub labels: BTreeMap<String, String>,
    /// By listener, as in `service`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "node_ports")]
    pub node_ports: BTreeMap<String, i32>,
    /// As in `service`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_traffic_policy: Option<ExternalTrafficPolicy>,
    /// As in `service`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 49)))]
    #[x_kube(validation = Rule::new("self.all(network, isCIDR(network))").message("write each network as 203.0.113.0/24, and a single address as 203.0.113.7/32"))]
    pub load_balancer_source_ranges: Vec<String>,
    /// As in `service`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 317))]
    pub load_balancer_class: Option<String>,
    /// As in `service`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic_distribution: Option<TrafficDistribution>,
}

fn listeners(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array", "minItems": 1, "maxItems": LISTENER_KEYS.len(),
        "items": { "type": "string", "enum": LISTENER_KEYS }
    })
}

fn node_ports(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object", "maxProperties": LISTENER_KEYS.len(),
        "additionalProperties": { "type": "integer", "minimum": 1, "maximum": 65535 }
    })
}

/// A rule for `spec.listeners`.
pub(super) fn only_enabled_listeners() -> Rule {
    let is_enabled = |key: &str| match key {
        "management" | "managementTLS" => {
            format!("key == '{key}' && (!has(self.management) || self.management.enabled)")
        }
        _ => format!("key == '{key}' && has(self.{key}) && self.{key}.enabled"),
    };
    let any = LISTENER_KEYS.map(is_enabled).join(" || ");
    Rule::new(format!("!has(self.additionalServices) || self.additionalServices.all(it, it.listeners.all(key, {any}))"))
        .message("additionalServices names a listener that is not enabled: enable it, or remove it from the Service")
}
