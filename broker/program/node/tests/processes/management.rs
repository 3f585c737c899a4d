//! The management API as RabbitMQ's tools use it, on members of a real cluster.

use std::collections::HashSet;
use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::StreamExt;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Bytes;
use hyper_util::rt::TokioIo;
use lapin::options::{BasicConsumeOptions, BasicQosOptions, QueueDeclareOptions};
use lapin::types::FieldTable;
use lapin::{Connection, ConnectionProperties};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::cluster_fixture::{Cluster, eventually, uri};

/// Status, `Location`, and body.
pub struct HttpResponse {
    pub status: u16,
    location: Option<String>,
    pub body: Value,
}

pub struct User<'a> {
    pub at: SocketAddr,
    pub name: &'a str,
    pub password: &'a str,
}

impl User<'_> {
    pub async fn call(&self, method: &str, path: &str, body: Value) -> HttpResponse {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        self.send(method, path, "application/json", body.into()).await
    }

    async fn send(&self, method: &str, path: &str, kind: &str, body: Bytes) -> HttpResponse {
        let stream = TcpStream::connect(self.at).await.unwrap();
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        let login = STANDARD.encode(format!("{}:{}", self.name, self.password));
        let request = Request::builder()
            .method(method)
            .uri(format!("/api/{path}"))
            .header("host", self.at.to_string())
            .header("content-type", kind)
            .header("authorization", format!("Basic {login}"));
        let response = sender.send_request(request.body(Full::new(body)).unwrap()).await.unwrap();
        let status = response.status().as_u16();
        let location = response.headers().get("location").map(|value| value.to_str().unwrap().to_owned());
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        let body = if bytes.is_empty() { Value::Null } else { serde_json::from_slice(&bytes).unwrap() };
        HttpResponse { status, location, body }
    }

    pub async fn get(&self, path: &str) -> Value {
        let answer = self.call("GET", path, Value::Null).await;
        assert_eq!(answer.status, 200, "GET {path}: {}", answer.body);
        answer.body
    }

    /// Makes calls in order, each of which must have this status.
    pub async fn steps(&self, steps: &[(&str, &str, Value, u16)]) {
        for (method, path, body, status) in steps {
            let answer = self.call(method, path, body.clone()).await;
            assert_eq!(answer.status, *status, "{method} {path} {body}: {}", answer.body);
            if *status >= 400 {
                let is_named = answer.body["error"].is_string() || answer.body["status"] == "failed";
                assert!(is_named && answer.body["reason"].is_string(), "{}", answer.body);
            }
        }
    }
}

pub fn guest(at: SocketAddr) -> User<'static> {
    User { at, name: "guest", password: "guest" }
}

const NONE: Value = Value::Null;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tools_of_rabbitmq_manage_a_cluster_through_any_member() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let at: Vec<SocketAddr> = cluster.members().iter().map(|member| member.management).collect();
    users_and_their_tags(&at).await;
    what_provisioning_tools_ask(&at).await;
    what_belongs_to_the_whole_cluster(&at).await;
    declared_objects(&at).await;
    messages(&at).await;
    messages_move_in_order(&at).await;
    a_moved_message_has_one_destination_and_keeps_its_user(&at).await;
    dead_letters_that_wait_are_shown(&at).await;
    messages_that_do_not_move_stay_for_ever(&at).await;
    chosen_messages_are_moved_and_deleted(&at).await;
    counts_are_those_of_the_leader(&cluster, &at).await;
    clients_are_listed_and_closed(&cluster, &at).await;
    definitions_come_back(&at).await;
    checks(&cluster, &at).await;
}

async fn users_and_their_tags(at: &[SocketAddr]) {
    let root = guest(at[0]);
    let hash = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"; // RabbitMQ's hash of `test12`.
    let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
    root.steps(&[
        ("PUT", "vhosts/a%2Fb", NONE, 201),
        ("PUT", "vhosts/a%2Fb", NONE, 204),
        ("GET", "vhosts/none", NONE, 404),
        ("PUT", "users/imported", json!({"password_hash": hash, "tags": "management"}), 201),
        ("PUT", "users/monitor", json!({"password": "pw", "tags": ["monitoring"]}), 201),
        ("PUT", "users/app", json!({"password": "pw", "tags": ""}), 201),
        ("PUT", "users/app", json!({"password": "pw"}), 400),
        ("PUT", "users/app", json!({"password": "pw", "password_hash": hash, "tags": ""}), 400),
        ("PUT", "permissions/a%2Fb/imported", all.clone(), 201),
        ("PUT", "permissions/a%2Fb/imported", all.clone(), 204),
        ("PUT", "permissions/a%2Fb/nobody", all.clone(), 400),
        ("PUT", "permissions/none/imported", all, 400),
        ("PUT", "permissions/a%2Fb/imported", json!({"configure": "(", "write": "", "read": ""}), 400),
    ])
    .await;
    assert_eq!(root.get("whoami").await["tags"], json!(["administrator"]));
    assert_eq!(root.get("users/imported").await["password_hash"], hash);
    assert_eq!(root.get("permissions/a%2Fb/imported").await["vhost"], "a/b");
    let of = |name, password| User { at: at[1], name, password };
    // User, password, and the expected status of four requests: for the user's own virtual host, for another virtual
    // host, for the members, and for the users.
    let cases = [
        ("imported", "test12", [200, 401, 401, 401]),
        ("imported", "test13", [401; 4]),
        ("monitor", "pw", [200, 200, 200, 401]),
        ("app", "pw", [401; 4]),
        ("nobody", "pw", [401; 4]),
    ];
    for (name, password, expected) in cases {
        for (path, status) in ["queues/a%2Fb", "queues/%2F", "nodes", "users"].iter().zip(expected) {
            let answer = of(name, password).call("GET", path, NONE).await;
            assert_eq!(answer.status, status, "{name} {password} {path}: {}", answer.body);
        }
    }
    assert_eq!(of("imported", "test12").call("GET", "archive", NONE).await.status, 401);
    assert_eq!(of("monitor", "pw").get("archive").await, json!({"enabled": false}));
    assert_eq!(of("imported", "test12").get("vhosts?columns=name").await, json!([{"name": "a/b"}]));
    root.steps(&[("PUT", "user-limits/monitor/max-channels", json!({"value": 50}), 204)]).await;
    let limits = json!({"max-channels": 50});
    assert_eq!(root.get("users/monitor").await["limits"], limits);
    assert_eq!(of("imported", "test12").get("user-limits").await, json!([{"user": "monitor", "value": limits}]));
    assert!(of("imported", "test12").get("feature-flags").await.is_array());
    // To declare a queue, the management API opens an AMQP session with the caller's name and password. An imported
    // password works there too.
    of("imported", "test12")
        .steps(&[("PUT", "queues/a%2Fb/own", json!({}), 201), ("PUT", "queues/%2F/q", json!({}), 401)])
        .await;
    root.steps(&[
        ("DELETE", "permissions/a%2Fb/imported", NONE, 204),
        ("DELETE", "permissions/a%2Fb/imported", NONE, 404),
        ("DELETE", "users/app", NONE, 204),
        ("DELETE", "users/app", NONE, 404),
    ])
    .await;
}

