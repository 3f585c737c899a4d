//! Reads the file of RabbitMQ definitions (users, queues, policies and so on) that a cluster's `spec.definitions`
//! refers to.

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use serde_json::{Map, Value};

use crate::{
    api::v1alpha1::{DefinitionsSpec, MessageQueueCluster},
    formats::digest::hex_digest,
    reconciler::{Context, Error, ErrorContext},
};

#[derive(Clone, PartialEq, Eq)]
pub struct DefinitionsFile {
    /// Changes with the file's contents.
    pub digest: String,
    pub bytes: Vec<u8>,
}

/// Prints only the digest, because definitions may contain passwords.
impl std::fmt::Debug for DefinitionsFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "definitions {}", self.digest)
    }
}

impl DefinitionsFile {
    /// Does the file define this user? None if the file cannot be read.
    pub fn names_user(&self, name: &str) -> Option<bool> {
        let document = self.document()?;
        Some(document.get("users").and_then(Value::as_array).into_iter().flatten().any(|user| user["name"] == name))
    }

    /// The file without its definition of this user. The user's permissions stay.
    pub fn without_user(&self, name: &str) -> Vec<u8> {
        let without = || {
            let mut document = self.document()?;
            let users = document.get_mut("users")?.as_array_mut()?;
            let before = users.len();
            users.retain(|user| user["name"] != name);
            (users.len() < before).then(|| Value::Object(document).to_string().into_bytes())
        };
        without().unwrap_or_else(|| self.bytes.clone())
    }

    /// Reads UTF-8 and UTF-16, with or without a byte-order mark, as the brokers do. An empty file defines nothing.
    fn document(&self) -> Option<Map<String, Value>> {
        let utf_16 = |unit: fn([u8; 2]) -> u16| {
            let units: Vec<u16> = self.bytes.as_chunks::<2>().0.iter().map(|pair| unit(*pair)).collect();
            String::from_utf16(&units).ok()
        };
        let text = match self.bytes[..] {
            [0xff, 0xfe, ..] | [_, 0, ..] => utf_16(u16::from_le_bytes)?,
            [0xfe, 0xff, ..] | [0, ..] => utf_16(u16::from_be_bytes)?,
            _ => String::from_utf8(self.bytes.clone()).ok()?,
        };
        match text.trim_start_matches('\u{feff}') {
            "" => Some(Map::new()),
            text => serde_json::from_str(text).ok(),
        }
    }
}

/// Why `spec.definitions` leads to no file. `object` is a kind and a name.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MissingDefinitions {
    #[error("definitions: {object} does not exist: create it, or correct its name")]
    NoObject { object: String },
    #[error("definitions: {object} has no key {key}: correct definitions.key")]
    NoKey { object: String, key: String },
}

/// None if the spec names no file. The inner error says what is missing.
pub(super) async fn read(
    ctx: &Context,
    mqc: &MessageQueueCluster,
) -> Result<Option<Result<DefinitionsFile, MissingDefinitions>>, Error> {
    let Some(DefinitionsSpec { secret_name, config_map_name, key }) = &mqc.spec.definitions else { return Ok(None) };
    let namespace = mqc.namespace_or_default();
    let (what, found) = match (secret_name, config_map_name) {
        (Some(name), _) => {
            let what = format!("Secret {name}");
            let found = Api::<Secret>::namespaced(ctx.client.clone(), &namespace).get_opt(name).await;
            let found = found.doing(|| format!("cannot read {what}"))?;
            let value = |secret: Secret| secret.data.unwrap_or_default().remove(key).map(|value| value.0);
            (what, found.map(value))
        }
        (None, Some(name)) => {
            let what = format!("ConfigMap {name}");
            let found = Api::<ConfigMap>::namespaced(ctx.client.clone(), &namespace).get_opt(name).await;
            let found = found.doing(|| format!("cannot read {what}"))?;
            let value = |map: ConfigMap| {
                let binary = map.binary_data.unwrap_or_default().remove(key).map(|value| value.0);
                map.data.unwrap_or_default().remove(key).map(String::into_bytes).or(binary)
            };
            (what, found.map(value))
        }
        (None, None) => return Ok(None),
    };
    Ok(Some(match found {
        None => Err(MissingDefinitions::NoObject { object: what }),
        Some(None) => Err(MissingDefinitions::NoKey { object: what, key: key.clone() }),
        Some(Some(bytes)) => Ok(DefinitionsFile { digest: hex_digest(&String::from_utf8_lossy(&bytes)), bytes }),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_is_left_out_of_a_file_in_any_encoding() {
        let text = r#"{"users": [{"name": "holdfast"}, {"name": "Zoë"}], "permissions": [{"user": "holdfast"}]}"#;
        let expected = serde_json::json!({ "users": [{ "name": "Zoë" }], "permissions": [{ "user": "holdfast" }] });
        for text in [text.to_owned(), format!("\u{feff}{text}\r\n")] {
            let utf_16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
            for bytes in [text.as_bytes().to_vec(), utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes)] {
                let file = DefinitionsFile { digest: String::new(), bytes };
                assert_eq!((file.names_user("Zoë"), file.names_user("other")), (Some(true), Some(false)));
                assert_eq!(serde_json::from_slice::<Value>(&file.without_user("holdfast")).expect("JSON"), expected);
                assert_eq!(file.without_user("other"), file.bytes);
            }
        }
        let broken = DefinitionsFile { digest: String::new(), bytes: b"{".to_vec() };
        assert_eq!((broken.names_user("holdfast"), broken.without_user("holdfast")), (None, b"{".to_vec()));
    }
}
