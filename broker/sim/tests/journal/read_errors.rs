//! A disk with read errors (EIO), for a moment or for good.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{Batch, BatchId, FileSystem, Journal, JournalError, Op, Recovered};
use holdfast_sim::disk::SimDisk;

use crate::damage::{edited, filled, newest, scene};
use crate::model::recovered_equals;

fn open(disk: &SimDisk, nonce: u64) -> Recovered {
    disk.open_journal(small_config(nonce)).expect("a damaged journal opens").1
}

/// A torn write leaves sectors that can be read. An unreadable end of the log may hold confirmed records, and must not
/// be truncated.
#[test]
fn an_unreadable_log_end_is_not_a_torn_tail() {
    let scene = scene(6);
    let file = newest(&scene.disk);
    for from in 1..=6 {
        let disk = edited(&scene.disk, "", |_| {});
        disk.make_unreadable(&file, scene.starts[from] as u64);
        let recovered = open(&disk, 2);
        let accused = recovered.groups.iter().filter(|group| group.corruption.as_ref().is_some_and(|it| it.unknown));
        assert_eq!((recovered.forgetful, accused.count()), (true, 3), "everything from batch {} on", from + 1);
    }
}

/// If a start was interrupted, the new segment may lack its copy of the last batch. Only the old segment has that
/// batch.
#[test]
fn an_unreadable_log_end_is_not_dropped_after_an_unfinished_start() {
    let scene = scene(6);
    let file = newest(&scene.disk);
    let mut deaths = 0;
    for calls in 0.. {
        let disk = edited(&scene.disk, "", |_| {});
        disk.die_after(calls);
        let died = Journal::open(disk.clone(), small_config(2)).map(drop).is_err();
        disk.process_crash();
        disk.make_unreadable(&file, scene.starts[5] as u64);
        let (journal, recovered) = disk.open_journal(small_config(3)).expect("a damaged journal opens");
        let is_whole = recovered_equals(&recovered, &scene.after, &journal.reader()).is_ok();
        assert!(is_whole || recovered.forgetful, "after {calls} calls: {:?}", recovered.findings);
        if !died {
            break;
        }
        deaths += 1;
    }
    assert!(deaths > 5, "{deaths} deaths");
}

#[test]
fn an_unreadable_newest_segment_does_not_count_as_unused() {
    let (disk, journal) = filled(3);
    drop(journal);
    disk.make_unreadable(&newest(&disk), 0);
    let recovered = open(&disk, 2);
    assert!(recovered.forgetful);
    assert!(recovered.groups.iter().all(|group| group.corruption.as_ref().is_some_and(|it| it.unknown)));
    assert!(disk.list().expect("list").iter().any(|name| name.ends_with(".log.unread")), "it is kept");
    // At the next start, the groups are still marked as damaged.
    let again = open(&disk, 3);
    assert!(again.groups.iter().all(|group| group.corruption.as_ref().is_some_and(|it| it.unknown)));
}

/// Regression: all reads failed for a moment after a node restart, and the journal deleted the end of the log.
#[test]
fn a_disk_that_fails_all_reads_for_a_moment_loses_nothing() {
    let scene = scene(6);
    let identity = Batch { id: BatchId(7), ops: vec![Op::Identity(Bytes::from_static(b"me"))] };
    for is_member in [false, true] {
        let disk = edited(&scene.disk, "", |_| {});
        let mut expected = scene.after.clone();
        if is_member {
            let (mut journal, _) = Journal::open(disk.clone(), small_config(2)).expect("open");
            journal.write(&identity).expect("write");
            identity.ops.iter().for_each(|op| expected.apply(op));
        }
        disk.fail_reads(u64::MAX);
        let error = Journal::open(disk.clone(), small_config(3)).map(drop).expect_err("nothing can be read");
        assert!(matches!(error, JournalError::Unreadable { .. }), "{error}");
        disk.process_crash();
        let (journal, recovered) = Journal::open(disk, small_config(4)).expect("open");
        assert_eq!(recovered_equals(&recovered, &expected, &journal.reader()), Ok(()));
    }
}

fn oldest(disk: &SimDisk) -> String {
    disk.list().expect("list").into_iter().find(|name| name.starts_with("segment")).expect("a segment")
}