/// Settings of Ansible and Terraform must be returned exactly as these tools made them. Otherwise the tools change them
/// again at each run.
async fn what_provisioning_tools_ask(at: &[SocketAddr]) {
    let root = guest(at[2]);
    let described = json!({"description": "shop", "tags": "a,b", "default_queue_type": "quorum", "tracing": false});
    let limits = json!({"component": "vhost-limits", "vhost": "shop", "name": "limits", "value": {"max-queues": 5}});
    let policy = json!({"pattern": "^a", "definition": {"max-length": 4}, "apply-to": "queues", "priority": 0});
    let topic = json!({"exchange": "amq.topic", "write": ".*", "read": ".*"});
    root.steps(&[
        ("PUT", "vhosts/shop", described, 201),
        ("PUT", "vhosts/shop", json!({"tracing": false}), 204),
        ("PUT", "vhosts/shop", json!({"tracing": "yes"}), 400),
        ("PUT", "vhosts/shop", json!({"tracing": true}), 204),
        ("PUT", "parameters/vhost-limits/shop/limits", limits.clone(), 201),
        ("PUT", "parameters/vhost-limits/shop/limits", limits.clone(), 204),
        ("PUT", "parameters/vhost-limits/shop/other", limits.clone(), 400),
        ("PUT", "parameters/vhost-limits/shop/limits", json!({"value": 5}), 400),
        ("PUT", "parameters/operator_policy/shop/o", json!({"value": policy}), 201),
        ("GET", "parameters/shovel/shop", NONE, 200),
        ("GET", "parameters/vhost-limits/none", NONE, 404),
        ("PUT", "users/certified", json!({"password": "", "tags": ""}), 201),
        ("GET", "users/none/topic-permissions", NONE, 404),
        ("GET", "user-limits/none", NONE, 404),
        ("DELETE", "topic-permissions/shop/certified", NONE, 404),
        ("PUT", "topic-permissions/shop/certified", topic, 201),
        ("DELETE", "topic-permissions/shop/certified", NONE, 204),
        ("PUT", "feature-flags/quorum_queue/enable", json!({"name": "quorum_queue"}), 204),
        ("PUT", "feature-flags/khepri_db/enable", json!({}), 400),
        ("GET", "queues/detailed", NONE, 200),
        ("GET", "connections/username/certified", NONE, 200),
        ("DELETE", "connections/username/certified", NONE, 204),
    ])
    .await;
    let vhost = root.get("vhosts/shop").await;
    assert_eq!(vhost["description"], "shop", "a body that says nothing of it keeps it");
    assert_eq!(vhost["tracing"], true, "{vhost}");
    assert_eq!(root.get("parameters/vhost-limits/shop/limits").await, limits);
    assert_eq!(root.get("definitions/shop").await["parameters"].as_array().map(Vec::len), Some(2));
    assert_eq!(root.get("users/certified").await["hashing_algorithm"], "rabbit_password_hashing_sha256");
    root.steps(&[
        ("PUT", "vhosts/shop", json!({"description": "", "tags": null, "tracing": false}), 204),
        ("DELETE", "parameters/vhost-limits/shop/limits", NONE, 204),
        ("DELETE", "parameters/vhost-limits/shop/limits", NONE, 404),
    ])
    .await;
    let vhost = root.get("vhosts/shop").await;
    let fields = ["description", "default_queue_type", "tracing"].map(|name| vhost[name].clone());
    assert_eq!(fields, [json!(""), json!("undefined"), json!(false)], "{vhost}");
    root.steps(&[("DELETE", "vhosts/shop", NONE, 204), ("DELETE", "users/certified", NONE, 204)]).await;
}

/// Every member shows the parameters and the name that were set through any of them.
async fn what_belongs_to_the_whole_cluster(at: &[SocketAddr]) {
    let (root, other) = (guest(at[0]), guest(at[2]));
    let unnamed = root.get("global-parameters").await;
    let id = &unnamed[0]["value"];
    assert_eq!((&unnamed[0]["name"], unnamed.as_array().map(Vec::len)), (&json!("cluster_name"), Some(1)));
    root.steps(&[
        ("PUT", "global-parameters/cluster_tags", json!({"value": {"region": "eu"}}), 201),
        ("PUT", "global-parameters/cluster_tags", json!({"value": {"region": "us", "n": [1.5, null]}}), 204),
        ("PUT", "global-parameters/cluster_tags", json!({"name": "cluster_tags"}), 400),
        ("PUT", "global-parameters/large", json!({"value": "v".repeat(40_000)}), 400),
        ("PUT", "global-parameters/internal_cluster_id", json!({"value": "x"}), 501),
        ("PUT", "global-parameters/none", json!({"value": null}), 201),
        ("DELETE", "global-parameters/none", NONE, 204),
        ("DELETE", "global-parameters/none", NONE, 404),
        ("PUT", "global-parameters/cluster_name", unnamed[0].clone(), 204),
        ("PUT", "global-parameters/cluster_name", json!({"value": 5}), 400),
        ("PUT", "cluster-name", json!({"name": ""}), 400),
        ("PUT", "cluster-name", json!({"name": "orders"}), 204),
    ])
    .await;
    assert_eq!(
        other.get("global-parameters").await,
        json!([
            {"name": "cluster_name", "value": "orders"},
            {"name": "cluster_tags", "value": {"region": "us", "n": [1.5, null]}},
        ])
    );
    assert_eq!(other.get("cluster-name").await, json!({"name": "orders"}));
    assert_eq!(other.get("overview").await["cluster_name"], "orders");
    assert_eq!(other.get("definitions").await["global_parameters"], other.get("global-parameters").await);
    other.steps(&[("DELETE", "global-parameters/cluster_name", NONE, 204)]).await;
    assert_eq!(root.get("cluster-name").await["name"], *id);
    assert_eq!(root.get("definitions").await["global_parameters"].as_array().map(Vec::len), Some(1));
}

