//! A repair never waits for optional work.

use holdfast::{
    api::v1alpha1::RequestKind::{ReplaceMember, RestartMember},
    broker_admin::AdminError,
};

use super::{
    fake_scheduler::{NODES, running},
    restart_requests::ask,
    scale_down::{asked_to_leave, names},
    *,
};

#[derive(Clone, Copy, Debug)]
enum Fault {
    VolumeLost,
    /// A user asks to replace the member, in this case and the next.
    Down,
    Damaged,
}

const FAULTS: [Fault; 3] = [Fault::VolumeLost, Fault::Down, Fault::Damaged];

async fn repairing(members: usize) -> World {
    running(json!({ "members": members, "health": { "replaceMembers": true } })).await
}

async fn inflict(world: &World, pod: &str, fault: Fault) {
    let mut health = world.brokers.get(pod).expect("a broker");
    health.groups.quarantined = 1;
    match fault {
        Fault::Damaged => world.brokers.set(pod, health),
        _ => world.brokers.silence(pod),
    }
    match fault {
        Fault::VolumeLost => {
            world.api.change(&format!("{VOLUMES}data-{pod}"), |it| it["status"]["phase"] = json!("Lost"))
        }
        _ => ask(world, ReplaceMember, pod),
    }
    world.run(1).await;
}

fn has_left(world: &World, pod: &str) -> bool {
    asked_to_leave(world).iter().any(|it| it == pod) && !names(world, PODS).iter().any(|it| it == pod)
}

/// The node keeps its pods, and gets no new ones.
fn fill(world: &World, node: &str, is_full: bool) {
    let taints = json!(is_full.then(|| [json!({ "key": "full", "effect": "NoSchedule" })]));
    world.api.change(&format!("{NODES}{node}"), |node| node["spec"]["taints"] = taints);
}

#[tokio::test]
async fn a_cordon_holds_back_no_replacement() {
    for fault in FAULTS {
        let world = repairing(3).await;
        world.api.change(&format!("{NODES}n2"), |node| node["spec"]["unschedulable"] = json!(true));
        inflict(&world, "demo-2-0", fault).await;
        world.run(12).await;
        assert!(has_left(&world, "demo-2-0"), "{fault:?}: {:#?}", world.status());
    }
}

#[tokio::test]
async fn a_repair_goes_before_a_replacement_that_waits_for_a_node() {
    for fault in FAULTS {
        let world = repairing(3).await;
        fill(&world, "n2", true);
        ask(&world, ReplaceMember, "demo-1-0");
        world.run(4).await;
        inflict(&world, "demo-2-0", fault).await;
        world.run(20).await;
        assert!(has_left(&world, "demo-2-0"), "{fault:?}: {:#?}", world.status());
        assert_eq!(world.status().leaving.map(|it| it.name).as_deref(), Some("demo-1-0"), "it begins again");
        fill(&world, "n2", false);
        world.run(10).await;
        assert!(has_left(&world, "demo-1-0") && world.status().is(ConditionType::Ready), "{:#?}", world.status());
    }
}

#[tokio::test]
async fn a_repair_goes_before_a_removal_that_the_brokers_refuse() {
    for (members, is_scale_down) in [(3, false), (5, true)] {
        let world = repairing(members).await;
        let leaving = if is_scale_down { "demo-4-0" } else { "demo-1-0" };
        let (member, error) = ("demo-0-0".into(), "its replicas do not fit".into());
        let refusal = AdminError::Refused { member, status: 409, error, hint: String::new() };
        world.brokers.refuse(&format!("remove {leaving}"), refusal);
        match is_scale_down {
            true => world.set_spec("members", json!(4)),
            false => ask(&world, ReplaceMember, leaving),
        }
        world.run(8).await;
        inflict(&world, "demo-2-0", if is_scale_down { Fault::VolumeLost } else { Fault::Damaged }).await;
        world.run(14).await;
        assert!(has_left(&world, "demo-2-0"), "{:#?}", world.status());
        world.brokers.accept();
        world.run(8).await;
        let zones = std::collections::BTreeSet::from_iter(world.status().members.into_iter().map(|it| it.zone));
        assert!(world.status().is(ConditionType::Ready), "{:#?}", world.status());
        assert!(is_scale_down || zones.len() == 3, "{zones:?}");
    }
}

#[tokio::test]
async fn a_hung_member_is_restarted_while_a_new_one_waits_for_a_node() {
    let world = repairing(3).await;
    fill(&world, "n2", true);
    ask(&world, ReplaceMember, "demo-1-0");
    world.run(4).await;
    world.brokers.silence("demo-2-0");
    ask(&world, RestartMember, "demo-2-0");
    world.api.take_writes();
    world.run(3).await;
    position(&world.api.take_writes(), "demo-2-0/eviction");
}

#[tokio::test]
async fn a_lost_member_gets_its_successor_while_another_is_still_leaving() {
    let world = repairing(4).await;
    world.set_spec("members", json!(3));
    while !world.brokers.is_leaving("demo-3-0") {
        world.pass().await.expect("a pass");
    }
    world.brokers.silence("demo-2-0");
    world.api.change(&format!("{VOLUMES}data-demo-2-0"), |claim| claim["status"]["phase"] = json!("Lost"));
    for _ in 0..4 {
        world.pass().await.expect("a pass");
    }
    assert!(names(&world, SETS).contains(&"demo-4".into()));
    world.run(14).await;
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-4"]);
}

#[tokio::test]
async fn a_repair_goes_on_without_a_change_that_names_a_missing_secret() {
    let world = repairing(3).await;
    world.run(1).await;
    world.set_spec("listeners", json!({ "clientTLS": { "secretName": "typo" } }));
    inflict(&world, "demo-2-0", Fault::VolumeLost).await;
    world.run(12).await;
    assert!(has_left(&world, "demo-2-0"), "{:#?}", world.status());
    assert!(!world.api.get(&format!("{SETS}demo-3")).expect("the successor").to_string().contains("typo"));
    assert_eq!(world.stalled().as_deref(), Some("SecretMissing"));
}

#[tokio::test]
async fn no_replacement_waits_for_a_claim_that_a_snapshot_holds() {
    let world = running(json!({ "storage": { "deletionPolicy": "Delete" } })).await;
    let (claim, finalizer) =
        (format!("{VOLUMES}data-demo-1-0"), "snapshot.storage.kubernetes.io/pvc-as-source-protection");
    world.api.change(&claim, |claim| claim["metadata"]["finalizers"] = json!([finalizer]));
    for member in ["demo-1-0", "demo-2-0"] {
        ask(&world, ReplaceMember, member);
        world.run(12).await;
    }
    assert_eq!(names(&world, SETS), ["demo-0", "demo-3", "demo-4"], "the claim's name is not used again");
    assert!(world.status().is(ConditionType::Ready) && world.api.get(&claim).is_some());
}
