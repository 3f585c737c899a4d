//! Restores from an archive in a directory: of a cluster, and of queues that were purged or deleted. Damage is refused.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use holdfast_e2e::ledger::Ledger;
use holdfast_e2e::producers_and_consumers::{
    Consumer, Endpoints, Producer, ProducerConnections, declare_durable_queue, fixed_endpoints, take_all,
};
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::cluster_fixture::{Cluster, TIMEOUT, eventually, program};
use crate::management::guest;
use crate::new_member_fixture::NewMembers;
use crate::only_in_ci::restore_in_place::{ended, told};
use crate::prerequisites::{Prerequisite, lacks};

pub const QUEUE: &str = "orders";
const NEW_CLUSTER: &str = "restored";

pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Runs a command without holding up the clients of the test.
pub fn run(command: &mut Command) -> Output {
    tokio::task::block_in_place(|| command.output().unwrap())
}

/// Runs a command that must succeed, and returns the JSON after its lines about the progress.
pub fn json_of(command: &mut Command) -> Value {
    let output = run(command.args(["--output", "json"]));
    ended(&output, 0, &[]);
    let printed = String::from_utf8(output.stdout).unwrap();
    serde_json::from_str(&printed[printed.find('{').unwrap()..]).unwrap()
}

/// Sends `total` messages, 100 a second if `connections` can stop it, and otherwise at once.
pub fn produce(
    (id, queue, total): (u32, &str, u64),
    endpoints: &Endpoints,
    ledger: &Arc<Ledger>,
    connections: Option<&Arc<ProducerConnections>>,
) -> JoinHandle<anyhow::Result<()>> {
    let (rate, connections) = connections.map_or((0, Arc::default()), |it| (100, it.clone()));
    let (member, queue, published) = (id as usize, queue.into(), Arc::default());
    let producer = Producer { id, member, queue, total, rate, body_bytes: 300, published, connections };
    tokio::spawn(producer.run(endpoints.clone(), ledger.clone(), Instant::now() + 2 * TIMEOUT))
}

/// Acknowledges fewer than 200 messages a second, until `stop` is set.
pub fn consume_slowly(endpoints: &Endpoints, ledger: &Arc<Ledger>, stop: &Arc<AtomicBool>) -> JoinHandle<()> {
    let consumer = Consumer { id: 7, member: 2, queue: QUEUE.into(), prefetch: 20 };
    tokio::spawn(consumer.run_slowly(Duration::from_millis(5), endpoints.clone(), ledger.clone(), stop.clone()))
}

pub async fn publish(cluster: &Cluster, ledger: &Arc<Ledger>, messages: (u32, &str, u64)) {
    produce(messages, &cluster.endpoints(), ledger, None).await.unwrap().unwrap();
}

/// Takes all messages of a queue. It must have those that the ledger expects, and no others.
pub async fn assert_holds(endpoints: Endpoints, queue: &str, ledger: &Arc<Ledger>) {
    take_all(endpoints, queue, ledger, TIMEOUT).await;
    let verdict = ledger.verdict();
    assert!(verdict.is_clean() && verdict.confirmed > 0, "{queue}: {verdict:?}, lost {:?}", ledger.some_lost());
}

/// Waits until the archive has all that has happened so far, and returns the time of such a point.
pub async fn archived(cluster: &Cluster) -> String {
    let (now, member) = (Timestamp::now().as_millisecond(), &cluster.members()[0]);
    eventually("a point of the present", || async {
        let time_ms = cluster.get(member, "/v1/archive").await?["lastExactPoint"]["timeMs"].as_i64()?;
        (time_ms > now).then(|| Timestamp::from_millisecond(time_ms).unwrap().to_string())
    })
    .await
}

fn build(archive: &Path, new: &NewMembers, more: &[&str]) -> Command {
    let mut command = program();
    command.args(["restore", "build", "--archive", text(archive), "--cluster-id", NEW_CLUSTER, "--name", "new-0"]);
    command.args(["--data-dir", text(&new.members[0].dir)]).args(more);
    command
}

