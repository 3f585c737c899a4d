//! A cluster under load writes an encrypted archive to S3. A backup in it is proven, and a deleted queue comes back.
//! Then everything of the cluster is deleted, and a new one begins as of a time, from the bucket and the keys alone.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::management::Management;
use super::two_region_fixture::{self, Cluster, Point, Regions, STEP, WHOLE_CASE, gets_on, loses_nothing, slowly};
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::ledger::Ledger;
use crate::producers_and_consumers::declare_durable_queue;
use crate::{pika, plugin};

/// The name of the first cluster, and the prefix of its archive.
const ORIGINAL: &str = "archived";
const RATE: u64 = 300;
/// Makes the consumer slower than the producers. At each point some messages then wait, and others are acknowledged.
const PAUSE: Duration = Duration::from_millis(4);
/// Messages without a consumer, which every point has.
const WAITING: u32 = 2_000;
/// Messages in the queue that is deleted.
const BILLS: u64 = 1_500;

pub(super) async fn run(context: &Context) -> Result<()> {
    Regions::run(context, async |regions| archived(regions).await).await
}

async fn archived(regions: &Regions) -> Result<()> {
    let cluster = Cluster::create(&regions.east, ORIGINAL, 3, json!({ "archive": regions.archive(ORIGINAL) })).await?;
    let brokers = cluster.archives().await?;
    pika::publish(&brokers.uri(&regions.east.broker_pods(ORIGINAL).await?[0]), "waiting", WAITING).await?;
    declare_durable_queue(&brokers.endpoints(), "busy", STEP).await?;
    let mut load = Load::publish(&brokers, "busy", 3, RATE * WHOLE_CASE.as_secs(), RATE, WHOLE_CASE);
    gets_on(&load, RATE * 2, "at the beginning").await?;
    load.consume_slowly(&brokers, "busy", PAUSE);

    let backup = proven_backup(regions).await?;
    let point = cluster.next_point().await?;
    undelete(&cluster, &brokers).await?;
    let ledger = load.ledger.clone();
    load.consume(&brokers, "busy", 3);
    loses_nothing(load, "the original").await?;
    cluster.next_point().await?;

    let before = regions.s3.objects()?;
    two_region_fixture::empty(&regions.east).await?;
    let left = regions.s3.objects()?;
    let gone: Vec<_> = before.difference(&left).collect();
    ensure!(
        !before.is_empty() && gone.is_empty(),
        "of {} objects, these went with the cluster: {gone:?}",
        before.len()
    );
    is_listed(regions, &backup).await?;

    is_not_bootstrapped(regions).await?;
    as_of(regions, &point, &ledger).await?;
    let now = regions.s3.objects()?;
    let changed: Vec<_> = now.symmetric_difference(&left).collect();
    ensure!(changed.is_empty(), "clusters that must only read the archive have written or deleted {changed:?}");
    Ok(())
}

/// Makes a backup that the operator proves by restoring it. Returns what its status says of the archive.
async fn proven_backup(regions: &Regions) -> Result<Value> {
    let backup = plugin::json(&regions.east, &["backup", "--name=nightly", "--verify", "--timeout=4m"]).await?;
    let status = &backup["object"]["status"];
    ensure!(status["phase"] == "Completed" && status["archive"]["point"].is_u64(), "the backup is {status}");
    let verification = &status["verification"];
    println!("e2e: the backup's proof: {verification}");
    let has_all = verification["messages"].as_u64() >= Some(WAITING.into());
    ensure!(verification["result"] == "Verified" && has_all, "{WAITING} messages should be proven: {verification}");
    Ok(status["archive"].clone())
}

