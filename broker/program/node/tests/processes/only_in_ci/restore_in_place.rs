//! A queue and a virtual host are restored from a backup into the running cluster, under new names. Restore processes
//! and members are killed meanwhile.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use holdfast_admin::{CallError, Encoded, calls};
use holdfast_e2e::pika;
use holdfast_machines::field_table::Arguments;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget};
use holdfast_server::security::local_ca::LocalCa;
use http::Method;
use lapin::options::{
    BasicAckOptions, BasicGetOptions, BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel, Connection, ConnectionProperties};
use serde_json::json;

use crate::backup::copy;
use crate::cluster_fixture::{Cluster, TIMEOUT, eventually, program, uri};
use crate::link_parameters::set_upstream;
use crate::management::guest;
use crate::prerequisites::{Prerequisite, lacks};

const ID: &str = "hourly-7";
/// Number of messages. Each has a few kilobytes, so a restore takes many steps.
const ORDERS: u32 = 1_200;
const BODY_BYTES: usize = 4_000;
/// How many messages are unacknowledged at a consumer at the time of the barrier.
const OUT: u32 = 5;

async fn channel(cluster: &Cluster, vhost: &str) -> (Connection, Channel) {
    let uri = uri(cluster.members()[0].amqp).replace("/%2f", &format!("/{vhost}"));
    let connection = Connection::connect(&uri, ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    (connection, channel)
}

fn body(number: u32) -> Vec<u8> {
    let mut body = vec![number as u8; BODY_BYTES];
    body[..4].copy_from_slice(&number.to_le_bytes());
    body
}

/// Fills a queue with numbered messages. The first of them are unacknowledged at a consumer.
async fn load(channel: &Channel) {
    let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    channel.queue_declare("orders".into(), durable, FieldTable::default()).await.unwrap();
    channel.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    let mut confirms = Vec::new();
    for number in 0..ORDERS {
        let mut headers = FieldTable::default();
        headers.insert("number".into(), AMQPValue::LongUInt(number));
        let properties = BasicProperties::default().with_headers(headers).with_priority((number % 7) as u8);
        let options = BasicPublishOptions::default();
        confirms
            .push(channel.basic_publish("".into(), "orders".into(), options, &body(number), properties).await.unwrap());
    }
    for confirm in confirms {
        assert!(confirm.await.unwrap().is_ack());
    }
    for _ in 0..OUT {
        channel.basic_get("orders".into(), BasicGetOptions::default()).await.unwrap().expect("a message");
    }
}

/// Takes all messages from a queue, and compares them with those that were published before the barrier.
async fn take_all(channel: &Channel, queue: &str) {
    for number in 0..ORDERS {
        let got = channel.basic_get(queue.into(), BasicGetOptions::default()).await.unwrap();
        let got = got.unwrap_or_else(|| panic!("message {number} of {queue}"));
        assert!(got.data == body(number), "message {number} of {queue} is another");
        let headers = got.properties.headers().as_ref().expect("headers");
        assert_eq!(headers.inner().get("number"), Some(&AMQPValue::LongUInt(number)));
        assert_eq!(*got.properties.priority(), Some((number % 7) as u8));
        assert_eq!(got.redelivered, number < OUT, "message {number}");
        got.ack(BasicAckOptions::default()).await.unwrap();
    }
    assert!(channel.basic_get(queue.into(), BasicGetOptions::default()).await.unwrap().is_none(), "invented");
}

struct Backup {
    id: &'static str,
    _dir: tempfile::TempDir,
    copy: PathBuf,
}

impl Backup {
    async fn of(cluster: &Cluster, id: &'static str) -> Self {
        let body = json!({ "id": id, "holdSeconds": 600 });
        let member = &cluster.members()[1];
        cluster.call(member, Method::POST, "/v1/backup/barriers", Some(&body), TIMEOUT).await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let copied = dir.path().join("copy");
        copy(&member.data_dir, &copied);
        Self { id, _dir: dir, copy: copied }
    }

    fn hold(&self) -> PathBuf {
        self.copy.join("journal/holds").join(self.id)
    }
}

fn restore(cluster: &Cluster, from: &Path, manifest: &Path, args: &[&str]) -> Command {
    let mut command = towards(cluster, args);
    command.arg("--from").arg(from).arg("--manifest").arg(manifest);
    command
}

fn towards(cluster: &Cluster, args: &[&str]) -> Command {
    cluster.command(&[&["restore"], args].concat())
}

pub fn told(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

pub fn ended(output: &Output, code: i32, words: &[&str]) {
    assert_eq!(output.status.code(), Some(code), "{}", told(output));
    for word in words {
        assert!(told(output).contains(word), "`{word}` in: {}", told(output));
    }
}

/// Starts a restore, and returns once it has reported its first messages. The restore continues in the background.
fn at_its_first_step(command: &mut Command) -> std::process::Child {
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    let mut lines = BufReader::new(child.stdout.take().unwrap());
    lines.read_line(&mut line).unwrap();
    assert!(line.contains(&format!("of {ORDERS} messages")), "{line}");
    // Keeps the pipe open and reads the rest of the output, since a full or closed pipe would stop the restore.
    std::thread::spawn(move || std::io::copy(&mut lines, &mut std::io::sink()));
    child
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queue_is_restored_exactly_once_although_processes_are_killed() {
    if lacks(&[Prerequisite::Pika]) {
        return;
    }
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let (first, amqp) = channel(&cluster, "%2f").await;
    load(&amqp).await;
    let backup = Backup::of(&cluster, ID).await;
    // The original queue stays in use.
    pika::publish(&uri(cluster.members()[2].amqp), "orders", 30).await.unwrap();
    let manifest = backup.hold().join("manifest.json");
    let queue = |name: &'static str| ["queue", "--queue", "orders", "--new-name", name];

    // A restore is killed halfway. Clients cannot use the incomplete queue, and a second restore completes it.
    let mut killed = at_its_first_step(&mut restore(&cluster, &backup.copy, &manifest, &queue("again")));
    killed.kill().unwrap();
    println!("the first loader: {}", killed.wait().unwrap());
    let (_refused, other) = channel(&cluster, "%2f").await;
    let early = other.basic_get("again".into(), BasicGetOptions::default()).await;
    assert!(early.is_err_and(|error| error.to_string().contains("being restored")), "it is not whole");
    let output = restore(&cluster, &backup.copy, &manifest, &queue("again")).output().unwrap();
    ended(&output, 0, &[&format!("1 queue with {ORDERS} messages")]);
    // Repeating a complete restore changes nothing.
    ended(&restore(&cluster, &backup.copy, &manifest, &queue("again")).output().unwrap(), 0, &[]);
    take_all(&amqp, "again").await;
    abandoned(&cluster, &backup, &amqp).await;

    // The new queue's leader is killed during the restore.
    let mut loader = at_its_first_step(&mut restore(&cluster, &backup.copy, &manifest, &queue("third")));
    let leader = cluster.leader_of("third").await;
    cluster.kill(&leader);
    let status = eventually("the loader's end", || {
        let status = loader.try_wait().unwrap();
        async move { status }
    })
    .await;
    assert_eq!(status.code(), Some(0));
    cluster.ready().await;
    let (_connection, amqp) = channel(&cluster, "%2f").await;
    take_all(&amqp, "third").await;

    refusals(&cluster, &backup).await;
    // Closing the connection returns its unacknowledged messages to the queue. The connection is already closed if its
    // member was the one that was killed.
    let _ = first.close(200, "done".into()).await;
    let (_connection, amqp) = channel(&cluster, "%2f").await;
    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    eventually("the original with all of its messages", || async {
        let found = amqp.queue_declare("orders".into(), passive, FieldTable::default()).await.unwrap();
        (found.message_count() == ORDERS + 30).then_some(())
    })
    .await;
}

/// Abandoning an incomplete restore frees the queue's name. A complete one cannot be abandoned.
async fn abandoned(cluster: &Cluster, backup: &Backup, amqp: &Channel) {
    let manifest = backup.hold().join("manifest.json");
    let queue = ["queue", "--queue", "orders", "--new-name", "half"];
    let mut killed = at_its_first_step(&mut restore(cluster, &backup.copy, &manifest, &queue));
    killed.kill().unwrap();
    killed.wait().unwrap();
    let later = Backup::of(cluster, "later").await;
    let part = ["queue", "--queue", "half", "--new-name", "sixth"];
    let output = restore(cluster, &later.copy, &later.hold().join("manifest.json"), &part).output().unwrap();
    ended(&output, 65, &["'half'", "was itself being restored"]);
    let abandon = |name: &str| towards(cluster, &["abandon", "--vhost", "/", "--queue", name]).output().unwrap();
    ended(&abandon("half"), 0, &["queue 'half' in vhost '/' is removed"]);
    ended(&abandon("half"), 0, &["nothing was done", "no restore of queue 'half'"]);
    let vhost = towards(cluster, &["abandon", "--vhost", "none"]).output().unwrap();
    ended(&vhost, 0, &["nothing was done", "no restore of vhost 'none'"]);
    let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    let declared = amqp.queue_declare("half".into(), durable, FieldTable::default()).await.unwrap();
    assert_eq!(declared.message_count(), 0);
    ended(&abandon("again"), 78, &["is complete"]);
}

/// Impossible requests are refused with a clear reason, and leave nothing behind.
async fn refusals(cluster: &Cluster, backup: &Backup) {
    let manifest = backup.hold().join("manifest.json");
    let run = |args: &[&str]| restore(cluster, &backup.copy, &manifest, args).output().unwrap();
    ended(&run(&["queue", "--queue", "orders", "--new-name", "orders"]), 78, &["'orders'", "exists already"]);
    let long = "ü".repeat(128);
    ended(&run(&["queue", "--queue", "orders", "--new-name", &long]), 78, &["--new-name", "256 bytes", "255"]);
    ended(&run(&["vhost", "--vhost", "/", "--new-name", &long]), 78, &["--new-name", "256 bytes"]);
    let target = RestoreTarget { vhost: "/".into(), name: long, id: "by hand".into() };
    let step = RestoreStep::BeginQueue { target, auto_delete: false, arguments: Arguments::default() };
    let client = cluster.admin(&cluster.members()[0]);
    let refused = client.request(calls::RestoreInPlace { body: Encoded(step.to_bytes()) }, TIMEOUT).await;
    assert!(matches!(refused, Err(CallError::Refused { status: 400, .. })), "{refused:?}");
    ended(&run(&["queue", "--queue", "none", "--new-name", "fifth"]), 65, &["has no queue 'none'", "//orders"]);
    ended(&run(&["vhost", "--vhost", "/", "--new-name", "/"]), 78, &["exists already"]);
    ended(&run(&["vhost", "--vhost", "none", "--new-name", "x"]), 65, &["has no vhost 'none'"]);
    let segments = std::fs::read_dir(backup.hold()).unwrap().map(|entry| entry.unwrap().path());
    let segment = segments.into_iter().find(|path| path.file_name().unwrap().to_str().unwrap().starts_with("segment-"));
    let name = super::restore::damage(&segment.expect("a segment"));
    ended(&run(&["queue", "--queue", "orders", "--new-name", "fourth"]), 65, &[&name, "it is changed"]);
}

/// Regression: the command tried a wrong address for minutes before it reported anything.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_names_an_unreachable_address_while_it_retries() {
    let dir = tempfile::tempdir().unwrap();
    let tls = LocalCa::load_or_create(dir.path()).unwrap().issue("admin", &["localhost"]).unwrap();
    let nobody = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let mut command = program();
    command.args(["restore", "abandon", "--vhost", "/", "--to", &format!("https://{nobody}")]);
    command.arg("--ca").arg(&tls.ca).arg("--cert").arg(&tls.cert).arg("--key").arg(&tls.key);
    let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(child.stderr.take().unwrap()).read_line(&mut line).unwrap();
    assert!(child.try_wait().unwrap().is_none(), "{line}");
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(line.contains(&format!("{nobody}: ")) && line.contains("trying again"), "{line}");
    let output = command.args(["--patience", "1"]).output().unwrap();
    ended(&output, 69, &["no progress for 1 seconds", "--to", "5690"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_vhost_is_restored_with_its_bindings_and_permissions() {
    if lacks(&[Prerequisite::Pika]) {
        return;
    }
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let (_connection, amqp) = channel(&cluster, "%2f").await;
    load(&amqp).await;
    pika::publish(&uri(cluster.members()[1].amqp), "others", 40).await.unwrap();
    amqp.queue_bind("orders".into(), "amq.topic".into(), "eu.*".into(), Default::default(), FieldTable::default())
        .await
        .unwrap();
    set_upstream(&cluster).await;
    let backup = Backup::of(&cluster, ID).await;
    let manifest = backup.hold().join("manifest.json");
    let vhost = ["vhost", "--vhost", "/", "--new-name", "copy"];
    let mut killed = at_its_first_step(&mut restore(&cluster, &backup.copy, &manifest, &vhost));
    killed.kill().unwrap();
    println!("the first loader: {}", killed.wait().unwrap());
    let output = restore(&cluster, &backup.copy, &manifest, &vhost).output().unwrap();
    ended(&output, 0, &[&format!("2 queues with {} messages", ORDERS + 40)]);
    let (_second, copied) = channel(&cluster, "copy").await;
    take_all(&copied, "orders").await;
    copied.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    let options = BasicPublishOptions::default();
    let sent = copied.basic_publish("amq.topic".into(), "eu.west".into(), options, b"routed", Default::default()).await;
    assert!(sent.unwrap().await.unwrap().is_ack());
    let got = copied.basic_get("orders".into(), BasicGetOptions::default()).await.unwrap().expect("by its binding");
    assert_eq!(got.data, b"routed");
    guest(cluster.members()[0].management).get("parameters/federation-upstream/copy/kept").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_is_in_a_backup_and_is_restored_alone_and_with_its_vhost() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let (_connection, amqp) = channel(&cluster, "%2f").await;
    amqp.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    for (name, kind) in [("events", "stream"), ("jobs", "quorum")] {
        let mut arguments = FieldTable::default();
        arguments.insert("x-queue-type".into(), AMQPValue::LongString(kind.into()));
        let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
        amqp.queue_declare(name.into(), durable, arguments).await.unwrap();
        let sent = amqp.basic_publish("".into(), name.into(), Default::default(), b"one", Default::default()).await;
        assert!(sent.unwrap().await.unwrap().is_ack());
    }
    let backup = Backup::of(&cluster, ID).await;
    let manifest = backup.hold().join("manifest.json");
    let verified = program().args(["journal", "verify", "--manifest"]).arg(&manifest).arg(&backup.copy).output();
    ended(&verified.unwrap(), 0, &["2 queues and 2 messages"]);
    let run = |args: &[&str]| restore(&cluster, &backup.copy, &manifest, args).output().unwrap();
    ended(&run(&["queue", "--queue", "events", "--new-name", "old"]), 0, &["1 queue with 1 message"]);
    ended(&run(&["topic", "--topic", "jobs", "--new-name", "none"]), 65, &["has no topic 'jobs'"]);
    let vhost = run(&["vhost", "--vhost", "/", "--new-name", "then", "--output", "json"]);
    ended(&vhost, 0, &[r#""messages":2"#, r#""queues":2"#]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_super_stream_is_found_by_its_name_and_the_consumer_groups_are_refused() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let topic = ("PUT", "stream/super-streams/%2F/clicks", serde_json::json!({ "partitions": 2 }), 204);
    guest(cluster.members()[0].management).steps(&[topic]).await;
    let backup = Backup::of(&cluster, ID).await;
    for (name, code, words) in
        [("clicks", 0, ["2 queues", "are there"]), ("amq.kafka.groups", 78, ["consumer groups", "as a new cluster"])]
    {
        let args = ["queue", "--queue", name, "--new-name", "old"];
        let output = restore(&cluster, &backup.copy, &backup.hold().join("manifest.json"), &args).output();
        ended(&output.unwrap(), code, &words);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_copy_of_a_single_queue_sends_no_old_dead_letters() {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let api = guest(cluster.members()[0].management);
    let arguments = json!({ "x-message-ttl": 1000, "x-dead-letter-exchange": "", "x-max-length": 9 });
    api.steps(&[("PUT", "queues/%2F/retries", json!({ "durable": true, "arguments": arguments }), 201)]).await;
    let backup = Backup::of(&cluster, ID).await;
    let manifest = backup.hold().join("manifest.json");
    let args = ["queue", "--queue", "retries", "--new-name", "copy"];
    ended(&restore(&cluster, &backup.copy, &manifest, &args).output().unwrap(), 0, &[]);
    assert_eq!(api.get("queues/%2F/copy").await["arguments"], json!({ "x-max-length": 9 }));
}
