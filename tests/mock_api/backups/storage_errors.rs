//! Storage that fails, is slow or hangs during a backup.

use super::*;

/// Does what the csi-snapshotter does after a failed call: writes the error, and leaves the rest of the status.
fn storage_fails(world: &World, message: &str) {
    for path in world.api.below(&format!("{SNAPSHOTS}/")) {
        let at = world.now().to_string();
        world.api.change(&path, |snapshot| {
            snapshot["status"]["readyToUse"] = json!(false);
            snapshot["status"]["error"] = json!({ "time": at, "message": message });
        });
    }
}

#[tokio::test]
async fn a_storage_error_during_the_upload_does_not_fail_the_attempt() {
    let world = cutting().await;
    storage_cuts(&world, false);
    until(&world, BackupPhase::Finishing).await;
    storage_fails(&world, "the API is throttled");
    for _ in 0..20 {
        world.seconds.fetch_add(120, Ordering::Relaxed);
        step(&world).await;
    }
    assert_eq!((status(&world).phase, status(&world).failures), (BackupPhase::Finishing, Vec::new()));
    assert!(status(&world).conditions[0].message.contains("the API is throttled"), "{:?}", status(&world).conditions);
    assert!(world.api.notes().iter().any(|note| note.contains("the API is throttled")), "{:?}", world.api.notes());
    storage_cuts(&world, true);
    until(&world, BackupPhase::Completed).await;
    assert_eq!(snapshots(&world), ["first-1-0", "first-1-1"]);
}

#[tokio::test]
async fn snapshot_errors_for_five_minutes_start_a_new_attempt() {
    let world = cutting().await;
    world.seconds.fetch_add(60, Ordering::Relaxed);
    storage_fails(&world, "DeadlineExceeded");
    step(&world).await;
    world.seconds.fetch_add(90, Ordering::Relaxed);
    step(&world).await;
    assert_eq!((status(&world).phase, world.brokers.holds().len()), (BackupPhase::Cutting, 2));
    assert!(status(&world).conditions[0].message.contains("DeadlineExceeded"), "{:?}", status(&world).conditions);

    world.seconds.fetch_add(210, Ordering::Relaxed);
    until(&world, BackupPhase::Pending).await;
    let failure = status(&world).failures[0].clone();
    assert!(failure.contains("SnapshotFailed") && failure.contains("the storage says: DeadlineExceeded"), "{failure}");
    assert_eq!((snapshots(&world).len(), world.brokers.holds().len()), (0, 0));
}

#[tokio::test]
async fn a_hanging_storage_driver_fails_the_backup_at_its_deadline() {
    let world = world().await;
    create(&world, "first", json!({ "deadlineSeconds": 30 }));
    until(&world, BackupPhase::Failed).await;
    let failed = status(&world);
    assert!(failed.failures[0].contains("DeadlineExceeded"), "{:?}", failed.failures);
    assert!(failed.failures[0].contains("first-1-0") && failed.failures[0].contains("csi-snapshotter"));
    assert_eq!((snapshots(&world).len(), world.brokers.holds().len()), (0, 0));
    assert!(failed.conditions.iter().any(|condition| condition.type_ == "Stalled"));
    let writes = world.api.take_writes().len();
    step(&world).await;
    assert_eq!(world.api.take_writes().len(), 0, "it is over ({writes} writes before)");
}

#[tokio::test]
async fn a_retry_avoids_a_failed_volume_if_others_hold_as_many_copies() {
    let set = |numbers: &[u32]| numbers.iter().map(|n| format!("demo-{n}-0")).collect::<BTreeSet<_>>();
    for avoids in [true, false] {
        let world = cutting().await;
        storage_cuts(&world, true);
        let failing = &world.api.below(SNAPSHOTS)[0];
        world.api.change(failing, |snapshot| snapshot["status"] = json!({ "error": { "message": "no room" } }));
        step(&world).await;
        world.seconds.fetch_add(300, Ordering::Relaxed);
        until(&world, BackupPhase::Pending).await;
        assert_eq!(status(&world).failed_members, ["demo-0-0"]);
        if !avoids {
            let members = set(&[0, 1, 2]);
            world.brokers.set_barrier(Barrier {
                holders: vec![members.clone(), set(&[0, 1])],
                members,
                ..Barrier::default()
            });
        }
        until(&world, BackupPhase::Cutting).await;
        step(&world).await;
        let chosen = snapshots(&world);
        assert_eq!(chosen.contains(&"first-2-0".into()), !avoids, "{chosen:?}");
        assert!(chosen.len() >= 2, "{chosen:?}");
    }
}

