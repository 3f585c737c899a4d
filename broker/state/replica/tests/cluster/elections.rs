//! Elections, changes of leader, and the conditions under which a leader may act.

use std::time::Duration;

use holdfast_machines::ids::{Incarnation, MemberId};
use holdfast_replica::{HostConfig, ProposeError, RaftGroupSpec, Role, TransferError, group_key};

use crate::harness::{Cluster, GROUP, key};
use crate::ledger::{Ledger, put};
use crate::repair::rot;

#[test]
fn the_chosen_member_leads_a_new_group_without_an_election() {
    let mut cluster = Cluster::new(3, 1);
    cluster.create(&[1, 2, 3], Some(2));
    cluster.run_until(50, |cluster| cluster.leading() == Some(2));
    assert_eq!(cluster.status(2).term, 1);
    cluster.put(2, 0..10);
    cluster.run_ms(20);
    assert_eq!(cluster.confirmed(), 10);
    cluster.run_ms(200);
    cluster.assert_converged();
}

#[test]
fn a_new_group_without_a_chosen_leader_elects_one() {
    let mut cluster = Cluster::new(3, 2);
    cluster.create(&[1, 2, 3], None);
    cluster.run_until(1_500, |cluster| cluster.leading().is_some());
}

#[test]
fn a_chosen_leader_sends_nothing_before_its_creation_record_is_on_disk() {
    let mut cluster = Cluster::new(3, 3);
    cluster.member(1).stalled = true;
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(300);
    assert_eq!(cluster.role(1), Role::Forming);
    assert_eq!(cluster.propose(1, put(1)), Err(ProposeError::Busy));
    assert_eq!(cluster.sent, 0);
    cluster.member(1).stalled = false;
    cluster.run_until(50, |cluster| cluster.leading() == Some(1));
}

#[test]
fn a_late_chosen_leader_follows_the_elected_one() {
    let mut cluster = Cluster::new(3, 3);
    cluster.member(1).stalled = true;
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_until(3_000, |cluster| matches!(cluster.leading(), Some(2 | 3)));
    let leader = cluster.leading().unwrap();
    cluster.put(leader, 0..5);
    cluster.member(1).stalled = false;
    cluster.run_ms(500);
    assert_eq!(cluster.leading(), Some(leader));
    cluster.assert_converged();
}

#[test]
fn a_chosen_leader_that_restarts_must_be_elected() {
    let mut cluster = Cluster::new(3, 4);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.isolate(1);
    cluster.run_ms(50);
    cluster.crash(1);
    cluster.restart(1);
    cluster.run_ms(100);
    assert_eq!(cluster.role(1), Role::Follower);
    cluster.heal();
    cluster.run_until(3_000, |cluster| cluster.leading().is_some());
    let leader = cluster.leading().unwrap();
    assert!(cluster.status(leader).term > 1);
}

#[test]
fn a_group_can_be_created_again_after_its_creation_record_was_lost() {
    let mut cluster = Cluster::new(3, 5);
    cluster.member(1).stalled = true;
    cluster.create(&[1, 2, 3], Some(1));
    cluster.crash(1);
    cluster.member(1).stalled = false;
    cluster.restart(1);
    let spec = cluster.group_spec(&[1, 2, 3], Some(1));
    cluster.with(1, |host, now| host.create_group(spec, now)).unwrap();
    cluster.run_until(50, |cluster| cluster.leading() == Some(1));
}

#[test]
fn messages_for_a_group_are_parked_until_it_is_created() {
    let mut cluster = Cluster::new(3, 6);
    let spec = cluster.group_spec(&[1, 2, 3], Some(1));
    for id in [1, 2] {
        let spec = spec.clone();
        cluster.with(id, |host, now| host.create_group(spec, now)).unwrap();
    }
    cluster.run_ms(20);
    cluster.with(3, |host, now| host.create_group(spec, now)).unwrap();
    cluster.run_ms(10);
    assert_eq!(cluster.status(3).leader, Some(MemberId(1)));
    assert_eq!(cluster.status(3).last, cluster.status(1).last);
}

#[test]
fn a_follower_refuses_proposals_and_names_the_leader() {
    let mut cluster = Cluster::settled(7);
    let sent = cluster.sent;
    let refused = cluster.propose(2, put(1));
    assert_eq!(refused, Err(ProposeError::NotLeader { leader: Some(MemberId(1)) }));
    assert_eq!(cluster.sent, sent);
}

#[test]
fn a_proposal_with_a_reserved_or_empty_payload_is_refused() {
    let mut cluster = Cluster::settled(8);
    assert_eq!(cluster.propose(1, vec![255, 1, 2].into()), Err(ProposeError::BadPayload));
    assert_eq!(cluster.propose(1, Vec::new().into()), Err(ProposeError::BadPayload));
}

