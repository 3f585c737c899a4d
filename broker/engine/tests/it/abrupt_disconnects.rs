//! Clients that close their socket without waiting for a response.

use crate::test_cluster::{Client, Cluster, bind, consume, declare, short};
use holdfast_amqp_codec::Method;
use holdfast_machines::time::Duration;

fn drain(cluster: &mut Cluster, queue: &str) -> Vec<String> {
    cluster.run(Duration::from_secs(2));
    let mut client = cluster.client(0);
    std::iter::from_fn(|| client.get(cluster, queue)).map(|message| message.body).collect()
}

fn close(client: &mut Client, cluster: &mut Cluster) {
    let (reply_code, class_id, method_id) = (200, 0, 0);
    client.send(cluster, 1, Method::ChannelClose { reply_code, reply_text: short(""), class_id, method_id });
    client.send(cluster, 0, Method::ConnectionClose { reply_code, reply_text: short(""), class_id, method_id });
}

#[test]
fn publishes_and_the_declarations_before_them_are_carried_out() {
    let mut cluster = Cluster::ready(3);
    for (queue, closes) in [("closed", true), ("dropped", false)] {
        let mut client = cluster.client(1);
        client.send(&mut cluster, 1, declare(queue, true, false));
        client.send(&mut cluster, 1, bind(queue, "amq.direct", queue));
        client.publish_to(&mut cluster, "amq.direct", queue, false, "one");
        client.publish(&mut cluster, queue, "two");
        if closes {
            close(&mut client, &mut cluster);
        }
        client.drop_connection(&mut cluster);
        assert_eq!(drain(&mut cluster, queue), ["one", "two"]);
        assert_eq!(cluster.member(1).metrics().connections, 0);
    }
}

#[test]
fn a_commit_is_carried_out_and_an_open_transaction_is_not() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    client.publish(&mut cluster, "q", "task");
    let task = client.get(&mut cluster, "q").expect("the task");
    client.send(&mut cluster, 1, Method::TxSelect {});
    client.publish(&mut cluster, "q", "result");
    client.ack(&mut cluster, task.tag, false);
    client.send(&mut cluster, 1, Method::TxCommit {});
    client.publish(&mut cluster, "q", "uncommitted");
    client.drop_connection(&mut cluster);
    assert_eq!(drain(&mut cluster, "q"), ["result"]);
}

#[test]
fn settlements_count_and_nothing_is_delivered() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    for body in ["acked", "one", "two"] {
        client.publish(&mut cluster, "q", body);
    }
    let acked = client.get(&mut cluster, "q").expect("a message");
    client.send(&mut cluster, 1, Method::BasicGet { queue: short("q"), no_ack: true });
    client.send(&mut cluster, 1, consume("q", "c", true));
    client.send(&mut cluster, 1, declare("other", true, false));
    client.publish(&mut cluster, "q", "three");
    client.ack(&mut cluster, acked.tag, false);
    client.drop_connection(&mut cluster);
    assert_eq!(drain(&mut cluster, "q"), ["one", "two", "three"]);
}

#[test]
fn the_wait_for_quorum_is_bounded() {
    for (down_s, expected) in [(2, &["late"][..]), (11, &[])] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        client.declare(&mut cluster, "q");
        cluster.kill(1);
        cluster.kill(2);
        client.send(&mut cluster, 1, bind("q", "amq.direct", "key"));
        client.publish_to(&mut cluster, "amq.direct", "key", false, "late");
        client.drop_connection(&mut cluster);
        cluster.run(Duration::from_secs(down_s));
        assert_eq!(cluster.member(0).metrics().connections, expected.len() as u64);
        cluster.restart(1, |_| {});
        cluster.wait("the session ends", |cluster| {
            cluster.member(1).ready() && cluster.member(0).metrics().connections == 0
        });
        assert_eq!(drain(&mut cluster, "q"), expected);
    }
}
