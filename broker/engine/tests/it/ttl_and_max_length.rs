//! Queues with limits, as clients see them: messages and queues expire, and full queues drop or refuse messages.

use crate::test_cluster::recovery::set_policy;
use crate::test_cluster::{Client, Cluster, bind, exchange, short};
use bytes::BytesMut;
use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldTable, FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);

pub(crate) fn declare(
    client: &mut Client,
    cluster: &mut Cluster,
    queue: &str,
    durable: bool,
    arguments: &[(&str, FieldValue)],
) -> Method {
    let declare = Method::QueueDeclare {
        queue: short(queue),
        passive: false,
        durable,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::from_entries(arguments.iter().cloned()).expect("short names"),
    };
    client.call(cluster, 1, declare)
}

pub(crate) fn expect_declared(
    client: &mut Client,
    cluster: &mut Cluster,
    queue: &str,
    durable: bool,
    arguments: &[(&str, FieldValue)],
) {
    let answer = declare(client, cluster, queue, durable, arguments);
    assert!(matches!(answer, Method::QueueDeclareOk { .. }), "{answer:?}");
}

fn passive(queue: &str) -> Method {
    Method::QueueDeclare {
        queue: short(queue),
        passive: true,
        durable: false,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::default(),
    }
}

/// The number of ready messages, from a passive declare.
pub(crate) fn count(client: &mut Client, cluster: &mut Cluster, queue: &str) -> u32 {
    match client.call(cluster, 1, passive(queue)) {
        Method::QueueDeclareOk { message_count, .. } => message_count,
        other => panic!("{other:?} instead of declare-ok"),
    }
}

fn letters_to(queue: &str) -> [(&'static str, FieldValue); 2] {
    [("x-dead-letter-exchange", FieldValue::text("")), ("x-dead-letter-routing-key", FieldValue::text(queue))]
}

/// Publishes a message that expires after `ttl`.
pub(crate) fn publish_for(client: &mut Client, cluster: &mut Cluster, queue: &str, ttl: &str, body: &str) {
    let properties = BasicProperties { expiration: Some(short(ttl)), ..Default::default() }.encode();
    let mut out = BytesMut::new();
    let publish =
        Method::BasicPublish { exchange: short(""), routing_key: short(queue), mandatory: false, immediate: false };
    publish.encode(1, &mut out);
    ContentHeader::encode(1, body.len() as u64, properties.as_bytes(), &mut out);
    holdfast_amqp_codec::write_body_frame(1, body.len(), &mut out);
    out.extend_from_slice(body.as_bytes());
    holdfast_amqp_codec::write_frame_end(&mut out);
    client.send_bytes(cluster, out.freeze());
}

#[test]
fn messages_of_an_idle_queue_expire_and_are_dead_lettered() {
    for durable in [true, false] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        let limited = [letters_to("dead").as_slice(), &[("x-message-ttl", FieldValue::I32(2_000))]].concat();
        expect_declared(&mut client, &mut cluster, "q", durable, &limited);
        client.declare(&mut cluster, "dead");
        client.confirm_select(&mut cluster);
        publish_for(&mut client, &mut cluster, "q", "500", "short");
        client.publish(&mut cluster, "q", "long");
        client.wait_confirmed(&mut cluster, 2);
        cluster.run(Duration::from_millis(450));
        assert_eq!(count(&mut client, &mut cluster, "dead"), 0);
        cluster.run(Duration::from_millis(250));
        assert_eq!(client.get(&mut cluster, "dead").map(|message| message.body).as_deref(), Some("short"));
        if durable {
            let leader = cluster.leader_of(QUEUE).expect("a leader");
            cluster.lead(QUEUE, (leader + 1) % 3);
        }
        cluster.run(Duration::from_millis(1_500));
        assert_eq!(client.get(&mut cluster, "dead").map(|message| message.body).as_deref(), Some("long"));
        assert_eq!(count(&mut client, &mut cluster, "q"), 0);
    }
}

