//! Backup schedules: which backups are made, which are kept, and what happens after the operator was away.

use std::collections::BTreeMap;

use holdfast::{
    api::v1alpha1::{MessageQueueBackupSchedule, MessageQueueBackupScheduleStatus},
    controllers::messagequeuebackupschedule::{self, metrics::BackupMetrics},
    telemetry::Telemetry,
};
use kube::runtime::{reflector, watcher};

use super::*;

mod archive;
mod retained_snapshots;
mod verdicts;

pub use retained_snapshots::retain;

const SCHEDULE: &str = "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuebackupschedules/nightly";
const BACKUPS: &str = "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuebackups/";
const SNAPSHOTS: &str = "/apis/snapshot.storage.k8s.io/v1/namespaces/shop/volumesnapshots/";
const DAY: i64 = 86_400;

async fn world(change: Value) -> World {
    let world = World::new(json!({}));
    let mut spec = json!({ "cluster": { "name": "demo" }, "schedule": "0 3 * * *" });
    spec.as_object_mut().expect("an object").extend(change.as_object().cloned().unwrap_or_default());
    world.api.put(SCHEDULE, json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackupSchedule", "spec": spec,
        "metadata": { "name": "nightly", "namespace": "shop", "generation": 1, "creationTimestamp": world.now().to_string() },
    }));
    world
}

fn schedule(world: &World) -> MessageQueueBackupSchedule {
    serde_json::from_value(world.api.get(SCHEDULE).expect("the schedule")).expect("a schedule")
}

fn status(world: &World) -> MessageQueueBackupScheduleStatus {
    schedule(world).status.unwrap_or_default()
}

async fn pass(world: &World) {
    let pass = messagequeuebackupschedule::reconcile(Arc::new(schedule(world)), world.ctx.clone());
    tokio::time::timeout(TIMEOUT, pass).await.expect("a pass hangs").expect("a pass");
}

fn names(world: &World) -> Vec<String> {
    world.api.below(BACKUPS).iter().filter_map(|path| path.rsplit('/').next()).map(str::to_owned).collect()
}

fn end_backups(world: &World, phase: &str) {
    let cluster = world.api.get(CLUSTER).unwrap_or_default();
    for path in world.api.below(BACKUPS) {
        let at = world.now().to_string();
        world.api.change(&path, |backup| {
            if backup["status"].is_null() {
                let completed = if phase == "Completed" { json!(at) } else { Value::Null };
                backup["metadata"]["creationTimestamp"] = json!(at);
                backup["status"] = json!({ "phase": phase, "completedAt": completed, "conditions": [{
                    "type": "Ready", "status": "False", "reason": "x", "message": "the disk is on fire", "lastTransitionTime": at,
                }]});
                if let Some(id) = cluster["status"]["clusterID"].as_str() {
                    backup["status"]["cluster"] = json!({ "clusterID": id, "members": 3, "storageSize": "1Gi" });
                }
            }
        });
    }
}

/// Creates a snapshot, and names it in the backup's status as the only one. It has no labels, as if it had been deleted
/// and a person had created it again.
fn give_snapshot(world: &World, backup: &str, name: &str) {
    world.api.put(&format!("{SNAPSHOTS}{name}"), json!({
        "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot", "metadata": { "name": name, "namespace": "shop" },
    }));
    world.api.change(&format!("{BACKUPS}{backup}"), |backup| {
        backup["status"]["snapshots"] = json!([{ "name": name, "member": "demo-0-0" }]);
    });
}

async fn days(world: &World, days: i64, phase: &str) {
    for _ in 0..days {
        world.seconds.fetch_add(DAY, Ordering::Relaxed);
        pass(world).await;
        end_backups(world, phase);
        pass(world).await;
    }
}

