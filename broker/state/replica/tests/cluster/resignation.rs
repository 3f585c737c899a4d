//! Replicas that are out of service while their member runs.

use holdfast_journal::MaintenanceReport;
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId};
use holdfast_replica::{HostConfig, RaftGroupSpec, group_key};

use crate::harness::{Cluster, GROUP, Way};
use crate::ledger::{put, put_sized};
use crate::repair::{rot, running};

/// A cluster of three members, each with a replica of group 0. The first member leads.
fn with_metadata(seed: u64, config: HostConfig) -> Cluster {
    let mut cluster = Cluster::with_config(3, seed, config);
    let key = group_key(RaftGroupId::META, Incarnation { counter: 1, nonce: 5 });
    for id in 1..=3 {
        let spec = RaftGroupSpec { key, ..cluster.group_spec(&[1, 2, 3], Some(1)) };
        cluster.with(id, |host, now| host.create_group(spec, now)).unwrap();
    }
    cluster.run_ms(100);
    cluster
}

/// Regression: a follower of group 0 had applied an entry before it was on its disk, and compacted its log up to this
/// entry. But raft-rs still needed the entry. When the follower started an election, the entry was missing.
#[test]
fn a_metadata_follower_can_campaign_right_after_a_compaction() {
    let meta = RaftGroupId::META;
    let config = HostConfig { checkpoint_entries: 10, ..HostConfig::default() };
    let mut cluster = with_metadata(61, config);
    let key = cluster.host(3).key(meta).unwrap();
    while !cluster.host(3).applied(meta).is_multiple_of(10) {
        let number = cluster.host(1).applied(meta);
        cluster.with(1, |host, _| host.propose(meta, put(number))).unwrap();
        cluster.run_ms(60);
    }
    for _ in 0..6 {
        let pinning = MaintenanceReport { pinning: vec![key], ..MaintenanceReport::default() };
        cluster.with(3, |host, now| host.handle_maintenance(&pinning, now));
        cluster.run_ms(20);
    }
    cluster.pause(3);
    for number in 900..912 {
        cluster.with(1, |host, _| host.propose(meta, put(number))).unwrap();
        cluster.run_ms(5);
    }
    cluster.member(3).stalled = true;
    cluster.resume(3);
    while !cluster.member(3).disk.is_idle() {
        cluster.complete_write(3);
    }
    cluster.crash(1);
    cluster.member(3).stalled = false;
    // Member 2 is paused, so that member 3 starts the election.
    cluster.pause(2);
    cluster.suspect(1);
    cluster.run_ms(1_000);
    cluster.resume(2);
    cluster.run_until(3_000, |cluster| (2..=3).any(|id| cluster.host(id).is_leading(meta)));
    assert!(!cluster.host(3).is_quarantined(meta), "{:?}", cluster.member(3).quarantined);
}

/// A replica of group 0 is not repaired in place, so its quarantined leader must be replaced. The group is idle, and
/// the first message about the quarantine is lost on a link that is reset.
#[test]
fn an_idle_group_replaces_a_quarantined_leader_despite_a_lost_message() {
    let meta = RaftGroupId::META;
    let mut cluster = with_metadata(60, HostConfig::default());
    let last = cluster.with(1, |host, _| host.propose(meta, put(1))).unwrap().index;
    cluster.run_ms(5_000);
    assert!((1..=3).all(|id| cluster.host(id).awake_groups().next().is_none()), "it sleeps");
    cluster.isolate(1);
    cluster.member(1).disk.damage(last);
    cluster.with(1, |host, _| host.payload_lost(meta, last, "a rotten sector"));
    assert!(cluster.host(1).is_quarantined(meta));
    cluster.run_ms(100);
    cluster.heal();
    cluster.run_until(1_500, |cluster| (2..=3).any(|id| cluster.host(id).is_leading(meta)));
}

/// Regression: the message about the quarantine waited behind a large entry of another group.
#[test]
fn an_idle_group_replaces_a_quarantined_leader_during_a_large_transfer() {
    let meta = RaftGroupId::META;
    let mut cluster = with_metadata(63, HostConfig::default());
    cluster.create(&[1, 2, 3], Some(1));
    let last = cluster.with(1, |host, _| host.propose(meta, put(1))).unwrap().index;
    cluster.run_ms(5_000);
    assert!((1..=3).all(|id| cluster.host(id).awake_groups().next().is_none()), "it sleeps");
    cluster.thin.extend([(Way::To(2), 1), (Way::To(3), 1)]);
    cluster.propose(1, put_sized(0, 3_000_000)).unwrap();
    cluster.run_ms(100);
    cluster.member(1).disk.damage(last);
    cluster.with(1, |host, _| host.payload_lost(meta, last, "a rotten sector"));
    assert!(cluster.host(1).is_quarantined(meta));
    cluster.run_until(1_000, |cluster| (2..=3).any(|id| cluster.host(id).is_leading(meta)));
}

#[test]
fn a_damaged_follower_is_not_in_sync_until_it_is_repaired() {
    let mut cluster = running(3, 62, 20, 100_000);
    assert_eq!(cluster.host(1).voters_in_sync(GROUP), 3);
    let last = cluster.member(3).disk.log().last().unwrap().0;
    cluster.member(3).stalled = true;
    rot(&mut cluster, 3, &[last]);
    cluster.run_ms(10);
    assert_eq!(cluster.host(1).voters_in_sync(GROUP), 2);
    cluster.put(1, 20..21);
    cluster.run_ms(100);
    cluster.with(1, |host, _| host.transfer_leader(GROUP, MemberId(2))).unwrap();
    cluster.run_until(1_000, |cluster| cluster.leading() == Some(2));
    cluster.run_ms(600);
    assert_eq!(cluster.host(2).voters_in_sync(GROUP), 2);
    cluster.member(3).stalled = false;
    cluster.run_until(2_000, |cluster| cluster.host(2).voters_in_sync(GROUP) == 3);
    assert_eq!(cluster.member(3).repaired, 1);
    cluster.run_ms(5_000);
    cluster.assert_converged();
}
