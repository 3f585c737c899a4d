//! Acknowledged messages are found with `kubectl holdfast history`, and come back with `replay`. Nothing of them enters
//! a status, an Event or a Job's log.

use std::time::SystemTime;

use anyhow::{Context as _, Result, ensure};
use regex_lite::Regex;
use serde_json::{Value, json};

use super::Context;
use super::two_region_fixture::{Cluster, Regions, STEP, slowly};
use crate::kubernetes::{Kubernetes, eventually};
use crate::{clock, pika, plugin};

const CLUSTER: &str = "recorded";
const QUEUE: &str = "bills";
const ACKNOWLEDGED: u32 = 30;
const WAITING: u32 = 5;
/// The routing key of the acknowledged messages, and the value of their header.
const MARK: &str = "confidential";
/// The body of each message, with its number.
const BODY: &str = r"message (\d+)";
const OF_A_RESTORE: &str = "--selector=holdfast.dev/restore-uid";

pub(super) async fn run(context: &Context) -> Result<()> {
    Regions::run(context, async |regions| recorded(regions).await).await
}

async fn recorded(regions: &Regions) -> Result<()> {
    let region = &regions.east;
    let mut cluster = Cluster::create(region, CLUSTER, 1, json!({ "archive": regions.archive(CLUSTER) })).await?;
    let brokers = cluster.archives().await?;
    let uri = brokers.uri(region.broker_pods(CLUSTER).await?.first().context("a pod")?);
    let from = format!("--since={}", clock::text(SystemTime::now()).await?);
    pika::publish_marked(&uri, QUEUE, ACKNOWLEDGED, MARK).await?;
    ensure!(pika::consume(&uri, QUEUE, ACKNOWLEDGED).await? == ACKNOWLEDGED, "not all messages were consumed");
    pika::publish_with_confirms(&uri, QUEUE, WAITING).await?;
    cluster.next_point().await?;

    let history = ["history", CLUSTER, "--queue", QUEUE, "--since=1h", "--fate=acknowledged", "--bodies"];
    lists_the_acknowledged(&leaks_nothing(region, &history).await?)?;

    let replay = ["replay", CLUSTER, "--queue", QUEUE, "--new-name=again", &from, "--deadline=2m", "--output=json"];
    let status = serde_json::from_str::<Value>(&leaks_nothing(region, &replay).await?)?["object"]["status"].take();
    let found = &status["replay"];
    let has_fates = found["fates"]["acknowledged"] == ACKNOWLEDGED && found["leftOut"]["waiting"] == WAITING;
    ensure!(status["messages"] == ACKNOWLEDGED && has_fates, "the replay reports {status}");
    plugin::run(region, &replay).await.context("the same replay again")?;
    for (queue, count) in [("again", ACKNOWLEDGED), (QUEUE, WAITING)] {
        let found = pika::consume(&uri, queue, count).await?;
        ensure!(found == count, "{queue} has {found} messages instead of {count}");
    }

    cluster.spec["hibernate"] = true.into();
    cluster.apply().await?;
    slowly("the cluster is down", || async {
        ensure!(region.broker_pods(CLUSTER).await?.is_empty(), "a member is left");
        Ok(())
    })
    .await?;
    let selector = format!("--selector=mark = '{MARK}'");
    let history = ["history", CLUSTER, &selector, "--queue", QUEUE, "--bodies"];
    lists_the_acknowledged(&plugin::run(region, &history).await?)?;
    let restores = region.kubectl(&["get", "mqrs", "--output=name"]).await?;
    ensure!(!restores.contains("history"), "a history has left its resource: {restores}");
    Ok(())
}

fn lists_the_acknowledged(printed: &str) -> Result<()> {
    let numbers: Vec<u32> = Regex::new(BODY)?.captures_iter(printed).filter_map(|it| it[1].parse().ok()).collect();
    let is_whole = numbers.into_iter().eq(0..ACKNOWLEDGED) && printed.contains("acknowledged");
    ensure!(is_whole, "the history should have the {ACKNOWLEDGED} acknowledged bodies in order:\n{printed}");
    Ok(())
}

/// Runs a command of the plugin, and returns its output. Fails if Kubernetes has learnt anything of a message.
async fn leaks_nothing(region: &Kubernetes, args: &[&str]) -> Result<String> {
    let (printed, held) = tokio::join!(plugin::run(region, args), hold(region));
    let traces = match &held {
        Ok([restore, job]) => traces(region, restore, job).await,
        Err(_) => Ok(String::new()),
    };
    for object in held.iter().flatten() {
        set_finalizers(region, object, &[]).await?;
    }
    let (printed, _, traces) = (printed?, held?, traces?);
    let leaked = Regex::new(&format!("{BODY}|{MARK}"))?.find(&traces).map(|it| it.as_str());
    ensure!(leaked.is_none(), "{} has left {leaked:?} in Kubernetes:\n{traces}", args[0]);
    Ok(printed)
}

/// Keeps the next restore and its Job, which are deleted with their status and log as soon as they end.
async fn hold(region: &Kubernetes) -> Result<[String; 2]> {
    let [restore, job] = eventually("a restore has a Job", STEP, || async {
        let jobs = region.get(&["jobs", OF_A_RESTORE]).await?;
        let job = &jobs["items"][0]["metadata"];
        let names = job["ownerReferences"][0]["name"].as_str().zip(job["name"].as_str());
        names.map(|(restore, job)| [format!("mqrs/{restore}"), format!("job/{job}")]).context("there is none")
    })
    .await?;
    let finalizers = ["e2e.holdfast.dev/evidence"];
    tokio::try_join!(set_finalizers(region, &restore, &finalizers), set_finalizers(region, &job, &finalizers))?;
    Ok([restore, job])
}

async fn set_finalizers(region: &Kubernetes, object: &str, finalizers: &[&str]) -> Result<()> {
    let patch = json!({ "metadata": { "finalizers": finalizers } }).to_string();
    region.kubectl(&["patch", object, "--type=merge", "--patch", &patch]).await.map(drop)
}

/// The Job's log, and the restore, the pods and all Events as JSON.
async fn traces(region: &Kubernetes, restore: &str, job: &str) -> Result<String> {
    let log = region.kubectl(&["logs", job, "--follow"]).await?;
    ensure!(!log.is_empty(), "{job} has no log");
    let (restore, pods) = (region.get(&[restore]).await?, region.get(&["pods", OF_A_RESTORE]).await?);
    Ok(format!("{log}\n{restore}\n{pods}\n{}", region.get(&["events"]).await?))
}
