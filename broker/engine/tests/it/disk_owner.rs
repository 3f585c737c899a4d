//! Nothing that clients send fills a disk, whatever way it takes. The tests say how much space is free.

use std::time::Duration;

use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::{Budgets, Input, Protocol};
use holdfast_journal::{MaintenanceReport, Space, SpaceUse};
use holdfast_machines::meta::Volume;

use crate::stomp_and_mqtt;
use crate::test_cluster::{Client, Cluster, bind, declare, short};

const LIMIT_KIB: u64 = 1024;
const RESERVE_KIB: u64 = 512;
/// What is left of the newest segment when an alarm begins. First messages may use it.
const UNWRITTEN_KIB: u64 = 256;
const PLENTY_KIB: u64 = 1 << 19;
const BODY_KIB: u64 = 10;

fn body(number: u64) -> String {
    format!("{number:0width$}", width = (BODY_KIB as usize) << 10)
}

/// `writable_kib` includes the reserve, which the journal gives up last.
fn report_writable(cluster: &mut Cluster, writable_kib: u64) {
    let reserve_kib = RESERVE_KIB.min(writable_kib);
    let unwritten_kib = (writable_kib - reserve_kib).saturating_sub(LIMIT_KIB - 1).min(UNWRITTEN_KIB);
    let free_kib = writable_kib - reserve_kib - unwritten_kib;
    let space = Space {
        total_bytes: 1 << 30,
        free_bytes: free_kib << 10,
        limit_bytes: LIMIT_KIB << 10,
        reserve_bytes: reserve_kib << 10,
        full_reserve_bytes: RESERVE_KIB << 10,
        unwritten_bytes: unwritten_kib << 10,
        low: free_kib < LIMIT_KIB,
    };
    for at in 0..cluster.size() {
        cluster.input(at, Input::Maintenance(MaintenanceReport { space: Some(space), ..MaintenanceReport::default() }));
    }
    cluster.run(Duration::from_millis(1200));
}

fn report_free(cluster: &mut Cluster, free_kib: u64) {
    report_writable(cluster, free_kib + RESERVE_KIB);
}

fn count(cluster: &mut Cluster, queue: &str) -> u64 {
    cluster.queue_counts(queue).expect("a queue").0.into()
}

fn with_queues(queues: &[&str]) -> Cluster {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    queues.iter().for_each(|queue| _ = client.declare(&mut cluster, queue));
    cluster
}

/// Its messages go to `target` after this time.
fn declare_expiring(cluster: &mut Cluster, is_durable: bool, ttl_ms: i64) {
    let mut method = declare("expiring", is_durable, false);
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        let all = [
            ("x-message-ttl", FieldValue::I64(ttl_ms)),
            ("x-dead-letter-exchange", FieldValue::text("")),
            ("x-dead-letter-routing-key", FieldValue::text("target")),
        ];
        *arguments = FieldTable::from_entries(all).expect("short names");
    }
    assert!(matches!(cluster.client(0).call(cluster, 1, method), Method::QueueDeclareOk { .. }));
}

fn fill(cluster: &mut Cluster, queue: &str, messages: u64) -> Vec<String> {
    let (mut client, bodies) = (cluster.client(0), Vec::from_iter((0..messages).map(body)));
    client.confirm_select(cluster);
    bodies.iter().for_each(|body| client.publish(cluster, queue, body));
    client.wait_confirmed(cluster, messages);
    bodies
}

fn purge(cluster: &mut Cluster, queue: &str) -> u32 {
    match cluster.client(1).call(cluster, 1, Method::QueuePurge { queue: short(queue), no_wait: false }) {
        Method::QueuePurgeOk { message_count } => message_count,
        other => panic!("{other:?} instead of a purge"),
    }
}

fn is_told(client: &mut Client, cluster: &mut Cluster, reason: &str) -> bool {
    client.methods(cluster).contains(&Method::ConnectionBlocked { reason: short(reason) })
}

#[test]
fn first_messages_are_stored_while_there_is_room_and_then_wait() {
    let cluster = &mut with_queues(&["q"]);
    let mut clients = Vec::new();
    for number in 0..40 {
        let stored_kib = count(cluster, "q") * BODY_KIB;
        report_free(cluster, LIMIT_KIB - 1 + UNWRITTEN_KIB - stored_kib);
        let mut client = cluster.client(number as usize % 3);
        client.publish(cluster, "q", &body(number));
        clients.push(client);
    }
    cluster.run_s(1);
    assert!((20..=UNWRITTEN_KIB / BODY_KIB).contains(&count(cluster, "q")), "{}", count(cluster, "q"));
    assert!(clients.iter_mut().all(|client| is_told(client, cluster, "low on disk")));

    report_free(cluster, PLENTY_KIB);
    assert_eq!(count(cluster, "q"), 40);
}

