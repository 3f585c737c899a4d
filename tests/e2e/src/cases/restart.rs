//! Tests `kubectl rollout restart statefulset` under load, and a replacement that would cost the quorum.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::Context;
use super::cluster_under_load::ClusterUnderLoad;
use super::rolling_restart::Watch;
use crate::kubernetes::{Kubernetes, eventually};
use crate::{plugin, report};

const CLUSTER: &str = "restarted";
const LIMIT: Duration = Duration::from_secs(240);

pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    let loaded = ClusterUnderLoad::start(kubernetes, CLUSTER, 3, "").await?;
    let (began, watch) = (Instant::now(), Watch::start(kubernetes, CLUSTER, 3));
    let restarted = rollout_restart(kubernetes).await?;
    loaded.ready(LIMIT).await?;
    let max_not_ready = watch.finish().await?;
    ensure!(max_not_ready == 1, "{max_not_ready} members were not Ready at one time");
    let noticed = loaded.client_impact("members restart", began)?;

    let frozen = kubernetes.pod(&format!("{CLUSTER}-2-0")).await?;
    frozen.signal("STOP").await?;
    let refused = replace_is_refused(kubernetes, &frozen.name).await;
    frozen.signal("CONT").await?;
    refused?;
    loaded.ready(LIMIT).await?;
    ensure!(pod_uids(kubernetes).await? == restarted, "a member was replaced, or restarted a second time");
    let verdict = loaded.finish().await?;
    println!("e2e: each member was restarted once, and none was replaced; {verdict:?}");
    report::write("restart", &noticed)
}

async fn pod_uids(kubernetes: &Kubernetes) -> Result<Vec<String>> {
    Ok(kubernetes.broker_pods(CLUSTER).await?.into_iter().map(|pod| pod.uid).collect())
}

/// Returns the UIDs of the new pods.
async fn rollout_restart(kubernetes: &Kubernetes) -> Result<Vec<String>> {
    let before = pod_uids(kubernetes).await?;
    let selector = format!("--selector=app.kubernetes.io/name=holdfast,app.kubernetes.io/instance={CLUSTER}");
    kubernetes.kubectl(&["rollout", "restart", "statefulset", &selector]).await?;
    eventually("every pod is new", LIMIT, || async {
        let now = pod_uids(kubernetes).await?;
        let new = now.iter().filter(|uid| !before.contains(uid)).count();
        ensure!(new == before.len(), "{new} pods are new");
        Ok(now)
    })
    .await
}

async fn replace_is_refused(kubernetes: &Kubernetes, down: &str) -> Result<()> {
    kubernetes.wait_for_condition(CLUSTER, "Degraded", "True", LIMIT).await?;
    let member = format!("--member={CLUSTER}-1-0");
    let said = plugin::ends_with(3, kubernetes, &["replace", CLUSTER, &member, "--timeout=1m"]).await?;
    ensure!(said.contains("the quorum depends on this member") && said.contains(down), "{said}");
    print!("e2e: {said}");
    Ok(())
}
