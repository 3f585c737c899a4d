//! Where new members and successors go, and when a volume without a node is given up.

use std::sync::atomic::AtomicUsize;

use super::{
    call_observer::Moment,
    fake_scheduler::{NODES, ZONE, add_node, running, terms},
    scale_down::{asked_to_leave, names},
    *,
};

const LISTED: [&str; 3] = ["zone-1", "zone-2", "zone-3"];

fn replacing(zones: &[&str], seconds: u32) -> Value {
    json!({ "placement": { "zones": zones }, "health": { "replaceMembers": true, "replaceAfterSeconds": seconds } })
}

fn placement(world: &World, member: u32) -> Value {
    let set = world.api.get(&format!("{SETS}demo-{member}")).expect("a set");
    set["metadata"]["annotations"]["holdfast.dev/placement"].clone()
}

fn zones(world: &World) -> Vec<String> {
    world.status().members.into_iter().filter_map(|member| member.zone).collect()
}

fn lose_volume(world: &World, member: u32) {
    world.brokers.silence(&format!("demo-{member}-0"));
    world.api.change(&format!("{VOLUMES}data-demo-{member}-0"), |claim| claim["status"]["phase"] = json!("Lost"));
}

/// Deletes the only node of zone-3, and with it the pod of member 2.
fn delete_node(world: &World) {
    world.api.remove(&format!("{NODES}n3"));
    world.api.remove(&format!("{PODS}demo-2-0"));
    world.brokers.silence("demo-2-0");
}

fn affinity(terms: Value) -> Value {
    let required = json!({ "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": terms } });
    json!({ "spec": { "affinity": { "nodeAffinity": required } } })
}

#[tokio::test]
async fn the_zone_is_added_to_each_term_of_the_users_affinity() {
    let zone = json!({ "key": ZONE, "operator": "In", "values": ["zone-2"] });
    let any_zone = json!({ "key": ZONE, "operator": "In", "values": LISTED });
    let named = json!([{ "key": "metadata.name", "operator": "NotIn", "values": ["n9"] }]);
    let only_the_zone = json!([{ "matchExpressions": [zone] }]);
    let table = [
        (
            affinity(json!([{ "matchExpressions": [any_zone] }, { "matchFields": named }, {}])),
            json!([{ "matchExpressions": [any_zone, zone] }, { "matchFields": named, "matchExpressions": [zone] }, {}]),
        ),
        (affinity(json!([])), only_the_zone.clone()),
        (json!({ "spec": { "affinity": null } }), only_the_zone.clone()),
        (json!({ "spec": { "affinity": { "nodeAffinity": null } } }), only_the_zone),
    ];
    for (pod, expected) in table {
        let world = World::new(json!({ "placement": { "zones": LISTED }, "pod": pod }));
        // The second pass reads the zone back from a StatefulSet that has no pod yet.
        for _ in 0..2 {
            world.pass().await.expect("a pass");
            assert_eq!(terms(&world.api.get(&format!("{SETS}demo-1")).expect("a set")), expected, "{pod}");
        }
    }
}

#[tokio::test]
async fn a_zone_is_emptied_despite_the_users_affinity() {
    let pod = affinity(json!([{ "matchExpressions": [{ "key": "pool", "operator": "NotIn", "values": ["batch"] }] }]));
    for listed in [&LISTED[..], &[]] {
        let world = running(json!({ "placement": { "zones": listed }, "pod": pod })).await;
        // The scheduler would prefer this empty node.
        add_node(&world, "n4", "zone-3");
        world.set_spec("placement", json!({ "zones": listed, "drainZones": ["zone-3"] }));
        world.run(20).await;
        assert_eq!(zones(&world), ["zone-1", "zone-2", "zone-1"], "{listed:?}");
        assert_eq!((names(&world, VOLUMES).len(), world.condition(ConditionType::Ready).0.as_str()), (4, "True"));
    }
}

