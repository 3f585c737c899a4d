//! Tracks memory usage for each virtual host and user, so that the broker can refuse the heavy users first when memory
//! reaches a limit.
//!
//! Whatever clients make a member keep is charged to an [`Owner`] in [`MemoryAccounts`].
//!
//! ```text
//! 0                                          limit          + 1/4          + 1/2
//! ├────────────────── anybody ─────────────────┼─ small users ─┼─ small vhosts ─┤
//! ```
//!
//! A user or virtual host is small while it holds no more than is left of its reserve. So each takes at most half of what
//! it finds there, and something remains for the next one. The second reserve helps where each device has its own user.

use std::collections::BTreeMap;

use crate::impossible;

/// The user is empty for what a virtual host holds as a whole, and both are before a login.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner<'a> {
    pub vhost: &'a str,
    pub user: &'a str,
}

impl std::fmt::Display for Owner<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if !self.user.is_empty() {
            write!(f, "user '{}' in ", self.user)?;
        }
        write!(f, "vhost '{}'", self.vhost)
    }
}

/// What counts against one limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shares {
    pub total: u64,
    pub of_vhost: u64,
    pub of_user: u64,
}

impl Shares {
    /// Whether the user may take `more`. Replicated machines ask this, so a change needs a machine version.
    pub fn admit(self, more: u64, limit: u64) -> bool {
        let total = self.total.saturating_add(more);
        let is_small =
            |held: u64, reserve: u64| held.saturating_add(more) <= limit.saturating_add(reserve).saturating_sub(total);
        more == 0 || total <= limit || is_small(self.of_user, limit / 4) || is_small(self.of_vhost, limit / 2)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct VhostAccount {
    bytes: u64,
    users: BTreeMap<String, u64>,
}

/// The bytes of one kind of state, by their owners. It is derived from that state, and never stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryAccounts {
    total: u64,
    vhosts: BTreeMap<String, VhostAccount>,
}

impl MemoryAccounts {
    pub fn total(&self) -> u64 {
        self.total
    }

    pub fn shares(&self, owner: Owner<'_>) -> Shares {
        let vhost = self.vhosts.get(owner.vhost);
        Shares {
            total: self.total,
            of_vhost: vhost.map_or(0, |vhost| vhost.bytes),
            of_user: vhost.and_then(|vhost| vhost.users.get(owner.user)).copied().unwrap_or(0),
        }
    }

    /// A virtual host may hold more than the rule allows, from a time when the limit was higher or did not apply. The
    /// excess of the largest one does not use up the reserve of the others.
    pub fn admits(&self, owner: Owner<'_>, bytes: u64, limit: u64) -> bool {
        let (shares, allowed) = (self.shares(owner), limit.saturating_add(limit / 4));
        if shares.total - shares.of_vhost <= allowed {
            return shares.admit(bytes, limit);
        }
        let excess = self.vhosts.values().map(|held| held.bytes.saturating_sub(allowed)).max().unwrap_or(0);
        Shares { total: shares.total - excess, ..shares }.admit(bytes, limit)
    }

    pub fn charge(&mut self, owner: Owner<'_>, bytes: u64) {
        if bytes > 0 {
            let vhost = self.vhosts.entry(owner.vhost.to_owned()).or_default();
            *vhost.users.entry(owner.user.to_owned()).or_default() += bytes;
            vhost.bytes += bytes;
            self.total += bytes;
        }
    }

    pub fn release(&mut self, owner: Owner<'_>, bytes: u64) {
        if self.shares(owner).of_user < bytes {
            impossible!("an owner releases only what it was charged");
        }
        let Some(vhost) = self.vhosts.get_mut(owner.vhost) else { return };
        let Some(held) = vhost.users.get_mut(owner.user) else { return };
        let bytes = bytes.min(*held);
        *held -= bytes;
        vhost.bytes -= bytes;
        self.total -= bytes;
        if vhost.bytes == 0 {
            self.vhosts.remove(owner.vhost);
        } else if *held == 0 {
            vhost.users.remove(owner.user);
        }
    }

    /// Each owner that holds anything, with its bytes.
    pub fn owners(&self) -> impl Iterator<Item = (Owner<'_>, u64)> {
        self.vhosts
            .iter()
            .flat_map(|(vhost, held)| held.users.iter().map(|(user, bytes)| (Owner { vhost, user }, *bytes)))
    }

    /// Who gives way first where nothing can be refused in advance: the largest user of the largest virtual host.
    pub fn largest(&self) -> Option<Owner<'_>> {
        let (vhost, held) = self.vhosts.iter().max_by_key(|(_, held)| held.bytes)?;
        let (user, _) = held.users.iter().max_by_key(|(_, bytes)| **bytes)?;
        Some(Owner { vhost, user })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: u64 = 1_000;

    /// Takes as much as it can, and returns how much that was.
    fn fill(accounts: &mut MemoryAccounts, vhost: &str, user: &str) -> u64 {
        let owner = Owner { vhost, user };
        while accounts.admits(owner, 1, LIMIT) {
            accounts.charge(owner, 1);
        }
        accounts.shares(owner).of_user
    }

    #[test]
    fn one_owner_can_fill_the_limit_and_others_go_on() {
        let mut accounts = MemoryAccounts::default();
        let taken = [("a", "ann"), ("a", "bob"), ("b", "ann"), ("c", "cat")]
            .map(|(vhost, user)| fill(&mut accounts, vhost, user));
        assert_eq!(taken, [LIMIT, 125, 187, 94]);
        assert_eq!(accounts.largest(), Some(Owner { vhost: "a", user: "ann" }));
    }

    #[test]
    fn many_users_of_one_vhost_leave_capacity_for_another_vhost() {
        let mut accounts = MemoryAccounts::default();
        for device in 0..100 {
            fill(&mut accounts, "fleet", &device.to_string());
        }
        assert_eq!(fill(&mut accounts, "shop", "app"), 125);
        for vhost in 0..100 {
            fill(&mut accounts, &vhost.to_string(), "app");
        }
        assert!(accounts.total() <= LIMIT + LIMIT / 2);
    }

    #[test]
    fn a_vhost_far_beyond_the_limit_locks_out_no_other() {
        let mut accounts = MemoryAccounts::default();
        accounts.charge(Owner { vhost: "a", user: "ann" }, 10 * LIMIT);
        let taken = [("a", "ann"), ("b", "bob"), ("c", "cat")].map(|(vhost, user)| fill(&mut accounts, vhost, user));
        assert_eq!(taken, [10 * LIMIT, 125, 62]);
    }

    #[test]
    fn what_is_released_leaves_no_trace() {
        let (mut accounts, ann, bob) =
            (MemoryAccounts::default(), Owner { vhost: "a", user: "ann" }, Owner { vhost: "a", user: "bob" });
        accounts.charge(ann, 7);
        accounts.charge(bob, 5);
        accounts.release(ann, 7);
        assert_eq!(accounts.owners().collect::<Vec<_>>(), [(bob, 5)]);
        accounts.release(bob, 5);
        assert_eq!(accounts, MemoryAccounts::default());
    }
}
