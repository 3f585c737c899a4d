//! Who leads each group, as far as this member knows.

use std::collections::BTreeMap;

use holdfast_queue::ids::{GroupId, MemberId};

use crate::cluster::Cluster;
use crate::cluster::network::to_self::ToSelf;

#[derive(Default)]
pub(crate) struct KnownLeaders {
    /// The last known leader of each group, and its term.
    announced: BTreeMap<GroupId, (MemberId, u64)>,
    /// The groups that this member leads, and the term of each leadership.
    led: BTreeMap<GroupId, u64>,
}

impl KnownLeaders {
    /// Whether this member leads the group. It may not have announced that yet.
    pub(crate) fn leads(&self, group: GroupId) -> bool {
        self.led.contains_key(&group)
    }

    /// The term in which this member leads the group, if it does.
    pub(crate) fn own_term(&self, group: GroupId) -> Option<u64> {
        self.led.get(&group).copied()
    }

    pub(crate) fn own_terms(&self) -> impl Iterator<Item = (&GroupId, &u64)> {
        self.led.iter()
    }

    pub(crate) fn led_here(&self) -> impl ExactSizeIterator<Item = GroupId> {
        self.led.keys().copied()
    }

    pub(crate) fn begin_leading(&mut self, group: GroupId, term: u64) {
        self.led.insert(group, term);
    }

    pub(crate) fn stop_leading(&mut self, group: GroupId) {
        self.led.remove(&group);
    }

    /// The last known leader of the group, and its term.
    pub(crate) fn announced(&self, group: GroupId) -> Option<(MemberId, u64)> {
        self.announced.get(&group).copied()
    }

    pub(crate) fn leader_of(&self, group: GroupId) -> Option<MemberId> {
        self.announced(group).map(|(leader, _)| leader)
    }

    pub(crate) fn all_announced(&self) -> impl Iterator<Item = (&GroupId, &(MemberId, u64))> {
        self.announced.iter()
    }

    /// Returns true if the leader or the term is news.
    pub(crate) fn announce(&mut self, group: GroupId, leader: MemberId, term: u64) -> bool {
        self.announced.insert(group, (leader, term)) != Some((leader, term))
    }

    pub(crate) fn forget(&mut self, group: GroupId) {
        self.announced.remove(&group);
    }

    pub(crate) fn metadata_leader(&self) -> Option<(MemberId, u64)> {
        self.announced.get(&GroupId::META).copied()
    }
}

impl Cluster {
    /// Makes this member stop leading a group. Its replica here is about to be destroyed.
    pub(crate) fn stop_leading(&mut self, group: GroupId) {
        self.leaders.led.remove(&group);
        self.network.tell_self(ToSelf::StopLeading(group));
    }
}
