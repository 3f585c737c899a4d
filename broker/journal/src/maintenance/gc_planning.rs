//! Plans one run (a *pass*) of the journal's garbage collection: which segments to empty, and where to copy the message
//! bodies that are still needed.
//!
//! Bodies that trickle into the open segment lie among short-lived messages, and are soon moved again. So a *pass* copies
//! the bodies of several segments, oldest first, into one [cold segment](crate::maintenance::cold_segment). Bodies go to the open
//! segment only if they are few, or if the disk has no space for another file.

use crate::disk::filesystem::FileSystem;
use crate::format::segment::{SegmentHeader, file_epoch};
use crate::maintenance::accounting::Candidates;
use crate::maintenance::cold_segment::{ColdBatch, ColdFile, ColdSegment};
use crate::maintenance::scheduler::MOSTLY_DEAD;
use crate::types::JournalError;
use crate::writing::writer::Journal;

/// Segments with a larger live part, in thousandths, are not emptied for their garbage. That would write nine times what
/// it frees.
pub(crate) const NEARLY_ALL_LIVE: u64 = 900;
/// A segment is sparse if its live part is below this many thousandths.
const SPARSE: u64 = 350;
/// Live parts that differ by less than this many thousandths count as similar.
const SIMILAR: u64 = 100;
/// Commits wait while the bodies of a cold segment are counted, so their number is limited.
const MAX_BODIES: usize = 1 << 16;
/// No segment is freed before its pass ends. So a pass that has enough bodies takes no more than this many segments, and
/// no more than all live records would fill.
const MAX_SOURCES: u64 = 16;
/// The header of a cold segment has space to list this many segments that begin during the pass.
const NEW_SEGMENTS: usize = 32;

/// Why segments are emptied.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reason {
    /// See [`crate::maintenance::disk_pressure`].
    Pressure,
    /// See [`Journal::is_wasteful`].
    Waste(Candidates),
    /// See [`crate::maintenance::defragmentation`].
    Locality,
}

pub(crate) struct GcPass {
    pub reason: Reason,
    pub cold: ColdSegment,
    /// The segments that were copied. The last one may still be under way.
    sources: Vec<u32>,
    /// The cold segment waits to be attached.
    pub is_complete: bool,
}

impl GcPass {
    /// How many more bodies it can take.
    pub(crate) fn bodies_left(&self) -> usize {
        MAX_BODIES.saturating_sub(self.cold.body_count())
    }
}

impl<F: FileSystem> Journal<F> {
    /// Whether the log uses much more space than its live records. It may use 80 % more and one segment. While the disk
    /// is nearly full, it may use at most two segments more, because publishers wait for that space.
    pub(crate) fn is_wasteful(&self) -> bool {
        let totals = self.accounting().segments().totals();
        let live = totals.live_bytes;
        let max_when_low = if self.scheduler.space.is_low() { 2 * self.segment_bytes() } else { u64::MAX };
        let tolerated = (live / 5 * 4).saturating_add(self.segment_bytes()).min(max_when_low);
        let used = self.used_bytes() - totals.awaited_bytes;
        used > live.saturating_add(tolerated)
    }

    /// Returns the segment to empty next. Begins and completes passes.
    pub(crate) fn next_source(&mut self) -> Option<u32> {
        let next = match &self.scheduler.pass {
            Some(pass) if pass.is_complete => return None,
            Some(pass) => self.source_for(pass.reason).filter(|number| self.pass_takes(pass, *number)),
            None => self.first_source(),
        };
        if let Some(pass) = &mut self.scheduler.pass {
            pass.sources.extend(next);
            pass.is_complete = next.is_none();
            if let Some(number) = next {
                self.accounting_mut().set_copied(number, true);
            } else if pass.cold.body_count() == 0 {
                self.abandon_pass();
            }
        }
        next
    }

