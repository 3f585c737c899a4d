//! Backs up a cluster under load, with a storage that copies live files slowly. The backups are restored, read and
//! damaged.

use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail, ensure};
use serde::Serialize;
use serde_json::Value;
use tokio::task::JoinHandle;

use super::Context;
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::install::{self, OPERATOR_NAMESPACE};
use crate::kubernetes::{Kubernetes, Pod, eventually};
use crate::producers_and_consumers::declare_durable_queue;
use crate::{clock, pika, report};

pub(super) const CLUSTER: &str = "kept";
const RATE: u64 = 1_000;
/// Messages without a consumer, which every backup contains.
const MESSAGES: u32 = 2_000;
/// Time limit for one step.
const STEP: Duration = Duration::from_secs(60);
/// Factors by which the latency of confirms may grow: during a backup with atomic snapshots, and during one with torn
/// snapshots. For a torn snapshot, the storage copies the live files one after the other, which keeps the disk busy.
const P99_TIMES: [u32; 2] = [2, 5];
/// Target for the time that files are held after the last snapshot was taken. The test itself causes up to 250 ms of
/// it, because it asks the brokers one after the other.
const HELD: Duration = Duration::from_millis(1_250);
/// The inaccuracy of the barrier's time: brokers report whole milliseconds, and clocks may be adjusted during a backup.
const CLOCKS: Duration = Duration::from_millis(5);
const LOOK: Duration = Duration::from_millis(200);
/// The time between two checks of the files that a broker holds.
const FINE_LOOK: Duration = Duration::from_millis(50);
const HOLDS: &str = "/v1/backup/barriers";

#[derive(Default, Serialize)]
struct Report {
    pause_ms: Vec<i64>,
    cut_to_released_ms: Vec<i64>,
    p99_before_ms: u128,
    p99_atomic_ms: u128,
    p99_torn_ms: u128,
    messages: i64,
}

pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    remove(kubernetes).await?;
    let result = backed_up(kubernetes).await;
    let removed = remove(kubernetes).await;
    result.and(removed)
}

async fn backed_up(kubernetes: &Kubernetes) -> Result<()> {
    let brokers = cluster(kubernetes, "1Gi").await?;
    let pods = kubernetes.broker_pods(CLUSTER).await?;
    pika::publish(&brokers.uri(&pods[0]), "waiting", MESSAGES).await?;
    declare_durable_queue(&brokers.endpoints(), "busy", STEP).await?;
    let load = Load::start(&brokers, "busy", 3, RATE * 800, RATE, Duration::from_secs(900));
    load.wait_for_published(RATE * 5, STEP).await?;
    let before = p99_while_looked_at(&brokers, &pods, &load).await?;
    let mut report = Report { p99_before_ms: before, ..Report::default() };

    // A missing snapshot class is reported before any broker is involved.
    kubernetes.apply(&backup("no-class", "absent")).await?;
    eventually("the missing class is named", STEP, || async {
        let reason = ready(kubernetes, "no-class").await?.1;
        ensure!(reason == "SnapshotClassMissing", "the reason is {reason}");
        Ok(())
    })
    .await?;
    kubernetes.kubectl(&["delete", "mqb", "no-class", "--wait=true"]).await?;

    let began = Instant::now();
    let atomic = completed(&brokers, "atomic", "holdfast-atomic", false).await?;
    note(&mut report, &atomic)?;
    report.p99_atomic_ms = load.p99_since(began)?.as_millis();
    let began = Instant::now();
    let torn = completed(&brokers, "torn", "holdfast-torn", true).await?;
    note(&mut report, &torn)?;
    report.p99_torn_ms = load.p99_since(began)?.as_millis();
    nothing_is_held(kubernetes, &brokers).await?;

    let image = kubernetes.get(&["mqc", CLUSTER]).await?["status"]["image"].as_str().context("an image")?.to_owned();
    for (name, status) in [("atomic", &atomic), ("torn", &torn)] {
        reads_back(kubernetes, name, status, &image).await?;
    }
    let verdict = load.finish_early().await?;
    ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
    println!("{}", kubernetes.kubectl(&["get", "mqb", "-o", "wide"]).await?);
    println!(
        "e2e: confirms stood still for {:?} ms; holds ended {:?} ms after the last cut",
        report.pause_ms, report.cut_to_released_ms
    );
    report::write("backup", &report)?;
    compare(&report);
    Ok(())
}

