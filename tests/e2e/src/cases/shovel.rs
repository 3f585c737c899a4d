//! Tests a shovel that fetches messages from another cluster, with the CA and the password of a Secret. The member that
//! runs the shovel is killed. A cluster that is restored from a backup takes no message until its spec resumes the
//! links.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::management::Management;
use super::restore::ended;
use super::two_region_fixture::{self, Cluster, STEP, WHOLE_CASE, gets_on, loses_nothing, slowly};
use crate::failover::{Fault, Load};
use crate::kubernetes::Kubernetes;
use crate::producers_and_consumers::declare_durable_queue;
use crate::{install, pika};

const FAR: &str = "far";
const NEAR: &str = "near";
const AGAIN: &str = "near-again";
/// The connection Secret of the far cluster, which has its CA and a password.
const SECRET: &str = "far-default-user";
/// The name of the ConfigMap with the definitions, and of the backup.
const OBJECT: &str = "shovels";
/// Queues in both clusters, each with a shovel of its name. The second gets messages only after the restore.
const BUSY: &str = "busy";
const LATER: &str = "later";
const RATE: u64 = 200;
const WAITING: u32 = 500;

pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    remove(kubernetes).await?;
    let result = shovelled(kubernetes).await;
    if result.is_err() {
        install::print_state_of(&kubernetes.namespace).await;
    }
    let removed = remove(kubernetes).await;
    result.and(removed)
}

async fn shovelled(kubernetes: &Kubernetes) -> Result<()> {
    let far = create(kubernetes, FAR, json!({ "members": 1 })).await?;
    far.is("Ready", "True").await?;
    for queue in [BUSY, LATER] {
        declare_durable_queue(&far.brokers().await?.endpoints(), queue, STEP).await?;
    }
    let definitions = format!("--from-literal=definitions.json={}", definitions(kubernetes).await?);
    kubernetes.kubectl(&["create", "configmap", OBJECT, &definitions]).await?;
    let spec =
        json!({ "members": 3, "definitions": { "configMapName": OBJECT }, "shovels": { "secretNames": [SECRET] } });
    let near = create(kubernetes, NEAR, spec).await?;
    near.is("Ready", "True").await?;
    outlives_its_member(&far, &near).await?;
    waits_after_a_restore(&far, near).await
}

async fn outlives_its_member(far: &Cluster, near: &Cluster) -> Result<()> {
    let (source, destination) = (far.brokers().await?, near.brokers().await?);
    let link = link_in_state(near, BUSY, "running").await?;
    let runner = destination.leader_of(BUSY).await?;
    println!("e2e: {} leads the queue of {link}", runner.name);
    let mut load = Load::publish(&source, BUSY, 1, RATE * WHOLE_CASE.as_secs(), RATE, WHOLE_CASE);
    // What a dead runner held returns to the source late.
    load.ledger.order_does_not_matter();
    load.consume(&destination, BUSY, 3);
    gets_on(&load, RATE * 3, "before the kill").await?;
    // A shovel runs on the leader of its local queue.
    load.inject_fault(&destination, BUSY, Fault::Sigkill).await?;
    println!("e2e: after the kill: {}", link_in_state(near, BUSY, "running").await?);
    gets_on(&load, RATE * 2, "after the kill").await?;
    loses_nothing(load, "the shovel").await
}

