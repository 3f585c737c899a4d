//! Conformance tests that both the real and the simulated [`FileSystem`] must pass.
//!
//! They test the file system itself, and a journal that is stored on it. Each check panics if it fails.

pub use crate::maintenance::accounting::verify_by_recount::recount;

use crate::disk::backup_file_pinning::{HeldView, HoldingFileSystem};
use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::reading::reader::{EntryReader, ReadError};
use crate::recovery::inspection::{InspectionDepth, inspect_with_reader};
use crate::types::{Batch, BatchId, Incarnation, JournalConfig, JournalError, Location, Op, RaftGroupKey, Space};
use crate::writing::writer::Journal;
use bytes::Bytes;
use std::io;
use std::sync::atomic::Ordering;

/// Runs the checks that need no crash. `blank` returns a new empty file system at each call.
pub fn check_all<F: FileSystem>(blank: impl Fn() -> F) {
    a_new_file_is_zero_and_its_name_cannot_be_reused(&blank());
    bytes_read_back_where_they_were_written(&blank());
    parts_are_written_one_behind_the_other(&blank());
    cached_reads_return_the_same_bytes(&blank());
    a_cut_or_extended_file_has_that_length(&blank());
    names_follow_create_rename_and_remove(&blank());
    a_removed_file_stays_readable_where_it_is_open(&blank());
    written_zeros_read_back_as_zeros(&blank());
    free_space_is_reported(&blank());
    a_journal_recovers_what_it_wrote(&blank());
    a_reader_follows_the_writer_over_segments(&blank());
    a_spare_segment_is_used_or_removed(&blank());
    a_reserve_is_kept_and_counted(&blank());
}

/// `blank` returns a new empty file system at each call.
pub fn check_holds<F: HoldingFileSystem>(blank: impl Fn() -> F) {
    a_held_file_survives_the_removal_of_its_name(&blank());
    a_hold_does_not_change_with_the_journal(&blank());
}

/// There are more parts than one system call takes.
fn parts_are_written_one_behind_the_other<F: FileSystem>(fs: &F) {
    let bytes: Vec<u8> = (0..9_000u32).map(|at| (at % 251) as u8).collect();
    let parts: Vec<&[u8]> = bytes.chunks(3).chain([&[][..]]).collect();
    let file = fs.create("a", 0).expect("create");
    file.write_parts_at(5, &parts).expect("write");
    let mut found = vec![0; 10_000];
    let count = file.read_at(5, &mut found).expect("read");
    assert!(found[..count] == bytes);
}

/// Plants a bug: the journal does not remember the holds that `make_holds` makes.
pub fn forgetting_holds<F: FileSystem, T>(journal: &Journal<F>, make_holds: impl FnOnce() -> T) -> T {
    let first = journal.scheduler.reuse.first.load(Ordering::Relaxed);
    let made = make_holds();
    journal.scheduler.reuse.first.store(first, Ordering::Relaxed);
    made
}

fn a_held_file_survives_the_removal_of_its_name<F: HoldingFileSystem>(fs: &F) {
    let file = fs.create("a", 4).expect("create");
    let hold = fs.make_hold("h").expect("make a hold");
    assert!(fs.make_hold("h").is_err(), "its name is taken");
    assert!(file.is_private());
    fs.link("a", &hold).expect("link");
    assert!(!file.is_private());
    file.write_at(0, b"late").expect("write");
    fs.remove("a").expect("remove");
    let mut held = [0; 4];
    assert_eq!(hold.open("a").and_then(|file| file.read_at(0, &mut held)).expect("read"), 4);
    assert_eq!((&held, hold.list().expect("list"), fs.list().expect("list")), (b"late", vec!["a".into()], vec![]));
    assert_eq!(fs.holds().expect("list holds"), ["h"]);
    fs.remove_hold("h").expect("remove the hold");
    fs.remove_hold("h").expect("once more");
    assert!(fs.holds().expect("list holds").is_empty() && fs.open_hold("h").is_err());
}

