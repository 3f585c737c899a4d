//! Replicas with damaged disks.

use holdfast_journal::{Damage, MaintenanceReport};
use holdfast_machines::ids::MemberId;
use holdfast_replica::MembershipChange::{AddLearner, Promote, Remove};
use holdfast_replica::{HostConfig, PayloadError, Role};

use crate::harness::{Cluster, GROUP, key};

/// Member 3 restarts, and its disk has lost its vote.
pub fn without_its_vote(seed: u64) -> Cluster {
    let mut cluster = Cluster::settled(seed);
    cluster.put(1, 0..50);
    cluster.run_ms(100);
    cluster.crash(3);
    cluster.suspect(3);
    cluster.member(3).disk.lose_vote();
    cluster.restart(3);
    cluster
}

#[test]
fn a_replica_that_lost_its_vote_takes_no_part_in_elections() {
    let mut cluster = without_its_vote(1);
    assert_eq!(cluster.role(3), Role::Quarantined);
    assert_eq!(cluster.status(3).generation, Some(0), "it still knows which replica it is");
    cluster.put(1, 50..60);
    cluster.run_ms(200);
    assert_eq!(cluster.confirmed(), 60, "two of three go on");
    cluster.crash(1);
    cluster.suspect(1);
    cluster.run_ms(10_000);
    assert_eq!(cluster.leading(), None, "member 2 alone is no majority, and 3 gives no vote");
    cluster.restart(1);
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
}

#[test]
fn a_replica_that_lost_its_vote_can_be_replaced_on_its_member() {
    let mut cluster = without_its_vote(2);
    let old = cluster.current_replica(3);
    cluster.with(1, |host, _| host.change_membership(GROUP, &Remove(old))).unwrap();
    cluster.run_ms(100);
    assert_eq!(cluster.status(1).voters.len(), 2);
    cluster.put(1, 50..70);
    cluster.rejoin(3);
    let new = cluster.current_replica(3);
    assert_eq!((new.member, new.generation), (MemberId(3), 1));
    cluster.with(1, |host, _| host.change_membership(GROUP, &AddLearner(new))).unwrap();
    cluster.run_until(5_000, |cluster| cluster.with(1, |host, _| host.change_membership(GROUP, &Promote(new))).is_ok());
    cluster.run_ms(1_000);
    cluster.assert_converged();
    // The new replica is a full voter: after the loss of another voter, it keeps the group running.
    cluster.crash(1);
    cluster.suspect(1);
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
    let leader = cluster.leading().unwrap();
    cluster.put(leader, 70..80);
    cluster.run_ms(200);
    assert_eq!(cluster.confirmed(), 80);
}

/// A group of two voters, one of which was damaged while both were down. Neither is a majority alone. So there is no
/// leader until the damaged voter has got its lost entries back and takes part again.
#[test]
fn a_group_of_two_repairs_a_damaged_record_at_a_start() {
    for (seed, damaged) in [(3, 1), (4, 2), (5, 1), (6, 2)] {
        let mut cluster = Cluster::new(2, seed);
        cluster.create(&[1, 2], Some(1));
        cluster.run_until(5_000, |cluster| cluster.leading().is_some());
        cluster.put(1, 0..50);
        cluster.run_ms(200);
        assert_eq!(cluster.confirmed(), 50);
        for id in [1, 2] {
            cluster.crash(id);
        }
        let log: Vec<u64> = cluster.member(damaged).disk.log().iter().map(|(index, _)| *index).collect();
        cluster.member(damaged).disk.lose(&[log[20]]);
        cluster.restart(damaged);
        cluster.run_ms(3_000);
        assert_eq!(cluster.role(damaged), Role::Quarantined, "it waits for the other");
        cluster.restart(3 - damaged);
        cluster.run_until(5_000, |cluster| cluster.leading().is_some());
        let leader = cluster.leading().unwrap();
        cluster.put(leader, 50..60);
        cluster.run_ms(1_000);
        assert_eq!(cluster.confirmed(), 60);
        cluster.assert_converged();
    }
}

/// Confirmed messages are on the damaged disk, and on a disk that is down. The third member never had them. It must
/// never become leader with the vote of the damaged member.
#[test]
fn a_replica_that_lost_confirmed_entries_does_not_vote() {
    let mut cluster = Cluster::settled(7);
    cluster.put(1, 0..20);
    cluster.run_ms(200);
    cluster.isolate(2);
    cluster.put(1, 20..40);
    cluster.run_ms(200);
    assert_eq!(cluster.confirmed(), 40);
    cluster.crash(1);
    cluster.crash(3);
    let log: Vec<u64> = cluster.member(3).disk.log().iter().map(|(index, _)| *index).collect();
    cluster.member(3).disk.lose(&log[30..33]);
    cluster.heal();
    cluster.restart(3);
    cluster.run_ms(15_000);
    assert_eq!(cluster.leading(), None);
    assert!(cluster.host(3).is_quarantined(GROUP), "it has waited for long, and asks to be replaced");
    cluster.restart(1);
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
    cluster.run_until(5_000, |cluster| cluster.role(3) != Role::Quarantined);
    cluster.run_ms(1_000);
    assert_eq!(cluster.confirmed(), 40);
    cluster.assert_converged();
}