#[test]
fn an_unused_queue_expires_and_a_declare_renews_its_time() {
    for durable in [true, false] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        let expires = [("x-expires", FieldValue::I32(1_000))];
        for _ in 0..4 {
            expect_declared(&mut client, &mut cluster, "q", durable, &expires);
            cluster.run(Duration::from_millis(700));
        }
        if durable {
            // The queue expires after 1 s without use, but its group has no majority for 5 s.
            let leader = cluster.leader_of(QUEUE).expect("a leader");
            let others = [(leader + 1) % 3, (leader + 2) % 3];
            others.iter().for_each(|other| cluster.kill(*other));
            cluster.run(Duration::from_secs(5));
            others.iter().for_each(|other| cluster.restart(*other, |_| {}));
            cluster.wait("the queue has a leader", |cluster| cluster.leader_of(QUEUE).is_some());
            client = cluster.client(others[0]);
            expect_declared(&mut client, &mut cluster, "q", durable, &expires);
        }
        cluster.run(Duration::from_millis(1_500));
        let answer = client.call(&mut cluster, 1, bind("q", "amq.direct", "k"));
        assert!(matches!(answer, Method::ChannelClose { reply_code: 404, .. }), "{answer:?}");
    }
}

/// Regression: the new leader took the time at which the queue expires from an entry of its predecessor, and deleted
/// the queue at that time. Its metadata were not fresh yet, so nobody had been able to use the queue.
#[test]
fn a_queue_does_not_expire_before_its_new_leader_has_fresh_metadata() {
    let mut cluster = Cluster::ready(5);
    set_policy(&mut cluster, 3, "when-synced");
    let mut client = cluster.client(0);
    expect_declared(&mut client, &mut cluster, "q", true, &[("x-expires", FieldValue::I32(10_000))]);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "kept");
    client.wait_confirmed(&mut cluster, 1);
    let leader = cluster.leader_of(QUEUE).expect("a leader");
    let holds = |at: &usize| cluster.member(*at).host().is_some_and(|host| host.is_present(QUEUE));
    let (followers, without): (Vec<usize>, Vec<usize>) = (0..5).filter(|at| *at != leader).partition(holds);
    assert_eq!(followers.len(), 2);
    // The entry for the last use of the queue reaches both followers, but their answers to the leader are lost. The
    // next leader commits this entry.
    let mut client = cluster.client(leader);
    cluster.losses.extend(followers.iter().map(|follower| (*follower, leader, 0)));
    client.send(&mut cluster, 1, passive("q"));
    cluster.run(Duration::from_millis(50));
    // The two followers are a majority of the queue's replicas, but not of the metadata's five. They cannot reach each
    // other until their last leases have ended, and only then elect a leader of the queue.
    let away = [leader, without[0], without[1]];
    away.iter().for_each(|at| cluster.kill(*at));
    cluster.losses.clear();
    cluster.cut(followers[0], followers[1]);
    cluster.run(Duration::from_secs(4));
    cluster.repair();
    cluster.wait("a follower leads the queue", |cluster| cluster.leader_of(QUEUE).is_some());
    cluster.run(Duration::from_secs(10));
    away.iter().for_each(|at| cluster.restart(*at, |_| {}));
    cluster.wait("the metadata are led", |cluster| cluster.leader_of(RaftGroupId::META).is_some());
    let mut client = cluster.client(followers[0]);
    assert_eq!(client.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("kept"));
}