fn a_hold_does_not_change_with_the_journal<F: HoldingFileSystem>(fs: &F) {
    let (mut journal, _) = Journal::open(fs.clone(), small_config(1)).expect("open");
    let write = |journal: &mut Journal<F>, index: u64| {
        let payload = Bytes::from(vec![index as u8; 3_000]);
        let op = Op::Entry { key: test_key(1), index, term: 1, payload };
        journal.write(&Batch { id: BatchId(index), ops: vec![op] }).expect("write");
        run_task(journal);
    };
    (1..=20).for_each(|index| write(&mut journal, index));
    let (hold, files) = journal.hold("h").expect("hold");
    assert!(matches!(journal.hold("h"), Err(JournalError::Io { .. })), "its name is taken");
    (21..=60).for_each(|index| write(&mut journal, index));
    journal.write(&Batch { id: BatchId(0), ops: vec![Op::Destroy { key: test_key(1) }] }).expect("destroy");
    for _ in 0..60 {
        let op = Op::HardState { key: test_key(2), term: 1, vote: 1, commit: 0 };
        journal.write(&Batch { id: BatchId(0), ops: vec![op] }).expect("write");
        run_task(&mut journal);
    }
    let view = HeldView::new(hold, files);
    let (found, reader) = inspect_with_reader(&view, InspectionDepth::EveryByte).expect("look");
    let [group] = found.groups.as_slice() else { panic!("{found:?}") };
    assert!(!found.is_damaged, "{found:?}");
    assert_eq!(group.entries.last().map(|entry| entry.index), Some(20));
    for entry in &group.entries {
        assert_eq!(reader.read(entry.location).expect("read")[..], vec![entry.index as u8; 3_000]);
    }
}

/// `lose_power` simulates a power loss, which may drop anything that is not synced.
pub fn check_power_loss<F: FileSystem>(blank: impl Fn() -> F, lose_power: impl Fn(&F)) {
    synced_bytes_and_names_outlive_a_power_loss(&blank(), &lose_power);
    a_rename_is_atomic_after_a_power_loss(&blank(), &lose_power);
    a_journal_keeps_reported_writes_after_a_power_loss(&blank(), &lose_power);
}

/// The file system must be empty, with space for a few MiB.
pub fn check_full_disk<F: FileSystem>(fs: &F) {
    let segment_bytes = 64 << 10;
    let config = JournalConfig {
        segment_bytes,
        low_space_bytes: 4 * segment_bytes,
        reserve_bytes: 2 * segment_bytes,
        ..small_config(1)
    };
    fs.create("ballast", 4 * segment_bytes).expect("room for something else");
    let (mut journal, _) = Journal::open(fs.clone(), config).expect("open");
    let mut index = 0;
    let mut write = |journal: &mut Journal<F>| {
        index += 1;
        let payload = Bytes::from(vec![index as u8; 20_000]);
        let op = Op::Entry { key: test_key(1), index, term: 1, payload };
        journal.write(&Batch { id: BatchId(index), ops: vec![op] }).map(|_| index)
    };
    let mut spaces: Vec<Space> = Vec::new();
    let mut last = 0;
    let mut was_killed = false;
    let failed = loop {
        run_task(&mut journal);
        spaces.extend(journal.maintenance_report().expect("maintenance").and_then(|maintenance| maintenance.space));
        let is_short = |space: &Space| space.reserve_bytes == 0 && space.free_bytes < segment_bytes;
        if !was_killed && spaces.last().is_some_and(is_short) {
            was_killed = true;
            drop(journal);
            let config = JournalConfig { nonce: 3, ..config };
            let (again, recovered) = Journal::open(fs.clone(), config).expect("no room for a whole segment is enough");
            assert_eq!(recovered.groups[0].entries.last().map(|entry| entry.index), Some(last));
            journal = again;
        }
        match write(&mut journal) {
            Ok(index) => last = index,
            Err(error) => break error,
        }
        assert!(last < 1 << 16, "the file system is too large for this check");
    };
    assert!(matches!(failed, JournalError::NoSpace { .. }), "{failed}");
    assert!(was_killed, "between the reserve's end and the disk's there is some room");
    let low = spaces.iter().position(|space| space.low).expect("low space is reported before there is none");
    assert!(!spaces[0].low && spaces[low].free_bytes > 0 && spaces[low].reserve_bytes == config.reserve_bytes);
    assert!(spaces.iter().any(|space| space.reserve_bytes == 0), "the reserve is spent before a write fails");
    drop(journal);
    // Everything that was reported as written is still there. Space must be freed first, since a start needs a new
    // segment.
    fs.remove("ballast").expect("the ballast is there");
    fs.sync_dir().expect("sync the directory");
    let (mut journal, recovered) = Journal::open(fs.clone(), JournalConfig { nonce: 2, ..config }).expect("open again");
    assert_eq!(recovered.groups[0].entries.last().map(|entry| entry.index), Some(last));
    assert_eq!(recovered.groups[0].corruption, None);
    let destroy = Op::Destroy { key: test_key(1) };
    journal.write(&Batch { id: BatchId(0), ops: vec![destroy] }).expect("a group is deleted");
    let hard_state = |term| Op::HardState { key: test_key(2), term, vote: 1, commit: 0 };
    for term in 1..200 {
        journal.write(&Batch { id: BatchId(0), ops: vec![hard_state(term)] }).expect("elections go on");
        run_task(&mut journal);
        spaces.extend(journal.maintenance_report().expect("maintenance").and_then(|maintenance| maintenance.space));
    }
    let end = spaces.last().expect("a report");
    assert!(!end.low && end.reserve_bytes == config.reserve_bytes, "there is room again, and a reserve: {end:?}");
    the_reserve_is_spent_when_the_disk_is_full(fs, &mut journal);
}

