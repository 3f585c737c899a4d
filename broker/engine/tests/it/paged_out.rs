//! Messages that are only on disk, and disks that are slow to read.

use crate::management::queues;
use crate::test_cluster::{Client, Cluster, short};
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);

/// A cluster and the leader of its queue. The queue has `count` messages, and none of them is in any member's memory.
/// The queue's dead letters go to the queue `dead`.
pub fn on_cold_disks(members: usize, count: u64) -> (Cluster, usize) {
    let mut cluster = Cluster::ready(members);
    let mut publisher = cluster.client(0);
    let to_dead = [("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", "dead")];
    let arguments = to_dead.map(|(name, value)| (name, FieldValue::text(value)));
    let declare = Method::QueueDeclare {
        queue: short("q"),
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::from_entries(arguments).expect("short names"),
    };
    assert!(matches!(publisher.call(&mut cluster, 1, declare), Method::QueueDeclareOk { .. }));
    publisher.declare(&mut cluster, "dead");
    publisher.confirm_select(&mut cluster);
    for number in 1..=count {
        publisher.publish(&mut cluster, "q", &number.to_string());
        publisher.wait_confirmed(&mut cluster, number);
    }
    (0..members).for_each(|at| cluster.kill(at));
    for at in 0..members {
        cluster.restart(at, |_| {});
        cluster.disk(at).cool_down();
    }
    cluster.wait("all members are ready", |cluster| (0..members).all(|at| cluster.member(at).ready()));
    cluster.wait("the queue is led", |cluster| cluster.leader_of(QUEUE).is_some());
    // The members have read some messages at their start, so empty the caches again.
    (0..members).for_each(|at| cluster.disk(at).cool_down());
    let leader = cluster.leader_of(QUEUE).expect("just seen");
    (cluster, leader)
}

/// Checks that another client of the member can publish, and gets each confirm within 100 ms.
pub fn assert_serves(cluster: &mut Cluster, at: usize) {
    let mut other = cluster.client(at);
    other.declare(cluster, "other");
    other.confirm_select(cluster);
    for number in 1..=20 {
        let before = cluster.now;
        other.publish(cluster, "other", "x");
        other.wait_confirmed(cluster, number);
        assert!(cluster.now.since(before) < Duration::from_millis(100), "{number}");
    }
}

/// Regression: one slow read delayed all clients of the member.
#[test]
fn a_slow_read_delays_no_other_client_and_keeps_the_order() {
    for at_leader in [true, false] {
        let (mut cluster, leader) = on_cold_disks(3, 300);
        let mut consumer = cluster.client(if at_leader { leader } else { (leader + 1) % 3 });
        cluster.slow_reader = Some((leader, Vec::new()));
        consumer.qos(&mut cluster, 50);
        consumer.consume(&mut cluster, "q", "c", false);
        consumer.expect_silence(&mut cluster);
        assert!(cluster.waiting_readings() > 0, "the disk was asked");
        assert_serves(&mut cluster, leader);
        let mut publisher = cluster.client(leader);
        publisher.publish(&mut cluster, "q", "301");
        cluster.go_on_reading();
        for number in 1..=301 {
            let received = consumer.receive(&mut cluster);
            assert_eq!(
                (received.body, received.redelivered),
                (number.to_string(), false),
                "at the leader: {at_leader}"
            );
            consumer.ack(&mut cluster, received.tag, false);
        }
        consumer.expect_silence(&mut cluster);
    }
}

fn get(client: &mut Client, cluster: &mut Cluster) {
    client.send(cluster, 1, Method::BasicGet { queue: short("q"), no_ack: false });
}

#[test]
fn a_get_waits_for_a_slow_disk_and_delays_no_other_client() {
    for leader_changes in [false, true] {
        let (mut cluster, leader) = on_cold_disks(3, 3);
        let mut client = cluster.client((leader + 1) % 3);
        cluster.slow_reader = Some((leader, Vec::new()));
        get(&mut client, &mut cluster);
        cluster.run(Duration::from_millis(500));
        client.expect_silence(&mut cluster);
        assert_serves(&mut cluster, leader);
        if leader_changes {
            cluster.lead(QUEUE, (leader + 1) % 3);
        }
        cluster.go_on_reading();
        cluster.run(Duration::from_secs(4));
        let (_, answer) = client.method(&mut cluster);
        assert!(matches!(answer, Method::BasicGetOk { redelivered: false, .. }), "{leader_changes}: {answer:?}");
        assert_eq!(client.content(&mut cluster), "1");
        assert_eq!(client.get(&mut cluster, "q").expect("the next one").body, "2");
    }
}

