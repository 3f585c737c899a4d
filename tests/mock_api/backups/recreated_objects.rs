//! Backup objects that are created again without their status.

use holdfast::{api::v1alpha1::VerificationResult, resources::volume_snapshot_checks::BackupSnapshots};

use super::*;

/// Replaces an object with a copy that has no UID and no status, as Velero does.
pub fn create_again(world: &World, path: &str) {
    let now = world.now().to_string();
    world.api.change(path, |object| {
        (object["status"], object["metadata"]["uid"]) = (Value::Null, Value::Null);
        object["metadata"]["creationTimestamp"] = json!(now);
    });
}

async fn complete(world: &World, template: Value) -> MessageQueueBackupStatus {
    create(world, "first", template);
    until(world, BackupPhase::Cutting).await;
    step(world).await;
    storage_cuts(world, true);
    until(world, BackupPhase::Completed).await;
    status(world)
}

/// Runs passes that must write only the backup's status. Returns the phase and the message.
async fn settled(world: &World) -> (BackupPhase, String) {
    let (calls, _) = (world.brokers.calls(), world.api.take_writes());
    for _ in 0..4 {
        step(world).await;
    }
    let writes = world.api.take_writes();
    assert!(writes.len() < 2 && writes.iter().all(|write| write.ends_with("/first/status")), "{writes:#?}");
    assert_eq!(world.brokers.calls(), calls);
    (status(world).phase, status(world).conditions.remove(0).message)
}

#[tokio::test]
async fn a_copy_and_its_own_copy_refer_to_the_originals_snapshots() {
    let world = world().await;
    let original = complete(&world, json!({ "verification": {} })).await;
    let uid = backup(&world, "first").metadata.uid;
    for _ in 0..2 {
        create_again(&world, BACKUP);
        let (phase, said) = settled(&world).await;
        assert!(
            phase == BackupPhase::Completed && said.contains("is a copy") && said.contains("1000 messages"),
            "{said}"
        );
        let copy = status(&world);
        assert_eq!((&copy.snapshots, &copy.barrier, &copy.copy_of), (&original.snapshots, &original.barrier, &uid));
        assert_eq!(copy.verification.map(|it| it.result), Some(VerificationResult::Failed));
    }
}

#[tokio::test]
async fn a_backup_of_an_earlier_release_gets_the_annotation_with_its_verdict() {
    let world = world().await;
    complete(&world, json!({ "verification": {} })).await;
    world.api.change(BACKUP, |backup| {
        backup["metadata"]["annotations"] = json!({});
        backup["status"]["verification"] = json!({ "result": "Damaged", "cluster": "v", "startedAt": "x" });
    });
    step(&world).await;
    create_again(&world, BACKUP);
    settled(&world).await;
    assert_eq!(status(&world).verification.map(|it| it.result), Some(VerificationResult::Damaged));
}

#[tokio::test]
async fn a_copy_without_snapshots_holds_up_no_backup_and_fails_until_they_are_imported() {
    let world = world().await;
    complete(&world, json!({})).await;
    let exported = world.api.copy();
    create_again(&world, BACKUP);
    world.api.collect_garbage();
    assert_eq!(settled(&world).await.0, BackupPhase::Pending);
    create(&world, "second", json!({}));
    step_of(&world, "second").await;
    assert_eq!(backup(&world, "second").status_or_default().phase, BackupPhase::Barrier);
    world.seconds.fetch_add(60, Ordering::Relaxed);
    let (phase, said) = settled(&world).await;
    assert!(phase == BackupPhase::Failed && said.contains("there is no VolumeSnapshot first-1-0"), "{said}");

    for path in exported.below(SNAPSHOTS) {
        world.api.put(&path, exported.get(&path).expect("listed"));
    }
    storage_cuts(&world, false);
    assert_eq!(settled(&world).await.0, BackupPhase::Pending);
    storage_cuts(&world, true);
    assert_eq!(settled(&world).await.0, BackupPhase::Completed);
}

#[tokio::test]
async fn a_copy_of_an_unfinished_failed_or_unreadable_backup_fails() {
    let table = [
        (BackupPhase::Cutting, None, "was not complete"),
        (BackupPhase::Failed, None, "DeadlineExceeded"),
        (BackupPhase::Cutting, Some("{"), "cannot be read"),
    ];
    for (reached, annotation, words) in table {
        let world = world().await;
        create(&world, "first", json!({ "deadlineSeconds": 10 }));
        until(&world, reached).await;
        create_again(&world, BACKUP);
        if let Some(text) = annotation {
            world.api.change(BACKUP, |copy| copy["metadata"]["annotations"]["holdfast.dev/outcome"] = json!(text));
        }
        let (phase, said) = settled(&world).await;
        assert!(phase == BackupPhase::Failed && said.contains(words), "{said}");
    }
}

#[tokio::test]
async fn an_export_that_is_applied_over_a_newer_backup_of_its_name_counts() {
    let world = world().await;
    let original = complete(&world, json!({})).await;
    let annotations = json!(backup(&world, "first").metadata.annotations);
    assert_ne!(complete(&world, json!({})).await.barrier, original.barrier, "a plain manifest runs again");
    world.api.change(BACKUP, |backup| backup["metadata"]["annotations"] = annotations);
    settled(&world).await;
    assert_eq!(status(&world).barrier, original.barrier);
}

#[tokio::test]
async fn a_second_import_and_its_restore_name_the_contents_of_the_first() {
    let world = world().await;
    let original = complete(&world, json!({})).await;
    create_again(&world, BACKUP);
    for snapshot in &original.snapshots {
        let message =
            format!("VolumeSnapshotContent [holdfast.shop.{}] is bound to a different snapshot", snapshot.name);
        let status = json!({ "readyToUse": false, "error": { "message": message } });
        world.api.change(&format!("{SNAPSHOTS}/{}", snapshot.name), |it| it["status"] = status);
    }
    let source = serde_json::from_value(json!({ "backup": { "name": "first" } })).expect("a source");
    for expected in [BackupPhase::Pending, BackupPhase::Failed] {
        assert_eq!(settled(&world).await.0, expected);
        let said =
            BackupSnapshots::read(&world.ctx, "shop", &source).await.expect("a response").expect_err("blocked").message;
        let names = |name| said.contains(&format!("kubectl patch volumesnapshotcontent holdfast.shop.{name} "));
        assert!(original.snapshots.iter().all(|it| names(&it.name)), "{said}");
        assert!(!said.contains("apply") && !said.contains("delete"), "{said}");
        world.seconds.fetch_add(60, Ordering::Relaxed);
    }
    storage_cuts(&world, true);
    assert_eq!(settled(&world).await.0, BackupPhase::Completed);
}