/// Another process fills the disk completely. A checkpoint and an identity are still written, because a member must be
/// able to install a Raft snapshot.
fn the_reserve_is_spent_when_the_disk_is_full<F: FileSystem>(fs: &F, journal: &mut Journal<F>) {
    let takes_space = |(number, size_bytes): (usize, u64)| match fs.create(&format!("filler-{number}"), size_bytes) {
        Ok(_) => true,
        Err(error) => {
            assert_eq!(error.kind(), io::ErrorKind::StorageFull);
            false
        }
    };
    let mut number = 0;
    for size_bytes in [64 << 10, 4 << 10, 512] {
        while takes_space((number, size_bytes)) {
            number += 1;
        }
        number += 1;
    }
    let machine = Bytes::from(vec![7; 50_000]);
    let checkpoint = Op::Checkpoint { key: test_key(3), index: 9, term: 1, conf: Bytes::new(), machine };
    let ops = vec![checkpoint, Op::Identity(Bytes::from_static(b"who it is"))];
    journal.write(&Batch { id: BatchId(0), ops }).expect("the reserve is spent for it");
    let space =
        journal.maintenance_report().expect("maintenance").and_then(|maintenance| maintenance.space).expect("a report");
    assert!(space.low && space.reserve_bytes == 0, "{space:?}");
}

fn a_new_file_is_zero_and_its_name_cannot_be_reused<F: FileSystem>(fs: &F) {
    let file = fs.create("a", 100).expect("a new name");
    let mut buffer = [1; 100];
    assert_eq!(file.read_at(0, &mut buffer).expect("read"), 100);
    assert_eq!(buffer, [0; 100], "reserved space reads as zero");
    let again = fs.create("a", 0).err().expect("a taken name is refused");
    assert_eq!(again.kind(), io::ErrorKind::AlreadyExists);
    let missing = fs.open("b").err().expect("an unknown name is refused");
    assert_eq!(missing.kind(), io::ErrorKind::NotFound);
}

