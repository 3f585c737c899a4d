//! This member's Raft replicas, including that of the metadata group.
//!
//! | file | holds |
//! |---|---|
//! | `worker_sharding`, `workers` | all replicas, spread over workers that can run in parallel |
//! | `payload_cache` | payloads that the round robin of message groups needs again |
//! | `known_leaders` | `KnownLeaders`: who leads each group |
//! | `catch_up_progress` | reports the progress of replicas that are behind |
//! | `quarantine_diverged` | `DivergedReplicas`: replicas that have committed entries which their groups lack |

pub(crate) mod catch_up_progress;
pub(crate) mod known_leaders;
pub(crate) mod payload_cache;
pub(crate) mod quarantine_diverged;
pub(crate) mod worker_sharding;
pub(crate) mod workers;

use std::collections::BTreeSet;

use holdfast_journal::{AnyReader, Location, ReadError};
use holdfast_machines::ids::{BootId, Incarnation, MemberId, MessageRef, RaftGroupId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::Duration;
use holdfast_machines::{AnyMachine, impossible, invariant};
use holdfast_replica::{HostConfig, RaftGroupSpec, RaftGroupStatus, group_key};

use crate::cluster::Cluster;
use crate::cluster::membership::local_identity::LocalMember;
use crate::cluster::replicas::worker_sharding::Hosts;
use crate::cluster::replicas::workers::{SequentialPool, WorkerOutput, WorkerPool};
use crate::cx::Cx;
use crate::io::Severity;
use crate::peer_protocol::raft_group_ids::{TRANSIENT, incarnation_of, transient_group_of};

/// The hash of the cluster's id in envelopes.
fn cluster_hash(cluster_id: &str) -> u64 {
    // FNV-1a is the same in all builds. A collision does no harm, since the hello compares the ids themselves.
    cluster_id.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

pub(crate) struct Replicas {
    /// `None` while the member belongs to no cluster.
    host: Option<Hosts>,
    reader: AnyReader,
    worker_pool: Box<dyn WorkerPool + Send>,
    /// The groups that lost their majority and continued in a new incarnation, and whose list of replicas in the
    /// metadata has not changed since. Messages from leaders of the earlier incarnation are ignored. Usually empty.
    begun: BTreeSet<RaftGroupId>,
    unknown_groups_checked: bool,
}

impl Replicas {
    /// Where this member's replica has the content of a message.
    pub(crate) fn stored_at(&self, group: RaftGroupId, message: MessageRef) -> MessageRef {
        let machine = self.hosts().and_then(|host| host.machine(group)?.queue());
        machine.map_or(message, |machine| machine.stored_at(message))
    }

    pub(super) fn new(reader: AnyReader) -> Self {
        Self {
            host: None,
            reader,
            worker_pool: Box::new(SequentialPool),
            begun: BTreeSet::new(),
            unknown_groups_checked: false,
        }
    }

    /// `None` while the member belongs to no cluster.
    pub(crate) fn hosts(&self) -> Option<&Hosts> {
        self.host.as_ref()
    }

    pub(crate) fn hosts_mut(&mut self) -> Option<&mut Hosts> {
        self.host.as_mut()
    }

    /// This member's copy of the metadata, or `None` if it has none yet.
    pub(crate) fn metadata(&self) -> Option<&MetaMachine> {
        let machine = self.host.as_ref()?.machine(RaftGroupId::META)?.meta()?;
        machine.cluster().map(|_| machine)
    }

    /// Creates group 0 with this member as its only voter, in the same batch as the identity.
    pub(crate) fn create_metadata(&mut self, local: &LocalMember, cx: &mut Cx) {
        invariant!(self.host.is_some(), "the replica hosts are started before group 0 is created");
        let me = local.me();
        let spec = RaftGroupSpec {
            key: group_key(RaftGroupId::META, local.metadata_incarnation()),
            voters: vec![me],
            learners: Vec::new(),
            leader: Some(me),
            machine: AnyMachine::Meta(MetaMachine::new().of_version(cx.config.supports)),
        };
        let now = cx.now;
        if let Some(host) = self.host.as_mut()
            && let Err(error) = host.create_group(spec, now)
        {
            cx.event(Severity::Error, format!("group 0 cannot be made: {error}"));
        }
    }

    /// How long a write takes until it is durable: the usual time, or the age of the oldest unfinished write if that is
    /// more.
    pub(crate) fn write_time(&self, cx: &Cx) -> Duration {
        self.host.as_ref().map_or(Duration::ZERO, |host| host.usual_write_time().max(host.oldest_write_age(cx.now)))
    }

    pub(crate) fn oldest_write_age_ms(&self, cx: &Cx) -> u64 {
        self.host.as_ref().map_or(0, |host| host.oldest_write_age(cx.now).as_millis() as u64)
    }

    /// Boots that are not in the metadata count as ended too.
    pub(crate) fn boot_has_ended(&self, boot: BootId) -> bool {
        self.metadata().is_some_and(|meta| meta.has_ended(boot) || meta.member_of_boot(boot).is_none())
    }

    pub(crate) fn metadata_voters(&self) -> Vec<MemberId> {
        let status = self.host.as_ref().and_then(|host| host.status(RaftGroupId::META));
        let members = |status: RaftGroupStatus| status.voters.iter().map(|voter| voter.member).collect();
        status.map(members).unwrap_or_default()
    }

    /// Makes the next tick look for replicas of groups that are not in the metadata.
    pub(crate) fn look_for_unknown_groups(&mut self) {
        self.unknown_groups_checked = false;
    }

    /// Called when a group is deleted.
    pub(crate) fn forget_incarnation(&mut self, group: RaftGroupId) {
        self.begun.remove(&group);
    }

    pub(crate) fn record_incarnation(&mut self, group: RaftGroupId) {
        if self.metadata().is_some_and(|meta| meta.begun_as(group).is_some()) {
            self.begun.insert(group);
        } else {
            self.begun.remove(&group);
        }
    }

    /// Tells whether the group lost its majority and continued in a new incarnation, and its list of replicas in the
    /// metadata has not changed since.
    pub(crate) fn has_new_incarnation(&self, group: RaftGroupId) -> bool {
        self.begun.contains(&group)
    }

    pub(crate) fn set_worker_pool(&mut self, pool: Box<dyn WorkerPool + Send>) {
        self.worker_pool = pool;
    }

    /// Lets the replicas handle everything that is queued for them.
    pub(crate) fn work(&mut self) -> Vec<WorkerOutput> {
        self.host.as_mut().map_or_else(Vec::new, |host| host.work(&mut *self.worker_pool))
    }

    pub(crate) fn is_diverged(&self, group: RaftGroupId) -> bool {
        self.host.as_ref().is_some_and(|host| host.diverged(group).is_some())
    }

    /// The member that has these transient queues, while its boot is in the metadata.
    pub(crate) fn transient_owner(&self, group: RaftGroupId) -> Option<MemberId> {
        if group.0 & TRANSIENT == 0 {
            return None;
        }
        let holds = |boot: Option<BootId>| boot.is_some_and(|boot| transient_group_of(boot) == group);
        self.metadata()?.members().find(|(_, info)| holds(info.boot)).map(|(member, _)| member)
    }

    /// Returns the incarnation of this member's replica if the group has continued in a later one. The metadata may
    /// also be older than the replica, and the result is then `None`.
    pub(crate) fn earlier_incarnation(&self, group: RaftGroupId) -> Option<Incarnation> {
        let here = self.host.as_ref()?.key(group).map(incarnation_of)?;
        let present = self.metadata()?.group(group)?.incarnation;
        (group != RaftGroupId::META && here.counter < present.counter).then_some(here)
    }

    /// Tells whether the group is known to have begun a later incarnation than that of the replica here.
    pub(crate) fn is_of_earlier_incarnation(&self, group: RaftGroupId) -> bool {
        self.earlier_incarnation(group).is_some()
    }

    pub(crate) fn statuses(&self) -> Vec<(RaftGroupId, RaftGroupStatus)> {
        let Some(host) = self.host.as_ref() else { return Vec::new() };
        host.groups().filter_map(|group| Some((group, host.status(group)?))).collect()
    }

    /// Reports a payload that cannot be read, so that it is repaired. Does nothing if the payload has moved since.
    pub(crate) fn payload_lost(
        &mut self,
        group: RaftGroupId,
        index: u64,
        location: Location,
        error: &ReadError,
        cx: &mut Cx,
    ) {
        if let Some(host) = self.host.as_mut().filter(|host| host.place_on_disk(group, index) == Some(location)) {
            host.payload_lost_at(group, index, location, &error.to_string());
            let text = format!("message {index} cannot be read: {error}");
            cx.event_about(group, Severity::Error, text);
        }
    }

    /// Called when group 0's leader asks this member to hand the leadership of a group to another member.
    pub(crate) fn take_lead(&mut self, group: RaftGroupId, to: MemberId) {
        if let Some(host) = self.host.as_mut() {
            // The transfer is refused if the member is far behind or does not answer. The coordinator notices this.
            let _ = host.transfer_leader(group, to);
        }
    }
}

impl Cluster {
    /// Creates the [`Hosts`], once the cluster and this member's id are known.
    pub(crate) fn start_host(&mut self, cx: &mut Cx) {
        invariant!(self.replicas.host.is_none(), "a process starts its replica hosts once");
        let Some(own) = self.local.identity().membership.as_ref() else {
            impossible!("only a member of a cluster has replica hosts");
            return;
        };
        let keeps_for_archive = cx.config.archive.as_ref().is_some_and(|archive| archive.continuous);
        let config =
            HostConfig { cluster: cluster_hash(&own.cluster_id), keeps_for_archive, ..cx.config.replication.clone() };
        let seed = cx.rng.next_u64();
        let mut host = Hosts::new(cx.config.workers, config, own.member, seed, &self.replicas.reader, cx.now);
        // Tell the replica hosts which members are known already. Otherwise, the hosts would take another member's next
        // restart for its first start, and would not notice that it leads no group any more.
        for (member, peer) in self.network.peers.iter() {
            host.member_returned(member, peer.boot, cx.now);
            if peer.suspected {
                host.member_suspected(member, cx.now);
            }
        }
        self.replicas.host = Some(host);
        self.network.joined_as(own.member);
    }

    /// Destroys replicas of groups that are not in the metadata, once the metadata are proven fresh (docs/internals/decisions.md,
    /// "Identity and incarnation").
    pub(crate) fn destroy_unknown_groups(&mut self, cx: &mut Cx) {
        if self.replicas.unknown_groups_checked || self.freshness.is_replaying() || !self.lease_fresh(cx) {
            return;
        }
        let (Some(meta), Some(host)) = (self.metadata(), self.replicas.host.as_ref()) else { return };
        let unknown: Vec<_> = host
            .groups()
            .filter(|group| *group != RaftGroupId::META && meta.group(*group).is_none())
            .filter_map(|group| host.key(group))
            .collect();
        self.replicas.unknown_groups_checked = true;
        for key in unknown {
            if self.keeps_diverged(RaftGroupId(key.group), cx) {
                continue;
            }
            cx.event(Severity::Info, format!("{key} is not in the metadata any more: destroying its replica"));
            if let Some(host) = self.replicas.host.as_mut() {
                host.retire_group(key, self.freshness.applied(), cx.now);
            }
        }
    }
}
