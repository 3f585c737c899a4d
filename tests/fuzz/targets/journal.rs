//! Opens a damaged journal. If the input's first byte is odd, the damage gets correct checksums.
#![no_main]

#[allow(dead_code)]
#[path = "../../../broker/engine/tests/it/from_archive/files.rs"]
mod files;

use std::ops::Range;
use std::sync::LazyLock;

use bytes::Bytes;
use crc32c::{crc32c, crc32c_append};
use files::Files;
use holdfast_fuzz::damage::{self, SampleFile};
use holdfast_fuzz::seeds;
use holdfast_journal::filesystem_conformance::{small_config, test_key};
use holdfast_journal::*;

static SAMPLE: LazyLock<Vec<SampleFile>> = LazyLock::new(sample);
static CHECKSUMS: LazyLock<Vec<Vec<Checksum>>> =
    LazyLock::new(|| SAMPLE.iter().map(|it| checksums(&it.bytes)).collect());

libfuzzer_sys::fuzz_target!(init: seeds::write(|| damage::seeds(&SAMPLE)), |input: &[u8]| check(input));

fn config(nonce: u64) -> JournalConfig {
    JournalConfig { segment_bytes: 4096, small_checkpoint_bytes: 20, ..small_config(nonce) }
}

fn payload(group: u64, index: u64) -> Bytes {
    // Each entry of group 5 fills a segment.
    format!("{group}.{index}").repeat(if group == 5 { 220 } else { 1 }).into()
}

fn entry(group: u64, index: u64) -> Op {
    Op::Entry { key: test_key(group), index, term: 1, payload: payload(group, index) }
}

/// Sealed segments and an open one, both kinds of checkpoints, and an identity.
fn sample() -> Vec<SampleFile> {
    let disk = Files::default();
    let (mut journal, _) = Journal::open(disk.clone(), config(1)).expect("an empty disk");
    let mut write = |ops| drop(journal.write(&Batch { id: BatchId(0), ops }).expect("a write"));
    write(vec![Op::Identity("member".into()), entry(9, 1)]);
    for group in 1..=4 {
        let key = test_key(group);
        let machine = Bytes::from(vec![7; 6 * group as usize]);
        let checkpoint = |index| Op::Checkpoint { key, index, term: 1, conf: "c".into(), machine: machine.clone() };
        write(
            (1..=5)
                .map(|index| entry(group, index))
                .chain([Op::HardState { key, term: 1, vote: 2, commit: 4 }])
                .collect(),
        );
        write(vec![checkpoint(3)]);
        write(vec![Op::Compact { key, above: 0, up_to: 3, live: vec![1, 3] }, Op::Dead { key, indexes: vec![1] }]);
        if group == 2 {
            let body = Op::Body { key, index: 7, payload: payload(group, 7) };
            write(vec![body, checkpoint(8), Op::Reset { key, index: 8, term: 1 }]);
            write(vec![Op::Destroy { key: test_key(9) }, Op::ReuseSegments]);
        }
    }
    // Damage cannot lengthen a record, so only lists with long numbers can turn into huge ranges. The first entry
    // leaves a dead segment, whose removal writes a summary.
    let (key, far) = (test_key(5), 1_u64 << 56);
    let checkpoint = |index| Op::Checkpoint { key, index, term: 1, conf: "c".into(), machine: Bytes::new() };
    write(vec![checkpoint(far), Op::Reset { key, index: far, term: 1 }]);
    for index in far + 1..=far + 3 {
        write(vec![entry(5, index)]);
    }
    write(vec![checkpoint(far + 3)]);
    write(vec![Op::Compact { key, above: 0, up_to: far + 3, live: vec![far + 2, far + 3] }]);
    write(vec![Op::Dead { key, indexes: vec![far + 2] }]);
    let read = |name: String| {
        let file = disk.open(&name).expect("a listed file");
        let mut bytes = vec![0; file.len().expect("a length") as usize];
        file.read_at(0, &mut bytes).expect("a read");
        SampleFile { name, bytes }
    };
    disk.list().expect("a list").into_iter().map(read).collect()
}

