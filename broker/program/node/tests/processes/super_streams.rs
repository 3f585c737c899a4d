//! Super streams through `rabbitmq-streams`, the management API and definitions, and a shovel from a partition.

use serde_json::{Value, json};

use crate::cluster_fixture::{Cluster, eventually};
use crate::management::{User, guest};
use crate::rabbitmqctl::Ctl;

async fn users_need_the_permissions_for_each_part(root: &User<'_>) {
    let permissions = json!({"configure": "^mine(-[01]|.by-key)?$", "write": ".*", "read": ".*"});
    let user = json!({"password": "p", "tags": "management"});
    root.steps(&[("PUT", "users/u", user, 201), ("PUT", "permissions/%2F/u", permissions, 201)]).await;
    let mine = "stream/super-streams/%2F/mine";
    let steps = [
        ("PUT", mine, json!({"partitions": 3}), 400),
        ("PUT", mine, json!({"partitions": -1}), 400),
        ("PUT", mine, json!({"partitions": 1, "binding-keys": "0"}), 400),
        ("GET", "exchanges/%2F/mine", Value::Null, 404),
        ("PUT", mine, json!({"partitions": "2", "arguments": {"max-age": "1h"}}), 204),
        ("DELETE", "stream/super-streams/%2F/orders", Value::Null, 400),
        ("DELETE", mine, Value::Null, 204),
        ("DELETE", mine, Value::Null, 404),
    ];
    User { at: root.at, name: "u", password: "p" }.steps(&steps).await;
}

async fn a_topic_is_created_and_grown_with_the_permission_on_its_name(root: &User<'_>) {
    let mine = "holdfast/topics/%2F/mine";
    let steps = [
        ("PUT", "holdfast/topics/%2F/other", json!({"partitions": 1}), 400),
        ("PUT", mine, json!({"partitions": 0}), 400),
        ("PUT", mine, json!([]), 400),
        ("PUT", mine, json!({"defaults": {"retentionMs": -2}}), 400),
        ("PUT", mine, json!({"partitions": 2, "config": {"retention": 1}}), 400),
        ("GET", "queues/%2F/mine%230", Value::Null, 404),
        ("PUT", mine, json!({"partitions": 2, "config": {"retention.ms": 5}}), 204),
        ("PUT", mine, json!({"partitions": 1}), 400),
        ("PUT", mine, json!({"partitions": 3}), 204),
    ];
    User { at: root.at, name: "u", password: "p" }.steps(&steps).await;
    let added = root.get("queues/%2F/mine%232").await;
    assert!(added["arguments"]["x-kafka-topic"] == "mine" && added["topic_config"]["retention.ms"] == "5", "{added}");
    let delete = [("DELETE", "stream/super-streams/%2F/mine", Value::Null, 204)];
    root.steps(&delete).await;
    root.steps(&[("PUT", mine, json!({"defaults": {"partitions": 2, "retentionMs": -1}}), 204)]).await;
    assert_eq!(root.get("queues/%2F/mine%231").await["arguments"]["x-kafka-default-retention-ms"], -1);
    root.steps(&delete).await;
}

async fn a_shovel_continues_at_its_stored_offset(root: &User<'_>) {
    let path = "parameters/shovel/%2F/copy";
    let message = json!({"properties": {}, "routing_key": "0", "payload": "m", "payload_encoding": "string"});
    let publish = [("POST", "exchanges/%2F/orders/publish", message, 200)];
    let has_copied = async |count: u64| {
        let is_it = || async { (root.get("queues/%2F/copies").await["messages"] == count).then_some(()) };
        eventually(&format!("{count} copies"), is_it).await;
    };
    let mut shovel = json!({"value": {
        "src-uri": "amqp://", "src-queue": "orders-0", "src-consumer-args": {"x-stream-offset": "first"},
        "dest-uri": "amqp://", "dest-queue": "copies",
    }});
    root.steps(&publish).await;
    root.steps(&[("PUT", "queues/%2F/copies", json!({"durable": true}), 201)]).await;
    shovel["value"]["src-consumer-name"] = json!("copier");
    shovel["value"]["src-delete-after"] = json!(1);
    // Each run moves one message and deletes its shovel. The second must not begin at `first` again.
    for offset in 0..2 {
        assert!(root.call("PUT", path, shovel.clone()).await.status < 300);
        has_copied(1).await;
        let is_gone = || async { (root.call("GET", path, Value::Null).await.status == 404).then_some(()) };
        eventually("the end of the shovel", is_gone).await;
        let take = json!({"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"});
        let copies = root.call("POST", "queues/%2F/copies/get", take).await.body;
        assert_eq!(copies[0]["properties"]["headers"]["x-stream-offset"], offset, "{copies}");
        has_copied(0).await;
        root.steps(&publish).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_super_stream_is_added_exported_deleted_and_imported() {
    let cluster = Cluster::start_with(&["--members", "1"]).await;
    cluster.ready().await;
    let root = guest(cluster.members()[0].management);
    let folder = tempfile::tempdir().unwrap();
    let streams = Ctl::new("rabbitmq-streams", folder.path(), &cluster);
    let add = ["-q", "add_super_stream", "orders", "--partitions=2", "--max-age=PT1H", "--max-length-bytes=2gb"];
    streams.says(&add, "");
    streams.fails(&add, 70, "already an exchange named 'orders'");
    streams.fails(&["add_super_stream", "other", "--max-age=1h"], 64, "ISO 8601");
    let arguments = json!({"x-queue-type": "stream", "x-max-age": "3600s", "x-max-length-bytes": 2_000_000_000});
    let partition = root.get("queues/%2F/orders-1").await;
    assert_eq!((&partition["type"], &partition["arguments"]), (&json!("stream"), &arguments));
    users_need_the_permissions_for_each_part(&root).await;
    a_topic_is_created_and_grown_with_the_permission_on_its_name(&root).await;

    let exported = root.get("definitions").await;
    streams.says(&["delete_super_stream", "orders"], "Super stream orders has been deleted\n");
    let left = root.get("definitions").await;
    assert!(["queues", "exchanges", "bindings"].iter().all(|list| left[list] == json!([])), "{left}");
    assert!(root.call("POST", "definitions", exported.clone()).await.status < 300);
    assert_eq!(root.get("definitions").await, exported);
    a_shovel_continues_at_its_stored_offset(&root).await;
    streams.says(&["-q", "delete_super_stream", "orders"], "");
}
