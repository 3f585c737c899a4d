//! Automatic forced recovery: when the operator starts it, and when it must not.

use holdfast::broker_admin::{
    ApprovalNeeded, MemberState, PlannedCluster, PlannedPosition, PlannedQueue, PlannedRaftGroup, RecoveryPlan,
};

use super::*;

/// Each [`World::pass`] advances the clock by this many seconds.
const PASS: i64 = 11;

pub fn plan(person: Option<&str>) -> RecoveryPlan {
    let group = |group, outcome: &str, name: &str| PlannedRaftGroup {
        group,
        outcome: outcome.into(),
        source: 1,
        queues: vec![PlannedQueue { vhost: "/".into(), name: name.into() }],
        position: Some(PlannedPosition { stamped_ms: 1_800_000_000_000 }),
    };
    RecoveryPlan {
        plan_hash: "abc".into(),
        needed: true,
        may_lose: true,
        person_needed: ApprovalNeeded { on_failure: person.map(str::to_owned), on_shutdown: None },
        plan: PlannedCluster {
            epoch: 1,
            absent: vec!["demo-1-0".into(), "demo-2-0".into()],
            names: (1..=3).map(|id| (id, format!("demo-{}-0", id - 1))).collect(),
            groups: vec![
                PlannedRaftGroup { source: 1, ..PlannedRaftGroup::default() },
                group(1, "unknown", "orders"),
                group(2, "whole", "events"),
            ],
        },
    }
}

/// A cluster of three members that has lost two disks. Their members run on blank disks.
pub async fn halved(plan: RecoveryPlan) -> World {
    let world = World::new(json!({ "health": { "recoverAfterSeconds": 120 } }));
    world.settle().await;
    world.brokers.set_recovery_plan(plan);
    for pod in ["demo-1-0", "demo-2-0"] {
        world.new_disk(pod);
    }
    lose_quorum(&world, "demo-0-0");
    world
}

pub fn lose_quorum(world: &World, member: &str) {
    let health = world.brokers.get(member).expect("a broker");
    world.brokers.set(member, Health { quorum: false, ready: true, metadata_leader: None, ..health });
}

async fn passes(world: &World, seconds: i64) {
    for _ in 0..seconds / PASS {
        world.pass().await.expect("a pass");
    }
}

pub fn recovery_calls(world: &World) -> Vec<String> {
    let kinds = ["freeze", "survey", "plan", "prepare", "apply"];
    world.brokers.calls().into_iter().filter(|call| kinds.iter().any(|kind| call.starts_with(kind))).collect()
}

fn applied(world: &World) -> bool {
    recovery_calls(world).iter().any(|call| call.starts_with("apply"))
}

#[tokio::test]
async fn queues_recover_from_the_remaining_disk_if_their_policy_allows() {
    let world = halved(plan(None)).await;
    passes(&world, 110).await;
    assert_eq!(recovery_calls(&world), Vec::<String>::new(), "not before the stated time");
    assert_eq!(world.condition(ConditionType::Stalled), ("True".into(), "DataLost".into()));
    assert!(world.message(ConditionType::Stalled).contains("create a MessageQueueRecovery"));
    passes(&world, 40).await;
    let of = |call: &str| format!("{call} demo-0-0");
    assert_eq!(
        recovery_calls(&world),
        ["freeze 300", "survey", "plan of 1", "prepare abc of 1", "apply abc of 1"].map(of)
    );
    let status = world.status();
    let told = status.decisions.iter().find(|d| d.reason == "RecoveredByPolicy").expect("a decision");
    for part in [
        "demo-1-0, demo-2-0 are blank",
        "epoch 2",
        "orders in / (after 2027-",
        "in 1 queue:",
        "automatic forced recovery",
    ] {
        assert!(told.message.contains(part), "{part}: {}", told.message);
    }
    assert!(!told.message.contains("events"), "nothing of it is lost");
    assert!(world.api.events().contains(&"RecoveredByPolicy".to_owned()));
    passes(&world, 300).await;
    assert_eq!(recovery_calls(&world).len(), 5, "once");
}

/// A restarted member is ready only after it has reached a majority, which is impossible here.
#[tokio::test]
async fn a_remaining_member_that_has_restarted_is_recovered_too() {
    let world = halved(plan(None)).await;
    start_again(&world, "demo-0-0");
    passes(&world, 110).await;
    assert_eq!(recovery_calls(&world), Vec::<String>::new(), "not before the stated time");
    passes(&world, 40).await;
    assert!(applied(&world), "{:?}", world.status().decisions);
}

/// The returning member and the remaining one soon find each other, and have a majority.
#[tokio::test]
async fn a_returning_member_gets_time_to_find_the_others() {
    let world = halved(plan(None)).await;
    world.brokers.silence("demo-1-0");
    passes(&world, 300).await;
    world.new_disk("demo-1-0");
    let bootstrap_member = world.brokers.get("demo-0-0").expect("a broker");
    let back = world.brokers.get("demo-1-0").expect("a broker");
    world.brokers.set(
        "demo-1-0",
        Health { cluster_id: bootstrap_member.cluster_id, cluster_epoch: bootstrap_member.cluster_epoch, ..back },
    );
    start_again(&world, "demo-1-0");
    passes(&world, 60).await;
    assert_eq!(recovery_calls(&world), Vec::<String>::new());
}

