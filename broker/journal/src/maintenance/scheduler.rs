//! Schedules the journal's background maintenance between writes: chooses the next task, and handles its outcome.

use crate::disk::filesystem::FileSystem;
use crate::disk::free_space::SpaceMonitor;
use crate::format::segment::segment_name;
use crate::maintenance::background_checkpoints::BackgroundCheckpoints;
use crate::maintenance::background_tasks::{CompletedTask, MaintenanceTask, Outcome, Sealing, TaskKind};
use crate::maintenance::defragmentation::Locality;
use crate::maintenance::disk_pressure::Pressure;
use crate::maintenance::gc_planning::GcPass;
use crate::maintenance::preallocation::{self, SpareSegment};
use crate::maintenance::relocate_live_bodies::Relocation;
use crate::maintenance::relocation_reports::PendingMoves;
use crate::maintenance::scrub::Scrub;
use crate::maintenance::segment_reuse::{Reuse, WANTED_FILES};
use crate::types::{JournalError, MaintenanceReport, RaftGroupKey};
use crate::writing::active_segment::NewFile;
use crate::writing::batch_buffer::SMALL_BATCH_BYTES;
use crate::writing::durability_marker::IdleProof;
use crate::writing::writer::{Journal, Unsealed};
use std::collections::{BTreeSet, VecDeque};

/// A segment is mostly dead if its live part is below this many thousandths.
pub(crate) const MOSTLY_DEAD: u64 = 500;

/// On a nearly full disk, [`MaintenanceReport::pinning`] is reported again after this many calls of [`Journal::grant`]. The calls
/// are 0.1 s apart, or 1 s without background work.
///
/// After the second report, groups drop log entries even if a slow follower still lacks them. The pause gives the
/// follower some seconds to fetch them.
const GRANTS_BETWEEN_CALLS: u32 = 30;

/// While publishers are blocked, relocation gets this many times the granted bytes, since they leave the disk unused.
const GRANTS_DURING_ALARM: u64 = 4;

pub(crate) struct Scheduler<F: FileSystem> {
    /// A task is running.
    busy: bool,
    /// The next segment, created ahead of time.
    spare: Option<SpareSegment<F>>,
    /// See [`Journal::make_no_spares`].
    wants_spares: bool,
    /// There was no space for a spare segment. The journal tries again when there is space.
    spare_refused: bool,
    /// There was no space for a new segment that only the journal's own records needed. The journal tries again when
    /// there is space.
    pub(crate) own_refused: bool,
    /// Above the numbers of all existing segments.
    next_number: u32,
    /// Full segments without a footer.
    pub(crate) unsealed: VecDeque<Unsealed<F>>,
    /// Segments for whose footer there was no space. They are neither scrubbed nor emptied.
    refused: Vec<Sealing<F>>,
    /// Refused footers that are tried again because there is space now.
    retried: Vec<Sealing<F>>,
    pub(crate) space: SpaceMonitor,
    pub(crate) background: BackgroundCheckpoints,
    pub(crate) relocation: Relocation,
    pub(crate) pass: Option<GcPass>,
    /// The last pass was abandoned, so the next segment is emptied without one.
    pub(crate) has_pass_failed: bool,
    pub(crate) moves: PendingMoves,
    pub(crate) locality: Locality,
    pub(crate) pressure: Pressure,
    pub(crate) reuse: Reuse<F>,
    pub(crate) scrub: Scrub,
    pub(crate) idle_proof: IdleProof,
    pub(crate) pending_report: MaintenanceReport,
    /// Number of the open segment when `pinning` was last reported.
    pins_told_in: u32,
    /// The groups that were reported since that segment began.
    pins_told: BTreeSet<RaftGroupKey>,
    /// The calls of [`Journal::grant`] to wait before `pinning` is reported again on a nearly full disk.
    pins_rest: u32,
}

