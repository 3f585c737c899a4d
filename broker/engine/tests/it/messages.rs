//! Publishing and consuming on three members, with real AMQP frames.

use crate::test_cluster::{Cluster, consume, declare, short};
use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldArray, FieldTable, FieldValue, Method, ShortStr};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

#[test]
fn bootstrap_forms_a_cluster_and_can_be_repeated() {
    let mut cluster = Cluster::ready(3);
    assert!(cluster.now.0 < 3_000_000, "ready only after {} µs", cluster.now.0 - 1_000_000);
    assert!(cluster.bootstrap("c1").is_ok());
    assert!(cluster.bootstrap("c2").is_err());
    let leader = cluster.leader_of(RaftGroupId::META).expect("group 0 is led");
    let status = cluster.member(leader).host().expect("started").status(RaftGroupId::META).expect("here");
    assert_eq!(status.voters.len(), 3);
    assert!(cluster.member(leader).health().zone_fault_tolerant);
}

#[test]
fn messages_pass_between_clients_of_different_members() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(1);
    assert_eq!(publisher.declare(&mut cluster, "q"), (0, 0));
    publisher.confirm_select(&mut cluster);
    for number in 1..=50 {
        publisher.publish(&mut cluster, "q", &format!("message {number}"));
    }
    publisher.wait_confirmed(&mut cluster, 50);
    assert_eq!(publisher.declare(&mut cluster, "q"), (50, 0));
    let mut consumer = cluster.client(2);
    consumer.qos(&mut cluster, 10);
    consumer.consume(&mut cluster, "q", "c", false);
    for number in 1..=50 {
        let received = consumer.receive(&mut cluster);
        assert_eq!((received.body, received.redelivered), (format!("message {number}"), false));
        consumer.ack(&mut cluster, received.tag, false);
    }
    assert_eq!(publisher.declare(&mut cluster, "q"), (0, 1));
}

#[test]
fn an_unroutable_mandatory_message_is_returned_before_it_is_confirmed() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.confirm_select(&mut cluster);
    client.publish_to(&mut cluster, "", "nowhere", true, "lost");
    assert_eq!(client.returned(&mut cluster), (312, "lost".into()));
    client.wait_confirmed(&mut cluster, 1);
}

#[test]
fn a_routing_key_may_contain_any_octets() {
    let key = || ShortStr::new(&b"\xff\xfe.\x80"[..]).expect("short");
    let empty_publish = |exchange| {
        let publish = Method::BasicPublish { exchange, routing_key: key(), mandatory: false, immediate: false };
        let mut frames = BytesMut::from(&publish.to_frame(1)[..]);
        ContentHeader::encode(1, 0, &[0, 0], &mut frames);
        frames.freeze()
    };
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "dead");
    let bind = |queue| Method::QueueBind {
        queue: short(queue),
        exchange: short("amq.topic"),
        routing_key: short("*.*"),
        no_wait: false,
        arguments: FieldTable::default(),
    };
    assert_eq!(client.call(&mut cluster, 1, bind("dead")), Method::QueueBindOk {});
    let mut declare = declare("q", true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut declare {
        let exchange = ("x-dead-letter-exchange", FieldValue::text("amq.topic"));
        *arguments = FieldTable::from_entries([exchange]).expect("a short name");
    }
    assert!(matches!(client.call(&mut cluster, 1, declare), Method::QueueDeclareOk { .. }));
    assert_eq!(client.call(&mut cluster, 1, bind("q")), Method::QueueBindOk {});
    client.send_bytes(&mut cluster, empty_publish(short("amq.topic")));
    let mut get = |cluster: &mut Cluster, queue| loop {
        match client.call(cluster, 1, Method::BasicGet { queue: short(queue), no_ack: false }) {
            Method::BasicGetOk { delivery_tag, routing_key, .. } => {
                assert_eq!(routing_key, key());
                let (headers, _) = client.whole_content(cluster);
                client.nack(cluster, delivery_tag, false);
                return headers;
            }
            _ => cluster.run(Duration::from_millis(10)),
        }
    };
    get(&mut cluster, "dead");
    get(&mut cluster, "q");
    let headers = get(&mut cluster, "dead");
    let Some(FieldValue::Array(history)) = headers.get("x-death") else { panic!("{headers:?}") };
    let Some(FieldValue::Table(death)) = history.iter().next() else { panic!("{headers:?}") };
    let keys = FieldArray::from_values([FieldValue::LongStr(key().into_bytes())]);
    assert_eq!(death.get("routing-keys"), Some(FieldValue::Array(keys)));

    // No exchange has a name that is not UTF-8. Such a name must not be treated as that of the default exchange.
    let nowhere = ShortStr::new(Bytes::from_static(b"\xff")).expect("short");
    client.send_bytes(&mut cluster, empty_publish(nowhere));
    let answer = client.method(&mut cluster).1;
    assert!(matches!(answer, Method::ChannelClose { reply_code: 404, .. }), "{answer:?}");
}