fn bytes_read_back_where_they_were_written<F: FileSystem>(fs: &F) {
    let file = fs.create("a", 0).expect("create");
    file.write_at(10, b"later").expect("write behind the end");
    file.write_at(0, b"first").expect("write");
    file.write_at(12, b"T").expect("overwrite");
    file.sync_data().expect("sync");
    let mut buffer = [9; 20];
    let count = fs.open("a").expect("open").read_at(0, &mut buffer).expect("read");
    assert_eq!(&buffer[..count], b"first\0\0\0\0\0laTer");
    assert_eq!(file.read_at(100, &mut buffer).expect("read behind the end"), 0);
    for (offset, len, expected) in [(1, 3, "irs"), (10, 20, "laTer"), (100, 5, ""), (0, 0, "")] {
        let mut buffer = b">".to_vec();
        assert_eq!(file.read_appending(offset, len, &mut buffer).expect("read"), expected.len());
        assert_eq!(buffer, format!(">{expected}").into_bytes());
    }
}

fn cached_reads_return_the_same_bytes<F: FileSystem>(fs: &F) {
    let file = fs.create("a", 0).expect("create");
    let bytes: Vec<u8> = (0..20_000u32).map(|at| (at / 7) as u8).collect();
    file.write_at(0, &bytes).expect("write");
    for (offset, len) in [(0, 20_000), (5_000, 100), (19_990, 100), (30_000, 5)] {
        let (mut waited, mut cached) = (vec![0; len], vec![0; len]);
        let count = file.read_at(offset, &mut waited).expect("read");
        if let Some(found) = file.read_cached(offset, &mut cached).expect("read what is in memory") {
            assert_eq!((found, &cached[..found]), (count, &waited[..count]), "{len} bytes at {offset}");
        }
    }
}

fn a_cut_or_extended_file_has_that_length<F: FileSystem>(fs: &F) {
    let file = fs.create("a", 0).expect("create");
    file.write_at(0, b"0123456789").expect("write");
    file.set_len(4).expect("cut");
    file.set_len(6).expect("extend");
    let mut buffer = [9; 10];
    let count = file.read_at(0, &mut buffer).expect("read");
    assert_eq!(&buffer[..count], b"0123\0\0", "what was cut does not come back");
    assert_eq!(file.len().expect("len"), 6);
}

fn names_follow_create_rename_and_remove<F: FileSystem>(fs: &F) {
    for name in ["b", "a", "c"] {
        fs.create(name, 0).expect("create").write_at(0, name.as_bytes()).expect("write");
    }
    fs.rename("c", "a").expect("rename over a name");
    fs.remove("b").expect("remove");
    assert_eq!(fs.list().expect("list"), ["a"]);
    let mut buffer = [0; 1];
    fs.open("a").expect("open").read_at(0, &mut buffer).expect("read");
    assert_eq!(&buffer, b"c");
    assert!(fs.remove("b").is_err(), "a name is removed once");
    assert!(fs.rename("b", "d").is_err(), "an unknown name is not renamed");
    fs.sync_dir().expect("sync the directory");
}

fn a_removed_file_stays_readable_where_it_is_open<F: FileSystem>(fs: &F) {
    let file = fs.create("a", 0).expect("create");
    file.write_at(0, b"kept").expect("write");
    fs.remove("a").expect("remove");
    let mut buffer = [0; 4];
    assert_eq!(file.read_at(0, &mut buffer).expect("read"), 4);
    assert_eq!(&buffer, b"kept");
}

fn written_zeros_read_back_as_zeros<F: FileSystem>(fs: &F) {
    let file = fs.create("a", 0).expect("create");
    file.write_zeros(0, 1000).expect("zeros");
    file.write_zeros(1000, 100).expect("more zeros");
    assert!(file.len().expect("len") <= 1100);
    let mut buffer = [1; 10];
    let count = file.read_at(1000, &mut buffer).expect("read");
    assert!(buffer[..count].iter().all(|byte| *byte == 0));
}

fn free_space_is_reported<F: FileSystem>(fs: &F) {
    let space = fs.space().expect("room");
    assert!(space.free_bytes > 0 && space.free_bytes <= space.total_bytes);
}

pub fn test_key(group: u64) -> RaftGroupKey {
    RaftGroupKey { group, incarnation: Incarnation { counter: 1, nonce: group * 7 + 1 } }
}

