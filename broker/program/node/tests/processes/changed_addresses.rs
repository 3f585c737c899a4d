//! Members whose addresses differ from those in the metadata.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use http::Method;
use serde_json::json;

use crate::cluster_fixture::{Cluster, TIMEOUT};
use crate::management_guards::Http;
use crate::new_member_fixture::NewMembers;

/// The copy has no configurations, as released data has none. The addresses in its metadata are in use.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_a_dev_cluster_runs_on_other_ports_and_leaves_the_original_alone() {
    let dir = tempfile::tempdir().unwrap();
    let (original, copy) = (dir.path().join("original"), dir.path().join("copy"));
    let mut cluster = Cluster::start_in(&original).await;
    let root = Http::guest(&cluster.members()[0]);
    root.expect(201, "PUT queues/%2F/q", r#"{"durable": true}"#).await;
    let message = json!({ "properties": {}, "routing_key": "q", "payload": "kept", "payload_encoding": "string" });
    root.expect(200, "POST exchanges/%2F/amq.default/publish", &message.to_string()).await;
    let old = cluster.get(&cluster.members()[0], "/v1/members").await.unwrap();
    assert_eq!(cluster.stop().await, Some(0));
    assert!(Command::new("cp").arg("-a").args([&original, &copy]).status().unwrap().success());
    for number in 0..3 {
        std::fs::remove_file(copy.join(format!("dev-{number}.yaml"))).unwrap();
    }
    let addresses = |members: &serde_json::Value| -> Vec<String> {
        members["members"].as_array().unwrap().iter().map(|it| it["address"].as_str().unwrap().to_owned()).collect()
    };
    let in_place_of_original: Vec<_> =
        addresses(&old).iter().map(|it| std::net::TcpListener::bind(it).unwrap()).collect();

    let cluster = Cluster::start_in(&copy).await;
    let get = r#"{"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}"#;
    let got = Http::guest(&cluster.members()[1]).expect(200, "POST queues/%2F/q/get", get).await;
    assert_eq!(got[0]["payload"], "kept");
    let new = addresses(&cluster.get(&cluster.members()[0], "/v1/members").await.unwrap());
    assert!(new.len() == 3 && new.iter().all(|it| !addresses(&old).contains(it)), "{new:?}");
    for listener in in_place_of_original {
        listener.set_nonblocking(true).unwrap();
        assert!(listener.accept().is_err(), "an old address was dialled");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_cannot_reach_another_says_so() {
    let members = NewMembers::prepare("alone", 2);
    let mut child = members.command(0).stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let (log, words) =
        (child.stderr.take().unwrap(), format!("cannot reach the member at {}", members.members[1].peer));
    let said = tokio::task::spawn_blocking(move || {
        BufReader::new(log).lines().map_while(Result::ok).any(|line| line.contains(&words))
    });
    members.answers(0).await;
    let user = json!({ "name": "guest", "password": "guest" });
    let body = json!({ "clusterId": "alone", "members": members.listed(), "user": user });
    members.call(0, Method::POST, "/v1/bootstrap", Some(&body)).await.unwrap();
    let said = tokio::time::timeout(TIMEOUT, said).await;
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(matches!(said, Ok(Ok(true))));
}
