//! Two bad images are rolled back under load, and a good change then reaches all members.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::spec_changes::patch;
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::install;
use crate::kubernetes::{Pod, eventually};
use crate::producers_and_consumers::declare_durable_queue;

const CLUSTER: &str = "gated";
const QUEUE: &str = "canary";
const RATE: u64 = 60;
const STEP: Duration = Duration::from_secs(240);
/// A member must pass for longer than the crashing image runs.
const ROLLOUT: &str = "  rollout: {canary: {intervalSeconds: 1, timeoutSeconds: 3, stableSeconds: 45}}\n";

pub(super) async fn run(context: &Context) -> Result<()> {
    install::remove_cluster(&context.kubernetes, CLUSTER, true).await?;
    install::cluster(&context.kubernetes, CLUSTER, &(install::three_member_cluster(CLUSTER) + ROLLOUT)).await?;
    under_load(context).await?;
    install::remove_cluster(&context.kubernetes, CLUSTER, true).await
}

async fn under_load(context: &Context) -> Result<()> {
    let good = context.images.broker.as_deref().context("this case needs --broker-image")?;
    let brokers = Brokers::connect(&context.kubernetes, CLUSTER).await?;
    declare_durable_queue(&brokers.endpoints(), QUEUE, STEP).await?;
    let load = Load::start(&brokers, QUEUE, 3, u64::MAX / 2, RATE, super::LONGEST_CASE);
    load.wait_for_confirmed(RATE, STEP).await?;
    for (fault, evidence) in [("mute", "no confirm within 3 s"), ("crashing", "exit code 142")] {
        is_rolled_back(context, &load, good, &format!("{good}-{fault}"), evidence).await?;
    }

    let before = context.kubernetes.broker_pods(CLUSTER).await?;
    let spec = json!({ "image": good, "limits": { "workers": 1 }, "rollout": { "canary": { "stableSeconds": 3 } } });
    patch(context, CLUSTER, &json!({ "spec": spec }).to_string()).await?;
    eventually("all members are updated, and none holds the machine version", STEP, || async {
        let pods = context.kubernetes.broker_pods(CLUSTER).await?;
        ensure!(pods.len() == 3 && kept(&before, &pods) == 0, "some pods are not updated");
        for pod in &pods {
            let health = brokers.admin(pod, "/v1/health").await?;
            ensure!(health["canary"]["state"] == "passing" && health["holdsMachineVersion"] != true, "{health}");
        }
        Ok(())
    })
    .await?;
    context.kubernetes.wait_for_condition(CLUSTER, "Ready", "True", STEP).await?;
    let verdict = load.finish_early().await?;
    println!("e2e: {verdict:?}");
    ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
    Ok(())
}

async fn is_rolled_back(context: &Context, load: &Load, good: &str, bad: &str, evidence: &str) -> Result<()> {
    let kubernetes = &context.kubernetes;
    kubernetes.wait_for_condition(CLUSTER, "CanaryHealthy", "True", STEP).await?;
    let (before, began) = (kubernetes.broker_pods(CLUSTER).await?, Instant::now());
    patch(context, CLUSTER, &json!({ "spec": { "image": bad } }).to_string()).await?;
    eventually("a member is ready with the bad image", STEP, || async {
        ensure!(ready_with(context, bad).await?.len() == 1, "none is");
        Ok(())
    })
    .await?;
    // Its producer left when the member restarted, and has to meet the fault.
    load.connections.return_to_preferred();
    let message = eventually("the update is rolled back", STEP, || async {
        let cluster = kubernetes.get(&["mqc", CLUSTER]).await?;
        let mut conditions = cluster["status"]["conditions"].as_array().into_iter().flatten();
        let stalled = conditions.find(|it| it["type"] == "Stalled" && it["reason"] == "RolledBack");
        let message = stalled.and_then(|it| it["message"].as_str()).with_context(|| cluster["status"].to_string())?;
        ensure!(cluster["spec"]["image"] == bad, "the spec was changed");
        ensure!(ready_with(context, good).await?.len() == 3, "not all members are back: {message}");
        Ok(message.to_owned())
    })
    .await?;
    println!("e2e: all members are back {:.0} s after the change: {message}", began.elapsed().as_secs_f64());
    ensure!(message.contains(bad) && message.contains(evidence), "Stalled lacks '{evidence}': {message}");
    let restarts: u64 = ready_with(context, good).await?.iter().filter_map(|it| it["restartCount"].as_u64()).sum();
    let untouched = kept(&before, &kubernetes.broker_pods(CLUSTER).await?);
    ensure!((untouched, restarts) == (2, 0), "{untouched} members kept their pods, with {restarts} restarts");
    Ok(())
}

/// The statuses of the cluster's ready containers with this image.
async fn ready_with(context: &Context, image: &str) -> Result<Vec<Value>> {
    let pods = context.kubernetes.get(&["pods", "-l", &format!("app.kubernetes.io/instance={CLUSTER}")]).await?;
    let pods =
        pods["items"].as_array().into_iter().flatten().filter(|pod| pod["spec"]["containers"][0]["image"] == image);
    Ok(pods.map(|pod| pod["status"]["containerStatuses"][0].clone()).filter(|it| it["ready"] == true).collect())
}

fn kept(before: &[Pod], now: &[Pod]) -> usize {
    now.iter().filter(|pod| before.iter().any(|earlier| earlier.uid == pod.uid)).count()
}
