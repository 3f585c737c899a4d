//! After all members were lost, a member with another name and address continues with a copy of one of their disks.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::cluster_fixture::eventually;
use crate::member_fixture::{Members, QUEUE, copy_dir, group_of, numbers};

/// Loses the disks of all members, and gives a copy of the first member's disk to the second member.
///
/// Returns the addresses by which members reach each other, and the directories of the lost disks.
async fn copied_to_the_second(members: &mut Members) -> (Vec<Value>, Vec<PathBuf>) {
    let count = members.members.len();
    members.declare(0, QUEUE, i32::try_from(count).unwrap()).await;
    members.publish(0, QUEUE, 0..40).await;
    members.wait_for_copies().await;
    let health = members.get(0, "/v1/health").await.expect("an answer");
    let known = health["members"].as_array().unwrap();
    let address = |name: &str| known.iter().find(|it| it["name"] == name).unwrap()["address"].clone();
    let addresses = members.members.iter().map(|member| address(&member.name)).collect();
    let lost: Vec<PathBuf> = (0..count).map(|member| members.lose(member)).collect();
    copy_dir(&lost[0], &members.members[1].dir);
    (addresses, lost)
}

/// Sets the list of expected members, as the operator does.
async fn expect_present_names(members: &Members, addresses: &[Value]) {
    let expected = members.members.iter().zip(addresses);
    let expected = expected.map(|(member, address)| json!({ "name": member.name, "address": address, "zone": "" }));
    members.put(1, "/v1/members", &json!({ "members": expected.collect::<Vec<_>>() })).await;
}

/// Recovers the cluster from the copied disk, which the second member uses. The other members join with empty disks.
/// One of them has the name of the member that the disk came from.
async fn goes_on_with_everybody(members: &mut Members, addresses: &[Value]) {
    let plan = members.plan(&[1]);
    assert_eq!((&plan["needed"], &group_of(&plan, QUEUE)["queues"][0]["messages"]), (&true.into(), &40.into()));
    members.apply(&[1], &plan);
    members.start(1);
    members.publish(1, QUEUE, 40..50).await;
    expect_present_names(members, addresses).await;
    let others: Vec<usize> = (0..members.members.len()).filter(|member| *member != 1).collect();
    others.iter().for_each(|member| members.start(*member));
    members.ready(&[&others[..], &[1]].concat()).await;
    let health = members.get(0, "/v1/health").await.expect("an answer");
    let known: Vec<&Value> = health["members"].as_array().unwrap().iter().filter(|it| it["live"] == true).collect();
    for member in &members.members {
        assert!(known.iter().any(|it| it["name"] == member.name.as_str()), "{}: {health:#}", member.name);
    }
    assert_eq!(members.drain(others[others.len() - 1], QUEUE).await, numbers(0..50));
}

/// Each of the two disks has everything that was confirmed, so nothing can be lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_two_disks_is_adopted_by_a_member_with_a_new_name() {
    let mut members = Members::bootstrap(2).await;
    let (addresses, lost) = copied_to_the_second(&mut members).await;
    members.rename(1, "dev-9");
    assert_eq!(members.plan(&[1])["mayLose"], false);
    goes_on_with_everybody(&mut members, &addresses).await;
    std::fs::remove_dir_all(&lost[0]).unwrap();
    members.lose(0);
    std::fs::rename(&lost[1], &members.members[0].dir).unwrap();
    let (code, words) = members.ends_by_itself(0).await;
    assert_eq!(code, Some(65), "{words}");
    assert!(words.contains("was recovered without it"), "{words}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_disks_is_adopted_by_another_lost_member() {
    let mut members = Members::bootstrap(3).await;
    let (addresses, _) = copied_to_the_second(&mut members).await;
    // Without a recovery, the member runs, but has no majority.
    members.start(1);
    let alone = || async { members.get(1, "/v1/health").await.filter(|health| health["quorum"] == false) };
    eventually("the member to answer", alone).await;
    members.kill(1);
    goes_on_with_everybody(&mut members, &addresses).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_disks_is_adopted_by_a_member_with_a_new_name() {
    let mut members = Members::bootstrap(3).await;
    let (addresses, _) = copied_to_the_second(&mut members).await;
    members.rename(1, "dev-9");
    goes_on_with_everybody(&mut members, &addresses).await;
}
