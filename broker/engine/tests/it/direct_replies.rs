//! Direct reply-to: RPC replies through `amq.rabbitmq.reply-to`, without a queue.

use crate::management::clients;
use crate::test_cluster::{Client, Cluster, consume, declare, short};
use crate::ttl_and_max_length::expect_declared;
use bytes::BytesMut;
use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldArray, FieldTable, FieldValue, Method};
use holdfast_engine::Budgets;
use holdfast_machines::time::Duration;

const HERE: &str = "amq.rabbitmq.reply-to";

fn request(client: &mut Client, cluster: &mut Cluster, queue: &str, reply_to: &str) {
    let properties = BasicProperties { reply_to: Some(short(reply_to)), ..Default::default() }.encode();
    let mut out = BytesMut::new();
    Method::BasicPublish { exchange: short(""), routing_key: short(queue), mandatory: false, immediate: false }
        .encode(1, &mut out);
    ContentHeader::encode(1, 0, properties.as_bytes(), &mut out);
    client.send_bytes(cluster, out.freeze());
}

fn passive(client: &mut Client, cluster: &mut Cluster, queue: &str) -> Method {
    let declare = Method::QueueDeclare {
        queue: short(queue),
        passive: true,
        durable: false,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::default(),
    };
    client.call(cluster, 1, declare)
}

/// Takes the request from the queue, and returns the address for the answer.
fn address(server: &mut Client, cluster: &mut Cluster) -> String {
    let got = server.call(cluster, 1, Method::BasicGet { queue: short("requests"), no_ack: true });
    assert!(matches!(got, Method::BasicGetOk { .. }), "{got:?}");
    server.properties(cluster).reply_to().expect("an address").to_string()
}

#[test]
fn a_direct_reply_reaches_its_client_from_any_member() {
    for (at, from) in [(0, 0), (0, 1), (2, 1)] {
        let mut cluster = Cluster::ready(3);
        let (mut client, mut server) = (cluster.client(at), cluster.client(from));
        server.declare(&mut cluster, "requests");
        assert!(matches!(client.call(&mut cluster, 1, consume(HERE, "answers", true)), Method::BasicConsumeOk { .. }));
        request(&mut client, &mut cluster, "requests", HERE);
        cluster.run(Duration::from_millis(100));
        let to = address(&mut server, &mut cluster);
        assert!(to.starts_with("amq.rabbitmq.reply-to."), "{to}");
        server.confirm_select(&mut cluster);
        for (answer, mandatory) in [("one", true), ("two", false)] {
            server.publish_to(&mut cluster, "", &to, mandatory, answer);
            assert!(matches!(server.method(&mut cluster).1, Method::BasicAck { .. }));
            assert_eq!(client.receive(&mut cluster).body, answer);
        }
        assert!(matches!(passive(&mut server, &mut cluster, &to), Method::QueueDeclareOk { consumer_count: 1, .. }));
        let listed = clients(&mut cluster, 0).clients;
        let publishes = listed.iter().filter_map(|(_, client)| client.channels[0].publishes);
        assert_eq!(publishes.map(|it| it.dropped.total).collect::<Vec<_>>(), [0, 0], "answers are not unroutable");
        client.drop_connection(&mut cluster);
        cluster.run(Duration::from_millis(100));
        let gone = passive(&mut server, &mut cluster, &to);
        assert!(matches!(gone, Method::ChannelClose { reply_code: 404, .. }), "{gone:?}");
    }
}

#[test]
fn a_reply_queue_is_not_found_after_its_member_died() {
    let mut cluster = Cluster::ready(3);
    let (mut client, mut server) = (cluster.client(0), cluster.client(1));
    server.declare(&mut cluster, "requests");
    client.call(&mut cluster, 1, consume(HERE, "answers", true));
    request(&mut client, &mut cluster, "requests", HERE);
    cluster.run(Duration::from_millis(100));
    let to = address(&mut server, &mut cluster);
    cluster.kill(0);
    let gone = passive(&mut server, &mut cluster, &to);
    assert!(matches!(gone, Method::ChannelClose { reply_code: 404, .. }), "{gone:?}");
}

