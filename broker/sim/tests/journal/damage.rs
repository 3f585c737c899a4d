//! Torn tails and damaged blocks: the production journal over edited copies of a simulated disk.

use crate::model::{Model, recovered_equals};
use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, EntryReader, FileSystem, HardState, InspectionDepth, Journal, JournalError, JournalReader,
    Location, Op, RaftGroupKey, Recovered, StoredFile, inspect,
};
use holdfast_sim::disk::SimDisk;

const BLOCK: usize = 512;

/// Damages a batch that begins at this byte.
type Tear = fn(&mut [u8], usize);

/// A disk after some batches, and the model before and after the last batch.
pub struct Scene {
    pub disk: SimDisk,
    pub before: Model,
    pub after: Model,
    /// The offset of each batch in the newest segment, and the end of the last batch.
    pub starts: Vec<usize>,
}

pub fn batch(number: u64) -> Batch {
    let mut ops = Vec::new();
    for group in 0..3 {
        let key = test_key(group);
        let payload = Bytes::from(format!("group {group}, entry {number}: {}", "y".repeat(number as usize * 20 % 170)));
        ops.push(Op::Entry { key, index: number, term: 1 + number / 4, payload });
    }
    let key = test_key(number % 3);
    ops.push(Op::HardState { key, term: 1 + number / 4, vote: 2, commit: number - 1 });
    Batch { id: BatchId(number), ops }
}

pub fn scene(batches: u64) -> Scene {
    scene_then(batches, |_, _| {})
}

/// As [`scene`], but calls `then` on the journal afterwards.
pub fn scene_then(batches: u64, then: impl FnOnce(&SimDisk, Journal<SimDisk>)) -> Scene {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let (mut before, mut after) = (Model::default(), Model::default());
    let mut starts = Vec::new();
    for number in 1..=batches {
        starts.push(journal.used_bytes() as usize);
        before = after.clone();
        let batch = batch(number);
        batch.ops.iter().for_each(|op| after.apply(op));
        journal.write(&batch).expect("write");
    }
    starts.push(journal.used_bytes() as usize);
    then(&disk, journal);
    Scene { disk, before, after, starts }
}

/// A disk whose log has this many segments, and its journal.
pub fn filled(segments: usize) -> (SimDisk, Journal<SimDisk>) {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let mut number = 0;
    while journal.segment_count() < segments {
        number += 1;
        journal.write(&batch(number)).expect("write");
    }
    (disk, journal)
}

pub fn newest(disk: &SimDisk) -> String {
    let names = disk.list().expect("list");
    names.into_iter().rfind(|name| name.starts_with("segment")).expect("a segment")
}

/// A copy of the disk with one changed file.
pub fn edited(disk: &SimDisk, file: &str, edit: impl Fn(&mut Vec<u8>)) -> SimDisk {
    let copy = SimDisk::default();
    for name in disk.list().expect("list") {
        let source = disk.open(&name).expect("open");
        let mut bytes = vec![0; source.len().expect("len") as usize];
        source.read_at(0, &mut bytes).expect("read");
        if name == file {
            edit(&mut bytes);
        }
        let target = copy.create(&name, 0).expect("create");
        target.write_at(0, &bytes).expect("write");
        target.sync_data().expect("sync");
    }
    copy.sync_dir().expect("sync the directory");
    copy
}

fn open(disk: &SimDisk, nonce: u64) -> (Recovered, JournalReader<SimDisk>) {
    let (journal, recovered) = Journal::open(disk.clone(), small_config(nonce)).expect("a damaged journal opens");
    (recovered, journal.reader())
}

