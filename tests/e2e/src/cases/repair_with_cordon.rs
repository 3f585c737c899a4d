//! Tests that a cordoned node holds back neither the automatic replacement of another member nor a requested one.

use anyhow::{Context as _, Result};
use serde_json::json;

use super::namespace_fixture::in_namespace;
use super::two_region_fixture::Cluster;
use crate::pika;

const MESSAGES: u32 = 100;

pub(super) async fn run() -> Result<()> {
    in_namespace("cordon", async |team| {
        let cluster = Cluster::create(team, "orders", 3, json!({ "health": { "replaceMembers": true } })).await?;
        cluster.is("Ready", "True").await?;
        let cordoned = team.pod("orders-0-0").await?;
        pika::publish(&cluster.brokers().await?.uri(&cordoned), "orders", MESSAGES).await?;
        team.kubectl(&["cordon", &cordoned.node]).await?;
        let outcome = replacements(&cluster).await;
        team.kubectl(&["uncordon", &cordoned.node]).await?;
        outcome?;
        let newest = team.broker_pods(cluster.name).await?.pop().context("a pod")?;
        pika::consume(&cluster.brokers().await?.uri(&newest), "orders", MESSAGES).await.map(drop)
    })
    .await
}

async fn replacements(cluster: &Cluster) -> Result<()> {
    let team = &cluster.region;
    let claim = team.get(&["pvc/data-orders-1-0"]).await?;
    let volume = format!("pv/{}", claim["spec"]["volumeName"].as_str().context("a volume")?);
    team.kubectl(&["delete", &volume, "--wait=false"]).await?;
    team.kubectl(&["patch", &volume, "--type=merge", r#"--patch={"metadata":{"finalizers":null}}"#]).await?;
    team.kubectl(&["delete", "pod/orders-1-0"]).await?;
    is_replaced(cluster, "orders-1-0").await?;

    team.kubectl(&["annotate", "mqc/orders", "holdfast.dev/replace-member=orders-2-0"]).await?;
    is_replaced(cluster, "orders-2-0").await
}

async fn is_replaced(cluster: &Cluster, member: &str) -> Result<()> {
    cluster.until(&format!("{member} leaves"), |status| (status["leaving"]["name"] == member).then_some(())).await?;
    let whole = |status: &serde_json::Value| {
        let is_gone = status["members"].as_array()?.iter().all(|it| it["name"] != member);
        (is_gone && status["leaving"].is_null() && status["readyMembers"] == "3/3").then_some(())
    };
    cluster.until(&format!("{member} is replaced"), whole).await?;
    cluster.is("Ready", "True").await.map(drop)
}
