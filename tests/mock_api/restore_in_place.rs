//! A queue or virtual host is restored into a running cluster. However the restore ends, nothing incomplete remains.

use std::collections::BTreeMap;

use holdfast::{
    api::v1alpha1::{MessageQueueRestore, MessageQueueRestoreStatus, RestorePhase},
    controllers::messagequeuerestore,
};
use http::Method;

use super::*;

mod admission;
mod archive;
mod history_and_replay;
mod interrupted;
mod lost_messages;

const RESTORE: &str = "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuerestores/orders-monday";
const BACKUP: &str = "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuebackups/nightly";
const SNAPSHOTS: &str = "/apis/snapshot.storage.k8s.io/v1/namespaces/shop/volumesnapshots/";
const JOBS: &str = "/apis/batch/v1/namespaces/shop/jobs/";
const DONE: &str = r#"{"backup":"b-1","queues":1,"messages":700,"seconds":2.5}"#;
const TAKEN: &str = "queue 'orders-monday' in vhost '/' exists already, and not by this restore";

/// A running cluster, and a backup with snapshots of these members. `holders` is an annotation of the snapshots.
async fn world(members: &[u32], holders: Value) -> World {
    let world = World::new(json!({}));
    world.settle().await;
    backup(&world, members, "Completed");
    members.iter().for_each(|member| snapshot(&world, *member, &holders));
    world.api.take_writes();
    world
}

fn backup(world: &World, members: &[u32], phase: &str) {
    let snapshots =
        members.iter().map(|n| json!({ "name": format!("nightly-1-{n}"), "member": format!("demo-{n}-0") }));
    world.api.put(BACKUP, json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackup",
        "metadata": { "name": "nightly", "namespace": "shop" }, "spec": { "cluster": { "name": "demo" } },
        "status": {
            "phase": phase, "barrier": { "id": "b-1", "manifestSha256": "5ea1" }, "snapshots": snapshots.collect::<Vec<_>>(),
        },
    }));
}

fn snapshot(world: &World, member: u32, holders: &Value) {
    let name = format!("nightly-1-{member}");
    world.api.put(
        &format!("{SNAPSHOTS}{name}"),
        json!({
            "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot",
            "metadata": {
                "name": name, "namespace": "shop",
                "labels": { "app.kubernetes.io/instance": "demo", "holdfast.dev/member": member.to_string() },
                "annotations": {
                    "holdfast.dev/barrier": "b-1", "holdfast.dev/manifest-sha256": "5ea1",
                    "holdfast.dev/holders": holders.to_string(),
                },
            },
            "status": { "readyToUse": true, "restoreSize": "7Gi" },
        }),
    );
}

/// Two members that both hold everything.
fn both() -> Value {
    json!([["demo-0-0", "demo-1-0"]])
}

fn create(world: &World, changes: Value) {
    let mut spec = json!({
        "cluster": { "name": "demo" }, "from": { "backup": { "name": "nightly" } }, "deadlineSeconds": 600,
        "queue": { "vhost": "/", "name": "orders", "newName": "orders-monday" },
    });
    for (key, value) in changes.as_object().cloned().unwrap_or_default() {
        spec[key] = value;
    }
    world.api.put(RESTORE, json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueRestore", "spec": spec,
        "metadata": {
            "name": "orders-monday", "namespace": "shop", "generation": 1, "creationTimestamp": world.now().to_string(),
        },
    }));
}

fn restore(world: &World) -> Option<MessageQueueRestore> {
    Some(serde_json::from_value(world.api.get(RESTORE)?).expect("a restore"))
}

fn status(world: &World) -> MessageQueueRestoreStatus {
    restore(world).expect("the restore").status_or_default()
}

fn ready(world: &World) -> (String, String) {
    let status = status(world);
    let ready = status.conditions.first().expect("a condition");
    (ready.reason.clone(), ready.message.clone())
}

async fn step(world: &World) {
    world.seconds.fetch_add(1, Ordering::Relaxed);
    let Some(restore) = restore(world) else { return };
    let pass = messagequeuerestore::reconcile(Arc::new(restore), world.ctx.clone());
    let _ = tokio::time::timeout(TIMEOUT, pass).await.expect("a pass hangs");
    world.api.collect_garbage();
}

