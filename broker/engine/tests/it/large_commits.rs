//! Transactions that take much memory or much work.

use crate::test_cluster::{Client, Cluster, bind, publish_frames, short};
use bytes::BytesMut;
use holdfast_amqp_codec::{ContentHeader, FieldTable, FieldValue, Method, Properties};
use holdfast_engine::{Budgets, Input, Memory};
use holdfast_machines::time::Duration;

const MESSAGES: usize = 12_000;

fn transactional(cluster: &mut Cluster) -> Client {
    let mut client = cluster.client(0);
    client.declare(cluster, "q");
    assert_eq!(client.call(cluster, 1, Method::TxSelect {}), Method::TxSelectOk {});
    client
}

fn publish_many(cluster: &mut Cluster, client: &mut Client, queue: &str) {
    client.send_bytes(cluster, publish_frames("", queue, false, "m").repeat(MESSAGES).into());
}

fn published(cluster: &Cluster) -> usize {
    cluster.member(0).metrics().published as usize
}

/// Sends a commit, and runs rounds until a part of it is counted.
fn begin_commit(cluster: &mut Cluster, client: &mut Client) {
    client.send(cluster, 1, Method::TxCommit {});
    while published(cluster) == 0 {
        cluster.settle();
    }
    assert!(published(cluster) < MESSAGES, "all in one step");
    assert!(cluster.member(0).next_deadline() <= cluster.now, "the next step is due at once");
}

#[test]
fn a_large_commit_takes_several_rounds_and_arrives_whole() {
    let mut cluster = Cluster::ready(1);
    let (mut client, mut other) = (transactional(&mut cluster), cluster.client(0));
    publish_many(&mut cluster, &mut client, "q");
    begin_commit(&mut cluster, &mut client);
    let mut seen = 0;
    while seen == 0 {
        seen = other.declare(&mut cluster, "q").0 as usize;
    }
    assert_eq!(seen, MESSAGES);
    assert_eq!(client.method(&mut cluster).1, Method::TxCommitOk {});
}

#[test]
fn a_large_commit_whose_last_publish_is_refused_stores_nothing() {
    let mut cluster = Cluster::ready(1);
    let mut client = transactional(&mut cluster);
    publish_many(&mut cluster, &mut client, "q");
    client.publish_to(&mut cluster, "absent", "", false, "bad");
    let answer = client.call(&mut cluster, 1, Method::TxCommit {});
    assert!(matches!(answer, Method::ChannelClose { reply_code: 404, .. }), "{answer:?}");
    assert_eq!(cluster.client(0).declare(&mut cluster, "q").0, 0);
}

#[test]
fn between_the_steps_of_a_commit_a_hang_up_stores_all_and_an_error_nothing() {
    for (hangs_up, stored) in [(true, MESSAGES), (false, 0)] {
        let mut cluster = Cluster::ready(1);
        let mut client = transactional(&mut cluster);
        publish_many(&mut cluster, &mut client, "q");
        begin_commit(&mut cluster, &mut client);
        match hangs_up {
            true => client.drop_connection(&mut cluster),
            false => client.send(&mut cluster, 0, Method::ChannelOpen {}),
        }
        cluster.run(Duration::from_millis(200));
        assert_eq!(cluster.client(0).declare(&mut cluster, "q").0 as usize, stored);
    }
}

#[test]
fn a_queue_that_is_deleted_between_the_steps_does_not_hold_up_the_commit() {
    let mut cluster = Cluster::ready(1);
    let (mut client, mut other) = (transactional(&mut cluster), cluster.client(0));
    other.declare(&mut cluster, "goes");
    client.publish(&mut cluster, "goes", "m");
    (0..4).for_each(|_| publish_many(&mut cluster, &mut client, "q"));
    client.send(&mut cluster, 1, Method::TxCommit {});
    let delete = Method::QueueDelete { queue: short("goes"), if_unused: false, if_empty: false, no_wait: false };
    assert_eq!(other.call(&mut cluster, 1, delete), Method::QueueDeleteOk { message_count: 0 });
    assert_eq!(client.method(&mut cluster).1, Method::TxCommitOk {});
    assert_eq!(other.declare(&mut cluster, "q").0 as usize, 4 * MESSAGES);
}

#[test]
fn a_commit_with_too_many_copies_is_refused() {
    let mut cluster = Cluster::ready_with(1, Budgets { assembling_bytes: 128 * 100, ..Budgets::default() });
    let mut client = transactional(&mut cluster);
    for queue in ["q", "r", "s", "t"] {
        client.declare(&mut cluster, queue);
        client.call(&mut cluster, 1, bind(queue, "amq.fanout", ""));
    }
    let [max, more] = [25, 26].map(|count| {
        (0..count).for_each(|_| client.publish_to(&mut cluster, "amq.fanout", "", false, ""));
        client.call(&mut cluster, 1, Method::TxCommit {})
    });
    assert_eq!(max, Method::TxCommitOk {});
    assert!(format!("{more:?}").contains("a commit may make 100 copies"), "{more:?}");
    assert_eq!(cluster.client(0).declare(&mut cluster, "q").0, 25);
}

#[test]
fn open_transactions_full_of_headers_cost_the_largest_their_connections() {
    let mut cluster = Cluster::ready_with(1, Budgets { assembling_bytes: 1 << 20, ..Budgets::default() });
    let mut clients = [(); 3].map(|()| transactional(&mut cluster));
    let headers = FieldTable::from_entries([("h", FieldValue::text(&"x".repeat(100_000)))]).expect("a table");
    let mut message = BytesMut::new();
    let (exchange, routing_key) = (short(""), short("q"));
    Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut message);
    ContentHeader::encode(1, 0, Properties::default().with_headers(Some(&headers)).as_bytes(), &mut message);
    for (client, count) in clients.iter_mut().zip([12, 2, 11]) {
        client.send_bytes(&mut cluster, message.repeat(count).into());
    }
    cluster.run(Duration::from_millis(50));
    let is_closed = |mut client: Client| {
        matches!(client.methods(&mut cluster)[..], [Method::ConnectionClose { reply_code: 506, .. }])
    };
    assert_eq!(clients.map(is_closed), [true, false, true]);
}

#[test]
fn an_alarm_blocks_a_publisher_inside_its_transaction() {
    let mut cluster = Cluster::ready(1);
    let mut client = transactional(&mut cluster);
    let memory = |used_mib: u64| Memory { used_bytes: used_mib << 20, high_watermark_bytes: 60 << 20, limit_bytes: 0 };
    cluster.input(0, Input::Memory(memory(70)));
    client.publish(&mut cluster, "q", "m");
    cluster.run(Duration::from_millis(100));
    assert!(cluster.paused.contains(&(0, client.conn)));
    client.send(&mut cluster, 1, Method::TxCommit {});
    cluster.input(0, Input::Memory(memory(10)));
    cluster.run(Duration::from_millis(200));
    assert!(client.methods(&mut cluster).contains(&Method::TxCommitOk {}));
}
