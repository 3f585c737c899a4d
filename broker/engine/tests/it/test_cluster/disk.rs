//! A disk in memory. Every batch is durable at once, unless the disk is stopped. A restarted member recovers the
//! written records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use holdfast_engine::Input;
use holdfast_journal::{
    Batch, Checkpoint, CheckpointStored, EntryReader, HardState, Location, MaintenanceReport, Op, RaftGroupKey,
    ReadError, Recovered, RecoveredEntry, RecoveredGroup, Written, WrittenRecord,
};

/// The payloads, and the records that refer to them. The offset of a location is an index into the payloads.
#[derive(Clone, Default)]
pub struct MemoryDisk(Arc<Mutex<Contents>>);

#[derive(Default)]
struct Contents {
    payloads: Vec<Bytes>,
    /// Payloads that can no longer be read.
    rotten: BTreeSet<u32>,
    /// Payloads that are in the operating system's cache. All others must be read from the disk, which may be slow. If
    /// `None`, no read is slow.
    read: Option<BTreeSet<u32>>,
    /// How many of the next reads fail, whatever they read.
    failing_reads: usize,
    read_bytes: u64,
    checkpoint_bytes: usize,
    identity: Option<Bytes>,
    groups: BTreeMap<RaftGroupKey, RecoveredGroup>,
    /// The batches that wait, if the disk is stopped.
    stalled: Option<Vec<Batch>>,
}

impl MemoryDisk {
    pub fn read_bytes(&self) -> u64 {
        self.0.lock().expect("no panic holds it").read_bytes
    }

    pub fn fail_reads(&self, count: usize) {
        self.0.lock().expect("no panic holds it").failing_reads = count;
    }

    /// Empties the operating system's cache.
    pub fn cool_down(&self) {
        self.0.lock().expect("no panic holds it").read = Some(BTreeSet::new());
    }

    /// The share of checkpoints in all that was written. An entry takes 64 bytes besides its payload.
    pub fn checkpoint_percent(&self) -> usize {
        let contents = self.0.lock().expect("no panic holds it");
        let entry_bytes: usize = contents.payloads.iter().map(|payload| payload.len() + 64).sum();
        100 * contents.checkpoint_bytes / (contents.checkpoint_bytes + entry_bytes)
    }

    pub fn stall(&self) {
        self.0.lock().expect("no panic holds it").stalled.get_or_insert_default();
    }

    pub fn is_stalled(&self) -> bool {
        self.0.lock().expect("no panic holds it").stalled.is_some()
    }

    pub fn hold(&self, batch: Batch) {
        self.0.lock().expect("no panic holds it").stalled.get_or_insert_default().push(batch);
    }

    /// Ends the stop, and returns the batches that waited.
    pub fn resume(&self) -> Vec<Batch> {
        self.0.lock().expect("no panic holds it").stalled.take().unwrap_or_default()
    }

    /// Makes all payloads with this text unreadable. Returns the records that refer to them.
    pub fn rot(&self, text: &str) -> Vec<(RaftGroupKey, u64)> {
        let mut contents = self.0.lock().expect("no panic holds it");
        let contents = &mut *contents;
        let holds_it = |payload: &Bytes| payload.windows(text.len()).any(|part| part == text.as_bytes());
        let rotten = contents.payloads.iter().enumerate().filter(|(_, payload)| holds_it(payload));
        let rotten: BTreeSet<u32> = rotten.map(|(at, _)| at as u32).collect();
        let mut found = Vec::new();
        for group in contents.groups.values() {
            let entries = group.entries.iter().map(|entry| (entry.index, entry.location));
            let all = group.bodies.iter().copied().chain(entries);
            found.extend(all.filter(|(_, at)| rotten.contains(&at.offset)).map(|(index, _)| (group.key, index)));
        }
        contents.rotten.extend(rotten);
        found
    }

    /// Changes this text in all payloads. They stay readable, like those of a replica with another history.
    pub fn falsify(&self, text: &str) {
        for payload in &mut self.0.lock().expect("no panic holds it").payloads {
            if let Some(at) = payload.windows(text.len()).position(|part| part == text.as_bytes()) {
                *payload = [&payload[..at], b"?", &payload[at + 1..]].concat().into();
            }
        }
    }

    /// Writes a batch. Returns the inputs that report this to the member.
    pub fn write(&self, batch: Batch) -> [Input; 2] {
        let mut contents = self.0.lock().expect("no panic holds it");
        let mut written = Written { batch: batch.id, ..Written::default() };
        let mut maintenance = MaintenanceReport::default();
        for op in batch.ops {
            if let Op::BackgroundCheckpoint { key, id, ref machine, .. } = op {
                contents.checkpoint_bytes += machine.len();
                maintenance.checkpoints.push(CheckpointStored { key, id, stored: true });
            }
            if let Op::ReadBack { key } = op {
                maintenance.read_back.push((key, contents.group(key).checkpoint.clone()));
            }
            contents.carry_out(op, &mut written);
        }
        [Input::Written(written), Input::Maintenance(maintenance)]
    }