#[test]
fn a_burst_of_first_messages_stays_within_the_space_that_was_reported() {
    let cluster = &mut with_queues(&["q"]);
    report_free(cluster, LIMIT_KIB - 1 + UNWRITTEN_KIB);
    let mut clients = Vec::from_iter((0..90).map(|number| cluster.client(number % 3)));
    clients.iter_mut().for_each(|client| client.publish(cluster, "q", &body(0)));
    assert!((3..=UNWRITTEN_KIB / BODY_KIB).contains(&count(cluster, "q")), "{}", count(cluster, "q"));
}

#[test]
fn a_held_message_stops_the_acknowledgements_of_its_own_channel_only() {
    let cluster = &mut with_queues(&["work", "results"]);
    fill(cluster, "work", 3);
    let [mut worker, mut other] = [0, 0].map(|at| cluster.client(at));
    let [own, others] = [&mut worker, &mut other].map(|client| client.get(cluster, "work").expect("a message").tag);
    report_free(cluster, LIMIT_KIB / 2);

    worker.publish(cluster, "results", "result");
    worker.ack(cluster, own, false);
    other.ack(cluster, others, false);
    assert_eq!(purge(cluster, "work"), 1);
    [worker, other].iter_mut().for_each(|client| client.break_connection(cluster));
    cluster.run_s(15);

    assert_eq!(count(cluster, "results"), 0);
    assert_eq!(cluster.take_all("work"), [body(0)], "the work without a result is requeued");
    assert_eq!(cluster.logged("a lack of space held back"), 1);
}

#[test]
fn copies_that_would_pass_the_alarm_wait_for_space() {
    let queues = Vec::from_iter((0..20).map(|number| format!("q{number}")));
    for in_transaction in [false, true] {
        let cluster = &mut with_queues(&Vec::from_iter(queues.iter().map(String::as_str)));
        let mut client = cluster.client(1);
        queues.iter().for_each(|queue| _ = client.call(cluster, 1, bind(queue, "amq.fanout", "")));
        report_free(cluster, LIMIT_KIB + UNWRITTEN_KIB);
        if in_transaction {
            client.call(cluster, 1, Method::TxSelect {});
            (0..8).for_each(|number| client.publish_to(cluster, "amq.fanout", "", false, &body(number)));
            client.send(cluster, 1, Method::TxCommit {});
        } else {
            client.publish_to(cluster, "amq.fanout", "", false, &body(0).repeat(8));
        }
        cluster.run_s(2);
        assert_eq!(count(cluster, "q0"), 0, "{in_transaction}");
        assert!(is_told(&mut client, cluster, "low on disk"));

        report_free(cluster, PLENTY_KIB);
        assert_eq!(count(cluster, "q19"), if in_transaction { 8 } else { 1 });
    }
}

#[test]
fn dead_letters_of_a_transient_queue_are_paced() {
    let cluster = &mut with_queues(&["target"]);
    declare_expiring(cluster, false, 5000);
    let bodies = fill(cluster, "expiring", 100);
    report_free(cluster, LIMIT_KIB / 2);
    cluster.run_s(10);
    let mut taken = cluster.take_all("target");
    assert!((1..=25).contains(&taken.len()), "{} letters went to a queue that nobody consumes", taken.len());

    report_free(cluster, PLENTY_KIB);
    cluster.run_s(3);
    taken.extend(cluster.take_all("target"));
    assert!(taken == bodies, "all arrive in order, but there are {}", taken.len());
}

#[test]
fn expired_messages_reach_a_consumer_however_little_is_free() {
    for free_kib in [LIMIT_KIB / 4, 0] {
        let cluster = &mut with_queues(&["target"]);
        declare_expiring(cluster, true, 5000);
        let bodies = fill(cluster, "expiring", 30);
        let mut consumer = cluster.client(1);
        consumer.consume(cluster, "target", "c", false);
        report_free(cluster, free_kib);
        cluster.run_s(5);
        for body in &bodies {
            let received = consumer.receive(cluster);
            assert!(received.body == *body, "with {free_kib} KiB free");
            consumer.ack(cluster, received.tag, false);
        }
    }
}

#[test]
fn a_purge_drops_waiting_dead_letters_only_during_an_alarm() {
    for has_alarm in [true, false] {
        let cluster = &mut with_queues(&["target"]);
        declare_expiring(cluster, true, 5000);
        fill(cluster, "expiring", 100);
        report_free(cluster, if has_alarm { LIMIT_KIB / 4 } else { PLENTY_KIB });
        cluster.run_s(10);
        let purged = u64::from(purge(cluster, "expiring"));
        assert_eq!(purged > 50, has_alarm, "{purged}");

        cluster.restart_all();
        report_free(cluster, PLENTY_KIB);
        cluster.run_s(5);
        assert_eq!(count(cluster, "target"), 100 - purged);
    }
}

