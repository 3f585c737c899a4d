//! Measures 2,000 objects of topology: the time until all are Ready, the operator's memory, and their deletion.

use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use super::time_to_ready::{memory_mib, operator_pod};
use super::{CLUSTER, Context};
use crate::kubernetes::Kubernetes;
use crate::report;

const USERS: usize = 100;
const QUEUES: usize = 899;
const VHOST: &str = "many";
const LABEL: &str = "e2e";
/// In the order of their deletion.
const KINDS: [&str; 6] = ["bindings", "queues", "exchanges", "permissions", "users", "vhosts"];
/// The limit in the chart.
const MEMORY_LIMIT_MIB: f64 = 128.0;
const WITHIN: Duration = Duration::from_secs(400);

#[derive(Serialize)]
struct Report {
    objects: usize,
    applied_s: f64,
    ready_s: f64,
    deleted_s: f64,
    operator_mib: f64,
    operator_most_mib: f64,
}

pub(super) async fn run(context: &Context) -> Result<()> {
    context.brokers().await?;
    let (kubernetes, objects, operator) = (&context.kubernetes, objects(), operator_pod().await?);
    let start = Instant::now();
    for items in objects.chunks(200) {
        kubernetes.apply(&json!({ "apiVersion": "v1", "kind": "List", "items": items }).to_string()).await?;
    }
    let applied_s = start.elapsed().as_secs_f64();
    until_each(kubernetes, "Ready", |line| line.ends_with(" True")).await?;
    let ready_s = start.elapsed().as_secs_f64();
    println!(
        "e2e: {} objects were applied in {applied_s:.0} s, and all were Ready after {ready_s:.0} s",
        objects.len()
    );

    let before = lines(kubernetes, &KINDS).await?;
    ensure!(before.len() == objects.len(), "{} of {} objects exist", before.len(), objects.len());
    tokio::time::sleep(Duration::from_secs(65)).await;
    let after = lines(kubernetes, &KINDS).await?;
    let written: Vec<&String> = after.iter().filter(|line| !before.contains(line)).take(5).collect();
    ensure!(written.is_empty(), "objects were written at rest: {written:?}");
    let repairs = kubernetes.kubectl(&["get", "events", "--field-selector=reason=Repaired", "--no-headers"]).await?;
    ensure!(!repairs.contains(VHOST), "things were declared again at rest: {repairs}");
    let operator_mib = memory_mib(&operator, "holdfast-operator", "VmRSS")?;

    let start = Instant::now();
    for kind in KINDS {
        let path = format!("/apis/holdfast.dev/v1alpha1/namespaces/{}/{kind}", kubernetes.namespace);
        kubernetes.kubectl(&["delete", "--raw", &format!("{path}?labelSelector={LABEL}%3D{VHOST}")]).await?;
    }
    until_each(kubernetes, "gone", |_| false).await?;
    let deleted_s = start.elapsed().as_secs_f64();
    // This fails if the operator was restarted, for example for its memory.
    let operator_most_mib = memory_mib(&operator, "holdfast-operator", "VmHWM")?;
    println!(
        "e2e: no writes in a minute at rest; deleted in {deleted_s:.0} s; the operator had {operator_mib:.1} MiB resident at rest, and at most {operator_most_mib:.1} MiB"
    );
    let objects = objects.len();
    report::write(
        "topology-many",
        &Report { objects, applied_s, ready_s, deleted_s, operator_mib, operator_most_mib },
    )?;
    ensure!(operator_most_mib <= MEMORY_LIMIT_MIB, "{operator_most_mib:.1} MiB is over {MEMORY_LIMIT_MIB} MiB");
    Ok(())
}

fn objects() -> Vec<Value> {
    let object = |kind: &str, name: &str, mut spec: Value| {
        spec["cluster"] = json!({ "name": CLUSTER });
        let metadata = json!({ "name": format!("{VHOST}-{name}"), "labels": { LABEL: VHOST } });
        json!({ "apiVersion": "holdfast.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
    };
    let mut all = vec![
        object("Vhost", "v", json!({ "name": VHOST })),
        object("Exchange", "x", json!({ "name": "x", "vhost": VHOST })),
    ];
    for name in (0..USERS).map(|number| format!("u{number}")) {
        let user = json!({ "name": format!("{VHOST}-{name}") });
        let permission = json!({ "userReference": user, "vhost": VHOST, "permissions": { "read": ".*" } });
        all.extend([object("User", &name, json!({})), object("Permission", &name, permission)]);
    }
    for name in (0..QUEUES).map(|number| format!("q{number}")) {
        let queue = json!({ "name": name, "vhost": VHOST, "durable": true });
        let binding = json!({
            "vhost": VHOST, "source": "x", "destination": name, "destinationType": "queue", "routingKey": name,
        });
        all.extend([object("Queue", &name, queue), object("Binding", &name, binding)]);
    }
    all
}

/// A line for each object: its kind, name and version, and the status of its condition Ready.
async fn lines(kubernetes: &Kubernetes, kinds: &[&str]) -> Result<Vec<String>> {
    let kinds: Vec<String> = kinds.iter().map(|kind| format!("{kind}.holdfast.dev")).collect();
    let fields =
        r#"{.kind} {.metadata.name} {.metadata.resourceVersion} {.status.conditions[?(@.type=="Ready")].status}"#;
    let output = format!("--output=jsonpath={{range .items[*]}}{fields}{{\"\\n\"}}{{end}}");
    let listed =
        kubernetes.kubectl(&["get", &kinds.join(","), &format!("--selector={LABEL}={VHOST}"), &output]).await?;
    Ok(listed.lines().map(str::to_owned).collect())
}

/// Asks seldom, and for one kind at a time, since the lists take CPU from what is measured.
async fn until_each(kubernetes: &Kubernetes, what: &str, is_done: impl Fn(&str) -> bool) -> Result<()> {
    let end = Instant::now() + WITHIN;
    for kind in KINDS {
        while let Some(line) = lines(kubernetes, &[kind]).await?.into_iter().find(|line| !is_done(line)) {
            if Instant::now() >= end {
                bail!("not {what} within {} s: {line}", WITHIN.as_secs());
            }
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
    }
    Ok(())
}