async fn declared_objects(at: &[SocketAddr]) {
    let root = guest(at[1]);
    let durable = json!({"durable": true, "arguments": {"x-max-length": 100}});
    root.steps(&[
        ("PUT", "queues/a%2Fb/one%2Ftwo", durable.clone(), 201),
        ("PUT", "queues/a%2Fb/one%2Ftwo", durable, 204),
        ("PUT", "queues/a%2Fb/one%2Ftwo", json!({"durable": false}), 400),
        ("PUT", "queues/none/q", json!({}), 404),
        ("PUT", "exchanges/a%2Fb/x", json!({"type": "topic", "durable": "true"}), 201),
        ("PUT", "exchanges/a%2Fb/amq.topic", json!({"type": "topic", "durable": true}), 204),
        ("PUT", "exchanges/a%2Fb/y", json!({"type": "strange"}), 400),
        ("PUT", "policies/a%2Fb/p", json!({"pattern": "^one", "definition": {"max-length": 50}}), 201),
        ("PUT", "policies/a%2Fb/p", json!({"pattern": "^one", "definition": {"colour": 1}}), 400),
        ("PUT", "operator-policies/a%2Fb/o", json!({"pattern": "", "definition": {"max-length": 9}}), 201),
    ])
    .await;
    let queue = root.get("queues/a%2Fb/one%2Ftwo").await;
    let shown = ["name", "vhost", "type", "state", "policy", "operator_policy", "messages", "consumers"];
    let expected = json!(["one/two", "a/b", "classic", "running", "p", "o", 0, 0]);
    assert_eq!(json!(shown.map(|key| queue[key].clone())), expected, "{queue}");
    assert_eq!(queue["effective_policy_definition"], json!({"max-length": 9}));
    assert_eq!(queue["online"].as_array().map(Vec::len), Some(3), "{queue}");

    let between = "bindings/a%2Fb/e/x/q/one%2Ftwo";
    let bound = root.call("POST", between, json!({"routing_key": "k/1.#", "arguments": {}})).await;
    assert_eq!((bound.status, bound.location.as_deref()), (201, Some("one%2Ftwo/k%252F1.%2523")));
    let with_arguments = root.call("POST", between, json!({"routing_key": "", "arguments": {"n": 1}})).await;
    let second = format!("bindings/a%2Fb/e/x/q/{}", with_arguments.location.unwrap());
    assert_eq!(root.get(&second).await["arguments"], json!({"n": 1}));
    let bindings = root.get("queues/a%2Fb/one%2Ftwo/bindings").await;
    let sources: Vec<&Value> = bindings.as_array().unwrap().iter().map(|binding| &binding["source"]).collect();
    assert_eq!(sources, ["", "x", "x"], "the default exchange has a binding, too");
    root.steps(&[
        ("DELETE", &second, NONE, 204),
        ("DELETE", &second, NONE, 404),
        ("GET", "bindings/a%2Fb/e/x/q/one%2Ftwo/k%252F1.%2523", NONE, 200),
        ("POST", "bindings/a%2Fb/e/none/q/one%2Ftwo", json!({"routing_key": "k"}), 404),
    ])
    .await;
}

