//! Stands in for the Prometheus Operator: turns `PodMonitor`s and `PrometheusRule`s into the configuration of a
//! Prometheus. The real one takes minutes to build, and has a case of its own.
//!
//! In that configuration, a minute lasts a second. Otherwise, a case would have to wait for many minutes until an alert
//! compares the present with the past.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use regex_lite::{Captures, Regex};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::kubernetes::{Kubernetes, eventually};

/// The kinds that the chart uses.
const KINDS: [(&str, &str); 2] = [("PodMonitor", "podmonitors"), ("PrometheusRule", "prometheusrules")];
/// Time for which the expression of an alert must be true before it fires, instead of the minutes in its rule.
const FOR: &str = "1s";

/// The fields of a `PodMonitor` that the chart sets. Others are an error, since they would have no effect here.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PodMonitor {
    #[serde(default)]
    namespace_selector: NamespaceSelector,
    selector: Selector,
    pod_metrics_endpoints: Vec<Endpoint>,
}

/// The namespaces whose pods are scraped. If no field is set, this is only the namespace of the `PodMonitor`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct NamespaceSelector {
    any: bool,
    match_names: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Selector {
    match_labels: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Endpoint {
    /// The name of the port in the pod's spec.
    port: String,
    path: String,
    interval: String,
    #[serde(default)]
    honor_labels: bool,
    #[serde(default)]
    relabelings: Vec<Relabeling>,
}

/// Read from a `PodMonitor`, where field names are in camel case, and written to Prometheus' configuration, where they
/// are in snake case.
#[derive(Default, Deserialize, Serialize)]
#[serde(rename_all(deserialize = "camelCase", serialize = "snake_case"), default, deny_unknown_fields)]
struct Relabeling {
    source_labels: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    separator: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    regex: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    target_label: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    replacement: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    action: Option<String>,
}

/// Creates the kinds, with a schema that allows every field.
///
/// # Errors
/// If the API server does not serve them within a minute.
pub async fn install_kinds(kubernetes: &Kubernetes) -> Result<()> {
    let group = "monitoring.coreos.com";
    for (kind, plural) in KINDS {
        let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
        let manifest = json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": { "name": format!("{plural}.{group}") },
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": { "kind": kind, "plural": plural, "singular": kind.to_lowercase() },
                "versions": [{ "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": schema } }],
            },
        });
        kubernetes.apply(&manifest.to_string()).await?;
    }
    eventually("the kinds of the Prometheus Operator are served", Duration::from_secs(60), || async {
        kubernetes.get(&["podmonitors,prometheusrules"]).await.map(drop)
    })
    .await
}

/// The rules of all `PrometheusRule`s with the label `selected`, as a rule file of Prometheus.
///
/// # Errors
/// If there are none.
pub async fn rules(kubernetes: &Kubernetes, selected: &str) -> Result<Value> {
    let mut groups = Vec::new();
    for mut object in objects(kubernetes, "prometheusrules", selected).await? {
        let Value::Array(found) = object["spec"]["groups"].take() else { bail!("a PrometheusRule has no groups") };
        groups.extend(found);
    }
    for rule in groups.iter_mut().flat_map(|group| group["rules"].as_array_mut()).flatten() {
        rule["expr"] = faster(rule["expr"].as_str().context("a rule without an expression")?).into();
        if !rule["for"].is_null() {
            rule["for"] = FOR.into();
        }
    }
    Ok(json!({ "groups": groups }))
}

/// One job for each endpoint of each `PodMonitor` with the label `selected`.
///
/// # Errors
/// If there are none, or one has a field that is not known here.
pub async fn scrape_configs(kubernetes: &Kubernetes, selected: &str) -> Result<Vec<Value>> {
    let mut jobs = Vec::new();
    for mut object in objects(kubernetes, "podmonitors", selected).await? {
        let text = |key: &str| object["metadata"][key].as_str().unwrap_or_default().to_owned();
        let (namespace, name) = (text("namespace"), text("name"));
        let monitor: PodMonitor =
            serde_json::from_value(object["spec"].take()).with_context(|| format!("PodMonitor {namespace}/{name}"))?;
        for (number, endpoint) in monitor.pod_metrics_endpoints.iter().enumerate() {
            let mut relabelings = selection(&monitor, &namespace, &endpoint.port);
            relabelings.push(json!({ "target_label": "job", "replacement": format!("{namespace}/{name}") }));
            for relabeling in &endpoint.relabelings {
                relabelings.push(serde_json::to_value(relabeling)?);
            }
            jobs.push(json!({
                "job_name": format!("podMonitor/{namespace}/{name}/{number}"),
                "scrape_interval": faster(&endpoint.interval),
                "scrape_timeout": faster(&endpoint.interval),
                "metrics_path": endpoint.path,
                "honor_labels": endpoint.honor_labels,
                "relabel_configs": relabelings,
            }));
        }
    }
    Ok(jobs)
}

