//! The journal on a full disk. *Its own records* are those that it writes without being asked, for example when it
//! moves messages out of old segments, or marks a checkpoint as stored.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, CheckpointStored, FileSystem, Journal, JournalConfig, MaintenanceReport, Op, RaftGroupKey,
};
use holdfast_sim::disk::SimDisk;

const ASIDES: u64 = 20;

fn entry(index: u64) -> Op {
    Op::Entry { key: test_key(1), index, term: 1, payload: Bytes::from_static(b"an acknowledgement") }
}

fn write(journal: &mut Journal<SimDisk>, ops: Vec<Op>) {
    journal.write(&Batch { id: BatchId(0), ops }).expect("there is room for this");
}

/// A full disk, a journal with three free blocks in its open segment, and the last index in that journal.
fn nearly_full(reserve_bytes: u64) -> (SimDisk, Journal<SimDisk>, u64) {
    let disk = SimDisk::default();
    let config = JournalConfig { reserve_bytes, ..small_config(2) };
    let (mut journal, _) = Journal::open(disk.clone(), config).expect("open");
    let mut last = 0;
    while journal.used_bytes() + 3 * 512 < config.segment_bytes {
        last += 1;
        write(&mut journal, vec![entry(last)]);
    }
    disk.set_capacity(Some(disk.used_bytes()));
    (disk, journal, last)
}

/// Checkpoints that together need more space than the open segment has left.
fn asides() -> impl Iterator<Item = Op> {
    let background_checkpoint = |id| {
        let (key, machine) = (test_key(id), Bytes::from(vec![7; 800]));
        Op::BackgroundCheckpoint { key, id, index: 1, term: 1, conf: Bytes::new(), machine }
    };
    (1..=ASIDES).map(background_checkpoint)
}

fn kept_up(journal: &mut Journal<SimDisk>) -> MaintenanceReport {
    let mut all = MaintenanceReport::default();
    for maintenance in (0..4).filter_map(|_| journal.maintenance_report().expect("want of room ends no member")) {
        all.checkpoints.extend(maintenance.checkpoints);
        all.space = maintenance.space.or(all.space);
    }
    all
}

fn stored(maintenance: &MaintenanceReport) -> usize {
    maintenance.checkpoints.iter().filter(|CheckpointStored { stored, .. }| *stored).count()
}

/// Regression: the journal wrote its own records beyond the end of the open segment. The disk was full, and so the
/// member ended, although the reserve was unused.
#[test]
fn the_journals_own_records_use_the_reserve_on_a_full_disk() {
    let (disk, mut journal, last) = nearly_full(64 << 10);
    write(&mut journal, [entry(last + 1)].into_iter().chain(asides()).collect());
    let maintenance = kept_up(&mut journal);
    assert_eq!(stored(&maintenance), ASIDES as usize);
    assert!(maintenance.space.is_some_and(|space| space.low && space.reserve_bytes == 0), "{maintenance:?}");
    drop(journal);
    let (_, recovered) = Journal::open(disk, small_config(4)).expect("open again");
    assert_eq!(recovered.groups.iter().filter(|group| group.checkpoint.is_some()).count(), ASIDES as usize);
}

/// Regression: on a full disk without a reserve, the journal's own records made the member end. They must wait for
/// space instead.
#[test]
fn the_journals_own_records_wait_for_space_without_a_reserve() {
    let (disk, mut journal, last) = nearly_full(0);
    write(&mut journal, [entry(last + 1)].into_iter().chain(asides()).collect());
    assert_eq!(stored(&kept_up(&mut journal)), 0);
    write(&mut journal, vec![entry(last + 2)]);
    disk.set_capacity(None);
    assert_eq!(stored(&kept_up(&mut journal)), ASIDES as usize);
}