    /// The records that a member finds on the disk when it starts.
    pub fn recover(&self) -> Recovered {
        let contents = self.0.lock().expect("no panic holds it");
        Recovered {
            forgetful: false,
            sequence: 0,
            identity: contents.identity.clone(),
            groups: contents.groups.values().cloned().collect(),
            findings: Vec::new(),
        }
    }
}

impl Contents {
    fn store(&mut self, payload: Bytes) -> Location {
        let location = Location { segment: 0, offset: self.payloads.len() as u32, len: payload.len() as u32 };
        self.payloads.push(payload);
        location
    }

    fn group(&mut self, key: RaftGroupKey) -> &mut RecoveredGroup {
        self.groups.entry(key).or_insert_with(|| RecoveredGroup { key, ..RecoveredGroup::default() })
    }

    fn carry_out(&mut self, op: Op, written: &mut Written) {
        match op {
            Op::Entry { key, index, term, payload } => {
                let location = self.store(payload);
                let group = self.group(key);
                group.entries.retain(|entry| entry.index < index);
                group.entries.push(RecoveredEntry { index, term, location });
                written.records.push(WrittenRecord { key, index, term, body: false, location });
            }
            Op::Body { key, index, payload } => {
                let location = self.store(payload);
                self.group(key).bodies.retain(|(other, _)| *other != index);
                keep_body(self.group(key), index, location);
                written.records.push(WrittenRecord { key, index, term: 0, body: true, location });
            }
            Op::HardState { key, term, vote, commit } => {
                self.group(key).hard_state = Some(HardState { term, vote, commit });
            }
            Op::BackgroundCheckpoint { key, index, term, conf, machine, .. } => {
                self.group(key).checkpoint = Some(Checkpoint { index, term, conf, machine });
            }
            Op::Checkpoint { key, index, term, conf, machine } => {
                self.group(key).checkpoint = Some(Checkpoint { index, term, conf, machine });
                written.checkpoints.push((key, index));
            }
            Op::Compact { key, above, up_to, live } => {
                let group = self.group(key);
                leave_bodies(group, up_to);
                group.bodies.retain(|(index, _)| !(above + 1..=up_to).contains(index) || live.contains(index));
            }
            Op::Dead { key, indexes } => self.group(key).bodies.retain(|(index, _)| !indexes.contains(index)),
            Op::Reset { key, index, .. } => {
                let group = self.group(key);
                leave_bodies(group, index);
                group.entries.clear();
            }
            Op::Destroy { key } => {
                self.groups.remove(&key);
            }
            Op::Identity(bytes) => self.identity = Some(bytes),
            Op::Repaired { key } => self.group(key).corruption = None,
            Op::MovesTaken { .. } | Op::ReadBack { .. } | Op::ReuseSegments => {}
        }
    }
}

fn keep_body(group: &mut RecoveredGroup, index: u64, location: Location) {
    if let Err(at) = group.bodies.binary_search_by_key(&index, |(index, _)| *index) {
        group.bodies.insert(at, (index, location));
    }
}

/// Compacts the log: removes the entries up to `up_to`, but keeps the message bodies in them.
fn leave_bodies(group: &mut RecoveredGroup, up_to: u64) {
    group.compacted = group.compacted.max(up_to);
    let entries = std::mem::take(&mut group.entries);
    let (below, above): (Vec<_>, Vec<_>) = entries.into_iter().partition(|entry| entry.index <= up_to);
    group.entries = above;
    for entry in below {
        keep_body(group, entry.index, entry.location);
    }
}

impl EntryReader for MemoryDisk {
    fn read(&self, location: Location) -> Result<Bytes, ReadError> {
        let mut contents = self.0.lock().expect("no panic holds it");
        if contents.failing_reads > 0 {
            contents.failing_reads -= 1;
            return Err(ReadError::Damaged { location });
        }
        if contents.rotten.contains(&location.offset) {
            return Err(ReadError::Damaged { location });
        }
        if let Some(read) = &mut contents.read {
            read.insert(location.offset);
        }
        contents.read_bytes += u64::from(location.len);
        contents.payloads.get(location.offset as usize).cloned().ok_or(ReadError::Gone { location })
    }

    fn read_now(&self, location: Location) -> Option<Result<Bytes, ReadError>> {
        let contents = self.0.lock().expect("no panic holds it");
        let waits = contents.read.as_ref().is_some_and(|read| !read.contains(&location.offset));
        drop(contents);
        (!waits).then(|| self.read(location))
    }
}
