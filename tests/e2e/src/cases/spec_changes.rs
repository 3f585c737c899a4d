//! Tests changes to a running cluster: more members, larger volumes, hibernation.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};

use super::{CLUSTER, Context};
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::install;
use crate::kubernetes::{Pod, eventually};
use crate::pika;
use crate::producers_and_consumers::declare_durable_queue;

const RATE: u64 = 1_000;
/// Messages in the queue while no broker runs.
const MESSAGES: u32 = 500;

pub(super) async fn hibernate(context: &Context) -> Result<()> {
    let brokers = context.brokers().await?;
    let pods = brokers.kubernetes.broker_pods(CLUSTER).await?;
    pika::publish(&brokers.uri(&pods[0]), "hibernated", MESSAGES).await?;
    patch(context, CLUSTER, r#"{"spec":{"hibernate":true}}"#).await?;
    eventually("no broker runs", Duration::from_secs(90), || async {
        let pods = brokers.kubernetes.broker_pods(CLUSTER).await?;
        ensure!(pods.is_empty(), "{} pods are left", pods.len());
        Ok(())
    })
    .await?;
    wait_for_reason(context, CLUSTER, "Ready", "Hibernated").await?;
    let claims = context.kubernetes.get(&["pvc", &format!("--selector=app.kubernetes.io/instance={CLUSTER}")]).await?;
    ensure!(claims["items"].as_array().is_some_and(|items| items.len() == pods.len()), "a claim of {CLUSTER} is gone");
    patch(context, CLUSTER, r#"{"spec":{"hibernate":false}}"#).await?;
    wait_for_reason(context, CLUSTER, "Ready", "AllMembersReady").await?;
    let pods = brokers.kubernetes.broker_pods(CLUSTER).await?;
    let received = pika::consume(&brokers.uri(&pods[1]), "hibernated", MESSAGES).await?;
    ensure!(received == MESSAGES, "{received} of {MESSAGES} messages came back");
    Ok(())
}

/// Scales from three members to five through the scale subresource, as `kubectl scale` and autoscalers do.
pub(super) async fn scale_up(context: &Context) -> Result<()> {
    let cluster = "scaled";
    let kubernetes = &context.kubernetes;
    install::cluster(kubernetes, cluster, &install::three_member_cluster(cluster)).await?;
    let brokers = Brokers::connect(kubernetes, cluster).await?;
    let queue = "scaled";
    declare_durable_queue(&brokers.endpoints(), queue, Duration::from_secs(20)).await?;
    let load = Load::start(&brokers, queue, 3, RATE * 20, RATE, Duration::from_secs(200));
    load.wait_for_published(RATE * 3, Duration::from_secs(60)).await?;
    let began = Instant::now();
    kubernetes.kubectl(&["scale", "mqc", cluster, "--replicas=5"]).await?;
    let object = kubernetes.wait_for_condition(cluster, "Ready", "True", Duration::from_secs(120)).await?;
    let took = began.elapsed();
    let members = object["status"]["members"].as_array().map_or(0, Vec::len);
    ensure!(members == 5, "status names {members} members");
    let pods = kubernetes.broker_pods(cluster).await?;
    let newest = pods.iter().find(|pod| pod.name.ends_with("-4-0")).context("the pod of the fifth member")?;
    serves(&brokers, newest).await?;
    let verdict = load.finish().await?;
    println!("e2e: three members became five in {:.1} s; {verdict:?}", took.as_secs_f64());
    ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
    remove(context, cluster).await
}

/// Checks that clients of a new member can use every queue, even without a replica there.
async fn serves(brokers: &Brokers, pod: &Pod) -> Result<()> {
    pika::publish(&brokers.uri(pod), "through-the-newest", MESSAGES).await?;
    let received = pika::consume(&brokers.uri(pod), "through-the-newest", MESSAGES).await?;
    ensure!(received == MESSAGES, "{received} of {MESSAGES} messages came back from {}", pod.name);
    Ok(())
}

/// Tries a missing storage class, one whose volumes cannot grow, and one whose volumes can.
pub(super) async fn volumes(context: &Context) -> Result<()> {
    let (kubernetes, cluster) = (&context.kubernetes, "volumes");
    kubernetes.apply(&one_member(cluster, "{size: 1Gi, storageClassName: not-there}")).await?;
    let says = wait_for_reason(context, cluster, "Ready", "StorageClassMissing").await?;
    ensure!(says.contains("'not-there'") && says.contains("create it"), "the condition says: {says}");
    remove(context, cluster).await?;

    install::cluster(kubernetes, cluster, &one_member(cluster, "{size: 1Gi}")).await?;
    let grown = r#"{"spec":{"storage":{"size":"2Gi"}}}"#;
    patch(context, cluster, grown).await?;
    let says = wait_for_reason(context, cluster, "Degraded", "StorageGrowthRefused").await?;
    ensure!(says.contains("data-volumes-0-0"), "the refusal does not name the volume: {says}");
    // Allow the volumes to grow, as an administrator would.
    let outcome = async {
        kubernetes.kubectl(&["patch", "storageclass", "local", "--patch", r#"{"allowVolumeExpansion":true}"#]).await?;
        wait_for_reason(context, cluster, "Degraded", "Healthy").await?;
        let claim = kubernetes.get(&["pvc", "data-volumes-0-0"]).await?;
        let asked = &claim["spec"]["resources"]["requests"]["storage"];
        ensure!(asked == "2Gi", "the claim asks for {asked}");
        patch(context, cluster, r#"{"spec":{"storage":{"size":"1Gi"}}}"#).await?;
        let says = wait_for_reason(context, cluster, "Degraded", "StorageNotShrinkable").await?;
        ensure!(says.contains("set storage.size to 2Gi or more"), "the condition says: {says}");
        Ok(())
    }
    .await;
    let class = r#"{"allowVolumeExpansion":false}"#;
    kubernetes.kubectl(&["patch", "storageclass", "local", "--patch", class]).await?;
    outcome?;
    remove(context, cluster).await
}

fn one_member(name: &str, storage: &str) -> String {
    format!(
        "apiVersion: holdfast.dev/v1alpha1\nkind: MessageQueueCluster\nmetadata: {{name: {name}}}\n\
         spec:\n  members: 1\n  storage: {storage}\n"
    )
}

pub(super) async fn patch(context: &Context, cluster: &str, patch: &str) -> Result<()> {
    context.kubernetes.kubectl(&["patch", "mqc", cluster, "--type=merge", "--patch", patch]).await.map(drop)
}

pub(super) async fn remove(context: &Context, cluster: &str) -> Result<()> {
    install::remove_cluster(&context.kubernetes, cluster, true).await?;
    install::offer_released_volumes().await
}

/// Waits until a condition has the reason, and returns its message.
pub(super) async fn wait_for_reason(context: &Context, cluster: &str, kind: &str, reason: &str) -> Result<String> {
    eventually(&format!("mqc/{cluster} {kind} for the reason {reason}"), Duration::from_secs(120), || async {
        let object = context.kubernetes.get(&["mqc", cluster]).await?;
        let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
        let condition = conditions.iter().find(|condition| condition["type"] == kind);
        match condition {
            Some(condition) if condition["reason"] == reason => {
                Ok(condition["message"].as_str().unwrap_or_default().to_owned())
            }
            Some(condition) => bail!("it is {condition}"),
            None => bail!("there is no such condition"),
        }
    })
    .await
}
