//! Brokers that do not answer, nodes that fail, and members that join.

use holdfast::broker_admin::{Alarm, MemberState};

use super::*;

#[tokio::test]
async fn a_silent_broker_leaves_the_client_service_until_it_answers() {
    let world = World::new(json!({ "health": { "intervalSeconds": 5, "failureThreshold": 3 } }));
    world.settle().await;
    let label = |member: u32| {
        world.api.get(&format!("{PODS}demo-{member}-0")).expect("a pod")["metadata"]["labels"]["holdfast.dev/serving"]
            .clone()
    };
    let health = world.brokers.get("demo-1-0").expect("a broker");
    world.brokers.silence("demo-1-0");
    world.pass().await.expect("a pass");
    assert_eq!(label(1), json!("true"), "not at the first sign");
    world.pass().await.expect("a pass");
    world.pass().await.expect("a pass");
    assert_eq!((label(1), label(0)), (json!("false"), json!("true")));
    world.brokers.set("demo-1-0", health);
    world.pass().await.expect("a pass");
    assert_eq!(label(1), json!("true"));
}

#[tokio::test]
async fn a_broker_without_quorum_leaves_the_client_service_while_others_have_quorum() {
    let world = World::new(json!({}));
    world.settle().await;
    let labels_with = async |quorums: [bool; 3]| {
        for (member, quorum) in quorums.into_iter().enumerate() {
            let name = format!("demo-{member}-0");
            let mut health = world.brokers.get(&name).expect("a broker");
            health.quorum = quorum;
            world.brokers.set(&name, health);
        }
        world.pass().await.expect("a pass");
        let pod = |member: u32| world.api.get(&format!("{PODS}demo-{member}-0")).expect("a pod");
        [0, 1, 2].map(|member| pod(member)["metadata"]["labels"]["holdfast.dev/serving"] == "true")
    };
    world.api.take_writes();
    for _ in 0..3 {
        assert_eq!(labels_with([true, false, true]).await, [true, false, true]);
    }
    assert_eq!(labels_with([false; 3]).await, [true; 3], "no other member could serve its clients");
    assert_eq!(labels_with([true, false, true]).await, [true, false, true]);
    assert_eq!(labels_with([true; 3]).await, [true; 3]);
    let writes = world.api.take_writes();
    assert!(!writes.iter().any(|write| write.contains("statefulsets") || write.contains("eviction")), "{writes:?}");
}

#[tokio::test]
async fn one_missed_answer_changes_nothing_in_the_status() {
    let world = World::new(json!({ "health": { "failureThreshold": 5 } }));
    world.settle().await;
    world.pass().await.expect("a pass");
    world.api.take_writes();
    let health = world.brokers.get("demo-1-0").expect("a broker");
    world.brokers.silence("demo-1-0");
    world.pass().await.expect("a pass");
    world.brokers.set("demo-1-0", health);
    world.pass().await.expect("a pass");
    assert_eq!(world.api.take_writes(), Vec::<String>::new());
    world.brokers.silence("demo-1-0");
    for _ in 0..4 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "MembersNotReady".into()));
}

#[tokio::test]
async fn a_disk_alarm_is_reported_until_it_ends() {
    let world = World::new(json!({}));
    world.settle().await;
    let tell = |alarms: Vec<Alarm>| {
        let mut health = world.brokers.get("demo-0-0").expect("a broker");
        health.alarms = alarms;
        world.brokers.set("demo-0-0", health);
    };
    tell(vec![Alarm { member: "demo-2-0".into(), disk: true, ..Alarm::default() }]);
    world.pass().await.expect("a pass");
    for (type_, status) in
        [(ConditionType::Ready, "False"), (ConditionType::Available, "False"), (ConditionType::Degraded, "True")]
    {
        assert_eq!(world.condition(type_), (status.into(), "DiskAlarm".into()));
    }
    assert!(world.api.notes().iter().any(|note| note.contains("demo-2-0")), "{:?}", world.api.notes());
    tell(Vec::new());
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Available), ("True".into(), "Quorum".into()));
    assert_eq!(world.condition(ConditionType::Ready).0, "True");
}

