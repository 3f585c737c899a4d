//! Queues that have lost the majority of their replicas for good, while the metadata still have a majority.

use crate::test_cluster::recovery::{
    QUEUE, TwoAway, expect_messages, on_some, plan, recover, set_policy, two_of_three_away,
};
use crate::test_cluster::streams::from;
use crate::test_cluster::{Cluster, short};
use holdfast_amqp_codec::{FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminErrorKind, AdminReply};
use holdfast_engine::queue_recovery::QueueScope;
use holdfast_journal::{Corruption, Recovered};
use holdfast_machines::time::Duration;
use holdfast_recovery::forced_recovery::Outcome;

/// The queue's leader, the member with the other replica, and the member without one.
fn places(cluster: &Cluster) -> (usize, usize, usize) {
    let leader = cluster.leader_of(QUEUE).expect("led");
    let holds = |at: &usize| cluster.member(*at).host().is_some_and(|host| host.is_present(QUEUE));
    let other = (0..3).filter(holds).find(|at| *at != leader).expect("two replicas");
    (leader, other, 3 - leader - other)
}

/// A cluster with a queue that has two replicas and `count` confirmed messages.
fn with_messages(promote: &str, count: u64) -> Cluster {
    on_some(3, 2, promote, count)
}

/// Kills a member, and starts it with an empty disk two seconds later.
fn lose_disk(cluster: &mut Cluster, at: usize) {
    cluster.kill(at);
    cluster.run(Duration::from_secs(2));
    come_back_blank(cluster, at);
}

fn come_back_blank(cluster: &mut Cluster, at: usize) {
    cluster.restart(at, |recovered| *recovered = Recovered::default());
    cluster.wait("the blank disk has joined", |cluster| cluster.member(at).ready());
}

/// A queue of two replicas and ten confirmed messages, whose leader has restarted with a blank disk. Also returns the
/// member with the remaining copy, and the member that never had one.
fn half_lost(promote: &str) -> (Cluster, usize, usize) {
    let mut cluster = with_messages(promote, 10);
    let (leader, left, without) = places(&cluster);
    lose_disk(&mut cluster, leader);
    cluster.run(Duration::from_secs(5));
    assert_eq!(cluster.leader_of(QUEUE), None, "one of two is no majority");
    (cluster, left, without)
}

/// The number of voters in the latest incarnation that has a leader.
fn voters(cluster: &Cluster) -> usize {
    let status = |at: usize| cluster.member(at).host()?.status(QUEUE).filter(|it| it.me_leading && !it.joint);
    let led = (0..cluster.size()).filter(|at| cluster.is_alive(*at)).filter_map(status);
    led.max_by_key(|status| status.key.incarnation.counter).map_or(0, |status| status.voters.len())
}

#[test]
fn a_queue_recovers_from_its_last_replica_and_gets_a_second_one() {
    let (mut cluster, left, without) = half_lost("when-synced");
    let planned = plan(&mut cluster, without, false);
    let [group] = planned.groups.as_slice() else { panic!("{planned:?}") };
    assert_eq!((&group.outcome, group.source_name.as_str()), (&Outcome::Whole, format!("m{left}").as_str()));
    assert_eq!(group.queues[0].messages, 0, "the copy was not told of the last commit, and keeps its entries anyway");
    assert_eq!(recover(&mut cluster, left, false, Some(planned.hash())), Ok(AdminReply::Done));
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE) == Some(left));
    cluster.wait("it has two replicas again", |cluster| voters(cluster) == 2);
    let mut client = cluster.client(without);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "11");
    client.wait_confirmed(&mut cluster, 1);
    // Both replicas have all messages, so the queue survives a restart of member `left`.
    cluster.run(Duration::from_secs(2));
    cluster.kill(left);
    cluster.restart(left, |_| ());
    cluster.wait("it is led again", |cluster| cluster.leader_of(QUEUE).is_some());
    expect_messages(&mut cluster, &mut client, 1..=11);
    let again = plan(&mut cluster, without, true);
    assert!(again.groups.is_empty(), "there is nothing left to recover: {again:?}");
}

#[test]
fn a_plan_counts_the_messages_of_the_copy() {
    let mut cluster = with_messages("when-synced", 10);
    cluster.run(Duration::from_millis(200));
    let (leader, _, without) = places(&cluster);
    lose_disk(&mut cluster, leader);
    cluster.run(Duration::from_secs(5));
    assert_eq!(plan(&mut cluster, without, false).groups[0].queues[0].messages, 10);
}

