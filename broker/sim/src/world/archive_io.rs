//! Simulates the background threads with which members write to the backup archive in object storage.
//!
//! As in a real member, the jobs of each lane (log entries, snapshots, index pages) run one at a time.

use holdfast_engine::{ArchiveJob, ArchiveJobResult, ArchiveLane, Input};

use super::{Event, World};
use crate::Violation;
use crate::archive::{self, ArchiveEnvironment, ArchivePlan, Caller, SMALL_DISK_BYTES, StoreFault};
use crate::rng::Rng;

/// How often a job looks whether the store still hangs.
const HANGS_US: u64 = 100_000;
/// How often the archive's surroundings take their turn.
const LOOK_EVERY_US: u64 = 150_000;

#[derive(Debug)]
pub enum ArchiveEvent {
    /// The first job of a lane reads the disk, and reaches the store.
    Job { member: usize, life: u64, lane: ArchiveLane },
    /// Its result reaches the member.
    News { member: usize, life: u64, lane: ArchiveLane, news: Box<ArchiveJobResult> },
    /// See [`archive::reconcile`].
    Look,
}

impl World {
    /// Must be called before the members start.
    pub(super) fn begin_archive(&mut self, plan: &ArchivePlan, rng: Rng) {
        for process in &mut self.processes {
            process.archive = Some(plan.settings.clone());
            process.disk.set_capacity(plan.has_small_disks.then_some(SMALL_DISK_BYTES));
        }
        self.archive = Some(Box::new(ArchiveEnvironment::new(plan.clone(), self.mutation, rng)));
        self.schedule(self.now_us, Event::Archive(ArchiveEvent::Look));
    }

    pub(super) fn archive_job(&mut self, member: usize, job: ArchiveJob) -> Result<(), Violation> {
        if self.archive.is_none() {
            return Err(Violation(format!("m{member} has no archive, and asks for {job:?}")));
        }
        let (lane, process) = (job.lane(), &mut self.processes[member]);
        let Some(running) = &mut process.running else { return Ok(()) };
        let (life, is_idle) = (process.life, !running.archive_jobs.contains_key(&lane));
        running.archive_jobs.entry(lane).or_default().push_back(job);
        if is_idle {
            self.after_a_request(ArchiveEvent::Job { member, life, lane });
        }
        Ok(())
    }

    /// Schedules an event after half of the time that requests to a store take.
    fn after_a_request(&mut self, event: ArchiveEvent) {
        let Some(archived) = &mut self.archive else { return };
        let max_us = if archived.rng.chance(5) { 600_000 } else { 40_000 };
        let at = self.now_us + archived.rng.range(1_000, max_us);
        self.schedule(at, Event::Archive(event));
    }

    pub(super) fn archive_event(&mut self, event: ArchiveEvent) -> Result<(), Violation> {
        match event {
            ArchiveEvent::Job { member, life, .. } | ArchiveEvent::News { member, life, .. }
                if self.processes[member].life != life =>
            {
                Ok(())
            }
            ArchiveEvent::Job { member, life, lane } => self.perform(member, life, lane),
            ArchiveEvent::News { member, life, lane, news: result } => {
                let Some(running) = &mut self.processes[member].running else { return Ok(()) };
                if running.archive_jobs.get(&lane).is_some_and(|jobs| !jobs.is_empty()) {
                    self.after_a_request(ArchiveEvent::Job { member, life, lane });
                } else {
                    running.archive_jobs.remove(&lane);
                }
                self.give(member, Input::Archive(*result))
            }
            ArchiveEvent::Look => {
                self.schedule(self.now_us + LOOK_EVERY_US, Event::Archive(ArchiveEvent::Look));
                archive::reconcile(self)
            }
        }
    }

    fn perform(&mut self, member: usize, life: u64, lane: ArchiveLane) -> Result<(), Violation> {
        let (now, caller, process) = (self.now_us, Caller::Member(member), &mut self.processes[member]);
        let Some(store) = self.archive.as_ref().map(|archived| archived.store.clone()) else { return Ok(()) };
        if process.is_paused(now) || store.active_fault(caller, now) == Some(StoreFault::Hangs) {
            self.schedule(now + HANGS_US, Event::Archive(ArchiveEvent::Job { member, life, lane }));
            return Ok(());
        }
        let Some(running) = &mut process.running else { return Ok(()) };
        let Some(job) = running.archive_jobs.get_mut(&lane).and_then(|jobs| jobs.pop_front()) else { return Ok(()) };
        let result = job.perform(Ok(&store.open(caller, now)), &running.journal.reader(), &mut || store.salt());
        self.after_a_request(ArchiveEvent::News { member, life, lane, news: Box::new(result) });
        self.check_new_pages()
    }

    /// Checks the pages that are new in the store.
    ///
    /// # Errors
    /// A page or a point is wrong.
    pub(crate) fn check_new_pages(&mut self) -> Result<(), Violation> {
        let Some(archived) = &mut self.archive else { return Ok(()) };
        let pages = archived.store.without_retention();
        for line in archived.checker.follow(&pages, &archived.history, &self.invariants, self.now_us)? {
            self.record(line);
        }
        Ok(())
    }

    /// Whether a disk has failed, or is damaged.
    pub(crate) fn has_bad_disk(&self, member: usize) -> bool {
        self.failing.contains(&member) || [self.damaged, self.rot.member].contains(&Some(member))
    }
}