/// Keeps the targets that the `PodMonitor` selects, and names their namespace, pod and container.
fn selection(monitor: &PodMonitor, own_namespace: &str, port: &str) -> Vec<Value> {
    let keep = |label: &str, value: &str| json!({ "action": "keep", "source_labels": [label], "regex": value });
    let mut relabelings = vec![keep("__meta_kubernetes_pod_container_port_name", port)];
    let labels = &monitor.selector.match_labels;
    relabelings.extend(labels.iter().map(|(label, value)| keep(&meta_label(label), value)));
    let namespaces = &monitor.namespace_selector;
    if !namespaces.any {
        let names = if namespaces.match_names.is_empty() { own_namespace } else { &namespaces.match_names.join("|") };
        relabelings.push(keep("__meta_kubernetes_namespace", names));
    }
    for (meta, label) in [("namespace", "namespace"), ("pod_name", "pod"), ("pod_container_name", "container")] {
        let meta = format!("__meta_kubernetes_{meta}");
        relabelings.push(json!({ "source_labels": [meta], "target_label": label }));
    }
    relabelings
}

/// All ports of all pods, with the labels that Prometheus gives to the pods it finds in Kubernetes. Debian's Prometheus
/// cannot ask an API server.
///
/// # Errors
/// The error output of `kubectl`.
pub async fn targets(kubernetes: &Kubernetes) -> Result<Value> {
    let pods = kubernetes.get(&["pods", "--all-namespaces"]).await?;
    Ok(pods["items"].as_array().into_iter().flatten().flat_map(targets_of).collect())
}

fn targets_of(pod: &Value) -> Vec<Value> {
    let Some(ip) = pod["status"]["podIP"].as_str() else { return Vec::new() };
    let mut common = json!({
        "__meta_kubernetes_namespace": pod["metadata"]["namespace"],
        "__meta_kubernetes_pod_name": pod["metadata"]["name"],
    });
    for (label, value) in pod["metadata"]["labels"].as_object().into_iter().flatten() {
        common[meta_label(label)] = value.clone();
        common[meta_label(label).replacen("_label_", "_labelpresent_", 1)] = "true".into();
    }
    let mut targets = Vec::new();
    for container in pod["spec"]["containers"].as_array().into_iter().flatten() {
        for port in container["ports"].as_array().into_iter().flatten() {
            let mut labels = common.clone();
            labels["__meta_kubernetes_pod_container_name"] = container["name"].clone();
            labels["__meta_kubernetes_pod_container_port_name"] = port["name"].clone();
            targets.push(json!({ "targets": [format!("{ip}:{}", port["containerPort"])], "labels": labels }));
        }
    }
    targets
}

/// The name that Prometheus gives to a label of a pod.
fn meta_label(label: &str) -> String {
    let name: String = label.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    format!("__meta_kubernetes_pod_label_{name}")
}

async fn objects(kubernetes: &Kubernetes, kind: &str, selected: &str) -> Result<Vec<Value>> {
    let mut list = kubernetes.get(&[kind, "--all-namespaces", &format!("--selector={selected}")]).await?;
    let Value::Array(objects) = list["items"].take() else { bail!("kubectl listed no {kind}") };
    ensure!(!objects.is_empty(), "there are no {kind} with the label {selected}");
    Ok(objects)
}

/// Makes each duration in an expression 60 times shorter.
fn faster(expression: &str) -> String {
    let duration = Regex::new(r"\b(\d+)([smhd])\b").expect("a valid expression");
    let shorter = |found: &Captures<'_>| {
        let unit_s = match &found[2] {
            "s" => 1,
            "m" => 60,
            "h" => 3_600,
            _ => 86_400,
        };
        let count: u64 = found[1].parse().expect("digits");
        format!("{}ms", count * unit_s * 1_000 / 60)
    };
    duration.replace_all(expression, shorter).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minute_lasts_a_second() {
        assert_eq!(faster("30s"), "500ms");
        let expression = r#"rate(a_2m{le="0.1"}[5m]) > a offset 10m or b < 14 * 86400 and c[1d]"#;
        let expected = r#"rate(a_2m{le="0.1"}[5000ms]) > a offset 10000ms or b < 14 * 86400 and c[1440000ms]"#;
        assert_eq!(faster(expression), expected);
    }

    #[test]
    fn each_port_of_a_pod_with_an_address_is_a_target() {
        let mut pod = json!({
            "metadata": { "namespace": "shop", "name": "orders-0-0", "labels": { "app.kubernetes.io/name": "holdfast" } },
            "spec": { "containers": [{ "name": "broker", "ports": [{ "name": "http", "containerPort": 15692 }] }] },
            "status": {},
        });
        assert!(targets_of(&pod).is_empty());
        pod["status"]["podIP"] = "10.0.0.1".into();
        let labels = json!({
            "__meta_kubernetes_namespace": "shop",
            "__meta_kubernetes_pod_name": "orders-0-0",
            "__meta_kubernetes_pod_label_app_kubernetes_io_name": "holdfast",
            "__meta_kubernetes_pod_labelpresent_app_kubernetes_io_name": "true",
            "__meta_kubernetes_pod_container_name": "broker",
            "__meta_kubernetes_pod_container_port_name": "http",
        });
        assert_eq!(targets_of(&pod), [json!({ "targets": ["10.0.0.1:15692"], "labels": labels })]);
    }
}
