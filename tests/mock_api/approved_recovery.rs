//! A `MessageQueueRecovery`: nothing changes before a person has approved the plan in its status.

use holdfast::{
    api::v1alpha1::{MessageQueueRecovery, MessageQueueRecoveryStatus, RecoveryPhase},
    controllers::messagequeuerecovery,
};

use super::{
    recovery::{halved, lose_quorum, plan, recovery_calls},
    *,
};

const RECOVERY: &str = "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuerecoveries/flood";

fn ask(world: &World) {
    world.api.put(
        RECOVERY,
        json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueRecovery",
            "metadata": { "name": "flood", "namespace": "shop", "generation": 1 }, "spec": { "cluster": { "name": "demo" } },
        }),
    );
}

fn approve(world: &World, hash: &str) {
    world.api.change(RECOVERY, |object| object["spec"]["approve"] = json!(hash));
}

async fn passes(world: &World, count: usize) -> MessageQueueRecoveryStatus {
    let read = || serde_json::from_value::<MessageQueueRecovery>(world.api.get(RECOVERY).expect("it")).expect("it");
    for _ in 0..count {
        let _ = messagequeuerecovery::reconcile(Arc::new(read()), world.ctx.clone()).await;
    }
    read().status_or_default()
}

fn applied(world: &World) -> usize {
    recovery_calls(world).iter().filter(|call| call.starts_with("apply")).count()
}

/// Restarts the remaining member in the new epoch, in which it has a majority.
fn start_again(world: &World, before: Health) {
    world.brokers.set("demo-0-0", Health { quorum: true, cluster_epoch: 2, ..before });
}

#[tokio::test]
async fn a_recovery_is_applied_once_its_plan_is_approved() {
    // The policies allow no recovery without a person.
    let world = halved(plan(Some("queue 'orders' has no policy"))).await;
    let health = world.brokers.get("demo-0-0").expect("a broker");
    ask(&world);
    let status = passes(&world, 3).await;
    assert_eq!((status.phase, status.plan_hash.as_deref()), (RecoveryPhase::WaitingForApproval, Some("abc")));
    let forecast = status.forecast.expect("a forecast");
    assert_eq!(
        (forecast.queues, forecast.losing, forecast.from.as_slice()),
        (2, 1, ["demo-0-0".to_owned()].as_slice())
    );
    assert!(forecast.losses[0].starts_with("orders in /: what was confirmed after 2027-"), "{:?}", forecast.losses);
    assert_eq!((forecast.unharmed.len(), forecast.unlisted), (1, 0));
    assert_eq!(
        recovery_calls(&world).iter().filter(|call| call.starts_with("survey")).count(),
        1,
        "disks are read once"
    );
    approve(&world, "another");
    assert_eq!((passes(&world, 3).await.phase, applied(&world)), (RecoveryPhase::WaitingForApproval, 0));
    let said = passes(&world, 1).await.conditions.remove(0).message;
    assert!(said.starts_with("spec.approve is \"another\", which differs") && said.ends_with("to abc"), "{said}");
    assert!(!status.conditions[0].message.contains("differs"));
    approve(&world, "abc");
    assert_eq!(
        (passes(&world, 1).await.phase, applied(&world)),
        (RecoveryPhase::Recovering, 0),
        "it is recorded first"
    );
    passes(&world, 1).await;
    assert_eq!(applied(&world), 1);
    start_again(&world, health);
    let status = passes(&world, 2).await;
    assert_eq!((status.phase, applied(&world)), (RecoveryPhase::Completed, 1));
    assert!(status.ended_at.is_some());
}

#[tokio::test]
async fn the_members_get_the_chosen_offset_gap() {
    let world = halved(plan(None)).await;
    ask(&world);
    world.api.change(RECOVERY, |object| object["spec"]["offsetGap"] = json!(0));
    approve(&world, "abc");
    passes(&world, 4).await;
    assert_eq!((applied(&world), world.brokers.offset_gap()), (1, Some(0)));
}

/// Regression: the recovery stayed in its phase for ever, and was looked at every second.
#[tokio::test]
async fn a_recovery_fails_if_its_cluster_is_deleted() {
    let world = halved(plan(None)).await;
    ask(&world);
    approve(&world, "abc");
    assert_eq!(passes(&world, 3).await.phase, RecoveryPhase::Recovering);
    world.api.remove(CLUSTER);
    let status = passes(&world, 2).await;
    assert_eq!((status.phase, status.ended_at.is_some()), (RecoveryPhase::Failed, true));
    let conditions: Vec<_> =
        status.conditions.iter().map(|it| (it.type_.as_str(), it.status.as_str(), it.reason.as_str())).collect();
    assert_eq!(conditions, [("Ready", "False", "ClusterMissing"), ("Stalled", "True", "ClusterMissing")]);
}

