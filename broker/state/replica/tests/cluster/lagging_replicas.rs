//! A replica counts as caught up only if it could acknowledge a write within seconds.

use holdfast_machines::ids::MemberId;

use crate::harness::{Cluster, GROUP, Way};
use crate::ledger::put_sized;
use crate::snapshots::{assert_caught_up, come_back, config, far_behind_with};

/// Of member 3, by every report of the leader.
fn is_caught_up(cluster: &mut Cluster) -> bool {
    let is_caught_up = cluster.status(1).peers[2].is_caught_up();
    assert_eq!(cluster.host(1).voters_known_in_sync(GROUP) == 3, is_caught_up);
    assert_eq!(cluster.host(1).is_in_sync(GROUP, MemberId(3)), is_caught_up);
    is_caught_up
}

#[test]
fn a_replica_lags_until_its_snapshot_is_installed() {
    let mut cluster = far_behind_with(1, config());
    come_back(&mut cluster);
    while cluster.members[&3].snapshots_installed == 0 {
        assert!(!is_caught_up(&mut cluster));
        cluster.run_ms(1);
    }
    assert_caught_up(&mut cluster);
    assert!(is_caught_up(&mut cluster));
}

#[test]
fn a_replica_lags_while_a_few_large_entries_take_long() {
    let mut cluster = Cluster::settled(2);
    cluster.thin.insert(Way::To(3), 10);
    for number in 0..10 {
        cluster.propose(1, put_sized(number, 100_000)).unwrap();
    }
    cluster.run_ms(3_200);
    assert!(!is_caught_up(&mut cluster));
    cluster.run_until(60_000, is_caught_up);
}

#[test]
fn a_replica_with_a_stalled_disk_lags_although_it_has_everything() {
    let mut cluster = Cluster::settled(3);
    cluster.host(1).set_stalled([MemberId(3)].into());
    assert!(!is_caught_up(&mut cluster));
}

#[test]
fn a_replica_that_keeps_pace_never_lags() {
    let mut cluster = Cluster::settled(4);
    (cluster.delay_us, cluster.disk_us) = ((40_000, 40_000), (1_000, 100_000));
    for number in 0..500 {
        cluster.put(1, number..number + 1);
        cluster.run_ms(if number % 100 == 0 { 5_000 } else { 20 });
        assert!(is_caught_up(&mut cluster));
    }
}
