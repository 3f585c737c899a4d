//! The production journal on the simulated disk: conformance checks, and random work with crashes, which is compared
//! with a simple model.

use std::cell::Cell;

use bytes::Bytes;

use crate::model::{Model, Workload, recovered_equals};
use holdfast_journal::filesystem_conformance::{
    check_all, check_full_disk, check_holds, check_power_loss, recount, run_task, small_config, test_key,
};
use holdfast_journal::{
    Batch, BatchId, CheckpointStored, EntryReader as _, FileSystem, InspectionDepth, Journal, JournalError,
    MaintenanceTask, Op, StoredFile, inspect,
};
use holdfast_sim::disk::SimDisk;
use holdfast_sim::rng::Rng;

#[test]
fn the_simulated_disk_behaves_like_a_file_system() {
    check_all(SimDisk::default);
    check_holds(SimDisk::default);
    for seed in 0..50 {
        let seeds = Cell::new(seed * 1_000);
        check_power_loss(SimDisk::default, |disk| {
            seeds.set(seeds.get() + 1);
            disk.power_loss(&mut Rng::new(seeds.get()));
        });
    }
}

/// Regression of the simulated disk: data from a failed sync was only in the page cache, but survived a power loss.
#[test]
fn a_power_loss_drops_data_of_a_failed_sync() {
    for seed in 0..20 {
        let disk = SimDisk::default();
        let file = disk.create("a", 0).unwrap();
        file.write_at(0, b"a").unwrap();
        file.sync_data().unwrap();
        disk.sync_dir().unwrap();
        file.write_at(0, b"b").unwrap();
        disk.fail_next_sync();
        file.sync_data().unwrap_err();
        file.sync_data().unwrap();
        let read = || {
            let mut bytes = [0];
            disk.open("a").unwrap().read_at(0, &mut bytes).unwrap();
            bytes
        };
        assert_eq!(&read(), b"b", "the page cache has it");
        disk.power_loss(&mut Rng::new(seed));
        assert_eq!(&read(), b"a");
    }
}

#[test]
fn a_full_simulated_disk_uses_the_reserve_and_loses_nothing() {
    let disk = SimDisk::default();
    disk.set_capacity(Some(3 << 20));
    check_full_disk(&disk);
}

/// Several lives of a process, each ended by a crash or a failed sync. After a failed sync, the page cache shows data
/// that is not on the disk. Everything that a start reports must survive a power loss all the same.
#[test]
fn reported_writes_survive_random_crashes() {
    let first: u64 = std::env::var("HOLDFAST_SEED").map_or(0, |seed| seed.parse().expect("a number"));
    let reused: u64 = (first..first + 100).map(run).sum();
    // Other seeds may reuse fewer by chance.
    assert!(first > 0 || reused > 20, "only {reused} files were used again");
}

/// Regression: the last batch replaced an old segment, but its sync failed. The next start saw the batch in the page
/// cache and removed the segment. Then the power failed, and both were gone.
#[test]
fn a_segment_is_removed_only_after_its_replacement_is_on_disk() {
    let (key, filler) = (test_key(1), test_key(2));
    let entry = |key, index| Op::Entry { key, index, term: 1, payload: Bytes::from_static(b"payload") };
    let state = |commit| Op::HardState { key, term: 1, vote: 3, commit };
    for (calls, seed) in (0..20).flat_map(|calls| (0..20).map(move |seed| (calls, seed))) {
        let disk = SimDisk::default();
        let (mut journal, _) = Journal::open(disk.clone(), small_config(2)).expect("open");
        let first = vec![state(1), entry(key, 1), entry(key, 2)];
        journal.write(&Batch { id: BatchId(0), ops: first }).expect("write");
        for index in 1.. {
            journal.write(&Batch { id: BatchId(0), ops: vec![entry(filler, index)] }).expect("write");
            if journal.segment_count() == 3 {
                break;
            }
        }
        let checkpoint = Op::Checkpoint { key, index: 2, term: 1, conf: Bytes::new(), machine: Bytes::new() };
        let compact = Op::Compact { key, above: 0, up_to: 2, live: Vec::new() };
        let ops = vec![state(2), checkpoint, compact, Op::Destroy { key: filler }];
        disk.fail_next_sync();
        journal.write(&Batch { id: BatchId(0), ops }).expect_err("the disk could not write");
        drop(journal);
        disk.process_crash();
        disk.die_after(calls);
        drop(Journal::open(disk.clone(), small_config(4)));
        disk.power_loss(&mut Rng::new(seed));
        let (_, recovered) = Journal::open(disk.clone(), small_config(6)).expect("open");
        let group = recovered.groups.iter().find(|group| group.key == key);
        let found = group.map(|group| (group.hard_state.map(|state| (state.vote, state.commit)), group.compacted));
        let is_whole = group
            .is_some_and(|group| group.corruption.is_none() && group.compacted as usize + group.entries.len() == 2);
        let expected = [Some((Some((3, 1)), 0)), Some((Some((3, 2)), 2))];
        assert!(is_whole && expected.contains(&found), "{calls} calls, seed {seed}: {found:?}");
    }
}

