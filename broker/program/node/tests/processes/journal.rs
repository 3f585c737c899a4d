//! What `holdfast-broker journal` reports about data directories of real members, healthy and damaged.

use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::Output;

use holdfast_e2e::pika;
use http::Method;
use serde_json::{Value, json};

use crate::cluster_fixture::{Cluster, DevMember, TIMEOUT, eventually, program, uri};
use crate::member_fixture::{Members, QUEUE, copy_dir};
use crate::prerequisites::{Prerequisite, lacks};

fn journal(verb: &str, dir: &Path, more: &[&str]) -> Output {
    program().args(["journal", verb]).arg(dir).args(more).output().unwrap()
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn parsed(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {output:?}"))
}

/// All places where these bytes are in the log, in the order of the log.
fn places_of(dir: &Path, needle: &[u8]) -> Vec<(PathBuf, u64)> {
    let files = std::fs::read_dir(dir.join("journal")).unwrap().map(|entry| entry.unwrap().path());
    let is_segment = |path: &PathBuf| path.file_name().unwrap().to_string_lossy().starts_with("segment");
    let mut segments: Vec<PathBuf> = files.filter(is_segment).collect();
    segments.sort();
    let within = |path: PathBuf| {
        let bytes = std::fs::read(&path).unwrap();
        let windows = bytes.windows(needle.len()).enumerate();
        let found: Vec<u64> = windows.filter(|(_, window)| *window == needle).map(|(at, _)| at as u64).collect();
        found.into_iter().map(move |at| (path.clone(), at))
    };
    segments.into_iter().flat_map(within).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn journal_inspect_and_verify_name_damaged_files_and_groups() {
    if lacks(&[Prerequisite::Pika]) {
        return;
    }
    const COUNT: u32 = 300;
    let temporary = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_in(&temporary.path().join("cluster")).await;
    let members = cluster.members();
    pika::publish(&uri(members[0].amqp), "orders", COUNT).await.unwrap();
    let running = journal("inspect", &members[0].data_dir, &[]);
    let complaint = String::from_utf8_lossy(&running.stderr).into_owned();
    assert!(complaint.contains(&format!("in use by process {}", members[0].pid.unwrap())), "{complaint}");
    with_waiting_replicas(&cluster, &members).await;
    assert_eq!(cluster.stop().await, Some(0));

    let mut waiting = 0;
    for member in &members {
        let told = journal("inspect", &member.data_dir, &[]);
        assert_eq!(told.status.code(), Some(0), "{told:?}");
        let queue = "orders in / (300 messages)";
        for words in
            ["of cluster", "segment-", "the cluster's metadata", queue, "log after", "nothing unusual was found"]
        {
            assert!(text(&told).contains(words), "`{words}` in: {}", text(&told));
        }
        waiting += usize::from(text(&told).contains("is not complete yet: it waits to be synchronised"));
        let verified = journal("verify", &member.data_dir, &["--json"]);
        assert_eq!(verified.status.code(), Some(0), "{verified:?}");
        let found = parsed(&verified);
        assert_eq!((&found["damaged"], found["findings"].as_array().map(Vec::len)), (&Value::Bool(false), Some(0)));
    }
    assert_eq!(waiting, 2, "replicas that wait to be synchronised are healthy");
    // The queue's name is in two places of the journal: first in the metadata entry that declared the queue, and then
    // in the first entry of the queue's own log. Durable batches follow both places, so `verify` cannot mistake damage
    // there for an incomplete last write.
    damage_is_found(&members[1].data_dir, 0, "the cluster's metadata");
    damage_is_found(&members[2].data_dir, 1, "orders in /");
    let nowhere = journal("verify", temporary.path(), &[]);
    assert_eq!(nowhere.status.code(), Some(65), "{nowhere:?}");
    assert!(!temporary.path().join("LOCK").exists(), "a directory that is not ours is left as it is");
}

/// Creates a queue with one message. Two of its three replicas wait to be synchronised.
async fn with_waiting_replicas(cluster: &Cluster, members: &[DevMember]) {
    let put = async |replicas: u32| {
        let definition = json!({ "ha-mode": "exactly", "ha-params": replicas, "ha-sync-mode": "manual" });
        let policy = json!({ "pattern": "^late$", "definition": definition });
        cluster.call(&members[0], Method::PUT, "/v1/policies/%2F/late", Some(&policy), TIMEOUT).await.unwrap();
    };
    put(1).await;
    pika::publish(&uri(members[0].amqp), "late", 1).await.unwrap();
    put(3).await;
    for member in members {
        eventually("a replica of the queue", || async {
            let found = cluster.get(member, "/v1/groups").await?;
            let is_it = |group: &&Value| group["queues"] == json!(["//late"]) && group["applied"] != 0;
            found["groups"].as_array()?.iter().find(is_it).map(drop)
        })
        .await;
    }
}

fn damage_is_found(dir: &Path, place: usize, what: &str) {
    let (path, at) = places_of(dir, b"orders").swap_remove(place);
    let mut file = std::fs::OpenOptions::new().read(true).write(true).open(&path).unwrap();
    let mut byte = [0];
    file.seek(SeekFrom::Start(at)).unwrap();
    file.read_exact(&mut byte).unwrap();
    file.seek(SeekFrom::Start(at)).unwrap();
    file.write_all(&[byte[0] ^ 0x20]).unwrap();
    drop(file);
    let verified = journal("verify", dir, &[]);
    assert_eq!(verified.status.code(), Some(1), "{verified:?}");
    let told = text(&verified);
    assert!(told.contains("DAMAGED"), "{told}");
    assert!(told.contains(path.file_name().unwrap().to_str().unwrap()), "{told}");
    let found = parsed(&journal("verify", dir, &["--json"]));
    assert_eq!(found["damaged"], true);
    let damaged: Vec<&Value> =
        found["groups"].as_array().unwrap().iter().filter(|group| !group["damage"].is_null()).collect();
    assert_eq!(damaged.len(), 1, "{told}");
    assert!(told.ends_with(&format!("have repaired them\n  {}: {what}\n", damaged[0]["group"])), "{told}");
}

/// A change to a data directory, the path that is passed to `verify`, and the exit code and words that `verify` must
/// return.
struct Case {
    what: &'static str,
    harm: fn(&Path),
    given: &'static str,
    code: i32,
    words: &'static [&'static str],
}

const fn case(
    what: &'static str,
    harm: fn(&Path),
    given: &'static str,
    code: i32,
    words: &'static [&'static str],
) -> Case {
    Case { what, harm, given, code, words }
}

