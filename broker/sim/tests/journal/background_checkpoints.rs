//! Checkpoints that the journal stores in the background (`Op::BackgroundCheckpoint`). Each is valid only once a record in
//! the log names it. That record is the checkpoint's mark.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, CheckpointStored, FileSystem, HoldingFileSystem, InspectionDepth, Journal, JournalConfig,
    JournalError, Op, Recovered, inspect,
};
use holdfast_sim::disk::SimDisk;

use crate::damage::edited;

/// The size of a machine that is too large for the log, and of a machine that is not.
const LARGE: usize = 2_000;
const SMALL: usize = 20;

fn open(disk: &SimDisk, nonce: u64) -> (Journal<SimDisk>, Recovered) {
    let config = JournalConfig { nonce, small_checkpoint_bytes: 1024, ..small_config(nonce) };
    Journal::open(disk.clone(), config).expect("open")
}

fn write(journal: &mut Journal<SimDisk>, ops: Vec<Op>) {
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
}

/// Writes nine entries, a checkpoint at the fifth, and then a background checkpoint at the ninth.
fn begun(disk: &SimDisk, bytes: usize) -> Journal<SimDisk> {
    let (mut journal, _) = open(disk, 1);
    let key = test_key(1);
    let entry = |index| Op::Entry { key, index, term: 1, payload: Bytes::from_static(b"entry") };
    let mut ops: Vec<Op> = (1..=9).map(entry).collect();
    ops.push(Op::HardState { key, term: 1, vote: 1, commit: 9 });
    ops.push(Op::Checkpoint { key, index: 5, term: 1, conf: Bytes::new(), machine: vec![5; bytes].into() });
    write(&mut journal, ops);
    let machine = vec![9; bytes].into();
    write(&mut journal, vec![Op::BackgroundCheckpoint { key, id: 77, index: 9, term: 1, conf: Bytes::new(), machine }]);
    journal
}

fn told(journal: &mut Journal<SimDisk>) -> Vec<CheckpointStored> {
    journal.maintenance_report().expect("maintenance").unwrap_or_default().checkpoints
}

fn checkpoint_after_power_loss(disk: &SimDisk) -> Option<u64> {
    let copy = disk.clone();
    copy.power_loss(&mut holdfast_sim::rng::Rng::new(3));
    let (_, recovered) = open(&copy, 2);
    let group = recovered.groups.iter().find(|group| group.key == test_key(1))?;
    assert_eq!(group.corruption, None);
    group.checkpoint.as_ref().map(|checkpoint| checkpoint.index)
}

#[test]
fn a_background_checkpoint_counts_only_with_its_mark_in_the_log() {
    for (bytes, tasks) in [(LARGE, true), (SMALL, false)] {
        for told_of in [false, true] {
            let disk = SimDisk::default();
            let mut journal = begun(&disk, bytes);
            if tasks {
                assert_eq!(told(&mut journal), [], "it is not even stored");
                let task = std::iter::from_fn(|| journal.next_task()).next().expect("it is stored by a task");
                let done = task.run();
                journal.task_done(done).expect("done");
            }
            if told_of {
                // Without another batch, the second maintenance step writes the checkpoint's mark by itself.
                let told: Vec<_> = (0..2).flat_map(|_| told(&mut journal)).collect();
                assert_eq!(told, [CheckpointStored { key: test_key(1), id: 77, stored: true }]);
            }
            drop(journal);
            let found = checkpoint_after_power_loss(&disk);
            if told_of {
                assert_eq!(found, Some(9), "{bytes} bytes");
            } else {
                // A small checkpoint is part of the log itself, and needs no mark.
                assert_eq!(found, Some(if tasks { 5 } else { 9 }), "{bytes} bytes");
            }
        }
    }
}

