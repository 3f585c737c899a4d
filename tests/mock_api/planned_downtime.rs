//! Planned changes that go well must look so: no Warning, and `Degraded` stays `False`.

use super::{
    scale_down::{names, work},
    *,
};

/// Gives pods a creation time, by which the operator knows those that it has not restarted yet.
fn stamp_pods(world: &World) {
    for pod in names(world, PODS) {
        let path = format!("{PODS}{pod}");
        if world.api.get(&path).is_some_and(|pod| pod["metadata"]["creationTimestamp"].is_null()) {
            let now = world.now().to_string();
            world.api.change(&path, |pod| pod["metadata"]["creationTimestamp"] = json!(now));
        }
    }
}

/// Runs passes until the cluster is Ready, and checks each status. Every second pass, pods and brokers do their part.
async fn goes_well(world: &World, what: &str) {
    for number in 0..120 {
        world.pass().await.expect("a pass");
        let status = world.status();
        let degraded = status.condition(ConditionType::Degraded).expect("Degraded");
        assert_eq!(degraded.status, "False", "{what}: {}", degraded.message);
        assert_eq!(world.api.warnings(), Vec::<String>::new(), "{what}");
        if status.is(ConditionType::Ready) {
            return;
        }
        let progressing = status.condition(ConditionType::Progressing).expect("Progressing");
        assert_eq!(progressing.status, "True", "{what}: {:?}", status.conditions);
        if number % 2 == 1 {
            work(world);
            stamp_pods(world);
        }
    }
    panic!("{what} does not end: {:?}", world.status());
}

#[tokio::test]
async fn planned_changes_cause_no_warning() {
    let world = World::new(json!({ "members": 5 }));
    world.settle().await;
    stamp_pods(&world);
    // The cluster was bootstrapped long ago.
    world.seconds.fetch_add(3600, Ordering::Relaxed);
    let zone = world.status().members[1].zone.clone().expect("a zone");
    let changes = [
        ("members", json!(3)),
        ("members", json!(6)),
        ("image", json!("broker:2")),
        ("placement", json!({ "drainZones": [zone] })),
        ("hibernate", json!(true)),
        ("hibernate", json!(false)),
    ];
    for (key, value) in changes {
        let what = format!("{key}: {value}");
        world.set_spec(key, value);
        goes_well(&world, &what).await;
    }
    let restarted = world.api.events().iter().filter(|reason| *reason == "MemberRestarted").count();
    assert!(restarted > 6, "members were restarted {restarted} times");
}

/// The replicas move faster than the status is usually written.
#[tokio::test]
async fn the_replicas_on_a_leaving_member_count_down() {
    let world = World::new(json!({ "members": 4 }));
    world.settle().await;
    stamp_pods(&world);
    let holds = |total: u64| {
        let mut health = world.brokers.get("demo-3-0").expect("a broker");
        health.groups.total = total;
        world.brokers.set("demo-3-0", health);
    };
    holds(12);
    world.set_spec("members", json!(3));
    while !world.brokers.is_leaving("demo-3-0") {
        world.pass().await.expect("a pass");
    }
    let mut seen = Vec::new();
    for total in [12, 9, 5, 1] {
        holds(total);
        // `pass` advances the clock by 11 seconds.
        world.seconds.fetch_sub(8, Ordering::Relaxed);
        world.pass().await.expect("a pass");
        seen.push(world.status().leaving.expect("leaving").replicas);
    }
    assert_eq!(seen, [12, 9, 5, 1]);
    // Its broker restarts, and does not answer meanwhile.
    assert!(world.api.get(&format!("{PODS}demo-3-0")).is_none());
    world.pass().await.expect("a pass");
    assert_eq!(world.status().leaving.expect("leaving").replicas, 1, "the metadata");
    assert_eq!(world.status().members[3].state.as_deref(), Some("leaving"));
}

#[tokio::test]
async fn a_member_that_fails_after_a_planned_restart_needs_attention() {
    let world = World::new(json!({}));
    world.settle().await;
    world.seconds.fetch_add(3600, Ordering::Relaxed);
    world.set_spec("image", json!("broker:2"));
    goes_well(&world, "a new image").await;
    for _ in 0..2 {
        world.pass().await.expect("a pass");
    }
    world.brokers.silence("demo-1-0");
    for _ in 0..4 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "MembersNotReady".into()));
    let status = world.status();
    let progressing = status.condition(ConditionType::Progressing).expect("Progressing");
    assert!(progressing.message.contains("waits for members (not ready: demo-1-0"), "{}", progressing.message);
    assert!(world.api.warnings().iter().any(|note| note.contains("demo-1-0")), "{:?}", world.api.warnings());
}

#[tokio::test]
async fn replicas_that_stay_missing_are_reported_while_queues_come_and_go() {
    let world = World::new(json!({}));
    world.settle().await;
    world.seconds.fetch_add(3600, Ordering::Relaxed);
    // `pass` advances the clock by 11 seconds, so this takes more than ten minutes.
    for number in 0..60 {
        let mut health = world.brokers.get("demo-0-0").expect("a broker");
        health.groups.under_replicated = 5 + number % 2;
        world.brokers.set("demo-0-0", health);
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "ReplicasCatchingUp".into()));
}

#[tokio::test]
async fn a_restart_in_a_young_cluster_is_not_scaling() {
    type Restart = fn(&World);
    let table: [(Restart, &str); 2] = [
        (|world| world.set_spec("image", json!("broker:2")), "RollingOut"),
        (|world| world.api.remove(&format!("{PODS}demo-1-0")), "MembersNotReady"),
    ];
    for (restart, reason) in table {
        let world = World::new(json!({}));
        world.settle().await;
        restart(&world);
        for _ in 0..3 {
            world.pass().await.expect("a pass");
            assert_eq!(world.condition(ConditionType::Ready).1, reason);
        }
    }
}
