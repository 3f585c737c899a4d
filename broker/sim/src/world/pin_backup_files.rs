//! Simulates pinning a member's files, which keeps them on disk while a backup copies them.
//!
//! It carries out the members' requests to pin files and to release them.
//!
//! The server does the same with real files. A set of pinned files is a *hold*.

use holdfast_engine::Input;
use holdfast_engine::backup::{HoldCommand, HoldResult, RaftGroupCut};
use holdfast_journal::filesystem_conformance::forgetting_holds;
use holdfast_journal::{FileSystem, HeldFile, HoldingFileSystem};
use holdfast_recovery::journal_file_holds::{self, HoldRecord};

use super::{Event, World};
use crate::Violation;
use crate::disk::SimDisk;
use crate::mutants::Mutation;

/// Held files that are about to be read.
#[derive(Debug)]
pub struct Described {
    barrier: u64,
    name: String,
    hold: SimDisk,
    files: Vec<HeldFile>,
    places: Vec<RaftGroupCut>,
}

/// The longest time that reading the files of a hold takes.
const READ_WITHIN_US: u64 = 400_000;

impl World {
    /// Queues an order until everything that was handed to the journal before is durable.
    pub(super) fn hold(&mut self, member: usize, order: HoldCommand) -> Result<(), Violation> {
        if let Some(running) = &mut self.processes[member].running {
            running.holds.push_back((running.handed, order));
        }
        self.carry_out_holds(member)
    }

    pub(super) fn carry_out_holds(&mut self, member: usize) -> Result<(), Violation> {
        while let Some(running) = &mut self.processes[member].running {
            if running.holds.front().is_none_or(|(after, _)| *after > running.written) {
                break;
            }
            let Some((_, order)) = running.holds.pop_front() else { break };
            self.carry_out_hold(member, order)?;
        }
        Ok(())
    }

    fn carry_out_hold(&mut self, member: usize, order: HoldCommand) -> Result<(), Violation> {
        let process = &mut self.processes[member];
        let Some(running) = &process.running else { return Ok(()) };
        let result = match order {
            HoldCommand::Make { barrier, hold, member: name, expires_at_ms, places } => {
                let note = HoldRecord {
                    id: hold.clone(),
                    member: name.clone(),
                    barrier: format!("{barrier:016x}"),
                    expires_at_ms,
                };
                let make = || running.journal.hold(&hold).map_err(|error| error.to_string());
                let is_planted = self.mutation == Some(Mutation::HeldSegmentReused);
                let held = if is_planted { forgetting_holds(&running.journal, make) } else { make() };
                let noted = held.and_then(|(directory, files)| {
                    journal_file_holds::write_record(&directory, &note).map_err(|error| error.to_string())?;
                    Ok((directory, files))
                });
                match noted {
                    Ok((hold, files)) => {
                        let (at, life) = (self.now_us + self.disk_rng.range(100, READ_WITHIN_US), process.life);
                        let described = Box::new(Described { barrier, name, hold, files, places });
                        self.schedule(at, Event::HoldRead { member, life, described });
                        HoldResult::Held { barrier }
                    }
                    Err(why) => HoldResult::Described { barrier, part: Err(why) },
                }
            }
            HoldCommand::Store { barrier, hold, manifest } => {
                let stored = process.disk.open_hold(&hold);
                let stored = stored
                    .and_then(|hold| journal_file_holds::write_file(&hold, journal_file_holds::MANIFEST, &manifest));
                HoldResult::Stored { barrier, outcome: stored.map_err(|error| error.to_string()) }
            }
            HoldCommand::Release { barrier, hold } => {
                // If the disk is dying, the hold stays until it expires.
                let _ = journal_file_holds::release(&process.disk, &hold, barrier);
                return Ok(());
            }
        };
        self.give(member, Input::Hold(result))
    }

    pub(super) fn hold_read(&mut self, member: usize, life: u64, described: &Described) -> Result<(), Violation> {
        let process = &mut self.processes[member];
        let is_same = process.life == life;
        let Some(running) = process.running.as_mut().filter(|_| is_same) else { return Ok(()) };
        let Described { barrier, name, hold, files, places } = described;
        let part = journal_file_holds::describe(name, hold, files, places, &mut running.checksum_cache)
            .map(|part| part.to_bytes())
            .map_err(|error| error.to_string());
        // It is only a cache.
        let _ = running.checksum_cache.save(&process.disk);
        if let Err(why) = &part
            && !self.has_bad_disk(member)
            && hold.list().is_ok_and(|names| !names.is_empty())
        {
            return Err(Violation(format!("m{member}'s hold cannot be read: {why}")));
        }
        self.give(member, Input::Hold(HoldResult::Described { barrier: *barrier, part }))
    }

    /// Removes the expired holds of a member, and at a start also the unfinished ones.
    pub(super) fn expire_holds(&mut self, member: usize, at_start: bool) {
        let wall = self.wall_ms(member);
        // If the disk is dying, the holds are removed at the next start.
        let _ = journal_file_holds::remove_expired(&self.processes[member].disk, wall, at_start);
    }
}
