//! The fan-out of a message to many queues is paced by a byte budget.

use crate::test_cluster::{Client, Cluster, bind, declare, publish_frames};
use holdfast_amqp_codec::Method;
use holdfast_engine::Budgets;
use holdfast_machines::time::Duration;

const QUEUES: usize = 20;
const BODY_BYTES: usize = 100_000;

/// Four copies fit into the budget, which is a quarter of that for unconfirmed messages.
fn ready() -> (Cluster, Client) {
    let mut cluster = Cluster::ready_with(3, Budgets { unconfirmed_bytes: 16 * BODY_BYTES, ..Budgets::default() });
    let client = cluster.client(0);
    (cluster, client)
}

fn bind_all(cluster: &mut Cluster, client: &mut Client, count: usize) {
    for queue in (0..count).map(|number| format!("q{number}")) {
        client.declare(cluster, &queue);
        assert_eq!(client.call(cluster, 1, bind(&queue, "amq.fanout", "")), Method::QueueBindOk {});
    }
}

fn commands(cluster: &Cluster) -> u64 {
    cluster.member(0).metrics().commands
}

#[test]
fn copies_leave_a_few_at_a_time_and_keep_their_order() {
    let (mut cluster, mut client) = ready();
    bind_all(&mut cluster, &mut client, QUEUES);
    client.confirm_select(&mut cluster);
    let mut other = cluster.client(0);
    other.declare(&mut cluster, "other");
    (0..3).for_each(|at| cluster.stall_disk(at));
    let (before, large) = (commands(&cluster), "x".repeat(BODY_BYTES));
    client.publish_to(&mut cluster, "amq.fanout", "", false, &large);
    cluster.settle();
    assert_eq!(commands(&cluster) - before, 4);
    other.publish(&mut cluster, "other", &large);
    cluster.settle();
    assert_eq!(commands(&cluster) - before, 5, "a message for one queue does not wait");
    client.publish(&mut cluster, &format!("q{}", QUEUES - 1), "later");
    assert_eq!(client.methods(&mut cluster), []);
    (0..3).for_each(|at| cluster.resume_disk(at));
    client.wait_confirmed(&mut cluster, 2);
    for number in 0..QUEUES {
        assert!(other.get(&mut cluster, &format!("q{number}")).is_some_and(|message| message.body == large));
    }
    assert_eq!(other.get(&mut cluster, &format!("q{}", QUEUES - 1)).expect("the second").body, "later");
}

#[test]
fn queues_that_store_nothing_do_not_keep_the_budget() {
    let (mut cluster, mut client) = ready();
    let mut far = cluster.client(1);
    for queue in (0..6).map(|number| format!("stalled{number}")) {
        far.declare_with_one_replica(&mut cluster, &queue);
        assert_eq!(far.call(&mut cluster, 1, bind(&queue, "amq.fanout", "")), Method::QueueBindOk {});
    }
    bind_all(&mut cluster, &mut client, 2);
    client.confirm_select(&mut cluster);
    cluster.stall_disk(1);
    client.publish_to(&mut cluster, "amq.fanout", "", false, &"x".repeat(BODY_BYTES));
    cluster.run(Duration::from_secs(4));
    assert_eq!(cluster.client(2).declare(&mut cluster, "q1").0, 1);
    assert_eq!(client.methods(&mut cluster), []);
    cluster.resume_disk(1);
    client.wait_confirmed(&mut cluster, 1);
    assert!(far.get(&mut cluster, "stalled5").is_some() && far.get(&mut cluster, "stalled5").is_none());
}

#[test]
fn one_read_of_small_messages_does_not_make_copies_without_bound() {
    const WIDTH: u64 = 100;
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    for queue in (0..WIDTH).map(|number| format!("q{number}")) {
        client.call(&mut cluster, 1, declare(&queue, true, false));
        client.call(&mut cluster, 1, bind(&queue, "amq.fanout", ""));
    }
    client.confirm_select(&mut cluster);
    cluster.stall_disk(0);
    client.send_bytes(&mut cluster, publish_frames("amq.fanout", "", false, "").repeat(1_400).into());
    cluster.settle();
    assert!(cluster.member(0).metrics().routed < (1 << 17) + WIDTH);
    cluster.resume_disk(0);
    client.wait_confirmed(&mut cluster, 1_400);
}
