//! One member has applied less of the metadata than the others, because messages do not reach it or its disk has
//! stopped.

use crate::test_cluster::{Client, Cluster, bind, declare};
use holdfast_amqp_codec::Method;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

/// The leader of group 0, and the two other members.
fn members(cluster: &Cluster) -> (usize, usize, usize) {
    let leader = cluster.leader_of(RaftGroupId::META).expect("led");
    (leader, (leader + 1) % 3, (leader + 2) % 3)
}

/// Once group 0 has committed the declaration of a transient queue, other members may publish to it. The member that
/// holds the queue may not have applied the declaration yet. Regression: it confirmed and dropped the messages.
#[test]
fn a_publish_waits_until_the_member_of_a_transient_queue_knows_it() {
    let mut cluster = Cluster::ready(3);
    let (leader, holder, third) = members(&cluster);
    let mut publisher = cluster.client(third);
    publisher.confirm_select(&mut cluster);
    let mut declarer = cluster.client(holder);
    cluster.losses.push((leader, holder, 0));
    declarer.send(&mut cluster, 1, declare("fast", false, false));
    // The publisher's member returns mandatory messages until it knows the queue too.
    let is_routed = (0..20).any(|_| {
        publisher.publish_to(&mut cluster, "", "fast", true, "kept");
        cluster.run(Duration::from_millis(10));
        let methods = publisher.methods(&mut cluster);
        let is_returned = methods.iter().any(|method| matches!(method, Method::BasicReturn { .. }));
        let is_confirmed = methods.iter().any(|method| matches!(method, Method::BasicAck { .. }));
        assert_eq!(is_confirmed, is_returned, "it was confirmed by a member that has no such queue");
        !is_returned
    });
    assert!(is_routed, "the publisher's member never learnt of the queue");
    assert_eq!(publisher.method_within(&mut cluster, Duration::from_millis(200)), None);
    cluster.losses.clear();
    let again = cluster.now;
    let confirm = publisher.method(&mut cluster).1;
    assert!(matches!(confirm, Method::BasicAck { .. }), "{confirm:?}");
    let waited = cluster.now.since(again);
    assert!(waited < Duration::from_millis(1_000), "{waited:?} after the holder could know the queue");
    assert!(matches!(declarer.method(&mut cluster).1, Method::QueueDeclareOk { .. }));
    assert_eq!(declarer.get(&mut cluster, "fast").map(|message| message.body).as_deref(), Some("kept"));
}

#[test]
fn a_new_binding_waits_only_until_a_slow_member_runs_again() {
    let mut cluster = Cluster::ready(3);
    let (leader, slow, _) = members(&cluster);
    let mut client = cluster.client(leader);
    client.declare(&mut cluster, "orders");
    // This outlasts two leases, so the slow member must also renew its own.
    for number in 0..35 {
        cluster.stand_still(slow);
        client.send(&mut cluster, 1, bind("orders", "amq.direct", &format!("key {number}")));
        assert_eq!(client.method_within(&mut cluster, Duration::from_millis(180)), None, "binding {number}");
        cluster.go_on(slow);
        let response = client.method_within(&mut cluster, Duration::from_millis(20));
        assert_eq!(response, Some(Method::QueueBindOk {}), "binding {number}");
    }
}

#[test]
fn a_stopped_member_delays_new_declarations_only_once() {
    let mut cluster = Cluster::ready(3);
    let (leader, stopped, _) = members(&cluster);
    let mut client = cluster.client(leader);
    cluster.run(Duration::from_secs(4));
    cluster.stand_still(stopped);
    // Meanwhile, the member is declared dead.
    for number in 0..12 {
        let (began, queue) = (cluster.now, format!("queue {number}"));
        client.declare(&mut cluster, &queue);
        assert_eq!(client.call(&mut cluster, 1, bind(&queue, "amq.direct", "key")), Method::QueueBindOk {});
        let took_ms = cluster.now.since(began).as_millis();
        let expected_ms = if number == 0 { 2_500..3_300 } else { 0..200 };
        assert!(expected_ms.contains(&took_ms), "{queue} took {took_ms} ms");
        cluster.run(Duration::from_secs(1));
    }
}

/// Stops the disk of member `slow` for ten seconds. Meanwhile, queues are declared elsewhere, and each publish through
/// `slow` must be confirmed within half a second.
fn declare_and_publish(cluster: &mut Cluster, slow: usize, elsewhere: &mut Client, publisher: &mut Client) {
    for second in 1..=10 {
        let begun = cluster.now;
        elsewhere.declare(cluster, &format!("queue {second}"));
        publisher.publish(cluster, "orders", "kept");
        publisher.wait_confirmed(cluster, second);
        let took = cluster.now.since(begun);
        assert!(took < Duration::from_millis(500), "{took:?} in second {second}");
        cluster.run(Duration::from_secs(1));
    }
    cluster.resume_disk(slow);
    cluster.run(Duration::from_secs(1));
    assert_eq!(elsewhere.declare(cluster, "orders"), (10, 0));
    assert!(cluster.member(slow).ready() && cluster.member(slow).health().quorum);
}

