//! Creates new clusters from a backup: beside the original cluster, instead of it, and temporarily to verify the
//! backup. A damaged backup must be refused, with the name of the damaged file.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde_json::Value;

use super::{Context, backup};
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::install;
use crate::kubernetes::{Kubernetes, eventually};
use crate::ledger::Ledger;
use crate::producers_and_consumers::{declare_durable_queue, take_all};
use crate::{pika, report};

const CLUSTER: &str = "first";
pub(super) const AGAIN: &str = "again";
const RATE: u64 = 1_000;
/// Messages without a consumer before the backup.
const MESSAGES: u32 = 20_000;
/// Time limit for one step.
const STEP: Duration = Duration::from_secs(90);
/// Time limit for the load, which continues through the whole case.
const LIMIT: Duration = Duration::from_secs(700);
/// The consumer that runs during the backup pauses for this long after each message. It is then slower than the
/// producers. At the barrier, some messages wait in the queue and others are acknowledged.
const PAUSE: Duration = Duration::from_millis(2);
/// The zones of the original cluster, and of the restored one.
const ZONES: [&str; 2] = ["zone-1", "zone-2"];
const OTHER_ZONES: [&str; 2] = ["zone-3", "zone-2"];

#[derive(Default, Serialize)]
struct Report {
    messages: i64,
    bytes: i64,
    restored_ready_s: f64,
    verified_s: i64,
}

pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    remove(kubernetes).await?;
    let result = restored(kubernetes).await;
    if result.is_err() {
        install::print_state_of(&kubernetes.namespace).await;
    }
    let removed = remove(kubernetes).await;
    result.and(removed)
}

async fn restored(kubernetes: &Kubernetes) -> Result<()> {
    let manifest = install::three_member_cluster(CLUSTER)
        .replace("storage: {size: 1Gi}", "storage: {size: 1Gi, storageClassName: holdfast-csi}");
    let manifest = format!("{manifest}  placement: {{zones: [{}]}}\n", ZONES.join(", "));
    install::cluster(kubernetes, CLUSTER, &manifest).await?;
    let brokers = Brokers::connect(kubernetes, CLUSTER).await?;
    let pods = kubernetes.broker_pods(CLUSTER).await?;
    pika::publish(&brokers.uri(&pods[0]), "waiting", MESSAGES).await?;
    declare_durable_queue(&brokers.endpoints(), "busy", STEP).await?;
    let mut load = Load::publish(&brokers, "busy", 3, RATE * LIMIT.as_secs(), RATE, LIMIT);
    load.wait_for_published(RATE * 3, STEP).await?;
    load.consume_slowly(&brokers, "busy", PAUSE);
    load.wait_for_published(RATE * 5, STEP).await?;
    kubernetes.apply(&backup("torn", "holdfast-torn")).await?;
    let torn = ended(kubernetes, "mqb/torn").await?;
    ensure!(torn["phase"] == "Completed", "the backup is {torn}");
    let busy = Busy { ledger: load.ledger.clone(), barrier: backup::barrier(&torn).await? };
    let mut report = Report::default();
    (report.messages, report.bytes) = (number(&torn["totals"]["messages"]), number(&torn["totals"]["bytes"]));

    // Restore beside the original cluster, which continues under load.
    let took = install::cluster(kubernetes, AGAIN, &from_backup("backup: {name: torn}")).await?;
    report.restored_ready_s = took.as_secs_f64();
    println!("e2e: {} messages restored, Ready after {:.1} s", report.messages, report.restored_ready_s);
    is_another(kubernetes).await?;
    is_elsewhere(kubernetes, &torn).await?;
    has_all(kubernetes, MESSAGES).await?;
    let found = busy.is_as_it_was(kubernetes).await?;
    ensure!(
        report.messages == i64::from(MESSAGES) + found,
        "the backup speaks of {} messages, and there are {MESSAGES} and {found}",
        report.messages
    );
    install::remove_cluster(kubernetes, AGAIN, true).await?;
    load.consume(&brokers, "busy", 3);
    let left = pika::consume(&brokers.uri(&kubernetes.broker_pods(CLUSTER).await?[0]), "waiting", MESSAGES).await?;
    ensure!(
        left == MESSAGES,
        "the original has {left} of {MESSAGES} messages: what the copy's clients took was the copy's"
    );

    pika::publish(&brokers.uri(&kubernetes.broker_pods(CLUSTER).await?[0]), "waiting", MESSAGES).await?;
    report.verified_s = proven(kubernetes).await?;
    println!("e2e: a backup was proven by restoring it within {} s", report.verified_s);
    let verdict = load.finish_early().await?;
    ensure!(verdict.is_clean(), "the original's ledger is not clean: {verdict:?}");
    println!("e2e: {} messages confirmed by the original meanwhile, none lost", verdict.confirmed);

    all_but_snapshots_lost(kubernetes, &torn, &busy).await?;
    report::write("restore", &report)
}

