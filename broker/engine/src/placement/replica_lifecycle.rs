//! Creates the replicas that the metadata assign to this member, destroys those that have left their Raft groups, and
//! requests replacements for damaged ones.
//!
//! A replica is named by its member and a generation, which rises with each new replica of the group on that member. A
//! replica that is neither in the group nor in its target never returns, and is destroyed. If the member gets the group
//! again, it creates a new replica without data, votes or acknowledgements. A damaged replica is left unchanged until
//! the group has removed it, because it may still be needed.

use std::collections::BTreeMap;

use holdfast_journal::Recovered;
use holdfast_machines::AnyMachine;
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{MetaCommand, RaftGroupMetadata};
use holdfast_machines::queue::QueueMachine;
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::{RaftGroupSpec, group_key};

use crate::cluster::Cluster;
use crate::cluster::membership::local_identity::AfterIdentity;
use crate::cluster::network::peer_message::PeerMessage;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::Severity;
use crate::placement::Placer;

/// A request to replace a damaged replica is repeated only after this time.
const RENEW_EVERY: Duration = Duration::from_secs(10);
const REPAIR_EVERY: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(crate) struct Repairs {
    next: Instant,
    asked: BTreeMap<RaftGroupId, Instant>,
    /// For each group whose replica here is lost or unreadable: the highest generation that the replica can have had. A
    /// successor needs a higher one.
    floors: BTreeMap<RaftGroupId, u32>,
    /// For each group: the highest generation of a replica that this member may have destroyed. The group may still
    /// rely on its votes and acknowledgements. No replica may therefore be created again under this generation or a
    /// lower one (see `was_let_go`).
    let_go: BTreeMap<RaftGroupId, u32>,
    /// Whether earlier boots may have destroyed replicas that are not in `let_go` yet.
    had_earlier_runs: bool,
    /// Whether `floors` has all replicas that a disk with unknown losses may have lost.
    recalled: bool,
}

/// Returns the replica that a member must create if it has none of the group.
fn replica_to_make(info: &RaftGroupMetadata, me: MemberId) -> Option<ReplicaId> {
    let listed = info.replicas().find(|replica| replica.member == me);
    match (info.target.replica_on(me), listed) {
        // A new group needs all its initial voters, even one that is to leave again.
        (None, bootstrap_member) if info.changed_at == 0 => bootstrap_member,
        // This replica was destroyed before the metadata recorded that the group had added it. The group is about to
        // remove it.
        (None, _) => None,
        // Create no new replica yet: the group still relies on the earlier one.
        (Some(wanted), Some(listed)) if listed != wanted => None,
        (wanted, _) => wanted,
    }
}

/// Tells whether the replica's own member found it damaged beyond repair and asked for a successor.
pub(crate) fn is_given_up(info: &RaftGroupMetadata, replica: &ReplicaId) -> bool {
    info.target.replica_on(replica.member).is_some_and(|next| next.generation > replica.generation)
}

impl Placer {
    /// Creates or destroys this member's replica of a group, as the metadata require. The metadata must first be proven
    /// fresh. According to old metadata, this member may still have a replica that was destroyed here. Created again,
    /// that replica might lead the first term a second time. Old metadata may also lack a replica that was created
    /// here, and this member would destroy that replica.
    pub(crate) fn reconcile_replica(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let me = cluster.me();
        let Some(info) = cluster.metadata().and_then(|meta| meta.group(group)) else { return };
        let Some(host) = cluster.replicas.hosts() else { return };
        let here = host.generation(group);
        let known = here.flatten().map(|generation| ReplicaId { member: me, generation });
        if group == RaftGroupId::META
            || (here.is_none() && !info.concerns(me))
            || known.is_some_and(|replica| info.knows(replica))
        {
            return;
        }
        if !cluster.lease_fresh(cx) {
            self.creations_deferred = true;
            return;
        }
        let info = info.clone();
        self.find_lost_replicas(cluster);
        self.suspect_earlier_runs(cluster);
        match (here, known) {
            (None, _) if self.repairs.floors.contains_key(&group) => {
                if !self.is_replaceable(group, &info, cluster) {
                    return;
                }
                self.repairs.floors.remove(&group);
            }
            (None, _) => {}
            (Some(_), Some(replica)) => {
                let text = format!("replica {replica} has left its group: destroying it");
                cx.event_about(group, Severity::Info, text);
                self.destroy_replica(group, info.incarnation, cluster);
                self.repairs.let_go.insert(group, replica.generation);
            }
            (Some(_), None) if self.is_replaceable(group, &info, cluster) => {
                self.destroy_replica(group, info.incarnation, cluster)
            }
            (Some(_), None) => return,
        }
        self.make_replica(group, info, cluster, cx);
    }

