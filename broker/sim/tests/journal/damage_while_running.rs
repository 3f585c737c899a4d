//! Garbage collection, scrubs and readers meet damage in sealed segments, some of which take several steps to read.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{recount, run_task, small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, EntryReader, FileSystem, Finding, InspectionDepth, Journal, JournalConfig, Location, Op, ReadError,
    StoredFile, inspect,
};
use holdfast_sim::disk::{SimDisk, SimFile};

const RECORD_HEADER_BYTES: u64 = 56;

#[derive(Clone, Copy)]
struct Shape {
    segment_bytes: u64,
    messages: u64,
    message_bytes: usize,
    /// The distance between live messages. The first message is live.
    live_step: usize,
}

/// Its bodies are moved to cold segments.
const DENSE: Shape = Shape { segment_bytes: 128 << 10, messages: 1_000, message_bytes: 1 << 10, live_step: 4 };
/// Its bodies are so few that they are moved to the open segment.
const SPARSE: Shape = Shape { live_step: 250, ..DENSE };

impl Shape {
    fn payload(self, index: u64) -> Bytes {
        index.to_le_bytes().repeat(self.message_bytes / 8).into()
    }

    fn config(self, nonce: u64) -> JournalConfig {
        JournalConfig { segment_bytes: self.segment_bytes, ..small_config(nonce) }
    }
}

struct Queue {
    shape: Shape,
    disk: SimDisk,
    journal: Journal<SimDisk>,
    places: BTreeMap<u64, Location>,
}

#[derive(Default)]
struct Reported {
    damaged: BTreeSet<u64>,
    findings: Vec<Finding>,
}

impl Queue {
    /// All full segments are sealed, and nothing was moved yet.
    fn new(shape: Shape) -> Self {
        let (disk, key, last) = (SimDisk::default(), test_key(1), shape.messages);
        let (mut journal, _) = Journal::open(disk.clone(), shape.config(1)).expect("open");
        let entries: Vec<Op> =
            (1..=last).map(|index| Op::Entry { key, index, term: 1, payload: shape.payload(index) }).collect();
        let mut all = Vec::new();
        for ops in entries.chunks(entries.len() / 100) {
            let written = journal.write(&Batch { id: BatchId(0), ops: ops.to_vec() }).expect("write");
            all.extend(written.records.iter().map(|record| (record.index, record.location)));
        }
        while run_task(&mut journal) {}
        let places: BTreeMap<u64, Location> = all.into_iter().step_by(shape.live_step).collect();
        let ops = vec![
            Op::HardState { key, term: 1, vote: 1, commit: last },
            Op::Checkpoint { key, index: last, term: 1, conf: Bytes::new(), machine: Bytes::new() },
            Op::Compact { key, above: 0, up_to: last, live: places.keys().copied().collect() },
        ];
        journal.write(&Batch { id: BatchId(0), ops }).expect("write");
        Self { shape, disk, journal, places }
    }

    fn maintain(&mut self) -> Reported {
        let mut reported = Reported::default();
        for _ in 0..300 {
            self.journal.grant(1 << 20);
            run_task(&mut self.journal);
            let report = self.journal.maintenance_report().expect("maintenance").unwrap_or_default();
            reported.damaged.extend(report.damaged.iter().map(|damage| damage.index));
            reported.findings.extend(report.findings);
            if let Some(moves) = report.moves {
                self.places.extend(moves.bodies.iter().map(|body| (body.index, body.to)));
                let ops = vec![Op::MovesTaken { id: moves.id }];
                self.journal.write(&Batch { id: BatchId(0), ops }).expect("write");
            }
        }
        recount(&self.journal);
        reported
    }

    fn segment_of(&self, index: u64) -> String {
        format!("segment-{:010}.log", self.places[&index].segment)
    }

    /// A second call undoes the damage.
    fn flip_body(&self, index: u64) {
        let file = self.disk.open(&self.segment_of(index)).expect("the body's segment");
        flip(&file, u64::from(self.places[&index].offset) + RECORD_HEADER_BYTES);
    }

