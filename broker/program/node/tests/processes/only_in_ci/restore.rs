//! Everything is lost except a backup. A new cluster, with another size and other member names, is built from copies of
//! two old members' held files.

use std::path::{Path, PathBuf};
use std::process::Output;

use holdfast_admin::calls;
use holdfast_e2e::pika;
use http::Method;
use lapin::options::{
    BasicGetOptions, BasicPublishOptions, ConfirmSelectOptions, ExchangeDeclareOptions, QueueBindOptions,
};
use lapin::types::FieldTable;
use lapin::{Connection, ConnectionProperties, ExchangeKind};
use serde_json::{Value, json};

use crate::backup::copy;
use crate::cluster_fixture::{Cluster, DevMember, TIMEOUT, program, uri};
use crate::link_parameters::set_upstream;
use crate::new_member_fixture::NewMembers;
use crate::prerequisites::{Prerequisite, lacks};

pub const ID: &str = "weekly-1";
pub const CLUSTER: &str = "5a8a1c3e-0000-4000-8000-restored0001";
/// The number of messages in each of the two queues. `OUT` messages of the first queue are unacknowledged at the time
/// of the barrier.
pub const ORDERS: u32 = 400;
pub const OTHERS: u32 = 250;
const OUT: usize = 7;

/// The parts of a lost cluster that are left.
pub struct Left {
    _dir: tempfile::TempDir,
    pub manifest: PathBuf,
    pub sha256: String,
    /// The names of two members, and copies of their data directories.
    pub copies: Vec<(String, PathBuf)>,
}