/// Regression: a member whose disk had stopped could not apply new declarations, so it got no lease. Its publishers
/// waited for its disk, although two other members had their messages on disk.
#[test]
fn a_stalled_disk_blocks_neither_publishes_nor_declares() {
    let mut cluster = Cluster::ready(3);
    let (leader, slow, _) = members(&cluster);
    let mut elsewhere = cluster.client(leader);
    elsewhere.declare(&mut cluster, "orders");
    let mut publisher = cluster.client(slow);
    publisher.confirm_select(&mut cluster);
    cluster.stall_disk(slow);
    declare_and_publish(&mut cluster, slow, &mut elsewhere, &mut publisher);
}

/// Regression: the member with the stopped disk did not answer the new leader before the new term was on that disk. The
/// new leader therefore sent it no entries.
#[test]
fn a_former_metadata_leader_with_a_stalled_disk_serves_publishers() {
    let mut cluster = Cluster::ready(3);
    let (slow, other, third) = members(&cluster);
    let mut elsewhere = cluster.client(other);
    elsewhere.declare(&mut cluster, "orders");
    let mut publisher = cluster.client(slow);
    publisher.confirm_select(&mut cluster);
    cluster.stall_disk(slow);
    elsewhere.declare(&mut cluster, "what it cannot write");
    let leads =
        |cluster: &Cluster, at: usize| cluster.member(at).host().is_some_and(|it| it.is_leading(RaftGroupId::META));
    cluster.wait("another one leads", |cluster| leads(cluster, other) || leads(cluster, third));
    // The new leader must wait until its predecessor's leases have run out.
    cluster.run(Duration::from_secs(4));
    declare_and_publish(&mut cluster, slow, &mut elsewhere, &mut publisher);
}

/// Regression: while a member was cut off, the others declared its boot ended. It then received a Raft snapshot instead
/// of the log entry that says so. It looked for such entries only, so it kept its old boot id, got no lease, and served
/// no client any more.
#[test]
fn a_member_whose_boot_ended_in_a_snapshot_serves_again() {
    let mut cluster = Cluster::ready(3);
    let (leader, away, third) = members(&cluster);
    let mut churner = cluster.client(leader);
    for other in [leader, third] {
        cluster.cut(away, other);
    }
    let applied = |cluster: &Cluster, at: usize| cluster.member(at).host().expect("started").applied(RaftGroupId::META);
    let behind = applied(&cluster, away);
    cluster.run(Duration::from_secs(12));
    assert!(cluster.events.iter().any(|event| event.contains("declaring it dead")), "{:#?}", cluster.events);
    for number in 0..250 {
        let answer = churner.call(&mut cluster, 1, declare(&format!("churn{number}"), false, false));
        assert!(matches!(answer, Method::QueueDeclareOk { .. }), "{answer:?}");
    }
    let status = |at: usize| cluster.member(at).host().and_then(|host| host.status(RaftGroupId::META));
    let compacted = [leader, third].map(|at| status(at).expect("a replica").compacted);
    assert!(compacted.iter().all(|up_to| *up_to > behind + 100), "{compacted:?}, {behind}");
    cluster.repair();
    cluster.wait("it has caught up", |cluster| applied(cluster, away) >= applied(cluster, leader));
    cluster.run(Duration::from_secs(2));
    assert!(cluster.member(away).health().quorum, "its new run has a lease");
    cluster.client(away).declare(&mut cluster, "served");
}

/// Regression: a metadata snapshot waited for the member's stopped disk, and all later entries waited for the snapshot.
#[test]
fn a_metadata_snapshot_does_not_wait_for_a_stalled_disk() {
    let mut cluster = Cluster::ready(3);
    let (leader, slow, third) = members(&cluster);
    let mut elsewhere = cluster.client(leader);
    elsewhere.declare(&mut cluster, "orders");
    let mut publisher = cluster.client(slow);
    publisher.confirm_select(&mut cluster);
    for other in [leader, third] {
        cluster.cut(slow, other);
    }
    cluster.run(Duration::from_secs(1));
    for number in 0..250 {
        let answer = elsewhere.call(&mut cluster, 1, declare(&format!("churn{number}"), false, false));
        assert!(matches!(answer, Method::QueueDeclareOk { .. }), "{answer:?}");
    }
    cluster.stall_disk(slow);
    cluster.repair();
    cluster.run(Duration::from_secs(2));
    declare_and_publish(&mut cluster, slow, &mut elsewhere, &mut publisher);
}
