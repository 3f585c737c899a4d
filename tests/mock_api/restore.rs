//! A new cluster is bootstrapped from a backup, and never empty instead.

use holdfast::broker_admin::{RestoreProgress, RestoreState};
use http::Method;

use super::*;

mod former_user;
pub mod storage_classes;
mod unreadable_snapshots;

const BACKUP: &str = "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuebackups/nightly";
const SNAPSHOTS: &str = "/apis/snapshot.storage.k8s.io/v1/namespaces/shop/volumesnapshots";
const JOBS: &str = "/apis/batch/v1/namespaces/shop/jobs/";

fn snapshot(world: &World, name: &str, barrier: &str, ready: bool) {
    world.api.put(
        &format!("{SNAPSHOTS}/{name}"),
        json!({
            "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot",
            "metadata": { "name": name, "namespace": "shop", "annotations": {
                "holdfast.dev/barrier": barrier, "holdfast.dev/manifest-sha256": "5ea1",
            }},
            "status": { "readyToUse": ready, "restoreSize": "7Gi" },
        }),
    );
}

fn backup(world: &World, phase: &str) {
    world.api.put(BACKUP, json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackup",
        "metadata": { "name": "nightly", "namespace": "shop" },
        "spec": { "cluster": { "name": "gone" } },
        "status": {
            "phase": phase, "barrier": { "id": "b-1", "manifestSha256": "5ea1" },
            "snapshots": [{ "name": "nightly-1-0", "member": "gone-0-0" }, { "name": "nightly-1-2", "member": "gone-2-0" }],
        },
    }));
}

/// Runs passes until the bootstrap member is known, before anything was requested from it.
async fn begun(recovery: Value) -> World {
    let world = World::new(json!({ "bootstrap": { "recovery": recovery } }));
    for _ in 0..5 {
        world.pass().await.expect("a pass");
        world.start_pods();
    }
    assert!(world.status().founder.is_some());
    world
}

fn from_backup() -> Value {
    json!({ "backup": { "name": "nightly" } })
}

fn progress(state: RestoreState, present: u64) -> RestoreProgress {
    RestoreProgress {
        backup: Some("b-1".into()),
        manifest_sha256: Some("5ea1".into()),
        state,
        bytes_present: present << 20,
        bytes_needed: 90 << 20,
        ..RestoreProgress::default()
    }
}

fn pod_of(world: &World, job: &str, status: Value) {
    let job = world.api.get(job).expect("a job");
    let name = job["metadata"]["name"].as_str().expect("a name");
    world.api.put(
        &format!("{PODS}{name}-x"),
        json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": format!("{name}-x"), "namespace": "shop", "labels": job["metadata"]["labels"],
                "ownerReferences": [{ "apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": "u" }],
            },
            "spec": { "containers": [] }, "status": status,
        }),
    );
}

/// The status of a pod that has found a damaged snapshot.
fn changed() -> Value {
    json!({ "containerStatuses": [{
        "name": "loader", "image": "x", "imageID": "", "ready": false, "restartCount": 1, "state": {},
        "lastState": { "terminated": {
            "exitCode": 65, "message": "some log\nsegment-0000000001.log is changed\n  what to do: push another copy\n",
        } },
    }]})
}

async fn pass(world: &World) {
    world.pass().await.expect("a pass");
}

