//! Tracks which Raft groups still have too few replicas after a restore from the backup archive.
//!
//! A restored group starts with one replica, and is tracked until it has a majority of its intended voters.
//!
//! After a switchover, a group's confirms wait until it has had that majority once, because a planned step must not put
//! a confirmed message on one disk alone. This record exists from [`crate::MachineVersion::ARCHIVE`] on.

use crate::codec::codec_struct;
use crate::ids::{QueueId, RaftGroupId};
use crate::meta::machine::MetaMachine;
use crate::meta::record_types::Placement;
use crate::version::MachineVersion;
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::meta) struct InitialReplication {
    /// Group 0 is among them, so that a queue waits too if it is declared before the other members have joined.
    pub awaited_by: BTreeSet<RaftGroupId>,
    hold_confirms: bool,
}

codec_struct! {
    InitialReplication { awaited_by, hold_confirms }
}

impl MetaMachine {
    /// Call this after [`MetaMachine::rebootstrap`].
    pub fn await_initial_replication(&mut self, hold_confirms: bool) {
        if self.version >= MachineVersion::ARCHIVE {
            // Members that are not expected yet may still be added. But no confirm may wait for them then.
            let awaits = |group: &RaftGroupId| !hold_confirms || self.majority_lacked(*group).is_some();
            let awaited_by: BTreeSet<RaftGroupId> = self.groups.keys().copied().filter(awaits).collect();
            self.initial_replication =
                InitialReplication { hold_confirms: hold_confirms && !awaited_by.is_empty(), awaited_by };
        }
    }

    /// The majority of the group's intended voters, if it has fewer.
    fn majority_lacked(&self, group: RaftGroupId) -> Option<u32> {
        let majority = self.voters_expected(group) / 2 + 1;
        (self.group(group)?.voters.len() < majority).then_some(majority as u32)
    }

    /// The queues that have not had a majority of their intended copies since the cluster was restored.
    pub fn queues_lacking_copies(&self) -> impl Iterator<Item = QueueId> + '_ {
        let lacking =
            self.initial_replication.awaited_by.iter().filter(|group| self.majority_lacked(**group).is_some());
        lacking.filter_map(|group| self.group(*group)).flat_map(|info| info.queues.iter().copied())
    }

    /// The number of copies for which the group's confirms wait after a switchover; 0 once it has had them.
    pub fn initial_copies_awaited(&self, group: RaftGroupId) -> u32 {
        let waits = self.initial_replication.hold_confirms && self.initial_replication.awaited_by.contains(&group);
        if waits { self.majority_lacked(group).unwrap_or(0) } else { 0 }
    }

    /// The number of durable copies that a confirm waits for; 0 and 1 mean a majority of the present voters.
    pub fn copies_to_confirm(&self, queue: QueueId) -> u32 {
        let info = self.initial_replication.hold_confirms.then(|| self.queue(queue)).flatten();
        let awaited = match info.map(|info| info.placement) {
            Some(Placement::Replicated { group }) => self.initial_copies_awaited(group),
            _ => 0,
        };
        self.min_in_sync_replicas(queue).max(awaited)
    }

    /// The largest [`MetaMachine::copies_to_confirm`] among the queues of a group.
    pub fn group_copies_to_confirm(&self, group: RaftGroupId) -> u32 {
        self.group_min_in_sync_replicas(group).max(self.initial_copies_awaited(group))
    }

    /// Called when a group was created, with its queue.
    pub(in crate::meta) fn await_copies_of_new(&mut self, group: RaftGroupId) {
        if self.initial_replication.awaited_by.contains(&RaftGroupId::META) && self.majority_lacked(group).is_some() {
            self.initial_replication.awaited_by.insert(group);
        }
    }

    /// Called when a group has changed, or is gone.
    pub(in crate::meta) fn record_copies(&mut self, group: RaftGroupId) {
        if self.initial_replication.awaited_by.contains(&group) && self.majority_lacked(group).is_none() {
            self.initial_replication.awaited_by.remove(&group);
            self.initial_replication.hold_confirms &= !self.initial_replication.awaited_by.is_empty();
        }
    }
}