    /// Finds all replicas that a disk with unknown losses may have lost. Such a replica may have voted and acknowledged
    /// entries, so it is not created again under the same generation. [`Placer::renew_replica`] requests a successor.
    pub(crate) fn find_lost_replicas(&mut self, cluster: &Cluster) {
        if !cluster.local.identity().forgetful || self.repairs.recalled {
            return;
        }
        let (Some(meta), Some(host)) = (cluster.metadata(), cluster.replicas.hosts()) else { return };
        let me = cluster.me();
        let missing = |(group, info): &(RaftGroupId, &RaftGroupMetadata)| {
            *group != RaftGroupId::META && info.concerns(me) && host.key(*group).is_none()
        };
        let floors: Vec<(RaftGroupId, u32)> =
            meta.groups().filter(missing).map(|(group, info)| (group, info.last_generation)).collect();
        self.repairs.recalled = true;
        self.repairs.floors.extend(floors);
    }

    /// Records at the start whether the disk may have had replicas. Only a member that has had the metadata can have
    /// had any.
    pub(crate) fn record_earlier_runs(&mut self, cluster: &Cluster) {
        self.repairs.had_earlier_runs = cluster.local.identity().membership.as_ref().is_some_and(|own| !own.joining);
    }

    /// Finds the replicas that earlier boots may have destroyed. Missing replicas count as destroyed up to the last
    /// generation in the first fresh metadata of this boot.
    fn suspect_earlier_runs(&mut self, cluster: &Cluster) {
        if !self.repairs.had_earlier_runs {
            return;
        }
        let (Some(meta), Some(host)) = (cluster.metadata(), cluster.replicas.hosts()) else { return };
        let absent = |(group, info): (RaftGroupId, &RaftGroupMetadata)| {
            (group != RaftGroupId::META && host.key(group).is_none()).then_some((group, info.last_generation))
        };
        let let_go: Vec<(RaftGroupId, u32)> = meta.groups().filter_map(absent).filter(|(_, last)| *last > 0).collect();
        self.repairs.had_earlier_runs = false;
        self.repairs.let_go.extend(let_go);
    }

    /// Tells whether the group may rely on votes or acknowledgements of this replica, which was destroyed here. This
    /// happens when the group has added the replica, but the metadata record that only after the replica was destroyed.
    /// It cannot happen to initial voters, which are in the metadata from the beginning.
    fn was_let_go(&self, group: RaftGroupId, info: &RaftGroupMetadata, replica: ReplicaId) -> bool {
        let is_listed = info.changed_at > 0 && info.replicas().any(|listed| listed == replica);
        let is_gone = self.repairs.let_go.get(&group).is_some_and(|gone| replica.generation <= *gone);
        is_gone && is_listed && replica.generation > 0
    }

    /// Called when the group is to continue from this member's replica, but this member has none. The member then
    /// reports its replica as lost when it is asked which copies it has.
    pub(crate) fn record_lost(&mut self, group: RaftGroupId, info: &RaftGroupMetadata) {
        self.repairs.floors.entry(group).or_insert(info.last_generation);
    }

