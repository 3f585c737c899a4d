//! Tests `kubectl holdfast drill`: what it refuses, what it removes, and what it leaves behind.

use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use lapin::options::{QueueDeclareOptions, QueueDeleteOptions};
use lapin::types::FieldTable;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::{CLUSTER, GUARDED, STEP, refused};
use crate::brokers::Brokers;
use crate::kubernetes::{Kubernetes, eventually, run};
use crate::producers_and_consumers::{connect, declare_durable_queue, within};
use crate::{plugin, report};

const QUEUE: &str = "needs-every-pod";
/// On a busy machine, the test build of the plugin cannot consume at the default rate.
const RATE: &str = "--rate=60";

pub(super) async fn refusals(brokers: &Brokers) -> Result<()> {
    let kubernetes = &brokers.kubernetes;
    let (before, pods) = (uids(kubernetes, CLUSTER).await?, kubernetes.broker_pods(CLUSTER).await?);
    let plan = plugin::json(kubernetes, &["drill", CLUSTER, "--dry-run"]).await?;
    ensure!(plan["pods"].as_array().map(Vec::len) == Some(3), "{plan}");
    refused(kubernetes, &["drill", CLUSTER], "add --yes").await?;
    refused(kubernetes, &["drill", CLUSTER, "--yes", "--vhost=absent"], "cannot connect to vhost 'absent'").await?;

    // The policy stays, and matches nothing once the queue is deleted.
    let table = [
        (json!({ "min-in-sync-replicas": 3 }), "its minInSyncReplicas is 3"),
        (json!({ "ha-mode": "exactly", "ha-params": 1 }), "would lose its majority"),
    ];
    let connection = connect(&brokers.endpoints(), 0).await?;
    let channel = within("channel.open", connection.create_channel()).await?;
    for (definition, reason) in table {
        let policy = json!({ "pattern": format!("^{QUEUE}$"), "priority": 9, "definition": definition });
        brokers.put(&pods[0], &format!("/v1/policies/%2F/{QUEUE}"), &policy).await?;
        declare_durable_queue(&brokers.endpoints(), QUEUE, STEP).await?;
        let outcome = refused(kubernetes, &["drill", CLUSTER, "--yes"], reason).await;
        within("queue.delete", channel.queue_delete(QUEUE.into(), QueueDeleteOptions::default())).await?;
        outcome?;
    }
    let exclusive = channel.queue_declare("".into(), QueueDeclareOptions::exclusive(), FieldTable::default());
    within("queue.declare", exclusive).await?;
    refused(kubernetes, &["drill", CLUSTER, "--yes"], "--lose-transient-queues").await?;
    within("connection.close", connection.close(200, "done".into())).await?;

    ensure!(uids(kubernetes, CLUSTER).await? == before, "a drill that was refused has removed a pod");
    no_queue_is_left(brokers).await
}

pub(super) async fn whole(brokers: &Brokers) -> Result<()> {
    let kubernetes = &brokers.kubernetes;
    let generation = async || anyhow::Ok(kubernetes.get(&["mqc", CLUSTER]).await?["metadata"]["generation"].clone());
    let before = (generation().await?, uids(kubernetes, CLUSTER).await?);
    let mut command = plugin::command(kubernetes, &["drill", CLUSTER, "--yes", RATE, "-o", "json"])?;
    // Its progress says what a slow drill has waited for.
    let output = command.stderr(Stdio::inherit()).spawn()?.wait_with_output().await?;
    let found: Value = serde_json::from_slice(&output.stdout).context("the drill has printed no report")?;
    ensure!(output.status.success(), "{}: {found}", output.status);
    println!("e2e: the drill found {} and {}", found["rounds"], found["usage"]);
    let (messages, rounds, usage) = (&found["messages"], &found["rounds"], &found["usage"]);
    ensure!(found["passed"] == true && messages["lost"] == 0 && messages["duplicates"] == 0, "{found}");
    ensure!(messages["confirmed"].as_u64() > Some(0) && messages["received"] == messages["confirmed"], "{found}");
    for at in 0..3 {
        ensure!(rounds[at]["recoveredMs"].is_u64() && usage[at]["peakMemoryBytes"].as_u64() > Some(0), "{found}");
        ensure!(usage[at]["peakCpuCores"].as_f64() > Some(0.0), "{found}");
    }
    ensure!(generation().await? == before.0, "the drill has changed the spec");
    ensure!(uids(kubernetes, CLUSTER).await?.iter().all(|uid| !before.1.contains(uid)), "a pod was not replaced");
    no_queue_is_left(brokers).await?;
    report::write("plugin-drill", &found)
}

