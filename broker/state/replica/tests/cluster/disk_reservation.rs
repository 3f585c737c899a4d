//! Copies of groups on a nearly full disk.

use holdfast_journal::{MaintenanceReport, Space};
use holdfast_machines::ids::{Incarnation, RaftGroupId};
use holdfast_replica::{HostConfig, NextIncarnation, RaftGroupSpec, Role, group_key};

use crate::forced_takeover::{begin, half_of_two};
use crate::harness::Cluster;
use crate::ledger::{put_sized, take};
use crate::snapshots::{assert_caught_up, chunks, come_back, config, far_behind_with};

const LIMIT: u64 = 6_400;

/// Reports to a member how many bytes are free, as its journal would.
fn report_free_space(cluster: &mut Cluster, id: u64, free_bytes: u64) {
    let space =
        Space { total_bytes: 1 << 30, free_bytes, limit_bytes: LIMIT, low: free_bytes < LIMIT, ..Space::default() };
    let maintenance = MaintenanceReport { space: Some(space), ..MaintenanceReport::default() };
    cluster.with(id, |host, now| host.handle_maintenance(&maintenance, now));
}

/// Consumes messages until `left` of them remain. Each has 59 bytes.
fn consume_all_but(cluster: &mut Cluster, left: usize) {
    let live = cluster.ledger(1).live;
    for index in live.iter().take(live.len() - left) {
        cluster.propose(1, take(*index)).unwrap();
        cluster.run_ms(1);
    }
}

/// Creates another group on these members, led by the first of them.
fn create(cluster: &mut Cluster, group: u64, members: &[u64]) {
    let key = group_key(RaftGroupId(group), Incarnation { counter: 1, nonce: 77 });
    let spec = RaftGroupSpec { key, ..cluster.group_spec(members, Some(members[0])) };
    for id in members {
        cluster.with(*id, |host, now| host.create_group(spec.clone(), now)).unwrap();
    }
}

/// Publishes messages with `ballast` more bytes each to the group with this number.
fn put(cluster: &mut Cluster, group: u64, numbers: std::ops::Range<u64>, ballast: usize) -> Vec<u64> {
    let leader = if cluster.alive().contains(&1) { 1 } else { 2 };
    let mut propose =
        |number| cluster.with(leader, |host, _| host.propose(RaftGroupId(group), put_sized(number, ballast)));
    numbers.map(|number| propose(number).unwrap().index).collect()
}

/// Regression: the transfer of a snapshot continued until the disk was full, which ended the member. After each restart
/// the transfer began again.
#[test]
fn a_snapshot_is_given_up_when_the_disk_is_nearly_full() {
    let give_up = std::time::Duration::from_secs(3);
    let mut cluster = far_behind_with(31, HostConfig { snapshot_give_up: give_up, ..config() });
    let before = cluster.member(3).disk.bodies();
    report_free_space(&mut cluster, 3, 1 << 20);
    come_back(&mut cluster);
    cluster.run_until(5_000, |cluster| cluster.member(3).disk.bodies().len() > before.len() + 20);
    report_free_space(&mut cluster, 3, LIMIT - 1);
    cluster.run_ms(500);
    assert_eq!(cluster.member(3).disk.bodies(), before);
    let sent = chunks(&cluster);
    cluster.run_ms(2_000);
    assert_eq!(chunks(&cluster), sent, "it is not sent again at once");
    report_free_space(&mut cluster, 3, 2 * LIMIT);
    cluster.run_ms(300);
    assert_eq!(chunks(&cluster), sent, "there is no more room than the last time");
    cluster.run_ms(60_000);
    assert_eq!(cluster.members[&3].snapshots_installed, 1, "another try may bring less");
    assert_caught_up(&mut cluster);
    cluster.crash(3);
    cluster.restart(3);
    assert_caught_up(&mut cluster);
}

#[test]
fn a_snapshot_is_retried_as_soon_as_there_is_more_free_space() {
    let mut cluster = far_behind_with(32, config());
    report_free_space(&mut cluster, 3, LIMIT - 1);
    come_back(&mut cluster);
    cluster.run_ms(5_000);
    assert_eq!(cluster.members[&3].snapshots_installed, 0);
    report_free_space(&mut cluster, 3, 1 << 20);
    cluster.run_until(3_000, |cluster| cluster.members[&3].snapshots_installed == 1);
    assert_caught_up(&mut cluster);
}

