//! The data that replicas retain and export for an archive.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_journal::{EntryReader, MaintenanceReport};
use holdfast_machines::Machine;
use holdfast_replica::{Content, ExportBudget, HostConfig, PinId, Record, RetainedForArchive};

use crate::harness::{Cluster, GROUP, key};
use crate::ledger::{Ledger, put, take};

/// Members that keep their logs, with small limits and hardly a cache. Member 1 leads.
fn keeping(members: u64) -> Cluster {
    let config = HostConfig {
        keeps_for_archive: true,
        checkpoint_entries: 50,
        max_log_bytes: 1_000,
        cache_bytes: 500,
        ..HostConfig::default()
    };
    let mut cluster = Cluster::with_config(members, 3, config);
    cluster.create(&(1..=members).collect::<Vec<_>>(), Some(1));
    cluster.run_ms(50);
    cluster
}

/// Adds messages, and waits until the group is quiesced.
fn fill(cluster: &mut Cluster, numbers: std::ops::Range<u64>) {
    cluster.put_slowly(1, numbers);
    cluster.run_ms(2_000);
}

fn archived(cluster: &mut Cluster, id: u64, index: u64, metadata: u64) {
    cluster.with(id, |host, now| host.set_archived(&BTreeMap::from([(key(), index)]), false, metadata, now));
    cluster.run_ms(1_000);
}

fn force_compaction(cluster: &mut Cluster, id: u64) {
    for _ in 0..3 {
        let pinning = MaintenanceReport { pinning: vec![key()], ..MaintenanceReport::default() };
        cluster.with(id, |host, now| host.handle_maintenance(&pinning, now));
        cluster.run_ms(10);
    }
    cluster.run_ms(1_000);
}

fn kept(cluster: &mut Cluster, id: u64) -> RetainedForArchive {
    let mut kept = RetainedForArchive::default();
    cluster.with(id, |host, now| host.count_retained(&mut kept, now));
    kept
}

fn read(cluster: &mut Cluster, id: u64, record: &Record) -> Bytes {
    match &record.content {
        Content::InMemory(payload) => payload.clone(),
        Content::OnDisk(location) => cluster.member(id).disk.reader.read(*location).unwrap(),
    }
}

fn some(records: usize) -> ExportBudget {
    ExportBudget { records, bytes: 1 << 20 }
}

/// Checks that a member gives the committed entries `after + 1..=to`.
fn assert_gives(cluster: &mut Cluster, id: u64, after: u64, to: u64) {
    let records = cluster.host(id).entries(key(), after, to, &mut some(1_000)).expect("the log has them");
    assert!(records.iter().map(|record| record.index).eq(after + 1..=to));
    for record in records {
        let given = (record.term, read(cluster, id, &record));
        // A leader's first entry is empty, and no machine sees it.
        let committed = cluster.truth.committed.get(&(GROUP, record.index)).cloned().unwrap_or((1, Bytes::new()));
        assert_eq!(given, committed, "entry {}", record.index);
    }
}

#[test]
fn the_archived_index_outranks_forced_compactions_on_every_replica() {
    let mut cluster = keeping(3);
    fill(&mut cluster, 0..200);
    let last = cluster.status(1).last;
    for id in 1..=3 {
        force_compaction(&mut cluster, id);
        assert_eq!((cluster.status(id).checkpoint, cluster.status(id).compacted), (last, 1));
        assert_eq!(kept(&mut cluster, id).entries, last - 1);
        assert_eq!(cluster.host(id).initial_machine(key()).unwrap().machine, Ledger::default().snapshot());
        assert_gives(&mut cluster, id, 1, last);

        let sent = cluster.sent;
        for floor in [7, 9, last] {
            archived(&mut cluster, id, floor, 0);
            assert_eq!((cluster.status(id).compacted, kept(&mut cluster, id).entries), (floor, last - floor));
        }
        assert!(cluster.host(id).initial_machine(key()).is_none());
        assert!(cluster.status(id).quiesced && cluster.sent == sent, "the news wakes no group");
    }
}

#[test]
fn after_a_start_the_log_still_begins_at_the_archived_index() {
    let mut cluster = keeping(1);
    fill(&mut cluster, 0..200);
    let last = cluster.status(1).last;
    archived(&mut cluster, 1, 20, 0);
    cluster.crash(1);
    cluster.restart(1);
    cluster.run_ms(2_000);
    force_compaction(&mut cluster, 1);
    assert_eq!(cluster.host(1).extent(key()).unwrap().log_after, 20);
    assert_gives(&mut cluster, 1, 20, last);
    assert_eq!(cluster.host(1).entries(key(), 19, last, &mut some(9)), None);
}

