//! Lowers `spec.members`. Members must leave one after the other, even if the removal is refused at first, interrupted
//! or undone.

use holdfast::broker_admin::{AdminError, Queue};
use http::Method;

use super::*;

pub fn names(world: &World, path: &str) -> Vec<String> {
    world.api.below(path).iter().map(|at| at.trim_start_matches(path).to_owned()).collect()
}

/// Runs passes until the cluster is Ready. Returns the members in the order in which they were asked to leave.
async fn settle(world: &World) -> Vec<String> {
    for _ in 0..40 {
        world.pass().await.expect("a pass");
        work(world);
        if world.condition(ConditionType::Ready).0 == "True" {
            return asked_to_leave(world);
        }
    }
    panic!("not Ready: {:?}", world.status());
}

pub fn asked_to_leave(world: &World) -> Vec<String> {
    let calls = world.brokers.calls();
    let mut asked: Vec<String> =
        calls.iter().filter_map(|call| Some(call.strip_prefix("remove ")?.split(' ').next()?.to_owned())).collect();
    asked.dedup();
    asked
}

/// Does the part of the brokers and of Kubernetes: moves replicas off a leaving member, deletes objects without an
/// owner, starts pods, and lets invited members join.
pub fn work(world: &World) {
    if let Some(leaving) = world.status().leaving.filter(|leaving| !leaving.left)
        && world.brokers.is_leaving(&leaving.name)
    {
        world.brokers.has_moved(&leaving.name);
    }
    world.api.collect_garbage();
    let pods = names(world, PODS);
    for (number, gone) in (0..9).map(|n| (n, format!("demo-{n}-0"))) {
        // The volume is deleted, so its broker no longer answers.
        if !pods.contains(&gone) && world.api.get(&format!("{VOLUMES}data-demo-{number}-0")).is_none() {
            world.brokers.silence(&gone);
        }
    }
    world.start_pods();
    for pod in names(world, PODS) {
        world.brokers.join(&pod);
    }
}

async fn five(storage: Value) -> World {
    let world = World::new(json!({ "members": 5, "storage": storage }));
    world.settle().await;
    world
}

#[tokio::test]
async fn members_leave_one_by_one_highest_number_first() {
    let world = five(json!({})).await;
    world.set_spec("members", json!(3));
    world.pass().await.expect("a pass");
    let leaving = world.status().leaving.expect("recorded");
    assert_eq!((leaving.name.as_str(), leaving.left), ("demo-4-0", false));
    assert_eq!(asked_to_leave(&world), Vec::<String>::new(), "it is recorded before the brokers are asked");
    for _ in 0..4 {
        world.pass().await.expect("a pass");
        assert_eq!(asked_to_leave(&world), ["demo-4-0"]);
        assert_eq!(names(&world, PODS).len(), 5, "its replicas have not moved yet");
    }
    let pod = world.api.get(&format!("{PODS}demo-4-0")).expect("a pod");
    assert_eq!(pod["metadata"]["labels"]["holdfast.dev/serving"], json!("false"));
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "Scaling".into()));
    assert_eq!(world.condition(ConditionType::Progressing), ("True".into(), "Scaling".into()));
    assert!(world.status().condition(ConditionType::Stalled).is_none());

    assert_eq!(settle(&world).await, ["demo-4-0", "demo-3-0"]);
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-2"]);
    assert_eq!(names(&world, PODS).len(), 3);
    assert_eq!((world.status().member_count, world.status().members.len()), (3, 3));
    let budget = world.api.get("/apis/policy/v1/namespaces/shop/poddisruptionbudgets/demo").expect("a budget");
    assert_eq!(budget["spec"]["minAvailable"], json!(2));
    assert_eq!(names(&world, VOLUMES).len(), 5, "deletionPolicy is Retain");
    world.pass().await.expect("a pass");
    world.api.take_writes();
    world.pass().await.expect("a pass");
    assert_eq!((world.api.take_writes(), world.status().leaving), (Vec::<String>::new(), None));
}

