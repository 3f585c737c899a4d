//! QoS 2 from a persistent MQTT session, interrupted at exact steps, which a real client cannot do.

use std::time::Duration;

use holdfast_engine::Protocol;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::{Machine, MachineVersion};

use crate::stomp_and_mqtt::{connect, exchange};
use crate::test_cluster::recovery::{plan, recover, set_policy};
use crate::test_cluster::{Client, Cluster, bind};

const CONNECT: &[u8] = b"\x10\x0d\0\x04MQTT\x04\0\0\0\0\x01c";
const PUBREC: [u8; 4] = [0x50, 2, 0, 9];
const PUBREL: [u8; 4] = [0x62, 2, 0, 9];
/// The group of the session's queue, which is declared after `q`.
const SESSION: RaftGroupId = RaftGroupId(2);
const SESSION_QUEUE: &str = "mqtt-subscription-cqos1";

fn first(body: u8) -> [u8; 8] {
    [0x34, 6, 0, 1, b't', 0, 9, body]
}

fn repeated(body: u8) -> [u8; 8] {
    [0x3c, 6, 0, 1, b't', 0, 9, body]
}

fn add_queue(cluster: &mut Cluster, at: usize, name: &str) {
    let mut client = cluster.client(at);
    client.declare(cluster, name);
    client.call(cluster, 1, bind(name, "amq.topic", "t"));
}

fn device(cluster: &mut Cluster, at: usize) -> Client {
    let mut client = connect(cluster, at, Protocol::Mqtt);
    assert!(matches!(exchange(cluster, &mut client, CONNECT)[..], [0x20, 2, _, 0]));
    client
}

#[test]
fn a_message_that_one_queue_had_when_its_member_died_is_in_each_queue_once() {
    let cluster = &mut Cluster::ready(5);
    add_queue(cluster, 0, "q");
    let mut client = cluster.client(0);
    client.declare_with_one_replica(cluster, "slow");
    client.call(cluster, 1, bind("slow", "amq.topic", "t"));
    let slow = cluster.leader_of(RaftGroupId(2)).unwrap();
    let (dying, other) = ((slow + 1) % 5, (slow + 2) % 5);
    cluster.kill(slow);
    cluster.run(Duration::from_secs(15));
    let publisher = &mut device(cluster, dying);
    assert!(exchange(cluster, publisher, &first(b'x')).is_empty());
    assert_eq!(cluster.queue_counts("q"), Some((1, 0)));
    cluster.kill(dying);
    cluster.restart(slow, |_| {});
    cluster.run(Duration::from_secs(15));

    let publisher = &mut device(cluster, other);
    assert_eq!(exchange(cluster, publisher, &repeated(b'x')), PUBREC);
    assert_eq!([cluster.take_all("q"), cluster.take_all("slow")], [["x"], ["x"]]);
    exchange(cluster, publisher, &PUBREL);
    assert_eq!(exchange(cluster, publisher, &repeated(b'x')), PUBREC);
    assert_eq!(cluster.take_all("q"), ["x"], "after PUBCOMP, even an equal message with DUP is a new one");
}

/// The client sends these bytes to a frozen member, gives up, and reconnects to another one.
fn reconnect_after(cluster: &mut Cluster, mut old: Client, unread: &[u8]) -> Client {
    cluster.stand_still(2);
    old.send_bytes(cluster, unread.to_vec().into());
    old.drop_connection(cluster);
    let mut new = connect(cluster, 0, Protocol::Mqtt);
    new.send_bytes(cluster, CONNECT.into());
    cluster.run(Duration::from_secs(4));
    assert_eq!(cluster.take_bytes(&new), [0x20, 2, 1, 0]);
    new
}

#[test]
fn a_connection_that_was_taken_over_opens_no_exchange() {
    let cluster = &mut Cluster::ready(3);
    add_queue(cluster, 0, "q");
    let old = device(cluster, 2);
    let publisher = &mut reconnect_after(cluster, old, &first(b'x'));
    assert_eq!(exchange(cluster, publisher, &repeated(b'x')), PUBREC);
    publisher.send_bytes(cluster, PUBREL.to_vec().into());
    cluster.go_on(2);
    cluster.run(Duration::from_secs(5));
    assert_eq!(cluster.take_all("q"), ["x"]);
    assert!(!publisher.is_closed(cluster));
}