/// Regression: a quota was used up, which the file system does not show. The journal tried to create its reserve again
/// and again, and did no other background work.
#[test]
fn a_reserve_refused_by_a_quota_does_not_stop_other_tasks() {
    const RESERVE: u64 = 64 << 10;
    let (disk, mut journal, last) = nearly_full(RESERVE);
    disk.set_quota(Some(disk.used_bytes()));
    write(&mut journal, [entry(last + 1)].into_iter().chain(asides()).collect());
    assert!(kept_up(&mut journal).space.is_some_and(|space| space.reserve_bytes == 0), "it is spent");
    let (key, machine) = (test_key(1), Bytes::from(vec![7; 2_000]));
    write(&mut journal, vec![Op::BackgroundCheckpoint { key, id: 1, index: 1, term: 1, conf: Bytes::new(), machine }]);
    assert!((0..20).any(|_| !run_task(&mut journal)), "the tasks come to an end");
    assert_eq!(stored(&kept_up(&mut journal)), 1);
    // The reported free space does not show that the quota was raised.
    disk.set_quota(None);
    let is_whole = |journal: &mut Journal<SimDisk>| {
        run_task(journal);
        kept_up(journal).space.is_some_and(|space| !space.low && space.reserve_bytes == RESERVE)
    };
    assert!((0..100).any(|_| is_whole(&mut journal)), "publishers would wait for ever");
}

fn states(groups: u64) -> Vec<Op> {
    let state = |group| Op::HardState { key: test_key(100 + group), term: 1, vote: 1, commit: 0 };
    (0..groups).map(state).collect()
}

/// A journal that was started on a full disk. It has three segments, and the open one is small and empty. Only `states`
/// are needed from the oldest one.
fn started_on_a_full_disk(states: Vec<Op>) -> (SimDisk, Journal<SimDisk>) {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(2)).expect("open");
    write(&mut journal, states);
    let mut last = 0;
    while journal.segment_count() < 2 {
        last += 1;
        write(&mut journal, vec![entry(last)]);
    }
    let filler = |index, bytes| Op::Entry { key: test_key(2), index, term: 1, payload: vec![1; bytes].into() };
    write(&mut journal, vec![filler(1, 13_000)]);
    // After this batch, the open segment has no space for the records that must be moved out of the oldest segment. So
    // the oldest segment remains.
    write(&mut journal, vec![Op::Destroy { key: test_key(1) }, filler(2, 1_500)]);
    journal.close().expect("close");
    disk.set_capacity(Some(disk.used_bytes() + 4_000));
    let (journal, _) = Journal::open(disk.clone(), small_config(4)).expect("open on a full disk");
    assert_eq!(journal.segment_count(), 3);
    (disk, journal)
}

/// Regression: the journal wrote its own records beyond the end of the new segment, and the member ended at each start.
#[test]
fn the_journals_own_records_wait_for_space_at_a_start() {
    let (disk, mut journal) = started_on_a_full_disk(states(60));
    kept_up(&mut journal);
    assert_eq!(journal.segment_count(), 3);
    disk.set_capacity(None);
    kept_up(&mut journal);
    assert_eq!(journal.segment_count(), 2);
    drop(journal);
    let (_, recovered) = Journal::open(disk, small_config(6)).expect("open again");
    assert_eq!((recovered.groups.len(), recovered.findings), (61, vec![]));
}

/// Regression: an empty batch was written if the open segment had space only for a batch header.
#[test]
fn no_empty_batch_is_written_while_a_segment_waits_for_space() {
    let mut gone = 0;
    let sizes = (8..24).flat_map(|groups| (0..200).step_by(40).map(move |bytes| (groups, bytes)));
    for (groups, bytes) in sizes.clone() {
        let (key, machine) = (test_key(100), Bytes::from(vec![7; bytes]));
        let checkpoint = Op::Checkpoint { key, index: 1, term: 1, conf: Bytes::new(), machine };
        let (_disk, mut journal) = started_on_a_full_disk(states(groups).into_iter().chain([checkpoint]).collect());
        let before = journal.used_bytes();
        journal.maintenance_report().expect("want of room ends no member");
        if journal.segment_count() < 3 {
            gone += 1;
        } else {
            assert_eq!(journal.used_bytes(), before, "{groups} groups, {bytes} bytes");
        }
    }
    assert!((1..sizes.count()).contains(&gone), "{gone} went");
}

/// Regression: the removal of old segments waited for other records. These waited for space, which only the removal
/// could free.
#[test]
fn old_segments_are_removed_although_other_records_wait_for_space() {
    let (_disk, mut journal) = started_on_a_full_disk(states(1));
    write(&mut journal, asides().take(10).collect());
    assert_eq!(journal.segment_count(), 2);
    assert_eq!(stored(&kept_up(&mut journal)), 10, "there is room now");
}

