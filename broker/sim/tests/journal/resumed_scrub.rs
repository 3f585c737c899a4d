//! A scrub that restarts interrupt.

use std::collections::BTreeSet;

use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{Batch, BatchId, FileSystem, Journal, Op, StoredFile};
use holdfast_sim::disk::SimDisk;
use holdfast_sim::rng::Rng;

const PROGRESS: &str = "scrub-progress";
const SEGMENTS: usize = 8;

/// A journal that has begun a scrub. Each sealed segment is damaged, so that the findings tell which were read. Each
/// group has a checkpoint file.
fn scrubbing() -> (SimDisk, Journal<SimDisk>) {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    for group in 0..=SEGMENTS {
        let key = test_key(group as u64);
        let ops = vec![
            Op::Entry { key, index: 1, term: 1, payload: vec![7; 14_000].into() },
            Op::Checkpoint { key, index: 1, term: 1, conf: vec![1].into(), machine: vec![1].into() },
        ];
        let at = journal.write(&Batch { id: BatchId(0), ops }).expect("write").records[0].location;
        if group < SEGMENTS {
            let segment = disk.open(&format!("segment-{:010}.log", at.segment)).expect("open");
            segment.write_at(u64::from(at.offset + at.len), &[0]).and_then(|()| segment.sync_data()).expect("write");
        }
        while run_task(&mut journal) {}
    }
    journal.begin_scrub();
    (disk, journal)
}

/// Reads this many files, and returns the damaged ones.
fn scrub(journal: &mut Journal<SimDisk>, files: usize) -> BTreeSet<String> {
    for _ in 0..files {
        journal.grant(1 << 20);
        while run_task(journal) {}
    }
    journal
        .maintenance_report()
        .expect("maintenance")
        .unwrap_or_default()
        .findings
        .into_iter()
        .map(|finding| finding.file)
        .collect()
}

fn restarted(disk: &SimDisk) -> Journal<SimDisk> {
    let (mut journal, recovered) = Journal::open(disk.clone(), small_config(3)).expect("open");
    assert_eq!(recovered.findings, []);
    journal.resume_scrub();
    journal
}

#[test]
fn a_scrub_ends_although_the_member_restarts_after_every_second_file() {
    let (disk, mut journal) = scrubbing();
    let (mut found, mut restarts) = (BTreeSet::new(), 0);
    while journal.is_scrubbing() {
        found.extend(scrub(&mut journal, 2));
        while run_task(&mut journal) {}
        disk.process_crash();
        journal = restarted(&disk);
        restarts += 1;
        assert!(restarts < 100, "the scrub makes no progress");
    }
    assert_eq!((found.len(), restarts), (SEGMENTS, 2 * SEGMENTS + 1), "each start reads one file again");
}

#[test]
fn lost_or_damaged_progress_skips_no_segment() {
    for seed in 0..40 {
        let (disk, mut journal) = scrubbing();
        let mut found = scrub(&mut journal, 3);
        match seed {
            0..20 => disk.open(PROGRESS).and_then(|file| file.write_at(seed, &[6])).expect("write"),
            20 => disk.make_unreadable(PROGRESS, 0),
            _ => disk.power_loss(&mut Rng::new(seed)),
        }
        let mut journal = restarted(&disk);
        journal.begin_scrub();
        found.extend(scrub(&mut journal, 100));
        assert_eq!(found.len(), SEGMENTS, "seed {seed}");
    }
}

#[test]
fn a_scrub_needs_no_free_space_and_its_progress_is_in_no_hold() {
    let (disk, mut journal) = scrubbing();
    disk.set_capacity(Some(disk.used_bytes()));
    assert_eq!(scrub(&mut journal, 3).len(), 3);
    disk.set_capacity(None);
    assert_eq!(scrub(&mut journal, 1).len(), 1);
    let (hold, _) = journal.hold("backup").expect("a hold");
    assert!(disk.open(PROGRESS).is_ok() && hold.open(PROGRESS).is_err());
}
