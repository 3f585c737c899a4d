//! Alarms and budgets limit the memory that a member uses for its clients. Clients continue when the cause has ended.

use crate::test_cluster::{Client, Cluster, consume, declare, publish_frames, short};
use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{ContentHeader, Method};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_engine::{Budgets, Input, Memory};
use holdfast_journal::{MaintenanceReport, Space};
use holdfast_machines::time::Duration;

const MIB: usize = 1 << 20;

pub fn disk(cluster: &mut Cluster, at: usize, low: bool) {
    let free_bytes = if low { 1 << 20 } else { 1 << 29 };
    let space = Space { total_bytes: 1 << 30, free_bytes, low, ..Space::default() };
    cluster.input(at, Input::Maintenance(MaintenanceReport { space: Some(space), ..MaintenanceReport::default() }));
    cluster.run(Duration::from_millis(500));
}

fn memory(cluster: &mut Cluster, at: usize, used_bytes: u64) {
    cluster.input(at, Input::Memory(Memory { used_bytes, high_watermark_bytes: 1000, limit_bytes: 2000 }));
    cluster.run(Duration::from_millis(500));
}

pub fn is_paused(cluster: &Cluster, client: &Client) -> bool {
    cluster.paused.contains(&(client.at, client.conn))
}

fn blocked(reason: &str) -> Method {
    Method::ConnectionBlocked { reason: short(reason) }
}

fn publish_many(cluster: &mut Cluster, client: &mut Client, queue: &str, count: usize, body_bytes: usize) {
    let body = "x".repeat(body_bytes);
    for number in 0..count {
        client.publish_in_frames(cluster, queue, &format!("{number:08}{body}"));
        cluster.settle();
    }
}

#[test]
fn a_disk_alarm_on_any_member_blocks_only_publishers() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    let mut consumer = cluster.client(1);
    consumer.consume(&mut cluster, "q", "c", false);
    disk(&mut cluster, 2, true);
    assert!(!is_paused(&cluster, &publisher), "it has not published since");
    assert!(cluster.member(0).metrics().cluster_alarm && !cluster.member(0).metrics().disk_alarm);

    publisher.publish(&mut cluster, "q", "the last one");
    assert_eq!(publisher.method(&mut cluster).1, blocked("low on disk"));
    publisher.wait_confirmed(&mut cluster, 1);
    assert!(is_paused(&cluster, &publisher));
    assert_eq!(cluster.member(0).metrics().blocked_connections, 1);
    publisher.publish(&mut cluster, "q", "one that waits");

    let received = consumer.receive(&mut cluster);
    assert_eq!(received.body, "the last one");
    consumer.ack(&mut cluster, received.tag, false);
    consumer.expect_silence(&mut cluster);
    let mut other = cluster.client(2);
    other.declare(&mut cluster, "q2");
    let purged = other.call(&mut cluster, 1, Method::QueuePurge { queue: short("q2"), no_wait: false });
    assert_eq!(purged, Method::QueuePurgeOk { message_count: 0 });
    let delete = Method::QueueDelete { queue: short("q2"), if_unused: false, if_empty: false, no_wait: false };
    assert_eq!(other.call(&mut cluster, 1, delete), Method::QueueDeleteOk { message_count: 0 });
    assert!(!is_paused(&cluster, &other) && !is_paused(&cluster, &consumer));

    disk(&mut cluster, 2, false);
    assert_eq!(publisher.method(&mut cluster).1, Method::ConnectionUnblocked {});
    publisher.wait_confirmed(&mut cluster, 2);
    assert_eq!(consumer.receive(&mut cluster).body, "one that waits");
    assert_eq!(cluster.member(0).metrics().blocked_connections, 0);
}

#[test]
fn a_memory_alarm_ends_below_the_watermark() {
    let mut cluster = Cluster::ready(1);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    memory(&mut cluster, 0, 1000);
    assert!(!cluster.member(0).metrics().memory_alarm, "as much as the watermark is not more");
    memory(&mut cluster, 0, 1001);
    publisher.publish(&mut cluster, "q", "m");
    assert_eq!(publisher.method(&mut cluster).1, blocked("low on memory"));
    memory(&mut cluster, 0, 960);
    assert!(cluster.member(0).metrics().memory_alarm, "no flutter");
    disk(&mut cluster, 0, true);
    memory(&mut cluster, 0, 950);
    assert!(!cluster.member(0).metrics().memory_alarm);
    publisher.expect_silence(&mut cluster);
    disk(&mut cluster, 0, false);
    assert_eq!(publisher.method(&mut cluster).1, Method::ConnectionUnblocked {});
}