#[test]
fn a_torn_tail_loses_at_most_the_last_batch() {
    let scene = scene(6);
    let file = newest(&scene.disk);
    let (start, end) = (scene.starts[5], scene.starts[6]);
    let kinds: [(&str, Tear); 4] = [
        ("nothing from here on", |batch, at| batch[at..].fill(0)),
        ("this byte is garbage", |batch, at| batch[at] ^= 0x5a),
        ("nothing up to here, the rest is there", |batch, at| batch[..=at].fill(0)),
        ("this sector is missing", |batch, at| batch[at / BLOCK * BLOCK..(at / BLOCK + 1) * BLOCK].fill(0)),
    ];
    for (kind, tear) in kinds {
        for at in 0..end - start {
            let disk = edited(&scene.disk, &file, |bytes| tear(&mut bytes[start..end], at));
            let (recovered, reader) = open(&disk, 2);
            let without = recovered_equals(&recovered, &scene.before, &reader);
            let with = recovered_equals(&recovered, &scene.after, &reader);
            assert!(without.is_ok() || with.is_ok(), "byte {at}, {kind}: {without:?}, {with:?}");
            let (again, reader) = open(&disk, 3);
            assert_eq!(
                recovered_equals(&again, if without.is_ok() { &scene.before } else { &scene.after }, &reader),
                Ok(())
            );
        }
    }
}

#[test]
fn a_last_batch_with_missing_sectors_is_dropped() {
    let scene = scene(6);
    let file = newest(&scene.disk);
    let (start, end) = (scene.starts[5], scene.starts[6]);
    let sectors = (end - start).div_ceil(BLOCK);
    assert!((2..10).contains(&sectors));
    for present in 0..1u32 << sectors {
        let disk = edited(&scene.disk, &file, |bytes| {
            for sector in (0..sectors).filter(|sector| present >> sector & 1 == 0) {
                let from = start + sector * BLOCK;
                bytes[from..(from + BLOCK).min(end)].fill(0);
            }
        });
        let (recovered, reader) = open(&disk, 2);
        let whole = present + 1 == 1 << sectors;
        let expected = if whole { &scene.after } else { &scene.before };
        assert_eq!(recovered_equals(&recovered, expected, &reader), Ok(()), "sectors {present:b}");
    }
}

#[test]
fn damage_before_the_last_batch_is_not_a_torn_tail() {
    let scene = scene(6);
    damage_is_found(&scene, scene.starts[0]..scene.starts[5]);
}

#[test]
fn damage_to_the_last_batch_of_an_idle_journal_is_not_a_torn_tail() {
    let scene = scene_then(6, |disk, mut journal| {
        let (syncs, used) = (disk.syncs(), journal.used_bytes());
        for _ in 0..20 {
            journal.maintenance_report().expect("maintenance");
        }
        assert_eq!(disk.syncs(), syncs + 1, "an idle spell costs one write");
        assert_eq!(journal.used_bytes(), used + BLOCK as u64, "of one block");
    });
    damage_is_found(&scene, scene.starts[5]..scene.starts[6]);
}

/// Regression: after a proper shutdown, the last confirmed records were damaged. The next start took that for a torn
/// write and dropped them.
#[test]
fn damage_to_the_last_batch_of_a_closed_journal_is_not_a_torn_tail() {
    let scene = scene_then(6, |_, journal| journal.close().expect("close"));
    damage_is_found(&scene, scene.starts[5]..scene.starts[6]);
}

/// Checks that each group that lost records is marked as damaged.
fn damage_is_found(scene: &Scene, bytes: std::ops::Range<usize>) {
    let file = newest(&scene.disk);
    for at in bytes {
        let disk = edited(&scene.disk, &file, |bytes| bytes[at] ^= 0x21);
        let (recovered, reader) = open(&disk, 2);
        let mut sound = scene.after.clone();
        for group in &recovered.groups {
            nothing_is_invented(&recovered, &scene.after, &reader);
            if group.corruption.is_some() {
                sound.groups.remove(&group.key);
            }
        }
        let intact = recovered.groups.iter().filter(|group| group.corruption.is_none()).cloned().collect();
        let intact = Recovered { groups: intact, ..recovered.clone() };
        assert_eq!(
            recovered_equals(&intact, &sound, &reader),
            Ok(()),
            "byte {at}: a group that claims to be sound is not"
        );
        let (again, _) = open(&disk, 3);
        let corrupt = |recovered: &Recovered| {
            let groups = recovered.groups.iter().filter(|group| group.corruption.is_some());
            groups.map(|group| group.key).collect::<Vec<_>>()
        };
        assert_eq!(corrupt(&recovered), corrupt(&again), "byte {at}: a restart does not launder corruption");
    }
}

