//! Channels and consumers that end while deliveries to them are under way.

use crate::test_cluster::recovery::{QUEUE, on_some};
use crate::test_cluster::{Client, Cluster, consume, declare, short};
use bytes::BytesMut;
use holdfast_amqp_codec::{ContentHeader, FieldTable, FieldValue, Method};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

/// Many more messages than may be under way to one consumer.
const MESSAGES: u32 = 4_000;

fn declare_with(queue: &str, name: &str, value: FieldValue) -> Method {
    let mut method = declare(queue, true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        *arguments = FieldTable::from_entries([(name, value)]).expect("a short name");
    }
    method
}

fn limited() -> Method {
    declare_with("q", "x-delivery-limit", FieldValue::I32(0))
}

/// The number of ready messages in `q`, and the number of its consumers.
fn left(cluster: &mut Cluster, client: &mut Client) -> (u32, u32) {
    counts(cluster, client, "q")
}

fn counts(cluster: &mut Cluster, client: &mut Client, queue: &str) -> (u32, u32) {
    match client.call(cluster, 1, declare_with(queue, "x-delivery-limit", FieldValue::I32(0))) {
        Method::QueueDeclareOk { message_count, consumer_count, .. } => (message_count, consumer_count),
        other => panic!("{other:?} instead of declare-ok"),
    }
}

/// The publisher of a queue of large messages, and a consumer whose client does not read from its socket.
fn slow_consumer(cluster: &mut Cluster, no_ack: bool) -> (Client, Client) {
    let mut publisher = cluster.client(0);
    publisher.call(cluster, 1, limited());
    publisher.confirm_select(cluster);
    for number in 1..=MESSAGES {
        publisher.publish(cluster, "q", &"x".repeat(10_000));
        if number % 100 == 0 {
            publisher.wait_confirmed(cluster, u64::from(number));
        }
    }
    let mut consumer = cluster.client(1);
    cluster.stalled.push(consumer.conn);
    consumer.consume(cluster, "q", "c", no_ack);
    cluster.run(Duration::from_secs(1));
    (publisher, consumer)
}

/// Waits until the member has sent the answer to the client's last request. If `reads` is false, the client reads
/// nothing from its socket meanwhile. Returns how many messages were sent before the answer.
fn wait_for(cluster: &mut Cluster, client: &mut Client, reads: bool, is_it: impl Fn(&Method) -> bool) -> u32 {
    let mut delivered = 0;
    for _ in 0..300 {
        if reads {
            cluster.unstall(client);
        }
        cluster.run(Duration::from_millis(10));
        let methods = client.methods(cluster);
        delivered += methods.iter().filter(|it| matches!(it, Method::BasicDeliver { .. })).count() as u32;
        if methods.iter().any(&is_it) {
            return delivered;
        }
    }
    panic!("no answer");
}

fn close() -> Method {
    Method::ChannelClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 }
}

/// Regression: after the client had closed its channel, deliveries went on until the queue was empty. The client saw
/// none of them, but they counted as acknowledged, because the consumer had set `no_ack`.
#[test]
fn closing_a_channel_keeps_unsent_messages_of_a_no_ack_consumer() {
    let mut cluster = Cluster::ready(3);
    let (mut publisher, mut consumer) = slow_consumer(&mut cluster, true);
    // With the disks stopped, the deliveries that the client has just read are not settled when it closes the channel.
    (0..3).for_each(|at| cluster.stall_disk(at));
    cluster.unstall(&consumer);
    cluster.run(Duration::from_millis(10));
    consumer.send(&mut cluster, 1, close());
    cluster.run(Duration::from_millis(10));
    (0..3).for_each(|at| cluster.resume_disk(at));
    wait_for(&mut cluster, &mut consumer, true, |method| *method == Method::ChannelCloseOk {});
    cluster.run(Duration::from_secs(1));
    let (left, consumers) = left(&mut cluster, &mut publisher);
    assert!(left > MESSAGES / 2 && consumers == 0, "{left} messages are left");
}