/// Small segments, so that tests have many. Checkpoints are files if the nonce is odd, and in the log if it is even.
pub fn small_config(nonce: u64) -> JournalConfig {
    let small_checkpoint_bytes = if nonce.is_multiple_of(2) { 1024 } else { 0 };
    let segment_bytes = 16 << 10;
    JournalConfig { segment_bytes, block_bytes: 512, nonce, small_checkpoint_bytes, ..JournalConfig::default() }
}

fn entry(group: u64, index: u64) -> Op {
    let payload = Bytes::from(format!("group {group} entry {index} {}", "x".repeat((index % 50) as usize)));
    Op::Entry { key: test_key(group), index, term: 1, payload }
}

fn payload_of(op: &Op) -> Bytes {
    match op {
        Op::Entry { payload, .. } | Op::Body { payload, .. } => payload.clone(),
        _ => Bytes::new(),
    }
}

fn a_journal_recovers_what_it_wrote<F: FileSystem>(fs: &F) {
    let (mut journal, recovered) = Journal::open(fs.clone(), small_config(1)).expect("open a blank directory");
    assert!(recovered.groups.is_empty() && recovered.identity.is_none() && recovered.findings.is_empty());
    let (conf, machine) = (Bytes::from_static(b"conf"), Bytes::from_static(b"machine"));
    let key = test_key(3);
    journal
        .write(&Batch { id: BatchId(1), ops: vec![Op::Identity(Bytes::from_static(b"me"))] })
        .expect("write the identity");
    for index in 1..=300 {
        let hard_state = Op::HardState { key, term: 1, vote: 2, commit: index - 1 };
        let ops = vec![entry(3, index), hard_state, entry(4, index)];
        let written = journal.write(&Batch { id: BatchId(index), ops }).expect("write");
        assert_eq!(written.records.len(), 2);
    }
    let checkpoint = Op::Checkpoint { key, index: 200, term: 1, conf: conf.clone(), machine: machine.clone() };
    let compact = Op::Compact { key, above: 0, up_to: 200, live: vec![7, 150] };
    journal.write(&Batch { id: BatchId(0), ops: vec![checkpoint, compact] }).expect("write");
    drop(journal);
    let (journal, recovered) = Journal::open(fs.clone(), small_config(2)).expect("open again");
    assert_eq!(recovered.findings, [], "an orderly stop leaves nothing to find");
    assert_eq!(recovered.identity.as_deref(), Some(&b"me"[..]));
    assert_eq!(recovered.groups.len(), 2);
    let group = &recovered.groups[0];
    assert_eq!((group.key, group.compacted, &group.corruption), (key, 200, &None));
    let checkpoint = group.checkpoint.as_ref().expect("the checkpoint");
    assert_eq!((checkpoint.index, &checkpoint.conf, &checkpoint.machine), (200, &conf, &machine));
    assert_eq!(group.hard_state.map(|state| (state.vote, state.commit)), Some((2, 299)));
    assert_eq!(group.entries.iter().map(|entry| entry.index).collect::<Vec<_>>(), (201..=300).collect::<Vec<_>>());
    assert_eq!(group.bodies.iter().map(|(index, _)| *index).collect::<Vec<_>>(), [7, 150]);
    let reader = journal.reader();
    for (index, location) in
        group.entries.iter().map(|entry| (entry.index, entry.location)).chain(group.bodies.iter().copied())
    {
        assert_eq!(reader.read(location).expect("a live payload"), payload_of(&entry(3, index)));
    }
}

