//! A full disk blocks only what it would have to store. Member 2 has that disk, and the only replica of the queue `full`.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::{Input, Protocol};
use holdfast_journal::{MaintenanceReport, Space};
use holdfast_machines::MachineVersion;
use holdfast_machines::meta::Component;
use serde_json::json;

use crate::flow_control::{disk, is_paused};
use crate::stomp_and_mqtt;
use crate::test_cluster::{Cluster, bind, declare};

fn with_full_disk(mut cluster: Cluster) -> Cluster {
    for (at, queue) in [(0, "free"), (2, "full")] {
        let mut client = cluster.client(at);
        client.declare_with_one_replica(&mut cluster, queue);
        client.call(&mut cluster, 1, bind(queue, "amq.fanout", ""));
        client.call(&mut cluster, 1, bind(queue, "amq.topic", queue));
    }
    disk(&mut cluster, 2, true);
    cluster
}

/// Its messages expire at once, and go to both queues. It is only on this member.
fn declare_expiring(cluster: &mut Cluster, at: usize, is_durable: bool) {
    let mut method = declare("expiring", is_durable, false);
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        let all = [("x-message-ttl", FieldValue::I64(1)), ("x-dead-letter-exchange", FieldValue::text("amq.fanout"))];
        let alone = is_durable.then_some(("x-quorum-initial-group-size", FieldValue::I64(1)));
        *arguments = FieldTable::from_entries(all.into_iter().chain(alone)).expect("short names");
    }
    assert!(matches!(cluster.client(at).call(cluster, 1, method), Method::QueueDeclareOk { .. }));
}

fn count(cluster: &mut Cluster, queue: &str) -> u32 {
    cluster.queue_counts(queue).expect("a queue").0
}

#[test]
fn a_publisher_waits_only_if_one_of_its_queues_is_on_the_full_disk() {
    let cluster = &mut with_full_disk(Cluster::ready(3));
    cluster.client(2).call(cluster, 1, declare("transient", false, false));
    declare_expiring(cluster, 0, false);
    let table = [
        ("", "free", false),
        ("", "nowhere", false),
        ("", "transient", false),
        ("", "full", true),
        ("amq.fanout", "", true),
        ("", "expiring", true),
    ];
    let mut clients = Vec::new();
    for (exchange, key, waits) in table {
        for (gateway, in_transaction) in [(1, false), (2, false), (1, true)] {
            let mut client = cluster.client(gateway);
            if in_transaction {
                client.call(cluster, 1, Method::TxSelect {});
            }
            client.publish_to(cluster, exchange, key, false, "m");
            cluster.settle();
            clients.push((client, waits, format!("{exchange} {key} at {gateway}, {in_transaction}")));
        }
    }
    for is_full in [true, false] {
        disk(cluster, 2, is_full);
        cluster.run_s(2);
        clients.iter().for_each(|(it, waits, row)| assert_eq!(is_paused(cluster, it), *waits && is_full, "{row}"));
    }
}

#[test]
fn a_publisher_goes_on_once_its_queue_has_left_the_full_disk() {
    let cluster = &mut with_full_disk(Cluster::ready(3));
    (0..2).for_each(|at| disk(cluster, at, false));
    let mut client = cluster.client(1);
    client.publish(cluster, "full", "first");
    cluster.run_s(2);
    client.publish(cluster, "full", "second");
    assert_eq!(count(cluster, "full"), 1);
    cluster.run_s(45);
    assert!(cluster.member(2).metrics().disk_alarm);
    assert_eq!(cluster.take_all("full"), ["first", "second"]);
}

#[test]
fn dead_letters_wait_in_their_queue_and_keep_their_order() {
    let cluster = &mut with_full_disk(Cluster::ready(3));
    declare_expiring(cluster, 1, true);
    let (mut client, bodies) = (cluster.client(0), Vec::from_iter((0..100).map(|number| number.to_string())));
    client.confirm_select(cluster);
    bodies.iter().for_each(|body| client.publish(cluster, "expiring", body));
    client.wait_confirmed(cluster, 100);
    cluster.run_s(3);
    assert_eq!([count(cluster, "free"), count(cluster, "full")], [100, 0]);
    assert_eq!(cluster.logged("a disk alarm blocks queue 'full'"), 1);
    cluster.kill(1);
    cluster.restart(1, |_| {});
    cluster.run_s(5);
    assert_eq!([count(cluster, "free"), count(cluster, "full")], [100, 0]);
    disk(cluster, 2, false);
    cluster.run_s(3);
    assert_eq!(cluster.take_all("full"), bodies);
}

#[test]
fn new_dead_letters_do_not_overtake_those_that_waited_for_the_disk() {
    for (strategy, restarts) in [("at-most-once", false), ("at-most-once", true), ("at-least-once", true)] {
        let cluster = &mut with_full_disk(Cluster::ready(3));
        let mut method = declare("expiring", true, false);
        if let Method::QueueDeclare { arguments, .. } = &mut method {
            let all = [
                ("x-message-ttl", FieldValue::I64(1)),
                ("x-dead-letter-exchange", FieldValue::text("amq.fanout")),
                ("x-dead-letter-strategy", FieldValue::text(strategy)),
                ("x-quorum-initial-group-size", FieldValue::I64(1)),
            ];
            *arguments = FieldTable::from_entries(all).expect("short names");
        }
        assert!(matches!(cluster.client(1).call(cluster, 1, method), Method::QueueDeclareOk { .. }));
        let (mut client, bodies) = (cluster.client(0), Vec::from_iter((0..1205).map(|number| number.to_string())));
        // The last five are too few to be parked.
        for burst in bodies.chunks(1200) {
            burst.iter().for_each(|body| client.publish(cluster, "expiring", body));
            cluster.run_s(3);
        }
        if restarts {
            cluster.kill(1);
        }
        disk(cluster, 2, false);
        if restarts {
            cluster.restart(1, |_| {});
        }
        cluster.run_s(10);
        assert!(cluster.take_all("full") == bodies, "{strategy}");
    }
}

