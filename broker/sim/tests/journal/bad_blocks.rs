//! Unreadable blocks: in unused space, in a footer, in a full segment, and right after the last write.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{Batch, BatchId, FileSystem, Journal, Op, StoredFile};
use holdfast_sim::disk::SimDisk;

use crate::damage::{Scene, edited, filled, newest, scene_then};
use crate::model::recovered_equals;

const BLOCK: u64 = 512;

/// Checks that a start finds all records, and reports the bad block.
fn assert_nothing_is_lost(disk: &SimDisk, scene: &Scene, file: &str, what: &str) {
    for nonce in 2..4 {
        let (journal, recovered) =
            Journal::open(disk.clone(), small_config(nonce)).unwrap_or_else(|error| panic!("{what}: {error}"));
        assert!(!recovered.forgetful, "{what}: {:?}", recovered.findings);
        assert_eq!(recovered_equals(&recovered, &scene.after, &journal.reader()), Ok(()), "{what}");
        let is_told = recovered.findings.iter().any(|finding| finding.file == file);
        assert_eq!(is_told, nonce == 2, "{what}: the file is cut there, or gone: {:?}", recovered.findings);
    }
}

/// Regression: one bad block in unused space counted as a loss of unknown records. After six refused starts, every
/// replica of the member was marked as damaged.
#[test]
fn a_bad_block_in_unused_space_does_not_prevent_a_start() {
    let scene = scene_then(12, |_, mut journal| while run_task(&mut journal) {});
    let spare = newest(&scene.disk);
    let files = scene.disk.list().expect("list");
    let open = files.iter().rfind(|name| name.starts_with("segment") && **name != spare).expect("the open segment");
    let end = scene.starts[12] as u64;
    for (file, first) in [(&spare, BLOCK), (open, end + BLOCK)] {
        let len = scene.disk.open(file).and_then(|file| file.len()).expect("len");
        assert!(first < len);
        for from in (first..len).step_by(BLOCK as usize) {
            let disk = edited(&scene.disk, "", |_| {});
            disk.make_unreadable(file, from);
            assert_nothing_is_lost(&disk, &scene, file, &format!("{file} from byte {from} on"));
        }
    }
}

/// Regression: a start was refused six times because of an unreadable footer, although footers can be rebuilt.
#[test]
fn a_footer_with_a_bad_block_is_rebuilt() {
    let (disk, mut journal) = filled(3);
    while run_task(&mut journal) {}
    drop(journal);
    let oldest = disk.list().expect("list").into_iter().find(|name| name.starts_with("segment")).expect("a segment");
    let footer_of = |disk: &SimDisk| {
        let file = disk.open(&oldest).expect("open");
        let mut bytes = vec![0; file.len().expect("len") as usize];
        file.read_at(0, &mut bytes).ok()?;
        let at = bytes.windows(8).position(|window| window == b"HFFOOTER")?;
        Some((at as u64, bytes.split_off(at)))
    };
    let (at, footer) = footer_of(&disk).expect("a footer");
    for from in [at, at + BLOCK] {
        let disk = edited(&disk, "", |_| {});
        disk.make_unreadable(&oldest, from);
        let (mut journal, recovered) =
            Journal::open(disk.clone(), small_config(2)).expect("nothing is to be waited for");
        assert!(recovered.findings.iter().any(|finding| finding.file == oldest), "it is told");
        assert!(recovered.groups.iter().all(|group| group.corruption.is_none()), "{:?}", recovered.findings);
        while run_task(&mut journal) {}
        assert_eq!(footer_of(&disk), Some((at, footer.clone())));
        drop(journal);
        let (_, recovered) = Journal::open(disk, small_config(3)).expect("open");
        assert_eq!(recovered.findings, []);
    }
}

#[test]
fn an_unreadable_full_segment_is_set_aside() {
    let (disk, mut journal) = filled(3);
    while run_task(&mut journal) {}
    drop(journal);
    let oldest = disk.list().expect("list").into_iter().find(|name| name.starts_with("segment")).expect("a segment");
    disk.make_unreadable(&oldest, 0);
    let (_, recovered) = disk.open_journal(small_config(2)).expect("it goes on without the segment");
    assert!(recovered.forgetful);
    assert!(disk.list().expect("list").contains(&format!("{oldest}.unread")));
}

/// A bad block where the next write would begin may have held the last confirmed records.
#[test]
fn a_bad_block_right_after_the_last_write_counts_as_a_loss() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let op = Op::Entry { key: test_key(1), index: 1, term: 1, payload: Bytes::from_static(b"confirmed") };
    journal.write(&Batch { id: BatchId(1), ops: vec![op] }).expect("write");
    let end = journal.used_bytes();
    drop(journal);
    disk.make_unreadable(&newest(&disk), end);
    assert!(Journal::open(disk.clone(), small_config(2)).is_err(), "it may be read later");
    let (_, recovered) = disk.open_journal(small_config(2)).expect("it counts as lost some day");
    assert!(recovered.forgetful);
}