fn a_reader_follows_the_writer_over_segments<F: FileSystem>(fs: &F) {
    let (mut journal, _) = Journal::open(fs.clone(), small_config(1)).expect("open");
    let reader = journal.reader();
    let mut locations: Vec<(u64, Location)> = Vec::new();
    for index in 1..=400 {
        let written = journal.write(&Batch { id: BatchId(index), ops: vec![entry(1, index)] }).expect("write");
        locations.push((index, written.records[0].location));
    }
    assert!(journal.segment_count() > 4, "small segments roll over");
    for (index, location) in &locations {
        assert_eq!(reader.read(*location).expect("read"), payload_of(&entry(1, *index)));
    }
    // Several payloads can be read with one call, also in reverse order and with gaps.
    for (step, backwards) in [(1, false), (1, true), (7, false)] {
        let mut some: Vec<(u64, Location)> = locations.iter().copied().step_by(step).collect();
        if backwards {
            some.reverse();
        }
        let places: Vec<Location> = some.iter().map(|(_, location)| *location).collect();
        let expected: Vec<_> = some.iter().map(|(index, _)| Ok(payload_of(&entry(1, *index)))).collect();
        assert_eq!(reader.read_all(&places).collect::<Vec<_>>(), expected);
    }
    let before = journal.segment_count();
    let key = test_key(1);
    let checkpoint = Op::Checkpoint { key, index: 400, term: 1, conf: Bytes::new(), machine: Bytes::new() };
    let compact = Op::Compact { key, above: 0, up_to: 400, live: vec![400] };
    journal.write(&Batch { id: BatchId(0), ops: vec![checkpoint, compact] }).expect("write");
    for step in 0..before as u64 {
        let hard_state = Op::HardState { key, term: 2, vote: 1, commit: 400 + step };
        journal.write(&Batch { id: BatchId(0), ops: vec![hard_state] }).expect("write");
    }
    assert!(journal.segment_count() <= 3, "segments with nothing live are removed");
    let (last_index, last) = locations[399];
    assert_eq!(reader.read(last).expect("live"), payload_of(&entry(1, last_index)));
    let gone = |at: usize| Err(ReadError::Gone { location: locations[at].1 });
    assert_eq!(reader.read(locations[0].1), gone(0));
    let together = [locations[0].1, locations[1].1, last];
    assert_eq!(
        reader.read_all(&together).collect::<Vec<_>>(),
        [gone(0), gone(1), Ok(payload_of(&entry(1, last_index)))]
    );
}

pub fn run_task<F: FileSystem>(journal: &mut Journal<F>) -> bool {
    let Some(task) = journal.next_task() else { return false };
    journal.task_done(task.run()).expect("the task is done");
    true
}

fn a_spare_segment_is_used_or_removed<F: FileSystem>(fs: &F) {
    let names = || fs.list().expect("list").iter().filter(|name| name.starts_with("segment")).count();
    let (mut journal, _) = Journal::open(fs.clone(), small_config(1)).expect("open");
    let mut index = 0;
    let mut write_one = |journal: &mut Journal<F>| {
        index += 1;
        journal.write(&Batch { id: BatchId(index), ops: vec![entry(1, index)] }).expect("write");
        index
    };
    while !run_task(&mut journal) {
        write_one(&mut journal);
    }
    assert_eq!((names(), journal.segment_count()), (2, 1), "a spare segment is made ahead of time");
    while journal.segment_count() == 1 {
        write_one(&mut journal);
    }
    assert_eq!(names(), 2, "the spare segment is the one that is written to");
    while names() == 2 {
        write_one(&mut journal);
        run_task(&mut journal);
    }
    assert_eq!(journal.segment_count(), 2);
    // A spare segment that is ready too late is removed.
    let (mut journal, recovered) = Journal::open(fs.clone(), small_config(2)).expect("open again");
    assert_eq!(recovered.findings, [], "a spare segment is nothing");
    let late = loop {
        write_one(&mut journal);
        if let Some(task) = journal.next_task() {
            break task.run();
        }
    };
    let before = journal.segment_count();
    while journal.segment_count() == before {
        write_one(&mut journal);
    }
    journal.task_done(late).expect("the late task is done");
    assert_eq!(names(), journal.segment_count());
    let last = write_one(&mut journal);
    let (_, recovered) = Journal::open(fs.clone(), small_config(3)).expect("open again");
    assert_eq!((recovered.groups[0].entries.len() as u64, recovered.findings), (last, Vec::new()));
}