/// Three segments, a checkpoint and both copies of an identity.
fn with_every_kind_of_file() -> SimDisk {
    let (disk, mut journal) = filled(3);
    let key = test_key(0);
    let checkpoint = Op::Checkpoint { key, index: 1, term: 1, conf: Bytes::new(), machine: Bytes::from_static(b"m") };
    let ops = vec![Op::Identity(Bytes::from_static(b"me")), checkpoint];
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
    drop(journal);
    let files = disk.list().expect("list");
    assert_eq!(files.len(), 6, "{files:?}");
    disk
}

/// Each file in turn, of every kind, is unreadable at one start.
#[test]
fn a_file_that_is_unreadable_for_a_moment_is_whole_afterwards() {
    let disk = with_every_kind_of_file();
    for name in disk.list().expect("list") {
        let disk = edited(&disk, "", |_| {});
        disk.make_unreadable(&name, 0);
        let before = disk.list().expect("list");
        let refused = Journal::open(disk.clone(), small_config(2)).map(drop);
        assert!(refused.as_ref().is_err_and(|error| error.to_string().contains(&name)), "{name}: {refused:?}");
        let after = disk.list().expect("list");
        assert!(before.iter().all(|name| after.contains(name)), "{after:?}");
        disk.make_readable(&name);
        let recovered = open(&disk, 4);
        assert_eq!((recovered.findings.as_slice(), recovered.forgetful), (&[][..], false), "{name}");
        assert!(recovered.groups.iter().all(|group| group.corruption.is_none()), "{name}");
    }
}

fn is_refused(disk: &SimDisk) -> bool {
    match Journal::open(disk.clone(), small_config(2)) {
        Ok(_) => false,
        Err(JournalError::Unreadable { .. }) => true,
        Err(error) => panic!("{error}"),
    }
}

/// Three failed starts are not enough: they may take only seconds, while a network volume may need minutes to recover.
#[test]
fn a_file_counts_as_lost_after_seven_failed_starts_in_a_row() {
    let disk = with_every_kind_of_file();
    let segments: Vec<String> =
        disk.list().expect("list").into_iter().filter(|name| name.starts_with("segment")).collect();
    // Each start fails because of another file, so no file fails seven times in a row.
    for name in segments.iter().cycle().take(39) {
        disk.make_unreadable(name, 0);
        assert!(is_refused(&disk), "{name}");
        disk.make_readable(name);
    }
    disk.make_unreadable(&segments[0], 0);
    let marks = || disk.list().expect("list").into_iter().filter(|name| name.contains(".eio")).count();
    for start in 1..=6 {
        assert!(is_refused(&disk), "start {start}");
        assert_eq!(marks(), start, "those of other files are gone");
    }
    assert!(!is_refused(&disk));
    disk.make_readable(&segments[0]);
    assert!(!is_refused(&disk));
    assert_eq!(marks(), 0);
}

/// Regression: the broker asked for an empty volume, although the identity was readable again a minute later.
#[test]
fn an_unreadable_identity_never_counts_as_damaged() {
    let disk = with_every_kind_of_file();
    let copies = ["identity-1", "identity-2"];
    copies.iter().for_each(|copy| disk.make_unreadable(copy, 0));
    assert!((0..20).all(|_| is_refused(&disk)));
    copies.iter().for_each(|copy| disk.make_readable(copy));
    let (_, recovered) = Journal::open(disk, small_config(2)).expect("it is whole");
    assert_eq!((recovered.identity.as_deref(), recovered.findings), (Some(&b"me"[..]), vec![]));
}

/// Regression: the broker asked for an empty volume, although the log was readable again a minute later.
#[test]
fn an_unreadable_log_never_counts_as_missing() {
    let disk = with_every_kind_of_file();
    let files = disk.list().expect("list");
    let segments: Vec<&String> = files.iter().filter(|name| name.starts_with("segment")).collect();
    segments.iter().for_each(|name| disk.make_unreadable(name, 0));
    let refused = disk.open_journal(small_config(2)).map(drop);
    assert!(matches!(refused, Err(JournalError::Unreadable { .. })), "after many starts: {refused:?}");
    segments.iter().for_each(|name| disk.make_readable(name));
    let (_, recovered) = Journal::open(disk, small_config(2)).expect("it is whole");
    assert_eq!((recovered.findings, recovered.forgetful), (vec![], false));
}

/// Regression: a start continued without an unreadable file, but was killed before it renamed the file. The next start
/// deleted it.
#[test]
fn a_file_that_counts_as_lost_is_kept_despite_crashes() {
    for file in [oldest, newest] {
        is_kept_whenever_the_process_dies(file);
    }
}

