//! Changes the number of replicas of each queue under load, together with the number of members.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use super::Context;
use super::cluster_under_load::{ClientImpact, ClusterUnderLoad};
use super::spec_changes::wait_for_reason;
use crate::report;

const CLUSTER: &str = "copies";
const LIMIT: Duration = Duration::from_secs(180);

#[derive(Serialize)]
struct Report {
    fewer_s: f64,
    fewer: ClientImpact,
    more_s: f64,
    more: ClientImpact,
    lost: u64,
}

/// Removes two of five members, which leaves queues three of their five replicas. Then adds the members again, which
/// gives the queues their replicas back.
pub(super) async fn run(context: &Context) -> Result<()> {
    let loaded = ClusterUnderLoad::start(&context.kubernetes, CLUSTER, 5, "  replication: {factor: 5}\n").await?;
    loaded.replicas(5, LIMIT).await?;
    members_are_needed(context, &loaded).await?;

    let began = Instant::now();
    loaded.change(&json!({ "replication": { "factor": 5 } })).await?;
    let status = loaded.ready(LIMIT).await?;
    has(&status, 3)?;
    loaded.replicas(3, LIMIT).await?;
    let fewer_s = began.elapsed().as_secs_f64();
    let fewer = loaded.client_impact("there are to be three members", began)?;

    let began = Instant::now();
    loaded.scale(5).await?;
    let status = loaded.ready(LIMIT).await?;
    has(&status, 5)?;
    loaded.replicas(5, LIMIT).await?;
    let more_s = began.elapsed().as_secs_f64();
    let more = loaded.client_impact("there are to be five members", began)?;
    context.kubernetes.wait_for_condition(CLUSTER, "Degraded", "False", LIMIT).await?;

    let verdict = loaded.finish().await?;
    println!("e2e: five replicas became three in {fewer_s:.1} s, and three became five in {more_s:.1} s; {verdict:?}");
    report::write("replication-factor", &Report { fewer_s, fewer, more_s, more, lost: verdict.lost })
}

/// Checks that no member leaves while queues have five replicas and the spec has no `replication.factor`, and that the
/// user is told what to change in the spec.
async fn members_are_needed(context: &Context, loaded: &ClusterUnderLoad) -> Result<()> {
    loaded.change(&json!({ "replication": null })).await?;
    loaded.scale(3).await?;
    let said = wait_for_reason(context, CLUSTER, "Stalled", "MembersNotRemovable").await?;
    ensure!(said.contains("set members to 5 or more") && said.contains("replication.factor to 3"), "it says: {said}");
    has(&loaded.status().await?, 5)
}

/// Checks that the status names this number of replicas, and as many members.
fn has(status: &Value, count: usize) -> Result<()> {
    let members = status["members"].as_array().map_or(0, Vec::len);
    ensure!(members == count, "the status names {members} members, where {count} should be");
    let factor = &status["replication"]["factor"];
    ensure!(*factor == count, "the brokers were told of {factor} replicas, and not of {count}");
    Ok(())
}
