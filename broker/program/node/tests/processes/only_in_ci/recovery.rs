//! Forced recovery, and the failure scenarios that mirrored queues are known for, each with its outcome. A, B and C are
//! the members. "Forced" means that the cluster only continues after a forced recovery.
//!
//! | what happened | two replicas | three replicas |
//! |---|---|---|
//! | stopped one by one, A last, and started in any order | nothing lost, nothing to do | the same |
//! | all stopped at the same time | the same | the same |
//! | A lost for good while B was down | forced; nothing confirmed is lost, since A confirmed nothing alone | with C alive: nothing lost, nothing to do; with C lost too: forced; the plan names the last entry that B has, and messages that were confirmed after that entry are lost |
//! | all members lost, A's disk copied to a new member, with the same name or another | forced; nothing lost | forced; the others could have confirmed without A, so the plan cannot rule out a loss |
//! | only B's older disk is left | forced; nothing confirmed is lost | as in the row "A lost for good while B was down" |

use std::path::{Path, PathBuf};
use std::process::Command;

use futures::StreamExt;
use lapin::options::QueueDeclareOptions;
use lapin::types::{AMQPValue, FieldTable};
use serde_json::Value;

use crate::cluster_fixture::{eventually, program};
use crate::member_fixture::{LONG_ENOUGH, Members, QUEUE, copy_dir, group_of, numbers, send, text};
use crate::prerequisites::{Prerequisite, lacks};

