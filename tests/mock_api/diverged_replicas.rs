//! Replicas that have diverged from the cluster, or do not catch up.

use holdfast::broker_admin::NamedQueues;

use super::{
    recovery::{halved, plan, recovery_calls},
    scale_down::{asked_to_leave, names, work},
    *,
};

fn orders() -> NamedQueues {
    vec!["shop/orders".to_owned()].into()
}

fn report(world: &World, member: &str, diverged: Option<NamedQueues>) {
    let health = world.brokers.get(member).expect("a broker");
    world.brokers.set(member, Health { diverged, ..health });
}

async fn passes(world: &World, count: usize) {
    for _ in 0..count {
        world.pass().await.expect("a pass");
        work(world);
    }
}

fn assert_named(world: &World, type_: ConditionType, truth: &str, reason: &str) {
    assert_eq!(world.condition(type_), (truth.into(), reason.into()));
    let message = world.status().condition(type_).expect("a condition").message.clone();
    assert!(message.contains("demo-2-0 (shop/orders)"), "{message}");
}

#[tokio::test]
async fn a_diverged_member_is_named_and_not_replaced_until_its_replicas_are_discarded() {
    let world = World::new(json!({}));
    world.settle().await;
    report(&world, "demo-2-0", Some(orders()));
    world.set_spec("placement", json!({ "drainZones": [world.status().members[2].zone] }));
    passes(&world, 20).await;
    assert_named(&world, ConditionType::Ready, "False", "ReplicaDiverged");
    assert_named(&world, ConditionType::Degraded, "True", "ReplicaDiverged");
    assert_named(&world, ConditionType::ZoneFaultTolerant, "False", "ReplicaDiverged");
    assert_eq!((asked_to_leave(&world).len(), names(&world, SETS).len()), (0, 3));
    report(&world, "demo-2-0", None);
    passes(&world, 40).await;
    assert_eq!(asked_to_leave(&world), ["demo-2-0"]);
}

#[tokio::test]
async fn the_claim_of_a_lost_member_is_kept_if_it_had_diverged() {
    for diverged in [None, Some(orders())] {
        let world =
            World::new(json!({ "health": { "replaceMembers": true }, "storage": { "deletionPolicy": "Delete" } }));
        world.settle().await;
        report(&world, "demo-2-0", diverged.clone());
        passes(&world, 1).await;
        world.brokers.silence("demo-2-0");
        let claim = format!("{VOLUMES}data-demo-2-0");
        world.api.change(&claim, |claim| claim["status"]["phase"] = json!("Lost"));
        passes(&world, 40).await;
        assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-3"]);
        assert_eq!(world.api.get(&claim).is_some(), diverged.is_some());
        assert!(world.status().diverged_members.is_empty());
    }
}

#[tokio::test]
async fn no_automatic_recovery_begins_while_a_replica_is_diverged() {
    let world = halved(plan(None)).await;
    report(&world, "demo-0-0", Some(orders()));
    for _ in 0..20 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(recovery_calls(&world), Vec::<String>::new());
    assert!(world.status().decisions.iter().any(|decision| decision.reason == "ReplicaDiverged"));
}

#[tokio::test]
async fn a_stuck_replica_is_named() {
    let world = World::new(json!({}));
    world.settle().await;
    let health = world.brokers.get("demo-0-0").expect("a broker");
    world.brokers.set("demo-0-0", Health { stuck: [("demo-2-0".to_owned(), orders())].into(), ..health });
    passes(&world, 2).await;
    assert_named(&world, ConditionType::Degraded, "True", "ReplicaStuck");
}

#[tokio::test]
async fn a_recovery_is_advised_if_too_few_other_replicas_are_left() {
    for (members, without_quorum, is_recovery) in
        [(2..3, None, false), (2..3, Some(orders()), true), (0..3, None, true)]
    {
        let world = World::new(json!({}));
        world.settle().await;
        for member in members.map(|number| format!("demo-{number}-0")) {
            let health = world.brokers.get(&member).expect("a broker");
            world.brokers.set(
                &member,
                Health { diverged: Some(orders()), diverged_without_quorum: without_quorum.clone(), ..health },
            );
        }
        passes(&world, 2).await;
        assert_named(&world, ConditionType::Ready, "False", "ReplicaDiverged");
        let message = world.status().condition(ConditionType::Ready).expect("a condition").message.clone();
        assert_eq!(message.contains("kubectl holdfast recover demo -n shop"), is_recovery, "{message}");
        assert_ne!(message.contains("discard-diverged"), is_recovery, "{message}");
    }
}
