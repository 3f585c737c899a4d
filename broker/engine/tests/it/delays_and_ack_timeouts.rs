//! Delayed exchanges, and consumers that do not acknowledge in time, as clients see them.

use crate::blocked_dead_letters::counts;
use crate::test_cluster::{Client, Cluster, bind, consume, short};
use crate::ttl_and_max_length::expect_declared;
use bytes::BytesMut;
use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldArray, FieldTable, FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

pub(crate) fn declare_exchange(client: &mut Client, cluster: &mut Cluster, name: &str, rule: &str) {
    let declare = Method::ExchangeDeclare {
        exchange: short(name),
        kind: short("x-delayed-message"),
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        no_wait: false,
        arguments: FieldTable::from_entries([("x-delayed-type", FieldValue::text(rule))]).expect("short names"),
    };
    assert_eq!(client.call(cluster, 1, declare), Method::ExchangeDeclareOk {});
}

pub(crate) fn publish(client: &mut Client, cluster: &mut Cluster, key: &str, headers: &[(&str, FieldValue)]) {
    let headers = FieldTable::from_entries(headers.iter().cloned()).expect("short names");
    let properties = BasicProperties { headers: Some(headers), delivery_mode: Some(2), ..Default::default() }.encode();
    let mut out = BytesMut::new();
    let (exchange, routing_key) = (short("later"), short(key));
    Method::BasicPublish { exchange, routing_key, mandatory: true, immediate: false }.encode(1, &mut out);
    ContentHeader::encode(1, 0, properties.as_bytes(), &mut out);
    client.send_bytes(cluster, out.freeze());
}

/// Gets a message: its exchange, its routing key and its headers.
fn get(client: &mut Client, cluster: &mut Cluster, queue: &str) -> Option<(String, String, FieldTable)> {
    match client.call(cluster, 1, Method::BasicGet { queue: short(queue), no_ack: true }) {
        Method::BasicGetOk { exchange, routing_key, .. } => {
            let headers = client.whole_content(cluster).0;
            Some((exchange.to_string(), routing_key.to_string(), headers))
        }
        _ => None,
    }
}

#[test]
fn a_delayed_message_is_routed_when_it_is_due() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.confirm_select(&mut cluster);
    declare_exchange(&mut client, &mut cluster, "later", "topic");
    let copies = FieldValue::Array(FieldArray::from_values([FieldValue::text("copied")]));
    publish(&mut client, &mut cluster, "eu.paid", &[("x-delay", FieldValue::I32(2_000)), ("BCC", copies)]);
    client.wait_confirmed(&mut cluster, 1);
    for (queue, key) in [("bound", "eu.*"), ("copy", "copied")] {
        expect_declared(&mut client, &mut cluster, queue, true, &[]);
        assert_eq!(client.call(&mut cluster, 1, bind(queue, "later", key)), Method::QueueBindOk {});
    }
    // The exchange keeps delayed messages in its own queue, which is in the first queue group.
    let leader = cluster.leader_of(RaftGroupId(1)).expect("a leader");
    if leader != 0 {
        cluster.kill(leader);
    }
    cluster.run(Duration::from_millis(1_000));
    assert_eq!(get(&mut client, &mut cluster, "bound"), None);
    cluster.run(Duration::from_secs(8));
    for queue in ["bound", "copy"] {
        let (exchange, key, headers) = get(&mut client, &mut cluster, queue).expect("it is due");
        assert_eq!((exchange.as_str(), key.as_str()), ("later", "eu.paid"));
        assert_eq!(headers.get("x-delay"), Some(FieldValue::I32(-2_000)));
        assert!(headers.get("x-death").is_none() && headers.get("BCC").is_none(), "{headers:?}");
        assert_eq!(get(&mut client, &mut cluster, queue), None, "it comes once");
    }
    publish(&mut client, &mut cluster, "eu.now", &[]);
    client.wait_confirmed(&mut cluster, 2);
    assert!(get(&mut client, &mut cluster, "bound").is_some(), "without a delay it is routed at once");
}

#[test]
fn clients_cannot_use_the_queue_of_a_delayed_exchange() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    declare_exchange(&mut client, &mut cluster, "later", "direct");
    let queue = "amq.delayed.later";
    let delete = Method::QueueDelete { queue: short(queue), if_unused: false, if_empty: false, no_wait: false };
    let get = Method::BasicGet { queue: short(queue), no_ack: true };
    for method in [delete, get, consume(queue, "c", true), bind(queue, "later", "k")] {
        let answer = client.call(&mut cluster, 1, method.clone());
        assert!(matches!(answer, Method::ChannelClose { reply_code: 403, .. }), "{method:?}: {answer:?}");
        client.send(&mut cluster, 1, Method::ChannelCloseOk {});
        client.open_channel(&mut cluster, 1);
    }
}

