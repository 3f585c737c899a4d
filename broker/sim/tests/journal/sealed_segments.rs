//! Sealed segments: a start relies on their footers, and a scrub finds later damage.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, EntryReader, FileSystem, InspectionDepth, Journal, JournalError, MaintenanceReport, Op, Recovered,
    StoredFile, inspect,
};
use holdfast_sim::disk::SimDisk;

use crate::damage::{batch, edited, filled, newest};

/// A disk with some sealed segments, all with footers, and its journal.
fn sealed_disk() -> (SimDisk, Journal<SimDisk>) {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let mut number = 0;
    while journal.segment_count() < 5 {
        number += 1;
        journal.write(&batch(number)).expect("write");
        while run_task(&mut journal) {}
    }
    (disk, journal)
}

fn segments(disk: &SimDisk) -> Vec<String> {
    disk.list().expect("list").into_iter().filter(|name| name.starts_with("segment")).collect()
}

fn open(disk: &SimDisk) -> (Journal<SimDisk>, Recovered) {
    Journal::open(disk.clone(), small_config(2)).expect("open")
}

/// The entries without their locations, which differ from start to start.
fn content(recovered: &Recovered, journal: &Journal<SimDisk>) -> Vec<(u64, u64, u64, Bytes)> {
    let reader = journal.reader();
    let entries = recovered.groups.iter().flat_map(|group| group.entries.iter().map(|entry| (group.key.group, *entry)));
    entries.map(|(group, e)| (group, e.index, e.term, reader.read(e.location).expect("an entry"))).collect()
}

fn where_is(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes.windows(needle.len()).position(|window| window == needle)
}

#[test]
fn a_start_finds_the_same_with_and_without_footers() {
    let (disk, journal) = sealed_disk();
    drop(journal);
    let (journal, with) = open(&edited(&disk, "", |_| {}));
    assert_eq!(with.findings, []);
    let expected = content(&with, &journal);
    let copy = disk.clone();
    for name in segments(&disk) {
        let without = edited(&copy, &name, |bytes| {
            if let Some(at) = where_is(bytes, b"HFFOOTER") {
                bytes[at + 70] ^= 1;
            }
        });
        let (journal, recovered) = open(&without);
        assert_eq!((recovered.findings.clone(), content(&recovered, &journal)), (vec![], expected.clone()), "{name}");
    }
}

#[test]
fn a_start_does_not_read_the_bodies_of_sealed_segments() {
    let (disk, journal) = sealed_disk();
    drop(journal);
    let names = segments(&disk);
    let oldest = &names[0];
    let damaged = edited(&disk, oldest, |bytes| {
        let at = where_is(bytes, b"group 1, entry 3").expect("a payload");
        bytes[at] ^= 1;
    });
    let (mut journal, recovered) = open(&damaged);
    assert!(recovered.groups.iter().all(|group| group.corruption.is_none()));
    let group = recovered.groups.iter().find(|group| group.key == test_key(1)).expect("the group");
    let entry = group.entries.iter().find(|entry| entry.index == 3).expect("the entry");
    assert!(journal.reader().read(entry.location).is_err(), "whoever reads it is told");
    // A scrub finds the damage and reports its group.
    let maintenance = scrubbed(&mut journal);
    assert_eq!(
        maintenance.damaged.iter().map(|damage| (damage.key, damage.index)).collect::<Vec<_>>(),
        [(test_key(1), 3)]
    );
    assert!(maintenance.findings.iter().any(|finding| finding.file == *oldest));
}

/// Checks all sealed segments and checkpoints. Returns everything that the scrub reports.
fn scrubbed(journal: &mut Journal<SimDisk>) -> MaintenanceReport {
    while run_task(journal) {}
    journal.begin_scrub();
    let mut all = MaintenanceReport::default();
    for _ in 0..1_000 {
        if !journal.is_scrubbing() {
            return all;
        }
        journal.grant(1 << 20);
        run_task(journal);
        if let Some(maintenance) = journal.maintenance_report().expect("maintenance") {
            all.damaged.extend(maintenance.damaged);
            all.findings.extend(maintenance.findings);
            all.lost_checkpoints.extend(maintenance.lost_checkpoints);
        }
    }
    panic!("the scrub does not end");
}

