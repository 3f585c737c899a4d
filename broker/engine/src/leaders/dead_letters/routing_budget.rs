//! Limits the work of routing dead letters and delayed messages in a round. They may meet expensive selectors, and no
//! connection's turn limits that.

use std::collections::BTreeMap;

use holdfast_machines::Effort;
use holdfast_machines::ids::RaftGroupId;

/// In the unit of [`Effort`]: a few milliseconds.
const MAX_EFFORT: usize = 2 << 20;
/// The limit on the bytes under way is enough for letters that take less.
const SMALL_EFFORT: usize = 1 << 10;

#[derive(Default)]
pub(super) struct RoutingBudget {
    spent: BTreeMap<RaftGroupId, usize>,
    total: usize,
    /// Whether letters have been left for the next round.
    wants_round: bool,
}

impl RoutingBudget {
    pub(super) fn spend(&mut self, group: RaftGroupId, effort: &Effort) {
        if effort.spent() > SMALL_EFFORT {
            *self.spent.entry(group).or_default() += effort.spent();
            self.total += effort.spent();
        }
    }

    /// Each group routes at least one letter in a round.
    pub(super) fn is_used_up(&self, group: RaftGroupId) -> bool {
        self.total >= MAX_EFFORT && self.spent.contains_key(&group)
    }

    /// Returns the groups that may have had to stop.
    pub(super) fn end_round(&mut self) -> impl Iterator<Item = RaftGroupId> {
        self.wants_round = std::mem::take(&mut self.total) >= MAX_EFFORT;
        std::mem::take(&mut self.spent).into_keys().filter(|_| self.wants_round)
    }

    /// Whether [`Self::end_round`] would change nothing.
    pub(super) fn is_unused(&self) -> bool {
        self.total == 0 && self.spent.is_empty() && !self.wants_round
    }

    pub(super) fn wants_round(&self) -> bool {
        self.wants_round
    }
}
