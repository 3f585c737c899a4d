//! The journal's writer: appends batches of records to the log, each with one write and one sync.

use crate::compact_index_collections::large_map_alias::LargeMap;
use crate::compact_index_collections::payloads_after_compaction::KeptBodies;
use crate::compact_index_collections::range_set::RangeSet;
use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::disk::free_space::SpaceMonitor;
use crate::disk::member_identity::{self, StoredIdentity};
use crate::format::checkpoint::{self, checkpoint_name};
use crate::format::checksum::Summed;
use crate::format::footer::FooterBuilder;
use crate::format::record::{
    BatchHeader, CheckpointMark, HardStatePayload, Kind, LISTED_GROUP_BYTES, ListedGroup, Record, bare_record,
    corrupt_record, indexes_record,
};
use crate::format::segment::{SealedSegment, SegmentHeader, align_up, segment_name};
use crate::maintenance::accounting::Accounting;
use crate::maintenance::background_tasks;
use crate::maintenance::keep_orphan_checkpoints::OrphanCheckpoints;
use crate::maintenance::scheduler::Scheduler;
use crate::reading::reader::{JournalReader, ReadableSegment};
use crate::recovery;
use crate::types::{
    Batch, Checkpoint, Corruption, HardState, JournalConfig, JournalError, Location, Op, RaftGroupKey, Recovered,
    Space, Usage, Written, WrittenRecord,
};
use crate::writing::active_segment::{ActiveSegment, NewFile, begin_segment, create_file};
use crate::writing::batch_buffer::BatchBuffer;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;

/// The largest batch. The limit is needed because locations have 32-bit offsets, and a segment may exceed its size by
/// one batch.
const MAX_BATCH_BYTES: u64 = 1 << 30;

/// The log of one member, open for writing. One thread owns it. [`JournalReader`]s can be used on any thread.
pub struct Journal<F: FileSystem> {
    fs: F,
    config: JournalConfig,
    reader: JournalReader<F>,
    accounting: Accounting,
    active: ActiveSegment<F>,
    older: LargeMap<u32, SealedSegment>,
    next_sequence: u64,
    identity_changes: u64,
    pub(crate) buffer: BatchBuffer,
    /// The list in the last batch header, kept for its allocation.
    listed: Vec<ListedGroup>,
    poisoned: bool,
    pub(crate) scheduler: Scheduler<F>,
}

/// A full segment whose footer is not written yet.
pub(crate) struct Unsealed<F: FileSystem> {
    pub sealed: SealedSegment,
    pub segment: Arc<ReadableSegment<F::File>>,
    pub footer: FooterBuilder,
}

/// The state that the recovery hands over to the writer.
pub(crate) struct Resume<F: FileSystem> {
    pub fs: F,
    pub config: JournalConfig,
    pub space: SpaceMonitor,
    pub reader: JournalReader<F>,
    pub accounting: Accounting,
    pub older: LargeMap<u32, SealedSegment>,
    pub unsealed: Vec<Unsealed<F>>,
    pub next_segment: u32,
    pub next_sequence: u64,
    pub first_bytes: u64,
    pub identity_changes: u64,
    /// Checkpoint files that damaged groups may need.
    pub orphans: OrphanCheckpoints,
    pub unread: BTreeSet<u32>,
}

/// The records of one call, and the work before and after writing them.
#[derive(Default)]
pub(super) struct Plan {
    pub records: Vec<Record>,
    /// Checkpoints that are stored as files, with the files' names.
    pub checkpoints: Vec<(String, RaftGroupKey, Checkpoint)>,
    pub identity: Option<Bytes>,
    /// Checkpoint files that are outdated after the write.
    superseded: Vec<String>,
}

impl<F: FileSystem> Journal<F> {
    /// Opens the journal in `fs`, which may be empty. All recovered data are durable. The caller must hold a lock, so
    /// that nobody else has the journal open.
    pub fn open(fs: F, config: JournalConfig) -> Result<(Self, Recovered), JournalError> {
        recovery::open(fs, config)
    }

