//! The types for the settings of the Kafka, MQTT, OpenWire and STOMP listeners.
//!
//! Also defines [`ListenerClient`], which holds the details of a newly connected client.

use std::sync::Arc;

use holdfast_kafka::topics::Address;
pub use holdfast_session::mqtt_engine_calls::OfflineRules;

use super::certificate_login_policy::CertifiedUser;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Kafka,
    Stomp,
    WebStomp,
    Mqtt,
    WebMqtt,
    OpenWire,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Listener {
    pub protocol: Protocol,
    /// For clients that name none.
    pub default_vhost: String,
    /// The user of clients that send no credentials.
    pub anonymous_user: Option<String>,
    /// If it is set, they get in only while that user has this password.
    pub anonymous_password: Option<String>,
    /// The web pages that may connect.
    pub allowed_origins: Vec<String>,
    pub max_session_expiry_s: u32,
    pub max_clean_session_bytes: u64,
    pub offline: OfflineRules,
    pub client_id_rule: Option<ClientIdRule>,
    pub sasl: Option<SaslRules>,
}

/// Restricts the logins at one Kafka listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaslRules {
    pub mechanisms: Vec<String>,
    pub excluded_users: Vec<String>,
}

/// What the id of an MQTT client must be equal to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum ClientIdRule {
    #[serde(alias = "user")]
    User,
    /// One of [`CertifiedUser::all_names`].
    #[serde(alias = "certificate")]
    Certificate,
}

/// The first three fields are those of [`super::Input::ClientConnected`].
#[derive(Debug)]
pub struct ListenerClient {
    pub peer: String,
    pub tls_subject: Option<CertifiedUser>,
    pub plain_port: bool,
    pub listener: Arc<Listener>,
    /// Where this client reaches the listener.
    pub address: Address,
}
