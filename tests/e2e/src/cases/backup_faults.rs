//! Failures around a backup: no snapshot class, a driver that hangs, damaged snapshots, a Kubernetes without snapshots,
//! and an operator that is killed at each step. Publishers must continue, and no files or snapshots may be left over.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use super::Context;
use super::backup::{self, CLUSTER, nothing_is_held};
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::install::{OPERATOR_NAMESPACE, leading_operator};
use crate::kubernetes::{Kubernetes, eventually};
use crate::pika;
use crate::producers_and_consumers::declare_durable_queue;

const RATE: u64 = 1_000;
const MESSAGES: u32 = 2_000;
/// Time limit for one step. The operator's Lease lasts 15 s.
const STEP: Duration = Duration::from_secs(90);
const LOOK: Duration = Duration::from_millis(50);
/// Time limit of the backup whose driver hangs, in seconds.
const DEADLINE: u64 = 15;
/// Limit for the time without a confirm while a driver hangs. It is generous, because the machine itself may cause
/// pauses.
const GAP: Duration = Duration::from_secs(3);
const SNAPSHOTS: &str = "volumesnapshots.snapshot.storage.k8s.io";

/// Time limit for the load, which continues through the whole case.
const LIMIT: Duration = Duration::from_secs(1_100);

/// The steps at which the operator is killed. It may take up to `ROUNDS` backups to hit a step.
const KILLS: [Step; 6] = [Step::Barrier, Step::Manifest, Step::Cutting, Step::Waiting, Step::Release, Step::Finishing];
const ROUNDS: u32 = 3;
/// The operator's process is stopped during each check of the backup's step. In between, it runs for this long, which
/// is shorter than any step.
const SLICE: Duration = Duration::from_millis(5);
/// On a slow machine it runs for this share of a check's time instead. Otherwise it would get too little CPU to renew its
/// Lease, and would exit.
const MIN_RUNNING_SHARE: f64 = 0.1;

pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    remove(kubernetes).await?;
    let result = faults(kubernetes).await;
    let removed = remove(kubernetes).await;
    result.and(removed)
}

async fn faults(kubernetes: &Kubernetes) -> Result<()> {
    kubernetes.apply(&classes("hang")).await?;
    let brokers = backup::cluster(kubernetes, "1Gi").await?;
    let pods = kubernetes.broker_pods(CLUSTER).await?;
    pika::publish(&brokers.uri(&pods[0]), "waiting", MESSAGES).await?;
    declare_durable_queue(&brokers.endpoints(), "busy", STEP).await?;
    let load = Load::start(&brokers, "busy", 3, RATE * 1_000, RATE, LIMIT);
    load.wait_for_published(RATE * 3, STEP).await?;

    no_class(kubernetes, &brokers).await?;
    hung(kubernetes, &brokers, &load).await?;
    for step in KILLS {
        operator_dies_at(kubernetes, &brokers, step).await?;
    }
    for (class, what) in [("e2e-truncating", "truncated"), ("e2e-deleting", "missing")] {
        damaged(kubernetes, class, what).await?;
    }
    no_snapshots(kubernetes, &brokers).await?;
    let verdict = load.finish_early().await?;
    ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
    println!("e2e: {} messages confirmed meanwhile, none lost", verdict.confirmed);
    Ok(())
}

async fn no_class(kubernetes: &Kubernetes, brokers: &Brokers) -> Result<()> {
    let manifest = backup::backup("no-class", "absent") + "  deadlineSeconds: 10\n";
    kubernetes.apply(&manifest).await?;
    let failed = ended(kubernetes, "no-class").await?;
    let why = failure(&failed)?;
    ensure!(why.contains("SnapshotClassMissing") && why.contains("absent"), "{why}");
    ensure!(failed["barrier"].is_null(), "brokers were asked: {failed}");
    nothing_is_held(kubernetes, brokers).await?;
    println!("e2e: no class: {why}");
    Ok(())
}

