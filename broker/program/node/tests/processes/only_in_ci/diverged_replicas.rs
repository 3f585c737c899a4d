//! A cluster starts from data directories that were copied one after the other.

use std::path::Path;

use holdfast_journal::{Batch, Journal, JournalConfig, Op, RealFileSystem};
use serde_json::{Value, json};

use super::restore_in_place::ended;
use crate::cluster_fixture::{eventually, program};
use crate::member_fixture::{Members, QUEUE, copy_dir, group_of, numbers, text};

async fn reports_diverged(members: &Members, member: usize) {
    eventually("the diverged replica is named", || async {
        let health = members.get(member, "/v1/health").await?;
        health["diverged"]["names"].as_array()?.contains(&json!("//orders")).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_newest_copy_is_kept_until_it_is_discarded_and_then_any_member_may_fail() {
    let mut members = Members::bootstrap(3).await;
    members.declare(0, QUEUE, 3).await;
    let copies = [0, 1, 2].map(|member| members.dir.path().join(format!("copy-{member}")));
    for (member, first) in [0, 30, 60].into_iter().enumerate() {
        members.publish(0, QUEUE, first..first + 30).await;
        members.wait_for_copies().await;
        members.kill(member);
        copy_dir(&members.members[member].dir, &copies[member]);
        members.start(member);
        members.ready(&[0, 1, 2]).await;
    }
    for (member, copy) in copies.iter().enumerate() {
        members.lose(member);
        std::fs::rename(copy, &members.members[member].dir).unwrap();
    }
    members.start(0);
    members.start(1);
    members.publish(0, QUEUE, 100..110).await;
    members.start(2);
    reports_diverged(&members, 2).await;
    eventually("the leader does not count the replica", || async {
        let healths = [members.get(0, "/v1/health").await?, members.get(1, "/v1/health").await?];
        healths.iter().any(|it| it["zoneFaultTolerant"] == false && it["behind"]["dev-2"].is_u64()).then_some(())
    })
    .await;

    (0..3).for_each(|member| members.stop(member));
    assert_eq!(group_of(&members.plan(&[2]), QUEUE)["queues"][0]["messages"], 90, "its messages can be rescued");
    members.start(2);
    reports_diverged(&members, 2).await;
    members.start(0);
    members.start(1);

    let output = program().args(["discard-diverged", "--config"]).arg(&members.members[2].config).output().unwrap();
    assert!(output.status.success() && text(&output).contains("//orders"), "{output:?}");
    for (member, number) in (110..113).enumerate() {
        members.ready(&[0, 1, 2]).await;
        members.kill(member);
        members.publish((member + 1) % 3, QUEUE, number..number + 1).await;
        members.start(member);
    }
    assert_eq!(members.drain(2, QUEUE).await, [numbers(0..60), numbers(100..113)].concat());
}

/// Lists a replica as diverged in a stopped member's identity, as a leader of another history would cause.
fn mark_diverged(data_dir: &Path, group: usize, generation: u32, name: &str) {
    let config = JournalConfig { segment_bytes: 1 << 20, ..JournalConfig::default() };
    let (mut journal, found) = Journal::open(RealFileSystem::new(&data_dir.join("journal")).unwrap(), config).unwrap();
    let (key, mut identity) = (found.groups[group].key, found.identity.unwrap().to_vec());
    identity.extend(key.group.to_be_bytes());
    identity.extend(key.incarnation.counter.to_be_bytes());
    identity.extend(key.incarnation.nonce.to_be_bytes());
    identity.extend(generation.to_be_bytes());
    identity.extend(u16::try_from(name.len()).unwrap().to_be_bytes());
    identity.extend(name.bytes());
    journal.write(&Batch { ops: vec![Op::Identity(identity.into())], ..Batch::default() }).unwrap();
}

/// Does what the operator does for a `MessageQueueRecovery`.
async fn recover_while_running(members: &mut Members) {
    let mut found = Vec::new();
    for member in 0..3 {
        members
            .post(member, "/v1/recovery/freeze", &json!({ "seconds": 300, "evenWithMajority": true }))
            .await
            .unwrap();
        found.push(eventually("a survey", || members.get(member, "/v1/recovery/survey")).await);
    }
    let plan = members.post(0, "/v1/recovery/plan", &json!({ "found": found })).await.unwrap();
    assert_eq!((&plan["needed"], &plan["mayLose"]), (&json!(true), &json!(true)), "{plan:#}");
    let part = json!({ "planHash": plan["planHash"], "nonce": "00000000000000a1", "found": found });
    for member in 0..3 {
        members.post(member, "/v1/recovery/apply", &part).await.unwrap();
        members.gone(member).await;
        members.start(member);
    }
}

async fn is_recovered_and_not_discarded(group: usize, name: &str) {
    let mut members = Members::bootstrap(3).await;
    members.declare(0, QUEUE, 3).await;
    members.publish(0, QUEUE, 0..30).await;
    members.wait_for_copies().await;
    (0..3).for_each(|member| members.kill(member));
    let inventories =
        [0, 1, 2].map(|member| program().args(["recover", "survey"]).arg(&members.members[member].dir).output());
    for (member, inventory) in inventories.into_iter().enumerate() {
        let inventory: Value = serde_json::from_slice(&inventory.unwrap().stdout).unwrap();
        let generation = inventory["survey"]["copies"][group]["generation"].as_u64().unwrap();
        mark_diverged(&members.members[member].dir, group, generation.try_into().unwrap(), name);
        members.start(member);
    }
    eventually("the replica cannot be replaced", || async {
        (members.get(0, "/v1/health").await?["divergedWithoutQuorum"]["names"] == json!([name])).then_some(())
    })
    .await;
    let output = program().args(["discard-diverged", "--config"]).arg(&members.members[0].config).output().unwrap();
    ended(&output, 78, &["nothing was discarded", name, "kubectl holdfast recover"]);
    recover_while_running(&mut members).await;
    members.ready(&[0, 1, 2]).await;
    assert_eq!(members.drain(2, QUEUE).await, numbers(0..30));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_queue_whose_replicas_have_all_diverged_is_recovered_and_not_discarded() {
    is_recovered_and_not_discarded(1, "//orders").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn metadata_whose_replicas_have_all_diverged_are_recovered_and_not_discarded() {
    is_recovered_and_not_discarded(0, "the metadata").await;
}