#[test]
fn a_recovery_with_a_wrong_plan_hash_is_refused() {
    let (mut cluster, left, _) = half_lost("when-synced");
    let refusal = recover(&mut cluster, left, false, Some("0123".into())).expect_err("another plan");
    assert_eq!(refusal.kind, AdminErrorKind::Conflict);
    cluster.run(Duration::from_secs(2));
    assert_eq!(cluster.leader_of(QUEUE), None);
}

#[test]
fn a_replica_of_an_earlier_incarnation_is_copied_anew_on_return() {
    let mut cluster = with_messages("when-synced", 1);
    let (leader, left, without) = places(&cluster);
    cluster.kill(leader);
    cluster.run(Duration::from_secs(5));
    let patient = plan(&mut cluster, without, false);
    assert!(patient.groups.is_empty() && patient.waiting.len() == 1, "{patient:?}");
    let refusal = recover(&mut cluster, without, false, Some(patient.hash())).expect_err("it may come back");
    assert_eq!(refusal.kind, AdminErrorKind::Conflict);
    let forced = plan(&mut cluster, without, true);
    assert_eq!(recover(&mut cluster, without, true, Some(forced.hash())), Ok(AdminReply::Done));
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE) == Some(left));
    let mut client = cluster.client(without);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "2");
    client.wait_confirmed(&mut cluster, 1);
    cluster.restart(leader, |_| ());
    cluster.wait("it takes part in the new incarnation", |cluster| voters(cluster) == 2);
    let key = |at: usize| cluster.member(at).host().and_then(|host| host.key(QUEUE));
    assert_eq!(key(leader), key(left));
    expect_messages(&mut cluster, &mut client, 1..=2);
}

#[test]
fn a_queue_without_replicas_can_be_recovered_empty() {
    let (mut cluster, left, without) = half_lost("when-synced");
    lose_disk(&mut cluster, left);
    cluster.run(Duration::from_secs(2));
    let planned = plan(&mut cluster, without, false);
    assert_eq!(planned.groups[0].outcome, Outcome::NoCopy);
    assert_eq!(recover(&mut cluster, without, false, Some(planned.hash())), Ok(AdminReply::Done));
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE).is_some());
    cluster.run(Duration::from_secs(3));
    let mut client = cluster.client(without);
    assert_eq!(client.get(&mut cluster, "q"), None);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "new");
    client.wait_confirmed(&mut cluster, 1);
    assert_eq!(client.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("new"));
}

#[test]
fn a_queue_whose_last_replica_is_damaged_is_not_recovered() {
    let (mut cluster, left, without) = half_lost("always");
    cluster.kill(left);
    cluster.restart(left, |recovered| {
        let copy = recovered.groups.iter_mut().find(|group| group.key.group == QUEUE.0).expect("a copy");
        copy.corruption =
            Some(Corruption { missing: vec![5..=5], why: "a rotten block".into(), ..Corruption::default() });
    });
    let key = |cluster: &Cluster| cluster.member(left).host().and_then(|host| host.key(QUEUE));
    let before = key(&cluster);
    cluster.wait("the metadata are led", |cluster| cluster.member(left).ready());
    // This is longer than the time after which the policy lets a queue continue without a majority.
    cluster.run(Duration::from_secs(60));
    let planned = plan(&mut cluster, without, true);
    assert!(planned.groups.is_empty(), "it would begin anew, empty: {planned:?}");
    assert_eq!((planned.damaged[0].name.as_str(), planned.damaged[0].copies.len()), ("q", 1));
    let refusal = recover(&mut cluster, without, true, Some(planned.hash())).expect_err("it would destroy the copy");
    assert_eq!(refusal.kind, AdminErrorKind::Conflict);
    assert!(refusal.error.contains(&format!("that of m{left} (a rotten block")), "{refusal:?}");
    assert!(refusal.hint.contains("recover plan"), "{refusal:?}");
    cluster.run(Duration::from_secs(5));
    assert_eq!((key(&cluster).is_some(), key(&cluster)), (true, before), "the copy is as it was");
}

