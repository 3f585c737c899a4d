//! Dead letters: messages on their way from a queue to its dead-letter exchange.

use std::collections::BTreeMap;

use crate::test_cluster::{Client, Cluster, bind, exchange};
use bytes::BytesMut;
use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldTable, FieldValue, Method, ShortStr};
use holdfast_engine::Input;
use holdfast_engine::admin::{AdminAction, AdminReply, UserCredentials};
use holdfast_journal::MaintenanceReport;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

fn short(text: &str) -> ShortStr {
    ShortStr::truncated(text)
}

fn declare_with(client: &mut Client, cluster: &mut Cluster, queue: &str, arguments: &[(&str, FieldValue)]) -> Method {
    declare_any((client, cluster), queue, (true, false), arguments)
}

/// As [`declare_with`], for any kind of queue.
fn declare_any(
    (client, cluster): (&mut Client, &mut Cluster),
    queue: &str,
    (durable, exclusive): (bool, bool),
    arguments: &[(&str, FieldValue)],
) -> Method {
    let declare = Method::QueueDeclare {
        queue: short(queue),
        passive: false,
        durable,
        exclusive,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::from_entries(arguments.iter().cloned()).expect("short names"),
    };
    client.call(cluster, 1, declare)
}

/// Consumes `messages` messages of a queue, and rejects them all with one nack.
fn refuse_all(client: &mut Client, cluster: &mut Cluster, queue: &str, messages: u64) {
    client.consume(cluster, queue, queue, false);
    let last = (0..messages).map(|_| client.receive(cluster).tag).last().expect("some");
    client.send(cluster, 1, Method::BasicNack { delivery_tag: last, multiple: true, requeue: false });
}

fn to(exchange: &str, key: &str) -> Vec<(&'static str, FieldValue)> {
    vec![("x-dead-letter-exchange", FieldValue::text(exchange)), ("x-dead-letter-routing-key", FieldValue::text(key))]
}

fn delete(queue: &str) -> Method {
    Method::QueueDelete { queue: short(queue), if_unused: false, if_empty: false, no_wait: false }
}

/// Takes all messages from a queue. Returns how many times each body came.
fn drain(client: &mut Client, cluster: &mut Cluster, queue: &str) -> BTreeMap<String, usize> {
    let mut found = BTreeMap::new();
    while let Some(message) = client.get(cluster, queue) {
        client.ack(cluster, message.tag, false);
        *found.entry(message.body).or_default() += 1;
    }
    found
}

#[test]
fn a_message_is_dead_lettered_once_when_the_leader_dies() {
    for pause_ms in [0, 10, 20, 40, 80] {
        let mut cluster = Cluster::ready(3);
        let mut setup = cluster.client(0);
        setup.declare(&mut cluster, "dead");
        assert!(matches!(declare_with(&mut setup, &mut cluster, "q", &to("", "dead")), Method::QueueDeclareOk { .. }));
        let leader = cluster.leader_of(RaftGroupId(2)).expect("led");
        let mut client = cluster.client((leader + 1) % 3);
        client.confirm_select(&mut cluster);
        for number in 0..50 {
            client.publish(&mut cluster, "q", &number.to_string());
        }
        client.wait_confirmed(&mut cluster, 50);
        client.consume(&mut cluster, "q", "c", false);
        for _ in 0..50 {
            let message = client.receive(&mut cluster);
            client.nack(&mut cluster, message.tag, false);
            cluster.run(Duration::from_millis(pause_ms / 40));
        }
        cluster.run(Duration::from_millis(pause_ms));
        cluster.kill(leader);
        cluster.run(Duration::from_secs(4));
        let mut reader = cluster.client((leader + 2) % 3);
        let found = drain(&mut reader, &mut cluster, "dead");
        assert_eq!(found.len(), 50, "after {pause_ms} ms: {found:?}");
        assert!(found.values().all(|times| *times == 1), "after {pause_ms} ms: {found:?}");
        assert_eq!(reader.declare(&mut cluster, "dead"), (0, 0));
    }
}