#[test]
fn a_killed_leader_is_replaced_at_once_when_it_is_suspected() {
    for seed in 0..20 {
        let mut cluster = Cluster::settled(seed);
        cluster.put(1, 0..20);
        cluster.run_ms(2);
        cluster.crash(1);
        cluster.suspect(1);
        cluster.run_until(200, |cluster| cluster.leading().is_some());
        let leader = cluster.leading().unwrap();
        cluster.put(leader, 100..110);
        cluster.run_ms(300);
        cluster.restart(1);
        cluster.run_ms(500);
        cluster.assert_converged();
    }
}

#[test]
fn a_killed_leader_is_replaced_without_a_suspicion() {
    let mut cluster = Cluster::settled(9);
    cluster.crash(1);
    cluster.run_until(2_500, |cluster| cluster.leading().is_some());
}

#[test]
fn a_wrong_suspicion_causes_no_election() {
    let mut cluster = Cluster::settled(10);
    cluster.with(2, |host, now| host.member_suspected(MemberId(1), now));
    cluster.run_ms(3_000);
    assert_eq!(cluster.leading(), Some(1));
    assert_eq!(cluster.status(1).term, 1);
}

#[test]
fn a_replaced_leader_sends_no_effects_after_a_pause() {
    let mut cluster = Cluster::settled(11);
    cluster.put(1, 0..5);
    cluster.run_ms(50);
    // These entries were sent and acknowledged, but the leader receives the acknowledgements only after its pause.
    cluster.put(1, 5..10);
    cluster.pause(1);
    cluster.run_ms(1);
    cluster.suspect(1);
    cluster.run_until(2_000, |cluster| cluster.leading().is_some());
    cluster.run_ms(30_000);
    assert!(!cluster.may_emit(1));
    let before = cluster.truth.confirmed[&GROUP].clone();
    cluster.resume(1);
    assert!(!cluster.may_emit(1));
    let proposed = cluster.propose(1, put(99));
    cluster.complete_write(1);
    assert_eq!(cluster.truth.confirmed[&GROUP], before, "{proposed:?}");
    cluster.hear(1);
    cluster.run_ms(1_000);
    assert_ne!(cluster.leading(), Some(1));
    cluster.assert_converged();
    assert!(!cluster.ledger(2).numbers().contains(&99));
}

#[test]
fn a_leader_without_a_majority_withholds_effects_and_steps_down() {
    let mut cluster = Cluster::settled(12);
    cluster.put(1, 0..3);
    cluster.run_ms(20);
    cluster.isolate(1);
    cluster.run_ms(599);
    assert!(!cluster.may_emit(1));
    cluster.run_ms(1_500);
    assert_ne!(cluster.role(1), Role::Leader);
    cluster.heal();
    cluster.run_ms(1_000);
    cluster.assert_converged();
}

#[test]
fn a_flapping_link_causes_no_elections() {
    let mut cluster = Cluster::settled(13);
    for _ in 0..30 {
        cluster.isolate(3);
        cluster.run_ms(1_000);
        cluster.heal();
        cluster.run_ms(1_000);
    }
    assert_eq!(cluster.status(1).term, 1);
    assert_eq!(cluster.leading(), Some(1));
}

#[test]
fn leadership_is_transferred_to_the_named_member() {
    let mut cluster = Cluster::settled(14);
    cluster.put(1, 0..10);
    cluster.with(1, |host, _| host.transfer_leader(GROUP, MemberId(3))).unwrap();
    cluster.run_until(200, |cluster| cluster.leading() == Some(3));
    cluster.put(3, 10..20);
    cluster.run_ms(300);
    cluster.assert_converged();
    assert_eq!(cluster.ledger(1).numbers().len(), 20);
}

#[test]
fn leadership_is_not_transferred_to_a_lagging_or_silent_member() {
    let mut cluster = Cluster::settled(15);
    let transfer = |cluster: &mut Cluster, to| cluster.with(1, |host, _| host.transfer_leader(GROUP, MemberId(to)));
    assert_eq!(transfer(&mut cluster, 9), Err(TransferError::NotAVoter(MemberId(9))));
    cluster.isolate(3);
    cluster.run_ms(700);
    assert_eq!(transfer(&mut cluster, 3), Err(TransferError::NotLive(MemberId(3))));
    cluster.put(1, 0..2_000);
    cluster.run_ms(500);
    cluster.heal();
    cluster.member(3).stalled = true;
    cluster.run_ms(400);
    assert!(matches!(transfer(&mut cluster, 3), Err(TransferError::Lagging { .. })));
    assert_eq!(cluster.leading(), Some(1));
}

