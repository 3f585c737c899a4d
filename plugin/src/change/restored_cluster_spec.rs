//! Decides which spec fields a cluster that is restored from a backup inherits from the original cluster.

use holdfast::pods::inherit_mesh_and_identity;
use serde_json::Value;

/// With these, both clusters would write to one store or ask for one address, or the copy would send its clients to the
/// original, not start, change what is restored, or take messages from the original's sources.
const NOT_COPIED: [&str; 19] = [
    "archive",
    "bootstrap",
    "standby",
    "demote",
    "definitions",
    "topology",
    "shovels.resumeAfterRestore",
    "listeners.service",
    "listeners.additionalServices",
    "listeners.proxyProtocol",
    "listeners.advertisedAddress",
    "listeners.extraSans",
    "listeners.kafka.advertisedAddress",
    "listeners.kafka.advertisedPort",
    "listeners.kafkaTLS.advertisedAddress",
    "listeners.kafkaTLS.advertisedPort",
    "placement.drainZones",
    "paused",
    "hibernate",
];

/// Sets all that points at the original to null, and returns the paths.
pub fn detach(spec: &mut Value) -> Vec<String> {
    let taken = NOT_COPIED.into_iter().filter(|path| field(spec, path).map(Value::take).is_some());
    let mut left_out: Vec<String> = taken.map(str::to_owned).collect();
    for metadata in ["inheritedMetadata", "pod.metadata"] {
        // A Service of the user may select the original's pods by any label.
        left_out.extend(take_entries(spec, &format!("{metadata}.labels"), |key, value| {
            !inherit_mesh_and_identity::is_shared(key, value)
        }));
        left_out
            .extend(take_entries(spec, &format!("{metadata}.annotations"), |key, _| key.starts_with("external-dns.")));
    }
    left_out
}

fn field<'a>(spec: &'a mut Value, path: &str) -> Option<&'a mut Value> {
    path.split('.').try_fold(spec, |parent, name| parent.get_mut(name))
}

fn take_entries(spec: &mut Value, path: &str, goes: fn(&str, &str) -> bool) -> Vec<String> {
    let mut taken = Vec::new();
    for (key, value) in field(spec, path).and_then(Value::as_object_mut).into_iter().flatten() {
        if goes(key, value.as_str().unwrap_or_default()) {
            *value = Value::Null;
            taken.push(format!("{path}.{key}"));
        }
    }
    taken
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use holdfast::api::v1alpha1::MessageQueueCluster;
    use kube::CustomResourceExt;
    use serde_json::json;

    use super::*;
    use crate::change::apply_or_print_manifest::pruned;

    /// The fields that do no harm in a copy that runs beside its original, one path a line.
    const COPIED: &str = include_str!("tests/copied-fields.txt");

    /// Adds the paths of all fields, but none below a field that is not copied.
    fn add_fields(schema: &Value, path: &str, found: &mut BTreeSet<String>) {
        match schema.get("items").unwrap_or(schema)["properties"].as_object() {
            Some(fields) if !NOT_COPIED.contains(&path) => {
                for (name, inner) in fields {
                    add_fields(inner, format!("{path}.{name}").trim_start_matches('.'), found);
                }
            }
            _ => drop(found.insert(path.to_owned())),
        }
    }

    #[test]
    fn each_field_of_the_spec_is_classified() {
        let (schema, mut found) = (json!(MessageQueueCluster::crd().spec.versions[0].schema), BTreeSet::new());
        add_fields(&schema["openAPIV3Schema"]["properties"]["spec"], "", &mut found);
        let classified: BTreeSet<String> = COPIED.lines().chain(NOT_COPIED).map(str::to_owned).collect();
        let open = Vec::from_iter(found.symmetric_difference(&classified));
        assert!(open.is_empty(), "can {open:?} point at the original? Update NOT_COPIED or tests/copied-fields.txt");
    }

    #[test]
    fn no_client_is_sent_from_one_cluster_to_the_other() {
        let spec = |kafka: Value, metadata: Value| {
            let listeners = json!({ "kafka": kafka, "kafkaTLS": kafka });
            json!({ "listeners": listeners, "inheritedMetadata": metadata, "pod": { "metadata": metadata } })
        };
        let kafka = json!({ "enabled": true, "advertisedAddress": "mq.example", "advertisedPort": 30092 });
        let metadata = json!({
            "labels": { "app": "orders", "azure.workload.identity/use": "true" },
            "annotations": { "external-dns.alpha.kubernetes.io/hostname": "mq.example", "owner": "shop" },
        });
        let mut copy = spec(kafka, metadata);
        assert_eq!(detach(&mut copy).len(), 8);
        let kept = json!({ "labels": { "azure.workload.identity/use": "true" }, "annotations": { "owner": "shop" } });
        assert_eq!(pruned(copy, &Value::Null), spec(json!({ "enabled": true }), kept));
    }
}