async fn stopped_and_started(count: usize) {
    let mut members = Members::bootstrap(count).await;
    let everybody: Vec<usize> = (0..count).collect();
    members.declare(0, QUEUE, count as i32).await;
    let mut published = 0;
    let orders: [(bool, Vec<usize>, Vec<usize>); 3] = [
        // For each round: whether the members stop one by one, the order in which they stop, and the order in which
        // they start.
        (true, vec![1, 2, 0], vec![0, 1, 2]),
        (true, vec![1, 2, 0], vec![1, 0, 2]),
        (false, vec![0, 1, 2], vec![2, 1, 0]),
    ];
    for (round, (one_by_one, stops, starts)) in orders.into_iter().enumerate() {
        members.publish(0, QUEUE, published..published + 20).await;
        published += 20;
        let mut running = count;
        for member in stops.into_iter().filter(|member| *member < count) {
            // Before an orderly stop, a member writes more to its disk, and tells the other members more, than before a
            // kill. So one round tests orderly stops.
            if round == 1 {
                members.stop(member)
            } else {
                members.kill(member)
            }
            running -= 1;
            // After a member has stopped, the others get more messages. So the first member to stop has the oldest
            // disk, and member 0, the last one, has the newest.
            if one_by_one && running > count / 2 {
                members.publish(0, QUEUE, published..published + 10).await;
                published += 10;
            }
        }
        let plan = members.plan(&everybody);
        assert_eq!(plan["needed"], false);
        assert_eq!(plan["mayLose"], false);
        assert_eq!(group_of(&plan, QUEUE)["outcome"], "whole");
        for member in starts.into_iter().filter(|member| *member < count) {
            members.start(member);
        }
    }
    assert_eq!(members.drain(1, QUEUE).await, numbers(0..published));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_replicas_survive_stops_and_starts_in_any_order() {
    stopped_and_started(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_replicas_survive_stops_and_starts_in_any_order() {
    stopped_and_started(3).await;
}

/// The hash of a plan that is made on a read-only mount, as a careful administrator would make it.
fn planned_read_only(disk: &Path) -> Value {
    let mount = r#"mount --bind "$1" "$1" && mount -o remount,bind,ro "$1" && ! touch "$1/x" && shift && exec "$@""#;
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", mount, "sh"]).arg(disk).arg(program().get_program());
    let output = command.args(["recover", "plan", "--output", "json", "--data-dir"]).arg(disk).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "a recovery is needed: {output:?}");
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["planHash"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn either_of_two_disks_has_every_confirmed_message() {
    if lacks(&[Prerequisite::Namespaces]) {
        return;
    }
    let mut members = Members::bootstrap(2).await;
    members.declare(0, QUEUE, 2).await;
    members.publish(0, QUEUE, 0..50).await;
    let (_connection, channel) = members.channel(0).await;
    members.kill(1);
    let confirm = send(&channel, QUEUE, "50").await;
    assert!(tokio::time::timeout(LONG_ENOUGH, confirm).await.is_err(), "A alone confirms nothing");
    members.lose(0);
    let plan = members.plan(&[1]);
    assert_eq!((&plan["needed"], &plan["mayLose"]), (&Value::Bool(true), &Value::Bool(false)));
    assert_eq!(plan["plan"]["absent"], serde_json::json!(["dev-0"]));
    let group = group_of(&plan, QUEUE);
    assert_eq!((&group["outcome"], &group["queues"][0]["messages"]), (&"whole".into(), &50.into()));
    assert_eq!(planned_read_only(&members.members[1].dir), plan["planHash"]);
    let wrong = members.recover("apply", &[1], &["--plan-hash", "0123"]);
    assert_eq!(wrong.status.code(), Some(65), "{wrong:?}");
    members.apply(&[1], &plan);
    members.start(1);
    members.publish(1, QUEUE, 50..60).await;
    // The lost member joins with an empty disk, and the queue has two replicas again.
    members.start(0);
    members.ready(&[0, 1]).await;
    members.publish(0, QUEUE, 60..70).await;
    members.kill(0);
    members.kill(1);
    let after = members.plan(&[0, 1]);
    assert_eq!((&after["needed"], after["plan"]["epoch"].as_u64()), (&Value::Bool(false), Some(2)));
    members.start(0);
    members.start(1);
    assert_eq!(members.drain(0, QUEUE).await, numbers(0..70));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_disks_can_be_lost_while_another_is_behind() {
    let mut members = Members::bootstrap(3).await;
    members.declare(0, QUEUE, 3).await;
    members.publish(0, QUEUE, 0..30).await;
    members.kill(1);
    members.publish(0, QUEUE, 30..60).await;
    members.lose(0);
    members.start(1);
    members.publish(1, QUEUE, 60..70).await;
    assert_eq!(members.drain(1, QUEUE).await, numbers(0..70));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disks_lost_before_a_recovery_are_refused_when_they_return() {
    let mut members = Members::bootstrap(3).await;
    members.declare(0, QUEUE, 3).await;
    members.publish(0, QUEUE, 0..30).await;
    members.wait_for_copies().await;
    members.kill(1);
    members.publish(0, QUEUE, 30..40).await;
    let (old_a, old_c) = (members.lose(0), members.lose(2));
    let plan = members.plan(&[1]);
    assert_eq!((&plan["needed"], &plan["mayLose"]), (&Value::Bool(true), &Value::Bool(true)));
    assert_eq!(plan["plan"]["absent"], serde_json::json!(["dev-0", "dev-2"]));
    let group = group_of(&plan, QUEUE);
    assert_eq!((&group["outcome"], &group["queues"][0]["messages"]), (&"unknown".into(), &30.into()));
    assert!(text(&members.recover("plan", &[1], &[])).contains("MAY BE LOST: what was confirmed after entry"));
    members.apply(&[1], &plan);
    members.start(1);
    members.publish(1, QUEUE, 100..110).await;

    // Together, the lost disks have a majority of the old epoch. When such a disk comes back, its member stops as soon
    // as it meets a member of the new epoch, and serves nothing.
    for (member, old) in [(0, &old_a), (2, &old_c)] {
        std::fs::rename(old, &members.members[member].dir).unwrap();
        let (code, words) = members.ends_by_itself(member).await;
        assert_eq!(code, Some(65), "{words}");
        assert!(words.contains("was recovered without it and is at epoch 2"), "{words}");
    }
    // If both members started at the same time with their old disks, they would be a majority of the old epoch.
    // `minClusterEpoch` stops each of them before it reaches any other member.
    members.kill(1);
    for member in [0, 2] {
        let config = std::fs::read_to_string(&members.members[member].config).unwrap();
        let line = config.lines().find(|line| line.starts_with("minClusterEpoch")).expect("it is written").to_owned();
        members.configure(member, &line, "minClusterEpoch: 2");
        let (code, words) = members.ends_by_itself(member).await;
        assert_eq!(code, Some(65), "{words}");
        assert!(words.contains("must be of epoch 2 or later"), "{words}");
    }
    members.start(1);

    // With empty disks, both can join again.
    for member in [0, 2] {
        members.lose(member);
        members.start(member);
    }
    members.ready(&[0, 1, 2]).await;
    members.publish(2, QUEUE, 110..120).await;
    let mut expected = numbers(0..30);
    expected.extend(numbers(100..120));
    assert_eq!(members.drain(0, QUEUE).await, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_one_of_two_disks_is_recovered_without_loss() {
    let mut members = Members::bootstrap(2).await;
    members.declare(0, QUEUE, 2).await;
    members.publish(0, QUEUE, 0..40).await;
    let (lost, _) = (members.lose(0), members.lose(1));
    copy_dir(&lost, &members.members[0].dir.clone());
    let plan = members.plan(&[0]);
    assert_eq!((&plan["needed"], &plan["mayLose"]), (&Value::Bool(true), &Value::Bool(false)));
    assert_eq!(group_of(&plan, QUEUE)["outcome"], "whole");
    members.apply(&[0], &plan);
    // The old journal is kept for inspection.
    assert!(members.members[0].dir.join("journal-of-epoch-1").is_dir());
    members.start(0);
    assert_eq!(members.drain(0, QUEUE).await, numbers(0..40));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_disks_cannot_rule_out_a_loss_but_two_can() {
    let mut members = Members::bootstrap(3).await;
    members.declare(0, QUEUE, 3).await;
    members.publish(0, QUEUE, 0..40).await;
    members.wait_for_copies().await;
    let lost: Vec<PathBuf> = (0..3).map(|member| members.lose(member)).collect();
    copy_dir(&lost[0], &members.members[0].dir.clone());
    let one = members.plan(&[0]);
    assert_eq!((&one["needed"], &group_of(&one, QUEUE)["outcome"]), (&Value::Bool(true), &"unknown".into()));
    copy_dir(&lost[2], &members.members[2].dir.clone());
    let two = members.plan(&[0, 2]);
    assert_eq!((&two["needed"], &group_of(&two, QUEUE)["outcome"]), (&Value::Bool(false), &"whole".into()));
    members.apply(&[0], &one);
    members.start(0);
    assert_eq!(members.drain(0, QUEUE).await, numbers(0..40), "A had everything, which nobody could know");
    // C's disk now belongs to an old epoch, and the plan says so.
    members.kill(0);
    let mixed = members.plan(&[0, 2]);
    assert_eq!(mixed["plan"]["disks"][1]["role"], "stale", "{mixed:#}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_of_separate_disks_can_be_applied_in_parts() {
    let mut members = Members::with_queues_outside_the_quorum().await;
    (0..4).for_each(|member| members.kill(member));
    members.lose(0);
    members.lose(1);
    let inventory_of = |members: &Members, member: usize| {
        let file = members.dir.path().join(format!("survey-{member}.json"));
        let output = program().args(["recover", "survey"]).arg(&members.members[member].dir).output().unwrap();
        std::fs::write(&file, output.stdout).unwrap();
        file.to_str().unwrap().to_owned()
    };
    let plan = members.plan(&[2, 3]);
    assert_eq!(plan["needed"], true, "{plan:#}");
    assert_eq!(["on-2", "on-3"].map(|queue| &group_of(&plan, queue)["outcome"]), ["whole"; 2], "{plan:#}");
    let hash = plan["planHash"].as_str().unwrap();
    let source = &plan["plan"]["groups"][0]["source"];
    let disks = plan["plan"]["disks"].as_array().unwrap();
    let name = &disks.iter().find(|disk| disk["member"] == *source).unwrap()["name"];
    let metadata_on = members.members.iter().position(|member| name == member.name.as_str()).unwrap();
    let other = 5 - metadata_on;
    let (inventory, others_inventory) = (inventory_of(&members, metadata_on), inventory_of(&members, other));
    let args = ["--plan-hash", hash, "--survey", &inventory, "--output", "json"];
    let output = members.recover("apply", &[other], &args);
    let applied: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    assert_eq!(applied["elsewhere"].as_array().map(Vec::len), Some(1), "{applied:#}");
    // After the first part, a new plan has the same hash, so it continues the same recovery.
    assert_eq!(members.plan(&[2, 3])["planHash"], hash);
    // The inventory for the second part was made before the first part was applied. It is still accepted.
    let args = ["--plan-hash", hash, "--survey", &others_inventory];
    let output = members.recover("apply", &[metadata_on], &args);
    assert!(output.status.success(), "{output:?}");
    let again = members.recover("apply", &[2, 3], &["--plan-hash", hash]);
    assert!(again.status.success() && text(&again).contains("was done before"), "{again:?}");
    members.start(2);
    members.start(3);
    for queue in ["on-2", "on-3"] {
        assert_eq!(members.drain(2, queue).await, numbers(0..20));
    }

    // If somebody puts the journal from before the recovery back in its place, the plan must call this disk stale.
    let on_both = || async {
        let answer = members.get(metadata_on, "/v1/groups").await?;
        let metadata = answer["groups"].as_array()?.iter().find(|group| group["id"] == 0)?;
        let voters = metadata["replicas"].as_array()?.iter().filter(|replica| replica["voter"] == true);
        (voters.count() == 2).then_some(())
    };
    eventually("the metadata on both disks", on_both).await;
    (2..4).for_each(|member| members.kill(member));
    let dir = &members.members[other].dir;
    std::fs::rename(dir.join("journal"), dir.join("lost")).unwrap();
    std::fs::rename(dir.join("journal-of-epoch-1"), dir.join("journal")).unwrap();
    let new_plan = members.plan(&[2, 3]);
    let roles = new_plan["plan"]["disks"].as_array().unwrap().iter().map(|disk| (&disk["epoch"], &disk["role"]));
    assert!(roles.clone().any(|role| role == (&1.into(), &"stale".into())), "{new_plan:#}");
    assert_eq!(new_plan["plan"]["epoch"], 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_without_a_majority_is_recovered_through_the_admin_api() {
    let mut members = Members::bootstrap(3).await;
    members.declare(0, QUEUE, 3).await;
    members.publish(0, QUEUE, 0..30).await;
    members.wait_for_copies().await;
    let freeze = serde_json::json!({ "seconds": 300 });
    let policy = serde_json::json!({ "pattern": QUEUE, "definition": { "ha-promote-on-failure": "always" } });
    members.put(0, "/v1/policies/%2F/promote", &policy).await;
    let knows = || async {
        let queues = members.get(1, "/v1/queues").await?;
        (queues["queues"][0]["effectivePolicy"] == policy["definition"]).then_some(())
    };
    eventually("the policy on the member that will be left", knows).await;
    members.wait_for_copies().await;
    let healthy = members.post(1, "/v1/recovery/freeze", &freeze).await.expect_err("a majority is there").to_string();
    assert!(healthy.contains("409"), "{healthy}");
    members.lose(0);
    members.lose(2);
    // The member learns that there is no majority when its lease of the metadata has run out.
    let frozen = || async { members.post(1, "/v1/recovery/freeze", &freeze).await.ok() };
    eventually("the member to know that it has no majority", frozen).await;
    let dir_inventory = members.get(1, "/v1/recovery/survey").await.expect("a survey");
    let found = serde_json::json!({ "found": [dir_inventory] });
    let plan = members.post(1, "/v1/recovery/plan", &found).await.unwrap();
    let group = group_of(&plan, QUEUE);
    assert_eq!(
        (&plan["needed"], &group["outcome"], &group["queues"][0]["messages"]),
        (&true.into(), &"unknown".into(), &30.into())
    );
    let person = &plan["personNeeded"];
    assert_eq!(person["onFailure"], Value::Null, "the queue's policy lets the operator go ahead");
    assert!(person["onShutdown"].as_str().is_some_and(|why| why.contains(QUEUE)), "{person}");
    let part =
        |hash: &Value| serde_json::json!({ "planHash": hash, "nonce": "00000000000000a7", "found": [dir_inventory] });
    let other =
        members.post(1, "/v1/recovery/apply", &part(&"0123".into())).await.expect_err("another plan").to_string();
    assert!(other.contains("nothing was changed"), "{other}");
    let applied = members.post(1, "/v1/recovery/apply", &part(&plan["planHash"])).await.unwrap();
    assert_eq!((&applied["epoch"], &applied["doneBefore"]), (&2.into(), &false.into()));
    members.gone(1).await;
    members.start(1);
    members.publish(1, QUEUE, 30..40).await;
    assert_eq!(members.drain(1, QUEUE).await, numbers(0..40));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simultaneous_surveys_leave_no_freeze_behind() {
    const INVENTORY: &str = "/v1/recovery/survey";
    let mut members = Members::bootstrap(2).await;
    members.declare(0, QUEUE, 2).await;
    members.publish(0, QUEUE, 0..10).await;
    members.kill(1);
    eventually("the member to know that it has no majority", || members.get(0, INVENTORY)).await;
    // Several requests at the same time, as from a caller that gives up and asks again.
    let ask = || members.get(0, INVENTORY);
    let (first, second, third, fourth) = tokio::join!(ask(), ask(), ask(), ask());
    assert!([first, second, third, fourth].iter().any(Option::is_some), "one of them is answered");
    // This inventory would fail if the earlier ones had left the member frozen.
    eventually("a survey", || members.get(0, INVENTORY)).await;
    members.start(1);
    members.publish(0, QUEUE, 10..20).await;
    assert_eq!(members.drain(1, QUEUE).await, numbers(0..20));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_member_acknowledges_nothing_until_it_is_thawed() {
    let mut members = Members::bootstrap(2).await;
    members.declare(0, QUEUE, 2).await;
    members.publish(0, QUEUE, 0..10).await;
    members.kill(1);
    let freeze = |seconds: u64| serde_json::json!({ "seconds": seconds });
    let frozen = || async { members.post(0, "/v1/recovery/freeze", &freeze(600)).await.ok() };
    eventually("the member to know that it has no majority", frozen).await;
    // The frozen member must acknowledge nothing. Otherwise, it would give the other member a majority.
    members.start(1);
    eventually("the other member to answer", || members.get(1, "/v1/health")).await;
    tokio::time::sleep(LONG_ENOUGH).await;
    assert_eq!(members.get(1, "/v1/health").await.unwrap()["quorum"], false);
    members.post(0, "/v1/recovery/freeze", &freeze(0)).await.unwrap();
    members.publish(0, QUEUE, 10..20).await;
    assert_eq!(members.drain(1, QUEUE).await, numbers(0..20));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_continues_with_the_chosen_gap() {
    let mut members = Members::bootstrap(2).await;
    let (_connection, channel) = members.channel(0).await;
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("stream".into()));
    channel.queue_declare(QUEUE.into(), QueueDeclareOptions::durable(), arguments).await.unwrap();
    members.wait_for_copies().await;
    members.publish(0, QUEUE, 0..3).await;
    members.kill(1);
    members.lose(0);
    let plan = members.plan(&[1]);
    let hash = plan["planHash"].as_str().unwrap();
    let applied = members.recover("apply", &[1], &["--plan-hash", hash, "--offset-gap", "5"]);
    assert!(applied.status.success() && String::from_utf8_lossy(&applied.stderr).contains("reset checkpoints"));
    members.start(1);
    members.publish(1, QUEUE, 3..4).await;

    let (_connection, channel) = members.channel(1).await;
    channel.basic_qos(10, Default::default()).await.unwrap();
    let mut arguments = FieldTable::default();
    arguments.insert("x-stream-offset".into(), AMQPValue::LongLongInt(3));
    let mut consumer = channel.basic_consume(QUEUE.into(), "c".into(), Default::default(), arguments).await.unwrap();
    let headers = consumer.next().await.unwrap().unwrap().properties.headers().clone().unwrap();
    assert_eq!(headers.inner()["x-stream-offset"], AMQPValue::LongLongInt(8));
}