impl<F: FileSystem> Scheduler<F> {
    pub(crate) fn new(space: SpaceMonitor, next_number: u32, unsealed: Vec<Unsealed<F>>) -> Self {
        Self {
            busy: false,
            spare: None,
            wants_spares: true,
            spare_refused: false,
            own_refused: false,
            next_number,
            unsealed: unsealed.into(),
            refused: Vec::new(),
            retried: Vec::new(),
            space,
            background: BackgroundCheckpoints::default(),
            relocation: Relocation::default(),
            pass: None,
            has_pass_failed: false,
            moves: PendingMoves::default(),
            locality: Locality::default(),
            pressure: Pressure::default(),
            reuse: Reuse::new(),
            scrub: Scrub::default(),
            idle_proof: IdleProof::default(),
            pending_report: MaintenanceReport::default(),
            pins_told_in: 0,
            pins_told: BTreeSet::new(),
            pins_rest: 0,
        }
    }

    pub(crate) fn take_spare(&mut self) -> Option<NewFile<F>> {
        self.spare.take().map(SpareSegment::take).map(|(number, file)| NewFile::empty(number, file))
    }

    /// Whether a file for the next segment is ready.
    pub(crate) fn has_spare(&self) -> bool {
        self.spare.is_some() || !self.space.spare_files.is_empty()
    }

    /// Whether that file was created ahead of time. Those of dead segments count as free space.
    pub(crate) fn has_prepared_spare(&self) -> bool {
        self.spare.is_some()
    }

    pub(crate) fn is_pass_complete(&self) -> bool {
        self.pass.as_ref().is_some_and(|pass| pass.is_complete)
    }

    /// Schedules as many refused footers as fit together.
    fn retry_footers(&mut self) {
        if self.refused.is_empty() {
            return;
        }
        let mut bytes: usize = self.retried.iter().map(|sealing| sealing.footer.len()).sum();
        let fitting = self.refused.extract_if(.., |sealing| {
            bytes += sealing.footer.len();
            self.space.fits_footer(bytes)
        });
        self.retried.extend(fitting);
    }

    pub(crate) fn new_number(&mut self) -> u32 {
        self.next_number += 1;
        self.next_number - 1
    }

    pub(crate) fn removed(&mut self, number: u32) {
        self.unsealed.retain(|unsealed| unsealed.sealed.number != number);
        self.refused.retain(|sealing| sealing.number != number);
        self.retried.retain(|sealing| sealing.number != number);
        self.relocation.removed(number);
    }
}

impl<F: FileSystem> Journal<F> {
    /// Returns the next piece of background work, unless a task is running. Any thread may run it, preferably not the
    /// one that writes. Pass the outcome to [`Journal::task_done`].
    pub fn next_task(&mut self) -> Option<MaintenanceTask<F>> {
        if self.is_poisoned() || self.scheduler.busy {
            return None;
        }
        let task = self.choose_task()?;
        self.scheduler.busy = true;
        Some(MaintenanceTask { fs: self.file_system().clone(), kind: task })
    }

    /// For a caller that writes few and large batches. Filling the next segment with zeros would only double its writes.
    pub fn make_no_spares(&mut self) {
        self.scheduler.wants_spares = false;
    }