async fn until(world: &World, phase: RestorePhase) {
    for _ in 0..20 {
        if status(world).phase == phase {
            return;
        }
        step(world).await;
    }
    panic!("not {phase:?}: {:#?}", status(world));
}

/// By name, the arguments of all present Jobs.
fn jobs(world: &World) -> BTreeMap<String, String> {
    let args = |path: &String| {
        let job = world.api.get(path).expect("listed");
        let args = job["spec"]["template"]["spec"]["containers"][0]["args"].as_array().expect("arguments").clone();
        args.iter().map(|arg| arg.as_str().expect("text")).collect::<Vec<_>>().join(" ")
    };
    world.api.below(JOBS).iter().map(|path| (path.trim_start_matches(JOBS).to_owned(), args(path))).collect()
}

/// Ends the program of a Job's pod with this exit code and message.
fn end(world: &World, job: &str, code: i32, words: &str) {
    let path = format!("{JOBS}{job}");
    let object = world.api.get(&path).expect("the Job");
    let ended = json!({ "terminated": { "exitCode": code, "message": words } });
    let again = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
    let (state, before) = if code == 0 { (ended, json!({})) } else { (again, ended) };
    world.api.put(&format!("{PODS}{job}-x"), json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": format!("{job}-x"), "namespace": "shop", "labels": object["metadata"]["labels"],
            "ownerReferences": [{ "apiVersion": "batch/v1", "kind": "Job", "name": job, "uid": object["metadata"]["uid"] }],
        },
        "spec": { "containers": [] },
        "status": { "phase": if code == 0 { "Succeeded" } else { "Running" }, "containerStatuses": [{
            "name": "loader", "image": "x", "imageID": "", "ready": false, "restartCount": 1,
            "state": state, "lastState": before,
        }]},
    }));
    if code == 0 {
        world
            .api
            .change(&path, |job| job["status"] = json!({ "conditions": [{ "type": "Complete", "status": "True" }] }));
    }
}

/// Ends the only present Job, and returns its arguments.
fn end_one(world: &World, code: i32, words: &str) -> String {
    let jobs = jobs(world);
    assert_eq!(jobs.len(), 1, "{jobs:?}");
    let (name, args) = jobs.into_iter().next().expect("a Job");
    end(world, &name, code, words);
    args
}

/// Steps until a Job has removed the incomplete queue. Returns the reason and message of the failure.
async fn cleaned_up(world: &World) -> (String, String) {
    for _ in 0..4 {
        step(world).await;
    }
    assert_eq!(status(world).phase, RestorePhase::CleaningUp, "not before it is taken out: {:#?}", status(world));
    let args = end_one(world, 0, "");
    assert!(args.starts_with("restore abandon --vhost=/ --queue=orders-monday --id=uid-"), "{args}");
    until(world, RestorePhase::Failed).await;
    step(world).await;
    assert_eq!(jobs(world), BTreeMap::new());
    assert!(!restore(world).expect("the restore").is_kept());
    assert!(status(world).ended_at.is_some());
    assert!(world.api.events().contains(&"RestoreFailed".to_owned()), "{:?}", world.api.events());
    ready(world)
}