/// Regression: a checkpoint's mark waited for messages that were to be moved out of old segments. There was no space
/// for these messages.
#[test]
fn a_checkpoint_counts_although_moved_messages_wait_for_space() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let key = test_key(1);
    let filler = |index, bytes| Op::Entry { key, index, term: 1, payload: vec![1; bytes].into() };
    let mut last = 0;
    while journal.segment_count() < 9 {
        last += 1;
        write(&mut journal, vec![filler(last, 4_000)]);
        while run_task(&mut journal) {}
    }
    // One entry in each segment stays live. The open segment is filled before the next one is created.
    let compacted = [
        Op::HardState { key, term: 1, vote: 1, commit: last },
        Op::Checkpoint { key, index: last, term: 1, conf: Bytes::new(), machine: Bytes::new() },
        Op::Compact { key, above: 0, up_to: last, live: (1..=last).step_by(3).collect() },
        filler(last + 1, 8_000),
    ];
    write(&mut journal, compacted.into());
    disk.set_capacity(Some(disk.used_bytes() + 500));
    // The first tasks read messages to move. The later ones write the checkpoint's file.
    (0..20).for_each(|_| _ = run_task(&mut journal));
    let background_checkpoint =
        Op::BackgroundCheckpoint { key, id: 7, index: last + 1, term: 1, conf: Bytes::new(), machine: Bytes::new() };
    write(&mut journal, vec![background_checkpoint]);
    (0..20).for_each(|_| _ = run_task(&mut journal));
    assert_eq!(stored(&kept_up(&mut journal)), 1);
}

/// Regression: with another configured size, the reserve on the disk was not used, and every start was refused.
#[test]
fn a_reserve_of_another_size_is_used_too() {
    for reserve_bytes in [0, 32 << 10, 128 << 10] {
        let (disk, journal, last) = nearly_full(64 << 10);
        drop(journal);
        let config = JournalConfig { reserve_bytes, ..small_config(4) };
        let (_, recovered) = Journal::open(disk, config).expect("there is the old reserve");
        assert_eq!(recovered.groups[0].entries.len() as u64, last);
    }
}

/// Regression: a start must first record a loss, and there was no space for that record.
#[test]
fn a_start_may_use_the_reserve_to_record_a_lost_file() {
    for is_there in [false, true] {
        let disk = SimDisk::default();
        let config = JournalConfig { reserve_bytes: 64 << 10, ..small_config(2) };
        let (mut journal, _) = Journal::open(disk.clone(), config).expect("open");
        write(&mut journal, vec![Op::Identity(Bytes::from_static(b"me"))]);
        (1..).find(|index| {
            write(&mut journal, vec![entry(*index)]);
            journal.segment_count() == 3
        });
        drop(journal);
        let names = disk.list().expect("list");
        let oldest = names.iter().find(|name| name.starts_with("segment")).expect("a segment");
        if is_there {
            disk.make_unreadable(oldest, 0);
        } else {
            disk.remove(oldest).expect("remove");
        }
        disk.set_capacity(Some(disk.used_bytes()));
        let (_, recovered) = disk.open_journal(JournalConfig { nonce: 4, ..config }).expect("there is the reserve");
        assert!(recovered.forgetful);
    }
}

/// A journal on a nearly full disk, and the last index of its queues. The `fast` queues are consumed, but their logs
/// still have the entries. Nobody reads the `archive`.
fn nearly_full_of_queues(archive: RaftGroupKey, fast: &[RaftGroupKey]) -> (SimDisk, Journal<SimDisk>, u64) {
    const SEGMENTS: usize = 20;
    let disk = SimDisk::default();
    let config = JournalConfig { low_space_bytes: 64 << 10, ..small_config(1) };
    let (mut journal, _) = Journal::open(disk.clone(), config).expect("open");
    let mut last = 0;
    while journal.segment_count() < SEGMENTS {
        last += 1;
        let payload = Bytes::from(vec![last as u8; 1_400]);
        let entry = |key: &RaftGroupKey| Op::Entry { key: *key, index: last, term: 1, payload: payload.clone() };
        write(&mut journal, fast.iter().chain([&archive]).map(entry).collect());
        while run_task(&mut journal) {}
    }
    (disk, journal, last)
}