#[test]
fn a_message_reaches_each_queue_once_despite_several_bindings() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    for queue in ["a", "b"] {
        client.declare(&mut cluster, queue);
        for key in ["x.*", "#"] {
            let bind = Method::QueueBind {
                queue: short(queue),
                exchange: short("amq.topic"),
                routing_key: short(key),
                no_wait: false,
                arguments: FieldTable::default(),
            };
            assert_eq!(client.call(&mut cluster, 1, bind), Method::QueueBindOk {});
        }
    }
    client.confirm_select(&mut cluster);
    client.publish_to(&mut cluster, "amq.topic", "x.y", false, "both");
    client.wait_confirmed(&mut cluster, 1);
    let mut other = cluster.client(2);
    for queue in ["a", "b"] {
        assert_eq!(other.get(&mut cluster, queue).map(|message| message.body).as_deref(), Some("both"));
        assert_eq!(other.get(&mut cluster, queue), None);
    }
}

#[test]
fn requeued_messages_return_to_their_place_as_redelivered() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    for body in ["one", "two", "three"] {
        client.publish(&mut cluster, "q", body);
    }
    let first = client.get(&mut cluster, "q").expect("one");
    let second = client.get(&mut cluster, "q").expect("two");
    client.nack(&mut cluster, second.tag, false);
    client.nack(&mut cluster, first.tag, true);
    let again = client.get(&mut cluster, "q").expect("one again");
    assert_eq!((again.body.as_str(), again.redelivered), ("one", true));
    let third = client.get(&mut cluster, "q").expect("three");
    assert_eq!((third.body.as_str(), third.redelivered), ("three", false));
    client.ack(&mut cluster, third.tag, true);
    assert_eq!(client.get(&mut cluster, "q"), None);
}

#[test]
fn no_ack_deliveries_are_settled_by_the_broker() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    let mut consumer = cluster.client(1);
    consumer.consume(&mut cluster, "q", "c", true);
    for number in 0..3_000 {
        client.publish(&mut cluster, "q", &number.to_string());
    }
    for number in 0..3_000 {
        assert_eq!(consumer.receive(&mut cluster).body, number.to_string());
    }
    cluster.run(Duration::from_millis(500));
    consumer.drop_connection(&mut cluster);
    assert_eq!(client.declare(&mut cluster, "q"), (0, 0));
}

#[test]
fn a_client_that_does_not_read_stops_only_its_own_consumer() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    let body = "x".repeat(4096);
    let mut stalled = cluster.client(1);
    stalled.consume(&mut cluster, "q", "c", true);
    cluster.stalled.push(stalled.conn);
    for _ in 0..2_000 {
        publisher.publish(&mut cluster, "q", &body);
    }
    cluster.run(Duration::from_secs(1));
    let (left, _) = publisher.declare(&mut cluster, "q");
    assert!(left > 500, "only {left} messages stayed in the queue");
    let mut reader = cluster.client(2);
    reader.consume(&mut cluster, "q", "c", true);
    for _ in 0..left {
        reader.receive(&mut cluster);
    }
    assert_eq!(publisher.declare(&mut cluster, "q"), (0, 2));
}

