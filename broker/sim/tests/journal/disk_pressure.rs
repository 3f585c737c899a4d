//! A topic that keeps most of the volume, beside an equally busy queue whose messages are consumed at once.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_journal::filesystem_conformance::{recount, small_config, test_key};
use holdfast_journal::{
    Batch, BatchId, EntryReader, FileSystem, HeldView, HoldingFileSystem, InspectionDepth, Journal, JournalConfig,
    JournalError, Location, Op, inspect,
};
use holdfast_sim::disk::SimDisk;
use holdfast_sim::rng::Rng;

const TOPIC: u64 = 1;
const QUEUE: u64 = 2;
/// Writes rarely, and compacts its log only when the journal asks for that.
const QUIET: u64 = 3;
/// Each batch has one message of the topic and one of the queue.
const MESSAGES_PER_SEGMENT: u64 = 64;
/// A log is compacted after a quarter of a segment, as in production.
const COMPACT_EVERY: u64 = MESSAGES_PER_SEGMENT / 4;

#[derive(Clone, Copy)]
struct Volume {
    segment_bytes: u64,
    segments: u64,
    /// What the topic keeps.
    live_percent: u64,
}

const SMALL: Volume = Volume { segment_bytes: 64 << 10, segments: 32, live_percent: 50 };

struct Scene {
    volume: Volume,
    disk: SimDisk,
    journal: Journal<SimDisk>,
    last: u64,
    last_quiet: u64,
    /// The topic's confirmed messages that have not expired.
    places: BTreeMap<u64, Location>,
    /// For the next batch.
    responses: Vec<Op>,
    alarms: u64,
    moved: u64,
    /// A planted bug: batches that have only moved bodies are not synced.
    skips_syncs_of_moves: bool,
}

fn compact(group: u64, above: u64, up_to: u64, live: Vec<u64>) -> [Op; 3] {
    let key = test_key(group);
    [
        Op::HardState { key, term: 1, vote: 1, commit: up_to },
        Op::Checkpoint { key, index: up_to, term: 1, conf: Bytes::new(), machine: Bytes::new() },
        Op::Compact { key, above, up_to, live },
    ]
}

impl Volume {
    fn config(self, nonce: u64) -> JournalConfig {
        let segment_bytes = self.segment_bytes;
        JournalConfig {
            segment_bytes,
            low_space_bytes: 4 * segment_bytes,
            reserve_bytes: 2 * segment_bytes,
            nonce,
            ..small_config(2)
        }
    }

    fn kept_messages(self) -> u64 {
        self.segments * MESSAGES_PER_SEGMENT * self.live_percent / 100
    }

    fn message_bytes(self) -> u64 {
        self.segment_bytes / MESSAGES_PER_SEGMENT
    }

    fn message(self, index: u64) -> Bytes {
        index.to_le_bytes().repeat(self.message_bytes() as usize / 8).into()
    }
}

impl Scene {
    /// Publishes until the topic has its full size.
    fn filled(volume: Volume) -> Self {
        let disk = SimDisk::default();
        disk.set_capacity(Some(volume.segments * volume.segment_bytes));
        let (journal, _) = Journal::open(disk.clone(), volume.config(0)).expect("open");
        let (places, responses) = (BTreeMap::new(), vec![Op::ReuseSegments]);
        let mut scene = Self {
            volume,
            disk,
            journal,
            last: 0,
            last_quiet: 0,
            places,
            responses,
            alarms: 0,
            moved: 0,
            skips_syncs_of_moves: false,
        };
        scene.publish(volume.kept_messages()).expect("the topic fits");
        scene
    }

    fn publish(&mut self, batches: u64) -> Result<(), JournalError> {
        (0..batches).try_for_each(|_| self.write().and_then(|()| self.keep_up()))
    }

    fn write(&mut self) -> Result<(), JournalError> {
        let (index, mut ops) = (self.last + 1, std::mem::take(&mut self.responses));
        let payload = self.volume.message(index);
        ops.extend([TOPIC, QUEUE].map(|group| Op::Entry {
            key: test_key(group),
            index,
            term: 1,
            payload: payload.clone(),
        }));
        if index.is_multiple_of(COMPACT_EVERY) {
            let above = index - COMPACT_EVERY;
            ops.extend(compact(TOPIC, above, index, (above + 1..=index).collect()));
            ops.extend(compact(QUEUE, above, index, Vec::new()));
            let expired = self.places.extract_if(..=index.saturating_sub(self.volume.kept_messages()), |_, _| true);
            ops.push(Op::Dead { key: test_key(TOPIC), indexes: expired.map(|(old, _)| old).collect() });
            self.last_quiet += 1;
            ops.push(Op::Entry { key: test_key(QUIET), index: self.last_quiet, term: 1, payload: Bytes::new() });
        }
        let written = self.journal.write(&Batch { id: BatchId(index), ops })?;
        self.places.insert(index, written.records[0].location);
        self.last = index;
        Ok(())
    }