fn untouched(_: &Path) {}

fn journal_files(dir: &Path, kind: &str) -> Vec<PathBuf> {
    let files = std::fs::read_dir(dir.join("journal")).unwrap().map(|entry| entry.unwrap().path());
    let is_of_kind = |path: &PathBuf| path.is_file() && path.file_name().unwrap().to_string_lossy().starts_with(kind);
    let mut found: Vec<PathBuf> = files.filter(is_of_kind).collect();
    found.sort();
    found
}

fn remove_all(dir: &Path, kind: &str) {
    journal_files(dir, kind).iter().for_each(|path| std::fs::remove_file(path).unwrap());
}

/// Renames all files to upper case, as a copy over a file system without lower-case names would.
fn in_capitals(dir: &Path) {
    for path in journal_files(dir, "") {
        let name = path.file_name().unwrap().to_str().unwrap().to_uppercase();
        std::fs::rename(&path, path.with_file_name(name)).unwrap();
    }
}

const CASES: &[Case] = &[
    case("a sound one", untouched, "dev-0", 0, &["nothing unusual was found"]),
    case("a trailing slash", untouched, "dev-0/", 0, &["nothing unusual was found"]),
    case(
        "the parent directory",
        untouched,
        "",
        65,
        &["the directory of a `dev` cluster", "dev-0; nothing was changed"],
    ),
    case("the journal itself", untouched, "dev-0/journal", 65, &["it has no file HOLDFAST", "dev-0; nothing"]),
    case("other capitals", untouched, "Dev-0", 65, &["there is no directory", "dev-0; nothing was changed"]),
    case(
        "an empty directory",
        |dir| std::fs::create_dir(dir.with_file_name("empty")).unwrap(),
        "empty",
        65,
        &["HOLDFAST"],
    ),
    case("a directory of something else", untouched, "certificates", 65, &["it has no file HOLDFAST"]),
    case(
        "all segments deleted",
        |dir| remove_all(dir, "segment"),
        "dev-0",
        1,
        &["DAMAGED: the log is missing, and with it everything that this member had", "an empty volume"],
    ),
    case(
        "one segment in the middle deleted",
        |dir| std::fs::remove_file(&journal_files(dir, "segment")[1]).unwrap(),
        "dev-0",
        1,
        &["the file is missing", "DAMAGED: more groups may have been lost", "would not serve"],
    ),
    case(
        "the identity deleted",
        |dir| remove_all(dir, "identity"),
        "dev-0",
        1,
        &["DAMAGED: both copies of the identity are missing"],
    ),
    case(
        "one copy of the identity deleted",
        |dir| std::fs::remove_file(dir.join("journal/identity-2")).unwrap(),
        "dev-0",
        1,
        &["identity-2: this copy of the identity is missing", "nothing that a replica needs is lost"],
    ),
    case("all files deleted", |dir| remove_all(dir, ""), "dev-0", 65, &["no identity and no segment of a log"]),
    case("file names in capitals", in_capitals, "dev-0", 65, &["no segment of a log (but ", "IDENTITY-1"]),
    case(
        "the journal deleted",
        |dir| std::fs::remove_dir_all(dir.join("journal")).unwrap(),
        "dev-0",
        65,
        &["holds no member's journal", "dataDir in the member's configuration"],
    ),
];