#[test]
fn unacked_messages_of_a_lost_connection_are_redelivered() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    for body in ["one", "two"] {
        publisher.publish(&mut cluster, "q", body);
    }
    let mut dying = cluster.client(1);
    dying.consume(&mut cluster, "q", "c", false);
    let one = dying.receive(&mut cluster);
    assert_eq!(dying.receive(&mut cluster).body, "two");
    dying.ack(&mut cluster, one.tag, false);
    cluster.settle();
    dying.drop_connection(&mut cluster);
    let mut living = cluster.client(2);
    living.consume(&mut cluster, "q", "c", false);
    let two = living.receive(&mut cluster);
    assert_eq!((two.body.as_str(), two.redelivered), ("two", true));
    living.expect_silence(&mut cluster);
}

#[test]
fn close_ok_waits_for_publishes_without_confirms() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(2);
    publisher.declare(&mut cluster, "q");
    for number in 0..100 {
        publisher.publish(&mut cluster, "q", &number.to_string());
    }
    let close = Method::ConnectionClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 };
    assert_eq!(publisher.call(&mut cluster, 0, close), Method::ConnectionCloseOk {});
    cluster.settle();
    assert!(publisher.is_closed(&cluster));
    let mut reader = cluster.client(0);
    assert_eq!(reader.declare(&mut cluster, "q"), (100, 0));
}

#[test]
fn deleting_a_queue_cancels_consumers_and_removes_replicas() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    for body in ["one", "two"] {
        client.publish(&mut cluster, "q", body);
    }
    let purge = Method::QueuePurge { queue: short("q"), no_wait: false };
    assert_eq!(client.call(&mut cluster, 1, purge), Method::QueuePurgeOk { message_count: 2 });
    let mut consumer = cluster.client(1);
    consumer.consume(&mut cluster, "q", "c", false);
    let delete = |if_unused| Method::QueueDelete { queue: short("q"), if_unused, if_empty: false, no_wait: false };
    let mut other = cluster.client(2);
    assert_eq!(refusal(&other.call(&mut cluster, 1, delete(true))), 406);
    assert_eq!(client.call(&mut cluster, 1, delete(false)), Method::QueueDeleteOk { message_count: 0 });
    assert!(matches!(consumer.method(&mut cluster).1, Method::BasicCancel { .. }));
    let group = RaftGroupId(1);
    cluster.run(Duration::from_secs(1));
    for at in 0..3 {
        assert!(cluster.member(at).host().expect("started").key(group).is_none(), "the replica is gone");
    }
}

#[test]
fn a_message_of_100_mib_is_delivered() {
    let mut cluster = Cluster::ready(3);
    cluster.largest_body = 100 << 20;
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    let large = "x".repeat(100 << 20);
    client.publish_in_frames(&mut cluster, "q", &large);
    client.publish(&mut cluster, "q", "small");
    client.wait_confirmed(&mut cluster, 2);
    let mut reader = cluster.client(2);
    assert_eq!(reader.get(&mut cluster, "q").map(|message| message.body == large), Some(true));
    assert_eq!(reader.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("small"));
}