#[test]
fn dead_letters_that_are_on_the_full_disk_already_do_not_wait() {
    let cluster = &mut with_full_disk(Cluster::ready(3));
    disk(cluster, 2, false);
    declare_expiring(cluster, 2, true);
    disk(cluster, 2, true);
    cluster.client(0).publish(cluster, "expiring", "m");
    cluster.run_s(2);
    assert_eq!(count(cluster, "full"), 1);
}

#[test]
fn dead_letters_on_the_full_disk_take_only_its_spare_space() {
    const LIMIT_KIB: u64 = 1000;
    fn run_with_free(cluster: &mut Cluster, free_kib: u64, seconds: u64) {
        let (free_bytes, limit_bytes) = (free_kib << 10, LIMIT_KIB << 10);
        let space = Space { total_bytes: 1 << 30, free_bytes, limit_bytes, low: true, ..Space::default() };
        cluster.input(0, Input::Maintenance(MaintenanceReport { space: Some(space), ..MaintenanceReport::default() }));
        cluster.run_s(seconds);
    }
    let cluster = &mut Cluster::ready(1);
    let mut client = cluster.client(0);
    client.declare_with_one_replica(cluster, "target");
    client.call(cluster, 1, bind("target", "amq.fanout", ""));
    let mut method = declare("expiring", true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        let all =
            [("x-message-ttl", FieldValue::I64(5000)), ("x-dead-letter-exchange", FieldValue::text("amq.fanout"))];
        *arguments = FieldTable::from_entries(all).expect("short names");
    }
    client.call(cluster, 1, method);
    let bodies = Vec::from_iter((0..200).map(|number| format!("{number:10240}")));
    client.confirm_select(cluster);
    bodies.iter().for_each(|body| client.publish(cluster, "expiring", body));
    client.wait_confirmed(cluster, 200);

    run_with_free(cluster, 250, 10);
    assert!((1..=4).contains(&count(cluster, "target")), "only a few letters use the last quarter of the limit");

    run_with_free(cluster, 650, 10);
    let mut taken = cluster.take_all("target");
    assert!((1..=40).contains(&taken.len()), "{} letters went to a queue that nobody consumes", taken.len());

    for _ in 0..20 {
        cluster.run_s(1);
        taken.extend(cluster.take_all("target"));
    }
    assert!(taken == bodies, "a consumer gets all in order, but has {}", taken.len());
    assert_eq!(cluster.logged("a disk alarm blocks queue 'target'"), 1);
}

#[test]
fn stomp_and_mqtt_publishers_wait_likewise() {
    const MQTT: &[u8] = b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01c";
    const STOMP: &[u8] = b"CONNECT\n\n\0";
    let table: [(Protocol, &[u8], &[u8], u32); 5] = [
        (Protocol::Stomp, STOMP, b"SEND\ndestination:/topic/free\n\nx\0", 2),
        (Protocol::Stomp, STOMP, b"SEND\ndestination:/topic/full\n\nx\0", 1),
        (Protocol::Mqtt, MQTT, b"\x30\x07\0\x04freex", 2),
        (Protocol::Mqtt, MQTT, b"\x30\x07\0\x04fullx", 1),
        // All three members store retained messages.
        (Protocol::Mqtt, MQTT, b"\x31\x07\0\x04freex", 1),
    ];
    for (protocol, login, publish, stored) in table {
        let cluster = &mut with_full_disk(Cluster::ready(3));
        let client = &mut stomp_and_mqtt::connect(cluster, 1, protocol);
        [login, publish, publish].into_iter().for_each(|bytes| _ = stomp_and_mqtt::exchange(cluster, client, bytes));
        assert_eq!(count(cluster, "free") + count(cluster, "full"), stored, "{}", publish.escape_ascii());
        disk(cluster, 2, false);
        assert_eq!(count(cluster, "free") + count(cluster, "full"), 2, "{}", publish.escape_ascii());
    }
}

#[test]
fn a_shovel_waits_only_for_the_disks_of_its_destination() {
    for (destination, stored) in [("free", 3), ("full", 1)] {
        let cluster = &mut with_full_disk(Cluster::ready(3));
        let mut client = cluster.client(1);
        client.declare_with_one_replica(cluster, "source");
        let shovel =
            json!({ "src-uri": "amqp://", "src-queue": "source", "dest-uri": "amqp://", "dest-queue": destination });
        cluster.put_link(Component::Shovel, "s", shovel);
        for body in ["1", "2", "3"] {
            client.publish(cluster, "source", body);
            cluster.run_s(2);
        }
        assert_eq!(count(cluster, destination), stored);
        disk(cluster, 2, false);
        assert_eq!(cluster.take_all(destination), ["1", "2", "3"]);
    }
}

#[test]
fn all_publishers_wait_beside_an_earlier_release() {
    let builds = vec![MachineVersion(11), MachineVersion::NEWEST, MachineVersion::NEWEST];
    let cluster = &mut with_full_disk(Cluster::ready_of(builds));
    let mut client = cluster.client(1);
    client.publish(cluster, "free", "m");
    cluster.run_s(2);
    assert!(is_paused(cluster, &client));
}