#[test]
fn an_alarm_ends_when_its_member_dies() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    disk(&mut cluster, 2, true);
    publisher.publish(&mut cluster, "q", "m");
    assert_eq!(publisher.method(&mut cluster).1, blocked("low on disk"));
    cluster.kill(2);
    cluster.run(Duration::from_secs(2));
    let methods = publisher.methods(&mut cluster);
    assert!(methods.contains(&Method::ConnectionUnblocked {}), "{methods:?}");
}

#[test]
fn unconfirmed_publishes_stay_within_the_memory_budget() {
    let budgets = Budgets { unconfirmed_bytes: 8 * MIB, ..Budgets::default() };
    let mut cluster = Cluster::ready_with(3, budgets);
    let mut publishers: Vec<Client> = (0..10).map(|_| cluster.client(0)).collect();
    publishers[0].declare(&mut cluster, "q");
    cluster.kill(1);
    cluster.kill(2);
    cluster.run(Duration::from_millis(300));
    for _ in 0..20 {
        for publisher in &mut publishers {
            publish_many(&mut cluster, publisher, "q", 1, MIB / 2);
        }
    }
    let kept = cluster.member(0).metrics().unconfirmed_bytes as usize;
    // The clients have sent 100 MiB, but the member keeps no more than its budget allows.
    assert!(kept <= budgets.unconfirmed_bytes + MIB, "{kept} bytes are kept");
    let paused = publishers.iter().filter(|publisher| is_paused(&cluster, publisher)).count();
    assert_eq!(paused, 10, "each has something under way, or waits for the lease");
}

#[test]
fn one_connection_may_have_16_mib_unconfirmed() {
    let mut cluster = Cluster::ready(3);
    let mut fast = cluster.client(0);
    let mut other = cluster.client(0);
    fast.declare(&mut cluster, "q");
    fast.confirm_select(&mut cluster);
    other.publish(&mut cluster, "q", "small");
    cluster.run(Duration::from_millis(300));
    // The test lets no time pass here, so the member does not notice that the others are dead.
    cluster.kill(1);
    cluster.kill(2);
    publish_many(&mut cluster, &mut fast, "q", 160, MIB / 4);
    let kept = cluster.member(0).metrics().unconfirmed_bytes as usize;
    assert!((16 * MIB..17 * MIB).contains(&kept), "{kept} bytes are kept of 40 MiB");
    assert!(is_paused(&cluster, &fast) && !is_paused(&cluster, &other));
    cluster.restart(1, |_| ());
    cluster.restart(2, |_| ());
    fast.wait_confirmed(&mut cluster, 160);
    assert!(!is_paused(&cluster, &fast));
}

#[test]
fn clients_that_do_not_read_use_little_memory_and_lose_nothing() {
    let budgets = Budgets { backlog_bytes: (12 * MIB) as u64, ..Budgets::default() };
    let mut cluster = Cluster::ready_with(3, budgets);
    for gateway in [0, 1, 2] {
        let queue = format!("q{gateway}");
        let mut publisher = cluster.client(0);
        publisher.declare(&mut cluster, &queue);
        publisher.confirm_select(&mut cluster);
        publish_many(&mut cluster, &mut publisher, &queue, 120, MIB / 4);
        publisher.wait_confirmed(&mut cluster, 120);
        // This client acknowledges nothing, so its prefetch is the only limit for its deliveries.
        let mut reader = cluster.client(gateway);
        cluster.stalled.push(reader.conn);
        reader.qos(&mut cluster, 60);
        for tag in ["a", "b"] {
            reader.consume_unanswered(&mut cluster, &queue, tag);
        }
        cluster.run(Duration::from_secs(3));
        let kept = cluster.member(gateway).metrics().backlog_bytes as usize;
        assert!(kept > MIB && kept <= 10 * MIB, "member {gateway} keeps {kept} bytes of 30 MiB");
        cluster.unstall(&reader);
        cluster.run(Duration::from_secs(3));
        let bodies = reader.bodies_by_consumer(&mut cluster);
        let numbers: Vec<usize> = bodies.iter().map(|(_, body)| body[..8].parse().expect("a number")).collect();
        let mut sorted = numbers.clone();
        sorted.sort_unstable();
        assert_eq!(sorted, (0..120).collect::<Vec<_>>(), "on member {gateway}");
        for tag in ["a", "b"] {
            let of_one: Vec<_> = bodies.iter().zip(&numbers).filter(|((to, _), _)| to == tag).map(|(_, n)| n).collect();
            assert!(of_one.is_sorted(), "{of_one:?}");
        }
        reader.drop_connection(&mut cluster);
    }
}