fn compacted(key: RaftGroupKey, up_to: u64, live: Vec<u64>) -> Vec<Op> {
    vec![
        Op::HardState { key, term: 1, vote: 1, commit: up_to },
        Op::Checkpoint { key, index: up_to, term: 1, conf: Bytes::new(), machine: Bytes::new() },
        Op::Compact { key, above: 0, up_to, live },
    ]
}

/// Regression: all messages were consumed, but no queue compacted its log, and publishers waited for ever.
#[test]
fn queues_that_keep_full_segments_are_named_on_a_nearly_full_disk() {
    let keys = [test_key(1), test_key(2), test_key(3)];
    let (disk, mut journal, last) = nearly_full_of_queues(keys[0], &keys[1..]);
    let named =
        |journal: &mut Journal<SimDisk>| journal.maintenance_report().expect("maintenance").unwrap_or_default().pinning;
    assert_eq!(named(&mut journal), [], "there is room, and all that is in the logs may be needed");
    disk.set_capacity(Some(disk.used_bytes() + 1_000));
    assert_eq!(named(&mut journal), keys);
    assert_eq!(named(&mut journal), [], "they have some time to do it");
    write(&mut journal, compacted(keys[1], last, vec![]));
    let again = (0..100).map(|_| {
        journal.grant(0);
        named(&mut journal)
    });
    let again: Vec<Vec<RaftGroupKey>> = again.filter(|named| !named.is_empty()).collect();
    assert!(again.len() > 1 && again.iter().all(|named| *named == [keys[0], keys[2]]), "{again:?}");
}

/// Regression: a quarter of the log was garbage, and stayed although publishers waited for space.
#[test]
fn a_nearly_full_disk_collects_garbage_from_mostly_live_segments() {
    let [archive, fast] = [test_key(1), test_key(2)];
    let (disk, mut journal, last) = nearly_full_of_queues(archive, &[fast]);
    // Half of the messages of the fast queue are consumed.
    write(&mut journal, compacted(archive, last, (1..=last).collect()));
    write(&mut journal, compacted(fast, last, (1..=last).step_by(2).collect()));
    let keep_up = |journal: &mut Journal<SimDisk>| {
        let mut space = None;
        for _ in 0..400 {
            journal.grant(1_000);
            run_task(journal);
            let maintenance = journal.maintenance_report().expect("maintenance").unwrap_or_default();
            space = maintenance.space.or(space);
            if let Some(moves) = maintenance.moves {
                write(journal, vec![Op::MovesTaken { id: moves.id }]);
            }
        }
        space
    };
    let before = journal.segment_count();
    keep_up(&mut journal);
    assert_eq!(journal.segment_count(), before, "where there is room, a quarter of garbage is not worth the writes");
    disk.set_capacity(Some(disk.used_bytes() + (50 << 10)));
    let space = keep_up(&mut journal);
    assert!(space.is_some_and(|space| !space.low), "{space:?}, {} of {before} segments", journal.segment_count());
    drop(journal);
    let (_, recovered) = Journal::open(disk, small_config(3)).expect("open again");
    let bodies: Vec<usize> = recovered.groups.iter().map(|group| group.bodies.len()).collect();
    assert_eq!(bodies, [last as usize, last.div_ceil(2) as usize]);
}

/// Regression: the next segment could not be used while zeros were written to it. If the open segment became full
/// meanwhile, there was no space for another one.
#[test]
fn a_segment_in_preparation_can_be_used_on_a_full_disk() {
    let disk = SimDisk::default();
    let config = JournalConfig { reserve_bytes: 0, ..small_config(2) };
    let (mut journal, _) = Journal::open(disk.clone(), config).expect("open");
    let mut entries = (1..).map(entry);
    let mut next_task = |journal: &mut Journal<SimDisk>| {
        loop {
            write(journal, entries.by_ref().take(1).collect());
            if let Some(task) = journal.next_task() {
                return task;
            }
        }
    };
    let made = next_task(&mut journal);
    journal.task_done(made.run()).expect("it is made");
    let prepared = next_task(&mut journal);
    disk.set_capacity(Some(disk.used_bytes()));
    while journal.segment_count() == 1 {
        write(&mut journal, entries.by_ref().take(1).collect());
    }
    journal.task_done(prepared.run()).expect("nothing is to be prepared any more");
    write(&mut journal, entries.by_ref().take(1).collect());
    drop(journal);
    disk.set_capacity(None);
    let (_, recovered) = Journal::open(disk, small_config(4)).expect("open again");
    let Some(Op::Entry { index: next, .. }) = entries.next() else { unreachable!("they have no end") };
    assert_eq!(recovered.groups[0].entries.len() as u64, next - 1);
}

