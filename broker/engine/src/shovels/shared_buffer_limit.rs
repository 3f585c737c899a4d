//! Limits the total size of the messages that a member's shovels and federation links buffer.
//!
//! At the limit, each shovel or link that holds more than an equal share is *over budget*, and stops reading from its
//! source. The others go on, however long it is blocked.

use std::collections::BTreeSet;

use holdfast_shovel::Event;

use crate::cx::Cx;
use crate::shovels::Shovels;
use crate::shovels::runner_lifecycle::{Run, RunId};

#[derive(Default)]
pub(super) struct LinkBackpressure {
    pub(super) held_bytes: u64,
    over_budget: BTreeSet<RunId>,
    /// A link that has only a part of a message can free no capacity. One such link at a time may read the rest.
    read_permit: Option<RunId>,
}

/// The part of one run.
#[derive(Default)]
pub(super) struct BufferedBytes {
    bytes: u64,
}

impl LinkBackpressure {
    pub(super) fn count(&mut self, run: &mut Run) {
        let bytes = run.runner.held_bytes();
        self.held_bytes = self.held_bytes - std::mem::replace(&mut run.buffered.bytes, bytes) + bytes;
    }

    /// Stops or resumes the reading of one among so many `runs`.
    pub(super) fn apply_backpressure(&mut self, id: RunId, run: &mut Run, runs: usize, cx: &Cx) {
        self.count(run);
        if self.read_permit == Some(id) && (run.buffered.bytes == 0 || run.runner.status().pending > 0) {
            self.read_permit = None;
        }
        let is_over_budget = self.is_over_budget(id, run, runs, cx);
        let has_changed = if is_over_budget { self.over_budget.insert(id) } else { self.over_budget.remove(&id) };
        if has_changed {
            run.notify(Event::OverBudget(is_over_budget), cx);
        }
    }

    fn is_over_budget(&self, id: RunId, run: &Run, runs: usize, cx: &Cx) -> bool {
        let budget = cx.config.budgets.link_bytes;
        let is_above = self.held_bytes > budget && run.buffered.bytes > budget / runs.max(1) as u64;
        is_above && self.read_permit != Some(id) && !run.is_stopping()
    }

    pub(super) fn forget(&mut self, id: RunId, run: &Run) {
        self.held_bytes -= run.buffered.bytes;
        self.over_budget.remove(&id);
        self.read_permit.take_if(|holder| *holder == id);
    }
}

impl Shovels {
    /// Lets over-budget links go on that have capacity again, or whose turn it is.
    pub(crate) fn tick_backpressure(&mut self, cx: &Cx) {
        let Self { backpressure, runs, due, .. } = self;
        let over_budget = backpressure.over_budget.iter().filter_map(|id| Some((*id, runs.get(id)?)));
        if backpressure.read_permit.is_none() {
            let (parts, whole): (Vec<_>, Vec<_>) =
                over_budget.clone().partition(|(_, it)| it.runner.status().pending == 0);
            // Large messages that their destinations refuse must not pile up, one turn after the other.
            let max = cx.config.budgets.link_bytes.saturating_add(cx.config.max_message_bytes);
            let has_capacity = whole.iter().map(|(_, run)| run.buffered.bytes).sum::<u64>() < max;
            backpressure.read_permit = parts.first().filter(|_| has_capacity).map(|(id, _)| *id);
        }
        due.extend(
            over_budget.filter(|(id, run)| !backpressure.is_over_budget(*id, run, runs.len(), cx)).map(|(id, _)| id),
        );
    }
}