/// Regression: messages that were never sent to the client counted as failed deliveries. A queue with a delivery limit
/// dropped them.
#[test]
fn unsent_messages_are_requeued_without_counting_as_delivered() {
    let cancel = Method::BasicCancel { consumer_tag: short("c"), no_wait: false };
    for end in [cancel, close()] {
        let mut cluster = Cluster::ready(3);
        let (mut publisher, mut consumer) = slow_consumer(&mut cluster, false);
        consumer.send(&mut cluster, 1, end);
        let is_answer = |it: &Method| matches!(it, Method::BasicCancelOk { .. } | Method::ChannelCloseOk {});
        let delivered = wait_for(&mut cluster, &mut consumer, false, is_answer);
        cluster.run(Duration::from_secs(1));
        let (left, _) = left(&mut cluster, &mut publisher);
        assert_eq!(left + delivered, MESSAGES);
    }
}

/// Regression: a consume request waited for an earlier acknowledgement, and its channel failed meanwhile. The consumer
/// started all the same, and nobody could cancel it. It was exclusive, so no other consumer could start.
#[test]
fn a_consumer_does_not_start_after_its_channel_failed() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.publish(&mut cluster, "q", "a");
    let got = client.get(&mut cluster, "q").expect("a message");
    client.ack(&mut cluster, got.tag, false);
    let Method::BasicConsume { queue, consumer_tag, arguments, .. } = consume("q", "c", false) else { unreachable!() };
    let (no_local, no_ack, exclusive, no_wait) = (false, false, true, true);
    let begin = Method::BasicConsume { queue, consumer_tag, no_local, no_ack, exclusive, no_wait, arguments };
    client.send(&mut cluster, 1, begin);
    let mut out = BytesMut::new();
    let (exchange, routing_key) = (short(""), short("q"));
    Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
    ContentHeader::encode(1, u64::MAX, &[0, 0], &mut out);
    client.send_bytes(&mut cluster, out.freeze());
    assert!(matches!(client.method(&mut cluster).1, Method::ChannelClose { .. }));
    cluster.run(Duration::from_secs(1));
    let mut other = cluster.client(1);
    other.consume(&mut cluster, "q", "c", false);
}

/// Regression: arguments that nest too deeply got into the log of the metadata, but could not be decoded from it. All
/// later requests of that member to the metadata waited for ever.
#[test]
fn too_deeply_nested_arguments_are_refused() {
    let mut cluster = Cluster::ready(3);
    for at in 0..3 {
        let mut client = cluster.client(at);
        let value = (0..40).fold(FieldValue::Bool(true), |value, _| {
            FieldValue::Table(FieldTable::from_entries([("x", value)]).expect("a short name"))
        });
        let answer = client.call(&mut cluster, 1, declare_with("deep", "x", value));
        assert!(matches!(answer, Method::ChannelClose { reply_code: 406, .. }), "{answer:?}");
        client.send(&mut cluster, 1, Method::ChannelCloseOk {});
        client.open_channel(&mut cluster, 1);
        client.declare(&mut cluster, &format!("q{at}"));
    }
}

/// Regression: close-ok came before the exclusive queues were deleted. Clients that then used their names got an error
/// (405, resource locked).
#[test]
fn close_ok_waits_until_the_exclusive_queues_are_deleted() {
    let mut cluster = Cluster::ready(3);
    cluster.lead(RaftGroupId::META, 0);
    let mut owner = cluster.client(1);
    assert!(matches!(owner.call(&mut cluster, 1, declare("x", true, true)), Method::QueueDeclareOk { .. }));
    // With all disks stopped, the metadata cannot delete the queues.
    (0..3).for_each(|at| cluster.stall_disk(at));
    let close = Method::ConnectionClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 };
    owner.send(&mut cluster, 0, close);
    assert_eq!(owner.method_within(&mut cluster, Duration::from_millis(300)), None);
    (0..3).for_each(|at| cluster.resume_disk(at));
    assert_eq!(owner.method(&mut cluster).1, Method::ConnectionCloseOk {});
    let mut other = cluster.client(2);
    assert!(matches!(other.call(&mut cluster, 1, declare("x", true, true)), Method::QueueDeclareOk { .. }));
}

