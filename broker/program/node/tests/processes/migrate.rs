//! `migrate` between two clusters of Holdfast, and the dry run behind its report. `tests/clients` has a real RabbitMQ.

use serde_json::{Value, json};

use crate::cluster_fixture::{Cluster, TIMEOUT, program};
use crate::management::{User, guest};

async fn migrate(old: &Cluster, new: &Cluster, options: &[&str]) -> String {
    let [from, to] = [old, new].map(|cluster| cluster.members().remove(0));
    let mut command = tokio::process::Command::from(program());
    command.args([
        "migrate",
        "--from",
        &format!("http://{}", from.management),
        "--from-amqp",
        &format!("amqp://{}", from.amqp),
    ]);
    command.args(["--to", &format!("http://{}", to.management)]).args(options).stdin(std::process::Stdio::null());
    let done = tokio::time::timeout(TIMEOUT, command.kill_on_drop(true).output()).await.unwrap().unwrap();
    let text = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
    assert!(done.status.success(), "{text}");
    text
}

/// The dry run changes nothing, and refuses just what the import refuses afterwards.
async fn dry_run_and_import(root: &User<'_>) {
    let queue = |name, arguments| json!({"vhost": "v", "name": name, "arguments": arguments});
    let binding = |source| json!({"vhost": "v", "source": source, "destination": "good"});
    let policy = |name, definition| json!({"vhost": "v", "name": name, "pattern": "", "definition": definition});
    let shovel = |name, uri| {
        let value = json!({"src-uri": uri, "src-queue": "a", "dest-uri": "amqp:///v", "dest-queue": "b"});
        json!({"vhost": "v", "component": "shovel", "name": name, "value": value})
    };
    let definitions = json!({
        "vhosts": [{"name": "v"}],
        "users": [{"name": "u", "password": "p", "tags": []}],
        "permissions": (["^a", "("].map(|it| json!({"vhost": "v", "user": "u", "configure": it, "write": "", "read": ""}))),
        "policies": [policy("short", json!({"max-length": 5})), policy("odd", json!({"shards-per-node": 2}))],
        "parameters": [shovel("good", "amqp:///v"), shovel("bad", "no URI")],
        "global_parameters": [{"name": "own", "value": 1}],
        "exchanges": [{"vhost": "v", "name": "history", "type": "x-recent-history"}],
        "queues": [queue("good", json!({})), queue("log", json!({"x-queue-type": "stream", "x-max-length": 5}))],
        "bindings": [binding("amq.direct"), binding("history")],
    });
    let before = root.get("definitions").await;
    let dry = root.call("POST", "holdfast/definitions/check?links=paused", definitions.clone()).await;
    assert_eq!((dry.status, &dry.body["taken"], &dry.body["not_taken"]), (200, &json!(8), &json!(6)), "{}", dry.body);
    assert_eq!(dry.body["queues"][0]["effective_policy_definition"], json!({"max-length": 5}));
    assert_eq!(root.get("definitions").await, before);
    let real = root.call("POST", "definitions?links=paused", definitions.clone()).await;
    assert_eq!(real.body["refused"], dry.body["refused"]);
    let nobody = User { at: root.at, name: "u", password: "p" };
    nobody.steps(&[("POST", "holdfast/definitions/check", Value::Null, 401)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_reported_and_then_moved_with_its_routing_keys() {
    let (old, new) = tokio::join!(Cluster::start_with(&["--members", "1"]), Cluster::start_with(&["--members", "1"]));
    tokio::join!(old.ready(), new.ready());
    let [there, here] = [&old, &new].map(|cluster| guest(cluster.members()[0].management));
    dry_run_and_import(&there).await;
    let message = json!({"properties": {}, "routing_key": "a.b", "payload": "hello", "payload_encoding": "string"});
    let bind = ("POST", "bindings/v/e/amq.topic/q/good", json!({"routing_key": "#"}), 201);
    there.steps(&[bind, ("POST", "exchanges/v/amq.topic/publish", message, 200)]).await;

    let report = migrate(&old, &new, &[]).await;
    assert!(report.contains("Add --yes to import the definitions and move 1 message of 1 queue."), "{report}");
    here.steps(&[("GET", "vhosts/v", Value::Null, 404)]).await;

    let moved = migrate(&old, &new, &["--yes"]).await;
    assert!(moved.ends_with("Done: RabbitMQ's queues are empty.\n"), "{moved}");
    let get = json!({"count": 5, "ackmode": "ack_requeue_false", "encoding": "auto"});
    let got = here.call("POST", "queues/v/good/get", get).await.body;
    assert_eq!((&got[0]["payload"], &got[0]["routing_key"], &got[1]), (&json!("hello"), &json!("a.b"), &Value::Null));
    let links = here.get("links").await;
    assert_eq!((&links[0]["name"], &links[0]["state"], &links[1]), (&json!("good"), &json!("paused"), &Value::Null));
}
