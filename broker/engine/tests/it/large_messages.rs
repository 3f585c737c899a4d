//! Messages that take longer between members than the time after which a silent member is suspected.

use crate::test_cluster::timing::Timing;
use crate::test_cluster::{Cluster, declare};
use holdfast_engine::admin::AdminAction;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);
const OTHER: RaftGroupId = RaftGroupId(2);
/// The speed of a line of 100 Mbit/s.
const LINE_BYTES_PER_MS: usize = 12_500;
/// A message of this size needs 1 s to the leader, and 2 s from there to two followers.
const LARGE_BYTES: usize = 12_500_000;

/// Regression: the leader's heartbeats waited behind the message that it sent to its followers. They elected another
/// leader, which got the same message, and so on. All other queues changed their leaders too.
#[test]
fn a_large_message_on_a_slow_link_causes_no_leader_change() {
    let mut cluster = Cluster::ready(3);
    cluster.largest_body = LARGE_BYTES;
    let mut publisher = cluster.client(1);
    let mut other = cluster.client(2);
    publisher.declare(&mut cluster, "large");
    other.declare(&mut cluster, "other");
    publisher.confirm_select(&mut cluster);
    other.confirm_select(&mut cluster);
    for group in [QUEUE, OTHER, RaftGroupId::META] {
        cluster.lead(group, 0);
    }
    cluster.run(Duration::from_secs(1));
    let terms = |cluster: &Cluster| {
        let host = cluster.member(0).host().expect("in a cluster");
        [QUEUE, OTHER, RaftGroupId::META].map(|group| (host.is_leading(group), host.term(group)))
    };
    let before = terms(&cluster);
    cluster.lines.bytes_per_ms.extend((0..3).map(|at| (at, LINE_BYTES_PER_MS)));
    publisher.publish_in_frames(&mut cluster, "large", &"x".repeat(LARGE_BYTES));
    for number in 1..=10 {
        other.publish(&mut cluster, "other", "small");
        other.wait_confirmed(&mut cluster, number);
    }
    publisher.wait_confirmed(&mut cluster, 1);
    assert_eq!(terms(&cluster), before, "{:#?}", cluster.events);
    cluster.run(Duration::from_secs(5));
    assert_eq!(terms(&cluster), before, "{:#?}", cluster.events);
    let carried = cluster.lines.carried;
    assert!(carried < 4 * LARGE_BYTES, "{carried} bytes for a message that had to travel three times");
}

/// Regression: the leader asked a follower to take over, but this request waited behind the large message. The leader
/// confirmed nothing meanwhile.
#[test]
fn leaderships_are_handed_over_while_a_large_message_is_sent() {
    let mut cluster = Cluster::ready(3);
    cluster.largest_body = LARGE_BYTES;
    let (mut publisher, mut other) = (cluster.client(0), cluster.client(2));
    publisher.declare(&mut cluster, "large");
    other.declare(&mut cluster, "other");
    other.confirm_select(&mut cluster);
    for group in [QUEUE, OTHER, RaftGroupId::META] {
        cluster.lead(group, 0);
    }
    cluster.run(Duration::from_secs(1));
    cluster.lines.bytes_per_ms.insert(0, LINE_BYTES_PER_MS);
    publisher.publish_in_frames(&mut cluster, "large", &"x".repeat(LARGE_BYTES));
    cluster.run(Duration::from_millis(100));
    cluster.ask(0, AdminAction::DrainLeaders { deadline_ms: 5_000 });
    let asked = cluster.now;
    other.publish(&mut cluster, "other", "small");
    other.wait_confirmed(&mut cluster, 1);
    let waited = cluster.now.since(asked);
    assert!(waited < Duration::from_secs(1), "{waited:?}; {:#?}", cluster.events);
}

/// Regression: a declaration waited behind the large message on its way to a member. The member could not use new
/// leases before it had applied the declaration, and stopped serving clients.
#[test]
fn a_large_message_does_not_delay_the_leases_of_its_receiver() {
    let mut cluster = Cluster::ready(3);
    cluster.largest_body = LARGE_BYTES;
    let (mut publisher, mut declarer, mut other) = (cluster.client(0), cluster.client(0), cluster.client(2));
    publisher.declare(&mut cluster, "large");
    other.declare(&mut cluster, "other");
    other.confirm_select(&mut cluster);
    for (group, leader) in [(QUEUE, 0), (OTHER, 2), (RaftGroupId::META, 0)] {
        cluster.lead(group, leader);
    }
    cluster.run(Duration::from_secs(1));
    // The large message takes 5 s to one follower, and is lost on its way to the other. The other follower still
    // receives the declaration, which can therefore be committed.
    cluster.lines.bytes_per_ms.insert(0, LINE_BYTES_PER_MS / 5);
    cluster.losses.push((0, 1, LARGE_BYTES));
    publisher.publish_in_frames(&mut cluster, "large", &"x".repeat(LARGE_BYTES));
    cluster.run(Duration::from_millis(100));
    declarer.send(&mut cluster, 1, declare("new", true, false));
    cluster.run(Duration::from_secs(4));
    let published = cluster.now;
    other.publish(&mut cluster, "other", "small");
    other.wait_confirmed(&mut cluster, 1);
    let waited = cluster.now.since(published);
    assert!(waited < Duration::from_millis(500), "{waited:?}; {:#?}", cluster.events);
}

/// The leader's disk has other work too, so the write takes over a second there, and half of that on its followers.
#[test]
fn a_large_message_on_slow_disks_causes_no_leader_change() {
    let mut cluster = Cluster::ready(3);
    cluster.largest_body = 64 << 20;
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "large");
    publisher.confirm_select(&mut cluster);
    cluster.lead(QUEUE, 0);
    cluster.timing.insert(Timing::new(Duration::from_millis(1), 125)).disks[0].megabytes_per_second = 50;
    publisher.publish_in_frames(&mut cluster, "large", &"x".repeat(64 << 20));
    publisher.wait_confirmed(&mut cluster, 1);
    assert_eq!(cluster.leader_of(QUEUE), Some(0), "{:#?}", cluster.events);
    cluster.stall_disk(0);
    publisher.publish(&mut cluster, "large", "a disk that has stopped is still left");
    publisher.wait_confirmed(&mut cluster, 2);
}
