//! The copying step of garbage collection: moves message bodies that are still needed out of old journal segments, so
//! that those segments can be deleted.
//!
//! One segment, the *source*, is emptied at a time. Its footer lists the records, and the accounting says which are live.
//! During a [pass](crate::maintenance::gc_planning), tasks copy the live bodies to a cold segment. Otherwise they only read
//! them, and the next batch includes them. The source stays until the caller confirms the
//! [moves](crate::maintenance::relocation_reports).
//!
//! Only bodies are moved, also those of a Raft snapshot that is still arriving. Entries above the prefix stay until the
//! group compacts its log.

use crate::disk::filesystem::FileSystem;
use crate::format::footer::{Footer, FooterRecords};
use crate::format::record::{Kind, LISTED_GROUP_BYTES, RECORD_HEADER_BYTES, Record};
use crate::maintenance::accounting::BodyState;
use crate::maintenance::background_tasks::TaskKind;
use crate::maintenance::cold_segment::Copied;
use crate::maintenance::gc_planning::{GcPass, Reason};
use crate::reading::reader::{Prefetched, ReadError};
use crate::types::{Damage, JournalError, Location, MovedBody, RaftGroupKey};
use crate::writing::writer::Journal;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// The bytes that are moved with one batch of the caller.
const STEP_BYTES: u64 = 256 << 10;
/// The bytes that one task copies to a cold segment. It takes more if the caller has earned more since the last one,
/// because the journal hands out only one task for each write.
const PASS_STEP_BYTES: u64 = 1 << 20;
const MAX_STEP_BYTES: u64 = 4 << 20;
/// The writing thread examines this many footer records at a time, which takes about a millisecond.
const STEP_RECORDS: usize = 20_000;
/// The bytes that may be moved grow with those that the caller writes, up to this number.
const MAX_CREDIT_BYTES: u64 = 4 << 20;
/// How many bytes may be moved for each byte that the caller writes. At this rate, segments that are two thirds live
/// are emptied as fast as new segments are filled.
const EARNED_PER_BYTE: u64 = 2;
/// Under pressure, the credit may grow to this many bytes for each unit of the pace.
const MAX_CREDIT_PER_PACE: u64 = 16 << 20;

/// A live body in the segment that is being emptied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LiveBody {
    kind: Kind,
    pub key: RaftGroupKey,
    pub index: u64,
    pub location: Location,
}

impl LiveBody {
    /// Its record at a new location.
    pub(crate) fn record(&self, payload: Bytes) -> Record {
        Record { kind: Kind::Body, key: self.key, index: self.index, term: 0, payload }
    }

    pub(crate) fn moved_to(&self, to: Location) -> MovedBody {
        MovedBody { key: self.key, index: self.index, from: self.location, to }
    }
}

#[derive(Default)]
enum Step {
    #[default]
    Idle,
    /// A task reads the footer.
    Opening,
    /// The live records of the footer are collected. The last record of an index counts.
    Picking {
        records: FooterRecords,
        found: BTreeMap<(RaftGroupKey, u64), LiveBody>,
    },
    Moving {
        todo: VecDeque<LiveBody>,
    },
    /// A task reads or copies payloads.
    Reading {
        todo: VecDeque<LiveBody>,
    },
    /// The payloads are written with the next batch.
    Ready {
        todo: VecDeque<LiveBody>,
        bodies: Vec<(LiveBody, Bytes)>,
        seen_by_maintenance: bool,
    },
}

#[derive(Default)]
pub(crate) struct Relocation {
    segment: u32,
    step: Step,
    /// Where to go on loading the source into the page cache. Bodies are copied group by group, which would take a small
    /// read for each body of a scattered segment.
    prefetch_from: Option<u64>,
    /// The number of bytes that may be moved now.
    credit: u64,
    /// What the caller's writes have added to the credit since the last step.
    earned: u64,
    /// The bodies in the batch that is being written.
    leaving: Vec<LiveBody>,
}

impl Relocation {
    /// `pace` is that under [pressure](crate::maintenance::disk_pressure).
    pub(crate) fn earn(&mut self, written_bytes: u64, pace: Option<u64>) {
        let bytes = written_bytes.saturating_mul(pace.unwrap_or(EARNED_PER_BYTE));
        self.earned = self.earned.saturating_add(bytes);
        self.grant(bytes, pace);
    }

    pub(crate) fn grant(&mut self, bytes: u64, pace: Option<u64>) {
        let limit = pace.map_or(MAX_CREDIT_BYTES, |pace| pace * MAX_CREDIT_PER_PACE);
        self.credit = self.credit.saturating_add(bytes).min(limit);
    }

    /// The segment that is being emptied.
    pub(crate) fn source(&self) -> Option<u32> {
        (!matches!(self.step, Step::Idle)).then_some(self.segment)
    }

    pub(crate) fn cancel(&mut self) {
        self.step = Step::Idle;
    }

    pub(crate) fn removed(&mut self, segment: u32) {
        if self.segment == segment {
            self.cancel();
        }
    }

