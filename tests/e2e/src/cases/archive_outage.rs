//! Tests an outage of the S3 server, during which several times as much is published as members may keep for the
//! archive.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::two_region_fixture::{Cluster, Regions, STEP, WHOLE_CASE, gets_on, loses_nothing, slowly};
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::kubernetes::Pod;
use crate::producers_and_consumers::{Producer, declare_durable_queue};
use crate::{clock, report};

/// The name of the cluster, and the prefix of its archive.
const CLUSTER: &str = "unreachable";
const QUEUE: &str = "busy";
const RATE: u64 = 300;
/// Makes the consumer so slow that the queue has messages from before, during and after the outage at its end.
const PAUSE: Duration = Duration::from_millis(15);
const BACKLOG_BYTES: u64 = 24 << 20;
/// Published during the outage, besides the load. A log is compacted only up to a checkpoint, and one is due after 64 MiB.
const MEANWHILE_BYTES: u64 = 4 * BACKLOG_BYTES;
const LARGE_BYTES: usize = 64 << 10;
/// Large messages a second. The outage then lasts for about 40 s.
const LARGE_RATE: u64 = 40;
/// Target for the longest time that a producer is without a confirm.
const LONGEST_WAIT: Duration = Duration::from_secs(1);

pub(super) async fn run(context: &Context) -> Result<()> {
    Regions::run(context, outage).await
}

async fn outage(regions: &mut Regions) -> Result<()> {
    let mut archive = regions.archive(CLUSTER);
    archive["maxBacklog"] = BACKLOG_BYTES.to_string().into();
    archive["intervalSeconds"] = 2.into();
    // Small segments make the journal ask for compactions as often as a real load would.
    let spec = json!({ "archive": archive, "limits": { "journalSegmentMib": 4 } });
    let cluster = Cluster::create(&regions.east, CLUSTER, 3, spec).await?;
    let brokers = cluster.archives().await?;
    declare_durable_queue(&brokers.endpoints(), QUEUE, STEP).await?;
    let mut load = Load::publish(&brokers, QUEUE, 3, RATE * WHOLE_CASE.as_secs(), RATE, WHOLE_CASE);
    load.consume_slowly(&brokers, QUEUE, PAUSE);
    gets_on(&load, RATE * 3, "before the outage").await?;
    cluster.next_point().await?;

    regions.s3.stop().await?;
    let stopped = (Instant::now(), SystemTime::now());
    let backlog = serves_meanwhile(&brokers, &load).await?;
    println!("e2e: {}", cluster.is("ArchiveHealthy", "StoreUnreachable").await?);
    cluster.is("Available", "True").await?;
    let away = stopped.0.elapsed();
    let wait = load.ledger.longest_confirm_gap(stopped.0, away, &[0, 1, 2]);
    println!(
        "e2e: the store was away for {away:.1?}; longest wait for a confirm {wait:.1?}, largest backlog {backlog} bytes"
    );
    report::compare("the longest wait for a confirm without object storage", wait, LONGEST_WAIT);
    regions.s3.start().await?;

    let point = cluster.next_point().await?;
    let ledger = load.ledger.clone();
    load.consume(&brokers, QUEUE, 3);
    loses_nothing(load, "the original").await?;
    cluster.is("ArchiveHealthy", "True").await?;
    let in_the_gap = stopped.1 + away / 2;
    gap_is_reported(regions, &cluster, in_the_gap).await?;

    let refused = cluster.restore(json!({ "time": clock::text(in_the_gap).await? }), QUEUE, "in-the-gap").await?;
    let why = refused["failure"]["message"].as_str().unwrap_or_default();
    let names_the_way = why.contains("allowPartial") || why.contains("--allow-partial");
    ensure!(refused["phase"] == "Failed" && names_the_way, "a restore to a time in the gap is {refused}");
    let said = cluster.restored(json!({ "time": point.mark().await? }), QUEUE, "after-the-gap").await?;
    let found = point.is_in(&brokers, "after-the-gap", &ledger).await?;
    ensure!(said == found, "the restore speaks of {said} messages, and there are {found}");
    regions.read("verify", CLUSTER).await.map(drop)
}

/// Publishes more than the backlog holds. No member may have an alarm meanwhile, or keep more than it may at the end.
/// Returns the largest backlog that was seen.
async fn serves_meanwhile(brokers: &Brokers, load: &Load) -> Result<u64> {
    let producer = Producer {
        id: 3,
        member: 0,
        queue: QUEUE.to_owned(),
        total: MEANWHILE_BYTES / LARGE_BYTES as u64,
        rate: LARGE_RATE,
        body_bytes: LARGE_BYTES,
        published: load.published.clone(),
        connections: load.connections.clone(),
    };
    let publishing = tokio::spawn(producer.run(brokers.endpoints(), load.ledger.clone(), Instant::now() + STEP * 2));
    let (pods, mut largest) = (brokers.kubernetes.broker_pods(CLUSTER).await?, 0);
    while !publishing.is_finished() {
        gets_on(load, RATE, "while the store is away").await?;
        largest = largest.max(largest_backlog(brokers, &pods).await?);
    }
    publishing.await?.context("while the store is away")?;
    slowly("members keep no more than maxBacklog", || async {
        let backlog = largest_backlog(brokers, &pods).await?;
        ensure!(backlog <= BACKLOG_BYTES, "one keeps {backlog} bytes");
        Ok(largest)
    })
    .await
}

/// Fails if a member has an alarm.
async fn largest_backlog(brokers: &Brokers, pods: &[Pod]) -> Result<u64> {
    let mut largest = 0;
    for pod in pods {
        let health = slowly("a member answers", || brokers.admin(pod, "/v1/health")).await?;
        ensure!(health["alarms"] == json!([]), "{} has an alarm: {health}", pod.name);
        largest =
            largest.max(health["archive"]["backlogBytes"].as_u64().with_context(|| format!("no backlog in {health}"))?);
    }
    Ok(largest)
}

/// The status, an Event and the listing have a gap that has ended.
async fn gap_is_reported(regions: &Regions, cluster: &Cluster, inside: SystemTime) -> Result<()> {
    slowly("the status has the gap", || async {
        has_gap(&regions.east.get(&["mqc", CLUSTER]).await?["status"]["archive"], inside).await
    })
    .await?;
    has_gap(&regions.read("list", CLUSTER).await?, inside).await.context("archive list")?;
    let uid = cluster.region.get(&["mqc", CLUSTER]).await?["metadata"]["uid"].take();
    let selector =
        format!("--field-selector=reason=ArchiveGap,involvedObject.uid={}", uid.as_str().unwrap_or_default());
    slowly("an Event reports the gap", || async {
        let events = cluster.region.get(&["events", &selector]).await?;
        println!("e2e: {}", events["items"][0]["message"].as_str().context("there is none")?);
        Ok(())
    })
    .await
}

async fn has_gap(archive: &Value, inside: SystemTime) -> Result<()> {
    for gap in archive["gaps"].as_array().into_iter().flatten() {
        if let (Some(from), Some(to)) = (gap["from"].as_str(), gap["to"].as_str())
            && (clock::parse(from).await?..clock::parse(to).await?).contains(&inside)
        {
            return Ok(());
        }
    }
    anyhow::bail!("no gap around {} has ended: {archive}", clock::text(inside).await?)
}