/// Regression: a later leader had replaced entries, and the disk lost the batch with the new ones. The old entries then
/// came back as valid.
#[test]
fn replaced_entries_do_not_return_when_the_new_ones_are_lost() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let (key, filler) = (test_key(1), test_key(2));
    let mut write = |ops: Vec<Op>| {
        journal.write(&Batch { id: BatchId(0), ops }).expect("write");
        journal.segment_count()
    };
    let entry = |key, index, term, text: &'static str| Op::Entry { key, index, term, payload: Bytes::from(text) };
    let state = |term, commit| Op::HardState { key, term, vote: 1, commit };
    write([state(1, 4)].into_iter().chain((1..=4).map(|index| entry(key, index, 1, "first"))).collect());
    (1..).find(|index| write(vec![entry(filler, *index, 1, "filler")]) == 3).expect("three segments");
    write(vec![entry(key, 5, 1, "old"), entry(key, 6, 1, "old")]);
    write(vec![entry(key, 5, 2, "new"), entry(key, 6, 2, "new")]);
    let checkpoint = Op::Checkpoint { key, index: 4, term: 1, conf: Bytes::new(), machine: Bytes::from_static(b"m") };
    let compact = Op::Compact { key, above: 0, up_to: 4, live: Vec::new() };
    let segments = write(vec![state(2, 4), checkpoint, compact, Op::Destroy { key: filler }]);
    assert_eq!(segments, 1, "the older ones are gone, and what they said of the group is said again");
    write(vec![state(2, 6)]);
    drop(journal);
    let disk = edited(&disk, &newest(&disk), |bytes| {
        let at = bytes.windows(3).position(|window| window == b"new").expect("the payload");
        bytes[at / BLOCK * BLOCK + 16] ^= 1;
    });
    for nonce in 2..5 {
        let (recovered, _) = open(&disk, nonce);
        let group = recovered.groups.iter().find(|group| group.key == key).expect("the group");
        let missing = group.corruption.as_ref().map(|corruption| corruption.missing.clone());
        assert_eq!(missing, Some(vec![5..=6]), "{:?}", group.entries);
    }
}

fn nothing_is_invented(recovered: &Recovered, truth: &Model, reader: &impl EntryReader) {
    for group in &recovered.groups {
        let log = &truth.groups[&group.key].log;
        for entry in &group.entries {
            let payload = reader.read(entry.location).expect("a reported entry can be read");
            assert_eq!((entry.term, payload), log[&entry.index]);
        }
    }
}

/// Six batches, and a copy of their disk on which the third entry of group 1 is damaged.
fn with_a_damaged_entry() -> (Scene, SimDisk) {
    let scene = scene(6);
    let needle = b"group 1, entry 3";
    let disk = edited(&scene.disk, &newest(&scene.disk), |bytes| {
        let at = bytes.windows(needle.len()).position(|window| window == needle).expect("the payload");
        bytes[at] = b'G';
    });
    (scene, disk)
}

#[test]
fn damage_to_records_of_one_group_does_not_affect_others() {
    let (_, disk) = with_a_damaged_entry();
    let (recovered, _) = open(&disk, 2);
    let corrupt: Vec<_> = recovered.groups.iter().filter(|group| group.corruption.is_some()).collect();
    assert_eq!(corrupt.len(), 1);
    assert_eq!(corrupt[0].key, test_key(1));
    let corruption = corrupt[0].corruption.as_ref().expect("corruption");
    assert_eq!((corruption.missing.clone(), corruption.hard_state, corruption.unknown), (vec![3..=3], false, false));
}

