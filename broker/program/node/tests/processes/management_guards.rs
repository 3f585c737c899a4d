//! What the management API refuses, and that refused requests and lost connections harm nobody.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::future::join_all;
use lapin::options::QueueDeclareOptions;
use lapin::types::FieldTable;
use lapin::{Connection, ConnectionProperties};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster_fixture::{Cluster, DevMember, eventually, uri};

/// Speaks HTTP as simple clients do: it sends all of a request before it reads.
#[derive(Clone, Copy)]
pub struct Http {
    pub at: SocketAddr,
    /// `name:password`.
    pub login: &'static str,
}

impl Http {
    pub fn guest(member: &DevMember) -> Self {
        Self { at: member.management, login: "guest:guest" }
    }

    /// Sends the head of a request such as `GET overview`.
    async fn begin(self, request: &str, body_bytes: usize) -> TcpStream {
        let ((method, path), login) = (request.split_once(' ').unwrap(), STANDARD.encode(self.login));
        let head = format!(
            "{method} /api/{path} HTTP/1.1\r\nhost: member\r\nauthorization: Basic {login}\r\nconnection: close\r\n\
             content-length: {body_bytes}\r\n\r\n"
        );
        let mut stream = TcpStream::connect(self.at).await.unwrap();
        stream.write_all(head.as_bytes()).await.unwrap();
        stream
    }

    async fn send(self, request: &str, body: &str) -> TcpStream {
        let mut stream = self.begin(request, body.len()).await;
        stream.write_all(body.as_bytes()).await.unwrap();
        stream
    }

    /// Makes a request that must have this status, and returns the body of its answer.
    pub async fn expect(self, status: u16, request: &str, body: &str) -> Value {
        let answer = answer(self.send(request, body).await).await;
        assert_eq!(answer.0, status, "{request}: {}", answer.1);
        answer.1
    }
}

async fn answer(mut stream: TcpStream) -> (u16, Value) {
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    let (head, body) = text.split_once("\r\n\r\n").expect("an answer");
    (head[9..12].parse().unwrap(), serde_json::from_str(body).unwrap_or_default())
}

pub fn peak_mib(member: &DevMember) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", member.pid.unwrap())).unwrap();
    let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    kib.unwrap().parse::<usize>().unwrap() >> 10
}