#[test]
fn a_slow_disk_is_asked_once_for_a_get() {
    let (mut cluster, only) = on_cold_disks(1, 3);
    let mut client = cluster.client(only);
    cluster.slow_reader = Some((only, Vec::new()));
    get(&mut client, &mut cluster);
    cluster.run(Duration::from_secs(7));
    assert_eq!(cluster.waiting_readings(), 1, "its member asks again after two seconds");
    cluster.go_on_reading();
    assert!(matches!(client.method(&mut cluster).1, Method::BasicGetOk { .. }));
}

/// Only reads from the disk hang, so no other check notices the fault. Two other members have the message, and one of
/// them should lead the queue.
#[test]
fn a_leader_whose_disk_hangs_on_a_read_hands_over_the_lead() {
    let (mut cluster, leader) = on_cold_disks(3, 300);
    let mut consumer = cluster.client((leader + 1) % 3);
    cluster.slow_reader = Some((leader, Vec::new()));
    assert!(!cluster.rot(leader, "1").is_empty());
    consumer.consume(&mut cluster, "q", "c", false);
    cluster.run(Duration::from_secs(7));
    assert_ne!(cluster.leader_of(QUEUE), Some(leader));
    for number in 1..=300 {
        assert_eq!(consumer.receive(&mut cluster).body, number.to_string());
    }
    // When the disk reports a read error for the message, that copy is repaired.
    assert_eq!(cluster.member(leader).metrics().replicas_repaired, 0);
    cluster.go_on_reading();
    cluster.wait("the copy is mended", |cluster| cluster.member(leader).metrics().replicas_repaired == 1);
}

#[test]
fn dead_letters_keep_their_order_on_a_slow_disk() {
    let (mut cluster, leader) = on_cold_disks(3, 40);
    let mut client = cluster.client((leader + 1) % 3);
    client.consume(&mut cluster, "q", "c", false);
    let last = (0..40).map(|_| client.receive(&mut cluster).tag).last().expect("some");
    (0..3).for_each(|at| cluster.disk(at).cool_down());
    cluster.slow_reader = Some((leader, Vec::new()));
    client.send(&mut cluster, 1, Method::BasicNack { delivery_tag: last, multiple: true, requeue: false });
    cluster.run(Duration::from_millis(500));
    assert_eq!(client.declare(&mut cluster, "dead"), (0, 0));
    assert_serves(&mut cluster, leader);
    cluster.go_on_reading();
    cluster.run(Duration::from_secs(2));
    for number in 1..=40 {
        assert_eq!(client.get(&mut cluster, "dead").expect("a dead letter").body, number.to_string());
    }
}

/// A replica knows the arrival times only of messages that arrived after its own start. The leader reads those of older
/// messages from their log entries.
#[test]
fn the_age_of_an_old_message_is_known_after_all_members_have_restarted() {
    // With so many messages, each member starts from a checkpoint. It does not apply the messages' entries again, so it
    // does not know when they arrived.
    let (mut cluster, leader) = on_cold_disks(3, 300);
    let age = |cluster: &mut Cluster| {
        let found = queues(cluster, (leader + 1) % 3, Some("q"));
        found[0].stats.expect("the leader answers").oldest_age_ms
    };
    cluster.run(Duration::from_secs(300));
    assert_eq!(age(&mut cluster), None, "it must be read from the disk");
    let before = age(&mut cluster).expect("it was read");
    assert!((300_000..400_000).contains(&before), "{before}");
    cluster.run(Duration::from_secs(100));
    assert!((100_000..101_000).contains(&(age(&mut cluster).expect("it is known") - before)));
    // The age is that of the messages that are left.
    let mut client = cluster.client(leader);
    let purge = Method::QueuePurge { queue: short("q"), no_wait: false };
    assert_eq!(client.call(&mut cluster, 1, purge), Method::QueuePurgeOk { message_count: 300 });
    assert_eq!(age(&mut cluster), None, "no message is ready");
    client.publish(&mut cluster, "q", "new");
    cluster.run(Duration::from_secs(1));
    assert!(age(&mut cluster).expect("it is known") < 3000);
}

/// Regression: the damage was neither logged nor repaired until a client needed the message.
#[test]
fn damage_found_while_looking_up_an_age_is_repaired() {
    let (mut cluster, leader) = on_cold_disks(3, 300);
    assert!(!cluster.rot(leader, "1").is_empty());
    queues(&mut cluster, (leader + 1) % 3, Some("q"));
    cluster.wait("the copy is mended", |cluster| cluster.member(leader).metrics().replicas_repaired == 1);
    assert!(cluster.events.iter().any(|event| event.contains("cannot be read")), "{:?}", cluster.events);
}