    fn choose_task(&mut self) -> Option<TaskKind<F>> {
        let lacks_spare =
            self.scheduler.is_pass_complete() && self.scheduler.spare_refused && !self.scheduler.has_spare();
        if lacks_spare || self.scheduler.space.is_exhausted() {
            self.abandon_pass();
        }
        if self.scheduler.space.spare_files.len() < WANTED_FILES
            && let Some(task) = self.reclaim_task()
        {
            return Some(task);
        }
        if let Some(task) = self.spare_task() {
            return Some(task);
        }
        let scheduler = &mut self.scheduler;
        if let Some(Unsealed { sealed, segment, footer }) = scheduler.unsealed.pop_front() {
            let footer = footer.finish(&sealed);
            let may_grow = !scheduler.space.has_spent_reserve() || scheduler.space.fits_footer(footer.len());
            return Some(TaskKind::Seal(Sealing { number: sealed.number, end: sealed.end, footer, segment, may_grow }));
        }
        // Removals and checkpoints free space, so they come before footers that were refused for lack of space.
        if let Some(task) = self.background_checkpoint_task().or_else(|| self.reclaim_task()) {
            return Some(task);
        }
        let scheduler = &mut self.scheduler;
        if let Some(sealing) = scheduler.retried.pop() {
            return Some(TaskKind::Seal(Sealing { may_grow: true, ..sealing }));
        }
        if scheduler.space.wants_reserve() {
            return Some(TaskKind::Reserve { size_bytes: scheduler.space.reserve_bytes() });
        }
        self.shrink_task().or_else(|| self.relocation_task()).or_else(|| self.scrub_task())
    }

    fn spare_task(&mut self) -> Option<TaskKind<F>> {
        let (filled, size_bytes) = (self.active_bytes(), self.segment_bytes());
        let are_batches_small = filled <= self.active_batches() * SMALL_BATCH_BYTES;
        let scheduler = &mut self.scheduler;
        // During the alarm, free space is worth more than faster syncs.
        let is_wanted = scheduler.wants_spares && !scheduler.space.is_low();
        let is_due = scheduler.is_pass_complete() || is_wanted && filled >= preallocation::made_at(size_bytes);
        if is_due && !scheduler.has_spare() && !scheduler.spare_refused {
            return Some(TaskKind::Spare { number: scheduler.new_number(), size_bytes });
        }
        // A complete pass is about to rename the file.
        let wants_zeros = are_batches_small && scheduler.wants_spares && !scheduler.is_pass_complete();
        scheduler.spare.as_ref()?.next_piece(filled, size_bytes).filter(|_| wants_zeros).map(TaskKind::Prepare)
    }

    /// Gives the next segment's file a number above all others. The caller syncs the directory.
    pub(crate) fn renumber_spare(&mut self) -> Result<(), JournalError> {
        let Some(old) = self.scheduler.spare.as_ref().map(|spare| segment_name(spare.number)) else { return Ok(()) };
        let number = self.scheduler.new_number();
        self.file_system()
            .rename(&old, &segment_name(number))
            .map_err(|error| JournalError::io("rename", &old, error))?;
        self.scheduler.spare.iter_mut().for_each(|spare| spare.number = number);
        Ok(())
    }

    /// Whether [`Journal::next_task`], [`Journal::maintenance_report`] and [`Journal::grant`] should be called soon even if
    /// nothing is written.
    pub fn has_work(&self) -> bool {
        let scheduler = &self.scheduler;
        let moves = scheduler.relocation.source().is_some() || self.is_wasteful();
        let footers = !scheduler.unsealed.is_empty() || !scheduler.retried.is_empty();
        let moves =
            moves || scheduler.pass.is_some() || scheduler.moves.has_unreported() || self.next_to_sort().is_some();
        moves
            || scheduler.scrub.is_in_progress()
            || footers
            || scheduler.background.has_work()
            || scheduler.reuse.has_work()
    }

    /// Takes the outcome of a task. Errors are final, like those of [`Journal::write_many`].
    pub fn task_done(&mut self, done: CompletedTask<F>) -> Result<(), JournalError> {
        self.scheduler.busy = false;
        if done.0.lacked_space() {
            self.give_up_spare_files();
        }
        let outcome = self.take_outcome(done.0);
        if outcome.is_err() {
            self.poison();
        }
        outcome
    }