/// A list of this size that takes a hundred times as much when it is parsed.
fn tiny_objects(bytes: usize) -> String {
    format!(r#"[{}{{"":0}}]"#, r#"{"":0},"#.repeat(bytes / 7))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_are_checked_before_their_bodies_and_outlive_their_connections() {
    let cluster = Cluster::start_with(&["--members", "1"]).await;
    let member = &cluster.members()[0];
    let root = Http::guest(member);
    root.expect(201, "PUT users/idle", r#"{"password": "pw", "tags": "management"}"#).await;
    root.expect(201, "PUT permissions/%2F/idle", r#"{"configure": "^own", "write": "^own", "read": ""}"#).await;
    root.expect(201, "PUT queues/%2F/q", r#"{"durable": true}"#).await;
    let idle = Http { login: "idle:pw", ..root };
    refusals_need_no_body(root, idle).await;
    bodies_take_little_memory(root, member).await;
    an_import_goes_on_without_its_client(root).await;
    secrets_are_not_shown(root, idle, member).await;
    all_wrong_log_ins_take_as_long(root, member).await;
}

async fn refusals_need_no_body(root: Http, idle: Http) {
    let cases = [
        (idle, "PUT queues/%2F/q", 100, 401),
        (idle, "PUT exchanges/%2F/x", 100, 401),
        (idle, "POST exchanges/%2F/amq.default/publish", 100, 401),
        (idle, "POST bindings/%2F/e/amq.direct/q/own", 100, 401),
        (idle, "POST queues/%2F/q/get", 100, 401),
        (idle, "POST holdfast/queues/%2F/q/move", 100, 401),
        (idle, "PUT policies/%2F/p", 100, 401),
        (idle, "PUT users/idle", 100, 401),
        (idle, "PUT global-parameters/g", 100, 401),
        (idle, "POST definitions", 100, 401),
        (root, "PUT queues/none/q", 100, 404),
        (idle, "PUT queues/%2F/own", 1 << 20, 413),
        (root, "PUT users/u", 300_000, 413),
        (root, "POST definitions", 21 << 20, 413),
        (root, "POST exchanges/%2F/amq.default/publish", 21 << 20, 413),
    ];
    for (user, request, announced, status) in cases {
        let answer = answer(user.begin(request, announced).await).await;
        assert!(answer.0 == status && answer.1["reason"].is_string(), "{request}: {answer:?}");
    }
    idle.expect(201, "PUT queues/%2F/own", "{}").await;
}

async fn bodies_take_little_memory(root: Http, member: &DevMember) {
    let before = peak_mib(member);
    root.expect(413, "PUT queues/%2F/n", &format!(r#"{{"x":{}}}"#, tiny_objects(19 << 20))).await;
    let tiny = tiny_objects(2 << 20);
    let publish = |headers: &str, payload: &str| {
        let rest = r#""routing_key": "q", "payload_encoding": "string""#;
        format!(r#"{{"properties": {{"headers": {{"x": {headers}}}}}, "payload": "{payload}", {rest}}}"#)
    };
    let requests = [
        (413, "PUT queues/%2F/n", format!(r#"{{"x":{}}}"#, tiny_objects(500_000))),
        (413, "POST exchanges/%2F/amq.default/publish", publish(&tiny, "")),
        (400, "POST definitions", format!(r#"{{"bindings": {}}}"#, tiny_objects(700_000))),
        (400, "POST definitions", format!(r#"{{"queues": [{tiny}]}}"#)),
        (200, "POST exchanges/%2F/amq.default/publish", publish("1", &"{:,".repeat(300_000))),
    ];
    join_all(requests.iter().chain(&requests).map(|(status, request, body)| root.expect(*status, request, body))).await;
    let grown = peak_mib(member) - before;
    println!("the peak has grown by {grown} MiB");
    assert!(grown < 80, "{grown} MiB");
}

async fn an_import_goes_on_without_its_client(root: Http) {
    const COUNT: usize = 1000;
    let binding = |key: usize| {
        json!({
            "vhost": "/", "source": "amq.direct", "destination": "q", "destination_type": "queue",
            "routing_key": key.to_string(), "arguments": {},
        })
    };
    let definitions = json!({ "bindings": (0..COUNT).map(binding).collect::<Vec<_>>() });
    drop(root.send("POST definitions", &definitions.to_string()).await);
    eventually("all bindings", || async {
        let last = root.send(&format!("GET bindings/%2F/e/amq.direct/q/q/{}", COUNT - 1), "").await;
        (answer(last).await.0 == 200).then_some(())
    })
    .await;
}

async fn secrets_are_not_shown(root: Http, idle: Http, member: &DevMember) {
    root.expect(201, "PUT global-parameters/secret", r#"{"value": 1}"#).await;
    for request in ["GET global-parameters", "GET global-parameters/secret"] {
        idle.expect(401, request, "").await;
    }
    idle.expect(200, "GET cluster-name", "").await;

    let connection = Connection::connect(&uri(member.amqp), ConnectionProperties::default()).await.unwrap();
    let exclusive = QueueDeclareOptions { exclusive: true, ..QueueDeclareOptions::default() };
    let channel = connection.create_channel().await.unwrap();
    channel.queue_declare("private".into(), exclusive, FieldTable::default()).await.unwrap();
    let get = r#"{"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}"#;
    let refusal = root.expect(400, "POST queues/%2F/private/get", get).await;
    assert_eq!(root.expect(400, "GET holdfast/queues/%2F/private/messages", "").await, refusal);
}

async fn all_wrong_log_ins_take_as_long(root: Http, member: &DevMember) {
    let refused = |login: &'static str, over_amqp: bool| async move {
        let began = Instant::now();
        if over_amqp {
            let uri = format!("amqp://{login}@{}/%2f", member.amqp);
            assert!(Connection::connect(&uri, ConnectionProperties::default()).await.is_err());
        } else {
            Http { login, ..root }.expect(401, "GET whoami", "").await;
        }
        assert!(began.elapsed() >= Duration::from_millis(500), "{login}");
    };
    join_all(["nobody:pw", "guest:wrong"].into_iter().flat_map(|it| [refused(it, true), refused(it, false)])).await;
}