/// Regression: a delete waited for all acknowledgements of its channel, even to another queue without a majority. It
/// was then refused, and the error named the healthy queue.
#[test]
fn a_delete_does_not_wait_for_acks_to_an_unavailable_queue() {
    let mut cluster = on_some(5, 1, "when-synced", 1);
    let holder = cluster.leader_of(QUEUE).expect("led");
    let gateway = (0..5).find(|at| *at != holder).expect("another one");
    let mut client = cluster.client(gateway);
    client.declare(&mut cluster, "healthy");
    let got = client.get(&mut cluster, "q").expect("a message");
    cluster.kill(holder);
    client.ack(&mut cluster, got.tag, false);
    let delete = Method::QueueDelete { queue: short("healthy"), if_unused: false, if_empty: true, no_wait: false };
    assert_eq!(client.call(&mut cluster, 1, delete), Method::QueueDeleteOk { message_count: 0 });
}

/// The client's acknowledgement frees capacity for a second message, which is sent just as the channel closes.
/// Regression: a queue with a delivery limit dropped that message, although no client had seen it.
#[test]
fn a_message_sent_to_a_closing_channel_does_not_count_as_delivered() {
    for gateway in 0..3 {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(gateway);
        client.call(&mut cluster, 1, limited());
        cluster.lead(QUEUE, 1);
        client.qos(&mut cluster, 1);
        client.consume(&mut cluster, "q", "c", false);
        client.publish(&mut cluster, "q", "a");
        client.publish(&mut cluster, "q", "b");
        let first = client.receive(&mut cluster);
        // The disks are stopped until the acknowledgement and the close are both under way.
        cluster.stall_disk(1);
        cluster.stall_disk(2);
        client.ack(&mut cluster, first.tag, false);
        client.send(&mut cluster, 1, close());
        cluster.run(Duration::from_millis(50));
        cluster.resume_disk(1);
        cluster.resume_disk(2);
        wait_for(&mut cluster, &mut client, true, |method| *method == Method::ChannelCloseOk {});
        cluster.run(Duration::from_secs(1));
        let mut other = cluster.client(0);
        assert_eq!(left(&mut cluster, &mut other), (1, 0), "from member {gateway}");
    }
}

/// Regression: close-ok waited until the metadata had a majority again, however long that took.
#[test]
fn close_ok_does_not_wait_forever_for_a_metadata_majority() {
    let mut cluster = Cluster::ready(3);
    let mut owner = cluster.client(1);
    assert!(matches!(owner.call(&mut cluster, 1, declare("x", true, true)), Method::QueueDeclareOk { .. }));
    cluster.kill(0);
    cluster.kill(2);
    let close = Method::ConnectionClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 };
    owner.send(&mut cluster, 0, close);
    assert_eq!(owner.method_within(&mut cluster, Duration::from_secs(7)), Some(Method::ConnectionCloseOk {}));
}

/// Regression: a client disconnected before it got the answer to its `basic.get`, and the message counted as a failed
/// delivery. A queue with a delivery limit dropped it, although no client had seen it.
#[test]
fn a_get_does_not_count_as_delivered_when_the_client_disconnects() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.call(&mut cluster, 1, limited());
    cluster.lead(QUEUE, 0);
    publisher.publish(&mut cluster, "q", "a");
    cluster.settle();
    for gateway in 0..3 {
        let mut client = cluster.client(gateway);
        (0..3).for_each(|at| cluster.stall_disk(at));
        client.send(&mut cluster, 1, Method::BasicGet { queue: short("q"), no_ack: false });
        cluster.run(Duration::from_millis(20));
        client.drop_connection(&mut cluster);
        cluster.run(Duration::from_millis(20));
        (0..3).for_each(|at| cluster.resume_disk(at));
        cluster.run(Duration::from_secs(1));
        assert_eq!(left(&mut cluster, &mut publisher), (1, 0), "from member {gateway}");
    }
}

