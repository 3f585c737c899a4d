//! Partitions that were written interleaved are sorted into cold segments, while their messages expire and the disk fails.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{recount, small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, EntryReader, FileSystem, HoldingFileSystem, InspectionDepth, Journal, JournalConfig, JournalError,
    Location, Op, inspect,
};
use holdfast_sim::disk::SimDisk;
use holdfast_sim::rng::Rng;

const PARTITIONS: u64 = 6;
const SEGMENT_BYTES: u64 = 128 << 10;
const MESSAGE_BYTES: usize = 1 << 10;
/// Each round writes one message to each partition.
const ROUNDS_PER_SEGMENT: u64 = 18;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Message {
    partition: u64,
    index: u64,
}

impl Message {
    fn payload(self) -> Bytes {
        (self.partition << 32 | self.index).to_le_bytes().repeat(MESSAGE_BYTES / 8).into()
    }
}

struct Topic {
    disk: SimDisk,
    journal: Journal<SimDisk>,
    places: BTreeMap<Message, Location>,
    /// A planted bug: a cold segment is attached without a sync.
    skips_syncs_of_maintenance: bool,
}

fn config(nonce: u64) -> JournalConfig {
    let (low_space_bytes, reserve_bytes) = (4 * SEGMENT_BYTES, 2 * SEGMENT_BYTES);
    JournalConfig { segment_bytes: SEGMENT_BYTES, low_space_bytes, reserve_bytes, nonce, ..small_config(2) }
}

impl Topic {
    fn with_segments(segments: u64) -> Self {
        let disk = SimDisk::default();
        let (journal, _) = Journal::open(disk.clone(), config(0)).expect("open");
        let mut topic = Self { disk, journal, places: BTreeMap::new(), skips_syncs_of_maintenance: false };
        topic.write(vec![Op::ReuseSegments]).expect("write");
        let last = segments * ROUNDS_PER_SEGMENT;
        for index in 1..=last {
            let entry = |partition| Op::Entry {
                key: test_key(partition),
                index,
                term: 1,
                payload: Message { partition, index }.payload(),
            };
            topic.write((1..=PARTITIONS).map(entry).collect()).expect("write");
        }
        for key in (1..=PARTITIONS).map(test_key) {
            let ops = vec![
                Op::HardState { key, term: 1, vote: 1, commit: last },
                Op::Checkpoint { key, index: last, term: 1, conf: Bytes::new(), machine: Bytes::new() },
                Op::Compact { key, above: 0, up_to: last, live: (1..=last).collect() },
            ];
            topic.write(ops).expect("write");
        }
        topic.settle().expect("seal");
        topic
    }

    fn write(&mut self, ops: Vec<Op>) -> Result<(), JournalError> {
        for record in self.journal.write(&Batch { id: BatchId(0), ops })?.records {
            self.places.insert(Message { partition: record.key.group, index: record.index }, record.location);
        }
        Ok(())
    }

    fn age(&mut self) {
        (0..2).for_each(|_| self.journal.age_segments());
    }

    fn step(&mut self) -> Result<(), JournalError> {
        self.journal.grant(SEGMENT_BYTES / 8);
        if let Some(task) = self.journal.next_task() {
            self.journal.task_done(task.run())?;
        }
        self.disk.skip_syncs(self.skips_syncs_of_maintenance && self.is_copying());
        let maintenance = self.journal.maintenance_report();
        self.disk.skip_syncs(false);
        let Some(moves) = maintenance?.and_then(|maintenance| maintenance.moves) else { return Ok(()) };
        for body in &moves.bodies {
            let place = self.places.get_mut(&Message { partition: body.key.group, index: body.index });
            assert_eq!(place.map(|place| std::mem::replace(place, body.to)), Some(body.from));
        }
        self.write(vec![Op::MovesTaken { id: moves.id }])
    }

    fn settle(&mut self) -> Result<(), JournalError> {
        for _ in 0..10_000 {
            self.step()?;
            if !self.journal.has_work() {
                return Ok(());
            }
        }
        panic!("the journal does not come to rest");
    }