/// Regression: the journal took its own record for a group, and the scrub never got past it.
#[test]
fn a_scrub_ends_after_a_start_with_a_damaged_record_of_removed_segments() {
    let (disk, mut journal) = filled(3);
    let ops = (0..3).map(|group| Op::Destroy { key: test_key(group) }).collect();
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
    // The first of these batches removes the old segments. The others prove that it was durable.
    let [.., end] = [1, 2, 3].map(|number| journal.write(&batch(number)).expect("write").records[0].location.offset);
    let file = newest(&disk);
    let mut reported = 0;
    for at in (0..end as usize).step_by(16) {
        let damaged = edited(&disk, &file, |bytes| bytes[at] ^= 1);
        let Ok((mut journal, recovered)) = Journal::open(damaged, small_config(2)) else { continue };
        scrubbed(&mut journal);
        reported += recovered.findings.iter().filter(|it| it.what.contains("the record of removed segments")).count();
    }
    assert!(reported > 0, "no changed byte was in that record");
}

#[test]
fn a_scrub_finds_any_changed_byte_in_a_sealed_segment() {
    let (disk, mut journal) = sealed_disk();
    assert_eq!(scrubbed(&mut journal), MaintenanceReport::default());
    let name = segments(&disk)[1].clone();
    let file = disk.open(&name).expect("open");
    let len = file.len().expect("len");
    for at in (0..len).step_by(37) {
        let mut byte = [0];
        file.read_at(at, &mut byte).expect("read");
        file.write_at(at, &[byte[0] ^ 8]).expect("write");
        let maintenance = scrubbed(&mut journal);
        assert_eq!(maintenance.findings.len(), 1, "byte {at} of {len}");
        assert_eq!(maintenance.findings[0].file, name);
        file.write_at(at, &byte).expect("write");
    }
}

#[test]
fn a_scrub_finds_any_changed_byte_in_a_checkpoint() {
    let (disk, mut journal) = sealed_disk();
    let key = test_key(1);
    let checkpoint = |machine_bytes: usize| {
        let machine = Bytes::from(vec![5; machine_bytes]);
        let hard_state = Op::HardState { key, term: 9, vote: 1, commit: 3 };
        let ops = vec![hard_state, Op::Checkpoint { key, index: 3, term: 1, conf: Bytes::new(), machine }];
        Batch { id: BatchId(0), ops }
    };
    // The scrub reads the first checkpoint in one piece, and the second one in three.
    for (machine_bytes, step) in [(3_000, 13), ((2 << 20) + 500, 300_007)] {
        journal.write(&checkpoint(machine_bytes)).expect("write");
        assert_eq!(scrubbed(&mut journal), MaintenanceReport::default());
        let names = disk.list().expect("list").into_iter().filter(|name| name.starts_with("checkpoint"));
        let [name] = &names.collect::<Vec<_>>()[..] else { panic!("one checkpoint") };
        let file = disk.open(name).expect("open");
        let len = file.len().expect("len");
        for at in (0..len).step_by(step).chain([len - 1]) {
            let mut byte = [0];
            file.read_at(at, &mut byte).expect("read");
            file.write_at(at, &[byte[0] ^ 8]).expect("write");
            let maintenance = scrubbed(&mut journal);
            assert_eq!(maintenance.lost_checkpoints, [key], "byte {at} of {len}");
            assert_eq!(maintenance.findings.iter().map(|finding| &finding.file).collect::<Vec<_>>(), [name]);
            file.write_at(at, &byte).expect("write");
        }
        disk.remove(name).expect("remove");
        assert_eq!(scrubbed(&mut journal).lost_checkpoints, [key], "it is missing");
    }
}

#[test]
fn a_footer_that_found_no_space_is_written_later() {
    let (disk, mut journal) = filled(2);
    journal.maintenance_report().expect("maintenance");
    disk.set_capacity(Some(0));
    while run_task(&mut journal) {}
    let has_footer = || {
        let file = disk.open(&segments(&disk)[0]).expect("open");
        let mut bytes = vec![0; file.len().expect("len") as usize];
        file.read_at(0, &mut bytes).expect("read");
        where_is(&bytes, b"HFFOOTER").is_some()
    };
    assert!(!has_footer(), "there is no room for it");
    disk.set_capacity(None);
    journal.maintenance_report().expect("maintenance");
    assert!(journal.has_work());
    while run_task(&mut journal) {}
    assert!(has_footer());
}