async fn waits_after_a_restore(far: &Cluster, near: Cluster) -> Result<()> {
    let kubernetes = &far.region;
    near.is("Ready", "True").await?;
    let snapshots = json!({ "className": "holdfast-atomic", "holdUntil": "ReadyToUse" });
    let backup = json!({ "cluster": { "name": NEAR }, "volumeSnapshot": snapshots });
    two_region_fixture::apply(kubernetes, "MessageQueueBackup", OBJECT, &backup).await?;
    let status = ended(kubernetes, &format!("mqb/{OBJECT}")).await?;
    ensure!(status["phase"] == "Completed", "the backup is {status}");

    let mut spec = near.spec.clone();
    spec["members"] = 2.into();
    spec["bootstrap"] = json!({ "recovery": { "backup": { "name": OBJECT } } });
    let mut again = create(kubernetes, AGAIN, spec).await?;
    again.is("Ready", "True").await?;
    println!("e2e: {}", again.is("LinksPaused", "True").await?);
    near.remove().await?;
    pika::publish(&uri(far).await?, LATER, WAITING).await?;
    link_in_state(&again, LATER, "paused").await?;
    let of_far = Management::of(kubernetes, SECRET).await?;
    slowly("the messages wait at the source", || async {
        let queue: Value = serde_json::from_str(&of_far.get(&format!("/api/queues/%2F/{LATER}")).await?)?;
        ensure!(queue["messages_ready"] == WAITING && queue["consumers"] == 0, "{queue}");
        Ok(())
    })
    .await?;

    let pods = uids(&again).await?;
    again.spec["shovels"]["resumeAfterRestore"] = true.into();
    again.apply().await?;
    link_in_state(&again, LATER, "running").await?;
    let is_over =
        |status: &Value| status["conditions"].as_array()?.iter().all(|it| it["type"] != "LinksPaused").then_some(());
    again.until("LinksPaused is gone", is_over).await?;
    let found = pika::consume(&uri(&again).await?, LATER, WAITING).await?;
    ensure!(found == WAITING, "{found} of {WAITING} messages have arrived");
    ensure!(uids(&again).await? == pods, "resumeAfterRestore has restarted a member");
    Ok(())
}

async fn definitions(kubernetes: &Kubernetes) -> Result<Value> {
    let (user, namespace) = (kubernetes.secret(SECRET, "username").await?, &kubernetes.namespace);
    let uri =
        format!("amqps://{user}@{FAR}.{namespace}.svc?cacertfile={SECRET}/ca.crt&password_file={SECRET}/password");
    let queue = |name: &str| json!({ "vhost": "/", "name": name, "durable": true, "arguments": {} });
    let shovel = |name: &str| {
        let value = json!({ "src-uri": uri, "src-queue": name, "dest-uri": "amqp://", "dest-queue": name });
        json!({ "vhost": "/", "component": "shovel", "name": name, "value": value })
    };
    Ok(json!({ "queues": [queue(BUSY), queue(LATER)], "parameters": [shovel(BUSY), shovel(LATER)] }))
}

/// Waits until a link has this state, and returns its report.
async fn link_in_state(cluster: &Cluster, name: &str, state: &str) -> Result<Value> {
    let management = Management::of(&cluster.region, &format!("{}-default-user", cluster.name)).await?;
    slowly(&format!("the shovel {name} of {} is {state}", cluster.name), || async {
        let links: Vec<Value> = serde_json::from_str(&management.get("/api/links").await?)?;
        let link = links.into_iter().find(|link| link["name"] == name).context("it is not listed")?;
        ensure!(link["state"] == state, "{link}");
        Ok(link)
    })
    .await
}

/// Applies a cluster whose volumes support snapshots.
async fn create(kubernetes: &Kubernetes, name: &'static str, mut spec: Value) -> Result<Cluster> {
    spec["storage"] = json!({ "size": if name == AGAIN { "2Gi" } else { "1Gi" }, "storageClassName": "holdfast-csi" });
    let cluster = Cluster { region: kubernetes.clone(), name, spec };
    cluster.apply().await.map(|()| cluster)
}

async fn uri(cluster: &Cluster) -> Result<String> {
    let pods = cluster.region.broker_pods(cluster.name).await?;
    Ok(cluster.brokers().await?.uri(pods.first().context("a pod")?))
}

async fn uids(cluster: &Cluster) -> Result<Vec<String>> {
    Ok(cluster.region.broker_pods(cluster.name).await?.into_iter().map(|pod| pod.uid).collect())
}

async fn remove(kubernetes: &Kubernetes) -> Result<()> {
    for kind in ["mqb", "configmap"] {
        kubernetes.kubectl(&["delete", kind, OBJECT, "--ignore-not-found", "--wait=true", "--timeout=60s"]).await?;
    }
    for cluster in [AGAIN, NEAR, FAR] {
        install::remove_cluster(kubernetes, cluster, true).await?;
    }
    kubernetes.kubectl(&["delete", "volumesnapshot", "--all", "--wait=true", "--timeout=60s"]).await.map(drop)
}
