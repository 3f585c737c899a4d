//! Extracts the settings for service meshes and cloud workload identity from the user's pod template, so that a
//! cluster's other pods, such as those of Jobs, get them too.
//!
//! Other labels stay with the members, since a Service of the user may select them. Other annotations may name the
//! broker's container, or add a sidecar with which a Job never ends.

use serde_json::{Value, json};

use crate::api::v1alpha1::BROKER_CONTAINER;

/// Prefixes of keys, each with its subdomains.
const DOMAINS: [&str; 7] = [
    "istio.io",
    "linkerd.io",
    "kuma.io",
    "azure.workload.identity",
    "eks.amazonaws.com",
    "iam.amazonaws.com",
    "iam.gke.io",
];
const IDENTITY_VARIABLES: [&str; 3] = ["AWS_", "AZURE_", "GOOGLE_"];

/// Whether other pods get this label or annotation of the members. It may configure a sidecar, but not ask for one.
pub fn is_shared(key: &str, value: &str) -> bool {
    let Some((prefix, name)) = key.split_once('/') else { return false };
    let is_within = |domain: &&str| prefix.strip_suffix(domain).is_some_and(|it| it.is_empty() || it.ends_with('.'));
    let injects = matches!(name, "inject" | "sidecar-injection" | "rev") && !matches!(value, "false" | "disabled");
    DOMAINS.iter().any(is_within) && !injects
}

/// Leaves only the [shared](is_shared) entries in `field` of some metadata, and removes it if there are none.
pub fn keep_shared(metadata: &mut Value, field: &str) {
    let Some(metadata) = metadata.as_object_mut() else { return };
    let Some(Value::Object(mut entries)) = metadata.remove(field) else { return };
    entries.retain(|key, value| value.as_str().is_some_and(|value| is_shared(key, value)));
    if !entries.is_empty() {
        metadata.insert(field.to_owned(), entries.into());
    }
}

/// The shared labels and annotations of the user's pod template.
pub fn metadata(overrides: &Value) -> Value {
    let mut shared = json!({});
    for field in ["labels", "annotations"] {
        shared[field] = overrides["metadata"][field].clone();
        keep_shared(&mut shared, field);
    }
    shared
}

/// A workload identity that the user's template sets up without a webhook: the broker's variables, and the volumes of
/// the files that they name. It is a partial pod spec for `container`.
pub fn manual_identity(overrides: &Value, container: &str) -> Option<Value> {
    let broker = items(&overrides["spec"], "containers").find(|it| it["name"] == BROKER_CONTAINER)?;
    let is_of_identity = |it: &&Value| IDENTITY_VARIABLES.iter().any(|start| text(it, "name").starts_with(start));
    let env: Vec<&Value> = items(broker, "env").filter(is_of_identity).collect();
    let is_named = |mount: &&Value| env.iter().any(|it| text(it, "value").starts_with(text(mount, "mountPath")));
    let volume = |mount: &Value| items(&overrides["spec"], "volumes").find(|it| it["name"] == mount["name"]);
    let (mounts, volumes): (Vec<_>, Vec<_>) =
        items(broker, "volumeMounts").filter(is_named).filter_map(|mount| Some((mount, volume(mount)?))).unzip();
    let mut spec = json!({ "containers": [{ "name": container, "env": env }] });
    if !mounts.is_empty() {
        (spec["containers"][0]["volumeMounts"], spec["volumes"]) = (json!(mounts), json!(volumes));
    }
    (!env.is_empty()).then_some(spec)
}

fn items<'a>(parent: &'a Value, field: &str) -> std::slice::Iter<'a, Value> {
    parent[field].as_array().map_or(&[][..], Vec::as_slice).iter()
}

fn text<'a>(parent: &'a Value, field: &str) -> &'a str {
    parent[field].as_str().unwrap_or_default()
}
