//! Disks that were restored from copies of different ages, and replicas that do not catch up.

use holdfast_machines::ids::MemberId;
use holdfast_replica::{HostConfig, STUCK_AFTER};

use crate::harness::{Cluster, GROUP, key};
use crate::ledger::{put_sized, take};

fn elected(cluster: &mut Cluster) -> u64 {
    cluster.run_until(10_000, |cluster| cluster.leading().is_some());
    cluster.leading().unwrap()
}

/// Restarts the running members, which raises the term.
fn restart_all(cluster: &mut Cluster) {
    let alive = cluster.alive();
    alive.iter().for_each(|id| cluster.crash(*id));
    alive.iter().for_each(|id| cluster.restart(*id));
    elected(cluster);
    cluster.run_ms(200);
}

fn publish(cluster: &mut Cluster, numbers: std::ops::Range<u64>) {
    let leader = elected(cluster);
    if cluster.member(3).host.is_none() {
        cluster.suspect(3);
    }
    cluster.put_slowly(leader, numbers);
    cluster.run_ms(1_000);
}

/// Members 1 and 2 run without member 3, whose disk has seen `elections` and 30 messages more than theirs.
fn forked(elections: usize, checkpoint_entries: u64) -> Cluster {
    forked_by(elections, checkpoint_entries, |original| publish(original, 10..40))
}

fn forked_by(elections: usize, checkpoint_entries: u64, go_on: impl Fn(&mut Cluster)) -> Cluster {
    let [mut original, mut restored] = [(); 2].map(|()| {
        let mut cluster = Cluster::with_config(3, 1, HostConfig { checkpoint_entries, ..HostConfig::default() });
        cluster.create(&[1, 2, 3], Some(1));
        publish(&mut cluster, 0..10);
        cluster
    });
    (0..elections).for_each(|_| restart_all(&mut original));
    go_on(&mut original);
    original.crash(3);
    restored.crash(3);
    std::mem::swap(&mut original.member(3).disk, &mut restored.member(3).disk);
    restart_all(&mut restored);
    restored
}

fn assert_found_and_kept(mut cluster: Cluster, case: &str) {
    let log = cluster.member(3).disk.log();
    // Member 3 applies the other history at its start.
    cluster.truth.committed.clear();
    cluster.restart(3);
    cluster.truth.committed.clear();
    cluster.run_ms(8_000);
    let diverged = [1, 2, 3].map(|id| cluster.host(id).diverged(GROUP).is_some());
    assert_eq!(diverged, [false, false, true], "{case}\n{}", cluster.describe());
    let leader = elected(&mut cluster);
    assert_eq!(cluster.host(leader).voters_in_sync(GROUP), 2, "{case}");
    cluster.with(3, |host, _| host.destroy_group(key()));
    cluster.run_ms(100);
    assert_eq!(cluster.member(3).snapshots_installed, 0, "{case}");
    assert!(cluster.member(3).disk.log().iter().all(|entry| log.contains(entry)), "{case}");
    assert_eq!(cluster.member(3).disk.recovered().len(), 1, "{case}");
}

#[test]
fn the_newest_disk_is_found_diverged_whatever_its_terms_and_the_lengths_of_the_logs() {
    for elections in 0..3 {
        for (messages, checkpoint_entries) in [(3, 1_000), (30, 1_000), (90, 1_000), (3, 8), (30, 8), (90, 8)] {
            for restarts in 0..2 {
                let mut cluster = forked(elections, checkpoint_entries);
                publish(&mut cluster, 100..100 + messages);
                (0..restarts).for_each(|_| restart_all(&mut cluster));
                let case = format!(
                    "{elections} elections, {messages} messages, checkpoints at {checkpoint_entries}, {restarts} restarts"
                );
                assert_found_and_kept(cluster, &case);
            }
        }
    }
}