/// A terminal sends the signal of Ctrl-C to the whole process group, so it also ends the forwards.
pub(super) async fn interrupted(brokers: &Brokers) -> Result<()> {
    let kubernetes = &brokers.kubernetes;
    kubernetes.wait_for_condition(CLUSTER, "Ready", "True", STEP).await?;
    let before = uids(kubernetes, CLUSTER).await?;
    let mut command = plugin::command(kubernetes, &["drill", CLUSTER, "--yes", RATE, "--method=delete", "-o", "json"])?;
    let mut child = command.process_group(0).spawn()?;
    let (mut lines, mut said) = (BufReader::new(child.stderr.take().context("stderr")?).lines(), String::new());
    while !said.ends_with("-0 is deleted.") {
        said += &lines.next_line().await?.with_context(|| format!("the drill has ended: {said}"))?;
    }
    let group = format!("-{}", child.id().context("the drill has ended")?);
    run("kill", &["-s", "INT", "--", &group], None).await?;
    let output = child.wait_with_output().await?;
    let found: Value = serde_json::from_slice(&output.stdout).context("no report after Ctrl-C")?;
    ensure!(output.status.code() == Some(130), "{}: {found}", output.status);
    ensure!(found["stopped"] == "interrupted" && found["messages"]["lost"] == 0, "{found}");
    eventually("the forwards have ended", STEP, || async {
        let left = run("pgrep", &["--pgroup", &group[1..], "--runstates", "R,S,D"], None).await.unwrap_or_default();
        ensure!(left.is_empty(), "these processes are left: {left}");
        Ok(())
    })
    .await?;
    eventually("the deleted pod is back", STEP, || async {
        let pods = kubernetes.broker_pods(CLUSTER).await?;
        ensure!(pods.len() == 3 && pods[0].uid != before[0] && pods[0].ready, "{pods:?}");
        Ok(())
    })
    .await?;
    ensure!(uids(kubernetes, CLUSTER).await?[1..] == before[1..], "the drill has gone on after Ctrl-C");
    kubernetes.wait_for_condition(CLUSTER, "Ready", "True", STEP).await?;
    no_queue_is_left(brokers).await
}

pub(super) async fn over_tls(kubernetes: &Kubernetes) -> Result<()> {
    let before = uids(kubernetes, GUARDED).await?;
    let pod = format!("--pod={GUARDED}-1-0");
    let printed = plugin::run(kubernetes, &["drill", GUARDED, "--yes", RATE, &pod, "--grace-period=1"]).await?;
    println!("{printed}");
    ensure!(printed.contains("The drill has passed."), "{printed}");
    let now = uids(kubernetes, GUARDED).await?;
    ensure!(
        before.iter().zip(&now).map(|(a, b)| a != b).eq([false, true, false]),
        "another pod than {pod} was removed"
    );
    kubernetes.wait_for_condition(GUARDED, "Ready", "True", STEP).await.map(drop)
}

async fn uids(kubernetes: &Kubernetes, cluster: &str) -> Result<Vec<String>> {
    Ok(kubernetes.broker_pods(cluster).await?.into_iter().map(|pod| pod.uid).collect())
}

async fn no_queue_is_left(brokers: &Brokers) -> Result<()> {
    let pods = brokers.kubernetes.broker_pods(CLUSTER).await?;
    let queues = brokers.admin(pods.last().context("no pod")?, "/v1/queues").await?.to_string();
    ensure!(!queues.contains("holdfast-drill-"), "the drill has left its queue: {queues}");
    Ok(())
}
