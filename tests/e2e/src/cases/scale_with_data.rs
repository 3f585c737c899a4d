//! Scales from three members to nine and back, under load. The streams are of very different sizes, and the volumes are
//! small.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde_json::Value;

use super::Context;
use super::cluster_under_load::{ClientImpact, ClusterUnderLoad};
use crate::kubernetes::{Pod, eventually};
use crate::{pika, plugin, report};

const CLUSTER: &str = "growing";
/// Of the storage class `small`.
const VOLUME_MIB: u64 = 512;
/// None exceeds a tenth of a volume.
const STREAM_MIB: [u32; 9] = [2, 2, 4, 8, 16, 32, 36, 40, 40];
/// Time limit for each direction.
const LIMIT: Duration = Duration::from_secs(600);
const POLL_EVERY: Duration = Duration::from_secs(2);

/// The MiB on each member, by zone.
type Held = BTreeMap<String, Vec<u64>>;

#[derive(Serialize)]
struct Scaled {
    members: u32,
    balanced_s: f64,
    held_mib: Held,
    noticed: ClientImpact,
}

pub(super) async fn run(context: &Context) -> Result<()> {
    let storage = format!("size: {VOLUME_MIB}Mi, storageClassName: small");
    let spec = "  replication: {factor: 3}\n  limits: {journalSegmentMib: 8}\n";
    let loaded = ClusterUnderLoad::start_on(&context.kubernetes, CLUSTER, 3, &storage, spec).await?;
    let uri = loaded.brokers.uri(&first_pod(&loaded).await?);
    for (number, mib) in STREAM_MIB.into_iter().enumerate() {
        pika::fill_stream(&uri, &format!("stream-{number}"), mib).await?;
    }
    let steps = [scale(&loaded, 9).await?, scale(&loaded, 3).await?];
    let uri = loaded.brokers.uri(&first_pod(&loaded).await?);
    for (number, mib) in STREAM_MIB.into_iter().enumerate() {
        pika::check_stream(&uri, &format!("stream-{number}"), mib).await?;
    }
    println!("e2e: {:?}", loaded.finish().await?);
    report::write("scale-data", &steps)
}

async fn first_pod(loaded: &ClusterUnderLoad) -> Result<Pod> {
    loaded.brokers.kubernetes.broker_pods(CLUSTER).await?.into_iter().next().context("no pod runs")
}

async fn scale(loaded: &ClusterUnderLoad, members: u32) -> Result<Scaled> {
    let began = Instant::now();
    loaded.scale(members).await?;
    loaded.ready(LIMIT).await?;
    let held_mib = eventually("the members of each zone hold equal bytes", LIMIT, || balanced(loaded, members)).await?;
    let balanced_s = began.elapsed().as_secs_f64();
    println!("e2e: after {balanced_s:.1} s, {members} members hold {held_mib:?} MiB");
    loaded.brokers.kubernetes.wait_for_condition(CLUSTER, "ZoneFaultTolerant", "True", LIMIT).await?;
    let impact = loaded.client_impact(&format!("the data moves to {members} members"), began)?;
    Ok(Scaled { members, balanced_s, held_mib, noticed: impact })
}

/// Judges by what `kubectl holdfast status` shows, once one member says that nothing is left to move. The plugin asks all
/// members at once. On a small machine they then suspect each other, and no replica moves for the next 30 s.
async fn balanced(loaded: &ClusterUnderLoad, count: u32) -> Result<Held> {
    tokio::time::sleep(POLL_EVERY).await;
    let health = loaded.brokers.admin(&first_pod(loaded).await?, "/v1/health").await?;
    ensure!(health["bytesToMove"] == 0, "{} bytes are left to move", health["bytesToMove"]);
    // The exit code does not count, because a busy machine makes members slow.
    let printed = plugin::command(&loaded.brokers.kubernetes, &["status", CLUSTER, "-o", "json"])?.output().await?;
    let status: Value = serde_json::from_slice(&printed.stdout).with_context(|| format!("no status: {printed:?}"))?;
    ensure!(status["bytesToMove"] == 0, "{} bytes are left to move", status["bytesToMove"]);
    let mut held = Held::new();
    for member in status["members"].as_array().context("no members")? {
        let bytes = member["replicaBytes"].as_u64().with_context(|| format!("no size of {member}"))?;
        held.entry(member["zone"].as_str().context("no zone")?.to_owned()).or_default().push(bytes.div_ceil(1 << 20));
    }
    ensure!(held.values().flatten().count() == count as usize, "the members hold {held:?}");
    let all_mib = u64::from(STREAM_MIB.iter().sum::<u32>());
    for (zone, mib) in &held {
        ensure!(mib.iter().sum::<u64>() >= all_mib, "zone {zone} lacks a replica: {held:?}");
        let difference = mib.iter().max().zip(mib.iter().min()).map_or(0, |(max, min)| max - min);
        ensure!(difference <= VOLUME_MIB / 10, "the members of zone {zone} differ by {difference} MiB: {held:?}");
    }
    Ok(held)
}