    pub(crate) fn resume(resume: Resume<F>) -> Result<Self, JournalError> {
        let Resume { fs, mut config, mut space, reader, accounting, older, next_segment, next_sequence, .. } = resume;
        config.segment_bytes = config.segment_bytes.min(MAX_BATCH_BYTES);
        space.begin(&fs)?;
        let mut scheduler = Scheduler::new(space, next_segment, resume.unsealed);
        scheduler.background.keep(resume.orphans, resume.unread);
        let needed_bytes = resume.first_bytes + SegmentHeader::bytes_for(older.len(), config.block_bytes);
        let file = create_file(&fs, &config, &mut scheduler, needed_bytes)?;
        let active = begin_segment(&fs, &mut scheduler, &config, &reader, file, next_sequence, &older)?;
        Ok(Self {
            fs,
            config,
            reader,
            accounting,
            active,
            older,
            next_sequence,
            identity_changes: resume.identity_changes,
            buffer: BatchBuffer::default(),
            listed: Vec::new(),
            poisoned: false,
            scheduler,
        })
    }

    pub fn reader(&self) -> JournalReader<F> {
        self.reader.clone()
    }

    /// See [`Journal::write_many`].
    pub fn write(&mut self, batch: &Batch) -> Result<Written, JournalError> {
        let mut written = self.write_many(std::slice::from_ref(batch))?;
        Ok(written.pop().unwrap_or_default())
    }

    /// Makes all batches durable with one sync, in this order. A crash keeps all of the records or none.
    ///
    /// Nothing is written if the error is [`JournalError::BatchTooLarge`], or if [`Journal::may_retry`] is true for it.
    /// After any other error, the records may or may not be durable. The journal then refuses all further writes,
    /// because the page cache cannot be trusted after a failed sync.
    pub fn write_many(&mut self, batches: &[Batch]) -> Result<Vec<Written>, JournalError> {
        if self.poisoned {
            return Err(JournalError::Poisoned);
        }
        let plan = self.plan(batches)?;
        self.make_room(&plan).inspect_err(|error| self.poisoned = !matches!(error, JournalError::NoSpace { .. }))?;
        self.record_checkpoint_ops(batches);
        for op in batches.iter().flat_map(|batch| &batch.ops) {
            match op {
                Op::MovesTaken { id } => self.moves_taken(*id),
                Op::ReuseSegments => self.allow_reuse(),
                _ => {}
            }
        }
        self.poisoned = true;
        let locations = self.carry_out(plan)?;
        self.poisoned = false;
        Ok(report(batches, self.next_sequence - 1, &locations))
    }

    /// Includes the open segment.
    pub fn segment_count(&self) -> usize {
        self.older.len() + 1
    }

    /// Size of an older segment, including its footer.
    pub(crate) fn segment_bytes_of(&self, number: u32) -> u64 {
        self.accounting.usage(number).size_bytes()
    }

    /// Size of all segments, without reserved space.
    pub fn used_bytes(&self) -> u64 {
        self.accounting.segments().totals().sealed_bytes + self.active.position
    }

    pub fn usage(&self) -> Usage {
        let used_bytes = self.used_bytes();
        let live_bytes = self.accounting.segments().totals().live_bytes.min(used_bytes);
        Usage {
            live_bytes,
            reclaimable_bytes: used_bytes - live_bytes,
            relocated_bytes: self.scheduler.moves.moved_bytes,
        }
    }

