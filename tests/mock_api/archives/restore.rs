//! A new cluster that begins with an archive.

use holdfast::broker_admin::{RestoreProgress, RestoreState, SourceProblem, Until};

use super::*;

const SOURCE: &str = "s3://dr/source";

fn recovery(archive: Value) -> Value {
    json!({ "recovery": { "archive": archive } })
}

fn order(world: &World) -> Option<(Until, bool)> {
    let order = world.brokers.get(FIRST)?.source?.order?;
    Some((order.until, order.allow_partial))
}

fn complete(world: &World) {
    world.brokers.change_source(FIRST, |source| {
        (source.stage, source.trouble, source.point) = (SourceStage::Complete, None, Some(POINT));
        (source.queues, source.messages) = (2, 700);
    });
}

#[tokio::test]
async fn a_new_cluster_begins_as_of_a_time_and_then_needs_its_source_no_more() {
    let archive = json!({ "store": store(SOURCE), "time": "2027-01-15T06:13:21+01:00" });
    let world = new(json!({ "bootstrap": recovery(archive) }));
    run(&world, 5).await;
    assert_eq!(order(&world), Some((Until::TimeMs(1_799_990_001_000), false)));
    assert_is(&world, ConditionType::Ready, "False Restoring");
    complete(&world);
    run(&world, 3).await;
    assert_is(&world, ConditionType::Ready, "True AllMembersReady");
    let restore = world.status().restore.expect("a restore");
    assert_eq!((restore.point, restore.queues, restore.messages), (Some(41), Some(2), Some(700)));
    let told = format!("the cluster was restored from {SOURCE}, at point 41 of {POINT_TIME}, which was 2 hours old");
    assert!(world.api.notes().contains(&told), "{:#?}", world.api.notes());

    world.api.remove(&format!("{SECRETS}s3"));
    run(&world, 2).await;
    assert_is(&world, ConditionType::Degraded, "False Healthy");
    assert_eq!((world.bootstraps(), restarts(&world), section(&world, 0, "HOLDFAST_SOURCE")), (0, 0, Value::Null));
}

#[tokio::test]
async fn a_restore_follows_the_spec_until_the_cluster_is_bootstrapped() {
    let world = new(json!({ "bootstrap": recovery(json!({ "store": store(SOURCE), "point": 7 })) }));
    run(&world, 4).await;
    world.brokers.change_source(FIRST, |source| source.trouble = Some(SourceProblem::NeedsAllowPartial));
    run(&world, 1).await;
    assert_eq!(world.stalled().as_deref(), Some("NeedsAllowPartial"));
    let table = [
        (json!({ "store": store(SOURCE), "point": 7, "allowPartial": true }), Some((Until::Point(7), true)), 0),
        (json!({ "store": store(SOURCE) }), Some((Until::Latest, false)), 1),
        (json!({ "store": store("s3://dr/other") }), Some((Until::Latest, false)), 2),
    ];
    for (archive, expected, discards) in table {
        world.set_spec("bootstrap", recovery(archive));
        run(&world, 4).await;
        assert_eq!((order(&world), calls(&world, "discard_source"), world.bootstraps()), (expected, discards, 0));
    }
    complete(&world);
    world.set_spec("bootstrap", Value::Null);
    run(&world, 5).await;
    assert_is(&world, ConditionType::Ready, "True AllMembersReady");
    assert_eq!((calls(&world, "apply_source"), world.bootstraps(), world.status().restore), (0, 1, None));
}