    /// Bytes that the moved bodies add to the next batch.
    pub(crate) fn ready_bytes(&self) -> u64 {
        let Step::Ready { bodies, .. } = &self.step else { return 0 };
        bodies.iter().map(|(_, payload)| (payload.len() + RECORD_HEADER_BYTES + LISTED_GROUP_BYTES) as u64).sum()
    }

    pub(crate) fn has_bodies(&self) -> bool {
        matches!(self.step, Step::Ready { .. })
    }

    /// True at the second call for the same bodies, because no batch has come in between.
    pub(crate) fn waited_long_enough(&mut self) -> bool {
        match &mut self.step {
            Step::Ready { seen_by_maintenance, .. } => std::mem::replace(seen_by_maintenance, true),
            _ => false,
        }
    }
}

impl<F: FileSystem> Journal<F> {
    /// Whether space is running out, and relocation has not kept pace with the writes. The caller should then run tasks
    /// and [`Journal::maintenance_report`] for a moment before it writes again. That delays publishers less than the disk alarm would.
    pub fn is_relocation_behind(&self) -> bool {
        let scheduler = &self.scheduler;
        let has_work = scheduler.relocation.source().is_some() || scheduler.pass.is_some();
        let is_due = scheduler.relocation.credit >= self.step_bytes() || scheduler.is_pass_complete();
        has_work && is_due && !scheduler.own_refused && self.is_space_urgent()
    }

    fn step_bytes(&self) -> u64 {
        if self.scheduler.pass.is_some() {
            self.scheduler.relocation.earned.clamp(PASS_STEP_BYTES, MAX_STEP_BYTES).min(self.segment_bytes() / 4)
        } else if self.is_under_pressure() {
            // A step that does not fit ends the open segment early.
            MAX_STEP_BYTES.min(self.segment_bytes() / 8)
        } else {
            STEP_BYTES
        }
    }

    /// Sorting uses spare bandwidth, unless it keeps a pass waiting that would free space.
    fn credit(&mut self) -> &mut u64 {
        let sorts = matches!(self.scheduler.pass, Some(GcPass { reason: Reason::Locality, .. }));
        match sorts && !self.is_wasteful() && !self.is_under_pressure() {
            true => &mut self.scheduler.locality.credit,
            false => &mut self.scheduler.relocation.credit,
        }
    }

    fn spend(&mut self, bytes: u64) {
        let credit = self.credit();
        *credit = credit.saturating_sub(bytes);
    }

    /// Continues relocation until a task is needed, and returns its kind.
    pub(crate) fn relocation_task(&mut self) -> Option<TaskKind<F>> {
        match std::mem::take(&mut self.scheduler.relocation.step) {
            Step::Idle => self.begin_relocation(),
            Step::Picking { records, found } => self.pick(records, found).and_then(|todo| self.move_next(todo)),
            Step::Moving { todo } => self.move_next(todo),
            step => {
                self.scheduler.relocation.step = step;
                None
            }
        }
    }

    fn begin_relocation(&mut self) -> Option<TaskKind<F>> {
        let source = self.next_source()?;
        let sealed = *self.older().get(&source)?;
        let segment = self.open_segment(source)?;
        let prefetch_from = self.accounting().usage(source).is_worth_sorting().then_some(0);
        let relocation = &mut self.scheduler.relocation;
        (relocation.segment, relocation.step, relocation.prefetch_from) = (source, Step::Opening, prefetch_from);
        Some(TaskKind::Open { segment, sealed })
    }

    /// Called when a task has read the footer.
    pub(crate) fn relocation_opened(&mut self, footer: Option<Footer>) {
        let relocation = &mut self.scheduler.relocation;
        if !matches!(relocation.step, Step::Opening) {
            return;
        }
        match footer {
            Some(footer) => {
                relocation.step = Step::Picking { records: footer.records(), found: BTreeMap::new() };
            }
            None => self.relocation_ended(),
        }
    }

    /// Returns the live bodies in the order of their groups, once the whole footer is examined.
    fn pick(
        &mut self,
        mut records: FooterRecords,
        mut found: BTreeMap<(RaftGroupKey, u64), LiveBody>,
    ) -> Option<VecDeque<LiveBody>> {
        let limit = self.scheduler.pass.as_ref().map_or(usize::MAX, GcPass::bodies_left);
        for _ in 0..STEP_RECORDS {
            let Some((Record { kind, key, index, .. }, location)) = records.next() else {
                return Some(found.into_values().collect());
            };
            let body = LiveBody { kind, key, index, location };
            if (found.len() < limit || found.contains_key(&(key, index))) && self.is_still_there(&body) {
                found.insert((key, index), body);
            }
        }
        self.scheduler.relocation.step = Step::Picking { records, found };
        None
    }

    pub(crate) fn state_of(&self, body: &LiveBody) -> BodyState {
        self.accounting().body_state(body.kind, body.key, body.index, body.location.segment)
    }

    fn is_still_there(&self, body: &LiveBody) -> bool {
        self.state_of(body) == BodyState::Live
    }

