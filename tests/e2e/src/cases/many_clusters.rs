//! Measures the operator's requests to the API server, and how fast it reacts while many brokers are silent.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::sleep;

use super::time_to_ready::{memory_mib, operator_pod};
use super::{Context, NAMESPACE};
use crate::install::{self, OPERATOR_NAMESPACE, RELEASE};
use crate::kubernetes::{Kubernetes, eventually, run as program};
use crate::report;

const TOOL: &str = "tests/cluster/cluster";
/// The namespace of the clusters that these cases add.
const FLEET: &str = "holdfast-fleet";
/// A little more than the longest time for which the operator keeps a response.
const WINDOW: Duration = Duration::from_secs(125);
const CUT_OFF: usize = 40;
/// Clusters that start at the same time. All at once overload a small machine.
const BATCH: usize = 6;
const EDITS: usize = 9;

fn cluster(name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster", "metadata": { "name": name }, "spec": spec })
}

fn list(items: &[Value]) -> String {
    json!({ "apiVersion": "v1", "kind": "List", "items": items }).to_string()
}

async fn fleet() -> Result<Kubernetes> {
    let fleet = Kubernetes { namespace: FLEET.to_owned() };
    install::namespace(&fleet).await?;
    Ok(fleet)
}

/// Waits until the pods are gone and a node that was cut off is back, or the next case would find no capacity.
async fn remove(fleet: &Kubernetes) -> Result<()> {
    fleet.kubectl(&["delete", "mqc", "--all", "--wait=false"]).await?;
    eventually("the fleet's pods are gone", Duration::from_secs(300), || async {
        sleep(Duration::from_secs(3)).await;
        let left = fleet.kubectl(&["get", "pods", "--output=name"]).await?.lines().count();
        ensure!(left == 0, "{left} are left");
        Ok(())
    })
    .await?;
    fleet.kubectl(&["wait", "nodes", "--all", "--for=condition=Ready", "--timeout=90s"]).await.map(drop)
}

/// Counts the operator's requests in a namespace, or else those without one.
fn flow_schema(name: &str, namespace: Option<&str>, verbs: &[&str]) -> Value {
    let subject =
        json!({ "kind": "ServiceAccount", "serviceAccount": { "namespace": OPERATOR_NAMESPACE, "name": RELEASE } });
    let rule = json!({ "verbs": verbs, "apiGroups": ["*"], "resources": ["*"],
        "namespaces": namespace.as_slice(), "clusterScope": namespace.is_none() });
    json!({ "apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchema", "metadata": { "name": name },
        "spec": { "priorityLevelConfiguration": { "name": "workload-low" }, "matchingPrecedence": 1000,
            "rules": [{ "subjects": [subject], "resourceRules": [rule] }] } })
}

/// The requests so far, by the name of their flow schema.
async fn dispatched(kubernetes: &Kubernetes) -> Result<BTreeMap<String, f64>> {
    let metrics = kubernetes.kubectl(&["get", "--raw=/metrics"]).await?;
    let count = |line: &str| {
        let (name, rest) =
            line.strip_prefix("apiserver_flowcontrol_dispatched_requests_total{flow_schema=\"")?.split_once('"')?;
        Some((name.to_owned(), rest.rsplit(' ').next()?.parse().ok()?))
    };
    Ok(metrics.lines().filter_map(count).collect())
}

pub(super) async fn requests(_: &Context) -> Result<()> {
    let fleet = fleet().await?;
    let schemas = list(&[
        flow_schema("at-rest", Some(NAMESPACE), &["*"]),
        flow_schema("unschedulable", Some(FLEET), &["*"]),
        flow_schema("election", Some(OPERATOR_NAMESPACE), &["*"]),
        flow_schema("cluster-facts", None, &["get", "list"]),
        flow_schema("watches", None, &["watch"]),
    ]);
    fleet.apply(&schemas).await?;
    let spec = json!({ "storage": { "size": "1Gi", "deletionPolicy": "Delete" }, "pod": { "spec": { "nodeSelector": { "pool": "none" } } } });
    fleet.apply(&cluster("unschedulable", &spec).to_string()).await?;
    sleep(Duration::from_secs(60)).await;
    let (before, began) = (dispatched(&fleet).await?, Instant::now());
    sleep(WINDOW).await;
    let (after, seconds) = (dispatched(&fleet).await?, began.elapsed().as_secs_f64());
    let pods = fleet.broker_pods("unschedulable").await?;
    remove(&fleet).await?;
    program("kubectl", &["delete", "--filename=-"], Some(&schemas)).await?;

    ensure!(pods.len() == 3 && pods.iter().all(|pod| pod.node.is_empty()), "not three pending pods: {pods:?}");
    let rate = |name: &str| (after.get(name).unwrap_or(&0.0) - before.get(name).unwrap_or(&0.0)) / seconds;
    let rates =
        BTreeMap::from(["at-rest", "unschedulable", "cluster-facts", "election", "watches"].map(|it| (it, rate(it))));
    println!("e2e: the operator's requests a second: {rates:.3?}");
    report::write("api-load", &rates)?;
    // Nodes and storage classes have no namespace, so the reads of both clusters are charged to each.
    for (name, max) in [("at-rest", 0.3), ("unschedulable", 1.0)] {
        let all = rate(name) + rate("cluster-facts");
        ensure!(rate(name) > 0.0 && all <= max, "{name}: {all:.2} requests a second, of at most {max}");
    }
    Ok(())
}

