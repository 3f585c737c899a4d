//! The state of a group can take a quarter of a small member's memory, so the journal must not copy it.

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{small_config, test_key};
use holdfast_journal::{Batch, BatchId, Journal, Op, RealFileSystem};

#[test]
fn a_large_state_is_stored_without_a_copy_and_reads_back() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let fs = RealFileSystem::new(root.path()).expect("a file system");
    let (mut journal, _) = Journal::open(fs.clone(), small_config(1)).expect("open");
    let conf = Bytes::from_static(b"voters");
    let machine: Bytes = (0..1_000_000u32).flat_map(u32::to_le_bytes).collect();
    let ops =
        vec![Op::Checkpoint { key: test_key(1), index: 0, term: 0, conf: conf.clone(), machine: machine.clone() }];

    let allocated = allocation_counter::measure(|| {
        journal.write(&Batch { id: BatchId(0), ops }).expect("write");
    });
    assert!(allocated.bytes_max < machine.len() as u64 / 2, "{allocated:?}");

    drop(journal);
    let (_, recovered) = Journal::open(fs, small_config(3)).expect("open again");
    let stored = recovered.groups[0].checkpoint.as_ref().expect("a checkpoint");
    assert!(stored.conf == conf && stored.machine == machine);
}
