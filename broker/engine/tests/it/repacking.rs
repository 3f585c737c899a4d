//! What a queue keeps on disk does not grow with what has passed through it.

use holdfast_engine::Input;
use holdfast_journal::{MaintenanceReport, Space};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;

use crate::test_cluster::{Client, Cluster, publish_frames};

const QUEUE: RaftGroupId = RaftGroupId(1);
const BATCH: usize = 20;
const BODY_BYTES: usize = 2000;

/// Passes batches through the queue `a`, and acknowledges all but one message of each. Returns the bodies of those,
/// which are back in the queue.
pub fn leave_survivors(cluster: &mut Cluster, batches: std::ops::Range<usize>) -> Vec<String> {
    leave_of_each_batch(cluster, batches, 1)
}

fn leave_of_each_batch(cluster: &mut Cluster, batches: std::ops::Range<usize>, count: usize) -> Vec<String> {
    let (mut client, mut survivors) = (cluster.client(0), Vec::new());
    let (earlier, _) = client.declare(cluster, "a");
    client.consume(cluster, "a", "c", false);
    (0..earlier).for_each(|_| drop(client.receive(cluster)));
    for batch in batches {
        let frames =
            (0..BATCH).map(|at| publish_frames("", "a", false, &format!("{:BODY_BYTES$}", batch * BATCH + at)));
        client.send_bytes(cluster, Vec::from_iter(frames).concat().into());
        let mut received = Vec::from_iter((0..BATCH).map(|_| client.receive(cluster)));
        survivors.extend((0..count).map(|_| received.remove(batch % received.len()).body));
        received.iter().for_each(|it| client.ack(cluster, it.tag, false));
    }
    client.declare(cluster, "a");
    client.drop_connection(cluster);
    survivors
}

/// The entries and bodies that a member's journal must keep for the queue.
fn stored_bytes(cluster: &Cluster, at: usize) -> usize {
    let group = cluster.disk(at).recover().groups.into_iter().find(|it| it.key.group == QUEUE.0).expect("a replica");
    let places = group.bodies.iter().map(|(_, place)| *place).chain(group.entries.iter().map(|it| it.location));
    places.map(|place| place.len as usize).sum()
}

pub fn expect_repacked(cluster: &mut Cluster, survivors: usize) {
    cluster.run_s(35);
    for at in 0..cluster.size() {
        let bytes = stored_bytes(cluster, at);
        assert!(bytes < 2 * survivors * BODY_BYTES, "m{at} keeps {bytes} bytes for {survivors} messages");
    }
}

fn report_space(cluster: &mut Cluster, at: usize, free_mib: u64, low: bool) {
    let space =
        Space { total_bytes: 1 << 30, free_bytes: free_mib << 20, limit_bytes: 4 << 20, low, ..Space::default() };
    cluster.input(at, Input::Maintenance(MaintenanceReport { space: Some(space), ..MaintenanceReport::default() }));
}

fn expect_redelivered(mut client: Client, cluster: &mut Cluster, bodies: &[String]) {
    client.consume(cluster, "a", "c", true);
    for body in bodies {
        let received = client.receive(cluster);
        assert_eq!((&received.body, received.redelivered), (body, true));
    }
    client.expect_silence(cluster);
}

#[test]
fn an_idle_queue_keeps_less_than_twice_its_messages_at_one_and_ten_times_the_size() {
    for batches in [3, 30] {
        let mut cluster = Cluster::ready(3);
        let survivors = leave_survivors(&mut cluster, 0..batches);
        expect_repacked(&mut cluster, batches);
        let written: u64 = (0..3).map(|at| cluster.member(at).metrics().repacked_bytes).sum();
        assert_eq!(written as usize / BODY_BYTES, batches, "each survivor is written once");
        let follower = (cluster.leader_of(QUEUE).expect("led") + 1) % 3;
        expect_redelivered(cluster.client(follower), &mut cluster, &survivors);
        assert_eq!(cluster.member(follower).metrics().savings.local_delivery_misses, 0);
    }
}

#[test]
fn the_entries_of_an_earlier_release_are_repacked_after_the_upgrade() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(11)]);
    let survivors = leave_survivors(&mut cluster, 0..5);
    cluster.run_s(35);
    assert!(stored_bytes(&cluster, 0) > 5 * BATCH * BODY_BYTES);
    cluster.restart_as(0, MachineVersion::NEWEST);
    // The machine version rises after this time.
    cluster.run_s(30);
    expect_repacked(&mut cluster, 5);
    cluster.restart_all();
    cluster.run_s(3);
    cluster.disk(0).cool_down();
    expect_redelivered(cluster.client(0), &mut cluster, &survivors);
}

#[test]
fn small_messages_with_long_keys_are_read_once_and_not_rewritten() {
    let (mut cluster, name) = (Cluster::ready(1), "k".repeat(250));
    let mut client = cluster.client(0);
    client.declare(&mut cluster, &name);
    for _ in 0..2 {
        (0..200).for_each(|_| client.publish(&mut cluster, &name, "1"));
        cluster.run_s(35);
        assert_eq!((cluster.member(0).metrics().repacked_bytes, cluster.waiting_readings()), (0, 0));
        cluster.slow_reader = Some((0, Vec::new()));
    }
}

#[test]
fn repacking_neither_fills_the_disk_of_a_follower_nor_raises_its_alarm() {
    let mut cluster = Cluster::ready(3);
    leave_survivors(&mut cluster, 0..3);
    let follower = (cluster.leader_of(QUEUE).expect("led") + 1) % 3;
    for (free_mib, low, repacks) in [(5, false, false), (2, true, false), (3, true, true)] {
        report_space(&mut cluster, follower, free_mib, low);
        cluster.run_s(35);
        assert_eq!((0..3).any(|at| cluster.member(at).metrics().repacked_bytes > 0), repacks, "{free_mib} MiB");
    }
}

#[test]
fn during_and_after_a_disk_alarm_even_a_fifth_of_an_entry_is_freed() {
    for (kept, has_ended) in [(6, false), (16, false), (6, true)] {
        let mut cluster = Cluster::ready(1);
        let live_bytes = leave_of_each_batch(&mut cluster, 0..3, kept).len() * BODY_BYTES;
        report_space(&mut cluster, 0, 3, true);
        cluster.run_s(2);
        if has_ended {
            report_space(&mut cluster, 0, 5, false);
        }
        cluster.run_s(50);
        let (stored, written) = (stored_bytes(&cluster, 0), cluster.member(0).metrics().repacked_bytes as usize);
        assert!(stored.max(written) < live_bytes / 10 * 11, "{stored} stored and {written} written for {live_bytes}");
    }
}

#[test]
fn a_nearly_full_volume_is_repacked_before_its_alarm() {
    for (free_mib, repacks) in [(300, false), (100, true)] {
        let mut cluster = Cluster::ready(1);
        leave_of_each_batch(&mut cluster, 0..3, 17);
        report_space(&mut cluster, 0, free_mib, false);
        cluster.run_s(50);
        assert_eq!(cluster.member(0).metrics().repacked_bytes > 0, repacks, "{free_mib} MiB are free");
    }
}

#[test]
fn a_replica_that_is_close_to_its_alarm_does_not_keep_that_of_another() {
    let mut cluster = Cluster::ready(3);
    leave_survivors(&mut cluster, 0..3);
    report_space(&mut cluster, 0, 3, true);
    report_space(&mut cluster, 1, 5, false);
    expect_repacked(&mut cluster, 3);
}