#[tokio::test]
async fn retention_by_count_keeps_exactly_three_backups() {
    let world = world(json!({ "retention": { "count": 3 } })).await;
    days(&world, 6, "Completed").await;
    let names = names(&world);
    assert_eq!(names.len(), 3, "{names:?}");
    // The deletion of a backup starts another pass.
    pass(&world).await;
    let status = status(&world);
    assert_eq!((status.kept, status.last_completed.map(|last| last.name)), (3, names.last().cloned()));
    let first = world.api.get(&format!("{BACKUPS}{}", names[0])).expect("a backup");
    assert_eq!(first["metadata"]["labels"]["holdfast.dev/backup-schedule"], "nightly");
    assert!(first["metadata"]["ownerReferences"].is_null(), "backups outlive their schedule");
    assert_outlives_argo_cd(&first);
}

#[tokio::test]
async fn retention_keeps_all_backups_of_an_earlier_cluster() {
    for retention in [json!({ "count": 3 }), json!({ "days": 3 }), json!({ "daily": 3 })] {
        let world = world(json!({ "retention": retention, "failedHistoryLimit": 0 })).await;
        let manifest = world.api.get(CLUSTER).expect("the cluster");
        let bootstrap = |id: &str| world.api.change(CLUSTER, |it| it["status"] = json!({ "clusterID": id }));
        bootstrap("earlier");
        days(&world, 4, "Completed").await;
        let earlier = names(&world);
        assert_eq!(earlier.len(), 3, "{retention}");

        world.api.remove(CLUSTER);
        world.api.change(&format!("{BACKUPS}{}", earlier[1]), |backup| {
            backup["status"]["verification"] = json!({ "result": "Damaged", "cluster": "v", "startedAt": "" });
        });
        days(&world, 5, "Completed").await;
        assert_eq!(names(&world), earlier, "while it is gone: {retention}");
        world.api.put(CLUSTER, manifest);
        days(&world, 1, "Failed").await;
        assert_eq!(names(&world), earlier, "before the new one has an id: {retention}");

        bootstrap("new");
        days(&world, 5, "Completed").await;
        let all = names(&world);
        assert_eq!((&all[..3], all.len()), (&earlier[..], 6), "{retention}");
        let ready = &status(&world).conditions[0].message;
        assert!(ready.ends_with("retention skips 3 backups of an earlier cluster"), "{ready}");
    }
}

#[tokio::test]
async fn a_manual_backup_under_a_scheduled_name_is_not_adopted() {
    let world = world(json!({})).await;
    days(&world, 1, "Completed").await;
    let taken = names(&world).pop().expect("a backup");
    let mut theirs = world.api.get(&format!("{BACKUPS}{taken}")).expect("a backup");
    theirs["metadata"] = json!({ "name": taken, "namespace": "shop" });
    world.api.put(&format!("{BACKUPS}{taken}"), theirs);
    world.api.change(SCHEDULE, |schedule| schedule["status"] = Value::Null);
    let pass = messagequeuebackupschedule::reconcile(Arc::new(schedule(&world)), world.ctx.clone());
    let error = pass.await.expect_err("the name is taken").to_string();
    assert!(error.contains(&format!("MessageQueueBackup {taken} is not written")), "{error}");
    assert_eq!(status(&world).last_schedule_time, None);
    world.api.remove(&format!("{BACKUPS}{taken}"));
    self::pass(&world).await;
    assert_eq!(names(&world), [taken]);
}

#[tokio::test]
async fn every_seventh_backup_is_verified_and_the_last_verified_one_kept() {
    let world = world(json!({ "retention": { "count": 3 }, "verification": { "every": 7 } })).await;
    let mut proven = Vec::new();
    for day in 1..=20 {
        world.seconds.fetch_add(DAY, Ordering::Relaxed);
        pass(&world).await;
        // If a backup fails, the next one is verified instead.
        end_backups(&world, if day == 8 { "Failed" } else { "Completed" });
        let newest = format!("{BACKUPS}{}", names(&world).pop().expect("a backup"));
        if !world.api.get(&newest).expect("a backup")["spec"]["verification"].is_null() {
            proven.push(day);
            world.api.change(&newest, |backup| {
                backup["status"]["verification"] = json!({ "result": "Verified", "cluster": "v", "startedAt": "x" });
            });
        }
        pass(&world).await;
    }
    assert_eq!(proven, [1, 8, 9, 16]);
    assert_eq!(names(&world).len(), 5, "three, the last proven one, and the failed one: {:?}", names(&world));
}

