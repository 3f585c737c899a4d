//! Tests failover and switchover to standbys, with one load and one ledger through three clusters. `east` is the
//! primary, and still serves when its standby `west` fails over. The way back is a switchover to a new standby,
//! `east-2`. Manifests are applied again, reverted and copied on the way, as a tool for GitOps would. The failover is
//! made with `kubectl holdfast`, and the switchover with manifests.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::two_region_fixture::{Cluster, Regions, STEP, WHOLE_CASE, gets_on, loses_nothing_with_late};
use crate::failover::Load;
use crate::kubernetes::Kubernetes;
use crate::plugin;
use crate::producers_and_consumers::{Endpoints, connect, declare_durable_queue};

const QUEUE: &str = "orders";
const RATE: u64 = 300;
/// Makes the consumer slower than the producers. At each point some messages then wait, and others are acknowledged.
const PAUSE: Duration = Duration::from_millis(4);
const POLICY: &str = "set-in-the-east";

pub(super) async fn run(context: &Context) -> Result<()> {
    Regions::run(context, async |regions| there_and_back(regions).await).await
}

async fn there_and_back(regions: &Regions) -> Result<()> {
    let east = Cluster::create(&regions.east, "east", 3, json!({ "archive": regions.archive("east") })).await?;
    let brokers = east.archives().await?;
    declare_durable_queue(&brokers.endpoints(), QUEUE, STEP).await?;
    let services = Services::default();
    services.are_those_of(&[&east]).await?;
    let mut load = Load::publish(&services, QUEUE, 3, RATE * WHOLE_CASE.as_secs(), RATE, WHOLE_CASE);
    load.consume_slowly(&services, QUEUE, PAUSE);

    let mut west = standby(regions, &regions.west, "west", &east).await?;
    services.are_those_of(&[&east, &west]).await?;
    let policy = json!({ "pattern": "^orders$", "definition": { "max-length": 10_000_000 } });
    brokers.put(&regions.east.broker_pods(east.name).await?[0], &format!("/v1/policies/%2F/{POLICY}"), &policy).await?;
    copy_promotes_nothing(regions, &west).await?;

    let restored = fail_over(&east, &mut west, &mut load).await?;
    load.consume_slowly(&services, QUEUE, PAUSE);
    changes_nothing(&mut west, &load, |spec| spec["standby"]["promote"] = "Never".into()).await?;
    east.apply().await?;
    is_fenced(&east).await?;
    services.are_those_of(&[&west]).await?;
    east.remove().await?;

    let mut east = standby(regions, &regions.east, "east-2", &west).await?;
    services.are_those_of(&[&west, &east]).await?;
    take_back(&west, &load).await?;
    switch_over(&mut west, &mut east, &load).await?;
    changes_nothing(&mut west, &load, |spec| spec["archive"]["handOver"] = false.into()).await?;
    is_fenced(&west).await?;
    changes_nothing(&mut east, &load, |_| ()).await?;
    forgets_that_it_was_a_standby(&mut east, &load).await?;

    let (brokers, pods) = (east.archives().await?, regions.east.broker_pods(east.name).await?);
    let policies = brokers.admin(&pods[0], "/v1/policies").await?;
    ensure!(policies.to_string().contains(POLICY), "the policy did not come along: {policies}");
    load.consume(&services, QUEUE, 3);
    loses_nothing_with_late(load, restored, "the three clusters").await
}

/// The Services that clients know. They use the first that accepts them, so a cluster that serves when it must not gets
/// messages, which the ledger then misses.
#[derive(Default)]
pub(super) struct Services(Arc<Mutex<Vec<String>>>);

impl Services {
    pub(super) async fn are_those_of(&self, clusters: &[&Cluster]) -> Result<()> {
        let mut uris = Vec::new();
        for cluster in clusters {
            uris.extend(cluster.brokers().await?.through_the_service().await?.endpoints()().await);
        }
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = uris;
        Ok(())
    }
}

impl From<&Services> for Endpoints {
    fn from(services: &Services) -> Self {
        let uris = services.0.clone();
        Arc::new(move || Box::pin(std::future::ready(uris.lock().unwrap_or_else(PoisonError::into_inner).clone())))
    }
}

/// Creates a standby with an archive of its own, and waits until it follows.
pub(super) async fn standby(
    regions: &Regions,
    region: &Kubernetes,
    name: &'static str,
    primary: &Cluster,
) -> Result<Cluster> {
    let spec = json!({ "standby": regions.archive(primary.name), "archive": regions.archive(name) });
    let standby = Cluster::create(region, name, 3, spec).await?;
    standby.is("Following", "True").await?;
    standby.is("Ready", "True").await?;
    standby.is("Available", "False").await?;
    refuses_clients(&standby).await?;
    println!("{}", plugin::run(region, &["status", name]).await?);
    Ok(standby)
}

/// Somebody copies the manifest of a standby that was promoted.
async fn copy_promotes_nothing(regions: &Regions, standby: &Cluster) -> Result<()> {
    let mut source = standby.spec["standby"].clone();
    source["promote"] = "Failover".into();
    let copy = Cluster::create(&regions.west, "copied", 1, json!({ "standby": source })).await?;
    copy.is("Stalled", "PromotionRefused").await?;
    standby.caught_up().await?;
    let listing = regions.read("list", "east").await?;
    ensure!(listing["superseded"].is_null(), "a copied manifest has claimed the archive: {listing}");
    copy.remove().await
}

