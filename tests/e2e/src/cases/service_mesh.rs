//! Tests clusters under strict mTLS. `tests/cluster/mesh-sidecar.sh` imitates Istio's sidecar, and `spec.pod` adds it in
//! place of the webhook.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::namespace_fixture::in_namespace;
use super::two_region_fixture::{Cluster, WHOLE_CASE, gets_on, loses_nothing, slowly};
use crate::failover::Load;
use crate::producers_and_consumers::declare_durable_queue;

const IMAGE: &str = "holdfast/mesh-sidecar:1";
const INBOUND: &str = "traffic.sidecar.istio.io/excludeInboundPorts";
const OUTBOUND: &str = "traffic.sidecar.istio.io/excludeOutboundPorts";

/// A new cluster does not form and says why. With the manual's annotations, it forms.
pub(super) async fn new_cluster() -> Result<()> {
    in_namespace("mesh", async |team| {
        let mut cluster = Cluster::create(team, "orders", 3, json!({ "pod": with_sidecar(&json!({})) })).await?;
        cluster.says("Degraded", "NoAnswer", &["port 5690", "certificate", "istio-proxy"]).await?;
        cluster.set("pod", with_sidecar(&json!({ INBOUND: "5680,5690,15692", OUTBOUND: "5680,5690" }))).await?;
        cluster.is("Ready", "True").await.map(drop)
    })
    .await
}

/// A template that cuts its member off from its peers reaches no second one, and its revert heals the cluster.
pub(super) async fn revert() -> Result<()> {
    in_namespace("mesh-revert", async |team| {
        let mut cluster = Cluster::create(team, "orders", 3, json!({})).await?;
        cluster.is("Ready", "True").await?;
        let brokers = cluster.brokers().await?;
        declare_durable_queue(&brokers.endpoints(), "orders", WHOLE_CASE).await?;
        let load = Load::start(&brokers, "orders", 3, 20 * WHOLE_CASE.as_secs(), 20, WHOLE_CASE);
        // The operator reaches the member in the first round, and does not in the second.
        for annotations in [json!({ INBOUND: "5690" }), json!({})] {
            let before = cluster.pod_uids().await?;
            let kept = async |cluster: &Cluster| -> Result<usize> {
                Ok(cluster.pod_uids().await?.iter().filter(|uid| before.contains(uid)).count())
            };
            cluster.set("pod", with_sidecar(&annotations)).await?;
            slowly("a broker runs behind the sidecar", || runs_behind_sidecar(&cluster)).await?;
            gets_on(&load, 200, "while a member is cut off").await?;
            ensure!(kept(&cluster).await? == 2, "a second member was restarted");
            cluster.set("pod", Value::Null).await?;
            cluster.is("Ready", "True").await?;
            ensure!(kept(&cluster).await? == 2, "the revert restarted a member that never had the template");
            ensure!(runs_behind_sidecar(&cluster).await.is_err(), "the sidecar is still there");
        }
        loses_nothing(load, "two reverts").await
    })
    .await
}

async fn runs_behind_sidecar(cluster: &Cluster) -> Result<()> {
    let runs = |containers: &Value| containers[0]["state"]["running"].is_object();
    let pods = cluster.region.get(&["pods"]).await?;
    let mut statuses = pods["items"].as_array().into_iter().flatten().map(|pod| &pod["status"]);
    ensure!(statuses.any(|it| runs(&it["initContainerStatuses"]) && runs(&it["containerStatuses"])), "none does");
    Ok(())
}

fn with_sidecar(annotations: &Value) -> Value {
    let variable = |name, path: &str| json!({ "name": name, "valueFrom": { "fieldRef": { "fieldPath": path } } });
    let sidecar = json!({
        "name": "istio-proxy", "image": IMAGE, "restartPolicy": "Always", "command": ["/bin/sh", "/usr/local/mesh-sidecar.sh"],
        "env": [
            variable("POD_IP", "status.podIP"),
            variable("EXCLUDE_INBOUND", &format!("metadata.annotations['{INBOUND}']")),
            variable("EXCLUDE_OUTBOUND", &format!("metadata.annotations['{OUTBOUND}']")),
        ],
        "securityContext": { "runAsUser": 0, "runAsNonRoot": false, "capabilities": { "add": ["NET_ADMIN"] } },
        "startupProbe": { "exec": { "command": ["test", "-e", "/tmp/intercepting"] }, "periodSeconds": 1, "failureThreshold": 120 },
    });
    json!({ "metadata": { "annotations": annotations }, "spec": { "initContainers": [sidecar] } })
}