/// Regression: a few clients that did not read used up the member's whole budget for deliveries. All others got one
/// message at a time. A single client could do so with one large message.
#[test]
fn clients_that_do_not_read_do_not_slow_down_others() {
    const COUNT: usize = 400;
    let mut times = Vec::new();
    for (never_reading, size) in [(0, 0), (8, MIB / 2), (1, 40 * MIB)] {
        let budgets = Budgets { backlog_bytes: (32 * MIB) as u64, ..Budgets::default() };
        let mut cluster = Cluster::ready_with(1, budgets);
        let mut publisher = cluster.client(0);
        publisher.declare(&mut cluster, "full");
        publisher.declare(&mut cluster, "q");
        publisher.confirm_select(&mut cluster);
        let unread = (40 * MIB).checked_div(size).unwrap_or(0) + never_reading;
        publish_many(&mut cluster, &mut publisher, "full", unread, size);
        publish_many(&mut cluster, &mut publisher, "q", COUNT, 10_000);
        publisher.wait_confirmed(&mut cluster, (unread + COUNT) as u64);
        for _ in 0..never_reading {
            let mut client = cluster.client(0);
            cluster.stalled.push(client.conn);
            client.consume_unanswered(&mut cluster, "full", "c");
        }
        cluster.run(Duration::from_secs(1));
        let kept = cluster.member(0).metrics().backlog_bytes as usize;
        let max = (32 * MIB).max(never_reading * (size + MIB));
        assert!(kept <= max, "{kept} bytes are kept");

        // The client's socket accepts all waiting data every 10 ms.
        let mut reader = cluster.client(0);
        cluster.stalled.push(reader.conn);
        let begun = cluster.now;
        reader.consume_unanswered(&mut cluster, "q", "c");
        let mut received = 0;
        while received < COUNT {
            cluster.unstall(&reader);
            cluster.stalled.push(reader.conn);
            cluster.run(Duration::from_millis(10));
            received += reader.bodies_by_consumer(&mut cluster).len();
            let waited = cluster.now.since(begun);
            let beside = format!("with {never_reading} that never read {size} bytes");
            assert!(waited < Duration::from_secs(20), "{received} of {COUNT}, {beside}");
        }
        times.push(cluster.now.since(begun));
    }
    let slowest = times.iter().max();
    assert!(slowest <= Some(&(times[0] + Duration::from_millis(100))), "{times:?}");
}

/// Deliveries can be limited by sending less. Answers to the client's own requests, such as returned messages, can be
/// limited only by not reading from the client.
#[test]
fn reading_stops_when_a_client_leaves_too_many_answers_unread() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    publish_many(&mut cluster, &mut client, "q", 40, MIB / 4);
    client.wait_confirmed(&mut cluster, 40);
    cluster.stalled.push(client.conn);
    client.consume_unanswered(&mut cluster, "q", "c");
    cluster.run(Duration::from_secs(1));
    assert!(cluster.member(0).metrics().backlog_bytes as usize > 7 * MIB, "deliveries wait for it");
    assert!(!is_paused(&cluster, &client));

    let body = "x".repeat(100_000);
    for _ in 0..100 {
        client.publish_to(&mut cluster, "", "nowhere", true, &body);
        cluster.settle();
    }
    assert!(is_paused(&cluster, &client));
    let kept = cluster.member(0).metrics().backlog_bytes as usize;
    assert!(kept < 14 * MIB, "{kept} bytes are kept, of which 4 MiB are returned messages");
    cluster.unstall(&client);
    cluster.run(Duration::from_secs(1));
    let methods = client.methods(&mut cluster);
    assert_eq!(methods.iter().filter(|method| matches!(method, Method::BasicReturn { .. })).count(), 100);
    assert!(!is_paused(&cluster, &client));
}

