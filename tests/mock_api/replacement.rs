//! Members are replaced because their volume is lost, or because their zone is to be emptied.

use super::{
    scale_down::{asked_to_leave, names, work},
    *,
};

/// A cluster of three members whose last member has lost its volume.
async fn with_a_lost_volume(spec: Value) -> World {
    let world = World::new(spec);
    world.settle().await;
    world.brokers.silence("demo-2-0");
    world.api.change(&format!("{VOLUMES}data-demo-2-0"), |claim| claim["status"]["phase"] = json!("Lost"));
    world
}

async fn passes(world: &World, count: usize) {
    for _ in 0..count {
        world.pass().await.expect("a pass");
        work(world);
    }
}

#[tokio::test]
async fn a_lost_member_leaves_only_after_its_replacement_has_joined() {
    let world = with_a_lost_volume(json!({ "health": { "replaceMembers": true } })).await;
    while world.status().leaving.is_none() {
        world.pass().await.expect("a pass");
    }
    let leaving = world.status().leaving.expect("recorded");
    assert_eq!(leaving.name, "demo-2-0");
    assert!(leaving.replaced_because.is_some_and(|why| why.contains("claim data-demo-2-0 has lost its volume")));
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(names(&world, SETS).len(), 4, "the new member comes first");
    assert_eq!(asked_to_leave(&world), Vec::<String>::new(), "it has not joined yet");
    passes(&world, 30).await;
    assert_eq!(asked_to_leave(&world), ["demo-2-0"]);
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-3"]);
    assert_eq!((world.condition(ConditionType::Ready).0.as_str(), world.status().leaving), ("True", None));
    let notes = world.api.notes();
    assert!(notes.iter().any(|note| note.contains("the replacement of demo-2-0 is complete")), "{notes:?}");
}