#[test]
fn a_direct_reply_needs_a_consumer_on_the_requests_channel() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "requests");
    request(&mut client, &mut cluster, "requests", HERE);
    let refused = client.method(&mut cluster).1;
    assert!(matches!(refused, Method::ChannelClose { reply_code: 406, .. }), "{refused:?}");
}

/// Returns a client of member 0 that awaits answers, a server in confirm mode, and the address.
fn asked(cluster: &mut Cluster, server_at: usize) -> (Client, Client, String) {
    let (mut client, mut server) = (cluster.client(0), cluster.client(server_at));
    server.declare(cluster, "requests");
    client.call(cluster, 1, consume(HERE, "answers", true));
    request(&mut client, cluster, "requests", HERE);
    cluster.run(Duration::from_millis(100));
    let to = address(&mut server, cluster);
    server.confirm_select(cluster);
    (client, server, to)
}

#[test]
fn a_direct_reply_is_confirmed_only_if_it_is_kept() {
    let body = "x".repeat(1 << 20);
    for server_at in [0, 1] {
        let mut cluster = Cluster::ready_with(3, Budgets { backlog_bytes: 70 << 20, ..Budgets::default() });
        let (mut client, mut server, to) = asked(&mut cluster, server_at);
        cluster.stalled.push(client.conn);
        let mut confirmed = 0;
        for _ in 0..75 {
            server.publish_in_frames(&mut cluster, &to, &body);
            confirmed += usize::from(matches!(server.method(&mut cluster).1, Method::BasicAck { .. }));
        }
        cluster.unstall(&client);
        cluster.run(Duration::from_millis(100));
        assert_eq!(client.methods(&mut cluster).len(), confirmed, "from member {server_at}");
        assert!((70..=71).contains(&confirmed), "{confirmed} fit into the budget");
    }
}

#[test]
fn a_direct_reply_is_nacked_while_its_clients_member_is_silent() {
    let mut cluster = Cluster::ready(3);
    let (_client, mut server, to) = asked(&mut cluster, 1);
    cluster.stand_still(0);
    server.publish(&mut cluster, &to, "in doubt");
    assert!(matches!(server.method(&mut cluster).1, Method::BasicNack { .. }));
    cluster.run(Duration::from_secs(15));
    server.publish(&mut cluster, &to, "for nobody");
    assert!(matches!(server.method(&mut cluster).1, Method::BasicAck { .. }), "the client is gone with its boot");
}

#[test]
fn a_reply_name_works_like_the_name_of_a_queue() {
    let mut cluster = Cluster::ready(3);
    let (mut client, mut server, to) = asked(&mut cluster, 1);
    let declared = server.call(&mut cluster, 1, declare(&to, false, false));
    assert!(matches!(declared, Method::QueueDeclareOk { consumer_count: 1, .. }), "{declared:?}");
    for header in ["CC", "BCC"] {
        let keys = FieldValue::Array(FieldArray::from_values([FieldValue::text(&to), FieldValue::text(&to)]));
        let headers = Some(FieldTable::from_entries([(header, keys)]).expect("a short name"));
        let mut out = BytesMut::new();
        Method::BasicPublish { exchange: short(""), routing_key: short("none"), mandatory: true, immediate: false }
            .encode(1, &mut out);
        ContentHeader::encode(1, 0, BasicProperties { headers, ..Default::default() }.encode().as_bytes(), &mut out);
        server.send_bytes(&mut cluster, out.freeze());
        assert!(matches!(server.method(&mut cluster).1, Method::BasicAck { .. }));
        assert_eq!(client.receive(&mut cluster).body, "");
    }
    let dies = [("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", &to)];
    let dies =
        [&dies.map(|(name, to)| (name, FieldValue::text(to)))[..], &[("x-message-ttl", FieldValue::I32(0))]].concat();
    expect_declared(&mut server, &mut cluster, "timer", true, &dies);
    server.publish(&mut cluster, "timer", "too late");
    assert_eq!(client.receive(&mut cluster).body, "too late");
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(3)), None);
}