fn listing(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let mut found: Vec<PathBuf> = entries
        .flat_map(|path| if path.is_dir() { listing(&path) } else { Vec::new() }.into_iter().chain([path]))
        .collect();
    found.sort();
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn journal_verify_reports_missing_files_and_wrong_directories() {
    if lacks(&[Prerequisite::Namespaces]) {
        return;
    }
    let mut members = Members::bootstrap(1).await;
    members.stop(0);
    members.shrink_segments(0);
    members.start(0);
    members.declare(0, QUEUE, 1).await;
    members.publish_wide(0, QUEUE, 0..40, 100_000).await;
    members.stop(0);
    let whole = members.dir.path();
    for Case { what, harm, given, code, words } in CASES {
        let copied = tempfile::tempdir().unwrap();
        copy_dir(whole, copied.path());
        harm(&copied.path().join("dev-0"));
        let before = listing(copied.path());
        for (verb, code) in [("verify", *code), ("inspect", if *code == 1 { 0 } else { *code })] {
            let output = journal(verb, &copied.path().join(given), &[]);
            let told = text(&output) + &String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(code), "{verb}, {what}: {told}");
            words.iter().for_each(|words| assert!(told.contains(words), "{verb}, {what}: `{words}` in: {told}"));
            let is_sound = words.contains(&"nothing unusual was found");
            assert_eq!(told.contains("nothing unusual was found"), is_sound, "{verb}, {what}: {told}");
        }
        assert_eq!(listing(copied.path()), before, "nothing is made or removed, {what}");
    }
    a_read_only_mount_is_read_as_it_is(&members.members[0].dir);
    remove_all(&members.members[0].dir, "identity");
    let planned = members.recover("plan", &[0], &[]);
    assert_eq!(planned.status.code(), Some(65), "a disk that has lost its identity is not called blank: {planned:?}");
}

fn a_read_only_mount_is_read_as_it_is(dir: &Path) {
    let mount = r#"mount --bind "$1" "$1" && mount -o remount,bind,ro "$1" && ! touch "$1/x" 2>/dev/null && exec "$2" journal verify "$1""#;
    let mut command = std::process::Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", mount, "sh"]).arg(dir).arg(program().get_program());
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(text(&output).contains("nothing unusual was found"), "{output:?}");
}
