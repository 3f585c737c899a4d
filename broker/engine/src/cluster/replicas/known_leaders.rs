//! Tracks the last known leader and term of each Raft group.

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, RaftGroupId};

use crate::cluster::Cluster;
use crate::cluster::network::loopback::ToSelf;

#[derive(Default)]
pub(crate) struct KnownLeaders {
    /// The last known leader of each group, and its term.
    announced: BTreeMap<RaftGroupId, (MemberId, u64)>,
    /// The groups that this member leads, and the term of each leadership.
    led: BTreeMap<RaftGroupId, u64>,
}

impl KnownLeaders {
    /// Whether this member leads the group. It may not have announced that yet.
    pub(crate) fn leads(&self, group: RaftGroupId) -> bool {
        self.led.contains_key(&group)
    }

    /// The term in which this member leads the group, if it does.
    pub(crate) fn own_term(&self, group: RaftGroupId) -> Option<u64> {
        self.led.get(&group).copied()
    }

    pub(crate) fn own_terms(&self) -> impl Iterator<Item = (&RaftGroupId, &u64)> {
        self.led.iter()
    }

    pub(crate) fn led_here(&self) -> impl ExactSizeIterator<Item = RaftGroupId> {
        self.led.keys().copied()
    }

    pub(crate) fn begin_leading(&mut self, group: RaftGroupId, term: u64) {
        self.led.insert(group, term);
    }

    pub(crate) fn stop_leading(&mut self, group: RaftGroupId) {
        self.led.remove(&group);
    }

    /// The last known leader of the group, and its term.
    pub(crate) fn announced(&self, group: RaftGroupId) -> Option<(MemberId, u64)> {
        self.announced.get(&group).copied()
    }

    pub(crate) fn leader_of(&self, group: RaftGroupId) -> Option<MemberId> {
        self.announced(group).map(|(leader, _)| leader)
    }

    pub(crate) fn all_announced(&self) -> impl Iterator<Item = (&RaftGroupId, &(MemberId, u64))> {
        self.announced.iter()
    }

    /// Returns true if the leader or the term is news.
    pub(crate) fn announce(&mut self, group: RaftGroupId, leader: MemberId, term: u64) -> bool {
        self.announced.insert(group, (leader, term)) != Some((leader, term))
    }

    pub(crate) fn forget(&mut self, group: RaftGroupId) {
        self.announced.remove(&group);
    }

    pub(crate) fn metadata_leader(&self) -> Option<(MemberId, u64)> {
        self.announced.get(&RaftGroupId::META).copied()
    }
}

impl Cluster {
    /// Makes this member stop leading a group. Its replica here is about to be destroyed.
    pub(crate) fn stop_leading(&mut self, group: RaftGroupId) {
        self.leaders.led.remove(&group);
        self.network.send_to_self(ToSelf::StopLeading(group));
    }
}
