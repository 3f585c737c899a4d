//! Schedules of method Archive: a backup's object goes only after the store has released it.

use holdfast::controllers::messagequeuebackup;
use http::Method;

use super::*;
use crate::archive_fixture::{in_store, refusal, stand_aside, store, store_keeps, write_archive};

async fn writing(mut change: Value) -> World {
    change["backup"] = json!({ "method": "Archive", "deadlineSeconds": 86_400 });
    let world = world(change).await;
    world.settle().await;
    write_archive(&world);
    world
}

/// One pass over each backup.
async fn work(world: &World) {
    for path in world.api.below(BACKUPS) {
        world.api.change(&path, |backup| backup["metadata"]["namespace"] = json!("shop"));
        let backup = serde_json::from_value(world.api.get(&path).expect("listed")).expect("a backup");
        messagequeuebackup::reconcile(Arc::new(backup), world.ctx.clone()).await.expect("a pass");
    }
}

/// The next day's backup is made. No pass of the schedule follows.
async fn next_backup(world: &World) {
    world.seconds.fetch_add(DAY, Ordering::Relaxed);
    pass(world).await;
    for _ in 0..4 {
        work(world).await;
        store_keeps(world);
    }
}

/// Two backups, of which retention keeps only the second.
async fn one_too_many() -> World {
    let world = writing(json!({ "retention": { "count": 1 } })).await;
    next_backup(&world).await;
    next_backup(&world).await;
    assert_eq!((names(&world).len(), in_store(&world).len()), (2, 2));
    world
}

fn condition(world: &World, type_: &str) -> (String, String) {
    let found = status(world).conditions.into_iter().find(|c| c.type_ == type_).expect("a condition");
    (found.reason, found.message)
}

#[tokio::test]
async fn retention_releases_a_backup_in_the_store_before_it_deletes_the_object() {
    let world = one_too_many().await;
    let (objects, kept) = (names(&world), in_store(&world));
    let failing = async || {
        let pass = messagequeuebackupschedule::reconcile(Arc::new(schedule(&world)), world.ctx.clone());
        pass.await.expect_err("a failure").to_string()
    };
    world.brokers.refuse(&format!("release_archive_backup {}", kept[0]), refusal(503, "the store is away"));
    assert!(failing().await.contains("the store is away"));
    assert_eq!(names(&world), objects);
    world.brokers.accept();
    world.api.refuse(Method::DELETE, &objects[0], 500, "try again", 1);
    failing().await;
    assert_eq!(in_store(&world), kept[1..]);
    pass(&world).await;
    assert_eq!((names(&world), in_store(&world)), (objects[1..].to_vec(), kept[1..].to_vec()));
    assert_eq!(condition(&world, "BackupHealthy").0, "BackupCompleted");
}

#[tokio::test]
async fn a_backup_stays_while_its_cluster_cannot_release_it() {
    type Change = fn(&World);
    let table: [(Change, &str); 3] = [
        (|world| world.set_spec("hibernate", json!(true)), "hibernated"),
        (|world| stand_aside(world, "Superseded"), "superseded"),
        (
            |world| {
                world.set_spec("archive", json!({ "store": store("s3://new") }));
                world.brokers.change_archive(|archive| (archive.url, archive.backups) = ("s3://new".into(), vec![]));
                world.seconds.fetch_add(600, Ordering::Relaxed);
            },
            "another archive than s3://dr/orders",
        ),
    ];
    for (change, why) in table {
        let world = one_too_many().await;
        change(&world);
        pass(&world).await;
        assert_eq!((names(&world).len(), status(&world).kept), (2, 2), "{why}");
        assert!(world.brokers.calls().iter().all(|call| !call.starts_with("release_archive")), "{why}");
        let message = condition(&world, "Ready").1;
        let said = message.split_once(&format!("retention cannot release {}", names(&world)[0]));
        assert!(said.is_some_and(|(_, said)| said.contains(why)), "{message}");
    }
}

#[tokio::test]
async fn the_backups_of_an_earlier_cluster_are_not_released() {
    let world = one_too_many().await;
    world.api.change(CLUSTER, |it| it["status"]["clusterID"] = json!("new"));
    pass(&world).await;
    world.api.remove(CLUSTER);
    pass(&world).await;
    assert_eq!((names(&world).len(), in_store(&world).len()), (2, 2));
}

