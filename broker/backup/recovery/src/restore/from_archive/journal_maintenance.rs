//! Runs the maintenance tasks of the write-ahead log (journal) during a restore from the backup archive.
//!
//! These normally run in the background, but here they run on the restore's thread.

use holdfast_journal::{FileSystem, Op};

use super::{Groups, SourceError};

/// What the journal may move or scrub in one round.
const GRANT_BYTES: u64 = 256 << 10;
/// One call moves at most twice as much as a batch brings.
const MAX_ROUNDS: usize = 64;
/// The journal needs a few rounds without a task to choose what it moves.
const IDLE_ROUNDS: usize = 8;

impl<F: FileSystem> Groups<F> {
    pub(super) fn run_maintenance(&mut self) -> Result<(), SourceError> {
        let mut idle = 0;
        for _ in 0..MAX_ROUNDS {
            self.journal.grant(GRANT_BYTES);
            idle += 1;
            while let Some(task) = self.journal.next_task() {
                self.journal.task_done(task.run())?;
                idle = 0;
            }
            let report = self.journal.maintenance_report()?.unwrap_or_default();
            if let Some(damage) = report.damaged.first() {
                return Err(SourceError::Outdated(format!("the disk is damaged: {}", damage.why)));
            }
            self.is_low_on_space = report.space.map_or(self.is_low_on_space, |space| space.low);
            for moved in report.moves.iter().flat_map(|moves| moves.bodies.chunk_by(|a, b| a.key == b.key)) {
                if let Some(follower) = self.followers.get_mut(&moved[0].key) {
                    follower.bodies_moved(moved);
                }
            }
            let mut ops: Vec<Op> = report.moves.iter().map(|moves| Op::MovesTaken { id: moves.id }).collect();
            for (key, is_lost) in report
                .pinning
                .iter()
                .map(|key| (key, false))
                .chain(report.lost_checkpoints.iter().map(|key| (key, true)))
            {
                match self.followers.get_mut(key) {
                    Some(follower) if is_lost || follower.has_committed_entries() => {
                        follower.checkpoint(*key, &mut ops)
                    }
                    None if *key == super::PROGRESS_KEY => ops.push(self.note.op()),
                    _ => {}
                }
            }
            if ops.is_empty() && (idle > IDLE_ROUNDS || !self.journal.has_work()) {
                break;
            }
            // An empty batch carries the bodies that wait to be moved.
            self.write(ops)?;
        }
        Ok(())
    }
}
