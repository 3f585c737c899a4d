//! Changes that reach running brokers.

use holdfast_admin::{LIVE_SETTINGS_FILE, SettingsStatus};

use super::{canary::gated, client_certificates::variable, scale_down::names, *};

fn files(world: &World, pod: &str) -> Value {
    world.api.get(&format!("/api/v1/namespaces/shop/configmaps/{}", &pod[..6])).expect("a ConfigMap")["data"].take()
}

pub fn settings(world: &World, pod: &str) -> Value {
    files(world, pod)[LIVE_SETTINGS_FILE].as_str().expect("a file").parse().expect("JSON")
}

/// As [`canary::work`]. A broker reads its live settings only when its pod is new or has new annotations, since a kubelet
/// is late otherwise. The image `0.4.0` never does, and all others reject 13 connections.
fn work(world: &World) {
    canary::work(world);
    for name in names(world, PODS) {
        let Some(mut health) = world.brokers.get(&name) else { continue };
        health.features.extend(
            [
                "queueLimit",
                "audit",
                "kafkaTopics",
                "peerCompression",
                "rabbitmqCompatibility",
                "activemqCompatibility",
                holdfast_admin::SLOW_MEMBERS_FEATURE,
            ]
            .map(String::from),
        );
        let (file, set) = (settings(world, &name), world.api.get(&format!("{SETS}{}", &name[..6])).expect("a set"));
        world.api.change(&format!("{PODS}{name}"), |pod| {
            if pod["synced"].is_null() {
                let resources = &set["spec"]["template"]["spec"]["containers"][0]["resources"];
                pod["spec"]["containers"][0]["resources"] = resources.clone();
                pod["status"]["containerStatuses"][0]["resources"] = resources.clone();
            }
            if pod["synced"] != pod["metadata"]["annotations"] {
                pod["synced"] = pod["metadata"]["annotations"].clone();
                health.settings = (pod["spec"]["containers"][0]["image"] != "0.4.0").then(|| SettingsStatus {
                    revision: file["revision"].as_str().expect("a revision").into(),
                    rejected: (file["limits"]["connections"] == 13).then(|| "unlucky".into()),
                });
            }
        });
        world.brokers.set(&name, health);
    }
}

pub async fn run(world: &World, passes: usize) {
    for _ in 0..passes {
        world.pass().await.expect("a pass");
        work(world);
    }
}

pub fn reason(world: &World) -> String {
    world.condition(ConditionType::Ready).1
}

pub async fn until(world: &World, wanted: &str) {
    for _ in 0..40 {
        run(world, 1).await;
        if reason(world) == wanted {
            return;
        }
    }
    panic!("not {wanted}: {:#?}", world.status());
}

pub const READY: &str = "AllMembersReady";

pub async fn ready(spec: Value) -> World {
    let world = World::new(spec);
    until(&world, READY).await;
    run(&world, 3).await;
    world
}

/// One field of each pod.
pub fn of_pods(world: &World, pointer: &str) -> Vec<Value> {
    let pods = world.api.below(PODS).into_iter().filter_map(|path| world.api.get(&path));
    pods.map(|pod| pod.pointer(pointer).cloned().unwrap_or_default()).collect()
}

pub fn uids(world: &World) -> Vec<Value> {
    of_pods(world, "/metadata/uid")
}

pub fn restarted(world: &World, before: &[Value]) -> usize {
    before.iter().filter(|uid| !uids(world).contains(uid)).count()
}

pub fn closed_window() -> Value {
    json!({ "windows": [{ "schedule": "0 3 29 2 *", "duration": "1m" }] })
}

fn assert_debug_everywhere(world: &World) {
    for pod in names(world, PODS) {
        let (file, status) = (settings(world, &pod), world.brokers.get(&pod).and_then(|it| it.settings));
        assert_eq!(file["environment"]["RUST_LOG"], "debug", "{pod}");
        assert_eq!(file["revision"], status.expect("a status").revision, "{pod}");
    }
}