fn job_of(world: &World, snapshot: &str) -> String {
    let names_it = format!(r#""name":"{snapshot}""#);
    let reads = |job: &String| world.api.get(job).is_some_and(|job| job.to_string().contains(&names_it));
    world.api.below(JOBS).into_iter().find(reads).expect("a job")
}

#[tokio::test]
async fn a_new_cluster_is_restored_once_from_its_backup() {
    let world = begun(from_backup()).await;
    backup(&world, "Completed");
    snapshot(&world, "nightly-1-0", "b-1", true);
    snapshot(&world, "nightly-1-2", "b-1", true);
    pass(&world).await;
    let jobs = world.api.below(JOBS);
    assert_eq!(jobs.len(), 2, "{jobs:?}");
    let job = world.api.get(&jobs[0]).expect("a job");
    assert_eq!(job["metadata"]["ownerReferences"][0]["kind"], "MessageQueueCluster");
    let pod = &job["spec"]["template"]["spec"];
    let claim = &pod["volumes"][0]["ephemeral"]["volumeClaimTemplate"]["spec"];
    assert_eq!(claim["resources"]["requests"]["storage"], "7Gi");
    assert!(claim["dataSource"]["name"].as_str().is_some_and(|name| name.starts_with("nightly-1-")), "{claim}");
    let args = pod["containers"][0]["args"].to_string();
    for part in ["journal/holds/b-1/manifest.json", "5ea1", "https://demo-0-0.demo-nodes.shop.svc:5690"] {
        assert!(args.contains(part), "{part} in {args}");
    }

    world.brokers.set_restore(progress(RestoreState::Receiving, 30));
    // A Job that disappears too early is created again.
    world.api.remove(&jobs[0]);
    pass(&world).await;
    pass(&world).await;
    assert_eq!(world.api.below(JOBS), jobs);
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "Restoring".into()));
    let ready = world.status().condition(ConditionType::Ready).expect("a condition").message.clone();
    assert!(ready.contains("30 of 90 MiB"), "{ready}");

    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    jobs.iter().for_each(|job| world.api.remove(job));
    world.settle().await;
    assert_eq!(world.bootstraps(), 0, "it begins with the backup, not with nothing");
    assert!(world.brokers.calls().contains(&"restore b-1 demo-0-0".to_owned()), "{:?}", world.brokers.calls());
    assert_eq!(world.api.below(JOBS), Vec::<String>::new(), "nothing is sent twice");
    let restore = world.status().restore.expect("a restore");
    assert_eq!((restore.barrier.as_str(), restore.completed_at.is_some()), ("b-1", true));

    world.api.remove(BACKUP);
    let calls = world.brokers.calls().len();
    for _ in 0..3 {
        pass(&world).await;
    }
    assert_eq!(world.brokers.calls().len(), calls, "it ran once: {:?}", world.brokers.calls());
    assert_eq!(world.condition(ConditionType::Ready).0, "True");

    // While no broker answers, only the status shows that the cluster was already bootstrapped.
    let healths: Vec<_> = (0..3).map(|n| format!("demo-{n}-0")).map(|m| (world.brokers.get(&m), m)).collect();
    healths.iter().for_each(|(_, member)| world.brokers.silence(member));
    world.seconds.fetch_add(120, Ordering::Relaxed);
    pass(&world).await;
    assert_ne!(world.condition(ConditionType::Degraded).1, "RestoreBlocked");
    assert_eq!(world.status().restore, Some(restore.clone()));
    healths.into_iter().for_each(|(health, member)| world.brokers.set(&member, health.expect("it answered")));
    world.settle().await;
    assert_eq!(world.status().restore, Some(restore));
}

#[tokio::test]
async fn a_loader_that_a_sidecar_keeps_running_is_deleted_after_the_restore() {
    let world = begun(from_backup()).await;
    backup(&world, "Completed");
    snapshot(&world, "nightly-1-0", "b-1", true);
    snapshot(&world, "nightly-1-2", "b-1", true);
    pass(&world).await;
    let jobs = world.api.below(JOBS);
    let loader = json!({ "name": "loader", "state": { "terminated": { "exitCode": 0 } } });
    for job in &jobs {
        pod_of(&world, job, json!({ "containerStatuses": [loader] }));
    }
    let pod = format!("{PODS}{}-x", jobs[0].rsplit('/').next().expect("a name"));
    world.api.change(&pod, |pod| pod["spec"]["containers"] = json!([{ "name": "loader" }, { "name": "proxy" }]));
    pass(&world).await;
    assert_eq!(world.api.below(JOBS), jobs);
    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    world.settle().await;
    assert_eq!(world.api.below(JOBS), jobs[1..], "the other one expires");
}

#[tokio::test]
async fn a_cluster_bootstrapped_empty_never_reports_a_restore() {
    let world = World::new(json!({}));
    world.settle().await;
    backup(&world, "Completed");
    snapshot(&world, "nightly-1-0", "b-1", true);
    snapshot(&world, "nightly-1-2", "b-1", true);
    world.set_spec("bootstrap", json!({ "recovery": from_backup() }));
    for member in ["demo-0-0", "demo-1-0", "demo-2-0"] {
        world.brokers.silence(member);
    }
    pass(&world).await;
    assert_eq!(world.status().restore, None);
}

