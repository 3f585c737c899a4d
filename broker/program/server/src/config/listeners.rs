//! The configuration section `clients.listeners`, which enables listeners for protocols other than AMQP 0-9-1, such as
//! Kafka and MQTT.
//!
//! Each kind of listener is a row of [`KINDS`].

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZero;
use std::sync::Arc;

use holdfast_engine::{Address, ClientIdRule, Listener, OfflineRules, Protocol, SaslRules};
use holdfast_machines::queue::mqtt_state::MIN_BACKLOG_BYTES;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::config::archive::section_of;
use crate::config::container_networks::ContainerNetworks;
use crate::config::parse_yaml::{ConfigError, Node};
use crate::config::{Config, Environment, Listen};
use crate::fatal_error::{ExitKind, Failure};

/// Has the same keys as the section, in JSON, and overrides them one by one.
pub const VARIABLE: &str = "HOLDFAST_LISTENERS";
/// A key of the variable, with further keys for each listener. Older brokers skip it like an unknown listener, whereas an
/// unknown key of a known listener keeps them from starting.
const ADDITIONS: &str = "additions";

#[derive(Debug)]
pub struct ListenerKind {
    /// Its key here and in the spec, and the feature that the health lists.
    pub key: &'static str,
    /// Its protocol in the management API.
    pub shown: &'static str,
    pub protocol: Protocol,
    pub port: u16,
    pub has_tls: bool,
}

pub const KAFKA: ListenerKind =
    ListenerKind { key: "kafka", shown: "kafka", protocol: Protocol::Kafka, port: 9092, has_tls: false };

pub const OPENWIRE: ListenerKind =
    ListenerKind { key: "openwire", shown: "openwire", protocol: Protocol::OpenWire, port: 61616, has_tls: false };

pub const KINDS: &[ListenerKind] = &[
    KAFKA,
    ListenerKind { key: "kafkaTLS", shown: "kafka/ssl", port: 9093, has_tls: true, ..KAFKA },
    ListenerKind { key: "stomp", shown: "stomp", protocol: Protocol::Stomp, port: 61613, has_tls: false },
    ListenerKind { key: "stomps", shown: "stomp/ssl", protocol: Protocol::Stomp, port: 61614, has_tls: true },
    ListenerKind {
        key: "webStomp",
        shown: "http/web-stomp",
        protocol: Protocol::WebStomp,
        port: 15674,
        has_tls: false,
    },
    ListenerKind {
        key: "webStompTLS",
        shown: "https/web-stomp",
        protocol: Protocol::WebStomp,
        port: 15673,
        has_tls: true,
    },
    ListenerKind { key: "mqtt", shown: "mqtt", protocol: Protocol::Mqtt, port: 1883, has_tls: false },
    ListenerKind { key: "mqtts", shown: "mqtt/ssl", protocol: Protocol::Mqtt, port: 8883, has_tls: true },
    ListenerKind { key: "webMqtt", shown: "http/web-mqtt", protocol: Protocol::WebMqtt, port: 15675, has_tls: false },
    ListenerKind {
        key: "webMqttTLS",
        shown: "https/web-mqtt",
        protocol: Protocol::WebMqtt,
        port: 15676,
        has_tls: true,
    },
    OPENWIRE,
    ListenerKind { key: "openwireTLS", shown: "openwire/ssl", port: 61617, has_tls: true, ..OPENWIRE },
];

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ListenerConfig {
    /// Default: the protocol's usual port, on every address.
    pub listen: Option<Listen>,
    /// Where clients reach the cluster, if their protocol tells them: for example a load balancer.
    pub advertised_address: Option<String>,
    pub advertised_port: Option<NonZero<u16>>,
    /// The name of the Kubernetes Service, which has the listener's own port.
    pub service_address: Option<String>,
    /// Default: `/`.
    pub default_vhost: Option<String>,
    /// See [`Listener`].
    pub anonymous_user: Option<String>,
    pub anonymous_password: Option<String>,
    pub allowed_origins: Vec<String>,
    /// Default: a day.
    pub max_session_expiry_seconds: Option<u32>,
    /// Default: 64 MiB.
    pub max_clean_session_bytes: Option<u64>,
    /// What a persistent session keeps without its client. Default: everything.
    pub max_offline_messages: Option<NonZero<u64>>,
    pub max_offline_bytes: Option<NonZero<u64>>,
    pub keep_offline_qos0: Option<bool>,
    pub client_id_must_match: Option<ClientIdRule>,
    /// Only a single member sets this and the next. They are no keys of the file.
    #[serde(skip)]
    pub sasl: Option<SaslRules>,
    /// Their other containers are told the address on which they arrive, instead of the advertised one.
    #[serde(skip)]
    pub direct_networks: ContainerNetworks,
}

