//! Reads the values of Kubernetes Secrets, and maintains the Secrets that give applications a cluster's addresses and
//! credentials (connection Secrets).

use k8s_openapi::api::core::v1::Secret;

pub(crate) mod kafka_mqtt_credentials;
pub(crate) mod read_trimmed_values;
pub(crate) mod repoint_after_namespace_copy;

/// One field of a Secret, as text.
pub fn text(secret: &Secret, key: &str) -> Option<String> {
    String::from_utf8(secret.data.as_ref()?.get(key)?.0.clone()).ok()
}
