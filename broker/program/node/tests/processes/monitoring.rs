//! What monitoring tools read of a real cluster: the fields of the management API, and the metrics.

use std::net::SocketAddr;

use lapin::options::{BasicConsumeOptions, BasicPublishOptions, BasicQosOptions, ConfirmSelectOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Connection, ConnectionProperties};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster_fixture::{Cluster, eventually, uri};
use crate::management::{User, guest};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn monitoring_tools_find_what_rabbitmq_shows() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let members = cluster.members();
    let root = guest(members[0].management);
    let single = json!({"durable": true, "arguments": {"x-single-active-consumer": true}});
    root.steps(&[("PUT", "queues/%2F/orders", single, 201)]).await;
    let address = format!("{}?heartbeat=30&frame_max=8192", uri(members[1].amqp));
    let client = Connection::connect(&address, ConnectionProperties::default()).await.unwrap();
    let channel = client.create_channel().await.unwrap();
    channel.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    channel.basic_qos(1, BasicQosOptions::default()).await.unwrap();
    let mut arguments = FieldTable::default();
    arguments.insert("team".into(), AMQPValue::LongString("shop".into()));
    let mut consumers = Vec::new();
    for tag in ["first", "second"] {
        let consumer =
            channel.basic_consume("orders".into(), tag.into(), BasicConsumeOptions::default(), arguments.clone());
        consumers.push(consumer.await.unwrap());
    }
    let mandatory = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
    for (number, queue) in (0..).zip(["orders"; 30].into_iter().chain(["nowhere"])) {
        let properties = BasicProperties::default().with_timestamp(1000 + number);
        channel.basic_publish("".into(), queue.into(), mandatory, &[0; 100], properties).await.unwrap().await.unwrap();
    }
    fields(&root, members[1].amqp).await;
    paths_and_pages(&root, &members[2].name).await;
    metrics(&cluster).await;
}

/// Waits until the answer has these values at these JSON pointers, since a member may be slow to report.
async fn expect(root: &User<'_>, path: &str, expected: &[(&str, Value)]) -> Value {
    eventually(path, || async {
        let found = root.get(path).await;
        let wrong: Vec<_> = expected.iter().filter(|(pointer, value)| found.pointer(pointer) != Some(value)).collect();
        if !wrong.is_empty() {
            println!("not yet {wrong:?} in {found}");
        }
        wrong.is_empty().then_some(found)
    })
    .await
}

async fn fields(root: &User<'_>, listener: SocketAddr) {
    let of_queue = [
        ("/message_bytes", json!(3000)),
        ("/message_bytes_unacknowledged", json!(100)),
        ("/head_message_timestamp", json!(1000)),
        ("/single_active_consumer_tag", json!("first")),
        ("/exclusive_consumer_tag", Value::Null),
        ("/consumer_details/1/consumer_tag", json!("second")),
    ];
    let queue = expect(root, "queues/%2F/orders", &of_queue).await;
    assert!(queue["consumer_utilisation"].is_number() && queue["messages_details"]["rate"].is_number(), "{queue}");
    let of_consumers = [
        ("/0/activity_status", json!("single_active")),
        ("/0/active", json!(true)),
        ("/1/activity_status", json!("waiting")),
        ("/1/active", json!(false)),
        ("/1/arguments", json!({"team": "shop"})),
    ];
    expect(root, "consumers", &of_consumers).await;
    let of_connection = [
        ("/0/auth_mechanism", json!("PLAIN")),
        ("/0/timeout", json!(30)),
        ("/0/frame_max", json!(8192)),
        ("/0/port", json!(listener.port())),
        ("/0/ssl_protocol", Value::Null),
        ("/0/peer_cert_subject", Value::Null),
    ];
    expect(root, "connections", &of_connection).await;
    let of_overview = [
        ("/message_stats/confirm", json!(31)),
        ("/message_stats/return_unroutable", json!(1)),
        ("/churn_rates/connection_created", json!(1)),
        ("/churn_rates/queue_created", json!(1)),
    ];
    expect(root, "overview", &of_overview).await;
    let nodes = expect(root, "nodes", &[("/1/connection_created", json!(1))]).await;
    assert!(nodes[1]["uptime"].as_u64() > Some(0), "{nodes}");
}

async fn paths_and_pages(root: &User<'_>, member: &str) {
    let topic = |exchange: &str| json!({"exchange": exchange, "write": ".*", "read": ".*"});
    let message =
        json!({"routing_key": "b", "properties": {"colour": "red"}, "payload": "", "payload_encoding": "string"});
    root.steps(&[
        ("PUT", "topic-permissions/%2F/guest", topic("amq.topic"), 201),
        ("PUT", "topic-permissions/%2F/guest", topic("events"), 201),
        ("DELETE", "topic-permissions/%2F/guest/amq.topic", Value::Null, 204),
        ("DELETE", "topic-permissions/%2F/nobody/events", Value::Null, 404),
        ("GET", "healthchecks/node/nobody", Value::Null, 404),
        ("PUT", "queues/%2F/b", json!({"durable": true}), 201),
        ("PUT", "queues/%2F/a", json!({"durable": true}), 201),
        ("POST", "exchanges/%2F/amq.default/publish", message, 200),
    ])
    .await;
    assert_eq!(root.get("topic-permissions?columns=exchange").await, json!([{"exchange": "events"}]));
    assert_eq!(root.get(&format!("healthchecks/node/{member}")).await, json!({"status": "ok"}));
    // A page that the names decide, and the same page among all queues with their counts.
    for sort in ["name", "messages"] {
        let page = [("/items", json!([{"name": "b", "messages": 1}])), ("/total_count", json!(3))];
        expect(root, &format!("queues?page=2&page_size=1&sort={sort}&columns=name,messages"), &page).await;
    }
    let without_amq = root.get("exchanges?page=1&use_regex=true&name=%5E(%3F!AMQ)&columns=name").await;
    assert_eq!(without_amq["items"], json!([{"name": ""}]));
}

async fn metrics(cluster: &Cluster) {
    let (mut sums, mut detailed) = (String::new(), String::new());
    for member in cluster.members() {
        sums += &scrape(member.http, "/metrics").await;
        detailed += &scrape(member.http, "/metrics/detailed?family=queue_metrics&family=queue_consumer_count").await;
    }
    let sum = |text: &str, series: &str| -> u64 {
        let values = text.lines().filter_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        values.map(|value| value.parse::<u64>().unwrap()).sum()
    };
    let series = [
        "rabbitmq_queue_messages",
        "rabbitmq_queue_consumers",
        "rabbitmq_queue_messages_published_total",
        "rabbitmq_auth_attempts_succeeded_total{protocol=\"amqp091\"}",
    ];
    assert_eq!(series.map(|series| sum(&sums, series)), [31, 2, 31, 1], "{sums}");
    assert!(sum(&sums, "rabbitmq_auth_attempts_total{protocol=\"http\"}") > 0, "{sums}");
    assert_eq!(detailed.matches("rabbitmq_endpoint=\"detailed\"} 1").count(), 3, "{detailed}");
    assert_eq!(sum(&detailed, "rabbitmq_detailed_queue_consumers{vhost=\"/\",queue=\"orders\"}"), 2, "{detailed}");
}

pub async fn scrape(at: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(at).await.unwrap();
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}
