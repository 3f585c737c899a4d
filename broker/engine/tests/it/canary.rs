//! The canary's queues and permissions, and members that hold the machine version.

use holdfast_access::{Gate, Identity, Operation, PermissionSource, Resource};
use holdfast_engine::admin::{AdminAction, AdminReply, CanaryNeeds, CanaryReadiness};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{CANARY_VHOST, MetaMachine, Placement};
use holdfast_machines::time::Duration;
use holdfast_machines::{AnyMachine, Machine, MachineVersion};

use crate::test_cluster::Cluster;

fn meta(cluster: &Cluster) -> &MetaMachine {
    match cluster.member(0).host().and_then(|host| host.machine(RaftGroupId::META)) {
        Some(AnyMachine::Meta(machine)) => machine,
        _ => panic!("m0 has no metadata"),
    }
}

fn group(cluster: &Cluster, at: usize) -> Option<RaftGroupId> {
    let queue = meta(cluster).vhost(CANARY_VHOST)?.queues.get(&format!("m{at}"))?;
    let Placement::Replicated { group } = meta(cluster).queue(*queue)?.placement else { return None };
    Some(group)
}

fn prepare(cluster: &mut Cluster, at: usize) {
    let (needs, version) = (CanaryNeeds::QueueAndTopic, meta(cluster).version());
    let is = |readiness| Ok(AdminReply::CanaryReadiness(readiness));
    assert_eq!(cluster.admin(at, AdminAction::CanaryReadiness { needs }), is(CanaryReadiness::Unprepared));
    assert_eq!(cluster.admin(at, AdminAction::PrepareCanary { needs }), Ok(AdminReply::Done));
    cluster.run(Duration::from_secs(1));
    assert_eq!(cluster.admin(at, AdminAction::CanaryReadiness { needs }), is(CanaryReadiness::Ready(version)));
    let group = group(cluster, at).expect("a replicated queue");
    assert_eq!((cluster.leader_of(group), meta(cluster).group(group).map(|it| it.voters.len())), (Some(at), Some(3)));
}

#[test]
fn each_member_leads_its_canary_queue_at_the_oldest_machine_version() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion::OLDEST; 3]);
    (0..3).for_each(|at| prepare(&mut cluster, at));
    assert_eq!(meta(&cluster).vhost(CANARY_VHOST).map(|it| it.queues.len()), Some(3), "there are no streams yet");
    let mut client = cluster.client(0);
    for queue in ["a", "b", "c"] {
        client.declare(&mut cluster, queue);
    }
    let next = meta(&cluster)
        .next_leader_move(&|_, _| true, &Default::default())
        .expect("all are up")
        .expect("m0 leads too many");
    assert_ne!(Some(next.group), group(&cluster, 0), "rebalancing moves another leader");

    cluster.lead(group(&cluster, 1).expect("a queue"), 0);
    prepare(&mut cluster, 1);
    cluster.kill(2);
    cluster.run(Duration::from_secs(15));
    prepare(&mut cluster, 0);
    assert_eq!(group(&cluster, 2), None, "the queue of a member that is down is deleted");
}

#[test]
fn the_canary_may_use_only_its_own_queue() {
    let permissions = PermissionSource::Canary { member: "m0".into() };
    let (canary, meta) = (Identity { permissions, ..Identity::default() }, MetaMachine::new());
    let gate = Gate::new(&meta, &canary, CANARY_VHOST);
    let enters = |identity, vhost| Gate::new(&meta, identity, vhost).allows(Operation::Enter, Resource::Vhost);
    let may = |operation, name| gate.allows(operation, Resource::Queue(name));
    let may_route = |exchange, key| gate.allows(Operation::Publish, Resource::RoutingKey { exchange, key });
    let administrator = Identity::admin_certificate();
    assert!(enters(&canary, CANARY_VHOST) && !enters(&canary, "/"));
    assert!(!enters(&administrator, CANARY_VHOST), "nobody else may");
    assert!(may(Operation::Consume, "m0") && !may(Operation::Consume, "m1") && !may(Operation::Declare, "m0"));
    assert!(may_route("", b"m0") && !may_route("amq.fanout", b"m0") && !may_route("", b"m1"));
    assert!(may_route("amq.topic", b"m0") && !may_route("amq.topic", b"m1"));
    assert!(may(Operation::Consume, "kafka-of.m0") && !may(Operation::Consume, "kafka-of.m1"));
}

#[test]
fn a_held_machine_version_rises_only_after_its_release() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion::OLDEST; 3]);
    cluster.holds_version = true;
    for at in 0..3 {
        cluster.restart_as(at, MachineVersion::NEWEST);
        cluster.wait("it is ready again", |cluster| cluster.member(at).ready());
    }
    cluster.run(Duration::from_secs(70));
    assert_eq!(meta(&cluster).version(), MachineVersion::OLDEST);
    for at in 0..3 {
        assert_eq!(cluster.admin(at, AdminAction::ReleaseMachineVersion), Ok(AdminReply::Done));
    }
    cluster.run(Duration::from_secs(3));
    assert_eq!(meta(&cluster).version(), MachineVersion::NEWEST);
}
