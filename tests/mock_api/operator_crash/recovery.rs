//! Kills operators during a `MessageQueueRecovery`, from the plan until the cluster is ready again.

use futures::FutureExt;
use holdfast::{
    api::v1alpha1::{MessageQueueRecovery, RecoveryPhase},
    broker_admin::{KnownMember, MemberState},
    controllers::messagequeuerecovery,
};

use super::{
    super::{
        recovery::{lose_quorum, plan},
        scale_down::work,
    },
    *,
};

const RECOVERY: &str = "/apis/holdfast.dev/v1alpha1/namespaces/shop/messagequeuerecoveries/flood";
/// The members whose disks are left. All others run on blank disks.
const LEFT: [&str; 2] = ["demo-0-0", "demo-1-0"];

fn recovery(world: &World) -> MessageQueueRecovery {
    serde_json::from_value(world.api.get(RECOVERY).expect("the recovery")).expect("a recovery")
}

fn round(world: &World) -> BoxFuture<'_, ()> {
    async {
        world.pass().await.expect("a pass over the cluster");
        let pass = messagequeuerecovery::reconcile(Arc::new(recovery(world)), world.ctx.clone());
        pass.await.expect("a pass over the recovery");
    }
    .boxed()
}

/// Approves the plan, as a person would. Members that have applied their part start in the new epoch, and serve once
/// all have done so.
fn meanwhile(world: &World) {
    let status = recovery(world).status_or_default();
    if status.phase == RecoveryPhase::WaitingForApproval && recovery(world).spec.approve.is_none() {
        world.api.change(RECOVERY, |object| object["spec"]["approve"] = json!(status.plan_hash));
    }
    for (number, name) in (1..).zip(LEFT).filter(|(_, name)| world.brokers.get(name).is_none()) {
        let health = Health {
            name: name.into(),
            member_uuid: format!("disk-{number}"),
            cluster_id: world.status().cluster_id,
            cluster_epoch: 2,
            state: MemberState::Joining,
            ..Health::default()
        };
        world.brokers.set(name, health);
    }
    let left: Vec<Health> = LEFT.iter().filter_map(|name| world.brokers.get(name)).collect();
    if left.iter().all(|health| health.cluster_epoch == 2 && !health.quorum) {
        left.into_iter().for_each(|health| serve(world, health));
    }
    work(world);
}

fn serve(world: &World, health: Health) {
    let member = |(id, name): (u64, &str)| KnownMember {
        name: name.into(),
        id: Some(id),
        live: true,
        ready: true,
        ..KnownMember::default()
    };
    let members = (1..).zip(LEFT).map(member).collect();
    let leader = Some(LEFT[0].to_owned());
    let state = MemberState::Started;
    world.brokers.set(
        &health.name.clone(),
        Health { quorum: true, ready: true, state, metadata_leader: leader, members, ..health },
    );
}

fn is_done(world: &World) -> bool {
    recovery(world).status_or_default().phase == RecoveryPhase::Completed
        && world.condition(ConditionType::Ready).0 == "True"
}

#[tokio::test]
#[ignore = "slow"]
async fn a_new_operator_completes_an_approved_recovery_after_any_call() {
    let world = World::new(json!({ "members": 5 }));
    world.settle().await;
    let mut plan = plan(Some("queue 'orders' has no policy"));
    plan.plan.absent = (2..5).map(|number| format!("demo-{number}-0")).collect();
    plan.plan.names = (1..=5).map(|id| (id, format!("demo-{}-0", id - 1))).collect();
    plan.plan.absent.iter().for_each(|name| world.new_disk(name));
    world.brokers.set_recovery_plan(plan);
    LEFT.iter().for_each(|name| lose_quorum(&world, name));
    world.api.put(RECOVERY, json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueRecovery",
        "metadata": { "name": "flood", "namespace": "shop", "generation": 1 }, "spec": { "cluster": { "name": "demo" } },
    }));
    let world = is_continued(world, Task { round, meanwhile, is_done }).await;
    assert_eq!(names(&world, PODS).len(), 5);
}