#[test]
fn a_replica_found_damaged_during_a_recovery_is_kept() {
    let (mut cluster, left, without) = half_lost("when-synced");
    cluster.kill(left);
    cluster.restart(left, |_| ());
    cluster.wait("it is back", |cluster| cluster.member(left).ready());
    assert!(!cluster.rot(left, "5").is_empty());
    let planned = plan(&mut cluster, without, true);
    assert_eq!(planned.groups[0].outcome, Outcome::Whole, "nobody knows yet");
    let refusal = recover(&mut cluster, without, true, Some(planned.hash())).expect_err("it shows by then");
    assert_eq!(refusal.kind, AdminErrorKind::Conflict, "{refusal:?}");
    cluster.run(Duration::from_secs(30));
    let again = plan(&mut cluster, without, true);
    assert!(again.groups.is_empty(), "it would begin anew, empty: {again:?}");
    assert_eq!(again.damaged[0].copies[0].member, format!("m{left}"));
}

#[test]
fn a_queue_recovers_by_itself_only_when_its_policy_allows_it() {
    let (mut cluster, left, without) = half_lost("always");
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE) == Some(left));
    let mut client = cluster.client(without);
    expect_messages(&mut cluster, &mut client, 1..=10);
    let (mut cluster, ..) = half_lost("when-synced");
    cluster.run(Duration::from_secs(60));
    assert_eq!(cluster.leader_of(QUEUE), None);
}

#[test]
fn a_sound_replica_continues_alone_when_the_other_is_beyond_repair() {
    let mut cluster = with_messages("when-synced", 10);
    let (leader, other, without) = places(&cluster);
    for at in [leader, other] {
        cluster.kill(at);
    }
    cluster.run(Duration::from_secs(2));
    cluster.restart(leader, |_| ());
    cluster.restart(other, |recovered| {
        let copy = recovered.groups.iter_mut().find(|group| group.key.group == QUEUE.0).expect("a copy");
        // Even the term in which the replica voted is unreadable.
        copy.corruption = Some(Corruption { hard_state: true, why: "a rotten block".into(), ..Corruption::default() });
    });
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE) == Some(leader));
    cluster.wait("it has two replicas again", |cluster| voters(cluster) == 2);
    assert!(cluster.events.iter().any(|event| event.contains("all that it lacks are damaged replicas")));
    let mut client = cluster.client(without);
    expect_messages(&mut cluster, &mut client, 1..=10);
}

fn delete(if_unused: bool) -> Method {
    Method::QueueDelete { queue: short("q"), if_unused, if_empty: false, no_wait: false }
}

#[test]
fn an_unavailable_queue_can_be_deleted_but_not_conditionally() {
    let (mut cluster, left, without) = half_lost("when-synced");
    let mut client = cluster.client(without);
    let begun = cluster.now;
    let answer = client.call(&mut cluster, 1, delete(true));
    let Method::ChannelClose { reply_code: 406, reply_text, .. } = answer else { panic!("{answer:?}") };
    assert!(reply_text.as_str().contains("cannot check whether it is unused"), "{reply_text:?}");
    client.send(&mut cluster, 1, Method::ChannelCloseOk {});
    client.open_channel(&mut cluster, 1);
    client.publish(&mut cluster, "q", "it waits");
    assert_eq!(client.call(&mut cluster, 1, delete(false)), Method::QueueDeleteOk { message_count: 0 });
    assert!(cluster.now.since(begun) < Duration::from_secs(25));
    cluster.run(Duration::from_secs(1));
    assert!(cluster.member(left).host().is_some_and(|host| host.key(QUEUE).is_none()), "its replica is destroyed");
    client.declare(&mut cluster, "q");
    assert_eq!(client.get(&mut cluster, "q"), None);
}

/// Guards against this bug: a replica of a deleted queue stayed on its disk for ever.
#[test]
fn replicas_of_earlier_incarnations_are_removed_with_their_queue() {
    let mut cluster = with_messages("when-synced", 1);
    let (away, left, without) = places(&cluster);
    cluster.cut(away, left);
    cluster.cut(away, without);
    cluster.run(Duration::from_secs(5));
    let forced = plan(&mut cluster, without, true);
    assert_eq!(recover(&mut cluster, without, true, Some(forced.hash())), Ok(AdminReply::Done));
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE) == Some(left));
    let delete = AdminAction::DeleteQueue { vhost: "/".into(), name: "q".into() };
    assert_eq!(cluster.admin(without, delete), Ok(AdminReply::Done));
    let holds = |cluster: &Cluster, at: usize| cluster.member(at).host().is_some_and(|it| it.key(QUEUE).is_some());
    assert!(holds(&cluster, away), "it knows nothing of all that");
    cluster.repair();
    cluster.run(Duration::from_secs(10));
    assert!((0..3).all(|at| !holds(&cluster, at)), "nothing is left of a queue that is gone");
}