#[tokio::test]
async fn a_new_pod_serves_clients_despite_its_predecessors_silence() {
    let world = World::new(json!({}));
    world.settle().await;
    world.brokers.silence("demo-1-0");
    world.pass().await.expect("a pass");
    let pod = format!("{PODS}demo-1-0");
    world.api.remove(&pod);
    world.pass().await.expect("a pass");
    world.api.run_pods();
    world.pass().await.expect("a pass");
    let serving = world.api.get(&pod).expect("a pod")["metadata"]["labels"]["holdfast.dev/serving"].clone();
    assert_eq!(serving, json!("true"), "it has been silent since this pass only");
}

#[tokio::test]
async fn the_replication_factor_follows_growth_but_falls_only_on_request() {
    let factor = |world: &World| world.status().replication.and_then(|r| r.factor);
    let world = World::new(json!({ "members": 1 }));
    world.settle().await;
    assert_eq!(factor(&world), Some(1));
    let refusal = holdfast::broker_admin::AdminError::Refused {
        member: "demo-0-0".into(),
        status: 400,
        error: "unknown field".into(),
        hint: String::new(),
    };
    world.brokers.refuse("put_factor 3", refusal);
    world.set_spec("members", json!(3));
    for _ in 0..3 {
        world.pass().await.expect("a pass");
        world.start_pods();
        for pod in ["demo-1-0", "demo-2-0"] {
            world.brokers.join(pod);
        }
    }
    assert_eq!(world.condition(ConditionType::ZoneFaultTolerant), ("False".into(), "FactorFixedAtFounding".into()));
    world.brokers.accept();
    world.settle().await;
    assert_eq!(factor(&world), Some(3));

    world.set_spec("members", json!(1));
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::Stalled), ("True".into(), "MembersNotRemovable".into()));
    world.set_spec("replication", json!({ "factor": 1 }));
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(factor(&world), Some(1));
    assert!(world.status().leaving.is_some(), "then members leave");
}

#[tokio::test]
async fn a_member_on_a_lost_node_is_reported_once_and_not_deleted() {
    let world = World::new(json!({ "health": { "replaceAfterSeconds": 60 } }));
    world.settle().await;
    let at = world.now().to_string();
    world.api.change("/api/v1/nodes/n2", |node| {
        let ready = json!({ "type": "Ready", "status": "Unknown", "lastTransitionTime": at });
        node["status"] = json!({ "conditions": [ready] });
    });
    world.brokers.silence("demo-1-0");
    world.api.take_writes();
    for _ in 0..9 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "MemberLost".into()));
    assert!(world.status().decisions.iter().any(|d| d.reason == "MemberLost" && d.message.contains("n2")));
    assert_eq!(world.api.events().iter().filter(|e| *e == "MemberLost").count(), 1);
    assert!(world.api.take_writes().iter().all(|w| !w.ends_with("/eviction") && !w.starts_with("DELETE")));
}

#[tokio::test]
async fn leaders_leave_a_cordoned_node() {
    let world = World::new(json!({}));
    world.settle().await;
    world.api.change("/api/v1/nodes/n1", |node| node["spec"]["unschedulable"] = json!(true));
    world.pass().await.expect("a pass");
    assert!(world.brokers.calls().contains(&"drain_leaders demo-0-0".to_owned()));
    assert_eq!(world.brokers.get("demo-0-0").expect("a broker").groups.leading, 0);
}

/// A member with a replaced disk is Ready within seconds, but needs minutes to copy its replicas.
#[tokio::test]
async fn no_member_can_be_evicted_while_queues_lack_replicas() {
    let world = World::new(json!({}));
    world.settle().await;
    world.pass().await.expect("a pass");
    let evicts = |world: &World| {
        let budget = world.api.get("/apis/policy/v1/namespaces/shop/poddisruptionbudgets/demo").expect("a budget");
        budget["spec"]["minAvailable"] != json!(3)
    };
    assert!(evicts(&world));
    let before = world.brokers.get("demo-1-0").expect("a broker");
    let mut copying = before.clone();
    copying.groups.under_replicated = 7;
    world.brokers.set("demo-1-0", copying);
    world.pass().await.expect("a pass");
    assert!(!evicts(&world));
    world.brokers.set("demo-1-0", before.clone());
    world.pass().await.expect("a pass");
    assert!(evicts(&world), "all copies are there");
    // One missing answer changes nothing, but a longer silence does.
    world.brokers.silence("demo-1-0");
    world.pass().await.expect("a pass");
    assert!(evicts(&world));
    for _ in 0..2 {
        world.pass().await.expect("a pass");
    }
    assert!(!evicts(&world));
    world.brokers.set("demo-1-0", before);
    world.pass().await.expect("a pass");
    assert!(evicts(&world));
}

