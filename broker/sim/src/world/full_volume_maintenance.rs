//! Does a journal's background work on a nearly full volume as the server's journal thread does.
//!
//! Other simulated journals do one task for each write, which would not keep pace with their garbage.

use holdfast_engine::{Input, ResourceUsage};
use holdfast_journal::{HoldingFileSystem, Usage};

use super::World;
use crate::Violation;

pub(super) const GRANT_EVERY_US: u64 = 100_000;
pub(super) const GRANT_BYTES: u64 = 64 << 10;
/// The most tasks that a write waits for.
const MAX_TASKS: usize = 32;

impl World {
    /// Runs tasks while relocation is behind, or while a new allowance lasts. A disk alarm ends all holds.
    pub(super) fn maintain_full_volume(&mut self, member: usize, grant_bytes: u64) -> Result<(), Violation> {
        let process = &mut self.processes[member];
        let Some(running) = process.running.as_mut().filter(|_| process.volume_bytes.is_some()) else { return Ok(()) };
        running.journal.grant(grant_bytes);
        for hold in process.disk.holds().unwrap_or_default().iter().filter(|_| running.member.metrics().disk_alarm) {
            // If this fails, the hold stays until it expires.
            let _ = process.disk.remove_hold(hold);
        }
        if grant_bytes > 0 {
            // Placement counts garbage as space for new replicas.
            let Usage { live_bytes, reclaimable_bytes, .. } = running.journal.usage();
            self.give(member, Input::Usage(ResourceUsage { live_bytes, reclaimable_bytes, ..Default::default() }))?;
        }
        for _ in 0..MAX_TASKS {
            let Some(running) = &mut self.processes[member].running else { break };
            if !running.journal.is_relocation_behind() && (grant_bytes == 0 || running.task.is_none()) {
                break;
            }
            match running.run_maintenance() {
                Ok(Some(report)) => self.give(member, Input::Maintenance(report))?,
                Ok(None) => {}
                Err(Violation(error)) => return self.disk_failed(member, error),
            }
        }
        Ok(())
    }
}
