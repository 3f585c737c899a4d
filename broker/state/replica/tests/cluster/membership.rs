//! Changes of a group's membership.

use holdfast_machines::ids::{BootId, MemberId, ReplicaId};
use holdfast_replica::MembershipChange::{AddLearner, LeaveJoint, Promote, Remove, Swap};
use holdfast_replica::{HostConfig, MembershipChange, ProposalId, ProposeError, Role};

use crate::harness::{Cluster, GROUP, key};
use crate::ledger::{Ledger, put};

fn change(cluster: &mut Cluster, id: u64, change: MembershipChange) -> Result<ProposalId, ProposeError> {
    cluster.with(id, |host, _| host.change_membership(GROUP, &change))
}

fn bootstrap_member(id: u64) -> ReplicaId {
    ReplicaId::initial_voter(MemberId(id))
}

/// The replica of a member that joined later.
fn joined(id: u64) -> ReplicaId {
    ReplicaId { member: MemberId(id), generation: 1 }
}

fn join(cluster: &mut Cluster, id: u64) {
    cluster.with(id, |host, now| host.join_group(key(), 1, Ledger::default(), now)).unwrap();
}

/// Adds member `id` to the group as a voter.
fn grow(cluster: &mut Cluster, id: u64) {
    let leader = cluster.leading().unwrap();
    join(cluster, id);
    change(cluster, leader, AddLearner(joined(id))).unwrap();
    cluster.run_until(2_000, |cluster| change(cluster, leader, Promote(joined(id))).is_ok());
    cluster.run_until(500, |cluster| cluster.status(id).voters.contains(&joined(id)));
}

#[test]
fn a_group_of_one_grows_to_three_voters() {
    let mut cluster = Cluster::new(3, 1);
    cluster.create(&[1], Some(1));
    cluster.run_ms(20);
    cluster.put(1, 0..10);
    cluster.run_ms(20);
    grow(&mut cluster, 2);
    cluster.put(1, 10..20);
    grow(&mut cluster, 3);
    cluster.put(1, 20..30);
    cluster.run_ms(300);
    cluster.assert_converged();
    assert_eq!(cluster.status(3).voters, [bootstrap_member(1), joined(2), joined(3)]);
    cluster.crash(1);
    cluster.suspect(1);
    cluster.run_until(1_500, |cluster| cluster.leading().is_some());
    cluster.restart(1);
    cluster.run_ms(1_500);
    cluster.assert_converged();
}

#[test]
fn an_empty_learner_that_restarts_still_joins() {
    let mut cluster = Cluster::new(2, 2);
    cluster.create(&[1], Some(1));
    cluster.run_ms(20);
    join(&mut cluster, 2);
    cluster.run_ms(20);
    cluster.crash(2);
    cluster.restart(2);
    assert_eq!(cluster.role(2), Role::Learner);
    change(&mut cluster, 1, AddLearner(joined(2))).unwrap();
    cluster.put(1, 0..5);
    cluster.run_ms(1_000);
    cluster.assert_converged();
}

#[test]
fn an_empty_learner_reports_no_membership() {
    let mut cluster = Cluster::new(2, 19);
    cluster.create(&[1], Some(1));
    cluster.run_ms(20);
    join(&mut cluster, 2);
    assert_eq!(cluster.host(2).memberships(GROUP), [], "one without voters would pass for a majority of nobody");
    change(&mut cluster, 1, AddLearner(joined(2))).unwrap();
    cluster.run_ms(1_000);
    let known = cluster.host(2).memberships(GROUP);
    assert_eq!(known.last().map(|membership| membership.voter_sets.clone()), Some(vec![vec![bootstrap_member(1)]]));
}

#[test]
fn invalid_membership_changes_are_refused() {
    let mut cluster = Cluster::settled(3);
    let swap =
        |promote: Vec<ReplicaId>, demote: Vec<ReplicaId>, remove: Vec<ReplicaId>| Swap { promote, demote, remove };
    for bad in [
        AddLearner(bootstrap_member(2)),
        AddLearner(joined(2)),
        Promote(bootstrap_member(2)),
        Promote(bootstrap_member(7)),
        Remove(bootstrap_member(7)),
        Remove(joined(2)),
        Remove(bootstrap_member(1)),
        LeaveJoint,
        swap(vec![bootstrap_member(7)], vec![], vec![bootstrap_member(2)]),
        swap(vec![], vec![bootstrap_member(1)], vec![]),
        swap(vec![], vec![], vec![bootstrap_member(1), bootstrap_member(2)]),
    ] {
        let refused = change(&mut cluster, 1, bad.clone());
        assert!(matches!(refused, Err(ProposeError::BadChange(_))), "{bad:?}");
    }
    let refused = change(&mut cluster, 2, AddLearner(joined(4)));
    assert_eq!(refused, Err(ProposeError::NotLeader { leader: Some(MemberId(1)) }));
}

