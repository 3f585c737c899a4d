//! Rolling updates with `rollout.canary`.

use holdfast::{api::v1alpha1::LISTENER_KEYS, broker_admin::AdminError};
use holdfast_admin::{Canary, CanaryState};

use super::{
    bad_template::{fail, waiting},
    scale_down::names,
    *,
};

pub const GOOD: &str = "broker:1";
/// Member 0 leads the metadata, so member 1 is updated first.
const FIRST: &str = "demo-1-0";

/// Two passes of 11 s are needed to pass.
pub fn gated() -> Value {
    json!({ "smallQueueWaitSeconds": 0, "canary": { "stableSeconds": 20, "timeoutSeconds": 1, "progressDeadlineSeconds": 60 } })
}

/// Kubernetes and the brokers do their part. A broker behaves as the name of its image says, unless [`afflict`] has
/// given its pod another behaviour.
pub fn work(world: &World) {
    scale_down::work(world);
    for name in names(world, PODS) {
        let (path, Some(mut health)) = (format!("{PODS}{name}"), world.brokers.get(&name)) else { continue };
        if world.api.get(&path).expect("listed")["metadata"]["creationTimestamp"].is_null() {
            world.api.change(&path, |pod| pod["metadata"]["creationTimestamp"] = json!(world.now()));
            let set = world.api.get(&format!("{SETS}{}", &name[..name.len() - 2])).expect("a set");
            health.holds_machine_version = set.to_string().contains("holdMachineVersion");
            health.canary = health.holds_machine_version.then(Canary::default);
        }
        let pod = world.api.get(&path).expect("listed");
        let created: Timestamp = serde_json::from_value(pod["metadata"]["creationTimestamp"].clone()).expect("a time");
        let age_ms = world.now().duration_since(created).as_millis() as u64;
        let behaviour = pod["spec"]["hostname"].as_str().or(pod["spec"]["containers"][0]["image"].as_str());
        let passing = |passing_ms| Canary { state: CanaryState::Passing, passing_ms, ..Canary::default() };
        let not_passing = |state, consecutive_failures, message: &str| Canary {
            state,
            consecutive_failures,
            message: message.into(),
            ..Canary::default()
        };
        let canary = match behaviour.expect("an image") {
            "mute" => not_passing(CanaryState::Failing, 3, "no confirm"),
            "alarmed" => not_passing(CanaryState::Blocked, 0, "a disk alarm"),
            "flapping" => passing(0),
            "crashing" if age_ms > 0 => {
                world.api.change(&path, |pod| {
                    let broker = &mut pod["status"]["containerStatuses"][0];
                    broker["restartCount"] = json!(1);
                    broker["lastState"] = json!({ "terminated": { "reason": "OOMKilled", "exitCode": 137 } });
                });
                passing(20_000)
            }
            "absent" => {
                fail(world, &name, "containerStatuses", &waiting("InvalidImageName"), 0);
                Canary::default()
            }
            _ => passing(age_ms.min(20_000)),
        };
        let is_old = behaviour == Some("old");
        let features = ["archive", "canary", "authentication"].into_iter().chain(LISTENER_KEYS);
        health.features = features.filter(|_| !is_old).map(String::from).collect();
        health.canary = health.canary.and(Some(canary)).filter(|_| !is_old);
        world.brokers.set(&name, health);
    }
}

fn afflict(world: &World, pod: &str, behaviour: Option<&str>) {
    world.api.change(&format!("{PODS}{pod}"), |pod| pod["spec"]["hostname"] = json!(behaviour));
    work(world);
}

/// The number of pods with this image.
pub fn on(world: &World, image: &str) -> usize {
    let pods = world.api.below(PODS).into_iter().filter_map(|path| world.api.get(&path));
    pods.filter(|pod| pod["spec"]["containers"][0]["image"] == image).count()
}

pub fn holding(world: &World) -> usize {
    names(world, PODS).iter().filter(|pod| world.brokers.get(pod).is_some_and(|it| it.holds_machine_version)).count()
}

pub async fn run(world: &World, passes: usize) {
    for _ in 0..passes {
        world.pass().await.expect("a pass");
        work(world);
    }
}