#[test]
fn publishers_to_full_transient_queues_wait_for_consumers() {
    let budgets = Budgets { transient_bytes: 2 * MIB, ..Budgets::default() };
    let mut cluster = Cluster::ready_with(2, budgets);
    let mut owner = cluster.client(0);
    assert!(matches!(owner.call(&mut cluster, 1, declare("t", false, false)), Method::QueueDeclareOk { .. }));
    cluster.run(Duration::from_millis(500));
    let mut publishers = [cluster.client(0), cluster.client(1)];
    for publisher in &mut publishers {
        for _ in 0..20 {
            publish_many(&mut cluster, publisher, "t", 1, MIB / 4);
            cluster.run(Duration::from_millis(200));
        }
        assert!(is_paused(&cluster, publisher));
    }
    let kept = cluster.member(0).metrics().transient_bytes as usize;
    assert!(kept > 2 * MIB && kept < 3 * MIB, "{kept} bytes of 10 MiB");
    owner.consume(&mut cluster, "t", "c", true);
    cluster.run(Duration::from_secs(5));
    assert_eq!(owner.bodies_by_consumer(&mut cluster).len(), 40);
    assert!(!publishers.iter().any(|publisher| is_paused(&cluster, publisher)));
    assert!(cluster.member(0).metrics().transient_bytes < 1000, "commands, but no messages");
}

/// Declares two transient queues on the first member, and fills the first one until the broker stops reading from the
/// publisher. Returns the publisher, and the number of messages.
fn fill_transient(cluster: &mut Cluster, count: usize, body_bytes: usize) -> (Client, u32) {
    let mut publisher = cluster.client(0);
    for queue in ["t1", "t2"] {
        assert_eq!(waiting(cluster, &mut publisher, queue), 0);
    }
    cluster.run(Duration::from_millis(500));
    publish_many(cluster, &mut publisher, "t1", count, body_bytes);
    cluster.run(Duration::from_millis(200));
    assert!(is_paused(cluster, &publisher));
    let mut other = cluster.client(0);
    let waiting = waiting(cluster, &mut other, "t1");
    (publisher, waiting)
}

/// The number of ready messages in a transient queue.
fn waiting(cluster: &mut Cluster, client: &mut Client, queue: &str) -> u32 {
    match client.call(cluster, 1, declare(queue, false, false)) {
        Method::QueueDeclareOk { message_count, .. } => message_count,
        other => panic!("{other:?} instead of declare-ok"),
    }
}

/// Regression: each small message kept all bytes of its round in memory, because they share one buffer. A few hundred
/// unread bytes filled the budget for transient queues, and stopped all publishers.
#[test]
fn small_unread_messages_do_not_keep_consumed_ones_in_memory() {
    let budgets = Budgets { transient_bytes: MIB, ..Budgets::default() };
    let mut cluster = Cluster::ready_with(1, budgets);
    let mut client = cluster.client(0);
    for queue in ["busy", "unread"] {
        client.call(&mut cluster, 1, declare(queue, false, false));
    }
    let mut consumer = cluster.client(0);
    consumer.consume(&mut cluster, "busy", "c", true);
    for number in 0..200 {
        for (queue, body) in [("busy", "x".repeat(30_000)), ("unread", number.to_string())] {
            client.publish_in_frames(&mut cluster, queue, &body);
        }
        cluster.settle();
        consumer.methods(&mut cluster);
    }
    cluster.run(Duration::from_secs(1));
    assert_eq!(full_transient_hosts(&mut cluster), Vec::<String>::new());
    for number in 0..200 {
        assert_eq!(client.get(&mut cluster, "unread").map(|it| it.body), Some(number.to_string()));
    }
}

/// The members whose transient queues are over their budget, according to the last member.
fn full_transient_hosts(cluster: &mut Cluster) -> Vec<String> {
    cluster.run(Duration::from_millis(500));
    let Ok(AdminReply::Health(health)) = cluster.admin(cluster.size() - 1, AdminAction::Health) else {
        panic!("health")
    };
    health.alarms.into_iter().filter(|alarm| alarm.transient_queues).map(|alarm| alarm.member).collect()
}

