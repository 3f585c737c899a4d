//! A group that keeps its messages, like a stream, beside a busy group whose messages are consumed at once.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{run_task, small_config, test_key};
use holdfast_journal::{Batch, BatchId, EntryReader, InspectionDepth, Journal, JournalConfig, Location, Op, inspect};
use holdfast_sim::disk::SimDisk;

const SEGMENT_BYTES: u64 = 4 << 20;
/// Each batch has one such payload of the stream, and nine times as much of the queue.
const PAYLOAD_BYTES: usize = 12 << 10;
const BATCHES: u64 = 2_000;
const FREE_BYTES: u64 = 1 << 40;

#[derive(Debug)]
struct Outcome {
    /// Bytes that were moved for each byte of the stream.
    moved: f64,
    /// The part of the stream's bodies that lie before their predecessor on the disk.
    out_of_order: f64,
    /// The size of the journal at the end, for each live byte.
    used: f64,
}

fn compact(group: u64, above: u64, up_to: u64, live: Vec<u64>) -> [Op; 3] {
    let key = test_key(group);
    [
        Op::HardState { key, term: 1, vote: 1, commit: up_to },
        Op::Checkpoint { key, index: up_to, term: 1, conf: Bytes::new(), machine: Bytes::new() },
        Op::Compact { key, above, up_to, live },
    ]
}

/// The stream keeps its last `kept` payloads. Like a replica, it compacts its log only when the journal asks for that,
/// and with a delay.
fn run(kept: u64, low_space_bytes: u64) -> Outcome {
    let (disk, stream) = (SimDisk::default(), test_key(1));
    let config = JournalConfig { segment_bytes: SEGMENT_BYTES, low_space_bytes, ..small_config(2) };
    let (mut journal, _) = Journal::open(disk.clone(), config).expect("open");
    let payload = |index: u64| Bytes::from(vec![index as u8; PAYLOAD_BYTES]);
    let traffic = Bytes::from(vec![0; 9 * PAYLOAD_BYTES]);
    let mut places: BTreeMap<u64, Location> = BTreeMap::new();
    let (mut ops, mut moved, mut compacted, mut compacts_at) = (vec![Op::ReuseSegments], 0, 0, None);
    for index in 1..=BATCHES {
        ops.push(Op::Entry { key: stream, index, term: 1, payload: payload(index) });
        ops.push(Op::Entry { key: test_key(2), index, term: 1, payload: traffic.clone() });
        ops.extend(compact(2, index - 1, index, Vec::new()));
        if compacts_at.take_if(|at| *at <= index).is_some() {
            ops.extend(compact(1, compacted, index, (compacted + 1..=index).collect()));
            compacted = index;
        }
        let expired = places.extract_if(.., |old, _| old.saturating_add(kept) <= index && *old <= compacted);
        ops.push(Op::Dead { key: stream, indexes: expired.map(|(old, _)| old).collect() });
        let written = journal.write(&Batch { id: BatchId(index), ops: std::mem::take(&mut ops) }).expect("write");
        places.insert(index, written.records[0].location);
        while run_task(&mut journal) {}
        run_task(&mut journal);
        let maintenance = journal.maintenance_report().expect("maintenance").unwrap_or_default();
        if maintenance.pinning.contains(&stream) {
            compacts_at.get_or_insert(index + 5);
        }
        for body in maintenance.moves.iter().flat_map(|moves| &moves.bodies) {
            places.entry(body.index).and_modify(|place| *place = body.to);
            moved += 1;
        }
        ops.extend(maintenance.moves.map(|moves| Op::MovesTaken { id: moves.id }));
    }
    let used = journal.used_bytes() as f64 / (places.len() * PAYLOAD_BYTES) as f64;
    drop(journal);
    assert!(!inspect(&disk, InspectionDepth::EveryByte).expect("look").is_damaged);
    let (journal, recovered) = Journal::open(disk, JournalConfig { nonce: 4, ..config }).expect("open");
    let group = &recovered.groups[0];
    let entries = group.entries.iter().map(|entry| (entry.index, entry.location));
    let found: BTreeMap<u64, Location> = group.bodies.iter().copied().chain(entries).collect();
    assert!(found.keys().eq(places.keys()));
    assert!(found.iter().all(|(index, place)| journal.reader().read(*place) == Ok(payload(*index))));
    let jumps_back = places.values().zip(places.values().skip(1)).filter(|(one, next)| next < one).count();
    Outcome { moved: f64::from(moved) / BATCHES as f64, out_of_order: jumps_back as f64 / places.len() as f64, used }
}

/// Without space for a cold segment, bodies trickle into the open one, which gives the value to compare with.
#[test]
fn a_stream_with_a_tenth_of_the_writes_is_moved_about_once() {
    let (trickled, growing, limited) = (run(u64::MAX, 2 * FREE_BYTES), run(u64::MAX, 0), run(700, 0));
    let all = format!("{trickled:.3?}\n{growing:.3?}\n{limited:.3?}");
    println!("{all}");
    assert!(trickled.moved > 4.0 && growing.moved < 1.1 && limited.moved < 1.6, "{all}");
    assert!(growing.out_of_order < trickled.out_of_order / 2.0, "{all}");
    assert!(growing.used < 2.0 && limited.used < 2.5, "{all}");
}