#[test]
fn a_log_that_is_given_up_or_released_is_compacted_until_the_archive_goes_on() {
    for is_released in [false, true] {
        let mut cluster = keeping(1);
        fill(&mut cluster, 0..120);
        cluster.with(1, |host, now| match is_released {
            true => host.release_archived(now),
            false => assert_eq!(host.drop_retained(0, now), 1),
        });
        assert_eq!(cluster.status(1).compacted, cluster.status(1).checkpoint);
        fill(&mut cluster, 120..240);
        let compacted = cluster.status(1).compacted;
        assert!(compacted > 200 && kept(&mut cluster, 1).log_bytes() == 0);

        archived(&mut cluster, 1, compacted, 0);
        fill(&mut cluster, 240..360);
        let status = cluster.status(1);
        assert_eq!((status.compacted, kept(&mut cluster, 1).entries), (compacted, status.last - compacted));
    }
}

#[test]
fn damage_that_only_the_archive_needs_does_not_stop_a_single_replica() {
    let mut cluster = keeping(1);
    let index = cluster.propose(1, put(999)).unwrap().index;
    cluster.propose(1, take(index)).unwrap();
    fill(&mut cluster, 0..100);
    cluster.with(1, |host, _| host.payload_lost(GROUP, index, "a rotten sector"));
    cluster.run_ms(100);
    assert!(cluster.status(1).compacted > index && cluster.member(1).quarantined.is_empty());
}

/// A member with 100 messages, of which about half are in bodies, and a pin of those above the index 10.
fn pinned() -> (Cluster, PinId, Ledger) {
    let mut cluster = keeping(1);
    fill(&mut cluster, 0..100);
    archived(&mut cluster, 1, 50, 0);
    let (pin, state) = (cluster.host(1).pin(key(), 10).unwrap(), cluster.ledger(1));
    assert!(cluster.status(1).quiesced, "a pin wakes no group");
    for index in &state.live {
        cluster.propose(1, take(*index)).unwrap();
    }
    cluster.run_ms(2_000);
    let last = cluster.status(1).last;
    archived(&mut cluster, 1, last, 0);
    force_compaction(&mut cluster, 1);
    assert_eq!(cluster.status(1).compacted, last);
    (cluster, pin, state)
}

#[test]
fn a_pinned_state_keeps_dead_payloads_until_they_are_shipped() {
    let (mut cluster, pin, state) = pinned();
    let mut left: Vec<(u64, u64)> = state.messages.iter().copied().filter(|(index, _)| *index > 10).collect();
    assert_eq!(kept(&mut cluster, 1).pinned_bytes, 9 * left.len() as u64);
    let mut after = 10;
    let end = loop {
        let piece = cluster.with(1, |host, _| host.pinned(key(), pin, after, &mut some(23))).unwrap();
        cluster.run_ms(1_000);
        assert!(cluster.member(1).disk.bodies().iter().eq(left.iter().map(|(index, _)| index)));
        for (record, (index, number)) in piece.payloads.iter().zip(left.drain(..piece.payloads.len())) {
            assert_eq!((record.index, read(&mut cluster, 1, record)), (index, put(number)));
            after = index;
        }
        if let Some(end) = piece.end {
            break end;
        }
    };
    assert_eq!((left, end.machine), (Vec::new(), state));
    cluster.with(1, |host, _| host.unpin(key(), pin));
    cluster.run_ms(1_000);
    assert_eq!(cluster.member(1).disk.bodies(), [0; 0]);
}

#[test]
fn a_pin_that_is_given_up_frees_its_payloads() {
    let (mut cluster, pin, _) = pinned();
    assert_eq!(cluster.with(1, |host, _| host.give_up_pins()), 1);
    cluster.run_ms(1_000);
    assert_eq!(cluster.member(1).disk.bodies(), [0; 0]);
    assert!(cluster.host(1).pinned(key(), pin, 10, &mut some(1)).is_none());
}

#[test]
fn the_replica_of_a_deleted_group_waits_for_the_archive_also_across_a_start() {
    for end in ["the deletion is archived", "all entries are archived", "given up", "released"] {
        let mut cluster = keeping(3);
        fill(&mut cluster, 0..30);
        let last = cluster.status(2).last;
        [1, 3].into_iter().for_each(|id| cluster.crash(id));
        for is_restarted in [false, true] {
            if is_restarted {
                cluster.crash(2);
                cluster.restart(2);
            }
            cluster.with(2, |host, now| host.retire_group(key(), 40, now));
            archived(&mut cluster, 2, 5, 39);
            assert_eq!((cluster.host(2).group_count(), cluster.host(2).next_deadline()), (0, None));
            assert_gives(&mut cluster, 2, 5, last);
        }
        match end {
            "the deletion is archived" => archived(&mut cluster, 2, 5, 40),
            "all entries are archived" => archived(&mut cluster, 2, last, 39),
            "given up" => assert_eq!(cluster.with(2, |host, now| host.drop_retained(0, now)), 1),
            _ => cluster.with(2, |host, now| host.release_archived(now)),
        }
        cluster.run_ms(10);
        assert!(cluster.member(2).disk.recovered().is_empty(), "{end}");
        assert_eq!(kept(&mut cluster, 2).entries, 0);
    }
}
