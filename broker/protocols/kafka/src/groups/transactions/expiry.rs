//! Aborts transactions at their timeouts, and forgets idle transactional ids.

use holdfast_machines::ids::QueueId;
use holdfast_machines::planted_bug;
use holdfast_machines::queue::Decision;

use super::Transactions;
use super::stored_state::Transactional;
use crate::groups::{BudgetKind, Coordinator, CoordinatorContext};

/// Kafka's default for `transactional.id.expiration.ms`.
const KEPT_MS: u64 = 7 * 24 * 3_600_000;
/// While its user is short of memory. Flink takes a new id for each checkpoint.
const MIN_RETENTION_MS: u64 = 15 * 60_000;
const IDS_PER_TICK: usize = 2_000;

impl Transactions {
    /// Lets the idle ids of a user or of all be forgotten.
    pub(in crate::groups) fn expire_idle(&mut self, user: Option<&str>) {
        for state in self.ids.values_mut().filter(|state| user.is_none_or(|user| user == state.user)) {
            state.is_doomed = true;
        }
    }
}

impl Transactional {
    fn has_timed_out(&mut self, around: &CoordinatorContext<'_>) -> bool {
        planted_bug!(TimeoutIgnored => return false);
        let Some(open) = &mut self.open.0 else { return false };
        let left_ms = (self.timeout_ms as u64).saturating_sub(around.wall_ms.saturating_sub(self.began_ms as u64));
        around.now_ms >= *open.deadline_ms.get_or_insert(around.now_ms + left_ms)
    }
}

impl Coordinator {
    pub(in crate::groups) fn tick_transactions(&mut self, around: &CoordinatorContext<'_>) {
        for id in self.transactions.unfinished.clone() {
            let Ok(state) = self.transactions.get_mut(&id) else { continue };
            let has_timed_out = state.has_timed_out(around);
            if has_timed_out {
                state.end_epoch(&id, Decision::Abort, &mut self.output);
            }
            for decided in &mut state.decided {
                decided.awaited.retain(|stream| !(around.is_deleted)(QueueId(*stream)));
            }
            state.complete(&mut self.output);
            state.reject_waiting(|waiting| around.now_ms >= waiting.until_ms, &mut self.output);
            if has_timed_out || state.has_completed {
                self.store_id(&id);
            }
        }
        self.forget_idle_ids(around);
    }

    fn forget_idle_ids(&mut self, around: &CoordinatorContext<'_>) {
        let Transactions { ids, unfinished, swept_to, .. } = &mut self.transactions;
        // After an outage, producers get the time to repeat a commit whose response they have missed.
        let has_served = around.now_ms >= self.loaded_ms + MIN_RETENTION_MS;
        let is_old = |state: &Transactional| match around.wall_ms.saturating_sub(state.used_ms) {
            idle_ms if idle_ms < MIN_RETENTION_MS.max(state.timeout_ms as u64) => false,
            idle_ms => idle_ms >= KEPT_MS || self.budgets.of(BudgetKind::Offsets).is_short_for(&state.user),
        };
        let mut left = ids.range(std::mem::take(swept_to)..);
        let due =
            left.by_ref().take(IDS_PER_TICK).filter(|(_, state)| state.is_doomed || (has_served && is_old(state)));
        let idle: Vec<String> = due.map(|(id, _)| id).filter(|id| !unfinished.contains(*id)).cloned().collect();
        *swept_to = left.next().map(|(id, _)| id.clone()).unwrap_or_default();
        idle.iter().for_each(|id| self.forget_id(id));
    }
}
