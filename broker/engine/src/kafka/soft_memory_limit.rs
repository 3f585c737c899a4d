//! Applies a soft limit to the broker memory that each user's Kafka clients take.
//!
//! The limit can be overshot, because some usage is known only after the memory is taken: a response is measured after
//! it is made, and other members report late.

use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner, Shares};

use crate::io::kafka_background_jobs::Holder;

#[derive(Default)]
pub(super) struct SoftLimitAccounts {
    accounts: MemoryAccounts,
    /// As of the last charge.
    largest: Holder,
}

impl SoftLimitAccounts {
    pub(super) fn accounts(&self) -> &MemoryAccounts {
        &self.accounts
    }

    fn held_by(&self, owner: Owner<'_>) -> u64 {
        self.accounts.shares(owner).of_user
    }

    pub(super) fn charge(&mut self, owner: Owner<'_>, bytes: u64) {
        self.accounts.charge(owner, bytes);
        if self.held_by(owner) > self.held_by(self.largest.owner()) {
            self.largest = owner.into();
        }
    }

    pub(super) fn release(&mut self, owner: Owner<'_>, bytes: u64) {
        self.accounts.release(owner, bytes);
    }

    /// What the largest owner holds beyond the limit does not use up the reserves of the others.
    pub(super) fn admits(&self, owner: Owner<'_>, limit: u64) -> bool {
        if self.accounts.total() < limit {
            return true;
        }
        let excess = self.held_by(self.largest.owner()).saturating_sub(limit);
        Shares { total: self.accounts.total() - excess, ..self.accounts.shares(owner) }.admit(1, limit)
    }
}
