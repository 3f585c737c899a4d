//! Paces the fan-out of a message to several queues, to limit the memory of the copies in flight.
//!
//! Copies that wait to be sent share one body. Each copy that leaves is encoded, proposed and replicated, and then
//! takes several times its size on this member and on others.
//!
//! Sequences take turns, a batch at a time. Later commands to a group wait behind its copy, so the order is kept.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::ids::RaftGroupId;

use crate::clients::Commands;
use crate::clients::commands::QueueSequence;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::cx::memory_budgets::Budgets;

/// The most bytes of copies that have left and are not confirmed, besides one batch.
const IN_FLIGHT_BYTES: usize = 16 << 20;
/// Each group may always have this many bytes under way, so that small messages do not wait for large ones to other
/// queues.
const UNHINDERED_BYTES: usize = 4 << 10;
/// A larger fan-out to this member's transient queues waits for the next round. The other members then get their
/// copies first, and all deliver in parallel.
const PUT_OFF_BYTES: usize = 64 << 10;

#[derive(Debug, Default)]
pub(crate) struct FanOutPacing {
    in_flight: BTreeMap<RaftGroupId, usize>,
    /// The sum of `in_flight`.
    bytes: usize,
    /// What has left in this round. The transient queues of this member confirm at once, so without a limit for this
    /// all their copies would be made in one round.
    round_bytes: usize,
    /// The groups whose next batch waits, in the order of their turns.
    round_robin: VecDeque<RaftGroupId>,
    /// The same groups.
    waiting: BTreeSet<RaftGroupId>,
    /// See [`PUT_OFF_BYTES`]. It never happens in two rounds in a row.
    is_put_off: bool,
    was_put_off: bool,
}

impl FanOutPacing {
    fn has_budget(&self, budgets: &Budgets) -> bool {
        self.round_bytes <= IN_FLIGHT_BYTES && self.has_budget_next_round(budgets)
    }

    fn has_budget_next_round(&self, budgets: &Budgets) -> bool {
        self.bytes <= IN_FLIGHT_BYTES.min(budgets.unconfirmed_bytes / 4)
    }

    /// Tells whether the sequence's next batch may leave now. If not, the group gets a turn later.
    pub(in crate::clients) fn admits(
        &mut self,
        group: RaftGroupId,
        sequence: &QueueSequence,
        budgets: &Budgets,
    ) -> bool {
        let admits = (self.round_robin.is_empty() && self.has_budget(budgets))
            || !sequence.next_paces_more_than(UNHINDERED_BYTES.saturating_sub(sequence.paced_in_flight()));
        if !admits && self.waiting.insert(group) {
            self.round_robin.push_back(group);
        }
        admits
    }

    /// Tells whether the sequence to this member's transient queues waits for the next round.
    pub(super) fn defers(&mut self, own: &QueueSequence) -> bool {
        self.is_put_off |= !self.was_put_off && own.next_paces_more_than(PUT_OFF_BYTES);
        self.is_put_off
    }

    /// The group that may send one batch now.
    pub(super) fn next_scheduled(&mut self, budgets: &Budgets) -> Option<RaftGroupId> {
        let group = self.has_budget(budgets).then(|| self.round_robin.pop_front())??;
        self.waiting.remove(&group);
        Some(group)
    }

    /// Called when a sequence has sent a batch or got a confirm.
    pub(in crate::clients) fn count(&mut self, group: RaftGroupId, sequence: &QueueSequence) {
        let bytes = sequence.paced_in_flight();
        let before = if bytes > 0 { self.in_flight.insert(group, bytes) } else { self.in_flight.remove(&group) };
        self.bytes = self.bytes + bytes - before.unwrap_or(0);
        self.round_bytes += bytes.saturating_sub(before.unwrap_or(0));
    }
}

impl Commands {
    pub(in crate::clients) fn begin_round(&mut self, cluster: &Cluster) {
        let pacing = &mut self.pacing;
        (pacing.round_bytes, pacing.was_put_off) = (0, std::mem::take(&mut pacing.is_put_off));
        if pacing.was_put_off {
            self.dirty_sequences.insert(cluster.local.transient_group());
        }
    }

    pub(in crate::clients) fn wants_round(&self, cx: &Cx) -> bool {
        let has_slot = !self.pacing.round_robin.is_empty() && self.pacing.has_budget_next_round(&cx.config.budgets);
        has_slot || self.pacing.is_put_off
    }

    /// Frees the budget of sequences that have ended or must attach again.
    pub(super) fn tick_pacing(&mut self) {
        let (pacing, sequences) = (&mut self.pacing, &mut self.sequences);
        pacing.in_flight.retain(|group, bytes| {
            *bytes = sequences.get(*group).map_or(0, QueueSequence::paced_in_flight);
            *bytes > 0
        });
        pacing.bytes = pacing.in_flight.values().sum();
        for group in &pacing.round_robin {
            if let Some(sequence) = sequences.get_mut(*group) {
                sequence.waits_for_budget();
            }
        }
    }
}
