//! Files with damaged inodes, which cannot be opened, removed or renamed.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, FileSystem, Finding, HoldingFileSystem, Journal, JournalConfig, JournalError, Op,
};
use holdfast_recovery::journal_file_holds::{HoldRecord, remove_expired, write_record};
use holdfast_sim::disk::SimDisk;

use crate::damage::filled;

fn open(disk: &SimDisk, nonce: u64) -> (Journal<SimDisk>, Vec<Finding>) {
    let config = JournalConfig { small_checkpoint_bytes: 0, ..small_config(nonce) };
    let (journal, recovered) = Journal::open(disk.clone(), config).expect("open");
    assert!(recovered.groups.iter().all(|group| group.corruption.is_none()), "{:?}", recovered.findings);
    (journal, recovered.findings)
}

fn write(journal: &mut Journal<SimDisk>, ops: Vec<Op>) {
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
}

fn named(disk: &SimDisk, beginning: &str) -> Vec<String> {
    disk.list().expect("list").into_iter().filter(|name| name.starts_with(beginning)).collect()
}

/// Regression: an old checkpoint's file could not be removed, and so the member ended at each start.
#[test]
fn an_unneeded_file_that_cannot_be_removed_is_only_reported() {
    let disk = SimDisk::default();
    let (mut journal, _) = open(&disk, 1);
    let key = test_key(1);
    let checkpoint =
        |index| Op::Checkpoint { key, index, term: 1, conf: Bytes::new(), machine: Bytes::from_static(b"m") };
    let entries = (1..=9).map(|index| Op::Entry { key, index, term: 1, payload: Bytes::new() });
    write(&mut journal, entries.chain([checkpoint(5), Op::HardState { key, term: 1, vote: 1, commit: 9 }]).collect());
    let old = named(&disk, "checkpoint").remove(0);
    disk.damage_inode(&old);
    write(&mut journal, vec![checkpoint(9)]);
    while run_task(&mut journal) {}
    let is_told = |findings: &[Finding]| matches!(findings, [finding] if finding.file == old);
    let told = journal.maintenance_report().expect("it goes on").unwrap_or_default().findings;
    assert!(is_told(&told), "{told:?}");
    write(&mut journal, vec![Op::Entry { key, index: 10, term: 1, payload: Bytes::new() }]);
    drop(journal);
    for nonce in 2..5 {
        let (mut journal, findings) = open(&disk, nonce);
        assert!(is_told(&findings), "{findings:?}");
        while run_task(&mut journal) {}
    }
}

#[test]
fn a_segment_that_cannot_be_opened_counts_as_unreadable() {
    for at in 0..3 {
        let (disk, journal) = filled(3);
        drop(journal);
        let name = named(&disk, "segment").remove(at);
        disk.damage_inode(&name);
        let refused = Journal::open(disk.clone(), small_config(2)).map(drop);
        assert!(matches!(refused, Err(JournalError::Unreadable { ref file }) if *file == name), "{refused:?}");
        let (_, recovered) = disk.open_journal(small_config(2)).expect("it counts as lost some day");
        assert!(recovered.groups.iter().all(|group| group.corruption.as_ref().is_some_and(|found| found.unknown)));
        // The file cannot be renamed either. Each later start continues without it at once.
        for nonce in 3..6 {
            let (mut journal, recovered) = Journal::open(disk.clone(), small_config(nonce)).expect("open");
            assert!(recovered.findings.iter().any(|finding| finding.file == name), "{:?}", recovered.findings);
            while run_task(&mut journal) {}
            assert!(named(&disk, "segment").contains(&name));
        }
    }
}

/// Regression: one hold could not be removed, and so all holds after it stayed on the disk for ever.
#[test]
fn a_hold_that_cannot_be_removed_does_not_stop_the_others() {
    let (disk, _) = filled(2);
    for hold in ["a", "b"] {
        let directory = disk.make_hold(hold).expect("make a hold");
        directory.create("segment", 1).expect("create");
        write_record(&directory, &HoldRecord { id: hold.into(), expires_at_ms: 1_000, ..HoldRecord::default() })
            .expect("note");
    }
    disk.open_hold("a").expect("open").damage_inode("segment");
    let removed = remove_expired(&disk, 1_000, false).expect("list");
    assert!(matches!(&removed[..], [(a, Err(_)), (b, Ok(()))] if a == "a" && b == "b"), "{removed:?}");
    assert_eq!(disk.holds().expect("list"), ["a"]);
}
