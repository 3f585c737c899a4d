//! Limits what new connections can add to transient queues while their publishers are blocked.
//!
//! A connection is blocked only after its first message. Clients that connect for each message would otherwise take all
//! memory.

use crate::cluster::Cluster;
use crate::cx::Cx;

/// Each gateway accepts this part of the budget for transient queues.
const PART_OF_BUDGET: u64 = 8;

#[derive(Debug, Default)]
pub(crate) struct TransientOverdraft {
    /// `None` while no member has a memory alarm or full transient queues.
    left_bytes: Option<u64>,
}

impl TransientOverdraft {
    pub(crate) fn tick(cluster: &mut Cluster, cx: &Cx) {
        let is_short = |(_, alarms): (_, crate::api::alarm_types::Alarms)| alarms.memory || alarms.transient;
        let is_short = cluster.alarms.of_members(cluster.me(), &cluster.network.peers).any(is_short);
        let left = &mut cluster.transient_overdraft.left_bytes;
        *left = is_short.then(|| left.unwrap_or(cx.config.budgets.transient_bytes as u64 / PART_OF_BUDGET));
    }

    #[inline]
    pub(crate) fn is_in_use(&self) -> bool {
        self.left_bytes.is_some()
    }

    pub(crate) fn is_used_up(&self) -> bool {
        self.left_bytes == Some(0)
    }

    pub(crate) fn charge(&mut self, bytes: u64) {
        self.left_bytes = self.left_bytes.map(|left| left.saturating_sub(bytes));
    }
}
