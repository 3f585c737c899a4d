//! AMQP transactions.

use crate::test_cluster::{Client, Cluster, bind, exchange};
use crate::ttl_and_max_length::expect_declared;
use holdfast_amqp_codec::{FieldValue, Method};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

fn select(client: &mut Client, cluster: &mut Cluster) {
    assert_eq!(client.call(cluster, 1, Method::TxSelect {}), Method::TxSelectOk {});
}

fn commit(client: &mut Client, cluster: &mut Cluster) {
    assert_eq!(client.call(cluster, 1, Method::TxCommit {}), Method::TxCommitOk {});
}

#[test]
fn a_transaction_takes_effect_and_is_durable_at_its_commit() {
    let mut cluster = Cluster::ready(3);
    let (mut client, mut other) = (cluster.client(0), cluster.client(1));
    for queue in ["a", "b", "work"] {
        other.declare(&mut cluster, queue);
    }
    other.publish(&mut cluster, "work", "task");
    cluster.run(Duration::from_millis(100));
    select(&mut client, &mut cluster);
    let task = client.get(&mut cluster, "work").expect("a task");
    client.ack(&mut cluster, task.tag, false);
    for (queue, body) in [("a", "1"), ("b", "2"), ("a", "3")] {
        client.publish(&mut cluster, queue, body);
    }
    cluster.run(Duration::from_secs(1));
    assert_eq!((other.declare(&mut cluster, "a").0, other.declare(&mut cluster, "b").0), (0, 0));
    commit(&mut client, &mut cluster);
    // Cut the power of all members, so that only durable changes remain.
    for at in 0..3 {
        cluster.lose_power(at);
    }
    (0..3).for_each(|at| cluster.restart(at, |_| {}));
    cluster.wait("all are back", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    let mut reader = cluster.client(2);
    assert_eq!(reader.get(&mut cluster, "a").map(|message| message.body).as_deref(), Some("1"));
    assert_eq!(reader.get(&mut cluster, "a").map(|message| message.body).as_deref(), Some("3"));
    assert_eq!(reader.get(&mut cluster, "b").map(|message| message.body).as_deref(), Some("2"));
    assert!(reader.get(&mut cluster, "work").is_none(), "the acknowledgement was committed");
}

#[test]
fn a_rollback_drops_publishes_and_returns_acks() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.publish(&mut cluster, "q", "task");
    select(&mut client, &mut cluster);
    let task = client.get(&mut cluster, "q").expect("a task");
    client.ack(&mut cluster, task.tag, false);
    client.publish(&mut cluster, "q", "dropped");
    assert_eq!(client.call(&mut cluster, 1, Method::TxRollback {}), Method::TxRollbackOk {});
    client.publish(&mut cluster, "q", "kept");
    client.nack(&mut cluster, task.tag, true);
    commit(&mut client, &mut cluster);
    let bodies: Vec<String> =
        std::iter::from_fn(|| client.get(&mut cluster, "q")).map(|message| message.body).collect();
    assert_eq!(bodies, ["task", "kept"]);
}

/// The client's gateway dies at different moments of the commit.
#[test]
fn a_commit_stores_all_its_messages_in_a_queue_or_none() {
    const MESSAGES: u32 = 400;
    let body = "x".repeat(4_000);
    let (mut none, mut all) = (0, 0);
    for after_ms in (0..60).step_by(3) {
        let mut cluster = Cluster::ready(3);
        let leader = {
            let mut client = cluster.client(0);
            client.declare(&mut cluster, "q");
            cluster.leader_of(RaftGroupId(1)).expect("a leader")
        };
        let gateway = (leader + 1) % 3;
        let mut client = cluster.client(gateway);
        select(&mut client, &mut cluster);
        (0..MESSAGES).for_each(|_| client.publish(&mut cluster, "q", &body));
        // The commit takes about 30 ms on this line.
        cluster.lines.bytes_per_ms.insert(gateway, 50_000);
        client.send(&mut cluster, 1, Method::TxCommit {});
        cluster.run(Duration::from_millis(after_ms));
        cluster.kill(gateway);
        cluster.run(Duration::from_secs(1));
        match cluster.client(leader).declare(&mut cluster, "q").0 {
            0 => none += 1,
            MESSAGES => all += 1,
            some => panic!("{some} of {MESSAGES} messages after {after_ms} ms"),
        }
    }
    assert!(none > 0 && all > 0, "{none} times nothing, {all} times all");
}