#[test]
fn a_lagging_learner_is_not_promoted() {
    let mut cluster = Cluster::settled(4);
    change(&mut cluster, 1, AddLearner(joined(4))).unwrap();
    assert_eq!(change(&mut cluster, 1, AddLearner(joined(5))), Err(ProposeError::ChangePending));
    cluster.run_ms(100);
    assert!(matches!(change(&mut cluster, 1, Promote(joined(4))), Err(ProposeError::BadChange(_))));
}

/// Regression: the member was back and answered, but its replica was damaged and took no part. The member was counted
/// as a live voter, another voter was removed, and the group had no majority left.
#[test]
fn no_voter_is_removed_while_a_returned_replica_is_silent() {
    let mut cluster = Cluster::settled(4);
    cluster.isolate(2);
    cluster.with(1, |host, now| host.member_returned(MemberId(2), BootId(9_999), now));
    let refused = change(&mut cluster, 1, Remove(bootstrap_member(3)));
    assert!(matches!(refused, Err(ProposeError::BadChange(_))), "{refused:?}");
    cluster.heal();
    cluster.run_ms(1_000);
    change(&mut cluster, 1, Remove(bootstrap_member(3))).expect("both that are left have everything");
}

#[test]
fn a_removed_replica_starts_no_election() {
    let mut cluster = Cluster::settled(5);
    change(&mut cluster, 1, Remove(bootstrap_member(3))).unwrap();
    cluster.run_ms(10_000);
    assert_eq!(cluster.leading(), Some(1));
    assert_eq!(cluster.status(1).term, 1);
    assert_eq!(cluster.status(1).voters, [1, 2].map(bootstrap_member));
    cluster.suspect(1);
    cluster.run_ms(2_000);
    assert_ne!(cluster.leading(), Some(3));
}

#[test]
fn a_replica_removed_while_isolated_causes_no_election() {
    let mut cluster = Cluster::settled(6);
    cluster.isolate(3);
    change(&mut cluster, 1, Remove(bootstrap_member(3))).unwrap();
    cluster.run_ms(1_000);
    cluster.heal();
    cluster.run_ms(20_000);
    assert_eq!(cluster.leading(), Some(1));
    assert_eq!(cluster.status(1).term, 1);
}

#[test]
fn a_replacement_member_gets_all_messages() {
    let mut cluster = Cluster::new(4, 7);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.put(1, 0..100);
    cluster.run_ms(50);
    cluster.crash(3);
    cluster.suspect(3);
    change(&mut cluster, 1, Remove(bootstrap_member(3))).unwrap();
    cluster.run_ms(50);
    grow(&mut cluster, 4);
    cluster.run_ms(500);
    cluster.assert_converged();
    assert_eq!(cluster.status(4).voters, [bootstrap_member(1), bootstrap_member(2), joined(4)]);
}

#[test]
fn the_membership_survives_a_restart_of_all_members() {
    let mut cluster = Cluster::new(3, 8);
    cluster.create(&[1], Some(1));
    cluster.run_ms(20);
    grow(&mut cluster, 2);
    grow(&mut cluster, 3);
    cluster.run_ms(5);
    for id in 1..=3 {
        cluster.crash(id);
    }
    for id in 1..=3 {
        cluster.restart(id);
        cluster.run_ms(3_000);
        let alone = id == 1;
        assert_eq!(cluster.leading().is_none(), alone, "member 1 must not lead alone");
    }
    cluster.assert_converged();
}

#[test]
fn a_destroyed_group_can_be_created_again_empty() {
    let mut cluster = Cluster::settled(9);
    cluster.put(1, 0..10);
    cluster.with(1, |host, _| host.destroy_group(key()));
    assert!(cluster.host(1).status(GROUP).is_none());
    let mut next = key();
    next.incarnation.counter += 1;
    let spec = holdfast_replica::RaftGroupSpec { key: next, ..cluster.group_spec(&[1], Some(1)) };
    cluster.with(1, |host, now| host.create_group(spec, now)).unwrap();
    cluster.run_ms(500);
    assert_eq!(cluster.host(1).status(GROUP).unwrap().last, 2);
    let recovered = cluster.members[&1].disk.recovered();
    assert_eq!(recovered.iter().map(|group| group.key).collect::<Vec<_>>(), [next]);
}