#[test]
fn later_records_of_a_group_drop_its_background_checkpoint() {
    let key = test_key(1);
    let checkpoint = Op::Checkpoint { key, index: 20, term: 1, conf: Bytes::new(), machine: vec![20; LARGE].into() };
    let cases = [
        (vec![checkpoint.clone(), Op::Reset { key, index: 20, term: 1 }], Some(20)),
        (vec![checkpoint], Some(20)),
        (vec![Op::Destroy { key }], None),
    ];
    for (ops, left) in cases {
        for (stored_before, bytes) in [(false, LARGE), (true, LARGE), (false, SMALL)] {
            let disk = SimDisk::default();
            let mut journal = begun(&disk, bytes);
            let task = (bytes == LARGE).then(|| journal.next_task().expect("a task"));
            let done = task.map(|task| task.run());
            if stored_before {
                done.into_iter().for_each(|done| journal.task_done(done).expect("done"));
                write(&mut journal, ops.clone());
            } else {
                write(&mut journal, ops.clone());
                done.into_iter().for_each(|done| journal.task_done(done).expect("done"));
            }
            let told: Vec<_> = (0..3).flat_map(|_| told(&mut journal)).collect();
            if bytes == LARGE {
                assert_eq!(told, [], "{ops:?}");
            }
            while let Some(task) = journal.next_task() {
                journal.task_done(task.run()).expect("done");
            }
            let files = disk.list().expect("list");
            let checkpoints = files.iter().filter(|name| name.starts_with("checkpoint")).count();
            assert_eq!(checkpoints, usize::from(left.is_some()), "{files:?}");
            drop(journal);
            assert_eq!(checkpoint_after_power_loss(&disk), left);
        }
    }
}

#[test]
fn a_full_disk_keeps_the_previous_checkpoint() {
    let disk = SimDisk::default();
    let mut journal = begun(&disk, LARGE);
    disk.set_capacity(Some(0));
    let done = journal.next_task().expect("a task").run();
    journal.task_done(done).expect("a full disk is no failure here");
    let told = told(&mut journal);
    assert_eq!(told, [CheckpointStored { key: test_key(1), id: 77, stored: false }]);
    disk.set_capacity(None);
    drop(journal);
    assert_eq!(checkpoint_after_power_loss(&disk), Some(5));
}

#[test]
fn a_running_journal_can_read_a_checkpoint_back() {
    let key = test_key(1);
    let read_back = |journal: &mut Journal<SimDisk>| {
        let mut found = Vec::new();
        for _ in 0..4 {
            while let Some(task) = journal.next_task() {
                journal.task_done(task.run()).expect("done");
            }
            found.extend(journal.maintenance_report().expect("maintenance").unwrap_or_default().read_back);
        }
        found.into_iter().map(|(key, checkpoint)| (key, checkpoint.map(|found| (found.index, found.machine)))).collect()
    };
    for bytes in [LARGE, SMALL] {
        let disk = SimDisk::default();
        let mut journal = begun(&disk, bytes);
        // The read waits until the requested checkpoint is stored.
        write(&mut journal, vec![Op::ReadBack { key }]);
        let found: Vec<_> = read_back(&mut journal);
        assert_eq!(found, [(key, Some((9, Bytes::from(vec![9; bytes]))))]);
        write(&mut journal, vec![Op::Destroy { key }, Op::ReadBack { key }]);
        let found: Vec<_> = read_back(&mut journal);
        assert_eq!(found, [(key, None)]);
    }
}

/// Regression: a checkpoint's file was removed before the record that destroys its group was on disk. If the member
/// died in between, the group lacked its newest state.
#[test]
fn a_damaged_group_keeps_its_checkpoint_until_it_is_destroyed() {
    let key = test_key(1);
    let entry = |index| Op::Entry { key, index, term: 1, payload: Bytes::from(vec![index as u8; 900]) };
    let newest = |disk: &SimDisk| disk.list().expect("list").into_iter().rfind(|name| name.starts_with("segment"));
    let disk = SimDisk::default();
    let (mut journal, _) = open(&disk, 1);
    let machine = Bytes::from(vec![40; LARGE]);
    let mut lost = None;
    for index in 1..=80 {
        write(&mut journal, vec![entry(index)]);
        if index == 40 {
            write(
                &mut journal,
                vec![Op::Checkpoint { key, index, term: 1, conf: Bytes::new(), machine: machine.clone() }],
            );
            lost = newest(&disk);
        }
    }
    drop(journal);
    disk.remove(&lost.expect("the segment that names the checkpoint")).expect("remove");
    disk.sync_dir().expect("sync");
    let mut deaths = 0;
    for calls in 0.. {
        let copy = edited(&disk, "", |_| {});
        let (mut journal, _) = open(&copy, 3);
        write(&mut journal, vec![entry(81)]);
        copy.die_after(calls);
        // This entry needs a segment of its own.
        let payload = Bytes::from(vec![1; 17_000]);
        let other = Op::Entry { key: test_key(2), index: 1, term: 1, payload };
        let destroyed = journal.write(&Batch { id: BatchId(0), ops: vec![Op::Destroy { key }, other] });
        drop(journal);
        copy.process_crash();
        let found = inspect(&copy, InspectionDepth::EveryByte).expect("look").groups;
        let group = found.iter().find(|group| group.key == key);
        let index = group.map(|group| group.checkpoint.as_ref().map(|checkpoint| checkpoint.index));
        assert!(matches!(index, None | Some(Some(40))), "after {calls} calls: {index:?}");
        if destroyed.is_ok() {
            break;
        }
        deaths += 1;
    }
    assert!(deaths > 3, "{deaths} deaths");
}

