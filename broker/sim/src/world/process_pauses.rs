//! Pauses processes (SIGSTOP), and resumes them.

use super::{Event, MEMBERS, World};
use crate::Violation;
use crate::invariants::changes_are_visible;

impl World {
    /// Resumes every paused process.
    ///
    /// # Errors
    /// An output of a member cannot be carried out.
    pub fn resume_all(&mut self) -> Result<(), Violation> {
        for member in 0..MEMBERS {
            self.processes[member].stops_in_round_us = None;
            if self.processes[member].is_paused(self.now_us) {
                self.processes[member].paused_until_us = self.now_us;
                // The pause ends early. A tick that was due during the pause was put off until the planned end, so
                // another one has to be scheduled now.
                if let Some(running) = &mut self.processes[member].running {
                    running.tick_at_us = 0;
                }
                let life = self.processes[member].life;
                self.resume(member, life)?;
                self.drain(member)?;
            }
        }
        Ok(())
    }

    /// Pauses a process (SIGSTOP) for a while, either between two rounds or during one, like a read that waits for the
    /// disk.
    pub fn pause(&mut self, member: usize, for_us: u64) {
        if self.now_us.is_multiple_of(2) {
            self.stop(member, for_us);
        } else {
            self.processes[member].stops_in_round_us = Some(for_us);
        }
    }

    pub(super) fn stop(&mut self, member: usize, for_us: u64) {
        let until = self.now_us + for_us;
        let process = &mut self.processes[member];
        process.paused_until_us = process.paused_until_us.max(until);
        let life = process.life;
        self.shared_model.borrow_mut().pause(until);
        self.trace.record(self.now_us, format!("m{member} is stopped for {} ms", for_us / 1000));
        self.schedule(until, Event::Resume { member, life });
    }

    pub(super) fn end_round(&mut self, member: usize) -> Result<(), Violation> {
        self.invariants.leases.check(member, &self.processes[member], self.now_us)?;
        match self.processes[member].stops_in_round_us.take() {
            Some(for_us) => {
                self.processes[member].unfinished_round_us.get_or_insert(self.now_us);
                self.stop(member, for_us);
                Ok(())
            }
            None => self.drain(member),
        }
    }

    pub(super) fn resume(&mut self, member: usize, life: u64) -> Result<(), Violation> {
        if self.processes[member].life != life || self.processes[member].is_paused(self.now_us) {
            return Ok(());
        }
        self.trace.record(self.now_us, format!("m{member} goes on"));
        self.drain(member)?;
        while let Some(input) = self.processes[member].backlog.pop_front() {
            self.give(member, input)?;
            // After its first inputs, the resumed process must not take its old view of the metadata for a fresh one.
            changes_are_visible(member, &self.processes[member], &self.shared_model.borrow())?;
            // The process may have ended, or may have been paused again.
            if self.processes[member].life != life || self.processes[member].is_paused(self.now_us) {
                return Ok(());
            }
        }
        Ok(())
    }
}
