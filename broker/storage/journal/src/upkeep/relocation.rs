//! Moves live bodies out of old segments, so that the segments can be removed.
//!
//! One segment is emptied at a time. Its footer lists the records, and the accounting says which are live. A chore
//! ([`crate::upkeep::chore`]) reads the live bodies, and the next batch includes them as new bodies. The old segment stays
//! until the caller confirms the new locations.
//!
//! Only bodies below their group's prefix are moved. Entries above the prefix stay until the group compacts its log.
//! If there are many, they get segments of their own ([`crate::upkeep::gathering`]).

use crate::disk::filesystem::FileSystem;
use crate::format::footer::{Footer, FooterRecords};
use crate::format::record::{Kind, LISTED_GROUP_BYTES, RECORD_HEADER_BYTES, Record};
use crate::reading::reader::ReadError;
use crate::types::{Damage, GroupKey, Location, MovedBody, Moves};
use crate::upkeep::accounting::Candidates;
use crate::upkeep::chore::Task;
use crate::upkeep::keeper::MOSTLY_DEAD;
use crate::writing::writer::Journal;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// The bytes that are moved with one batch.
const STEP_BYTES: u64 = 256 << 10;
/// While bodies are gathered, a step is as large as the caller has earned since the last one, up to this size. Large
/// batches would otherwise outweigh the bodies.
const LARGEST_STEP_BYTES: u64 = 2 << 20;
/// The writing thread examines this many footer records at a time, which takes about a millisecond.
const STEP_RECORDS: usize = 20_000;
/// The bytes that may be moved grow with those that the caller writes, up to this number.
const MOST_CREDIT_BYTES: u64 = 4 << 20;
/// How many bytes may be moved for each byte that the caller writes. At this rate, segments that are two thirds live
/// are emptied as fast as new segments are filled.
const EARNED_PER_BYTE: u64 = 2;
/// During a pass, the credit may grow to this many bytes for each unit of its pace.
const MAX_CREDIT_PER_PACE: u64 = 4 << 20;
/// Segments with a larger live part, in thousandths, are not emptied. Emptying them would write nine times what it
/// frees.
pub(crate) const NEARLY_ALL_LIVE: u64 = 900;

/// A live body in the segment that is being emptied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LiveBody {
    kind: Kind,
    key: GroupKey,
    index: u64,
    pub location: Location,
}

enum Step {
    Idle,
    /// A chore reads the footer.
    Opening,
    /// The live records of the footer are collected. The last record of an index counts.
    Picking {
        records: FooterRecords,
        found: BTreeMap<(GroupKey, u64), LiveBody>,
    },
    Moving {
        todo: VecDeque<LiveBody>,
    },
    /// A chore reads payloads.
    Reading {
        todo: VecDeque<LiveBody>,
    },
    /// The payloads are written with the next batch.
    Ready {
        todo: VecDeque<LiveBody>,
        bodies: Vec<(LiveBody, Bytes)>,
        seen_by_upkeep: bool,
    },
}

pub(crate) struct Relocation {
    segment: u32,
    step: Step,
    /// The number of bytes that may be moved now.
    credit: u64,
    /// What the caller's writes have added to the credit since the last step.
    earned: u64,
    last_id: u64,
    /// Moves that the caller has not confirmed, with their old segments.
    awaited: BTreeMap<u64, u32>,
    leaving: Vec<LiveBody>,
    /// See [`crate::Usage::relocated_bytes`].
    pub moved_bytes: u64,
}

impl Default for Relocation {
    fn default() -> Self {
        Self {
            segment: 0,
            step: Step::Idle,
            credit: 0,
            earned: 0,
            last_id: 0,
            awaited: BTreeMap::new(),
            leaving: Vec::new(),
            moved_bytes: 0,
        }
    }
}

impl Relocation {
    /// `pace` is that of the [pass](crate::upkeep::pressure) under way.
    pub(crate) fn earn(&mut self, written_bytes: u64, pace: Option<u64>) {
        let bytes = written_bytes.saturating_mul(pace.unwrap_or(EARNED_PER_BYTE));
        self.earned = self.earned.saturating_add(bytes);
        self.grant(bytes, pace);
    }

    pub(crate) fn grant(&mut self, bytes: u64, pace: Option<u64>) {
        let limit = pace.map_or(MOST_CREDIT_BYTES, |pace| pace * MAX_CREDIT_PER_PACE);
        self.credit = self.credit.saturating_add(bytes).min(limit);
    }