#[test]
fn a_commit_with_a_refused_publish_stores_nothing() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.call(&mut cluster, 1, exchange("e", "direct", false, true));
    client.call(&mut cluster, 1, bind("q", "e", "k"));
    select(&mut client, &mut cluster);
    client.publish_to(&mut cluster, "e", "nobody", true, "returned");
    client.send(&mut cluster, 1, Method::TxCommit {});
    assert_eq!(client.returned(&mut cluster).1, "returned");
    assert_eq!(client.method(&mut cluster).1, Method::TxCommitOk {});
    client.publish(&mut cluster, "q", "good");
    client.publish_to(&mut cluster, "absent", "k", false, "bad");
    let refused = client.call(&mut cluster, 1, Method::TxCommit {});
    assert!(matches!(refused, Method::ChannelClose { reply_code: 404, .. }), "{refused:?}");
    assert_eq!(cluster.client(0).declare(&mut cluster, "q").0, 0);
}

#[test]
fn a_commit_refused_by_a_full_queue_acknowledges_nothing() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    let full = [("x-max-length", FieldValue::I32(0)), ("x-overflow", FieldValue::text("reject-publish"))];
    expect_declared(&mut client, &mut cluster, "full", true, &full);
    client.declare(&mut cluster, "work");
    client.publish(&mut cluster, "work", "task");
    cluster.run(Duration::from_millis(100));
    select(&mut client, &mut cluster);
    let task = client.get(&mut cluster, "work").expect("a task");
    client.ack(&mut cluster, task.tag, false);
    client.publish(&mut cluster, "full", "result");
    let refused = client.call(&mut cluster, 1, Method::TxCommit {});
    assert!(matches!(refused, Method::ChannelClose { reply_code: 406, .. }), "{refused:?}");
    cluster.run(Duration::from_millis(100));
    assert_eq!(cluster.client(1).declare(&mut cluster, "work").0, 1);
}

/// The first commit is refused. The second one, in the same batch, must not be.
#[test]
fn a_queue_without_room_for_a_whole_commit_stores_none_of_it() {
    let mut cluster = Cluster::ready(3);
    let (mut large, mut small) = (cluster.client(0), cluster.client(0));
    let two = [("x-max-length", FieldValue::I32(2)), ("x-overflow", FieldValue::text("reject-publish"))];
    expect_declared(&mut large, &mut cluster, "two", true, &two);
    for client in [&mut large, &mut small] {
        select(client, &mut cluster);
    }
    for body in ["a", "b", "c"] {
        large.publish(&mut cluster, "two", body);
    }
    for body in ["d", "e"] {
        small.publish(&mut cluster, "two", body);
    }
    large.send(&mut cluster, 1, Method::TxCommit {});
    commit(&mut small, &mut cluster);
    cluster.run(Duration::from_millis(100));
    let mut reader = cluster.client(1);
    let bodies = [(); 3].map(|()| reader.get(&mut cluster, "two").map(|message| message.body));
    assert_eq!(bodies, [Some("d".into()), Some("e".into()), None]);
}

/// The queue for the result has no leader when the client commits. Then the client's gateway dies.
#[test]
fn a_commit_acks_a_task_only_after_storing_its_result() {
    for after_ms in [0, 20, 100, 300, 1_000, 3_000] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        for (number, queue) in (1..).zip(["results", "work"]) {
            client.declare(&mut cluster, queue);
            cluster.lead(RaftGroupId(number), number as usize);
        }
        client.publish(&mut cluster, "work", "task");
        cluster.run(Duration::from_millis(100));
        select(&mut client, &mut cluster);
        let task = client.get(&mut cluster, "work").expect("a task");
        client.ack(&mut cluster, task.tag, false);
        client.publish(&mut cluster, "results", "result");
        cluster.run(Duration::from_millis(10));
        cluster.kill(1);
        client.send(&mut cluster, 1, Method::TxCommit {});
        cluster.run(Duration::from_millis(after_ms));
        cluster.kill(0);
        (0..2).for_each(|at| cluster.restart(at, |_| {}));
        cluster.wait("all are back", |cluster| (0..3).all(|at| cluster.member(at).ready()));
        cluster.run(Duration::from_secs(5));
        let mut reader = cluster.client(2);
        let (results, work) = (reader.declare(&mut cluster, "results").0, reader.declare(&mut cluster, "work").0);
        assert!(results + work > 0, "both are gone after {after_ms} ms");
    }
}