async fn messages(at: &[SocketAddr]) {
    let root = guest(at[2]);
    let text = json!({
        "routing_key": "k/1", "payload": "<b>\u{1F600}</b>", "payload_encoding": "string",
        "properties": {"delivery_mode": 2, "headers": {"h": "<i>"}},
    });
    let publish = "exchanges/a%2Fb/x/publish";
    assert_eq!(root.call("POST", publish, text.clone()).await.body, json!({"routed": true}));
    let mut elsewhere = text.clone();
    elsewhere["routing_key"] = json!("other");
    assert_eq!(root.call("POST", publish, elsewhere).await.body, json!({"routed": false}));
    let get = "queues/a%2Fb/one%2Ftwo/get";
    for (mode, redelivered) in [("ack_requeue_true", false), ("reject_requeue_true", true), ("ack_requeue_false", true)]
    {
        let got = root.call("POST", get, json!({"count": 5, "ackmode": mode, "encoding": "auto"})).await.body;
        let message = &got[0];
        assert_eq!((got.as_array().unwrap().len(), &message["payload"]), (1, &text["payload"]), "{mode}: {got}");
        let properties = &message["properties"];
        let seen = (&properties["delivery_mode"], &properties["headers"]["h"], &message["redelivered"]);
        assert_eq!(seen, (&json!(2), &json!("<i>"), &json!(redelivered)));
    }
    let empty = root.call("POST", get, json!({"count": 5, "ackmode": "ack_requeue_false", "encoding": "auto"})).await;
    assert_eq!((empty.status, empty.body), (200, json!([])));
    root.call("POST", publish, text).await;
    root.steps(&[
        ("DELETE", "queues/a%2Fb/one%2Ftwo?if-empty=true", NONE, 400),
        ("DELETE", "queues/a%2Fb/one%2Ftwo/contents", NONE, 204),
        ("DELETE", "queues/a%2Fb/one%2Ftwo?if-empty=true", NONE, 204),
        ("DELETE", "queues/a%2Fb/one%2Ftwo", NONE, 404),
        ("POST", get, json!({"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}), 404),
        ("POST", publish, json!({"routing_key": "k"}), 400),
    ])
    .await;
}

/// Moved messages keep their order. Messages that the destination does not accept stay in their queue.
async fn messages_move_in_order(at: &[SocketAddr]) {
    const COUNT: usize = 40;
    let root = guest(at[1]);
    let full = json!({"durable": true, "arguments": {"x-max-length": 7, "x-overflow": "reject-publish"}});
    root.steps(&[
        ("PUT", "queues/%2F/from", json!({"durable": true}), 201),
        ("PUT", "queues/%2F/to", json!({"durable": true}), 201),
        ("PUT", "queues/%2F/full", full, 201),
    ])
    .await;
    for number in 0..COUNT {
        let message = json!({
            "properties": {}, "routing_key": "from", "payload": number.to_string(), "payload_encoding": "string",
        });
        root.steps(&[("POST", "exchanges/%2F/amq.default/publish", message, 200)]).await;
    }
    let path = "holdfast/queues/%2F/from/move";
    let to_nobody = root.call("POST", path, json!({"to_exchange": "amq.direct", "routing_key": "none"})).await;
    assert_eq!(to_nobody.body, json!({"moved": 0, "kept": 0, "unroutable": COUNT, "done": true}));
    root.steps(&[("POST", path, json!({"to_queue": "full"}), 400)]).await;
    let there = |name: &str| {
        let (root, path) = (guest(at[0]), format!("holdfast/queues/%2F/{name}/messages?count={COUNT}"));
        async move {
            let messages = root.get(&path).await;
            let bodies = messages.as_array().unwrap().iter().map(|message| message["payload"].as_str().unwrap());
            bodies.map(|body| body.parse().unwrap()).collect::<Vec<usize>>()
        }
    };
    assert_eq!(there("full").await, (0..7).collect::<Vec<_>>());
    let moved = root.call("POST", path, json!({"to_queue": "to"})).await;
    assert_eq!(moved.body, json!({"moved": COUNT - 7, "kept": 0, "unroutable": 0, "done": true}));
    assert_eq!((there("from").await, there("to").await), (vec![], (7..COUNT).collect()));
    let all = ["from", "to", "full"].map(|name| format!("queues/%2F/{name}"));
    for path in &all {
        root.steps(&[("DELETE", path, NONE, 204)]).await;
    }
}

async fn a_moved_message_has_one_destination_and_keeps_its_user(at: &[SocketAddr]) {
    let (root, all) = (guest(at[0]), json!({"configure": ".*", "write": ".*", "read": ".*"}));
    let [alice, bob] = ["alice", "bob"].map(|name| User { at: at[1], name, password: "pw" });
    let dies =
        json!({"durable": true, "arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "lost"}});
    let message = json!({
        "properties": {"user_id": "alice", "headers": {"CC": ["audit"]}},
        "routing_key": "work", "payload": "m", "payload_encoding": "string",
    });
    let (publish, path) = ("exchanges/%2F/amq.default/publish", "holdfast/queues/%2F/lost/move");
    root.steps(&[
        ("PUT", "users/alice", json!({"password": "pw", "tags": "management"}), 201),
        ("PUT", "users/bob", json!({"password": "pw", "tags": "management"}), 201),
        ("PUT", "permissions/%2F/alice", all.clone(), 201),
        ("PUT", "permissions/%2F/bob", all, 201),
        ("PUT", "queues/%2F/work", dies, 201),
        ("PUT", "queues/%2F/audit", json!({"durable": true}), 201),
        ("PUT", "queues/%2F/lost", json!({"durable": true}), 201),
        ("POST", publish, message.clone(), 400),
    ])
    .await;
    alice.steps(&[("POST", publish, message, 200)]).await;
    let reject = json!({"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"});
    for (mover, to) in [(&bob, json!({"to_origin": true})), (&root, json!({"to_queue": "work"}))] {
        let got = root.call("POST", "queues/%2F/work/get", reject.clone()).await.body;
        let properties = &got[0]["properties"];
        assert_eq!((&properties["user_id"], &properties["headers"]["CC"]), (&json!("alice"), &json!(["audit"])));
        while root.get("queues/%2F/lost").await["messages_ready"] != 1 {}
        let typo = root.call("POST", path, json!({"to_queue": "typo"})).await;
        assert_eq!(typo.body, json!({"moved": 0, "kept": 0, "unroutable": 1, "done": true}));
        bob.steps(&[("POST", path, json!({"to_queue": "audit"}), 400)]).await;
        while root.get("queues/%2F/lost").await["messages_ready"] != 1 {}
        assert_eq!(mover.call("POST", path, to).await.body["moved"], 1);
    }
    for name in ["work", "audit"] {
        assert_eq!(root.get(&format!("queues/%2F/{name}")).await["messages"], 1, "{name}");
    }
    for path in ["queues/%2F/work", "queues/%2F/audit", "queues/%2F/lost", "users/alice", "users/bob"] {
        root.steps(&[("DELETE", path, NONE, 204)]).await;
    }
}

async fn dead_letters_that_wait_are_shown(at: &[SocketAddr]) {
    let root = guest(at[0]);
    let arguments = json!({
        "x-message-ttl": 0, "x-dead-letter-exchange": "missing", "x-dead-letter-strategy": "at-least-once",
        "x-queue-type": "undefined",
    });
    let message = json!({"properties": {}, "routing_key": "waits", "payload": "m", "payload_encoding": "string"});
    root.steps(&[
        ("PUT", "queues/%2F/waits", json!({"durable": true, "arguments": arguments}), 201),
        ("POST", "exchanges/%2F/amq.default/publish", message, 200),
        ("DELETE", "queues/%2F/waits?if-empty=true", NONE, 400),
    ])
    .await;
    for at in at {
        let queue = guest(*at).get("queues/%2F/waits?columns=messages,messages_ready,messages_dlx").await;
        assert_eq!(queue, json!({"messages": 1, "messages_ready": 0, "messages_dlx": 1}));
    }
    root.steps(&[("DELETE", "queues/%2F/waits", NONE, 204)]).await;
}

/// Regression: each request counted a delivery for every message that it left in the queue. The queue then dropped
/// these messages at its delivery limit.
async fn messages_that_do_not_move_stay_for_ever(at: &[SocketAddr]) {
    let root = guest(at[2]);
    let limited = json!({"durable": true, "arguments": {"x-queue-type": "quorum", "x-delivery-limit": 1}});
    let message = json!({"properties": {}, "routing_key": "limited", "payload": "m", "payload_encoding": "string"});
    root.steps(&[
        ("PUT", "queues/%2F/limited", limited, 201),
        ("POST", "exchanges/%2F/amq.default/publish", message, 200),
    ])
    .await;
    let path = "holdfast/queues/%2F/limited/move";
    let look = json!({"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"});
    for _ in 0..3 {
        let kept = root.call("POST", path, json!({"to_origin": true})).await;
        assert_eq!(kept.body, json!({"moved": 0, "kept": 1, "unroutable": 0, "done": true}));
        let unroutable = root.call("POST", path, json!({"to_queue": "nobody"})).await;
        assert_eq!(unroutable.body, json!({"moved": 0, "kept": 0, "unroutable": 1, "done": true}));
        let got = root.call("POST", "queues/%2F/limited/get", look.clone()).await;
        assert_eq!(got.body[0]["payload"], "m", "{}", got.body);
    }
    root.steps(&[("DELETE", "queues/%2F/limited", NONE, 204)]).await;
}

/// Only the messages whose ids are listed leave the queue, and each id stands for one message.
async fn chosen_messages_are_moved_and_deleted(at: &[SocketAddr]) {
    let root = guest(at[0]);
    let dead =
        json!({"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "chosen-dead", "x-queue-type": "quorum"});
    root.steps(&[
        ("PUT", "queues/%2F/chosen", json!({"durable": true, "arguments": dead}), 201),
        ("PUT", "queues/%2F/chosen-dead", json!({"durable": true}), 201),
        ("PUT", "queues/%2F/chosen-to", json!({"durable": true}), 201),
    ])
    .await;
    // The two long ones differ only behind the part that the list shows.
    let long = "z".repeat(100_000);
    let other = format!("{}y", &long[1..]);
    for body in ["a", "b", "twin", "twin", "c", &long, &other] {
        let message = json!({"properties": {}, "routing_key": "chosen", "payload": body, "payload_encoding": "string"});
        root.steps(&[("POST", "exchanges/%2F/amq.default/publish", message, 200)]).await;
    }
    // Each message as the first letter of its body, with its id. Any member gives the same ids.
    let there = async |name: &str, at: SocketAddr| {
        let messages = guest(at).get(&format!("holdfast/queues/%2F/{name}/messages")).await;
        let ids = messages.as_array().unwrap().iter().map(|it| it["id"].as_str().unwrap().to_owned());
        let bodies = messages.as_array().unwrap().iter().map(|it| it["payload"].as_str().unwrap()[..1].to_owned());
        (bodies.collect::<String>(), ids.collect::<Vec<_>>())
    };
    let (bodies, ids) = there("chosen", at[0]).await;
    let different: HashSet<&String> = ids.iter().collect();
    assert_eq!((bodies.as_str(), different.len()), ("abttczz", 7), "each message has an id of its own");
    // A delivery that is given back adds a header with the number of deliveries.
    let look = json!({"count": 7, "ackmode": "ack_requeue_true", "encoding": "auto"});
    root.steps(&[("POST", "queues/%2F/chosen/get", look, 200)]).await;
    assert_eq!(there("chosen", at[1]).await.1, ids);

    let (path, none) = ("holdfast/queues/%2F/chosen/move", "0".repeat(32));
    let moved = root.call("POST", path, json!({"to_queue": "chosen-to", "messages": [ids[2], ids[6], none]})).await;
    assert_eq!(moved.body, json!({"moved": 2, "kept": 0, "unroutable": 0, "missing": 1, "done": true}));
    assert_eq!((there("chosen", at[0]).await.0, there("chosen-to", at[1]).await.0), ("abtcz".into(), "tz".into()));
    let look = json!({"count": 2, "ackmode": "ack_requeue_true", "encoding": "auto"});
    let got = root.call("POST", "queues/%2F/chosen-to/get", look).await.body;
    assert_eq!((&got[1]["payload"], &got[1]["properties"]), (&json!(other), &json!({})), "the other long one stays");
    let not_dead = root.call("POST", path, json!({"to_origin": true, "messages": [ids[0]]})).await;
    assert_eq!(not_dead.body, json!({"moved": 0, "kept": 1, "unroutable": 0, "missing": 0, "done": true}));

    let delete = "holdfast/queues/%2F/chosen/delete-messages";
    root.steps(&[
        ("PUT", "users/blind", json!({"password": "pw", "tags": "management"}), 201),
        ("PUT", "permissions/%2F/blind", json!({"configure": ".*", "write": ".*", "read": "^$"}), 201),
        ("POST", delete, NONE, 400),
        ("POST", delete, json!({"messages": []}), 400),
        ("POST", path, json!({"to_queue": "chosen-to", "messages": []}), 400),
        ("POST", "holdfast/queues/%2F/none/delete-messages", json!({"messages": [none]}), 404),
    ])
    .await;
    let blind = User { at: at[2], name: "blind", password: "pw" };
    blind.steps(&[("POST", delete, json!({"messages": [ids[0]]}), 401)]).await;
    assert_eq!(there("chosen", at[0]).await.0, "abtcz", "no refused request changes anything");
    let deleted = root.call("POST", delete, json!({"messages": [ids[1], ids[2], ids[3], ids[3]]})).await;
    assert_eq!(deleted.body, json!({"deleted": 2, "missing": 1, "done": true}), "each is deleted once");
    assert_eq!((there("chosen", at[2]).await.0, there("chosen-dead", at[2]).await.0), ("acz".into(), String::new()));
    for path in ["queues/%2F/chosen", "queues/%2F/chosen-dead", "queues/%2F/chosen-to", "users/blind"] {
        root.steps(&[("DELETE", path, NONE, 204)]).await;
    }
}

/// The counts of ready and unacknowledged messages are the same, whichever member is asked.
async fn counts_are_those_of_the_leader(cluster: &Cluster, at: &[SocketAddr]) {
    let client = Connection::connect(&uri(cluster.members()[0].amqp), ConnectionProperties::default()).await.unwrap();
    let channel = client.create_channel().await.unwrap();
    let options = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    channel.queue_declare("counted".into(), options, FieldTable::default()).await.unwrap();
    let message = json!({"routing_key": "counted", "payload": "m", "payload_encoding": "string", "properties": {}});
    for _ in 0..5 {
        let published = guest(at[1]).call("POST", "exchanges/%2F/amq.default/publish", message.clone()).await;
        assert_eq!(published.body, json!({"routed": true}));
    }
    channel.basic_qos(2, BasicQosOptions::default()).await.unwrap();
    let tag = "<script>".into();
    let options = BasicConsumeOptions::default();
    let mut consumer = channel.basic_consume("counted".into(), tag, options, FieldTable::default()).await.unwrap();
    for _ in 0..2 {
        consumer.next().await.unwrap().unwrap();
    }
    for at in at {
        let root = guest(*at);
        let queues = root.get("queues?columns=name,messages,messages_ready,messages_unacknowledged,consumers").await;
        let expected = json!({
            "name": "counted", "messages": 5, "messages_ready": 3, "messages_unacknowledged": 2, "consumers": 1,
        });
        assert!(queues.as_array().unwrap().contains(&expected), "{queues}");
        assert_eq!(root.get("overview").await["queue_totals"]["messages_unacknowledged"], 2);
        let vhost = root.get("vhosts/%2F?columns=messages,messages_ready,messages_unacknowledged").await;
        assert_eq!(vhost, json!({"messages": 5, "messages_ready": 3, "messages_unacknowledged": 2}));
        let consumers = root.get("consumers/%2F").await;
        assert_eq!(
            (&consumers[0]["consumer_tag"], &consumers[0]["queue"]["name"]),
            (&json!("<script>"), &json!("counted"))
        );
        let channel = &root.get("channels").await[0];
        assert_eq!((&channel["messages_unacknowledged"], &channel["messages_unconfirmed"]), (&json!(2), &json!(0)));
        let stats = channel["message_stats"].as_object().unwrap();
        let totals = stats.iter().filter(|(name, _)| !name.ends_with("_details"));
        let totals: Value = totals.map(|(name, total)| (name.clone(), total.clone())).collect();
        // RabbitMQ's names. It leaves out the counts of publishes until there is one.
        let expected = json!({
            "ack": 0, "deliver": 2, "deliver_get": 2, "deliver_no_ack": 0, "get": 0, "get_empty": 0, "get_no_ack": 0,
            "redeliver": 0,
        });
        assert_eq!(totals, expected);
        assert!(stats["deliver_details"]["rate"].is_f64(), "{stats:?}");
        let name = utf8_percent_encode(channel["name"].as_str().unwrap(), NON_ALPHANUMERIC).to_string();
        let one = root.get(&format!("channels/{name}")).await;
        assert_eq!((&one["name"], &one["consumer_details"]), (&channel["name"], &consumers));
        let connection = &root.get("connections").await[0];
        let (stats, rate) = (&connection["message_stats"], &connection["send_oct_details"]["rate"]);
        assert_eq!((&stats["deliver"], &stats["publish"]), (&json!(2), &json!(0)), "{connection}");
        assert!(connection["connected_at"].as_u64() > Some(1 << 40) && rate.is_f64(), "{connection}");
        // The messages came through the management API, whose own channels are not listed.
        let queue = root.get("queues/%2F/counted?columns=incoming,publishers,deliveries").await;
        let incoming = &queue["incoming"][0];
        let (from, published) = (&incoming["exchange"], &incoming["stats"]["publish"]);
        assert_eq!((from, published), (&json!({"name": "", "vhost": "/"}), &json!(5)), "{queue}");
        assert_eq!(queue["publishers"], json!([]));
        let delivered = &queue["deliveries"][0];
        assert_eq!(
            (&delivered["channel_details"]["name"], &delivered["stats"]["deliver_get"]),
            (&channel["name"], &json!(2))
        );
        assert_eq!(one["deliveries"][0]["queue"], json!({"name": "counted", "vhost": "/"}), "{one}");
        assert_eq!(one["publishes"], json!([]));
        let found = root.get("connections?page=1&search=guest%20dev").await;
        assert_eq!((&found["total_count"], &found["filtered_count"]), (&json!(1), &json!(1)), "{found}");
        let exchange = root.get("exchanges/%2F/amq.default").await;
        assert!(
            exchange["outgoing"].as_array().unwrap().iter().any(|it| it["queue"]["name"] == "counted"),
            "{exchange}"
        );
        assert!(exchange["message_stats"]["publish_in"].as_u64() >= Some(5), "{exchange}");
        let page = root.get("queues/%2F?page=1&page_size=1&name=COUNT&sort=messages").await;
        assert_eq!((&page["filtered_count"], &page["items"][0]["name"]), (&json!(1), &json!("counted")));
    }
    client.close(200, "done".into()).await.unwrap();
}

async fn clients_are_listed_and_closed(cluster: &Cluster, at: &[SocketAddr]) {
    let members = cluster.members();
    let address = uri(members[2].amqp);
    for deleted_vhost in [false, true] {
        let address = if deleted_vhost { address.replace("%2f", "a%2Fb") } else { address.clone() };
        let client = Connection::connect(&address, ConnectionProperties::default()).await.unwrap();
        let root = guest(at[0]);
        let listed = root.get("connections").await;
        assert_eq!(listed.as_array().unwrap().len(), 1, "{listed}");
        assert_eq!(listed[0]["node"], members[2].name.as_str());
        if deleted_vhost {
            root.steps(&[("DELETE", "vhosts/a%2Fb", NONE, 204), ("DELETE", "vhosts/a%2Fb", NONE, 404)]).await;
        } else {
            let name = utf8_percent_encode(listed[0]["name"].as_str().unwrap(), NON_ALPHANUMERIC).to_string();
            let path = format!("connections/{name}");
            root.steps(&[("DELETE", &path, NONE, 204)]).await;
        }
        eventually("the client to be closed", || async { (!client.status().connected()).then_some(()) }).await;
        eventually("no client in the list", || async { (root.get("connections").await == json!([])).then_some(()) })
            .await;
    }
}

/// An import into the same cluster brings back what was deleted, and changes nothing else.
async fn definitions_come_back(at: &[SocketAddr]) {
    let root = guest(at[0]);
    root.steps(&[
        ("PUT", "vhosts/copied", NONE, 201),
        ("POST", "definitions", NONE, 400),
        ("POST", "definitions/copied", NONE, 400),
        ("POST", "holdfast/definitions/check", NONE, 400),
        ("PUT", "queues/copied/q", json!({"durable": true, "arguments": {"x-max-length": 3}}), 201),
        ("PUT", "exchanges/copied/x", json!({"type": "headers", "durable": true}), 201),
        ("POST", "bindings/copied/e/x/q/q", json!({"arguments": {"x-match": "all", "a": 1}}), 201),
        ("PUT", "operator-policies/copied/o", json!({"pattern": "q", "definition": {"expires": 9000000}}), 201),
        ("PUT", "policies/copied/p", json!({"pattern": ".", "definition": {"max-length": 7}, "priority": 2}), 201),
    ])
    .await;
    let exported = root.get("definitions").await;
    assert!(exported["users"].as_array().unwrap().iter().any(|user| user["name"] == "monitor"));
    // RabbitMQ gives its version under both names.
    for definitions in [&exported, &root.get("definitions/copied").await] {
        assert!(definitions["rabbit_version"].is_string());
        assert_eq!(definitions["rabbit_version"], definitions["rabbitmq_version"]);
    }
    root.steps(&[
        ("DELETE", "vhosts/copied", NONE, 204),
        ("DELETE", "users/monitor", NONE, 204),
        ("DELETE", "global-parameters/cluster_tags", NONE, 204),
    ])
    .await;
    for _ in 0..2 {
        root.steps(&[("POST", "definitions", exported.clone(), 204)]).await;
        assert_eq!(guest(at[0]).get("definitions").await, exported);
    }
    assert!(User { at: at[0], name: "monitor", password: "pw" }.get("nodes").await.is_array());
    // The import has not added a second binding. The numbers in the arguments of a binding have other types in JSON
    // than in AMQP, but must count as equal.
    assert_eq!(root.get("bindings/copied/e/x/q/q").await.as_array().map(Vec::len), Some(1));
    let of_vhost = json!({"users": [{"name": "new", "password": "pw", "tags": ""}], "queues": [{"name": "mine"}]});
    root.steps(&[("POST", "definitions/copied", of_vhost, 204), ("GET", "users/new", NONE, 404)]).await;
    root.steps(&[("GET", "queues/copied/mine/", NONE, 200), ("DELETE", "queues/copied/mine", NONE, 204)]).await;
    let strange = json!({
        "exchanges": [{"name": "s", "vhost": "copied", "type": "x-strange", "durable": true}],
        "queues": [{"name": "taken", "vhost": "copied", "durable": true}, {"name": "q", "vhost": "nowhere"}],
        "parameters": [{"name": "shovel", "vhost": "copied", "component": "shovel", "value": {"password": "secret"}}],
        "global_parameters": [
            {"name": "cluster_name", "value": "rabbit"}, {"name": "internal_cluster_id", "value": "rabbitmq-cluster-id-1"},
        ],
    });
    let answer = root.call("POST", "definitions", strange).await;
    let refused = answer.body["refused"].as_array().unwrap();
    let names: Vec<&str> = refused.iter().map(|object| object["name"].as_str().unwrap()).collect();
    assert_eq!((answer.status, names), (400, vec!["s", "q", "shovel"]));
    assert!(refused.iter().all(|it| !it["reason"].as_str().unwrap().is_empty() && !it.to_string().contains("secret")));
    assert_eq!(root.get("queues/copied/taken").await["durable"], true);
    assert_eq!(root.get("cluster-name").await["name"], "rabbit");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_takes_what_rabbitmq_takes_and_names_the_place_of_the_rest() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let member = &cluster.members()[0];
    let root = guest(member.management);
    let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
    let tuned = json!({"max-length": 9, "ha-sync-batch-size": 50, "delivery-limit": -1, "target-group-size": 1});
    let definitions = json!({
        "vhosts": [{"name": "new", "default_queue_type": "quorum"}, {"name": "narrow"}],
        "users": [{"name": "hashed", "password_hash": "kI3GCqW5JLMJa4iX1lo7X4D6\nXbYqlLgxIs30+P6tENUV2POR\r\n",
            "tags": "management", "limits": []}],
        "permissions": [{"vhost": "narrow", "user": "guest", "configure": "", "write": "", "read": "^a"}],
        "policies": [{"vhost": "new", "name": "p", "pattern": "^q", "definition": tuned}],
        "exchanges": [{"vhost": "new", "name": "", "type": "direct"}, {"vhost": "new", "name": "x", "type": "fanout"},
            {"vhost": "new", "name": "amq.rabbitmq.log", "type": "topic", "internal": true}],
        "queues": [{"vhost": "new", "name": "q", "arguments": {"x-max-length": 3}}],
        "bindings": [{"vhost": "new", "source": "x", "destination": "q", "destination_type": "queue"}],
    });
    let differing = json!({
        "queues": [{"vhost": "new", "name": "q", "arguments": {"x-max-length": 4}}],
        "exchanges": [{"vhost": "new", "name": "x", "type": "topic"}],
    });
    root.steps(&[
        ("POST", "definitions", definitions.clone(), 204),
        ("POST", "definitions?report_differences=true", definitions, 204),
        ("PUT", "queues/new/declared", json!({"durable": true}), 201),
        ("GET", "exchanges/new/amq.rabbitmq.log", NONE, 404),
        ("POST", "definitions", differing.clone(), 204),
        ("POST", "definitions?report_differences=true", differing.clone(), 400),
    ])
    .await;
    let queue = root.get("queues/new/q").await;
    assert_eq!((&queue["durable"], &queue["copies_wanted"]), (&json!(true), &json!(1)));
    assert_eq!(queue["arguments"], json!({"x-max-length": 3, "x-queue-type": "quorum"}));
    assert_eq!(root.get("exchanges/new/x").await["type"], "fanout");
    assert_eq!(root.get("bindings/new/e/x/q/q").await[0]["routing_key"], "");
    assert_eq!(root.get("permissions/narrow/guest").await["read"], "^a");
    User { at: member.management, name: "hashed", password: "test12" }.get("whoami").await;

    // The operator sends its token, and reads the status and the list.
    let (admin, sent) = (cluster.admin(member).with_token(Some(7)), differing.to_string().into());
    let holdfast_admin::RawResponse { status, body } =
        admin.request_raw(Request::post("/api/definitions"), sent, crate::cluster_fixture::TIMEOUT).await.unwrap();
    let refused = &serde_json::from_slice::<Value>(&body).unwrap()["refused"][1];
    assert_eq!((status, &refused["kind"], &refused["name"]), (400, &json!("queues"), &json!("q")));
    assert!(refused["reason"].as_str().unwrap().contains("inequivalent arg 'x-max-length'"), "{refused}");

    let to_exchange = json!({"source": "amq.topic", "destination": "q", "destination_type": "Exchange"});
    let wrong = [
        (json!({"queues": {"name": "q"}}), "queues: `queues` must be a list"),
        (json!({"queues": [{"name": "q"}, "r"]}), "queues[1]: it must be an object"),
        (json!({"queues": [{"name": "q", "arguments": 1}]}), "queues[0]: `arguments`"),
        (json!({"bindings": [to_exchange]}), "bindings[0]: `destination_type`"),
    ];
    for (definitions, expected) in wrong {
        let answer = root.call("POST", "definitions/new", definitions).await;
        assert!(answer.status == 400 && answer.body["reason"].as_str().unwrap().contains(expected), "{}", answer.body);
    }
    assert_eq!(root.get("bindings/new/e/amq.topic/q/q").await, json!([]));

    root.steps(&[
        ("PUT", "users/u", json!({"tags": "", "permissions": {"none": all}}), 400),
        ("PUT", "users/u", json!({"tags": "", "permissions": {"new": {"read": ".*"}}}), 400),
        ("PUT", "users/u", json!({"tags": "", "limits": {"max-queues": 1}}), 400),
        ("PUT", "users/u", json!({"tags": "", "limits": {"max-connections": 2}, "permissions": {"new": all}}), 201),
        ("PUT", "users/u", json!({"tags": "", "limits": {"max-channels": 3}}), 204),
    ])
    .await;
    assert_eq!(root.get("users/u").await["limits"], json!({"max-connections": 2, "max-channels": 3}));
    assert_eq!(root.get("permissions/new/u").await["write"], ".*");
}

/// The form is the one that `curl -F file=@definitions.json` sends.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_of_definitions_are_loaded_at_the_start_and_from_forms() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("definitions.json");
    let definitions = json!({
        "vhosts": [{"name": "shop"}],
        "queues": (0..300).map(|it| json!({"name": format!("q{it}"), "vhost": "shop", "durable": true})).collect::<Value>(),
    });
    std::fs::write(&file, definitions.to_string()).unwrap();
    let cluster = Cluster::start_with(&["--definitions", file.to_str().unwrap()]).await;
    let root = guest(cluster.members()[1].management);
    eventually("the queues of the file", || async {
        let queues = root.call("GET", "queues/shop?disable_stats=true", NONE).await;
        (queues.body.as_array().map(Vec::len) == Some(300)).then_some(())
    })
    .await;
    assert_eq!(root.get("permissions/shop/guest").await["read"], ".*");
    let form = "--b1\r\ncontent-disposition: form-data; name=\"file\"; filename=\"d.json\"\r\n\r\n\u{feff}\
                {\"queues\": [{\"name\": \"uploaded\", \"durable\": true}]}\r\n--b1--\r\n";
    let sent = root.send("POST", "definitions/shop", "multipart/form-data; boundary=b1", form.into()).await;
    assert_eq!(sent.status, 204, "{}", sent.body);
    assert_eq!(root.get("queues/shop/uploaded").await["durable"], true);
}

async fn checks(cluster: &Cluster, at: &[SocketAddr]) {
    let root = guest(at[0]);
    let port = format!("health/checks/port-listener/{}", cluster.members()[0].amqp.port());
    root.steps(&[
        ("GET", "aliveness-test/%2F", NONE, 200),
        ("GET", "health/checks/alarms", NONE, 200),
        ("GET", "health/checks/local-alarms", NONE, 200),
        ("GET", "health/checks/is-in-service", NONE, 200),
        ("GET", "health/checks/virtual-hosts", NONE, 200),
        ("GET", "health/checks/protocol-listener/amqp", NONE, 200),
        ("GET", "health/checks/protocol-listener/mqtt", NONE, 200),
        ("GET", "health/checks/protocol-listener/amqp,mqtt", NONE, 200),
        ("GET", "health/checks/protocol-listener/AMQP%2C%20mqtt", NONE, 200),
        ("GET", "health/checks/protocol-listener/amqp,amqps", NONE, 503),
        ("GET", "health/checks/protocol-listener/amqps", NONE, 503),
        ("GET", &port, NONE, 200),
        ("GET", "health/checks/port-listener/x", NONE, 400),
        ("GET", "health/checks/certificate-expiration/1/days", NONE, 200),
        ("GET", "health/checks/certificate-expiration/1/hours", NONE, 400),
        ("GET", "health/checks/certificate-expiration/9000/years", NONE, 503),
        ("PUT", "parameters/mqtt/%2F/s", json!({}), 501),
        ("GET", "no-such-path", NONE, 404),
        ("POST", "overview", NONE, 405),
    ])
    .await;
    let memory = root.get(&format!("nodes/{}/memory", cluster.members()[1].name)).await;
    assert!(memory["memory"]["total"]["rss"].as_u64() > Some(1 << 20), "{memory}");
    assert_eq!(root.get("auth").await, json!({"oauth_enabled": false}));
    let nodes = root.get("nodes?columns=name,running").await;
    assert_eq!(nodes.as_array().unwrap().iter().filter(|node| node["running"] == true).count(), 3, "{nodes}");
}