    fn take_outcome(&mut self, outcome: Outcome<F>) -> Result<(), JournalError> {
        match outcome {
            Outcome::Spare { number, spare: Ok(spare) } if number > self.active_number() => {
                self.scheduler.spare = Some(spare);
            }
            // Remove a spare segment that was ready too late: the open segment was full, and another file is in use.
            Outcome::Spare { number, spare: Ok(_) } => self.remove(&segment_name(number)),
            Outcome::Spare { number, spare: Err(JournalError::NoSpace { .. }) } => {
                self.scheduler.spare_refused = true;
                self.remove(&segment_name(number));
            }
            Outcome::Spare { spare: Err(error), .. } => return Err(error),
            Outcome::Prepared { number, written: Ok(()) } => {
                self.scheduler.spare.iter_mut().filter(|spare| spare.number == number).for_each(SpareSegment::prepared);
            }
            // Do not use the file. Some file systems need space even for writes to reserved blocks, and after such an
            // error its contents are unknown.
            Outcome::Prepared { number, written: Err(JournalError::NoSpace { .. }) } => {
                if self.scheduler.spare.take_if(|spare| spare.number == number).is_some() {
                    self.scheduler.spare_refused = true;
                    self.remove(&segment_name(number));
                }
            }
            Outcome::Prepared { written: Err(error), .. } => return Err(error),
            Outcome::Reclaimed(reclaimed) => self.reclaimed(reclaimed?),
            Outcome::Sealed { sealing, footer_bytes } => match footer_bytes? {
                _ if !self.older().contains_key(&sealing.number) => {}
                0 => self.scheduler.refused.push(sealing),
                footer_bytes => self.accounting_mut().set_footer(sealing.number, footer_bytes),
            },
            Outcome::Stored(files) => files?.into_iter().for_each(|it| self.background_checkpoint_stored(it)),
            Outcome::ReadBack { key, mark, checkpoint } => self.was_read_back(key, mark, checkpoint),
            Outcome::Removed(findings) => {
                self.scheduler.pending_report.findings.extend(findings);
                self.scheduler.space.files_removed();
            }
            Outcome::SetAside(findings) => self.scheduler.pending_report.findings.extend(findings),
            // Check whether the reserve still exists, because it may have been used up again in the meantime.
            Outcome::Reserve(Ok(())) => {
                let fs = self.file_system().clone();
                self.scheduler.space.look_for_reserve(&fs);
            }
            Outcome::Reserve(Err(JournalError::NoSpace { .. })) => self.scheduler.space.reserve_refused(),
            Outcome::Reserve(Err(error)) => return Err(error),
            Outcome::Opened(footer) => self.relocation_opened(footer),
            Outcome::Read(bodies) => self.relocation_read(bodies),
            Outcome::Prefetched(prefetched) => self.relocation_prefetched(prefetched),
            Outcome::Copied(copied) => self.relocation_copied(copied)?,
            Outcome::Scrubbed { number, found } => self.scrub_done(number, found),
            Outcome::CheckpointScrubbed(found) => self.checkpoint_scrubbed(found),
        }
        Ok(())
    }

    /// Allows background work to read and move this many more bytes. The caller calls this at most ten times a second.
    /// It limits how fast old segments are scrubbed, and how fast they are emptied while nothing is written. Each call
    /// also frees a piece of the surplus files.
    pub fn grant(&mut self, bytes: u64) {
        let pace = self.pace();
        let times = if pace.is_some() && self.scheduler.space.is_low() { GRANTS_DURING_ALARM } else { 1 };
        self.scheduler.relocation.grant(bytes.saturating_mul(times), pace);
        self.scheduler.locality.grant(bytes, self.reader().take_read_bytes());
        self.scheduler.scrub.grant(bytes);
        self.scheduler.reuse.may_shrink = true;
        self.scheduler.pins_rest = self.scheduler.pins_rest.saturating_sub(1);
    }

    /// Changes [`crate::JournalConfig::low_space_bytes`]. The next [`Journal::maintenance_report`] reports the result.
    pub fn set_low_space_bytes(&mut self, bytes: u64) {
        self.scheduler.space.set_low_bytes(bytes);
    }