struct Checksum {
    covered: Range<usize>,
    /// Where it is stored, from the start of what it covers.
    hole: usize,
    /// A record's checksum also covers its offset.
    covers_offset: bool,
}

/// Finds the structures of an intact file by their magic numbers. Inner ones come first.
fn checksums(file: &[u8]) -> Vec<Checksum> {
    let at_offset = |start: usize| {
        let rest = &file[start..];
        let number = |at: usize| u32::from_le_bytes(rest[at..at + 4].try_into().expect("four bytes")) as usize;
        let (hole, length, covers_offset) = match rest.get(..8)? {
            b"HFSEGMNT" => (8, number(12), false),
            b"HFFOOTER" => (8, 64 + number(24), false),
            b"HFCHKPNT" => (8, 68 + number(20) + number(60), false),
            b"HFIDENT2" => (8, rest.len(), false),
            [b'H', b'F', b'B', b'T', ..] => (4, 48 + 72 * number(44), false),
            [b'H', b'F', 1..=11, 2, ..] => (4, 56 + number(8), true),
            _ => return None,
        };
        Some(Checksum { covered: start..start + length, hole, covers_offset })
    };
    (0..file.len()).rev().filter_map(at_offset).collect()
}

impl Checksum {
    fn of(&self, file: &[u8]) -> u32 {
        let bytes = &file[self.covered.clone()];
        let crc = crc32c_append(crc32c(&bytes[..self.hole]), &bytes[self.hole + 4..]);
        if self.covers_offset { crc32c_append(crc, &(self.covered.start as u32).to_le_bytes()) } else { crc }
    }

    /// Applies the difference to the stored value, which keeps a segment's stamp in it.
    fn correct(&self, intact: &[u8], damaged: &mut [u8]) {
        if damaged.get(self.covered.clone()).is_some_and(|bytes| *bytes != intact[self.covered.clone()]) {
            let difference = (self.of(intact) ^ self.of(damaged)).to_le_bytes();
            let stored = &mut damaged[self.covered.start + self.hole..];
            stored.iter_mut().zip(difference).for_each(|(byte, change)| *byte ^= change);
        }
    }
}

fn check(input: &[u8]) {
    let Some((mode, changes)) = input.split_first() else { return };
    let (is_forged, mut damaged, disk) = (mode % 2 == 1, SAMPLE.clone(), Files::default());
    damage::apply(changes, &mut damaged);
    for (number, file) in damaged.iter_mut().enumerate().filter(|(_, file)| !file.bytes.is_empty()) {
        if is_forged {
            CHECKSUMS[number].iter().for_each(|it| it.correct(&SAMPLE[number].bytes, &mut file.bytes));
        }
        disk.create(&file.name, 0).and_then(|it| it.write_at(0, &file.bytes)).expect("a new file");
    }
    let _ = inspect(&disk, InspectionDepth::EveryByte);
    let Ok((mut journal, recovered)) = Journal::open(disk.clone(), config(2)) else { return };
    for group in &recovered.groups {
        for (index, location) in group.entries.iter().map(|it| (it.index, it.location)).chain(group.bodies.clone()) {
            if let Ok(read) = journal.reader().read(location) {
                assert!(is_forged || read == payload(group.key.group, index), "damage was not noticed");
            }
        }
    }
    if journal.write(&Batch { id: BatchId(0), ops: vec![entry(77, 1)] }).is_ok() && !is_forged {
        drop(journal);
        let (_, recovered) = Journal::open(disk, config(3)).expect("a journal that has opened before");
        let is_kept = recovered.groups.iter().any(|it| it.key == test_key(77) && it.entries.len() == 1);
        assert!(is_kept, "a write after the recovery is lost");
    }
}