#[test]
fn a_failed_sync_of_a_checkpoint_is_final_and_keeps_the_previous_one() {
    let disk = SimDisk::default();
    let mut journal = begun(&disk, LARGE);
    disk.fail_next_sync();
    let done = journal.next_task().expect("a task").run();
    assert!(matches!(journal.task_done(done), Err(JournalError::Io { .. })));
    assert!(matches!(journal.maintenance_report(), Err(JournalError::Poisoned)));
    assert!(matches!(journal.hold("backup"), Err(JournalError::Poisoned)));
    drop(journal);
    assert_eq!(checkpoint_after_power_loss(&disk), Some(5));
}

#[test]
fn a_shutdown_stores_the_checkpoints_that_do_not_fit_into_the_log() {
    let disk = SimDisk::default();
    let (mut journal, _) = open(&disk, 1);
    let machine = |group: u64| Bytes::from(vec![group as u8; LARGE]);
    let checkpoint = |id: u64| Op::BackgroundCheckpoint {
        key: test_key(id),
        id,
        index: 9,
        term: 1,
        conf: Bytes::new(),
        machine: machine(id),
    };
    write(&mut journal, (1..=70).map(checkpoint).collect());
    journal.finish_checkpoints(|| true).expect("store");
    journal.close().expect("close");
    disk.power_loss(&mut holdfast_sim::rng::Rng::new(3));
    let groups = open(&disk, 2).1.groups;
    assert_eq!(groups.len(), 70);
    for group in groups {
        assert_eq!(group.checkpoint.map(|found| found.machine), Some(machine(group.key.group)));
    }
}

#[test]
fn a_checkpoint_that_is_replaced_during_its_read_is_not_returned() {
    let key = test_key(1);
    let mut journal = begun(&SimDisk::default(), SMALL);
    while run_task(&mut journal) {}
    write(&mut journal, vec![Op::ReadBack { key }]);
    let done = journal.next_task().expect("the read").run();
    write(&mut journal, vec![Op::Checkpoint { key, index: 20, term: 1, conf: Bytes::new(), machine: Bytes::new() }]);
    journal.task_done(done).expect("done");
    while run_task(&mut journal) {}
    let read = journal.maintenance_report().expect("maintenance").unwrap_or_default().read_back;
    assert!(matches!(&read[..], [(_, Some(found))] if found.index == 20), "{read:?}");
}

fn checkpoint_file(disk: &SimDisk) -> String {
    disk.list().expect("list").into_iter().find(|name| name.starts_with("checkpoint")).expect("a checkpoint")
}

#[test]
fn a_start_does_not_use_a_changed_or_truncated_checkpoint() {
    let disk = SimDisk::default();
    drop(begun(&disk, LARGE));
    let file = checkpoint_file(&disk);
    for at in [0, 10, 50, LARGE] {
        for copy in [edited(&disk, &file, |bytes| bytes[at] ^= 1), edited(&disk, &file, |bytes| bytes.truncate(at))] {
            let group = open(&copy, 2).1.groups.remove(0);
            assert!(group.checkpoint.is_none() && group.corruption.is_some_and(|found| found.checkpoint), "byte {at}");
        }
    }
}

#[test]
fn no_hold_is_made_if_a_checkpoint_cannot_be_opened() {
    let disk = SimDisk::default();
    let journal = begun(&disk, LARGE);
    disk.damage_inode(&checkpoint_file(&disk));
    assert!(matches!(journal.hold("backup"), Err(JournalError::Io { .. })));
    assert!(disk.holds().expect("list").is_empty());
}