/// Regression: an auto-delete queue was deleted with its last consumer. A message that had just reached its delivery
/// limit was lost instead of dead-lettered.
#[test]
fn an_auto_delete_queue_sends_its_dead_letters_before_deletion() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "dead");
    let mut method = declare("q", true, false);
    if let Method::QueueDeclare { arguments, auto_delete, .. } = &mut method {
        *auto_delete = true;
        let wanted = [
            ("x-delivery-limit", FieldValue::I32(0)),
            ("x-dead-letter-exchange", FieldValue::text("")),
            ("x-dead-letter-routing-key", FieldValue::text("dead")),
        ];
        *arguments = FieldTable::from_entries(wanted).expect("short names");
    }
    client.call(&mut cluster, 1, method);
    client.publish(&mut cluster, "q", "poison");
    let mut worker = cluster.client(1);
    worker.consume(&mut cluster, "q", "c", false);
    worker.receive(&mut cluster);
    worker.drop_connection(&mut cluster);
    cluster.run(Duration::from_secs(2));
    assert_eq!(client.get(&mut cluster, "dead").map(|got| got.body), Some("poison".to_owned()));
}

/// Regression: the session of a closing client dropped all further deliveries, but the queue counted them as delivered.
/// This went on while another channel of the client waited for an answer, and could empty the queue.
#[test]
fn a_closing_client_consumes_no_further_messages() {
    [false, true].into_iter().for_each(closes_while_a_queue_is_away);
}

fn closes_while_a_queue_is_away(on_one: bool) {
    let mut cluster = on_some(5, 1, "when-synced", 1);
    let holder = cluster.leader_of(QUEUE).expect("led");
    let gateway = (0..5).find(|at| *at != holder).expect("another one");
    let mut client = cluster.client(gateway);
    let answer = client.call(&mut cluster, 1, declare_with("healthy", "x-delivery-limit", FieldValue::I32(0)));
    assert!(matches!(answer, Method::QueueDeclareOk { .. }));
    client.consume(&mut cluster, "healthy", "c", false);
    client.publish(&mut cluster, "healthy", "done");
    let done = client.receive(&mut cluster);
    client.open_channel(&mut cluster, 2);
    cluster.kill(holder);
    let connection = Method::ConnectionClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 };
    // If `on_one`, the `basic.get` that is never answered is on the consumer's channel. Otherwise, it is on another
    // channel.
    let (to, closes, waits_on) = if on_one { (1, close(), 1) } else { (0, connection, 2) };
    client.send(&mut cluster, waits_on, Method::BasicGet { queue: short("q"), no_ack: false });
    client.ack(&mut cluster, done.tag, false);
    client.send(&mut cluster, to, closes);
    cluster.run(Duration::from_secs(1));
    let mut other = cluster.client((0..5).find(|at| cluster.is_alive(*at) && *at != gateway).expect("a third one"));
    other.confirm_select(&mut cluster);
    for number in 1..=10 {
        other.publish(&mut cluster, "healthy", "x");
        other.wait_confirmed(&mut cluster, number);
    }
    assert_eq!(counts(&mut cluster, &mut other, "healthy"), (10, 0), "others have them although the close waits");
    client.drop_connection(&mut cluster);
    cluster.run(Duration::from_secs(1));
    assert_eq!(counts(&mut cluster, &mut other, "healthy"), (10, 0));
}

