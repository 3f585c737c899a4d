//! Files of dead segments that are used again, and the old records in them.

use holdfast_journal::filesystem_conformance::{churn, small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, EntryReader, FileSystem, InspectionDepth, Journal, JournalConfig, Op, Recovered, StoredFile,
    inspect,
};
use holdfast_sim::disk::SimDisk;
use holdfast_sim::rng::Rng;

const SECTOR: usize = 512;

fn reusing(disk: &SimDisk, config: JournalConfig) -> Journal<SimDisk> {
    let (mut journal, _) = Journal::open(disk.clone(), config).expect("open");
    journal.write(&Batch { id: BatchId(0), ops: vec![Op::ReuseSegments] }).expect("write");
    journal
}

fn named(disk: &SimDisk, prefix: &str) -> Vec<String> {
    disk.list().expect("list").into_iter().filter(|name| name.starts_with(prefix)).collect()
}

fn contents(disk: &SimDisk, name: &str) -> Vec<u8> {
    let file = disk.open(name).expect("open");
    let mut bytes = vec![0; file.len().expect("a length") as usize];
    file.read_at(0, &mut bytes).expect("read");
    bytes
}

/// Starts on the disk. Returns the term of the one entry, unless damage is reported.
fn start(disk: &SimDisk) -> (Option<u64>, Recovered) {
    let (journal, recovered) = Journal::open(disk.clone(), small_config(9)).expect("open");
    let group = recovered.groups.first().filter(|group| group.corruption.is_none() && !recovered.forgetful);
    let entry = group.and_then(|group| group.entries.first().copied());
    for entry in entry.iter() {
        assert_eq!(journal.reader().read(entry.location).expect("read")[..], [entry.term as u8; 3_000]);
    }
    (entry.map(|entry| entry.term), recovered)
}

#[test]
fn a_steady_load_needs_no_new_files_once_reuse_is_allowed() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    while churn(&mut journal, 1).expect("write").segment < 10 {}
    assert_eq!(disk.reused_segments(), 0);
    let version = |name: &String| contents(&disk, name)[16];
    assert!(named(&disk, "segment").iter().all(|name| version(name) <= 2), "released builds can read it");
    journal.write(&Batch { id: BatchId(0), ops: vec![Op::ReuseSegments] }).expect("write");
    while churn(&mut journal, 1).expect("write").segment < 40 {}
    assert_eq!(disk.reused_segments(), 28);
    drop(journal);
    assert_eq!(start(&disk).1.findings, [], "old bytes are no torn write");
    assert_eq!(named(&disk, "spare"), Vec::<String>::new());
}

#[test]
fn a_crash_at_any_call_brings_back_no_old_record() {
    for (calls, seed) in (0..60).flat_map(|calls| (0..8).map(move |seed| (calls, seed))) {
        let disk = SimDisk::default();
        let mut journal = reusing(&disk, small_config(1));
        let mut terms = 1..;
        terms.find(|term| churn(&mut journal, *term).is_ok() && disk.reused_segments() == 2);
        match seed {
            0 | 1 => disk.fail_sync_after(calls / 2),
            _ => disk.die_after(calls),
        }
        let failed = terms.find(|term| churn(&mut journal, *term).is_err()).expect("it fails");
        drop(journal);
        if seed % 2 == 0 {
            disk.process_crash();
            disk.die_after(seed * 2);
            drop(Journal::open(disk.clone(), small_config(5)));
        }
        disk.power_loss(&mut Rng::new(calls * 8 + seed));
        let found = inspect(&disk, InspectionDepth::EveryByte).expect("look");
        assert!(!found.is_damaged, "{calls} calls, seed {seed}: {:?}", found.findings);
        let (term, recovered) = start(&disk);
        assert!([Some(failed - 1), Some(failed)].contains(&term), "{calls} calls, seed {seed}: {recovered:?}");
    }
}

/// A disk whose open segment is a reused file with three batches. Returns its name, its earlier contents, and the last
/// term.
fn with_a_reused_segment() -> (SimDisk, String, Vec<u8>, u64) {
    let disk = SimDisk::default();
    let mut journal = reusing(&disk, small_config(1));
    // This entry keeps the first segment, so that there is a log even if the open segment is lost.
    let kept = Op::Entry { key: test_key(2), index: 1, term: u64::MAX / 2, payload: vec![255; 3_000].into() };
    journal.write(&Batch { id: BatchId(0), ops: vec![kept] }).expect("write");
    let (mut term, mut old) = (0, Vec::new());
    while disk.reused_segments() == 0 {
        old = named(&disk, "spare").pop().map_or(old, |name| contents(&disk, &name));
        term += 1;
        churn(&mut journal, term).expect("write");
    }
    churn(&mut journal, term + 1).expect("write");
    let location = churn(&mut journal, term + 2).expect("write");
    journal.close().expect("close");
    (disk, format!("segment-{:010}.log", location.segment), old, term + 2)
}

#[test]
fn lost_writes_in_a_reused_file_are_damage_and_show_no_old_record() {
    let (disk, name, old, _) = with_a_reused_segment();
    let new = contents(&disk, &name);
    // The last changed sector is the empty batch, which may be lost without harm.
    let last = (0..new.len()).rfind(|at| new[*at] != old[*at]).expect("it was written") / SECTOR;
    let one_sector = (0..last).map(|sector| sector..sector + 1);
    for lost in one_sector.chain((2..=last + 1).map(|sectors| 0..sectors)) {
        let (disk, name, old, term) = with_a_reused_segment();
        let bytes = lost.start * SECTOR..lost.end * SECTOR;
        disk.open(&name).and_then(|file| file.write_at(bytes.start as u64, &old[bytes])).expect("write");
        let (found, recovered) = start(&disk);
        let is_told = found.is_none() && (recovered.forgetful || recovered.groups[0].corruption.is_some());
        assert!(found == Some(term) || is_told, "sectors {lost:?}: {recovered:?}");
        // The first segment has the first three terms, and the earlier contents of the file follow them.
        let mut entries = recovered.groups.iter().flat_map(|group| &group.entries);
        assert!(entries.all(|entry| !(4..term - 3).contains(&entry.term)), "sectors {lost:?}: {recovered:?}");
        assert!(!recovered.findings.iter().any(|finding| finding.what.contains("was torn")), "{recovered:?}");
    }
}