#[test]
fn a_message_is_dead_lettered_at_the_delivery_limit() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "dead");
    let mut arguments = to("", "dead");
    arguments.push(("x-delivery-limit", FieldValue::I32(2)));
    declare_with(&mut client, &mut cluster, "q", &arguments);
    client.publish(&mut cluster, "q", "poison");
    client.publish(&mut cluster, "q", "good");
    client.qos(&mut cluster, 1);
    client.consume(&mut cluster, "q", "c", false);
    for time in 0..3 {
        let message = client.receive(&mut cluster);
        assert_eq!((message.body.as_str(), message.redelivered), ("poison", time > 0));
        client.nack(&mut cluster, message.tag, true);
    }
    assert_eq!(client.receive(&mut cluster).body, "good");
    let mut reader = cluster.client(0);
    assert_eq!(drain(&mut reader, &mut cluster, "dead"), [("poison".to_owned(), 1)].into());
}

#[test]
fn a_rolling_restart_drops_nothing_from_a_queue_with_a_delivery_limit() {
    let mut cluster = Cluster::ready(3);
    let mut setup = cluster.client(0);
    declare_with(&mut setup, &mut cluster, "q", &[("x-delivery-limit", FieldValue::I32(1))]);
    setup.confirm_select(&mut cluster);
    for number in 0..20 {
        setup.publish(&mut cluster, "q", &number.to_string());
    }
    setup.wait_confirmed(&mut cluster, 20);
    for next in [1, 2, 0, 1] {
        let mut consumer = cluster.client(next);
        consumer.consume(&mut cluster, "q", "c", false);
        consumer.receive(&mut cluster);
        let exits = cluster.exits.len();
        // Member 0 is killed without a warning. The others shut down in an orderly way.
        if next != 0 {
            cluster.input(next, Input::Shutdown);
            cluster.wait("it exits", |cluster| cluster.exits.len() > exits);
        }
        cluster.kill(next);
        cluster.restart(next, |_| {});
        cluster.wait("it is ready", |cluster| cluster.member(next).ready());
    }
    let mut reader = cluster.client(2);
    assert_eq!(drain(&mut reader, &mut cluster, "q").len(), 20);
}

#[test]
fn a_message_refused_just_before_a_delete_is_dead_lettered() {
    for leave in [true, false] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        client.declare(&mut cluster, "dead");
        declare_with(&mut client, &mut cluster, "q", &to("", "dead"));
        client.publish(&mut cluster, "q", "refused");
        client.consume(&mut cluster, "q", "c", false);
        let message = client.receive(&mut cluster);
        // A client that shuts down sends the nack and the delete together.
        let nack = Method::BasicNack { delivery_tag: message.tag, multiple: false, requeue: false };
        let mut both = BytesMut::new();
        nack.encode(1, &mut both);
        if leave {
            Method::BasicCancel { consumer_tag: short("c"), no_wait: true }.encode(1, &mut both);
        }
        delete("q").encode(1, &mut both);
        client.send_bytes(&mut cluster, both.freeze());
        cluster.run(Duration::from_secs(2));
        let mut reader = cluster.client(1);
        assert_eq!(drain(&mut reader, &mut cluster, "dead"), [("refused".to_owned(), 1)].into());
    }
}

/// There are more dead letters than may be under way at a time. Regression: letters that had not been sent when the
/// queue was deleted were lost.
#[test]
fn a_delete_waits_until_all_refused_messages_are_dead_lettered() {
    const MESSAGES: u64 = 1_100;
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "dead");
    declare_with(&mut client, &mut cluster, "q", &to("", "dead"));
    for number in 0..MESSAGES {
        client.publish(&mut cluster, "q", &number.to_string());
    }
    refuse_all(&mut client, &mut cluster, "q", MESSAGES);
    client.send(&mut cluster, 1, delete("q"));
    cluster.run(Duration::from_secs(2));
    assert!(client.methods(&mut cluster).contains(&Method::QueueDeleteOk { message_count: 0 }));
    assert_eq!(client.declare(&mut cluster, "dead"), (MESSAGES as u32, 0));
}