#[tokio::test]
async fn a_queue_is_restored_once_from_the_fewest_snapshots() {
    let world = world(&[0, 1], both()).await;
    create(&world, json!({}));
    step(&world).await;
    assert_eq!((status(&world).phase, jobs(&world).len()), (RestorePhase::Restoring, 0), "written down first");
    assert!(restore(&world).expect("the restore").is_kept());
    step(&world).await;
    let (name, args) = jobs(&world).pop_first().expect("a Job");
    for part in [
        "restore queue --vhost=/ --queue=orders --new-vhost=/ --new-name=orders-monday --id=uid-",
        "journal/holds/b-1/manifest.json --manifest-sha256 5ea1",
        "--to https://demo-0-0.demo-nodes.shop.svc:5690 --to https://demo-1-0.demo-nodes.shop.svc:5690",
    ] {
        assert!(args.contains(part), "{part} in {args}");
    }
    assert!(!args.contains("--copies"), "it has all: {args}");
    let job = world.api.get(&format!("{JOBS}{name}")).expect("the Job");
    assert_eq!(job["metadata"]["ownerReferences"][0]["kind"], "MessageQueueRestore");
    let volumes = &job["spec"]["template"]["spec"]["volumes"];
    assert_eq!(volumes[0]["ephemeral"]["volumeClaimTemplate"]["spec"]["dataSource"]["name"], "nightly-1-0");
    assert_eq!(ready(&world).0, "Restoring");

    end_one(&world, 0, DONE);
    until(&world, RestorePhase::Completed).await;
    let done = status(&world);
    assert_eq!((done.queues, done.messages, done.ended_at.is_some()), (Some(1), Some(700), true));
    assert_eq!(ready(&world).1, "queue 'orders-monday' in vhost '/' is restored, with 700 messages");
    step(&world).await;
    assert_eq!(jobs(&world), BTreeMap::new());
    assert!(!restore(&world).expect("the restore").is_kept(), "what is complete is not taken out with the object");

    // The object of a complete restore needs no clean-up, whatever happens to the backup.
    world.api.remove(BACKUP);
    world.api.take_writes();
    for _ in 0..3 {
        step(&world).await;
    }
    assert_eq!((world.api.take_writes(), status(&world)), (Vec::new(), done));
    assert_eq!(world.api.events().iter().filter(|reason| *reason == "Restored").count(), 1);
}

#[tokio::test]
async fn a_topic_is_restored_by_its_own_command() {
    let world = world(&[0, 1], both()).await;
    create(&world, json!({ "queue": null, "topic": { "name": "clicks", "newName": "old" } }));
    step(&world).await;
    step(&world).await;
    let found = jobs(&world).into_values().next().expect("a Job");
    assert!(found.contains("restore topic --vhost=/ --topic=clicks --new-vhost=/ --new-name=old"), "{found}");
    end_one(&world, 0, DONE);
    until(&world, RestorePhase::Completed).await;
    assert_eq!(ready(&world).1, "topic 'old' in vhost '/' is restored, with 700 messages");
}

