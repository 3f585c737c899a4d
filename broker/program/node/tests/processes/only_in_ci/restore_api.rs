//! A blank member receives a backup through its admin API, as from the operator's loader pods, and bootstraps a cluster
//! from it.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use holdfast_admin::CallError;
use holdfast_e2e::pika;
use http::Method;
use serde_json::{Value, json};

use super::restore::{CLUSTER, ID, Left, ORDERS, OTHERS, a_segment, backed_up, damage};
use crate::cluster_fixture::{TIMEOUT, eventually, program};
use crate::new_member_fixture::NewMembers;
use crate::prerequisites::{Prerequisite, lacks};

fn push(left: &Left, from: &Path, new: &NewMembers, member: usize) -> Output {
    let mut command = program();
    command.args(["restore", "push", "--manifest"]).arg(&left.manifest).args(["--manifest-sha256", &left.sha256]);
    command.arg("--from").arg(from).args(["--to", &format!("https://{}", new.members[member].admin)]);
    command.arg("--ca").arg(&new.tls.ca).arg("--cert").arg(&new.tls.cert).arg("--key").arg(&new.tls.key);
    command.args(["--patience", "20"]).output().unwrap()
}

fn told(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

fn status_of(refused: Result<Value, CallError>) -> (u16, String) {
    match refused {
        Err(CallError::Refused { status, error, .. }) => (status, error),
        other => panic!("{other:?} instead of a refusal"),
    }
}

async fn state(new: &NewMembers, member: usize) -> Value {
    eventually("the state of the restore", || new.get(member, "/v1/restore")).await
}

fn apply_body(new: &NewMembers) -> Value {
    json!({ "clusterId": CLUSTER, "members": new.listed(), "user": { "name": "chief", "password": "pw" } })
}

async fn apply(new: &NewMembers, body: &Value) -> Result<Value, CallError> {
    new.call(0, Method::POST, &format!("/v1/restore/{ID}/apply"), Some(body)).await
}

/// Invalid requests are refused, and change nothing.
async fn refusals(new: &NewMembers, left: &Left) {
    let path = |name: &str, sum: &str| format!("/v1/restore/{name}/manifest?sha256={sum}");
    let manifest: Value = serde_json::from_slice(&std::fs::read(&left.manifest).unwrap()).unwrap();
    for (path, status) in [
        (path(ID, &"0".repeat(64)), 400),
        (path("..%2f", &left.sha256), 400),
        (format!("/v1/restore/{ID}/manifest"), 400),
        (format!("/v1/restore/{ID}/members/dev-1/files/identity-a"), 404),
    ] {
        let answer = new.call(1, Method::PUT, &path, Some(&manifest)).await;
        assert_eq!(status_of(answer).0, status, "{path}");
    }
    assert_eq!(state(new, 1).await["state"], "none");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blank_member_founds_a_cluster_from_a_backup_despite_crashes() {
    if lacks(&[Prerequisite::Pika]) {
        return;
    }
    let left = backed_up().await;
    let mut new = NewMembers::prepare(CLUSTER, 3);
    for member in 0..3 {
        new.start(member);
    }
    for member in 0..3 {
        new.answers(member).await;
    }
    refusals(&new, &left).await;

    let name = damage(&a_segment(&left, 0));
    let output = push(&left, &left.copies[0].1, &new, 0);
    assert_eq!(output.status.code(), Some(65), "{}", told(&output));
    assert!(told(&output).contains(&name) && told(&output).contains("it is changed"), "{}", told(&output));
    let received = state(&new, 0).await;
    assert_eq!((&received["state"], &received["backup"]), (&json!("receiving"), &json!(ID)), "{received}");
    assert!(received["uncoveredGroups"].as_u64() > Some(0), "{received}");
    let (status, why) = status_of(apply(&new, &apply_body(&new)).await);
    assert!(status == 409 && why.contains("orders"), "{status}: {why}");
    let bootstrap = new.call(0, Method::POST, "/v1/bootstrap", Some(&apply_body(&new))).await;
    assert_eq!(status_of(bootstrap).0, 409, "a restore is under way");

    // The second copy has everything, so nothing more of the first one is needed.
    let output = push(&left, &left.copies[1].1, &new, 0);
    assert_eq!(output.status.code(), Some(0), "{}", told(&output));
    let output = push(&left, &left.copies[0].1, &new, 0);
    assert!(
        output.status.code() == Some(0) && told(&output).contains("nothing more of it is needed"),
        "{}",
        told(&output)
    );
    let complete = state(&new, 0).await;
    assert_eq!((&complete["state"], &complete["uncoveredGroups"]), (&json!("complete"), &json!(0)), "{complete}");
    let alone = json!({ "clusterId": CLUSTER, "members": [], "user": { "name": "chief", "password": "pw" } });
    assert_eq!(status_of(apply(&new, &alone).await).0, 400, "it is not among the members");

    // The member is killed at different moments of the restore. After each start, it is either still blank and has
    // everything that was sent to it, or it has already bootstrapped the cluster.
    let mut done = false;
    for after_ms in [0, 15, 40, 80, 130, 200] {
        if apply(&new, &apply_body(&new)).await.is_ok_and(|answer| answer["state"] == "done") {
            done = true;
            break;
        }
        tokio::time::sleep(Duration::from_millis(after_ms)).await;
        new.kill(0);
        new.start(0);
        new.answers(0).await;
        let found = state(&new, 0).await;
        println!("killed after {after_ms} ms: {}", found["state"]);
        assert!(found["state"] == "complete" || found["state"] == "done", "after {after_ms} ms: {found}");
    }
    if !done {
        let building = apply(&new, &apply_body(&new)).await.unwrap();
        if building["state"] != "done" {
            assert_eq!(new.ended(0), Some(75));
            new.start(0);
        }
    }
    new.ready(3).await;
    assert_eq!(apply(&new, &apply_body(&new)).await.unwrap()["state"], "done", "a repeat");
    let mut other = apply_body(&new);
    other["clusterId"] = json!("another");
    assert_eq!(status_of(apply(&new, &other).await).0, 409);
    let again = push(&left, &left.copies[1].1, &new, 0);
    assert_eq!(again.status.code(), Some(78), "a member of a cluster takes nothing, now or later: {}", told(&again));
    assert!(told(&again).contains("`restore queue`"), "{}", told(&again));
    assert!(!new.members[0].dir.join("restore").exists() && !new.members[0].dir.join("journal-restored").exists());

    assert_eq!(pika::consume(&new.uri(2), "orders", ORDERS).await.unwrap(), ORDERS);
    let chief = new.uri(1).replace("guest:guest", "chief:pw");
    assert_eq!(pika::consume(&chief, "others", OTHERS).await.unwrap(), OTHERS);
    new.spread(0, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_can_be_bootstrapped_after_an_abandoned_restore() {
    if lacks(&[Prerequisite::Pika]) {
        return;
    }
    let left = backed_up().await;
    let mut new = NewMembers::prepare(CLUSTER, 1);
    new.start(0);
    new.answers(0).await;
    let output = push(&left, &left.copies[1].1, &new, 0);
    assert_eq!(output.status.code(), Some(0), "{}", told(&output));
    let manifest: Value = serde_json::from_slice(&std::fs::read(&left.manifest).unwrap()).unwrap();
    let path = format!("/v1/restore/other/manifest?sha256={}", left.sha256);
    let (status, why) = status_of(new.call(0, Method::PUT, &path, Some(&manifest)).await);
    assert!(status == 409 && why.contains(ID), "{status}: {why}");
    // A restore can only be given up under its own id. Giving it up a second time does no harm.
    let client = new.client(0);
    let give_up = format!("/v1/restore/{ID}");
    assert!(client.call(Method::DELETE, "/v1/restore/other", None, TIMEOUT).await.is_err());
    for _ in 0..2 {
        client.call(Method::DELETE, &give_up, None, TIMEOUT).await.unwrap();
    }
    assert_eq!(state(&new, 0).await["state"], "none");
    assert!(!new.members[0].dir.join("restore").exists());
    let body = apply_body(&new);
    new.call(0, Method::POST, "/v1/bootstrap", Some(&body)).await.unwrap();
    new.ready(1).await;
}

/// A restore can also fail for other reasons than a damaged backup. The same request must succeed once the cause is
/// gone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_can_be_repeated_after_a_failure_of_the_new_disk() {
    if lacks(&[Prerequisite::Pika]) {
        return;
    }
    let left = backed_up().await;
    let mut new = NewMembers::prepare(CLUSTER, 1);
    new.start(0);
    new.answers(0).await;
    let output = push(&left, &left.copies[1].1, &new, 0);
    assert_eq!(output.status.code(), Some(0), "{}", told(&output));
    // This file has the name that the member needs for the new journal.
    let in_the_way = new.members[0].dir.join("journal-restored");
    std::fs::write(&in_the_way, "").unwrap();
    for _ in 0..2 {
        assert_eq!(apply(&new, &apply_body(&new)).await.unwrap()["state"], "building");
        let hindered = eventually("the end of the attempt", || async {
            Some(state(&new, 0).await).filter(|state| state["state"] != "building")
        });
        let hindered = hindered.await;
        assert_eq!((&hindered["state"], &hindered["uncoveredGroups"]), (&json!("complete"), &json!(0)), "{hindered}");
        assert!(hindered["error"].as_str().is_some_and(|why| why.contains("journal-restored")), "{hindered}");
    }
    std::fs::remove_file(in_the_way).unwrap();
    let building = apply(&new, &apply_body(&new)).await.unwrap();
    assert_eq!((&building["state"], &building["error"]), (&json!("building"), &Value::Null), "{building}");
    assert_eq!(new.ended(0), Some(75));
    new.start(0);
    new.ready(1).await;
    assert_eq!(pika::consume(&new.uri(0), "orders", ORDERS).await.unwrap(), ORDERS);
}
