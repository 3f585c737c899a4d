//! Members that leave the cluster or are replaced by blank disks, while clients are still connected to them.

use crate::test_cluster::{Cluster, bind};
use holdfast_amqp_codec::Method;
use holdfast_engine::admin::{AdminAction, AdminReply, ExpectedMember};
use holdfast_journal::Recovered;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

/// Sets a policy that places all queues on the first three members.
fn place_on_three(cluster: &mut Cluster) {
    let names = (0..3).map(|at| Value::string(format!("m{at}"))).collect();
    let definition = Arguments::from([("ha-mode", Value::string("nodes")), ("ha-params", Value::Array(names))]);
    let policy = NewPolicy { pattern: ".*".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "three".to_owned());
    assert_eq!(cluster.admin(0, AdminAction::PutPolicy { kind, vhost, name, policy }), Ok(AdminReply::Done));
}

/// Tells whether another member is in the first member's metadata.
fn is_listed(cluster: &Cluster, member: u64) -> bool {
    let metadata = cluster.member(0).host().and_then(|host| host.machine(RaftGroupId::META)?.meta());
    metadata.is_some_and(|meta| meta.member(MemberId(member)).is_some())
}

/// Regression: the removed member still had a lease, but did not know a new binding. It found no queue for a message,
/// dropped the message, and confirmed it.
#[test]
fn a_removed_member_confirms_no_message_that_it_cannot_route() {
    // A new leader of the metadata does not know which leases its predecessor granted.
    for has_new_leader in [false, true] {
        let mut cluster = Cluster::ready(4);
        place_on_three(&mut cluster);
        let mut client = cluster.client(1);
        client.declare(&mut cluster, "q");
        let mut late = cluster.client(3);
        late.confirm_select(&mut cluster);
        assert_eq!(cluster.admin(0, AdminAction::RemoveMember { name: "m3".into() }), Ok(AdminReply::Done));
        cluster.wait("it is removed", |cluster| !is_listed(cluster, 4));
        if has_new_leader {
            cluster.lead(RaftGroupId::META, 1);
        }
        assert_eq!(client.call(&mut cluster, 1, bind("q", "amq.direct", "k")), Method::QueueBindOk {});
        late.publish_to(&mut cluster, "amq.direct", "k", false, "late");
        cluster.run(Duration::from_secs(5));
        let is_confirmed = late.methods(&mut cluster).iter().any(|method| matches!(method, Method::BasicAck { .. }));
        assert_eq!(is_confirmed, client.get(&mut cluster, "q").is_some(), "led anew: {has_new_leader}");
    }
}

/// Regression: a blank disk replaced a silent member at once, while that member still had its lease. The silent member
/// did not know of later bindings, and confirmed messages that it could not route.
#[test]
fn a_blank_disk_replaces_a_silent_member_after_its_lease_ended() {
    let mut cluster = Cluster::ready(3);
    cluster.run(Duration::from_secs(1));
    cluster.kill(2);
    cluster.restart(2, |recovered| *recovered = Recovered::default());
    cluster.run(Duration::from_millis(2_500));
    assert!(!is_listed(&cluster, 4));
    cluster.wait("it has joined", |cluster| cluster.member(2).ready());
    assert!(is_listed(&cluster, 4));
}

/// The node of a member dies, the member is removed from the cluster, and the node returns with the old disk.
#[test]
fn the_old_disk_of_a_member_that_was_removed_while_it_was_down_is_refused() {
    let mut cluster = Cluster::ready(4);
    place_on_three(&mut cluster);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    cluster.kill(3);
    assert_eq!(cluster.admin(0, AdminAction::RemoveMember { name: "m3".into() }), Ok(AdminReply::Done));
    cluster.wait("it is removed", |cluster| !is_listed(cluster, 4));
    cluster.events.clear();
    cluster.restart(3, |_| ());
    cluster.run(Duration::from_secs(30));
    assert!(!cluster.member(3).ready() && !is_listed(&cluster, 4));
    let is_refusal = |event: &String| event.contains("was removed from the cluster");
    assert!(cluster.events.iter().any(is_refusal), "nobody is told why: {:#?}", cluster.events);
}

/// The steps of the operator after two nodes of five died: a new member joins and a dead one is removed, then the next.
#[test]
fn two_dead_members_of_five_are_replaced_one_after_the_other() {
    let expected = |at: usize| ExpectedMember {
        name: format!("m{at}"),
        address: format!("m{at}:5680"),
        zone: format!("zone-{}", at % 3),
    };
    let mut cluster = Cluster::blank(7);
    assert_eq!(cluster.bootstrap_of("c1", (0..5).map(expected).collect()), Ok(AdminReply::Done));
    cluster.wait("five are ready", |cluster| (0..5).all(|at| cluster.member(at).ready()));
    let mut client = cluster.client(0);
    client.confirm_select(&mut cluster);
    client.declare(&mut cluster, "q");
    client.publish(&mut cluster, "q", "early");
    client.wait_confirmed(&mut cluster, 1);
    cluster.kill(3);
    cluster.kill(4);
    for (dead, members) in [(3, vec![0, 1, 2, 3, 4, 5]), (4, vec![0, 1, 2, 4, 5, 6])] {
        let new = members[5];
        let members = members.into_iter().map(expected).collect();
        assert_eq!(cluster.admin(0, AdminAction::PutMembers { members }), Ok(AdminReply::Done));
        cluster.wait("the new member is ready", |cluster| cluster.member(new).ready());
        let name = format!("m{dead}");
        assert_eq!(cluster.admin(0, AdminAction::RemoveMember { name }), Ok(AdminReply::Done));
        cluster.wait("the dead one is removed", |cluster| !is_listed(cluster, dead as u64 + 1));
    }
    // Three of the five replicas are on members 0, 5 and 6 now.
    cluster.kill(1);
    cluster.kill(2);
    client.publish(&mut cluster, "q", "late");
    client.wait_confirmed(&mut cluster, 2);
    assert!(client.get(&mut cluster, "q").is_some());
}