#[tokio::test]
async fn the_streams_that_a_restore_leaves_out_are_named() {
    let world = world(&[0, 1], both()).await;
    create(&world, json!({}));
    step(&world).await;
    step(&world).await;
    end_one(&world, 0, r#"{"queues":1,"messages":700,"streamsLeftOut":"events, audit"}"#);
    until(&world, RestorePhase::Completed).await;
    assert_eq!(status(&world).streams_left_out.as_deref(), Some("events, audit"));
    assert!(ready(&world).1.ends_with("; these streams are left out: events, audit"), "{:?}", ready(&world));
}

#[tokio::test]
async fn a_vhost_on_several_disks_is_restored_by_one_job_for_each() {
    let world = world(&[0, 1, 2], json!([["demo-0-0", "demo-1-0"], ["demo-2-0"]])).await;
    create(&world, json!({ "queue": null, "vhost": { "name": "shop", "newName": "-$$(x)" } }));
    step(&world).await;
    step(&world).await;
    let found = jobs(&world);
    assert_eq!(found.len(), 2, "{found:?}");
    for args in found.values() {
        // Kubernetes reads two dollar signs in an argument as one.
        assert!(args.starts_with("restore vhost --vhost=shop --new-name=-$$$$(x) --id="), "{args}");
        assert!(args.contains("--copies=demo-0-0,demo-2-0"), "{args}");
    }
    let names: Vec<&String> = found.keys().collect();
    end(&world, names[0], 0, DONE);
    step(&world).await;
    // Kubernetes deletes finished Jobs after a while. Their work still counts.
    world.api.remove(&format!("{JOBS}{}", names[0]));
    step(&world).await;
    assert_eq!(jobs(&world).keys().collect::<Vec<_>>(), [names[1]]);
    end(&world, names[1], 0, DONE);
    until(&world, RestorePhase::Completed).await;
    assert_eq!(status(&world).messages, Some(1400));
}

#[tokio::test]
async fn a_restore_uses_another_snapshot_if_one_is_damaged() {
    let world = world(&[0, 1], both()).await;
    create(&world, json!({}));
    step(&world).await;
    step(&world).await;
    end_one(
        &world,
        65,
        "a line\nholdfast-broker: segment-1 is changed\n  what to do: use the copy of another member\n",
    );
    step(&world).await;
    assert_eq!(status(&world).snapshots.len(), 2);
    assert!(world.api.events().contains(&"SnapshotUnusable".to_owned()));
    step(&world).await;
    let second = jobs(&world);
    assert_eq!(second.len(), 1, "the other one is gone: {second:?}");
    let job = world.api.get(&format!("{JOBS}{}", second.keys().next().expect("a Job"))).expect("a Job");
    assert!(job["spec"]["template"]["spec"]["volumes"][0].to_string().contains("nightly-1-1"));
    end_one(&world, 65, "segment-2 is cut");
    let (reason, message) = cleaned_up(&world).await;
    assert_eq!(
        (reason.as_str(), message.as_str()),
        ("NotRestorable", "no snapshot has an intact copy: segment-1 is changed; segment-2 is cut")
    );
}

#[tokio::test]
async fn a_restore_uses_another_snapshot_if_one_is_deleted() {
    let world = world(&[0, 1], both()).await;
    create(&world, json!({}));
    step(&world).await;
    step(&world).await;
    world.api.remove(&format!("{SNAPSHOTS}nightly-1-0"));
    step(&world).await;
    step(&world).await;
    end_one(&world, 0, DONE);
    until(&world, RestorePhase::Completed).await;
    let errors: Vec<String> = status(&world).snapshots.into_iter().filter_map(|reading| reading.error).collect();
    assert_eq!(errors, ["there is no VolumeSnapshot nightly-1-0"]);
}

/// Makes the Job's pod wait for its volume: it is scheduled now, but does not start.
fn lacks_its_volume(world: &World, job: &str) {
    end(world, job, 1, "");
    let scheduled = json!({ "type": "PodScheduled", "status": "True", "lastTransitionTime": world.now().to_string() });
    world.api.change(&format!("{PODS}{job}-x"), |pod| {
        pod["status"] = json!({ "phase": "Pending", "conditions": [scheduled] });
    });
}

#[tokio::test]
async fn a_restore_uses_another_snapshot_if_one_cannot_be_mounted() {
    for (holders, is_replaced) in [(both(), true), (json!([["demo-0-0"], ["demo-0-0", "demo-1-0"]]), false)] {
        let world = world(&[0, 1], holders).await;
        create(&world, json!({}));
        step(&world).await;
        step(&world).await;
        let (first, _) = jobs(&world).pop_first().expect("a Job");
        lacks_its_volume(&world, &first);
        world.seconds.fetch_add(290, Ordering::Relaxed);
        step(&world).await;
        assert_eq!((status(&world).snapshots.len(), ready(&world).0.as_str()), (1, "Restoring"), "it may yet come");
        world.seconds.fetch_add(10, Ordering::Relaxed);
        step(&world).await;
        step(&world).await;
        assert_eq!(jobs(&world).contains_key(&first), !is_replaced);
        if is_replaced {
            end_one(&world, 0, DONE);
            until(&world, RestorePhase::Completed).await;
            let errors: Vec<String> =
                status(&world).snapshots.into_iter().filter_map(|reading| reading.error).collect();
            assert!(errors.len() == 1 && errors[0].contains("could not be attached or mounted"), "{errors:?}");
        } else {
            assert_eq!((status(&world).phase, ready(&world).0.as_str()), (RestorePhase::Restoring, "RestoreBlocked"));
        }
    }
}

#[tokio::test]
async fn a_restore_fails_at_once_if_the_queue_is_absent_or_the_name_taken() {
    let absent = "backup b-1 has no queue 'orders' in vhost '/'";
    let first = world(&[0], json!([["demo-0-0"]])).await;
    create(&first, json!({}));
    step(&first).await;
    step(&first).await;
    end_one(&first, 65, absent);
    let (reason, message) = cleaned_up(&first).await;
    assert!(reason == "NotRestorable" && message.contains(absent), "{reason}: {message}");

    let second = world(&[0], json!([["demo-0-0"]])).await;
    create(&second, json!({}));
    step(&second).await;
    step(&second).await;
    end_one(&second, 78, &format!("holdfast-broker: the cluster rejects: {TAKEN}\n  what to do: choose another name"));
    until(&second, RestorePhase::CleaningUp).await;
    for _ in 0..3 {
        step(&second).await;
    }
    // The existing queue is not from this restore, so the clean-up leaves it alone.
    end_one(&second, 78, &format!("the cluster rejects: {TAKEN}"));
    until(&second, RestorePhase::Failed).await;
    let (reason, message) = ready(&second);
    assert_eq!(reason, "RestoreRefused");
    assert!(message.matches(TAKEN).count() == 1 && message.contains("another newName"), "{message}");
}

#[tokio::test]
async fn a_restore_names_a_missing_prerequisite_and_fails_after_a_minute() {
    type Change = fn(&World);
    let table: [(&str, &str, Change); 9] = [
        ("BackupMissing", "there is no MessageQueueBackup nightly", |world| world.api.remove(BACKUP)),
        ("BackupNotComplete", "which is Cutting", |world| backup(world, &[0], "Cutting")),
        ("SnapshotMissing", "there is no VolumeSnapshot nightly-1-0", |world| {
            backup(world, &[0], "Completed");
            world.api.remove(&format!("{SNAPSHOTS}nightly-1-0"));
        }),
        ("BackupNotComplete", "nightly-1-0 is not ready to use", |world| {
            snapshot(world, 0, &both());
            world.api.change(&format!("{SNAPSHOTS}nightly-1-0"), |one| one["status"]["readyToUse"] = json!(false));
        }),
        ("SnapshotMissing", "nightly-1-0 is not ready to use: see its status", |world| {
            let error = json!({ "message": "the disk is on fire" });
            world.api.change(&format!("{SNAPSHOTS}nightly-1-0"), |one| one["status"]["error"] = error);
        }),
        ("Hibernated", "spec.hibernate to false", |world| {
            snapshot(world, 0, &both());
            world.set_spec("hibernate", json!(true));
        }),
        ("Paused", "spec.paused to false", |world| {
            world.set_spec("hibernate", json!(false));
            world.set_spec("paused", json!(true));
        }),
        ("ClusterNotAvailable", "no majority", |world| {
            world.set_spec("paused", json!(false));
            world.api.change(CLUSTER, |cluster| {
                let conditions = cluster["status"]["conditions"].as_array_mut().expect("conditions");
                let available = conditions.iter_mut().find(|c| c["type"] == "Available").expect("one");
                (available["status"], available["message"]) = (json!("False"), json!("no majority"));
            });
        }),
        ("ClusterMissing", "there is no MessageQueueCluster demo", |world| world.api.remove(CLUSTER)),
    ];
    let world = world(&[0], both()).await;
    create(&world, json!({}));
    for (reason, words, change) in table {
        change(&world);
        let pass = messagequeuerestore::reconcile(Arc::new(restore(&world).expect("it")), world.ctx.clone());
        pass.await.expect("a pass");
        let found = ready(&world);
        assert!(found.0 == reason && found.1.contains(words), "{reason}, {words}: {found:?}");
        assert_eq!(status(&world).phase, RestorePhase::Pending, "{reason}");
    }
    world.seconds.fetch_add(60, Ordering::Relaxed);
    step(&world).await;
    assert_eq!((status(&world).phase, ready(&world).0.as_str()), (RestorePhase::Failed, "ClusterMissing"));
    assert_eq!(jobs(&world), BTreeMap::new(), "nothing was begun, so nothing is taken out");

    backup(&world, &[0], "Failed");
    create(&world, json!({}));
    step(&world).await;
    assert_eq!((status(&world).phase, ready(&world).0.as_str()), (RestorePhase::Failed, "BackupFailed"));
}

#[tokio::test]
async fn a_restore_that_misses_its_deadline_is_cleaned_up() {
    let world = world(&[0, 1], both()).await;
    create(&world, json!({}));
    step(&world).await;
    step(&world).await;
    end_one(&world, 69, "no progress for 300 seconds: connection refused");
    step(&world).await;
    assert_eq!(ready(&world).0, "RestoreBlocked");
    world.seconds.fetch_add(600, Ordering::Relaxed);
    step(&world).await;
    assert_eq!(jobs(&world).len(), 1, "why it has failed is written down first");
    let (reason, message) = cleaned_up(&world).await;
    assert_eq!(reason, "DeadlineExceeded");
    assert!(message.contains("600 s") && message.contains("connection refused"), "{message}");
}

#[tokio::test]
async fn a_restore_that_completes_at_its_deadline_keeps_its_queue() {
    let world = world(&[0], both()).await;
    create(&world, json!({}));
    step(&world).await;
    step(&world).await;
    world.seconds.fetch_add(600, Ordering::Relaxed);
    until(&world, RestorePhase::CleaningUp).await;
    for _ in 0..3 {
        step(&world).await;
    }
    end_one(&world, 78, "the cluster rejects: it is complete: delete it as any other");
    until(&world, RestorePhase::Failed).await;
    assert!(ready(&world).1.contains("it is complete: delete it as any other"), "{}", ready(&world).1);
}

#[tokio::test]
async fn a_restore_deleted_while_it_runs_is_cleaned_up_and_never_stuck() {
    // The cluster works (row 0), is deleted too (row 1), or does not answer (row 2).
    for row in 0..3 {
        let world = world(&[0], both()).await;
        create(&world, json!({}));
        step(&world).await;
        step(&world).await;
        world.api.delete(RESTORE);
        for _ in 0..4 {
            step(&world).await;
        }
        assert!(jobs(&world).values().all(|args| args.contains("restore abandon")), "nobody goes on sending");
        match row {
            0 => drop(end_one(&world, 0, "")),
            1 => world.api.remove(CLUSTER),
            _ => {
                step(&world).await;
                assert!(restore(&world).is_some(), "it is tried for a while");
                world.seconds.fetch_add(120, Ordering::Relaxed);
            }
        }
        for _ in 0..3 {
            step(&world).await;
        }
        assert!(restore(&world).is_none(), "row {row}: {:#?}", status(&world));
        assert_eq!(jobs(&world), BTreeMap::new(), "row {row}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_restore_after_any_step() {
    for at in 0..6 {
        for refused in [false, true] {
            let mut world = world(&[0, 1], both()).await;
            create(&world, json!({}));
            for number in 0..12 {
                if number == at && refused {
                    world.api.refuse(Method::PATCH, "/messagequeuerestores/orders-monday/status", 500, "try again", 1);
                } else if number == at {
                    world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
                }
                step(&world).await;
                for name in jobs(&world).keys() {
                    end(&world, name, 0, DONE);
                }
            }
            let done = status(&world);
            assert_eq!(
                (done.phase, done.messages),
                (RestorePhase::Completed, Some(700)),
                "at {at}, {refused}: {done:#?}"
            );
            assert_eq!(jobs(&world), BTreeMap::new(), "at {at}, {refused}");
        }
    }
}

#[tokio::test]
async fn a_copy_of_a_finished_restore_does_not_run_again() {
    let world = world(&[0, 1], both()).await;
    create(&world, json!({}));
    step(&world).await;
    step(&world).await;
    end_one(&world, 0, DONE);
    until(&world, RestorePhase::Completed).await;
    for (name, phase, words) in
        [("orders-monday", RestorePhase::Completed, "700 messages"), ("edited", RestorePhase::Failed, "another spec")]
    {
        backups::recreated_objects::create_again(&world, RESTORE);
        world.api.change(RESTORE, |copy| copy["spec"]["queue"]["newName"] = json!(name));
        step(&world).await;
        step(&world).await;
        assert_eq!((status(&world).phase, jobs(&world).len()), (phase, 0));
        assert!(ready(&world).1.contains(words), "{:?}", ready(&world));
        assert!(!restore(&world).expect("the copy").is_kept());
    }
}

#[tokio::test]
async fn a_restore_from_a_blank_volume_names_the_storage_class() {
    let world = world(&[0], both()).await;
    create(&world, json!({ "from": { "backup": { "name": "nightly" }, "storageClassName": "local" } }));
    step(&world).await;
    step(&world).await;
    end_one(&world, 65, crate::restore::storage_classes::NO_MANIFEST);
    let (_, said) = cleaned_up(&world).await;
    assert!(said.contains("storage class 'local' cannot restore"), "{said}");
}