#[test]
fn retained_messages_and_wills_wait_for_space() {
    const RETAINS: [&[u8]; 2] = [b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01c", b"\x31\x04\0\x01tx"];
    const HAS_WILL: [&[u8]; 2] = [b"\x10\x13\0\x04MQTT\x04\x06\0\0\0\x01c\0\x01t\0\x01x", b"\xff\0"];
    for packets in [RETAINS, HAS_WILL] {
        let cluster = &mut with_queues(&["q"]);
        cluster.client(0).call(cluster, 1, bind("q", "amq.topic", "t"));
        report_free(cluster, LIMIT_KIB / 2);
        let client = &mut stomp_and_mqtt::connect(cluster, 1, Protocol::Mqtt);
        packets.into_iter().for_each(|bytes| _ = stomp_and_mqtt::exchange(cluster, client, bytes));
        cluster.run_s(5);
        assert_eq!(count(cluster, "q"), 0, "{}", packets[1].escape_ascii());

        report_free(cluster, PLENTY_KIB);
        cluster.run_s(3);
        assert_eq!(cluster.take_all("q"), ["x"]);
    }
}

#[test]
fn with_the_last_space_nothing_new_is_declared_but_queues_are_emptied() {
    let cluster = &mut with_queues(&["old"]);
    fill(cluster, "old", 3);
    report_writable(cluster, RESERVE_KIB / 8);

    let refusal = cluster.client(1).call(cluster, 1, declare("new", true, false));
    assert!(matches!(&refusal, Method::ChannelClose { reply_code: 406, .. }), "{refusal:?}");

    let mut client = cluster.client(2);
    assert_eq!(client.declare(cluster, "old").0, 3);
    let tag = client.get(cluster, "old").expect("a message").tag;
    client.ack(cluster, tag, false);
    assert_eq!(purge(cluster, "old"), 2);
    let delete = Method::QueueDelete { queue: short("old"), if_unused: false, if_empty: false, no_wait: false };
    assert_eq!(client.call(cluster, 1, delete), Method::QueueDeleteOk { message_count: 0 });
}

#[test]
fn with_the_last_space_only_known_mqtt_sessions_last() {
    let connack_code = |cluster: &mut Cluster, client_id: u8, flags: u8| {
        let connect = [b"\x10\x0d\0\x04MQTT\x04", &[flags, 0, 0, 0, 1, client_id][..]].concat();
        let client = &mut stomp_and_mqtt::connect(cluster, 1, Protocol::Mqtt);
        stomp_and_mqtt::exchange(cluster, client, &connect)[3]
    };
    let (cluster, persistent, clean) = (&mut Cluster::ready(3), 0, 2);
    assert_eq!(connack_code(cluster, b'a', persistent), 0);
    report_writable(cluster, RESERVE_KIB / 8);
    assert_eq!([connack_code(cluster, b'a', persistent), connack_code(cluster, b'b', clean)], [0, 0]);
    assert_eq!(connack_code(cluster, b'c', persistent), 3, "server unavailable");
}

#[test]
fn first_messages_do_not_fill_the_memory_with_transient_queues() {
    const BUDGET_KIB: u64 = 400;
    let budgets = Budgets { transient_bytes: (BUDGET_KIB as usize) << 10, ..Budgets::default() };
    let cluster = &mut Cluster::ready_with(1, budgets);
    cluster.client(0).call(cluster, 1, declare("q", false, false));
    let mut last = cluster.client(0);
    for number in 0..100 {
        last = cluster.client(0);
        last.publish(cluster, "q", &body(number));
        cluster.run(Duration::from_millis(200));
    }
    let stored_kib = count(cluster, "q") * BODY_KIB;
    assert!((BUDGET_KIB * 3 / 4..BUDGET_KIB * 5 / 4).contains(&stored_kib), "{stored_kib} KiB");
    assert!(is_told(&mut last, cluster, "transient queues are full"));

    let mut taken = 0;
    for _ in 0..10 {
        taken += cluster.take_all("q").len();
        cluster.run_s(1);
    }
    assert_eq!(taken, 100);
}

/// The state machines cannot use the journal's table.
#[test]
fn placement_leaves_as_much_free_as_ends_an_alarm() {
    let limit_bytes = LIMIT_KIB << 10;
    let volume = Volume { total_bytes: 1 << 30, limit_bytes, ..Volume::default() };
    assert_eq!(volume.missing_for(0), SpaceUse::ResumedPublishing.kept_bytes(limit_bytes));
}