    fn first_source(&mut self) -> Option<u32> {
        self.scheduler.space.is_lending &= self.is_freeing_space();
        if self.is_freeing_space() && self.space_for_pass() < self.segment_bytes() {
            return None;
        }
        let (reason, source) = self.max_needed()?;
        let movable_bytes = |candidates| self.accounting().segments().movable_bytes(candidates);
        let is_enough = match reason {
            Reason::Pressure => movable_bytes(self.candidates_under_pressure()) >= self.min_pass_bytes(),
            Reason::Waste(candidates) => movable_bytes(candidates) >= self.min_pass_bytes(),
            Reason::Locality => true,
        };
        let fits = self.accounting().usage(source).live_bytes + self.min_pass_bytes() <= self.space_for_pass();
        // Passes could fail for ever, for example under a quota.
        let has_failed = std::mem::take(&mut self.scheduler.has_pass_failed);
        if is_enough && fits && !has_failed {
            self.begin_pass(reason);
            return Some(source);
        }
        match reason {
            // An idle journal must not move its bodies round and round.
            Reason::Pressure if std::mem::take(&mut self.scheduler.pressure.has_new_writes) => Some(source),
            Reason::Pressure | Reason::Waste(_) => self.sparsest_if_wasteful(),
            Reason::Locality => {
                self.scheduler.locality.postpone();
                None
            }
        }
    }

    /// Whether emptied segments are about to be removed. Until then, their bodies take space twice.
    fn is_freeing_space(&self) -> bool {
        self.accounting().segments().totals().awaited_bytes > 0 || self.scheduler.space.is_outdated()
    }

    fn max_needed(&self) -> Option<(Reason, u32)> {
        let waste = self.sparsest_if_wasteful().map(|number| {
            let similar = self.accounting().usage(number).live_part() + SIMILAR;
            Reason::Waste(Candidates::below(similar.clamp(SPARSE, NEARLY_ALL_LIVE)))
        });
        let reasons = [self.is_relief_due().then_some(Reason::Pressure), waste, Some(Reason::Locality)];
        reasons.into_iter().flatten().find_map(|reason| Some((reason, self.source_for(reason)?)))
    }

    fn source_for(&self, reason: Reason) -> Option<u32> {
        match reason {
            Reason::Pressure => self.best_under_pressure(),
            Reason::Waste(candidates) => {
                let oldest = self.accounting().segments().oldest_movable(candidates, self.active_number()).min();
                oldest.filter(|number| self.can_afford_copy(*number))
            }
            Reason::Locality => self.next_to_sort(),
        }
    }

    /// The oldest of the segments with about the smallest live part.
    ///
    /// While groups are asked to release a mostly dead segment, that is the cheaper way to free space. Segments that are
    /// mostly live wait for it if the disk allows.
    fn sparsest_if_wasteful(&self) -> Option<u32> {
        let candidates = self.is_wasteful().then_some(Candidates::below(NEARLY_ALL_LIVE))?;
        let sparsest = self.accounting().segments().oldest_movable(candidates, self.active_number()).next()?;
        let may_wait =
            self.accounting().usage(sparsest).live_part() >= MOSTLY_DEAD && self.scheduler.space.has_plenty();
        (!may_wait || self.newest_pinned().is_none()).then_some(sparsest).filter(|number| self.can_afford_copy(*number))
    }

    /// Emptying a segment of a hold frees nothing until the hold ends, so it must not use the last free space.
    fn can_afford_copy(&self, number: u32) -> bool {
        self.scheduler.space.has_plenty() || !self.is_held(number)
    }

    fn pass_takes(&self, pass: &GcPass, number: u32) -> bool {
        let source = self.accounting().usage(number);
        let fits = pass.cold.file.end + source.live_bytes <= self.segment_bytes() / 8 * 9
            && source.live_bytes <= self.space_for_pass()
            && source.bodies <= pass.bodies_left() as u64;
        let max_sources = (self.usage().live_bytes / self.segment_bytes()).clamp(2, MAX_SOURCES) as usize;
        fits && (pass.sources.len() < max_sources || pass.cold.records_bytes() < self.min_pass_bytes())
    }