pub(super) async fn outage(_: &Context) -> Result<()> {
    let fleet = fleet().await?;
    let result = measure_outage(&fleet).await;
    if result.is_err() {
        println!("{}", fleet.kubectl(&["get", "mqc,pods,pvc"]).await.unwrap_or_default());
    }
    result.and(remove(&fleet).await)
}

async fn measure_outage(fleet: &Kubernetes) -> Result<()> {
    let operator = operator_pod().await?;
    let (safe, cut) = if operator.node == "n3" { ("3", "2") } else { ("1", "3") };
    let single = |name: &str, node: &str| {
        let storage = json!({ "size": "1Gi", "storageClassName": "holdfast-csi", "deletionPolicy": "Delete" });
        let resources = json!({ "requests": { "cpu": "1m", "memory": "64Mi" }, "limits": { "memory": "512Mi" } });
        let placement = json!({ "zones": [format!("zone-{node}")] });
        cluster(name, &json!({ "members": 1, "storage": storage, "resources": resources, "placement": placement }))
    };
    let mut clusters: Vec<Value> = (0..CUT_OFF).map(|number| single(&format!("c{number}"), cut)).collect();
    clusters.push(single("edited", safe));
    let mut applied = 0;
    for batch in clusters.chunks(BATCH) {
        fleet.apply(&list(batch)).await?;
        applied += batch.len();
        until_ready(fleet, applied).await?;
    }
    let quiet = reactions(fleet, 0, Duration::from_millis(700)).await?;

    program(TOOL, &["cut", cut], None).await?;
    // The edits span the time in which the operator gives up on the brokers, and Kubernetes on the node.
    let during = reactions(fleet, EDITS, Duration::from_millis(3_700)).await;
    let is_noticed = until_ready(fleet, 1).await;
    program(TOOL, &["heal", cut], None).await?;
    let during = is_noticed.and(during)?;
    let peak_mib = memory_mib(&operator, "holdfast-operator", "VmHWM")?;
    println!("e2e: from an edit until observedGeneration: {quiet:.0?}; with {CUT_OFF} clusters cut off: {during:.0?}");
    println!("e2e: the operator's peak memory is {peak_mib:.0} MiB");
    report::compare_with_before("the median reaction during the outage", quiet[EDITS / 2], during[EDITS / 2], 3);
    report::write("fleet-outage", &json!({ "quiet": quiet, "during": during, "operator_peak_mib": peak_mib }))
}

async fn until_ready(fleet: &Kubernetes, count: usize) -> Result<()> {
    eventually(&format!("exactly {count} clusters are Ready"), Duration::from_secs(400), || async {
        sleep(Duration::from_secs(3)).await;
        let output = r#"--output=jsonpath={.items[*].status.conditions[?(@.type=="Ready")].status}"#;
        let ready = fleet.kubectl(&["get", "mqc", output]).await?.matches("True").count();
        ensure!(ready == count, "{ready} are");
        Ok(())
    })
    .await
}

/// The sorted times from edits until their `observedGeneration`. A watch shows both, so starting kubectl does not count.
async fn reactions(fleet: &Kubernetes, first_value: usize, pause: Duration) -> Result<Vec<Duration>> {
    let output = r#"--output=jsonpath={.metadata.generation} {.status.observedGeneration}{"\n"}"#;
    let mut watch = Command::new("kubectl")
        .args(["--namespace", FLEET, "get", "mqc", "edited", "--watch", output])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut lines = BufReader::new(watch.stdout.take().context("kubectl's output")?).lines();
    lines.next_line().await?;
    let mut times = Vec::new();
    for value in first_value..first_value + EDITS {
        sleep(pause).await;
        let patch = json!({ "spec": { "rollout": { "smallQueueWaitSeconds": 1000 + value } } }).to_string();
        let edit = ["patch", "mqc", "edited", "--type=merge", "--patch", &patch];
        let reaction = async {
            let mut edited: Option<Instant> = None;
            loop {
                let line = lines.next_line().await?.context("the watch has ended")?;
                match (line.split_once(' ').is_some_and(|(wanted, observed)| wanted == observed), edited) {
                    (true, Some(at)) => return anyhow::Ok(at.elapsed()),
                    (false, None) => edited = Some(Instant::now()),
                    _ => {}
                }
            }
        };
        times.push(tokio::try_join!(reaction, fleet.kubectl(&edit))?.0);
    }
    times.sort();
    Ok(times)
}