#[tokio::test]
async fn a_new_cluster_waits_for_a_missing_backup_and_names_it() {
    type Change = fn(&World);
    let table: [(&str, Change); 6] = [
        ("there is no MessageQueueBackup nightly", |_| ()),
        ("failed", |world| backup(world, "Failed")),
        ("waiting for backup nightly", |world| backup(world, "Cutting")),
        ("there is no VolumeSnapshot nightly-1-0", |world| backup(world, "Completed")),
        ("nightly-1-2 is not ready to use", |world| {
            snapshot(world, "nightly-1-0", "b-1", true);
            snapshot(world, "nightly-1-2", "b-1", false);
        }),
        ("nightly-1-2 belongs to a different backup", |world| snapshot(world, "nightly-1-2", "b-2", true)),
    ];
    let world = begun(from_backup()).await;
    for (words, change) in table {
        change(&world);
        pass(&world).await;
        assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "RestoreBlocked".into()), "{words}");
        let message = world.status().condition(ConditionType::Degraded).expect("a condition").message.clone();
        assert!(message.contains(words), "{words} in: {message}");
    }
    assert_eq!((world.bootstraps(), world.api.below(JOBS).len()), (0, 0));
    snapshot(&world, "nightly-1-2", "b-1", true);
    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    world.settle().await;
    assert_eq!(world.bootstraps(), 0);
}

#[tokio::test]
async fn a_missing_snapshot_is_skipped_if_others_have_all_its_queues() {
    type Change = fn(&World, &str);
    let gone: Change = |world, path| world.api.remove(path);
    let broken: Change = |world, path| {
        world.api.change(path, |one| one["status"] = json!({ "readyToUse": false, "error": { "message": "gone" } }));
    };
    let unready: Change = |world, path| world.api.change(path, |one| one["status"]["readyToUse"] = json!(false));
    let (both, each) = (json!([["gone-0-0", "gone-2-0"]]), json!([["gone-0-0"], ["gone-2-0"]]));
    for (row, (from, change, holders, jobs)) in [
        (from_backup(), gone, &both, 1),
        (from_backup(), broken, &both, 1),
        (from_backup(), unready, &both, 1),
        (json!({ "volumeSnapshots": ["nightly-1-0", "nightly-1-2"] }), gone, &both, 1),
        (from_backup(), gone, &each, 0),
        (from_backup(), unready, &each, 0),
    ]
    .into_iter()
    .enumerate()
    {
        let world = begun(from).await;
        backup(&world, "Completed");
        for number in ["0", "2"] {
            let name = format!("nightly-1-{number}");
            snapshot(&world, &name, "b-1", true);
            world.api.change(&format!("{SNAPSHOTS}/{name}"), |one| {
                one["metadata"]["labels"] =
                    json!({ "app.kubernetes.io/instance": "gone", "holdfast.dev/member": number });
                one["metadata"]["annotations"]["holdfast.dev/holders"] = json!(holders.to_string());
            });
        }
        change(&world, &format!("{SNAPSHOTS}/nightly-1-2"));
        pass(&world).await;
        assert_eq!(world.api.below(JOBS).len(), jobs, "row {row}");
        let ready = world.status().condition(ConditionType::Ready).expect("a condition").clone();
        if jobs == 0 {
            assert_eq!(ready.reason, "RestoreBlocked", "row {row}");
            assert!(
                ready.message.contains("nightly-1-2") && ready.message.contains("volumeSnapshots"),
                "{}",
                ready.message
            );
            continue;
        }
        assert_eq!(ready.reason, "Restoring", "row {row}: {}", ready.message);
        // Missing and failed snapshots count as damage, but not a snapshot that is not ready yet.
        let damaged = world.status().restore.expect("a restore").damaged;
        assert_eq!(damaged.len(), usize::from(row != 2), "row {row}: {damaged:?}");
    }
}

#[tokio::test]
async fn a_restore_names_the_member_whose_snapshot_is_missing() {
    let world = begun(json!({ "volumeSnapshots": ["a", "b"] })).await;
    for (name, number) in [("a", "0"), ("b", "1"), ("c", "4")] {
        snapshot(&world, name, "b-1", true);
        world.api.change(&format!("{SNAPSHOTS}/{name}"), |one| {
            one["metadata"]["labels"] = json!({ "app.kubernetes.io/instance": "gone", "holdfast.dev/member": number });
            one["metadata"]["annotations"]["holdfast.dev/holders"] = json!(r#"[["gone-0-0","gone-1-0"],["gone-4-0"]]"#);
        });
    }
    pass(&world).await;
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "RestoreBlocked".into()));
    let ready = world.status().condition(ConditionType::Ready).expect("a condition").message.clone();
    assert!(ready.contains("gone-4-0"), "{ready}");
    assert_eq!(world.api.below(JOBS).len(), 0);

    world.set_spec("bootstrap", json!({ "recovery": { "volumeSnapshots": ["a", "b", "c"] } }));
    pass(&world).await;
    assert_eq!((world.condition(ConditionType::Ready).1.as_str(), world.api.below(JOBS).len()), ("Restoring", 3));
}