#[tokio::test]
async fn no_member_is_replaced_by_default_or_while_another_is_down() {
    let world = with_a_lost_volume(json!({})).await;
    passes(&world, 20).await;
    assert_eq!((names(&world, SETS).len(), world.status().leaving), (3, None), "it has to be asked for");
    let world = with_a_lost_volume(json!({ "health": { "replaceMembers": true } })).await;
    world.brokers.silence("demo-1-0");
    passes(&world, 20).await;
    assert_eq!(asked_to_leave(&world), Vec::<String>::new(), "it would cost the quorum");
    assert_eq!(names(&world, SETS).len(), 3);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_replacement_after_any_write() {
    for cut in 0.. {
        let mut world = with_a_lost_volume(json!({ "health": { "replaceMembers": true } })).await;
        world.api.end_after(cut);
        for _ in 0..40 {
            // The operator ends during the last pass, which therefore fails.
            let _ = world.pass().await;
            if world.api.has_ended() {
                break;
            }
            work(&world);
        }
        let was_cut = world.api.has_ended();
        world.api.restart();
        world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
        passes(&world, 40).await;
        assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-3"], "cut after {cut} writes");
        assert_eq!(asked_to_leave(&world), ["demo-2-0"], "cut after {cut} writes");
        assert_eq!(world.condition(ConditionType::Ready).0, "True", "cut after {cut} writes");
        if !was_cut {
            assert!(cut > 8, "a replacement takes more than {cut} writes");
            break;
        }
    }
}

#[tokio::test]
async fn members_of_a_drained_zone_are_replaced_in_other_zones() {
    let world = World::new(json!({}));
    world.settle().await;
    let zone = world.status().members[2].zone.clone().expect("a zone");
    world.set_spec("placement", json!({ "drainZones": [zone] }));
    passes(&world, 40).await;
    assert_eq!(asked_to_leave(&world), ["demo-2-0"]);
    let set = world.api.get(&format!("{SETS}demo-3")).expect("the new member");
    let affinity = &set["spec"]["template"]["spec"]["affinity"]["nodeAffinity"];
    let terms = &affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"];
    assert_eq!(terms[0]["matchExpressions"][0]["operator"], "NotIn", "{terms}");
    assert_eq!(terms[0]["matchExpressions"][0]["values"], json!([zone]), "{terms}");
    assert_eq!(world.status().drained_zones, [zone]);
}

#[tokio::test]
async fn zones_that_cannot_be_drained_are_refused_and_no_member_moves() {
    let world = World::new(json!({}));
    world.settle().await;
    let all: Vec<String> = world.status().members.into_iter().filter_map(|member| member.zone).collect();
    let unknown = "nodes are in zone-1, zone-2, zone-3";
    let table = [
        (vec!["zone1".to_owned()], ("True", "AllMembersReady"), ConditionType::Ready, unknown),
        (all, ("False", "InvalidSpec"), ConditionType::Stalled, "no zone is left"),
    ];
    for (zones, (ready, reason), condition, expected) in table {
        world.set_spec("placement", json!({ "drainZones": zones }));
        passes(&world, 5).await;
        assert_eq!(world.condition(ConditionType::Ready), (ready.into(), reason.into()));
        assert_eq!(world.condition(ConditionType::Available).0, "True");
        let said = world.status().condition(condition).expect("the condition").message.clone();
        assert!(said.contains(expected), "{said}");
        assert_eq!((names(&world, SETS).len(), world.status().drained_zones), (3, Vec::new()), "{zones:?}");
    }
    world.set_spec("placement", json!({}));
    passes(&world, 2).await;
    assert_eq!(world.condition(ConditionType::Ready).0, "True");
}

#[tokio::test]
async fn a_member_stays_if_the_drain_of_its_zone_is_reverted_in_time() {
    let world = World::new(json!({}));
    world.settle().await;
    let zone = world.status().members[2].zone.clone().expect("a zone");
    world.set_spec("placement", json!({ "drainZones": [zone] }));
    while names(&world, SETS).len() < 4 {
        world.pass().await.expect("a pass");
    }
    world.set_spec("placement", json!({}));
    passes(&world, 40).await;
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-2"], "the new one is one too many");
    assert_eq!((world.status().leaving, world.status().drained_zones), (None, Vec::new()));
}

const NODES: &str = "/api/v1/nodes/";

#[derive(Clone, Copy, Debug)]
enum Death {
    /// The node object is deleted, and so are its pods.
    Deleted,
    /// The node is silent, and Kubernetes cannot delete its pods.
    Unreachable,
}

/// A cluster that replaces lost members. From number `first` on, members have local disks on nodes of their own.
async fn with_local_disks(spec: Value, first: u32) -> World {
    let world = World::new(spec);
    world.settle().await;
    for number in first..u32::try_from(names(&world, SETS).len()).expect("few members") {
        let (node, volume) = (format!("own-{number}"), format!("pv-{number}"));
        let labels = json!({ "kubernetes.io/hostname": node, "topology.kubernetes.io/zone": "zone-1" });
        world.api.put(&format!("{NODES}{node}"), json!({ "metadata": { "name": node, "labels": labels }, "spec": {} }));
        let term =
            json!({ "matchExpressions": [{ "key": "kubernetes.io/hostname", "operator": "In", "values": [node] }] });
        world.api.put(
            &format!("/api/v1/persistentvolumes/{volume}"),
            json!({ "metadata": { "name": volume },
                "spec": { "nodeAffinity": { "required": { "nodeSelectorTerms": [term] } } } }),
        );
        world.api.change(&format!("{VOLUMES}data-demo-{number}-0"), |claim| {
            claim["spec"]["volumeName"] = json!(volume);
            claim["metadata"]["finalizers"] = json!(["kubernetes.io/pvc-protection"]);
        });
        world.api.change(&format!("{PODS}demo-{number}-0"), |pod| pod["spec"]["nodeName"] = json!(node));
    }
    passes(&world, 2).await;
    world
}

/// Ends a member's node. Returns the member's pod if Kubernetes cannot delete it.
fn dies(world: &World, number: u32, death: Death) -> Option<(String, Value)> {
    world.brokers.silence(&format!("demo-{number}-0"));
    let (node, pod) = (format!("{NODES}own-{number}"), format!("{PODS}demo-{number}-0"));
    match death {
        Death::Deleted => {
            world.api.remove(&node);
            let path = format!("{VOLUMES}data-demo-{number}-0");
            world.api.change(&path, |claim| claim["metadata"]["finalizers"] = json!([]));
            None
        }
        Death::Unreachable => {
            let since = world.now().to_string();
            let ready = json!({ "type": "Ready", "status": "Unknown", "lastTransitionTime": since });
            world.api.change(&node, |node| node["status"] = json!({ "conditions": [ready] }));
            let mut object = world.api.get(&pod).expect("a pod");
            object["metadata"]["deletionTimestamp"] = json!(since);
            Some((pod, object))
        }
    }
}

/// Runs passes in which the replicas of silent members do not answer. Pods in `stuck` stay.
async fn passes_without_nodes(world: &World, stuck: &[(String, Value)], count: usize) {
    for _ in 0..count {
        for pod in names(world, PODS) {
            let Some(mut health) = world.brokers.get(&pod).filter(|health| health.quorum) else { continue };
            let known = health.members.iter().map(|known| known.name.clone());
            health.behind = known.filter(|name| world.brokers.get(name).is_none()).map(|name| (name, 1)).collect();
            health.groups.under_replicated = health.behind.len() as u64;
            world.brokers.set(&pod, health);
        }
        passes(world, 1).await;
        for (path, pod) in stuck {
            if world.api.get(path).is_none() {
                world.api.put(path, pod.clone());
            }
        }
    }
}

#[tokio::test]
async fn two_members_of_five_whose_nodes_died_are_replaced_one_after_the_other() {
    // With `Delete`, a member's number is free again once its volume is gone.
    let table = [
        (Death::Deleted, "Retain", ["demo-5", "demo-6"]),
        (Death::Deleted, "Delete", ["demo-3", "demo-5"]),
        (Death::Unreachable, "Retain", ["demo-5", "demo-6"]),
        (Death::Unreachable, "Delete", ["demo-5", "demo-6"]),
    ];
    for (death, policy, new) in table {
        let health = json!({ "replaceMembers": true, "replaceAfterSeconds": 60 });
        let spec = json!({ "members": 5, "health": health, "storage": { "deletionPolicy": policy } });
        let world = with_local_disks(spec, 3).await;
        let stuck: Vec<(String, Value)> = [3, 4].into_iter().filter_map(|n| dies(&world, n, death)).collect();
        passes_without_nodes(&world, &stuck, 40).await;
        let (what, status) = (format!("{death:?}, {policy}: {:?}", world.status()), world.status());
        assert_eq!(asked_to_leave(&world), ["demo-3-0", "demo-4-0"], "{what}");
        assert_eq!(names(&world, SETS), [&["demo-0", "demo-1", "demo-2"], new.as_slice()].concat(), "{what}");
        assert_eq!((world.condition(ConditionType::Ready).0.as_str(), status.leaving), ("True", None), "{what}");
    }
}

#[tokio::test]
async fn a_member_is_replaced_once_its_node_was_deleted_or_did_not_answer_for_long() {
    for (death, at_once) in [(Death::Deleted, true), (Death::Unreachable, false)] {
        let world = with_local_disks(json!({ "health": { "replaceMembers": true } }), 2).await;
        let stuck: Vec<(String, Value)> = dies(&world, 2, death).into_iter().collect();
        // The default of `replaceAfterSeconds` is 300, and each pass takes 11 s.
        passes_without_nodes(&world, &stuck, 25).await;
        assert_eq!(!asked_to_leave(&world).is_empty(), at_once, "{death:?}: {:?}", world.status());
        passes_without_nodes(&world, &stuck, 15).await;
        assert_eq!(asked_to_leave(&world), ["demo-2-0"], "{death:?}");
        assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-3"], "{death:?}");
        assert_eq!(world.condition(ConditionType::Ready).0, "True", "{death:?}: {:?}", world.status());
    }
}
