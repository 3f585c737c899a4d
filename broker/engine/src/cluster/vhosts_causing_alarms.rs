//! Finds the virtual hosts that have caused a member's resource alarm, so that only their publishers are blocked.
//!
//! The other virtual hosts go on publishing as long as a reserve lasts.

use std::collections::BTreeSet;

use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Shares};

use crate::io::Memory;

/// A virtual host has caused a memory alarm if it holds this part (1/5) of the memory in use.
const CAUSING_PART: u64 = 5;
/// Others go on until the memory in use is this part (1/4) above the watermark.
const RESERVE_PART: u64 = 4;

/// Whose publishers wait.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum BlockedVhosts {
    #[default]
    All,
    Vhosts(BTreeSet<String>),
}

impl BlockedVhosts {
    pub(super) const NOBODY: Self = Self::Vhosts(BTreeSet::new());

    pub(super) fn includes(&self, vhost: &str) -> bool {
        match self {
            Self::All => true,
            Self::Vhosts(names) => names.contains(vhost),
        }
    }

    pub(super) fn and(self, other: &Self) -> Self {
        match (self, other) {
            (Self::Vhosts(own), Self::Vhosts(others)) => Self::Vhosts(&own | others),
            _ => Self::All,
        }
    }

    /// `held` has one owner for each virtual host. Those in `earlier` stay, since freed memory may be counted as in use
    /// for a while.
    pub(super) fn by_memory(held: &MemoryAccounts, memory: Memory, earlier: &mut BTreeSet<String>) -> Self {
        let large = held.owners().filter(|(_, bytes)| *bytes >= memory.used_bytes / CAUSING_PART);
        earlier.extend(large.map(|(owner, _)| owner.vhost.to_owned()));
        let watermark = memory.high_watermark_bytes;
        let has_reserve = memory.used_bytes <= watermark + watermark / RESERVE_PART;
        if has_reserve && !earlier.is_empty() { Self::Vhosts(earlier.clone()) } else { Self::All }
    }

    /// What was already on its way can take the largest far beyond the budget. That does not use up the reserve.
    pub(super) fn by_transient_queues(held: &MemoryAccounts, budget: u64) -> Self {
        let Some(largest) = held.largest() else { return Self::All };
        let total = budget.max(held.total() - held.shares(largest).of_vhost.saturating_sub(budget));
        let goes_on = |bytes| Shares { total, of_vhost: bytes, of_user: bytes }.admit(1, budget);
        let stopped = held.owners().filter(|(owner, bytes)| *owner == largest || !goes_on(*bytes));
        if goes_on(0) { Self::Vhosts(stopped.map(|(owner, _)| owner.vhost.to_owned()).collect()) } else { Self::All }
    }
}

/// Each counts only while its member has that alarm.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Causes {
    pub(super) memory: BlockedVhosts,
    pub(super) transient: BlockedVhosts,
}

impl Codec for Causes {
    fn encode(&self, out: &mut Writer) {
        for blocked in [&self.memory, &self.transient] {
            let names =
                if let BlockedVhosts::Vhosts(names) = blocked { Some(Vec::from_iter(names.clone())) } else { None };
            names.encode(out);
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let blocked = |names: Option<Vec<String>>| {
            names.map_or(BlockedVhosts::All, |it| BlockedVhosts::Vhosts(it.into_iter().collect()))
        };
        Ok(Self { memory: blocked(Codec::decode(input)?), transient: blocked(Codec::decode(input)?) })
    }
}