    /// Tells whether this missing replica may have been on this disk.
    pub(crate) fn may_be_lost(&self, group: RaftGroupId, replica: ReplicaId) -> bool {
        self.repairs.floors.get(&group).is_some_and(|floor| replica.generation <= *floor)
    }

    /// Tells whether a damaged replica of unknown generation can be destroyed. The group must have removed it, and its
    /// target must have either no replica here or one of a later generation.
    fn is_replaceable(&self, group: RaftGroupId, info: &RaftGroupMetadata, cluster: &Cluster) -> bool {
        let me = cluster.me();
        let Some(floor) = self.repairs.floors.get(&group) else { return false };
        let wanted = info.target.replica_on(me);
        // The group may already have the successor, so only other replicas of this member count.
        let listed = info.replicas().any(|replica| replica.member == me && Some(replica) != wanted);
        !listed && wanted.is_none_or(|replica| replica.generation > *floor)
    }

    fn make_replica(&mut self, group: RaftGroupId, info: RaftGroupMetadata, cluster: &mut Cluster, cx: &mut Cx) {
        let me = cluster.me();
        let Some(version) = cluster.metadata().map(|meta| meta.initial_version(group)) else { return };
        let Some(replica) = replica_to_make(&info, me) else { return };
        if self.was_let_go(group, &info, replica) {
            // Do not create the replica again. A successor is requested instead.
            self.repairs.floors.insert(group, replica.generation);
            return;
        }
        let Some(host) = cluster.replicas.hosts_mut() else { return };
        let key = group_key(group, info.incarnation);
        let machine =
            AnyMachine::Queue(QueueMachine::new().of_version(version).in_incarnation(info.incarnation.counter));
        let members = |replicas: &[ReplicaId]| replicas.iter().map(|replica| replica.member).collect();
        let made = if info.changed_at == 0 && info.replicas().any(|bootstrap_member| bootstrap_member == replica) {
            let (voters, learners) = (members(&info.voters), members(&info.learners));
            host.create_group(RaftGroupSpec { key, voters, learners, leader: Some(info.first_leader), machine }, cx.now)
        } else if info.target.waits(me) {
            host.join_partially(key, replica.generation, machine, cx.now)
        } else {
            // The leader sends the initial membership to a joining replica, together with the group's state.
            host.join_group(key, replica.generation, machine, cx.now)
        };
        if let Err(error) = made {
            cx.event_about(group, Severity::Error, format!("the replica cannot be created: {error}"));
        }
    }

    /// Returns the groups whose replicas may have waited for fresh metadata, once the metadata are fresh.
    pub(crate) fn take_deferred(&mut self, cluster: &Cluster, cx: &Cx) -> Vec<RaftGroupId> {
        if !self.creations_deferred || cluster.freshness.is_replaying() || !cluster.lease_fresh(cx) {
            return Vec::new();
        }
        self.creations_deferred = false;
        cluster.metadata().map(|meta| meta.groups().map(|(group, _)| group).collect()).unwrap_or_default()
    }

    pub(crate) fn destroy_replica(&mut self, group: RaftGroupId, incarnation: Incarnation, cluster: &mut Cluster) {
        if let Some(host) = cluster.replicas.hosts_mut() {
            host.destroy_group(group_key(group, incarnation));
        }
        cluster.stop_leading(group);
        cluster.readiness.wait_no_more_for(group);
        self.repairs.asked.remove(&group);
        self.repairs.floors.remove(&group);
        self.repairs.let_go.remove(&group);
    }

    /// Groups whose replica on this member was lost and has no successor yet.
    pub(crate) fn lost_replicas(&self, cluster: &Cluster) -> impl Iterator<Item = RaftGroupId> {
        let is_here = |group: &RaftGroupId| cluster.replicas.hosts().is_some_and(|host| host.key(*group).is_some());
        self.repairs.floors.keys().copied().filter(move |group| !is_here(group))
    }