/// Returns the number of passes.
pub async fn until(world: &World, is_done: impl Fn(&World) -> bool) -> usize {
    for passes in 1..40 {
        run(world, 1).await;
        if is_done(world) {
            return passes;
        }
    }
    panic!("not done: {:#?}", world.status());
}

pub fn is_done(world: &World) -> bool {
    world.status().is(ConditionType::Ready) && holding(world) == 0
}

pub fn is_rolled_back(world: &World) -> bool {
    world.stalled().as_deref() == Some("RolledBack")
        && world.message(ConditionType::Stalled).contains("was rolled back")
}

pub async fn running(spec: Value) -> World {
    let world = World::new(spec);
    until(&world, is_done).await;
    world
}

/// A cluster whose first member has just got this image.
async fn updating(image: &str) -> World {
    let world = running(json!({ "rollout": gated(), "health": { "replaceMembers": true } })).await;
    world.set_spec("image", json!(image));
    until(&world, |world| on(world, image) == 1).await;
    world
}

fn templates(world: &World) -> Vec<Value> {
    let paths = [SETS, "/api/v1/namespaces/shop/configmaps/", "/api/v1/namespaces/shop/services/"];
    let objects = paths.into_iter().flat_map(|path| world.api.below(path)).filter_map(|path| world.api.get(&path));
    objects.map(|object| json!([object["spec"], object["data"]])).collect()
}

#[tokio::test]
async fn each_member_must_pass_before_the_next_one_and_before_the_machine_version_is_released() {
    let world = updating("new").await;
    for updated in 1..=3 {
        run(&world, 2).await;
        assert_eq!((on(&world, "new"), holding(&world)), (updated, updated));
        assert!(world.message(ConditionType::Ready).ends_with("has to pass the canary for 20 s"));
        assert_eq!(world.status().ready_image.as_deref(), Some(GOOD));
        run(&world, 1).await;
    }
    assert_eq!(until(&world, is_done).await, 1);
    assert_eq!(world.condition(ConditionType::CanaryHealthy), ("True".into(), "CanaryPassing".into()));
    assert_eq!(world.api.warnings(), [""; 0]);
    world.api.take_writes();
    run(&world, 2).await;
    assert_eq!(world.api.take_writes(), [""; 0]);
}

#[tokio::test]
async fn a_bad_template_reaches_one_member_and_is_stalled_until_it_changes() {
    let table = [
        // members, was the canary on before, the image, the evidence
        (3, true, "mute", "demo-1-0 fails the canary (no confirm), 3 times in a row"),
        (3, false, "crashing", "demo-1-0 restarted 1 time (OOMKilled, exit code 137)"),
        (3, true, "flapping", "demo-1-0 did not pass the canary within 80 s"),
        (1, true, "absent", "InvalidImageName"),
    ];
    for (members, was_on, image, evidence) in table {
        let world = running(json!({ "members": members, "rollout": if was_on { gated() } else { json!({}) } })).await;
        let before = templates(&world);
        world.set_spec("rollout", gated());
        world.set_spec("image", json!(image));
        world.set_spec("limits", json!({ "workers": 2 }));
        world.set_spec("health", json!({ "recoverAfterSeconds": 700 }));
        world.set_spec("listeners", json!({ "amqp": { "enabled": false } }));
        until(&world, |world| {
            assert!(on(world, image) <= 1, "{image}");
            is_rolled_back(world)
        })
        .await;
        world.set_spec("enablePDB", json!(false));
        run(&world, 2).await;
        assert!(world.message(ConditionType::Stalled).contains(evidence), "{:#?}", world.status());
        assert_eq!((templates(&world), on(&world, GOOD)), (before, members), "{image}");
        assert!(world.api.take_writes().iter().all(|write| !write.ends_with(CLUSTER)), "the spec is not written");
        world.set_spec("image", json!("fixed"));
        run(&world, 2).await;
        assert_eq!((world.stalled(), on(&world, "fixed")), (None, 1), "{image}");
    }
}