async fn assert_built_holds(mut new: NewMembers, ledger: Ledger) {
    new.start(0);
    new.ready(1).await;
    assert_holds(fixed_endpoints(vec![new.uri(0)]), QUEUE, &Arc::new(ledger)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_begins_as_of_a_time_under_load() {
    /// For the difference between the clocks of the test and of the members.
    const SLACK: Duration = Duration::from_millis(100);
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with(&["--archive", text(dir.path())]).await;
    let (endpoints, ledger, load) = (cluster.endpoints(), Arc::new(Ledger::default()), Arc::default());
    declare_durable_queue(&endpoints, QUEUE, TIMEOUT).await.unwrap();
    let producers = [1, 2].map(|id| produce((id, QUEUE, 1 << 20), &endpoints, &ledger, Some(&load)));
    let consumer = consume_slowly(&endpoints, &ledger, &Arc::default());
    eventually("durable acks", || async { (ledger.acked_count() >= 100).then_some(()) }).await;
    archived(&cluster).await;
    let (mark, time) = (Instant::now(), Timestamp::now());

    // The command waits for the archive, which does not have that time yet.
    let new = NewMembers::prepare(NEW_CLUSTER, 1);
    let built = json_of(&mut build(dir.path(), &new, &["--time", &time.to_string()]));
    let point_time: Timestamp = built["pointTime"].as_str().unwrap().parse().unwrap();
    let point = mark - Duration::try_from(time.duration_since(point_time)).expect("a point before the time");
    load.stop_sending();
    for producer in producers {
        producer.await.unwrap().unwrap();
    }
    consumer.abort();
    assert_built_holds(new, ledger.of_a_copy(point - SLACK, point + SLACK)).await;

    // Another cluster is not bootstrapped on this archive, and leaves it whole.
    assert_eq!(cluster.stop().await, Some(0));
    let second = run(program().args(["dev", "--port", "0", "--members", "1", "--archive", text(dir.path())]));
    ended(&second, 78, &["pages", "give a new --archive"]);
    ended(&run(program().args(["archive", "verify", text(dir.path())])), 0, &["are intact"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_that_dev_prints_bring_a_purged_message_back() {
    if lacks(&[Prerequisite::Curl]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let archive = dir.path().join("Ann's archives/first");
    let cluster = Cluster::start_with(&["--members", "1", "--archive", text(&archive)]).await;
    let commands = cluster.printed_commands("hand-over").await;
    let output = run(Command::new("sh").arg("-ec").arg(commands.join("\n")).env("no_proxy", "*"));
    ended(
        &output,
        0,
        &["restore     from", "1 queue with 1 message", r#""moved":1"#, r#""payload":"hello""#, "handed over at"],
    );
    ended(&run(&mut cluster.command(&["archive", "hand-over", "--take-back"])), 0, &["serves clients"]);
    publish(&cluster, &Arc::default(), (1, QUEUE, 1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn purged_and_deleted_queues_come_back_as_of_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(&["--members", "1", "--archive", text(dir.path())]).await;
    let (api, endpoints) = (guest(cluster.members()[0].management), cluster.endpoints());
    let (orders, bills) = (Arc::new(Ledger::default()), Arc::new(Ledger::default()));
    for (queue, ledger) in [(QUEUE, &orders), ("bills", &bills)] {
        declare_durable_queue(&endpoints, queue, TIMEOUT).await.unwrap();
        publish(&cluster, ledger, (1, queue, 200)).await;
    }
    let before = archived(&cluster).await;
    let mistakes = ["queues/%2F/orders/contents", "queues/%2F/bills"].map(|path| ("DELETE", path, Value::Null, 204));
    api.steps(&mistakes).await;
    publish(&cluster, &orders, (2, QUEUE, 30)).await;
    let after = archived(&cluster).await;
    let restore = |args: &[&str]| cluster.command(&[&["restore"], args, &["--archive", text(dir.path())]].concat());
    let bills_at = |time: &str| restore(&["queue", "--queue", "bills", "--new-name", "bills", "--time", time]);

    ended(&run(&mut bills_at(&after)), 65, &["has no queue 'bills'", "before it was deleted", "'orders'"]);
    ended(&run(&mut bills_at("2001-01-01T00:00:00Z")), 65, &["no point at or before", "it reaches from"]);
    ended(&run(&mut bills_at("2999-01-01T00:00:00Z")), 65, &["is in the future"]);
    ended(&run(&mut bills_at(before.trim_end_matches('Z'))), 2, &["has no zone"]);
    let result = json_of(&mut bills_at(&before));
    assert_eq!((&result["messages"], &result["pointTime"]), (&json!(200), &json!(before)), "{result}");
    assert_holds(endpoints.clone(), "bills", &bills).await;
    let vhost = json_of(&mut restore(&["vhost", "--vhost", "/", "--new-name", "then", "--time", &before]));
    assert_eq!((&vhost["queues"], &vhost["messages"]), (&json!(2), &json!(400)), "{vhost}");

    // A repeated command has the point of its first run, although a later one is the latest by now.
    let latest = || restore(&["queue", "--queue", QUEUE, "--new-name", "latest", "--id", "job"]);
    let first = json_of(&mut latest());
    publish(&cluster, &orders, (3, QUEUE, 5)).await;
    archived(&cluster).await;
    let again = json_of(&mut latest());
    assert_eq!((&again["point"], &again["messages"]), (&first["point"], &json!(30)), "{again}");
    let abandon = ["restore", "abandon", "--vhost", "/", "--queue", "latest", "--id", "job"];
    ended(&run(&mut cluster.command(&abandon)), 78, &["is complete"]);
    ended(&run(latest().args(["--time", &before])), 78, &["exists already"]);

    ended(
        &run(&mut restore(&["queue", "--queue", QUEUE, "--new-name", "back", "--time", &before])),
        0,
        &["200 messages"],
    );
    api.steps(&[("POST", "holdfast/queues/%2F/back/move", json!({ "to_queue": QUEUE }), 200)]).await;
    assert_holds(endpoints, QUEUE, &orders).await;

    // The copy of a queue sends no old dead letters.
    let arguments = json!({ "x-message-ttl": 1000, "x-dead-letter-exchange": "", "x-max-length": 9 });
    api.steps(&[("PUT", "queues/%2F/retries", json!({ "durable": true, "arguments": arguments }), 201)]).await;
    archived(&cluster).await;
    json_of(&mut restore(&["queue", "--queue", "retries", "--new-name", "copy"]));
    assert_eq!(api.get("queues/%2F/copy").await["arguments"], json!({ "x-max-length": 9 }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_encrypted_backup_is_restored_by_name_and_damage_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let [archive, keys, wrong] = ["archive", "keys", "wrong"].map(|name| dir.path().join(name));
    std::fs::write(&keys, format!("k1: {}\n", "5e".repeat(32))).unwrap();
    std::fs::write(&wrong, format!("k1: {}\n", "77".repeat(32))).unwrap();
    let with_keys = ["--keys-path", text(&keys)];
    let cluster =
        Cluster::start_with(&[&["--members", "1", "--archive", text(&archive)], &with_keys[..]].concat()).await;
    let ledger = Arc::new(Ledger::default());
    declare_durable_queue(&cluster.endpoints(), QUEUE, TIMEOUT).await.unwrap();
    publish(&cluster, &ledger, (1, QUEUE, 300)).await;
    let from = Instant::now();
    ended(&run(&mut cluster.command(&["archive", "backup", "night 1"])), 0, &["\"night 1\" is in the archive"]);
    let backed_up = ledger.of_a_copy(from, Instant::now());
    publish(&cluster, &ledger, (2, QUEUE, 20)).await;
    archived(&cluster).await;
    let list = || json_of(program().args(["archive", "list", text(&archive)]).args(with_keys));
    assert_eq!(list()["backups"][0]["name"], "night 1");
    let shown = guest(cluster.members()[0].management).get("archive").await;
    assert_eq!(shown["backups"][0]["point"]["point"], list()["backups"][0]["point"]["point"], "{shown}");

    // The damage is done to a copy, since the cluster still writes.
    let (copy, new) = (dir.path().join("copy"), NewMembers::prepare(NEW_CLUSTER, 1));
    for folder in ["pages", "parts"] {
        crate::backup::copy(&archive.join(folder), &copy.join(folder));
    }
    let refused = |keys: &[&str], words: &[&str]| {
        let from = [&["--backup", "night 1"], keys].concat();
        ended(&run(&mut build(&copy, &new, &from)), 65, words);
        let in_place = ["restore", "queue", "--queue", QUEUE, "--new-name", "back", "--archive", text(&copy)];
        ended(&run(cluster.command(&in_place).args(from)), 65, words);
        ended(&run(program().args(["archive", "verify", text(&copy)]).args(keys)), 65, words);
    };
    refused(&[], &["pages/", "the key 'k1'", "--keys-path"]);
    refused(&["--keys-path", text(&wrong)], &["pages/", "cannot be decrypted"]);
    let part = largest_needed_part(&copy, &[&["--backup", "night 1"], &with_keys[..]].concat());
    let other = parts(&copy).into_iter().find(|other| *other != part).unwrap();
    let (name, whole) = (text(part.strip_prefix(&copy).unwrap()), std::fs::read(&part).unwrap());
    let mut changed = whole.clone();
    changed[whole.len() / 2] ^= 1;
    for bytes in [changed, whole[..whole.len() - 1].to_vec(), std::fs::read(other).unwrap()] {
        std::fs::write(&part, bytes).unwrap();
        refused(&with_keys, &[name, "is damaged"]);
    }
    std::fs::remove_file(&part).unwrap();
    refused(&with_keys, &[name, "is missing"]);
    let queues = guest(cluster.members()[0].management).get("queues?columns=name").await;
    assert_eq!(queues, json!([{ "name": QUEUE }]));
    let mut new = new;
    new.start(0);
    assert_eq!(new.answers(0).await["state"], "blank");
    new.kill(0);

    std::fs::write(&part, whole).unwrap();
    let built = run(build(&copy, &new, &["--backup", "night 1"]).args(with_keys));
    assert!(told(&built).contains("1 queue with 300 messages"), "{}", told(&built));
    assert_built_holds(new, backed_up).await;
    ended(&run(&mut cluster.command(&["archive", "release", "night 1"])), 0, &["is released"]);
    eventually("the release", || async { (list()["backups"] == json!([])).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_regenerated_key_writes_nothing_and_a_damaged_page_blocks_no_earlier_time() {
    let dir = tempfile::tempdir().unwrap();
    let [archive, keys, next] = ["archive", "keys", "next"].map(|name| dir.path().join(name));
    let use_key = |byte: &str| {
        std::fs::write(&next, format!("k1: {}\n", byte.repeat(32))).unwrap();
        std::fs::rename(&next, &keys).unwrap();
    };
    use_key("5e");
    let with_keys = ["--keys-path", text(&keys)];
    let mut cluster =
        Cluster::start_with(&[&["--members", "1", "--archive", text(&archive)], &with_keys[..]].concat()).await;
    declare_durable_queue(&cluster.endpoints(), QUEUE, TIMEOUT).await.unwrap();
    archived(&cluster).await;
    use_key("77");
    publish(&cluster, &Arc::default(), (1, QUEUE, 20)).await;
    let status = eventually("the refusal", || async {
        cluster.get(&cluster.members()[0], "/v1/archive").await.filter(|status| status["state"] == "wrongKey")
    })
    .await;
    assert!(status["message"].as_str().unwrap().contains("the key 'k1' differs"), "{status}");
    use_key("5e");
    let time = archived(&cluster).await;
    assert_eq!(cluster.stop().await, Some(0));
    let read = |command: &str| run(program().args(["archive", command, text(&archive)]).args(with_keys));
    ended(&read("verify"), 0, &["are intact"]);

    let page = format!("pages/{:020}", archive.join("pages").read_dir().unwrap().count() + 1);
    std::fs::write(archive.join(&page), "junk").unwrap();
    let new = NewMembers::prepare(NEW_CLUSTER, 1);
    ended(&read("list"), 65, &["restore     from", &page]);
    ended(&run(&mut build(&archive, &new, &with_keys)), 65, &[&page, "a time or point up to"]);
    ended(&run(build(&archive, &new, &with_keys).args(["--time", &time])), 0, &[&page, "1 queue with 20 messages"]);
}

fn parts(archive: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(archive.join("parts")).unwrap().map(|it| it.unwrap().path()).collect()
}

/// The largest part without which a restore with these options fails. Names and sizes cannot tell: the messages may be
/// in a base, in the log, or in both.
fn largest_needed_part(archive: &Path, options: &[&str]) -> PathBuf {
    let is_needed = |part: &PathBuf| {
        let (whole, new) = (std::fs::read(part).unwrap(), NewMembers::prepare(NEW_CLUSTER, 1));
        std::fs::remove_file(part).unwrap();
        let built = run(&mut build(archive, &new, options));
        std::fs::write(part, whole).unwrap();
        !built.status.success()
    };
    let mut parts = parts(archive);
    parts.sort_by_key(|part| part.metadata().unwrap().len());
    parts.into_iter().rfind(is_needed).expect("the restore needs a part")
}