/// Deletes `q` while it has one dead letter. The only member with the dead-letter queue is down, so the letter cannot
/// be stored.
fn delete_while_a_dead_letter_waits(cluster: &mut Cluster) -> Client {
    cluster.client(2).declare_with_one_replica(cluster, "dead");
    let mut client = cluster.client(0);
    declare_with(&mut client, cluster, "q", &to("", "dead"));
    client.publish(cluster, "q", "refused");
    cluster.run(Duration::from_millis(100));
    let message = client.get(cluster, "q").expect("just published");
    cluster.kill(2);
    cluster.run(Duration::from_secs(2));
    client.nack(cluster, message.tag, false);
    client.send(cluster, 1, delete("q"));
    client
}

#[test]
fn a_delete_waits_at_most_five_seconds_for_dead_letters() {
    let mut cluster = Cluster::ready(3);
    let mut client = delete_while_a_dead_letter_waits(&mut cluster);
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(4)), None);
    let answer = client.method_within(&mut cluster, Duration::from_secs(2));
    assert_eq!(answer, Some(Method::QueueDeleteOk { message_count: 1 }));
    assert!(cluster.events.iter().any(|event| event.contains("1 of its dead letters may be lost")));
}

/// A client asks to delete the queue, and disconnects while the delete waits for a dead letter. Regression: the queue
/// was still deleted up to five seconds later, with messages that other clients had published meanwhile.
#[test]
fn a_waiting_delete_is_dropped_when_its_client_disconnects() {
    let mut cluster = Cluster::ready(3);
    let mut client = delete_while_a_dead_letter_waits(&mut cluster);
    cluster.run(Duration::from_secs(1));
    client.drop_connection(&mut cluster);
    let mut next = cluster.client(1);
    declare_with(&mut next, &mut cluster, "q", &to("", "dead"));
    next.confirm_select(&mut cluster);
    next.publish(&mut cluster, "q", "confirmed");
    next.wait_confirmed(&mut cluster, 1);
    cluster.run(Duration::from_secs(10));
    assert_eq!(drain(&mut next, &mut cluster, "q"), [("confirmed".to_owned(), 1)].into());
}

/// Regression: the gateway of the client that deletes the queue lost its metadata while the delete waited. It assumed
/// that the queue was already deleted, and had it removed together with its messages.
#[test]
fn a_gateway_that_lost_the_metadata_deletes_no_queue() {
    let mut cluster = Cluster::ready(5);
    cluster.client(4).declare_with_one_replica(&mut cluster, "dead");
    let mut client = cluster.client(0);
    declare_with(&mut client, &mut cluster, "q", &to("", "dead"));
    ["refused", "kept"].into_iter().for_each(|body| client.publish(&mut cluster, "q", body));
    cluster.run(Duration::from_millis(100));
    let message = client.get(&mut cluster, "q").expect("just published");
    cluster.lead(RaftGroupId::META, 1);
    cluster.kill(4);
    cluster.run(Duration::from_secs(2));
    client.nack(&mut cluster, message.tag, false);
    client.send(&mut cluster, 1, delete("q"));
    cluster.run(Duration::from_millis(200));
    // Member 0 loses an entry of the metadata that is not committed yet.
    [2, 3].into_iter().for_each(|at| cluster.stall_disk(at));
    let user = UserCredentials { name: "rotten".into(), password_hash: "x".into() };
    cluster.ask(1, AdminAction::PutUser(user));
    cluster.run(Duration::from_millis(20));
    let damaged = cluster.rot(0, "rotten");
    cluster.input(0, Input::Maintenance(MaintenanceReport { damaged, ..MaintenanceReport::default() }));
    cluster.settle();
    assert!(cluster.member(0).host().expect("in a cluster").is_quarantined(RaftGroupId::META));
    cluster.run(Duration::from_millis(100));
    [2, 3].into_iter().for_each(|at| cluster.resume_disk(at));
    cluster.run(Duration::from_secs(1));
    let mut other = cluster.client(1);
    let there = declare_with(&mut other, &mut cluster, "q", &to("", "dead"));
    assert!(matches!(there, Method::QueueDeclareOk { message_count: 1, .. }), "{there:?}");
}