#[test]
fn an_operator_can_delete_an_unavailable_queue_at_once() {
    let (mut cluster, left, without) = half_lost("when-synced");
    let delete = || AdminAction::DeleteQueue { vhost: "/".into(), name: "q".into() };
    assert_eq!(cluster.admin(without, delete()), Ok(AdminReply::Done));
    cluster.run(Duration::from_secs(1));
    assert!(cluster.member(left).host().is_some_and(|host| host.key(QUEUE).is_none()));
    assert_eq!(cluster.admin(without, delete()).map_err(|error| error.kind), Err(AdminErrorKind::NotFound));
}

#[test]
fn a_queue_never_starts_empty_a_second_time_without_approval() {
    let mut cluster = Cluster::ready(3);
    set_policy(&mut cluster, 1, "when-synced");
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    cluster.run(Duration::from_secs(1));
    let first = cluster.leader_of(QUEUE).expect("led");
    lose_disk(&mut cluster, first);
    cluster.run(Duration::from_secs(5));
    let planned = plan(&mut cluster, first, false);
    assert_eq!(planned.groups[0].outcome, Outcome::NoCopy);
    assert_eq!(recover(&mut cluster, first, false, Some(planned.hash())), Ok(AdminReply::Done));
    cluster.wait("it has begun anew", |cluster| cluster.leader_of(QUEUE).is_some());
    let holder = cluster.leader_of(QUEUE).expect("led");
    cluster.run(Duration::from_secs(2));
    cluster.kill(holder);
    cluster.restart(holder, |recovered| {
        recovered.groups.retain(|group| group.key.group != QUEUE.0);
        recovered.forgetful = true;
    });
    cluster.wait("the member is back", |cluster| cluster.member(holder).ready());
    cluster.run(Duration::from_secs(20));
    assert_eq!(cluster.leader_of(QUEUE), None, "it would be empty, and nobody was asked");
    let planned = plan(&mut cluster, holder, false);
    assert_eq!(planned.groups[0].outcome, Outcome::NoCopy);
    assert_eq!(recover(&mut cluster, holder, false, Some(planned.hash())), Ok(AdminReply::Done));
    cluster.wait("it begins anew once that was said", |cluster| cluster.leader_of(QUEUE).is_some());
}

/// Regression: the queue's next incarnation did not know the consumer, and did not tell the consumer's member. The
/// client waited for ever.
#[test]
fn a_consumer_is_served_or_cancelled_after_a_queue_started_empty() {
    let mut cluster = with_messages("when-synced", 1);
    let (leader, left, without) = places(&cluster);
    let mut consumer = cluster.client(without);
    consumer.consume(&mut cluster, "q", "c", false);
    let first = consumer.receive(&mut cluster);
    consumer.ack(&mut cluster, first.tag, false);
    cluster.run(Duration::from_secs(2));
    for at in [leader, left] {
        lose_disk(&mut cluster, at);
        cluster.run(Duration::from_secs(2));
    }
    let planned = plan(&mut cluster, without, false);
    assert_eq!(planned.groups[0].outcome, Outcome::NoCopy);
    assert_eq!(recover(&mut cluster, without, false, Some(planned.hash())), Ok(AdminReply::Done));
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE).is_some());
    let mut publisher = cluster.client(left);
    publisher.confirm_select(&mut cluster);
    publisher.publish(&mut cluster, "q", "new");
    publisher.wait_confirmed(&mut cluster, 1);
    let heard = consumer.method_within(&mut cluster, Duration::from_secs(10));
    assert!(heard.is_some(), "neither a message nor a word that there will be none");
}

