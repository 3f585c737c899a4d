//! Kills operators while a queue is restored into a running cluster.

use futures::FutureExt;
use holdfast::{
    api::v1alpha1::{MessageQueueRestore, RestorePhase},
    controllers::messagequeuerestore,
};

use super::*;

const RESTORE: &str = "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuerestores/monday";
const JOBS: &str = "/apis/batch/v1/namespaces/shop/jobs/";

fn restore(world: &World) -> MessageQueueRestore {
    serde_json::from_value(world.api.get(RESTORE).expect("the restore")).expect("a restore")
}

fn round(world: &World) -> BoxFuture<'_, ()> {
    async {
        world.seconds.fetch_add(1, Ordering::Relaxed);
        let pass = messagequeuerestore::reconcile(Arc::new(restore(world)), world.ctx.clone());
        pass.await.expect("a pass");
    }
    .boxed()
}

fn result(world: &World, job: &Value) -> Value {
    let lists = job.to_string().contains("--list-only");
    assert!(lists || !restore(world).is_listing(), "messages are appended before they are listed");
    let pending = if lists { 700 } else { 0 };
    let list = json!({ "lost": 700, "pending": pending, "queueCount": 1 });
    json!({ "queues": 1, "messages": 700 - pending, "lostMessages": list })
}

/// Does the work of the Jobs: each sends the queue, and ends.
fn meanwhile(world: &World) {
    world.api.collect_garbage();
    for name in names(world, JOBS) {
        let job = world.api.get(&format!("{JOBS}{name}")).expect("listed");
        if job["status"].is_null() {
            let state = json!({ "terminated": { "exitCode": 0, "message": result(world, &job).to_string() } });
            world.api.put(&format!("{PODS}{name}-x"), json!({
                "apiVersion": "v1", "kind": "Pod",
                "metadata": {
                    "name": format!("{name}-x"), "namespace": "shop", "labels": job["metadata"]["labels"],
                    "ownerReferences": [
                        { "apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": job["metadata"]["uid"] },
                    ],
                },
                "spec": { "containers": [] },
                "status": { "phase": "Succeeded", "containerStatuses": [
                    { "name": "loader", "image": "x", "imageID": "", "ready": false, "restartCount": 0, "state": state },
                ]},
            }));
            let status = json!({ "conditions": [{ "type": "Complete", "status": "True" }] });
            world.api.change(&format!("{JOBS}{name}"), |job| job["status"] = status);
        }
    }
}

fn is_done(world: &World) -> bool {
    restore(world).status_or_default().phase == RestorePhase::Completed
}

/// Creates a backup with one snapshot, which holds the whole backup.
fn back_up(world: &World) {
    world.api.put(
        "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuebackups/nightly",
        json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackup",
            "metadata": { "name": "nightly", "namespace": "shop" }, "spec": { "cluster": { "name": "demo" } },
            "status": {
                "phase": "Completed", "barrier": { "id": "b-1", "manifestSha256": "5ea1" },
                "snapshots": [{ "name": "nightly-1-0", "member": "demo-0-0" }],
            },
        }),
    );
    world.api.put(
        "/apis/snapshot.storage.k8s.io/v1/namespaces/shop/volumesnapshots/nightly-1-0",
        json!({
            "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot",
            "metadata": {
                "name": "nightly-1-0", "namespace": "shop",
                "labels": { "app.kubernetes.io/instance": "demo", "holdfast.dev/member": "0" },
                "annotations": {
                    "holdfast.dev/barrier": "b-1", "holdfast.dev/manifest-sha256": "5ea1",
                    "holdfast.dev/holders": r#"[["demo-0-0"]]"#,
                },
            },
            "status": { "readyToUse": true, "restoreSize": "7Gi" },
        }),
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_restore_into_a_running_cluster_after_any_call() {
    let world = World::new(json!({}));
    world.settle().await;
    back_up(&world);
    let queue = json!({ "vhost": "/", "name": "orders", "newName": "orders-monday" });
    completes(world, json!({ "from": { "backup": { "name": "nightly" } }, "queue": queue })).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_lists_and_appends_lost_messages_after_any_call() {
    let world = World::new(json!({}));
    world.settle().await;
    let archive = json!({ "afterFailover": true, "store": { "url": "file:///former", "claimName": "nfs" } });
    completes(world, json!({ "from": { "archive": archive }, "lostMessages": {} })).await;
}

async fn completes(world: World, mut spec: Value) {
    spec["cluster"] = json!({ "name": "demo" });
    world.api.put(
        RESTORE,
        json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueRestore",
            "metadata": {
                "name": "monday", "namespace": "shop", "generation": 1, "creationTimestamp": world.now().to_string(),
            },
            "spec": spec,
        }),
    );
    let world = is_continued(world, Task { round, meanwhile, is_done }).await;
    assert_eq!(names(&world, JOBS), Vec::<String>::new());
    assert!(!restore(&world).is_kept(), "the object can be deleted");
    assert_eq!(restore(&world).status_or_default().messages, Some(700), "it was sent once");
}