#[test]
fn damage_to_unneeded_records_marks_no_group_as_damaged() {
    let (disk, mut journal) = sealed_disk();
    let key = test_key(1);
    let ops = vec![
        Op::HardState { key, term: 9, vote: 1, commit: 3 },
        Op::Checkpoint { key, index: 3, term: 1, conf: Bytes::new(), machine: Bytes::new() },
        Op::Compact { key, above: 0, up_to: 3, live: vec![] },
    ];
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
    let file = disk.open(&segments(&disk)[0]).expect("open");
    let mut bytes = vec![0; file.len().expect("len") as usize];
    file.read_at(0, &mut bytes).expect("read");
    let at = where_is(&bytes, b"group 1, entry 3").expect("a payload");
    file.write_at(at as u64, b"G").expect("write");
    let maintenance = scrubbed(&mut journal);
    assert_eq!((maintenance.damaged.len(), maintenance.findings.len()), (0, 1));
}

#[test]
fn the_loss_of_the_newest_segment_is_noticed() {
    let (disk, journal) = sealed_disk();
    drop(journal);
    let copy = edited(&disk, "", |_| {});
    copy.remove(segments(&disk).last().expect("a segment")).expect("remove");
    copy.sync_dir().expect("sync");
    let (_, recovered) = open(&copy);
    assert!(recovered.groups.iter().all(|group| group.corruption.is_some()));
    assert!(recovered.findings.iter().any(|finding| finding.what.contains("missing")), "{:?}", recovered.findings);
}

/// Regression: the header of an unused newest segment was damaged, and a start ignored that segment. The segment before
/// it then seemed to lack its successor, and every replica was marked as damaged.
#[test]
fn damage_to_an_unused_newest_segment_marks_no_group_as_damaged() {
    let (disk, journal) = sealed_disk();
    drop(journal);
    let (mut journal, expected) = open(&disk);
    // Let the idle journal end with an empty batch. A start copies any other last batch to the newest segment, which
    // must stay unused here.
    (0..20).for_each(|_| drop(journal.maintenance_report().expect("maintenance")));
    drop(journal);
    let (mut journal, _) = Journal::open(disk.clone(), small_config(3)).expect("open");
    // On this copy, the last full segment has no footer yet.
    let stopped_at_once = edited(&disk, "", |_| {});
    while run_task(&mut journal) {}
    drop(journal);
    let newest = segments(&disk).pop().expect("a segment");
    for (disk, at) in [&disk, &stopped_at_once].into_iter().flat_map(|disk| [0, 9, 30, 60].map(|at| (disk, at))) {
        let damaged = edited(disk, &newest, |bytes| {
            assert!(bytes[512..].iter().all(|byte| *byte == 0), "it has a header only");
            bytes[at] ^= 1;
        });
        let (_, recovered) = open(&damaged);
        assert!(
            !recovered.forgetful && recovered.groups.len() == expected.groups.len(),
            "byte {at}: {:?}",
            recovered.findings
        );
        assert!(recovered.groups.iter().all(|group| group.corruption.is_none()), "byte {at}: {:?}", recovered.findings);
        assert!(recovered.findings.iter().any(|finding| finding.file == newest), "it is told");
    }
}

/// Regression: a start had copied the last batch to the next segment. Later the group was deleted. The segment with the
/// copy was removed, together with the record of the deletion. The group then came back from the original batch.
#[test]
fn a_deleted_group_does_not_return_from_a_batch_written_twice() {
    let disk = SimDisk::default();
    let config = |nonce: u64| small_config(nonce * 2);
    let write = |journal: &mut Journal<SimDisk>, ops| {
        journal.write(&Batch { id: BatchId(0), ops }).expect("write");
        while run_task(journal) {}
    };
    let entry = |group, index| Op::Entry { key: test_key(group), index, term: 1, payload: vec![1; 900].into() };
    let (deleted, old) = (1, 2);
    let (mut journal, _) = Journal::open(disk.clone(), config(1)).expect("open");
    let mut last = 0;
    while journal.used_bytes() + 2_000 < config(1).segment_bytes {
        last += 1;
        write(&mut journal, vec![entry(deleted, last)]);
    }
    // These messages of another queue are never deleted, and so keep the second segment on disk.
    write(&mut journal, vec![entry(old, 1), entry(old, 2), entry(old, 3)]);
    assert_eq!(journal.segment_count(), 2);
    write(&mut journal, vec![entry(deleted, last + 1)]);
    drop(journal);
    for nonce in 2..4 {
        let (mut journal, recovered) = Journal::open(disk.clone(), config(nonce)).expect("open");
        assert_eq!(recovered.groups.len(), 2);
        while run_task(&mut journal) {}
    }
    let (mut journal, _) = Journal::open(disk.clone(), config(4)).expect("open");
    write(&mut journal, vec![Op::Destroy { key: test_key(deleted) }]);
    for group in 10..15 {
        (1..40).for_each(|index| write(&mut journal, vec![entry(group, index)]));
        write(&mut journal, vec![Op::Destroy { key: test_key(group) }]);
    }
    drop(journal);
    let found = inspect(&disk, InspectionDepth::EveryByte).expect("look");
    let keys: Vec<_> = found.groups.iter().map(|group| group.key).collect();
    assert_eq!((keys, found.is_damaged), (vec![test_key(old)], false), "{:?}", found.findings);
    // If a footer is damaged, a start reads every byte of that segment, as the inspection above does.
    let oldest = segments(&disk).remove(0);
    let without_footer = edited(&disk, &oldest, |bytes| {
        let at = where_is(bytes, b"HFFOOTER").expect("a footer");
        bytes[at + 70] ^= 1;
    });
    let (_, recovered) = open(&without_footer);
    assert_eq!(recovered.groups.iter().map(|group| group.key).collect::<Vec<_>>(), [test_key(old)]);
}