/// Without this snapshot, the replica would for ever keep the old messages that fill the disk.
#[test]
fn a_snapshot_of_an_empty_queue_is_installed_on_a_full_disk() {
    let mut cluster = far_behind_with(33, config());
    for index in cluster.ledger(1).live {
        cluster.propose(1, take(index)).unwrap();
        cluster.run_ms(1);
    }
    report_free_space(&mut cluster, 3, 10);
    come_back(&mut cluster);
    assert_caught_up(&mut cluster);
    assert_eq!((cluster.members[&3].snapshots_installed, cluster.member(3).disk.bodies()), (1, vec![]));
}

/// A forced recovery writes the messages of the remaining replica again, under the new incarnation. Only then does it
/// delete the old replica. Regression: it began without enough free space for both, and filled the disk. This ended the
/// member, again after each restart.
#[test]
fn a_forced_recovery_waits_for_free_space() {
    // The copy takes 3 MB: 30 messages of 100 kB.
    for initial_free_bytes in [2_900_000, 1 << 30] {
        let mut cluster = half_of_two(34);
        report_free_space(&mut cluster, 2, initial_free_bytes);
        begin(&mut cluster, 2).unwrap();
        // The disk becomes nearly full while the second part is written.
        cluster.complete_write(2);
        report_free_space(&mut cluster, 2, LIMIT - 1);
        cluster.run_ms(5_000);
        assert_eq!(cluster.role(2), Role::Forming);
        cluster.member(2).disk.check_mirror();
        report_free_space(&mut cluster, 2, 2_900_000);
        cluster.run_ms(5_000);
        assert_eq!(cluster.role(2), Role::Forming);
        report_free_space(&mut cluster, 2, 3_200_000);
        cluster.run_until(5_000, |cluster| cluster.leading() == Some(2));
        assert_eq!(cluster.ledger(2).numbers(), (0..30).collect::<Vec<_>>());
        cluster.crash(2);
        cluster.restart(2);
        cluster.run_until(5_000, |cluster| cluster.leading() == Some(2));
        assert_eq!(cluster.ledger(2).numbers(), (0..30).collect::<Vec<_>>());
    }
}

/// Regression: a member whose disk was nearly full accepted only very small snapshots. So it did not learn which of its
/// messages were consumed, kept them all, and its disk alarm blocked all publishers.
#[test]
fn a_snapshot_may_use_half_of_the_space_that_must_stay_free() {
    let mut cluster = far_behind_with(35, config());
    consume_all_but(&mut cluster, 50);
    report_free_space(&mut cluster, 3, LIMIT - 1);
    come_back(&mut cluster);
    cluster.run_until(5_000, |cluster| cluster.members[&3].snapshots_installed == 1);
    assert_caught_up(&mut cluster);
}

/// Returns a cluster in which member 3 receives its second snapshot. The first snapshot was too large for the free
/// space. The second has fewer messages.
fn at_the_second_try(seed: u64) -> Cluster {
    let mut cluster = far_behind_with(seed, config());
    report_free_space(&mut cluster, 3, LIMIT - 1);
    come_back(&mut cluster);
    cluster.run_ms(5_000);
    assert_eq!((cluster.members[&3].snapshots_installed, cluster.member(3).disk.bodies().len()), (0, 0));
    cluster.isolate(3);
    cluster.suspect(3);
    consume_all_but(&mut cluster, 25);
    cluster.run_ms(70_000);
    come_back(&mut cluster);
    cluster.run_until(5_000, |cluster| cluster.member(3).disk.bodies().len() > 5);
    cluster
}

/// Regression: the space that the first snapshot had taken counted as used for ever. The journal does not report free
/// space again when it hardly changes.
#[test]
fn a_snapshot_that_was_given_up_frees_its_reserved_space() {
    let mut cluster = at_the_second_try(36);
    cluster.run_until(1_000, |cluster| cluster.members[&3].snapshots_installed == 1);
    assert_caught_up(&mut cluster);
}

/// Regression: the snapshot waited for a minute, until the space that was reserved for the old leader's snapshot was
/// released.
#[test]
fn a_new_leaders_snapshot_reuses_the_old_leaders_reserved_space() {
    let mut cluster = at_the_second_try(37);
    assert_eq!(cluster.members[&3].snapshots_installed, 0);
    cluster.crash(1);
    cluster.suspect(1);
    cluster.run_until(10_000, |cluster| cluster.members[&3].snapshots_installed == 1 && cluster.leading().is_some());
    assert_caught_up(&mut cluster);
}

