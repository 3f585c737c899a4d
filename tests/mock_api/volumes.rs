//! Who owns the volumes when their cluster is deleted, and how large they are.

use http::Method;

use super::*;

fn volume(world: &World, member: u32) -> Value {
    world.api.get(&format!("{VOLUMES}data-demo-{member}-0")).expect("a volume")
}

async fn hibernated(world: &World) {
    world.set_spec("hibernate", json!(true));
    world.settle().await;
    for _ in 0..2 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.api.below(PODS), Vec::<String>::new());
}

async fn blank_disks(world: &World) {
    (0..3).for_each(|n| world.new_disk(&format!("demo-{n}-0")));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Stalled).1, "DataLost");
}

async fn a_disk_of_another_cluster(world: &World) {
    let health = world.brokers.get("demo-1-0").expect("a broker");
    world.brokers.set("demo-1-0", Health { cluster_id: Some("another".into()), ..health });
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Stalled).1, "ForeignDisk");
}

#[tokio::test]
async fn volumes_are_retained_even_if_no_broker_confirms_their_owner() {
    for row in 0..3 {
        let world = World::new(json!({ "storage": { "deletionPolicy": "Delete" } }));
        world.settle().await;
        world.pass().await.expect("a pass");
        match row {
            0 => hibernated(&world).await,
            1 => blank_disks(&world).await,
            _ => a_disk_of_another_cluster(&world).await,
        }
        let notes = || (0..3).map(|n| volume(&world, n)["metadata"]["annotations"].clone()).collect::<Vec<_>>();
        let before = notes();
        assert!(before.iter().all(|notes| notes["holdfast.dev/member-uuid"].is_string()), "row {row}: {before:?}");
        world.set_spec("storage", json!({ "deletionPolicy": "Retain" }));
        world.pass().await.expect("a pass");
        assert_eq!(notes(), before, "row {row}");
        world.api.take_writes();
        world.pass().await.expect("a pass");
        assert_eq!(world.api.take_writes(), Vec::<String>::new(), "row {row}");
        world.api.remove(CLUSTER);
        world.api.collect_garbage();
        assert_eq!(world.api.below(VOLUMES).len(), 3, "row {row}");
    }
}

/// Some clusters never run. For example, the cluster that verifies a backup may fail to start.
#[tokio::test]
async fn volumes_of_a_cluster_that_never_ran_are_deleted_with_it() {
    let world = World::new(json!({ "storage": { "deletionPolicy": "Delete" } }));
    world.pass().await.expect("a pass");
    world.api.run_pods();
    world.pass().await.expect("a pass");
    assert_eq!((world.status().cluster_id, world.api.below(VOLUMES).len()), (None, 3));
    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    assert_eq!(world.api.below(VOLUMES), Vec::<String>::new());
}

#[tokio::test]
async fn a_volume_of_another_cluster_is_not_deleted_with_this_one() {
    let world = World::new(json!({ "storage": { "deletionPolicy": "Delete" } }));
    world.settle().await;
    let strange = format!("{VOLUMES}data-demo-1-0");
    world.api.remove(&strange);
    world.api.run_pods();
    world.api.change(&strange, |volume| {
        volume["metadata"]["annotations"] = json!({ "holdfast.dev/cluster-id": "another" });
    });
    for _ in 0..2 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::Stalled).1, "ForeignDisk");
    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    assert_eq!(world.api.below(VOLUMES), [strange]);
}

pub fn requests(world: &World) -> Vec<Value> {
    (0..3).map(|n| volume(world, n)["spec"]["resources"]["requests"]["storage"].clone()).collect()
}

pub fn deliver(world: &World, member: u32, size: &str) {
    let path = format!("{VOLUMES}data-demo-{member}-0");
    world.api.change(&path, |volume| volume["status"]["capacity"]["storage"] = json!(size));
}

#[tokio::test]
async fn undelivered_volume_growth_can_be_reverted() {
    for delivered in 0..3 {
        let world = World::new(json!({ "storage": { "size": "10Gi" } }));
        world.settle().await;
        world.set_spec("storage", json!({ "size": "20Gi" }));
        world.pass().await.expect("a pass");
        assert_eq!(requests(&world), ["20Gi"; 3]);
        (0..delivered).for_each(|n| deliver(&world, n, "20Gi"));

        world.set_spec("storage", json!({ "size": "10Gi" }));
        world.pass().await.expect("a pass");
        // Kubernetes refuses to lower a request to the volume's capacity or less.
        let expected: Vec<&str> = (0..3).map(|n| if n < delivered { "20Gi" } else { "10241Mi" }).collect();
        assert_eq!(requests(&world), expected);
        for capacity in ["10Gi", "11Gi"] {
            (delivered..3).for_each(|n| deliver(&world, n, capacity));
            for _ in 0..2 {
                world.pass().await.expect("a pass");
            }
            assert_eq!(requests(&world), expected);
            let degraded = world.status().condition(ConditionType::Degraded).expect("a condition").clone();
            assert_eq!(degraded.status, "False", "{delivered} delivered: {}", degraded.message);
        }
    }
}