/// Regression: a message waited in the session for capacity in the channel's prefetch. When the channel ended, the
/// message counted as delivered and rejected.
#[test]
fn a_message_held_back_by_prefetch_does_not_count_as_delivered() {
    let unknown_tag = Method::BasicAck { delivery_tag: 9, multiple: false };
    let connection = Method::ConnectionClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 };
    // The broker does not support `basic.recover` without requeuing, and closes the connection with an error.
    let unsupported = Method::BasicRecover { requeue: false };
    let ends = [None, Some((1, close())), Some((0, connection)), Some((1, unknown_tag)), Some((1, unsupported))];
    for end in ends {
        let mut cluster = Cluster::ready(3);
        let mut publisher = cluster.client(0);
        let mut worker = cluster.client(1);
        let qos = Method::BasicQos { prefetch_size: 0, prefetch_count: 1, global: true };
        assert_eq!(worker.call(&mut cluster, 1, qos), Method::BasicQosOk {});
        for queue in ["a", "b"] {
            counts(&mut cluster, &mut publisher, queue);
            worker.consume(&mut cluster, queue, queue, false);
        }
        for queue in ["a", "b"] {
            publisher.publish(&mut cluster, queue, queue);
            cluster.settle();
        }
        assert_eq!(worker.receive(&mut cluster).body, "a");
        assert_eq!(counts(&mut cluster, &mut publisher, "b"), (0, 1), "it waits in the session");
        match end.clone() {
            None => worker.drop_connection(&mut cluster),
            Some((channel, method)) => worker.send(&mut cluster, channel, method),
        }
        cluster.run(Duration::from_secs(1));
        assert_eq!(counts(&mut cluster, &mut publisher, "b"), (1, 0), "{end:?}");
    }
}

/// Regression: the client's unacknowledged messages returned to their queue only after its last publish was confirmed.
/// That publish was for another queue, which had no majority.
#[test]
fn a_pending_publish_does_not_delay_requeueing_at_close() {
    let connection = Method::ConnectionClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 };
    for (channel, closes) in [(1, close()), (0, connection)] {
        requeues_at_once(channel, closes);
    }
}

/// Sends `closes` on this channel while a publish waits for a majority, and expects the unacknowledged message in the
/// queue before the publish is confirmed.
fn requeues_at_once(channel: u16, closes: Method) {
    let mut cluster = on_some(5, 1, "when-synced", 1);
    let holder = cluster.leader_of(QUEUE).expect("led");
    let gateway = (0..5).find(|at| *at != holder).expect("another one");
    let mut worker = cluster.client(gateway);
    worker.declare(&mut cluster, "work");
    worker.publish(&mut cluster, "work", "a");
    worker.consume(&mut cluster, "work", "c", false);
    worker.receive(&mut cluster);
    cluster.kill(holder);
    worker.publish(&mut cluster, "q", "result");
    worker.send(&mut cluster, channel, closes);
    let mut other = cluster.client((0..5).find(|at| cluster.is_alive(*at) && *at != gateway).expect("a third one"));
    cluster.run(Duration::from_secs(1));
    assert_eq!(other.get(&mut cluster, "work").map(|got| got.body), Some("a".to_owned()));
    assert_eq!(worker.method_within(&mut cluster, Duration::from_millis(100)), None, "close-ok waits all the same");
}

/// Regression: a client published to a queue without a majority, and then to an exchange that does not exist. The
/// channel error for the second publish was held back until the first one was confirmed. Meanwhile, the broker ignored
/// the client's acknowledgements, so messages that it had already processed were delivered again.
#[test]
fn a_channel_error_waits_at_most_a_second_for_earlier_publishes() {
    let mut cluster = on_some(5, 1, "when-synced", 1);
    let holder = cluster.leader_of(QUEUE).expect("led");
    let gateway = (0..5).find(|at| *at != holder).expect("another one");
    let mut worker = cluster.client(gateway);
    worker.declare(&mut cluster, "work");
    worker.publish(&mut cluster, "work", "a");
    worker.confirm_select(&mut cluster);
    worker.consume(&mut cluster, "work", "c", false);
    worker.receive(&mut cluster);
    let mut other = cluster.client((0..5).find(|at| *at != holder && *at != gateway).expect("a third one"));
    cluster.kill(holder);
    worker.publish(&mut cluster, "q", "result");
    worker.publish_to(&mut cluster, "nowhere", "", false, "result");
    assert!(other.get(&mut cluster, "work").is_none(), "the worker is at it");
    let told = worker.method_within(&mut cluster, Duration::from_millis(1_200));
    assert!(matches!(told, Some(Method::ChannelClose { reply_code: 404, .. })), "{told:?}");
    cluster.run(Duration::from_millis(500));
    assert_eq!(other.get(&mut cluster, "work").map(|got| got.body), Some("a".to_owned()));
}
