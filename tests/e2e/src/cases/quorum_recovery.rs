//! Deletes the disks of two of three members for good. The operator must recover the cluster from the third one by
//! itself.
//!
//! The third member is paused while the other two confirm more messages and lose their disks. The test therefore knows
//! which messages must be recovered, and which cannot be.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use crate::brokers::Brokers;
use crate::kubernetes::{Kubernetes, Pod, eventually};
use crate::ledger::{Ledger, MessageId};
use crate::producers_and_consumers::{Endpoints, Producer, declare_durable_queue, fixed_endpoints, take_all};
use crate::{clock, install, plugin, report};

use super::Context;

const CLUSTER: &str = "halved";
const QUEUE: &str = "orders";
/// `health.recoverAfterSeconds`, set to the minimum that the API allows.
const RECOVER_AFTER: Duration = Duration::from_secs(60);
/// Time limit for one step.
const STEP: Duration = Duration::from_secs(60);

/// Producer numbers: of messages that must be kept, that are lost, and that are published after the recovery.
const KEPT: u32 = 1;
const LOST: u32 = 2;
const NEW: u32 = 3;
/// Messages of each producer.
const MESSAGES: u64 = 2_000;

#[derive(Serialize)]
struct Report {
    kept: u64,
    lost: u64,
    recovered_s: f64,
    ready_s: f64,
}

/// Two of three members lose their disks, and no policy allows a recovery. A person must read what would be lost and
/// approve it. The test does this with `kubectl holdfast`.
pub(super) async fn approved(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    install::remove_cluster(kubernetes, CLUSTER, true).await?;
    let result = waits_for_approval(kubernetes).await;
    if result.is_err() {
        install::print_state_of(&kubernetes.namespace).await;
    }
    kubernetes.kubectl(&["delete", "mqrec", "--all"]).await?;
    let removed = install::remove_cluster(kubernetes, CLUSTER, true).await;
    result.and(removed)
}

async fn waits_for_approval(kubernetes: &Kubernetes) -> Result<()> {
    let manifest = install::three_member_cluster(CLUSTER)
        .replace("storage: {size: 1Gi}", "storage: {size: 1Gi, storageClassName: holdfast-csi}");
    install::cluster(kubernetes, CLUSTER, &manifest).await?;
    let brokers = Brokers::connect(kubernetes, CLUSTER).await?;
    let ledger = Arc::new(Ledger::default());
    declare_durable_queue(&brokers.endpoints(), QUEUE, STEP).await?;
    publish(KEPT, brokers.endpoints(), &ledger).await?;
    let left = brokers.leader_of(QUEUE).await?;
    let (lost, _): (Vec<Pod>, _) =
        kubernetes.broker_pods(CLUSTER).await?.into_iter().partition(|pod| pod.name != left.name);
    lose_disks(kubernetes, &lost).await?;
    kubernetes.wait_for_condition(CLUSTER, "Stalled", "True", STEP).await?;
    let screen = plugin::ends_with(3, kubernetes, &["status", CLUSTER]).await?;
    println!("{screen}");
    ensure!(screen.contains(&format!("//{QUEUE}: STOPPED")), "the status does not name the queue that has stopped");

    // Without a terminal to ask on, the plan is shown and nothing is approved.
    let shown = plugin::ends_with(4, kubernetes, &["recover", CLUSTER, "--timeout=2m", "--output=json"]).await?;
    let shown: Value = serde_json::from_str(&shown)?;
    let (recovery, plan) = (&shown["object"], &shown["object"]["status"]);
    println!("e2e: {}", shown["message"].as_str().unwrap_or_default());
    ensure!(plan["forecast"]["from"] == json!([left.name]) && recovery["spec"]["approve"].is_null(), "{recovery}");
    let hash = plan["planHash"].as_str().context("status.planHash")?;
    plugin::ends_with(1, kubernetes, &["recover", CLUSTER, "--approve=another"]).await?;
    let for_git = plugin::json(kubernetes, &["recover", CLUSTER, "--dry-run"]).await?;
    ensure!(for_git["spec"] == json!({ "approve": hash }), "the change for Git is {for_git}");
    let ended = plugin::json(kubernetes, &["recover", CLUSTER, "--approve", hash, "--timeout=2m"]).await?;
    let is_same = ended["object"]["metadata"]["uid"] == recovery["metadata"]["uid"];
    ensure!(is_same && ended["object"]["status"]["phase"] == "Completed", "{ended}");
    kubernetes.wait_for_condition(CLUSTER, "Ready", "True", STEP * 2).await?;
    take_all(brokers.endpoints(), QUEUE, &ledger, STEP).await;
    let verdict = ledger.verdict();
    ensure!(verdict.is_clean(), "the copy that was left had all messages: {verdict:?}");
    println!("e2e: recovered by approval: {verdict:?}");
    Ok(())
}

pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    install::remove_cluster(kubernetes, CLUSTER, true).await?;
    let result = goes_on(kubernetes).await;
    if result.is_err() {
        install::print_state_of(&kubernetes.namespace).await;
    }
    let removed = install::remove_cluster(kubernetes, CLUSTER, true).await;
    result.and(removed)
}

async fn goes_on(kubernetes: &Kubernetes) -> Result<()> {
    let manifest = install::three_member_cluster(CLUSTER)
        .replace("storage: {size: 1Gi}", "storage: {size: 1Gi, storageClassName: holdfast-csi}");
    let timeout = RECOVER_AFTER.as_secs();
    let manifest = format!("{manifest}  health: {{recoverAfterSeconds: {timeout}}}\n");
    install::cluster(kubernetes, CLUSTER, &manifest).await?;
    let brokers = Brokers::connect(kubernetes, CLUSTER).await?;
    let ledger = Arc::new(Ledger::default());
    declare_durable_queue(&brokers.endpoints(), QUEUE, STEP).await?;
    publish(KEPT, brokers.endpoints(), &ledger).await?;
    let left = brokers.leader_of(QUEUE).await?;
    let (lost, _): (Vec<Pod>, _) =
        kubernetes.broker_pods(CLUSTER).await?.into_iter().partition(|pod| pod.name != left.name);
    allow_recovery(&brokers, &left).await?;

    let alone_from = SystemTime::now();
    left.signal("STOP").await?;
    let done = async {
        publish(LOST, fixed_endpoints(lost.iter().map(|pod| brokers.uri(pod)).collect()), &ledger).await?;
        lose_disks(kubernetes, &lost).await
    }
    .await;
    // Kill the paused member even if the test has failed, so that the cluster can be removed.
    left.sigkill().await?;
    let lost_at = done?;
    tells_what_is_left(kubernetes, &left, &lost).await?;

    let message = recovered(kubernetes).await?;
    let recovered_s = lost_at.elapsed().as_secs_f64();
    println!("e2e: recovered {recovered_s:.1} s after the disks were lost: {message}");
    ensure!(lost_at.elapsed() >= RECOVER_AFTER, "it was recovered before health.recoverAfterSeconds had passed");
    names_the_loss(&message, &lost, alone_from).await?;
    kubernetes.wait_for_condition(CLUSTER, "Ready", "True", STEP).await?;
    let ready_s = lost_at.elapsed().as_secs_f64();
    for (id, pod) in (NEW..).zip(kubernetes.broker_pods(CLUSTER).await?) {
        publish(id, fixed_endpoints(vec![brokers.uri(&pod)]), &ledger).await?;
    }
    let lost = judge(&brokers, &ledger).await?;
    println!(
        "e2e: Ready {ready_s:.1} s after the disks were lost; what was confirmed without the third member is lost: {lost} messages"
    );
    report::write("recovery", &Report { kept: MESSAGES, lost, recovered_s, ready_s })
}

async fn publish(id: u32, endpoints: Endpoints, ledger: &Arc<Ledger>) -> Result<()> {
    let producer = Producer {
        id,
        member: 0,
        queue: QUEUE.to_owned(),
        total: MESSAGES,
        rate: 0,
        body_bytes: 1024,
        published: Arc::default(),
        connections: Arc::default(),
    };
    producer.run(endpoints, ledger.clone(), Instant::now() + STEP).await
}

/// Sets the policy, and waits until the remaining member applies it and all copies of the queue are equal.
async fn allow_recovery(brokers: &Brokers, left: &Pod) -> Result<()> {
    let definition = json!({ "ha-promote-on-failure": "always" });
    let policy = json!({ "pattern": "^orders$", "apply-to": "queues", "definition": definition });
    brokers.put(left, "/v1/policies/%2F/go-on", &policy).await?;
    eventually("the policy counts, and every copy has all messages", STEP, || async {
        let queues = brokers.admin(left, "/v1/queues").await?;
        ensure!(queues["queues"][0]["effectivePolicy"] == definition, "{queues}");
        let groups = brokers.admin(left, "/v1/groups").await?;
        let all = groups["groups"].as_array().context("groups")?;
        let group = all.iter().find(|group| group["queues"] == json!([format!("//{QUEUE}")])).context("its group")?;
        let whole = |replica: &&Value| replica["voter"] == true && replica["lag"] == 0;
        let replicas = group["replicas"].as_array().context("replicas")?;
        ensure!(replicas.iter().filter(whole).count() == 3, "{group}");
        Ok(())
    })
    .await
}