    fn is_copying(&self) -> bool {
        self.disk.list().is_ok_and(|names| names.iter().any(|name| name.starts_with("cold-")))
    }

    /// Stops when the first messages of partition 1 have been copied.
    fn begin_sorting(&mut self) {
        self.age();
        assert!((0..20).any(|_| self.step().is_ok() && self.is_copying()), "no pass has begun");
    }

    fn check(&self) -> Result<(), String> {
        recount(&self.journal);
        let reader = self.journal.reader();
        let lost = self.places.iter().find(|(message, place)| reader.read(**place) != Ok(message.payload()));
        lost.map_or(Ok(()), |(message, _)| Err(format!("{message:?} is unreadable")))
    }

    /// Fails unless the start finds exactly the live messages.
    fn restart(&mut self, nonce: u64) -> Result<(), String> {
        let (journal, recovered) = Journal::open(self.disk.clone(), config(nonce)).map_err(|it| it.to_string())?;
        let mut found = BTreeMap::new();
        for group in &recovered.groups {
            let partition = group.key.group;
            found.extend(group.bodies.iter().map(|(index, place)| (Message { partition, index: *index }, *place)));
        }
        let is_damaged = inspect(&self.disk, InspectionDepth::EveryByte).is_ok_and(|inspection| inspection.is_damaged);
        if is_damaged || !found.keys().eq(self.places.keys()) || self.is_copying() {
            return Err(format!("{} messages of {}; {:?}", found.len(), self.places.len(), recovered.findings));
        }
        (self.journal, self.places) = (journal, found);
        self.check()
    }

    /// The average number of a partition's messages that lie together.
    fn messages_per_read(&self) -> usize {
        let is_near = |(one, next): &(&Location, &Location)| {
            one.segment == next.segment && next.offset.wrapping_sub(one.offset) < 2 * MESSAGE_BYTES as u32
        };
        let near = self.places.values().zip(self.places.values().skip(1)).filter(is_near).count();
        self.places.len() / (self.places.len() - near)
    }
}

#[test]
fn old_partitions_are_written_once_more_and_then_lie_together() {
    for segments in [10, 100] {
        let mut topic = Topic::with_segments(segments);
        topic.journal.age_segments();
        topic.settle().unwrap();
        assert_eq!((topic.journal.usage().relocated_bytes, topic.messages_per_read()), (0, 1), "they are young");
        let (before, files) = (topic.disk.written_bytes(), topic.journal.segment_count());
        for life in 1..=2 {
            topic.restart(life).unwrap();
            topic.write(vec![Op::ReuseSegments]).unwrap();
            topic.age();
            topic.settle().unwrap();
            assert!(topic.messages_per_read() >= 12, "{}", topic.messages_per_read());
        }
        assert_eq!(topic.journal.usage().relocated_bytes, 0, "a restart sorts nothing again");
        let written = (topic.disk.written_bytes() - before) as f64 / (segments * SEGMENT_BYTES) as f64;
        assert!(written < 1.3, "{written} times the size");
        assert!(topic.journal.segment_count() <= files + 1);
    }
}

#[test]
fn the_space_of_a_destroyed_partition_is_freed_although_the_disk_has_plenty() {
    let mut topic = Topic::with_segments(20);
    topic.age();
    topic.settle().unwrap();
    let before = topic.journal.used_bytes();
    topic.places.retain(|message, _| message.partition > 2);
    topic.write([1, 2].map(|partition| Op::Destroy { key: test_key(partition) }).into()).unwrap();
    topic.age();
    topic.settle().unwrap();
    assert!(topic.journal.used_bytes() < before / 4 * 3, "{} of {before} bytes", topic.journal.used_bytes());
    assert_eq!(topic.restart(1), Ok(()));
}

#[test]
fn sorting_gives_way_to_readers_and_holds() {
    let mut topic = Topic::with_segments(3);
    topic.journal.hold("backup").unwrap();
    topic.age();
    topic.settle().unwrap();
    topic.disk.remove_hold("backup").unwrap();
    for _ in 0..30 {
        topic.check().unwrap();
        topic.step().unwrap();
    }
    assert_eq!(topic.journal.usage().relocated_bytes, 0);
    topic.settle().unwrap();
    assert!(topic.journal.usage().relocated_bytes > 0);
}