/// Below the checkpoint, only messages that are still queued must be repaired. The replica does not ask for other
/// entries.
#[test]
fn a_lost_message_below_the_checkpoint_is_repaired() {
    let config = HostConfig { checkpoint_entries: 10, ..HostConfig::default() };
    let mut cluster = Cluster::with_config(3, 8, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
    cluster.put(1, 0..45);
    cluster.run_ms(2_000);
    cluster.crash(3);
    cluster.suspect(3);
    let bodies = cluster.member(3).disk.bodies();
    assert!(bodies.len() > 10, "{bodies:?}");
    cluster.member(3).disk.lose(&[bodies[3], bodies[9]]);
    cluster.restart(3);
    cluster.run_until(5_000, |cluster| cluster.role(3) == Role::Follower);
    let payload = |cluster: &mut Cluster, id: u64| cluster.host(id).payload(GROUP, bodies[3]).unwrap();
    assert_eq!(payload(&mut cluster, 3), payload(&mut cluster, 1));
    cluster.run_ms(1_000);
    cluster.assert_converged();
}

/// A group with `count` applied messages, one entry each, on members that cache nothing in memory.
pub fn running(members: u64, seed: u64, count: u64, checkpoint_entries: u64) -> Cluster {
    let config = HostConfig { checkpoint_entries, cache_bytes: 0, ..HostConfig::default() };
    let mut cluster = Cluster::with_config(members, seed, config);
    cluster.create(&(1..=members).collect::<Vec<_>>(), Some(1));
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
    for number in 0..count {
        cluster.put(1, number..number + 1);
        cluster.run_ms(20);
    }
    cluster.run_ms(2_000);
    assert_eq!(cluster.confirmed() as u64, count);
    cluster
}

/// Damages these records on a running member's disk, and reports them to the member, as a scrub would.
pub fn rot(cluster: &mut Cluster, id: u64, indexes: &[u64]) {
    indexes.iter().for_each(|index| cluster.member(id).disk.damage(*index));
    let damage = |index: &u64| Damage { key: key(), index: *index, why: "a rotten sector".to_owned() };
    let maintenance =
        MaintenanceReport { damaged: indexes.iter().map(damage).collect(), ..MaintenanceReport::default() };
    cluster.with(id, |host, now| host.handle_maintenance(&maintenance, now));
}

/// Compares the entries that member `id` has at these indexes with those of member `other`.
fn assert_same(cluster: &mut Cluster, id: u64, other: u64, indexes: &[u64]) {
    for index in indexes {
        match cluster.host(id).payload(GROUP, *index) {
            Ok(payload) => assert_eq!(payload, cluster.host(other).payload(GROUP, *index).unwrap(), "{index}"),
            // The entry has no payload, so nothing had to be repaired.
            Err(error) => assert_eq!(error, PayloadError::NoPayload(*index)),
        }
    }
}

#[test]
fn a_running_follower_is_repaired_without_a_snapshot() {
    for (seed, checkpoint_entries) in [(31, 10), (32, 100_000)] {
        let mut cluster = running(3, seed, 45, checkpoint_entries);
        let bodies = cluster.member(3).disk.bodies();
        let log: Vec<u64> = cluster.member(3).disk.log().iter().map(|(index, _)| *index).collect();
        let from = |all: &[u64], at: usize| all.get(at).copied();
        let rotten: Vec<u64> =
            [from(&bodies, 3), from(&bodies, 9), from(&log, 4), from(&log, 30)].into_iter().flatten().collect();
        rot(&mut cluster, 3, &rotten);
        assert_eq!(cluster.role(3), Role::Quarantined, "it takes no part before it has them again");
        cluster.put(1, 45..50);
        cluster.run_until(2_000, |cluster| cluster.role(3) == Role::Follower);
        assert_same(&mut cluster, 3, 1, &rotten);
        cluster.put(1, 50..60);
        cluster.run_ms(2_000);
        assert_eq!((cluster.confirmed(), cluster.leading()), (60, Some(1)));
        let member = cluster.member(3);
        assert_eq!((member.repaired, member.snapshots_installed, member.quarantined.len()), (1, 0, 0));
        cluster.assert_converged();
    }
}

#[test]
fn a_damaged_leader_steps_down_and_is_repaired() {
    for (seed, members, checkpoint_entries) in [(33, 2, 10), (34, 2, 100_000), (35, 3, 10), (36, 3, 100_000)] {
        let mut cluster = running(members, seed, 30, checkpoint_entries);
        let log: Vec<u64> = cluster.member(1).disk.log().iter().map(|(index, _)| *index).collect();
        let bodies = cluster.member(1).disk.bodies();
        let rotten: Vec<u64> = bodies.first().into_iter().chain(log.first()).copied().collect();
        rot(&mut cluster, 1, &rotten);
        assert_eq!(cluster.leading(), None);
        cluster.run_until(5_000, |cluster| cluster.leading().is_some() && cluster.role(1) != Role::Quarantined);
        assert_same(&mut cluster, 1, 2, &rotten);
        let leader = cluster.leading().unwrap();
        cluster.put(leader, 30..40);
        cluster.run_ms(2_000);
        assert_eq!(cluster.confirmed(), 40);
        assert_eq!((cluster.member(1).repaired, cluster.member(1).snapshots_installed), (1, 0));
        cluster.assert_converged();
    }
}

#[test]
fn two_running_replicas_with_different_damage_repair_each_other() {
    for (seed, checkpoint_entries) in [(37, 10), (38, 100_000)] {
        let mut cluster = running(2, seed, 40, checkpoint_entries);
        let here = |cluster: &mut Cluster, id: u64| -> Vec<u64> {
            let bodies = cluster.member(id).disk.bodies();
            bodies.into_iter().chain(cluster.member(id).disk.log().iter().map(|(index, _)| *index)).collect()
        };
        let (first, second) = (here(&mut cluster, 1), here(&mut cluster, 2));
        let (first, second) = ([first[3], first[20]], [second[4], second[21]]);
        rot(&mut cluster, 1, &first);
        rot(&mut cluster, 2, &second);
        cluster.run_until(5_000, |cluster| cluster.leading().is_some());
        assert_same(&mut cluster, 1, 2, &first);
        assert_same(&mut cluster, 2, 1, &second);
        let leader = cluster.leading().unwrap();
        cluster.put(leader, 40..50);
        cluster.run_ms(2_000);
        assert_eq!(cluster.confirmed(), 50);
        cluster.assert_converged();
    }
}

#[test]
fn replicas_are_quarantined_when_no_peer_has_a_lost_entry() {
    let mut cluster = running(2, 39, 20, 100_000);
    let log = cluster.member(1).disk.log();
    let both = [log[10].0];
    rot(&mut cluster, 1, &both);
    rot(&mut cluster, 2, &both);
    cluster.run_ms(9_000);
    assert!(!cluster.host(1).is_quarantined(GROUP) && !cluster.host(2).is_quarantined(GROUP));
    cluster.run_ms(2_000);
    assert!(cluster.host(1).is_quarantined(GROUP) && cluster.host(2).is_quarantined(GROUP));
    assert_eq!(cluster.leading(), None);
}

#[test]
fn a_replica_killed_during_a_repair_keeps_all_messages() {
    for (seed, after_us) in [(40, 0), (41, 300), (42, 900), (43, 2_000), (44, 6_000)] {
        let mut cluster = running(2, seed, 30, 100_000);
        let log: Vec<u64> = cluster.member(1).disk.log().iter().map(|(index, _)| *index).collect();
        rot(&mut cluster, 1, &[log[5], log[17]]);
        cluster.run_us(after_us);
        cluster.crash(1);
        cluster.run_ms(100);
        cluster.restart(1);
        cluster.run_until(5_000, |cluster| cluster.leading().is_some());
        let leader = cluster.leading().unwrap();
        cluster.put(leader, 30..40);
        cluster.run_ms(2_000);
        assert_eq!(cluster.confirmed(), 40);
        cluster.assert_converged();
    }
}

/// The damage is found when an entry is read to be applied or sent. raft-rs itself cannot continue without that entry.
#[test]
fn damage_found_while_reading_the_log_is_repaired() {
    let mut cluster = running(3, 45, 20, 100_000);
    cluster.isolate(3);
    cluster.put(1, 20..30);
    cluster.run_ms(500);
    let last = cluster.member(1).disk.log().last().unwrap().0;
    cluster.member(1).disk.damage(last);
    cluster.heal();
    cluster.run_until(5_000, |cluster| cluster.member(1).repaired == 1);
    cluster.run_until(5_000, |cluster| cluster.leading().is_some());
    let leader = cluster.leading().unwrap();
    cluster.put(leader, 30..40);
    cluster.run_ms(2_000);
    assert_eq!(cluster.confirmed(), 40);
    cluster.assert_converged();
}