    fn plan(&self, batches: &[Batch]) -> Result<Plan, JournalError> {
        let records = Vec::with_capacity(batches.iter().map(|batch| batch.ops.len()).sum());
        let mut plan = Plan { records, ..Plan::default() };
        let mut marks: BTreeMap<RaftGroupKey, CheckpointMark> = BTreeMap::new();
        let mut bodies = KeptBodies::new(batches, &self.accounting);
        for op in batches.iter().flat_map(|batch| &batch.ops) {
            if let Some(key) = op.key()
                && matches!(op, Op::Checkpoint { .. } | Op::Destroy { .. })
            {
                let old = marks.remove(&key).or_else(|| self.accounting.mark(key).cloned());
                plan.superseded.extend(old.and_then(|mark| checkpoint_name(key, &mark)));
            }
            if let Op::Destroy { key } = op {
                plan.superseded.extend(self.scheduler.background.orphans(key).iter().cloned());
            }
            match op {
                Op::Checkpoint { key, index, term, conf, machine } => {
                    // Each checkpoint of the call needs its own name.
                    let sequence = (self.next_sequence << 16) + plan.checkpoints.len() as u64;
                    let checkpoint =
                        Checkpoint { index: *index, term: *term, conf: conf.clone(), machine: machine.clone() };
                    let mark = checkpoint::mark_for(*key, &checkpoint, sequence, self.config.small_checkpoint_bytes);
                    plan.records.push(mark.record(*key, *term));
                    plan.checkpoints.extend(checkpoint_name(*key, &mark).map(|name| (name, *key, checkpoint)));
                    marks.insert(*key, mark);
                }
                Op::Identity(bytes) => plan.identity = Some(bytes.clone()),
                Op::Compact { key, above, up_to, live } => {
                    let kept = bodies.compact(*key, *above, *up_to, live);
                    plan.records.push(indexes_record(Kind::Compact, *key, *up_to, &kept));
                }
                _ => plan.records.extend(record_of(op)),
            }
            bodies.record(op);
        }
        let bytes = records_bytes(&plan.records);
        if bytes > MAX_BATCH_BYTES {
            return Err(JournalError::BatchTooLarge { bytes, limit: MAX_BATCH_BYTES });
        }
        Ok(plan)
    }

    fn carry_out(&mut self, mut plan: Plan) -> Result<Vec<Location>, JournalError> {
        let locations = self.append(&mut plan.records, true)?;
        if let Some(bytes) = plan.identity {
            self.identity_changes += 1;
            // If a start has found that records were lost (`Recovered::forgetful`), the caller writes the identity only
            // after it has recorded the loss. So the next start need not report the loss again.
            let stored = StoredIdentity { changes: self.identity_changes, forgetful: false, bytes };
            self.scheduler.space.with_space(&self.fs, || member_identity::store(&self.fs, &stored))?;
        }
        plan.superseded.into_iter().for_each(|name| self.scheduler.background.schedule_removal(name));
        Ok(locations)
    }

    /// Writes and syncs the records as one batch. `own` adds the journal's own records.
    pub(crate) fn append(&mut self, records: &mut Vec<Record>, own: bool) -> Result<Vec<Location>, JournalError> {
        if records.is_empty() {
            return if own { self.append_internal_records().map(|()| Vec::new()) } else { Ok(Vec::new()) };
        }
        let bytes = batch_bytes(records);
        if self.is_full_for(bytes) {
            self.roll(bytes)?;
        }
        self.write_batch(records, own)
    }

    /// Whether a batch of this size needs a new segment. A batch that is larger than an empty segment gets a larger
    /// segment.
    pub(super) fn is_full_for(&self, bytes: u64) -> bool {
        !self.is_fresh() && bytes > self.active_free_bytes()
    }

    fn is_fresh(&self) -> bool {
        self.active.first_sequence == self.next_sequence
    }

    /// Writes the records to the open segment. The caller has made sure that they fit, or that the segment has no batch
    /// yet.
    pub(crate) fn write_batch(&mut self, records: &mut Vec<Record>, own: bool) -> Result<Vec<Location>, JournalError> {
        let asked_bytes =
            if records.is_empty() { 0 } else { align_up(batch_bytes(records), u64::from(self.config.block_bytes)) };
        let active = self.active.number;
        for record in records.iter() {
            self.accounting.apply(record, active, record.payload.len() as u32);
        }
        let asked_for = records.len();
        let going = if own { self.add_internal_records(records) } else { Vec::new() };
        let locations = self.encode(records);
        self.write_buffer()?;
        for (record, location) in records.iter().zip(&locations) {
            self.active.footer.record(record, *location);
        }
        self.moves_written(&locations[asked_for..]);
        self.marks_written();
        // Only the caller's records allow further bodies to be moved. If moved bodies did so too, relocation would
        // never end.
        self.scheduler.relocation.earn(asked_bytes, self.pace());
        self.scheduler.pressure.record_written(asked_bytes);
        self.scheduler.background.written_bytes += asked_bytes;
        self.scheduler.locality.written_bytes += asked_bytes;
        for number in going {
            let segment = self.reader.remove(number);
            self.older.remove(&number);
            self.accounting.removed(number);
            self.scheduler.removed(number);
            self.segment_died(number, segment);
        }
        Ok(locations)
    }