/// A listener that is on.
#[derive(Debug)]
pub struct ExtraListener {
    pub kind: &'static ListenerKind,
    pub address: SocketAddr,
    pub config: ListenerConfig,
    pub settings: Arc<Listener>,
}

impl ExtraListener {
    /// The address that a client is told. It has connected from `peer` to `local`, with TLS to `server_name`.
    pub fn address_for(&self, peer: Option<SocketAddr>, local: SocketAddr, server_name: Option<&str>) -> Address {
        let ListenerConfig { advertised_address: advertised, advertised_port, service_address: service, .. } =
            &self.config;
        let ip = local.ip().to_canonical();
        let own = server_name.map_or_else(|| ip.to_string(), str::to_owned);
        let starts = |long: &str, short: &str| format!("{long}.").starts_with(&format!("{short}."));
        let is_neighbour = peer.is_some_and(|peer| self.config.direct_networks.is_neighbour(peer.ip(), ip));
        // In a pod, only port forwarding arrives on loopback. A Service has shorter and longer names.
        if is_neighbour
            || service
                .as_ref()
                .is_some_and(|service| ip.is_loopback() || starts(service, &own) || starts(&own, service))
        {
            return Address { host: own, port: local.port() };
        }
        let host = advertised.as_ref().or(service.as_ref()).cloned().unwrap_or(own);
        Address { host, port: advertised_port.map_or(local.port(), NonZero::get) }
    }
}

pub(super) fn with_every_key() -> BTreeMap<String, ListenerConfig> {
    KINDS.iter().map(|kind| (kind.key.to_owned(), ListenerConfig::default())).collect()
}

impl Config {
    pub fn set_listener(&mut self, kind: &ListenerKind, listener: ListenerConfig) {
        self.clients.get_or_insert_default().listeners.insert(kind.key.to_owned(), listener);
    }

    pub fn listener(&self, kind: &ListenerKind) -> Option<&ListenerConfig> {
        self.clients.as_ref()?.listeners.get(kind.key)
    }

    pub fn extra_listeners(&self) -> impl Iterator<Item = ExtraListener> {
        let further = self.clients.iter().flat_map(|it| &it.further_kafka_listeners).map(|config| (&KAFKA, config));
        let all = KINDS.iter().filter_map(|kind| Some((kind, self.listener(kind)?))).chain(further);
        all.filter_map(|(kind, config)| {
            let config = config.clone();
            let settings = Arc::new(Listener {
                protocol: kind.protocol,
                default_vhost: config.default_vhost.clone().unwrap_or_else(|| "/".to_owned()),
                anonymous_user: config.anonymous_user.clone(),
                anonymous_password: config.anonymous_password.clone(),
                allowed_origins: config.allowed_origins.clone(),
                max_session_expiry_s: config.max_session_expiry_seconds.unwrap_or(86_400),
                max_clean_session_bytes: config.max_clean_session_bytes.unwrap_or(64 << 20),
                client_id_rule: config.client_id_must_match,
                sasl: config.sasl.clone(),
                offline: OfflineRules {
                    max_messages: config.max_offline_messages.map(NonZero::get),
                    max_bytes: config.max_offline_bytes.map(NonZero::get),
                    skips_qos_0: config.keep_offline_qos0 == Some(false),
                },
            });
            let address = config.listen.unwrap_or(Listen::on_every_address(kind.port)).address()?;
            Some(ExtraListener { kind, address, config, settings })
        })
    }

    /// Listeners of a later release are ignored. The operator reports them, since the health does not list them.
    pub(super) fn add_extra_listeners_of(&mut self, environment: Environment) -> Result<(), ConfigError> {
        let mut all: BTreeMap<String, Map<String, Value>> = section_of(VARIABLE, environment)?.unwrap_or_default();
        let additions = all.remove(ADDITIONS).unwrap_or_default();
        for kind in KINDS {
            let Some(keys) = all.remove(kind.key) else { continue };
            let mut merged = serde_json::json!(self.listener(kind).cloned().unwrap_or_default());
            keys.into_iter().for_each(|(key, value)| merged[key] = value);
            for (key, value) in additions.get(kind.key).and_then(Value::as_object).into_iter().flatten() {
                if let Some(known) = merged.get_mut(key) {
                    known.clone_from(value);
                }
            }
            let wrong = |error| ConfigError::new(format!("{VARIABLE}: {}: {error}", kind.key), "correct that key");
            self.set_listener(kind, serde_json::from_value(merged).map_err(wrong)?);
        }
        Ok(())
    }

    /// Adds the listeners, proxies and defaults of topics that variables name, for a member without a file.
    pub fn add_clients_of(&mut self, environment: Environment) -> Result<(), Failure> {
        let added = self.add_extra_listeners_of(environment).and_then(|()| self.add_proxies_of(environment));
        let added = added.and_then(|()| self.add_kafka_topics_of(environment));
        added.map_err(|it| Failure::new(ExitKind::Config, it.problem, it.remedy))
    }