fn compare(report: &Report) {
    let millis = |ms: u128| Duration::from_millis(u64::try_from(ms).unwrap_or(u64::MAX));
    let (before, [atomic, torn]) = (millis(report.p99_before_ms), P99_TIMES);
    report::compare_with_before(
        "p99 of confirms during the atomic backup",
        before,
        millis(report.p99_atomic_ms),
        atomic,
    );
    report::compare_with_before("p99 of confirms during the torn backup", before, millis(report.p99_torn_ms), torn);
    // Compare only the first backup. During the second one, the operator is killed, and the storage continues to copy
    // after it has taken the snapshots.
    let held = report.cut_to_released_ms.first().copied().unwrap_or_default();
    report::compare("files held after the last cut", millis(u128::try_from(held).unwrap_or_default()), HELD);
}

/// A cluster of three members whose volumes support snapshots.
pub(super) async fn cluster(kubernetes: &Kubernetes, size: &str) -> Result<Brokers> {
    let storage = format!("storage: {{size: {size}, storageClassName: holdfast-csi}}");
    let manifest = install::three_member_cluster(CLUSTER).replace("storage: {size: 1Gi}", &storage);
    install::cluster(kubernetes, CLUSTER, &manifest).await?;
    Brokers::connect(kubernetes, CLUSTER).await
}

/// Measures the 99th percentile of the confirm latency without a backup. It makes the same API calls as during a
/// backup, because these slow down publishers on a small machine.
async fn p99_while_looked_at(brokers: &Brokers, pods: &[Pod], load: &Load) -> Result<u128> {
    let (began, end) = (Instant::now(), Instant::now() + STEP);
    while load.published.load(Ordering::Relaxed) < RATE * 15 {
        ensure!(Instant::now() < end, "the load does not get on");
        brokers.kubernetes.get(&["mqc", CLUSTER]).await?;
        let end = Instant::now() + LOOK;
        while Instant::now() < end {
            brokers.admin(&pods[0], HOLDS).await?;
            tokio::time::sleep(FINE_LOOK).await;
        }
    }
    Ok(load.p99_since(began)?.as_millis())
}

fn note(report: &mut Report, status: &Value) -> Result<()> {
    let messages = status["totals"]["messages"].as_i64().unwrap_or_default();
    ensure!(messages >= i64::from(MESSAGES), "{messages} messages in the backup, of {MESSAGES} that nobody consumed");
    report.messages = messages;
    report.pause_ms.push(status["barrier"]["pauseMs"].as_i64().context("barrier.pauseMs")?);
    report.cut_to_released_ms.extend(status["heldAfterCutMs"].as_i64());
    Ok(())
}

/// Makes a backup and waits until it is complete. If `operator_dies`, the operator's pod is deleted while the storage
/// copies.
async fn completed(brokers: &Brokers, name: &str, class: &str, operator_dies: bool) -> Result<Value> {
    let kubernetes = &brokers.kubernetes;
    kubernetes.apply(&backup(name, class)).await?;
    let (mut died, end) = (!operator_dies, Instant::now() + STEP * 3);
    let mut held: Option<(String, JoinHandle<Result<SystemTime>>)> = None;
    loop {
        let mut status = kubernetes.get(&["mqb", name]).await?["status"].take();
        let count = status["snapshots"].as_array().map_or(0, Vec::len);
        let hold = status["barrier"]["id"].as_str().unwrap_or_default().to_owned();
        // Once the status names snapshots, all members hold their files. Each attempt of the backup has its own hold.
        if count > 0 && held.as_ref().is_none_or(|(id, _)| *id != hold) {
            held = Some((hold.clone(), tokio::spawn(let_go(brokers.clone(), hold))));
        }
        match status["phase"].as_str() {
            Some("Cutting") if !died => {
                died = true;
                let operator = Kubernetes { namespace: OPERATOR_NAMESPACE.to_owned() };
                let args =
                    ["delete", "pod", "--selector=app.kubernetes.io/component=operator", "--grace-period=0", "--force"];
                operator.kubectl(&args).await?;
            }
            Some("Completed") => {
                ensure!(died, "{name} was complete before the operator could be ended");
                ensure!(count >= 2, "every queue is held twice, by two snapshots at least; there are {count}");
                let (_, let_go) = held.context("no snapshot was ever named")?;
                status["heldAfterCutMs"] = held_after_cut_ms(kubernetes, &status, let_go.await??).await?.into();
                return Ok(status);
            }
            Some("Failed") => bail!("backup {name} failed: {}", status["failures"]),
            _ => {}
        }
        ensure!(Instant::now() < end, "backup {name} is not complete: {status}");
        tokio::time::sleep(LOOK).await;
    }
}

/// Waits until no broker lists the hold, and returns the time.
async fn let_go(brokers: Brokers, hold: String) -> Result<SystemTime> {
    let end = Instant::now() + STEP * 3;
    for pod in brokers.kubernetes.broker_pods(CLUSTER).await? {
        loop {
            // A broker that does not answer is asked again.
            let holds = brokers.admin(&pod, HOLDS).await.unwrap_or_default();
            if holds["holds"].as_array().is_some_and(|holds| holds.iter().all(|held| held["id"] != hold.as_str())) {
                break;
            }
            ensure!(Instant::now() < end, "{} still holds {hold}", pod.name);
            tokio::time::sleep(FINE_LOOK).await;
        }
    }
    Ok(SystemTime::now())
}

