//! What the connections of each user hold, and whose turn it is. A request that may be much work, or have a large
//! response, waits while its user has too many unread responses or has caused too much work lately.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_queue::holdings::Ledger;

use super::debts::Debts;
use super::tally::Tally;
use crate::cx::budgets::Budgets;
use crate::seam::ConnId;
use crate::seam::kafka::Holder;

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
pub(super) struct Room {
    pub input: Ledger,
    pub output: Tally,
    pub work: Debts<WORK_PER_TICK>,
    lines: BTreeMap<Holder, VecDeque<ConnId>>,
    in_line: BTreeSet<ConnId>,
    /// False if no line can have moved since the last look.
    has_eased: bool,
}

impl Room {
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

    pub(super) fn line_up(&mut self, conn: ConnId, holder: &Holder) {
        if self.in_line.insert(conn) {
            self.lines.entry(holder.clone()).or_default().push_back(conn);
        }
    }

    /// A connection that has waited, and may go on.
    pub(super) fn next_in_line(&mut self, budgets: &Budgets) -> Option<ConnId> {
        let holder = self.lines.keys().take_while(|_| self.has_eased).find(|it| self.may_work(it, budgets)).cloned();
        self.has_eased = holder.is_some();
        let (holder, mut line) = self.lines.remove_entry(&holder?)?;
        let conn = line.pop_front()?;
        self.in_line.remove(&conn);
        self.lines.extend((!line.is_empty()).then_some((holder, line)));
        Some(conn)
    }

    pub(super) fn tick(&mut self) {
        self.work.tick();
        self.has_eased = true;
    }
}
