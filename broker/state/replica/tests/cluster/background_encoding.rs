//! Large states are encoded while their member serves.

use std::time::Duration;

use holdfast_replica::HostConfig;

use crate::harness::Cluster;
use crate::ledger::{cannot_be_written, take};
use crate::repair::rot;
use crate::snapshots::{assert_caught_up, chunks, come_back, config, far_behind_with};

/// With this configuration, even small states are encoded outside the replica host.
fn background_config() -> HostConfig {
    HostConfig { background_encode_records: 1, ..config() }
}

#[test]
fn publishes_are_confirmed_while_a_checkpoint_is_encoded() {
    let mut cluster = Cluster::with_config(3, 61, background_config());
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    for id in 1..=3 {
        cluster.member(id).encodes_later = true;
    }
    let before = cluster.status(1).checkpoint;
    cluster.put_slowly(1, 0..300);
    cluster.run_ms(100);
    assert_eq!(cluster.confirmed(), 300);
    assert_eq!((cluster.status(1).checkpoint, cluster.status(1).compacted), (before, before));
    cluster.encode_now(1);
    cluster.put(1, 300..301);
    cluster.run_ms(500);
    let status = cluster.status(1);
    assert!(status.checkpoint > before && status.compacted > before, "{status:?}");
    cluster.crash(1);
    cluster.restart(1);
    cluster.encode_now(2);
    cluster.encode_now(3);
    cluster.run_ms(3_000);
    cluster.assert_converged();
}

#[test]
fn a_snapshot_includes_messages_consumed_while_it_is_encoded() {
    let mut cluster = far_behind_with(62, background_config());
    cluster.member(1).encodes_later = true;
    come_back(&mut cluster);
    cluster.run_ms(500);
    assert_eq!(chunks(&cluster), 0);
    let live = cluster.ledger(1).live;
    for index in live.iter().copied() {
        cluster.propose(1, take(index)).unwrap();
        cluster.run_ms(1);
    }
    cluster.encode_now(1);
    assert_caught_up(&mut cluster);
    assert_eq!((cluster.members[&3].snapshots_installed, cluster.kinds["snapshot offer"]), (1, 1));
    cluster.put_slowly(1, 1_000..1_100);
    cluster.run_ms(2_000);
    let bodies = cluster.members[&1].disk.bodies();
    assert!(bodies.iter().all(|index| !live.contains(index)), "they are given up afterwards");
}

#[test]
fn a_checkpoint_encoded_during_a_backup_is_stored_after_it() {
    let mut cluster = Cluster::with_config(3, 63, background_config());
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.member(1).encodes_later = true;
    cluster.put_slowly(1, 0..100);
    let (before, until) = (cluster.status(1).checkpoint, cluster.now + Duration::from_secs(2));
    cluster.with(1, |host, now| host.keep_history(until, now));
    cluster.encode_now(1);
    cluster.run_ms(1_000);
    assert_eq!(cluster.status(1).checkpoint, before);
    cluster.run_ms(1_100);
    cluster.put(1, 100..101);
    cluster.run_ms(500);
    assert!(cluster.status(1).checkpoint > before);
}

#[test]
fn a_replica_repaired_while_encoding_takes_its_next_checkpoint() {
    let mut cluster = Cluster::with_config(3, 64, background_config());
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.put_slowly(1, 0..70);
    cluster.run_ms(500);
    cluster.member(2).encodes_later = true;
    cluster.put_slowly(1, 70..140);
    cluster.run_ms(100);
    let (before, lost) = (cluster.status(2).checkpoint, cluster.ledger(2).messages[0].0);
    rot(&mut cluster, 2, &[lost]);
    cluster.encode_now(2);
    cluster.run_until(5_000, |cluster| cluster.member(2).repaired == 1);
    cluster.put(1, 140..200);
    cluster.run_ms(1_000);
    assert!(cluster.status(2).checkpoint > before, "{:?}", cluster.status(2));
}

#[test]
fn a_panic_while_encoding_restarts_only_that_replica() {
    let mut cluster = Cluster::with_config(3, 65, background_config());
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.member(2).encodes_later = true;
    cluster.put_slowly(1, 0..70);
    cluster.run_ms(100);
    cannot_be_written(true);
    cluster.encode_now(2);
    cannot_be_written(false);
    assert_eq!(cluster.member(2).panicked, 1);
    cluster.put(1, 70..80);
    cluster.run_ms(200);
    assert_eq!(cluster.confirmed(), 80);
    cluster.member(2).encodes_later = false;
    cluster.put(1, 80..160);
    cluster.run_ms(1_000);
    assert!(cluster.status(2).checkpoint > 100, "it takes the next one: {:?}", cluster.status(2));
    cluster.assert_converged();
}

#[test]
fn a_large_received_state_is_decoded_on_another_thread() {
    let mut cluster = far_behind_with(66, background_config());
    cluster.member(3).encodes_later = true;
    come_back(&mut cluster);
    cluster.run_ms(3_000);
    assert_eq!((cluster.members[&3].snapshots_installed, cluster.host(3).entries_to_catch_up().count()), (0, 1));
    cluster.encode_now(3);
    assert_caught_up(&mut cluster);
    assert_eq!((cluster.members[&3].snapshots_installed, cluster.host(3).entries_to_catch_up().count()), (1, 0));
}