#[tokio::test]
async fn a_hibernated_cluster_is_backed_up_once_after_it_wakes() {
    let world = world(json!({ "backup": { "deadlineSeconds": 600 } })).await;
    world.settle().await;
    days(&world, 1, "Completed").await;
    world.set_spec("hibernate", json!(true));
    days(&world, 5, "Failed").await;
    world.pass().await.expect("a pass");
    assert_eq!(names(&world).len(), 1, "there is nothing new in it");
    let ready = |world: &World| {
        let found = status(world).conditions.into_iter().find(|c| c.type_ == "Ready").expect("a condition");
        (found.status, found.reason)
    };
    assert_eq!(ready(&world), ("True".into(), "Hibernated".into()));
    let healthy = ("True".to_owned(), "BackupCompleted".to_owned());
    assert_eq!(world.condition(ConditionType::BackupHealthy), healthy);

    world.set_spec("hibernate", json!(false));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::BackupHealthy), healthy, "nobody had time for it yet");
    pass(&world).await;
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::BackupHealthy), healthy, "it has its time");
    assert_eq!((names(&world).len(), ready(&world).1.as_str()), (2, "Scheduled"));
    world.seconds.fetch_add(600, Ordering::Relaxed);
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::BackupHealthy), ("False".into(), "BackupOverdue".into()));
}

#[tokio::test]
async fn a_backup_without_snapshots_does_not_count_for_retention() {
    let world = world(json!({ "retention": { "count": 2 }, "verification": {} })).await;
    for name in ["a", "b"] {
        world.seconds.fetch_add(DAY, Ordering::Relaxed);
        pass(&world).await;
        end_backups(&world, "Completed");
        let newest = names(&world).pop().expect("a backup");
        give_snapshot(&world, &newest, name);
        world.api.change(&format!("{BACKUPS}{newest}"), |backup| {
            backup["status"]["verification"] =
                json!({ "result": "Verified", "cluster": "v", "startedAt": "x", "endedAt": name });
        });
    }
    let [whole, lost] = names(&world).try_into().expect("two backups");
    pass(&world).await;
    assert_eq!(status(&world).last_verified.map(|last| last.name), Some(lost.clone()));

    world.api.remove(&format!("{SNAPSHOTS}b"));
    pass(&world).await;
    let told = status(&world);
    assert_eq!((told.kept, told.last_verified.map(|last| last.name)), (1, Some(whole.clone())));
    let health = told.conditions.iter().find(|c| c.type_ == "BackupHealthy").expect("a condition");
    assert!(health.status == "False" && health.message.contains("VolumeSnapshot b was deleted"), "{health:?}");
    days(&world, 1, "Completed").await;
    assert!(names(&world).contains(&whole), "two are kept that are whole: {:?}", names(&world));
}

#[tokio::test]
async fn a_backup_is_kept_until_pending_restores_have_read_it() {
    let world = world(json!({ "retention": { "count": 1 } })).await;
    days(&world, 1, "Completed").await;
    let first = names(&world).pop().expect("a backup");
    let restore = "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuerestores/orders-monday";
    world.api.put(
        restore,
        json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueRestore",
            "metadata": { "name": "orders-monday", "namespace": "shop" },
            "spec": {
                "cluster": { "name": "demo" }, "from": { "backup": { "name": first } },
                "queue": { "name": "orders", "newName": "orders-monday" },
            },
        }),
    );
    days(&world, 1, "Completed").await;
    let second = names(&world).pop().expect("a backup");
    let again = CLUSTER.replace("demo", "again");
    // A new cluster is to begin with a snapshot of this backup. The snapshot would be deleted with the backup.
    give_snapshot(&world, &second, "of-the-second");
    world.api.put(
        &again,
        json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster",
            "metadata": { "name": "again", "namespace": "shop" },
            "spec": { "bootstrap": { "recovery": { "volumeSnapshots": ["of-the-second"] } } },
            "status": { "clusterID": "known-before-anything-is-read" },
        }),
    );
    days(&world, 2, "Completed").await;
    let newest = names(&world).pop().expect("a backup");
    assert_eq!(names(&world), [first, second, newest.clone()]);

    world.api.change(restore, |restore| restore["status"] = json!({ "phase": "Completed" }));
    world.api.change(&again, |cluster| cluster["status"]["members"] = json!([{ "name": "again-0-0", "uuid": "u" }]));
    pass(&world).await;
    assert_eq!(names(&world), [newest]);
}

