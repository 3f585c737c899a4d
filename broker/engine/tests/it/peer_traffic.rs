//! How often a message travels between members: deliveries from the local replica, compression, and packs.

use std::ops::{Range, RangeInclusive};

use crate::test_cluster::streams::from;
use crate::test_cluster::{Client, Cluster, declare, exchange};
use holdfast_amqp_codec::{FieldValue, Method};
use holdfast_engine::{Budgets, Compression, TrafficSavings};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const GROUP: RaftGroupId = RaftGroupId(1);
const LEADER: usize = 0;
const GATEWAY: usize = 1;
const THIRD: usize = 2;
const BODY_BYTES: usize = 8 << 10;

fn body(number: u64) -> String {
    format!("{:BODY_BYTES$}", format!("<{number}>"))
}

fn with_queue(mut cluster: Cluster) -> Cluster {
    cluster.client(LEADER).declare(&mut cluster, "q");
    cluster.lead(GROUP, LEADER);
    cluster
}

/// Ten messages fill a chunk.
fn with_stream(mut cluster: Cluster) -> Cluster {
    cluster.stream("q", &[("x-max-length-bytes", FieldValue::I32(16 * 10 * (BODY_BYTES as i32 + 100)))]);
    cluster.lead(GROUP, LEADER);
    cluster
}

fn compressing(mut cluster: Cluster, members: Range<usize>) -> Cluster {
    cluster.compression = Compression::Zstd;
    for at in members {
        cluster.kill(at);
        cluster.restart(at, |_| {});
        cluster.wait("it is ready again", |cluster| cluster.member(at).ready());
    }
    cluster.run(Duration::from_secs(1));
    cluster
}

/// Each message gets an entry of its own.
fn publish(cluster: &mut Cluster, at: usize, numbers: RangeInclusive<u64>) {
    let mut publisher = cluster.client(at);
    publisher.confirm_select(cluster);
    for (tag, number) in (1..).zip(numbers) {
        publisher.publish(cluster, "q", &body(number));
        publisher.wait_confirmed(cluster, tag);
    }
}

fn consumer(cluster: &mut Cluster, at: usize) -> Client {
    let mut consumer = cluster.client(at);
    consumer.consume(cluster, "q", "c", false);
    consumer
}

/// No message may wait for a request that is repeated after a timeout.
fn expect(consumer: &mut Client, cluster: &mut Cluster, numbers: RangeInclusive<u64>) {
    for number in numbers {
        let (before, received) = (cluster.now, consumer.receive(cluster));
        assert!(received.body == body(number) && !received.redelivered, "{number}: {}", received.body.trim());
        assert!(cluster.now.since(before) < Duration::from_millis(100), "{number}");
    }
}

fn savings(cluster: &Cluster, at: usize) -> TrafficSavings {
    cluster.member(at).counters().savings
}

/// How often each of so many bodies has travelled during `load`, rounded.
fn trips(cluster: &mut Cluster, bodies: u64, load: impl FnOnce(&mut Cluster)) -> u64 {
    let sent = |cluster: &Cluster| {
        (0..3).flat_map(|at| cluster.member(at).peer_traffic()).map(|it| it.sent_bytes).sum::<u64>()
    };
    let (before, once) = (sent(cluster), bodies * BODY_BYTES as u64);
    load(cluster);
    (sent(cluster) - before + once / 2) / once
}

fn trips_between(cluster: &mut Cluster, publisher: usize, gateway: usize) -> u64 {
    let mut consumer = consumer(cluster, gateway);
    trips(cluster, 50, |cluster| {
        publish(cluster, publisher, 1..=50);
        expect(&mut consumer, cluster, 1..=50);
    })
}

#[test]
fn traffic_is_counted_for_each_peer_with_its_zone() {
    let mut cluster = with_queue(Cluster::ready(3));
    publish(&mut cluster, GATEWAY, 1..=20);
    let traffic = cluster.member(GATEWAY).peer_traffic();
    let seen: Vec<_> = traffic
        .iter()
        .map(|it| (&*it.peer, &*it.from_zone, &*it.to_zone, it.sent_bytes / (20 * BODY_BYTES as u64)))
        .collect();
    assert_eq!(seen, [("m0", "zone-1", "zone-0", 1), ("m2", "zone-1", "zone-2", 0)]);
}