#[tokio::test]
async fn snapshots_of_two_backups_cannot_be_combined() {
    let world = begun(json!({ "volumeSnapshots": ["a", "b"] })).await;
    for (name, barrier) in [("a", "b-1"), ("b", "b-2")] {
        snapshot(&world, name, barrier, true);
        world.api.change(&format!("{SNAPSHOTS}/{name}"), |one| {
            one["metadata"]["labels"] = json!({ "app.kubernetes.io/instance": "gone", "holdfast.dev/member": "0" });
            one["metadata"]["annotations"]["holdfast.dev/holders"] = json!(r#"[["gone-0-0"]]"#);
        });
    }
    pass(&world).await;
    assert_eq!(world.api.below(JOBS).len(), 0);
    let ready = world.status().condition(ConditionType::Ready).expect("a condition").message.clone();
    assert!(ready.contains("VolumeSnapshot b belongs to a different backup"), "{ready}");
}

#[tokio::test]
async fn a_damaged_snapshot_blocks_the_restore_with_its_reason() {
    let world = begun(json!({ "volumeSnapshots": ["a", "b"] })).await;
    snapshot(&world, "a", "b-1", true);
    snapshot(&world, "b", "b-1", true);
    pass(&world).await;
    let jobs = world.api.below(JOBS);
    assert_eq!(jobs.len(), 2);
    pod_of(&world, &jobs[0], changed());
    pass(&world).await;
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "RestoreBlocked".into()));
    let message = world.status().condition(ConditionType::Ready).expect("a condition").message.clone();
    assert!(message.contains("segment-0000000001.log is changed") && !message.contains("some log"), "{message}");
    assert_eq!(world.bootstraps(), 0);
}

#[tokio::test]
async fn a_restored_cluster_names_queues_missing_from_the_backup() {
    let world = begun(json!({ "volumeSnapshots": ["a"] })).await;
    snapshot(&world, "a", "b-1", true);
    world.api.change(&format!("{SNAPSHOTS}/a"), |one| {
        let left_out = json!({ "leftOut": ["//orders"], "leftOutCount": 1 });
        one["metadata"]["annotations"]["holdfast.dev/left-out"] = json!(left_out.to_string());
    });
    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    world.settle().await;
    let restore = world.status().restore.expect("a restore");
    assert_eq!(restore.left_out.queues, ["//orders"]);
    assert!(restore.completed_at.is_some());
    assert!(world.api.notes().iter().any(|note| note.contains("//orders")), "{:?}", world.api.notes());
}

#[tokio::test]
async fn a_bootstrap_members_write_error_is_reported_and_the_restore_retried() {
    let world = begun(from_backup()).await;
    backup(&world, "Completed");
    snapshot(&world, "nightly-1-0", "b-1", true);
    snapshot(&world, "nightly-1-2", "b-1", true);
    let error = Some("the journal cannot be written: no space left on device".into());
    world.brokers.set_restore(RestoreProgress { error, ..progress(RestoreState::Complete, 90) });
    pass(&world).await;
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "RestoreBlocked".into()));
    let ready = world.status().condition(ConditionType::Ready).expect("a condition").message.clone();
    assert!(ready.contains("no space left"), "{ready}");
    assert!(world.brokers.calls().contains(&"restore b-1 demo-0-0".to_owned()), "{:?}", world.brokers.calls());
}

#[tokio::test]
async fn a_bootstrap_member_discards_data_of_another_backup() {
    let world = begun(json!({ "volumeSnapshots": ["a"] })).await;
    snapshot(&world, "a", "b-2", true);
    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    pass(&world).await;
    assert!(world.brokers.calls().contains(&"discard b-1 demo-0-0".to_owned()), "{:?}", world.brokers.calls());
    assert_eq!(world.api.below(JOBS).len(), 0, "not before it has");
    pass(&world).await;
    assert_eq!(world.api.below(JOBS).len(), 1);
    assert_eq!(world.bootstraps(), 0);
}