#[test]
fn only_at_least_once_dead_letters_wait_for_a_missing_queue() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    let mut patient = to("", "later");
    patient.push(("x-dead-letter-strategy", FieldValue::text("at-least-once")));
    declare_with(&mut client, &mut cluster, "patient", &patient);
    declare_with(&mut client, &mut cluster, "hasty", &to("", "later"));
    for queue in ["patient", "hasty"] {
        client.publish(&mut cluster, queue, queue);
        cluster.run(Duration::from_millis(100));
        let message = client.get(&mut cluster, queue).expect("just published");
        client.nack(&mut cluster, message.tag, false);
    }
    cluster.run(Duration::from_secs(600));
    client.declare(&mut cluster, "later");
    // Delete the source queue before it has noticed the new target queue. Regression: the message was lost.
    assert_eq!(client.call(&mut cluster, 1, delete("patient")), Method::QueueDeleteOk { message_count: 0 });
    cluster.run(Duration::from_secs(3));
    assert_eq!(drain(&mut client, &mut cluster, "later"), [("patient".to_owned(), 1)].into());
}

fn declare_exchange(client: &mut Client, cluster: &mut Cluster) {
    assert_eq!(client.call(cluster, 1, exchange("x", "direct", false, true)), Method::ExchangeDeclareOk {});
}

/// Regression: the old leader of the source queue had sent a dead letter to queue `first`, whose member was down. The
/// next leader sent it to another queue, because the bindings had changed. When the member of `first` came back,
/// `first` got it too.
#[test]
fn a_dead_letter_reaches_one_queue_when_bindings_and_leader_change() {
    let mut cluster = Cluster::ready(4);
    let mut owner = cluster.client(3);
    owner.declare_with_one_replica(&mut cluster, "first");
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "second");
    declare_exchange(&mut client, &mut cluster);
    assert_eq!(client.call(&mut cluster, 1, bind("first", "x", "k")), Method::QueueBindOk {});
    assert!(matches!(declare_with(&mut client, &mut cluster, "q", &to("x", "k")), Method::QueueDeclareOk { .. }));
    client.publish(&mut cluster, "q", "refused");
    cluster.run(Duration::from_secs(1));
    cluster.kill(3);
    cluster.run(Duration::from_secs(3));
    let message = client.get(&mut cluster, "q").expect("just published");
    client.nack(&mut cluster, message.tag, false);
    cluster.run(Duration::from_secs(1));

    let (queue, exchange, routing_key) = (short("first"), short("x"), short("k"));
    let unbind = Method::QueueUnbind { queue, exchange, routing_key, arguments: FieldTable::default() };
    assert_eq!(client.call(&mut cluster, 1, unbind), Method::QueueUnbindOk {});
    assert_eq!(client.call(&mut cluster, 1, bind("second", "x", "k")), Method::QueueBindOk {});
    let group = RaftGroupId(3);
    let leader = cluster.leader_of(group).expect("led");
    let to = format!("m{}", (leader + 1) % 3);
    assert_eq!(cluster.admin(leader, AdminAction::Transfer { group, to }), Ok(AdminReply::Done));
    cluster.wait("it is led elsewhere", |cluster| cluster.leader_of(group).is_some_and(|now| now != leader));
    cluster.run(Duration::from_secs(3));
    let refused: BTreeMap<_, _> = [("refused".to_owned(), 1)].into();
    assert_eq!(drain(&mut client, &mut cluster, "second"), refused);
    cluster.restart(3, |_| {});
    cluster.run(Duration::from_secs(5));
    assert_eq!(drain(&mut client, &mut cluster, "first"), BTreeMap::new());
}

