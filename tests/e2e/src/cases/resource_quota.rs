//! Tests a change of the memory that a `ResourceQuota` forbids. A single member that was stopped for it could not return.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::namespace_fixture::in_namespace;
use super::two_region_fixture::{Cluster, slowly};
use crate::kubernetes::Kubernetes;
use crate::pika;

pub(super) async fn run() -> Result<()> {
    in_namespace("quota", async |team| {
        allow(team, "768Mi").await?;
        let mut cluster = Cluster::create(team, "orders", 1, json!({ "resources": memory("512Mi") })).await?;
        cluster.is("Ready", "True").await?;
        let before = cluster.pod_uids().await?;

        cluster.set("resources", memory("1Gi")).await?;
        cluster.says("Stalled", "True", &["exceeded quota", "768Mi"]).await?;
        // This change needs a new pod, which the quota would reject too.
        cluster.set("pod", json!({ "metadata": { "annotations": { "example.com/change": "1" } } })).await?;
        cluster.says("Stalled", "True", &["exceeded quota", "768Mi"]).await?;
        let pod = team.pod("orders-0-0").await?;
        pika::publish(&cluster.brokers().await?.uri(&pod), "orders", 10).await?;
        ensure!(cluster.pod_uids().await? == before, "the pod was stopped");

        // There is space for the new pod, but not for both.
        allow(team, "1Gi").await?;
        cluster.is("Ready", "True").await?;
        let limits = team.get(&["pod/orders-0-0"]).await?["spec"]["containers"][0]["resources"]["limits"].take();
        ensure!(limits["memory"] == "1Gi", "the limits are {limits}");
        let pod = team.pod("orders-0-0").await?;
        pika::consume(&cluster.brokers().await?.uri(&pod), "orders", 10).await.map(drop)
    })
    .await
}

fn memory(amount: &str) -> Value {
    json!({ "requests": { "memory": amount }, "limits": { "memory": amount } })
}

async fn allow(team: &Kubernetes, memory: &str) -> Result<()> {
    let spec = json!({ "hard": { "limits.memory": memory } });
    let quota = json!({ "apiVersion": "v1", "kind": "ResourceQuota", "metadata": { "name": "team" }, "spec": spec });
    team.apply(&quota.to_string()).await?;
    slowly("the quota is in effect", || async {
        ensure!(team.get(&["resourcequota/team"]).await?["status"]["hard"] == spec["hard"], "not yet");
        Ok(())
    })
    .await
}