/// Regression: each snapshot was accepted because it was small, and all together filled the disk.
#[test]
fn many_small_snapshots_together_fit_in_the_free_space() {
    const FREE: u64 = 500;
    let mut cluster = Cluster::with_config(3, 38, config());
    let groups = 10..30;
    for group in groups.clone() {
        create(&mut cluster, group, &[1, 2, 3]);
    }
    cluster.run_ms(50);
    cluster.isolate(3);
    cluster.suspect(3);
    for group in groups.clone() {
        for index in put(&mut cluster, group, 0..60, 0) {
            cluster.with(1, |host, _| host.propose(RaftGroupId(group), take(index))).unwrap();
        }
        // A snapshot counts as small up to a 64th of the limit.
        put(&mut cluster, group, 60..61, 80);
        cluster.run_ms(10);
    }
    cluster.run_ms(100);
    report_free_space(&mut cluster, 3, FREE);
    come_back(&mut cluster);
    cluster.run_ms(5_000);
    let installed = cluster.members[&3].snapshots_installed;
    assert!((1..=FREE / 89).contains(&installed), "{installed} messages of 89 bytes");
    report_free_space(&mut cluster, 3, 1 << 20);
    cluster.run_until(5_000, |cluster| cluster.members[&3].snapshots_installed == 20);
}

/// The second recovery must begin without a new report of free space. The journal sends no report when as much is freed
/// as is written.
#[test]
fn forced_recoveries_that_only_fit_one_at_a_time_run_in_turn() {
    let mut cluster = half_of_two(39);
    create(&mut cluster, 6, &[2]);
    cluster.run_ms(100);
    put(&mut cluster, 6, 0..30, 100_000);
    cluster.run_ms(200);
    report_free_space(&mut cluster, 2, 3_200_000);
    begin(&mut cluster, 2).unwrap();
    let key = group_key(RaftGroupId(6), Incarnation { counter: 2, nonce: 5 });
    let incarnation = NextIncarnation {
        key,
        generation: 7,
        changed_at: 2,
        first_term: 1 << 33,
        tail: holdfast_replica::Tail::Doubtful,
    };
    cluster.with(2, |host, now| host.begin_next_incarnation(incarnation, |machine, _| machine, now)).unwrap();
    cluster.run_ms(2);
    let written = cluster.members[&2].disk.recovered();
    assert!(written.iter().all(|group| group.key != incarnation.key), "it would not fit beside the other one");
    let is_leading = |cluster: &mut Cluster, group| cluster.host(2).is_leading(RaftGroupId(group));
    cluster.run_until(5_000, |cluster| is_leading(cluster, 5) && is_leading(cluster, 6));
}

#[test]
fn a_leader_whose_last_entry_fits_on_no_other_disk_gives_way() {
    let mut cluster = Cluster::settled(41);
    cluster.put(1, 0..3);
    cluster.run_ms(100);
    cluster.crash(2);
    cluster.crash(3);
    cluster.propose(1, put_sized(3, 100_000)).unwrap();
    cluster.run_ms(5_000);
    // Only the longest log can win with two voters.
    for id in [2, 3] {
        cluster.restart(id);
        (1..=id).for_each(|id| report_free_space(&mut cluster, id, LIMIT - 1));
        cluster.run_until(10_000, |cluster| cluster.role(1) == Role::Leader);
    }
    assert_eq!(cluster.leading(), None);

    cluster.run_until(30_000, |cluster| cluster.leading().is_some());
    let leader = cluster.leading().unwrap();
    cluster.put(leader, 4..5);
    cluster.run_ms(1_000);
    cluster.assert_converged();
    assert_eq!(cluster.ledger(1).numbers(), [0, 1, 2, 4]);
}

#[test]
fn a_follower_without_space_for_an_entry_skips_to_its_removal() {
    let mut cluster = Cluster::settled(42);
    cluster.put(1, 0..3);
    cluster.run_ms(100);
    report_free_space(&mut cluster, 3, LIMIT - 1);
    cluster.propose(1, put_sized(3, 100_000)).unwrap();
    cluster.run_ms(100);
    consume_all_but(&mut cluster, 0);
    cluster.run_until(40_000, |cluster| cluster.members[&3].snapshots_installed == 1);
    assert_caught_up(&mut cluster);
}