/// The queue continues from an older copy, and gives a new message the number of a lost one that the consumer has
/// received. Regression: the new message was not delivered, and a late acknowledgement of the lost one removed it.
#[test]
fn a_recovered_queue_does_not_confuse_new_messages_with_lost_ones() {
    let mut cluster = Cluster::ready(5);
    set_policy(&mut cluster, 3, "when-synced");
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    cluster.run(Duration::from_secs(1));
    let leader = cluster.leader_of(QUEUE).expect("led");
    let holds = |at: usize| cluster.member(at).host().is_some_and(|host| host.is_present(QUEUE));
    let (others, without): (Vec<usize>, Vec<usize>) = (0..5).filter(|at| *at != leader).partition(|at| holds(*at));
    let (&[other, behind], &[gateway, publisher]) = (&others[..], &without[..]) else {
        panic!("{others:?}, {without:?}")
    };
    let mut consumer = cluster.client(gateway);
    consumer.qos(&mut cluster, 10);
    consumer.consume(&mut cluster, "q", "c", false);
    cluster.run(Duration::from_secs(1));
    // Small messages still reach the replica `behind`. The next entry is too large.
    cluster.losses.extend([(leader, behind, 4_000), (other, behind, 4_000)]);
    let mut client = cluster.client(publisher);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", &"x".repeat(5_000));
    client.wait_confirmed(&mut cluster, 1);
    let lost = consumer.receive(&mut cluster);
    for at in [leader, other] {
        cluster.kill(at);
    }
    cluster.losses.clear();
    cluster.run(Duration::from_secs(2));
    for at in [leader, other] {
        come_back_blank(&mut cluster, at);
    }
    cluster.run(Duration::from_secs(2));
    let planned = plan(&mut cluster, behind, false);
    assert_eq!(recover(&mut cluster, behind, false, Some(planned.hash())), Ok(AdminReply::Done));
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE).is_some());
    let mut client = cluster.client(behind);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "new");
    client.wait_confirmed(&mut cluster, 1);
    cluster.run(Duration::from_secs(2));
    consumer.ack(&mut cluster, lost.tag, false);
    let delivered = consumer.receive(&mut cluster);
    assert_eq!(delivered.body, "new", "it goes on with its consumer");
    cluster.run(Duration::from_secs(2));
    consumer.drop_connection(&mut cluster);
    cluster.run(Duration::from_secs(1));
    assert_eq!(client.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("new"));
}

/// Checks that a new plan names another copy after the planned one was lost, and that the queue continues from it with
/// all ten messages.
fn goes_on_from_another_copy(cluster: &mut Cluster, at: usize, even_if_away: bool) {
    let planned = plan(cluster, at, even_if_away);
    assert_ne!(planned.groups[0].outcome, Outcome::NoCopy, "{planned:?}");
    assert_eq!(recover(cluster, at, even_if_away, Some(planned.hash())), Ok(AdminReply::Done));
    cluster.wait("it has three replicas again", |cluster| voters(cluster) == 3);
    let mut client = cluster.client(at);
    expect_messages(cluster, &mut client, 1..=10);
}

/// A queue has continued from the copy on `left`. The members in `away` are still down, and have copies of the earlier
/// incarnation.
fn gone_on_from_one_of_three() -> TwoAway {
    let mut state = two_of_three_away("when-synced");
    let (cluster, left) = (&mut state.cluster, state.left);
    let planned = plan(cluster, left, true);
    assert_eq!(recover(cluster, left, true, Some(planned.hash())), Ok(AdminReply::Done));
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE) == Some(left));
    state
}

/// Regression: members destroyed their copies of the earlier incarnation as soon as the next one had a leader. The next
/// one was on a single disk then, and no copy was left if that disk was lost too.
#[test]
fn old_replicas_are_kept_until_a_recovered_queue_is_on_more_disks() {
    let TwoAway { mut cluster, away, left, bystander, .. } = gone_on_from_one_of_three();
    let mut client = cluster.client(bystander);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", &"x".repeat(5_000));
    client.wait_confirmed(&mut cluster, 1);
    // The other members hear which member leads the queue, but receive no entries from it.
    cluster.losses.extend(away.map(|at| (left, at, 4_000)));
    for at in away {
        cluster.restart(at, |_| ());
    }
    cluster.run(Duration::from_secs(10));
    cluster.losses.clear();
    lose_disk(&mut cluster, left);
    cluster.run(Duration::from_secs(5));
    goes_on_from_another_copy(&mut cluster, bystander, true);
}

#[test]
fn returning_members_replace_old_replicas_in_any_order() {
    for first in 0..2 {
        let TwoAway { mut cluster, away, .. } = gone_on_from_one_of_three();
        cluster.restart(away[first], |_| ());
        cluster.wait("it has two replicas", |cluster| voters(cluster) == 2);
        cluster.restart(away[1 - first], |_| ());
        cluster.wait("it has three replicas", |cluster| voters(cluster) == 3);
    }
}

