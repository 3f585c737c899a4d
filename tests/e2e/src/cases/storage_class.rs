//! Moves a cluster to another storage class under load.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use super::Context;
use super::cluster_under_load::{ClientImpact, ClusterUnderLoad};
use crate::kubernetes::{Kubernetes, eventually};
use crate::report;

const CLUSTER: &str = "reclassed";
const CLASS: &str = "holdfast-csi";
/// Time limit for the replacement of all members.
const LIMIT: Duration = Duration::from_secs(400);

#[derive(Serialize)]
struct Report {
    members: u32,
    moved_s: f64,
    noticed: ClientImpact,
    lost: u64,
}

/// The only member of a cluster has the only copy of each queue.
pub(super) async fn run(context: &Context) -> Result<()> {
    let reports = [moves(&context.kubernetes, 3).await?, moves(&context.kubernetes, 1).await?];
    report::write("storage-class", &reports)
}

/// The members begin with the default class, whose volumes cannot grow. They get another class and a larger size.
async fn moves(kubernetes: &Kubernetes, members: u32) -> Result<Report> {
    let loaded = ClusterUnderLoad::start(kubernetes, CLUSTER, members, "").await?;
    let before = zones(&loaded.status().await?);
    loaded.change(&json!({ "storage": { "storageClassName": "not-there" } })).await?;
    let refused = kubernetes.wait_for_condition(CLUSTER, "Stalled", "True", Duration::from_secs(60)).await?;
    ensure!(refused["status"]["leaving"].is_null(), "a member leaves for a class that does not exist");

    let began = Instant::now();
    loaded.change(&json!({ "storage": { "storageClassName": CLASS, "size": "2Gi" } })).await?;
    let status = loaded.ready(LIMIT).await?;
    let moved_s = began.elapsed().as_secs_f64();
    let impact = loaded.client_impact("members move to another class", began)?;
    ensure!(zones(&status) == before, "the members are in {:?}, and were in {before:?}", zones(&status));
    eventually("only volumes of the new class are left", Duration::from_secs(60), || async {
        let claims = kubernetes.get(&["pvc", &format!("--selector=app.kubernetes.io/instance={CLUSTER}")]).await?;
        let kind = |it: &Value| json!([it["spec"]["storageClassName"], it["status"]["capacity"]["storage"]]);
        let found: Vec<Value> = claims["items"].as_array().context("claims")?.iter().map(kind).collect();
        ensure!(found == vec![json!([CLASS, "2Gi"]); members as usize], "the claims are {found:?}");
        Ok(())
    })
    .await?;
    let replicas = loaded.replicas(members as usize, Duration::from_secs(60)).await?;
    let verdict = loaded.finish().await?;
    println!("e2e: {members} of {members} moved in {moved_s:.1} s; the replicas are on {replicas:?}; {verdict:?}");
    Ok(Report { members, moved_s, noticed: impact, lost: verdict.lost })
}

fn zones(status: &Value) -> Vec<String> {
    let mut zones: Vec<String> =
        status["members"].as_array().into_iter().flatten().map(|member| member["zone"].to_string()).collect();
    zones.sort();
    zones
}