async fn hung(kubernetes: &Kubernetes, brokers: &Brokers, load: &Load) -> Result<()> {
    let began = Instant::now();
    let manifest = backup::backup("hung", "e2e-fault") + &format!("  deadlineSeconds: {DEADLINE}\n");
    kubernetes.apply(&manifest).await?;
    let failed = ended(kubernetes, "hung").await?;
    let took = began.elapsed();
    let why = failure(&failed)?;
    ensure!(why.contains("DeadlineExceeded") && why.contains("VolumeSnapshot hung-1-0"), "{why}");
    ensure!(took <= Duration::from_secs(DEADLINE + 10), "it failed after {took:?}");
    nothing_is_held(kubernetes, brokers).await?;
    // Delete the backup while the driver still hangs. Only the snapshots may have to wait for the driver.
    kubernetes.kubectl(&["delete", "mqb", "hung", "--wait=true", "--timeout=15s"]).await?;
    let gap = load.ledger.longest_confirm_gap(began, took, &[0, 1, 2]);
    println!("e2e: a hung driver: {why}; after {:.1} s, the longest gap of confirms {gap:?}", took.as_secs_f64());
    ensure!(gap <= GAP, "a publisher was without a confirm for {gap:?}");
    heal(kubernetes).await?;
    no_snapshot_is_left(kubernetes).await
}

/// Kills the operator while the backup is at this step. The next operator must complete the backup.
async fn operator_dies_at(kubernetes: &Kubernetes, brokers: &Brokers, step: Step) -> Result<()> {
    for round in 1..=ROUNDS {
        let name = format!("killed-{round}-{step:?}").to_lowercase();
        let operator = Operator::find().await?;
        kubernetes.apply(&backup::backup(&name, "holdfast-torn")).await?;
        let hit = operator.kill_at(step, kubernetes, brokers, &name).await?;
        let began = Instant::now();
        let last = ended(kubernetes, &name).await?;
        let took = began.elapsed();
        ensure!(last["phase"] == "Completed", "{name} is not complete: {last}");
        let snapshots = last["snapshots"].as_array().cloned().unwrap_or_default();
        let ready = snapshots.iter().all(|snapshot| snapshot["readyToUse"] == true);
        ensure!(snapshots.len() >= 2 && ready, "{name} is complete with {snapshots:?}");
        eventually("nothing is held", STEP, || nothing_is_held(kubernetes, brokers)).await?;
        kubernetes.kubectl(&["delete", "mqb", &name, "--wait=true", "--timeout=30s"]).await?;
        // Snapshots of failed attempts must be gone too.
        no_snapshot_is_left(kubernetes).await?;
        if hit {
            println!(
                "e2e: killed at {step:?}: complete in try {}, {:.1} s later; failures: {}",
                last["attempt"],
                took.as_secs_f64(),
                last["failures"]
            );
            return Ok(());
        }
        println!("e2e: {name} was beyond that step before the operator could be killed");
    }
    bail!("in {ROUNDS} backups the operator could not be killed at {step:?}")
}

/// The steps of a backup, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Pending,
    /// The brokers are asked for the barrier, and hold no files yet.
    Barrier,
    /// The brokers hold files and write the manifest, and the operator does not know it yet.
    Manifest,
    Cutting,
    /// Every snapshot is taken. The storage copies while the files are held.
    Waiting,
    /// Every copy is complete, and the files are still held.
    Release,
    /// The files are released, and the backup only has to be marked as complete.
    Finishing,
    Completed,
}

impl Step {
    fn of(status: &Value, held: usize) -> Result<Self> {
        let snapshots = status["snapshots"].as_array().map_or(&[][..], Vec::as_slice);
        let is_cut = !snapshots.is_empty() && snapshots.iter().all(|one| one["creationTime"].is_string());
        Ok(match status["phase"].as_str() {
            None | Some("Pending") => Self::Pending,
            Some("Barrier") if held == 0 => Self::Barrier,
            Some("Barrier") => Self::Manifest,
            Some("Cutting") if !is_cut => Self::Cutting,
            Some("Cutting") => Self::Waiting,
            Some("Finishing") if status["barrier"]["releasedAt"].is_null() => Self::Release,
            Some("Finishing") => Self::Finishing,
            Some("Completed") => Self::Completed,
            _ => bail!("the backup is {status}"),
        })
    }
}

/// Makes a backup with a class whose driver damages a file in each snapshot. The verification must find this.
async fn damaged(kubernetes: &Kubernetes, class: &str, what: &str) -> Result<()> {
    kubernetes.apply(&(backup::backup(what, class) + "  verification: {deadlineSeconds: 120}\n")).await?;
    let complete = ended(kubernetes, what).await?;
    ensure!(complete["phase"] == "Completed", "{complete}");
    let verification = eventually(&format!("backup {what} is looked at"), STEP * 2, || async {
        let verification = status(kubernetes, what).await?["verification"].clone();
        ensure!(verification["endedAt"].is_string(), "{verification}");
        Ok(verification)
    })
    .await?;
    println!("e2e: {class}: {verification}");
    let message = verification["message"].as_str().unwrap_or_default();
    ensure!(verification["result"] == "Damaged", "{verification}");
    ensure!(message.contains("identity-1") && message.contains(what), "not said which file is {what}: {message}");
    kubernetes.kubectl(&["delete", "mqb", what, "--wait=true", "--timeout=60s"]).await.map(drop)
}