/// Regression: the last write before a start was copied to the next segment. Because of a reset in that write, the copy
/// seemed to have no live records and was removed. A live message was lost with it.
#[test]
fn compacted_messages_survive_the_copy_of_the_last_write() {
    let (key, filler) = (test_key(1), test_key(2));
    let entry = |key, index| Op::Entry { key, index, term: 1, payload: Bytes::from(format!("message {index}")) };
    let compact = |up_to, live| Op::Compact { key, above: 0, up_to, live };
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(2)).expect("open");
    let state = Op::Checkpoint { key, index: 14, term: 1, conf: Bytes::new(), machine: Bytes::new() };
    let ops = vec![
        state,
        Op::Reset { key, index: 9, term: 1 },
        entry(key, 10),
        entry(key, 11),
        entry(key, 12),
        compact(12, vec![11]),
    ];
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
    drop(journal);
    disk.process_crash();
    for nonce in [4, 6] {
        let (mut journal, recovered) = Journal::open(disk.clone(), small_config(nonce)).expect("open");
        let group = recovered.groups.iter().find(|group| group.key == key).expect("the group");
        assert_eq!(group.corruption, None, "start {nonce}");
        let [(11, location)] = group.bodies[..] else { panic!("{:?}", group.bodies) };
        let reader = journal.reader();
        // Meanwhile all segments without live records are removed.
        let segments = journal.segment_count();
        for index in 1..200 {
            let ops = vec![
                entry(filler, index),
                Op::Compact { key: filler, above: index - 1, up_to: index, live: Vec::new() },
            ];
            journal.write(&Batch { id: BatchId(0), ops }).expect("write");
        }
        assert!(journal.segment_count() <= segments + 2);
        assert_eq!(reader.read(location).expect("it is there"), &b"message 11"[..]);
        drop(journal);
        disk.process_crash();
    }
}

/// Regression: the last write had replaced entries twice and compacted the log. A start may replay that write twice.
/// Some of the replaced entries then remained, and the gap below them was taken for damage.
#[test]
fn entries_replaced_by_the_last_write_do_not_return_after_a_start() {
    let key = test_key(1);
    let entry = |index| Op::Entry { key, index, term: 1, payload: Bytes::from_static(b"payload") };
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(2)).expect("open");
    let mut ops: Vec<Op> = [1, 2, 3, 4, 5, 6, 4, 5, 1, 2].into_iter().map(entry).collect();
    ops.push(Op::Checkpoint { key, index: 2, term: 1, conf: Bytes::new(), machine: Bytes::new() });
    ops.push(Op::Compact { key, above: 0, up_to: 2, live: vec![1] });
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
    drop(journal);
    for nonce in [4, 6, 8] {
        disk.process_crash();
        let (_, recovered) = Journal::open(disk.clone(), small_config(nonce)).expect("open");
        let group = &recovered.groups[0];
        assert_eq!((&group.corruption, group.entries.len(), group.bodies.len()), (&None, 0, 1), "start {nonce}");
    }
}

/// Regression: a message was there twice, in the log and in an interrupted copy. The last write dropped one of them.
/// When a start replayed that write twice, both were dropped.
#[test]
fn a_message_stored_twice_survives_repeated_replays() {
    let (key, other) = (test_key(1), test_key(2));
    let payload = |index| Bytes::from(format!("message {index}"));
    let entry = |index| Op::Entry { key, index, term: 1, payload: payload(index) };
    let state = |key| Op::HardState { key, term: 1, vote: 1, commit: 0 };
    for writes in [false, true] {
        let disk = SimDisk::default();
        let (mut journal, _) = Journal::open(disk.clone(), small_config(2)).expect("open");
        let last = vec![
            Op::Dead { key, indexes: vec![2] },
            Op::Checkpoint { key, index: 3, term: 1, conf: Bytes::new(), machine: Bytes::new() },
            Op::Reset { key, index: 3, term: 1 },
            Op::Compact { key, above: 0, up_to: 3, live: vec![2] },
        ];
        let leftover = vec![Op::Body { key, index: 2, payload: payload(2) }];
        for ops in [(1..=3).map(entry).collect(), leftover, last] {
            journal.write(&Batch { id: BatchId(0), ops }).expect("write");
        }
        drop(journal);
        disk.process_crash();
        for nonce in [4, 6, 8] {
            let (mut journal, recovered) = Journal::open(disk.clone(), small_config(nonce)).expect("open");
            let group = &recovered.groups[0];
            assert_eq!(group.corruption, None, "start {nonce}");
            let [(2, location)] = group.bodies[..] else { panic!("start {nonce}: {:?}", group.bodies) };
            if writes {
                journal.write(&Batch { id: BatchId(0), ops: vec![state(other)] }).expect("write");
            }
            assert_eq!(journal.reader().read(location).expect("it is there"), payload(2));
            drop(journal);
            disk.process_crash();
        }
    }
}