    fn move_next(&mut self, mut todo: VecDeque<LiveBody>) -> Option<TaskKind<F>> {
        while todo.pop_front_if(|body| !self.is_still_there(body)).is_some() {}
        let Some(segment) = self.open_segment(self.scheduler.relocation.segment).filter(|_| !todo.is_empty()) else {
            self.relocation_ended();
            return self.begin_relocation();
        };
        let (step_bytes, credit) = (self.step_bytes(), *self.credit());
        // Each step of a pass costs a sync and padding.
        let min_bytes = if self.scheduler.pass.is_some() { step_bytes.min(STEP_BYTES) } else { 1 };
        let prefetch = self.scheduler.relocation.prefetch_from;
        if credit < min_bytes || prefetch.is_some() {
            self.scheduler.relocation.step = Step::Moving { todo };
            return prefetch.filter(|_| credit >= min_bytes).map(|offset| TaskKind::Prefetch { segment, offset });
        }
        let bodies = self.take_step(&mut todo, step_bytes.min(credit));
        self.scheduler.relocation.step = Step::Reading { todo };
        Some(match &self.scheduler.pass {
            Some(pass) => TaskKind::Copy { segment, bodies, to: pass.cold.file.clone() },
            None => TaskKind::Read { segment, bodies },
        })
    }

    fn take_step(&mut self, todo: &mut VecDeque<LiveBody>, step_bytes: u64) -> Vec<LiveBody> {
        let (mut bodies, mut bytes) = (Vec::new(), 0);
        while bytes < step_bytes
            && let Some(body) = todo.pop_front()
        {
            if self.is_still_there(&body) {
                bytes += u64::from(body.location.len) + RECORD_HEADER_BYTES as u64;
                bodies.push(body);
            }
        }
        self.spend(bytes);
        self.scheduler.relocation.earned = 0;
        bodies
    }

    /// Called when nothing more can be moved out of the segment. During a pass, the copied bodies still count as its own.
    fn relocation_ended(&mut self) {
        let segment = self.scheduler.relocation.segment;
        let last_copied = self.scheduler.pass.as_ref().and_then(|pass| pass.cold.bodies().next_back());
        if last_copied.is_none_or(|body| body.location.segment != segment) {
            self.accounting_mut().set_stuck(segment);
        }
        self.scheduler.relocation.cancel();
    }

    /// Only sorting pays for these reads. Freeing space must keep its pace.
    pub(crate) fn relocation_prefetched(&mut self, Prefetched { next, disk_bytes }: Prefetched) {
        self.scheduler.relocation.prefetch_from = next;
        self.scheduler.locality.credit = self.scheduler.locality.credit.saturating_sub(disk_bytes);
    }

    /// Called when a task has copied payloads to the cold segment.
    pub(crate) fn relocation_copied(&mut self, Copied { batch, unreadable }: Copied) -> Result<(), JournalError> {
        if let Step::Reading { todo } = std::mem::take(&mut self.scheduler.relocation.step) {
            self.scheduler.relocation.step = Step::Moving { todo };
        }
        self.report_unreadable(unreadable);
        self.pass_copied(batch)
    }

    /// Called when a task has read payloads. Unreadable payloads stay where they are, and are reported.
    pub(crate) fn relocation_read(&mut self, read: Vec<(LiveBody, Result<Bytes, ReadError>)>) {
        let relocation = &mut self.scheduler.relocation;
        let Step::Reading { todo } = std::mem::replace(&mut relocation.step, Step::Idle) else { return };
        let mut bodies = Vec::new();
        let mut damaged = Vec::new();
        for (body, payload) in read {
            match payload {
                Ok(payload) => bodies.push((body, payload)),
                Err(error) => damaged.push((body, error)),
            }
        }
        relocation.step = match bodies.is_empty() {
            true => Step::Moving { todo },
            false => Step::Ready { todo, bodies, seen_by_maintenance: false },
        };
        self.report_unreadable(damaged);
    }

    fn report_unreadable(&mut self, unreadable: Vec<(LiveBody, ReadError)>) {
        for (body, error) in unreadable {
            self.reader().record_failure(&error);
            if self.is_still_there(&body) {
                let LiveBody { key, index, .. } = body;
                self.scheduler.pending_report.damaged.push(Damage { key, index, why: error.to_string() });
            }
        }
    }

    pub(crate) fn add_moves(&mut self, records: &mut Vec<Record>) {
        let step = std::mem::replace(&mut self.scheduler.relocation.step, Step::Idle);
        let Step::Ready { todo, bodies, .. } = step else {
            self.scheduler.relocation.step = step;
            return;
        };
        self.scheduler.relocation.step = Step::Moving { todo };
        let active = self.active_number();
        for (body, payload) in bodies {
            if !self.is_still_there(&body) {
                continue;
            }
            let record = body.record(payload);
            self.accounting_mut().apply(&record, active, body.location.len);
            self.scheduler.relocation.leaving.push(body);
            records.push(record);
        }
    }

    /// Called when the moved bodies are durable. `locations` begins with their new locations.
    pub(crate) fn moves_written(&mut self, locations: &[Location]) {
        let leaving = self.scheduler.relocation.leaving.drain(..);
        let moved: Vec<MovedBody> = leaving.zip(locations).map(|(body, to)| body.moved_to(*to)).collect();
        self.report_moves(&moved);
    }
}
