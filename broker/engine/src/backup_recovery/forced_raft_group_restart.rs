//! Restarts a Raft group after a permanent loss of quorum. The group continues from one surviving replica, or starts
//! empty if none has survived.
//!
//! The restarted group is a new *incarnation* (`holdfast_machines::meta::NextIncarnation`). The members act as follows:
//!
//! - The member that is named in the metadata turns its copy into the first replica of the new incarnation
//!   ([`holdfast_replica::NextIncarnation`]). If there is no copy, the queue starts again empty.
//! - All others stop serving the old incarnation as soon as their metadata show the new one. An old leader that comes
//!   back never serves clients, because it first needs fresh metadata.
//! - Old replicas stay on disk until the new incarnation is on a majority of its target disks. Until then, another
//!   recovery may need them. A member has at most one replica of a group, so members that help to form this majority
//!   give up their old replica earlier.
//!
//! Terms of a later incarnation are higher, so gateways turn to the new leader. Its deliveries have higher numbers too,
//! so none is confused with an old one.
//!
//! The new incarnation may lack commands that the old one has confirmed to a gateway. The gateway's sessions have then
//! relied on lost messages. The gateway ends all its sessions, and its process continues with a new boot id
//! ([`crate::member::Member::declared_dead`]). Every gateway notices such a loss soon, because it sends a command to
//! each new incarnation at once.

use std::collections::BTreeMap;