/// Symfony Messenger delays a message by `d` in a queue of its own. The messages expire after `d`, and the queue when
/// nobody has used it for `d` and another 10 s.
#[test]
fn an_outage_does_not_expire_a_queue_with_delayed_messages() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "messages");
    let times = [("x-message-ttl", FieldValue::I32(2_000)), ("x-expires", FieldValue::I32(12_000))];
    let arguments = [letters_to("messages").as_slice(), &times].concat();
    client.confirm_select(&mut cluster);
    for tag in 1..=3 {
        expect_declared(&mut client, &mut cluster, "delay", true, &arguments);
        client.publish(&mut cluster, "delay", &tag.to_string());
        client.wait_confirmed(&mut cluster, tag);
    }
    cluster.kill(1);
    cluster.kill(2);
    cluster.run(Duration::from_secs(30));
    for other in [1, 2] {
        cluster.restart(other, |_| {});
    }
    cluster.wait("the queues have leaders", |cluster| {
        (1..=2).all(|group| cluster.leader_of(RaftGroupId(group)).is_some())
    });
    let mut client = cluster.client(1);
    cluster.run(Duration::from_secs(3));
    let bodies = [(); 3].map(|()| client.get(&mut cluster, "messages").map(|message| message.body));
    assert_eq!(bodies.map(Option::unwrap_or_default), ["1", "2", "3"]);
}

#[test]
fn a_full_queue_nacks_a_publish_that_other_queues_keep() {
    for durable in [true, false] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(1);
        let full = [("x-max-length", FieldValue::I32(1)), ("x-overflow", FieldValue::text("reject-publish"))];
        expect_declared(&mut client, &mut cluster, "full", durable, &full);
        client.declare(&mut cluster, "free");
        client.call(&mut cluster, 1, exchange("all", "fanout", false, true));
        for queue in ["full", "free"] {
            client.call(&mut cluster, 1, bind(queue, "all", ""));
        }
        client.confirm_select(&mut cluster);
        let mut answers = Vec::new();
        for body in ["a", "b", "c"] {
            client.publish_to(&mut cluster, "all", "", false, body);
            answers.push(matches!(client.method(&mut cluster).1, Method::BasicAck { .. }));
        }
        assert_eq!(answers, [true, false, false], "durable: {durable}");
        assert_eq!((count(&mut client, &mut cluster, "full"), count(&mut client, &mut cluster, "free")), (1, 3));
        assert_eq!(client.get(&mut cluster, "full").map(|message| message.body).as_deref(), Some("a"));
        client.publish_to(&mut cluster, "all", "", false, "d");
        assert!(matches!(client.method(&mut cluster).1, Method::BasicAck { .. }), "there is room again");
    }
}

#[test]
fn the_smaller_limit_of_a_queue_and_its_policy_counts() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "dead");
    expect_declared(&mut client, &mut cluster, "q", true, &[("x-max-length", FieldValue::I32(5))]);
    client.confirm_select(&mut cluster);
    let publish = |client: &mut Client, cluster: &mut Cluster, tags: std::ops::RangeInclusive<u64>| {
        let last = *tags.end();
        tags.for_each(|tag| client.publish(cluster, "q", &tag.to_string()));
        client.wait_confirmed(cluster, last);
        count(client, cluster, "q")
    };
    assert_eq!(publish(&mut client, &mut cluster, 1..=7), 5);
    let definition = Arguments::from([
        ("max-length", Value::I64(3)),
        ("dead-letter-exchange", Value::string("")),
        ("dead-letter-routing-key", Value::string("dead")),
    ]);
    let policy = NewPolicy { pattern: "^q$".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let put = AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "short".into(), policy };
    assert_eq!(cluster.admin(2, put), Ok(AdminReply::Done));
    cluster.run(Duration::from_millis(500));
    assert_eq!((count(&mut client, &mut cluster, "q"), count(&mut client, &mut cluster, "dead")), (3, 2));
    let delete = AdminAction::DeletePolicy { kind: PolicyKind::User, vhost: "/".into(), name: "short".into() };
    assert_eq!(cluster.admin(1, delete), Ok(AdminReply::Done));
    cluster.run(Duration::from_millis(500));
    assert_eq!(publish(&mut client, &mut cluster, 8..=12), 5);
    assert_eq!(count(&mut client, &mut cluster, "dead"), 2, "without the policy nothing is dead-lettered");
}
