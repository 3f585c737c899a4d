//! Restarts and replacements that an annotation or `kubectl rollout restart` asks for.

use holdfast::api::v1alpha1::RequestKind::{self, ReplaceMember, Restart, RestartMember};

use super::{fake_scheduler::running, scale_down::names, *};

mod replace;
mod restart;

pub fn ask(world: &World, kind: RequestKind, value: &str) {
    world.api.change(CLUSTER, |it| it["metadata"]["annotations"][kind.annotation()] = json!(value));
}

pub fn ask_by_plugin(world: &World, kind: RequestKind, value: &str) {
    let key = world.mqc().key_for_plugin(kind.annotation());
    world.api.change(CLUSTER, |it| it["metadata"]["annotations"][key] = json!(value));
}

fn remove_annotations(world: &World) {
    world.api.change(CLUSTER, |it| it["metadata"]["annotations"] = json!({}));
}

/// The pods that were evicted since the last call, in order.
fn evicted(world: &World) -> Vec<String> {
    let pod = |write: &String| Some(write.strip_suffix("/eviction")?.rsplit('/').next()?.to_owned());
    world.api.take_writes().iter().filter_map(pod).collect()
}

/// Runs passes until the cluster is Ready, or only waits for a window. Returns the evicted pods.
async fn finish(world: &World) -> Vec<String> {
    for _ in 0..60 {
        world.run(1).await;
        let status = world.status();
        if status.is(ConditionType::Ready) || status.only_waits_for_maintenance() {
            assert!(status.requests.iter().all(|it| it.pending.is_empty()), "Ready too early: {status:#?}");
            return evicted(world);
        }
    }
    panic!("not Ready: {:#?}", world.status());
}

async fn assert_nothing_happens(world: &World) {
    let before = names(world, SETS);
    world.run(4).await;
    assert_eq!((evicted(world), names(world, SETS), world.status().leaving), (Vec::new(), before, None));
}

fn refusal(world: &World) -> String {
    world.status().requests.pop().and_then(|request| request.refusal).expect("a refusal")
}

#[tokio::test]
async fn an_object_that_is_created_with_the_annotations_asks_for_nothing() {
    let world = World::new(json!({}));
    RequestKind::ALL.into_iter().for_each(|kind| ask(&world, kind, "demo-1-0"));
    assert!(finish(&world).await.is_empty());
    assert_nothing_happens(&world).await;
    // As when the object is restored, and finds its pods running.
    world.api.change(CLUSTER, |it| it["status"] = json!({}));
    assert_nothing_happens(&world).await;
    assert_eq!(world.api.warnings(), Vec::<String>::new());
}

#[tokio::test]
async fn bad_values_are_refused_once_and_the_record_is_bounded() {
    let world = running(json!({ "members": 1 })).await;
    ask(&world, Restart, &"€".repeat(1000));
    assert_nothing_happens(&world).await;
    assert!(refusal(&world).contains("longer than 200 bytes"));
    let values = ["demo-0", "other-0-0", "0", "@", "demo-00-0"].map(str::to_owned);
    for value in values.into_iter().chain((1..8).map(|number| format!("demo-{number}-0"))) {
        ask(&world, RestartMember, &value);
        world.run(1).await;
        assert!(refusal(&world).ends_with("name one of the pods demo-0-0"), "{value}");
    }
    assert_nothing_happens(&world).await;
    assert_eq!((world.status().requests.len(), world.status().is(ConditionType::Ready)), (11, true));
    assert_eq!(world.api.warnings().iter().filter(|it| it.contains("longer than")).count(), 1);
}

#[tokio::test]
async fn requests_wait_for_a_crd_that_can_record_them() {
    let world = running(json!({})).await;
    world.api.set_undeclared_status_field(Some("requests"));
    for kind in [Restart, ReplaceMember, RestartMember] {
        remove_annotations(&world);
        ask(&world, kind, "demo-1-0");
        assert_nothing_happens(&world).await;
        assert!(world.message(ConditionType::CRDsOutdated).contains("restart or replacement waits"));
    }
    world.api.set_undeclared_status_field(None);
    assert_eq!(finish(&world).await, ["demo-1-0"]);
    assert!(!world.status().is(ConditionType::CRDsOutdated));
}