/// Removes the VolumeSnapshot kind from Kubernetes, and adds it again. Backups must then work as before.
async fn no_snapshots(kubernetes: &Kubernetes, brokers: &Brokers) -> Result<()> {
    no_snapshot_is_left(kubernetes).await?;
    let mut definition = kubernetes.get(&["crd", SNAPSHOTS]).await?;
    if let Some(object) = definition.as_object_mut() {
        object.remove("status");
    }
    let annotations = definition["metadata"]["annotations"].clone();
    definition["metadata"] = serde_json::json!({ "name": SNAPSHOTS, "annotations": annotations });
    kubernetes.kubectl(&["delete", "crd", SNAPSHOTS, "--wait=true", "--timeout=30s"]).await?;
    let outcome = async {
        kubernetes.apply(&(backup::backup("no-kind", "holdfast-atomic") + "  deadlineSeconds: 10\n")).await?;
        let failed = ended(kubernetes, "no-kind").await?;
        let why = failure(&failed)?;
        ensure!(why.contains("SnapshotsNotInstalled") && why.contains("install the snapshot CRDs"), "{why}");
        println!("e2e: no kind: {why}");
        nothing_is_held(kubernetes, brokers).await
    }
    .await;
    // Add the kind again even if the test has failed, for the following cases.
    kubernetes.apply(&definition.to_string()).await?;
    outcome?;
    kubernetes.kubectl(&["wait", "crd", SNAPSHOTS, "--for=condition=Established", "--timeout=30s"]).await?;
    let began = Instant::now();
    kubernetes.apply(&backup::backup("again", "holdfast-atomic")).await?;
    let complete = ended(kubernetes, "again").await?;
    ensure!(complete["phase"] == "Completed", "{complete}");
    println!("e2e: with the kind again, a backup is complete after {:.1} s", began.elapsed().as_secs_f64());
    Ok(())
}

struct Operator {
    kubernetes: Kubernetes,
    pod: String,
    process: u32,
}

impl Operator {
    /// Finds the operator process that holds the Lease.
    async fn find() -> Result<Self> {
        let kubernetes = Kubernetes { namespace: OPERATOR_NAMESPACE.to_owned() };
        let (pod, process) = eventually("an operator's process", STEP, || async {
            let pod = kubernetes.pod(&leading_operator(&kubernetes).await?).await?;
            match (pod.ready, pod.terminating, pod.process_ids("holdfast-operator").first()) {
                (true, false, Some(process)) => Ok((pod.name.clone(), *process)),
                _ => bail!("{} is not ready", pod.name),
            }
        })
        .await?;
        Ok(Self { kubernetes, pod, process })
    }

    /// Kills the operator at this step of a backup. Returns false if the backup had already passed the step. The
    /// operator's process is stopped during each check, so the step cannot change before the kill.
    async fn kill_at(&self, step: Step, kubernetes: &Kubernetes, brokers: &Brokers, backup: &str) -> Result<bool> {
        let end = Instant::now() + STEP;
        loop {
            self.signal("STOP").await?;
            let stopped = Instant::now();
            let seen = async {
                let status = status(kubernetes, backup).await?;
                let holds_matter = step <= Step::Manifest && status["phase"] == "Barrier";
                Step::of(&status, if holds_matter { held(kubernetes, brokers).await? } else { 0 })
            }
            .await;
            if seen.as_ref().is_ok_and(|seen| *seen == step) {
                self.kill().await?;
                return Ok(true);
            }
            self.signal("CONT").await?;
            if seen? > step {
                return Ok(false);
            }
            ensure!(Instant::now() < end, "{backup} does not come to {step:?}");
            tokio::time::sleep(SLICE.max(stopped.elapsed().mul_f64(MIN_RUNNING_SHARE))).await;
        }
    }

    async fn signal(&self, signal: &str) -> Result<()> {
        crate::kubernetes::run("kill", &[&format!("-{signal}"), &self.process.to_string()], None).await.map(drop)
    }

    /// Sends SIGKILL, and deletes the pod. Kubelet would delay a restart of the container, but a new pod starts at
    /// once.
    async fn kill(&self) -> Result<()> {
        self.signal("KILL").await?;
        let args = ["delete", "pod", &self.pod, "--grace-period=0", "--force", "--wait=false"];
        self.kubernetes.kubectl(&args).await.map(drop)
    }
}