/// A full queue is deleted, and an application declares it again. Its messages come back under another name, and are
/// moved into it.
async fn undelete(cluster: &Cluster, brokers: &Brokers) -> Result<()> {
    declare_durable_queue(&brokers.endpoints(), "bills", STEP).await?;
    let mut bills = Load::publish(brokers, "bills", 3, BILLS, 0, STEP);
    bills.wait_for_confirmed(BILLS, STEP).await?;
    let mark = cluster.next_point().await?.mark().await?;
    declare_durable_queue(&brokers.endpoints(), "bills", STEP).await?;
    // Now the newest point has the new, empty queue.
    cluster.next_point().await?;

    let began = Instant::now();
    let restore = ["restore", ORIGINAL, "--time", &mark, "--queue=bills", "--new-name=bills-before", "--deadline=2m"];
    let restored = plugin::json(&cluster.region, &restore).await?["object"]["status"]["messages"].take();
    println!("e2e: the deleted queue is back after {:.1} s", began.elapsed().as_secs_f64());
    ensure!(restored == BILLS, "{restored} of {BILLS} messages were restored");
    let management = Management::of(&cluster.region, &format!("{ORIGINAL}-default-user")).await?;
    let (path, body) = ("/api/holdfast/queues/%2F/bills-before/move", json!({ "to_queue": "bills" }));
    slowly("the messages are moved into the original", || async {
        let answer: Value = serde_json::from_str(&management.post(path, &body).await?)?;
        ensure!(answer["done"] == true, "{answer}");
        Ok(())
    })
    .await?;
    bills.consume(brokers, "bills", 1);
    loses_nothing(bills, "the queue that was deleted").await
}

/// The archive is whole and keeps the backup, though no object in Kubernetes speaks of it. It needs the keys.
async fn is_listed(regions: &Regions, backup: &Value) -> Result<()> {
    let listing = regions.read("list", ORIGINAL).await?;
    let is_it = |kept: &Value| kept["name"] == backup["name"] && kept["point"]["point"] == backup["point"];
    ensure!(listing["backups"].as_array().is_some_and(|all| all.iter().any(is_it)), "{backup} is not in {listing}");
    println!("e2e: archive verify: {}", regions.read("verify", ORIGINAL).await?);
    let refusal = regions.read_with("list", ORIGINAL, &[]).await.err().context("the archive is read without keys")?;
    ensure!(format!("{refusal:#}").contains("pages/"), "the refusal names no object: {refusal:#}");
    Ok(())
}

/// The original's manifest is applied on blank disks. The cluster must not begin empty, and says what to do.
async fn is_not_bootstrapped(regions: &Regions) -> Result<()> {
    let cluster = Cluster::create(&regions.west, ORIGINAL, 1, json!({ "archive": regions.archive(ORIGINAL) })).await?;
    let names_the_way = |it: &Value| it["message"].as_str().is_some_and(|text| text.contains("bootstrap.recovery"));
    let says_so = |status: &Value| status["conditions"].as_array()?.iter().any(names_the_way).then_some(());
    cluster.until("a condition names bootstrap.recovery", says_so).await?;
    cluster.is("Ready", "False").await?;
    let pods = regions.west.broker_pods(ORIGINAL).await?;
    let health = cluster.brokers().await?.admin(pods.first().context("a pod")?, "/v1/health").await?;
    ensure!(health["state"] == "blank", "a cluster was founded on a used URL: {health}");
    cluster.remove().await
}

async fn as_of(regions: &Regions, point: &Point, busy: &Ledger) -> Result<()> {
    let mut archive = regions.archive(ORIGINAL);
    archive["time"] = point.mark().await?.into();
    let (began, spec) = (Instant::now(), json!({ "bootstrap": { "recovery": { "archive": archive } } }));
    let cluster = Cluster::create(&regions.west, "again", 3, spec).await?;
    cluster.is("Ready", "True").await?;
    let restore = cluster.until("it says what was restored", |status| status.get("restore").cloned()).await?;
    println!("e2e: a new cluster is Ready after {:.1} s: {restore}", began.elapsed().as_secs_f64());
    ensure!(restore["point"] == point.number, "the last point before the time is {}: {restore}", point.number);

    let (brokers, pods) = (cluster.brokers().await?, regions.west.broker_pods(cluster.name).await?);
    let waiting = pika::consume(&brokers.uri(pods.last().context("a pod")?), "waiting", WAITING).await?;
    ensure!(waiting == WAITING, "{waiting} of {WAITING} messages were restored");
    let found = point.is_in(&brokers, "busy", busy).await? + u64::from(WAITING);
    ensure!(restore["messages"] == found, "there are {found} messages, and the status says {restore}");
    Ok(())
}
