//! Pruning with a snapshot class that has `deletionPolicy: Retain`.

use http::Method;

use super::*;

const CONTENTS: &str = "/apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents/";

/// Gives the snapshot at this path a content that outlives it. Returns the content's path.
pub fn retain(world: &World, snapshot: &str) -> String {
    let of = world.api.get(snapshot).expect("a snapshot")["metadata"].clone();
    let name = format!("snapcontent-{}", of["uid"].as_str().expect("a UID"));
    world.api.put(&format!("{CONTENTS}{name}"), json!({
        "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshotContent", "metadata": { "name": name },
        "spec": { "deletionPolicy": "Retain", "volumeSnapshotRef": { "name": of["name"], "namespace": "shop", "uid": of["uid"] } },
    }));
    format!("{CONTENTS}{name}")
}

/// Makes a backup with one snapshot, and lets retention run. Returns the content's path.
async fn next_day(world: &World) -> String {
    world.seconds.fetch_add(DAY, Ordering::Relaxed);
    pass(world).await;
    end_backups(world, "Completed");
    let name = names(world).pop().expect("a backup");
    give_snapshot(world, &name, &name);
    let uid = world.api.get(&format!("{BACKUPS}{name}")).expect("a backup")["metadata"]["uid"].clone();
    world.api.change(&format!("{SNAPSHOTS}{name}"), |snapshot| {
        snapshot["metadata"]["labels"] =
            json!({ "holdfast.dev/backup": name, "holdfast.dev/backup-uid": uid, "holdfast.dev/backup-schedule": "nightly" });
        snapshot["metadata"]["ownerReferences"] =
            json!([{ "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackup", "name": name, "uid": uid }]);
    });
    let content = retain(world, &format!("{SNAPSHOTS}{name}"));
    let _ = messagequeuebackupschedule::reconcile(Arc::new(schedule(world)), world.ctx.clone()).await;
    world.api.collect_garbage();
    content
}

#[tokio::test]
async fn what_pruning_leaves_is_counted_and_deleted_on_request() {
    let world = world(json!({ "retention": { "count": 1 } })).await;
    let pruned = next_day(&world).await;
    // The second backup is due to go too, but a person deletes it first, as with its namespace.
    let lost = next_day(&world).await;
    world.api.refuse(Method::DELETE, "/messagequeuebackups/", 500, "a webhook is down", 1);
    let kept = next_day(&world).await;
    world.api.remove(&world.api.below(BACKUPS)[0]);
    world.api.collect_garbage();
    pass(&world).await;
    let said = &status(&world).conditions[0].message;
    let how = "-l holdfast.dev/backup-namespace=shop,holdfast.dev/backup-schedule=nightly";
    assert!(said.contains("retains 2 deleted snapshots") && said.contains(how), "{said}");

    world.api.change(SCHEDULE, |schedule| schedule["spec"]["deleteRetainedSnapshots"] = json!(true));
    world.api.refuse(Method::DELETE, CONTENTS, 500, "try again", 1);
    assert!(messagequeuebackupschedule::reconcile(Arc::new(schedule(&world)), world.ctx.clone()).await.is_err());
    let policy = |path: &str| Some(world.api.get(path)?["spec"]["deletionPolicy"].clone());
    assert_eq!(policy(&pruned), Some(json!("Delete")), "or the data would outlive the content too");
    pass(&world).await;
    assert_eq!([&pruned, &lost, &kept].map(|path| policy(path)), [None, Some(json!("Retain")), Some(json!("Retain"))]);
}

#[tokio::test]
async fn an_operator_that_may_not_label_contents_prunes_and_says_what_stays() {
    let world = world(json!({ "retention": { "count": 1 } })).await;
    world.api.refuse(Method::PATCH, CONTENTS, 403, "forbidden", u32::MAX);
    let pruned = next_day(&world).await;
    next_day(&world).await;
    assert_eq!(names(&world).len(), 1);
    let names_it = |note: &String| note.contains(&pruned[CONTENTS.len()..]) && note.contains("delete it manually");
    assert!(world.api.notes().iter().any(names_it), "{:?}", world.api.notes());
}
