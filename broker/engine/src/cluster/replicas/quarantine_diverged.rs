//! Quarantines this member's diverged replicas: those with committed entries that the rest of their Raft group lacks.
//!
//! A [`DivergedReplica`] may have the only copy of confirmed messages. So it is listed in the member's stored identity,
//! and nothing replaces it until a person asks for that.

use std::collections::BTreeMap;

use holdfast_admin_types::NamedQueues;
use holdfast_journal::RaftGroupKey;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion, invariant};
use holdfast_replica::{DivergedReplica, group_key};

use crate::api::{AdminError, AdminErrorKind, refused};
use crate::cluster::Cluster;
use crate::cluster::membership::local_identity::{AfterIdentity, LocalMember};
use crate::cluster::metadata::freshness::Freshness;
use crate::cluster::network::peers::Peers;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::worker_sharding::Hosts;
use crate::cx::Cx;
use crate::io::Severity;

const DRAIN_FOR: Duration = Duration::from_secs(1);
/// Replicas that take part in a group are heard several times within this time.
const HEARD_WITHIN: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct DivergedReplicas {
    /// Replicas that were given up stay here until they are destroyed, so that a restart does not bring them back.
    replicas: BTreeMap<RaftGroupId, DivergedReplica>,
    /// Whether the identity may list them, which builds before [`MachineVersion::DIVERGED_REPLICAS`] cannot read.
    may_record: bool,
    /// The diverged metadata were given up, and with them the queues that only they knew.
    gave_up_metadata: bool,
    last_found: Instant,
}

fn is_here(replica: &DivergedReplica, host: &Hosts) -> bool {
    let group = RaftGroupId(replica.key.group);
    host.key(group) == Some(replica.key) && host.generation(group).flatten().is_none_or(|it| it == replica.generation)
}

fn name_of(group: RaftGroupId, host: &Hosts) -> String {
    host.machine(group).and_then(Machine::name).unwrap_or_else(|| format!("group {group}"))
}

impl DivergedReplicas {
    /// The diverged replicas that were not given up.
    pub(crate) fn kept(&self, replicas: &Replicas) -> impl Iterator<Item = &DivergedReplica> {
        self.replicas.values().filter(|replica| replicas.is_diverged(RaftGroupId(replica.key.group)))
    }

    /// All that [`Self::discard`] may destroy. Diverged metadata cannot tell which queues the cluster lacks, so
    /// each queue that no other member leads is then named too.
    pub(crate) fn names(&self, me: MemberId, replicas: &Replicas, cx: &Cx) -> Vec<String> {
        // A replica that was given up is named again if nothing can replace it after all.
        let mut names = self.names_where(|group| replicas.is_diverged(group) || lacks_source(group, me, replicas, cx));
        if let Some(host) = replicas.hosts().filter(|_| replicas.is_diverged(RaftGroupId::META)) {
            let is_alone = |group: &RaftGroupId| host.leader(*group).is_none() || host.is_leading(*group);
            let alone = host.groups().filter(|group| !replicas.is_diverged(*group)).filter(is_alone);
            names.extend(alone.map(|group| name_of(group, host)));
        }
        names
    }

    fn names_where(&self, is_wanted: impl Fn(RaftGroupId) -> bool) -> Vec<String> {
        self.replicas.iter().filter(|(group, _)| is_wanted(**group)).map(|(_, it)| it.name.clone()).collect()
    }

    /// The diverged replicas whose groups have stopped, so that discarding them would not help.
    pub(crate) fn without_quorum(&self, me: MemberId, replicas: &Replicas, cx: &Cx) -> Vec<String> {
        let has_listened = cx.now.since(self.last_found) >= HEARD_WITHIN;
        self.names_where(|group| has_listened && lacks_source(group, me, replicas, cx))
    }

    /// At a start, quarantines the replicas that the identity lists.
    pub(crate) fn quarantine_listed(&mut self, local: &LocalMember, replicas: &mut Replicas) {
        invariant!(self.replicas.is_empty(), "diverged replicas are recalled before any is found");
        let Some(host) = replicas.hosts_mut() else { return };
        for replica in &local.identity().diverged {
            self.may_record = true;
            if is_here(replica, host) {
                let group = RaftGroupId(replica.key.group);
                host.host_mut(group).keep_diverged(replica.clone(), "this was found before the last restart".into());
                self.replicas.insert(group, replica.clone());
            }
        }
    }

    /// Called when a replica was quarantined. Returns false if it is not diverged.
    pub(crate) fn record_quarantined(
        &mut self,
        group: RaftGroupId,
        why: &str,
        replicas: &Replicas,
        cx: &mut Cx,
    ) -> bool {
        let Some(replica) = replicas.hosts().and_then(|host| host.diverged(group)) else { return false };
        let text = format!(
            "the replica of {} has diverged from the cluster: {why}. Disks were probably restored from copies of \
             different ages. The replica is out of service, and may have the only copy of confirmed messages. To \
             replace it, run `holdfast-broker discard-diverged` on this member",
            replica.name
        );
        cx.event_about(group, Severity::Error, text);
        self.replicas.insert(group, replica.clone());
        self.last_found = cx.now;
        true
    }