#[test]
fn a_torn_write_in_a_reused_file_is_reported_as_torn() {
    let disk = SimDisk::default();
    let mut journal = reusing(&disk, small_config(1));
    let term = (1..).find(|term| churn(&mut journal, *term).is_ok() && disk.reused_segments() == 1).expect("a term");
    disk.die_after(0);
    churn(&mut journal, term + 1).expect_err("half of it is written");
    disk.process_crash();
    let (found, recovered) = start(&disk);
    assert_eq!(found, Some(term));
    assert!(matches!(&recovered.findings[..], [finding] if finding.what.contains("was torn")), "{recovered:?}");
}

/// A journal whose many segments have died at once.
fn with_a_surplus(disk: &SimDisk) -> Journal<SimDisk> {
    let mut journal = reusing(disk, JournalConfig { low_space_bytes: 64 << 10, ..small_config(1) });
    let key = test_key(2);
    for index in 1..=60 {
        let entry = Op::Entry { key, index, term: 1, payload: vec![7; 3_000].into() };
        journal.write(&Batch { id: BatchId(0), ops: vec![entry] }).expect("write");
    }
    churn(&mut journal, 1).expect("write");
    journal.write(&Batch { id: BatchId(0), ops: vec![Op::Destroy { key }] }).expect("write");
    while journal.segment_count() > 2 {
        churn(&mut journal, 1).expect("write");
    }
    churn(&mut journal, 1).expect("write");
    assert!(named(disk, "spare").len() > 8);
    journal
}

/// The same a few idle seconds later.
fn after_a_burst(disk: &SimDisk) -> Journal<SimDisk> {
    let mut journal = with_a_surplus(disk);
    idle(&mut journal, 5);
    assert_eq!(named(disk, "spare").len(), 4);
    journal
}

fn idle(journal: &mut Journal<SimDisk>, seconds: u32) {
    for _ in 0..seconds {
        journal.maintenance_report().expect("maintenance");
        while holdfast_journal::filesystem_conformance::run_task(journal) {}
    }
}

#[test]
fn spare_files_are_given_up_after_a_minute_without_writes() {
    let disk = SimDisk::default();
    let mut journal = after_a_burst(&disk);
    idle(&mut journal, 50);
    assert_eq!(named(&disk, "spare").len(), 4);
    idle(&mut journal, 15);
    assert_eq!(named(&disk, "spare").len(), 0);
}

#[test]
fn spare_files_count_as_free_and_go_before_the_disk_is_full() {
    let disk = SimDisk::default();
    let mut journal = after_a_burst(&disk);
    let mut leave_free = |bytes: u64| {
        disk.set_capacity(Some(disk.used_bytes() + bytes));
        let space = journal
            .maintenance_report()
            .expect("maintenance")
            .and_then(|maintenance| maintenance.space)
            .expect("a report");
        idle(&mut journal, 1);
        (space.free_bytes >> 10, space.low, named(&disk, "spare").len())
    };
    assert_eq!(leave_free(200 << 10), (264, false, 4));
    assert_eq!(leave_free(100 << 10), (100, false, 0));
}

#[test]
fn spare_files_free_space_for_a_write_over_a_quota() {
    let disk = SimDisk::default();
    let mut journal = after_a_burst(&disk);
    disk.set_quota(Some(disk.used_bytes()));
    let checkpoint = Op::Checkpoint {
        key: test_key(1),
        index: 1,
        term: 1,
        conf: Vec::new().into(),
        machine: vec![1; 20_000].into(),
    };
    journal.write(&Batch { id: BatchId(0), ops: vec![checkpoint] }).expect("there is room");
    assert_eq!(named(&disk, "spare").len(), 0);
}

#[test]
fn a_busy_journal_frees_one_piece_of_its_surplus_for_each_grant() {
    let disk = SimDisk::default();
    let mut journal = with_a_surplus(&disk);
    for files in (0..named(&disk, "spare").len()).rev() {
        journal.grant(0);
        while holdfast_journal::filesystem_conformance::run_task(&mut journal) {}
        assert_eq!(named(&disk, "spare").len(), files.max(4));
    }
}

#[test]
fn a_new_backlog_fills_the_surplus_before_the_disk() {
    let disk = SimDisk::default();
    let mut journal = with_a_surplus(&disk);
    let used = disk.used_bytes();
    for index in 1..=30 {
        let entry = Op::Entry { key: test_key(3), index, term: 1, payload: vec![7; 3_000].into() };
        journal.write(&Batch { id: BatchId(0), ops: vec![entry] }).expect("write");
    }
    assert!(disk.used_bytes() <= used);
}

#[test]
fn a_surplus_goes_at_once_when_space_is_short() {
    let disk = SimDisk::default();
    let mut journal = with_a_surplus(&disk);
    disk.set_capacity(Some(disk.used_bytes() + (100 << 10)));
    idle(&mut journal, 1);
    assert_eq!(named(&disk, "spare").len(), 0);
}