const BATCH_ENTRIES: u64 = 30;

fn batch_after(last: u64) -> Batch {
    let entry = |index| Op::Entry { key: test_key(1), index, term: 1, payload: vec![index as u8; 180].into() };
    Batch { id: BatchId(last), ops: (last + 1..=last + BATCH_ENTRIES).map(entry).collect() }
}

fn config_with_reserve(nonce: u64) -> JournalConfig {
    let config = small_config(nonce);
    JournalConfig { reserve_bytes: 2 * config.segment_bytes, low_space_bytes: 4 * config.segment_bytes, ..config }
}

/// A journal whose own entries have taken the last space, and the last index in it.
fn filled_to_the_end() -> (SimDisk, Journal<SimDisk>, u64) {
    let disk = SimDisk::default();
    disk.set_capacity(Some(40 * small_config(1).segment_bytes));
    let (mut journal, _) = Journal::open(disk.clone(), config_with_reserve(1)).expect("open");
    let mut last = 0;
    while journal.write(&batch_after(last)).is_ok() {
        last += BATCH_ENTRIES;
        while run_task(&mut journal) {}
        kept_up(&mut journal);
    }
    (disk, journal, last)
}

#[test]
fn a_write_that_finds_no_space_can_be_repeated() {
    let (disk, mut journal, last) = filled_to_the_end();
    let machine = Bytes::from(vec![7; 2_000]);
    let mut batch = batch_after(last);
    batch.ops.push(Op::Checkpoint { key: test_key(2), index: 1, term: 1, conf: Bytes::new(), machine });
    batch.ops.push(Op::Identity(Bytes::from_static(b"me")));
    let used_bytes = disk.used_bytes();
    for more_bytes in (0..).step_by(500) {
        disk.set_capacity(Some(used_bytes + more_bytes));
        match journal.write(&batch) {
            Ok(_) => break,
            Err(error) => assert!(journal.may_retry(&error), "with {more_bytes} bytes: {error}"),
        }
        kept_up(&mut journal);
    }
    drop(journal);
    disk.set_capacity(None);
    let (_, recovered) = Journal::open(disk, config_with_reserve(2)).expect("open again");
    assert_eq!((recovered.groups[0].entries.len() as u64, recovered.findings), (last + BATCH_ENTRIES, vec![]));
    assert!(recovered.groups[1].checkpoint.is_some() && recovered.identity.is_some());
}

/// Regression: the start needed space for a copy of the last batch, and failed for ever.
#[test]
fn a_journal_that_has_filled_its_disk_starts_and_frees_space() {
    for power_losses in 0..3 {
        let (disk, journal, last) = filled_to_the_end();
        drop(journal);
        disk.set_capacity(Some(disk.used_bytes()));
        for nonce in 0..power_losses {
            drop(Journal::open(disk.clone(), config_with_reserve(10 + nonce)).expect("open on a full disk"));
            disk.power_loss(&mut holdfast_sim::rng::Rng::new(nonce));
        }
        let (mut journal, recovered) =
            Journal::open(disk.clone(), config_with_reserve(2)).expect("open on a full disk");
        assert_eq!((recovered.groups[0].entries.len() as u64, recovered.findings), (last, vec![]));
        assert!(kept_up(&mut journal).space.is_some_and(|space| space.low) && journal.write_interval_us() > 0);
        write(&mut journal, compacted(test_key(1), last, vec![last]));
        let is_recovered = |journal: &mut Journal<SimDisk>| {
            run_task(journal);
            kept_up(journal).space.is_some_and(|space| !space.low)
        };
        assert!((0..100).any(|_| is_recovered(&mut journal)), "{:?}", journal.space());
        drop(journal);
        let (_, recovered) = Journal::open(disk, config_with_reserve(3)).expect("open again");
        assert_eq!((recovered.groups[0].bodies.len(), recovered.findings), (1, vec![]));
    }
}
