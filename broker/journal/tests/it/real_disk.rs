//! The journal on a real file system.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{check_all, check_full_disk, check_holds, run_task, test_key};
use holdfast_journal::{Batch, BatchId, FileSystem, Journal, JournalConfig, Op, RealFileSystem};
use holdfast_support::skip;
use std::cell::RefCell;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::time::{Duration, Instant};

#[test]
fn the_real_file_system_passes_the_conformance_checks() {
    let roots = RefCell::new(Vec::new());
    let blank = || {
        let root = tempfile::tempdir().expect("a temporary directory");
        let fs = RealFileSystem::new(root.path()).expect("a file system");
        roots.borrow_mut().push(root);
        fs
    };
    check_all(blank);
    check_holds(blank);
}

/// A file system in memory. It is unmounted when the value is dropped.
struct Mounted(tempfile::TempDir);

impl Mounted {
    /// Returns `None` if this user may not mount file systems.
    fn new(options: &str) -> Option<Self> {
        let root = tempfile::tempdir().expect("a temporary directory");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", options, "tmpfs"]).arg(root.path()).output();
        mounted.is_ok_and(|output| output.status.success()).then_some(Self(root))
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(self.0.path()).status();
    }
}

#[test]
fn a_full_disk_spends_the_reserve_and_loses_no_entry() {
    let Some(disk) = Mounted::new("size=3m") else {
        skip("the right to mount a file system");
        return;
    };
    check_full_disk(&RealFileSystem::new(disk.0.path()).expect("a file system"));
}

#[test]
fn only_a_file_with_allocated_blocks_counts_as_a_reserve() {
    const SIZE: u64 = (2 << 20) + 4096;
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    fs.reserve("reserve", SIZE).expect("room");
    let found = std::fs::metadata(root.path().join("reserve")).expect("the file");
    assert!(found.len() == SIZE && found.blocks() * 512 >= SIZE, "{found:?}");
    assert!(fs.is_reserved("reserve", SIZE) && !fs.is_reserved("reserve", SIZE + 1) && !fs.is_reserved("other", SIZE));
    let sparse = std::fs::File::create(root.path().join("sparse")).expect("create");
    sparse.set_len(SIZE).expect("extend");
    assert!(!fs.is_reserved("sparse", SIZE), "as earlier versions left it where nothing can be reserved");
}

/// Runs tests of this file in another process. strace changes the results of `fallocate` in it as `injection` says.
fn with_fallocate(injection: &str, tests: &[&str]) {
    let probe = Command::new("strace").args(["-f", "-o", "/dev/null", "-e", "trace=fallocate", "true"]).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        skip("strace, allowed to trace");
        return;
    }
    let output = Command::new("strace")
        .args(["-f", "-o", "/dev/null", "-e", "trace=fallocate", "-e", &format!("inject=fallocate:{injection}")])
        .arg(std::env::current_exe().expect("this program"))
        .arg("--exact")
        .args(tests.iter().map(|test| format!("real_disk::{test}")))
        .output()
        .expect("strace starts");
    let told = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{told}\n{}", String::from_utf8_lossy(&output.stderr));
    assert!(told.contains(&format!("{} passed", tests.len())), "{told}");
}

#[test]
fn the_journal_reserves_space_without_fallocate() {
    let tests = [
        "only_a_file_with_allocated_blocks_counts_as_a_reserve",
        "the_real_file_system_passes_the_conformance_checks",
        "a_full_disk_spends_the_reserve_and_loses_no_entry",
    ];
    with_fallocate("error=EOPNOTSUPP", &tests);
}

#[test]
fn a_fallocate_that_allocates_nothing_is_noticed() {
    with_fallocate("retval=0", &["only_a_file_with_allocated_blocks_counts_as_a_reserve"]);
}

/// Copies of queues wait for disk space, and learn of it from these reports.
#[test]
fn free_space_is_reported_for_every_new_segment() {
    let Some(disk) = Mounted::new("size=64m") else {
        skip("the right to mount a file system");
        return;
    };
    let segment_bytes = 64 << 10;
    let config = JournalConfig { segment_bytes, low_space_bytes: 16 * segment_bytes, ..JournalConfig::default() };
    let (mut journal, _) =
        Journal::open(RealFileSystem::new(disk.0.path()).expect("a file system"), config).expect("open");
    let mut told = Vec::new();
    for index in 1..=40 {
        let op = Op::Entry { key: test_key(1), index, term: 1, payload: Bytes::from(vec![7; 20_000]) };
        journal.write(&Batch { id: BatchId(index), ops: vec![op] }).expect("write");
        run_task(&mut journal);
        told.extend(
            journal
                .maintenance_report()
                .expect("maintenance")
                .and_then(|maintenance| maintenance.space)
                .map(|space| space.free_bytes),
        );
    }
    assert!(told.len() > 5 && told.is_sorted_by(|before, after| before - after < 2 * segment_bytes), "{told:?}");
}

/// To see the measured rate: `cargo test -p holdfast-journal --release -- --ignored --nocapture`.
#[test]
#[ignore = "measures; run it in a release build"]
fn measures_small_entries_per_second() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    let (mut journal, _) = Journal::open(fs, JournalConfig::default()).expect("open");
    let payload = Bytes::from(vec![7; 1024]);
    let started = Instant::now();
    let batches = 2_000;
    for batch in 0..batches {
        let ops = (1..=100)
            .map(|entry| Op::Entry { key: test_key(1), index: batch * 100 + entry, term: 1, payload: payload.clone() })
            .collect();
        journal.write(&Batch { id: BatchId(batch), ops }).expect("write");
    }
    let spent: Duration = started.elapsed();
    println!("{:.0} entries/s, syncs included", (batches * 100) as f64 / spent.as_secs_f64());
}