use holdfast_machines::ids::{Incarnation, MemberId, QueueId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{FROM_A_COPY, RaftGroupMetadata, first_term_of};
use holdfast_machines::queue::QueueMachine;
use holdfast_machines::{AnyMachine, Machine};
use holdfast_replica::{MissingPayloads, NextIncarnation, Tail, TakeoverError, group_key};

use crate::cluster::Cluster;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::cx::Cx;
use crate::io::Severity;
use crate::placement::Placer;

#[derive(Default)]
pub(crate) struct NextIncarnations {
    /// Incarnations that were to continue from an unusable copy of this member. Each case is reported only once.
    useless_copies: BTreeMap<RaftGroupId, Incarnation>,
}

fn is_next_incarnation_led(group: RaftGroupId, info: &RaftGroupMetadata, leaders: &KnownLeaders) -> bool {
    let announced = leaders.announced(group);
    announced.is_some_and(|(_, term)| term >= first_term_of(info.incarnation.counter))
}

/// Tells whether this member must keep its copy of the old incarnation. Until the new one is on a majority of its
/// target disks, some messages are perhaps only in this copy. The old copy is given up earlier if the new leader
/// has added a replica on this member. That replica is needed for the majority.
fn is_old_copy_needed(info: &RaftGroupMetadata, me: MemberId) -> bool {
    info.voters.len() <= info.target.voters.len() / 2 && info.replicas().all(|replica| replica.member != me)
}

fn next_incarnation(group: RaftGroupId, info: &RaftGroupMetadata, me: MemberId) -> NextIncarnation {
    let own = info.voters.first().copied().unwrap_or(ReplicaId::initial_voter(me));
    NextIncarnation {
        key: group_key(group, info.incarnation),
        generation: own.generation,
        changed_at: info.changed_at,
        first_term: first_term_of(info.incarnation.counter),
        tail: Tail::Doubtful,
    }
}

fn begin_with_nothing(
    group: RaftGroupId,
    info: &RaftGroupMetadata,
    me: MemberId,
    replicas: &mut Replicas,
    cx: &mut Cx,
) {
    let (incarnation, now) = (next_incarnation(group, info, me), cx.now);
    let Some(version) = replicas.metadata().map(|meta| meta.version()) else { return };
    let machine = QueueMachine::new().of_version(version).in_incarnation(info.incarnation.counter);
    let machine = AnyMachine::Queue(machine);
    let Some(host) = replicas.hosts_mut() else { return };
    let (severity, text) = match host.begin_with_nothing(incarnation, machine, now) {
        Ok(()) => (Severity::Warning, "the group restarts empty, since none of its replicas is left".to_owned()),
        Err(error) => (Severity::Error, format!("the group cannot be restarted: {error}")),
    };
    cx.event_about(group, severity, text);
}

impl NextIncarnations {
    /// Does this member's part for a new incarnation of the group. Returns true if nothing else must be done for its
    /// replica.
    pub(crate) fn reconcile(
        &mut self,
        group: RaftGroupId,
        placement: &mut Placer,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        let me = cluster.me();
        let old = cluster.replicas.earlier_incarnation(group);
        let is_here = cluster.replicas.hosts().is_some_and(|host| host.key(group).is_some());
        let Some(meta) = cluster.metadata() else { return false };
        let (Some(info), begun_as) = (meta.group(group), meta.begun_as(group)) else { return false };
        let begins_here =
            begun_as.is_some() && info.first_leader == me && matches!(info.voters[..], [only] if only.member == me);
        if old.is_none() && (is_here || !begins_here) {
            return false;
        }
        let info = info.clone();
        if old.is_some() {
            cluster.stop_leading(group);
        }
        if !cluster.lease_fresh(cx) {
            placement.defer_replica_creation();
            return true;
        }
        match old {
            _ if begins_here && begun_as == Some(FROM_A_COPY) => {
                self.continue_from_copy(group, &info, placement, cluster, cx)
            }
            Some(old) if begins_here => {
                placement.destroy_replica(group, old, cluster);
                begin_with_nothing(group, &info, cluster.local.me(), &mut cluster.replicas, cx);
            }
            None if Self::has_begun_before(group, &info, placement, cluster) => return false,
            None => begin_with_nothing(group, &info, cluster.local.me(), &mut cluster.replicas, cx),
            Some(old)
                if is_next_incarnation_led(group, &info, &cluster.leaders)
                    && !is_old_copy_needed(&info, cluster.me()) =>
            {
                cx.event_about(
                    group,
                    Severity::Info,
                    "the group has a later incarnation: destroying its old replica on this member",
                );
                placement.destroy_replica(group, old, cluster);
                return false;
            }
            Some(_) => {}
        }
        true
    }

    /// Tells whether this disk may have had the new incarnation's first replica before it lost unknown records. That
    /// replica may have confirmed messages, and only a person may decide to give these up.
    fn has_begun_before(
        group: RaftGroupId,
        info: &RaftGroupMetadata,
        placement: &mut Placer,
        cluster: &Cluster,
    ) -> bool {
        placement.find_lost_replicas(cluster);
        info.voters.first().is_some_and(|first| placement.may_be_lost(group, *first))
    }

    fn continue_from_copy(
        &mut self,
        group: RaftGroupId,
        info: &RaftGroupMetadata,
        placement: &mut Placer,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let (incarnation, counter, now) =
            (next_incarnation(group, info, cluster.me()), info.incarnation.counter, cx.now);
        // Messages in doubtful entries would get their offsets after a jump.
        let is_chosen = |queue: &QueueId| cluster.metadata().is_some_and(|meta| meta.chosen_gap(*queue).is_some());
        let tail = if info.queues.iter().any(is_chosen) { Tail::Sure } else { Tail::Doubtful };
        let incarnation = NextIncarnation { tail, ..incarnation };
        let Some(host) = cluster.replicas.hosts_mut() else { return };
        let mut lost = 0;
        let renew = |machine: AnyMachine, missing: &MissingPayloads| match machine {
            AnyMachine::Queue(machine) => {
                let mut machine = machine.in_incarnation(counter);
                machine.abort_jobs();
                if !missing.is_empty() {
                    lost = machine.continue_without(&|index| missing.contains(index)).values().sum();
                }
                AnyMachine::Queue(machine)
            }
            other => other,
        };
        match host.begin_next_incarnation(incarnation, renew, now) {
            Ok(()) => {
                self.useless_copies.remove(&group);
                let without = match lost {
                    0 => String::new(),
                    _ => format!(", without {lost} older messages that it lacks"),
                };
                let text = format!("the group continues as incarnation {counter} from the replica here{without}");
                cx.event_about(group, Severity::Warning, text);
            }
            Err(TakeoverError::Busy) => placement.defer_replica_creation(),
            Err(error) => {
                if error == TakeoverError::NoCopy {
                    placement.record_lost(group, info);
                }
                if self.useless_copies.insert(group, info.incarnation) != Some(info.incarnation) {
                    let text =
                        format!("the group cannot continue from the replica here: {error}; recover it from another");
                    cx.event_about(group, Severity::Error, text);
                }
            }
        }
    }
}