/// Regression: a worker that moves messages from one full transient queue to another was stopped like other publishers.
/// Its acknowledgements were not read either, so no memory was ever freed.
#[test]
fn a_worker_can_move_messages_between_full_transient_queues() {
    for gateway in [0, 1] {
        let budgets = Budgets { transient_bytes: 2 * MIB, ..Budgets::default() };
        let mut cluster = Cluster::ready_with(2, budgets);
        let (mut publisher, count) = fill_transient(&mut cluster, 40, MIB / 16);
        assert!((32..40).contains(&count), "{count} of 40");
        assert_eq!(publisher.method(&mut cluster).1, blocked("transient queues are full"));
        assert_eq!(cluster.member(0).metrics().blocked_connections, 1);
        assert_eq!(full_transient_hosts(&mut cluster), ["m0"]);

        let mut worker = cluster.client(gateway);
        worker.qos(&mut cluster, 10);
        worker.consume(&mut cluster, "t1", "c", false);
        for _ in 0..count {
            let received = worker.receive(&mut cluster);
            worker.publish_in_frames(&mut cluster, "t2", &received.body);
            worker.ack(&mut cluster, received.tag, false);
        }
        worker.expect_silence(&mut cluster);
        assert_eq!(waiting(&mut cluster, &mut worker, "t2"), count);
        assert!(is_paused(&cluster, &publisher), "nothing was taken out");

        worker.consume(&mut cluster, "t2", "d", true);
        assert_eq!(publisher.method(&mut cluster).1, Method::ConnectionUnblocked {});
        assert_eq!(full_transient_hosts(&mut cluster), [""; 0]);
    }
}

/// The worker reads its next message only after the broker has accepted its last result.
#[test]
fn a_no_ack_worker_can_publish_while_it_has_much_to_read() {
    let budgets = Budgets { transient_bytes: 16 * MIB, client_backlog_bytes: 2 * MIB as u64, ..Budgets::default() };
    let mut cluster = Cluster::ready_with(1, budgets);
    fill_transient(&mut cluster, 80, MIB / 4);
    let mut worker = cluster.client(0);
    cluster.stalled.push(worker.conn);
    worker.send(&mut cluster, 1, consume("t1", "c", true));
    cluster.run(Duration::from_secs(1));
    for _ in 0..3 {
        worker.publish(&mut cluster, "t2", "a result");
        cluster.run(Duration::from_secs(1));
        assert!(!is_paused(&cluster, &worker));
    }
    assert_eq!(full_transient_hosts(&mut cluster), ["m0"]);
}

#[test]
fn incomplete_messages_cost_the_largest_sender_its_connection() {
    let budgets = Budgets { assembling_bytes: 4 * MIB, ..Budgets::default() };
    let mut cluster = Cluster::ready_with(1, budgets);
    let mut clients: Vec<Client> = (0..4).map(|_| cluster.client(0)).collect();
    let pieces = [2, 2, 12, 2];
    for (client, pieces) in clients.iter_mut().zip(pieces) {
        let mut out = BytesMut::new();
        let (exchange, routing_key) = (short(""), short("q"));
        Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
        ContentHeader::encode(1, 100 << 20, &[0, 0], &mut out);
        for _ in 0..pieces * 4 {
            holdfast_amqp_codec::write_body_frame(1, 125_000, &mut out);
            out.extend_from_slice(&Bytes::from(vec![1; 125_000]));
            holdfast_amqp_codec::write_frame_end(&mut out);
        }
        client.send_bytes(&mut cluster, out.freeze());
    }
    cluster.run(Duration::from_millis(200));
    let closes = clients.iter_mut().map(|client| client.methods(&mut cluster));
    let closed: Vec<bool> = closes
        .map(|methods| methods.iter().any(|method| matches!(method, Method::ConnectionClose { reply_code: 506, .. })))
        .collect();
    assert_eq!(closed, [false, false, true, false]);
    assert!(cluster.member(0).metrics().assembling_bytes as usize <= budgets.assembling_bytes);
}

