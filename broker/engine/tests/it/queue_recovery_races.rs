//! A queue regains its majority while the leader of the metadata decides that the queue continues from one copy.

use crate::test_cluster::Cluster;
use crate::test_cluster::recovery::{QUEUE, TwoAway, expect_messages, plan, three_of_five, two_of_three_away};
use holdfast_engine::AdminRequestId;
use holdfast_engine::admin::AdminAction;
use holdfast_engine::queue_recovery::QueueScope;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

/// After this time, all leases from before the decision have run out.
const FENCED_AFTER: Duration = Duration::from_millis(3_300);

/// Requests that the queue continues from the copy that is left, without waiting for the answer.
fn begin(cluster: &mut Cluster, at: usize) -> AdminRequestId {
    let plan_hash = Some(plan(cluster, at, true).hash());
    let scope = QueueScope { even_if_away: true, queue: None, offset_gap: None };
    cluster.ask(at, AdminAction::RecoverQueues { scope, plan_hash })
}

/// `begin` starts the recovery of the queue from the copy on `left`. At that moment, the metadata's leader loses
/// contact to the others, and the two dead members come back. The metadata and the queue have a majority again, and
/// messages that the queue confirms from then on must not be lost.
fn expect_kept_if_the_majority_returns_first(begin: impl FnOnce(&mut Cluster, usize)) {
    let TwoAway { mut cluster, away, left, coordinator, bystander } = two_of_three_away("always");
    for at in [left, bystander] {
        cluster.stall_disk(at);
    }
    begin(&mut cluster, coordinator);
    cluster.run(FENCED_AFTER);
    for at in (0..5).filter(|at| *at != coordinator) {
        cluster.cut(coordinator, at);
    }
    for at in [left, bystander] {
        cluster.kill(at);
        cluster.lose_stalled(at);
    }
    for at in [bystander, away[0], away[1]] {
        cluster.restart(at, |_| ());
    }
    cluster.wait("it has its majority back", |cluster| away.contains(&cluster.leader_of(QUEUE).unwrap_or(left)));
    let mut client = cluster.client(bystander);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", &"x".repeat(5_000));
    client.wait_confirmed(&mut cluster, 1);
    cluster.repair();
    cluster.run(Duration::from_secs(5));
    // For now, no large message from another member reaches `left`, which has the copy. It thus gets the metadata
    // before the queue's entries that it lacks.
    cluster.losses.extend((0..5).map(|at| (at, left, 4_000)));
    cluster.restart(left, |_| ());
    cluster.run(Duration::from_secs(3));
    cluster.losses.clear();
    cluster.run(Duration::from_secs(5));
    let mut client = cluster.client(bystander);
    expect_messages(&mut cluster, &mut client, 1..=10);
    assert_eq!(client.get(&mut cluster, "q").map(|message| message.body.len()), Some(5_000), "it was confirmed");
}

/// Regression: the command that begins the next incarnation was repeated to the metadata's next leader, after the queue
/// had regained its majority. All messages confirmed since then were lost.
#[test]
fn a_recovery_by_policy_loses_nothing_when_the_majority_returns() {
    expect_kept_if_the_majority_returns_first(|cluster, _| {
        cluster.wait("its policy lets it", |cluster| {
            cluster.events.iter().any(|event| event.contains("lets it go on without a majority"))
        });
    });
}

/// As in the previous test, but the recovery begins because it was requested through the admin API.
#[test]
fn a_requested_recovery_loses_nothing_when_the_majority_returns() {
    expect_kept_if_the_majority_returns_first(|cluster, at| {
        begin(cluster, at);
    });
}

