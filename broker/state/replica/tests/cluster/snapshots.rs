//! Checkpoints, compaction and Raft snapshots.

use holdfast_journal::{EntryReader, MaintenanceReport};
use holdfast_machines::Machine;
use holdfast_machines::ids::MemberId;
use holdfast_replica::{HostConfig, RaftGroupCopy};

use crate::harness::{Cluster, GROUP, Way, key};
use crate::ledger::{Ledger, put, put_sized, take};

pub fn config() -> HostConfig {
    HostConfig {
        checkpoint_entries: 50,
        cache_bytes: 2_000,
        snapshot_chunk_bytes: 150,
        snapshot_window: 2,
        ..HostConfig::default()
    }
}

/// Member 3 is isolated, and lacks 180 messages, of which every third is consumed. Members 1 and 2 have compacted their
/// logs meanwhile, so member 3 needs a snapshot when it comes back.
fn far_behind(seed: u64) -> Cluster {
    far_behind_with(seed, config())
}

pub fn far_behind_with(seed: u64, config: HostConfig) -> Cluster {
    let mut cluster = Cluster::with_config(3, seed, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.put(1, 0..20);
    cluster.run_ms(100);
    cluster.isolate(3);
    cluster.suspect(3);
    for number in 20..200 {
        let id = cluster.propose(1, put_sized(number, 50)).unwrap();
        if number % 3 == 0 {
            cluster.propose(1, take(id.index)).unwrap();
        }
        if number % 10 == 0 {
            cluster.run_ms(5);
        }
    }
    cluster.run_ms(100);
    assert!(cluster.status(1).compacted > 100, "{:?}", cluster.status(1));
    cluster
}

pub fn come_back(cluster: &mut Cluster) {
    cluster.heal();
    cluster.hear(3);
}

pub fn chunks(cluster: &Cluster) -> u64 {
    cluster.kinds.get("snapshot chunk").copied().unwrap_or(0)
}

/// Checks that every member can read all live messages.
fn assert_readable(cluster: &mut Cluster) {
    for id in cluster.alive() {
        let ledger = cluster.ledger(id);
        for (index, number) in ledger.messages.iter().filter(|(index, _)| ledger.live.contains(index)) {
            let payload = cluster.host(id).payload(GROUP, *index).unwrap();
            assert_eq!(payload[..9], put(*number)[..], "member {id}, index {index}");
        }
    }
}

pub fn assert_caught_up(cluster: &mut Cluster) {
    let leader = cluster.leading().unwrap();
    cluster.run_until(5_000, |cluster| cluster.status(3).applied == cluster.status(leader).applied);
    cluster.run_ms(300);
    cluster.assert_converged();
    assert_readable(cluster);
}

#[test]
fn a_restart_from_a_checkpoint_keeps_all_messages() {
    let mut cluster = Cluster::with_config(3, 1, config());
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.put_slowly(1, 0..300);
    cluster.run_ms(500);
    for id in 1..=3 {
        let status = cluster.status(id);
        assert!(status.compacted >= 200, "{status:?}");
        cluster.crash(id);
    }
    for id in 1..=3 {
        cluster.restart(id);
    }
    cluster.run_until(3_000, |cluster| cluster.leading().is_some());
    cluster.run_ms(500);
    cluster.assert_converged();
    assert_eq!(cluster.ledger(2).numbers(), (0..300).collect::<Vec<_>>());
    assert_readable(&mut cluster);
}

/// Regression: a replica that had just received a long queue encoded the whole state again after a few entries.
#[test]
fn a_received_snapshot_counts_as_a_large_checkpoint() {
    let mut cluster = Cluster::with_config(3, 17, config());
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.isolate(3);
    cluster.suspect(3);
    cluster.put_slowly(1, 0..600);
    cluster.run_ms(500);
    come_back(&mut cluster);
    cluster.run_until(5_000, |cluster| cluster.status(3).applied == cluster.status(1).applied);
    cluster.run_ms(300);
    assert_eq!(cluster.members[&3].snapshots_installed, 1);
    let before = cluster.status(3).checkpoint;
    assert!(before > 500, "it is that of the snapshot: {before}");
    // A checkpoint is due after 50 entries. But the state of 600 messages is larger than these entries.
    cluster.put_slowly(1, 600..660);
    cluster.run_ms(300);
    assert_eq!(cluster.status(3).checkpoint, before);
}

#[test]
fn the_log_is_kept_for_a_lagging_live_member() {
    let mut cluster = Cluster::with_config(3, 2, config());
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.isolate(3);
    cluster.put(1, 0..200);
    cluster.run_ms(400);
    for id in [1, 2] {
        assert!(cluster.status(id).checkpoint > 100);
        assert!(cluster.status(id).compacted <= 2, "{:?}", cluster.status(id));
    }
    cluster.heal();
    cluster.run_ms(1_500);
    cluster.assert_converged();
    assert_eq!(cluster.members[&3].snapshots_installed, 0);
}

#[test]
fn a_log_over_its_limit_is_compacted_although_a_member_lags() {
    let config = HostConfig { max_log_bytes: 5_000, ..config() };
    let mut cluster = Cluster::with_config(3, 3, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.isolate(3);
    for number in 0..200 {
        cluster.propose(1, put_sized(number, 100)).unwrap();
    }
    cluster.run_ms(300);
    assert!(cluster.status(1).compacted > 100);
    come_back(&mut cluster);
    assert_caught_up(&mut cluster);
    assert_eq!(cluster.members[&3].snapshots_installed, 1);
}

#[test]
fn a_member_that_was_away_gets_missing_messages_by_a_snapshot() {
    let mut cluster = far_behind(4);
    come_back(&mut cluster);
    assert_caught_up(&mut cluster);
    assert_eq!(cluster.members[&3].snapshots_installed, 1);
    let bodies = cluster.members[&3].disk.bodies();
    assert!(bodies.len() > 100);
    // The journal has kept enough for a restart.
    cluster.crash(3);
    cluster.restart(3);
    assert_caught_up(&mut cluster);
}

#[test]
fn a_snapshot_is_sent_no_faster_than_the_configured_rate() {
    let pieces_of = |config: HostConfig| {
        let mut cluster = far_behind_with(4, config);
        come_back(&mut cluster);
        cluster.run_ms(2_000);
        chunks(&cluster)
    };
    let all = pieces_of(config());
    assert!(all > 60, "{all}");
    // Chunks have up to 150 bytes. At 1,000 bytes a second, the leader may send 250 bytes immediately, and 2,000 bytes
    // in the two seconds of this run. It may exceed either amount by up to one chunk.
    let slow = pieces_of(HostConfig { copy_bytes_per_second: 1_000, ..config() });
    assert!((8..=30).contains(&slow), "{slow} of {all}");
    let mut cluster = far_behind_with(4, HostConfig { copy_bytes_per_second: 1_000, ..config() });
    come_back(&mut cluster);
    cluster.run_until(60_000, |cluster| cluster.members[&3].snapshots_installed == 1);
    assert_eq!(cluster.kinds["snapshot offer"], 1, "one that waits for its turn is not taken for silent");
    assert_caught_up(&mut cluster);
}

#[test]
fn a_very_slow_snapshot_is_not_started_again() {
    let give_up = std::time::Duration::from_secs(2);
    // This rate allows one chunk every three seconds.
    let mut cluster =
        far_behind_with(4, HostConfig { copy_bytes_per_second: 50, snapshot_give_up: give_up, ..config() });
    let whole = {
        let mut cluster = far_behind(4);
        come_back(&mut cluster);
        assert_caught_up(&mut cluster);
        chunks(&cluster)
    };
    come_back(&mut cluster);
    cluster.run_until(600_000, |cluster| cluster.members[&3].snapshots_installed == 1);
    assert!(chunks(&cluster) <= whole + 4, "{} chunks, {whole} are enough", chunks(&cluster));
}

#[test]
fn a_snapshot_omits_messages_the_follower_has() {
    let mut full = far_behind(5);
    let mut half = far_behind(5);
    come_back(&mut full);
    assert_caught_up(&mut full);
    // For the second snapshot, member 3 lacks only the messages since the first one.
    for cluster in [&mut full, &mut half] {
        cluster.run_ms(10);
    }
    let first = chunks(&full);
    full.isolate(3);
    full.suspect(3);
    for number in 500..620 {
        full.propose(1, put_sized(number, 1)).unwrap();
        full.run_ms(1);
    }
    full.run_ms(100);
    come_back(&mut full);
    assert_caught_up(&mut full);
    assert_eq!(full.members[&3].snapshots_installed, 2);
    let second = chunks(&full) - first;
    let machine = full.ledger(1).messages.len() as u64 * 17 / 150;
    assert!(second < machine + 15, "{second} chunks for a machine of {machine}, {first} the first time");
}

#[test]
fn an_interrupted_snapshot_is_resumed() {
    let mut whole = far_behind(6);
    come_back(&mut whole);
    assert_caught_up(&mut whole);
    let total = chunks(&whole);
    assert!(total > 30, "{total}");
    for percent in [10, 50, 90] {
        let mut cluster = far_behind(6);
        come_back(&mut cluster);
        cluster.run_until(2_000, |cluster| chunks(cluster) >= total * percent / 100);
        cluster.isolate(3);
        cluster.run_ms(2_000);
        cluster.heal();
        assert_caught_up(&mut cluster);
        assert_eq!(cluster.members[&3].snapshots_installed, 1);
        let sent = chunks(&cluster);
        assert!(sent <= total + 4, "{sent} chunks instead of {total}, cut at {percent} %");
    }
}

#[test]
fn a_snapshot_survives_lost_and_reordered_chunks() {
    for seed in 0..5 {
        let mut cluster = far_behind(seed);
        cluster.loss_percent = 20;
        cluster.delay_us = (200, 8_000);
        come_back(&mut cluster);
        let leader = cluster.leading().unwrap();
        cluster.run_until(60_000, |cluster| cluster.status(3).applied == cluster.status(leader).applied);
        cluster.loss_percent = 0;
        cluster.run_ms(2_000);
        cluster.assert_converged();
        assert_readable(&mut cluster);
    }
}

#[test]
fn a_new_leader_sends_its_own_snapshot_without_the_payloads_that_have_arrived() {
    for percent in [10, 50, 90] {
        let mut whole = far_behind(7);
        come_back(&mut whole);
        assert_caught_up(&mut whole);
        let total = chunks(&whole);
        let mut cluster = far_behind(7);
        come_back(&mut cluster);
        cluster.run_until(2_000, |cluster| chunks(cluster) >= total * percent / 100);
        cluster.crash(1);
        cluster.suspect(1);
        cluster.run_until(2_000, |cluster| cluster.leading().is_some());
        assert_caught_up(&mut cluster);
        let state = cluster.ledger(3).snapshot().len().div_ceil(config().snapshot_chunk_bytes) as u64;
        let again = chunks(&cluster) - total;
        assert!(again <= state + 4, "{again} more than {total} chunks, of which {state} are the state");
        cluster.restart(1);
        cluster.run_ms(1_000);
        assert_caught_up(&mut cluster);
    }
}

#[test]
fn a_snapshot_leaves_it_to_another_thread_to_wait_for_the_disk() {
    let mut cluster = far_behind(7);
    cluster.member(1).disk.reader.is_cold.store(true, std::sync::atomic::Ordering::Relaxed);
    cluster.member(1).encodes_later = true;
    come_back(&mut cluster);
    cluster.run_ms(2_000);
    assert!(chunks(&cluster) > 0 && cluster.members[&3].snapshots_installed == 0, "only the state is sent");
    cluster.encode_now(1);
    assert_caught_up(&mut cluster);
}

#[test]
fn a_member_restarted_during_a_snapshot_gets_a_new_one() {
    let mut cluster = far_behind(8);
    come_back(&mut cluster);
    cluster.run_until(2_000, |cluster| chunks(cluster) >= 20);
    cluster.crash(3);
    cluster.run_ms(100);
    cluster.restart(3);
    cluster.run_until(5_000, |cluster| cluster.members[&3].snapshots_installed == 1);
    assert_caught_up(&mut cluster);
}

#[test]
fn messages_consumed_during_a_snapshot_transfer_do_not_restart_it() {
    let mut cluster = far_behind(9);
    come_back(&mut cluster);
    cluster.run_until(2_000, |cluster| chunks(cluster) >= 5);
    let live = cluster.ledger(1).live;
    for index in live.into_iter().rev() {
        cluster.propose(1, take(index)).unwrap();
        cluster.run_ms(1);
    }
    assert_caught_up(&mut cluster);
    assert_eq!(cluster.members[&3].snapshots_installed, 1);
    assert_eq!(cluster.kinds["snapshot offer"], 1, "the transfer did not have to start again");
    // After the transfer, the consumed messages are dropped.
    cluster.put_slowly(1, 1_000..1_100);
    cluster.run_ms(2_000);
    assert!(cluster.members[&1].disk.bodies().iter().all(|index| *index > 200));
}

/// Member 3 starts to fetch a long queue over a link of 20 kB/s. The returned numbers are for further messages.
fn fetching_over_a_thin_link(seed: u64) -> (Cluster, std::ops::RangeFrom<u64>) {
    let config = HostConfig { max_log_bytes: 20_000, snapshot_chunk_bytes: 1_000, ..config() };
    let mut cluster = Cluster::with_config(3, seed, config);
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.isolate(3);
    cluster.suspect(3);
    for number in 0..300 {
        cluster.propose(1, put_sized(number, 400)).unwrap();
        cluster.run_ms(2);
    }
    cluster.run_ms(500);
    assert!(cluster.status(1).compacted > 200, "{:?}", cluster.status(1));
    cluster.thin.insert(Way::To(3), 50);
    come_back(&mut cluster);
    (cluster, 300..)
}

/// Publishes one message, and consumes the oldest message.
fn work(cluster: &mut Cluster, leader: u64, number: u64) {
    let oldest = cluster.host(leader).machine(GROUP).unwrap().live.first().copied().unwrap();
    cluster.propose(leader, put_sized(number, 50)).unwrap();
    cluster.propose(leader, take(oldest)).unwrap();
    cluster.run_ms(20);
}

#[test]
fn the_log_stays_short_during_a_long_snapshot_transfer() {
    let (mut cluster, mut numbers) = fetching_over_a_thin_link(11);
    let (mut max_log, mut max_bodies) = (0, 0);
    while cluster.members[&3].snapshots_installed == 0 || cluster.status(3).applied + 20 < cluster.status(1).applied {
        let number = numbers.next().unwrap();
        assert!(number < 2_000, "the follower does not catch up:\n{}", cluster.describe());
        work(&mut cluster, 1, number);
        max_log = max_log.max(cluster.status(1).last - cluster.status(1).compacted);
        max_bodies = max_bodies.max(cluster.members[&1].disk.bodies().len());
    }
    let (installed, number) = (cluster.members[&3].snapshots_installed, numbers.next().unwrap());
    assert!(number > 600, "the transfer was long: {number}");
    assert!((2..=4).contains(&installed), "{installed} snapshots");
    // The log is limited to 20 kB, and checkpoints are 50 entries apart. Each call of `work` adds two entries, which
    // take 200 bytes together.
    assert!(max_log < 330, "{max_log} entries in the log");
    // The disk keeps the live messages, and the consumed messages that the snapshot still has to send.
    assert!(max_bodies < 500, "{max_bodies} bodies");
    assert_caught_up(&mut cluster);
    cluster.run_ms(1_000);
    let live = cluster.ledger(1).live.len();
    let bodies = cluster.members[&1].disk.bodies().len();
    assert!(bodies <= live, "{bodies} bodies for {live} live messages");
}

#[test]
fn a_log_that_pins_old_segments_waits_some_time_for_a_snapshot() {
    for (notices, snapshots) in [(8, 1), (11, 2)] {
        let (mut cluster, numbers) = fetching_over_a_thin_link(14);
        let pinning = MaintenanceReport { pinning: vec![key()], ..MaintenanceReport::default() };
        for (step, number) in numbers.enumerate().take(60) {
            work(&mut cluster, 1, number);
            if step % 5 == 4 && step / 5 < notices {
                cluster.with(1, |host, now| host.handle_maintenance(&pinning, now));
            }
        }
        assert_eq!(cluster.members[&3].snapshots_installed, 0);
        cluster.run_until(30_000, |cluster| cluster.status(3).applied == cluster.status(1).applied);
        assert_eq!(cluster.members[&3].snapshots_installed, snapshots, "after {notices} notices");
        assert_caught_up(&mut cluster);
    }
}

#[test]
fn consumed_messages_kept_for_a_snapshot_are_dropped_by_a_new_leader() {
    let (mut cluster, mut numbers) = fetching_over_a_thin_link(12);
    for number in numbers.by_ref().take(100) {
        work(&mut cluster, 1, number);
    }
    assert_eq!(cluster.members[&3].snapshots_installed, 0);
    cluster.with(1, |host, _| host.transfer_leader(GROUP, MemberId(2))).unwrap();
    cluster.run_until(2_000, |cluster| cluster.leading() == Some(2));
    cluster.thin.clear();
    for number in numbers.take(200) {
        work(&mut cluster, 2, number);
    }
    assert_caught_up(&mut cluster);
    cluster.run_ms(1_000);
    for id in 1..=3 {
        let (live, bodies) = (cluster.ledger(id).live, cluster.members[&id].disk.bodies());
        assert!(bodies.iter().all(|index| live.contains(index)), "member {id}: {bodies:?}");
    }
}

#[test]
fn a_backup_during_a_snapshot_transfer_keeps_all_messages() {
    let (mut cluster, mut numbers) = fetching_over_a_thin_link(13);
    for number in numbers.by_ref().take(50) {
        work(&mut cluster, 1, number);
    }
    let until = cluster.now + std::time::Duration::from_secs(2);
    cluster.with(1, |host, now| host.keep_history(until, now));
    let before = cluster.members[&1].disk.bodies();
    for number in numbers.by_ref().take(90) {
        work(&mut cluster, 1, number);
    }
    let after = cluster.members[&1].disk.bodies();
    assert!(before.iter().all(|index| after.contains(index)), "the barrier keeps what there was");
    for number in numbers.take(400) {
        work(&mut cluster, 1, number);
    }
    assert_caught_up(&mut cluster);
    cluster.run_ms(1_000);
    let (live, bodies) = (cluster.ledger(1).live, cluster.members[&1].disk.bodies());
    assert!(bodies.iter().all(|index| live.contains(index)), "{bodies:?}");
}

#[test]
fn a_replica_killed_while_installing_a_snapshot_recovers() {
    for step in 0..40 {
        let mut cluster = far_behind(10);
        come_back(&mut cluster);
        cluster.run_until(2_000, |cluster| chunks(cluster) >= 40);
        cluster.run_ms(step);
        cluster.crash(3);
        cluster.restart(3);
        assert!(cluster.members[&3].quarantined.is_empty(), "{:?}", cluster.members[&3].quarantined);
        assert_caught_up(&mut cluster);
    }
}

#[test]
fn messages_of_an_emptied_queue_are_dropped_in_steps() {
    let mut cluster = Cluster::with_config(3, 71, HostConfig { give_up_at_once: 20, ..config() });
    cluster.create(&[1, 2, 3], Some(1));
    cluster.run_ms(50);
    cluster.put_slowly(1, 0..400);
    cluster.run_ms(500);
    assert!(cluster.status(1).compacted > 350);
    for index in cluster.ledger(1).live {
        cluster.propose(1, take(index)).unwrap();
    }
    cluster.run_ms(300);
    assert!(cluster.ledger(1).live.is_empty());
    let left = cluster.members[&1].disk.bodies().len();
    assert!((1..350).contains(&left), "{left} are left");
    cluster.run_ms(3_000);
    for id in 1..=3 {
        assert!(cluster.members[&id].disk.bodies().is_empty(), "member {id}");
        assert!(cluster.status(id).quiesced, "member {id}");
    }
}

/// Regression: the sender repeated its offer while the receiver's disk had stalled. After each answer it sent a full
/// window of chunks again, and all of them waited for the disk.
#[test]
fn a_stalled_receiver_gets_at_most_one_window_of_snapshot_chunks() {
    let mut cluster = far_behind(15);
    come_back(&mut cluster);
    cluster.run_until(2_000, |cluster| !cluster.members[&3].disk.bodies().is_empty());
    cluster.member(3).stalled = true;
    let before = chunks(&cluster);
    cluster.run_ms(10_000);
    let sent = chunks(&cluster) - before;
    assert!(sent <= cluster.config.snapshot_window as u64, "{sent} pieces");
    cluster.member(3).stalled = false;
    assert_caught_up(&mut cluster);
    assert_eq!(cluster.members[&3].snapshots_installed, 1);
}

/// Regression: a member stopped while it was receiving a snapshot, and its copy counted as damaged. A forced recovery
/// then chose another copy, or reported messages as lost.
#[test]
fn a_replica_stopped_during_a_snapshot_can_still_be_recovered() {
    let mut cluster = Cluster::with_config(3, 16, config());
    cluster.create(&[1, 2, 3], Some(3));
    cluster.run_ms(50);
    cluster.put(3, 0..20);
    cluster.run_ms(100);
    cluster.isolate(3);
    // These entries reach no other member, and are replaced by others later.
    cluster.put(3, 1_000..1_020);
    cluster.suspect(3);
    cluster.run_until(2_000, |cluster| cluster.leading().is_some_and(|id| id != 3));
    let leader = cluster.leading().unwrap();
    cluster.put_slowly(leader, 20..200);
    cluster.run_ms(100);
    come_back(&mut cluster);
    cluster.run_until(2_000, |cluster| cluster.members[&3].disk.bodies().len() > 50);
    cluster.crash(3);
    let disk = &cluster.members[&3].disk;
    let copy = RaftGroupCopy::<Ledger>::read(disk.recovered().remove(0), &disk.reader).unwrap();
    let contents = copy.live_payloads().unwrap();
    assert_eq!(copy.machine.numbers(), (0..20).chain(1_000..1_020).collect::<Vec<_>>());
    for ((index, location), (at, number)) in contents.into_iter().zip(copy.machine.messages) {
        assert_eq!((index, disk.reader.read(location).unwrap()), (at, put(number)));
    }
}
