//! Raft proposals that are delayed to batch more publishes.

use crate::test_cluster::{Client, Cluster};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

/// A cluster whose first member leads the queue, and has seen that writes take time. The publisher is its client.
fn with_slow_writes() -> (Cluster, Client) {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    cluster.lead(RaftGroupId(1), 0);
    cluster.stall_disk(0);
    publish(&mut cluster, &mut publisher, 1);
    cluster.run(Duration::from_millis(10));
    cluster.resume_disk(0);
    publisher.wait_confirmed(&mut cluster, 1);
    (cluster, publisher)
}

/// No time passes.
fn publish(cluster: &mut Cluster, publisher: &mut Client, count: usize) {
    (0..count).for_each(|_| publisher.publish(cluster, "q", "m"));
    cluster.settle();
}

fn confirmed(cluster: &Cluster) -> u64 {
    cluster.member(0).counters().confirmed
}

#[test]
fn publishes_that_keep_coming_share_an_entry() {
    let (mut cluster, mut publisher) = with_slow_writes();
    let entries = cluster.member(0).counters().proposals;
    cluster.stall_disk(0);
    publish(&mut cluster, &mut publisher, 40);
    publish(&mut cluster, &mut publisher, 5);
    cluster.resume_disk(0);
    publish(&mut cluster, &mut publisher, 5);
    assert_eq!(confirmed(&cluster), 41);
    cluster.run(Duration::from_millis(10));
    assert_eq!((confirmed(&cluster), cluster.member(0).counters().proposals - entries), (51, 2));
}

#[test]
fn a_publisher_that_waits_for_the_confirms_of_each_batch_is_not_delayed() {
    let (mut cluster, mut publisher) = with_slow_writes();
    for count in [40, 100, 35, 1] {
        let before = confirmed(&cluster);
        publish(&mut cluster, &mut publisher, count);
        assert_eq!(confirmed(&cluster), before + count as u64);
    }
}