/// Promotes the standby while the primary confirms messages, and restores those that the standby lacks. Returns their
/// number.
async fn fail_over(primary: &Cluster, standby: &mut Cluster, load: &mut Load) -> Result<u64> {
    // A failover also loses the last acknowledgements, and the ledger would count their messages as repeated.
    load.end_consumers().await;
    standby.caught_up().await?;
    let began = Instant::now();
    let promote = ["promote", standby.name, "--failover", "--yes", "--timeout=2m"];
    let (said, ()) = tokio::try_join!(plugin::run(&standby.region, &promote), async {
        primary.is("Superseded", "True").await?;
        gets_on(load, RATE, "after the failover").await
    })?;
    println!(
        "e2e: clients have failed over after {:.1} s: {}",
        began.elapsed().as_secs_f64(),
        promoted(standby).await?
    );
    ensure!(said.contains("is the primary"), "the plugin says: {said}");
    // Git follows.
    standby.spec["standby"]["promote"] = "Failover".into();
    standby.apply().await?;
    is_fenced(primary).await?;
    primary.is("Superseded", "TailArchived").await?;
    standby.archives().await?;

    let restore = ["restore", standby.name, "--after-failover", "--deadline=3m"];
    let lost = plugin::json(&standby.region, &restore).await?["object"]["status"]["messages"].as_u64().unwrap_or(0);
    println!("e2e: {lost} messages that the failover had lost are restored");
    ensure!(lost > 0, "the primary has confirmed messages until it was fenced, and none of them was restored");
    // The ledger would show what a second restore adds.
    let again = plugin::run(&standby.region, &restore).await?;
    ensure!(again.contains(&format!("'{QUEUE}' in vhost '/': {lost} lost")), "the plugin says: {again}");
    Ok(lost)
}

/// A hand-over that nobody claims is reverted.
async fn take_back(primary: &Cluster, load: &Load) -> Result<()> {
    plugin::run(&primary.region, &["hand-over", primary.name, "--yes", "--timeout=2m"]).await?;
    refuses_clients(primary).await?;
    plugin::run(&primary.region, &["hand-over", primary.name, "--take-back", "--timeout=2m"]).await?;
    gets_on(load, RATE, "after the hand-over was taken back").await
}

/// The standby's manifest arrives first. Consumers go on all the time.
async fn switch_over(primary: &mut Cluster, standby: &mut Cluster, load: &Load) -> Result<()> {
    standby.spec["standby"]["promote"] = "Switchover".into();
    standby.apply().await?;
    let waits = |it: &Value| it["reason"] == "WaitingForHandOver";
    let says_so = |status: &Value| status["conditions"].as_array()?.iter().any(waits).then_some(());
    standby.until("it waits for the hand-over", says_so).await?;
    gets_on(load, RATE, "while the standby waits").await?;
    refuses_clients(standby).await?;

    let began = Instant::now();
    primary.spec["archive"]["handOver"] = true.into();
    primary.apply().await?;
    let status = promoted(standby).await?;
    gets_on(load, RATE, "after the switchover").await?;
    let wait = load.ledger.longest_confirm_gap(began, began.elapsed(), &[0, 1, 2]);
    println!("e2e: the switchover has paused confirms for {wait:.1?}: {status}");
    is_fenced(primary).await?;
    standby.archives().await.map(drop)
}

/// Waits until the status says when the standby was promoted, and from which time it went on.
async fn promoted(standby: &Cluster) -> Result<Value> {
    let says_when = |it: &&Value| it["promotedAt"].is_string() && it["pointTime"].is_string();
    standby.until("it is promoted", |status| status.get("standby").filter(says_when).cloned()).await
}

async fn is_fenced(cluster: &Cluster) -> Result<()> {
    cluster.is("Superseded", "True").await?;
    refuses_clients(cluster).await
}

/// Tries each pod, since the Service may leave out one that still serves.
pub(super) async fn refuses_clients(cluster: &Cluster) -> Result<()> {
    let endpoints = cluster.brokers().await?.endpoints();
    ensure!(!endpoints().await.is_empty(), "no pod of {} has an address", cluster.name);
    ensure!(connect(&endpoints, 0).await.is_err(), "a member of {} accepts a client", cluster.name);
    Ok(())
}

/// Applies a manifest after which the cluster has the same id and the same pods, and confirms go on.
async fn changes_nothing(cluster: &mut Cluster, load: &Load, edit: impl FnOnce(&mut Value)) -> Result<()> {
    let before = (id_of(cluster).await?, pods_of(cluster).await?);
    edit(&mut cluster.spec);
    cluster.apply().await?;
    id_of(cluster).await?;
    gets_on(load, RATE * 3, &format!("after {} was applied", cluster.spec)).await?;
    let after = (id_of(cluster).await?, pods_of(cluster).await?);
    ensure!(before == after, "{} has turned {before:?} into {after:?}", cluster.spec);
    Ok(())
}

/// Removes `standby` from the manifest. Members may restart, since they no longer mount what it named.
async fn forgets_that_it_was_a_standby(cluster: &mut Cluster, load: &Load) -> Result<()> {
    let before = id_of(cluster).await?;
    cluster.spec.as_object_mut().context("a spec")?.remove("standby");
    cluster.apply().await?;
    cluster.is("Progressing", "False").await?;
    gets_on(load, RATE, "after standby was removed").await?;
    let after = id_of(cluster).await?;
    ensure!(before == after, "removing standby has turned cluster {before} into {after}");
    Ok(())
}

/// Waits until the operator has seen the last manifest.
async fn id_of(cluster: &Cluster) -> Result<String> {
    cluster.until("it has an id", |status| status["clusterID"].as_str().map(str::to_owned)).await
}

async fn pods_of(cluster: &Cluster) -> Result<Vec<(String, String)>> {
    let pods = cluster.region.broker_pods(cluster.name).await?;
    Ok(pods.into_iter().filter(|pod| !pod.terminating).map(|pod| (pod.name, pod.uid)).collect())
}