/// Regression: the first of two members with old copies waited until the second one had replaced its copy. The queue's
/// leader could not reach the second member, so the queue stayed on one disk.
#[test]
fn a_recovered_queue_gets_replicas_despite_an_unreachable_member() {
    for unreachable in 0..2 {
        let TwoAway { mut cluster, away, left, .. } = gone_on_from_one_of_three();
        cluster.cut(left, away[unreachable]);
        for at in away {
            cluster.restart(at, |_| ());
        }
        cluster.wait("it has two replicas", |cluster| voters(cluster) == 2);
        cluster.repair();
        cluster.wait("it has three replicas", |cluster| voters(cluster) == 3);
    }
}

#[test]
fn a_recovered_queue_gets_replicas_despite_a_stalled_disk() {
    for hangs in 0..2 {
        let TwoAway { mut cluster, away, left, .. } = gone_on_from_one_of_three();
        away.iter().for_each(|at| cluster.cut(left, *at));
        for at in away {
            cluster.restart(at, |_| ());
        }
        cluster.wait("they are back", |cluster| away.iter().all(|at| cluster.member(*at).ready()));
        cluster.stall_disk(away[hangs]);
        cluster.run(Duration::from_secs(3));
        cluster.repair();
        cluster.wait("it has two replicas", |cluster| voters(cluster) == 2);
    }
}

/// Regression: the member that had lost the copy did not report the loss. It waited for the group's leader, but no
/// other member could lead the group.
#[test]
fn a_recovery_from_a_lost_replica_is_reported_and_can_be_repeated() {
    let TwoAway { mut cluster, away, left, bystander, .. } = gone_on_from_one_of_three();
    cluster.kill(left);
    cluster.restart(left, |recovered| {
        recovered.groups.retain(|group| group.key.group != QUEUE.0);
        recovered.forgetful = true;
    });
    let said = |cluster: &Cluster| {
        let is_it = |event: &&String| event.contains("cannot continue from the replica here: this member has no copy");
        cluster.events.iter().filter(is_it).count()
    };
    cluster.wait("it says so", |cluster| said(cluster) > 0);
    for at in away {
        cluster.restart(at, |_| ());
    }
    cluster.run(Duration::from_secs(10));
    assert_eq!(said(&cluster), 1);
    goes_on_from_another_copy(&mut cluster, bystander, false);
}

/// The reader's member has cached the messages that are lost.
#[test]
fn a_stream_continues_with_the_chosen_gap() {
    for offset_gap in [Some(0), Some(100), None] {
        let mut cluster = Cluster::ready(5);
        let mut publisher = cluster.stream("s", &[("x-initial-cluster-size", FieldValue::I64(3))]);
        publisher.append(&mut cluster, "s", 0..3);
        cluster.run(Duration::from_secs(1));
        let holds = |at: &usize| cluster.member(*at).host().is_some_and(|host| host.is_present(QUEUE));
        let (with, without): (Vec<usize>, Vec<usize>) = (0..5).partition(holds);
        let (&[left, first, second], gateway) = (&with[..], without[0]) else { panic!("{with:?}") };
        let mut waiting = cluster.reader(gateway, ("s", "c"), 100, &[from("first")]);
        waiting.expect_offsets(&mut cluster, 0..3);
        cluster.kill(left);
        cluster.run(Duration::from_secs(3));
        let mut publisher = cluster.client(first);
        publisher.confirm_select(&mut cluster);
        publisher.append(&mut cluster, "s", 3..6);
        waiting.expect_offsets(&mut cluster, 3..6);
        [first, second].into_iter().for_each(|at| cluster.kill(at));
        cluster.restart(left, |_| {});
        cluster.run(Duration::from_secs(8));

        let plan_hash = Some(plan(&mut cluster, gateway, true).hash());
        let scope = QueueScope { even_if_away: true, queue: None, offset_gap };
        assert_eq!(cluster.admin(gateway, AdminAction::RecoverQueues { scope, plan_hash }), Ok(AdminReply::Done));
        cluster.run(Duration::from_secs(1));
        let mut reader = cluster.reader(gateway, ("s", "c"), 100, &[from("first")]);
        // By default, messages that the replica does not know to be committed get their offsets after the jump.
        let kept = [(); 3].map(|()| reader.read(&mut cluster).offset);
        assert!(offset_gap.is_none() || kept == [0, 1, 2], "{offset_gap:?}: {kept:?}");
        let mut publisher = cluster.client(left);
        publisher.confirm_select(&mut cluster);
        publisher.append(&mut cluster, "s", 77..78);
        let read = reader.read(&mut cluster);
        assert_eq!(read.body, "77");
        assert!(offset_gap.map_or(read.offset > 1 << 32, |size| read.offset == 3 + size), "{read:?}");
    }
}