#[test]
fn no_snapshot_replaces_a_diverged_replica_after_the_new_messages_were_consumed() {
    let mut cluster = forked(0, 8);
    publish(&mut cluster, 100..190);
    consume(&mut cluster);
    let leader = elected(&mut cluster);
    assert!(cluster.status(leader).compacted > 100);
    assert_found_and_kept(cluster, "consumed");
}

fn consume(cluster: &mut Cluster) {
    let leader = elected(cluster);
    for index in cluster.ledger(leader).live {
        cluster.propose(leader, take(index)).unwrap();
    }
    cluster.run_ms(1_000);
}

#[test]
fn histories_with_equal_terms_are_told_apart_by_large_entries() {
    let publish_large = |cluster: &mut Cluster, numbers: std::ops::Range<u64>| {
        let leader = elected(cluster);
        for number in numbers {
            cluster.propose(leader, put_sized(number, (1 << 20) + 1)).unwrap();
            cluster.run_ms(200);
        }
    };
    for (lost, new) in [(1, 1), (1, 3), (3, 3), (3, 5)] {
        let mut cluster = forked_by(1, 1_000, |original| publish_large(original, 10..10 + lost));
        publish_large(&mut cluster, 100..100 + new);
        restart_all(&mut cluster);
        assert_found_and_kept(cluster, &format!("{lost} and {new} messages"));
    }
}

#[test]
fn histories_are_told_apart_after_compaction_and_restarts() {
    for (elections, restarts) in [(0, 1), (1, 0), (1, 2), (2, 3)] {
        let mut cluster = forked(elections, 8);
        publish(&mut cluster, 100..190);
        consume(&mut cluster);
        (0..restarts).for_each(|_| restart_all(&mut cluster));
        assert_found_and_kept(cluster, &format!("{elections} elections, {restarts} restarts"));
    }
}

#[test]
fn a_replica_whose_last_term_is_forgotten_keeps_none_of_its_payloads() {
    // No sample is taken of these payloads.
    let large = |cluster: &mut Cluster, number| {
        let leader = elected(cluster);
        let index = cluster.propose(leader, put_sized(number, 1 << 20)).unwrap().index;
        cluster.run_ms(500);
        index
    };
    let mut cluster = forked_by(1, 1, |original| _ = large(original, 10));
    let index = large(&mut cluster, 100);
    (0..33).for_each(|_| restart_all(&mut cluster));
    publish(&mut cluster, 101..130);
    cluster.truth.committed.clear();
    cluster.restart(3);
    cluster.truth.committed.clear();
    cluster.run_until(20_000, |cluster| cluster.member(3).snapshots_installed > 0);
    assert!(cluster.host(3).payload(GROUP, index).unwrap() == put_sized(100, 1 << 20));
}

#[test]
fn a_higher_term_does_not_depose_the_majority_when_no_entries_are_left_to_compare() {
    assert_found_and_kept(forked(2, 1), "compacted");
}

#[test]
fn a_replica_without_progress_is_stuck_and_no_copy_until_it_catches_up() {
    let mut cluster = Cluster::settled(2);
    let stuck = |cluster: &mut Cluster| cluster.host(1).stuck_replicas().collect::<Vec<_>>();
    cluster.member(3).stalled = true;
    cluster.put_slowly(1, 0..3);
    for _ in 0..2 {
        cluster.run(STUCK_AFTER * 2 / 3);
        assert_eq!((stuck(&mut cluster), cluster.host(1).voters_in_sync(GROUP)), (vec![], 3), "it is only slow");
        cluster.complete_write(3);
    }
    cluster.run(STUCK_AFTER * 4 / 3);
    assert_eq!((stuck(&mut cluster), cluster.host(1).voters_in_sync(GROUP)), (vec![(GROUP, MemberId(3))], 2));
    assert!(!cluster.status(1).peers[2].live);
    cluster.member(3).stalled = false;
    cluster.run_ms(500);
    assert_eq!((stuck(&mut cluster), cluster.host(1).voters_in_sync(GROUP)), (vec![], 3));
}
