//! Derives the Kafka and MQTT credentials for the Kubernetes Secret that gives applications their connection details.
//!
//! These protocols have no virtual hosts, so the user name is `VHOST:USER`.

use std::collections::BTreeMap;

use crate::api::v1alpha1::{BOOTSTRAP_SERVERS, BOOTSTRAP_SERVERS_TLS};

pub const KEYS: [&str; 5] = [KAFKA_USERNAME, SECURITY_PROTOCOL, MECHANISM, JAAS, MQTT_USERNAME];
const KAFKA_USERNAME: &str = "kafkaUsername";
const SECURITY_PROTOCOL: &str = "security.protocol";
const MECHANISM: &str = "sasl.mechanism";
const JAAS: &str = "sasl.jaas.config";
const MQTT_USERNAME: &str = "mqttUsername";
const MQTT_ADDRESSES: [&str; 4] = ["mqttAddress", "mqttsAddress", "webMqttAddress", "webMqttTLSAddress"];

/// Derives the keys from the others, for the protocols whose addresses are among those. A name that a broker could
/// misread is left out: Kafka prefers the first colon, and MQTT the last.
pub fn add_to(data: &mut BTreeMap<&'static str, String>) {
    let (user, vhost) = (data.get("username").cloned().unwrap_or_default(), data.get("vhost").cloned());
    let has_colon = user.contains(':') && !user.starts_with("system:serviceaccount:");
    let name = match &vhost {
        Some(vhost) => format!("{vhost}:{user}"),
        None if has_colon => format!(":{user}"),
        None => user,
    };
    if !has_colon && MQTT_ADDRESSES.iter().any(|key| data.contains_key(key)) {
        data.insert(MQTT_USERNAME, name.clone());
    }
    if data.contains_key(BOOTSTRAP_SERVERS) && !vhost.is_some_and(|vhost| vhost.contains(':')) {
        let has_tls = data.get(BOOTSTRAP_SERVERS) == data.get(BOOTSTRAP_SERVERS_TLS);
        data.insert(SECURITY_PROTOCOL, if has_tls { "SASL_SSL" } else { "SASL_PLAINTEXT" }.into());
        data.insert(MECHANISM, "PLAIN".into());
        if let Some(password) = data.get("password") {
            let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
            data.insert(JAAS, format!("{module} required username={} password={};", quoted(&name), quoted(password)));
        }
        data.insert(KAFKA_USERNAME, name);
    }
}

/// As Java's `StreamTokenizer` reads it.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n").replace('\r', r"\r"))
}
