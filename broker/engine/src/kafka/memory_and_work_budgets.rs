//! Limits the memory and processing work that the broker spends on each user's Kafka requests.
//!
//! A request that may be expensive, or have a large response, waits while its user has too many unread responses or has
//! caused too much work lately. This module also decides which waiting connection continues next.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::tenant_memory_accounts::MemoryAccounts;

use super::per_user_throttle::WorkThrottle;
use super::soft_memory_limit::SoftLimitAccounts;
use crate::cx::memory_budgets::Budgets;
use crate::io::ConnId;
use crate::io::kafka_background_jobs::Holder;

/// Work is counted in elements of requests, such as partitions.
const WORK_PER_TICK: usize = 25_000;

/// What one connection holds.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Charge {
    pub holder: Holder,
    /// Its requests, and what they have left: cursors, open questions, refused batches.
    pub input: u64,
    /// Responses that are being gathered, or that its socket has not accepted.
    pub output: u64,
}

#[derive(Default)]
pub(super) struct UserBudgets {
    pub input: MemoryAccounts,
    pub output: SoftLimitAccounts,
    pub work: WorkThrottle<WORK_PER_TICK>,
    wait_queues: BTreeMap<Holder, VecDeque<ConnId>>,
    waiting: BTreeSet<ConnId>,
    /// False if no line can have moved since the last look.
    has_eased: bool,
}

impl UserBudgets {
    pub(super) fn recharge(&mut self, old: &mut Charge, new: Charge) {
        if *old == new {
            return;
        }
        self.input.charge(new.holder.owner(), new.input);
        self.input.release(old.holder.owner(), old.input);
        self.output.release(old.holder.owner(), old.output);
        self.output.charge(new.holder.owner(), new.output);
        self.has_eased |= new.output < old.output;
        *old = new;
    }

    pub(super) fn admits_output(&self, holder: &Holder, budgets: &Budgets) -> bool {
        self.output.admits(holder.owner(), budgets.backlog_bytes)
    }

    pub(super) fn may_work(&self, holder: &Holder, budgets: &Budgets) -> bool {
        self.admits_output(holder, budgets) && !self.work.must_wait(holder)
    }

    pub(super) fn enqueue(&mut self, conn: ConnId, holder: &Holder) {
        if self.waiting.insert(conn) {
            self.wait_queues.entry(holder.clone()).or_default().push_back(conn);
        }
    }

    /// A connection that has waited, and may go on.
    pub(super) fn next_waiting(&mut self, budgets: &Budgets) -> Option<ConnId> {
        let holder =
            self.wait_queues.keys().take_while(|_| self.has_eased).find(|it| self.may_work(it, budgets)).cloned();
        self.has_eased = holder.is_some();
        let (holder, mut line) = self.wait_queues.remove_entry(&holder?)?;
        let conn = line.pop_front()?;
        self.waiting.remove(&conn);
        self.wait_queues.extend((!line.is_empty()).then_some((holder, line)));
        Some(conn)
    }

    pub(super) fn tick(&mut self) {
        self.work.tick();
        self.has_eased = true;
    }
}
