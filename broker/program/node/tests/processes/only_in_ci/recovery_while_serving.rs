//! A queue of two replicas loses one disk for good, and is recovered alone while the cluster serves all other queues.

use std::process::Stdio;
use std::time::Duration;

use lapin::options::QueueDeleteOptions;
use lapin::{Connection, ConnectionProperties};
use serde_json::Value;

use super::recovery_of_a_queue::holders;
use crate::cluster_fixture::{eventually, program, uri};
use crate::member_fixture::{Members, QUEUE, group_of, numbers};

/// A queue that keeps all its replicas.
const OTHER: &str = "bills";

/// Runs `recover queues` against a member. Returns whether it succeeded, and its output.
fn recover_queues(members: &Members, at: usize, what: &str, more: &[&str]) -> (bool, String) {
    let address = format!("https://{}", members.members[at].admin);
    let tls = &members.admin;
    let mut command = program();
    command.args(["recover", "queues", what, "--to", &address]);
    command.arg("--ca").arg(&tls.ca).arg("--cert").arg(&tls.cert).arg("--key").arg(&tls.key);
    let output = command.args(more).stdin(Stdio::null()).output().unwrap();
    let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    println!("{text}");
    (output.status.success(), text)
}

/// Replaces the disk of one of the queue's two members by a blank one. Returns this member, the member that still has
/// its copy, and the third member, which never had one.
async fn half_lost(members: &mut Members) -> (usize, usize, usize) {
    members.declare(0, QUEUE, 2).await;
    members.publish(0, QUEUE, 0..30).await;
    let holders = holders(members).await;
    let (lost, kept) = (holders[0], holders[1]);
    let other = (0..3).find(|member| !holders.contains(member)).expect("a third member");
    members.lose(lost);
    members.start(lost);
    let joined = || async {
        let health = members.get(lost, "/v1/health").await?;
        let status = members.get(kept, "/v1/health").await?;
        (health["ready"] == true && status["groups"]["withoutLeader"] == 1).then_some(())
    };
    eventually("the blank disk to join, and the queue to stand still", joined).await;
    (lost, kept, other)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queue_is_recovered_from_one_of_two_disks_while_others_serve() {
    let mut members = Members::bootstrap(3).await;
    let (lost, kept, other) = half_lost(&mut members).await;
    members.declare(other, OTHER, 3).await;
    members.publish(other, OTHER, 0..10).await;
    let (is_sound, json) = recover_queues(&members, other, "plan", &["--output", "json"]);
    let plan: Value = serde_json::from_str(&json).unwrap();
    let group = group_of(&plan, QUEUE);
    assert_eq!((is_sound, &plan["needed"], &plan["mayLose"]), (false, &true.into(), &false.into()));
    assert_eq!(
        (&group["outcome"], &group["sourceName"]),
        (&"whole".into(), &members.members[kept].name.as_str().into()),
        "{plan:#}"
    );
    let (_, words) = recover_queues(&members, other, "plan", &[]);
    assert!(words.contains("nothing that was confirmed is lost"), "{words}");
    assert!(!recover_queues(&members, other, "apply", &["--plan-hash", "0123"]).0);
    let hash = plan["planHash"].as_str().unwrap();
    assert!(recover_queues(&members, other, "apply", &["--plan-hash", hash]).0);
    members.publish(other, QUEUE, 30..40).await;
    let two_again = || async {
        let answer = members.get(kept, "/v1/queues").await?;
        let queue = answer["queues"].as_array()?.iter().find(|queue| queue["name"] == QUEUE)?;
        let voters = queue["replicas"].as_array()?.iter().filter(|replica| replica["voter"] == true);
        (voters.count() == 2 && queue["movingTo"].as_array()?.is_empty()).then_some(())
    };
    eventually("the other replica to be made anew", two_again).await;
    members.publish(lost, QUEUE, 40..50).await;
    assert_eq!(members.drain(kept, QUEUE).await, numbers(0..50));
    assert_eq!(members.drain(kept, OTHER).await, numbers(0..10));
    assert!(recover_queues(&members, other, "plan", &["--even-if-away"]).0, "nothing is left to recover");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unavailable_queue_can_be_deleted() {
    let mut members = Members::bootstrap(3).await;
    let (_, _, other) = half_lost(&mut members).await;
    let address = uri(members.members[other].amqp);
    let connection = Connection::connect(&address, ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    let delete = channel.queue_delete(QUEUE.into(), QueueDeleteOptions::default());
    tokio::time::timeout(Duration::from_secs(20), delete).await.expect("an answer in time").unwrap();
    members.declare(other, QUEUE, 2).await;
    members.publish(other, QUEUE, 7..9).await;
    assert_eq!(members.drain(other, QUEUE).await, numbers(7..9));
}
