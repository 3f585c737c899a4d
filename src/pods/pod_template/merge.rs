//! Merges the user's partial pod template over the operator's.

use serde_json::{Map, Value};

const HANDLERS: [&str; 5] = ["exec", "httpGet", "tcpSocket", "grpc", "sleep"];

/// Merges `overrides` into `base`. Lists whose items have a `name` (containers, volumes, env) are merged by that name,
/// and `volumeMounts` by `mountPath`. Other lists are replaced. `null` and `$patch: delete` remove what they stand for.
pub fn merge(base: &mut Value, overrides: &Value) {
    merge_field("", base, overrides);
}

/// A copy with only what `overrides` set.
pub fn without_removals(overrides: &Value) -> Value {
    match overrides {
        Value::Object(fields) => fields
            .iter()
            .filter(|(_, it)| !is_removal(it))
            .map(|(key, it)| (key.clone(), without_removals(it)))
            .collect(),
        Value::Array(items) => items.iter().filter(|it| !is_removal(it)).map(without_removals).collect(),
        other => other.clone(),
    }
}

/// Client-side `kubectl apply` and merge patches drop `null`, so the directive of strategic merge patches counts too.
fn is_removal(value: &Value) -> bool {
    value.is_null() || value["$patch"] == "delete"
}

/// Is `key` among those of which Kubernetes allows only one in `field`, or in an item of that list?
fn is_alternative(field: &str, key: &str) -> bool {
    match field {
        "startupProbe" | "livenessProbe" | "readinessProbe" | "preStop" => HANDLERS.contains(&key),
        "env" | "volumes" => key != "name",
        _ => false,
    }
}

fn merge_field(field: &str, base: &mut Value, overrides: &Value) {
    match (base, overrides) {
        (Value::Object(base), Value::Object(overrides)) => merge_objects(field, base, overrides),
        (Value::Array(base), Value::Array(items)) => match list_key(base, items) {
            Some(key) => merge_lists(field, base, items, key),
            None => *base = items.iter().filter(|it| !is_removal(it)).map(without_removals).collect(),
        },
        (base, overrides) => *base = without_removals(overrides),
    }
}

fn merge_objects(field: &str, base: &mut Map<String, Value>, overrides: &Map<String, Value>) {
    if overrides.iter().any(|(key, value)| is_alternative(field, key) && !is_removal(value)) {
        base.retain(|key, _| !is_alternative(field, key) || overrides.contains_key(key));
    }
    for (key, value) in overrides {
        match is_removal(value) {
            true => drop(base.remove(key)),
            false => merge_field(key, base.entry(key).or_insert(Value::Null), value),
        }
    }
}

fn merge_lists(field: &str, base: &mut Vec<Value>, overrides: &[Value], key: &str) {
    for item in overrides {
        match (base.iter().position(|present| present.get(key) == item.get(key)), is_removal(item)) {
            (Some(at), true) => drop(base.remove(at)),
            (Some(at), false) => merge_field(field, &mut base[at], item),
            (None, true) => {}
            (None, false) => base.push(without_removals(item)),
        }
    }
}

fn list_key(base: &[Value], overrides: &[Value]) -> Option<&'static str> {
    ["mountPath", "name"]
        .into_iter()
        .find(|key| base.iter().chain(overrides).all(|item| item.get(key).is_some_and(Value::is_string)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::pods::pod_template::merge::*;

    #[test]
    fn a_partial_pod_template_is_merged_by_name() {
        let mut base = json!({
            "securityContext": {"fsGroup": 1, "runAsNonRoot": true},
            "tolerations": [{"key": "a"}],
            "containers": [{"name": "broker", "image": "x", "env": [{"name": "A", "value": "1"}],
                "volumeMounts": [{"name": "data", "mountPath": "/data"}]}],
        });
        merge(
            &mut base,
            &json!({
                "securityContext": {"fsGroup": null},
                "tolerations": [{"operator": "Exists"}],
                "containers": [
                    {"name": "broker", "env": [{"name": "A", "value": "2"}, {"name": "B", "value": "3"}],
                     "volumeMounts": [{"name": "data", "mountPath": "/also"}]},
                    {"name": "sidecar", "image": "y"},
                ],
            }),
        );
        assert_eq!(
            base,
            json!({
                "securityContext": {"runAsNonRoot": true},
                "tolerations": [{"operator": "Exists"}],
                "containers": [
                    {"name": "broker", "image": "x",
                     "env": [{"name": "A", "value": "2"}, {"name": "B", "value": "3"}],
                     "volumeMounts": [{"name": "data", "mountPath": "/data"}, {"name": "data", "mountPath": "/also"}]},
                    {"name": "sidecar", "image": "y"},
                ],
            })
        );
    }
}
