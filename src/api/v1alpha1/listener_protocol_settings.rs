//! The types in a cluster's spec that configure the STOMP, MQTT and OpenWire listeners and the PROXY protocol.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A listener for STOMP clients.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct StompListenerSpec {
    /// Whether the listener is open.
    #[serde(default)]
    pub enabled: bool,
    /// The virtual host of clients that name none. Default: `/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub default_vhost: Option<String>,
    /// Clients without credentials get this user's permissions. Default: they are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub anonymous_user: Option<String>,
    /// For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 300)))]
    pub allowed_origins: Vec<String>,
}

/// A listener for ActiveMQ's clients.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct OpenWireListenerSpec {
    /// Whether the listener is open.
    #[serde(default)]
    pub enabled: bool,
    /// The virtual host of clients that name none. Default: `/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub default_vhost: Option<String>,
    /// Clients without credentials get this user's permissions. Default: they are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub anonymous_user: Option<String>,
}

/// A listener for MQTT clients.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MqttListenerSpec {
    /// Whether the listener is open.
    #[serde(default)]
    pub enabled: bool,
    /// The virtual host of clients that name none. Default: `/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub default_vhost: Option<String>,
    /// Clients without credentials get this user's permissions. Default: they are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub anonymous_user: Option<String>,
    /// For WebSocket: the pages that may connect, such as `https://shop.example`. Default: all, but only with a password.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 300)))]
    pub allowed_origins: Vec<String>,
    /// How long a session lasts at most without its client. Default: a day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 2147483647))]
    pub max_session_expiry_seconds: Option<i32>,
    /// How many bytes of QoS 1 and 2 may wait for a clean session before its client is disconnected. Default: 64 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1048576, max = 2147483647))]
    pub max_clean_session_bytes: Option<i32>,
    /// How many messages a persistent session keeps while its client is offline. The oldest are dropped. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2147483647))]
    pub max_offline_messages: Option<i32>,
    /// How many bytes a persistent session keeps while its client is offline. The oldest are dropped. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2147483647))]
    pub max_offline_bytes: Option<i32>,
    /// Whether a persistent session collects QoS 0 messages while its client is offline. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_offline_qos0: Option<bool>,
    /// Requires the user's name, or a name in the client's certificate, as client ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id_must_match: Option<ClientIdRule>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientIdRule {
    User,
    Certificate,
}

/// The load balancers that name their clients in a PROXY header.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ProxyProtocolSpec {
    /// Networks, such as `10.0.8.0/24`. Connections from them must send the header, and no others may.
    #[schemars(length(min = 1, max = 64), inner(length(max = 64)))]
    pub from: Vec<String>,
}