/// Starts to replace member 3 by member 4 in a group of three, and stops at the joint membership.
fn begin_swap(cluster: &mut Cluster) {
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.put(1, 0..20);
    join(cluster, 4);
    change(cluster, 1, AddLearner(joined(4))).unwrap();
    let swap = Swap { promote: vec![joined(4)], demote: vec![], remove: vec![bootstrap_member(3)] };
    cluster.run_until(2_000, |cluster| change(cluster, 1, swap.clone()).is_ok());
    cluster.run_until(500, |cluster| [1, 2].iter().all(|id| cluster.status(*id).joint));
}

#[test]
fn a_joint_change_swaps_one_voter_for_another() {
    let mut cluster = Cluster::new(4, 11);
    begin_swap(&mut cluster);
    assert_eq!(
        change(&mut cluster, 1, AddLearner(joined(5))),
        Err(ProposeError::BadChange("the group is between two memberships; the joint one must be left first".into()))
    );
    change(&mut cluster, 1, LeaveJoint).unwrap();
    cluster.run_ms(500);
    let status = cluster.status(1);
    assert_eq!(status.voters, [bootstrap_member(1), bootstrap_member(2), joined(4)]);
    assert!(!status.joint && status.changed_at > 0);
    cluster.put(1, 20..30);
    cluster.run_ms(200);
    assert_eq!(cluster.ledger(4).numbers().len(), 30);
}

#[test]
fn a_joint_membership_needs_a_majority_of_both_voter_sets() {
    let mut cluster = Cluster::new(4, 12);
    begin_swap(&mut cluster);
    // Members 1 and 2 are a majority of the old and of the new membership. Members 3 and 4 are a majority of neither.
    for id in [1, 2] {
        cluster.isolate(id);
        cluster.suspect(id);
    }
    cluster.run_ms(5_000);
    assert!([3, 4].iter().all(|id| !cluster.host(*id).is_leading(GROUP)), "no majority of either half is there");
    cluster.heal();
    for id in 1..=4 {
        cluster.hear(id);
    }
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
    // All members restart during the change. The joint membership is on disk, and the next leader can complete the
    // change.
    for id in 1..=4 {
        cluster.crash(id);
    }
    for id in 1..=4 {
        cluster.restart(id);
    }
    cluster.run_until(10_000, |cluster| cluster.leading().is_some());
    let leader = cluster.leading().unwrap();
    assert!(cluster.status(leader).joint);
    cluster.run_until(2_000, |cluster| change(cluster, leader, LeaveJoint).is_ok());
    cluster.run_ms(500);
    assert_eq!(cluster.status(leader).voters, [bootstrap_member(1), bootstrap_member(2), joined(4)]);
    assert_eq!(cluster.ledger(leader).numbers().len(), 20);
}

#[test]
fn a_voter_is_not_removed_if_no_live_majority_would_remain() {
    let mut cluster = Cluster::settled(13);
    cluster.crash(2);
    cluster.suspect(2);
    let refused = change(&mut cluster, 1, Remove(bootstrap_member(3)));
    assert!(matches!(refused, Err(ProposeError::BadChange(why)) if why.contains("only 1 are up")));
    assert!(change(&mut cluster, 1, Remove(bootstrap_member(2))).is_ok());
}

#[test]
fn messages_of_a_removed_replica_do_not_count_for_its_successor() {
    let mut cluster = Cluster::settled(14);
    cluster.put(1, 0..10);
    cluster.run_ms(50);
    cluster.isolate(3);
    change(&mut cluster, 1, Remove(bootstrap_member(3))).unwrap();
    cluster.run_ms(100);
    change(&mut cluster, 1, AddLearner(joined(3))).unwrap();
    cluster.run_ms(100);
    // The old replica does not know that it was removed. It starts elections and would grant votes, but nobody takes
    // its messages for those of the new replica.
    cluster.heal();
    cluster.run_ms(5_000);
    assert_eq!((cluster.leading(), cluster.status(1).term), (Some(1), 1));
    let old = cluster.status(3);
    assert_eq!((old.generation, old.voters.len()), (Some(0), 3), "what is meant for the new one changes nothing here");
    cluster.with(3, |host, _| host.destroy_group(key()));
    join(&mut cluster, 3);
    cluster.run_until(2_000, |cluster| change(cluster, 1, Promote(joined(3))).is_ok());
    cluster.run_ms(1_000);
    cluster.assert_converged();
    cluster.crash(3);
    cluster.restart(3);
    assert_eq!(cluster.status(3).generation, Some(1));
    cluster.run_ms(1_000);
    cluster.assert_converged();
}