#[tokio::test]
async fn a_longer_error_timeout_lasts_unless_the_hold_ends() {
    for reason in ["SnapshotFailed", "HoldEnded"] {
        let world = world().await;
        create(&world, "first", json!({ "deadlineSeconds": 7200, "volumeSnapshot": { "errorTimeoutSeconds": 3000 } }));
        until(&world, BackupPhase::Cutting).await;
        step(&world).await;
        storage_fails(&world, "DeadlineExceeded");
        world.seconds.fetch_add(2990, Ordering::Relaxed);
        step(&world).await;
        assert_eq!(status(&world).phase, BackupPhase::Cutting);
        if reason == "HoldEnded" {
            world.brokers.end_holds("demo-1-0");
        }
        until(&world, BackupPhase::Pending).await;
        assert!(status(&world).failures[0].contains(reason), "{:?}", status(&world).failures);
    }
}

/// The condition names the cause at once. The attempt ends after the default error timeout, and blames no volume.
async fn assert_times_out_with(world: &World, cause: &str) {
    step(world).await;
    world.seconds.fetch_add(290, Ordering::Relaxed);
    step(world).await;
    let waiting = status(world);
    assert!(waiting.phase == BackupPhase::Cutting && waiting.conditions[0].message.contains(cause), "{waiting:#?}");
    until(world, BackupPhase::Pending).await;
    let failed = status(world);
    let why = &failed.failures[0];
    assert!(why.contains(cause) && why.contains("errorTimeoutSeconds") && !why.contains("storage"), "{why}");
    assert_eq!((snapshots(world).len(), world.brokers.holds().len(), failed.failed_members.len()), (0, 0, 0));
}

async fn with_quota(rejections: u32) -> World {
    let world = world().await;
    world.api.refuse(Method::POST, "/volumesnapshots", 403, "exceeded quota: snapshots", rejections);
    create(&world, "first", json!({}));
    until(&world, BackupPhase::Cutting).await;
    world
}

#[tokio::test]
async fn a_quota_on_snapshots_is_named_and_ends_the_attempt() {
    assert_times_out_with(&with_quota(u32::MAX).await, "exceeded quota: snapshots").await;
}

#[tokio::test]
async fn an_attempt_goes_on_once_its_quota_is_raised() {
    let world = with_quota(3).await;
    for _ in 0..3 {
        step(&world).await;
    }
    world.seconds.fetch_add(600, Ordering::Relaxed);
    step(&world).await;
    storage_cuts(&world, true);
    until(&world, BackupPhase::Completed).await;
    assert_eq!(status(&world).attempt, 1);
}

#[tokio::test]
async fn a_snapshot_controller_that_is_down_is_named_and_ends_the_attempt() {
    let world = cutting().await;
    let (paths, now) = (world.api.below(SNAPSHOTS), json!(world.now().to_string()));
    for path in &paths {
        world.api.change(path, |snapshot| snapshot["metadata"]["creationTimestamp"] = now.clone());
    }
    // The controller has passed this one on to a slow driver.
    world.api.change(&paths[0], |snapshot| snapshot["status"] = json!({ "readyToUse": false }));
    step(&world).await;
    assert!(status(&world).snapshots.iter().all(|it| it.error.is_none()), "the controller gets some seconds");
    world.seconds.fetch_add(10, Ordering::Relaxed);
    assert_times_out_with(&world, "of demo-1-0: the snapshot-controller has not processed it").await;
}

#[tokio::test]
async fn retained_contents_are_labelled_and_only_those_of_a_failed_attempt_are_discarded() {
    for phase in [BackupPhase::Completed, BackupPhase::Pending] {
        let world = cutting().await;
        let snapshots = world.api.below(&format!("{SNAPSHOTS}/"));
        let contents = Vec::from_iter(snapshots.iter().map(|path| crate::backup_schedules::retain(&world, path)));
        match phase {
            BackupPhase::Completed => storage_cuts(&world, true),
            _ => storage_fails(&world, "no space"),
        }
        step(&world).await;
        world.seconds.fetch_add(300, Ordering::Relaxed);
        until(&world, phase).await;
        let labels = world.api.get(&contents[0]).expect("a content")["metadata"]["labels"].clone();
        assert_eq!([&labels["holdfast.dev/backup"], &labels["holdfast.dev/backup-namespace"]], ["first", "shop"]);
        let is_failed = phase == BackupPhase::Pending;
        assert_eq!(labels["holdfast.dev/discarded"] == "true", is_failed);
        assert_eq!(world.api.events().contains(&"SnapshotsRetained".to_owned()), is_failed);
    }
}
