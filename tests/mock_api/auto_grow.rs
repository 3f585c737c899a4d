//! `storage.autoGrow`.

use holdfast::broker_admin::{AdminError, SpaceShortage};
use http::Method;

use super::{
    volumes::{deliver, requests},
    *,
};

fn allow_expansion(world: &World, allowed: bool) {
    world.api.change("/apis/storage.k8s.io/v1/storageclasses/local", |it| it["allowVolumeExpansion"] = json!(allowed));
}

async fn growing(auto_grow: Value, limits: Value) -> World {
    let storage = json!({ "size": "10Gi", "storageClassName": "local", "autoGrow": auto_grow });
    let world = World::new(json!({ "storage": storage, "limits": limits }));
    allow_expansion(&world, true);
    world.settle().await;
    world
}

/// Two passes after the member has reported these GiB.
async fn report(world: &World, member: u32, used: u64, free: u64) {
    let name = format!("demo-{member}-0");
    let health = world.brokers.get(&name).expect("a broker");
    world.brokers.set(&name, Health { disk_bytes_used: used << 30, disk_bytes_free: free << 30, ..health });
    for _ in 0..2 {
        world.pass().await.expect("a pass");
    }
}

#[tokio::test]
async fn a_volume_grows_by_one_step_before_its_disk_alarm() {
    let table = [
        (json!({ "limit": "1Ti" }), "256Mi", (7, 3), "10Gi"),
        (json!({ "limit": "1Ti" }), "256Mi", (8, 2), "15Gi"),
        (json!({ "limit": "1Ti" }), "4Gi", (5, 5), "15Gi"),
        (json!({ "limit": "1Ti" }), "9500Mi", (0, 0), "10Gi"),
        (json!({ "limit": "1Ti", "thresholdPercent": 50, "step": "1500Mi" }), "256Mi", (5, 5), "12Gi"),
        (json!({ "limit": "12G" }), "256Mi", (9, 1), "12G"),
    ];
    for (spec, alarm, (used, free), expected) in table {
        let world = growing(spec.clone(), json!({ "diskFreeLimit": alarm })).await;
        report(&world, 1, used, free).await;
        assert_eq!(requests(&world), ["10Gi", expected, "10Gi"], "{spec} {alarm} {used}");
        assert_eq!(world.condition(ConditionType::Ready).0, "True", "{spec} {alarm} {used}");
    }
}

#[tokio::test]
async fn volumes_grow_up_to_the_limit_while_the_spec_stays() {
    let world = growing(json!({ "limit": "20Gi" }), json!({})).await;
    for (used, size) in [(9, "15Gi"), (14, "20Gi")] {
        for member in 0..3 {
            report(&world, member, used, 1).await;
            deliver(&world, member, size);
        }
        // The brokers have not measured their larger disks yet.
        report(&world, 0, used, 1).await;
        assert_eq!(requests(&world), [size; 3]);
        assert_eq!(world.condition(ConditionType::Degraded).0, "False");
    }
    report(&world, 2, 19, 1).await;
    assert_eq!(world.condition(ConditionType::Degraded).1, "StorageLimitReached");
    assert_eq!(
        (world.mqc().spec.storage.size, world.condition(ConditionType::Ready).0),
        ("10Gi".into(), "True".into())
    );

    let for_backups = holdfast::cluster_view::volume_auto_grow::grown_size(&world.ctx, &world.mqc()).await;
    assert_eq!(for_backups.expect("a size"), "20Gi");
    world.set_spec("members", json!(4));
    world.pass().await.expect("a pass");
    world.api.run_pods();
    let new = world.api.get(&format!("{VOLUMES}data-demo-3-0")).expect("a volume");
    assert_eq!(new["spec"]["resources"]["requests"]["storage"], "20Gi");
}

#[tokio::test]
async fn a_class_that_cannot_expand_is_reported() {
    let world = growing(json!({ "limit": "20Gi" }), json!({})).await;
    allow_expansion(&world, false);
    report(&world, 0, 1, 9).await;
    assert!(world.message(ConditionType::Stalled).contains("'local' does not allow volume expansion"));

    // Without rbac.clusterFacts, only the attempt shows it.
    world.api.refuse(Method::GET, "/storageclasses", 403, "forbidden", 99);
    world.api.refuse(Method::PATCH, "/data-demo-0-0", 403, "the class must support resize", 99);
    report(&world, 0, 9, 1).await;
    let message = world.message(ConditionType::Degraded);
    assert!(message.contains("must support resize") && message.contains("storage.autoGrow"), "{message}");
}

#[tokio::test]
async fn a_file_system_that_does_not_follow_its_volume_is_reported() {
    let (world, claim) = (growing(json!({ "limit": "20Gi" }), json!({})).await, format!("{VOLUMES}data-demo-1-0"));
    report(&world, 1, 9, 1).await;
    let pending = json!([{ "type": "FileSystemResizePending", "status": "True", "lastTransitionTime": world.now() }]);
    world.api.change(&claim, |it| it["status"]["conditions"] = pending);
    report(&world, 1, 9, 1).await;
    assert_eq!(world.condition(ConditionType::Degraded).0, "False");
    world.seconds.fetch_add(300, Ordering::Relaxed);
    report(&world, 1, 9, 1).await;
    assert_eq!(world.condition(ConditionType::Degraded).1, "FileSystemResizePending");
    assert!(world.message(ConditionType::Degraded).contains("delete pod -n shop demo-1-0"));
    world.api.change(&claim, |it| it["status"]["conditions"] = json!([]));
    report(&world, 1, 9, 6).await;
    assert_eq!(world.condition(ConditionType::Degraded).0, "False");
}

#[tokio::test]
async fn a_removal_that_does_not_fit_is_stalled_unless_the_volume_can_grow() {
    let table = [(None, "10Gi"), (Some("16Gi"), "10Gi"), (Some("1Ti"), "19Gi")];
    for ((limit, size), has_begun) in table.into_iter().flat_map(|row| [(row, false), (row, true)]) {
        let auto_grow = limit.map(|limit| json!({ "limit": limit }));
        let storage = json!({ "size": "10Gi", "storageClassName": "local", "autoGrow": auto_grow });
        let world = World::new(json!({ "members": 4, "storage": storage }));
        allow_expansion(&world, true);
        world.settle().await;
        let shortages =
            vec![SpaceShortage { member: "demo-0-0".into(), missing_bytes: 7 << 30, volume_bytes: 10 << 30 }];
        if !has_begun {
            let error = SpaceShortage::describe(&shortages).expect("a shortage");
            let refusal = AdminError::Refused { member: "demo-0-0".into(), status: 409, error, hint: String::new() };
            world.brokers.refuse("remove demo-3-0", refusal);
        }
        world.brokers.set_shortages(shortages);
        world.set_spec("members", json!(3));
        // The second time, the brokers have not noticed that the volume has grown.
        for _ in 0..2 {
            for _ in 0..4 {
                world.pass().await.expect("a pass");
            }
            assert_eq!(requests(&world), [size, "10Gi", "10Gi"], "{limit:?} {has_begun}");
            assert_eq!(world.status().is(ConditionType::Stalled), size == "10Gi", "{limit:?} {has_begun}");
            let said = world.message(ConditionType::Ready);
            assert!(said.contains("'demo-0-0' lacks 7168 MiB"), "{limit:?} {has_begun}: {said}");
            deliver(&world, 0, size);
        }
    }
}