/// Regression: a start copied the last write, but the copy was only in the page cache. The next start relied on the
/// copy and began another segment. Then the power failed. The original write was on the disk all the time.
#[test]
fn the_last_write_is_found_when_its_copy_is_lost() {
    let key = test_key(1);
    for (synced, calls) in (0..6).flat_map(|synced| (0..16).map(move |calls| (synced, calls))) {
        let disk = SimDisk::default();
        let (mut journal, _) = Journal::open(disk.clone(), small_config(2)).expect("open");
        for index in 1..=2 {
            let ops = vec![Op::Entry { key, index, term: 1, payload: Bytes::from_static(b"confirmed") }];
            journal.write(&Batch { id: BatchId(0), ops }).expect("write");
        }
        drop(journal);
        disk.process_crash();
        disk.fail_sync_after(synced);
        drop(Journal::open(disk.clone(), small_config(4)));
        disk.process_crash();
        disk.die_after(calls);
        drop(Journal::open(disk.clone(), small_config(6)));
        disk.power_loss(&mut Rng::new(calls));
        for nonce in [8, 10] {
            let (_, recovered) = Journal::open(disk.clone(), small_config(nonce)).expect("open");
            let group = recovered.groups.first().map(|group| (group.entries.len(), group.corruption.clone()));
            assert_eq!(group, Some((2, None)), "{synced} syncs, {calls} calls, start {nonce}");
            disk.process_crash();
        }
    }
}

/// Each start copies the last write, and drops the copy later. Regression: an inspection that reads every byte took the
/// dropped copy for damage.
#[test]
fn segments_sealed_after_a_start_keep_their_contents() {
    let (key, old, filler) = (test_key(1), test_key(2), test_key(3));
    let entry = |key, index| Op::Entry { key, index, term: 1, payload: Bytes::from(format!("message {index}")) };
    let checkpoint = |key, index| Op::Checkpoint { key, index, term: 1, conf: Bytes::new(), machine: Bytes::new() };
    // These entries keep their segments on disk.
    let large = |index| Op::Entry { key: old, index, term: 1, payload: Bytes::from(vec![2; 4_000]) };
    let disk = SimDisk::default();
    let mut fillers = 1..;
    let mut go_on = |journal: &mut Journal<SimDisk>, ops: Vec<Op>, segments: u64| {
        journal.write(&Batch { id: BatchId(0), ops }).expect("write");
        while run_task(journal) {}
        let enough = journal.used_bytes() + segments * small_config(2).segment_bytes;
        let mut written = journal.used_bytes();
        while written <= enough {
            let index = fillers.next().expect("an index");
            let payload = Bytes::from(vec![1; 900]);
            let ops = vec![
                Op::Entry { key: filler, index, term: 1, payload },
                checkpoint(filler, index),
                Op::Compact { key: filler, above: index - 1, up_to: index, live: Vec::new() },
            ];
            journal.write(&Batch { id: BatchId(0), ops }).expect("write");
            while run_task(journal) {}
            written += 900;
        }
    };
    let (mut journal, _) = Journal::open(disk.clone(), small_config(2)).expect("open");
    let leftover = Op::Body { key, index: 15, payload: Bytes::from_static(b"message 15") };
    go_on(&mut journal, vec![leftover, large(1), large(2), large(3)], 1);
    go_on(&mut journal, (1..=15).map(|index| entry(key, index)).collect(), 1);
    let last = vec![
        Op::Dead { key, indexes: vec![15] },
        checkpoint(key, 20),
        Op::Reset { key, index: 20, term: 1 },
        Op::Compact { key, above: 0, up_to: 20, live: vec![15] },
    ];
    go_on(&mut journal, vec![large(4), large(5), large(6)], 0);
    journal.write(&Batch { id: BatchId(0), ops: last }).expect("write");
    for start in 1..5 {
        drop(journal);
        disk.process_crash();
        let found = inspect(&disk, InspectionDepth::EveryByte).expect("look");
        assert!(!found.is_damaged, "start {start}: {:?}", found.findings);
        let recovered;
        (journal, recovered) = Journal::open(disk.clone(), small_config(2 + 2 * start)).expect("open");
        let group = recovered.groups.iter().find(|group| group.key == key).expect("the group");
        let [(15, location)] = group.bodies[..] else { panic!("start {start}: {:?}", group.bodies) };
        assert_eq!(journal.reader().read(location).expect("it is there"), &b"message 15"[..]);
        // After the first start, full segments only get their footers. After each later start, three more segments are
        // written, and old ones can be removed.
        go_on(&mut journal, (4 + 3 * start..7 + 3 * start).map(large).collect(), if start == 1 { 0 } else { 3 });
    }
}