#[tokio::test]
async fn an_operator_makes_only_one_backup_after_days_away() {
    let world = world(json!({})).await;
    pass(&world).await;
    world.seconds.fetch_add(5 * DAY, Ordering::Relaxed);
    for _ in 0..3 {
        pass(&world).await;
    }
    assert_eq!(names(&world).len(), 1);
}

#[tokio::test]
async fn a_failed_status_write_causes_no_second_backup() {
    for policy in ["Forbid", "Replace"] {
        let world = world(json!({ "immediate": true, "concurrencyPolicy": policy })).await;
        world.api.refuse(http::Method::PATCH, "messagequeuebackupschedules/nightly/status", 500, "try again", 1);
        let failed = messagequeuebackupschedule::reconcile(Arc::new(schedule(&world)), world.ctx.clone()).await;
        assert!(failed.is_err());
        pass(&world).await;
        assert_eq!(names(&world).len(), 1, "{policy}");
        assert_eq!(world.api.events(), ["BackupBegun"], "{policy}");
    }
}

#[tokio::test]
async fn failed_backups_are_reported_and_the_newest_are_kept() {
    let world = world(json!({ "retention": { "count": 2 }, "failedHistoryLimit": 2 })).await;
    days(&world, 2, "Completed").await;
    days(&world, 4, "Failed").await;
    assert_eq!(names(&world).len(), 4, "{:?}", names(&world));
    let health = |world: &World| {
        let conditions = status(world).conditions;
        conditions.into_iter().find(|c| c.type_ == "BackupHealthy").expect("a condition")
    };
    assert_eq!(health(&world).status, "False");
    assert!(health(&world).message.contains("the disk is on fire"), "{}", health(&world).message);
    days(&world, 1, "Completed").await;
    assert_eq!(health(&world).status, "True");
}

#[tokio::test]
async fn the_last_backup_with_every_queue_is_kept() {
    let world = world(json!({ "retention": { "count": 3 }, "backup": { "allowPartial": true } })).await;
    world.settle().await;
    days(&world, 2, "Completed").await;
    let whole = names(&world).pop().expect("a backup");
    for _ in 0..4 {
        world.seconds.fetch_add(DAY, Ordering::Relaxed);
        pass(&world).await;
        end_backups(&world, "Completed");
        let newest = names(&world).pop().expect("a backup");
        world.api.change(&format!("{BACKUPS}{newest}"), |backup| {
            backup["status"]["leftOut"] = json!(["//orders"]);
            backup["status"]["leftOutCount"] = json!(1);
        });
        pass(&world).await;
    }
    let kept = names(&world);
    assert_eq!((kept.len(), kept.contains(&whole)), (4, true), "{kept:?}");
    let condition = status(&world).conditions.into_iter().find(|c| c.type_ == "BackupHealthy").expect("a condition");
    assert_eq!((condition.status.as_str(), condition.reason.as_str()), ("False", "BackupPartial"));
    assert!(condition.message.contains("//orders") && condition.message.contains(&whole), "{}", condition.message);
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::BackupHealthy), ("False".into(), "BackupPartial".into()));

    days(&world, 1, "Completed").await;
    pass(&world).await;
    assert_eq!((names(&world).len(), names(&world).contains(&whole)), (3, false), "one that is newer has them all");
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::BackupHealthy).0, "True");
}

