//! A changed `storage.storageClassName` replaces the members one by one.

use http::Method;

use super::{
    fake_scheduler::running,
    scale_down::{asked_to_leave, names},
    *,
};

const CLASSES: &str = "/apis/storage.k8s.io/v1/storageclasses/";

pub fn add_class(world: &World, name: &str) {
    world.api.put(&format!("{CLASSES}{name}"), json!({ "metadata": { "name": name }, "provisioner": "x" }));
}

pub fn set_class(world: &World, name: &str) {
    let mut storage = json!(world.mqc().spec.storage);
    storage["storageClassName"] = json!(name);
    world.set_spec("storage", storage);
}

/// The claims of the present members.
fn claims(world: &World) -> Vec<Value> {
    let claim = |set: &String| world.api.get(&format!("{VOLUMES}data-{set}-0")).expect("a claim");
    names(world, SETS).iter().map(claim).collect()
}

pub fn classes(world: &World) -> Vec<Value> {
    claims(world).iter().map(|claim| claim["spec"]["storageClassName"].clone()).collect()
}

fn zones(world: &World) -> Vec<String> {
    let mut zones: Vec<String> = world.status().members.into_iter().filter_map(|member| member.zone).collect();
    zones.sort();
    zones
}

/// A Ready cluster with the class `local`. The class `fast` exists.
async fn local(members: usize) -> World {
    let world = running(json!({ "members": members, "storage": { "storageClassName": "local" } })).await;
    add_class(&world, "fast");
    world
}

/// Runs passes until the cluster is Ready. It must not be Stalled meanwhile.
async fn finish(world: &World) {
    for _ in 0..80 {
        world.run(1).await;
        assert_eq!(world.stalled(), None, "{}", world.message(ConditionType::Stalled));
        if world.condition(ConditionType::Ready).0 == "True" {
            return;
        }
    }
    panic!("not Ready: {:#?}", world.status());
}

async fn until(world: &World, is_reached: fn(&World) -> bool) {
    for _ in 0..40 {
        world.pass().await.expect("a pass");
        if is_reached(world) {
            return;
        }
        fake_scheduler::schedule(world);
        scale_down::work(world);
    }
    panic!("not reached: {:#?}", world.status());
}

fn has_successor(world: &World) -> bool {
    names(world, SETS).len() == 4
}

#[tokio::test]
async fn members_are_replaced_one_by_one_in_their_zones() {
    for (members, listed) in [(1, json!([])), (3, json!([])), (3, json!(["zone-3", "zone-2", "zone-1"]))] {
        let storage = json!({ "storageClassName": "local" });
        let world = running(json!({ "members": members, "storage": storage, "placement": { "zones": listed } })).await;
        let (before, former) = (zones(&world), names(&world, PODS));
        add_class(&world, "fast");
        // The scheduler prefers empty nodes.
        (4..8).for_each(|number| fake_scheduler::add_node(&world, &format!("n{number}"), "zone-2"));
        set_class(&world, "fast");
        finish(&world).await;
        assert_eq!((classes(&world), zones(&world)), (vec![json!("fast"); members], before), "{listed}");
        assert_eq!(asked_to_leave(&world), former);
        assert_eq!(names(&world, VOLUMES).len(), 2 * members, "deletionPolicy is Retain");
        assert_eq!(world.api.warnings(), Vec::<String>::new());
        assert!(!world.api.events().contains(&"MemberRestarted".to_owned()), "{:?}", world.api.notes());
        world.run(2).await;
        world.api.take_writes();
        world.run(2).await;
        assert_eq!(world.api.take_writes(), Vec::<String>::new());
    }
}

#[tokio::test]
async fn a_class_that_does_not_exist_replaces_nobody_until_it_does() {
    let world = local(3).await;
    set_class(&world, "later");
    // StatefulSets are written with the class that they have.
    world.set_spec("image", json!("broker:2"));
    world.run(12).await;
    assert_eq!(world.stalled().as_deref(), Some("StorageClassMissing"));
    assert!(world.message(ConditionType::Ready).contains("'later' does not exist"));
    assert_eq!((classes(&world), world.image_of(0)), (vec![json!("local"); 3], json!("broker:2")));
    add_class(&world, "later");
    finish(&world).await;
    assert_eq!(classes(&world), ["later"; 3]);
}