fn is_kept_whenever_the_process_dies(file: fn(&SimDisk) -> String) {
    let mut deaths = 0;
    for calls in 0.. {
        let disk = with_every_kind_of_file();
        disk.make_unreadable(&file(&disk), 0);
        let died = loop {
            disk.die_after(calls);
            let opened = Journal::open(disk.clone(), small_config(2)).map(drop);
            disk.process_crash();
            match opened {
                Err(JournalError::Unreadable { .. }) => {}
                opened => break opened.is_err(),
            }
        };
        assert!(open(&disk, 3).forgetful);
        let files = disk.list().expect("list");
        assert!(files.iter().any(|name| name.ends_with(".log.unread")), "after {calls} calls: {files:?}");
        if !died {
            break;
        }
        deaths += 1;
    }
    assert!(deaths > 15, "{deaths} deaths");
}

/// Regression: the next write recorded that the unreadable segment had no live records, and the segment was deleted.
#[test]
fn an_older_segment_that_counts_as_lost_is_kept() {
    let disk = with_every_kind_of_file();
    let oldest = oldest(&disk);
    disk.make_unreadable(&oldest, 0);
    let (mut journal, recovered) = disk.open_journal(small_config(2)).expect("it goes on without the segment");
    assert!(recovered.forgetful);
    journal.maintenance_report().expect("maintenance");
    while run_task(&mut journal) {}
    let files = disk.list().expect("list");
    assert!(files.contains(&format!("{oldest}.unread")), "{files:?}");
}

/// Regression: the readable part of a segment had no live records, and so the whole segment was deleted.
#[test]
fn a_partly_readable_segment_is_kept_when_nothing_needs_it() {
    let disk = with_every_kind_of_file();
    let oldest = oldest(&disk);
    disk.make_unreadable(&oldest, 8 << 10);
    let (mut journal, recovered) = disk.open_journal(small_config(2)).expect("it goes on with the rest");
    assert!(recovered.groups.iter().any(|group| group.corruption.is_some()));
    while run_task(&mut journal) {}
    assert!(disk.list().expect("list").contains(&oldest), "what can be read of it may be needed");
    let destroyed = recovered.groups.iter().map(|group| Op::Destroy { key: group.key });
    let ops = destroyed.chain([Op::Identity(Bytes::from_static(b"me"))]).collect();
    journal.write(&Batch { id: BatchId(0), ops }).expect("write");
    journal.maintenance_report().expect("maintenance");
    while run_task(&mut journal) {}
    let files = disk.list().expect("list");
    assert!(files.contains(&format!("{oldest}.unread")) && !files.contains(&oldest), "{files:?}");
    let told = journal.maintenance_report().expect("maintenance").unwrap_or_default().findings;
    assert!(matches!(&told[..], [finding] if finding.what.contains("kept as")), "{told:?}");
    drop(journal);
    assert_eq!(open(&disk, 4).findings, []);
}

/// The newest checkpoint is damaged. The older one is useless, because the log no longer has the entries after it. So a
/// start does not wait until the file of the older one can be read.
#[test]
fn an_unreadable_outdated_checkpoint_does_not_prevent_a_start() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let key = test_key(1);
    let mut write = |ops: Vec<Op>| {
        let at = journal.used_bytes() as usize;
        journal.write(&Batch { id: BatchId(0), ops }).expect("write");
        at
    };
    let checkpoint =
        |index| Op::Checkpoint { key, index, term: 1, conf: Bytes::new(), machine: Bytes::from_static(b"m") };
    write((1..=9).map(|index| Op::Entry { key, index, term: 1, payload: Bytes::new() }).collect());
    write(vec![checkpoint(5)]);
    let older = disk.list().expect("list").into_iter().find(|name| name.starts_with("checkpoint")).expect("a file");
    let damaged = write(vec![checkpoint(9)]);
    write(vec![Op::Compact { key, above: 0, up_to: 9, live: Vec::new() }]);
    write(vec![Op::HardState { key, term: 2, vote: 1, commit: 9 }]);
    // Damage the first record of the batch.
    let disk = edited(&disk, &newest(&disk), |bytes| bytes[damaged + 48 + 72 + 56] ^= 1);
    for is_readable in [true, false] {
        let disk = edited(&disk, "", |_| {});
        if !is_readable {
            disk.make_unreadable(&older, 0);
        }
        let (_, recovered) = Journal::open(disk, small_config(3)).expect("nothing is to be waited for");
        assert!(recovered.groups[0].corruption.as_ref().is_some_and(|found| found.checkpoint));
    }
}