/// Deletes the pods with their volumes, and waits until no process uses the old disks. Returns the time at which the
/// deletion began.
async fn lose_disks(kubernetes: &Kubernetes, pods: &[Pod]) -> Result<Instant> {
    let began = Instant::now();
    let claims: Vec<String> = pods.iter().map(|pod| format!("pvc/data-{}", pod.name)).collect();
    let names: Vec<String> = pods.iter().map(|pod| format!("pod/{}", pod.name)).collect();
    // Delete the claims first. Each is then removed together with its pod, and the new pod gets a new claim.
    for (objects, how) in [(claims, &["--wait=false"][..]), (names, &["--wait=false", "--force", "--grace-period=0"])] {
        let objects: Vec<&str> = objects.iter().map(String::as_str).collect();
        kubernetes.kubectl(&[&["delete"], &objects[..], how].concat()).await?;
    }
    eventually("the brokers of the lost disks end", STEP, || async {
        let left: Vec<&str> =
            pods.iter().filter(|pod| !pod.process_ids("holdfast-broker").is_empty()).map(|p| p.name.as_str()).collect();
        ensure!(left.is_empty(), "{left:?} still run");
        Ok(())
    })
    .await?;
    Ok(began)
}

/// Checks that the condition names the lost disks and the remaining one before `health.recoverAfterSeconds` have
/// passed.
async fn tells_what_is_left(kubernetes: &Kubernetes, left: &Pod, lost: &[Pod]) -> Result<()> {
    let expected = format!("{} still has its data", left.name);
    eventually("the condition says what is lost and what is left", STEP, || async {
        let object = kubernetes.wait_for_condition(CLUSTER, "Stalled", "True", STEP).await?;
        let conditions = object["status"]["conditions"].as_array().context("conditions")?;
        let stalled = conditions.iter().find(|condition| condition["type"] == "Stalled").context("Stalled")?;
        let message = stalled["message"].as_str().unwrap_or_default();
        let names_all = lost.iter().all(|pod| message.contains(&pod.name));
        ensure!(stalled["reason"] == "DataLost" && names_all && message.contains(&expected), "{stalled}");
        Ok(())
    })
    .await
}

/// Waits until the operator has recovered the cluster, and returns its message from the status and the Event.
async fn recovered(kubernetes: &Kubernetes) -> Result<String> {
    let reason = "RecoveredByPolicy";
    let message = eventually("the operator recovers the cluster", RECOVER_AFTER + STEP, || async {
        let object = kubernetes.get(&["mqc", CLUSTER]).await?;
        let decisions = object["status"]["decisions"].as_array().cloned().unwrap_or_default();
        let done = decisions.iter().find(|decision| decision["reason"] == reason);
        let done = done.with_context(|| format!("decisions are {decisions:?}"))?;
        Ok(done["message"].as_str().unwrap_or_default().to_owned())
    })
    .await?;
    let selector = format!("--field-selector=involvedObject.name={CLUSTER},reason={reason}");
    let events = kubernetes.get(&["events", &selector]).await?;
    let says_so = |event: &Value| event["message"] == message.as_str();
    let is_told = events["items"].as_array().is_some_and(|events| events.iter().any(says_so));
    ensure!(is_told, "no Event says what the status does: {events}");
    Ok(message)
}

/// Checks that the message names the lost disks, the queue, and a time before which no message is lost.
async fn names_the_loss(message: &str, lost: &[Pod], alone_from: SystemTime) -> Result<()> {
    ensure!(lost.iter().all(|pod| message.contains(&pod.name)), "the lost disks are not all named: {message}");
    let (_, after) =
        message.split_once(&format!("{QUEUE} in / (after ")).context("the queue is not named as losing")?;
    let (after, _) = after.split_once(')').context("a time")?;
    let after = clock::parse(after).await?;
    ensure!(after <= alone_from, "more was lost than what was confirmed after that time: {message}");
    Ok(())
}

/// Consumes everything. Exactly the messages of producer `LOST` must be missing, because only the lost disks had them.
/// Returns the number of lost messages.
async fn judge(brokers: &Brokers, ledger: &Arc<Ledger>) -> Result<u64> {
    take_all(brokers.endpoints(), QUEUE, ledger, STEP).await;
    let mut missing = ledger.undelivered_since(Instant::now());
    missing.sort_unstable();
    let verdict = ledger.verdict();
    let expected: Vec<MessageId> = (1..=MESSAGES).map(|number| MessageId { producer: LOST, number }).collect();
    ensure!(missing == expected, "{} are missing, from {:?} on: {verdict:?}", missing.len(), missing.first());
    ensure!(verdict.duplicates == 0 && verdict.violations.is_empty(), "the ledger is not clean: {verdict:?}");
    Ok(verdict.lost)
}