    fn check_client_id_rule(&self, rule: ClientIdRule, kind: &ListenerKind, keys: &Node) -> Result<(), ConfigError> {
        let key = format!("clients.listeners.{}.clientIdMustMatch", kind.key);
        if !matches!(kind.protocol, Protocol::Mqtt | Protocol::WebMqtt) {
            return Err(keys.error_at(&key, "is only for MQTT", "remove it"));
        }
        let gets_certificates = kind.has_tls && self.client_tls().is_some_and(|tls| tls.ca_path().is_some());
        if rule == ClientIdRule::Certificate && !gets_certificates {
            let remedy = "use a listener with TLS, and set clients.tls.ca";
            return Err(keys.error_at(&key, "is Certificate, but no client is asked for one", remedy));
        }
        Ok(())
    }

    pub(super) fn check_extra_listeners(&self, keys: &Node) -> Result<(), ConfigError> {
        let is_name =
            |host: &str| !host.is_empty() && host.chars().all(|it| it.is_alphanumeric() || "-._".contains(it));
        for ExtraListener { kind, config, .. } in self.extra_listeners() {
            config.client_id_must_match.map_or(Ok(()), |rule| self.check_client_id_rule(rule, kind, keys))?;
            if let Some(bytes) = config.max_clean_session_bytes.filter(|bytes| *bytes < MIN_BACKLOG_BYTES) {
                let key = format!("clients.listeners.{}.maxCleanSessionBytes", kind.key);
                let remedy = format!("set at least {MIN_BACKLOG_BYTES}");
                return Err(keys.error_at(&key, &format!("{bytes} is too small"), &remedy));
            }
            if let Some(host) =
                config.advertised_address.filter(|it| !is_name(it) && it.parse::<std::net::IpAddr>().is_err())
            {
                let key = format!("clients.listeners.{}.advertisedAddress", kind.key);
                return Err(keys.error_at(
                    &key,
                    &format!("`{host}` is not a host"),
                    "put its port into advertisedPort",
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(kafka: &str, variable: &str) -> Result<Config, ConfigError> {
        let text = "member: {name: m}\ndataDir: /d\nadvertise: {peer: 'm:1'}\ntls: {ca: a, cert: c, key: k}\n";
        let text = format!("{text}clients: {{listeners: {{kafka: {{{kafka}}}}}}}");
        Config::parse(&text, &|key| (key == VARIABLE).then(|| variable.to_owned()))
    }

    #[test]
    fn a_client_is_told_the_address_that_it_can_reach() {
        let (outside, service) =
            ("advertisedAddress: lb, advertisedPort: 7", r#"{"kafka": {"serviceAddress": "a.b.svc"}}"#);
        for (file, variable, local, server_name, expected) in [
            ("", r#"{"later": {}}"#, "[::ffff:10.0.0.1]:9", None, "10.0.0.1:9"),
            ("", service, "10.0.0.1:9", None, "a.b.svc:9"),
            (outside, "{}", "127.0.0.1:9", None, "lb:7"),
            (outside, service, "127.0.0.1:9", None, "127.0.0.1:9"),
            (outside, service, "10.0.0.1:9", None, "lb:7"),
            (outside, service, "10.0.0.1:9", Some("a.bc"), "lb:7"),
            (outside, service, "10.0.0.1:9", Some("a.b"), "a.b:9"),
            (outside, service, "10.0.0.1:9", Some("a.b.svc.cluster.local"), "a.b.svc.cluster.local:9"),
        ] {
            let listener = parse(file, variable).unwrap().extra_listeners().next().unwrap();
            let Address { host, port } = listener.address_for(None, local.parse().unwrap(), server_name);
            assert_eq!(format!("{host}:{port}"), expected);
        }
    }

    #[test]
    fn errors_name_the_key() {
        for (file, variable, problem) in [
            ("advertisedAddress: 'lb:9092'", "{}", "clients.listeners.kafka.advertisedAddress: `lb:9092`"),
            ("maxCleanSessionBytes: 9", "{}", "maxCleanSessionBytes: 9 is too small"),
            ("clientIdMustMatch: User", "{}", "clientIdMustMatch: is only for MQTT"),
            ("", r#"{"mqtts": {"clientIdMustMatch": "Certificate"}}"#, "no client is asked for one"),
            ("defaultvhost: a", "{}", "unknown key `clients.listeners.kafka.defaultvhost`"),
            ("", r#"{"kafkaTLS": {"port": 1}}"#, "HOLDFAST_LISTENERS: kafkaTLS: unknown field `port`"),
        ] {
            let complaint = parse(file, variable).unwrap_err();
            assert!(complaint.problem.contains(problem), "{complaint}");
        }
    }
}
