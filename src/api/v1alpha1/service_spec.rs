//! The types of `spec.listeners.service`, which configures the Kubernetes Service through which clients reach a
//! cluster.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::custom_schemas;

/// The Service that clients connect to.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self.type != 'ClusterIP' || !has(self.nodePorts) || !(has(self.nodePorts.amqp) || has(self.nodePorts.amqps) || has(self.nodePorts.kafka) || has(self.nodePorts.kafkaTLS) || has(self.nodePorts.stomp) || has(self.nodePorts.stomps) || has(self.nodePorts.webStomp) || has(self.nodePorts.webStompTLS) || has(self.nodePorts.mqtt) || has(self.nodePorts.mqtts) || has(self.nodePorts.webMqtt) || has(self.nodePorts.webMqttTLS) || has(self.nodePorts.openwire) || has(self.nodePorts.openwireTLS) || has(self.nodePorts.management) || has(self.nodePorts.managementTLS))")
        .message("a ClusterIP has no node ports: set type to NodePort or LoadBalancer, or remove nodePorts"),
    validation = Rule::new("self.type != 'ClusterIP' || !has(self.externalTrafficPolicy)")
        .message("a ClusterIP has no external traffic: set type to NodePort or LoadBalancer, or remove externalTrafficPolicy"),
    validation = Rule::new("self.type == 'LoadBalancer' || !has(self.loadBalancerSourceRanges) || size(self.loadBalancerSourceRanges) == 0")
        .message("only a load balancer has source ranges: set type to LoadBalancer, or remove loadBalancerSourceRanges"),
    validation = Rule::new("self.type == 'LoadBalancer' || !has(self.loadBalancerClass)")
        .message("only a load balancer has a class: set type to LoadBalancer, or remove loadBalancerClass"),
    validation = Rule::new("!has(self.exposeManagement) || self.exposeManagement || !has(self.nodePorts) || !(has(self.nodePorts.management) || has(self.nodePorts.managementTLS))")
        .message("exposeManagement is false, so the Service has no management ports: remove them from nodePorts")
)]
pub struct ServiceSpec {
    #[serde(default, rename = "type")]
    pub type_: ServiceType,
    /// Annotations for the Service, such as those for a cloud's load balancer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 50))]
    pub annotations: BTreeMap<String, String>,
    /// Labels for the Service. The operator's own take precedence, and keys that begin with `holdfast.dev/` are
    /// rejected.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "custom_schemas::labels")]
    pub labels: BTreeMap<String, String>,
    /// The ports on the nodes, for the types `NodePort` and `LoadBalancer`. Kubernetes chooses those that are not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_ports: Option<NodePorts>,
    /// With `Local`, traffic from outside reaches only a member on the node at which it arrives, and brokers see the
    /// clients' addresses. For the types `NodePort` and `LoadBalancer`. Default: `Cluster`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_traffic_policy: Option<ExternalTrafficPolicy>,
    /// The networks whose clients the load balancer lets in, such as `203.0.113.0/24`. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 49)))]
    #[x_kube(validation = Rule::new("self.all(network, isCIDR(network))").message("loadBalancerSourceRanges lists networks: write each as 203.0.113.0/24, and a single address as 203.0.113.7/32"))]
    pub load_balancer_source_ranges: Vec<String>,
    /// The implementation of the load balancer. Kubernetes does not allow changing it: after a change, delete the
    /// Service, and the operator creates it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 317))]
    pub load_balancer_class: Option<String>,
    /// If false, the console and the management API are not in this Service, but in the Service `<cluster>-management`,
    /// which is a `ClusterIP`. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expose_management: Option<bool>,
    /// With `PreferClose`, clients reach a member in their own zone if one is ready. It also applies to the Service
    /// `<cluster>-management`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic_distribution: Option<TrafficDistribution>,
}

/// Which members a client reaches first, as in a Service.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::enum_variant_names)]
pub enum TrafficDistribution {
    PreferClose,
    PreferSameZone,
    PreferSameNode,
}

/// The type of a Service.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(clippy::enum_variant_names)]
pub enum ServiceType {
    #[default]
    ClusterIP,
    NodePort,
    LoadBalancer,
}

/// The node port of each listener. Kubernetes usually allows 30000 to 32767.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct NodePorts {
    /// For port 5672.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub amqp: Option<i32>,
    /// For port 5671.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub amqps: Option<i32>,
    /// For port 61613.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub stomp: Option<i32>,
    /// For port 61614.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub stomps: Option<i32>,
    /// For port 15674.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub web_stomp: Option<i32>,
    /// For port 15673.
    #[serde(default, rename = "webStompTLS", skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub web_stomp_tls: Option<i32>,
    /// For port 1883.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub mqtt: Option<i32>,
    /// For port 8883.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub mqtts: Option<i32>,
    /// For port 15675.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub web_mqtt: Option<i32>,
    /// For port 15676.
    #[serde(default, rename = "webMqttTLS", skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub web_mqtt_tls: Option<i32>,
    /// For port 61616.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub openwire: Option<i32>,
    /// For port 61617.
    #[serde(default, rename = "openwireTLS", skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub openwire_tls: Option<i32>,
    /// For port 15672.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub management: Option<i32>,
    /// For port 15671.
    #[serde(default, rename = "managementTLS", skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub management_tls: Option<i32>,
    /// For port 9092.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub kafka: Option<i32>,
    /// For port 9093.
    #[serde(default, rename = "kafkaTLS", skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub kafka_tls: Option<i32>,
}

/// Where traffic from outside goes, as in a Service.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExternalTrafficPolicy {
    Cluster,
    Local,
}