/// The damaged batch is still in its segment, and so is the record of the damage. Neither counts once the group was
/// written again.
#[test]
fn a_group_rewritten_after_damage_is_whole_at_later_starts() {
    let (scene, disk) = with_a_damaged_entry();
    assert!(open(&disk, 2).0.groups.iter().any(|group| group.corruption.is_some()));
    let (mut journal, recovered) = Journal::open(disk.clone(), small_config(3)).expect("open");
    let key = test_key(1);
    assert!(recovered.groups.iter().any(|group| group.key == key && group.corruption.is_some()), "it is remembered");
    let of_group = |op: &Op| op.key() == Some(key) && matches!(op, Op::Entry { .. });
    let mut ops: Vec<Op> = (3..=6).flat_map(|number| batch(number).ops).filter(of_group).collect();
    ops.push(Op::Repaired { key });
    journal.write(&Batch { id: BatchId(7), ops }).expect("write");
    drop(journal);
    for nonce in 4..7 {
        let (recovered, reader) = open(&disk, nonce);
        assert!(recovered.groups.iter().all(|group| group.corruption.is_none()));
        assert_eq!(recovered_equals(&recovered, &scene.after, &reader), Ok(()));
    }
}

#[test]
fn damage_that_a_snapshot_has_repaired_does_not_return_with_a_summary() {
    let (_, disk) = with_a_damaged_entry();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(2)).expect("open");
    let key = test_key(1);
    let ops = vec![
        Op::Checkpoint { key, index: 20, term: 2, conf: Bytes::new(), machine: Bytes::new() },
        Op::Reset { key, index: 20, term: 2 },
        Op::Compact { key, above: 0, up_to: 20, live: Vec::new() },
        Op::Destroy { key: test_key(0) },
        Op::Destroy { key: test_key(2) },
    ];
    journal.write(&Batch { id: BatchId(7), ops }).expect("write");
    assert_eq!(journal.segment_count(), 1, "a summary replaces the damaged segment");
    journal.close().expect("close");
    assert_eq!(open(&disk, 3).0.groups[0].corruption, None);
}

/// Regression (seed 83 of the membership profile): peers had repaired a member's group. The next start marked the group
/// as damaged again, because the bad segment was still there.
#[test]
fn a_group_recreated_after_unknown_damage_is_whole_at_later_starts() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    for number in 1..=120 {
        journal.write(&batch(number)).expect("write");
    }
    drop(journal);
    let first = disk.list().expect("list").into_iter().find(|name| name.starts_with("segment")).expect("a segment");
    // If only two of the three groups are written again, the third still needs the readable records in the damaged
    // segment.
    for (readable, recreated) in [(BLOCK, 3), (20 * BLOCK, 3), (20 * BLOCK, 2)] {
        let disk = edited(&disk, &first, |bytes| bytes[readable..].fill(0));
        let (recovered, _) = open(&disk, 2);
        assert!(recovered.groups.iter().all(|group| group.corruption.is_some()), "all may have lost something");
        let (mut journal, _) = Journal::open(disk.clone(), small_config(3)).expect("open");
        let is_recreated = |key: RaftGroupKey| (0..recreated).any(|group| test_key(group) == key);
        let ops = (0..recreated).map(|group| Op::Destroy { key: test_key(group) }).collect();
        journal.write(&Batch { id: BatchId(0), ops }).expect("destroyed");
        let mut model = Model::default();
        for number in 1..=200 {
            let mut batch = batch(number);
            batch.ops.retain(|op| op.key().is_some_and(is_recreated));
            batch.ops.iter().for_each(|op| model.apply(op));
            journal.write(&batch).expect("write");
        }
        drop(journal);
        for nonce in 4..7 {
            let (mut recovered, reader) = open(&disk, nonce);
            let others = recovered.groups.extract_if(.., |group| !is_recreated(group.key)).collect::<Vec<_>>();
            assert!(others.iter().all(|group| group.corruption.is_some()), "nobody has repaired it");
            assert!(recovered.groups.iter().all(|group| group.corruption.is_none()), "{:?}", recovered.findings);
            assert_eq!(recovered_equals(&recovered, &model, &reader), Ok(()));
        }
        assert_eq!(disk.list().expect("list").contains(&first), recreated < 3, "it goes once nothing in it is needed");
    }
}

