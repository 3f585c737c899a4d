//! A ledger for what can overshoot its limit: a response is measured after it is made, and other members report late.

use holdfast_queue::holdings::{Ledger, Owner, Shares};

use crate::seam::kafka::Holder;

#[derive(Default)]
pub(super) struct Tally {
    ledger: Ledger,
    /// As of the last charge.
    largest: Holder,
}

impl Tally {
    pub(super) fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    fn held_by(&self, owner: Owner<'_>) -> u64 {
        self.ledger.shares(owner).of_user
    }

    pub(super) fn charge(&mut self, owner: Owner<'_>, bytes: u64) {
        self.ledger.charge(owner, bytes);
        if self.held_by(owner) > self.held_by(self.largest.owner()) {
            self.largest = owner.into();
        }
    }

    pub(super) fn release(&mut self, owner: Owner<'_>, bytes: u64) {
        self.ledger.release(owner, bytes);
    }

    /// What the largest owner holds beyond the limit does not use up the reserves of the others.
    pub(super) fn admits(&self, owner: Owner<'_>, limit: u64) -> bool {
        if self.ledger.total() < limit {
            return true;
        }
        let excess = self.held_by(self.largest.owner()).saturating_sub(limit);
        Shares { total: self.ledger.total() - excess, ..self.ledger.shares(owner) }.admit(1, limit)
    }
}