#[tokio::test]
async fn a_volume_with_a_fractional_size_can_grow() {
    let world = World::new(json!({ "storage": { "size": "1.3Gi" } }));
    world.settle().await;
    for n in 0..3 {
        world.api.change(&format!("{VOLUMES}data-demo-{n}-0"), |volume| {
            // The API server writes sizes in this form.
            volume["spec"]["resources"]["requests"]["storage"] = json!("1395864371200m");
            volume["status"]["capacity"]["storage"] = json!("1395864372");
        });
    }
    world.pass().await.expect("a pass");
    world.api.take_writes();
    world.pass().await.expect("a pass");
    assert_eq!(world.api.take_writes(), Vec::<String>::new(), "they are what was asked for");
    world.set_spec("storage", json!({ "size": "2Gi" }));
    world.pass().await.expect("a pass");
    assert_eq!(requests(&world), ["2Gi"; 3]);
}

/// Regression: an autoscaler requested a larger volume, and the operator lowered the request again before the volume
/// had grown. This repeated without end.
#[tokio::test]
async fn the_operator_does_not_shrink_a_volume_enlarged_by_others() {
    let world = World::new(json!({ "storage": { "size": "10Gi" } }));
    world.settle().await;
    world.api.change(&format!("{VOLUMES}data-demo-1-0"), |volume| {
        volume["spec"]["resources"]["requests"]["storage"] = json!("20Gi");
    });
    for _ in 0..2 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(requests(&world), ["10Gi", "20Gi", "10Gi"]);
}

/// Regression: the operator wrote the deletion policy after the members. If their template was refused, it never wrote
/// the policy.
#[tokio::test]
async fn volumes_are_retained_even_if_members_cannot_be_written() {
    let world = World::new(json!({ "storage": { "deletionPolicy": "Delete" } }));
    world.settle().await;
    world.pass().await.expect("a pass");
    world.api.refuse(Method::PATCH, "statefulsets/", 422, "must be less than or equal to memory limit", 1000);
    world.set_spec("resources", json!({ "requests": { "memory": "2Gi" }, "limits": { "memory": "1Gi" } }));
    world.set_spec("storage", json!({ "deletionPolicy": "Retain" }));
    let _ = world.pass().await;
    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    assert_eq!(world.api.below(VOLUMES).len(), 3);
}

/// Volumes, members and their certificate do not depend on the Service for clients.
#[tokio::test]
async fn a_refused_service_does_not_block_other_changes() {
    let world = World::new(json!({ "storage": { "deletionPolicy": "Delete" } }));
    world.settle().await;
    world.pass().await.expect("a pass");
    world.api.refuse(Method::PATCH, "services/demo", 403, "exceeded quota: services.loadbalancers", 1000);
    world.set_spec("listeners", json!({ "service": { "type": "LoadBalancer" }, "extraSans": ["mq.example.org"] }));
    world.set_spec("storage", json!({ "deletionPolicy": "Retain" }));
    world.set_spec("image", json!("broker:2"));
    let leaf = || world.api.get(&format!("{SECRETS}demo-tls")).expect("a Secret")["data"]["tls.crt"].clone();
    let before = leaf();
    world.pass().await.expect_err("one object is refused");
    assert_eq!(world.condition(ConditionType::Degraded).0, "False", "it may be a hiccup");
    assert_ne!(leaf(), before);
    for _ in 0..12 {
        world.pass().await.expect_err("one object is refused");
        world.start_pods();
    }
    assert_eq!([0, 1, 2].map(|n| world.image_of(n)), [json!("broker:2"), json!("broker:2"), json!("broker:2")]);
    for type_ in [ConditionType::Degraded, ConditionType::Ready] {
        let condition = world.status().condition(type_).expect("a condition").clone();
        assert_eq!(condition.reason, "ApplyFailed");
        assert_eq!(condition.message, "cannot apply Service demo: exceeded quota: services.loadbalancers");
    }
    assert_eq!(world.condition(ConditionType::Available).0, "True");
    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    assert_eq!(world.api.below(VOLUMES).len(), 3);
}

#[tokio::test]
async fn volumes_are_retained_despite_an_invalid_certificate_name() {
    let world = World::new(json!({ "storage": { "deletionPolicy": "Delete" } }));
    world.settle().await;
    world.pass().await.expect("a pass");
    world.set_spec("listeners", json!({ "extraSans": ["bücher.example"], "advertisedAddress": "bücher.example" }));
    world.set_spec("storage", json!({ "deletionPolicy": "Retain" }));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "InvalidSpec".into()));
    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    assert_eq!(world.api.below(VOLUMES).len(), 3);
}