/// In the log, the record of a repair follows the damaged record. But the repair was made before this damage.
#[test]
fn an_earlier_repair_does_not_hide_new_damage() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let key = test_key(1);
    journal.write(&batch(1)).expect("write");
    let start = journal.used_bytes() as usize;
    let dead = Op::Dead { key, indexes: vec![1] };
    journal.write(&Batch { id: BatchId(2), ops: vec![dead] }).expect("write");
    journal.write(&Batch { id: BatchId(3), ops: vec![Op::Repaired { key }] }).expect("write");
    journal.write(&Batch { id: BatchId(4), ..batch(2) }).expect("write");
    assert!(open(&disk, 2).0.groups.iter().all(|group| group.corruption.is_none()));
    let file = disk.list().expect("list").into_iter().find(|name| name.starts_with("segment")).expect("a segment");
    let disk = edited(&disk, &file, |bytes| bytes[start + 48 + 72 + 56] ^= 1);
    for nonce in 3..6 {
        let (recovered, _) = open(&disk, nonce);
        let group = recovered.groups.iter().find(|group| group.key == key).expect("the group");
        assert!(group.corruption.as_ref().is_some_and(|corruption| corruption.unknown), "{group:?}");
    }
}

/// Guards against this bug: a vote was forgotten at the second start after its record had rotted and the write behind
/// it was torn.
#[test]
fn a_damaged_vote_is_recovered_from_the_batch_header() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let key = test_key(1);
    let start = journal.used_bytes() as usize;
    let state = Op::HardState { key, term: 7, vote: 3, commit: 0 };
    journal.write(&Batch { id: BatchId(1), ops: vec![state] }).expect("write");
    journal.write(&batch(2)).expect("write");
    let file = newest(&disk);
    let disk = edited(&disk, &file, |bytes| bytes[start + 48 + 72 + 56] ^= 1);
    // The next batch proves that this batch was durable, even if that next batch is torn.
    let end = start + 2 * BLOCK;
    let torn = edited(&disk, &file, |bytes| bytes[end..].fill(0));
    for (disk, nonce) in [&disk, &torn].into_iter().flat_map(|disk| (2..5).map(move |nonce| (disk, nonce))) {
        let (recovered, _) = open(disk, nonce);
        let group = recovered.groups.iter().find(|group| group.key == key).expect("the group");
        assert_eq!(group.hard_state, Some(HardState { term: 7, vote: 3, commit: 0 }), "start {nonce}");
    }
}

#[test]
fn a_missing_segment_or_checkpoint_is_noticed() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let key = test_key(0);
    for number in 1..=120 {
        journal.write(&batch(number)).expect("write");
    }
    let checkpoint = Op::Checkpoint { key, index: 5, term: 1, conf: Bytes::new(), machine: Bytes::from_static(b"m") };
    journal.write(&Batch { id: BatchId(0), ops: vec![checkpoint] }).expect("write");
    drop(journal);
    let names = disk.list().expect("list");
    assert!(names.iter().filter(|name| name.starts_with("segment")).count() > 3);
    let without = |gone: &str| {
        let copy = edited(&disk, "", |_| {});
        copy.remove(gone).expect("remove");
        copy.sync_dir().expect("sync");
        open(&copy, 2).0
    };
    let segments: Vec<&String> = names.iter().filter(|name| name.starts_with("segment")).collect();
    for gone in &segments[..segments.len() - 1] {
        let recovered = without(gone);
        assert!(recovered.groups.iter().all(|group| group.corruption.is_some()), "{gone} is missed");
        assert!(recovered.findings.iter().any(|finding| &&finding.file == gone && finding.what.contains("missing")));
    }
    let gone = names.iter().find(|name| name.starts_with("checkpoint")).expect("a checkpoint");
    let recovered = without(gone);
    let corrupt: Vec<_> = recovered.groups.iter().filter(|group| group.corruption.is_some()).collect();
    assert_eq!(corrupt.len(), 1);
    assert!(corrupt[0].key == key && corrupt[0].corruption.as_ref().is_some_and(|corruption| corruption.checkpoint));
}