#[tokio::test]
async fn a_cluster_starts_empty_if_the_backup_is_removed_from_its_spec() {
    let received = [RestoreState::Receiving, RestoreState::Complete, RestoreState::Failed].map(|s| progress(s, 30));
    for received in received.into_iter().chain([RestoreProgress::default()]) {
        let world = begun(json!({ "volumeSnapshots": ["a"] })).await;
        snapshot(&world, "a", "b-1", true);
        pass(&world).await;
        assert_eq!((world.api.below(JOBS).len(), world.status().restore.is_some()), (1, true));
        world.brokers.set_restore(received.clone());
        world.set_spec("bootstrap", json!({}));
        world.settle().await;
        let calls = world.brokers.calls();
        let discards = calls.iter().filter(|call| *call == "discard b-1 demo-0-0").count();
        assert_eq!(discards, usize::from(received.backup.is_some()), "{calls:?}");
        assert_eq!((world.bootstraps(), world.status().restore), (1, None), "{received:?}");
        assert_eq!(world.api.below(JOBS), Vec::<String>::new(), "nobody sends any more");
        assert!(!world.api.events().contains(&"Restored".to_owned()), "{:?}", world.api.notes());
    }
}

#[tokio::test]
async fn a_restore_that_is_being_built_cannot_be_cancelled() {
    let world = begun(json!({ "volumeSnapshots": ["a"] })).await;
    snapshot(&world, "a", "b-1", true);
    pass(&world).await;
    world.brokers.set_restore(progress(RestoreState::Building, 90));
    world.set_spec("bootstrap", json!({}));
    for _ in 0..3 {
        pass(&world).await;
    }
    let calls = world.brokers.calls();
    assert!(!calls.iter().any(|call| call.starts_with("discard") || call.starts_with("bootstrap")), "{calls:?}");
    assert_eq!(world.condition(ConditionType::Ready).1, "Restoring");
    assert!(world.status().restore.is_some(), "it begins with that backup");
}

#[tokio::test]
async fn a_hibernated_new_cluster_is_restored_when_it_wakes() {
    let world = begun(json!({ "volumeSnapshots": ["a"] })).await;
    snapshot(&world, "a", "b-1", true);
    world.set_spec("hibernate", json!(true));
    for _ in 0..3 {
        pass(&world).await;
    }
    assert_eq!(world.bootstraps(), 0);
    world.api.run_pods();
    world.set_spec("hibernate", json!(false));
    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    world.settle().await;
    assert_eq!(world.bootstraps(), 0);
    assert!(world.brokers.calls().contains(&"restore b-1 demo-0-0".to_owned()), "{:?}", world.brokers.calls());
}

#[tokio::test]
async fn a_cancelled_restores_jobs_end_before_its_data_is_discarded() {
    let world = begun(json!({ "volumeSnapshots": ["a"] })).await;
    snapshot(&world, "a", "b-1", true);
    snapshot(&world, "b", "b-2", true);
    pass(&world).await;
    let of_a = job_of(&world, "a");
    world.brokers.set_restore(progress(RestoreState::Receiving, 30));
    world.set_spec("bootstrap", json!({ "recovery": { "volumeSnapshots": ["b"] } }));
    let discards = || world.brokers.calls().iter().filter(|call| *call == "discard b-1 demo-0-0").count();
    world.api.refuse(Method::DELETE, &of_a, 500, "etcd is away", 1);
    world.pass().await.expect_err("the Job cannot be deleted");
    assert_eq!(discards(), 0, "it would send the same again");
    pass(&world).await;
    assert_eq!((discards(), world.api.below(JOBS)), (1, vec![]));
    pass(&world).await;
    assert_eq!(world.api.below(JOBS), [job_of(&world, "b")]);
}

