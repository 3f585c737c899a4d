//! Idle groups, and what wakes them.

use holdfast_machines::ids::{BootId, Incarnation, MemberId, RaftGroupId};
use holdfast_replica::{RaftGroupSpec, group_key};

use crate::harness::Cluster;
use crate::ledger::{Ledger, put};

fn quiesced(seed: u64) -> Cluster {
    let mut cluster = Cluster::settled(seed);
    cluster.put(1, 0..10);
    cluster.run_until(5_000, |cluster| (1..=3).all(|id| cluster.status(id).quiesced));
    cluster
}

#[test]
fn an_idle_group_sends_nothing() {
    let mut cluster = quiesced(1);
    cluster.run_ms(2_000);
    let sent = cluster.sent;
    cluster.run_ms(60_000);
    assert_eq!(cluster.sent, sent);
    assert!((1..=3).all(|id| cluster.host(id).next_deadline().is_none()));
    assert_eq!(cluster.leading(), Some(1));
}

#[test]
fn a_proposal_wakes_an_idle_group_for_a_while() {
    let mut cluster = quiesced(2);
    cluster.run_ms(10_000);
    cluster.propose(1, put(77)).unwrap();
    cluster.run_ms(10);
    assert_eq!(cluster.confirmed(), 11);
    assert!(!cluster.status(1).quiesced);
    cluster.run_until(3_000, |cluster| (1..=3).all(|id| cluster.status(id).quiesced));
    cluster.assert_converged();
}

#[test]
fn asking_an_idle_leader_for_its_lease_renews_it() {
    let mut cluster = quiesced(10);
    cluster.run_ms(10_000);
    assert!(!cluster.may_emit(1));
    cluster.pump(1);
    cluster.run_ms(10);
    assert!(cluster.may_emit(1));
}

#[test]
fn an_idle_group_replaces_a_killed_leader() {
    let mut cluster = quiesced(3);
    cluster.run_ms(10_000);
    cluster.crash(1);
    cluster.suspect(1);
    cluster.run_until(300, |cluster| cluster.leading().is_some());
}

#[test]
fn an_idle_group_elects_a_leader_after_an_unnoticed_restart() {
    let mut cluster = quiesced(4);
    cluster.crash(1);
    cluster.restart(1);
    cluster.run_until(1_000, |cluster| cluster.leading().is_some());
    assert!(cluster.leading() != Some(1) || cluster.status(1).term > 1);
}

/// Regression: a member restarted, and then became leader. Another member heard of the new leadership before it heard
/// of the restart. So it believed that the leadership had ended with the restart. It started elections against the live
/// leader without end, and the group never became idle.
#[test]
fn a_leader_is_followed_although_its_restart_is_noticed_late() {
    let mut cluster = Cluster::settled(4);
    let later = BootId(1_500);
    cluster.with(2, |host, now| host.member_returned(MemberId(1), later, now));
    cluster.run_until(5_000, |cluster| (1..=3).all(|id| cluster.status(id).quiesced));
    assert_eq!((cluster.leading(), cluster.status(2).term), (Some(1), 1));
}

/// The leader's last message before it quiesces the group arrives just after the news of its restart. If the follower
/// quiesced, it would continue to treat its leader as lost.
#[test]
fn a_group_stays_awake_while_a_follower_doubts_its_leader() {
    let mut cluster = Cluster::settled(4);
    while !cluster.status(1).quiesced {
        cluster.run_us(100);
    }
    cluster.with(2, |host, now| host.member_returned(MemberId(1), BootId(1_500), now));
    cluster.run_ms(3);
    assert!([1, 2].iter().all(|id| !cluster.status(*id).quiesced), "{}", cluster.describe());
    cluster.run_until(5_000, |cluster| (1..=3).all(|id| cluster.status(id).quiesced));
    assert_eq!((cluster.leading(), cluster.status(2).term), (Some(1), 1));
}

#[test]
fn a_restarted_member_catches_up_with_an_idle_group() {
    let mut cluster = quiesced(5);
    cluster.crash(3);
    cluster.suspect(3);
    cluster.put(1, 10..20);
    cluster.run_until(5_000, |cluster| (1..=2).all(|id| cluster.status(id).quiesced));
    cluster.run_ms(5_000);
    cluster.restart(3);
    cluster.run_until(1_000, |cluster| cluster.status(3).applied == cluster.status(1).applied);
    cluster.assert_converged();
    assert_eq!(cluster.leading(), Some(1));
}

#[test]
fn a_reconnected_member_catches_up_with_an_idle_group() {
    let mut cluster = quiesced(6);
    cluster.isolate(3);
    cluster.suspect(3);
    cluster.put(1, 10..20);
    cluster.run_until(5_000, |cluster| (1..=2).all(|id| cluster.status(id).quiesced));
    cluster.heal();
    cluster.hear(3);
    cluster.run_until(1_000, |cluster| cluster.status(3).applied == cluster.status(1).applied);
    assert_eq!(cluster.status(1).term, 1);
}

#[test]
fn a_group_stays_awake_while_a_live_member_does_not_answer() {
    let mut cluster = Cluster::settled(11);
    cluster.cut.insert((3, 1));
    cluster.run_ms(5_000);
    assert!(!cluster.status(1).quiesced);
    cluster.heal();
    cluster.run_until(3_000, |cluster| (1..=3).all(|id| cluster.status(id).quiesced));
}

#[test]
fn a_group_becomes_idle_although_messages_were_lost() {
    for seed in 0..10 {
        let mut cluster = Cluster::settled(seed);
        cluster.put(1, 0..3);
        cluster.loss_percent = 30;
        cluster.run_ms(20_000);
        cluster.loss_percent = 0;
        cluster.run_until(10_000, |cluster| (1..=3).all(|id| cluster.status(id).quiesced));
    }
}

#[test]
#[ignore = "slow"]
fn a_thousand_idle_groups_send_nothing() {
    let mut cluster = Cluster::new(3, 8);
    for group in 100..1_100 {
        let key = group_key(RaftGroupId(group), Incarnation::default());
        let leader = Some(MemberId(group % 3 + 1));
        let voters = [1, 2, 3].map(MemberId).to_vec();
        let spec = RaftGroupSpec { key, voters, learners: Vec::new(), leader, machine: Ledger::default() };
        for id in 1..=3 {
            let spec = spec.clone();
            cluster.with(id, |host, now| host.create_group(spec, now)).unwrap();
        }
    }
    cluster.run_ms(4_000);
    assert!((1..=3).all(|id| cluster.host(id).next_deadline().is_none()));
    let sent = cluster.sent;
    cluster.run_ms(60_000);
    assert_eq!(cluster.sent, sent);
    // All groups have a leader again soon after one member dies.
    cluster.crash(1);
    cluster.suspect(1);
    cluster.run_ms(1_500);
    let led = cluster.host(2).leaderships() + cluster.host(3).leaderships();
    assert_eq!(led, 1_000);
}

#[test]
fn a_returning_member_that_lacks_nothing_wakes_no_group() {
    let mut cluster = quiesced(9);
    let boot = BootId(1_001 + 2_000);
    cluster.with(1, |host, now| host.member_returned(MemberId(3), boot, now));
    assert!(cluster.status(1).quiesced);
}
