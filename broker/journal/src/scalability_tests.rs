//! Counts the steps in [large maps](crate::compact_index_collections::large_map_alias), at one and ten times a size.

use crate::compact_index_collections::large_map_alias::steps_of;
use crate::compact_index_collections::range_set::RangeSet;
use crate::filesystem_conformance::{recount, run_task, small_config, test_key};
use crate::format::record::{Kind, bare_record, indexes_record};
use crate::maintenance::accounting::Accounting;
use crate::recovery::replay::Replay;
use crate::{Batch, BatchId, Journal, JournalConfig, Location, Op, RealFileSystem};
use bytes::Bytes;

const SEGMENT_BYTES: usize = 256 << 10;

fn entry(group: u64, index: u64, bytes: usize) -> Op {
    Op::Entry { key: test_key(group), index, term: 1, payload: Bytes::from(vec![7; bytes]) }
}

fn compact(group: u64, up_to: u64, live: Vec<u64>) -> Op {
    Op::Compact { key: test_key(group), above: 0, up_to, live }
}

/// One round of the journal's thread. Returns the response to moved bodies.
fn round(journal: &mut Journal<RealFileSystem>, ops: Vec<Op>) -> Option<Op> {
    journal.write(&Batch { id: BatchId(0), ops }).unwrap();
    journal.has_work();
    journal.grant(1 << 20);
    while run_task(journal) {}
    journal.maintenance_report().unwrap()?.moves.map(|moves| Op::MovesTaken { id: moves.id })
}

/// The steps of 10 small writes and 10 idle rounds, while segments are emptied, removed and scrubbed. Each old segment has a
/// group with a body, a tombstone, and much garbage. A log entry keeps every other one.
///
/// No segment begins meanwhile: its header would list all older ones.
fn steps_beside(segments: u64) -> u64 {
    let root = tempfile::tempdir().unwrap();
    let config = JournalConfig { segment_bytes: SEGMENT_BYTES as u64, ..small_config(2) };
    let (mut journal, _) = Journal::open(RealFileSystem::new(root.path()).unwrap(), config).unwrap();
    journal.make_no_spares();
    for number in 1..=segments {
        let (kept, destroyed) = (1_000 + number, 2_000 + number);
        let mut ops =
            vec![entry(kept, 1, 0), entry(destroyed, 1, SEGMENT_BYTES / 2), Op::Destroy { key: test_key(destroyed) }];
        ops.extend((number % 2 == 0).then(|| compact(kept, 1, vec![1])));
        journal.write(&Batch { id: BatchId(0), ops }).unwrap();
    }
    while run_task(&mut journal) {}
    let mut response = None;
    let steps = steps_of(|| {
        journal.begin_scrub();
        for index in 1..=20 {
            let ops = (index <= 10).then(|| entry(1, index, 10)).into_iter().chain(response.take());
            response = round(&mut journal, ops.collect());
        }
    });
    recount(&journal);
    assert!(journal.segment_count() as u64 <= segments - 5, "segments were emptied");
    steps
}

#[test]
fn writes_and_maintenance_take_no_more_steps_beside_ten_times_the_segments_and_groups() {
    let (few, many) = (steps_beside(50), steps_beside(500));
    assert!(many <= few + few / 20, "{few} steps became {many}");
}

/// The steps of replaying a stream's compactions, each of which lists all bodies so far. Every other compaction keeps
/// entries whose segment is gone, because they were moved later.
fn steps_to_replay(compactions: u64) -> u64 {
    const ENTRIES: u64 = 256;
    let (key, mut replay, mut accounting) = (test_key(1), Replay::default(), Accounting::default());
    let records = (0..compactions).flat_map(|number| {
        let (first, last) = (number * ENTRIES + 1, (number + 1) * ENTRIES);
        let entries =
            (first..=last).filter(move |_| number % 2 == 0).map(move |index| bare_record(Kind::Entry, key, index, 1));
        entries.chain([indexes_record(Kind::Compact, key, last, &RangeSet::range(1, last + 1))])
    });
    let mut steps = 0;
    for record in records {
        let of_record = steps_of(|| {
            replay.apply(&record, Location::default());
            accounting.apply(&record, 1, 0);
        });
        steps += if record.kind == Kind::Compact { of_record } else { 0 };
    }
    steps
}

#[test]
fn a_start_replays_ten_times_the_compactions_in_ten_times_the_steps() {
    let (few, many) = (steps_to_replay(40), steps_to_replay(400));
    assert!(many <= 11 * few, "{few} steps became {many}");
}

fn with_100_waiting_checkpoints() -> (tempfile::TempDir, Journal<RealFileSystem>) {
    let root = tempfile::tempdir().unwrap();
    let (mut journal, _) = Journal::open(RealFileSystem::new(root.path()).unwrap(), JournalConfig::default()).unwrap();
    let machine = Bytes::from(vec![7; 2_000]);
    let checkpoint = |group| Op::BackgroundCheckpoint {
        key: test_key(group),
        id: 1,
        index: 1,
        term: 1,
        conf: Bytes::new(),
        machine: machine.clone(),
    };
    journal.write(&Batch { id: BatchId(0), ops: (1..=100).map(checkpoint).collect() }).unwrap();
    (root, journal)
}

#[test]
fn a_shutdown_stores_many_checkpoints_without_a_task() {
    let (root, mut journal) = with_100_waiting_checkpoints();
    journal.finish_checkpoints(|| false).unwrap();
    journal.close().unwrap();
    let config = JournalConfig { nonce: 1, ..JournalConfig::default() };
    let (_, recovered) = Journal::open(RealFileSystem::new(root.path()).unwrap(), config).unwrap();
    let sizes: Vec<usize> = recovered.groups.iter().flat_map(|it| &it.checkpoint).map(|it| it.machine.len()).collect();
    assert_eq!(sizes, [2_000; 100]);
}

#[test]
fn a_few_tasks_store_the_checkpoints_of_many_groups_and_writes_wait_for_late_ones() {
    let (_root, mut journal) = with_100_waiting_checkpoints();
    assert!(!journal.are_checkpoints_behind());
    journal.scheduler.background.written_bytes += 1 << 30;
    assert!(journal.are_checkpoints_behind());
    assert_eq!((0..100).position(|_| !run_task(&mut journal)), Some(2));
    assert!(!journal.are_checkpoints_behind());
}