    /// Returns the groups whose replicas here are damaged or lost, if it is time to look for them.
    pub(crate) fn look_for_damaged(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> Vec<RaftGroupId> {
        if cx.now < self.repairs.next || cluster.replicas.hosts().is_none() {
            return Vec::new();
        }
        self.repairs.next = cx.now + REPAIR_EVERY;
        if cluster.lease_fresh(cx) {
            self.suspect_earlier_runs(cluster);
            if cluster.local.identity().forgetful {
                self.find_lost_replicas(cluster);
                self.forget_nothing_more(cluster, cx);
            }
        }
        cluster.remind_of_metadata(cx);
        let Some(host) = cluster.replicas.hosts() else { return Vec::new() };
        // Replicas in a format that is too new for this build stay unchanged until a newer build runs.
        let mut damaged: Vec<RaftGroupId> =
            host.quarantined_groups().filter(|group| !host.is_outdated(*group)).collect();
        damaged.retain(|group| !cluster.replicas.is_diverged(*group));
        damaged.extend(self.repairs.floors.keys().filter(|group| host.key(**group).is_none()));
        if cluster.is_metadata_lost() && host.key(RaftGroupId::META).is_none() {
            damaged.push(RaftGroupId::META);
        }
        damaged
    }

    /// Ends the special treatment of a disk with unknown losses, once no group needs a replica that it may have lost.
    fn forget_nothing_more(&self, cluster: &mut Cluster, cx: &mut Cx) {
        let me = cluster.me();
        let (Some(meta), Some(host)) = (cluster.metadata(), cluster.replicas.hosts()) else { return };
        let open = |group: &RaftGroupId| {
            host.key(*group).is_none() && meta.group(*group).is_some_and(|info| info.concerns(me))
        };
        if self.repairs.recalled && !self.repairs.floors.keys().any(open) {
            cluster.local.identity_mut().forgetful = false;
            cluster.write_identity(AfterIdentity::Nothing, cx);
        }
    }

    /// Requests a successor for a damaged replica. Returns true if there is nothing to request now, and the replica
    /// must be compared with the metadata instead.
    pub(crate) fn renew_replica(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let (now, me) = (cx.now, cluster.me());
        if !cluster.lease_fresh(cx) {
            return false;
        }
        let Some(info) = cluster.metadata().and_then(|meta| meta.group(group)).cloned() else { return false };
        let known = cluster.replicas.hosts().and_then(|host| host.generation(group)).flatten();
        let damaged = match known {
            Some(generation) => ReplicaId { member: me, generation },
            None => {
                let floor = *self.repairs.floors.entry(group).or_insert(info.last_generation);
                match info.target.replica_on(me).filter(|replica| replica.generation <= floor) {
                    Some(replica) => replica,
                    None => return true,
                }
            }
        };
        let asked = self.repairs.asked.get(&group).is_some_and(|at| now.since(*at) < RENEW_EVERY);
        // Without another replica, a successor would have nothing to copy. The damaged replica may be readable at the
        // next start.
        let is_only_one = info.voters == [damaged];
        if info.target.replica_on(me) == Some(damaged) && !asked && !is_only_one {
            self.repairs.asked.insert(group, now);
            let text = format!("replica {damaged} is damaged: requesting a replacement");
            cx.event_about(group, Severity::Warning, text);
            cluster.ask_metadata(MetaCommand::RenewReplica { group, replica: damaged }, Waiter::Nobody);
            return false;
        }
        true
    }

    /// Called on the leader of group 0 when a member's replica of group 0 is damaged.
    pub(crate) fn metadata_damaged(&mut self, from: MemberId, generation: u32, cluster: &mut Cluster, cx: &mut Cx) {
        if !cluster.leaders.leads(RaftGroupId::META) || !cluster.lease_fresh(cx) {
            return;
        }
        let Some(info) = cluster.metadata().and_then(|meta| meta.group(RaftGroupId::META)) else { return };
        let Some(wanted) = info.target.replica_on(from) else { return };
        let listed = info.replicas().any(|replica| replica.member == from && replica != wanted);
        if wanted.generation <= generation {
            let now = cx.now;
            let asked = self.repairs.asked.get(&RaftGroupId::META).is_some_and(|at| now.since(*at) < RENEW_EVERY);
            if !asked {
                self.repairs.asked.insert(RaftGroupId::META, now);
                let renew = MetaCommand::RenewReplica { group: RaftGroupId::META, replica: wanted };
                cluster.ask_metadata(renew, Waiter::Nobody);
            }
        } else if !listed {
            cluster.network.send(from, PeerMessage::RejoinMetadata { generation: wanted.generation }, cx);
        }
    }

    /// Replaces this member's damaged replica of group 0 by an empty one, after the leader has removed the old one.
    pub(crate) fn rejoin_metadata(&mut self, generation: u32, cluster: &mut Cluster, cx: &mut Cx) {
        let own = cluster.local.identity().membership.as_ref().map_or(0, |own| own.meta_generation);
        // If this member has recently heard a majority, its replica is not the removed one.
        if own >= generation
            || cluster.replicas.is_diverged(RaftGroupId::META)
            || (cluster.lease_fresh(cx) && !cluster.is_metadata_lost())
        {
            return;
        }
        cx.event(Severity::Warning, format!("this member's metadata was damaged: it is fetched again ({generation})"));
        self.destroy_replica(RaftGroupId::META, cluster.local.metadata_incarnation(), cluster);
        if let Some(membership) = cluster.local.identity_mut().membership.as_mut() {
            membership.meta_generation = generation;
        }
        cluster.write_identity(AfterIdentity::Nothing, cx);
        cluster.join_metadata(cluster.local.metadata_incarnation(), cx);
    }

    /// Starts the replicas that were found on disk.
    pub(crate) fn restore(&mut self, recovered: Recovered, cluster: &mut Cluster, cx: &mut Cx) {
        for finding in recovered.findings {
            cx.event(Severity::Warning, finding.to_string());
        }
        if cluster.local.identity().membership.is_none() {
            return;
        }
        cluster.start_host(cx);
        self.record_earlier_runs(cluster);
        let now = cx.now;
        for group in recovered.groups {
            let key = group.key;
            let Some(host) = cluster.replicas.hosts_mut() else { return };
            if let Err(error) = host.restore_group(group, now) {
                cx.event(Severity::Error, format!("{key} was not restored: {error}"));
            }
        }
        cluster.diverged.quarantine_listed(&cluster.local, &mut cluster.replicas);
        cluster.local.record_metadata_generation(&mut cluster.replicas, cx);
        cluster.readiness.wait_for_replicas(&cluster.replicas);
        cluster.freshness.replays_metadata(&cluster.replicas);
        cluster.dial_members(cx);
    }

    /// Makes the next tick compare all replicas with the metadata again.
    pub(crate) fn defer_replica_creation(&mut self) {
        self.creations_deferred = true;
    }
}

#[cfg(test)]
mod tests {
    use holdfast_machines::meta::Target;

    use super::*;

    #[test]
    fn only_a_bootstrap_member_of_a_new_group_creates_an_unwanted_replica() {
        let replica = |member, generation| ReplicaId { member: MemberId(member), generation };
        let target = Target { voters: vec![replica(1, 0)], ..Target::default() };
        let info = |changed_at| RaftGroupMetadata {
            voters: vec![replica(1, 0)],
            learners: vec![replica(2, 1)],
            target: target.clone(),
            changed_at,
            ..RaftGroupMetadata::default()
        };
        assert_eq!(replica_to_make(&info(0), MemberId(2)), Some(replica(2, 1)));
        assert_eq!(replica_to_make(&info(5), MemberId(2)), None, "it was here, and was destroyed");
        assert_eq!(replica_to_make(&info(5), MemberId(1)), Some(replica(1, 0)));
    }
}