/// Loads and backs up three members, and keeps only copies of two of them.
pub async fn backed_up() -> Left {
    let cluster = Cluster::start().await;
    cluster.ready().await;
    let members = cluster.members();
    pika::publish(&uri(members[0].amqp), "orders", ORDERS).await.unwrap();
    pika::publish(&uri(members[1].amqp), "others", OTHERS).await.unwrap();
    let connection = Connection::connect(&uri(members[2].amqp), ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    for _ in 0..OUT {
        channel.basic_get("orders".into(), BasicGetOptions::default()).await.unwrap().expect("a message");
    }
    let durable = ExchangeDeclareOptions { durable: true, ..ExchangeDeclareOptions::default() };
    channel.exchange_declare("sales".into(), ExchangeKind::Direct, durable, FieldTable::default()).await.unwrap();
    let options = QueueBindOptions::default();
    channel.queue_bind("orders".into(), "sales".into(), "new".into(), options, FieldTable::default()).await.unwrap();
    let policy = json!({ "pattern": "^orders", "apply-to": "queues", "definition": { "ha-mode": "all" } });
    cluster.call(&members[0], Method::PUT, "/v1/policies/%2F/wide", Some(&policy), TIMEOUT).await.unwrap();
    let user = json!({ "password": "secret" });
    cluster.call(&members[0], Method::PUT, "/v1/users/clerk", Some(&user), TIMEOUT).await.unwrap();
    set_upstream(&cluster).await;
    let answer = take_backup(&cluster, &members[1]).await;
    assert_eq!(answer["totals"]["messages"], ORDERS + OTHERS, "{answer}");
    pika::publish(&uri(members[0].amqp), "late", 5).await.unwrap();
    keep_only_copies(cluster, &answer).await
}

/// Backs up all members through the admin API of one, and returns its answer.
pub async fn take_backup(cluster: &Cluster, through: &DevMember) -> Value {
    let body = json!({ "id": ID, "holdSeconds": 600 });
    cluster.call(through, Method::POST, "/v1/backup/barriers", Some(&body), TIMEOUT).await.unwrap()
}

/// Copies the data directories of all members but the first, and ends the cluster. `answer` is that of [`take_backup`].
pub async fn keep_only_copies(mut cluster: Cluster, answer: &Value) -> Left {
    let dir = tempfile::tempdir().unwrap();
    let mut copies = Vec::new();
    for member in &cluster.members()[1..] {
        let copied = dir.path().join(&member.name);
        copy(&member.data_dir, &copied);
        copies.push((member.name.clone(), copied));
    }
    let manifest = dir.path().join("manifest.json");
    std::fs::copy(hold(&copies[0].1).join("manifest.json"), &manifest).unwrap();
    assert_eq!(cluster.stop().await, Some(0));
    Left { manifest, sha256: answer["manifestSha256"].as_str().unwrap().into(), copies, _dir: dir }
}

pub fn hold(dir: &Path) -> PathBuf {
    dir.join("journal/holds").join(ID)
}

pub fn build(left: &Left, to: &Path, from: &[&Path], more: &[&str]) -> Output {
    let mut command = program();
    command.args(["restore", "build", "--manifest"]).arg(&left.manifest);
    command.args(["--manifest-sha256", &left.sha256, "--cluster-id", CLUSTER, "--name", "new-0", "--data-dir"]);
    command.arg(to);
    for dir in from {
        command.arg("--from").arg(dir);
    }
    command.args(more).output().unwrap()
}

fn refused(output: &Output, code: i32, words: &[&str]) {
    let told = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{told}");
    for word in words {
        assert!(told.contains(word), "`{word}` in: {told}");
    }
}

/// The first segment that the manifest lists for a copy.
pub fn a_segment(left: &Left, copy: usize) -> PathBuf {
    let manifest: Value = serde_json::from_slice(&std::fs::read(&left.manifest).unwrap()).unwrap();
    let (name, dir) = &left.copies[copy];
    let member = manifest["members"].as_array().unwrap().iter().find(|one| one["name"] == *name).unwrap();
    let segment = |file: &&Value| file["name"].as_str().unwrap().starts_with("segment-");
    let file = member["files"].as_array().unwrap().iter().find(segment).unwrap();
    hold(dir).join(file["name"].as_str().unwrap())
}

/// Changes one byte of a file, and returns the file's name.
pub fn damage(path: &Path) -> String {
    let mut bytes = std::fs::read(path).unwrap();
    bytes[9_000] ^= 1;
    std::fs::write(path, bytes).unwrap();
    path.file_name().unwrap().to_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_restores_a_smaller_cluster_with_other_names() {
    if lacks(&[Prerequisite::Pika]) {
        return;
    }
    let left = backed_up().await;
    let mut new = NewMembers::prepare(CLUSTER, 2);
    let (first, second) = (left.copies[0].1.as_path(), left.copies[1].1.as_path());

    // One of the copies is damaged. Alone it is refused with the name of the damaged file; together with the other
    // copy it is accepted.
    let name = damage(&a_segment(&left, 0));
    let target = new.members[0].dir.clone();
    refused(&build(&left, &target, &[first], &[]), 65, &[&name, "it is changed", "'orders'", "'others'"]);
    let member = format!("new-1={}", new.members[1].peer);
    let built = build(&left, &target, &[first, second], &["--member", &member, "--output", "json"]);
    assert_eq!(built.status.code(), Some(0), "{}", String::from_utf8_lossy(&built.stderr));
    let told: Value = serde_json::from_slice(&built.stdout).unwrap();
    assert_eq!((&told["messages"], &told["queues"]), (&json!(ORDERS + OTHERS), &json!(2)), "{told:#}");
    assert!(told["damaged"][0].as_str().unwrap().contains(&name), "{told:#}");
    refused(&build(&left, &target, &[second], &[]), 65, &["is not empty", CLUSTER]);

    new.start(0);
    new.ready(1).await;
    new.start(1);
    new.ready(2).await;
    // Messages that were unacknowledged are back in their places. The queue that was declared after the barrier is
    // not there.
    assert_eq!(pika::consume(&new.uri(1), "orders", ORDERS).await.unwrap(), ORDERS);
    assert_eq!(pika::consume(&new.uri(0), "others", OTHERS).await.unwrap(), OTHERS);
    assert!(pika::consume(&new.uri(0), "late", 1).await.is_err(), "it was declared after the cut");
    new.spread(0, 2).await;
    pika::publish(&new.uri(1), "orders", 20).await.unwrap();
    new.kill(1);
    new.start(1);
    new.ready(2).await;
    assert_eq!(pika::consume(&new.uri(1), "orders", 20).await.unwrap(), 20);
    users_exchanges_bindings_and_policies_are_there(&new).await;
    assert_eq!(new.answers(0).await["linksPausedByRestore"], true);
    new.client(0).request(calls::ResumeLinks {}, TIMEOUT).await.unwrap();
    assert_eq!(new.answers(0).await["linksPausedByRestore"], Value::Null);
}

async fn users_exchanges_bindings_and_policies_are_there(new: &NewMembers) {
    let policies = new.get(0, "/v1/policies").await.unwrap().to_string();
    assert!(policies.contains("wide") && policies.contains("ha-mode"), "{policies}");
    let uri = new.uri(0).replace("guest:guest@", "clerk:secret@");
    let connection = Connection::connect(&uri, ConnectionProperties::default()).await.expect("the user of before");
    let channel = connection.create_channel().await.unwrap();
    channel.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
    let options = BasicPublishOptions::default();
    let sent = channel.basic_publish("sales".into(), "new".into(), options, b"routed", Default::default()).await;
    assert!(sent.unwrap().await.unwrap().is_ack());
    let got = channel.basic_get("orders".into(), BasicGetOptions { no_ack: true }).await.unwrap();
    assert_eq!(got.expect("by its binding").data, b"routed");
}