/// A queue is deleted in its own group first, and in the metadata a moment later. Regression: dead letters that were
/// sent to it in between were lost.
#[test]
fn dead_letters_sent_to_a_queue_during_its_deletion_are_not_lost() {
    const MESSAGES: u32 = 40;
    for (at, deleter) in (0..3).flat_map(|at| (0..3).map(move |deleter| (at, deleter))) {
        let mut cluster = Cluster::ready(3);
        let (mut client, mut other) = (cluster.client(at), cluster.client(deleter));
        client.declare(&mut cluster, "dead");
        let mut patient = to("", "dead");
        patient.push(("x-dead-letter-strategy", FieldValue::text("at-least-once")));
        declare_with(&mut client, &mut cluster, "q", &patient);
        for number in 0..MESSAGES {
            client.publish(&mut cluster, "q", &number.to_string());
        }
        client.consume(&mut cluster, "q", "c", false);
        let tags: Vec<u64> = (0..MESSAGES).map(|_| client.receive(&mut cluster).tag).collect();
        for (number, tag) in tags.into_iter().enumerate() {
            client.nack(&mut cluster, tag, false);
            if number == 20 {
                other.send(&mut cluster, 1, delete("dead"));
            }
        }
        let Method::QueueDeleteOk { message_count } = other.method(&mut cluster).1 else { panic!("not deleted") };
        client.declare(&mut cluster, "dead");
        cluster.run(Duration::from_secs(3));
        let later = drain(&mut client, &mut cluster, "dead").len() as u32;
        assert_eq!(message_count + later, MESSAGES, "client at {at}, deleted at {deleter}: {message_count} before");
    }
}

/// The numbers of unroutable and of routable messages. `BAD` is one more than may be under way at a time.
const BAD: u64 = 1_025;
const GOOD: u64 = 50;

/// Rejects all messages of `q`. Its dead-letter exchange routes only the `good` ones, which come last, to the queue
/// `dead`.
fn refuse_bad_and_good(client: &mut Client, cluster: &mut Cluster) {
    declare_exchange(client, cluster);
    client.declare(cluster, "dead");
    assert_eq!(client.call(cluster, 1, bind("dead", "x", "good")), Method::QueueBindOk {});
    let patient = ["x-dead-letter-exchange", "x-dead-letter-strategy"];
    let patient: Vec<_> = patient.into_iter().zip(["x", "at-least-once"].map(FieldValue::text)).collect();
    declare_with(client, cluster, "q", &patient);
    for (key, messages) in [("bad", BAD), ("good", GOOD)] {
        assert_eq!(client.call(cluster, 1, bind("q", "amq.direct", key)), Method::QueueBindOk {});
        for number in 0..messages {
            client.publish_to(cluster, "amq.direct", key, false, &format!("{key} {number}"));
        }
    }
    refuse_all(client, cluster, "q", BAD + GOOD);
}

/// Regression: unroutable dead letters blocked the routable ones behind them for ever.
#[test]
fn unroutable_dead_letters_do_not_block_routable_ones() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    refuse_bad_and_good(&mut client, &mut cluster);
    cluster.run(Duration::from_secs(3));
    let good = drain(&mut client, &mut cluster, "dead");
    assert!(good.len() as u64 == GOOD && good.keys().all(|body| body.starts_with("good")), "{}", good.len());
    let leader = cluster.leader_of(RaftGroupId(2)).expect("led");
    let to = format!("m{}", (leader + 1) % 3);
    assert_eq!(cluster.admin(leader, AdminAction::Transfer { group: RaftGroupId(2), to }), Ok(AdminReply::Done));
    cluster.run(Duration::from_secs(3));
    assert_eq!(client.call(&mut cluster, 1, bind("dead", "x", "bad")), Method::QueueBindOk {});
    cluster.run(Duration::from_secs(10));
    assert_eq!(client.declare(&mut cluster, "dead"), (BAD as u32, 0));
    let waiting: u64 = (0..3).map(|at| cluster.member(at).metrics().dead_letters_waiting).sum();
    assert_eq!(waiting, 0);
}