/// Regression: a batch header in a sealed segment was damaged. Starts only read the footer, but an inspection for a
/// forced recovery dropped the whole batch.
#[test]
fn a_damaged_batch_header_loses_nothing_that_the_footer_lists() {
    let (disk, journal) = sealed_disk();
    drop(journal);
    let rotten = |needle: &[u8], behind: usize| {
        edited(&disk, &segments(&disk)[0], |bytes| {
            let at = where_is(bytes, needle).expect("it is there");
            bytes[at + behind] ^= 1;
        })
    };
    let entries = |disk: &SimDisk, scrutiny| {
        let found = inspect(disk, scrutiny).expect("look");
        let entries =
            found.groups.iter().flat_map(|group| group.entries.iter().map(|entry| (group.key.group, entry.index)));
        (entries.collect::<Vec<_>>(), found.is_damaged, found.forgetful)
    };
    let (all, ..) = entries(&disk, InspectionDepth::AsAtStart);
    let damaged = rotten(b"HFBT", 8);
    assert_eq!(entries(&damaged, InspectionDepth::AsAtStart), (all.clone(), false, false));
    assert_eq!(entries(&damaged, InspectionDepth::EveryByte), (all.clone(), true, false));
    let (left, ..) = entries(&rotten(b"group 1, entry 3", 0), InspectionDepth::EveryByte);
    let lost: Vec<_> = all.iter().filter(|entry| !left.contains(entry)).collect();
    assert_eq!(lost, [&(1, 3)]);
}

/// Corrects the checksum of a segment's header or footer.
fn correct_checksum(bytes: &mut [u8]) {
    let crc = holdfast_checksum::crc32c_append(holdfast_checksum::crc32c(&bytes[..8]), &bytes[12..]);
    bytes[8..12].copy_from_slice(&crc.to_le_bytes());
}

#[test]
fn a_footer_with_fewer_records_than_it_announces_is_a_loss() {
    const RECORD_COUNT_AT: usize = 56;
    let (disk, _) = sealed_disk();
    let damaged = edited(&disk, &segments(&disk)[0], |bytes| {
        let at = where_is(bytes, b"HFFOOTER").expect("a footer");
        bytes[at + RECORD_COUNT_AT + 1] += 1;
        correct_checksum(&mut bytes[at..]);
    });
    let (_, recovered) = open(&damaged);
    assert!(recovered.forgetful && recovered.groups.iter().all(|group| group.corruption.is_some()));
}

#[test]
fn a_segment_of_a_later_format_stops_the_start_and_stays() {
    const VERSION_AT: usize = 16;
    const HEADER_BYTES: usize = 56;
    let (disk, _) = filled(1);
    let later = edited(&disk, &segments(&disk)[0], |bytes| {
        bytes[VERSION_AT] = 99;
        correct_checksum(&mut bytes[..HEADER_BYTES]);
    });
    let refused = Journal::open(later.clone(), small_config(2)).map(drop);
    assert!(matches!(refused, Err(JournalError::UnknownVersion { version: 99, .. })), "{refused:?}");
    assert_eq!(segments(&later), segments(&disk));
}