#[test]
fn a_consumer_timeout_closes_the_channel_and_requeues_the_message() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    expect_declared(&mut client, &mut cluster, "q", true, &[("x-consumer-timeout", FieldValue::I32(1_600))]);
    client.qos(&mut cluster, 1);
    client.consume(&mut cluster, "q", "slow", false);
    let mut other = cluster.client(0);
    other.publish(&mut cluster, "q", "a");
    let first = client.receive(&mut cluster);
    cluster.run(Duration::from_millis(1_000));
    client.ack(&mut cluster, first.tag, false);
    other.publish(&mut cluster, "q", "b");
    client.receive(&mut cluster);
    client.expect_silence(&mut cluster);
    cluster.run(Duration::from_millis(1_700));
    let closed = client.method(&mut cluster).1;
    let Method::ChannelClose { reply_code: 406, reply_text, .. } = closed else { panic!("{closed:?}") };
    let text = "PRECONDITION_FAILED - delivery acknowledgement on channel 1 timed out. Timeout value used: 1600 ms.";
    assert!(reply_text.as_str().starts_with(text), "{reply_text}");
    assert!(other.get(&mut cluster, "q").expect("it is back").redelivered);
}

#[test]
fn delayed_messages_wait_for_a_full_queue() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    declare_exchange(&mut client, &mut cluster, "later", "direct");
    let limit = [("x-max-length", FieldValue::I32(2)), ("x-overflow", FieldValue::text("reject-publish"))];
    expect_declared(&mut client, &mut cluster, "q", true, &limit);
    assert_eq!(client.call(&mut cluster, 1, bind("q", "later", "k")), Method::QueueBindOk {});
    (0..9).for_each(|_| publish(&mut client, &mut cluster, "k", &[("x-delay", FieldValue::I32(100))]));
    for waiting in (0..=7).rev() {
        cluster.run(Duration::from_millis(200));
        assert_eq!(["amq.delayed.later", "q"].map(|queue| counts(&mut cluster, queue)), [(0, waiting), (2, 0)]);
        get(&mut client, &mut cluster, "q").expect("a message");
    }
}

#[test]
fn every_held_message_times_out_whenever_its_limit_came() {
    for way in ["consumer", "cancelled", "get"] {
        for is_limit_late in [false, true] {
            let mut cluster = Cluster::ready(1);
            let set_limit = |cluster: &mut Cluster| {
                let definition = Arguments::from([("consumer-timeout", Value::I64(4_000))]);
                let policy = NewPolicy { pattern: "q".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
                let (kind, vhost, name) = (PolicyKind::User, "/".into(), "p".into());
                assert_eq!(
                    cluster.admin(0, AdminAction::PutPolicy { kind, vhost, name, policy }),
                    Ok(AdminReply::Done)
                );
            };
            if !is_limit_late {
                set_limit(&mut cluster);
            }
            let (mut client, mut prompt) = (cluster.client(0), cluster.client(0));
            client.declare(&mut cluster, "q");
            client.publish(&mut cluster, "q", "held");
            if way == "get" {
                client.get(&mut cluster, "q").expect("a message");
            } else {
                client.consume(&mut cluster, "q", "c", false);
                client.receive(&mut cluster);
            }
            if way == "cancelled" {
                client.call(&mut cluster, 1, Method::BasicCancel { consumer_tag: short("c"), no_wait: false });
            }
            // So many acknowledged messages that their records are dropped.
            prompt.declare(&mut cluster, "q2");
            for _ in 0..40 {
                prompt.publish(&mut cluster, "q2", "acknowledged");
                let message = prompt.get(&mut cluster, "q2").expect("a message");
                prompt.ack(&mut cluster, message.tag, false);
            }
            cluster.run(Duration::from_secs(2));
            if is_limit_late {
                set_limit(&mut cluster);
            }
            assert_eq!(client.method_within(&mut cluster, Duration::from_millis(1_500)), None, "{way}");
            let closed = client.method_within(&mut cluster, Duration::from_secs(1));
            assert!(matches!(closed, Some(Method::ChannelClose { reply_code: 406, .. })), "{way}, {is_limit_late}");
            assert_eq!(prompt.method_within(&mut cluster, Duration::from_secs(1)), None);
        }
    }
}
