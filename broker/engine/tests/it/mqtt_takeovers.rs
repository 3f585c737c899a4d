//! Requests of an MQTT connection that reach the metadata group after its client has gone on at another member.

use std::time::Duration;

use holdfast_engine::Protocol;
use holdfast_machines::ids::RaftGroupId;

use crate::stomp_and_mqtt::{connect, exchange};
use crate::test_cluster::{Client, Cluster};

const RESUME: &[u8] = b"\x10\x0d\0\x04MQTT\x04\0\0\0\0\x01c";
const CLEAN_START: &[u8] = b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01c";
/// In MQTT 5, a session without an expiry ends with its connection.
const RESUME_WITHOUT_EXPIRY: &[u8] = b"\x10\x0e\0\x04MQTT\x05\0\0\0\0\0\x01c";
const SUBSCRIBE: &[u8] = b"\x82\x06\0\x01\0\x01t\x01";
const UNSUBSCRIBE: &[u8] = b"\xa2\x05\0\x02\0\x01t";
const SESSION_QUEUE: &str = "mqtt-subscription-cqos1";

fn cluster() -> Cluster {
    let mut cluster = Cluster::ready(3);
    cluster.lead(RaftGroupId::META, 0);
    cluster
}

fn subscriber(cluster: &mut Cluster, at: usize) -> Client {
    let mut client = connect(cluster, at, Protocol::Mqtt);
    client.send_bytes(cluster, [RESUME, SUBSCRIBE].concat().into());
    cluster.run(Duration::from_secs(5));
    let responses = cluster.take_bytes(&client);
    assert!(matches!(responses[..], [0x20, 2, _, 0, 0x90, 3, 0, 1, 1]), "{responses:?}");
    client
}

fn publish(cluster: &mut Cluster, body: &str) {
    let mut client = cluster.client(0);
    client.confirm_select(cluster);
    client.publish_to(cluster, "amq.topic", "t", false, body);
    client.wait_confirmed(cluster, 1);
}

/// Member 2 handles the packet, but what it sends is delayed until the client has subscribed at member 0.
fn expect_session_to_survive(cluster: &mut Cluster, mut old: Client, late: &[u8]) {
    cluster.stopped.extend([(2, 0), (2, 1)]);
    old.send_bytes(cluster, late.to_vec().into());
    cluster.settle();
    subscriber(cluster, 0).drop_connection(cluster);
    publish(cluster, "before");
    (0..2).for_each(|to| cluster.let_through(2, to));
    cluster.run(Duration::from_secs(5));
    old.drop_connection(cluster);
    cluster.run(Duration::from_secs(5));
    publish(cluster, "after");
    assert_eq!(cluster.queue_counts(SESSION_QUEUE), Some((2, 0)));
}

#[test]
fn a_late_clean_start_keeps_the_session_of_a_later_connection() {
    let cluster = &mut cluster();
    let old = connect(cluster, 2, Protocol::Mqtt);
    expect_session_to_survive(cluster, old, CLEAN_START);

    let new = &mut connect(cluster, 2, Protocol::Mqtt);
    assert_eq!(exchange(cluster, new, CLEAN_START), [0x20, 2, 0, 0]);
    assert_eq!(cluster.queue_counts(SESSION_QUEUE), None, "a clean start that is not late clears it");
}

#[test]
fn a_late_connect_does_not_shorten_the_session_of_a_later_connection() {
    let cluster = &mut cluster();
    let old = connect(cluster, 2, Protocol::Mqtt);
    expect_session_to_survive(cluster, old, RESUME_WITHOUT_EXPIRY);
}

#[test]
fn a_late_unsubscribe_keeps_a_renewed_subscription() {
    let cluster = &mut cluster();
    subscriber(cluster, 0).drop_connection(cluster);
    let old = subscriber(cluster, 2);
    expect_session_to_survive(cluster, old, UNSUBSCRIBE);
}
