//! The newest segment's header is damaged. The list of older segments is lost with it.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{small_config, test_key};
use holdfast_journal::{Batch, BatchId, EntryReader, FileSystem, Journal, Op, RealFileSystem, Recovered};
use std::path::Path;
use tempfile::TempDir;

/// Returns the number of segments after the write.
fn write(journal: &mut Journal<RealFileSystem>, ops: Vec<Op>) -> usize {
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
    journal.segment_count()
}

fn entry(group: u64, index: u64) -> Op {
    let payload = Bytes::from(format!("group {group}, entry {index}: {}", "y".repeat(300)));
    Op::Entry { key: test_key(group), index, term: 1, payload }
}

fn entries(index: u64) -> Vec<Op> {
    (1..=3).map(|group| entry(group, index)).collect()
}

/// A log whose oldest segment was removed while the last segment but one was written. `restarted` means that a start
/// has created the newest segment.
fn with_a_segment_gone(restarted: bool) -> TempDir {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    let (mut journal, _) = Journal::open(fs.clone(), small_config(1)).expect("open");
    let filled = (1..).find(|index| write(&mut journal, vec![entry(7, *index)]) == 2);
    assert!(filled.is_some());
    let last = (1..).find(|index| write(&mut journal, entries(*index)) == 4).expect("four segments");
    assert_eq!(write(&mut journal, vec![Op::Destroy { key: test_key(7) }]), 3);
    let mut next = last + 1..;
    if restarted {
        drop(journal);
        (journal, _) = Journal::open(fs, small_config(2)).expect("open");
    } else {
        let rolled = next.find(|index| write(&mut journal, entries(*index)) == 4);
        assert!(rolled.is_some());
    }
    for index in next.take(3) {
        write(&mut journal, entries(index));
    }
    root
}

fn segments(root: &Path) -> Vec<String> {
    let names = RealFileSystem::new(root).and_then(|fs| fs.list()).expect("list");
    names.into_iter().filter(|name| name.starts_with("segment")).collect()
}

/// Copies the directory, and changes these bytes of the newest segment.
fn damaged(root: &Path, changed: impl IntoIterator<Item = usize>) -> TempDir {
    let copy = tempfile::tempdir().expect("a temporary directory");
    for name in segments(root) {
        std::fs::copy(root.join(&name), copy.path().join(&name)).expect("copy");
    }
    let newest = copy.path().join(segments(root).pop().expect("a segment"));
    let mut bytes = std::fs::read(&newest).expect("read");
    changed.into_iter().for_each(|at| bytes[at] ^= 1);
    std::fs::write(&newest, bytes).expect("write");
    copy
}

/// The result of a start, with the contents of all entries.
fn open(root: &Path, nonce: u64) -> (Recovered, Vec<(u64, u64, Bytes)>) {
    let fs = RealFileSystem::new(root).expect("a file system");
    let (journal, recovered) = Journal::open(fs, small_config(nonce)).expect("a damaged journal opens");
    let reader = journal.reader();
    let all = recovered.groups.iter().flat_map(|group| group.entries.iter().map(|entry| (group.key.group, entry)));
    let contents = all.map(|(group, entry)| (group, entry.index, reader.read(entry.location).expect("read"))).collect();
    (recovered, contents)
}

/// Regression: one damaged block marked all replicas of the member as damaged. The header of the previous segment lists
/// the same segments, and must be used instead.
#[test]
fn a_damaged_newest_header_marks_no_group_as_damaged() {
    for restarted in [false, true] {
        let root = with_a_segment_gone(restarted);
        let newest = segments(root.path()).pop().expect("a segment");
        let (_, expected) = open(damaged(root.path(), []).path(), 3);
        for at in [0, 9, 30, 60, 100] {
            let copy = damaged(root.path(), [at]);
            for nonce in 3..6 {
                let (recovered, contents) = open(copy.path(), nonce);
                assert!(recovered.findings.iter().any(|finding| finding.file == newest), "it is told");
                assert!(!recovered.forgetful, "byte {at}: {:?}", recovered.findings);
                assert!(recovered.groups.iter().all(|group| group.corruption.is_none()), "{:?}", recovered.findings);
                assert!(contents == expected, "byte {at}, start {nonce}");
            }
        }
    }
}

#[test]
fn a_damaged_newest_header_hides_no_other_loss() {
    for restarted in [false, true] {
        let root = with_a_segment_gone(restarted);
        let mut others = segments(root.path());
        others.pop();
        // Losing the oldest segment does no harm, because nothing in it is needed.
        others.retain(|name| name != "segment-0000000001.log");
        assert!(others.len() > 1);
        let mut copies: Vec<TempDir> = Vec::new();
        for name in others {
            let copy = damaged(root.path(), [9]);
            std::fs::remove_file(copy.path().join(name)).expect("remove");
            copies.push(copy);
        }
        // The header of the first batch is damaged, too.
        copies.push(damaged(root.path(), [9, 512 + 9]));
        // The end of the newest segment is missing, too.
        let cut = damaged(root.path(), [9]);
        let newest = cut.path().join(segments(root.path()).pop().expect("a segment"));
        std::fs::File::options().write(true).open(newest).and_then(|file| file.set_len(2048)).expect("cut");
        copies.push(cut);
        for copy in copies {
            let (recovered, _) = open(copy.path(), 3);
            assert!(recovered.forgetful, "{:?}", recovered.findings);
            assert!(recovered.groups.iter().all(|group| group.corruption.is_some()), "{:?}", recovered.findings);
        }
    }
}

/// Regression: the older of the two segments was deleted with all its messages.
#[test]
fn two_damaged_headers_lose_no_entry() {
    for restarted in [false, true] {
        let root = with_a_segment_gone(restarted);
        let (_, expected) = open(damaged(root.path(), []).path(), 3);
        let copy = damaged(root.path(), [9]);
        let previous = copy.path().join("segment-0000000004.log");
        let mut bytes = std::fs::read(&previous).expect("read");
        bytes[9] ^= 1;
        std::fs::write(&previous, bytes).expect("write");
        for nonce in 3..5 {
            let (recovered, contents) = open(copy.path(), nonce);
            assert!(contents == expected, "start {nonce}: {:?}", recovered.findings);
        }
    }
}

/// Regression: the group counted as intact without its last entry.
#[test]
fn a_summary_does_not_hide_the_loss_of_a_later_segment() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    let (mut journal, _) = Journal::open(fs, small_config(1)).expect("open");
    let fill = |journal: &mut Journal<RealFileSystem>, group: u64, count: usize| {
        assert!((1..100).any(|index| write(journal, vec![entry(group, index)]) == count));
    };
    let key = test_key(1);
    write(&mut journal, vec![Op::HardState { key, term: 1, vote: 1, commit: 0 }]);
    fill(&mut journal, 7, 2);
    assert_eq!(write(&mut journal, vec![Op::Destroy { key: test_key(7) }]), 1, "a summary replaces the first segment");
    fill(&mut journal, 2, 2);
    write(&mut journal, vec![entry(1, 1)]);
    fill(&mut journal, 3, 3);
    drop(journal);
    let copy = damaged(root.path(), [9]);
    std::fs::remove_file(copy.path().join("segment-0000000003.log")).expect("remove");
    for nonce in 3..5 {
        let group = open(copy.path(), nonce).0.groups.remove(0);
        assert_eq!((group.key, group.entries.len()), (key, 0));
        assert!(group.corruption.is_some_and(|found| found.unknown), "start {nonce}");
    }
}