/// Returns how many files of dead segments were used again.
fn run(seed: u64) -> u64 {
    let mut rng = Rng::new(seed);
    let disk = SimDisk::default();
    let mut possible = vec![Model::default()];
    for life in 0..12u64 {
        if rng.chance(25) {
            // The process dies during its start. A later start must find the same records.
            disk.die_after(rng.range(0, 12));
            drop(Journal::open(disk.clone(), small_config(seed * 1_000 + life * 5 + 1)));
            crash(&disk, &mut rng);
        }
        let found = inspect(&disk, InspectionDepth::EveryByte)
            .unwrap_or_else(|error| panic!("seed {seed}, life {life}: {error}"));
        assert!(!found.is_damaged, "seed {seed}, life {life}: {:?}, {:?}", found.findings, found.groups);
        let opened = Journal::open(disk.clone(), small_config(seed * 1_000 + life * 5));
        let (mut journal, recovered) = opened.unwrap_or_else(|error| panic!("seed {seed}, life {life}: {error}"));
        let reader = journal.reader();
        let compared: Vec<_> = possible.iter().map(|model| recovered_equals(&recovered, model, &reader)).collect();
        let found = compared.iter().position(Result::is_ok);
        let found =
            found.unwrap_or_else(|| panic!("seed {seed}, life {life}: no possible state is there: {compared:?}"));
        let mut settled = possible.swap_remove(found);
        possible = vec![settled.clone()];
        let mut workload = Workload::new(rng.split(life));
        let mut task = None;
        if !(seed + life).is_multiple_of(4) {
            journal.write(&Batch { id: BatchId(0), ops: vec![Op::ReuseSegments] }).expect("write");
        }
        for _ in 0..rng.range(0, 60) {
            let count = rng.range(1, 4);
            let mut after = settled.clone();
            let batches: Vec<Batch> = (0..count).map(|_| workload.batch(&mut after)).collect();
            let dies = rng.chance(3);
            if dies {
                disk.die_after(rng.range(0, 8));
            } else if rng.chance(2) {
                disk.fail_next_sync();
            }
            match journal.write_many(&batches) {
                Ok(written) => {
                    assert_eq!(written.len(), batches.len());
                    settled = after;
                    let kept_up = keep_up(&mut journal, &mut settled, &mut task, &mut rng);
                    possible = vec![settled.clone()];
                    if kept_up.is_err() {
                        break;
                    }
                }
                Err(_) => {
                    assert!(matches!(journal.write_many(&batches), Err(JournalError::Poisoned)), "it is poisoned");
                    // A crash keeps all records of a write or none. The identity has its own file, which is written
                    // after the records.
                    let identity = settled.identity.clone();
                    possible = vec![settled.clone(), Model { identity, ..after.clone() }, after];
                    break;
                }
            }
        }
        drop(journal);
        crash(&disk, &mut rng);
        // The journal may have made a checkpoint valid without reporting it. So each state is also possible with that
        // checkpoint.
        possible = possible.iter().flat_map(Model::with_background_checkpoints).collect();
    }
    disk.reused_segments()
}

/// Begins background work now and then, and completes it in a later call or never. This changes no records, but makes
/// earlier checkpoints valid.
fn keep_up(
    journal: &mut Journal<SimDisk>,
    model: &mut Model,
    task: &mut Option<MaintenanceTask<SimDisk>>,
    rng: &mut Rng,
) -> Result<(), JournalError> {
    if task.is_some() && rng.chance(50) {
        let done = task.take().map(MaintenanceTask::run);
        done.map_or(Ok(()), |done| journal.task_done(done))?;
    }
    if task.is_none() {
        journal.grant(rng.range(0, 4_000));
        *task = journal.next_task();
    }
    let maintenance = journal.maintenance_report()?.unwrap_or_default();
    recount(journal);
    for CheckpointStored { key, id, stored } in maintenance.checkpoints {
        assert!(stored, "the disk has room");
        model.stored(key, id);
    }
    match maintenance.moves {
        Some(moves) if rng.chance(70) => {
            let ops = vec![Op::MovesTaken { id: moves.id }];
            journal.write(&Batch { id: BatchId(0), ops }).map(drop)
        }
        _ => Ok(()),
    }
}

fn crash(disk: &SimDisk, rng: &mut Rng) {
    if rng.chance(60) {
        disk.power_loss(rng);
    } else {
        disk.process_crash();
    }
}