#[test]
fn a_truncated_open_segment_is_not_a_torn_tail() {
    let scene = scene(6);
    let file = newest(&scene.disk);
    for cut in scene.starts.iter().skip(1).chain([&(scene.starts[3] + 1)]) {
        let disk = edited(&scene.disk, &file, |bytes| bytes.truncate(*cut));
        let (recovered, reader) = open(&disk, 2);
        nothing_is_invented(&recovered, &scene.after, &reader);
        assert!(recovered.groups.iter().all(|group| group.corruption.is_some()), "cut at {cut}");
        assert!(recovered.findings.iter().any(|finding| finding.file == file && finding.what.contains("was cut")));
    }
}

#[test]
fn a_member_with_an_identity_and_no_log_is_refused() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    journal.write(&Batch { id: BatchId(0), ops: vec![Op::Identity(Bytes::from_static(b"me"))] }).expect("write");
    drop(journal);
    let segments: Vec<String> =
        disk.list().expect("list").into_iter().filter(|name| name.starts_with("segment")).collect();
    let removed = edited(&disk, "", |_| {});
    segments.iter().for_each(|name| removed.remove(name).expect("remove"));
    let zeroed = edited(&disk, &segments[0], |bytes| bytes.fill(0));
    for (what, disk) in [("removed", removed), ("zeroed", zeroed)] {
        let error = Journal::open(disk.clone(), small_config(2)).map(drop).expect_err("refused");
        assert!(matches!(error, JournalError::LogMissing), "{what}: {error}");
        let again = Journal::open(disk, small_config(3)).map(drop).expect_err("still refused");
        assert!(matches!(again, JournalError::LogMissing), "{what}: {again}");
    }
}

/// Regression (seed 183 of the membership profile): one copy of the identity was damaged, and two starts later the
/// other copy. The first copy had not been repaired meanwhile.
#[test]
fn a_damaged_copy_of_the_identity_is_repaired_at_the_next_start() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    journal.write(&Batch { id: BatchId(0), ops: vec![Op::Identity(Bytes::from_static(b"me"))] }).expect("write");
    drop(journal);
    let mut disk = edited(&disk, "", |_| {});
    for (nonce, copy) in ["identity-2", "identity-1", "identity-2"].into_iter().enumerate() {
        disk = edited(&disk, copy, |bytes| bytes[21] ^= 4);
        let (_, recovered) =
            Journal::open(disk.clone(), small_config(2 + nonce as u64)).expect("the other copy is whole");
        assert_eq!(recovered.identity.as_deref(), Some(&b"me"[..]));
        assert!(recovered.findings.iter().any(|finding| finding.file == copy), "it is told");
    }
    let (_, recovered) = Journal::open(disk, small_config(9)).expect("both copies are whole");
    assert!(recovered.findings.is_empty(), "{:?}", recovered.findings);
}

/// A disk with several segments, without one in the middle, and the name of the missing segment.
fn with_a_missing_segment() -> (SimDisk, String) {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    journal.write(&Batch { id: BatchId(0), ops: vec![Op::Identity(Bytes::from_static(b"me"))] }).expect("write");
    (1..=120).for_each(|number| drop(journal.write(&batch(number)).expect("write")));
    drop(journal);
    let names = disk.list().expect("list");
    let segments: Vec<&String> = names.iter().filter(|name| name.starts_with("segment")).collect();
    assert!(segments.len() > 3);
    disk.remove(segments[1]).expect("remove");
    disk.sync_dir().expect("sync");
    (disk, segments[1].clone())
}

fn is_suspect(recovered: &Recovered) -> bool {
    recovered.groups.len() == 3
        && recovered.groups.iter().all(|group| group.corruption.as_ref().is_some_and(|found| found.unknown))
}