#[test]
fn errors_have_the_codes_and_texts_of_rabbitmq() {
    let mut cluster = Cluster::ready(3);
    let mut wrong = cluster.connect(0);
    assert_eq!(refusal(&wrong.try_log_in(&mut cluster, "guest", "wrong", "/")), 403);
    let mut nowhere = cluster.connect(0);
    assert_eq!(refusal(&nowhere.try_log_in(&mut cluster, "guest", "guest", "/none")), 530);
    let mut owner = cluster.client(0);
    assert!(matches!(owner.call(&mut cluster, 1, declare("mine", false, true)), Method::QueueDeclareOk { .. }));
    owner.declare(&mut cluster, "shared");
    let mut by_fruit = consume("shared", "c", false);
    if let Method::BasicConsume { arguments, .. } = &mut by_fruit {
        *arguments = FieldTable::from_entries([("x-priority", FieldValue::text("banana"))]).expect("a short name");
    }
    let cases = [
        (
            by_fruit,
            406,
            "PRECONDITION_FAILED - invalid arg 'x-priority' for queue 'shared' in vhost '/': {unacceptable_type,longstr}",
        ),
        (consume("none", "c", false), 404, "NOT_FOUND - no queue 'none' in vhost '/'"),
        (consume("mine", "c", false), 405, "RESOURCE_LOCKED - cannot obtain exclusive access to locked queue 'mine'"),
        (declare("shared", false, false), 406, "PRECONDITION_FAILED - inequivalent arg 'durable' for queue 'shared'"),
        (declare("amq.mine", true, false), 403, "ACCESS_REFUSED - queue name 'amq.mine' contains reserved prefix"),
        (Method::BasicRecover { requeue: false }, 540, "NOT_IMPLEMENTED - requeue=false"),
    ];
    for (method, code, start) in cases {
        let mut client = cluster.client(1);
        match client.call(&mut cluster, 1, method) {
            Method::ChannelClose { reply_code, reply_text, .. }
            | Method::ConnectionClose { reply_code, reply_text, .. } => {
                assert_eq!(reply_code, code);
                assert!(reply_text.as_str().starts_with(start), "{reply_text}");
            }
            other => panic!("{other:?} instead of {code}"),
        }
    }
    let mut publisher = cluster.client(2);
    publisher.publish_to(&mut cluster, "none", "k", false, "x");
    assert_eq!(refusal(&publisher.method(&mut cluster).1), 404);
}

#[test]
fn cc_and_bcc_headers_must_be_lists() {
    let mut cluster = Cluster::ready(1);
    for name in ["CC", "BCC"] {
        let mut client = cluster.client(0);
        let headers = FieldTable::from_entries([(name, FieldValue::text("q"))]).expect("a short name");
        let properties = BasicProperties { headers: Some(headers), ..BasicProperties::default() }.encode();
        let mut out = BytesMut::new();
        let (exchange, routing_key) = (short(""), short("q"));
        Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
        ContentHeader::encode(1, 0, properties.as_bytes(), &mut out);
        client.send_bytes(&mut cluster, out.freeze());
        let Method::ChannelClose { reply_code, reply_text, .. } = client.method(&mut cluster).1 else {
            panic!("not refused");
        };
        let text = format!("PRECONDITION_FAILED - invalid message: {{unacceptable_type_in_header,\"{name}\",longstr}}");
        assert_eq!((reply_code, reply_text), (406, short(&text)));
    }
}

#[test]
fn an_exclusive_queue_serves_all_members_until_its_owner_leaves() {
    let mut cluster = Cluster::ready(3);
    let mut owner = cluster.client(0);
    let Method::QueueDeclareOk { queue, .. } = owner.call(&mut cluster, 1, declare("", false, true)) else {
        panic!("no declare-ok");
    };
    assert!(queue.as_str().starts_with("amq.gen-"));
    owner.consume(&mut cluster, queue.as_str(), "c", false);
    let mut publisher = cluster.client(1);
    publisher.confirm_select(&mut cluster);
    for number in 1..=3 {
        publisher.publish(&mut cluster, queue.as_str(), &number.to_string());
    }
    publisher.wait_confirmed(&mut cluster, 3);
    for number in 1..=3 {
        let received = owner.receive(&mut cluster);
        assert_eq!(received.body, number.to_string());
        owner.ack(&mut cluster, received.tag, false);
    }
    owner.drop_connection(&mut cluster);
    cluster.run(Duration::from_millis(200));
    publisher.publish_to(&mut cluster, "", queue.as_str(), true, "late");
    assert_eq!(publisher.returned(&mut cluster).0, 312);
}

fn refusal(method: &Method) -> u16 {
    match method {
        Method::ChannelClose { reply_code, .. } | Method::ConnectionClose { reply_code, .. } => *reply_code,
        other => panic!("{other:?} instead of a close"),
    }
}