/// Returns how long the files were still held after the last snapshot was taken. The VolumeSnapshotContent has the time
/// of a snapshot in nanoseconds, and the VolumeSnapshot only in seconds.
async fn held_after_cut_ms(kubernetes: &Kubernetes, status: &Value, let_go: SystemTime) -> Result<i64> {
    let contents = kubernetes.get(&["volumesnapshotcontents"]).await?;
    let contents = contents["items"].as_array().context("a list of contents")?;
    let mut last = 0;
    for snapshot in status["snapshots"].as_array().into_iter().flatten() {
        let content = contents.iter().find(|content| content["spec"]["volumeSnapshotRef"]["name"] == snapshot["name"]);
        let cut = content.and_then(|content| content["status"]["creationTime"].as_i64());
        last = last.max(cut.with_context(|| format!("no time of the cut of {}", snapshot["name"]))?);
    }
    let let_go = i64::try_from(let_go.duration_since(UNIX_EPOCH)?.as_nanos())?;
    ensure!(let_go > last, "files were let go {} ms before the last cut", (last - let_go) / 1_000_000);
    Ok((let_go - last) / 1_000_000)
}

/// Returns the time of a backup's barrier on the ledger's clock, as an interval. The backup contains the messages that
/// were in the queues at this time.
pub(super) async fn barrier(status: &Value) -> Result<(Instant, Instant)> {
    let at = status["barrier"]["at"].as_str().context("barrier.at")?;
    let at = clock::on_the_ledgers_clock(clock::parse(at).await?)?;
    Ok((at - CLOCKS, at + CLOCKS))
}

/// Status and reason of the condition `Ready`.
pub(super) async fn ready(kubernetes: &Kubernetes, backup: &str) -> Result<(String, String)> {
    let object = kubernetes.get(&["mqb", backup]).await?;
    let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let ready = conditions.into_iter().find(|condition| condition["type"] == "Ready").context("no condition Ready")?;
    let text = |key: &str| ready[key].as_str().unwrap_or_default().to_owned();
    Ok((text("status"), text("reason")))
}

pub(super) async fn nothing_is_held(kubernetes: &Kubernetes, brokers: &Brokers) -> Result<()> {
    for pod in kubernetes.broker_pods(CLUSTER).await? {
        let holds = brokers.admin(&pod, HOLDS).await?;
        ensure!(holds["holds"].as_array().is_some_and(Vec::is_empty), "{} still holds: {holds}", pod.name);
    }
    Ok(())
}

/// Restores the snapshots into volumes, each in a different zone, and checks the volumes against the backup's manifest.
/// Then changes a byte on the first volume, and checks that the damage is reported.
pub(super) async fn reads_back(kubernetes: &Kubernetes, name: &str, status: &Value, image: &str) -> Result<()> {
    let hold = status["barrier"]["id"].as_str().context("barrier.id")?;
    let snapshots = status["snapshots"].as_array().context("snapshots")?;
    for (number, snapshot) in snapshots.iter().enumerate() {
        let source = snapshot["name"].as_str().context("the snapshot's name")?;
        let claim = format!("{source}-restored");
        let zone = number % 3 + 1;
        kubernetes.apply(&(restored(&claim, source) + &holder(&claim, zone))).await?;
        let data = mounted(kubernetes, &claim).await?;
        let (passed, said) = verify(kubernetes, &claim, zone, hold, image, "first").await?;
        ensure!(passed, "snapshot {source} does not read back: {said}");
        println!("e2e: {source}: {}", said.lines().last().unwrap_or_default());
        if number == 0 {
            let file = flip_a_byte(&data.join("data/journal/holds").join(hold))?;
            let (passed, said) = verify(kubernetes, &claim, zone, hold, image, "second").await?;
            ensure!(!passed && said.contains(&file), "a changed byte in {file} of {source} was not named: {said}");
            println!("e2e: {name}: a changed byte in {file} is named");
        }
    }
    Ok(())
}

