//! Replicas whose code panics while they apply an entry.

use holdfast_replica::{HostConfig, Role};

use crate::harness::{Cluster, GROUP};
use crate::ledger::{panic_over, take};

/// A cluster that takes a checkpoint every ten entries. It has 45 messages, of which 12 are consumed.
fn running(members: u64, seed: u64) -> Cluster {
    let config = HostConfig { checkpoint_entries: 10, ..HostConfig::default() };
    let mut cluster = Cluster::with_config(members, seed, config);
    cluster.create(&(1..=members).collect::<Vec<_>>(), Some(1));
    cluster.run_ms(50);
    for number in 0..45 {
        cluster.put(1, number..number + 1);
        cluster.run_ms(20);
    }
    for index in cluster.ledger(1).live.into_iter().take(12) {
        cluster.propose(1, take(index)).unwrap();
    }
    cluster.run_ms(500);
    cluster
}

#[test]
fn a_single_replica_restarts_from_its_disk_after_a_panic() {
    let mut cluster = running(1, 70);
    let before = cluster.ledger(1);
    panic_over(100, 1);
    cluster.put(1, 100..103);
    cluster.run_us(1);
    cluster.run_until(3_000, |cluster| cluster.member(1).panicked == 1 && cluster.role(1) == Role::Leader);
    cluster.run_ms(100);
    let after = cluster.ledger(1);
    assert_eq!(after.numbers(), [before.numbers(), vec![100, 101, 102]].concat());
    assert_eq!(after.live.len(), before.live.len() + 3);
    for index in &after.live {
        cluster.host(1).payload(GROUP, *index).unwrap();
    }
    // The replica continues to take checkpoints, and the next start uses them.
    let checkpoint = cluster.status(1).checkpoint;
    cluster.put(1, 103..140);
    cluster.run_ms(500);
    assert!(cluster.status(1).checkpoint > checkpoint);
    cluster.crash(1);
    cluster.restart(1);
    cluster.run_until(3_000, |cluster| cluster.role(1) == Role::Leader && cluster.ledger(1).live.len() == 33 + 40);
    assert!(cluster.member(1).quarantined.is_empty());
}

#[test]
fn a_leader_that_panics_is_replaced_and_rejoins_from_its_disk() {
    let mut cluster = running(3, 71);
    panic_over(100, 1);
    cluster.put(1, 100..101);
    cluster.run_until(3_000, |cluster| cluster.member(1).panicked == 1);
    cluster.run_until(3_000, |cluster| cluster.leading().is_some());
    let leader = cluster.leading().unwrap();
    cluster.put(leader, 101..130);
    cluster.run_ms(2_000);
    assert_eq!((cluster.member(1).rebuilt, cluster.member(1).quarantined.len()), (1, 0));
    assert_eq!(cluster.ledger(1).messages.len(), 75);
    cluster.assert_converged();
}

#[test]
fn a_replica_that_panics_twice_on_an_entry_is_quarantined() {
    let mut cluster = running(1, 72);
    panic_over(100, u32::MAX);
    cluster.put(1, 100..101);
    cluster.run_until(3_000, |cluster| cluster.role(1) == Role::Quarantined);
    cluster.run_until(3_000, |cluster| !cluster.member(1).quarantined.is_empty());
    assert_eq!(cluster.member(1).panicked, 1);
    assert!(cluster.member(1).quarantined[0].contains("a defect that 100 leads to"));
    // A newer build, or another boot of this one, can continue from the same disk.
    panic_over(100, 0);
    cluster.crash(1);
    cluster.restart(1);
    cluster.run_until(3_000, |cluster| cluster.role(1) == Role::Leader);
    cluster.run_ms(100);
    assert_eq!(cluster.ledger(1).messages.len(), 46);
}