    /// Fewer bodies are not worth a segment of their own.
    fn min_pass_bytes(&self) -> u64 {
        (self.segment_bytes() / 16).max(self.cold_header_bytes() + 2 * u64::from(self.config().block_bytes))
    }

    /// What a pass can write without raising the disk alarm. It also needs a file for the next open segment.
    fn space_for_pass(&self) -> u64 {
        let for_spare = if self.scheduler.has_spare() { 0 } else { self.segment_bytes() };
        self.scheduler.space.headroom_with_loan().saturating_sub(for_spare)
    }

    fn cold_header_bytes(&self) -> u64 {
        SegmentHeader::bytes_for(self.older().len() + NEW_SEGMENTS, self.config().block_bytes)
    }

    fn begin_pass(&mut self, reason: Reason) {
        let (unique, start, config) = (self.scheduler.new_number(), self.cold_header_bytes(), *self.config());
        // One file of a dead segment is left for the next open segment.
        let spare_files = &mut self.scheduler.space.spare_files;
        let reused = (spare_files.len() > 1).then(|| spare_files.remove(0));
        let file = ColdFile {
            exists: reused.is_some(),
            name: reused.unwrap_or_else(|| format!("cold-{unique:010}.tmp")),
            epoch: file_epoch(config.nonce, unique),
            block_bytes: config.block_bytes,
            end: start,
        };
        self.scheduler.space.is_lending = !matches!(reason, Reason::Locality);
        let cold = ColdSegment { file, start, batches: Vec::new() };
        self.scheduler.pass = Some(GcPass { reason, cold, sources: Vec::new(), is_complete: false });
    }

    /// Called when a task has written to the cold segment.
    pub(crate) fn pass_copied(&mut self, batch: Result<ColdBatch, JournalError>) -> Result<(), JournalError> {
        match (batch, &mut self.scheduler.pass) {
            (Ok(batch), Some(pass)) => pass.cold.push(batch),
            (Ok(_), None) => {}
            (Err(JournalError::NoSpace { .. }), _) => self.abandon_pass(),
            (Err(error), _) => return Err(error),
        }
        Ok(())
    }

    /// Drops the copies. The originals are still in use. No task of the pass may be under way.
    pub(crate) fn abandon_pass(&mut self) {
        if let Some(pass) = self.take_pass() {
            self.scheduler.relocation.cancel();
            self.discard(pass);
        }
    }

    fn take_pass(&mut self) -> Option<GcPass> {
        let pass = self.scheduler.pass.take()?;
        pass.sources.iter().for_each(|number| self.accounting_mut().set_copied(*number, false));
        Some(pass)
    }

    fn discard(&mut self, pass: GcPass) {
        self.scheduler.background.schedule_removal(pass.cold.file.name);
        self.scheduler.has_pass_failed = true;
    }

    /// Attaches the cold segment of a complete pass, once there is a file for the segment after it.
    pub(crate) fn finish_pass(&mut self) -> Result<(), JournalError> {
        let is_ready = self.scheduler.is_pass_complete() && self.scheduler.has_spare();
        let Some(pass) = is_ready.then(|| self.take_pass()).flatten() else { return Ok(()) };
        self.poison();
        match self.attach(&pass.cold) {
            Ok(Some(number)) => {
                match self.roll(0) {
                    Ok(()) | Err(JournalError::NoSpace { .. }) => {}
                    Err(error) => return Err(error),
                }
                self.keep_if_compact(&pass, number);
            }
            Ok(None) | Err(JournalError::NoSpace { .. }) => self.discard(pass),
            Err(error) => return Err(error),
        }
        self.unpoison();
        Ok(())
    }

    /// Headers and padding count as garbage, but another pass over the same bodies would only write them again.
    fn keep_if_compact(&mut self, pass: &GcPass, number: u32) {
        let used = self.accounting().usage(number);
        let are_all_live = used.bodies == pass.cold.body_count() as u64;
        if are_all_live && (pass.sources.len() == 1 || used.live_part() >= MOSTLY_DEAD) {
            self.accounting_mut().set_stuck(number);
        }
    }
}
