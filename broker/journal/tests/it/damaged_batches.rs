//! Damaged records within a batch, and how much of the batch a forced recovery can still read.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, EntryReader, FileSystem, InspectionDepth, Journal, Location, Op, ReadError, RealFileSystem,
    RecoveredGroup, inspect_with_reader,
};

fn entry(index: u64, text: &str) -> Op {
    Op::Entry { key: test_key(1), index, term: 1, payload: Bytes::from(format!("<{text} {index}>")) }
}

/// Writes these operations in one batch. Then damages the records on disk that contain one of the `rotten` texts.
/// Returns the group as an inspection finds it, the readable contents, and the group as a start finds it.
fn found_after(ops: Vec<Op>, rotten: &[&str]) -> (RecoveredGroup, Vec<Bytes>, RecoveredGroup) {
    found_with_next(ops, entry(9, "later"), rotten)
}

/// `next` is the following batch, which proves that the damaged one was durable.
fn found_with_next(ops: Vec<Op>, next: Op, rotten: &[&str]) -> (RecoveredGroup, Vec<Bytes>, RecoveredGroup) {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    let (mut journal, _) = Journal::open(fs.clone(), small_config(1)).expect("open");
    for (id, ops) in [(1, ops), (2, vec![next])] {
        journal.write(&Batch { id: BatchId(id), ops }).expect("write");
    }
    drop(journal);
    let segment = fs.list().expect("list").into_iter().find(|name| name.starts_with("segment")).expect("a segment");
    let path = root.path().join(segment);
    let mut bytes = std::fs::read(&path).expect("read");
    for text in rotten {
        let at = bytes.windows(text.len()).position(|part| part == text.as_bytes()).expect("it is there");
        bytes[at] ^= 0x40;
    }
    std::fs::write(&path, bytes).expect("write");
    let (mut looked, reader) = inspect_with_reader(&fs, InspectionDepth::EveryByte).expect("look");
    let group = looked.groups.remove(0);
    let contents = group.entries.iter().map(|entry| reader.read(entry.location).expect("it verifies")).collect();
    let (_, mut started) = Journal::open(fs, small_config(3)).expect("open");
    (group, contents, started.groups.remove(0))
}

fn indexes(group: &RecoveredGroup) -> Vec<u64> {
    group.entries.iter().map(|entry| entry.index).collect()
}

#[test]
fn an_inspection_reads_the_intact_records_of_a_damaged_batch() {
    let ops = || (1..=8).map(|index| entry(index, "first")).collect::<Vec<Op>>();
    let state = Op::HardState { key: test_key(1), term: 1, vote: 2, commit: 0 };
    for ops in [ops(), ops().into_iter().chain([state]).collect()] {
        let (looked, contents, started) = found_after(ops, &["<first 3>", "<first 8>"]);
        assert_eq!(indexes(&looked), [1, 2, 4, 5, 6, 7, 9]);
        assert_eq!(contents[2], "<first 4>");
        assert_eq!(looked.corruption.expect("it is damaged").missing, [3..=3, 8..=8]);
        assert_eq!(indexes(&started), [9], "a start has its peers give back all of the batch");
        assert_eq!(started.corruption.expect("it is damaged").missing, [1..=8]);
    }
}

#[test]
fn an_inspection_reads_the_intact_bodies_of_a_damaged_batch() {
    let body = |index: u64| Op::Body { key: test_key(1), index, payload: Bytes::from(format!("<body {index}>")) };
    let (looked, ..) = found_after((1..=3).map(body).collect(), &["<body 2>"]);
    assert_eq!(looked.bodies.iter().map(|(index, _)| *index).collect::<Vec<u64>>(), [1, 3]);
}

#[test]
fn an_entry_replaced_by_a_damaged_one_does_not_come_back() {
    let ops = (1..=8).map(|index| entry(index, "old")).chain((5..=8).map(|index| entry(index, "new"))).collect();
    let (looked, ..) = found_after(ops, &["<new 5>", "<new 6>", "<new 7>", "<new 8>"]);
    assert_eq!(indexes(&looked), [9]);
}