#[tokio::test]
async fn a_successor_in_the_drained_zone_stalls_the_replacement() {
    let mut world = running(json!({})).await;
    world.set_spec("placement", json!({ "drainZones": ["zone-3"] }));
    while names(&world, SETS).len() < 4 {
        world.pass().await.expect("a pass");
    }
    world.start_pods();
    // An admission webhook could do this.
    world.api.change(&format!("{PODS}demo-3-0"), |pod| pod["spec"]["nodeName"] = json!("n3"));
    for _ in 0..2 {
        world.run(10).await;
        assert_eq!(world.stalled().as_deref(), Some("ReplacementFailed"));
        assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "ReplacementFailed".into()));
        assert!(world.message(ConditionType::Stalled).contains("demo-3-0 runs in zone zone-3"));
        assert_eq!((names(&world, VOLUMES).len(), asked_to_leave(&world)), (4, Vec::new()));
        world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
    }
    world.set_spec("placement", json!({}));
    world.run(12).await;
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-2"]);
    assert_eq!(world.condition(ConditionType::Ready).0, "True");
}

#[tokio::test]
async fn a_successor_whose_zone_is_drained_later_is_replaced_in_turn() {
    let world = running(json!({})).await;
    world.set_spec("placement", json!({ "drainZones": ["zone-3"] }));
    while names(&world, SETS).len() < 4 {
        world.run(1).await;
    }
    world.set_spec("placement", json!({ "drainZones": ["zone-3", "zone-1"] }));
    world.run(35).await;
    assert_eq!((zones(&world), world.stalled()), (vec!["zone-2".to_owned(); 3], None));
}

#[tokio::test]
async fn a_successor_that_loses_its_volume_before_it_joins_stalls_the_replacement() {
    let world = running(replacing(&[], 300)).await;
    lose_volume(&world, 2);
    while names(&world, SETS).len() < 4 {
        world.run(1).await;
    }
    lose_volume(&world, 3);
    for _ in 0..15 {
        world.pass().await.expect("a pass");
    }
    assert_eq!((world.stalled().as_deref(), names(&world, VOLUMES).len()), (Some("ReplacementFailed"), 4));
    assert!(world.message(ConditionType::Stalled).contains("pvc/data-demo-3-0 pod/demo-3-0"));
    world.api.remove(&format!("{VOLUMES}data-demo-3-0"));
    world.api.remove(&format!("{PODS}demo-3-0"));
    world.run(15).await;
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-3"]);
    assert_eq!(world.condition(ConditionType::Ready).0, "True");
}

#[tokio::test]
async fn a_successor_goes_to_its_predecessors_zone_unless_its_nodes_are_out_of_service() {
    fn switch_off(world: &World) {
        let taint = json!({ "key": "node.kubernetes.io/out-of-service", "effect": "NoExecute" });
        world.api.change(&format!("{NODES}n3"), |node| node["spec"]["taints"] = json!([taint]));
    }
    fn cut_off(world: &World) {
        let ready = json!({ "type": "Ready", "status": "Unknown", "lastTransitionTime": "2027-01-01T00:00:00Z" });
        world.api.change(&format!("{NODES}n3"), |node| node["status"] = json!({ "conditions": [ready] }));
    }
    type Change = fn(&World);
    let table: [(&str, Change, &str); 5] = [
        ("the zone is well", |_| (), "zone=zone-3"),
        ("an autoscaler has left no node", delete_node, "zone=zone-3"),
        ("one of its two nodes is off", |world| (switch_off(world), add_node(world, "n5", "zone-3")).1, "zone=zone-3"),
        ("its nodes are off", switch_off, "zone=zone-4"),
        ("its nodes have long been unreachable", cut_off, "zone=zone-4"),
    ];
    for (what, change, expected) in table {
        let world = running(replacing(&LISTED, 300)).await;
        add_node(&world, "n4", "zone-4");
        world.set_spec("placement", json!({ "zones": ["zone-1", "zone-4", "zone-2", "zone-3"] }));
        lose_volume(&world, 2);
        change(&world);
        world.run(8).await;
        assert_eq!(placement(&world, 3), expected, "{what}");
    }
}