async fn status(kubernetes: &Kubernetes, name: &str) -> Result<Value> {
    Ok(kubernetes.get(&["mqb", name]).await?["status"].clone())
}

/// Waits until the backup is complete or has failed, and returns its status.
async fn ended(kubernetes: &Kubernetes, name: &str) -> Result<Value> {
    let end = Instant::now() + STEP;
    loop {
        let status = status(kubernetes, name).await?;
        if matches!(status["phase"].as_str(), Some("Completed" | "Failed")) {
            return Ok(status);
        }
        ensure!(Instant::now() < end, "backup {name} does not end: {status}");
        tokio::time::sleep(LOOK).await;
    }
}

/// Returns the reason why a backup failed. If it did not fail, this is an error.
fn failure(status: &Value) -> Result<String> {
    ensure!(status["phase"] == "Failed", "it did not fail: {status}");
    Ok(status["failures"][0].as_str().context("no reason")?.to_owned())
}

async fn held(kubernetes: &Kubernetes, brokers: &Brokers) -> Result<usize> {
    let pods = kubernetes.broker_pods(CLUSTER).await?;
    let holds = brokers.admin(pods.first().context("a pod")?, "/v1/backup/barriers").await?;
    Ok(holds["holds"].as_array().map_or(0, Vec::len))
}

async fn no_snapshot_is_left(kubernetes: &Kubernetes) -> Result<()> {
    eventually("no snapshot is left", STEP, || async {
        let left = kubernetes.kubectl(&["get", "volumesnapshots,volumesnapshotcontents", "--output=name"]).await?;
        ensure!(left.trim().is_empty(), "{left}");
        Ok(())
    })
    .await
}

/// The snapshot classes of this case. The driver has `fault` with the first one, and damages a file in each snapshot
/// with the others.
fn classes(fault: &str) -> String {
    let class = |name: &str, parameters: &str| {
        format!(
            "---\napiVersion: snapshot.storage.k8s.io/v1\nkind: VolumeSnapshotClass\n\
             metadata: {{name: {name}, labels: {{case: backup-faults}}}}\n\
             driver: csi.holdfast.dev\ndeletionPolicy: Delete\nparameters: {{{parameters}}}\n"
        )
    };
    class("e2e-fault", &format!("fault: {fault}"))
        + &class("e2e-truncating", "fault: truncate-file, faultFile: identity-1")
        + &class("e2e-deleting", "fault: delete-file, faultFile: identity-1")
}

/// Ends the driver's fault. The parameters of a class cannot be changed, so a new class with the same name replaces it.
/// The csi-snapshotter reads the class again for each attempt.
async fn heal(kubernetes: &Kubernetes) -> Result<()> {
    kubernetes.kubectl(&["delete", "volumesnapshotclass", "e2e-fault", "--ignore-not-found"]).await?;
    kubernetes.apply(&classes("none")).await.map(drop)
}

async fn remove(kubernetes: &Kubernetes) -> Result<()> {
    heal(kubernetes).await?;
    backup::remove(kubernetes).await?;
    no_snapshot_is_left(kubernetes).await?;
    let classes = ["delete", "volumesnapshotclass", "--selector=case=backup-faults", "--wait=true", "--timeout=30s"];
    kubernetes.kubectl(&classes).await.map(drop)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_backup_step_follows_from_its_status_and_the_holds() {
        let cut = json!([{ "creationTime": "2026-12-18T01:00:00Z" }]);
        let steps = [
            (json!({}), 0, Step::Pending),
            (json!({ "phase": "Barrier" }), 0, Step::Barrier),
            (json!({ "phase": "Barrier" }), 1, Step::Manifest),
            (json!({ "phase": "Cutting", "snapshots": [{}] }), 1, Step::Cutting),
            (json!({ "phase": "Cutting", "snapshots": cut }), 1, Step::Waiting),
            (json!({ "phase": "Finishing", "barrier": {} }), 1, Step::Release),
            (json!({ "phase": "Finishing", "barrier": { "releasedAt": "…" } }), 0, Step::Finishing),
            (json!({ "phase": "Completed" }), 0, Step::Completed),
        ];
        for (status, held, step) in &steps {
            assert_eq!(Step::of(status, *held).expect("a step"), *step, "{status}");
        }
        assert!(steps.is_sorted_by_key(|(_, _, step)| *step));
        assert!(Step::of(&json!({ "phase": "Failed" }), 0).is_err());
    }
}