/// After replacements and drains, numbers do not follow the zones.
#[tokio::test]
async fn the_members_that_stay_are_spread_over_the_zones() {
    let world = five(json!({})).await;
    for (number, node) in ["n1", "n2", "n1", "n2", "n3"].iter().enumerate() {
        world.api.change(&format!("{PODS}demo-{number}-0"), |pod| pod["spec"]["nodeName"] = json!(node));
    }
    world.set_spec("members", json!(3));
    assert_eq!(settle(&world).await, ["demo-3-0", "demo-2-0"]);
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-4"], "one in each zone");
}

#[tokio::test]
async fn the_status_says_how_much_a_leaving_member_still_holds_and_how_long_it_takes() {
    let world = five(json!({})).await;
    world.set_spec("members", json!(4));
    while !world.brokers.is_leaving("demo-4-0") {
        world.pass().await.expect("a pass");
    }
    let since: Timestamp = world.status().leaving.expect("leaving").since.parse().expect("a time");
    for (mib, seconds_left) in [(400, None), (300, Some(3.0)), (100, Some(1.0 / 3.0)), (0, Some(0.0))] {
        let mut health = world.brokers.get("demo-4-0").expect("a broker");
        health.groups.leaving_bytes = mib << 20;
        world.brokers.set("demo-4-0", health);
        world.pass().await.expect("a pass");
        let leaving = world.status().leaving.expect("leaving");
        assert_eq!((leaving.bytes_left, leaving.replicas), (Some(i64::try_from(mib << 20).expect("small")), 1));
        // The estimate assumes that the remaining bytes take as long, per byte, as the bytes that were already moved.
        let passed = world.now().duration_since(since).as_secs_f64();
        let expected = seconds_left.map(|times: f64| (times * passed).floor() as i64);
        assert_eq!(leaving.seconds_left, expected, "{mib} MiB after {passed} s");
        let said = world.status().condition(ConditionType::Ready).expect("Ready").message.clone();
        let left = if mib == 0 { "(1 left)".to_owned() } else { format!("(1 left, with {mib} MiB of messages)") };
        assert!(said.contains(&left), "{said}");
    }
    world.brokers.has_moved("demo-4-0");
    world.pass().await.expect("a pass");
    let leaving = world.status().leaving.expect("its objects are left");
    assert_eq!((leaving.bytes_left, leaving.seconds_left, leaving.replicas), (None, None, 0));
}