/// The operator may not read classes, so it learns only from the successor that one provides no volume.
#[tokio::test]
async fn a_successor_without_a_volume_is_given_up_when_the_class_is_corrected() {
    for (corrected, replaced) in [("local", 0), ("fast", 3)] {
        let world = local(3).await;
        world.api.refuse(Method::GET, "storageclasses", 403, "forbidden", u32::MAX);
        set_class(&world, "typo");
        until(&world, has_successor).await;
        world.seconds.fetch_add(600, Ordering::Relaxed);
        world.pass().await.expect("a pass");
        assert!(world.message(ConditionType::Stalled).contains("demo-3-0"), "{:?}", world.status());
        assert_eq!(asked_to_leave(&world), Vec::<String>::new());
        set_class(&world, corrected);
        until(&world, |world| world.status().leaving.is_none()).await;
        finish(&world).await;
        assert_eq!(classes(&world), [corrected; 3]);
        assert_eq!(asked_to_leave(&world).iter().filter(|name| *name != "demo-3-0").count(), replaced);
    }
}

#[tokio::test]
async fn a_change_can_be_taken_back_at_any_time() {
    // It is recorded; the successor exists; it has joined; the first member leaves; the second is recorded.
    for passes in [1, 2, 3, 4, 8] {
        let world = local(3).await;
        let before = zones(&world);
        set_class(&world, "fast");
        world.run(passes).await;
        let gone = asked_to_leave(&world);
        set_class(&world, "local");
        finish(&world).await;
        assert_eq!((classes(&world), zones(&world)), (vec![json!("local"); 3], before), "after {passes}");
        let pods = names(&world, PODS);
        for first in ["demo-0-0", "demo-1-0", "demo-2-0"].map(str::to_owned) {
            assert_eq!(pods.contains(&first), !gone.contains(&first), "after {passes}: {first}");
        }
        let known = world.brokers.get(&pods[0]).expect("a broker").members;
        assert_eq!(known.len(), 3, "after {passes}: {known:?}");
    }
}

#[tokio::test]
async fn naming_the_default_class_replaces_nobody_and_another_one_all() {
    let world = running(json!({})).await;
    for claim in world.api.below(VOLUMES) {
        world.api.change(&claim, |claim| claim["spec"]["storageClassName"] = json!("local"));
    }
    add_class(&world, "fast");
    for (class, replaced) in [("local", 0), ("fast", 3)] {
        set_class(&world, class);
        finish(&world).await;
        assert_eq!((classes(&world), asked_to_leave(&world).len()), (vec![json!(class); 3], replaced));
    }
}

#[tokio::test]
async fn only_successors_get_a_size_that_grows_at_the_same_time() {
    let world = local(3).await;
    world.set_spec("storage", json!({ "storageClassName": "fast", "size": "20Gi" }));
    finish(&world).await;
    let size = |path: &String| world.api.get(path).expect("listed")["spec"]["resources"]["requests"]["storage"].take();
    let sizes: Vec<Value> = world.api.below(VOLUMES).iter().map(size).collect();
    assert_eq!(sizes, ["10Gi", "10Gi", "10Gi", "20Gi", "20Gi", "20Gi"]);
}

#[tokio::test]
async fn scaling_at_the_same_time_makes_no_member_in_vain() {
    for (from, to, claims) in [(5, 3, 8), (3, 5, 8)] {
        let world = local(from).await;
        set_class(&world, "fast");
        world.set_spec("members", json!(to));
        finish(&world).await;
        assert_eq!((classes(&world), names(&world, VOLUMES).len()), (vec![json!("fast"); to], claims));
        let mut zones = zones(&world);
        zones.dedup();
        assert_eq!(zones.len(), 3, "from {from} to {to}");
    }
}

#[tokio::test]
async fn nobody_leaves_while_a_member_is_down_or_the_cluster_hibernates() {
    let world = local(3).await;
    set_class(&world, "fast");
    until(&world, has_successor).await;
    let health = world.brokers.get("demo-1-0").expect("a broker");
    world.brokers.silence("demo-1-0");
    world.run(6).await;
    assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "MembersNotReady".into()));
    let members = world.brokers.get("demo-0-0").expect("a broker").members;
    world.brokers.set("demo-1-0", Health { members, ..health });
    world.set_spec("hibernate", json!(true));
    world.run(4).await;
    assert_eq!((names(&world, PODS), asked_to_leave(&world)), (Vec::new(), Vec::new()));
    world.set_spec("hibernate", json!(false));
    finish(&world).await;
    assert_eq!(classes(&world), ["fast"; 3]);
}