/// The unreachable members come back while the decision is being written to the disks. Regression: messages that the
/// queue confirmed with its old majority were lost as soon as the decision was committed.
#[test]
fn no_confirmed_message_is_lost_while_a_recovery_is_committed() {
    let TwoAway { mut cluster, away, left, coordinator, bystander } = three_of_five("when-synced");
    cluster.lead(RaftGroupId::META, coordinator);
    let mut client = cluster.client(away[0]);
    client.confirm_select(&mut cluster);
    let apart = away.iter().flat_map(|at| [left, coordinator, bystander].map(|other| (*at, other)));
    apart.for_each(|(one, other)| cluster.cut(one, other));
    cluster.run(Duration::from_secs(4));
    begin(&mut cluster, coordinator);
    cluster.run(Duration::from_secs(3));
    for at in [left, coordinator, bystander] {
        cluster.stall_disk(at);
    }
    cluster.run(Duration::from_millis(300));
    // The remaining copy must not receive the next message.
    cluster.losses.extend(away.map(|at| (at, left, 4_000)));
    cluster.repair();
    client.publish(&mut cluster, "q", &"x".repeat(5_000));
    let early = client.method_within(&mut cluster, Duration::from_secs(1));
    for at in [left, coordinator, bystander] {
        cluster.resume_disk(at);
    }
    cluster.run(Duration::from_millis(200));
    cluster.losses.clear();
    if early.is_none() {
        client.wait_confirmed(&mut cluster, 1);
    }
    cluster.wait("it goes on from the copy that was left", |cluster| cluster.leader_of(QUEUE) == Some(left));
    cluster.run(Duration::from_secs(5));
    let mut reader = cluster.client(bystander);
    expect_messages(&mut cluster, &mut reader, 1..=10);
    assert_eq!(reader.get(&mut cluster, "q").map(|message| message.body.len()), Some(5_000), "it was confirmed");
}

#[test]
fn a_queue_keeps_its_incarnation_when_the_majority_returns_in_time() {
    let TwoAway { mut cluster, away, coordinator, bystander, .. } = two_of_three_away("when-synced");
    let incarnation = |cluster: &Cluster| cluster.member(away[0]).host().and_then(|host| host.key(QUEUE));
    begin(&mut cluster, coordinator);
    cluster.run(Duration::from_secs(1));
    for at in away {
        cluster.restart(at, |_| ());
    }
    let before = incarnation(&cluster);
    let mut client = cluster.client(bystander);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "11");
    client.wait_confirmed(&mut cluster, 1);
    cluster.run(Duration::from_secs(10));
    assert_eq!((incarnation(&cluster), before.is_some()), (before, true));
    assert!(cluster.events.iter().any(|event| event.contains("are not recovered from one copy: they have changed")));
    expect_messages(&mut cluster, &mut client, 1..=11);
}

/// Regression: only the first request was answered. The second one timed out.
#[test]
fn two_requests_get_the_answer_of_one_decision() {
    let TwoAway { mut cluster, away, coordinator, bystander, .. } = two_of_three_away("when-synced");
    let requests = [coordinator, bystander].map(|at| begin(&mut cluster, at));
    cluster.run(Duration::from_secs(1));
    for at in away {
        cluster.restart(at, |_| ());
    }
    cluster.wait("both are answered", |cluster| requests.iter().all(|request| cluster.answered(*request)));
    for request in requests {
        let refusal = cluster.answer(request).expect_err("the queue has its majority again");
        assert!(refusal.error.contains("have changed since the plan was made: nothing was done"), "{refusal:?}");
    }
}

/// The old incarnation's leader is cut off from the metadata, but not from the client's gateway. The gateway knows of
/// the next incarnation, but not of its leader. Regression: the gateway accepted a confirm from the old leader.
#[test]
fn a_confirm_of_an_earlier_incarnation_is_ignored() {
    let TwoAway { mut cluster, away, left, coordinator, bystander } = three_of_five("when-synced");
    cluster.lead(RaftGroupId::META, coordinator);
    let mut client = cluster.client(bystander);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "11");
    client.wait_confirmed(&mut cluster, 1);
    let apart = |cluster: &mut Cluster, others: &[usize]| {
        away.iter().for_each(|at| others.iter().for_each(|other| cluster.cut(*at, *other)));
    };
    apart(&mut cluster, &[left, coordinator, bystander]);
    cluster.run(Duration::from_secs(4));
    begin(&mut cluster, coordinator);
    cluster.run(Duration::from_secs(3));
    cluster.stopped.push((left, bystander));
    cluster.wait("it is decided", |cluster| {
        cluster.events.iter().any(|event| event.contains("continues as incarnation 2"))
    });
    cluster.repair();
    apart(&mut cluster, &[left, coordinator]);
    client.publish(&mut cluster, "q", &"x".repeat(5_000));
    // This is long enough for the gateway to send the publish to the old leader again.
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(600)), None);
    cluster.let_through(left, bystander);
    cluster.repair();
    client.wait_confirmed(&mut cluster, 2);
    let mut reader = cluster.client(coordinator);
    expect_messages(&mut cluster, &mut reader, 1..=11);
    assert_eq!(reader.get(&mut cluster, "q").map(|message| message.body.len()), Some(5_000));
}
