//! The record that names a group's newest checkpoint is lost, but the checkpoint's file still exists.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, FileSystem, InspectionDepth, Journal, Op, RealFileSystem, RecoveredGroup, inspect,
};

/// [`small_config`] puts every checkpoint into a file of its own if the nonce is odd, as this one and all others here.
const ALL_AS_FILES: u64 = 1;

fn write(journal: &mut Journal<RealFileSystem>, ops: Vec<Op>) {
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
    while run_task(journal) {}
}

fn checkpoint(index: u64) -> Op {
    let machine = Bytes::from(format!("state at {index}"));
    Op::Checkpoint { key: test_key(1), index, term: 1, conf: Bytes::new(), machine }
}

fn files(fs: &RealFileSystem, kind: &str) -> Vec<String> {
    fs.list().expect("list").into_iter().filter(|name| name.starts_with(kind)).collect()
}

/// A log of several segments with checkpoints at index 5 and 40. The segment that names the later checkpoint is
/// missing.
fn with_a_lost_mark(fs: &RealFileSystem) {
    let (mut journal, _) = Journal::open(fs.clone(), small_config(ALL_AS_FILES)).expect("open");
    let entry = |index| Op::Entry { key: test_key(1), index, term: 1, payload: Bytes::from(vec![index as u8; 900]) };
    let mut lost = String::new();
    for index in 1..=80 {
        write(&mut journal, vec![entry(index)]);
        if index == 5 || index == 40 {
            write(&mut journal, vec![checkpoint(index)]);
            lost = holder(fs).expect("an open one");
        }
    }
    drop(journal);
    assert_eq!(files(fs, "checkpoint").len(), 1, "the older one is gone");
    assert!(files(fs, "segment").last().is_some_and(|newest| *newest > lost));
    fs.remove(&lost).expect("remove");
}

/// The segment that is being written. An empty spare segment may follow it.
fn holder(fs: &RealFileSystem) -> Option<String> {
    let found = inspect(fs, InspectionDepth::AsAtStart).expect("look");
    found.segments.into_iter().find(|segment| segment.is_open).map(|segment| segment.file)
}

fn looked(fs: &RealFileSystem) -> RecoveredGroup {
    inspect(fs, InspectionDepth::EveryByte).expect("look").groups.remove(0)
}

#[test]
fn a_checkpoint_file_outlives_the_loss_of_its_record() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    with_a_lost_mark(&fs);
    for nonce in [3, 5, 7] {
        let found = looked(&fs);
        assert_eq!(found.checkpoint.map(|checkpoint| checkpoint.index), Some(40), "before opening {nonce}");
        let (_, recovered) = Journal::open(fs.clone(), small_config(nonce)).expect("open");
        let group = &recovered.groups[0];
        assert!(group.corruption.as_ref().is_some_and(|corruption| corruption.unknown && corruption.checkpoint));
        assert_eq!(group.checkpoint, None, "a start takes nothing that no record names");
    }
    let (mut journal, _) = Journal::open(fs.clone(), small_config(9)).expect("open");
    write(&mut journal, vec![Op::Destroy { key: test_key(1) }]);
    assert_eq!(files(&fs, "checkpoint"), Vec::<String>::new());
}

#[test]
fn a_start_removes_a_checkpoint_that_no_record_names() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    let (mut journal, _) = Journal::open(fs.clone(), small_config(ALL_AS_FILES)).expect("open");
    write(&mut journal, vec![checkpoint(5)]);
    drop(journal);
    let named = files(&fs, "checkpoint").remove(0);
    // The copy looks as if a crash came before its record was durable: its index is later than that of the named
    // checkpoint.
    let unnamed = named.replacen("-0000000000000005-", "-0000000000000009-", 1);
    assert_ne!(named, unnamed);
    std::fs::copy(root.path().join(&named), root.path().join(&unnamed)).expect("copy");
    assert_eq!(looked(&fs).checkpoint.map(|checkpoint| checkpoint.index), Some(5));
    drop(Journal::open(fs.clone(), small_config(3)).expect("open"));
    assert_eq!(files(&fs, "checkpoint"), [named]);
}