#[tokio::test]
async fn a_verification_checks_every_snapshot_before_sending_data() {
    let world = begun(json!({ "volumeSnapshots": ["a"] })).await;
    snapshot(&world, "a", "b-1", true);
    world.api.change(CLUSTER, |cluster| {
        cluster["metadata"]["labels"] = json!({ "holdfast.dev/verification-of": "nightly" });
    });
    pass(&world).await;
    let job = world.api.get(&world.api.below(JOBS)[0]).expect("a job");
    let verifier = &job["spec"]["template"]["spec"]["initContainers"][0];
    let args = verifier["args"].to_string();
    assert!(args.starts_with(r#"["journal","verify","--manifest""#), "{args}");
}

#[tokio::test]
async fn a_verification_waits_until_every_snapshot_was_read() {
    let world = begun(json!({ "volumeSnapshots": ["a", "b"] })).await;
    world.api.change(CLUSTER, |cluster| {
        cluster["metadata"]["labels"] = json!({ "holdfast.dev/verification-of": "nightly" });
    });
    snapshot(&world, "a", "b-1", true);
    snapshot(&world, "b", "b-1", true);
    pass(&world).await;
    let (of_a, of_b) = (job_of(&world, "a"), job_of(&world, "b"));
    world.api.change(&of_a, |job| job["status"] = json!({ "conditions": [{ "type": "Complete", "status": "True" }] }));
    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    let bootstrapped = || world.brokers.calls().contains(&"restore b-1 demo-0-0".to_owned());
    let ready = || world.status().condition(ConditionType::Ready).expect("a condition").message.clone();

    let unbound =
        json!({ "type": "PodScheduled", "status": "False", "message": "pod has unbound PersistentVolumeClaims" });
    pod_of(&world, &of_b, json!({ "conditions": [unbound] }));
    pass(&world).await;
    assert!(!bootstrapped() && ready().contains("VolumeSnapshot b: pod has unbound"), "{}", ready());
    world.api.remove(&of_b);
    world.api.below(&format!("{PODS}demo-restore-")).iter().for_each(|pod| world.api.remove(pod));
    pass(&world).await;
    assert_eq!(world.api.below(JOBS).len(), 2, "it is made anew though nothing lacks");
    pass(&world).await;
    assert!(!bootstrapped() && ready().contains("not read yet: b"), "{}", ready());

    pod_of(&world, &of_b, changed());
    pass(&world).await;
    assert!(!bootstrapped(), "what is known of b would be lost with an operator that ends now");
    world.settle().await;
    assert!(bootstrapped());
    let damaged = world.status().restore.expect("a restore").damaged;
    assert_eq!(damaged, ["VolumeSnapshot b: segment-0000000001.log is changed"]);
}

#[tokio::test]
async fn restore_jobs_set_resources_and_report_a_missing_pod() {
    let recovery = json!({ "recovery": { "volumeSnapshots": ["a"] } });
    let limits = json!({ "cpu": 2, "memory": "64Mi" });
    let world = World::new(json!({ "bootstrap": recovery, "resources": { "limits": limits } }));
    for _ in 0..5 {
        pass(&world).await;
        world.start_pods();
    }
    snapshot(&world, "a", "b-1", true);
    pass(&world).await;
    let path = world.api.below(JOBS).pop().expect("a job");
    let job = world.api.get(&path).expect("a job");
    let resources = &job["spec"]["template"]["spec"]["containers"][0]["resources"];
    assert_eq!(resources["limits"], json!({ "cpu": "2", "memory": "64Mi" }));
    assert_eq!(resources["requests"], json!({ "cpu": "100m", "memory": "64Mi" }));

    let created = world.now().to_string();
    world.api.change(&path, |job| job["metadata"]["creationTimestamp"] = json!(created));
    pass(&world).await;
    assert_eq!(world.condition(ConditionType::Ready).1, "Restoring", "it may take a moment");
    world.seconds.fetch_add(30, Ordering::Relaxed);
    pass(&world).await;
    assert_eq!(world.condition(ConditionType::Ready).1, "RestoreBlocked");
    let message = world.status().condition(ConditionType::Ready).expect("a condition").message.clone();
    let name = job["metadata"]["name"].as_str().expect("a name");
    assert!(message.contains(&format!("kubectl describe job {name} --namespace shop")), "{message}");
}

#[tokio::test]
async fn a_cluster_does_not_start_empty_if_the_received_backup_is_unusable() {
    let world = begun(json!({ "volumeSnapshots": ["a"] })).await;
    snapshot(&world, "a", "b-1", true);
    let error = Some("a queue has a gap".into());
    world.brokers.set_restore(RestoreProgress { error, ..progress(RestoreState::Failed, 90) });
    pass(&world).await;
    pass(&world).await;
    let said = world.message(ConditionType::Ready);
    assert!(said.contains("unusable: a queue has a gap"), "{said}");
    assert_eq!((world.bootstraps(), world.api.below(JOBS).len()), (0, 0));
    assert!(!world.brokers.calls().contains(&"restore b-1 demo-0-0".to_owned()));
}