#[tokio::test]
async fn live_fields_are_set_and_removed_without_a_restart_a_window_or_the_canary() {
    for spec in [json!({}), json!({ "maintenance": closed_window(), "rollout": gated() })] {
        let world = ready(spec).await;
        let before = uids(&world);
        for (field, value, pointer, expected) in [
            ("logLevel", json!("debug"), "/environment/RUST_LOG", json!("debug")),
            ("audit", json!({ "level": "All" }), "/environment/HOLDFAST_AUDIT", json!("All")),
            ("limits", json!({ "queues": 7 }), "/environment/HOLDFAST_QUEUE_LIMIT", json!("7")),
            ("limits", json!({ "diskFreeLimit": "1Gi" }), "/limits/diskFreeLimitBytes", json!(1 << 30)),
            (
                "kafkaTopics",
                json!({ "partitions": 3 }),
                "/environment/HOLDFAST_KAFKA_TOPICS",
                json!(r#"{"partitions":3}"#),
            ),
            ("replication", json!({ "compression": "zstd" }), "/environment/HOLDFAST_PEER_COMPRESSION", json!("zstd")),
            (
                "health",
                json!({ "avoidSlowMembers": false }),
                "/environment/HOLDFAST_AVOID_SLOW_MEMBERS",
                json!("false"),
            ),
        ] {
            let unset = if field == "health" { json!({}) } else { Value::Null };
            for (value, expected) in [(value, expected), (unset, Value::Null)] {
                world.set_spec(field, value);
                run(&world, 1).await;
                assert_eq!(reason(&world), "ApplyingSettings", "{field}");
                run(&world, 1).await;
                assert_eq!((reason(&world).as_str(), restarted(&world, &before)), (READY, 0), "{field}");
                assert_eq!(settings(&world, "demo-2-0").pointer(pointer), Some(&expected));
            }
        }
        world.api.take_writes();
        run(&world, 2).await;
        assert!(world.api.take_writes().iter().all(|write| write.ends_with("/status")));
    }
}

#[tokio::test]
async fn the_conventions_of_activemq_need_no_restart_but_a_broker_that_has_them() {
    const POINTER: &str = "/environment/HOLDFAST_ACTIVEMQ_COMPATIBILITY";
    let world = ready(json!({})).await;
    let before = uids(&world);
    for (value, told) in [(false, None), (true, Some(json!("true"))), (false, Some(Value::Null))] {
        world.set_spec("activemqCompatibility", json!(value));
        run(&world, 4).await;
        assert_eq!(settings(&world, "demo-2-0").pointer(POINTER), told.as_ref());
        assert_eq!((reason(&world).as_str(), restarted(&world, &before)), (READY, 0));
    }

    let old = World::new(json!({ "activemqCompatibility": true }));
    old.run(6).await;
    assert!(old.message(ConditionType::Stalled).starts_with("activemqCompatibility has no effect"));
}

#[tokio::test]
async fn ready_waits_until_the_brokers_imitate_the_rabbitmq_version() {
    const POINTER: &str = "/environment/HOLDFAST_RABBITMQ_COMPATIBILITY";
    let world = ready(json!({})).await;
    let before = uids(&world);
    let report = |value: Option<&str>| {
        for name in names(&world, PODS) {
            let mut health = world.brokers.get(&name).expect("a broker");
            (health.machine_version, health.rabbitmq_compatibility) = (Some(13), value.map(String::from));
            world.brokers.set(&name, health);
        }
    };
    assert_eq!(settings(&world, "demo-2-0").pointer(POINTER), None);
    world.set_spec("rabbitmqCompatibility", json!("4.3"));
    for (reported, wanted) in [(None, "ApplyingSettings"), (Some("3.13"), "ApplyingSettings"), (Some("4.3"), READY)] {
        report(reported);
        run(&world, 3).await;
        assert_eq!(reason(&world), wanted, "{reported:?}");
    }
    assert_eq!(settings(&world, "demo-2-0").pointer(POINTER), Some(&json!("4.3")));
    world.set_spec("rabbitmqCompatibility", Value::Null);
    run(&world, 3).await;
    assert_eq!(settings(&world, "demo-2-0").pointer(POINTER), Some(&Value::Null));
    assert_eq!((reason(&world).as_str(), restarted(&world, &before)), (READY, 0));

    let old = World::new(json!({ "rabbitmqCompatibility": "3.13" }));
    old.run(6).await;
    assert_eq!(variable(&old, "HOLDFAST_RABBITMQ_COMPATIBILITY"), "3.13");
    assert!(old.message(ConditionType::Stalled).starts_with("rabbitmqCompatibility has no effect"));
}

#[tokio::test]
async fn ready_waits_for_each_broker_and_reports_a_rejection() {
    let world = ready(json!({})).await;
    let (before, silent) = (uids(&world), world.brokers.get("demo-2-0").expect("a broker"));
    world.set_spec("logLevel", json!("debug"));
    world.brokers.silence("demo-2-0");
    run(&world, 4).await;
    assert_eq!(settings(&world, "demo-2-0")["environment"]["RUST_LOG"], "debug", "for its next start");
    assert_eq!(variable(&world, "RUST_LOG"), "debug", "for the next pod");
    world.brokers.set("demo-2-0", silent);
    run(&world, 1).await;
    assert_eq!(world.message(ConditionType::Ready), "the new settings have yet to reach demo-2-0");
    until(&world, READY).await;

    world.set_spec("limits", json!({ "connections": 13 }));
    run(&world, 2).await;
    assert_eq!(world.stalled().as_deref(), Some("SettingsRejected"));
    world.set_spec("limits", json!({ "diskFreeLimit": "1Ti" }));
    run(&world, 2).await;
    assert_eq!(world.stalled().as_deref(), Some("InvalidSpec"));
    assert_eq!(settings(&world, "demo-0-0")["limits"]["diskFreeLimitBytes"], Value::Null);
    world.set_spec("limits", Value::Null);
    until(&world, READY).await;
    assert_eq!(restarted(&world, &before), 0);
}

#[tokio::test]
async fn pods_gain_and_lose_inherited_metadata_and_keep_all_other() {
    let given = json!({ "labels": { "old": "1", "own": "x", "app.kubernetes.io/instance": "x" }, "annotations": { "old": "1" } });
    let world =
        ready(json!({ "inheritedMetadata": given, "pod": { "metadata": { "labels": { "own": "pod" } } } })).await;
    let before = uids(&world);
    for given in [json!({ "labels": { "team": "a" } }), json!({ "labels": { "team": "b" } }), Value::Null] {
        world.set_spec("inheritedMetadata", given.clone());
        until(&world, READY).await;
        for metadata in of_pods(&world, "/metadata") {
            let labels = ["team", "old", "own", "app.kubernetes.io/instance"].map(|key| &metadata["labels"][key]);
            assert_eq!(json!(labels), json!([given["labels"]["team"], null, "pod", "demo"]));
            assert_eq!(metadata["annotations"]["old"], Value::Null);
        }
    }
    assert_eq!(restarted(&world, &before), 0);
}

#[tokio::test]
async fn the_live_part_of_a_change_does_not_wait_with_the_rest() {
    let world = ready(json!({ "maintenance": closed_window() })).await;
    let before = uids(&world);
    world.set_spec("logLevel", json!("debug"));
    world.set_spec("limits", json!({ "workers": 2, "connections": 9 }));
    run(&world, 4).await;
    assert_debug_everywhere(&world);
    assert_eq!((reason(&world).as_str(), restarted(&world, &before)), ("WaitingForMaintenance", 0));
    assert!(!files(&world, "demo-1-0").to_string().contains("workers"));
    world.set_spec("maintenance", Value::Null);
    until(&world, READY).await;
    assert_eq!(restarted(&world, &before), 3);
}

#[tokio::test]
async fn a_live_change_passes_a_stuck_update_and_does_not_retry_a_failed_one() {
    for (spec, image) in [(json!({}), "absent"), (json!({ "rollout": gated() }), "mute")] {
        let world = ready(spec).await;
        world.set_spec("image", json!(image));
        world.set_spec("limits", json!({ "workers": 2 }));
        run(&world, 12).await;
        let before = uids(&world);
        world.set_spec("logLevel", json!("debug"));
        run(&world, 6).await;
        assert_eq!(settings(&world, "demo-0-0")["environment"]["RUST_LOG"], "debug");
        assert!(!files(&world, "demo-0-0").to_string().contains("workers"));
        assert_eq!(restarted(&world, &before), 0, "{image}");
        world.set_spec("image", Value::Null);
        world.set_spec("limits", Value::Null);
        until(&world, READY).await;
        assert_debug_everywhere(&world);
        assert_eq!(restarted(&world, &before), usize::from(image == "absent"));
    }
}

#[tokio::test]
async fn old_brokers_restart_before_an_upgrade_and_after_a_downgrade() {
    for rollout in [json!({}), gated()] {
        let world = ready(json!({ "image": "0.4.0", "rollout": rollout })).await;
        for (image, restarts) in [("0.4.0", 3), ("new", 0), ("0.4.0", 3)] {
            world.set_spec("image", json!(image));
            run(&world, 2).await;
            world.set_spec("logLevel", json!("error"));
            until(&world, READY).await;
            let before = uids(&world);
            world.set_spec("logLevel", json!("debug"));
            until(&world, READY).await;
            assert_eq!(
                (restarted(&world, &before), variable(&world, "RUST_LOG")),
                (restarts, json!("debug")),
                "{image}"
            );
        }
    }
}

#[tokio::test]
async fn members_that_the_previous_operator_made_are_left_alone() {
    let world =
        ready(json!({ "image": "0.4.0", "logLevel": "debug", "inheritedMetadata": { "labels": { "a": "b" } } })).await;
    for path in [PODS, SETS, "/api/v1/namespaces/shop/configmaps/"].into_iter().flat_map(|it| world.api.below(it)) {
        world.api.change(&path, |object| {
            let annotations = object["metadata"]["annotations"].as_object_mut().expect("annotations");
            annotations
                .remove("holdfast.dev/template")
                .or(annotations.remove("holdfast.dev/settings-revision"))
                .expect("one");
        });
    }
    world.api.take_writes();
    run(&world, 3).await;
    assert!(world.api.take_writes().iter().all(|write| write.ends_with("/status")) && reason(&world) == READY);
}