    /// Writes an empty batch, whose header proves that the previous batches are durable. If the open segment is full,
    /// the header of the next segment proves it instead. Returns false if the next segment is not ready yet.
    pub(crate) fn append_empty_batch(&mut self) -> Result<bool, JournalError> {
        let bytes = align_up(BatchHeader::stored_bytes(0) as u64, u64::from(self.config.block_bytes));
        if self.is_fresh() {
            return Ok(true);
        }
        if bytes <= self.active_free_bytes() {
            self.encode(&[]);
            self.write_buffer()?;
        } else if self.scheduler.has_spare() {
            self.roll(bytes)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Writes an empty batch before the journal is closed. Unlike [`Self::append_empty_batch`], it always uses the open
    /// segment. A full segment becomes one block longer.
    pub(crate) fn end_with_empty_batch(&mut self) -> Result<(), JournalError> {
        if !self.is_fresh() {
            self.encode(&[]);
            self.write_buffer()?;
        }
        Ok(())
    }

    /// Writes the buffer to the end of the open segment, and syncs.
    fn write_buffer(&mut self) -> Result<(), JournalError> {
        let Self {
            fs, scheduler, active: ActiveSegment { number, segment, direct, position, footer, .. }, buffer, ..
        } = self;
        let failed = |operation, error| JournalError::io(operation, &segment_name(*number), error);
        // No part of this batch was synced, so the write can be repeated after space was freed.
        let write = || buffer.write(&segment.file, direct.as_ref(), *position).map_err(|error| failed("write", error));
        scheduler.space.with_space(fs, write)?;
        segment.file.sync_data().map_err(|error| failed("sync", error))?;
        *position += buffer.written(footer);
        self.next_sequence += 1;
        Ok(())
    }

    /// Encodes a batch into the buffer.
    fn encode(&mut self, records: &[Record]) -> Vec<Location> {
        let groups = ListedGroup::list(records, std::mem::take(&mut self.listed));
        let header = BatchHeader {
            epoch: self.active.segment.epoch,
            sequence: self.next_sequence,
            durable: self.next_sequence - 1,
            records_bytes: records_bytes(records) as u32,
            records: records.len() as u32,
            offset: self.active.position as u32,
            groups,
        };
        let (number, stamp) = (self.active.number, self.active.stamp);
        let locations = self.buffer.encode(&header, records, number, stamp, self.config.block_bytes);
        self.listed = header.groups;
        locations
    }

    /// Begins a new segment for a batch of this size. The old segment is completely synced, and a task writes its
    /// footer. An old segment without a batch is removed.
    pub(crate) fn roll(&mut self, batch_bytes: u64) -> Result<(), JournalError> {
        let file = match self.scheduler.take_spare().or_else(|| self.take_spare_file()) {
            Some(spare) => spare,
            None => {
                self.give_up_spare_files();
                self.remove_gone();
                let header_bytes = SegmentHeader::bytes_for(self.older.len() + 1, self.config.block_bytes);
                create_file(&self.fs, &self.config, &mut self.scheduler, header_bytes + batch_bytes)?
            }
        };
        self.roll_to(file)
    }

    /// Begins the next segment in this file. After [`JournalError::NoSpace`], the open segment stays in use.
    pub(crate) fn roll_to(&mut self, file: NewFile<F>) -> Result<(), JournalError> {
        let is_fresh = self.is_fresh();
        let last_sequence = self.next_sequence - 1;
        let sealed = SealedSegment {
            number: self.active.number,
            end: self.active.position as u32,
            epoch: self.active.segment.epoch,
            first_sequence: self.active.first_sequence,
            last_sequence,
            proven: last_sequence,
        };
        if !is_fresh {
            self.older.insert(sealed.number, sealed);
        }
        let (number, spare_name) = (file.number, file.spare_name.clone());
        let begun = begin_segment(
            &self.fs,
            &mut self.scheduler,
            &self.config,
            &self.reader,
            file,
            self.next_sequence,
            &self.older,
        );
        if begun.is_err() {
            self.older.remove(&sealed.number);
            // Remove the new file, because its header may have reached the disk despite the error. A start would then
            // take it for the newest segment, and ignore later writes to the present one. If the removal fails, there
            // must be no later writes: return `Io`, since the journal can continue after `NoSpace`.
            for file in spare_name.into_iter().chain([segment_name(number)]) {
                if let Some(source) = self.fs.remove(&file).err().filter(|error| error.kind() != ErrorKind::NotFound) {
                    return Err(JournalError::Io { operation: "remove", file, source });
                }
            }
            self.sync_dir()?;
        }
        let next = begun?;
        let ActiveSegment { segment, footer, .. } = std::mem::replace(&mut self.active, next);
        if is_fresh {
            self.reader.remove(sealed.number);
            self.scheduler.background.schedule_removal(segment_name(sealed.number));
        } else {
            self.accounting.sealed(&sealed);
            segment.set_sorted(self.accounting.is_sorted(sealed.number));
            self.scheduler.unsealed.push_back(Unsealed { sealed, segment, footer });
        }
        Ok(())
    }

    /// Moves the end of the log behind the batches that the new open segment has already.
    pub(crate) fn skip_written(&mut self, content: &[Summed], next_sequence: u64) {
        for summed in content {
            self.active.footer.summed_content(*summed);
            self.active.position += u64::from(summed.len);
        }
        self.next_sequence = next_sequence;
    }

    pub(crate) fn active_footer(&mut self) -> &mut FooterBuilder {
        &mut self.active.footer
    }

    pub(crate) fn config(&self) -> &JournalConfig {
        &self.config
    }

    pub(crate) fn older(&self) -> &LargeMap<u32, SealedSegment> {
        &self.older
    }

    pub(crate) fn accounting(&self) -> &Accounting {
        &self.accounting
    }

    pub(crate) fn accounting_mut(&mut self) -> &mut Accounting {
        &mut self.accounting
    }

    pub(crate) fn open_segment(&self, number: u32) -> Option<Arc<ReadableSegment<F::File>>> {
        self.reader.segment(number)
    }

    pub fn file_system(&self) -> &F {
        &self.fs
    }

    pub(crate) fn segment_bytes(&self) -> u64 {
        self.config.segment_bytes
    }

    pub(crate) fn small_checkpoint_bytes(&self) -> usize {
        self.config.small_checkpoint_bytes
    }

    pub(crate) fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    pub(crate) fn active_number(&self) -> u32 {
        self.active.number
    }

    pub(crate) fn active_bytes(&self) -> u64 {
        self.active.position
    }

    /// The number of batches in the open segment.
    pub(crate) fn active_batches(&self) -> u64 {
        self.next_sequence - self.active.first_sequence
    }

    /// Reserved bytes that are left in the open segment.
    pub(crate) fn active_free_bytes(&self) -> u64 {
        self.active.size_bytes.saturating_sub(self.active.position)
    }

    /// The free space at the last measurement.
    pub fn space(&self) -> Space {
        self.scheduler.space.report(self.unwritten_bytes())
    }

    /// See [`Space::unwritten_bytes`].
    pub(crate) fn unwritten_bytes(&self) -> u64 {
        self.active_free_bytes() + if self.scheduler.has_prepared_spare() { self.config.segment_bytes } else { 0 }
    }

    pub(crate) fn is_poisoned(&self) -> bool {
        self.poisoned
    }

    /// Refuses all operations from now on.
    pub(crate) fn poison(&mut self) {
        self.poisoned = true;
    }

    /// Accepts operations again, after the operation that began with [`Journal::poison`] has succeeded.
    pub(crate) fn unpoison(&mut self) {
        self.poisoned = false;
    }

    pub(super) fn sync_dir(&self) -> Result<(), JournalError> {
        self.fs.sync_dir().map_err(|error| JournalError::io("sync", "the data directory", error))
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.scheduler.pending_report.findings.extend(background_tasks::remove(&self.fs, name));
    }
}

/// The largest possible size of a batch with these records, without padding.
pub(crate) fn batch_bytes(records: &[Record]) -> u64 {
    BatchHeader::stored_bytes(0) as u64 + added_bytes(records)
}

/// The most bytes that these records can add to a batch.
pub(crate) fn added_bytes(records: &[Record]) -> u64 {
    (records.len() * LISTED_GROUP_BYTES) as u64 + records_bytes(records)
}

pub(crate) fn records_bytes(records: &[Record]) -> u64 {
    records.iter().map(|record| record.stored_bytes() as u64).sum()
}

/// The record of an operation, if nothing else is needed to build it.
fn record_of(op: &Op) -> Option<Record> {
    Some(match op {
        Op::Entry { key, index, term, payload } => {
            Record { kind: Kind::Entry, key: *key, index: *index, term: *term, payload: payload.clone() }
        }
        Op::Body { key, index, payload } => {
            Record { kind: Kind::Body, key: *key, index: *index, term: 0, payload: payload.clone() }
        }
        Op::HardState { key, term, vote, commit } => {
            HardStatePayload::record(*key, HardState { term: *term, vote: *vote, commit: *commit })
        }
        Op::Dead { key, indexes } => indexes_record(Kind::Dead, *key, 0, &RangeSet::of(indexes)),
        Op::Reset { key, index, term } => bare_record(Kind::Reset, *key, *index, *term),
        Op::Repaired { key } => corrupt_record(*key, &Corruption::default()),
        Op::Destroy { key } => bare_record(Kind::Destroy, *key, 0, 0),
        Op::Checkpoint { .. }
        | Op::BackgroundCheckpoint { .. }
        | Op::Compact { .. }
        | Op::Identity(_)
        | Op::ReadBack { .. }
        | Op::ReuseSegments
        | Op::MovesTaken { .. } => return None,
    })
}

/// Whether the operation has a record of its own in the batch.
fn has_record(op: &Op) -> bool {
    !matches!(
        op,
        Op::BackgroundCheckpoint { .. }
            | Op::Identity(_)
            | Op::MovesTaken { .. }
            | Op::ReadBack { .. }
            | Op::ReuseSegments
    )
}

/// Matches locations to the operations that they came from. The batch has one record for each operation with
/// [`has_record`], in the same order.
fn report(batches: &[Batch], sequence: u64, locations: &[Location]) -> Vec<Written> {
    let mut locations = locations.iter();
    let mut all = Vec::with_capacity(batches.len());
    for batch in batches {
        let mut written = Written { batch: batch.id, sequence, ..Written::default() };
        for op in batch.ops.iter().filter(|op| has_record(op)) {
            let Some(location) = locations.next().copied() else { break };
            if written.records.is_empty() && matches!(op, Op::Entry { .. } | Op::Body { .. }) {
                written.records.reserve(batch.ops.len());
            }
            match op {
                Op::Entry { key, index, term, .. } => {
                    written.records.push(WrittenRecord { key: *key, index: *index, term: *term, body: false, location })
                }
                Op::Body { key, index, .. } => {
                    written.records.push(WrittenRecord { key: *key, index: *index, term: 0, body: true, location })
                }
                Op::Checkpoint { key, index, .. } => written.checkpoints.push((*key, *index)),
                _ => {}
            }
        }
        all.push(written);
    }
    all
}
