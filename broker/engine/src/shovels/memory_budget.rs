//! Limits the memory that a member's shovels and federation links use for their own state, not counting messages.
//!
//! One policy can ask for thousands of links, and each link of an exchange keeps all its bindings.

use std::collections::BTreeMap;

use holdfast_machines::meta::{Binding, MetaMachine};
use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use holdfast_shovel::link_config::{LinkKind, LinkName};
use holdfast_shovel::status::Problem;

use crate::amqp::convert_arguments_and_errors::table_of;

/// A runner with its two connections.
const LINK_BYTES: u64 = 48 << 10;
/// A binding as a link was told it, and as it has passed it on. Its texts come on top.
const BINDING_BYTES: usize = 1 << 10;

/// Every member keeps and lists all federation links, wherever they run. It does so for as many as four members can run.
pub(super) fn max_federated(budget: u64) -> usize {
    usize::try_from(budget / LINK_BYTES * 4).unwrap_or(usize::MAX)
}

fn owner_of(name: &LinkName) -> Owner<'_> {
    Owner { vhost: &name.vhost, user: "" }
}

/// Decides, in one comparison of all links, which of them fit.
pub(super) struct LinkMemoryBudget<'a> {
    meta: &'a MetaMachine,
    budget: u64,
    used: MemoryAccounts,
    /// An equal share of the budget for each link that runs.
    share: u64,
    /// The cost of the bindings, by virtual host and exchange.
    bindings: BTreeMap<(&'a str, &'a str), u64>,
}

impl<'a> LinkMemoryBudget<'a> {
    pub(super) fn new(
        budget: u64,
        running: impl ExactSizeIterator<Item = &'a LinkName>,
        meta: &'a MetaMachine,
    ) -> Self {
        let share = budget / running.len().max(1) as u64;
        let mut read_budget =
            LinkMemoryBudget { meta, budget, used: MemoryAccounts::default(), share, bindings: BTreeMap::new() };
        for name in running {
            let cost = read_budget.cost(name);
            read_budget.used.charge(owner_of(name), cost);
        }
        read_budget
    }

    fn cost(&mut self, LinkName { vhost, kind, .. }: &'a LinkName) -> u64 {
        let LinkKind::Exchange { local, .. } = kind else { return LINK_BYTES };
        let bytes = |binding: &Binding| {
            (BINDING_BYTES + 3 * (vhost.len() + local.len() + table_of(&binding.arguments).as_bytes().len())) as u64
        };
        let all = || self.meta.bindings_from(vhost, local).map(bytes).sum();
        LINK_BYTES + *self.bindings.entry((vhost.as_str(), local.as_str())).or_insert_with(all)
    }

    /// Links that run come first. If new bindings exceed the budget, links with more than an equal share stop,
    /// unless their virtual host has few.
    pub(super) fn admit(&mut self, name: &'a LinkName, runs: bool) -> Result<(), Problem> {
        let cost = self.cost(name);
        self.used.release(owner_of(name), if runs { cost } else { 0 });
        if self.used.admits(owner_of(name), cost, self.budget) || (runs && cost <= self.share) {
            self.used.charge(owner_of(name), cost);
            return Ok(());
        }
        Err(Problem {
            cause: format!("the link does not fit into its member's {} MiB of memory for links", self.budget >> 20),
            advice: "give the members more memory, or use fewer links or federated bindings".into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vhost_that_has_filled_the_budget_leaves_room_for_the_links_of_another() {
        let [many, other] =
            ["many", "other"].map(|vhost| LinkName { vhost: vhost.into(), name: "s".into(), kind: LinkKind::Shovel });
        let meta = MetaMachine::new();
        let mut read_budget = LinkMemoryBudget::new(8 * LINK_BYTES, [&many; 8].into_iter(), &meta);
        assert!(read_budget.admit(&many, false).is_err());
        assert!(read_budget.admit(&other, false).is_ok());
        assert!(read_budget.admit(&many, true).is_ok() && read_budget.admit(&other, true).is_ok());
    }
}
