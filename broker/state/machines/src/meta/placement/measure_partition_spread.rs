//! Measures how evenly the partitions of each Kafka topic or super stream are spread over the members.
//!
//! Partitions share their topic's load, so an equal number of Raft groups on each member is not enough.

use crate::ids::{MemberId, QueueId, RaftGroupId};
use crate::meta::machine::MetaMachine;
use crate::meta::placement::disk_usage::{DiskUsage, SMALL_REPLICA_BYTES};
use crate::meta::placement::member_selection::{self, Load};
use crate::meta::record_types::Placement;
use std::collections::BTreeMap;

/// What a move does to the spread of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Spread {
    Worse,
    Same,
    Better,
}

#[derive(Default)]
pub(super) struct TopicSpread {
    /// For each partition, its topic's index in `loads`.
    topics: BTreeMap<RaftGroupId, usize>,
    loads: Vec<BTreeMap<MemberId, Load>>,
}

impl TopicSpread {
    /// Leaves out topics without a large partition.
    pub(super) fn of(meta: &MetaMachine, usage: &DiskUsage) -> Self {
        let mut spread = Self::default();
        let exchanges = meta.vhosts().flat_map(|(vhost, it)| it.exchanges.keys().map(move |name| (vhost, name)));
        for (vhost, name) in exchanges.filter(|(vhost, name)| meta.is_super_stream(vhost, name)) {
            let groups = meta.partitions_of(vhost, name).into_iter().filter_map(|queue| meta.group_with(queue));
            // A stream may be bound to several super streams, whose moves could undo each other.
            let groups: Vec<RaftGroupId> = groups.filter(|group| !spread.topics.contains_key(group)).collect();
            if groups.iter().any(|group| usage.size(*group) > SMALL_REPLICA_BYTES) {
                let mut loads = BTreeMap::new();
                groups
                    .iter()
                    .filter_map(|id| meta.group(*id))
                    .for_each(|group| member_selection::count(&mut loads, group));
                spread.topics.extend(groups.into_iter().map(|group| (group, spread.loads.len())));
                spread.loads.push(loads);
            }
        }
        spread
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.topics.keys().copied()
    }

    pub(super) fn of_replicas(&self, group: RaftGroupId, from: MemberId, to: MemberId) -> Spread {
        self.compare(group, [from, to], |load| load.replicas)
    }

    pub(super) fn of_leaders(&self, group: RaftGroupId, from: MemberId, to: MemberId) -> Spread {
        self.compare(group, [from, to], |load| load.leaders)
    }

    fn compare(&self, group: RaftGroupId, members: [MemberId; 2], count: fn(&Load) -> u64) -> Spread {
        let Some(loads) = self.topics.get(&group).and_then(|topic| self.loads.get(*topic)) else { return Spread::Same };
        let [from, to] = members.map(|member| loads.get(&member).map_or(0, count));
        match from.saturating_sub(to) {
            0 => Spread::Worse,
            1 => Spread::Same,
            _ => Spread::Better,
        }
    }
}

impl MetaMachine {
    fn group_with(&self, queue: QueueId) -> Option<RaftGroupId> {
        match self.queue(queue)?.placement {
            Placement::Replicated { group } => Some(group),
            Placement::Transient { .. } => None,
        }
    }

    /// Adds a partition's replicas and leader to the loads of its topic.
    pub(in crate::meta) fn count_partition(&self, queue: QueueId, loads: &mut BTreeMap<MemberId, Load>) {
        if let Some(group) = self.group_with(queue).and_then(|id| self.group(id)) {
            member_selection::count(loads, group);
        }
    }
}