/// Before any member leaves, the operator lowers the brokers' replication factor. With the old one, they would refuse
/// the removal, because queues would have too few replicas.
#[tokio::test]
async fn scaling_down_below_the_replication_factor_reduces_replicas_until_members_are_added_again() {
    let world = World::new(json!({ "members": 5, "replication": { "factor": 5 } }));
    world.settle().await;
    let said = |world: &World| world.status().condition(ConditionType::Ready).expect("Ready").message.clone();
    assert_eq!(said(&world), "5 of 5 members are ready");
    world.set_spec("members", json!(3));
    assert_eq!(settle(&world).await, ["demo-4-0", "demo-3-0"]);
    let changes = |world: &World| {
        let calls = world.brokers.calls().into_iter();
        let of_interest = |call: &String| call.starts_with("put_factor") || call.starts_with("remove");
        calls
            .filter(of_interest)
            .map(|call| call.split(" demo-0-0").next().unwrap_or_default().to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(changes(&world), ["put_factor 3", "remove demo-4-0", "remove demo-3-0"]);
    assert_eq!(
        said(&world),
        "3 of 3 members are ready; queues get 3 replicas instead of 5 (replication.factor) until there are 5 members"
    );
    assert!(world.api.notes().contains(&said(&world)), "an Event says it: {:?}", world.api.notes());
    world.set_spec("members", json!(5));
    settle(&world).await;
    assert_eq!(changes(&world).last().map(String::as_str), Some("put_factor 5"));
    assert_eq!(said(&world), "5 of 5 members are ready");
}

#[tokio::test]
async fn a_factor_that_no_cluster_reaches_is_accepted_and_reported() {
    let said = |world: &World| world.status().condition(ConditionType::Ready).expect("Ready").message.clone();
    for (members, replicas) in [(3, 3), (9, 7)] {
        let world = World::new(json!({ "members": members, "replication": { "factor": 9 } }));
        world.settle().await;
        let expected =
            format!("queues get {replicas} replicas instead of 9 (replication.factor): a queue has at most 7");
        assert!(said(&world).contains(&expected), "{}", said(&world));
        assert!(world.api.notes().contains(&said(&world)), "an Event says it: {:?}", world.api.notes());
    }
}

/// The brokers refuse the disk of a member that was removed.
#[tokio::test]
async fn a_new_member_never_gets_a_removed_members_disk() {
    for (policy, volumes, newest) in [("Retain", 4, "demo-4-0"), ("Delete", 3, "demo-3-0")] {
        let world = World::new(json!({ "members": 4, "storage": { "deletionPolicy": policy } }));
        world.settle().await;
        let disk = |pod: &str| world.brokers.get(pod).expect("a broker").member_uuid;
        let former = disk("demo-3-0");
        world.set_spec("members", json!(3));
        settle(&world).await;
        assert_eq!(names(&world, VOLUMES).len(), volumes, "{policy}");
        world.set_spec("members", json!(4));
        settle(&world).await;
        assert_eq!(names(&world, PODS).pop().as_deref(), Some(newest), "{policy}");
        assert_ne!(disk(newest), former, "{policy}");
    }
}

#[tokio::test]
async fn a_refused_removal_does_not_block_other_changes() {
    let world = five(json!({})).await;
    let refusal = AdminError::Refused {
        member: "demo-0-0".into(),
        status: 409,
        error: "without member 'demo-4-0' group 7 would have 4 of the 5 voters it should have".into(),
        hint: "ask for fewer replicas".into(),
    };
    world.brokers.refuse("remove demo-4-0", refusal);
    world.set_spec("members", json!(3));
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::Stalled), ("True".into(), "MembersNotRemovable".into()));
    world.set_spec("image", json!("broker:2"));
    for _ in 0..16 {
        world.pass().await.expect("a pass");
        world.start_pods();
    }
    for type_ in [ConditionType::Stalled, ConditionType::Degraded] {
        assert_eq!(world.condition(type_), ("True".into(), "MembersNotRemovable".into()));
    }
    let status = world.status();
    let said = &status.condition(ConditionType::Ready).expect("Ready").message;
    assert!(said.contains("4 of the 5 voters") && said.contains("ask for fewer replicas"), "{said}");
    assert!(said.contains("set members to 5"), "{said}");
    assert_eq!((0..5).filter(|n| world.image_of(*n) == json!("broker:2")).count(), 5);
    world.set_spec("members", json!(5));
    settle(&world).await;
    assert_eq!((names(&world, PODS).len(), world.status().leaving), (5, None));
    world.set_spec("members", json!(3));
    world.brokers.accept();
    settle(&world).await;
    assert_eq!(names(&world, PODS).len(), 3);
}

/// The brokers give such a queue no replica on another member.
#[tokio::test]
async fn a_policy_that_names_a_leaving_member_causes_a_warning_with_its_queues() {
    let world = five(json!({})).await;
    let queue = |name: &str, members: [&str; 2]| {
        let definition = json!({ "ha-mode": "nodes", "ha-params": members });
        let answer = json!({ "vhost": "/", "name": name, "policy": "pinned", "effectivePolicy": definition });
        serde_json::from_value::<Queue>(answer).expect("a queue")
    };
    world.brokers.set_queues(vec![queue("jobs", ["demo-0-0", "demo-4-0"]), queue("mails", ["demo-0-0", "demo-1-0"])]);
    world.set_spec("members", json!(3));
    assert_eq!(settle(&world).await, ["demo-4-0", "demo-3-0"]);
    let warnings = world.api.warnings();
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    for part in [
        "demo-4-0 leaves the cluster, but policy 'pinned' in vhost '/' (ha-mode: nodes) names it",
        "until the policy names another member: queue 'jobs'",
    ] {
        assert!(warnings[0].contains(part), "{part}: {warnings:?}");
    }
    assert!(world.status().decisions.iter().any(|decision| decision.reason == "FewerReplicas"));
}