#[tokio::test]
async fn a_backup_in_a_folder_is_mounted_read_only_once_it_is_complete() {
    let world = new(json!({ "bootstrap": { "recovery": { "backup": { "name": "nightly" } } } }));
    run(&world, 4).await;
    assert_is(&world, ConditionType::Ready, "False RestoreBlocked");
    world.api.put(&format!("{VOLUMES}nfs"), json!({ "metadata": { "name": "nfs" }, "spec": {} }));
    let archive = json!({ "store": { "url": "file:///orders", "claimName": "nfs" }, "name": "nightly-1" });
    world.api.put(
        "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuebackups/nightly",
        json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackup",
            "metadata": { "name": "nightly", "namespace": "shop" },
            "spec": { "cluster": { "name": "orders" }, "method": "Archive" },
            "status": { "phase": "Completed", "archive": archive },
        }),
    );
    run(&world, 4).await;
    assert_eq!((order(&world), world.bootstraps()), (Some((Until::Backup("nightly-1".into()), true)), 0));
    assert_eq!(
        section(&world, 0, "HOLDFAST_SOURCE"),
        json!({ "store": { "url": "file:///etc/holdfast/source-store/orders" } })
    );
    let mount = json!({ "name": "source-store", "mountPath": "/etc/holdfast/source-store", "readOnly": true });
    assert!(pod_spec(&world, 0)["containers"][0]["volumeMounts"].as_array().expect("mounts").contains(&mount));
}

#[tokio::test]
async fn a_cluster_never_writes_to_its_source() {
    let source = json!({ "store": store("s3://dr/own/") });
    for (field, value) in [("bootstrap", recovery(source.clone())), ("standby", source)] {
        let world = new(json!({ "archive": { "store": store(OWN) }, field: value }));
        run(&world, 2).await;
        assert!(world.message(ConditionType::Stalled).contains("each cluster needs an archive of its own"), "{field}");
        assert_eq!(world.api.below(SETS), [""; 0]);
    }
}

#[tokio::test]
async fn a_mistyped_bucket_or_a_wrong_key_stalls_a_new_cluster_and_names_the_field() {
    let world = new(json!({ "bootstrap": recovery(json!({ "store": store(SOURCE) })) }));
    run(&world, 4).await;
    let table = [
        (SourceProblem::StoreRefuses, "status 404 NoSuchBucket; create the bucket", "store.url"),
        (SourceProblem::WrongKey, "pages/1 cannot be decrypted", "encryption.secretName"),
    ];
    for (problem, words, field) in table {
        world
            .brokers
            .change_source(FIRST, |source| (source.trouble, source.message) = (Some(problem), Some(words.into())));
        run(&world, 1).await;
        let said = world.message(ConditionType::Stalled);
        assert!(
            said.contains(&format!("bootstrap.recovery.archive.{field}")) && !said.contains("create the"),
            "{said}"
        );
    }
}

#[tokio::test]
async fn a_new_cluster_gets_the_offset_gap() {
    let world = new(json!({ "bootstrap": { "recovery": { "archive": { "store": store(SOURCE) }, "offsetGap": 0 } } }));
    run(&world, 5).await;
    complete(&world);
    run(&world, 3).await;
    assert_eq!(world.brokers.offset_gap(), Some(0));
}

#[tokio::test]
async fn a_member_that_bootstraps_the_cluster_from_an_archive_is_left_alone() {
    let of_point = |point: u64| recovery(json!({ "store": store(SOURCE), "point": point }));
    let world = new(json!({ "bootstrap": of_point(7) }));
    run(&world, 5).await;
    // Once it is done, it is too late for another point.
    for (stage, point) in [(SourceStage::Founding, 7), (SourceStage::Done, 8)] {
        world.brokers.change_source(FIRST, |source| source.stage = stage);
        world.set_spec("bootstrap", of_point(point));
        run(&world, 2).await;
        assert_eq!(order(&world), Some((Until::Point(7), false)), "{stage:?}");
        assert_eq!((calls(&world, "apply_source"), world.bootstraps()), (0, 0), "{stage:?}");
    }
}

#[tokio::test]
async fn no_archive_is_read_while_the_member_has_data_of_snapshots() {
    let world = new(json!({ "bootstrap": { "recovery": { "volumeSnapshots": ["a"] } } }));
    run(&world, 5).await;
    world.set_spec("bootstrap", recovery(json!({ "store": store(SOURCE) })));
    for (state, expected) in [(RestoreState::Building, None), (RestoreState::Failed, Some((Until::Latest, false)))] {
        world.brokers.set_restore(RestoreProgress { backup: Some("b-1".into()), state, ..RestoreProgress::default() });
        run(&world, 6).await;
        assert_eq!((order(&world), world.bootstraps()), (expected, 0));
    }
}