    /// Keeps the list in the identity up to date.
    fn record(&mut self, peers: &Peers, local: &mut LocalMember, replicas: &mut Replicas, cx: &mut Cx) {
        let needed = MachineVersion::DIVERGED_REPLICAS;
        // Diverged metadata never learn that the cluster's version was raised.
        let all_support = || peers.iter().map(|(_, peer)| peer.supports).min() >= Some(needed);
        self.may_record = self.may_record
            || replicas.metadata().is_some_and(|meta| meta.version() >= needed)
            || (replicas.is_diverged(RaftGroupId::META) && all_support() && !cx.config.holds_version);
        let Some(host) = replicas.hosts() else { return };
        self.replicas.retain(|_, replica| is_here(replica, host));
        if self.may_record && !self.replicas.values().eq(&local.identity().diverged) {
            local.identity_mut().diverged = self.replicas.values().cloned().collect();
            local.write_identity(AfterIdentity::Nothing, replicas, cx);
        }
    }

    /// Gives the diverged replicas up. They are replaced like damaged ones.
    pub(crate) fn discard(&mut self, me: MemberId, replicas: &mut Replicas, cx: &mut Cx) -> Result<(), AdminError> {
        let stopped = NamedQueues::from(self.names_where(|group| lacks_source(group, me, replicas, cx)));
        if stopped.count > 0 {
            let error = format!(
                "nothing was discarded: the other replicas of {stopped} have no quorum, and cannot replace these"
            );
            let hint = "start all members; if they run, continue from the diverged replicas with a forced recovery: \
                        `kubectl holdfast recover`, or `holdfast-broker recover plan` with all data directories";
            return Err(refused(AdminErrorKind::Conflict, error, hint));
        }
        self.gave_up_metadata |= replicas.is_diverged(RaftGroupId::META);
        replicas.look_for_unknown_groups();
        let Some(host) = replicas.hosts_mut() else { return Ok(()) };
        for (group, replica) in &self.replicas {
            host.host_mut(*group).give_up_diverged(*group);
            let text = format!("discarding the diverged replica of {}, as requested", replica.name);
            cx.event_about(*group, Severity::Warning, text);
        }
        Ok(())
    }
}

impl Cluster {
    pub(crate) fn tick_diverged(&mut self, cx: &mut Cx) {
        self.diverged.record(&self.network.peers, &mut self.local, &mut self.replicas, cx);
        // Without metadata, this member cannot serve the queues that its other replicas might come to lead.
        if let Some(host) =
            self.replicas.hosts_mut().filter(|it| it.diverged(RaftGroupId::META).is_some() && !it.is_draining())
        {
            host.drain(cx.now + DRAIN_FOR, cx.now);
        }
    }

    /// Compares the group's replica here with the metadata. Returns true if it is diverged, and must be left alone.
    pub(crate) fn keeps_diverged(&mut self, group: RaftGroupId, cx: &Cx) -> bool {
        let foreign =
            never_declared(group, &self.replicas, &self.freshness, cx).filter(|_| !self.replicas.is_diverged(group));
        if let (Some(key), Some(host)) = (foreign, self.replicas.hosts_mut()) {
            if self.diverged.gave_up_metadata || self.diverged.replicas.contains_key(&group) {
                host.destroy_group(key);
                self.stop_leading(group);
                self.readiness.wait_no_more_for(group);
            } else {
                let name = name_of(group, host);
                let replica = DivergedReplica { key, generation: host.generation(group).flatten().unwrap_or(0), name };
                host.host_mut(group).keep_diverged(replica, "the cluster never had this queue".into());
            }
        }
        self.replicas.is_diverged(group)
    }
}

/// Whether the group needs its diverged replica here, as far as the other replicas were heard.
fn lacks_source(group: RaftGroupId, me: MemberId, replicas: &Replicas, cx: &Cx) -> bool {
    let Some(sound) = replicas.hosts().and_then(|host| host.sound_replicas(group)) else { return false };
    let is_recent = |at: &Instant| cx.now.since(*at) < HEARD_WITHIN;
    if sound.leader_heard.as_ref().is_some_and(is_recent) {
        return false;
    }
    let Some(info) = replicas.metadata().and_then(|meta| meta.group(group)) else { return group == RaftGroupId::META };
    let key = Some(group_key(group, info.incarnation));
    let is_needed = replicas.hosts().is_some_and(|host| host.key(group) == key)
        && info.voters.iter().any(|voter| voter.member == me);
    // Half of a queue's voters have all that it has confirmed, and continue once the others are given up.
    let heard = info.voters.iter().filter(|voter| sound.heard.get(&voter.member).is_some_and(is_recent)).count();
    is_needed && heard * 2 < info.voters.len()
}

/// Returns the key of the replica here if the cluster never had its queue: the metadata have not assigned the
/// group's number yet, or have given it to another queue.
fn never_declared(group: RaftGroupId, replicas: &Replicas, freshness: &Freshness, cx: &Cx) -> Option<RaftGroupKey> {
    let (meta, key) = (replicas.metadata()?, replicas.hosts()?.key(group)?);
    let is_foreign = match meta.group(group).map(|info| info.incarnation) {
        Some(known) => known.counter == key.incarnation.counter && known.nonce != key.incarnation.nonce,
        None => group > meta.last_numbers().1 && freshness.lease_fresh(cx),
    };
    (is_foreign && group != RaftGroupId::META).then_some(key)
}