#[test]
fn a_copy_does_not_undo_what_happened_to_its_message_meanwhile() {
    let (key, first) = (test_key(1), Message { partition: 1, index: 1 });
    let again = Op::Body { key, index: 1, payload: first.payload() };
    let cases = [
        (vec![Op::Dead { key, indexes: vec![1, 2] }], 2),
        (vec![Op::Destroy { key }], u64::MAX),
        (vec![again.clone()], 0),
        (vec![Op::Destroy { key }, again], u64::MAX),
    ];
    for (ops, gone_up_to) in cases {
        for steps in 0..30 {
            let mut topic = Topic::with_segments(3);
            topic.begin_sorting();
            topic.places.retain(|message, _| message.partition != 1 || message.index > gone_up_to);
            topic.write(ops.clone()).unwrap();
            (0..steps).for_each(|_| topic.step().unwrap());
            topic.disk.process_crash();
            assert_eq!(topic.check().and_then(|()| topic.restart(1)), Ok(()), "{steps} steps after {ops:?}");
        }
    }
}

/// The process dies at each call of the disk in turn, a sync fails, or others fill the disk.
fn interrupt_sorting(seed: u64, skips_syncs_of_maintenance: bool) -> Result<(), String> {
    let (mut rng, mut topic) = (Rng::new(seed), Topic::with_segments(3));
    topic.skips_syncs_of_maintenance = skips_syncs_of_maintenance;
    topic.begin_sorting();
    topic.places.remove(&Message { partition: 1, index: 1 });
    topic.write(vec![Op::Dead { key: test_key(1), indexes: vec![1] }]).expect("write");
    let nearly_all = Some(topic.disk.used_bytes() + rng.range(0, 2 * SEGMENT_BYTES));
    match seed % 4 {
        0 => topic.disk.die_after(seed / 4),
        1 => topic.disk.fail_sync_after(seed / 16),
        2 => topic.disk.set_capacity(nearly_all),
        _ => topic.disk.set_quota(nearly_all),
    }
    let outcome = (0..60).try_for_each(|_| topic.step());
    assert_eq!(outcome.is_ok(), seed % 4 >= 2, "seed {seed}: {outcome:?}");
    match rng.chance(70) {
        true => topic.disk.power_loss(&mut rng),
        false => topic.disk.process_crash(),
    }
    topic.disk.set_capacity(None);
    topic.restart(1)?;
    topic.disk.power_loss(&mut rng);
    topic.restart(2)
}

#[test]
fn crashes_torn_writes_and_a_full_disk_while_sorting_lose_nothing() {
    for seed in 0..280 {
        assert_eq!(interrupt_sorting(seed, false), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_planted_bug_of_an_unsynced_cold_segment_is_found() {
    assert!((0..280).step_by(4).any(|seed| interrupt_sorting(seed, true).is_err()));
}

#[test]
fn groups_whose_logs_keep_scattered_segments_are_asked_once_if_that_is_worth_their_checkpoints() {
    for (rounds, asked) in [(100, 0), (400, PARTITIONS as usize)] {
        let config = JournalConfig { segment_bytes: 2 << 20, ..config(0) };
        let (mut journal, _) = Journal::open(SimDisk::default(), config).unwrap();
        let payload = Bytes::from(vec![7; 16 << 10]);
        for index in 1..=rounds {
            let entry = |partition| Op::Entry { key: test_key(partition), index, term: 1, payload: payload.clone() };
            journal.write(&Batch { id: BatchId(0), ops: (1..=PARTITIONS).map(entry).collect() }).unwrap();
        }
        let requests = [(); 3].map(|()| {
            journal.age_segments();
            journal.maintenance_report().unwrap().unwrap_or_default().pinning.len()
        });
        assert_eq!(requests, [0, asked, 0]);
    }
}
