//! The limit on log replay at startup, for all groups together.

use holdfast_machines::ids::{Incarnation, RaftGroupId};
use holdfast_replica::{HostConfig, RaftGroupSpec, ReplayProgress, group_key};

use crate::harness::Cluster;
use crate::ledger::put_sized;

const ENTRY_BYTES: usize = 16 << 10;
const BUDGET_ENTRIES: u64 = 64;
const ENTRIES_OF_A_GROUP: u64 = 20;

fn config() -> HostConfig {
    HostConfig { max_tail_bytes: BUDGET_ENTRIES * ENTRY_BYTES as u64, ..HostConfig::default() }
}

/// One member, whose groups are all far from a regular checkpoint.
fn filled(groups: u64) -> Cluster {
    let mut cluster = Cluster::with_config(1, 1, config());
    for group in (1..=groups).map(RaftGroupId) {
        let key = group_key(group, Incarnation { counter: 1, nonce: 7 });
        let spec = RaftGroupSpec { key, ..cluster.group_spec(&[1], Some(1)) };
        cluster.with(1, |host, now| host.create_group(spec, now)).unwrap();
    }
    cluster.run_ms(500);
    for number in 0..ENTRIES_OF_A_GROUP {
        cluster.with(1, |host, _| {
            for group in (1..=groups).map(RaftGroupId) {
                host.propose(group, put_sized(number, ENTRY_BYTES)).unwrap();
            }
        });
        cluster.run_ms(100);
    }
    cluster
}

/// Returns how many entries the start found after the checkpoints.
fn restart(cluster: &mut Cluster, groups: u64) -> u64 {
    cluster.crash(1);
    let progress = ReplayProgress::default();
    // Without a budget, the checkpoints stay as the start found them.
    cluster.config = HostConfig { replay: progress.clone(), ..HostConfig::default() };
    cluster.restart(1);
    assert_eq!(progress.replayed(), progress.total());
    let statuses = (1..=groups).map(|group| cluster.host(1).status(RaftGroupId(group)).unwrap());
    let tails = statuses.map(|status| status.last - status.checkpoint).sum();
    cluster.run_ms(3000);
    for group in (1..=groups).map(RaftGroupId) {
        assert_eq!(cluster.host(1).machine(group).unwrap().numbers(), Vec::from_iter(0..ENTRIES_OF_A_GROUP));
    }
    tails
}

#[test]
fn ten_times_the_groups_replay_no_more_after_a_kill() {
    for groups in [10, 100] {
        let replayed = restart(&mut filled(groups), groups);
        assert!((BUDGET_ENTRIES / 2..=BUDGET_ENTRIES).contains(&replayed), "{replayed} entries of {groups} groups");
    }
}

#[test]
fn a_shutdown_leaves_little_to_replay() {
    for groups in [10, 100] {
        let mut cluster = filled(groups);
        cluster.with(1, |host, _| host.checkpoint_for_shutdown());
        cluster.run_ms(100);
        let replayed = restart(&mut cluster, groups);
        assert!(replayed <= BUDGET_ENTRIES / 16, "{replayed} entries of {groups} groups");
    }
}

#[test]
fn a_returning_member_needs_no_snapshot_after_early_checkpoints() {
    let mut cluster = Cluster::with_config(3, 1, config());
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(100);
    cluster.crash(3);
    cluster.suspect(3);
    for number in 0..3 * BUDGET_ENTRIES {
        cluster.propose(1, put_sized(number, ENTRY_BYTES)).unwrap();
        cluster.run_ms(5);
    }
    assert!(cluster.status(1).checkpoint > BUDGET_ENTRIES);
    cluster.restart(3);
    cluster.run_ms(3000);
    cluster.assert_converged();
    assert_eq!(cluster.member(3).snapshots_installed, 0);
}