    /// Like the journal's thread: one task for each batch, and a few more while relocation is behind.
    fn keep_up(&mut self) -> Result<(), JournalError> {
        for _ in 0..8 {
            if let Some(task) = self.journal.next_task() {
                self.journal.task_done(task.run())?;
            }
            self.disk.skip_syncs(self.skips_syncs_of_moves && self.journal.is_relocation_behind());
            let maintenance = self.journal.maintenance_report();
            self.disk.skip_syncs(false);
            let maintenance = maintenance?.unwrap_or_default();
            assert_eq!(maintenance.damaged, []);
            self.alarms += u64::from(maintenance.space.is_some_and(|space| space.low));
            if maintenance.pinning.contains(&test_key(QUIET)) {
                self.responses.extend(compact(QUIET, 0, self.last_quiet, Vec::new()));
            }
            for body in maintenance.moves.iter().flat_map(|moves| &moves.bodies) {
                self.places.entry(body.index).and_modify(|place| *place = body.to);
                self.moved += 1;
            }
            self.responses.extend(maintenance.moves.map(|moves| Op::MovesTaken { id: moves.id }));
            if !self.journal.is_relocation_behind() {
                break;
            }
        }
        Ok(())
    }

    fn check_messages(&self) -> Result<(), String> {
        recount(&self.journal);
        let reader = self.journal.reader();
        let lost = self.places.iter().find(|(index, place)| reader.read(**place) != Ok(self.volume.message(**index)));
        lost.map_or(Ok(()), |(index, _)| Err(format!("message {index} is unreadable")))
    }

    fn restart(&mut self, nonce: u64) -> Result<(), String> {
        let (journal, recovered) =
            Journal::open(self.disk.clone(), self.volume.config(nonce)).map_err(|error| error.to_string())?;
        if recovered.forgetful || recovered.groups.iter().any(|group| group.corruption.is_some()) {
            return Err(format!("damage: {:?}", recovered.findings));
        }
        let [topic, _, quiet] = &recovered.groups[..] else { return Err("a group is lost".to_owned()) };
        let entries = topic.entries.iter().map(|entry| (entry.index, entry.location));
        let found: BTreeMap<u64, Location> = topic.bodies.iter().copied().chain(entries).collect();
        if let Some(index) = self.places.keys().find(|index| !found.contains_key(index)) {
            return Err(format!("message {index} is lost"));
        }
        [self.last, self.last_quiet] = [topic, quiet].map(|group| group.compacted + group.entries.len() as u64);
        (self.journal, self.places, self.responses) = (journal, found, vec![Op::ReuseSegments]);
        self.check_messages()
    }

    /// Writes without background work, until the garbage is well above the space that is left.
    fn publish_until_under_pressure(&mut self) {
        while self.disk.space().expect("space").free_bytes > 14 * self.volume.segment_bytes {
            self.write().expect("there is space");
        }
    }

    /// Stops after a write that relocation has yet to catch up with.
    fn publish_until_a_pass(&mut self) {
        let is_found = (0..1_000).any(|_| {
            self.keep_up().and_then(|()| self.write()).expect("there is space");
            self.journal.is_relocation_behind()
        });
        assert!(is_found, "no pass has begun");
    }
}

/// The volumes have the proportions of 8, 4 and 2 GiB with default settings.
#[test]
fn a_volume_with_80_percent_live_raises_no_alarm_and_writes_under_two_and_a_half_times() {
    for (segments, live_percent) in [(128, 60), (128, 80), (64, 80), (32, 60)] {
        let volume = Volume { segment_bytes: 512 << 10, segments, live_percent };
        let mut scene = Scene::filled(volume);
        let (before, batches) = (scene.disk.written_bytes(), 2 * volume.kept_messages());
        scene.publish(batches).expect("there is space");
        let written = (scene.disk.written_bytes() - before) as f64 / (2 * batches * volume.message_bytes()) as f64;
        println!(
            "{live_percent} % of {segments} segments: {written:.2} bytes written for each published, {} alarms",
            scene.alarms
        );
        assert!(scene.alarms == 0 && written < 2.5);
        assert_eq!(scene.check_messages(), Ok(()));
        let (usage, live_bytes) = (scene.journal.usage(), scene.places.len() as u64 * volume.message_bytes());
        assert!(usage.live_bytes.abs_diff(live_bytes) < live_bytes / 50, "{usage:?} for {live_bytes} bytes");
        assert_eq!(usage.live_bytes + usage.reclaimable_bytes, scene.journal.used_bytes());
        assert_eq!(usage.relocated_bytes, scene.moved * volume.message_bytes());
    }
}