#[tokio::test]
async fn a_changed_recovery_plan_needs_a_new_approval() {
    let world = World::new(json!({}));
    world.settle().await;
    ask(&world);
    approve(&world, "abc");
    assert_eq!((passes(&world, 3).await.phase, recovery_calls(&world)), (RecoveryPhase::Pending, Vec::new()));
    world.brokers.set_recovery_plan(plan(None));
    (0..3).for_each(|number| lose_quorum(&world, &format!("demo-{number}-0")));
    world.brokers.silence("demo-2-0");
    assert_eq!(
        passes(&world, 2).await.phase,
        RecoveryPhase::Recovering,
        "approved in advance, by the hash of the plan"
    );
    let mut other = plan(None);
    other.plan_hash = "abd".into();
    world.brokers.set_recovery_plan(other);
    let status = passes(&world, 2).await;
    assert_eq!((status.plan_hash.as_deref(), applied(&world)), (Some("abd"), 0), "the disks have changed meanwhile");
    assert_eq!(status.phase, RecoveryPhase::WaitingForApproval);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_a_recovery_after_any_write() {
    for cut in 0.. {
        let mut world = halved(plan(Some("no policy"))).await;
        let health = world.brokers.get("demo-0-0").expect("a broker");
        ask(&world);
        approve(&world, "abc");
        world.api.end_after(cut);
        let mut status = passes(&world, 5).await;
        let was_cut = world.api.has_ended();
        world.api.restart();
        world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
        if applied(&world) == 0 {
            status = passes(&world, 5).await;
        }
        assert_eq!(applied(&world), 1, "cut after {cut} writes: {status:?}");
        start_again(&world, health);
        assert_eq!(passes(&world, 3).await.phase, RecoveryPhase::Completed, "cut after {cut} writes");
        if !was_cut {
            assert!(cut > 1, "a recovery takes more than {cut} writes");
            break;
        }
    }
}

#[tokio::test]
async fn a_copy_of_a_finished_recovery_does_not_run_again() {
    let world = halved(plan(Some("queue 'orders' has no policy"))).await;
    ask(&world);
    approve(&world, "abc");
    world.api.change(RECOVERY, |it| it["status"] = json!({ "phase": "Completed", "endedAt": "2027-01-01T00:00:00Z" }));
    passes(&world, 1).await;
    backups::recreated_objects::create_again(&world, RECOVERY);
    assert_eq!((passes(&world, 5).await.phase, applied(&world)), (RecoveryPhase::Completed, 0));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_queue_whose_replicas_have_all_diverged_is_recovered_while_the_others_serve() {
    let world = World::new(json!({}));
    world.settle().await;
    let orders = || Some(vec!["//orders".to_owned()].into());
    let health = Health { diverged: orders(), ..world.brokers.get("demo-0-0").expect("a broker") };
    world.brokers.set("demo-0-0", health.clone());
    ask(&world);
    let said = passes(&world, 2).await.conditions.remove(0).message;
    assert!(said.contains("discard-diverged") && recovery_calls(&world).is_empty(), "{said}");

    world.brokers.set("demo-0-0", Health { diverged_without_quorum: orders(), ..health });
    let offer = |hash: &str, diverged: std::ops::Range<usize>| {
        let mut plan = plan(Some("it has diverged"));
        plan.plan_hash = hash.into();
        plan.plan.groups[diverged].iter_mut().for_each(|group| group.outcome = "diverged".into());
        world.brokers.set_recovery_plan(plan);
    };
    offer("abc", 1..2);
    assert_eq!(passes(&world, 2).await.phase, RecoveryPhase::WaitingForApproval);
    assert!(recovery_calls(&world)[0].contains("despite quorum"));
    approve(&world, "abc");
    offer("more-losses", 0..3);
    assert_eq!((passes(&world, 4).await.phase, applied(&world)), (RecoveryPhase::WaitingForApproval, 0));
    approve(&world, "more-losses");
    offer("same-losses", 0..3);
    assert_eq!((passes(&world, 2).await.phase, applied(&world)), (RecoveryPhase::Recovering, 3));
}

/// The silent member may have the replica that makes a recovery unnecessary.
#[tokio::test]
async fn a_diverged_queue_is_not_recovered_while_a_member_is_silent() {
    let world = World::new(json!({}));
    world.settle().await;
    world.brokers.set_recovery_plan(plan(None));
    let orders = || Some(vec!["//orders".to_owned()].into());
    let health = world.brokers.get("demo-0-0").expect("a broker");
    world.brokers.set("demo-0-0", Health { diverged: orders(), diverged_without_quorum: orders(), ..health });
    world.brokers.silence("demo-2-0");
    ask(&world);
    approve(&world, "abc");
    let said = passes(&world, 3).await.conditions.remove(0).message;
    assert!(said.contains("not all members respond") && recovery_calls(&world).is_empty(), "{said}");
    world.api.remove(&format!("{PODS}demo-2-0"));
    assert_eq!((passes(&world, 3).await.phase, recovery_calls(&world)), (RecoveryPhase::Pending, Vec::new()));
}