/// A removed replica may be destroyed once the change is marked as durable. The leader is then lost for good. One of
/// the two remaining voters has forgotten that the joint membership was completed, and still counts the destroyed
/// replica as a voter. The two voters must elect a leader nevertheless.
#[test]
fn a_removed_voter_is_not_needed_for_elections_after_a_durable_swap() {
    for (seed, knower, forgetful) in [(15, 2, 4), (16, 4, 2)] {
        let mut cluster = Cluster::new(4, seed);
        begin_swap(&mut cluster);
        cluster.run_ms(100);
        change(&mut cluster, 1, LeaveJoint).unwrap();
        while cluster.status(1).joint {
            cluster.run_us(100);
        }
        // The leader has just applied the change. The others do not know yet that it is committed.
        for id in [2, 4] {
            cluster.member(id).stalled = true;
        }
        cluster.run_ms(300);
        assert!(!cluster.status(1).change_durable, "only the leader's disk knows it");
        cluster.member(knower).stalled = false;
        cluster.run_until(1_000, |cluster| cluster.status(1).change_durable);
        for id in 1..=4 {
            cluster.crash(id);
        }
        cluster.member(forgetful).stalled = false;
        for id in [2, 4] {
            cluster.restart(id);
        }
        assert!(cluster.status(forgetful).joint, "it has forgotten");
        for id in [1, 3] {
            cluster.suspect(id);
        }
        cluster.run_until(10_000, |cluster| cluster.leading().is_some());
        let leader = cluster.leading().unwrap();
        cluster.put(leader, 20..30);
        cluster.run_ms(1_000);
        assert_eq!(cluster.ledger(forgetful).numbers().len(), 30);
    }
}

/// Regression: the remaining replica had not written that the change was committed. After a restart it waited for ever
/// for the vote of the removed replica.
#[test]
fn the_last_voter_leads_alone_after_a_restart() {
    let mut cluster = Cluster::new(2, 20);
    cluster.create(&[1, 2], Some(1));
    cluster.run_ms(100);
    cluster.put(1, 0..10);
    cluster.run_ms(100);
    change(&mut cluster, 1, Remove(bootstrap_member(2))).unwrap();
    while cluster.status(1).voters.len() == 2 || !cluster.status(1).change_durable {
        cluster.run_us(100);
    }
    cluster.with(2, |host, _| host.destroy_group(key()));
    cluster.crash(1);
    cluster.restart(1);
    cluster.run_until(5_000, |cluster| cluster.leading() == Some(1));
    assert_eq!(cluster.ledger(1).numbers().len(), 10);
}

#[test]
fn a_new_leader_learns_that_an_earlier_change_is_durable() {
    let mut cluster = Cluster::settled(17);
    change(&mut cluster, 1, Remove(bootstrap_member(3))).unwrap();
    cluster.run_until(500, |cluster| cluster.status(1).voters.len() == 2);
    cluster.run_ms(100);
    cluster.with(1, |host, _| host.transfer_leader(GROUP, MemberId(2))).unwrap();
    cluster.run_until(2_000, |cluster| cluster.leading() == Some(2));
    cluster.run_until(1_000, |cluster| cluster.status(2).change_durable);
}

/// The voters from before a change also commit the entries that are written together with it. The new voter may lack
/// these entries.
#[test]
fn a_promotion_is_durable_only_when_the_new_voter_has_all_entries() {
    let mut cluster = Cluster::new(2, 18);
    cluster.create(&[1], Some(1));
    cluster.run_ms(20);
    join(&mut cluster, 2);
    change(&mut cluster, 1, AddLearner(joined(2))).unwrap();
    cluster.run_ms(500);
    cluster.member(2).stalled = true;
    cluster.with(1, |host, _| {
        host.change_membership(GROUP, &Promote(joined(2))).unwrap();
        for number in 0..10 {
            host.propose(GROUP, put(number)).unwrap();
        }
    });
    cluster.run_ms(300);
    assert_eq!((cluster.status(1).voters.len(), cluster.confirmed()), (2, 10), "the first one confirmed them alone");
    assert!(!cluster.status(1).change_durable);
    cluster.member(2).stalled = false;
    cluster.run_until(1_000, |cluster| cluster.status(1).change_durable);
    assert!(cluster.status(2).last >= cluster.status(1).commit);
}

