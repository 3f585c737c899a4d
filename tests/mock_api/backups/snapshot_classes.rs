//! Which VolumeSnapshotClass is used if there are several CSI drivers.

use super::*;

#[tokio::test]
async fn snapshots_get_a_class_of_their_volumes_driver_not_the_default() {
    let world = world().await;
    for claim in world.api.below(VOLUMES) {
        world.api.change(&claim, |claim| {
            claim["metadata"]["annotations"]["volume.kubernetes.io/storage-provisioner"] = json!("y");
        });
    }
    create(&world, "first", json!({}));
    step(&world).await;
    let message = |world: &World| status(world).conditions[0].message.clone();
    assert!(message(&world).contains("no VolumeSnapshotClass uses y"), "{}", message(&world));
    world.api.put(&CLASS.replace("fast", "other"), json!({
        "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshotClass", "driver": "y", "deletionPolicy": "Delete",
        "metadata": { "name": "other" },
    }));
    until(&world, BackupPhase::Cutting).await;
    step(&world).await;
    let classes = world.api.below(&format!("{SNAPSHOTS}/")).into_iter().filter_map(|path| world.api.get(&path));
    let classes: Vec<Value> = classes.map(|snapshot| snapshot["spec"]["volumeSnapshotClassName"].clone()).collect();
    assert_eq!(classes, ["other", "other"]);
}

#[tokio::test]
async fn a_backup_waits_while_members_move_to_another_driver_and_ignores_kept_volumes() {
    let world = world().await;
    storage_class::set_class(&world, "local");
    let kept = format!("{VOLUMES}data-demo-7-0");
    let mut claim = world.api.get(&format!("{VOLUMES}data-demo-0-0")).expect("a claim");
    claim["metadata"]["name"] = json!("data-demo-7-0");
    world.api.put(&kept, claim);
    let present = world.api.get(CLASS).expect("a class")["driver"].take();
    for path in world.api.below(VOLUMES) {
        let driver = if path == kept { json!("former") } else { present.clone() };
        world
            .api
            .change(&path, |it| it["metadata"]["annotations"]["volume.kubernetes.io/storage-provisioner"] = driver);
    }
    create(&world, "first", json!({}));
    step(&world).await;
    let said = status(&world).conditions[0].message.clone();
    assert!(said.contains("whose snapshots cannot be restored together"), "{said}");
    world.api.change(&kept, |claim| claim["metadata"]["annotations"]["holdfast.dev/left"] = json!("true"));
    until(&world, BackupPhase::Cutting).await;
}

#[tokio::test]
async fn a_backup_notes_the_class_of_the_volumes_until_one_has_the_new_class() {
    let world = world().await;
    for claim in world.api.below(VOLUMES) {
        world.api.change(&claim, |claim| claim["spec"]["storageClassName"] = json!("local"));
    }
    storage_class::set_class(&world, "not-there");
    create(&world, "first", json!({}));
    until(&world, BackupPhase::Cutting).await;
    assert_eq!(status(&world).cluster.and_then(|it| it.storage_class_name).as_deref(), Some("local"));
}

#[tokio::test]
async fn a_backup_notes_the_default_class_that_its_volumes_got() {
    let world = world().await;
    for claim in world.api.below(VOLUMES) {
        world.api.change(&claim, |claim| claim["spec"]["storageClassName"] = json!("former-default"));
    }
    create(&world, "first", json!({}));
    until(&world, BackupPhase::Cutting).await;
    assert_eq!(status(&world).cluster.and_then(|it| it.storage_class_name).as_deref(), Some("former-default"));
}

#[tokio::test]
async fn the_plugin_is_told_of_volumes_without_snapshots() {
    let world = world().await;
    create(&world, "first", json!({}));
    let table = [
        ("kubernetes.io/no-provisioner", 0, "no CSI driver"),
        ("rancher.io/local-path", 0, "no VolumeSnapshotClass uses rancher.io/local-path"),
        ("x", 1, "knows no VolumeSnapshots"),
        ("x", 0, "no doubt"),
    ];
    for (driver, refusals, words) in table {
        for claim in world.api.below(VOLUMES) {
            world.api.change(&claim, |claim| {
                claim["spec"]["storageClassName"] = json!("local");
                claim["metadata"]["annotations"]["volume.kubernetes.io/storage-provisioner"] = json!(driver);
            });
        }
        world.api.refuse(Method::GET, "volumesnapshotclasses", 404, "not found", refusals);
        let classes =
            messagequeuebackup::snapshot_classes::Classes::read(&world.ctx.client, &world.mqc().names()).await;
        let said = classes.expect("classes").likely_failure(&backup(&world, "first")).unwrap_or("no doubt".into());
        assert!(said.contains(words), "{said}");
    }
}

#[tokio::test]
async fn a_volume_without_a_snapshot_class_is_avoided_unless_all_members_are_asked_for() {
    for members in ["Covering", "All"] {
        let world = world().await;
        for path in world.api.below(VOLUMES) {
            let (class, driver) = if path.ends_with("data-demo-0-0") { ("disk", "y") } else { ("local", "x") };
            world.api.change(&path, |claim| {
                claim["spec"]["storageClassName"] = json!(class);
                claim["metadata"]["annotations"]["volume.kubernetes.io/storage-provisioner"] = json!(driver);
            });
        }
        create(&world, "first", json!({ "volumeSnapshot": { "members": members } }));
        if members == "All" {
            step(&world).await;
            let said = status(&world).conditions[0].message.clone();
            assert!(said.contains("no VolumeSnapshotClass uses y"), "{said}");
            continue;
        }
        until(&world, BackupPhase::Cutting).await;
        step(&world).await;
        assert_eq!(snapshots(&world), ["first-1-1", "first-1-2"]);
        assert_eq!(status(&world).cluster.and_then(|it| it.storage_class_name).as_deref(), Some("local"));
    }
}
