//! Limits the memory that Kafka consumer groups use.
//!
//! A group is charged to the user who last made it grow. Group members and offsets have separate limits, so that
//! offsets left behind by random group ids keep nobody from joining an existing group.

use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner, Shares};

use super::consumer_group::Group;
use super::{Caller, Coordinator};
use crate::Code;

/// For each [`BudgetKind`]. A new coordinator loads all records of its virtual host in one round.
const MAX_BYTES_OF_VHOST: u64 = 64 << 20;
const MAX_MEMBER_BYTES: usize = 8 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BudgetKind {
    /// The groups themselves, their offsets, and transactional ids.
    Offsets,
    /// Their members, with subscriptions and assignments.
    Members,
}

/// A limit that has refused a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortage {
    Shared(BudgetKind),
    MembersOfGroup(String),
}

/// One part of the groups of a virtual host.
#[derive(Debug)]
pub struct GroupBudget {
    /// For all virtual hosts together.
    pub limit: u64,
    /// What the other virtual hosts take.
    pub elsewhere: u64,
    accounts: MemoryAccounts,
}

/// What the rooms have of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Charge {
    pub(super) offsets: usize,
    pub(super) members: usize,
}

/// Existing groups may exceed a limit by an eighth, so that they go on when new ones are refused.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Claimant {
    NewGroup,
    ExistingGroup,
}

fn owner(user: &str) -> Owner<'_> {
    Owner { vhost: "", user }
}

impl Default for GroupBudget {
    fn default() -> Self {
        GroupBudget { limit: MAX_BYTES_OF_VHOST, elsewhere: 0, accounts: MemoryAccounts::default() }
    }
}

impl GroupBudget {
    /// Each user with its bytes. Groups that an earlier release has stored have an empty user.
    pub fn users(&self) -> impl Iterator<Item = (&str, u64)> {
        self.accounts.owners().map(|(owner, bytes)| (owner.user, bytes))
    }

    pub(super) fn held_by(&self, user: &str) -> u64 {
        self.accounts.shares(owner(user)).of_user
    }

    pub(super) fn charge(&mut self, user: &str, bytes: usize) {
        self.accounts.charge(owner(user), bytes as u64);
    }

    pub(super) fn release(&mut self, user: &str, bytes: usize) {
        self.accounts.release(owner(user), bytes as u64);
    }

    /// Whether the user could not have twice as much.
    pub(super) fn is_short_for(&self, user: &str) -> bool {
        !self.admits(user, self.held_by(user) as usize, Claimant::NewGroup)
    }

    fn admits(&self, user: &str, more: usize, claimant: Claimant) -> bool {
        let raised = |limit: u64| if claimant == Claimant::NewGroup { limit } else { limit + limit / 8 };
        let own = self.accounts.shares(owner(user));
        // Coordinators hear of each other late, and may have used up the reserves together. A little always remains.
        let elsewhere = self.elsewhere.min(self.limit + self.limit / 2 - self.limit / 64);
        own.admit(more as u64, raised(MAX_BYTES_OF_VHOST))
            && Shares { total: own.total + elsewhere, ..own }.admit(more as u64, raised(self.limit))
    }
}

#[derive(Debug, Default)]
pub struct GroupBudgets {
    offsets: GroupBudget,
    members: GroupBudget,
}

impl GroupBudgets {
    pub fn of(&self, part: BudgetKind) -> &GroupBudget {
        match part {
            BudgetKind::Offsets => &self.offsets,
            BudgetKind::Members => &self.members,
        }
    }

    pub fn of_mut(&mut self, part: BudgetKind) -> &mut GroupBudget {
        match part {
            BudgetKind::Offsets => &mut self.offsets,
            BudgetKind::Members => &mut self.members,
        }
    }

    pub(super) fn charge(&mut self, group: &Group) {
        self.offsets.accounts.charge(owner(&group.user), group.charge.offsets as u64);
        self.members.accounts.charge(owner(&group.user), group.charge.members as u64);
    }

    pub(super) fn release(&mut self, group: &Group) {
        self.offsets.accounts.release(owner(&group.user), group.charge.offsets as u64);
        self.members.accounts.release(owner(&group.user), group.charge.members as u64);
    }

    /// Follows a change that `user` has made, or time. Returns true if the group has got another user.
    pub(super) fn recharge(&mut self, group: &mut Group, charge: Charge, user: Option<&str>) -> bool {
        if charge == group.charge {
            return false;
        }
        self.release(group);
        let has_grown = charge.offsets > group.charge.offsets || charge.members > group.charge.members;
        let successor = user.filter(|user| has_grown && *user != group.user);
        successor.into_iter().for_each(|user| user.clone_into(&mut group.user));
        group.charge = charge;
        self.charge(group);
        successor.is_some()
    }
}

impl Coordinator {
    pub(super) fn has_capacity(
        &mut self,
        caller: &Caller<'_>,
        part: BudgetKind,
        more: usize,
        claimant: Claimant,
    ) -> bool {
        self.has_capacity_for(&caller.access.guards.user, part, more, claimant)
    }

    pub(super) fn has_capacity_for(&mut self, user: &str, part: BudgetKind, more: usize, claimant: Claimant) -> bool {
        let has_capacity = self.budgets.of(part).admits(user, more, claimant);
        self.output.shortages.extend((!has_capacity).then(|| (user.to_owned(), Shortage::Shared(part))));
        has_capacity
    }

    /// A group whose members are about to take `more` bytes. It is created if needed.
    pub(super) fn growing(&mut self, caller: &Caller<'_>, id: &str, more: usize) -> Result<&mut Group, Code> {
        let (present, own, claimant) = match self.groups.get(id) {
            Some(group) => (group.charge.members, 0, Claimant::ExistingGroup),
            None => (0, Group::BYTES, Claimant::NewGroup),
        };
        if more > 0 && present + more > MAX_MEMBER_BYTES {
            self.output.shortages.insert(caller.access.guards.user.clone(), Shortage::MembersOfGroup(id.to_owned()));
            return Err(Code::GROUP_MAX_SIZE_REACHED);
        }
        if !self.has_capacity(caller, BudgetKind::Offsets, own, claimant)
            || !self.has_capacity(caller, BudgetKind::Members, more, claimant)
        {
            return Err(Code::GROUP_MAX_SIZE_REACHED);
        }
        Ok(self.groups.entry(id.to_owned()).or_default())
    }

    /// Deletes the empty groups and idle transactional ids of a user or of all, or removes the members of their groups.
    /// Those that still run join again. The following ticks store the changes.
    pub fn free(&mut self, part: BudgetKind, user: Option<&str>, now_ms: u64) {
        self.sweep = Default::default();
        if part == BudgetKind::Offsets {
            self.transactions.expire_idle(user);
        }
        for (id, group) in self.groups.iter_mut().filter(|(_, group)| user.is_none_or(|user| user == group.user)) {
            match part {
                BudgetKind::Offsets => group.is_doomed = !self.active.contains(id),
                BudgetKind::Members => group.remove_members(now_ms),
            }
        }
    }
}
