//! Rewrites the metadata when a cluster that has lost quorum is forced to continue, keeping only the surviving members
//! and replicas.
//!
//! Every Raft group begins a new incarnation (docs/internals/decisions.md, "Identity and incarnation").

use crate::field_table::Arguments;
use crate::ids::{BootId, Incarnation, MemberId, QueueId, RaftGroupId, ReplicaId};
use crate::meta::PlacementConstraints;
use crate::meta::machine::MetaMachine;
use crate::meta::placement::member_selection::{self, ChosenMembers};
use crate::meta::record_types::{MemberLifecycle, Placement, QueueInfo, RaftGroupMetadata, Target};
use crate::queue::QueueSettings;
use std::collections::{BTreeMap, BTreeSet};

/// Generation of the replica that holds the copy from which a group is recovered. It is not 0, the generation of
/// initial voters, so that no member takes the group for a new one.
pub const SOURCE_GENERATION: u32 = 1;
/// Generation of the replicas that are copied from the one with [`SOURCE_GENERATION`].
pub const SEEDED_GENERATION: u32 = 2;

/// The result of examining the remaining disks: which members are left, and from which copy each group continues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// The cluster's new epoch.
    pub epoch: u64,
    /// Members whose disks exist. All others are removed for good.
    pub members: BTreeSet<MemberId>,
    /// Group 0 and all other groups that continue.
    pub groups: BTreeMap<RaftGroupId, RecoveredIncarnation>,
    /// The highest numbers of groups, queues and members that were seen on the disks. They are not assigned again.
    pub last_group: RaftGroupId,
    pub last_queue: QueueId,
    pub last_member: MemberId,
}

/// The new incarnation of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredIncarnation {
    pub incarnation: Incarnation,
    /// The member that holds the copy, or that begins the group empty.
    pub member: MemberId,
    /// The index at which the copy ends; 0 = there is no copy, and the group begins empty.
    pub index: u64,
    /// Queues in the group that the metadata do not know.
    pub adopted: Vec<AdoptedQueue>,
}

/// A queue that the metadata do not know, because it was declared after the last change in their copy. The fields come
/// from the queue's own machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AdoptedQueue {
    pub queue: QueueId,
    pub vhost: String,
    pub name: String,
    pub settings: QueueSettings,
    pub is_stream: bool,
}

impl MetaMachine {
    /// The highest assigned numbers of members, groups and queues.
    pub fn last_numbers(&self) -> (MemberId, RaftGroupId, QueueId) {
        (MemberId(self.last_member), RaftGroupId(self.last_group), QueueId(self.last_queue))
    }

    /// True if the disk with this UUID has a replica of group 0, or needs none because it was replaced or removed.
    /// After a forced recovery, only one member has such a replica. Each other member gets one once it is reachable.
    pub fn has_rejoined(&self, uuid: &str) -> bool {
        let Some((id, info)) = self.members.iter().find(|(_, info)| info.uuid == uuid) else { return true };
        let group = self.groups.get(&RaftGroupId::META);
        let mut replicas = group.into_iter().flat_map(|group| group.voters.iter().chain(&group.learners));
        matches!(info.lifecycle, MemberLifecycle::Replaced { .. }) || replicas.any(|replica| replica.member == *id)
    }

    /// Applies a forced recovery. All boots in the metadata count as ended, so their transient queues are deleted. Each
    /// group gets one voter, and a target on the remaining members. Groups that are not in `recovery` are removed with
    /// their queues.
    pub fn recover(&mut self, recovery: &Recovery) {
        if let Some(cluster) = &mut self.cluster {
            cluster.epoch = recovery.epoch;
        }
        self.last_member = self.last_member.max(recovery.last_member.0);
        self.last_group = self.last_group.max(recovery.last_group.0);
        self.last_queue = self.last_queue.max(recovery.last_queue.0);
        let mut changes = Vec::new();
        let boots: Vec<BootId> = self.members.values().filter_map(|member| member.boot).collect();
        for boot in boots {
            let _ = self.boot_ended(boot, &mut changes);
        }
        self.members.retain(|id, _| recovery.members.contains(id));
        for member in self.members.values_mut() {
            // If the member that has replaced this member is lost, this member stays. It may hold data that are still
            // needed.
            if matches!(member.lifecycle, MemberLifecycle::Replaced { by } if !recovery.members.contains(&by)) {
                member.lifecycle = MemberLifecycle::Present;
            } else if member.lifecycle != MemberLifecycle::Present {
                member.lifecycle = MemberLifecycle::Leaving;
            }
        }
        for (group, recovered) in &recovery.groups {
            for queue in &recovered.adopted {
                self.adopt(*group, queue);
            }
        }
        let gone: Vec<QueueId> = self.queues_outside(&recovery.groups);
        for queue in gone {
            self.drop_queue(queue, &mut changes);
        }
        for (group, recovered) in &recovery.groups {
            self.apply_recovered_incarnation(*group, recovered);
        }
        self.forget_deleted_streams();
        self.derive();
    }