#[test]
fn a_consumer_at_a_follower_adds_no_trip() {
    for (publisher, gateway, expected) in [(LEADER, LEADER, 2), (LEADER, GATEWAY, 2), (THIRD, GATEWAY, 3)] {
        let mut cluster = with_queue(Cluster::ready(3));
        assert_eq!(trips_between(&mut cluster, publisher, gateway), expected);
        assert_eq!(savings(&cluster, gateway).local_delivery_misses, 0);
    }
}

#[test]
fn a_gateway_without_a_replica_gets_the_messages_unasked() {
    let mut cluster = Cluster::ready(3);
    cluster.client(LEADER).declare_with_one_replica(&mut cluster, "q");
    assert_eq!(trips_between(&mut cluster, LEADER, GATEWAY), 1);
    assert_eq!(savings(&cluster, GATEWAY), TrafficSavings::default());
}

#[test]
fn a_backlog_in_a_compacted_log_comes_from_the_local_replica() {
    let mut cluster = with_queue(Cluster::ready(3));
    publish(&mut cluster, LEADER, 1..=250);
    cluster.run(Duration::from_secs(1));
    assert!(cluster.member(GATEWAY).metrics().raft.snapshot >= 100);
    assert_eq!(trips(&mut cluster, 250, |cluster| expect(&mut consumer(cluster, GATEWAY), cluster, 1..=250)), 0);
}

#[test]
fn a_follower_with_a_consumer_keeps_the_backlog_in_memory() {
    let mut cluster = with_queue(Cluster::ready(3));
    cluster.disk(GATEWAY).cool_down();
    let mut consumer = cluster.client(GATEWAY);
    consumer.qos(&mut cluster, 1);
    consumer.consume(&mut cluster, "q", "c", false);
    publish(&mut cluster, LEADER, 1..=80);
    expect(&mut consumer, &mut cluster, 1..=1);
    consumer.ack(&mut cluster, 1, false);
    expect(&mut consumer, &mut cluster, 2..=2);
    assert_eq!(savings(&cluster, GATEWAY).local_delivery_misses, 0);
}

#[test]
fn a_stalled_disk_at_the_gateway_delays_no_delivery() {
    let mut cluster = with_queue(Cluster::ready(3));
    let mut consumer = consumer(&mut cluster, GATEWAY);
    cluster.stall_disk(GATEWAY);
    publish(&mut cluster, LEADER, 1..=150);
    expect(&mut consumer, &mut cluster, 1..=150);
    let savings = savings(&cluster, GATEWAY);
    assert!(savings.local_delivery_bytes > 0 && savings.local_delivery_misses == 0, "{savings:?}");
}

/// The references come unasked, or in the answer to a request for the deliveries that a slow client had no capacity
/// for.
#[test]
fn what_is_cold_damaged_or_different_comes_from_the_leader_in_order() {
    let faults: [fn(&Cluster); 3] = [
        |cluster| cluster.disk(GATEWAY).cool_down(),
        |cluster| drop(cluster.disk(GATEWAY).rot("<20>")),
        |cluster| cluster.disk(GATEWAY).falsify("<20>"),
    ];
    for (fault, is_slow) in faults.into_iter().flat_map(|fault| [(fault, false), (fault, true)]) {
        let small = Budgets { client_backlog_bytes: 50_000, ..Budgets::default() };
        let mut cluster = with_queue(Cluster::ready_with(3, if is_slow { small } else { Budgets::default() }));
        publish(&mut cluster, LEADER, 1..=90);
        cluster.slow_reader = Some((GATEWAY, Vec::new()));
        let mut consumer = cluster.client(GATEWAY);
        if is_slow {
            cluster.stalled.push(consumer.conn);
        } else {
            fault(&cluster);
        }
        consumer.consume(&mut cluster, "q", "c", false);
        if is_slow {
            cluster.run(Duration::from_millis(100));
            assert!(cluster.member(GATEWAY).counters().delivered < 19);
            fault(&cluster);
            cluster.unstall(&consumer);
        }
        expect(&mut consumer, &mut cluster, 1..=90);
        consumer.expect_silence(&mut cluster);
        let later = trips(&mut cluster, 20, |cluster| {
            publish(cluster, LEADER, 91..=110);
            expect(&mut consumer, cluster, 91..=110);
        });
        assert_eq!((savings(&cluster, GATEWAY).local_delivery_misses, later), (1, 2));
    }
}

