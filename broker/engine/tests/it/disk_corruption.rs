//! Messages that become unreadable on a disk while its member runs.

use std::collections::BTreeSet;

use crate::test_cluster::Cluster;
use holdfast_engine::Input;
use holdfast_engine::admin::{AdminAction, AdminReply, UserCredentials};
use holdfast_journal::{Corruption, MaintenanceReport};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);

/// A cluster and the leader of its queue. The queue has `count` messages, and none of them is in any member's memory.
fn with_messages_on_disk(count: u64) -> (Cluster, usize) {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    for number in 1..=count {
        publisher.publish(&mut cluster, "q", &text(number));
        publisher.wait_confirmed(&mut cluster, number);
    }
    for at in 0..3 {
        cluster.kill(at);
    }
    for at in 0..3 {
        cluster.restart(at, |_| {});
    }
    cluster.wait("all members are ready", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    cluster.wait("the queue is led", |cluster| cluster.leader_of(QUEUE).is_some());
    let leader = cluster.leader_of(QUEUE).expect("just seen");
    (cluster, leader)
}

fn text(number: u64) -> String {
    format!("<message {number}>")
}

/// Checks that a client of member `at` gets each message exactly once.
fn assert_all_come_once(cluster: &mut Cluster, at: usize, count: u64) {
    let mut consumer = cluster.client(at);
    consumer.qos(cluster, 10);
    consumer.consume(cluster, "q", "c", false);
    for number in 1..=count {
        let received = consumer.receive(cluster);
        assert_eq!(received.body, text(number));
        consumer.ack(cluster, received.tag, false);
    }
    consumer.expect_silence(cluster);
}

fn wait_until_repaired(cluster: &mut Cluster, at: usize, entries: u64) {
    cluster.wait("what was lost is there again", |cluster| {
        let host = cluster.member(at).host().expect("in a cluster");
        let metrics = cluster.member(at).metrics();
        metrics.journal_repaired >= entries && host.status(QUEUE).is_some_and(|status| status.quarantined.is_none())
    });
    let metrics = cluster.member(at).metrics();
    assert_eq!((metrics.journal_damages, metrics.replicas_repaired, metrics.replicas_quarantined), (1, 1, 0));
}

#[test]
fn damage_found_by_a_scrub_is_repaired_on_followers_and_leaders() {
    for on_leader in [false, true] {
        let (mut cluster, leader) = with_messages_on_disk(150);
        let at = if on_leader { leader } else { (leader + 1) % 3 };
        // Compaction has removed message 7 from the log, but not message 149.
        let mut damaged = cluster.rot(at, &text(7));
        damaged.extend(cluster.rot(at, &text(149)));
        assert_eq!(damaged.len(), 2);
        cluster.input(
            at,
            Input::Maintenance(MaintenanceReport { damaged: damaged.clone(), ..MaintenanceReport::default() }),
        );
        wait_until_repaired(&mut cluster, at, 2);
        for lost in damaged {
            let payload = |at: usize| cluster.member(at).host().expect("in a cluster").payload(QUEUE, lost.index);
            assert_eq!(payload(at), payload((leader + 2) % 3));
        }
        assert_all_come_once(&mut cluster, (leader + 2) % 3, 150);
    }
}

#[test]
fn a_leader_that_cannot_read_a_message_hands_over_the_lead() {
    let (mut cluster, leader) = with_messages_on_disk(150);
    assert_eq!(cluster.rot(leader, &text(5)).len(), 1);
    assert_all_come_once(&mut cluster, (leader + 1) % 3, 150);
    assert_ne!(cluster.leader_of(QUEUE), Some(leader), "it has left the lead to a member that can read it");
    wait_until_repaired(&mut cluster, leader, 1);
}

/// Regression: the leader could read a message only at the second attempt, and never sent it. Its consumer, which takes
/// one message at a time, got nothing any more.
#[test]
fn a_delivery_is_retried_after_a_failed_read() {
    let (mut cluster, leader) = with_messages_on_disk(3);
    let mut consumer = cluster.client((leader + 1) % 3);
    consumer.qos(&mut cluster, 1);
    consumer.consume(&mut cluster, "q", "c", false);
    for number in 1..=3 {
        let received = consumer.receive(&mut cluster);
        assert_eq!(received.body, text(number));
        cluster.disk(leader).fail_reads(1);
        consumer.ack(&mut cluster, received.tag, false);
        cluster.run(Duration::from_secs(2));
    }
}

/// Regression: a damaged replica asked for a successor, although there was no other copy to make it from. Even after a
/// restart on a sound disk, the group counted as moving, and the cluster rebalanced no other group.
#[test]
fn a_damaged_only_replica_does_not_ask_for_a_successor() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare_with_one_replica(&mut cluster, "q");
    let at = cluster.leader_of(QUEUE).expect("it is led");
    cluster.kill(at);
    cluster.restart(at, |recovered| {
        for group in recovered.groups.iter_mut().filter(|group| group.key.group == QUEUE.0) {
            group.corruption = Some(Corruption { unknown: true, why: "a test".into(), ..Corruption::default() });
        }
    });
    cluster.run(Duration::from_secs(15));
    assert!(cluster.member(at).host().expect("in a cluster").is_quarantined(QUEUE));
    cluster.kill(at);
    cluster.restart(at, |_| {});
    cluster.wait("it is led again", |cluster| cluster.leader_of(QUEUE) == Some(at));
    let meta = cluster.member(at).host().and_then(|host| host.machine(RaftGroupId::META)?.meta()).expect("metadata");
    assert_eq!(meta.unsettled().collect::<Vec<_>>(), [], "it is where it should be");
}

