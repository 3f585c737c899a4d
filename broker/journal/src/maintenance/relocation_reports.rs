//! Reports the new disk locations of message bodies after garbage collection has moved them within the write-ahead log
//! (journal).
//!
//! The old segment files are kept until the journal's caller confirms these reports.

use crate::disk::filesystem::FileSystem;
use crate::types::{MovedBody, Moves};
use crate::writing::writer::Journal;
use std::collections::{BTreeMap, VecDeque};

/// A report ends after about this many bodies, since the caller handles it in one round.
const REPORT_BODIES: usize = 4096;

#[derive(Default)]
pub(crate) struct PendingMoves {
    last_id: u64,
    unreported: VecDeque<Moves>,
    /// The old segments, each with the last report that names it.
    awaited: BTreeMap<u32, u64>,
    /// See [`crate::Usage::relocated_bytes`].
    pub moved_bytes: u64,
}

impl PendingMoves {
    pub(crate) fn has_unreported(&self) -> bool {
        !self.unreported.is_empty()
    }

    pub(crate) fn next_report(&mut self) -> Option<Moves> {
        let mut report = self.unreported.pop_front()?;
        while report.bodies.len() < REPORT_BODIES
            && let Some(next) = self.unreported.pop_front()
        {
            report.id = next.id;
            report.bodies.extend(next.bodies);
        }
        Some(report)
    }
}

impl<F: FileSystem> Journal<F> {
    /// Called when bodies that all come from one segment are durable at their new locations.
    pub(crate) fn report_moves(&mut self, moved: &[MovedBody]) {
        for bodies in moved.chunks(REPORT_BODIES) {
            let segment = bodies[0].from.segment;
            self.accounting_mut().hold(segment, true);
            let moves = &mut self.scheduler.moves;
            moves.last_id += 1;
            moves.awaited.insert(segment, moves.last_id);
            moves.moved_bytes += bodies.iter().map(|body| u64::from(body.to.len)).sum::<u64>();
            moves.unreported.push_back(Moves { id: moves.last_id, bodies: bodies.to_vec() });
        }
    }

    /// Called when the caller uses the new locations.
    pub(crate) fn moves_taken(&mut self, id: u64) {
        let released: Vec<_> = self.scheduler.moves.awaited.extract_if(.., |_, last| *last <= id).collect();
        for (segment, _) in released {
            self.accounting_mut().hold(segment, false);
        }
    }
}