#[tokio::test]
async fn a_paused_cluster_warns_that_its_volumes_are_not_retained_yet() {
    let world = World::new(json!({ "storage": { "deletionPolicy": "Delete" } }));
    world.settle().await;
    world.pass().await.expect("a pass");
    world.set_spec("paused", json!(true));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Degraded).0, "False");
    world.set_spec("storage", json!({ "deletionPolicy": "Retain" }));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "Paused".into()));
    world.set_spec("paused", json!(false));
    for _ in 0..2 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::Degraded).0, "False");
}

#[tokio::test]
async fn autoscaled_volumes_do_not_make_the_cluster_degraded() {
    let world = World::new(json!({ "storage": { "size": "10Gi" } }));
    world.settle().await;
    for n in 0..3 {
        world.api.change(&format!("{VOLUMES}data-demo-{n}-0"), |volume| {
            volume["spec"]["resources"]["requests"]["storage"] = json!("20Gi");
        });
        deliver(&world, n, "20Gi");
    }
    for _ in 0..2 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(requests(&world), ["20Gi"; 3]);
    assert_eq!(world.condition(ConditionType::Degraded).0, "False");
    // This time the operator itself enlarges the volumes, because the spec asks for it. If the spec then asks for less,
    // the operator reports that volumes cannot shrink.
    world.set_spec("storage", json!({ "size": "30Gi" }));
    world.pass().await.expect("a pass");
    (0..3).for_each(|n| deliver(&world, n, "30Gi"));
    world.set_spec("storage", json!({ "size": "10Gi" }));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "StorageNotShrinkable".into()));
}

/// Makes the claims of these members wait for a volume.
fn unbind(world: &World, members: impl IntoIterator<Item = u32>) {
    let created = world.now().to_string();
    for n in members {
        world.api.change(&format!("{VOLUMES}data-demo-{n}-0"), |volume| {
            volume["metadata"]["creationTimestamp"] = json!(created);
            volume["status"] = json!({ "phase": "Pending" });
        });
        world.brokers.silence(&format!("demo-{n}-0"));
    }
}

#[tokio::test]
async fn claims_without_a_volume_are_deleted_with_an_unbootstrapped_cluster() {
    for class in ["no-such", "local"] {
        let world = World::new(json!({ "storage": { "storageClassName": class } }));
        world.pass().await.expect("a pass");
        world.api.run_pods();
        unbind(&world, 0..3);
        // Class `local` exists but provides no volume of this size. The operator gives it a minute.
        let passes = if class == "local" { 7 } else { 1 };
        for _ in 0..passes {
            world.pass().await.expect("a pass");
        }
        let owned = |n| !volume(&world, n)["metadata"]["ownerReferences"].is_null();
        assert!((0..3).all(owned), "{class}");
        // Claims are kept as soon as their volumes may have data.
        for n in 0..2 {
            world.api.change(&format!("{VOLUMES}data-demo-{n}-0"), |volume| volume["status"]["phase"] = json!("Bound"));
        }
        world.pass().await.expect("a pass");
        assert_eq!([0, 1, 2].map(owned), [false, false, true], "{class}");
        world.api.remove(CLUSTER);
        world.api.collect_garbage();
        assert_eq!(world.api.below(VOLUMES).len(), 2, "{class}");
    }
}

#[tokio::test]
async fn pending_claims_of_a_bootstrapped_cluster_are_retained() {
    let world = World::new(json!({}));
    world.settle().await;
    let third = format!("{VOLUMES}data-demo-2-0");
    world.api.remove(&third);
    world.api.run_pods();
    unbind(&world, [2]);
    for _ in 0..7 {
        world.pass().await.expect("a pass");
    }
    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    assert_eq!(world.api.below(VOLUMES).len(), 3);
}

#[tokio::test]
async fn a_volume_size_refused_by_a_quota_can_be_lowered() {
    let world = World::new(json!({ "storage": { "size": "100Gi" } }));
    world.pass().await.expect("a pass");
    world.start_pods();
    let third = format!("{VOLUMES}data-demo-2-0");
    let without_pod = || {
        world.api.remove(&third);
        world.api.remove(&format!("{PODS}demo-2-0"));
        world.brokers.silence("demo-2-0");
    };
    without_pod();
    world.set_spec("storage", json!({ "size": "60Gi" }));
    world.pass().await.expect("a pass");
    let degraded = world.status().condition(ConditionType::Degraded).expect("a condition").clone();
    assert_eq!(degraded.reason, "StorageNotShrinkable");
    assert!(degraded.message.contains("delete StatefulSet demo-2"), "{}", degraded.message);
    assert!(!degraded.message.contains("PersistentVolumeClaim"), "{}", degraded.message);

    world.api.remove(&format!("{SETS}demo-2"));
    world.settle().await;
    assert_eq!(requests(&world), ["100Gi", "100Gi", "60Gi"]);
    assert_eq!(world.condition(ConditionType::Degraded).0, "False");
}