    /// Reports what happened since the last call. Call it after each write, and about once a second without writes.
    /// Errors are final, like those of [`Journal::write_many`].
    pub fn maintenance_report(&mut self) -> Result<Option<MaintenanceReport>, JournalError> {
        if self.is_poisoned() {
            return Err(JournalError::Poisoned);
        }
        self.finish_pass()?;
        self.write_internal_records()?;
        let became_idle = self.prove_when_idle()?;
        let fs = self.file_system().clone();
        let was_low = self.scheduler.space.is_low();
        let unwritten_bytes = self.unwritten_bytes();
        if let Some(space) = self.scheduler.space.poll(&fs, unwritten_bytes) {
            if space.low && !was_low {
                self.alarm_began();
            }
            (self.scheduler.spare_refused, self.scheduler.own_refused) = (false, false);
            self.scheduler.pending_report.space = Some(space);
            self.scheduler.pending_report.collectable_bytes = self.collectable_bytes();
        }
        if !self.scheduler.space.has_plenty() || self.scheduler.idle_proof.is_long_idle() {
            self.give_up_spare_files();
        } else if became_idle || self.scheduler.idle_proof.is_idle() {
            self.give_up_surplus();
        }
        self.scheduler.retry_footers();
        self.name_pinning(became_idle);
        let report = MaintenanceReport {
            moves: self.scheduler.moves.next_report(),
            ..std::mem::take(&mut self.scheduler.pending_report)
        };
        Ok((report != MaintenanceReport::default()).then_some(report))
    }

    /// Reports the groups whose log keeps old segments, if compacting them would free much space. A group is
    /// reported once for each new segment. An idle journal begins no segment, so it looks again whenever it becomes
    /// idle: the other records of old segments may have died since the last report.
    ///
    /// On a nearly full disk, every group whose log reaches into a full segment is reported. All publishers are
    /// blocked, so no group applies enough entries to compact its log by itself. Without the report the publishers
    /// would stay blocked for ever.
    fn name_pinning(&mut self, became_idle: bool) {
        // Relocation fills segments so quickly that followers would have no time between two reports.
        let is_by_caller = self.scheduler.pressure.written_since_pinning >= self.segment_bytes() / 2;
        let in_new_segment = self.scheduler.pins_told_in != self.active_number() && is_by_caller;
        if in_new_segment {
            self.scheduler.pins_told.clear();
        }
        let pinning = if self.scheduler.space.is_low() && (in_new_segment || self.scheduler.pins_rest == 0) {
            self.scheduler.pins_rest = GRANTS_BETWEEN_CALLS;
            let newest = self.older().keys().next_back().copied();
            newest.map_or_else(Vec::new, |newest| self.accounting().groups_pinning(newest))
        } else if let Some(pinning) = self.pinning_under_pressure() {
            pinning
        } else if (in_new_segment || became_idle) && self.is_wasteful() {
            self.pinning().into_iter().filter(|key| !self.scheduler.pins_told.contains(key)).collect()
        } else {
            return;
        };
        if !pinning.is_empty() {
            self.scheduler.pressure.written_since_pinning = 0;
        }
        self.scheduler.pins_told.extend(&pinning);
        let with_scattered: BTreeSet<RaftGroupKey> =
            self.scheduler.pending_report.pinning.drain(..).chain(pinning).collect();
        self.scheduler.pending_report.pinning.extend(with_scattered);
        self.scheduler.pins_told_in = self.active_number();
    }

    /// The newest mostly dead segment that log entries keep.
    pub(crate) fn newest_pinned(&self) -> Option<u32> {
        self.accounting().segments().newest_pinned(MOSTLY_DEAD)
    }

    /// Groups whose log keeps a mostly dead segment.
    fn pinning(&self) -> Vec<RaftGroupKey> {
        self.newest_pinned().map_or_else(Vec::new, |newest| self.accounting().groups_pinning(newest))
    }
}