    fn assert_a_start_finds_all(&self) {
        let (journal, mut recovered) = Journal::open(self.disk.copy(), self.shape.config(3)).expect("open");
        let group = recovered.groups.remove(0);
        assert_eq!(group.corruption, None);
        assert!(group.bodies.iter().map(|(index, _)| index).eq(self.places.keys()));
        for (index, place) in group.bodies {
            assert_eq!(journal.reader().read(place), Ok(self.shape.payload(index)), "body {index}");
        }
    }
}

fn flip(file: &SimFile, at: u64) {
    let mut byte = [0_u8];
    file.read_at(at, &mut byte).expect("read");
    file.write_at(at, &[byte[0] ^ 1]).expect("write");
}

#[test]
fn a_damaged_body_is_reported_and_neither_moved_nor_dropped() {
    for shape in [DENSE, SPARSE] {
        let mut queue = Queue::new(shape);
        let place = queue.places[&1];
        queue.flip_body(1);
        assert_eq!(queue.maintain().damaged, BTreeSet::from([1]));
        assert_eq!(queue.places[&1], place);
        assert!(queue.journal.usage().relocated_bytes > 0, "the others are moved");
        assert!(queue.maintain().damaged.is_empty(), "it is not tried for ever");
        queue.flip_body(1);
        queue.assert_a_start_finds_all();
    }
}

#[test]
fn a_segment_with_a_damaged_footer_keeps_its_bodies() {
    for shape in [DENSE, SPARSE] {
        let mut queue = Queue::new(shape);
        let place = queue.places[&1];
        let file = queue.disk.open(&queue.segment_of(1)).expect("open");
        flip(&file, file.len().expect("len") - 1);
        queue.maintain();
        assert_eq!(queue.places[&1], place);
        assert!(queue.journal.usage().relocated_bytes > 0, "other segments are emptied");
        queue.assert_a_start_finds_all();
    }
}

#[test]
fn a_footer_that_takes_several_steps_yields_all_its_bodies() {
    let mut queue = Queue::new(Shape { segment_bytes: 2 << 20, messages: 70_000, message_bytes: 8, live_step: 1_000 });
    let oldest = queue.segment_of(1);
    assert_eq!(queue.segment_of(30_001), oldest);
    queue.maintain();
    assert!(queue.disk.open(&oldest).is_err(), "it was emptied");
    queue.assert_a_start_finds_all();
}

#[test]
fn an_inspection_finds_damage_to_a_moved_body() {
    let mut queue = Queue::new(DENSE);
    let place = queue.places[&5];
    queue.maintain();
    assert_ne!(queue.places[&5], place);
    queue.flip_body(5);
    let group = inspect(&queue.disk, InspectionDepth::EveryByte).expect("inspect").groups.remove(0);
    assert_eq!(group.corruption.expect("it is damaged").missing, [5..=5]);
}

#[test]
fn a_scrub_reads_a_large_segment_to_its_end() {
    let mut queue = Queue::new(Shape { segment_bytes: 2 << 20, messages: 2_500, live_step: 1, ..DENSE });
    queue.journal.begin_scrub();
    assert_eq!(queue.maintain().findings, []);

    queue.journal.begin_scrub();
    assert!(run_task(&mut queue.journal), "the first step");
    queue.disk.fail_reads(1);
    let reported = queue.maintain();
    assert_eq!((reported.findings.len(), reported.damaged.len()), (1, 0), "each body was read at the second attempt");

    assert!(queue.places[&1_500].offset > 1 << 20);
    queue.flip_body(1_500);
    queue.journal.begin_scrub();
    assert_eq!(queue.maintain().damaged, BTreeSet::from([1_500]));
}

#[test]
fn a_bad_block_fails_only_the_reads_that_need_it() {
    let queue = Queue::new(DENSE);
    let places = [queue.places[&1], queue.places[&5]];
    queue.disk.make_unreadable(&queue.segment_of(5), u64::from(places[1].offset));
    let reader = queue.journal.reader();
    let read: Vec<_> = reader.read_all(&places).collect();
    assert_eq!(read[0], Ok(DENSE.payload(1)));
    assert!(matches!(read[1], Err(ReadError::Io { .. })), "{:?}", read[1]);
    assert_eq!(reader.take_damaged_files(), [queue.segment_of(5)]);
}
