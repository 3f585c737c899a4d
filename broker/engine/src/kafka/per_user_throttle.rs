//! Throttles Kafka users whose requests put too much load on the broker.
//!
//! The cost of a request is known only after it has run, so it is counted as a debt. Each tick pays off `PER_TICK` for
//! all users together, in equal shares, and a user who owes more than that waits.

use std::collections::BTreeMap;

use crate::io::kafka_background_jobs::Holder;

#[derive(Default)]
pub(super) struct WorkThrottle<const PER_TICK: usize>(BTreeMap<Holder, usize>);

impl<const PER_TICK: usize> WorkThrottle<PER_TICK> {
    pub(super) fn add(&mut self, holder: &Holder, amount: usize) {
        *self.0.entry(holder.clone()).or_default() += amount;
    }

    pub(super) fn must_wait(&self, holder: &Holder) -> bool {
        self.0.get(holder).is_some_and(|debt| *debt >= PER_TICK)
    }

    /// What small debts do not need of their shares goes to the larger ones.
    pub(super) fn tick(&mut self) {
        let (mut debts, mut left) = (Vec::from_iter(self.0.values_mut()), PER_TICK);
        debts.sort_unstable();
        for (debtors, debt) in (1..=debts.len()).rev().zip(debts) {
            let paid = left.div_ceil(debtors).min(*debt);
            (*debt, left) = (*debt - paid, left - paid);
        }
        self.0.retain(|_, debt| *debt > 0);
    }
}
