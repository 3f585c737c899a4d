//! Members of two builds in one cluster, during a rolling upgrade.

use crate::test_cluster::{Cluster, declare};
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;
use holdfast_machines::{AnyMachine, Machine, MachineVersion};

const OLD: MachineVersion = MachineVersion::OLDEST;
const NEW: MachineVersion = MachineVersion::NEWEST;
const QUEUE: RaftGroupId = RaftGroupId(1);

fn versions(cluster: &Cluster, group: RaftGroupId) -> Vec<MachineVersion> {
    let version = |at| match cluster.member(at).host().and_then(|host| host.machine(group)) {
        Some(AnyMachine::Meta(machine)) => machine.version(),
        Some(AnyMachine::Queue(machine)) => machine.version(),
        None => panic!("m{at} has no replica of group {group}"),
    };
    (0..3).map(version).collect()
}

/// Checks that all replicas of a group have the same state.
fn expect_agreement(cluster: &mut Cluster, group: RaftGroupId) {
    cluster.run(Duration::from_secs(1));
    let digest = |at| cluster.member(at).host().and_then(|host| host.machine(group)).map(Machine::digest);
    assert_eq!([digest(1), digest(2)], [digest(0), digest(0)], "the replicas of group {group} differ");
}

fn roll(cluster: &mut Cluster, at: usize, build: MachineVersion) {
    cluster.restart_as(at, build);
    cluster.wait("it is ready again", |cluster| cluster.member(at).ready());
}

/// Tells whether the queue `q`, declared without a type, may be declared again as `classic`. RabbitMQ allows this, and
/// so does Holdfast from machine version 8 on.
fn takes_a_type(cluster: &mut Cluster, at: usize) -> bool {
    let mut client = cluster.client(at);
    let mut method = declare("q", true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        let classic = FieldValue::text("classic");
        *arguments = FieldTable::from_entries([("x-queue-type", classic)]).expect("a short name");
    }
    match client.call(cluster, 1, method) {
        Method::QueueDeclareOk { .. } => true,
        Method::ChannelClose { .. } => false,
        other => panic!("{other:?} instead of declare-ok"),
    }
}

#[test]
fn mixed_builds_use_the_old_version_until_all_members_are_new() {
    let mut cluster = Cluster::ready_of(vec![OLD; 3]);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.publish(&mut cluster, "q", "early");
    roll(&mut cluster, 1, NEW);
    roll(&mut cluster, 2, NEW);
    assert_eq!([0, 1, 2].map(|at| takes_a_type(&mut cluster, at)), [false; 3], "the old build would refuse it");
    cluster.run(Duration::from_secs(60));
    expect_agreement(&mut cluster, QUEUE);
    assert_eq!([versions(&cluster, RaftGroupId::META), versions(&cluster, QUEUE)], [[OLD; 3], [OLD; 3]]);
    // Until the version rises, a member can return to the old build.
    roll(&mut cluster, 1, OLD);
    roll(&mut cluster, 1, NEW);

    roll(&mut cluster, 0, NEW);
    cluster.run(Duration::from_secs(25));
    assert_eq!(versions(&cluster, RaftGroupId::META), [OLD; 3], "right after the roll, members may still go back");
    // Meanwhile, group 0 gets its preferred leader back. The new leader waits for the full time again before it raises
    // the versions.
    cluster.run(Duration::from_secs(35));
    assert_eq!([versions(&cluster, RaftGroupId::META), versions(&cluster, QUEUE)], [[NEW; 3], [NEW; 3]]);
    let mut client = cluster.client(0);
    client.publish(&mut cluster, "q", "late");
    assert_eq!([0, 1, 2].map(|at| takes_a_type(&mut cluster, at)), [true; 3]);
    client.declare(&mut cluster, "another");
    expect_agreement(&mut cluster, QUEUE);
    expect_agreement(&mut cluster, RaftGroupId(2));
    expect_agreement(&mut cluster, RaftGroupId::META);
    assert_eq!(versions(&cluster, RaftGroupId(2)), [NEW; 3]);

    cluster.restart_as(2, OLD);
    cluster.run(Duration::from_secs(5));
    assert!(!cluster.member(2).ready(), "the others refuse the old build");
    let told = |event: &String| event.contains("m2: another member refuses this one") && event.contains("the image");
    assert!(cluster.events.iter().any(told), "{:#?}", cluster.events);
    roll(&mut cluster, 2, NEW);
}

#[test]
fn the_machine_version_rises_although_a_removed_member_is_gone() {
    let mut cluster = Cluster::ready_of(vec![OLD; 3]);
    let definition = Arguments::from([("ha-mode", Value::string("exactly")), ("ha-params", Value::I64(1))]);
    let policy = NewPolicy { pattern: ".*".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "one".to_owned());
    assert_eq!(cluster.admin(0, AdminAction::PutPolicy { kind, vhost, name, policy }), Ok(AdminReply::Done));
    cluster.client(2).declare(&mut cluster, "q");
    assert_eq!(cluster.leader_of(QUEUE), Some(2));
    cluster.kill(2);
    cluster.run(Duration::from_secs(1));
    assert_eq!(cluster.admin(0, AdminAction::RemoveMember { name: "m2".into() }), Ok(AdminReply::Done));
    roll(&mut cluster, 0, NEW);
    roll(&mut cluster, 1, NEW);
    cluster.run(Duration::from_secs(60));
    assert_eq!(cluster.member(0).health().machine_version, Some(NEW.0));
}