/// Regression: a write of the removed replica was reported late. The new replica on the same member acknowledged it,
/// although it had no entries yet. The leader counted on that, and the group could lose its majority for good.
#[test]
fn a_new_replica_does_not_acknowledge_writes_of_a_removed_one() {
    let mut cluster = Cluster::settled(16);
    cluster.put(1, 0..10);
    cluster.run_ms(50);
    cluster.member(3).stalled = true;
    cluster.put(1, 10..20);
    cluster.run_ms(20);
    change(&mut cluster, 1, Remove(bootstrap_member(3))).unwrap();
    cluster.run_ms(50);
    change(&mut cluster, 1, AddLearner(joined(3))).unwrap();
    cluster.run_ms(20);
    cluster.with(3, |host, _| host.destroy_group(key()));
    join(&mut cluster, 3);
    while cluster.member(3).disk.queued() > 1 {
        cluster.complete_write(3);
    }
    cluster.run_us(900);
    let peers = cluster.status(1).peers;
    let its = peers.iter().find(|peer| peer.replica == joined(3)).expect("it is a learner");
    assert_eq!(its.matched, 0, "nothing of the new replica is on any disk");
    cluster.member(3).stalled = false;
    cluster.run_until(3_000, |cluster| cluster.ledger(3).messages.len() == 20);
    assert!(cluster.member(3).quarantined.is_empty() && cluster.member(3).panicked == 0);
}

/// Regression: a replica counted as knowing a change when it had received the change in a snapshot that was not on disk
/// yet. After a power loss, too many replicas could have forgotten the change.
#[test]
fn a_change_in_a_snapshot_counts_only_when_the_snapshot_is_on_disk() {
    let config = HostConfig { checkpoint_entries: 10, max_log_bytes: 1_000, ..HostConfig::default() };
    let mut cluster = Cluster::with_config(4, 17, config);
    begin_swap(&mut cluster);
    cluster.isolate(4);
    cluster.suspect(4);
    for number in 20..120 {
        cluster.put(1, number..number + 1);
        cluster.run_ms(10);
    }
    let last = cluster.member(4).disk.log().last().map_or(0, |(index, _)| *index);
    assert!(cluster.status(1).compacted > last, "it needs a snapshot");
    change(&mut cluster, 1, LeaveJoint).unwrap();
    while cluster.status(1).joint {
        cluster.run_us(100);
    }
    cluster.member(2).stalled = true;
    cluster.heal();
    cluster.hear(4);
    let installed = cluster.member(4).snapshots_installed;
    while cluster.member(4).snapshots_installed == installed {
        cluster.run_us(100);
    }
    cluster.member(4).stalled = true;
    cluster.run_ms(200);
    assert!(!cluster.status(1).change_durable, "of three voters the leader alone has it on disk");
    cluster.member(4).stalled = false;
    cluster.run_until(1_000, |cluster| cluster.status(1).change_durable);
}

/// Regression: the report that the change was on disk came while the replica was being repaired, and was lost.
#[test]
fn a_change_is_durable_on_a_replica_repaired_during_it() {
    let mut cluster = Cluster::settled(18);
    cluster.put(1, 0..10);
    cluster.run_ms(50);
    cluster.member(2).stalled = true;
    change(&mut cluster, 1, Remove(bootstrap_member(3))).unwrap();
    cluster.run_ms(50);
    let changed = cluster.status(1).changed_at;
    if cluster.status(2).changed_at < changed {
        cluster.complete_write(2);
        cluster.run_us(100);
    }
    assert_eq!(cluster.status(2).changed_at, changed, "it has applied the change, and its disk has yet to know it");
    let lost = cluster.ledger(2).messages[3].0;
    cluster.member(2).disk.damage(lost);
    cluster.with(2, |host, _| host.payload_lost(GROUP, lost, "a test"));
    cluster.member(2).stalled = false;
    cluster.run_until(5_000, |cluster| cluster.member(2).repaired == 1);
    let transfer = |cluster: &mut Cluster| cluster.with(1, |host, _| host.transfer_leader(GROUP, MemberId(2))).is_ok();
    cluster.run_until(5_000, transfer);
    cluster.run_until(2_000, |cluster| cluster.leading() == Some(2));
    cluster.run_until(2_000, |cluster| cluster.status(2).change_durable);
}