    /// A pass begins without the credit of earlier writes, which would make the next write wait for it.
    pub(crate) fn forfeit_credit(&mut self) {
        self.credit = 0;
    }

    pub(crate) fn removed(&mut self, segment: u32) {
        if self.segment == segment {
            self.step = Step::Idle;
        }
    }

    /// Whether the writing thread has work to do before the next chore.
    pub(crate) fn is_picking(&self) -> bool {
        matches!(self.step, Step::Picking { .. })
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
            Step::Ready { seen_by_upkeep, .. } => std::mem::replace(seen_by_upkeep, true),
            _ => false,
        }
    }
}

impl<F: FileSystem> Journal<F> {
    /// Whether space is running out, and relocation has not kept pace with the writes. The caller should then run chores
    /// and [`Journal::upkeep`] for a moment before it writes again. That delays publishers less than the disk alarm would.
    pub fn is_relocation_behind(&self) -> bool {
        let relocation = &self.keeper.relocation;
        let waits = self.keeper.own_refused || matches!(relocation.step, Step::Idle) && self.pass_awaits_caller();
        self.keeper.pressure.is_in_pass() && !waits && relocation.credit >= self.step_bytes()
    }

    fn step_bytes(&self) -> u64 {
        if self.keeper.pressure.is_in_pass() {
            // A step that does not fit ends the open segment early.
            return LARGEST_STEP_BYTES.min(self.segment_bytes() / 8);
        }
        let largest = if self.keeper.gathering.is_under_way() { LARGEST_STEP_BYTES } else { STEP_BYTES };
        self.keeper.relocation.earned.clamp(STEP_BYTES, largest)
    }

    /// Continues relocation until a chore is needed, and returns that chore's task.
    pub(crate) fn relocation_task(&mut self) -> Option<Task<F>> {
        match std::mem::replace(&mut self.keeper.relocation.step, Step::Idle) {
            Step::Idle => self.begin_relocation(),
            Step::Picking { records, found } => {
                self.pick(records, found);
                None
            }
            Step::Moving { todo } => self.read_next(todo),
            step => {
                self.keeper.relocation.step = step;
                None
            }
        }
    }

    fn begin_relocation(&mut self) -> Option<Task<F>> {
        if self.pass_awaits_caller() {
            return None;
        }
        let is_wasteful = self.is_wasteful();
        let victim = self.next_of_pass().or_else(|| self.segment_to_gather(is_wasteful));
        let victim = victim.or_else(|| is_wasteful.then(|| self.victim())?)?;
        let sealed = *self.older().get(&victim)?;
        let segment = self.open_segment(victim)?;
        let relocation = &mut self.keeper.relocation;
        (relocation.segment, relocation.step) = (victim, Step::Opening);
        Some(Task::Open { segment, sealed })
    }

    /// Chooses the segment to empty next: the oldest of those with about the smallest live part.
    ///
    /// While groups are asked to release a mostly dead segment, that is the cheaper way to free space. Segments that are
    /// mostly live wait for it if the disk allows.
    fn victim(&self) -> Option<u32> {
        let candidates = Candidates::below(NEARLY_ALL_LIVE);
        let victim = self.accounting().segments().oldest_movable(candidates, self.active_number()).next()?;
        let may_wait = self.accounting().usage(victim).live_part() >= MOSTLY_DEAD && self.keeper.space.has_plenty();
        (!may_wait || self.newest_pinned().is_none()).then_some(victim)
    }

    /// Whether the log uses much more space than its live records. It may use 80 % more and one segment. While the disk
    /// is nearly full, it may use at most two segments more, because publishers wait for that space.
    pub(crate) fn is_wasteful(&self) -> bool {
        let totals = self.accounting().segments().totals();
        let live = totals.live_bytes;
        let most_when_low = if self.keeper.space.is_low() { 2 * self.segment_bytes() } else { u64::MAX };
        let tolerated = (live / 5 * 4).saturating_add(self.segment_bytes()).min(most_when_low);
        let used = self.used_bytes() - totals.awaited_bytes;
        used > live.saturating_add(tolerated)
    }