/// Restarts a member's process, which has not reached any other member yet.
fn start_again(world: &World, member: &str) {
    let health = world.brokers.get(member).expect("a broker");
    let state = MemberState::Joining;
    world.brokers.set(member, Health { state, ready: false, quorum: false, metadata_leader: None, ..health });
    let started = json!(world.now().to_string());
    world.api.change(&format!("{PODS}{member}"), |pod| {
        pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] = started;
    });
}

#[tokio::test]
async fn a_queue_without_a_recovery_policy_waits_for_approval() {
    let world = halved(plan(Some("queue 'orders' in vhost '/' has no policy that says so"))).await;
    passes(&world, 200).await;
    assert!(!applied(&world));
    assert_eq!(recovery_calls(&world).last().map(String::as_str), Some("freeze 0 demo-0-0"));
    let status = world.status();
    assert!(status.decisions.iter().any(|d| d.reason == "RecoveryHeld" && d.message.contains("'orders'")));
    assert_eq!(world.api.events().iter().filter(|event| *event == "RecoveryHeld").count(), 1, "once, not at each pass");
}

#[tokio::test]
async fn no_recovery_begins_while_a_missing_disk_may_return() {
    // A silent member may return with its disk, so the cluster is not recovered.
    let world = halved(plan(None)).await;
    world.brokers.silence("demo-2-0");
    passes(&world, 300).await;
    assert_eq!(recovery_calls(&world), Vec::<String>::new());
    // All members have their disks, but cannot reach each other.
    let world = World::new(json!({ "health": { "recoverAfterSeconds": 120 } }));
    world.settle().await;
    world.brokers.set_recovery_plan(plan(None));
    (0..3).for_each(|n| lose_quorum(&world, &format!("demo-{n}-0")));
    passes(&world, 300).await;
    assert_eq!(recovery_calls(&world), Vec::<String>::new());
    // The plan needs a disk whose member the operator does not know.
    let mut other = plan(None);
    other.plan.absent.push("demo-7-0".into());
    let world = halved(other).await;
    passes(&world, 200).await;
    assert!(!applied(&world));
    assert!(world.status().decisions.iter().any(|d| d.reason == "RecoveryHeld" && d.message.contains("demo-7-0")));
}

#[tokio::test]
async fn no_recovery_begins_if_the_majority_returns_in_time() {
    let world = halved(plan(None)).await;
    passes(&world, 110).await;
    let health = world.brokers.get("demo-0-0").expect("a broker");
    world.brokers.set("demo-0-0", Health { quorum: true, ..health });
    passes(&world, 22).await;
    lose_quorum(&world, "demo-0-0");
    passes(&world, 110).await;
    assert_eq!(recovery_calls(&world), Vec::<String>::new(), "the time begins anew");
    world.set_spec("paused", json!(true));
    passes(&world, 300).await;
    assert_eq!(recovery_calls(&world), Vec::<String>::new());
    // An older broker does not say whether the policies allow a recovery, so a person has to decide.
    let old: RecoveryPlan = serde_json::from_value(json!({ "planHash": "abc", "needed": true })).expect("a plan");
    let world = halved(old).await;
    passes(&world, 200).await;
    assert!(!applied(&world));
    assert_eq!(world.brokers.get("demo-1-0").map(|health| health.state), Some(MemberState::Blank));
}

#[tokio::test]
async fn an_interrupted_recovery_is_reported_and_retried() {
    let world = halved(plan(None)).await;
    let error = holdfast::broker_admin::AdminError::NoAnswer { member: "demo-0-0".into(), why: "reset".into() };
    world.brokers.refuse("apply abc of 1", error);
    passes(&world, 260).await;
    let tries = recovery_calls(&world).iter().filter(|call| call.starts_with("apply")).count();
    assert!((2..4).contains(&tries), "{tries} in two minutes: each reads all that the disk holds");
    let status = world.status();
    assert!(status.decisions.iter().any(|d| d.reason == "RecoveryHeld" && d.message.contains("not finished")));
    assert!(status.decisions.iter().all(|d| d.reason != "RecoveredByPolicy"));
}