/// Deletes everything except the snapshots, even the MessageQueueBackup, and creates a cluster from the snapshots.
async fn all_but_snapshots_lost(kubernetes: &Kubernetes, torn: &Value, busy: &Busy) -> Result<()> {
    let snapshots: Vec<&str> =
        torn["snapshots"].as_array().context("snapshots")?.iter().filter_map(|s| s["name"].as_str()).collect();
    install::remove_cluster(kubernetes, CLUSTER, true).await?;
    kubernetes.kubectl(&["delete", "mqb", "torn", "--cascade=orphan", "--wait=true"]).await?;
    let source = format!("volumeSnapshots: [{}]", snapshots.join(", "));
    install::cluster(kubernetes, AGAIN, &from_backup(&source)).await?;
    let brokers = Brokers::connect(kubernetes, AGAIN).await?;
    declare_durable_queue(&brokers.endpoints(), "new", STEP).await?;
    let load = Load::start(&brokers, "new", OTHER_ZONES.len(), RATE * LIMIT.as_secs(), RATE, LIMIT);
    load.wait_for_published(RATE, STEP).await?;
    has_all(kubernetes, MESSAGES).await?;
    busy.is_as_it_was(kubernetes).await?;
    let verdict = load.finish_early().await?;
    ensure!(verdict.is_clean(), "the ledger of the cluster that was restored is not clean: {verdict:?}");
    println!("e2e: with nothing left but {} snapshots, all {MESSAGES} messages are back", snapshots.len());
    Ok(())
}

/// Verifies an intact backup, and one in which a byte of every copy is changed. The second one must fail with the name
/// of the file. Neither may leave a cluster behind.
async fn proven(kubernetes: &Kubernetes) -> Result<i64> {
    kubernetes
        .apply(
            "apiVersion: snapshot.storage.k8s.io/v1\nkind: VolumeSnapshotClass\nmetadata: {name: damaging, labels: {case: restore}}\n\
             driver: csi.holdfast.dev\ndeletionPolicy: Delete\nparameters: {mode: atomic, fault: flip-byte, faultFile: identity-1}\n",
        )
        .await?;
    let mut seconds = 0;
    for (name, class, result) in [("proven", "holdfast-atomic", "Verified"), ("damaged", "damaging", "Damaged")] {
        let manifest = format!("{}  verification: {{deadlineSeconds: 120}}\n", backup(name, class));
        kubernetes.apply(&manifest).await?;
        let backed_up = ended(kubernetes, &format!("mqb/{name}")).await?;
        let verification = eventually(&format!("backup {name} is looked at"), STEP * 2, || async {
            let verification = kubernetes.get(&["mqb", name]).await?["status"]["verification"].clone();
            ensure!(verification["endedAt"].is_string(), "{verification}");
            Ok(verification)
        })
        .await?;
        println!("e2e: {name}: {verification}");
        ensure!(verification["result"] == result, "it should be {result}: {verification}");
        let message = verification["message"].as_str().unwrap_or_default();
        ensure!(result == "Verified" || message.contains("identity-1"), "the damaged file is not named: {message}");
        if result == "Verified" {
            let messages = number(&backed_up["totals"]["messages"]);
            ensure!(messages >= i64::from(MESSAGES), "the backup is {backed_up}");
            ensure!(number(&verification["messages"]) == messages, "there were {messages} messages: {verification}");
            seconds = number(&verification["seconds"]);
        }
        let cluster = verification["cluster"].as_str().context("a cluster")?.to_owned();
        eventually(&format!("cluster {cluster} is gone"), STEP, || async {
            let left = kubernetes.kubectl(&["get", "mqc,pod", "--output=name"]).await?;
            ensure!(!left.contains(&cluster), "{left}");
            Ok(())
        })
        .await?;
    }
    Ok(seconds)
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or_default()
}

/// Checks that the restored cluster has its own id, and knows none of the original's members.
async fn is_another(kubernetes: &Kubernetes) -> Result<()> {
    let (first, again) = (kubernetes.get(&["mqc", CLUSTER]).await?, kubernetes.get(&["mqc", AGAIN]).await?);
    let id = |cluster: &Value| cluster["status"]["clusterID"].as_str().map(str::to_owned);
    ensure!(id(&first).is_some() && id(&first) != id(&again), "both are cluster {:?}", id(&first));
    ensure!(again["status"]["restore"]["completedAt"].is_string(), "{}", again["status"]);
    let brokers = Brokers::connect(kubernetes, AGAIN).await?;
    let pods = kubernetes.broker_pods(AGAIN).await?;
    let members = brokers.admin(&pods[0], "/v1/members").await?.to_string();
    ensure!(!members.contains("first-0-0"), "the copy knows the original's members: {members}");
    Ok(())
}