#[tokio::test]
async fn a_backup_that_a_restore_reads_is_not_released() {
    let world = one_too_many().await;
    let sources = [
        json!({ "backup": { "name": names(&world)[0] } }),
        json!({ "archive": { "store": store("s3://dr/orders"), "backup": in_store(&world)[0] } }),
        json!({ "archive": { "store": store("s3://dr/orders"), "point": 77 } }),
    ];
    for source in sources {
        let restore = json!({ "cluster": { "name": "demo" }, "from": source });
        let readers =
            [("MessageQueueRestore", restore), ("MessageQueueCluster", json!({ "bootstrap": { "recovery": source } }))];
        for (kind, spec) in readers {
            let path = format!("/apis/holdfast.dev/v1alpha1/namespaces/shop/{}s/reader", kind.to_lowercase());
            let metadata = json!({ "name": "reader", "namespace": "shop" });
            let reader =
                json!({ "apiVersion": "holdfast.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec });
            world.api.put(&path, reader);
            pass(&world).await;
            assert_eq!(in_store(&world).len(), 2, "{kind} {source}");
            world.api.remove(&path);
        }
    }
    pass(&world).await;
    assert_eq!(in_store(&world).len(), 1);
}

#[tokio::test]
async fn a_backup_that_a_person_has_released_displaces_no_other() {
    let world = one_too_many().await;
    world.brokers.change_archive(|archive| archive.backups.truncate(1));
    world.seconds.fetch_add(60, Ordering::Relaxed);
    pass(&world).await;
    assert_eq!((in_store(&world).len(), status(&world).kept), (1, 1));
}

#[tokio::test]
async fn a_failed_backup_is_not_deleted_before_it_is_released() {
    let world = writing(json!({ "failedHistoryLimit": 0 })).await;
    world.seconds.fetch_add(DAY, Ordering::Relaxed);
    pass(&world).await;
    work(&world).await;
    work(&world).await;
    let first = format!("{BACKUPS}{}", names(&world)[0]);
    world.api.change(&first, |backup| backup["status"]["phase"] = json!("Failed"));
    pass(&world).await;
    assert_eq!(world.api.get(&first).expect("the backup")["metadata"]["deletionTimestamp"], Value::Null);
    work(&world).await;
    pass(&world).await;
    assert_eq!((names(&world).len(), in_store(&world).len()), (0, 0));
}

#[tokio::test]
async fn a_replaced_backup_is_released_even_if_it_has_just_been_completed() {
    let world = writing(json!({ "concurrencyPolicy": "Replace" })).await;
    world.seconds.fetch_add(DAY, Ordering::Relaxed);
    pass(&world).await;
    work(&world).await;
    work(&world).await;
    store_keeps(&world);
    assert_eq!(in_store(&world).len(), 1);
    let first = format!("{BACKUPS}{}", names(&world)[0]);
    world.api.meanwhile(Method::DELETE, &first, &first, |backup| backup["metadata"]["finalizers"] = json!([]));
    world.seconds.fetch_add(DAY, Ordering::Relaxed);
    pass(&world).await;
    assert_eq!((world.api.get(&first), in_store(&world).len()), (None, 0));
}

#[tokio::test]
async fn a_standby_is_not_backed_up_until_it_is_promoted() {
    let world = writing(json!({})).await;
    let serving = world.api.get(CLUSTER).expect("the cluster");
    stand_aside(&world, "Standby");
    days(&world, 3, "Failed").await;
    assert_eq!((names(&world).len(), condition(&world, "Ready").0.as_str()), (0, "Standby"));
    assert!(schedule(&world).is_idle(), "nothing is overdue");
    world.api.put(CLUSTER, serving);
    pass(&world).await;
    assert_eq!((names(&world).len(), status(&world).resumed_at), (1, Some(world.now().to_string())));
}

#[tokio::test]
async fn retention_releases_neither_a_copy_nor_a_protected_backup() {
    let world = one_too_many().await;
    let (paths, kept) = (world.api.below(BACKUPS), in_store(&world));
    backups::recreated_objects::create_again(&world, &paths[0]);
    world.api.change(&paths[1], |it| it["metadata"]["annotations"]["holdfast.dev/deletion-protection"] = json!("true"));
    next_backup(&world).await;
    pass(&world).await;
    let copy = world.api.get(&paths[0]).expect("the copy")["status"].take();
    assert_eq!((&copy["phase"], &copy["archive"]["name"]), (&json!("Completed"), &json!(kept[0])));
    assert_eq!((names(&world).len(), in_store(&world).len()), (3, 3));
}

#[tokio::test]
async fn scheduled_backups_are_not_protected_and_do_not_count_for_argo_cds_health() {
    let world = writing(json!({})).await;
    for path in [CLUSTER, SCHEDULE] {
        world.api.change(path, |it| it["metadata"]["annotations"]["holdfast.dev/deletion-protection"] = json!("true"));
    }
    days(&world, 1, "Failed").await;
    let path = &world.api.below(BACKUPS)[0];
    for made_by in ["this release", "an earlier one"] {
        let backup = world.api.get(path).expect("listed");
        assert_eq!(backup["metadata"]["annotations"]["argocd.argoproj.io/ignore-healthcheck"], "true", "{made_by}");
        assert!(!backup.to_string().contains("deletion-protection"), "{backup:#}");
        world.api.change(path, |backup| backup["metadata"]["annotations"] = json!({}));
        work(&world).await;
    }
}