#[tokio::test]
async fn a_member_without_a_volume_is_placed_again_when_its_zone_has_had_no_node_for_long() {
    let world = running(replacing(&LISTED, 120)).await;
    // These two zones have capacity for no pod, and the fewest members.
    for (node, zone) in [("n4", "full-1"), ("n5", "full-2")] {
        add_node(&world, node, zone);
        let taint = json!({ "key": "reserved", "effect": "NoSchedule" });
        world.api.change(&format!("{NODES}{node}"), |node| node["spec"]["taints"] = json!([taint]));
    }
    world.set_spec("placement", json!({ "zones": ["full-1", "full-2", "zone-1", "zone-2", "zone-3"] }));
    world.set_spec("members", json!(4));
    for expected in ["zone=full-1", "zone=full-2"] {
        for _ in 0..11 {
            world.run(1).await;
            assert_eq!(placement(&world, 3), expected);
        }
    }
    world.run(6).await;
    assert_eq!(zones(&world), ["zone-1", "zone-2", "zone-3", "zone-1"]);
    assert_eq!(world.condition(ConditionType::Ready).0, "True");
    let claim = world.api.get(&format!("{VOLUMES}data-demo-3-0")).expect("a claim");
    assert_eq!(claim["metadata"]["annotations"]["holdfast.dev/zone"], "zone-1");
}

#[tokio::test]
async fn a_successor_leaves_a_zone_in_which_no_node_appears() {
    let world = running(replacing(&LISTED, 60)).await;
    delete_node(&world);
    world.run(30).await;
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-3"]);
    assert_eq!(zones(&world), ["zone-1", "zone-2", "zone-1"]);
}

#[tokio::test]
async fn members_that_all_wait_keep_their_zones() {
    let world = World::new(replacing(&["a", "b", "c"], 60));
    for _ in 0..15 {
        world.run(1).await;
        assert_eq!([0, 1, 2].map(|member| placement(&world, member)), ["zone=a", "zone=b", "zone=c"]);
    }
}

#[tokio::test]
async fn a_zonal_volume_waits_for_a_new_node_of_its_zone() {
    let mut spec = replacing(&[], 3600);
    spec["storage"] = json!({ "deletionPolicy": "Delete" });
    let world = running(spec).await;
    let disk = world.brokers.get("demo-2-0").expect("a broker");
    // Neither the member's earlier silence nor the first absence of a node shortens the wait.
    world.brokers.silence("demo-2-0");
    world.run(3).await;
    world.seconds.fetch_add(7200, Ordering::Relaxed);
    for returns in [true, false] {
        delete_node(&world);
        world.run(5).await;
        world.seconds.fetch_add(3400, Ordering::Relaxed);
        world.run(5).await;
        assert_eq!((names(&world, SETS).len(), world.status().leaving), (3, None));
        if returns {
            add_node(&world, "n3", "zone-3");
            world.brokers.set("demo-2-0", disk.clone());
            world.run(3).await;
            assert_eq!(world.condition(ConditionType::Ready).0, "True");
        }
    }
    world.seconds.fetch_add(200, Ordering::Relaxed);
    world.run(12).await;
    assert_eq!(asked_to_leave(&world), ["demo-2-0"]);
}

#[tokio::test]
async fn a_settled_cluster_lists_no_nodes_although_its_numbers_have_a_gap() {
    let mut world = running(replacing(&LISTED, 300)).await;
    lose_volume(&world, 1);
    world.run(15).await;
    assert_eq!(names(&world, SETS), ["demo-0", "demo-2", "demo-3"]);
    let lists = Arc::new(AtomicUsize::new(0));
    let counter = lists.clone();
    let client = world.api.client(Arc::new(move |call, moment| {
        counter.fetch_add(usize::from(call == "GET /api/v1/nodes" && moment == Moment::Sent), Ordering::Relaxed);
    }));
    world.ctx = operator(client, world.brokers.clone(), world.seconds.clone());
    world.run(3).await;
    world.set_spec("hibernate", json!(true));
    world.run(5).await;
    assert_eq!(lists.load(Ordering::Relaxed), 0);
    world.set_spec("members", json!(4));
    world.run(1).await;
    assert_eq!(lists.load(Ordering::Relaxed), 1, "a new member needs a zone");
}