#[test]
fn a_connection_that_was_taken_over_publishes_but_does_not_subscribe() {
    let cluster = &mut Cluster::ready(3);
    add_queue(cluster, 0, "q");
    let old = device(cluster, 2);
    let (subscribe, publish) = (b"\x82\x06\0\x01\0\x01s\0", b"\x30\x04\0\x01tx");
    reconnect_after(cluster, old, &[&publish[..], subscribe].concat());
    cluster.go_on(2);
    cluster.run(Duration::from_secs(5));
    assert_eq!(cluster.take_all("q"), ["x"]);
    assert_eq!(cluster.queue_counts(SESSION_QUEUE), None);
}

#[test]
fn a_connection_that_was_given_up_before_connack_leaves_the_session_alone() {
    let clean_start = b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01c";
    for late in [CONNECT, clean_start] {
        let cluster = &mut Cluster::ready(3);
        add_queue(cluster, 0, "q");
        let mut old = connect(cluster, 2, Protocol::Mqtt);
        let publisher = &mut device(cluster, 0);
        assert_eq!(exchange(cluster, publisher, &repeated(b'x')), PUBREC);
        exchange(cluster, publisher, &PUBREL);
        // Its bytes were delayed. The member sees them together with their end.
        cluster.stand_still(2);
        old.send_bytes(cluster, [late, &first(b'x')].concat().into());
        old.drop_connection(cluster);
        cluster.run(Duration::from_secs(4));
        cluster.go_on(2);
        cluster.run(Duration::from_secs(5));
        assert_eq!(cluster.take_all("q"), ["x"]);
        assert!(cluster.queue_counts(SESSION_QUEUE).is_some());
    }
}

#[test]
fn a_client_that_has_lost_its_state_loses_no_message() {
    let cluster = &mut Cluster::ready(1);
    add_queue(cluster, 0, "q");
    for packet in [first(b'a'), first(b'a'), first(b'b'), repeated(b'c'), repeated(b'c')] {
        let publisher = &mut device(cluster, 0);
        assert_eq!(exchange(cluster, publisher, &packet), PUBREC);
    }
    assert_eq!(cluster.take_all("q"), ["a", "b", "c"]);
    let publisher = &mut device(cluster, 0);
    for packet in [&b"\x34\x06\0\x01t\0\x08c"[..], &[0x62, 2, 0, 8], &first(b'c')] {
        exchange(cluster, publisher, packet);
    }
    assert_eq!(cluster.take_all("q"), ["c", "c"], "it has gone on without repeating the open exchange");
}

#[test]
fn after_a_forced_recovery_no_packet_id_is_open() {
    let cluster = &mut Cluster::ready(5);
    set_policy(cluster, 3, "when-synced");
    add_queue(cluster, 0, "q");
    let publisher = &mut device(cluster, 0);
    assert_eq!(exchange(cluster, publisher, &first(b'x')), PUBREC);
    assert_eq!(cluster.take_all("q"), ["x"]);
    let holders: Vec<usize> = (0..5).filter(|at| cluster.member(*at).host().unwrap().is_present(SESSION)).collect();
    holders[1..].iter().for_each(|at| cluster.kill(*at));
    cluster.run(Duration::from_secs(15));
    let at = cluster.leader_of(RaftGroupId::META).unwrap();
    let hash = plan(cluster, at, true).hash();
    recover(cluster, at, true, Some(hash)).unwrap();
    cluster.run(Duration::from_secs(15));
    let publisher = &mut device(cluster, at);
    assert_eq!(exchange(cluster, publisher, &repeated(b'x')), PUBREC);
    assert_eq!(cluster.take_all("q"), ["x"]);
}

#[test]
fn during_an_upgrade_nothing_of_the_new_version_is_written() {
    let cluster = &mut Cluster::ready_of(vec![MachineVersion::MQTT; 3]);
    cluster.restart_as(0, MachineVersion::NEWEST);
    cluster.run(Duration::from_secs(15));
    add_queue(cluster, 0, "q");
    for packet in [first(b'a'), repeated(b'a'), first(b'b')] {
        let publisher = &mut device(cluster, 0);
        assert_eq!(exchange(cluster, publisher, &packet), PUBREC);
    }
    assert_eq!(cluster.take_all("q"), ["a", "b"]);
    let version = |group| cluster.member(0).host().unwrap().machine(group).unwrap().version();
    assert_eq!([RaftGroupId(1), SESSION].map(version), [MachineVersion::MQTT; 2]);
}
