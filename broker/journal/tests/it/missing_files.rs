//! An inspection of a journal reports every missing file.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{Batch, BatchId, FileSystem, Inspection, InspectionDepth, Journal, Op, RealFileSystem, inspect};
use std::path::Path;

/// A journal with an identity, two groups and many segments, written in four boots.
fn write_journal(root: &Path) {
    let fs = RealFileSystem::new(root).expect("a file system");
    let mut index = 0;
    for start in 1..=4 {
        let (mut journal, _) = Journal::open(fs.clone(), small_config(start)).expect("open");
        let mut write = |ops| {
            journal.write(&Batch { id: BatchId(0), ops }).expect("write");
            while run_task(&mut journal) {}
        };
        write(vec![Op::Identity(Bytes::from(format!("me, start {start}")))]);
        for _ in 0..60 {
            index += 1;
            let entry = |group| Op::Entry {
                key: test_key(group),
                index,
                term: 1,
                payload: Bytes::from(vec![index as u8; 300]),
            };
            write(vec![entry(1), entry(2)]);
        }
    }
}

fn copy(from: &Path) -> tempfile::TempDir {
    let to = tempfile::tempdir().expect("a temporary directory");
    for entry in std::fs::read_dir(from).expect("list") {
        let entry = entry.expect("an entry");
        std::fs::copy(entry.path(), to.path().join(entry.file_name())).expect("copy");
    }
    to
}

/// Inspects a copy of the journal without these files.
fn look_without(from: &Path, files: &[&str], depth: InspectionDepth) -> Inspection {
    let copied = copy(from);
    for file in files {
        std::fs::remove_file(copied.path().join(file)).expect("remove");
    }
    inspect(&RealFileSystem::to_read(copied.path()).expect("a directory"), depth).expect("look")
}

#[test]
fn every_missing_segment_or_identity_file_is_reported_as_damage() {
    let root = tempfile::tempdir().expect("a temporary directory");
    write_journal(root.path());
    for depth in [InspectionDepth::AsAtStart, InspectionDepth::EveryByte] {
        let whole = look_without(root.path(), &[], depth);
        assert!(!whole.is_damaged && whole.findings.is_empty(), "{whole:?}");
        let segments: Vec<&str> = whole.segments.iter().map(|segment| segment.file.as_str()).collect();
        assert!(segments.len() > 6, "{segments:?}");
        for first in 0..segments.len() {
            for last in first..segments.len() {
                let gone = &segments[first..=last];
                let found = look_without(root.path(), gone, depth);
                assert!(found.is_damaged, "{gone:?} of {segments:?}");
                let is_told = found.forgetful || found.segments.is_empty();
                assert!(is_told, "records that nobody can name are lost with {gone:?}: {:?}", found.findings);
            }
        }
        for gone in ["identity-1", "identity-2"] {
            let found = look_without(root.path(), &[gone], depth);
            assert!(found.is_damaged && found.identity == whole.identity, "{found:?}");
            assert_eq!(found.findings.iter().map(|finding| finding.file.as_str()).collect::<Vec<_>>(), [gone]);
        }
    }
}

#[test]
fn a_file_system_opened_to_read_refuses_every_change() {
    let root = tempfile::tempdir().expect("a temporary directory");
    write_journal(root.path());
    let missing = RealFileSystem::to_read(&root.path().join("other"));
    assert_eq!(missing.expect_err("it is not made").kind(), std::io::ErrorKind::NotFound);
    let fs = RealFileSystem::to_read(root.path()).expect("a directory");
    let names = fs.list().expect("list");
    assert!(fs.create("other", 1).is_err() && fs.remove(&names[0]).is_err() && fs.rename(&names[0], "other").is_err());
    assert!(holdfast_journal::StoredFile::write_at(&fs.open(&names[0]).expect("open"), 0, b"x").is_err());
    assert!(Journal::open(fs.clone(), small_config(9)).is_err());
    assert_eq!(fs.list().expect("list"), names);
}