/// The brokers soon give a drained member its leaders back. Each time a leader moves, clients wait.
#[tokio::test]
async fn leaders_that_return_to_a_cordoned_node_are_not_moved_again() {
    let world = World::new(json!({}));
    world.settle().await;
    let drained = || world.brokers.calls().iter().filter(|call| call.starts_with("drain_leaders")).count();
    let cordon = |yes: bool| {
        world.api.change("/api/v1/nodes/n1", |node| node["spec"]["unschedulable"] = json!(yes));
    };
    let come_back = || {
        let mut health = world.brokers.get("demo-0-0").expect("a broker");
        health.groups.leading = 5;
        world.brokers.set("demo-0-0", health);
    };
    cordon(true);
    for _ in 0..10 {
        world.pass().await.expect("a pass");
        come_back();
    }
    assert_eq!(drained(), 1);
    cordon(false);
    world.pass().await.expect("a pass");
    cordon(true);
    world.pass().await.expect("a pass");
    assert_eq!(drained(), 2, "another time it is emptied again");
    come_back();
    world.api.change(&format!("{PODS}demo-0-0"), |pod| {
        pod["metadata"]["deletionTimestamp"] = json!("2027-01-15T08:00:00Z");
    });
    world.pass().await.expect("a pass");
    assert_eq!(drained(), 3);
}

#[tokio::test]
async fn leaders_stay_on_a_node_whose_taint_the_members_tolerate() {
    let toleration = json!({ "key": "dedicated", "operator": "Equal", "value": "mq", "effect": "NoExecute" });
    let world = World::new(json!({ "pod": { "spec": { "tolerations": [toleration] } } }));
    world.settle().await;
    let taint = |value: &str| json!([{ "key": "dedicated", "value": value, "effect": "NoExecute" }]);
    let drained = || world.brokers.calls().iter().filter(|call| call.starts_with("drain_leaders")).count();
    world.api.change("/api/v1/nodes/n1", |node| node["spec"]["taints"] = taint("mq"));
    world.pass().await.expect("a pass");
    assert_eq!(drained(), 0);
    world.api.change("/api/v1/nodes/n1", |node| node["spec"]["taints"] = taint("another"));
    world.pass().await.expect("a pass");
    assert_eq!(drained(), 1);
}

#[tokio::test]
async fn late_zone_labels_are_sent_to_the_brokers_once() {
    let world = World::new(json!({}));
    let label = |zone: Value| {
        for (n, node) in ["n1", "n2", "n3"].into_iter().enumerate() {
            let zone = if zone.is_null() { Value::Null } else { json!(format!("zone-{n}")) };
            world.api.change(&format!("/api/v1/nodes/{node}"), |node| {
                node["metadata"]["labels"] = json!({ "topology.kubernetes.io/zone": zone });
                if zone.is_null() {
                    node["metadata"]["labels"] = json!({});
                }
            });
        }
    };
    label(Value::Null);
    world.settle().await;
    assert_eq!(world.condition(ConditionType::ZoneFaultTolerant), ("False".into(), "UnknownZones".into()));
    label(json!("given"));
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::ZoneFaultTolerant).0, "True");
    let told = world.brokers.calls().iter().filter(|call| call.starts_with("put_members")).count();
    assert_eq!(told, 1, "each time is a commit in the brokers' metadata");
}

#[tokio::test]
async fn new_members_are_announced_to_the_brokers() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("members", json!(5));
    for _ in 0..3 {
        world.pass().await.expect("a pass");
        world.start_pods();
    }
    assert!(world.brokers.calls().contains(&"put_members demo-0-0".to_owned()));
    let known: Vec<String> =
        world.brokers.get("demo-0-0").expect("a broker").members.into_iter().map(|m| m.name).collect();
    assert_eq!(known, ["demo-0-0", "demo-1-0", "demo-2-0", "demo-3-0", "demo-4-0"]);
    assert_eq!(
        world.brokers.get("demo-3-0").map(|h| h.state),
        Some(MemberState::Blank),
        "joining is the brokers' affair"
    );
    assert_eq!(world.bootstraps(), 1);
}
