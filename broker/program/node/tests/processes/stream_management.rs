//! Managing and monitoring streams: the management API, `rabbitmq-streams`, metrics and warnings.

use std::ops::Range;

use futures::StreamExt;
use lapin::options::{BasicAckOptions, BasicConsumeOptions, BasicQosOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{Channel, Connection, Consumer};
use serde_json::{Value, json};

use crate::cluster_fixture::{Cluster, TIMEOUT, eventually};
use crate::crash_durability::channel;
use crate::management::{User, guest};
use crate::monitoring::scrape;
use crate::rabbitmqctl::Ctl;

const QUEUE: &str = "queues/%2F/events";
const STREAM: &str = "holdfast/streams/%2F/events";
/// A name that must be escaped in paths and in metrics.
const NAME: &str = "bill/\"ing\"";
const OF_NAME: &str = "holdfast/streams/%2F/events/consumers/bill%2F%22ing%22";
const NONE: Value = Value::Null;

async fn publish(root: &User<'_>, offset: u64) {
    let message =
        json!({"properties": {}, "routing_key": "events", "payload": offset.to_string(), "payload_encoding": "string"});
    root.steps(&[("POST", "exchanges/%2F/amq.default/publish", message, 200)]).await;
}

async fn consume(channel: &Channel, tag: &str) -> Consumer {
    channel.basic_qos(2, BasicQosOptions::default()).await.unwrap();
    let mut arguments = FieldTable::default();
    arguments.insert("x-stream-offset".into(), AMQPValue::LongString("first".into()));
    arguments.insert("x-stream-automatic-offset-tracking".into(), AMQPValue::Boolean(tag == NAME));
    channel.basic_consume("events".into(), tag.into(), BasicConsumeOptions::default(), arguments).await.unwrap()
}

/// The stream begins at offset 6, and `reader` has a consumer without a name that has not come so far.
async fn only_consumed_messages_are_trimmed(tool: &Ctl<'_>, root: &User<'_>, reader: Connection) {
    let first_offset = format!("{QUEUE}?columns=first_offset");
    tool.says(&["-q", "set_stream_offset", "events", NAME, "8"], "");
    let needed = format!("A reader still needs all of events: see list_stream_offsets. Its readers are {NAME:?}\n");
    tool.says(&["trim_consumed", "events", "--execute"], &needed);
    reader.close(200, "done".into()).await.unwrap();
    let counted = format!(
        "Messages that all readers of events have consumed: at most 2. Its readers are {NAME:?}. Applications that \
         store no offset are not among them. To delete these messages, add --execute\n"
    );
    tool.comes_to_say(&["-q", "trim_consumed", "events"], &counted).await;
    let as_json = format!("{}\n", json!({"executed": false, "messages": 2, "readers": [NAME]}));
    tool.says(&["trim_consumed", "events", "--formatter", "json"], &as_json);
    tool.fails(&["trim_consumed", "plain", "--execute"], 70, "nothing was deleted: plain is a queue");
    let removed = format!("Messages removed from events: 2. Its readers are {NAME:?}\n");
    tool.says(&["trim_consumed", "events", "--execute"], &removed);
    comes_to_be(root, &first_offset, json!({"first_offset": 8})).await;
}

async fn take(consumer: &mut Consumer, offsets: Range<u64>) {
    for offset in offsets {
        let delivery = tokio::time::timeout(TIMEOUT, consumer.next()).await.unwrap().unwrap().unwrap();
        assert_eq!(delivery.data, offset.to_string().into_bytes());
        delivery.ack(BasicAckOptions::default()).await.unwrap();
    }
}

async fn comes_to_be(user: &User<'_>, path: &str, expected: Value) {
    eventually(&format!("{path}: {expected}"), || async { (user.get(path).await == expected).then_some(()) }).await;
}

/// Returns the time at which the message with offset 5 has arrived.
async fn messages_are_shown_from_a_place(root: &User<'_>) -> u64 {
    let page = async |query: &str| root.get(&format!("{STREAM}/messages?{query}")).await;
    let offsets = async |query: &str| {
        let page = page(query).await;
        let messages = page["messages"].as_array().unwrap().iter();
        (messages.map(|it| it["offset"].as_u64().unwrap()).collect::<Vec<_>>(), page["continue_from"].as_u64().unwrap())
    };
    assert_eq!(offsets("count=2").await, (vec![0, 1], 2));
    assert_eq!(offsets("from=8").await, (vec![8, 9], 10));
    assert_eq!(offsets("from=last").await, (vec![9], 10));
    assert_eq!(offsets("from=99").await, (vec![], 10));
    let fifth = page("from=5&count=1").await["messages"][0].take();
    assert_eq!((&fifth["payload"], &fifth["routing_key"]), (&json!("5"), &json!("events")));
    let at_ms = fifth["arrival_ms"].as_u64().unwrap();
    assert_eq!(offsets(&format!("from_ms={at_ms}&count=1")).await.0, [5]);
    at_ms
}

async fn wrong_requests_change_nothing(root: &User<'_>) {
    let (trim, messages) = (format!("{STREAM}/trim"), format!("{STREAM}/messages"));
    root.steps(&[
        ("GET", &format!("{messages}?from=-1"), NONE, 400),
        ("GET", &format!("{messages}?from=1&from_ms=1"), NONE, 400),
        ("POST", &trim, json!({}), 400),
        ("POST", &trim, json!({"before": 11}), 400),
        ("POST", &trim, json!({"before": 1, "dry_run": true}), 400),
        ("PUT", OF_NAME, json!({"to": 1.5}), 400),
        ("PUT", &format!("{STREAM}/consumers/nobody"), json!({"to": 1}), 404),
        ("DELETE", OF_NAME, NONE, 400),
        ("PUT", "queues/%2F/plain", json!({"durable": true}), 201),
        ("POST", "holdfast/streams/%2F/plain/trim", json!({"before": "next"}), 404),
        ("GET", "holdfast/streams/%2F/plain/consumers", NONE, 404),
        ("GET", "holdfast/queues/%2F/events/messages", NONE, 400),
        ("POST", "holdfast/queues/%2F/events/move", json!({"to_queue": "plain"}), 400),
        ("POST", "queues/%2F/events/get", json!({"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}), 400),
        ("DELETE", "queues/%2F/events/contents", NONE, 400),
        ("PUT", "users/u", json!({"password": "p", "tags": "management"}), 201),
    ])
    .await;
    let user = User { at: root.at, name: "u", password: "p" };
    for path in ["holdfast/stream-consumers", "stream/connections", "stream/consumers", "stream/publishers"] {
        assert_eq!(user.get(path).await, json!([]), "{path}");
    }
    let permissions = |read: &str| json!({"configure": "", "write": ".*", "read": read});
    root.steps(&[("PUT", "permissions/%2F/u", permissions(""), 201)]).await;
    user.steps(&[("GET", &messages, NONE, 400), ("PUT", OF_NAME, json!({"to": 0}), 401)]).await;
    root.steps(&[("PUT", "permissions/%2F/u", permissions(".*"), 204)]).await;
    user.steps(&[("GET", &messages, NONE, 200), ("POST", &trim, json!({"before": 1}), 401)]).await;
    assert_eq!(root.get("holdfast/streams?columns=name,messages").await, json!([{"name": "events", "messages": 10}]));
}

async fn metrics_count_everything_once(cluster: &Cluster) {
    let mut text = String::new();
    for member in cluster.members() {
        text += &scrape(member.http, "/metrics/per-object").await;
    }
    let sum = |series: &str| -> u64 {
        text.lines().filter_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse::<u64>().ok()).sum()
    };
    let expected = [
        (r#"holdfast_stream_consumer_lag_messages{vhost="/",queue="events",consumer="bill/\"ing\""}"#, 7),
        (r#"holdfast_stream_next_offset{vhost="/",queue="events"}"#, 10),
        (r#"rabbitmq_queue_messages{vhost="/",queue="events"}"#, 10),
        (r#"rabbitmq_queue_consumers{vhost="/",queue="events"}"#, 3),
        (r#"rabbitmq_queue_messages_acked_total{vhost="/",queue="events"}"#, 3),
        ("holdfast_streams_max_lag_messages", 7),
        ("holdfast_streams_without_limit", 3),
    ];
    assert_eq!(expected.map(|(series, _)| (series, sum(series))), expected);
}

async fn limits_above_the_volume_are_warned_of(root: &User<'_>) {
    let warned = async |expected: bool| {
        let members = root.get("holdfast/cluster").await["members"].take();
        members.as_array().unwrap().iter().all(|it| it["streams"]["may_fill_disk"] == expected).then_some(())
    };
    assert!(warned(false).await.is_some());
    let definition = json!({"max-length-bytes": i64::MAX});
    let policy = json!({"pattern": "events", "apply-to": "streams", "definition": definition});
    root.steps(&[("PUT", "policies/%2F/huge", policy, 201)]).await;
    eventually("the warning", || warned(true)).await;
    let limits = root.get(&format!("{QUEUE}?columns=unlimited,max_length_bytes")).await;
    assert_eq!(limits, json!({"unlimited": false, "max_length_bytes": i64::MAX}));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_is_watched_reset_and_trimmed_through_any_member() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let members = cluster.members();
    let declare = json!({"durable": true, "arguments": {"x-queue-type": "stream"}});
    guest(members[0].management).steps(&[("PUT", QUEUE, declare, 201)]).await;
    let leader = cluster.leader_of("events").await;
    let leads = members.iter().position(|member| member.name == leader.name).unwrap();
    let root = guest(members[(leads + 1) % 3].management);
    for offset in 0..10 {
        publish(&root, offset).await;
        // So that no earlier message has the arrival time of the next one.
        tokio::time::sleep(std::time::Duration::from_millis(if offset == 4 { 20 } else { 0 })).await;
    }
    let fifth_ms = messages_are_shown_from_a_place(&root).await;

    // Each member serves one consumer.
    let (worker, working) = channel(&cluster, (leads + 2) % 3).await;
    let mut named = consume(&working, NAME).await;
    let (spare, waiting) = channel(&cluster, (leads + 1) % 3).await;
    let _waits = consume(&waiting, NAME).await;
    let (reader, reading) = channel(&cluster, leads).await;
    let _plain = consume(&reading, "plain").await;
    take(&mut named, 0..3).await;
    let names = format!("{STREAM}/consumers?columns=name,offset,lag,active,waiting");
    comes_to_be(&root, &names, json!([{"name": NAME, "offset": 3, "lag": 7, "active": true, "waiting": 1}])).await;
    let stats = format!("{QUEUE}?columns=first_offset,next_offset,max_lag,consumers,message_stats.deliver,unlimited");
    let expected = json!({
        "first_offset": 0, "next_offset": 10, "max_lag": 7, "consumers": 3, "message_stats": {"deliver": 7},
        "unlimited": true,
    });
    comes_to_be(&root, &stats, expected).await;
    let places = json!([
        {"activity_status": "single_active", "offset": 5, "offset_lag": 5},
        {"activity_status": "up", "offset": 2, "offset_lag": 8},
        {"activity_status": "waiting"},
    ]);
    assert_eq!(root.get("consumers?columns=activity_status,offset,offset_lag&sort=activity_status").await, places);
    assert!(root.get(QUEUE).await["max_lag_ms"].as_u64().unwrap() >= 20);
    metrics_count_everything_once(&cluster).await;
    wrong_requests_change_nothing(&root).await;

    // The active consumer continues at the new offset, after the two messages that it holds.
    assert_eq!(root.call("PUT", OF_NAME, json!({"to": 1})).await.body, json!({"offset": 1}));
    // Its member can learn of the reset after the one that has responded.
    let offsets = json!([{"offset": 1}, {"offset": 2}, {}]);
    comes_to_be(&root, "consumers?columns=offset&sort=activity_status", offsets).await;
    take(&mut named, 3..5).await;
    take(&mut named, 1..2).await;
    for connection in [spare, worker] {
        connection.close(200, "done".into()).await.unwrap();
    }
    let trimmed = root.call("POST", &format!("{STREAM}/trim"), json!({"before_ms": fifth_ms})).await.body;
    assert_eq!(trimmed, json!({"trimmed": 5, "first_offset": 5}));

    let folder = tempfile::tempdir().unwrap();
    let tool = Ctl::new("rabbitmq-streams", folder.path(), &cluster);
    tool.says(&["trim_stream", "events", "6"], "Messages removed: 1. Stream events begins at offset 6\n");
    let continues = format!("{NAME} continues at offset 6 of stream events\n");
    tool.says(&["set_stream_offset", "events", NAME, "2020-01-01T00:00:00Z"], &continues);
    tool.fails(&["trim_stream", "events", "yesterday"], 64, "RFC 3339");
    tool.says(&["-s", "list_streams"], "events\t4\t6\t10\t1\t4\n");
    tool.comes_to_say(&["-s", "list_stream_offsets"], &format!("events\t{NAME}\t6\t4\tfalse\t0\n")).await;
    only_consumed_messages_are_trimmed(&tool, &root, reader).await;
    tool.says(&["-q", "delete_stream_offset", "events", NAME], "");
    tool.fails(&["trim_consumed", "events", "--execute"], 70, "no group or named consumer has an offset");
    tool.fails(&["delete_stream_offset", "events", NAME], 70, "no stored offset");
    limits_above_the_volume_are_warned_of(&root).await;
}
