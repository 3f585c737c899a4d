//! Message tracing: which copies go to the exchange `amq.rabbitmq.trace`, and what they say.

use crate::test_cluster::{Client, Cluster, bind, declare, short};
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminReply, ManagementAction};
use holdfast_machines::time::Duration;

fn trace(cluster: &mut Cluster, is_on: bool) {
    let action = ManagementAction::SetTracing { vhost: "/".into(), is_on };
    assert_eq!(cluster.admin(0, AdminAction::Manage(action)), Ok(AdminReply::Done));
}

/// Takes the next copy: its routing key, headers and body.
fn copy(client: &mut Client, cluster: &mut Cluster) -> Option<(String, FieldTable, String)> {
    match client.call(cluster, 1, Method::BasicGet { queue: short("copies"), no_ack: true }) {
        Method::BasicGetOk { routing_key, .. } => {
            let (headers, body) = client.whole_content(cluster);
            Some((routing_key.to_string(), headers, body))
        }
        Method::BasicGetEmpty {} => None,
        other => panic!("{other:?} instead of a message"),
    }
}

fn text(headers: &FieldTable, name: &str) -> String {
    match headers.get(name) {
        Some(FieldValue::LongStr(text)) => String::from_utf8(text.to_vec()).expect("text"),
        other => panic!("{other:?} as {name}"),
    }
}

fn list(headers: &FieldTable, name: &str) -> Vec<FieldValue> {
    match headers.get(name) {
        Some(FieldValue::Array(values)) => values.iter().collect(),
        other => panic!("{other:?} as {name}"),
    }
}

/// A client of member 0 that collects all copies. Its queue belongs to it alone, if `exclusive`.
fn collector(cluster: &mut Cluster, exclusive: bool) -> Client {
    let mut client = cluster.client(0);
    assert!(matches!(client.call(cluster, 1, declare("copies", !exclusive, exclusive)), Method::QueueDeclareOk { .. }));
    assert_eq!(client.call(cluster, 1, bind("copies", "amq.rabbitmq.trace", "#")), Method::QueueBindOk {});
    client
}

#[test]
fn publishes_and_deliveries_are_copied_while_tracing_is_on() {
    for exclusive in [false, true] {
        let mut cluster = Cluster::ready(3);
        let mut collector = collector(&mut cluster, exclusive);
        let mut client = cluster.client(1);
        client.declare(&mut cluster, "q");
        client.publish(&mut cluster, "q", "before");
        assert_eq!(client.get(&mut cluster, "q").expect("a message").body, "before");
        trace(&mut cluster, true);
        client.publish(&mut cluster, "q", "got");
        assert_eq!(client.get(&mut cluster, "q").expect("a message").body, "got");
        client.publish_to(&mut cluster, "amq.fanout", "nowhere", false, "unroutable");
        client.consume(&mut cluster, "q", "c", true);
        client.publish(&mut cluster, "q", "consumed");
        assert_eq!(client.receive(&mut cluster).body, "consumed");
        trace(&mut cluster, false);
        client.publish(&mut cluster, "q", "after");
        assert_eq!(client.receive(&mut cluster).body, "after");
        let copies: Vec<_> = std::iter::from_fn(|| copy(&mut collector, &mut cluster)).collect();
        let seen: Vec<_> = copies.iter().map(|(key, _, body)| (key.as_str(), body.as_str())).collect();
        let expected = [
            ("publish.", "got"),
            ("deliver.q", "got"),
            ("publish.amq.fanout", "unroutable"),
            ("publish.", "consumed"),
            ("deliver.q", "consumed"),
        ];
        assert_eq!(seen, expected, "exclusive: {exclusive}");
        let (published, delivered) = (&copies[0].1, &copies[1].1);
        for headers in [published, delivered] {
            let said = ["exchange_name", "vhost", "user"].map(|name| text(headers, name));
            assert_eq!(said, ["", "/", "guest"]);
            assert_eq!(list(headers, "routing_keys"), [FieldValue::text("q")]);
            assert_eq!(headers.get("channel").and_then(|channel| channel.as_i64()), Some(1));
            assert!(text(headers, "connection").ends_with(&text(headers, "node")), "{headers:?}");
            let Some(FieldValue::Table(properties)) = headers.get("properties") else { panic!("{headers:?}") };
            assert_eq!(properties.get("delivery_mode").and_then(|mode| mode.as_i64()), Some(2));
        }
        assert_eq!(list(published, "routed_queues"), [FieldValue::text("q")]);
        assert_eq!(list(&copies[2].1, "routed_queues"), []);
        assert_eq!(delivered.get("redelivered").and_then(|flag| flag.as_i64()), Some(0));
    }
}

#[test]
fn copies_that_cannot_be_stored_take_limited_memory() {
    let mut cluster = Cluster::ready(3);
    let mut collector = collector(&mut cluster, true);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    trace(&mut cluster, true);
    cluster.stand_still(0);
    let body = "m".repeat(1 << 20);
    let many = 40;
    for n in 1..=many {
        client.publish_in_frames(&mut cluster, "q", &body);
        client.wait_confirmed(&mut cluster, n);
    }
    cluster.go_on(0);
    cluster.run(Duration::from_secs(5));
    let copies = std::iter::from_fn(|| copy(&mut collector, &mut cluster)).count() as u64;
    assert!((1..many).contains(&copies), "{copies} copies of {many} messages");
}