#[tokio::test]
async fn a_schedule_with_an_unknown_time_zone_is_stalled() {
    let world = world(json!({ "timeZone": "Mars/Olympus" })).await;
    days(&world, 2, "Completed").await;
    let status = status(&world);
    assert!(status.conditions.iter().any(|c| c.type_ == "Stalled" && c.message.contains("IANA")), "{status:#?}");
    assert_eq!(names(&world), Vec::<String>::new());
}

#[tokio::test]
async fn the_cluster_reports_late_failed_and_damaged_backups() {
    let world = world(json!({ "backup": { "deadlineSeconds": 600 } })).await;
    let conditions = |world: &World| {
        let status = world.status();
        let found = |type_| status.condition(type_).map(|c| (c.status.clone(), c.reason.clone(), c.message.clone()));
        (found(ConditionType::BackupHealthy), found(ConditionType::BackupVerified))
    };
    let told = |world: &World| conditions(world).0.map(|(status, reason, _)| (status, reason));
    let is = |status: &str, reason: &str| Some((status.to_owned(), reason.to_owned()));
    world.settle().await;
    assert_eq!((told(&world), conditions(&world).1), (is("Unknown", "Pending"), None));
    days(&world, 1, "Completed").await;
    world.pass().await.expect("a pass");
    assert_eq!(told(&world), is("True", "BackupCompleted"));

    // The cluster's controller reports the overdue backup too, because the schedule's controller may have stopped.
    world.seconds.fetch_add(2 * DAY, Ordering::Relaxed);
    world.pass().await.expect("a pass");
    assert_eq!(told(&world), is("False", "BackupOverdue"));
    let message = conditions(&world).0.expect("a condition").2;
    assert!(message.contains("nightly") && message.contains("the last good backup is nightly-"), "{message}");
    days(&world, 1, "Failed").await;
    world.pass().await.expect("a pass");
    assert_eq!(told(&world), is("False", "BackupFailed"));
    days(&world, 1, "Completed").await;
    let at = world.now().to_string();
    let newest = names(&world).pop().expect("a backup");
    world.api.change(&format!("{BACKUPS}{newest}"), |backup| {
        backup["status"]["verification"] = json!({
            "result": "Damaged", "cluster": "v", "startedAt": at, "endedAt": at, "message": "segment 7 is changed",
        });
    });
    pass(&world).await;
    world.pass().await.expect("a pass");
    let (healthy, verified) = conditions(&world);
    let (status, reason, message) = healthy.expect("a condition");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "BackupDamaged"));
    assert!(message.contains("segment 7") && message.contains("the previous backup is nightly-"), "{message}");
    let (status, reason, message) = verified.expect("a condition");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "BackupDamaged"));
    assert!(message.contains("segment 7"), "{message}");

    world.api.remove(SCHEDULE);
    world.pass().await.expect("a pass");
    assert_eq!(conditions(&world), (None, None), "nothing is said without a schedule");
}

/// The backup metrics of an operator that starts now.
fn metrics(world: &World) -> BTreeMap<String, i64> {
    let (schedules, mut watched) = reflector::store();
    if world.api.get(SCHEDULE).is_some() {
        watched.apply_watcher_event(&watcher::Event::Apply(schedule(world)));
    }
    let telemetry = Telemetry::default();
    telemetry.add(BackupMetrics::new(schedules));
    let text = telemetry.render().expect("metrics");
    let series = text.lines().filter_map(|line| line.strip_prefix("holdfast_backup_")?.split_once('{'));
    let labels = r#"namespace="shop",messagequeuecluster="demo",schedule="nightly"} "#;
    let value = |rest: &str| rest.strip_prefix(labels).expect("the schedule's labels").parse().expect("a number");
    series.map(|(name, rest)| (name.to_owned(), value(rest))).collect()
}