#[tokio::test]
async fn a_late_failure_returns_all_members_and_needs_no_help_from_the_failing_one() {
    let world = updating("new").await;
    until(&world, |world| on(world, "new") == 3).await;
    afflict(&world, "demo-2-0", Some("mute"));
    let silence = AdminError::NoAnswer { member: "demo-2-0".into(), why: "timeout".into() };
    world.brokers.refuse_of("demo-2-0", "drain_leaders", silence);
    until(&world, |world| on(world, GOOD) == 1).await;
    assert!(world.api.notes().contains(&"demo-2-0 is restarted: its update is rolled back".into()));
    assert_eq!(holding(&world), 3);
    until(&world, is_rolled_back).await;
    world.api.change(CLUSTER, |object| object["spec"]["image"] = Value::Null);
    assert_eq!((until(&world, is_done).await, on(&world, GOOD)), (1, 3));
}

#[tokio::test]
async fn an_earlier_failure_and_an_alarm_pause_the_update() {
    let world = running(json!({ "rollout": gated() })).await;
    world.set_spec("image", json!("new"));
    // The probe that was running at the change fails some seconds later.
    for _ in 0..3 {
        world.seconds.fetch_sub(9, Ordering::Relaxed);
        run(&world, 1).await;
    }
    afflict(&world, "demo-2-0", Some("mute"));
    run(&world, 3).await;
    assert_eq!((on(&world, "new"), world.condition(ConditionType::Ready).1.as_str()), (0, "RolloutPaused"));
    assert_eq!(world.condition(ConditionType::CanaryHealthy), ("False".into(), "CanaryFailing".into()));
    assert_eq!(world.message(ConditionType::Degraded), "the canary fails on demo-2-0: no confirm");
    afflict(&world, "demo-2-0", None);
    until(&world, |world| on(world, "new") == 1).await;

    afflict(&world, FIRST, Some("alarmed"));
    run(&world, 10).await;
    assert_eq!((on(&world, "new"), world.condition(ConditionType::Ready).1.as_str()), (1, "RolloutPaused"));
    assert_eq!(world.condition(ConditionType::CanaryHealthy), ("Unknown".into(), "CanaryBlocked".into()));
    afflict(&world, FIRST, None);
    until(&world, is_done).await;
    assert_eq!(on(&world, "new"), 3);
}

#[tokio::test]
async fn a_member_that_could_not_run_before_gets_the_update_and_causes_no_rollback() {
    let world = running(json!({ "rollout": gated() })).await;
    fail(&world, "demo-2-0", "containerStatuses", &waiting("CrashLoopBackOff"), 3);
    world.set_spec("image", json!("mute"));
    run(&world, 6).await;
    assert_eq!((world.image_of(2), on(&world, "mute")), (json!("mute"), 1));
    assert!(world.message(ConditionType::Ready).ends_with("it was failing before the update"));
}

#[tokio::test]
async fn members_that_are_too_old_are_gated_by_readiness() {
    let world = updating("old").await;
    assert_eq!(until(&world, |world| on(world, "old") == 3).await, 2);
    assert!(world.message(ConditionType::Stalled).starts_with("rollout.canary has no effect"));
}

#[tokio::test]
async fn repairs_and_replacements_use_the_last_good_template() {
    for image in ["alarmed", "mute"] {
        let world = updating(image).await;
        world.api.remove("/api/v1/namespaces/shop/configmaps/demo-0");
        run(&world, 1).await;
        assert!(world.api.get("/api/v1/namespaces/shop/configmaps/demo-0").is_some() && world.image_of(0) == GOOD);
        run(&world, 4).await;
        world.brokers.silence("demo-2-0");
        world.api.change(&format!("{VOLUMES}data-demo-2-0"), |claim| claim["status"]["phase"] = json!("Lost"));
        until(&world, |world| names(world, SETS) == ["demo-0", "demo-1", "demo-3"]).await;
        assert_eq!((world.image_of(3), is_rolled_back(&world)), (json!(GOOD), image == "mute"));
    }
}

#[tokio::test]
async fn without_a_record_of_this_cluster_a_failure_pauses_and_can_be_reverted() {
    let world = updating("mute").await;
    world.api.change(CLUSTER, |object| object["status"]["rollout"]["clusterID"] = json!("another"));
    run(&world, 4).await;
    assert!(world.message(ConditionType::Ready).ends_with("no earlier template is recorded"));
    assert_eq!(on(&world, "mute"), 1);
    world.set_spec("image", json!(GOOD));
    until(&world, is_done).await;
}