#[test]
fn a_draining_member_hands_over_all_its_leaderships() {
    let mut cluster = Cluster::new(3, 16);
    for group in 10..30 {
        let key = group_key(holdfast_machines::ids::RaftGroupId(group), Incarnation::default());
        let voters = [1, 2, 3].map(MemberId).to_vec();
        let spec =
            RaftGroupSpec { key, voters, learners: Vec::new(), leader: Some(MemberId(1)), machine: Ledger::default() };
        for id in 1..=3 {
            let spec = spec.clone();
            cluster.with(id, |host, now| host.create_group(spec, now)).unwrap();
        }
    }
    cluster.run_ms(100);
    assert_eq!(cluster.host(1).leaderships(), 20);
    cluster.with(1, |host, now| host.drain(now + Duration::from_secs(5), now));
    cluster.run_until(1_000, |cluster| cluster.host(1).leaderships() == 0);
    cluster.run_ms(500);
    let (second, third) = (cluster.host(2).leaderships(), cluster.host(3).leaderships());
    assert_eq!(second + third, 20);
    assert!(second >= 5 && third >= 5, "{second} and {third}");
}

#[test]
fn a_leader_with_a_stalled_disk_hands_over_its_leadership() {
    let mut cluster = Cluster::settled(17);
    cluster.member(1).stalled = true;
    cluster.put(1, 0..3);
    cluster.run_until(2_500, |cluster| matches!(cluster.leading(), Some(2 | 3)));
    let leader = cluster.leading().unwrap();
    assert_eq!(cluster.ledger(leader).numbers(), [0, 1, 2]);
    cluster.member(1).stalled = false;
    cluster.run_ms(1_000);
    cluster.assert_converged();
}

#[test]
fn a_follower_with_a_stalled_disk_still_receives_entries() {
    let mut cluster = Cluster::settled(17);
    cluster.member(1).stalled = true;
    cluster.put(1, 0..3);
    cluster.run_until(2_500, |cluster| matches!(cluster.leading(), Some(2 | 3)));
    let leader = cluster.leading().unwrap();
    // Member 1 answers heartbeats before its disk has the new term, so that the leader continues to send.
    for number in 3..6 {
        cluster.put(leader, number..number + 1);
        cluster.run_until(1_000, |cluster| cluster.status(1).last == cluster.status(leader).last);
    }
    assert!(cluster.member(1).stalled && cluster.status(1).applied < cluster.status(leader).applied);
}

#[test]
fn a_leader_keeps_its_leadership_when_all_disks_stall() {
    let mut cluster = Cluster::settled(19);
    for id in 1..=3 {
        cluster.member(id).stalled = true;
    }
    cluster.put(1, 0..3);
    cluster.run_ms(10_000);
    for id in 1..=3 {
        cluster.member(id).stalled = false;
    }
    cluster.run_ms(500);
    assert_eq!(cluster.leading(), Some(1));
    assert_eq!(cluster.status(1).term, 1);
    assert_eq!(cluster.confirmed(), 3);
}

#[test]
fn only_a_later_incarnation_of_a_group_is_reported() {
    let mut cluster = Cluster::settled(18);
    let mut later = key();
    later.incarnation.counter = 2;
    let spec = RaftGroupSpec { key: later, ..cluster.group_spec(&[1, 2, 3], Some(2)) };
    cluster.with(2, |host, _| host.destroy_group(key()));
    cluster.with(2, |host, now| host.create_group(spec, now)).unwrap();
    cluster.run_ms(200);
    assert!(cluster.member(1).other_incarnations.contains(&2));
    assert!(cluster.member(2).other_incarnations.is_empty());
    assert_eq!(cluster.status(1).term, 1);
    assert_eq!(cluster.leading(), Some(1));
}

#[test]
fn a_damaged_leader_with_a_stalled_disk_is_replaced_at_once() {
    for leader in 1..=3 {
        let mut cluster = Cluster::with_config(3, 61, HostConfig { cache_bytes: 0, ..HostConfig::default() });
        cluster.create(&[1, 2, 3], Some(leader));
        cluster.run_ms(100);
        cluster.put(leader, 0..10);
        cluster.run_ms(100);
        let last = cluster.member(leader).disk.log().last().unwrap().0;
        cluster.member(leader).stalled = true;
        rot(&mut cluster, leader, &[last]);
        // Well within the election timeout of 600 ms.
        cluster.run_until(300, |cluster| cluster.leading().is_some_and(|next| next != leader));
    }
}

/// Regression: each vote arrived one round too late, when the candidate had already started the next election.
#[test]
fn a_leader_is_elected_although_a_voters_disk_is_slow() {
    let mut cluster = Cluster::settled(9);
    cluster.crash(1);
    cluster.member(3).stalled = true;
    cluster.suspect(1);
    for _ in 0..20 {
        // A sync takes 0.7 s, and covers the batches that waited when it began.
        let begun = cluster.member(3).disk.queued();
        cluster.run_ms(700);
        (0..begun).for_each(|_| cluster.complete_write(3));
    }
    assert!(cluster.leading().is_some(), "{}", cluster.describe());
}
