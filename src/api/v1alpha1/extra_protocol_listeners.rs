//! The spec types of the listeners for protocols other than AMQP 0-9-1, such as Kafka and MQTT.
//!
//! Pods, Services, NetworkPolicies and Secrets follow from the rows of [`ListenersSpec::extra`].

use kube::KubeSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::ListenersSpec;

/// A listener for Kafka clients.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct KafkaListenerSpec {
    /// Whether the listener is open.
    #[serde(default)]
    pub enabled: bool,
    /// The address to which clients are sent after they have bootstrapped, such as that of a load balancer. Default:
    /// `listeners.advertisedAddress`, or else the Service's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub advertised_address: Option<String>,
    /// The port at that address, such as a node port. Default: the listener's port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub advertised_port: Option<i32>,
    /// The virtual host of clients that name none. Default: `/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub default_vhost: Option<String>,
    /// Clients without credentials get this user's permissions. Default: they are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub anonymous_user: Option<String>,
}

/// A listener that is enabled.
#[derive(Clone, Debug)]
pub struct ExtraListener {
    /// Its key in the spec and in the broker's configuration, and the feature that a broker lists if it has it.
    pub key: &'static str,
    pub port_name: &'static str,
    pub port: u16,
    pub node_port: Option<i32>,
    /// The key of its `host:port` in connection Secrets.
    pub secret_key: Option<&'static str>,
    /// Its other fields, which have the same names in the broker's configuration.
    pub settings: Value,
}

/// The values of [`ExtraListener::secret_key`].
pub const LISTENER_SECRET_KEYS: [&str; 12] = [
    BOOTSTRAP_SERVERS,
    BOOTSTRAP_SERVERS_TLS,
    "stompAddress",
    "stompsAddress",
    "webStompAddress",
    "webStompTLSAddress",
    "mqttAddress",
    "mqttsAddress",
    "webMqttAddress",
    "webMqttTLSAddress",
    "openwireAddress",
    "openwireTLSAddress",
];
/// It names the listener with TLS if that is the only one.
pub const BOOTSTRAP_SERVERS: &str = "bootstrapServers";
pub const BOOTSTRAP_SERVERS_TLS: &str = "bootstrapServersTLS";

impl ListenersSpec {
    /// Can clients publish and consume without TLS?
    pub fn has_plain_listener(&self) -> bool {
        let has_tls = |it: &ExtraListener| it.key.ends_with("TLS") || matches!(it.key, "stomps" | "mqtts");
        self.amqp.enabled || !self.extra().iter().all(has_tls)
    }

    pub fn extra(&self) -> Vec<ExtraListener> {
        let node_ports = self.service.node_ports.unwrap_or_default();
        let row = |key, port_name, port, node_port, secret_key, mut settings: Value| {
            let is_enabled = settings.as_object_mut()?.remove("enabled")? == true;
            is_enabled.then_some(ExtraListener { key, port_name, port, node_port, secret_key, settings })
        };
        let rows = [
            row("kafka", "kafka", 9092, node_ports.kafka, Some(BOOTSTRAP_SERVERS), json!(self.kafka)),
            row(
                "kafkaTLS",
                "kafka-tls",
                9093,
                node_ports.kafka_tls,
                Some(BOOTSTRAP_SERVERS_TLS),
                json!(self.kafka_tls),
            ),
            row("stomp", "stomp", 61613, node_ports.stomp, Some("stompAddress"), json!(self.stomp)),
            row("stomps", "stomps", 61614, node_ports.stomps, Some("stompsAddress"), json!(self.stomps)),
            row("webStomp", "web-stomp", 15674, node_ports.web_stomp, Some("webStompAddress"), json!(self.web_stomp)),
            row(
                "webStompTLS",
                "web-stomp-tls",
                15673,
                node_ports.web_stomp_tls,
                Some("webStompTLSAddress"),
                json!(self.web_stomp_tls),
            ),
            row("mqtt", "mqtt", 1883, node_ports.mqtt, Some("mqttAddress"), json!(self.mqtt)),
            row("mqtts", "mqtts", 8883, node_ports.mqtts, Some("mqttsAddress"), json!(self.mqtts)),
            row("webMqtt", "web-mqtt", 15675, node_ports.web_mqtt, Some("webMqttAddress"), json!(self.web_mqtt)),
            row(
                "webMqttTLS",
                "web-mqtt-tls",
                15676,
                node_ports.web_mqtt_tls,
                Some("webMqttTLSAddress"),
                json!(self.web_mqtt_tls),
            ),
            row("openwire", "openwire", 61616, node_ports.openwire, Some("openwireAddress"), json!(self.openwire)),
            row(
                "openwireTLS",
                "openwire-tls",
                61617,
                node_ports.openwire_tls,
                Some("openwireTLSAddress"),
                json!(self.openwire_tls),
            ),
        ];
        rows.into_iter().flatten().collect()
    }

    /// The name of the port of the listener with this key, which may also be one for AMQP or management. None unless it
    /// is enabled.
    pub fn port_name(&self, key: &str) -> Option<&'static str> {
        match key {
            "amqp" => self.amqp.enabled.then_some("amqp"),
            "amqps" => self.amqps.enabled.then_some("amqps"),
            "management" => self.management.enabled.then_some("management"),
            "managementTLS" => self.management.enabled.then_some("management-tls"),
            _ => self.extra().iter().find(|it| it.key == key).map(|it| it.port_name),
        }
    }

    /// The addresses that single listeners advertise.
    pub fn advertised_by_listeners(&self) -> impl Iterator<Item = &String> {
        self.kafka.iter().chain(&self.kafka_tls).filter(|it| it.enabled).flat_map(|it| &it.advertised_address)
    }
}

impl ExtraListener {
    /// `host:port` for clients. `host` is that of the connection Secret.
    pub fn address(&self, host: &str) -> String {
        let host = self.settings["advertisedAddress"].as_str().unwrap_or(host);
        let port = self.settings["advertisedPort"].as_u64().unwrap_or(self.port.into());
        format!("{}:{port}", uri_host(host))
    }
}

/// A host as it is written before a port: an IPv6 address gets brackets.
pub fn uri_host(host: &str) -> String {
    if host.parse::<std::net::Ipv6Addr>().is_ok() { format!("[{host}]") } else { host.to_owned() }
}
