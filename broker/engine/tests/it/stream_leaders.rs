//! What the leader of a stream does: packing, retention, and taking messages from transactions and other queues.

use crate::management::queues;
use crate::test_cluster::{Client, Cluster};
use crate::ttl_and_max_length::expect_declared;
use holdfast_amqp_codec::{FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::queue::Stream;
use holdfast_machines::time::Duration;

const STREAM: RaftGroupId = RaftGroupId(1);

/// A cluster of three with the stream `s`, and a client that gets confirms.
fn with_stream(limit: Option<(&str, FieldValue)>) -> (Cluster, Client) {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    let arguments: Vec<_> = limit.into_iter().chain([("x-queue-type", FieldValue::text("stream"))]).collect();
    expect_declared(&mut client, &mut cluster, "s", true, &arguments);
    client.confirm_select(&mut cluster);
    (cluster, client)
}

/// Publishes messages of 20 bytes, each in an entry of its own. Returns their bodies.
fn publish(client: &mut Client, cluster: &mut Cluster, count: u64) -> Vec<String> {
    let publish_one = |number: u64| {
        let body = format!("message {number:04}");
        client.publish(cluster, "s", &body);
        client.wait_confirmed(cluster, number);
        body
    };
    (1..=count).map(publish_one).collect()
}

fn stream(cluster: &Cluster, at: usize) -> Option<&Stream> {
    Some(cluster.member(at).host()?.machine(STREAM)?.queue()?.streams().next()?.1)
}

/// The bodies in a member's own replica.
fn bodies(cluster: &Cluster, at: usize) -> Vec<String> {
    let host = cluster.member(at).host().expect("it runs");
    let payloads = stream(cluster, at).expect("a replica").payloads_from(0);
    let messages =
        payloads.flat_map(|it| it.messages(&host.payload_now(STREAM, it.index).expect("warm")).expect("whole"));
    messages.map(|it| String::from_utf8_lossy(&it.message.body).into_owned()).collect()
}

fn wait_for_payloads(cluster: &mut Cluster, count: usize) {
    let has_them = |cluster: &Cluster, at| stream(cluster, at).is_some_and(|it| it.payloads_from(0).count() == count);
    cluster.wait("all replicas have the payloads", |cluster| (0..3).all(|at| has_them(cluster, at)));
}

/// Ten messages fill a chunk.
fn small_chunks() -> Option<(&'static str, FieldValue)> {
    Some(("x-max-length-bytes", FieldValue::I32(16 * 200)))
}

#[test]
fn closed_chunks_are_packed_on_all_replicas() {
    let (mut cluster, mut client) = with_stream(small_chunks());
    let published = publish(&mut client, &mut cluster, 31);
    wait_for_payloads(&mut cluster, 4);
    (0..3).for_each(|at| assert_eq!(bodies(&cluster, at), published));
    let other = (cluster.leader_of(STREAM).expect("led") + 1) % 3;
    let summary = queues(&mut cluster, other, Some("s")).remove(0).usage.and_then(|usage| usage.stream);
    assert_eq!(summary.map(|it| (it.first_offset, it.next_offset, it.messages, it.bytes)), Some((0, 31, 31, 620)));
}

#[test]
fn a_new_leader_packs_what_a_slow_disk_has_kept_the_last_one_from() {
    let (mut cluster, mut client) = with_stream(small_chunks());
    let mut published = publish(&mut client, &mut cluster, 10);
    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.restart(at, |_| {}));
    cluster.wait("all are back", |cluster| {
        cluster.leader_of(STREAM).is_some() && (0..3).all(|at| cluster.member(at).ready())
    });
    let leader = cluster.leader_of(STREAM).expect("just seen");
    cluster.slow_reader = Some((leader, Vec::new()));
    let mut client = cluster.client(0);
    client.confirm_select(&mut cluster);
    published.extend(publish(&mut client, &mut cluster, 11));
    assert_eq!(cluster.waiting_readings(), 1, "the first chunk is read on another thread");
    wait_for_payloads(&mut cluster, 21);
    cluster.lead(STREAM, (leader + 1) % 3);
    wait_for_payloads(&mut cluster, 3);
    cluster.go_on_reading();
    cluster.run(Duration::from_millis(200));
    (0..3).for_each(|at| assert_eq!(bodies(&cluster, at), published));
}

#[test]
fn an_idle_stream_follows_its_policy_and_drops_old_messages_under_a_new_leader() {
    let (mut cluster, mut client) = with_stream(Some(("x-max-age", FieldValue::text("2s"))));
    publish(&mut client, &mut cluster, 3);
    let definition = Arguments::from([("max-age", Value::string("6s"))]);
    let policy = NewPolicy { pattern: "s".into(), apply_to: ApplyTo::Streams, priority: 0, definition };
    let put = AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".into(), policy };
    assert_eq!(cluster.admin(0, put), Ok(AdminReply::Done));
    cluster.run(Duration::from_secs(1));
    cluster.lead(STREAM, (cluster.leader_of(STREAM).expect("led") + 1) % 3);
    cluster.run(Duration::from_secs(3));
    assert_eq!(bodies(&cluster, 0).len(), 3);
    wait_for_payloads(&mut cluster, 0);
}

#[test]
fn dead_letters_and_transactions_reach_a_stream() {
    let (mut cluster, _) = with_stream(None);
    let mut client = cluster.client(1);
    let arguments = [
        ("x-message-ttl", FieldValue::I32(0)),
        ("x-dead-letter-exchange", FieldValue::text("")),
        ("x-dead-letter-routing-key", FieldValue::text("s")),
    ];
    expect_declared(&mut client, &mut cluster, "q", true, &arguments);
    client.publish(&mut cluster, "q", "dead");
    wait_for_payloads(&mut cluster, 1);
    assert_eq!(client.call(&mut cluster, 1, Method::TxSelect {}), Method::TxSelectOk {});
    for (end, body) in [(Method::TxRollback {}, "dropped"), (Method::TxCommit {}, "committed")] {
        (0..2).for_each(|_| client.publish(&mut cluster, "s", body));
        client.call(&mut cluster, 1, end);
    }
    wait_for_payloads(&mut cluster, 2);
    assert_eq!(bodies(&cluster, 2), ["dead", "committed", "committed"]);
}