#[tokio::test]
async fn a_change_that_takes_long_is_not_stalled_while_members_move() {
    let world = local(3).await;
    set_class(&world, "fast");
    for _ in 0..30 {
        world.seconds.fetch_add(40, Ordering::Relaxed);
        world.run(1).await;
        assert_eq!(world.stalled(), None);
    }
    assert_eq!(classes(&world), ["fast"; 3]);
}

#[tokio::test]
async fn retained_volumes_of_another_class_are_adopted_and_then_replaced() {
    let world = local(3).await;
    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    world.create(json!({ "storage": { "storageClassName": "fast" } }));
    finish(&world).await;
    assert_eq!((classes(&world), world.bootstraps()), (vec![json!("fast"); 3], 1));
}

#[tokio::test]
async fn a_new_cluster_is_bootstrapped_once_a_mistyped_class_is_corrected_or_removed() {
    for class in [json!("local"), Value::Null] {
        let world = World::new(json!({ "storage": { "storageClassName": "typo" } }));
        world.pass().await.expect("a pass");
        world.api.run_pods();
        for claim in world.api.below(VOLUMES) {
            world.api.change(&claim, |claim| {
                claim["metadata"]["creationTimestamp"] = json!(world.now());
                claim["status"] = json!({ "phase": "Pending" });
            });
        }
        world.set_spec("storage", json!({ "storageClassName": class }));
        finish(&world).await;
        assert_eq!((classes(&world), names(&world, VOLUMES).len()), (vec![class; 3], 3));
        assert_eq!((asked_to_leave(&world), world.bootstraps()), (Vec::new(), 1));
    }
}

#[tokio::test]
async fn removing_the_class_keeps_the_volumes_and_new_members_get_the_default() {
    let world = local(3).await;
    world.set_spec("storage", json!({}));
    world.set_spec("members", json!(4));
    finish(&world).await;
    assert_eq!(classes(&world), [json!("local"), json!("local"), json!("local"), Value::Null]);
    assert!(!world.api.events().contains(&"MemberRestarted".to_owned()), "{:?}", world.api.notes());
    // A member whose volume is wiped is no unprovisioned successor.
    world.api.remove(&format!("{VOLUMES}data-demo-1-0"));
    world.pass().await.expect("a pass");
    assert_eq!((world.status().leaving, asked_to_leave(&world)), (None, Vec::new()));
}

#[tokio::test]
async fn reverting_a_mistyped_class_removes_the_members_that_wait_for_it() {
    for members in [3, 4] {
        let world = running(json!({})).await;
        world.api.refuse(Method::GET, "storageclasses", 403, "forbidden", u32::MAX);
        set_class(&world, "typo");
        world.set_spec("members", json!(members));
        until(&world, has_successor).await;
        world.set_spec("storage", json!({}));
        // Without the scheduler, no volume is provisioned.
        for _ in 0..16 {
            world.pass().await.expect("a pass");
        }
        finish(&world).await;
        assert_eq!((classes(&world), names(&world, VOLUMES).len()), (vec![Value::Null; members], members));
        assert_eq!(names(&world, SETS)[..3], ["demo-0", "demo-1", "demo-2"]);
    }
}

#[tokio::test]
async fn each_replacement_begins_in_a_maintenance_window_or_on_request() {
    let world = local(3).await;
    world.set_spec("maintenance", maintenance::nightly());
    set_class(&world, "fast");
    world.run(5).await;
    assert!(world.status().leaving.is_none() && world.status().only_waits_for_maintenance());
    maintenance::open_window(&world);
    world.run(25).await;
    assert_eq!(classes(&world), ["local", "local", "fast"]);
    assert!(world.status().only_waits_for_maintenance());
    maintenance::start(&world);
    finish(&world).await;
    assert_eq!(classes(&world), ["fast"; 3]);
}
