//! Replaces the operator and chart of another commit by the present ones, with `helm upgrade`, and rolls that back.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::{CLUSTER, Context, NAMESPACE};
use crate::brokers::Brokers;
use crate::install::{self, Images, OPERATOR_NAMESPACE, Previous, RELEASE, Release};
use crate::kubernetes::{self, Kubernetes, Pod, eventually};
use crate::{pika, plugin};

const MESSAGES: u32 = 1_000;
const STEP: Duration = Duration::from_secs(180);

pub(super) async fn run(context: &Context) -> Result<()> {
    let previous = context
        .previous
        .as_ref()
        .context("it needs the programs of another commit: make previous e2e-upgrade PREVIOUS=COMMIT")?;
    let kubernetes = &context.kubernetes;
    let operator = Kubernetes { namespace: OPERATOR_NAMESPACE.to_owned() };
    install::remove_cluster(kubernetes, CLUSTER, true).await?;
    kubernetes::run("helm", &["uninstall", RELEASE, "--namespace", OPERATOR_NAMESPACE, "--wait"], None).await?;
    install::offer_released_volumes().await?;

    let release = Release::of_the_local_cluster();
    let lacks_beta = !std::fs::read_to_string(format!("{}/templates/crds.yaml", previous.chart))?.contains("v1beta1");
    if lacks_beta {
        // The CRDs outlive a release, and such a one has none of this kind.
        kubernetes.kubectl(&["delete", "crd", "topics.holdfast.dev", "--ignore-not-found"]).await?;
    }
    release.install_chart(&previous.chart, &previous.images, &topology_of(previous)).await?;
    forget_versions(kubernetes).await?;
    install::cluster(kubernetes, CLUSTER, &install::three_member_cluster(CLUSTER)).await?;
    let before = kubernetes.broker_pods(CLUSTER).await?;
    let brokers = Brokers::connect(kubernetes, CLUSTER).await?;
    pika::publish(&brokers.uri(&before[0]), "kept", MESSAGES).await?;

    let has_topology = !topology_of(previous).is_empty();
    let late_crds = ["crds.enabled=false", "topology.enabled=true"];
    release.install_chart(install::CHART, &context.images, &late_crds).await?;
    has_taken_over(&operator, &context.images).await?;
    if lacks_beta {
        kubernetes.wait_for_condition(CLUSTER, "CRDsOutdated", "True", STEP).await?;
    }
    goes_on(kubernetes, &before, "the operator was upgraded before its CRDs").await?;
    if has_topology {
        declare(kubernetes, "v1alpha1", "Queue").await?;
    }

    release.install(&context.images).await?;
    forget_versions(kubernetes).await?;
    declare(kubernetes, "v1beta1", "Topic").await?;
    causes_no_drift(kubernetes).await?;
    goes_on(kubernetes, &before, "the CRDs were upgraded").await?;
    eventually("the warning about the CRDs ends", STEP, || async {
        let status = kubernetes.get(&["mqc", CLUSTER]).await?["status"].take();
        ensure!(!status.to_string().contains("CRDsOutdated"), "{status}");
        Ok(())
    })
    .await?;

    ensure!(has_beta_manager(kubernetes).await?, "the operator has rewritten kubectl's entries in managedFields");
    if lacks_beta {
        print!("{}", plugin::run(kubernetes, &["prepare-rollback"]).await?);
        ensure!(!has_beta_manager(kubernetes).await?, "a field manager still names v1beta1");
    }
    kubernetes::run("helm", &["rollback", RELEASE, "1", "--namespace", OPERATOR_NAMESPACE, "--wait"], None).await?;
    forget_versions(kubernetes).await?;
    has_taken_over(&operator, &previous.images).await?;
    goes_on(kubernetes, &before, "the release was rolled back").await?;

    release.install(&context.images).await?;
    forget_versions(kubernetes).await?;
    has_taken_over(&operator, &context.images).await?;
    goes_on(kubernetes, &before, "operator and CRDs were upgraded together").await?;

    // The next change of the spec applies the present pod template and broker image, one member at a time.
    let image = context.images.broker.as_deref().context("the broker's image")?;
    super::rolling_restart::restart_all(context, &brokers, &format!(r#"{{"image":"{image}"}}"#)).await?;
    let pods = kubernetes.broker_pods(CLUSTER).await?;
    let found = pika::consume(&Brokers::connect(kubernetes, CLUSTER).await?.uri(&pods[0]), "kept", MESSAGES).await?;
    ensure!(found == MESSAGES, "{found} of {MESSAGES} messages are there after the roll to the present broker");
    println!("e2e: rolled to the present broker; all {found} messages are there");
    waits_for_its_window(kubernetes, &pods).await
}

/// The charts of the first releases reject this value.
fn topology_of(previous: &Previous) -> Vec<&'static str> {
    let has_kinds = std::path::Path::new(&previous.chart).join("templates/crds-topology.yaml").exists();
    Vec::from_iter(has_kinds.then_some("topology.enabled=true"))
}

async fn has_beta_manager(kubernetes: &Kubernetes) -> Result<bool> {
    let found = kubernetes.get(&["mqc", CLUSTER, "--show-managed-fields"]).await?;
    Ok(found["metadata"]["managedFields"].to_string().contains("v1beta1"))
}

/// kubectl caches which version it prefers.
async fn forget_versions(kubernetes: &Kubernetes) -> Result<()> {
    kubernetes.kubectl(&["api-resources"]).await.map(drop)
}

async fn patch(kubernetes: &Kubernetes, spec: Value) -> Result<()> {
    kubernetes
        .kubectl(&["patch", "mqc", CLUSTER, "--type=merge", "-p", &json!({ "spec": spec }).to_string()])
        .await
        .map(drop)
}

async fn has_taken_over(operator: &Kubernetes, images: &Images) -> Result<()> {
    eventually("the other operator leads", STEP, || async {
        let leader = operator.get(&["pod", &install::leading_operator(operator).await?]).await?;
        let image = &leader["spec"]["containers"][0]["image"];
        ensure!(*image == json!(images.operator), "{image} still leads");
        Ok(())
    })
    .await
}

/// Once a harmless change is in effect, the operator has made all of its own, so replaced pods would show.
async fn goes_on(kubernetes: &Kubernetes, before: &[Pod], what: &str) -> Result<()> {
    let generation = kubernetes.get(&["mqc", CLUSTER]).await?["metadata"]["generation"].take();
    patch(kubernetes, json!({ "rollout": { "smallQueueWaitSeconds": generation } })).await?;
    kubernetes
        .kubectl(&["wait", "mqc", CLUSTER, "--for=condition=Ready", "--timeout=3m"])
        .await
        .context(what.to_owned())?;
    let after = kubernetes.broker_pods(CLUSTER).await?;
    ensure!(
        uids(before) == uids(&after),
        "{what}, which replaced pods of {NAMESPACE}/{CLUSTER}: {before:?}, now {after:?}"
    );
    ensure!(after.iter().all(|pod| pod.ready && !pod.terminating), "not all pods are ready: {after:?}");
    println!("e2e: {what}, and all {} pods are the same", after.len());
    Ok(())
}

fn uids(pods: &[Pod]) -> Vec<&str> {
    pods.iter().map(|pod| pod.uid.as_str()).collect()
}

/// Creates an object, waits until the operator has reconciled it, and deletes it.
async fn declare(kubernetes: &Kubernetes, version: &str, kind: &str) -> Result<()> {
    let (name, spec) = (format!("{kind}/late"), json!({ "name": "late", "cluster": { "name": CLUSTER } }));
    let object = json!({ "apiVersion": format!("holdfast.dev/{version}"), "kind": kind, "metadata": { "name": "late" }, "spec": spec });
    kubernetes.apply(&object.to_string()).await?;
    kubernetes.kubectl(&["wait", &name, "--for=jsonpath={.status.observedGeneration}=1", "--timeout=3m"]).await?;
    kubernetes.kubectl(&["delete", &name, "--timeout=3m"]).await.map(drop)
}

/// Argo CD and Flux compare the object with the result of applying its manifest.
async fn causes_no_drift(kubernetes: &Kubernetes) -> Result<()> {
    let before = kubernetes.get(&["mqc", CLUSTER]).await?;
    for version in ["v1alpha1", "v1beta1"] {
        kubernetes.apply(&install::three_member_cluster(CLUSTER).replace("v1alpha1", version)).await?;
        let after = kubernetes.get(&["mqc", CLUSTER]).await?;
        ensure!(
            before["metadata"]["generation"] == after["metadata"]["generation"],
            "{version} changed {before} to {after}"
        );
    }
    Ok(())
}

async fn waits_for_its_window(kubernetes: &Kubernetes, before: &[Pod]) -> Result<()> {
    let rarely = json!({ "windows": [{ "schedule": "0 3 29 2 *", "duration": "1m" }] });
    patch(kubernetes, json!({ "maintenance": rarely, "limits": { "workers": 2 } })).await?;
    kubernetes.wait_for_condition(CLUSTER, "MaintenancePending", "True", STEP).await?;
    let status = plugin::command(kubernetes, &["status", CLUSTER])?.output().await?;
    let screen = String::from_utf8_lossy(&status.stdout);
    // On a busy machine, a member may be slow. Waiting for the window is no problem.
    ensure!(status.status.success() || screen.contains("SlowerThanPeers"), "{screen}");
    ensure!(screen.contains("WaitingForMaintenance"), "{screen}");
    ensure!(uids(before) == uids(&kubernetes.broker_pods(CLUSTER).await?), "a pod was restarted outside the window");
    print!("{screen}{}", plugin::run(kubernetes, &["maintain", CLUSTER]).await?);
    let after = kubernetes.broker_pods(CLUSTER).await?;
    ensure!(uids(&after).iter().all(|uid| !uids(before).contains(uid)), "not all pods were restarted: {after:?}");
    patch(kubernetes, json!({ "maintenance": null })).await
}
