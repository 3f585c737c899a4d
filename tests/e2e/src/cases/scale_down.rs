//! Removes two of five members while clients are connected to each of them.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde::Serialize;

use super::Context;
use super::cluster_under_load::{ClientImpact, ClusterUnderLoad};
use crate::kubernetes::eventually;
use crate::report;

const CLUSTER: &str = "shrinking";
/// Time limit for the removal of two members, one after the other.
const LIMIT: Duration = Duration::from_secs(180);

#[derive(Serialize)]
struct Report {
    shrunk_s: f64,
    noticed: ClientImpact,
    lost: u64,
}

/// Scales from five members to three through the scale subresource, as `kubectl scale` does.
pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    let loaded = ClusterUnderLoad::start(kubernetes, CLUSTER, 5, "").await?;
    let began = Instant::now();
    loaded.scale(3).await?;
    loaded.ready(LIMIT).await?;
    let shrunk_s = began.elapsed().as_secs_f64();
    let impact = loaded.client_impact("members leave", began)?;

    let pods = kubernetes.broker_pods(CLUSTER).await?;
    let names: Vec<&str> = pods.iter().map(|pod| pod.name.as_str()).collect();
    ensure!(names == ["shrinking-0-0", "shrinking-1-0", "shrinking-2-0"], "the pods are {names:?}");
    eventually("the volumes of the removed members are deleted", Duration::from_secs(60), || async {
        let claims = kubernetes.get(&["pvc", &format!("--selector=app.kubernetes.io/instance={CLUSTER}")]).await?;
        let left = claims["items"].as_array().map_or(0, Vec::len);
        ensure!(left == 3, "{left} claims are left");
        Ok(())
    })
    .await?;
    let verdict = loaded.finish().await?;
    println!("e2e: five members became three in {shrunk_s:.1} s; {verdict:?}");
    report::write("scale-down", &Report { shrunk_s, noticed: impact, lost: verdict.lost })
}