/// Regression: messages that waited behind an unanswered request counted as messages whose bodies never become
/// complete. The client's connection was closed.
#[test]
fn publishes_behind_an_unanswered_request_pause_the_connection() {
    let budgets = Budgets { assembling_bytes: 4 * MIB, ..Budgets::default() };
    let mut cluster = Cluster::ready_with(3, budgets);
    let mut owner = cluster.client(1);
    owner.declare_with_one_replica(&mut cluster, "away");
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    cluster.kill(1);
    cluster.run(Duration::from_secs(2));
    let mut call = consume("away", "c", false);
    if let Method::BasicConsume { no_wait, .. } = &mut call {
        *no_wait = true;
    }
    client.send(&mut cluster, 1, call);
    for _ in 0..48 {
        publish_many(&mut cluster, &mut client, "q", 1, MIB / 4);
        cluster.run(Duration::from_millis(50));
    }
    assert_eq!(client.methods(&mut cluster), []);
    assert!(is_paused(&cluster, &client));
    assert_eq!(cluster.member(0).metrics().assembling_bytes, 0);
    cluster.restart(1, |_| ());
    client.wait_confirmed(&mut cluster, 48);
    assert!(!is_paused(&cluster, &client));
}

#[test]
fn messages_held_back_by_a_channel_prefetch_use_little_memory() {
    let mut cluster = Cluster::ready(1);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    publish_many(&mut cluster, &mut publisher, "q", 80, MIB / 4);
    publisher.wait_confirmed(&mut cluster, 80);
    let mut reader = cluster.client(0);
    let qos = Method::BasicQos { prefetch_size: 0, prefetch_count: 1, global: true };
    assert_eq!(reader.call(&mut cluster, 1, qos), Method::BasicQosOk {});
    assert!(matches!(reader.call(&mut cluster, 1, consume("q", "c", false)), Method::BasicConsumeOk { .. }));
    cluster.run(Duration::from_secs(1));
    let kept = cluster.member(0).metrics().backlog_bytes as usize;
    assert!(kept <= 10 * MIB, "{kept} bytes of 20 MiB");
    for number in 0..80 {
        let received = reader.receive(&mut cluster);
        assert_eq!(received.body[..8].parse(), Ok(number));
        reader.ack(&mut cluster, received.tag, false);
    }
}

/// Regression: a large message that waited for capacity in its channel's prefetch counted as unread by the client.
/// Nothing was sent on any other channel, not even the answer that the client needed before it could acknowledge.
#[test]
fn a_message_held_back_by_prefetch_does_not_stop_other_channels() {
    let mut cluster = Cluster::ready(1);
    let mut publisher = cluster.client(0);
    publisher.confirm_select(&mut cluster);
    for queue in ["a", "b", "answers"] {
        publisher.declare(&mut cluster, queue);
    }
    let mut worker = cluster.client(0);
    let qos = Method::BasicQos { prefetch_size: 0, prefetch_count: 1, global: true };
    assert_eq!(worker.call(&mut cluster, 1, qos), Method::BasicQosOk {});
    for queue in ["a", "b"] {
        worker.consume(&mut cluster, queue, queue, false);
    }
    worker.open_channel(&mut cluster, 2);
    assert!(matches!(worker.call(&mut cluster, 2, consume("answers", "c", true)), Method::BasicConsumeOk { .. }));
    for queue in ["a", "b"] {
        publish_many(&mut cluster, &mut publisher, queue, 1, 9 * MIB);
    }
    publisher.wait_confirmed(&mut cluster, 2);
    let first = worker.receive(&mut cluster);
    publisher.publish(&mut cluster, "answers", "go on");
    assert_eq!(worker.receive(&mut cluster).body, "go on");
    let get = Method::BasicGet { queue: short("answers"), no_ack: true };
    assert_eq!(worker.call(&mut cluster, 2, get), Method::BasicGetEmpty {});
    cluster.run(Duration::from_secs(2));
    let kept = cluster.member(0).metrics().backlog_bytes as usize;
    assert!(kept <= 10 * MIB, "{kept} bytes");
    worker.ack(&mut cluster, first.tag, false);
    assert_eq!(worker.receive(&mut cluster).body.len(), first.body.len());
}