/// Checks that the restored members are in the zones of their own spec. One of these zones has none of the original
/// volumes.
async fn is_elsewhere(kubernetes: &Kubernetes, torn: &Value) -> Result<()> {
    let nodes = kubernetes.get(&["nodes"]).await?;
    let nodes = nodes["items"].as_array().context("a list of nodes")?;
    let zone_of = |name: &str| {
        let node = nodes.iter().find(|node| node["metadata"]["name"] == name)?;
        node["metadata"]["labels"]["topology.kubernetes.io/zone"].as_str()
    };
    let pods = kubernetes.broker_pods(AGAIN).await?;
    let zones: BTreeSet<&str> = pods.iter().filter_map(|pod| zone_of(&pod.node)).collect();
    let snapshots = torn["snapshots"].as_array().context("snapshots")?;
    let cut: BTreeSet<&str> = snapshots.iter().filter_map(|snapshot| snapshot["zone"].as_str()).collect();
    println!("e2e: volumes of {cut:?} were restored in {zones:?}");
    ensure!(cut == BTreeSet::from(ZONES), "snapshots are of {cut:?}");
    ensure!(zones == BTreeSet::from(OTHER_ZONES), "the copy is in {zones:?}");
    Ok(())
}

/// A queue with producers and consumers during the backup, and the barrier on the ledger's clock.
pub(super) struct Busy {
    pub ledger: Arc<Ledger>,
    pub barrier: (Instant, Instant),
}

impl Busy {
    /// Consumes the whole queue from the restored cluster. It must have the messages that were confirmed before the
    /// barrier, and none that were sent after it or acknowledged before it. Returns the number of messages.
    pub async fn is_as_it_was(&self, kubernetes: &Kubernetes) -> Result<i64> {
        let (from, to) = self.barrier;
        let copy = Arc::new(self.ledger.of_a_copy(from, to));
        let (waited, acked) = (copy.confirmed_count(), copy.acked_count());
        ensure!(
            waited > 0 && acked > 0,
            "before the barrier {waited} messages were confirmed and waited, {acked} were acked"
        );
        let brokers = Brokers::connect(kubernetes, AGAIN).await?;
        take_all(brokers.endpoints(), "busy", &copy, STEP).await;
        let verdict = copy.verdict();
        println!(
            "e2e: of the queue that was at work, the copy must have {waited} messages and not {acked}: {verdict:?}"
        );
        ensure!(verdict.is_clean(), "it is not what the barrier cut: {verdict:?}");
        Ok(i64::try_from(verdict.consumed)?)
    }
}

async fn has_all(kubernetes: &Kubernetes, count: u32) -> Result<()> {
    let brokers = Brokers::connect(kubernetes, AGAIN).await?;
    let pods = kubernetes.broker_pods(AGAIN).await?;
    // Consume through the member that joined last. The messages were restored to the first one.
    let last = pods.last().context("a pod")?;
    let found = pika::consume(&brokers.uri(last), "waiting", count).await?;
    ensure!(found == count, "{found} of {count} messages were restored");
    Ok(())
}

/// Waits until a backup or restore (`mqb/NAME`, `mqrs/NAME`) is complete or has failed, and returns its status.
pub(super) async fn ended(kubernetes: &Kubernetes, object: &str) -> Result<Value> {
    let end = Instant::now() + STEP * 2;
    loop {
        let status = kubernetes.get(&[object]).await?["status"].clone();
        if matches!(status["phase"].as_str(), Some("Completed" | "Failed")) {
            return Ok(status);
        }
        ensure!(Instant::now() < end, "{object} does not end: {status}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

fn backup(name: &str, class: &str) -> String {
    format!(
        "apiVersion: holdfast.dev/v1alpha1\nkind: MessageQueueBackup\nmetadata: {{name: {name}}}\nspec:\n  \
         cluster: {{name: {CLUSTER}}}\n  volumeSnapshot: {{className: {class}, holdUntil: ReadyToUse}}\n"
    )
}

/// The restored cluster has another size and other zones than the original.
fn from_backup(source: &str) -> String {
    format!(
        "apiVersion: holdfast.dev/v1alpha1\nkind: MessageQueueCluster\nmetadata: {{name: {AGAIN}}}\nspec:\n  members: 2\n  \
         storage: {{size: 2Gi, storageClassName: holdfast-csi}}\n  placement: {{zones: [{}]}}\n  \
         bootstrap: {{recovery: {{{source}}}}}\n",
        OTHER_ZONES.join(", ")
    )
}

async fn remove(kubernetes: &Kubernetes) -> Result<()> {
    kubernetes.kubectl(&["delete", "mqb", "--all", "--wait=true", "--timeout=60s"]).await?;
    for cluster in [AGAIN, CLUSTER] {
        install::remove_cluster(kubernetes, cluster, true).await?;
    }
    kubernetes.kubectl(&["delete", "volumesnapshot", "--all", "--wait=true", "--timeout=60s"]).await?;
    let class = ["delete", "volumesnapshotclass", "--selector=case=restore", "--wait=true", "--timeout=30s"];
    kubernetes.kubectl(&class).await.map(drop)
}
