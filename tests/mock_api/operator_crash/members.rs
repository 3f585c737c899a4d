//! Kills operators while members are removed or replaced.

use futures::FutureExt;
use holdfast::api::v1alpha1::RequestKind;

use super::{
    super::{
        scale_down::work,
        storage_class::{add_class, classes, set_class},
    },
    *,
};

pub(super) fn round(world: &World) -> BoxFuture<'_, ()> {
    async {
        world.pass().await.expect("a pass");
    }
    .boxed()
}

fn is_ready(world: &World) -> bool {
    world.condition(ConditionType::Ready).0 == "True" && world.status().leaving.is_none()
}

async fn running(spec: Value) -> World {
    let world = World::new(spec);
    world.settle().await;
    date_pods(&world);
    world
}

/// Sets the creation time of new pods. By it, [`meanwhile`] sees whether the operator has restarted a pod.
fn date_pods(world: &World) {
    let is_new = |path: &String| world.api.get(path).is_some_and(|pod| created(&pod).is_none());
    for path in world.api.below(PODS).into_iter().filter(is_new) {
        world.api.change(&path, |pod| pod["metadata"]["creationTimestamp"] = json!(world.now()));
    }
}

fn created(pod: &Value) -> Option<Timestamp> {
    pod["metadata"]["creationTimestamp"].as_str()?.parse().ok()
}

/// Does the part of the brokers and of Kubernetes. The brokers remove a leaving member only after the operator has
/// restarted its pod.
fn meanwhile(world: &World) {
    let restarts = || {
        let leaving = world.status().leaving.filter(|leaving| world.brokers.is_leaving(&leaving.name))?;
        world.brokers.get(&leaving.name)?;
        let pod = world.api.get(&format!("{PODS}{}", leaving.name))?;
        Some(created(&pod)? < leaving.since.parse().expect("a time"))
    };
    if restarts() == Some(true) {
        world.start_pods();
        for pod in names(world, PODS) {
            world.brokers.join(&pod);
        }
    } else {
        work(world);
    }
    date_pods(world);
}

/// The paths of all objects that belong to one member.
fn objects_of(world: &World, member: u32) -> Vec<String> {
    let name = format!("demo-{member}");
    let is_its = |path: &String| path.rsplit('/').next().is_some_and(|object| object.contains(&name));
    world.api.below("/").into_iter().filter(is_its).collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_scale_down_after_any_call() {
    let world = running(json!({ "members": 5 })).await;
    world.set_spec("members", json!(3));
    let world = is_continued(world, Task { round, meanwhile, is_done: is_ready }).await;
    assert_eq!(removals(&world), ["demo-4-0", "demo-3-0"]);
    for member in [3, 4] {
        assert_eq!(objects_of(&world, member), [format!("{VOLUMES}data-demo-{member}-0")], "deletionPolicy is Retain");
    }
}

/// Sets the number of members to five again as soon as the brokers have begun to remove one.
fn turn_round(world: &World) {
    if world.brokers.is_leaving("demo-4-0") && world.mqc().spec.members == 3 {
        world.set_spec("members", json!(5));
    }
    meanwhile(world);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_scale_down_that_is_turned_round_after_any_call() {
    let world = running(json!({ "members": 5, "storage": { "deletionPolicy": "Delete" } })).await;
    world.set_spec("members", json!(3));
    let world = is_continued(world, Task { round, meanwhile: turn_round, is_done: is_ready }).await;
    assert_eq!(removals(&world), ["demo-4-0"]);
    assert_eq!(objects_of(&world, 4), Vec::<String>::new());
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-2", "demo-3", "demo-5"]);
}

/// Removes the node of a member. No other node can use the member's volume.
fn lose_node(world: &World) {
    world.api.put(
        "/api/v1/persistentvolumes/disk-of-n3",
        json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": "disk-of-n3" },
            "spec": { "nodeAffinity": { "required": { "nodeSelectorTerms": [
                { "matchExpressions": [{ "key": "kubernetes.io/hostname", "operator": "In", "values": ["n3"] }] },
            ]}}},
        }),
    );
    world.api.change(&format!("{VOLUMES}data-demo-2-0"), |claim| claim["spec"]["volumeName"] = json!("disk-of-n3"));
    world.api.remove("/api/v1/nodes/n3");
    world.api.remove(&format!("{PODS}demo-2-0"));
    world.brokers.silence("demo-2-0");
    world.start_pods();
    date_pods(world);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_replaces_the_member_of_a_lost_node_after_any_call() {
    let world = running(json!({ "health": { "replaceMembers": true } })).await;
    lose_node(&world);
    let world = is_continued(world, Task { round, meanwhile, is_done: is_ready }).await;
    assert_eq!(removals(&world), ["demo-2-0"]);
    assert_eq!(objects_of(&world, 2), [format!("{VOLUMES}data-demo-2-0")], "deletionPolicy is Retain");
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-3"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_change_of_the_storage_class_after_any_call() {
    let world = running(json!({ "members": 1, "storage": { "storageClassName": "local" } })).await;
    // The successor's pod gets this node, and has to be in its predecessor's zone.
    fake_scheduler::add_node(&world, "n2", "zone-1");
    add_class(&world, "fast");
    set_class(&world, "fast");
    let world = is_continued(world, Task { round, meanwhile: work, is_done: is_ready }).await;
    assert_eq!((removals(&world), classes(&world)), (vec!["demo-0-0".to_owned()], vec![json!("fast")]));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_requested_replacement_after_any_call() {
    let world = running(json!({ "members": 1, "storage": { "deletionPolicy": "Delete" } })).await;
    fake_scheduler::add_node(&world, "n2", "zone-1");
    restart_requests::ask(&world, RequestKind::ReplaceMember, "demo-0-0");
    let world = is_continued(world, Task { round, meanwhile: work, is_done: is_ready }).await;
    assert_eq!(removals(&world), ["demo-0-0"]);
    assert_eq!(names(&world, VOLUMES), ["data-demo-1-0"]);
}

/// Names the former class again as soon as the brokers have begun to remove the first member.
fn change_back(world: &World) {
    if world.brokers.is_leaving("demo-0-0") && world.mqc().spec.storage.storage_class_name.as_deref() == Some("fast") {
        set_class(world, "local");
    }
    meanwhile(world);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_takes_a_change_of_the_storage_class_back_after_any_call() {
    let world = running(json!({ "storage": { "storageClassName": "local" } })).await;
    add_class(&world, "fast");
    set_class(&world, "fast");
    let world = is_continued(world, Task { round, meanwhile: change_back, is_done: is_ready }).await;
    assert_eq!(removals(&world), ["demo-0-0", "demo-3-0"]);
    assert_eq!(classes(&world), ["local"; 3]);
}
