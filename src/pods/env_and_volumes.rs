//! Collects the environment variables, volumes and mounts that the operator adds to a pod for the features in use.

use k8s_openapi::api::core::v1::{EnvVar, KeyToPath, SecretVolumeSource, Volume, VolumeMount};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The mode of files from Secrets. The broker reads them through its group.
pub const SECRET_MODE: i32 = 0o440;

/// A pod's volumes, with the variables and mounts of the containers that run `holdfast-broker`.
#[derive(Debug, Default)]
pub struct PodParts {
    pub env: Vec<EnvVar>,
    pub mounts: Vec<VolumeMount>,
    pub volumes: Vec<Volume>,
}

impl PodParts {
    pub fn add_env(&mut self, name: &str, value: impl Into<String>) {
        self.env.push(env_var(name, value));
    }

    /// Adds a volume, and mounts it read-only.
    pub fn add_volume(&mut self, path: &str, volume: Volume) {
        self.mounts.push(VolumeMount { read_only: Some(true), ..volume_mount(&volume.name, path) });
        self.volumes.push(volume);
    }

    /// Adds a Secret as a volume, and mounts it read-only.
    pub fn add_secret(&mut self, volume: &str, path: &str, secret: SecretVolumeSource) {
        self.add_volume(path, Volume { name: volume.into(), secret: Some(secret), ..Default::default() });
    }

    pub fn extend(&mut self, other: Self) {
        self.env.extend(other.env);
        self.mounts.extend(other.mounts);
        self.volumes.extend(other.volumes);
    }
}

/// Appends parts to a pod spec that already has the user's overrides. The spec stays JSON, because those may have fields
/// that `k8s-openapi` would drop. `add` sees the existing volumes, so that it can reuse one.
pub fn append_after_overrides(pod: &mut Value, add: impl FnOnce(&mut PodParts)) {
    let existing = pod["volumes"].as_array().into_iter().flatten();
    let volumes: Vec<Volume> = existing.filter_map(|volume| Volume::deserialize(volume).ok()).collect();
    let first_added = volumes.len();
    let mut parts = PodParts { volumes, ..Default::default() };
    add(&mut parts);
    append(pod, "volumes", &parts.volumes[first_added..]);
    for container in pod["containers"].as_array_mut().into_iter().flatten() {
        append(container, "env", &parts.env);
        append(container, "volumeMounts", &parts.mounts);
    }
}

fn append(parent: &mut Value, field: &str, items: &[impl Serialize]) {
    for item in items {
        match &mut parent[field] {
            Value::Array(list) => list.push(json!(item)),
            absent => *absent = json!([item]),
        }
    }
}

pub fn env_var(name: &str, value: impl Into<String>) -> EnvVar {
    EnvVar { name: name.into(), value: Some(value.into()), value_from: None }
}

pub fn volume_mount(volume: &str, path: &str) -> VolumeMount {
    VolumeMount { name: volume.into(), mount_path: path.into(), ..Default::default() }
}

pub fn secret_source(name: &str) -> SecretVolumeSource {
    SecretVolumeSource { secret_name: Some(name.into()), default_mode: Some(SECRET_MODE), ..Default::default() }
}

/// The `items` of a volume that shows only one key of a Secret or ConfigMap.
pub fn only_key(key: &str, path: &str) -> Vec<KeyToPath> {
    vec![KeyToPath { key: key.into(), path: path.into(), mode: None }]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appending_keeps_fields_that_k8s_openapi_does_not_know() {
        let token = json!({ "name": "token", "futureSource": { "audience": "s3" } });
        let mut pod = json!({ "containers": [{ "name": "loader" }], "volumes": [token] });
        append_after_overrides(&mut pod, |parts| {
            assert_eq!(parts.volumes[0].name, "token");
            parts.add_secret("keys", "/keys", secret_source("mine"));
        });
        let mounts = json!([{ "name": "keys", "mountPath": "/keys", "readOnly": true }]);
        let volumes = json!([token, { "name": "keys", "secret": { "secretName": "mine", "defaultMode": 0o440 } }]);
        assert_eq!(pod, json!({ "containers": [{ "name": "loader", "volumeMounts": mounts }], "volumes": volumes }));
    }
}