#[test]
fn gets_of_a_client_that_does_not_read_are_answered_later() {
    const COUNT: usize = 60;
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    publish_many(&mut cluster, &mut publisher, "q", COUNT, MIB / 2);
    publisher.wait_confirmed(&mut cluster, COUNT as u64);
    for gateway in [0, 1] {
        let mut reader = cluster.client(gateway);
        for channel in 2..=COUNT as u16 {
            reader.open_channel(&mut cluster, channel);
        }
        cluster.stalled.push(reader.conn);
        for channel in 1..=COUNT as u16 {
            reader.send(&mut cluster, channel, Method::BasicGet { queue: short("q"), no_ack: false });
        }
        cluster.run(Duration::from_secs(2));
        let kept = cluster.member(gateway).metrics().backlog_bytes as usize;
        assert!(kept > MIB && kept <= 17 * MIB, "{kept} bytes of 30 MiB");
        cluster.unstall(&reader);
        cluster.run(Duration::from_secs(2));
        let answers = reader.methods(&mut cluster);
        let got = answers.iter().filter(|method| matches!(method, Method::BasicGetOk { .. })).count();
        assert_eq!(got, COUNT, "on member {gateway}");
        reader.drop_connection(&mut cluster);
        cluster.run(Duration::from_secs(1));
    }
}

#[test]
fn a_memory_alarm_blocks_publishers_of_unroutable_messages_too() {
    let mut cluster = Cluster::ready(1);
    let mut publisher = cluster.client(0);
    memory(&mut cluster, 0, 1001);
    publisher.send_bytes(&mut cluster, publish_frames("", "nowhere", false, "m"));
    assert_eq!(publisher.method(&mut cluster).1, blocked("low on memory"));
}

/// Regression: the broker stopped reading from the client, which could then never begin to consume. Its full queue also
/// stopped all other clients that publish to transient queues.
#[test]
fn a_client_that_fills_its_own_exclusive_queue_is_closed() {
    let budgets = Budgets { transient_bytes: 2 * MIB, ..Budgets::default() };
    let mut cluster = Cluster::ready_with(1, budgets);
    let mut other = cluster.client(0);
    other.call(&mut cluster, 1, declare("t", false, false));
    let mut client = cluster.client(0);
    client.call(&mut cluster, 1, declare("own", false, true));
    publish_many(&mut cluster, &mut client, "own", 40, MIB / 16);
    cluster.run(Duration::from_secs(1));
    let methods = client.methods(&mut cluster);
    let is_close = |method: &Method| matches!(method, Method::ConnectionClose { reply_code: 506, .. });
    assert!(methods.iter().any(is_close), "{methods:?}");
    client.drop_connection(&mut cluster);
    cluster.run(Duration::from_secs(1));
    publish_many(&mut cluster, &mut other, "t", 1, MIB / 16);
    assert_eq!(waiting(&mut cluster, &mut other, "t"), 1);
}

/// Each small message keeps all bytes of its round in memory, because they share one buffer. Regression: when the other
/// messages of these rounds were consumed, the memory in use was not computed again.
#[test]
fn publishers_continue_when_full_transient_queues_are_consumed() {
    [1, 10, 30].into_iter().for_each(publishers_go_on_although_there_stay);
}

fn publishers_go_on_although_there_stay(unread_of_each_round: usize) {
    let budgets = Budgets { transient_bytes: MIB, ..Budgets::default() };
    let mut cluster = Cluster::ready_with(1, budgets);
    let mut client = cluster.client(0);
    for queue in ["busy", "unread"] {
        client.call(&mut cluster, 1, declare(queue, false, false));
    }
    for number in 0..60 {
        client.publish_in_frames(&mut cluster, "busy", &"x".repeat(30_000));
        for _ in 0..unread_of_each_round {
            client.publish_in_frames(&mut cluster, "unread", &number.to_string());
        }
        cluster.settle();
    }
    cluster.run(Duration::from_secs(1));
    assert!(is_paused(&cluster, &client));
    let mut consumer = cluster.client(0);
    consumer.consume(&mut cluster, "busy", "c", true);
    cluster.run(Duration::from_secs(3));
    assert!(!is_paused(&cluster, &client), "{} bytes", cluster.member(0).metrics().transient_bytes);
}