fn a_reserve_is_kept_and_counted<F: FileSystem>(fs: &F) {
    let config = JournalConfig { reserve_bytes: 64 << 10, low_space_bytes: 1, ..small_config(1) };
    let (mut journal, _) = Journal::open(fs.clone(), config).expect("open");
    let space = journal
        .maintenance_report()
        .expect("maintenance")
        .and_then(|maintenance| maintenance.space)
        .expect("a first look");
    assert_eq!((space.reserve_bytes, space.low), (64 << 10, false));
    assert!(space.free_bytes > 0 && space.free_bytes <= space.total_bytes);
    assert_eq!(fs.open("reserve").expect("the reserve").len().expect("len"), 64 << 10);
    drop(journal);
    // An incomplete reserve is created again.
    fs.open("reserve").expect("open").set_len(5).expect("cut");
    let (mut journal, recovered) = Journal::open(fs.clone(), config).expect("open again");
    assert_eq!(recovered.findings, []);
    let space = journal
        .maintenance_report()
        .expect("maintenance")
        .and_then(|maintenance| maintenance.space)
        .expect("a first look");
    assert_eq!((space.reserve_bytes, space.low), (64 << 10, false));
}

fn synced_bytes_and_names_outlive_a_power_loss<F: FileSystem>(fs: &F, lose_power: &impl Fn(&F)) {
    let file = fs.create("kept", 0).expect("create");
    file.write_at(0, b"synced").expect("write");
    file.sync_data().expect("sync");
    fs.sync_dir().expect("sync the directory");
    file.write_at(6, b" not synced").expect("write");
    fs.create("maybe", 0).expect("create");
    // Close the file, because `lose_power` unmounts a real file system. That fails while a file is open.
    drop(file);
    lose_power(fs);
    let mut buffer = [0; 6];
    fs.open("kept").expect("a synced name").read_at(0, &mut buffer).expect("read");
    assert_eq!(&buffer, b"synced");
}

fn a_rename_is_atomic_after_a_power_loss<F: FileSystem>(fs: &F, lose_power: &impl Fn(&F)) {
    for (name, content) in [("a", b"old"), ("a.tmp", b"new")] {
        let file = fs.create(name, 0).expect("create");
        file.write_at(0, content).expect("write");
        file.sync_data().expect("sync");
    }
    fs.sync_dir().expect("sync the directory");
    fs.rename("a.tmp", "a").expect("rename");
    lose_power(fs);
    let mut buffer = [0; 3];
    fs.open("a").expect("one of them is there").read_at(0, &mut buffer).expect("read");
    assert!(&buffer == b"old" || &buffer == b"new", "{buffer:?}");
}

fn a_journal_keeps_reported_writes_after_a_power_loss<F: FileSystem>(fs: &F, lose_power: &impl Fn(&F)) {
    let mut reported = 0;
    for start in 0..20 {
        let (mut journal, recovered) = Journal::open(fs.clone(), small_config(start)).expect("open");
        let last = recovered.groups.first().and_then(|group| group.entries.last()).map_or(0, |entry| entry.index);
        assert_eq!(last, reported, "exactly what was reported is there");
        assert!(recovered.groups.iter().all(|group| group.corruption.is_none()));
        for _ in 0..7 {
            reported += 1;
            journal.write(&Batch { id: BatchId(reported), ops: vec![entry(1, reported)] }).expect("write");
            run_task(&mut journal);
        }
        drop(journal);
        lose_power(fs);
    }
}

/// Writes an entry of 3,000 bytes that replaces the previous one, and does all tasks. Segments die soon after they are
/// full. Returns the entry's location.
///
/// # Errors
/// When the disk failed.
pub fn churn<F: FileSystem>(journal: &mut Journal<F>, term: u64) -> Result<Location, JournalError> {
    let entry = Op::Entry { key: test_key(1), index: 1, term, payload: Bytes::from(vec![term as u8; 3_000]) };
    let written = journal.write(&Batch { id: BatchId(0), ops: vec![entry] })?;
    while let Some(task) = journal.next_task() {
        journal.task_done(task.run())?;
    }
    journal.maintenance_report()?;
    Ok(written.records[0].location)
}