#[tokio::test]
async fn metrics_report_the_time_and_health_of_backups() {
    let world = world(json!({ "verification": { "every": 2, "deadlineSeconds": 300 } })).await;
    assert_eq!(metrics(&world).keys().collect::<Vec<_>>(), ["deadline_timestamp_seconds"], "nothing has happened yet");
    days(&world, 1, "Completed").await;
    let made = world.now().as_second();
    let found = metrics(&world);
    assert_eq!((found["healthy"], found["last_completed_timestamp_seconds"]), (1, made));
    assert!(!found.contains_key("verified"), "the verification has not ended: {found:?}");

    let newest = format!("{BACKUPS}{}", names(&world).pop().expect("a backup"));
    for (result, verified) in [("Verified", 1), ("Damaged", 0)] {
        let at = world.now().to_string();
        world.api.change(&newest, |backup| {
            backup["status"]["verification"] =
                json!({ "result": result, "cluster": "v", "startedAt": at, "endedAt": at });
        });
        pass(&world).await;
        let found = metrics(&world);
        assert_eq!((found["verified"], found["healthy"]), (verified, verified), "{result}");
        let proven = (result == "Verified").then_some(&made);
        assert_eq!(found.get("last_verified_timestamp_seconds"), proven, "{result}");
        // The backup is due at 3:00, and may take an hour. Its verification may take five minutes.
        let night = made - made % DAY + 3 * 3600;
        let deadline = found["verification_deadline_timestamp_seconds"];
        assert_eq!((deadline - night) % DAY, 3900, "{result}");
        assert!((DAY..=2 * DAY + 3900).contains(&(deadline - made)), "{result}: {}", deadline - made);
    }
    days(&world, 1, "Failed").await;
    let found = metrics(&world);
    assert_eq!((found["healthy"], found["last_completed_timestamp_seconds"]), (0, made));

    world.api.change(SCHEDULE, |schedule| schedule["spec"]["suspend"] = json!(true));
    assert!(metrics(&world).keys().all(|name| !name.contains("deadline")), "nothing is due");
    world.api.remove(SCHEDULE);
    assert_eq!(metrics(&world), BTreeMap::new());
}

#[tokio::test]
async fn the_deadline_metric_matches_the_overdue_condition() {
    for (late, reason) in [(0, "BackupCompleted"), (1, "BackupOverdue")] {
        let world = world(json!({ "backup": { "deadlineSeconds": 600 } })).await;
        world.settle().await;
        days(&world, 1, "Completed").await;
        let then = metrics(&world)["deadline_timestamp_seconds"] + late;
        // `World::pass` first advances the clock by eleven seconds.
        world.seconds.store(then - 11, Ordering::Relaxed);
        world.pass().await.expect("a pass");
        assert_eq!(world.now().as_second(), then);
        assert_eq!(world.condition(ConditionType::BackupHealthy).1, reason);
    }
}

#[tokio::test]
async fn backups_without_a_verdict_are_retained_displace_no_verified_one_and_raise_the_alert() {
    // Earlier releases called a blank volume damage.
    for (result, message) in
        [("Failed", "its volume is blank"), ("Damaged", crate::restore::storage_classes::NO_MANIFEST)]
    {
        let world = world(json!({ "retention": { "count": 3 }, "failedHistoryLimit": 0, "verification": {} })).await;
        let mut made = Vec::new();
        for (result, message) in [[("Verified", ""); 4], [(result, message); 4]].concat() {
            days(&world, 1, "Completed").await;
            let name = names(&world).pop().expect("a backup");
            let ended = json!({ "result": result, "message": message, "cluster": "v", "startedAt": "x" });
            world.api.change(&format!("{BACKUPS}{name}"), |backup| backup["status"]["verification"] = ended);
            pass(&world).await;
            made.push(name);
        }
        assert_eq!(names(&world), [&made[1..4], &made[5..]].concat(), "{result}");
        let verified = metrics(&world).into_iter().find(|(name, _)| name.ends_with("verified"));
        assert_eq!(verified.map(|(_, value)| value), Some(0));
    }
}
