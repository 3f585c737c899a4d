//! A property of generated specs: with the clock stopped, once `Ready` is true no later pass changes anything but the
//! status.

use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use crate::{
    definitions::{put_file, rename_user},
    fake_scheduler::schedule,
    scale_down::work,
    *,
};

/// `HOLDFAST_SPECS` sets another number.
const SEEDS: u64 = 16;
const CHANGES: usize = 5;

/// Each field of the spec with values that can take effect in any combination.
fn fields() -> Vec<(&'static str, Vec<Value>)> {
    let zones = ["zone-1", "zone-2", "zone-3"];
    let placements = [&zones[..], &[]].into_iter().flat_map(|listed| {
        [&zones[..0], &zones[..1], &zones[1..]].map(|drained| json!({ "zones": listed, "drainZones": drained }))
    });
    let service = json!({ "service": { "type": "NodePort", "exposeManagement": false } });
    vec![
        ("members", [1, 2, 3, 4, 5].map(Value::from).into()),
        ("placement", placements.collect()),
        (
            "replication",
            vec![json!({ "factor": 1 }), json!({ "factor": 3, "minInSyncReplicas": 1 }), json!({ "factor": 5 })],
        ),
        ("image", vec![json!("broker:2"), json!("broker:3")]),
        ("pod", vec![Value::Null, json!({ "metadata": { "labels": { "team": "shop" } } })]),
        (
            "listeners",
            vec![service, json!({ "advertisedAddress": "mq.example" }), json!({ "amqp": { "enabled": false } })],
        ),
        ("definitions", vec![Value::Null, json!({ "secretName": "file" })]),
        ("inheritedMetadata", vec![Value::Null, json!({ "labels": { "tier": "1" } })]),
        ("limits", vec![Value::Null, json!({ "connections": 500 })]),
        ("enablePDB", vec![Value::Null, json!(false)]),
        ("hibernate", vec![json!(false), json!(false), json!(true)]),
    ]
}

/// Changes one thing that the operator has to bring into effect.
fn change(world: &World, random: &mut StdRng) {
    let secret = format!("{SECRETS}demo-default-user");
    match random.random_range(0..12) {
        0 if world.api.get(&secret).is_some() => {
            rename_user(world, ["holdfast", "a", "b"].choose(random).expect("a name"))
        }
        1 => world.api.remove(&secret),
        2 => put_file(world, &json!({ "users": [{ "name": "a", "password": random.random::<u8>() }] }).to_string()),
        3 => {
            let size = world.mqc().spec.storage.size.trim_end_matches("Gi").parse::<u32>().expect("a size") + 1;
            let policy = ["Retain", "Delete"].choose(random);
            world.set_spec("storage", json!({ "size": format!("{size}Gi"), "deletionPolicy": policy }));
        }
        _ => {
            let fields = fields();
            let (key, values) = fields.choose(random).expect("a field");
            world.set_spec(key, values.choose(random).expect("a value").clone());
        }
    }
}

/// Does the part of Kubernetes, the storage and the brokers.
fn others_work(world: &World) {
    schedule(world);
    work(world);
    for path in world.api.below(VOLUMES) {
        let claim = world.api.get(&path).expect("listed");
        let requested = &claim["spec"]["resources"]["requests"];
        if claim["status"]["phase"] == "Bound" && claim["status"]["capacity"] != *requested {
            world.api.change(&path, |claim| claim["status"]["capacity"] = requested.clone());
        }
    }
}

async fn pass_at_the_same_time(world: &World) {
    reconcile(Arc::new(world.mqc()), world.ctx.clone()).await.expect("a pass");
}

/// All objects except the cluster's own, and all calls that have changed something on the brokers.
fn state(world: &World) -> Vec<String> {
    let paths = world.api.below("/").into_iter().filter(|path| path != CLUSTER);
    let objects = paths.map(|path| format!("{path} {}", world.api.get(&path).expect("listed")));
    objects.chain(world.brokers.calls().iter().enumerate().map(|(at, call)| format!("call {at}: {call}"))).collect()
}

async fn check(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let (members, rollout) = (random.random_range(3..=5), json!({ "smallQueueWaitSeconds": 0 }));
    let mut world = World::new(json!({ "members": members, "replication": { "factor": 3 }, "rollout": rollout }));
    put_file(&world, "{}");
    for _ in 0..CHANGES {
        (0..random.random_range(1..=3)).for_each(|_| change(&world, &mut random));
        let what = format!("seed {seed}, {}", json!(world.mqc().spec));
        let says = |world: &World| format!("{what}: {}", world.message(ConditionType::Ready));
        for passes in 0.. {
            // A status may wait ten seconds to be written, so a last pass with a running clock shows the reason.
            if passes == 100 {
                world.pass().await.expect("a pass");
                panic!("not Ready: {}", says(&world));
            }
            pass_at_the_same_time(&world).await;
            if world.condition(ConditionType::Ready).0 == "True" {
                break;
            }
            others_work(&world);
        }
        for is_new_operator in [false, false, true] {
            if is_new_operator {
                world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
            }
            others_work(&world);
            let ready = state(&world);
            pass_at_the_same_time(&world).await;
            let later = state(&world);
            let only_in = |a: &[String], b: &[String]| Vec::from_iter(a.iter().filter(|it| !b.contains(it)).cloned());
            assert!(ready == later, "{what}: {:#?} became {:#?}", only_in(&ready, &later), only_in(&later, &ready));
            assert_eq!(world.condition(ConditionType::Ready).0, "True", "{}", says(&world));
        }
    }
}

#[tokio::test]
async fn once_a_cluster_is_ready_no_later_pass_changes_anything_but_its_status() {
    let mut failed = Vec::new();
    let first: u64 = std::env::var("HOLDFAST_SEED").map_or(0, |seed| seed.parse().expect("a number"));
    for seed in first..first + std::env::var("HOLDFAST_SPECS").map_or(SEEDS, |seeds| seeds.parse().expect("a number")) {
        failed.extend(AssertUnwindSafe(check(seed)).catch_unwind().await.err().map(|_| seed));
    }
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}

#[tokio::test]
async fn a_cluster_is_not_ready_between_two_replacements() {
    let world = fake_scheduler::running(json!({ "members": 6 })).await;
    world.set_spec("placement", json!({ "drainZones": ["zone-3"] }));
    for _ in 0..30 {
        world.run(1).await;
        let is_drained = world.status().drained_zones == ["zone-3"];
        assert!(is_drained || world.condition(ConditionType::Ready).0 == "False", "{:?}", world.status());
    }
    assert_eq!(world.condition(ConditionType::Ready).0, "True");
}