/// Regression: a process opened the journal and died before its first write. The next start did not report the missing
/// segment. The member then created its lost replicas again, as if they had never voted or acknowledged anything.
#[test]
fn a_missing_segment_is_reported_until_the_member_has_noted_it() {
    let (disk, _) = with_a_missing_segment();
    for nonce in 2..5 {
        let (recovered, _) = open(&disk, nonce);
        assert!(recovered.forgetful && is_suspect(&recovered), "opening {nonce}");
        assert_eq!(recovered.identity, Some(Bytes::from_static(b"me")));
        let looked = inspect(&disk, InspectionDepth::AsAtStart).expect("it can be looked at");
        assert!(looked.forgetful && looked.is_damaged, "after opening {nonce}");
    }
    let (mut journal, _) = Journal::open(disk.clone(), small_config(5)).expect("open");
    let noted = Bytes::from_static(b"me, forgetful");
    journal.write(&Batch { id: BatchId(0), ops: vec![Op::Identity(noted.clone())] }).expect("write");
    drop(journal);
    let (recovered, _) = open(&disk, 6);
    assert!(!recovered.forgetful, "it is the member's to know");
    assert!(is_suspect(&recovered), "and the groups stay damaged");
    assert_eq!(recovered.identity, Some(noted));
}

/// A start writes the header of a new segment, and then a batch that records which groups are damaged. If the process
/// dies in between, the next start must still report the loss.
#[test]
fn a_crash_during_recovery_does_not_hide_a_missing_segment() {
    let (scene, gone) = with_a_missing_segment();
    let mut openings = 0;
    for calls in 0.. {
        let disk = edited(&scene, "", |_| {});
        disk.die_after(calls);
        let died = Journal::open(disk.clone(), small_config(2)).map(drop).is_err();
        disk.process_crash();
        let (recovered, _) = open(&disk, 3);
        assert!(recovered.forgetful && is_suspect(&recovered), "{gone} is missed after a death at call {calls}");
        if !died {
            break;
        }
        openings += 1;
    }
    assert!(openings > 5, "{openings} deaths");
}

#[test]
fn a_stale_or_misdirected_block_is_recognised() {
    let scene = scene(6);
    let file = newest(&scene.disk);
    let (second, third, fourth) = (scene.starts[1], scene.starts[2], scene.starts[3]);
    let length = (third - second).min(fourth - third);
    let disk = edited(&scene.disk, &file, |bytes| bytes.copy_within(second..second + length, third));
    let (recovered, reader) = open(&disk, 2);
    nothing_is_invented(&recovered, &scene.after, &reader);
    assert!(recovered.groups.iter().all(|group| group.corruption.is_some()), "a copy of batch 2 is not batch 3");
}

#[test]
fn a_read_at_a_wrong_location_fails() {
    let scene = scene(3);
    let (mut journal, recovered) = Journal::open(scene.disk.clone(), small_config(2)).expect("open");
    let location = recovered.groups[0].entries[0].location;
    let wrong = Location { offset: location.offset + 8, ..location };
    assert!(journal.reader().read(location).is_ok());
    assert!(journal.reader().read(wrong).is_err());
    journal.write(&batch(4)).expect("write");
}

/// Regression: a block was in a wrong place on the disk, and the member delivered wrong messages.
#[test]
fn a_misdirected_record_is_neither_read_nor_recovered() {
    let disk = SimDisk::default();
    let (mut journal, _) = Journal::open(disk.clone(), small_config(1)).expect("open");
    let key = test_key(1);
    let entry =
        |index: u64| Op::Entry { key, index, term: 1, payload: Bytes::from(format!("the same length {index}")) };
    let mut locations = Vec::new();
    for index in 1..=4 {
        let written = journal.write(&Batch { id: BatchId(index), ops: vec![entry(index)] }).expect("write");
        locations.extend(written.records.iter().map(|record| record.location));
    }
    let (from, to) = (locations[0], locations[1]);
    assert_eq!((from.segment, from.len), (to.segment, to.len));
    let file = disk.open(&newest(&disk)).expect("open");
    let mut bytes = vec![0; 56 + from.len as usize];
    file.read_at(u64::from(from.offset), &mut bytes).expect("read");
    file.write_at(u64::from(to.offset), &bytes).expect("write");

    let reader = journal.reader();
    assert_eq!(reader.read(from).expect("the first"), "the same length 1");
    assert!(reader.read(to).is_err(), "the second's place has a record of the first");
    drop((journal, reader));
    let (_, recovered) = Journal::open(disk, small_config(2)).expect("open again");
    let group = recovered.groups.iter().find(|group| group.key == key).expect("the group");
    assert!(group.corruption.is_some(), "the group is known to be damaged");
}
