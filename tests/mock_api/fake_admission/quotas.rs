//! ResourceQuotas without scopes. Their usage is computed from the stored objects, so it is never stale.

use serde_json::{Map, Value, json};

use super::{Address, Objects, Violation, amount, below, entries, pods, text, written};

/// For `limits.memory`, the side and the resource of a container. None for anything but CPU and memory.
fn of_containers(key: &str) -> Option<(&str, &str)> {
    Some(key.split_once('.').unwrap_or(("requests", key))).filter(|(_, resource)| ["cpu", "memory"].contains(resource))
}

/// What an object uses of a quota's `key`, in thousandths.
fn usage(key: &str, address: Address<'_>, object: &Value) -> i64 {
    if key.strip_prefix("count/").is_some_and(|counted| counted == address.qualified()) {
        return 1000;
    }
    let key = match key.split_once(".storageclass.storage.k8s.io/") {
        Some((class, key)) if object["spec"]["storageClassName"] == class => key,
        _ => key,
    };
    match (address.resource, of_containers(key)) {
        ("pods", _) if matches!(text(&object["status"]["phase"]), "Succeeded" | "Failed") => 0,
        ("pods", Some((side, resource))) => pods::total(object, side, resource),
        ("persistentvolumeclaims", _) if key == "requests.storage" => {
            amount(&object["spec"]["resources"]["requests"]["storage"]).unwrap_or(0)
        }
        (resource, _) if resource == key => 1000,
        _ => 0,
    }
}

/// What all objects in the namespace use of a quota's `key`, in thousandths.
pub fn used(objects: &Objects, namespace: &str, key: &str) -> i64 {
    let of = |(path, object): (&String, &Value)| {
        Some(usage(key, Address::of(path).filter(|it| it.namespace == namespace)?, object))
    };
    objects.iter().filter_map(of).sum()
}

/// The quota with the status that Kubernetes would give it.
pub fn with_status(objects: &Objects, namespace: &str, quota: &Value) -> Value {
    let hard = &quota["spec"]["hard"];
    let used: Map<String, Value> =
        entries(hard).map(|(key, _)| (key.clone(), written(key, used(objects, namespace, key)).into())).collect();
    let mut quota = quota.clone();
    quota["status"] = json!({ "hard": hard, "used": used });
    quota
}

/// Only what a request adds counts, so a namespace above its quota can still shrink.
pub(super) fn check(
    objects: &Objects,
    address: Address<'_>,
    object: &Value,
    old: Option<&Value>,
) -> Result<(), Violation> {
    for quota in below(objects, &format!("/api/v1/namespaces/{}/resourcequotas/", address.namespace)) {
        let name = text(&quota["metadata"]["name"]);
        let mut hard: Vec<(&String, &Value)> = entries(&quota["spec"]["hard"]).collect();
        hard.sort_by_key(|(key, _)| *key);
        let unspecified = |(key, _): &(&String, &Value)| {
            let (side, resource) = of_containers(key).filter(|_| address.resource == "pods")?;
            let lacking = pods::containers(object).filter(|it| it["resources"][side][resource].is_null());
            let names: Vec<&str> = lacking.map(|it| text(&it["name"])).collect();
            (!names.is_empty()).then(|| format!("{key} for: {}", names.join(",")))
        };
        let unspecified: Vec<String> = hard.iter().filter_map(unspecified).collect();
        if !unspecified.is_empty() {
            return Err(Violation(format!("failed quota: {name}: must specify {}", unspecified.join("; "))));
        }
        let excess = |(key, limit): &(&String, &Value)| {
            let added = usage(key, address, object) - old.map_or(0, |old| usage(key, address, old));
            let (added, limit) = (Some(added).filter(|added| *added > 0)?, amount(limit)?);
            let used = used(objects, address.namespace, key);
            (used + added > limit).then(|| [added, used, limit].map(|it| format!("{key}={}", written(key, it))))
        };
        let excesses: Vec<[String; 3]> = hard.iter().filter_map(excess).collect();
        if !excesses.is_empty() {
            let [added, used, limit] = [0, 1, 2].map(|at| Vec::from_iter(excesses.iter().map(|it| &*it[at])).join(","));
            return Err(Violation(format!(
                "exceeded quota: {name}, requested: {added}, used: {used}, limited: {limit}"
            )));
        }
    }
    Ok(())
}
