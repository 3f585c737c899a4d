//! The steps of the failover in `standby.rs` that concern `restore lost-messages`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::archive::{QUEUE, json_of, run, text};
use crate::cluster_fixture::{Cluster, eventually};
use crate::management::guest;
use crate::only_in_ci::restore_in_place::ended;

pub fn command(successor: &Cluster, archive: &Path) -> Command {
    successor.command(&["restore", "lost-messages", "--archive", text(archive)])
}

async fn declare(cluster: &Cluster, max_length: u32) {
    let queue = |arguments: Value| json!({ "durable": true, "arguments": arguments });
    let delayed = json!({ "type": "x-delayed-message", "durable": true, "arguments": { "x-delayed-type": "fanout" } });
    guest(cluster.members()[0].management)
        .steps(&[
            ("PUT", "vhosts/shop", json!({}), 201),
            ("PUT", "queues/shop/bounded", queue(json!({ "x-max-length": max_length })), 201),
            ("PUT", "queues/shop/events", queue(json!({ "x-queue-type": "stream" })), 201),
            ("PUT", "stream/super-streams/shop/topic", json!({ "partitions": 1 }), 204),
            ("PUT", "exchanges/shop/later", delayed, 201),
        ])
        .await;
}

/// Gives a queue, a stream and a delayed exchange three messages each.
pub async fn publish(primary: &Cluster) {
    declare(primary, 3).await;
    let properties = json!({ "headers": { "x-delay": 3_600_000 } });
    for (exchange, key) in [("amq.default", "bounded"), ("amq.default", "events"), ("later", "")].repeat(3) {
        let body =
            json!({ "properties": properties, "routing_key": key, "payload": "1", "payload_encoding": "string" });
        let path = format!("exchanges/shop/{exchange}/publish");
        guest(primary.members()[0].management).steps(&[("POST", &path, body, 200)]).await;
    }
}

/// Appends these, and 40 messages of [`QUEUE`], which the caller's ledger judges.
pub async fn append(successor: &Cluster, archive: &Path) {
    let with = |more: &[&str]| run(command(successor, archive).args(more));
    ended(&with(&["--queue", "typo"]), 65, &["had no durable queue 'typo'"]);
    let orders = format!("queue '{QUEUE}' in vhost '/': 40 lost, 40 to append");
    ended(&with(&["--list-only"]), 0, &[&orders, "delayed exchange 'later' in vhost 'shop': 3 lost"]);
    ended(&with(&[]), 65, &[&orders, "the cluster lacks", "--skip-missing"]);
    ended(&with(&["--skip-missing"]), 0, &["0 appended now, 9 still to append"]);

    declare(successor, 2).await;
    let mut waiting = command(successor, archive).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(waiting.stderr.take().unwrap()).lines();
    let waits = lines.any(|line| line.unwrap().contains("length limit of queue 'bounded' in vhost 'shop';"));
    waiting.kill().unwrap();
    waiting.wait().unwrap();
    assert!(waits);
    let api = guest(successor.members()[0].management);
    api.steps(&[("DELETE", "queues/shop/bounded/contents", json!(null), 204)]).await;
    let result = json_of(command(successor, archive).args(["--vhost", "shop"]));
    assert_eq!([&result["appended"], &result["messages"], &result["lostMessages"]["pending"]], [1, 9, 0], "{result}");
    for (queue, count) in [("bounded", 1), ("events", 3), ("amq.delayed.later", 3)] {
        let path = format!("queues/shop/{queue}");
        eventually(queue, || async { (api.get(&path).await["messages"] == count).then_some(()) }).await;
    }
}