/// Regression: dead letters that had become routable were retried a few at a time. When their queue was deleted, the
/// others were lost.
#[test]
fn a_delete_sends_dead_letters_that_have_just_become_routable() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    refuse_bad_and_good(&mut client, &mut cluster);
    cluster.run(Duration::from_secs(3));
    assert_eq!(client.call(&mut cluster, 1, bind("dead", "x", "bad")), Method::QueueBindOk {});
    client.send(&mut cluster, 1, delete("q"));
    cluster.run(Duration::from_secs(4));
    assert!(client.methods(&mut cluster).contains(&Method::QueueDeleteOk { message_count: 0 }));
    assert_eq!(client.declare(&mut cluster, "dead"), ((BAD + GOOD) as u32, 0));
}

/// Regression: before a queue was deleted, only the first dead letters were tried. All of them were unroutable, and the
/// routable ones behind them were lost.
#[test]
fn a_delete_sends_the_dead_letters_behind_unroutable_ones() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    refuse_bad_and_good(&mut client, &mut cluster);
    client.send(&mut cluster, 1, delete("q"));
    cluster.run(Duration::from_secs(4));
    assert!(client.methods(&mut cluster).contains(&Method::QueueDeleteOk { message_count: BAD as u32 }));
    assert_eq!(client.declare(&mut cluster, "dead"), (GOOD as u32, 0));
}

#[test]
fn a_transient_queue_sends_all_dead_letters_before_deletion() {
    const MESSAGES: u64 = 1_100;
    for exclusive in [true, false] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        client.declare(&mut cluster, "dead");
        declare_any((&mut client, &mut cluster), "q", (false, exclusive), &to("", "dead"));
        for number in 0..MESSAGES {
            client.publish(&mut cluster, "q", &number.to_string());
        }
        refuse_all(&mut client, &mut cluster, "q", MESSAGES);
        if exclusive {
            let (reply_code, reply_text) = (200, short("bye"));
            client.send(&mut cluster, 0, Method::ConnectionClose { reply_code, reply_text, class_id: 0, method_id: 0 });
        } else {
            client.send(&mut cluster, 1, delete("q"));
        }
        cluster.run(Duration::from_secs(2));
        assert_eq!(cluster.client(1).declare(&mut cluster, "dead"), (MESSAGES as u32, 0), "exclusive: {exclusive}");
    }
}

/// All transient queues of a member share one state machine. Regression: the dead letters of all these queues waited
/// behind the first one that could not be stored.
#[test]
fn a_blocked_dead_letter_does_not_stop_other_transient_queues() {
    for (size, messages) in [(10, 1_100), (16 << 10, 1_400)] {
        let mut cluster = Cluster::ready(3);
        cluster.client(2).declare_with_one_replica(&mut cluster, "away");
        let mut client = cluster.client(0);
        client.declare(&mut cluster, "dead");
        for (queue, key) in [("noisy", "away"), ("q", "dead")] {
            declare_any((&mut client, &mut cluster), queue, (false, false), &to("", key));
        }
        cluster.kill(2);
        cluster.run(Duration::from_secs(3));
        for _ in 0..messages {
            client.publish(&mut cluster, "noisy", &"x".repeat(size));
        }
        refuse_all(&mut client, &mut cluster, "noisy", messages);
        cluster.run(Duration::from_secs(1));
        client.publish(&mut cluster, "q", "refused");
        refuse_all(&mut client, &mut cluster, "q", 1);
        cluster.run(Duration::from_secs(15));
        assert_eq!(client.declare(&mut cluster, "dead"), (1, 0), "behind {messages} of {size} bytes");
        let told =
            cluster.events.iter().any(|event| event.contains("queue 'away' in vhost '/' has accepted no dead letters"));
        assert_eq!(told, size > 10, "what there is room for is kept");
    }
}

