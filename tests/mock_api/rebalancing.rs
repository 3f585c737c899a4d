//! `placement.rebalanceAfterSeconds`: a member moves to a zone that has returned.

use super::{
    fake_scheduler::{NODES, running},
    scale_down::{asked_to_leave, names},
    *,
};

const ALL: [&str; 3] = ["zone-1", "zone-2", "zone-3"];
const UNBALANCED: [&str; 3] = ["zone-1", "zone-2", "zone-1"];

fn zones(world: &World) -> Vec<String> {
    world.status().members.into_iter().filter_map(|member| member.zone).collect()
}

/// Changes the only node of zone-3.
fn set_node(world: &World, ready: &str, spec: Value) {
    let condition = json!({ "type": "Ready", "status": ready, "lastTransitionTime": world.now() });
    world.api.change(&format!("{NODES}n3"), |node| {
        (node["spec"], node["status"]) = (spec, json!({ "conditions": [condition] }));
    });
}

/// A cluster that was created without zone-3, which has just returned.
async fn unbalanced(listed: &[&str]) -> World {
    let world = running(json!({ "placement": { "zones": ALL[..2] }, "health": { "replaceAfterSeconds": 60 } })).await;
    assert_eq!(zones(&world), UNBALANCED);
    world.set_spec("placement", json!({ "zones": listed, "rebalanceAfterSeconds": 40 }));
    set_node(&world, "True", json!({}));
    world
}

async fn run_until(world: &World, is_done: impl Fn(&MessageQueueClusterStatus) -> bool) {
    for _ in 0..20 {
        world.run(1).await;
        if is_done(&world.status()) {
            return;
        }
    }
    panic!("it does not happen: {:?}", world.status());
}

#[tokio::test]
async fn a_member_moves_once_the_zone_has_been_in_service_without_a_break() {
    for listed in [&ALL[..], &[]] {
        let mut world = unbalanced(listed).await;
        world.set_spec("health", json!({ "replaceAfterSeconds": 300 }));
        for _ in 0..2 {
            // The node was down between two passes.
            set_node(&world, "True", json!({}));
            world.run(3).await;
            assert_eq!(world.status().leaving, None);
            let advice = world.status().condition(ConditionType::ZoneFaultTolerant).expect("set").message.clone();
            assert!(advice.contains("the operator moves a member") && !advice.contains("set members"), "{advice}");
        }
        run_until(&world, |status| status.leaving.is_some()).await;
        // The scheduler would prefer this node, and a new operator knows only the status.
        fake_scheduler::add_node(&world, "n0", "zone-2");
        world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
        for _ in 0..3 {
            world.pass().await.expect("a pass");
        }
        assert!(asked_to_leave(&world).is_empty(), "the successor has not joined");
        world.run(14).await;
        assert_eq!(zones(&world), ALL, "{listed:?}: {:#?}", world.api.notes());
        assert_eq!(asked_to_leave(&world), ["demo-2-0"]);
        assert!(world.status().is(ConditionType::Ready));
    }
}

#[tokio::test]
async fn nothing_moves_unless_it_is_wanted_and_all_is_healthy() {
    let table: [fn(&World); 7] = [
        |world| world.set_spec("placement", json!({ "zones": ALL })),
        |world| world.set_spec("placement", json!({ "zones": ALL[..2], "rebalanceAfterSeconds": 40 })),
        |world| world.set_spec("placement", json!({ "drainZones": ["zone-3"], "rebalanceAfterSeconds": 40 })),
        |world| set_node(world, "True", json!({ "unschedulable": true })),
        |world| world.api.refuse(http::Method::GET, "/nodes", 403, "forbidden", u32::MAX),
        |world| world.brokers.silence("demo-2-0"),
        |world| {
            let mut health = world.brokers.get("demo-0-0").expect("a broker");
            health.groups.under_replicated = 1;
            world.brokers.set("demo-0-0", health);
        },
    ];
    for (row, change) in table.into_iter().enumerate() {
        let world = unbalanced(&[]).await;
        world.run(4).await;
        change(&world);
        for _ in 0..2 {
            world.run(1).await;
            assert_eq!(world.status().leaving, None, "row {row}");
        }
    }
}

#[tokio::test]
async fn a_move_is_given_up_if_the_successor_finds_no_node_and_tried_again_later() {
    let world = unbalanced(&ALL).await;
    set_node(&world, "True", json!({ "taints": [{ "key": "reserved", "effect": "NoSchedule" }] }));
    run_until(&world, |status| !status.rebalance_failures.is_empty()).await;
    run_until(&world, |status| status.is(ConditionType::Ready)).await;
    assert!(world.api.warnings().iter().any(|it| it.contains("given up: demo-3-0 is not ready")));

    set_node(&world, "True", json!({}));
    world.run(6).await;
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-2"]);
    world.seconds.fetch_add(3600, Ordering::Relaxed);
    run_until(&world, |status| status.rebalance_failures.is_empty() && status.is(ConditionType::Ready)).await;
    assert_eq!(zones(&world), ALL);
}

#[tokio::test]
async fn the_successor_leaves_if_its_zone_fails_after_it_has_joined() {
    let world = unbalanced(&ALL).await;
    run_until(&world, |_| world.brokers.get("demo-3-0").is_some_and(|health| health.ready)).await;
    set_node(&world, "Unknown", json!({}));
    world.brokers.silence("demo-3-0");
    run_until(&world, |status| status.is(ConditionType::Ready)).await;
    assert_eq!(asked_to_leave(&world), ["demo-3-0"]);
    assert_eq!(zones(&world), UNBALANCED);
    assert!(world.status().rebalance_failures["zone-3"].message.contains("no node that is Ready"));
}

#[tokio::test]
async fn a_move_waits_for_a_maintenance_window() {
    let world = unbalanced(&ALL).await;
    world.set_spec("maintenance", maintenance::nightly());
    world.run(12).await;
    assert!(world.status().leaving.is_none() && world.status().is(ConditionType::Ready));
    assert!(world.message(ConditionType::MaintenancePending).contains("move to another zone"));
    maintenance::open_window(&world);
    run_until(&world, |status| status.leaving.is_some()).await;
    world.run(17).await;
    assert_eq!(zones(&world), ALL);
}