/// Regression: a queue with one replica became unavailable because of a damaged message that had been consumed long
/// ago. No other member could restore the message. The same happened to the metadata of a single member.
#[test]
fn damage_to_unneeded_records_keeps_queues_in_service() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "needless");
    client.wait_confirmed(&mut cluster, 1);
    let got = client.get(&mut cluster, "q").expect("a message");
    client.ack(&mut cluster, got.tag, false);
    let user = UserCredentials { name: "needless".into(), password_hash: "x".into() };
    assert_eq!(cluster.admin(0, AdminAction::PutUser(user)), Ok(AdminReply::Done));
    let damaged = cluster.rot(0, "needless");
    let groups: BTreeSet<u64> = damaged.iter().map(|one| one.key.group).collect();
    assert_eq!(groups, [0, 1].into(), "of the metadata and of the queue");
    cluster.input(0, Input::Maintenance(MaintenanceReport { damaged, ..MaintenanceReport::default() }));
    cluster.run(Duration::from_secs(1));
    client.publish(&mut cluster, "q", "after");
    client.wait_confirmed(&mut cluster, 2);
    cluster.kill(0);
    cluster.restart(0, |_| {});
    cluster.wait("it serves", |cluster| cluster.member(0).ready());
    assert_eq!(cluster.client(0).get(&mut cluster, "q").map(|got| got.body), Some("after".to_owned()));
}

/// Regression: in a cluster of two members, one had a damaged replica of the metadata. The other member alone is no
/// majority, so it could not replace that replica. Both waited until a person acted, although the other member had all
/// lost records.
#[test]
fn one_of_two_members_repairs_the_metadata_of_the_other() {
    for lost in 1..=4 {
        let mut cluster = Cluster::ready(2);
        let mut client = cluster.client(0);
        for queue in ["a", "b", "c", "d"] {
            client.declare(&mut cluster, queue);
        }
        cluster.kill(1);
        cluster.restart(1, |recovered| {
            let copy =
                recovered.groups.iter_mut().find(|group| group.key.group == RaftGroupId::META.0).expect("a copy");
            let gone = copy.entries.remove(copy.entries.len() - lost);
            copy.corruption = Some(Corruption {
                missing: vec![gone.index..=gone.index],
                why: "a rotten block".into(),
                ..Corruption::default()
            });
        });
        cluster.wait("it is ready again", |cluster| cluster.member(1).ready());
        assert_eq!(cluster.member(1).metrics().replicas_repaired, 1);
        let mut client = cluster.client(1);
        client.declare(&mut cluster, "e");
        client.confirm_select(&mut cluster);
        client.publish(&mut cluster, "d", "kept");
        client.wait_confirmed(&mut cluster, 1);
    }
}