/// To take the inventory of a disk, a member reads all of it. This may take longer than the 300 s for which the
/// operator freezes the members, so the operator must renew the freeze.
#[tokio::test(start_paused = true)]
async fn a_recovery_works_with_disks_that_take_long_to_read() {
    let mut one_lost = plan(None);
    one_lost.plan.absent = vec!["demo-2-0".into()];
    let world = World::new(json!({ "health": { "recoverAfterSeconds": 120 } }));
    world.settle().await;
    world.brokers.set_recovery_plan(one_lost);
    world.new_disk("demo-2-0");
    ["demo-0-0", "demo-1-0"].iter().for_each(|member| lose_quorum(&world, member));
    world.brokers.set_inventory_time(Duration::from_secs(2_000));
    let begun = tokio::time::Instant::now();
    for _ in 0..14 {
        world.seconds.fetch_add(PASS, Ordering::Relaxed);
        reconcile(Arc::new(world.mqc()), world.ctx.clone()).await.expect("a pass");
    }
    let decisions = world.status().decisions;
    assert!(decisions.iter().any(|decision| decision.reason == "RecoveredByPolicy"), "{decisions:?}");
    assert!(begun.elapsed() < Duration::from_secs(3_000), "all disks are read at the same time");
}

/// Two disks are left. After one member has applied its part of the plan, the operator cannot reach the other one.
#[tokio::test]
async fn a_partly_applied_recovery_is_completed() {
    let mut one_lost = plan(None);
    one_lost.plan.absent = vec!["demo-2-0".into()];
    let world = World::new(json!({ "health": { "recoverAfterSeconds": 120 } }));
    world.settle().await;
    world.brokers.set_recovery_plan(one_lost);
    world.new_disk("demo-2-0");
    ["demo-0-0", "demo-1-0"].iter().for_each(|member| lose_quorum(&world, member));
    let before = world.brokers.get("demo-1-0").expect("a broker");
    // The member with the metadata is the last to apply its part, and cannot be reached any more.
    let error = holdfast::broker_admin::AdminError::NoAnswer { member: "demo-0-0".into(), why: "reset".into() };
    world.brokers.refuse_of("demo-0-0", "apply abc of 2", error);
    passes(&world, 150).await;
    let applies = |world: &World| {
        let calls = recovery_calls(world);
        calls.into_iter().filter(|call| call.starts_with("apply")).collect::<Vec<_>>()
    };
    assert_eq!(applies(&world), ["apply abc of 2 demo-1-0", "apply abc of 2 demo-0-0"]);
    let in_new_epoch = Health { state: MemberState::Joining, cluster_epoch: before.cluster_epoch + 1, ..before };
    world.brokers.set("demo-1-0", in_new_epoch);
    world.brokers.accept();
    passes(&world, 110).await;
    assert_eq!(applies(&world)[2..], ["apply abc of 2 demo-1-0", "apply abc of 2 demo-0-0"]);
    assert!(world.status().decisions.iter().any(|decision| decision.reason == "RecoveredByPolicy"));
}

/// Regression: two old disks returned together, and were a majority of the old epoch. They confirmed messages that the
/// cluster never received.
#[tokio::test]
async fn disks_of_an_earlier_epoch_are_refused_after_a_recovery() {
    let world = World::new(json!({}));
    world.settle().await;
    let pods = ["demo-0-0", "demo-1-0", "demo-2-0"];
    let configs = || {
        let config = |n: u32| world.api.get(&format!("/api/v1/namespaces/shop/configmaps/demo-{n}")).expect("a config");
        let text = |n: u32| config(n)["data"]["config.yaml"].as_str().expect("text").to_owned();
        (0..3).filter(|n| text(*n).contains("minClusterEpoch: 2")).count()
    };
    let uids = || pods.map(|pod| world.api.get(&format!("{PODS}{pod}")).expect("a pod")["metadata"]["uid"].clone());
    let before = uids();
    for (recovered, pod) in pods.iter().enumerate() {
        passes(&world, 30).await;
        assert_eq!(configs(), 0, "{recovered} members are in the new epoch: others may have their part before them");
        let health = world.brokers.get(pod).expect("a broker");
        world.brokers.set(pod, Health { cluster_epoch: 2, ..health });
    }
    passes(&world, 30).await;
    assert_eq!((configs(), uids()), (3, before));
    world.api.take_writes();
    pods.iter().for_each(|pod| world.brokers.silence(pod));
    passes(&world, 30).await;
    assert_eq!(configs(), 3, "it stays so while nobody answers");
}

/// StatefulSets may outlast their cluster, for example after a deletion with `--cascade=orphan`.
#[tokio::test]
async fn a_new_cluster_ignores_the_epoch_of_an_earlier_one() {
    let world = World::new(json!({}));
    world.settle().await;
    let set = "/apis/apps/v1/namespaces/shop/statefulsets/demo-1";
    world.api.change(set, |set| {
        set["metadata"]["annotations"]["holdfast.dev/least-epoch"] = json!("an-earlier-one/2");
    });
    let config = "/api/v1/namespaces/shop/configmaps/demo-1";
    world.api.change(config, |config| {
        let text = format!("{}minClusterEpoch: 2\n", config["data"]["config.yaml"].as_str().expect("text"));
        config["data"]["config.yaml"] = json!(text);
    });
    passes(&world, 30).await;
    let config = world.api.get(config).expect("a config")["data"]["config.yaml"].clone();
    assert!(!config.as_str().expect("text").contains("minClusterEpoch"), "{config}");
}