#[test]
fn members_read_compressed_frames_whatever_they_send_themselves() {
    for (members, expected) in [(0..3, 0), (LEADER..LEADER + 1, 1), (THIRD..THIRD + 1, 2)] {
        let mut cluster = with_queue(compressing(Cluster::ready(3), members));
        assert_eq!(trips_between(&mut cluster, THIRD, GATEWAY), expected);
    }
}

#[test]
fn neither_the_metadata_nor_the_batches_for_transient_queues_are_compressed() {
    let mut cluster = compressing(Cluster::ready(3), 0..3);
    for at in 0..3 {
        let long_name = exchange(&at.to_string().repeat(255), "direct", false, true);
        assert_eq!(cluster.client(at).call(&mut cluster, 1, long_name), Method::ExchangeDeclareOk {});
    }
    assert!((0..3).all(|at| savings(&cluster, at) == TrafficSavings::default()));
    cluster.client(LEADER).call(&mut cluster, 1, declare("q", false, false));
    assert_eq!(trips_between(&mut cluster, THIRD, GATEWAY), 1, "each delivery is compressed alone");
    assert_eq!(savings(&cluster, THIRD), TrafficSavings::default());
}

#[test]
fn a_member_catches_up_from_compressed_frames() {
    let mut cluster = with_queue(compressing(Cluster::ready(3), 0..3));
    cluster.kill(GATEWAY);
    cluster.run(Duration::from_secs(1));
    publish(&mut cluster, LEADER, 1..=250);
    cluster.restart(GATEWAY, |_| {});
    assert_eq!(trips(&mut cluster, 250, |cluster| cluster.run(Duration::from_secs(3))), 0);
    cluster.lead(GROUP, GATEWAY);
    expect(&mut consumer(&mut cluster, GATEWAY), &mut cluster, 1..=250);
}

/// Closes a chunk whose first messages have left all caches, and returns how often its pack has travelled.
fn trips_of_pack(mut cluster: Cluster, fault: fn(&mut Cluster)) -> u64 {
    publish(&mut cluster, LEADER, 1..=9);
    cluster.run(Duration::from_secs(11));
    fault(&mut cluster);
    let is_packed = |cluster: &Cluster, at| {
        let machine = cluster.member(at).host().and_then(|host| host.machine(GROUP)?.queue());
        machine.expect("a replica").streams().all(|(_, stream)| stream.payloads_from(0).count() == 2)
    };
    // Besides the pack of ten messages, two messages travel to two followers.
    let messages = trips(&mut cluster, 1, |cluster| {
        publish(cluster, LEADER, 10..=11);
        cluster.wait("all have the pack", |cluster| (0..3).all(|at| is_packed(cluster, at)));
    });
    cluster.go_on_reading();
    let mut reader = cluster.reader(GATEWAY, ("q", "c"), 100, &[from("first")]);
    (1..=11).for_each(|number| assert!(reader.read(&mut cluster).body == body(number), "{number}"));
    (messages - 4) / 10
}

#[test]
fn a_pack_travels_only_to_followers_that_cannot_build_the_same_in_time() {
    let with = |fault| trips_of_pack(with_stream(Cluster::ready(3)), fault);
    assert_eq!(with(|_| {}), 0);
    assert_eq!(with(|cluster| cluster.disk(GATEWAY).falsify("<3>")), 1);
    assert_eq!(with(|cluster| cluster.slow_reader = Some((GATEWAY, Vec::new()))), 1);
}

#[test]
fn everything_travels_whole_while_a_member_is_older() {
    let mixed = || {
        let mut cluster = Cluster::ready_of(vec![MachineVersion(10); 3]);
        cluster.restart_as(LEADER, MachineVersion::NEWEST);
        compressing(cluster, LEADER..LEADER + 1)
    };
    let mut cluster = with_queue(mixed());
    assert_eq!(trips_between(&mut cluster, THIRD, GATEWAY), 4);
    assert_eq!(trips_of_pack(with_stream(mixed()), |_| {}), 2);
}
