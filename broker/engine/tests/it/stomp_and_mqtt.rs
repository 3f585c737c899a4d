//! STOMP and MQTT, byte by byte. `tests/clients` has the cases with real clients.

use std::time::Duration;

use holdfast_amqp_codec::Method;
use holdfast_engine::{Budgets, Protocol};
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;

pub use crate::test_cluster::listeners::{connect, connect_under};
use crate::test_cluster::{Client, Cluster, bind};

pub fn exchange(cluster: &mut Cluster, client: &mut Client, bytes: &[u8]) -> Vec<u8> {
    bytes.chunks(1).for_each(|byte| client.send_bytes(cluster, byte.to_vec().into()));
    cluster.run(Duration::from_secs(2));
    cluster.take_bytes(client)
}

#[test]
fn a_receipt_needs_a_majority() {
    let cluster = &mut Cluster::ready(3);
    let client = &mut connect(cluster, 0, Protocol::Stomp);
    assert!(exchange(cluster, client, b"CONNECT\r\n\r\n\0").starts_with(b"CONNECTED"));
    let send = b"SEND\ndestination:/queue/q\nreceipt:r\n\nx\0";
    assert!(exchange(cluster, client, send).starts_with(b"RECEIPT"));
    (1..3).for_each(|at| cluster.kill(at));
    assert!(!exchange(cluster, client, send).starts_with(b"RECEIPT"));
}

#[test]
fn a_virtual_topics_queue_is_ready_only_once_every_member_routes_to_it() {
    let queue = "Consumer.A.VirtualTopic.t";
    let cluster = &mut Cluster::ready(3);
    cluster.reconfigure(|live| live.activemq_compatibility = true);
    cluster.lead(RaftGroupId::META, 0);
    cluster.client(0).declare(cluster, queue);
    cluster.lead(RaftGroupId(1), 0);
    let mut clients = [0, 1].map(|at| connect(cluster, at, Protocol::Stomp));
    for client in &mut clients {
        assert!(exchange(cluster, client, b"CONNECT\n\n\0").starts_with(b"CONNECTED"));
    }
    cluster.stand_still(2);
    cluster.client(0).send(cluster, 1, bind(queue, "amq.topic", "VirtualTopic.t"));
    for client in &mut clients {
        client.send_bytes(cluster, format!("SUBSCRIBE\ndestination:/queue/{queue}\nid:s\nreceipt:r\n\n\0").into());
        cluster.run(Duration::from_millis(500));
        assert_eq!(cluster.take_bytes(client), b"");
    }
    cluster.run(Duration::from_secs(3));
    assert!(clients.iter().all(|client| cluster.take_bytes(client).starts_with(b"RECEIPT")));
}

#[test]
fn qos_2_exchanges_continue_on_other_members() {
    let cluster = &mut Cluster::ready(3);
    let login = b"\x10\x0d\0\x04MQTT\x04\0\0\0\0\x01c";
    let first = &mut connect(cluster, 2, Protocol::Mqtt);
    assert_eq!(exchange(cluster, first, login), [0x20, 2, 0, 0]);
    assert_eq!(exchange(cluster, first, b"\x82\x06\0\x01\0\x01t\x02"), [0x90, 3, 0, 1, 2]);
    let got = exchange(cluster, first, b"\x34\x06\0\x01t\0\x09x");
    let &[.., high, low, _] = got.windows(8).find(|it| it[0] == 0x34).unwrap() else { unreachable!() };
    cluster.kill(2);
    cluster.run(Duration::from_secs(5));

    let second = &mut connect(cluster, 1, Protocol::Mqtt);
    let mut got = exchange(cluster, second, login);
    cluster.run(Duration::from_secs(15));
    got.extend(cluster.take_bytes(second));
    assert_eq!(got, [0x20, 2, 1, 0, 0x3c, 6, 0, 1, b't', high, low, b'x'], "the same packet id");
    assert_eq!(exchange(cluster, second, b"\x3c\x06\0\x01t\0\x09x"), [0x50, 2, 0, 9], "no second message");
    assert_eq!(exchange(cluster, second, &[0x50, 2, high, low]), [0x62, 2, high, low]);

    let third = &mut connect(cluster, 0, Protocol::Mqtt);
    assert_eq!(exchange(cluster, third, login), [0x20, 2, 1, 0, 0x62, 2, high, low], "only the release is repeated");
    assert!(second.is_closed(cluster));
}

#[test]
fn retained_messages_are_stored_together() {
    let cluster = &mut Cluster::ready(3);
    let client = &mut connect(cluster, 0, Protocol::Mqtt);
    exchange(cluster, client, b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01c");
    let publishes: Vec<u8> =
        (1..=200).flat_map(|id| [0x33, 7, 0, 2, b'a' + id / 16, b'a' + id % 16, 0, id, 1]).collect();
    client.send_bytes(cluster, publishes.into());
    assert_eq!(exchange(cluster, client, b""), (1..=200).flat_map(|id| [0x40, 2, 0, id]).collect::<Vec<u8>>());
    let retained = cluster.member(0).host().unwrap().machine(RaftGroupId(1)).unwrap();
    assert_eq!(retained.records(), 200);
    assert!(retained.live_indexes().len() <= 3, "each log entry costs a write to disk");
}

#[test]
fn an_idle_subscriber_gets_the_uptime_again() {
    let cluster = &mut Cluster::ready(1);
    let client = &mut connect(cluster, 0, Protocol::Mqtt);
    exchange(cluster, client, b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01c\x82\x0b\0\x01\0\x06$SYS/#\0");
    cluster.run(Duration::from_secs(25));
    let got = String::from_utf8_lossy(&cluster.take_bytes(client)).into_owned();
    assert_eq!((got.matches("$SYS/").count(), got.matches(" seconds").count()), (2, 2), "{got:?}");
}

#[test]
fn a_slow_clean_session_ends_when_it_blocks_publishers() {
    let cluster = &mut Cluster::ready_with(1, Budgets { transient_bytes: 24 << 20, ..Budgets::default() });
    let slow = &mut connect(cluster, 0, Protocol::Mqtt);
    exchange(cluster, slow, b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01c\x82\x06\0\x01\0\x01t\x01");
    let mut publisher = cluster.client(0);
    publisher.confirm_select(cluster);
    for _ in 0..500 {
        publisher.publish_to(cluster, "amq.topic", "t", false, &"x".repeat(60_000));
        cluster.run(Duration::from_millis(10));
    }
    cluster.run(Duration::from_secs(2));
    assert!(publisher.methods(cluster).iter().any(|it| matches!(it, Method::BasicAck { delivery_tag: 500, .. })));
    assert!(slow.is_closed(cluster));
    assert_eq!(cluster.logged("memory for transient queues is full"), 1);
}