/// Interrupts passes by kills in the middle of a write, failed syncs and a disk that others fill.
fn interrupt_passes(seed: u64, skips_syncs_of_moves: bool) -> Result<(), String> {
    let (mut rng, mut scene) = (Rng::new(seed), Scene::filled(SMALL));
    scene.skips_syncs_of_moves = skips_syncs_of_moves;
    for life in 1..=12 {
        scene.publish_until_a_pass();
        let nearly_all = Some(scene.disk.used_bytes() + rng.range(0, SMALL.segment_bytes));
        match life % 4 {
            0 => scene.disk.die_after(rng.range(0, 40)),
            1 => scene.disk.fail_sync_after(rng.range(0, 20)),
            2 => scene.disk.set_capacity(nearly_all),
            _ => scene.disk.set_quota(nearly_all),
        }
        let outcome = scene.publish(rng.range(20, 40));
        assert_eq!(outcome.is_ok(), life % 4 >= 2, "seed {seed}, life {life}: {outcome:?}");
        match rng.chance(70) {
            true => scene.disk.power_loss(&mut rng),
            false => scene.disk.process_crash(),
        }
        scene.disk.set_capacity(Some(SMALL.segments * SMALL.segment_bytes));
        scene.restart(life)?;
    }
    Ok(())
}

#[test]
fn crashes_torn_writes_and_a_full_disk_during_a_pass_lose_nothing() {
    for seed in 0..20 {
        assert_eq!(interrupt_passes(seed, false), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_planted_bug_of_unsynced_moves_is_found() {
    assert!((0..20).any(|seed| interrupt_passes(seed, true).is_err()));
}

/// Moving messages out of the segments of a hold would free nothing.
fn publish_during_a_hold(hides_links: bool) -> Result<(), String> {
    let mut scene = Scene::filled(Volume { segments: 64, ..SMALL });
    if hides_links {
        scene.disk.hide_links();
    }
    scene.publish_until_under_pressure();
    let (hold, files) = scene.journal.hold("backup").expect("a hold");
    scene.restart(1)?;
    let mut held = scene.places.clone();
    // A start copies the last batch to a new segment.
    held.retain(|_, place| hold.open(&format!("segment-{:010}.log", place.segment)).is_ok());
    let has_moved =
        |scene: &Scene| held.iter().any(|(index, old)| scene.places.get(index).is_some_and(|new| new != old));
    scene.publish(MESSAGES_PER_SEGMENT).map_err(|error| error.to_string())?;
    if has_moved(&scene) || scene.alarms > 0 {
        return Err(format!("held messages were moved, with {} alarms", scene.alarms));
    }
    assert!(!inspect(&HeldView::new(hold, files), InspectionDepth::EveryByte).expect("look").is_damaged);
    scene.disk.remove_hold("backup").expect("remove");
    scene.publish(2 * MESSAGES_PER_SEGMENT).expect("there is space");
    assert!(has_moved(&scene), "they are moved once the hold is gone");
    scene.check_messages()
}

#[test]
fn a_pass_leaves_the_segments_of_a_hold_alone() {
    assert_eq!(publish_during_a_hold(false), Ok(()));
    assert!(publish_during_a_hold(true).is_err(), "the planted bug is found");
}

#[test]
fn relocation_comes_to_rest_without_writes() {
    let mut scene = Scene::filled(Volume { live_percent: 60, ..SMALL });
    scene.publish_until_a_pass();
    let mut moved_after_idling = || {
        for _ in 0..500 {
            scene.journal.grant(1 << 20);
            scene.journal.write(&Batch { id: BatchId(0), ops: std::mem::take(&mut scene.responses) }).expect("write");
            scene.keep_up().expect("there is space");
        }
        scene.moved
    };
    assert_eq!(moved_after_idling(), moved_after_idling());
    assert!(!scene.journal.has_work(), "{:?} in {:?}", scene.journal.usage(), scene.disk.list());
}

/// Half of each segment is garbage, so the journal would empty them even without pressure.
#[test]
fn held_segments_are_not_copied_into_the_last_free_space() {
    let mut scene = Scene::filled(Volume { segments: 64, live_percent: 25, ..SMALL });
    scene.publish_until_under_pressure();
    let (hold, _) = scene.journal.hold("backup").expect("a hold");
    scene.disk.set_capacity(Some(scene.disk.used_bytes() + 8 * SMALL.segment_bytes));
    scene.restart(1).expect("a start");
    let mut held = scene.places.clone();
    held.retain(|_, place| hold.open(&format!("segment-{:010}.log", place.segment)).is_ok());
    for _ in 0..100 {
        scene.journal.grant(1 << 20);
        scene.journal.write(&Batch { id: BatchId(0), ops: std::mem::take(&mut scene.responses) }).expect("write");
        scene.keep_up().expect("there is space");
        let moved = held.iter().filter(|(index, old)| scene.places.get(index).is_some_and(|new| new != *old));
        assert_eq!((moved.count(), scene.alarms), (0, 0));
    }
}
