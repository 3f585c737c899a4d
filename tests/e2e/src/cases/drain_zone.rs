//! Empties a zone under load, and uses it again.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use super::Context;
use super::cluster_under_load::{ClientImpact, ClusterUnderLoad, QUEUE};
use crate::kubernetes::{Kubernetes, eventually};
use crate::report;

const CLUSTER: &str = "moving";
/// Two in each of the three zones.
const MEMBERS: u32 = 6;
/// Time limit for one step. The longest one replaces two members, one after the other.
const LIMIT: Duration = Duration::from_secs(300);

#[derive(Serialize)]
struct Report {
    emptied_s: f64,
    noticed: ClientImpact,
    spread_again_s: f64,
    lost: u64,
}

/// Empties the zone of the member that leads the busy queue. Then allows members in that zone again.
pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    let loaded = ClusterUnderLoad::start(kubernetes, CLUSTER, MEMBERS, "").await?;
    let leader = loaded.brokers.leader_of(QUEUE).await?.name;
    let status = loaded.status().await?;
    let zone = zone_of(&status, &leader).with_context(|| format!("the zone of {leader}"))?.to_owned();
    let former = members_in(&status, &zone);
    ensure!(former.len() == 2, "of {MEMBERS} members {former:?} are in {zone}");

    let began = Instant::now();
    loaded.change(&json!({ "placement": { "drainZones": [zone] } })).await?;
    eventually(&format!("{zone} is empty"), LIMIT, || async {
        let status = loaded.status().await?;
        ensure!(status["drainedZones"] == json!([zone]), "leaving: {}", status["leaving"]);
        Ok(())
    })
    .await?;
    let status = loaded.ready(LIMIT).await?;
    let emptied_s = began.elapsed().as_secs_f64();
    let impact = loaded.client_impact("a zone is emptied", began)?;
    is_empty(kubernetes, &zone, &status).await?;
    let replicas = loaded.replicas(3, Duration::from_secs(60)).await?;
    println!("e2e: {former:?} left {zone} in {emptied_s:.1} s; the replicas are on {replicas:?}");

    // Allow members in the zone again, and add a member. It must run there, because that zone has the fewest members.
    let began = Instant::now();
    loaded.change(&json!({ "placement": { "drainZones": null }, "members": MEMBERS + 1 })).await?;
    let status = loaded.ready(LIMIT).await?;
    ensure!(status["drainedZones"].is_null(), "drained zones: {}", status["drainedZones"]);
    let returned = members_in(&status, &zone);
    ensure!(returned.len() == 1, "{returned:?} are in {zone}, where one should be");
    // When a member leaves, the voters of the metadata are chosen again. They must again be spread over all zones.
    loaded.scale(MEMBERS).await?;
    loaded.ready(LIMIT).await?;
    kubernetes.wait_for_condition(CLUSTER, "ZoneFaultTolerant", "True", LIMIT).await?;
    let spread_again_s = began.elapsed().as_secs_f64();

    let verdict = loaded.finish().await?;
    println!(
        "e2e: {returned:?} is in {zone}, and every queue spans the zones after {spread_again_s:.1} s; {verdict:?}"
    );
    report::write("drain-zone", &Report { emptied_s, noticed: impact, spread_again_s, lost: verdict.lost })
}

/// Checks that all members are ready outside the zone according to the status, and that no broker pod runs in the zone.
async fn is_empty(kubernetes: &Kubernetes, zone: &str, status: &Value) -> Result<()> {
    let members = status["members"].as_array().context("members")?;
    let is_whole = |member: &&Value| member["ready"] == true && member["lagging"] == 0 && member["zone"] != zone;
    ensure!(members.iter().filter(is_whole).count() == MEMBERS as usize, "members are {members:?}");
    let nodes = kubernetes.get(&["nodes", &format!("--selector=topology.kubernetes.io/zone={zone}")]).await?;
    let nodes: Vec<&Value> = nodes["items"].as_array().into_iter().flatten().map(|n| &n["metadata"]["name"]).collect();
    ensure!(!nodes.is_empty(), "{zone} has no nodes");
    let pods = kubernetes.broker_pods(CLUSTER).await?;
    let left: Vec<&str> = pods.iter().filter(|pod| nodes.iter().any(|n| **n == pod.node)).map(|p| &*p.name).collect();
    ensure!(left.is_empty() && pods.len() == MEMBERS as usize, "{left:?} of {} pods run in {zone}", pods.len());
    Ok(())
}

fn zone_of<'a>(status: &'a Value, member: &str) -> Option<&'a str> {
    status["members"].as_array()?.iter().find(|known| known["name"] == member)?["zone"].as_str()
}

fn members_in<'a>(status: &'a Value, zone: &str) -> Vec<&'a str> {
    let members = status["members"].as_array().into_iter().flatten();
    members.filter(|member| member["zone"] == zone).filter_map(|member| member["name"].as_str()).collect()
}