/// Publishes a message with a header of `octets` bytes.
fn publish_with_headers(client: &mut Client, cluster: &mut Cluster, queue: &str, octets: usize) {
    let headers = FieldTable::from_entries([("mine", FieldValue::text(&"x".repeat(octets)))]).expect("a short name");
    let properties = BasicProperties { headers: Some(headers), ..BasicProperties::default() }.encode();
    let mut out = BytesMut::new();
    let (exchange, routing_key) = (short(""), short(queue));
    Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
    ContentHeader::encode(1, 0, properties.as_bytes(), &mut out);
    client.send_bytes(cluster, out.freeze());
}

#[test]
fn dead_letter_headers_may_be_larger_than_a_frame() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "dead");
    declare_with(&mut client, &mut cluster, "q", &to("", "dead"));
    publish_with_headers(&mut client, &mut cluster, "q", 130_800);
    let refused = client.get(&mut cluster, "q").expect("a message");
    client.nack(&mut cluster, refused.tag, false);
    client.consume(&mut cluster, "dead", "c", false);
    for attempt in 0..3 {
        // Each redelivery adds a header, which makes the headers even larger.
        let Method::BasicDeliver { delivery_tag, .. } = client.method(&mut cluster).1 else { panic!("no delivery") };
        let (headers, _) = client.whole_content(&mut cluster);
        assert_eq!(headers.get("mine").map(|mine| mine.as_text().map(str::len)), Some(Some(130_800)));
        let Some(FieldValue::Array(history)) = headers.get("x-death") else { panic!("no history: {attempt}") };
        assert_eq!(history.iter().count(), 1);
        client.nack(&mut cluster, delivery_tag, true);
    }
}

#[test]
fn headers_too_large_for_one_consumer_are_delivered_to_another() {
    let mut cluster = Cluster::ready(1);
    let (mut small, mut large) = (cluster.connect(0), cluster.client(0));
    small.frame_max = 4096;
    small.log_in(&mut cluster, "guest", "guest", "/");
    small.open_channel(&mut cluster, 1);
    large.declare(&mut cluster, "dead");
    let mut arguments = to("", "dead");
    arguments.push(("x-delivery-limit", FieldValue::I32(1)));
    declare_with(&mut large, &mut cluster, "q", &arguments);
    small.consume(&mut cluster, "q", "small", false);
    publish_with_headers(&mut large, &mut cluster, "q", 10_000);
    large.publish(&mut cluster, "q", "others");
    let Method::ChannelClose { reply_code: 406, .. } = small.method(&mut cluster).1 else { panic!("it is told") };
    small.send(&mut cluster, 1, Method::ChannelCloseOk {});
    large.consume(&mut cluster, "q", "large", false);
    let first = large.receive(&mut cluster);
    assert_eq!((first.body.as_str(), first.redelivered), ("", true));
    assert_eq!(large.receive(&mut cluster).body, "others");
    large.send(&mut cluster, 1, Method::BasicCancel { consumer_tag: short("large"), no_wait: false });
    assert!(matches!(large.method(&mut cluster).1, Method::BasicCancelOk { .. }));
    large.ack(&mut cluster, first.tag + 1, false);
    large.nack(&mut cluster, first.tag, true);

    // A message that no consumer can take is dead-lettered once it has reached the delivery limit.
    cluster.run(Duration::from_secs(1));
    assert_eq!(drain(&mut large, &mut cluster, "dead").values().sum::<usize>(), 1);
}