    /// Called when a chore has read the footer.
    pub(crate) fn relocation_opened(&mut self, footer: Option<Footer>) {
        let relocation = &mut self.keeper.relocation;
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

    fn pick(&mut self, mut records: FooterRecords, mut found: BTreeMap<(GroupKey, u64), LiveBody>) {
        let segment = self.keeper.relocation.segment;
        for _ in 0..STEP_RECORDS {
            let Some((record, location)) = records.next() else {
                let todo = found.into_values().collect();
                self.keeper.relocation.step = Step::Moving { todo };
                return;
            };
            let Record { kind, key, index, .. } = record;
            if self.accounting().is_live_body(kind, key, index, segment) {
                found.insert((key, index), LiveBody { kind, key, index, location });
            }
        }
        self.keeper.relocation.step = Step::Picking { records, found };
    }

    fn is_still_there(&self, body: &LiveBody) -> bool {
        self.accounting().is_live_body(body.kind, body.key, body.index, body.location.segment)
    }

    fn read_next(&mut self, mut todo: VecDeque<LiveBody>) -> Option<Task<F>> {
        let mut bodies = Vec::new();
        let mut bytes = 0;
        let step_bytes = self.step_bytes();
        while bytes < step_bytes.min(self.keeper.relocation.credit)
            && let Some(body) = todo.pop_front()
        {
            if self.is_still_there(&body) {
                bytes += u64::from(body.location.len) + 1;
                bodies.push(body);
            }
        }
        let segment = self.open_segment(self.keeper.relocation.segment);
        match segment {
            Some(segment) if !bodies.is_empty() => {
                let relocation = &mut self.keeper.relocation;
                relocation.credit = relocation.credit.saturating_sub(bytes);
                relocation.earned = 0;
                relocation.step = Step::Reading { todo };
                Some(Task::Read { segment, bodies })
            }
            _ if todo.is_empty() => {
                self.relocation_ended();
                None
            }
            _ => {
                self.keeper.relocation.step = Step::Moving { todo };
                None
            }
        }
    }

    /// Called when nothing more can be moved out of the segment.
    fn relocation_ended(&mut self) {
        let segment = self.keeper.relocation.segment;
        self.accounting_mut().set_stuck(segment);
        self.keeper.relocation.step = Step::Idle;
    }

    /// Called when a chore has read payloads. Unreadable payloads stay where they are, and are reported.
    pub(crate) fn relocation_read(&mut self, read: Vec<(LiveBody, Result<Bytes, ReadError>)>) {
        let relocation = &mut self.keeper.relocation;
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
            false => Step::Ready { todo, bodies, seen_by_upkeep: false },
        };
        for (body, error) in damaged {
            if self.is_still_there(&body) {
                let LiveBody { key, index, .. } = body;
                self.keeper.news.damaged.push(Damage { key, index, why: error.to_string() });
            }
        }
    }

    pub(crate) fn add_moves(&mut self, records: &mut Vec<Record>) {
        let step = std::mem::replace(&mut self.keeper.relocation.step, Step::Idle);
        let Step::Ready { todo, bodies, .. } = step else {
            self.keeper.relocation.step = step;
            return;
        };
        self.keeper.relocation.step = Step::Moving { todo };
        let active = self.active_number();
        for (body, payload) in bodies {
            if !self.is_still_there(&body) {
                continue;
            }
            let record = Record { kind: Kind::Body, key: body.key, index: body.index, term: 0, payload };
            self.accounting_mut().hold(body.location.segment, true);
            self.accounting_mut().apply(&record, active, body.location.len);
            self.keeper.relocation.leaving.push(body);
            records.push(record);
        }
    }

    /// Called when the moved bodies are durable. `locations` begins with their new locations.
    pub(crate) fn moves_written(&mut self, locations: &[Location]) {
        let relocation = &mut self.keeper.relocation;
        let leaving = std::mem::take(&mut relocation.leaving);
        let Some(first) = leaving.first() else { return };
        relocation.last_id += 1;
        relocation.awaited.insert(relocation.last_id, first.location.segment);
        let news = self.keeper.news.moves.get_or_insert_with(Moves::default);
        news.id = relocation.last_id;
        for (body, to) in leaving.into_iter().zip(locations) {
            let LiveBody { key, index, location: from, .. } = body;
            relocation.moved_bytes += u64::from(to.len);
            news.bodies.push(MovedBody { key, index, from, to: *to });
        }
    }

    /// Called when the caller uses the new locations.
    pub(crate) fn moves_taken(&mut self, id: u64) {
        let relocation = &mut self.keeper.relocation;
        let later = relocation.awaited.split_off(&id.saturating_add(1));
        let taken = std::mem::replace(&mut relocation.awaited, later);
        let let_go: Vec<u32> = taken
            .into_values()
            .filter(|segment| !relocation.awaited.values().any(|awaited| awaited == segment))
            .collect();
        for segment in let_go {
            self.accounting_mut().hold(segment, false);
        }
    }
}
