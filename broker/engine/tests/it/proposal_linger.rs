//! Raft proposals that are delayed to batch more publishes.

use crate::test_cluster::timing::{STEP, Timing};
use crate::test_cluster::{Client, Cluster};
use holdfast_amqp_codec::Method;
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

/// What all disks write for each message at 2,000 messages a second, which come in pairs and are acknowledged.
fn bytes_per_message(queues: usize) -> u64 {
    const MESSAGES: usize = 2_000;
    let mut cluster = Cluster::ready(3);
    let mut clients = [0, 1, 2].map(|at| cluster.client(at));
    for queue in 0..queues {
        clients[queue % 3].declare(&mut cluster, &format!("q{queue}"));
        clients[queue % 3].consume(&mut cluster, &format!("q{queue}"), &format!("c{queue}"), false);
    }
    cluster.timing = Some(Timing::new(Duration::ZERO, 500));
    let mut waited_steps = 0;
    for step in 0..5 * MESSAGES {
        for queue in [step / 5 % queues, (step / 5 + 1) % queues].into_iter().filter(|_| step % 10 == 0) {
            clients[queue % 3].publish(&mut cluster, &format!("q{queue}"), &"x".repeat(1024));
        }
        cluster.run(STEP);
        for client in &mut clients {
            for method in client.methods(&mut cluster) {
                let Method::BasicDeliver { delivery_tag, .. } = method else { panic!("{method:?}") };
                client.ack(&mut cluster, delivery_tag, false);
            }
            let counters = cluster.member(client.at).counters();
            waited_steps += counters.published - counters.delivered;
        }
    }
    let disks = cluster.timing.expect("set above").disks;
    let bytes = disks.iter().map(|disk| disk.written_bytes).sum::<u64>() / MESSAGES as u64;
    let latency = STEP * waited_steps as u32 / MESSAGES as u32;
    println!("{queues} queues: {bytes} bytes and {latency:?} for each message, {} syncs of a disk", disks[0].syncs);
    bytes
}

#[test]
fn publishes_to_many_queues_write_little_more_than_those_to_one() {
    assert!(bytes_per_message(200) <= bytes_per_message(1) * 3 / 2);
}