    /// Queues that are lost if only these groups continue.
    pub(in crate::meta) fn queues_outside<T>(&self, groups: &BTreeMap<RaftGroupId, T>) -> Vec<QueueId> {
        let outside = |(id, queue): (&QueueId, &QueueInfo)| match queue.placement {
            Placement::Replicated { group } => (!groups.contains_key(&group)).then_some(*id),
            Placement::Transient { .. } => Some(*id),
        };
        self.queues.iter().filter_map(outside).collect()
    }

    /// Adds a queue that the metadata do not know. If they have a queue of the same name, that queue is older and was
    /// deleted in the meantime. The arguments stay unknown until the next declaration.
    fn adopt(&mut self, group: RaftGroupId, adopted: &AdoptedQueue) {
        let AdoptedQueue { queue, vhost, name, settings, is_stream } = adopted;
        let mut arguments = Arguments::default();
        if *is_stream {
            crate::meta::QueueType::Stream.add_as_default(&mut arguments);
        }
        let mut changes = Vec::new();
        let _ = self.put_vhost(vhost, &mut changes);
        if let Some(older) = self.vhosts.get(vhost).and_then(|vhost| vhost.queues.get(name)).copied() {
            self.drop_queue(older, &mut changes);
        }
        let info = QueueInfo {
            vhost: vhost.to_owned(),
            name: name.to_owned(),
            durable: true,
            exclusive: None,
            auto_delete: settings.auto_delete,
            arguments,
            placement: Placement::Replicated { group },
        };
        if let Some(vhost) = self.vhosts.get_mut(vhost) {
            vhost.queues.insert(name.to_owned(), *queue);
        }
        self.queues.insert(*queue, info);
        self.undeclared.insert(*queue, *settings);
        self.groups.entry(group).or_default().queues.insert(*queue);
    }

    pub(in crate::meta) fn apply_recovered_incarnation(&mut self, id: RaftGroupId, recovered: &RecoveredIncarnation) {
        let Some(before) = self.groups.get(&id).cloned() else { return };
        let (own, others) = match recovered.index {
            0 => (0, SOURCE_GENERATION),
            _ => (SOURCE_GENERATION, SEEDED_GENERATION),
        };
        let source = ReplicaId { member: recovered.member, generation: own };
        let group = RaftGroupMetadata {
            changed_at: recovered.index,
            ..self.incarnation_after(id, &before, recovered.incarnation, source, others)
        };
        if id != RaftGroupId::META {
            member_selection::discount(&mut self.loads, &before);
            member_selection::count(&mut self.loads, &group);
        }
        self.groups.insert(id, group);
    }

    /// The state of a group at the beginning of a new incarnation: `source` is its only voter, and the other members in
    /// its target get replicas of generation `others`.
    pub(in crate::meta) fn incarnation_after(
        &self,
        id: RaftGroupId,
        before: &RaftGroupMetadata,
        incarnation: Incarnation,
        source: ReplicaId,
        others: u32,
    ) -> RaftGroupMetadata {
        let mut chosen = self.chosen_for(id, before, source.member);
        let unsynchronised = self.hold_growth_back(before, &BTreeSet::from([source.member]), &mut chosen);
        let replica = |member: &MemberId| match *member == source.member {
            true => source,
            false => ReplicaId { member: *member, generation: others },
        };
        let mut target = Target {
            voters: chosen.voters.iter().map(replica).collect(),
            learners: chosen.learners.iter().chain(&unsynchronised).map(replica).collect(),
            preferred_leader: chosen.leader,
            unsynchronised,
        };
        target.voters.sort_unstable();
        target.learners.sort_unstable();
        RaftGroupMetadata {
            incarnation,
            first_leader: source.member,
            voters: vec![source],
            learners: Vec::new(),
            changed_at: 0,
            target,
            last_generation: others,
            queues: before.queues.clone(),
            copies: before.copies,
        }
    }

    /// Chooses where a recovered group should be. The copy stays on its member, unless that member is leaving or a
    /// policy wants the queue elsewhere; then it moves like any other replica.
    pub(in crate::meta) fn chosen_for(
        &self,
        id: RaftGroupId,
        before: &RaftGroupMetadata,
        source: MemberId,
    ) -> ChosenMembers {
        let mut constraints = match id {
            RaftGroupId::META => PlacementConstraints {
                voters: self.metadata_voters_after(before),
                learners: self.members.len(),
                ..PlacementConstraints::default()
            },
            _ => self.constraints_for_group(&self.members, before),
        };
        constraints.keep.retain(|member| *member != source);
        constraints.keep.insert(0, source);
        constraints.leader = Some(source);
        let mut chosen = member_selection::place(&self.members, &self.loads, &constraints).unwrap_or_default();
        if chosen.voters.is_empty() {
            // No remaining member can take the group, so it stays where it is until another member joins.
            chosen = ChosenMembers { voters: vec![source], learners: Vec::new(), leader: source };
        }
        if id == RaftGroupId::META {
            // Group 0 has a replica on every member, including those that are leaving.
            let rest: Vec<MemberId> = self.members.keys().copied().filter(|id| !chosen.voters.contains(id)).collect();
            chosen.learners = rest;
        }
        chosen
    }
}