#[tokio::test]
async fn members_stay_if_the_removal_is_reverted_before_they_leave() {
    let world = five(json!({})).await;
    world.set_spec("members", json!(3));
    world.pass().await.expect("a pass");
    world.set_spec("members", json!(5));
    assert_eq!(settle(&world).await, Vec::<String>::new(), "the brokers were not asked yet");

    world.set_spec("members", json!(3));
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert!(world.brokers.is_leaving("demo-4-0"));
    world.set_spec("members", json!(5));
    assert_eq!(settle(&world).await, ["demo-4-0"], "demo-3-0 stays");
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-2", "demo-3", "demo-5"]);
    assert!(world.status().members.iter().all(|member| member.ready));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_removal_after_any_write() {
    for (policy, volumes) in [("Retain", 4), ("Delete", 3)] {
        for cut in 0.. {
            let mut world = World::new(json!({ "members": 4, "storage": { "deletionPolicy": policy } }));
            world.settle().await;
            world.set_spec("members", json!(3));
            world.api.end_after(cut);
            while !world.api.has_ended() && (names(&world, SETS).len() > 3 || world.status().leaving.is_some()) {
                // The operator ends during the last pass, which therefore fails.
                let _ = world.pass().await;
                work(&world);
            }
            let was_cut = world.api.has_ended();
            world.api.restart();
            world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
            assert_eq!(settle(&world).await, ["demo-3-0"], "{policy}, cut after {cut} writes");
            assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-2"], "{policy}, cut after {cut} writes");
            assert_eq!(names(&world, VOLUMES).len(), volumes, "{policy}, cut after {cut} writes");
            if !was_cut {
                assert!(cut > 5, "the removal takes more than {cut} writes");
                break;
            }
        }
    }
}

#[tokio::test]
async fn a_cluster_with_too_few_nodes_is_bootstrapped_once_members_is_lowered() {
    let world = World::new(json!({ "members": 5 }));
    world.pass().await.expect("a pass");
    world.start_pods();
    world.brokers.silence("demo-4-0");
    world.brokers.silence("demo-3-0");
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.bootstraps(), 0);
    world.set_spec("members", json!(3));
    assert_eq!(settle(&world).await, Vec::<String>::new());
    assert_eq!((names(&world, PODS).len(), world.bootstraps()), (3, 1));
}

#[tokio::test]
async fn the_last_member_has_no_disruption_budget() {
    let world = World::new(json!({ "members": 2 }));
    world.settle().await;
    world.set_spec("members", json!(1));
    settle(&world).await;
    for _ in 0..2 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(names(&world, PODS), ["demo-0-0"]);
    assert_eq!(world.api.below("/apis/policy/v1/namespaces/shop/poddisruptionbudgets/"), Vec::<String>::new());
}

/// An operator was paused after it had read the cluster. Meanwhile its successor has created new objects.
#[tokio::test]
async fn a_delayed_operator_does_not_delete_a_new_members_objects() {
    let world = five(json!({ "deletionPolicy": "Delete" })).await;
    world.set_spec("members", json!(4));
    while !world.status().leaving.is_some_and(|leaving| leaving.left) {
        world.pass().await.expect("a pass");
        if world.brokers.is_leaving("demo-4-0") {
            world.brokers.has_moved("demo-4-0");
        }
    }
    let paths = [format!("{SETS}demo-4"), format!("{VOLUMES}data-demo-4-0")];
    for path in &paths {
        let another = |object: &mut Value| object["metadata"]["uid"] = json!("another");
        world.api.meanwhile(Method::DELETE, path, path, another);
    }
    world.pass().await.expect("a pass");
    assert!(paths.iter().all(|path| world.api.get(path).is_some()), "{:?}", world.api.take_writes());
}