#[test]
fn a_damaged_batch_with_a_snapshot_needs_no_memory_for_the_skipped_entries() {
    const INDEX: u64 = 5_000_000;
    let key = test_key(1);
    let snapshot = Op::Checkpoint { key, index: INDEX, term: 1, conf: Bytes::new(), machine: Bytes::new() };
    let ops = vec![entry(1, "old"), snapshot, Op::Reset { key, index: INDEX, term: 1 }, entry(INDEX + 1, "new")];
    let allocated = allocation_counter::measure(|| {
        let (_, _, started) = found_with_next(ops, entry(INDEX + 2, "later"), &["<old 1>"]);
        assert_eq!(indexes(&started), [INDEX + 2]);
        assert_eq!(started.corruption.expect("it is damaged").missing, [1..=INDEX + 1]);
    });
    assert!(allocated.bytes_max < 16 << 20, "{allocated:?}");
}

#[test]
fn damage_after_the_highest_commit_index_does_not_overflow() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    let (mut journal, _) = Journal::open(fs.clone(), small_config(1)).expect("open");
    for op in [Op::HardState { key: test_key(1), term: 1, vote: 0, commit: u64::MAX }, entry(1, "later")] {
        journal.write(&Batch { id: BatchId(1), ops: vec![op] }).expect("write");
    }
    drop(journal);
    let segment = fs.list().expect("list").into_iter().find(|name| name.starts_with("segment")).expect("a segment");
    fs.open(&segment).and_then(|file| file.set_len(4096)).expect("truncate");
    assert!(Journal::open(fs, small_config(3)).expect("open").1.groups[0].corruption.is_some());
}

#[test]
fn reading_many_records_fails_only_for_the_damaged_one() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    let (mut journal, _) = Journal::open(fs.clone(), small_config(1)).expect("open");
    let ops = (1..=8).map(|index| entry(index, "first")).collect();
    let written = journal.write(&Batch { id: BatchId(1), ops }).expect("write");
    let places: Vec<Location> = written.records.iter().map(|record| record.location).collect();
    let segment = fs.list().expect("list").into_iter().find(|name| name.starts_with("segment")).expect("a segment");
    let path = root.path().join(segment);
    let mut bytes = std::fs::read(&path).expect("read");
    let at = bytes.windows(9).position(|part| part == b"<first 3>").expect("it is there");
    bytes[at] ^= 0x40;
    std::fs::write(&path, bytes).expect("write");
    for (number, payload) in (1..).zip(journal.reader().read_all(&places)) {
        let expected = format!("<first {number}>");
        match number {
            3 => assert_eq!(payload, Err(ReadError::Damaged { location: places[2] })),
            _ => assert_eq!(payload, Ok(Bytes::from(expected))),
        }
    }
}

#[test]
fn a_shared_buffer_is_returned_only_if_all_its_records_are_intact() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    let mut config = small_config(1);
    config.segment_bytes = 128 << 10;
    let (mut journal, _) = Journal::open(fs.clone(), config).expect("open");
    let payload = |index: u64| Bytes::from(vec![index as u8; 6_000]);
    let (mut places, mut expected) = (Vec::<Location>::new(), Vec::<Bytes>::new());
    for first in (1..60u64).step_by(4) {
        let entry = |index: u64| Op::Entry { key: test_key(1), index, term: 1, payload: payload(index) };
        let ops = (first..first + 4).map(entry).collect();
        let written = journal.write(&Batch { id: BatchId(first), ops }).expect("write");
        places.extend(written.records.iter().take(3).map(|record| record.location));
        expected.extend((first..first + 3).map(payload));
    }
    assert_eq!(journal.reader().read_shared(&places), Some(expected));
    for name in fs.list().expect("list").into_iter().filter(|name| name.starts_with("segment")) {
        let path = root.path().join(name);
        let mut bytes = std::fs::read(&path).expect("read");
        if let Some(at) = bytes.windows(100).position(|part| part == [30u8; 100]) {
            bytes[at + 50] ^= 0x40;
            std::fs::write(&path, bytes).expect("write");
        }
    }
    assert_eq!(journal.reader().read_shared(&places), None);
    assert_eq!(journal.reader().take_damaged_files().len(), 1);
}