/// Changes a byte of the largest segment, and returns the name of the file.
fn flip_a_byte(hold: &std::path::Path) -> Result<String> {
    let files = std::fs::read_dir(hold).with_context(|| format!("read {hold:?}"))?;
    let sizes = files.flatten().filter(|file| file.file_name().to_string_lossy().starts_with("segment"));
    let (length, path) = sizes
        .filter_map(|file| Some((file.metadata().ok()?.len(), file.path())))
        .max()
        .with_context(|| format!("no segment in {hold:?}"))?;
    let mut file = std::fs::OpenOptions::new().read(true).write(true).open(&path)?;
    // The newest segment ends with reserved space that is not checked, so take a byte near the start.
    let place = SeekFrom::Start(length.min(64 << 10) / 2);
    let mut byte = [0];
    file.seek(place)?;
    file.read_exact(&mut byte)?;
    file.seek(place)?;
    file.write_all(&[byte[0] ^ 1])?;
    file.sync_all()?;
    Ok(path.file_name().unwrap_or_default().to_string_lossy().into_owned())
}

/// Runs the broker's own check in a pod with the volume. Returns whether it succeeded, and its output.
async fn verify(
    kubernetes: &Kubernetes,
    claim: &str,
    zone: usize,
    hold: &str,
    image: &str,
    round: &str,
) -> Result<(bool, String)> {
    let name = format!("{claim}-{round}");
    let manifest = format!("/data/data/journal/holds/{hold}/manifest.json");
    kubernetes
        .apply(&format!(
            "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, labels: {{case: backup}}}}\nspec:\n  \
             restartPolicy: Never\n  nodeSelector: {{topology.kubernetes.io/zone: zone-{zone}}}\n  \
             securityContext: {{runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532}}\n  containers:\n  - name: verify\n    \
             image: {image}\n    imagePullPolicy: IfNotPresent\n    \
             args: [journal, verify, --manifest, {manifest}, /data/data]\n    \
             volumeMounts: [{{name: data, mountPath: /data}}]\n  volumes:\n  \
             - {{name: data, persistentVolumeClaim: {{claimName: {claim}}}}}\n"
        ))
        .await?;
    let phase = eventually(&format!("pod {name} ends"), STEP, || async {
        let pod = kubernetes.get(&["pod", &name]).await?;
        match pod["status"]["phase"].as_str() {
            Some(phase @ ("Succeeded" | "Failed")) => Ok(phase.to_owned()),
            other => bail!("it is {other:?}"),
        }
    })
    .await?;
    Ok((phase == "Succeeded", kubernetes.kubectl(&["logs", &name]).await?))
}

/// The mounted volume. It is accessed through the process of a running pod, because the pods' images contain no tools.
async fn mounted(kubernetes: &Kubernetes, name: &str) -> Result<PathBuf> {
    eventually(&format!("pod {name} runs with its volume"), STEP, || async {
        let pod = kubernetes.pod(name).await?;
        ensure!(pod.ready, "it is not ready");
        let folders = pod.process_ids("pause").into_iter().map(|id| PathBuf::from(format!("/proc/{id}/root/data")));
        folders.into_iter().find(|folder| folder.is_dir()).context("none of its processes has /data")
    })
    .await
}

pub(super) fn backup(name: &str, class: &str) -> String {
    format!(
        "apiVersion: holdfast.dev/v1alpha1\nkind: MessageQueueBackup\nmetadata: {{name: {name}}}\nspec:\n  \
         cluster: {{name: {CLUSTER}}}\n  volumeSnapshot: {{className: {class}, holdUntil: ReadyToUse}}\n"
    )
}

fn restored(claim: &str, snapshot: &str) -> String {
    format!(
        "---\napiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {{name: {claim}, labels: {{case: backup}}}}\nspec:\n  \
         storageClassName: holdfast-csi\n  accessModes: [ReadWriteOnce]\n  resources: {{requests: {{storage: 1Gi}}}}\n  \
         dataSource: {{apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: {snapshot}}}\n"
    )
}

fn holder(name: &str, zone: usize) -> String {
    format!(
        "---\napiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, labels: {{case: backup}}}}\nspec:\n  \
         nodeSelector: {{topology.kubernetes.io/zone: zone-{zone}}}\n  terminationGracePeriodSeconds: 0\n  \
         securityContext: {{runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532}}\n  containers:\n  \
         - name: holder\n    image: docker.io/holdfast/pause:1\n    imagePullPolicy: Never\n    \
         volumeMounts: [{{name: data, mountPath: /data}}]\n  volumes:\n  \
         - {{name: data, persistentVolumeClaim: {{claimName: {name}}}}}\n"
    )
}

/// Removes everything that this case created.
pub(super) async fn remove(kubernetes: &Kubernetes) -> Result<()> {
    kubernetes.kubectl(&["delete", "pod", "--selector=case=backup", "--wait=true", "--timeout=30s"]).await?;
    kubernetes.kubectl(&["delete", "mqb", "--all", "--wait=true", "--timeout=30s"]).await?;
    kubernetes.kubectl(&["delete", "pvc", "--selector=case=backup", "--wait=true", "--timeout=30s"]).await?;
    install::remove_cluster(kubernetes, CLUSTER, true).await
}
