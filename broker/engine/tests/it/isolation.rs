//! A member loses its peers, but not its clients.

use bytes::Bytes;
use holdfast_amqp_codec::{Method, PROTOCOL_HEADER};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_engine::{Input, Protocol};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

use crate::stomp_and_mqtt::{connect, exchange};
use crate::test_cluster::{Client, Cluster, declare};

const LONG: Duration = Duration::from_secs(40);

fn cut_off(cluster: &mut Cluster, members: &[usize]) {
    for other in (0..cluster.size()).filter(|other| !members.contains(other)) {
        members.iter().for_each(|member| cluster.cut(*member, other));
    }
}

fn is_sent_away(method: Option<Method>) -> bool {
    matches!(method, Some(Method::ConnectionClose { reply_code: 320, reply_text, .. }) if reply_text.as_str().contains("cut off"))
}

/// A client of the first member, with a message in an exclusive queue.
fn with_exclusive_queue(cluster: &mut Cluster) -> Client {
    let mut client = cluster.client(0);
    assert!(matches!(client.call(cluster, 1, declare("mine", false, true)), Method::QueueDeclareOk { .. }));
    client.confirm_select(cluster);
    client.append(cluster, "mine", 0..1);
    client
}

fn begin_login(cluster: &mut Cluster) -> Client {
    let mut client = cluster.connect(0);
    client.send_bytes(cluster, Bytes::from_static(&PROTOCOL_HEADER));
    client
}

/// Regression: the clients waited for ever, and got heartbeats meanwhile.
#[test]
fn clients_are_closed_once_the_majority_has_ended_their_sessions() {
    for (size, minority) in [(3, &[0][..]), (4, &[0, 3]), (5, &[0, 1])] {
        for leader in [0, 2] {
            let mut cluster = Cluster::ready(size);
            let mut client = with_exclusive_queue(&mut cluster);
            cluster.lead(RaftGroupId::META, leader);
            cut_off(&mut cluster, minority);
            assert_eq!(client.method_within(&mut cluster, Duration::from_secs(12)), None);
            let is_declared_dead = |event: &String| event.contains("member m0 has been silent for 10 s");
            assert!(cluster.events.iter().any(is_declared_dead), "{size} members: {:#?}", cluster.events);
            assert!(is_sent_away(client.method_within(&mut cluster, Duration::from_secs(1))), "{size} members");
        }
    }
}

#[test]
fn new_clients_are_refused_before_their_login_until_the_peers_are_back() {
    let mut cluster = Cluster::ready(3);
    cut_off(&mut cluster, &[0]);
    cluster.run(Duration::from_secs(5));
    let mut early = begin_login(&mut cluster);
    assert_eq!(early.method_within(&mut cluster, Duration::from_secs(6)), None, "its login would be interrupted");
    assert!(is_sent_away(early.method_within(&mut cluster, Duration::from_secs(2))));
    assert!(is_sent_away(begin_login(&mut cluster).method_within(&mut cluster, Duration::ZERO)));
    assert!(matches!(cluster.admin(0, AdminAction::Groups { limit: 1 }), Ok(AdminReply::Groups(_))));
    cluster.repair();
    cluster.wait("it has a lease", |cluster| cluster.member(0).has_lease());
    cluster.client(0).declare(&mut cluster, "served");
}

#[test]
fn clients_of_other_protocols_get_no_failed_login() {
    let mut cluster = Cluster::ready(3);
    let mqtt_5_login = b"\x10\x0e\0\x04MQTT\x05\x02\0\0\0\0\x01c";
    let mut stomp = connect(&mut cluster, 0, Protocol::Stomp);
    assert!(exchange(&mut cluster, &mut stomp, b"CONNECT\n\n\0").starts_with(b"CONNECTED"));
    let mut mqtt = connect(&mut cluster, 0, Protocol::Mqtt);
    assert_eq!(exchange(&mut cluster, &mut mqtt, mqtt_5_login)[0], 0x20);
    cut_off(&mut cluster, &[0]);
    cluster.run(Duration::from_secs(14));
    let is_error = |bytes: &[u8]| bytes.starts_with(b"ERROR") && String::from_utf8_lossy(bytes).contains("cut off");
    assert!(is_error(&cluster.take_bytes(&stomp)) && stomp.is_closed(&cluster));
    assert!(cluster.take_bytes(&mqtt).starts_with(&[0xe0]) && mqtt.is_closed(&cluster));

    let first_bytes: [(Option<Protocol>, &[u8]); 5] = [
        (Some(Protocol::Stomp), b"CONNECT\n\n\0"),
        (Some(Protocol::Mqtt), mqtt_5_login),
        (Some(Protocol::OpenWire), b"\0\0\0\x0e\x01ActiveMQ\0\0\0\x0c\0"),
        (Some(Protocol::Kafka), b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\xff\xff"),
        (None, b"AMQP\x03\x01\0\0"),
    ];
    for (protocol, bytes) in first_bytes {
        let mut client = match protocol {
            Some(protocol) => connect(&mut cluster, 0, protocol),
            None => cluster.connect(0),
        };
        client.send_bytes(&mut cluster, Bytes::from_static(bytes));
        cluster.run(Duration::from_millis(200));
        let response = cluster.take_bytes(&client);
        let is_expected = if protocol == Some(Protocol::Stomp) { is_error(&response) } else { response.is_empty() };
        assert!(is_expected && client.is_closed(&cluster), "{protocol:?}: {response:?}");
    }
}

#[test]
fn a_short_partition_closes_nobody() {
    let mut cluster = Cluster::ready(3);
    let mut client = with_exclusive_queue(&mut cluster);
    for _ in 0..3 {
        cut_off(&mut cluster, &[0]);
        cluster.run(Duration::from_secs(6));
        let mut newcomer = begin_login(&mut cluster);
        cluster.repair();
        assert!(matches!(newcomer.method(&mut cluster).1, Method::ConnectionStart { .. }));
        cluster.run(Duration::from_secs(2));
    }
    assert!(client.get(&mut cluster, "mine").is_some());
}

/// On Kubernetes, the address of a pod that has shut down goes silent.
fn shut_down(cluster: &mut Cluster, at: usize) {
    cluster.input(at, Input::Shutdown);
    cluster.wait("it has exited", |cluster| cluster.exits.iter().any(|(member, ..)| *member == at));
    cluster.lose_power(at);
}

#[test]
fn clients_keep_their_transient_queues_while_the_peers_can_have_no_quorum() {
    type End = fn(&mut Cluster, usize);
    let cases: [&[End]; 5] = [
        &[Cluster::kill, Cluster::kill],
        &[shut_down, shut_down],
        &[Cluster::kill, Cluster::lose_power],
        &[Cluster::lose_power, shut_down],
        &[Cluster::lose_power],
    ];
    for (number, ends) in cases.into_iter().enumerate() {
        let mut cluster = Cluster::ready(1 + ends.len());
        let mut client = with_exclusive_queue(&mut cluster);
        (1..).zip(ends).for_each(|(at, end)| end(&mut cluster, at));
        assert_eq!(client.method_within(&mut cluster, LONG), None, "case {number}");
        cluster.reset_links();
        (1..=ends.len()).for_each(|at| cluster.restart(at, |_| ()));
        assert!(client.get(&mut cluster, "mine").is_some(), "case {number}");
    }
}
