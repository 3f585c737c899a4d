//! Builds the admin API's reports on health, members, users and Raft groups.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{MemberLifecycle, MetaMachine, UserInfo};
use holdfast_machines::{AnyMachine, Machine};
use holdfast_replica::{PeerStatus, RaftGroupStatus, Role};

use crate::admin::queue_and_policy_reports::{is_under_replicated, members_behind};
use crate::admin::zone_risk_text::{Risk, described, zone_faults};
use crate::admin::{
    Alarm, GroupReport, Health, KnownMember, MemberState, NamedQueues, RaftGroupCounts, ReplicaReport, UserReport,
};
use crate::api::ZoneFault;
use crate::api::alarm_types::Alarms;
use crate::cluster::alarms::AlarmState;
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::membership::readiness::Readiness;
use crate::cluster::replicas::Replicas;
use crate::cluster::volume_usage::{bytes_to_move, data_by_member};
use crate::cx::Cx;
use crate::member::Member;

/// How many of the queues that lack copies are named.
const NAMED_QUEUES: usize = 20;

pub(super) fn user_reports(metadata: Option<&MetaMachine>) -> Vec<UserReport> {
    let Some(meta) = metadata else { return Vec::new() };
    let report = |(name, user): (&str, &UserInfo)| UserReport {
        name: name.to_owned(),
        tags: user.tags.clone(),
        vhosts: meta.vhosts_of(name).map(str::to_owned).collect(),
    };
    meta.users().map(report).collect()
}

pub(super) fn alarms_by_name(member_view: MemberView<'_>, alarms: &AlarmState, cx: &Cx) -> Vec<Alarm> {
    let me = member_view.me;
    let name = |member| match member == me {
        true => cx.config.name.clone(),
        false => member_view.name_or_number(member),
    };
    let alarmed =
        alarms.of_members(member_view.me, member_view.peers).filter(|(_, alarms)| *alarms != Alarms::default());
    let named = |(member, Alarms { memory, disk, transient })| Alarm {
        member: name(member),
        memory,
        disk,
        transient_queues: transient,
    };
    alarmed.map(named).collect()
}

pub(super) fn group_counts(
    statuses: &[(RaftGroupId, RaftGroupStatus)],
    me: MemberId,
    replicas: &Replicas,
) -> RaftGroupCounts {
    let mut counts = RaftGroupCounts { total: statuses.len() as u64, ..RaftGroupCounts::default() };
    let own = replicas.metadata().and_then(|meta| meta.member(me));
    let is_leaving = own.is_some_and(|member| member.lifecycle != MemberLifecycle::Present);
    for (group, status) in statuses {
        if is_leaving {
            counts.leaving_bytes += message_bytes(*group, replicas);
        }
        counts.leading += u64::from(status.me_leading);
        counts.without_leader += u64::from(status.leader.is_none());
        counts.quarantined += u64::from(status.role == Role::Quarantined);
        if status.me_leading {
            let voters = || status.peers.iter().filter(|peer| peer.voter);
            counts.lagging += u64::from(voters().any(|peer| peer.lagging));
            counts.under_replicated += u64::from(is_under_replicated(*group, status, replicas.metadata()));
        }
    }
    counts
}

/// Returns the size of the messages in this member's replica of a group, in bytes.
fn message_bytes(group: RaftGroupId, replicas: &Replicas) -> u64 {
    let machine = replicas.hosts().and_then(|host| host.machine(group)).and_then(AnyMachine::queue);
    let queues = machine.into_iter().flat_map(|machine| machine.queues());
    queues.map(|(_, stats)| stats.ready_bytes + stats.unacked_bytes).sum()
}

fn lacking_copies(metadata: Option<&MetaMachine>) -> Option<NamedQueues> {
    let meta = metadata?;
    let named = meta.queues_lacking_copies().take(NAMED_QUEUES).filter_map(|queue| meta.queue(queue));
    let names = named.map(|queue| format!("{}/{}", queue.vhost, queue.name)).collect();
    Some(NamedQueues { count: meta.queues_lacking_copies().count() as u64, names }).filter(|it| it.count > 0)
}

fn stuck_by_member(member_view: MemberView<'_>, replicas: &Replicas) -> BTreeMap<String, Vec<String>> {
    let mut stuck: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let Some(host) = replicas.hosts() else { return stuck };
    for (group, member) in host.stuck_replicas() {
        let name = host.machine(group).and_then(Machine::name).unwrap_or_else(|| format!("group {group}"));
        stuck.entry(member_view.name_or_number(member)).or_default().push(name);
    }
    stuck
}

pub(super) fn members_health(member_view: MemberView<'_>, readiness: &Readiness) -> Vec<KnownMember> {
    let Some(meta) = member_view.metadata else { return Vec::new() };
    let expected = meta.cluster().map(|cluster| cluster.expected.as_slice()).unwrap_or_default();
    let mut seen = BTreeSet::new();
    let mut members: Vec<KnownMember> = Vec::new();
    for (id, member) in meta.members() {
        let me = id == member_view.me;
        let peer = member_view.peers.get(id);
        seen.insert(member.name.clone());
        members.push(KnownMember {
            name: member.name.clone(),
            id: Some(id.0),
            address: member.address.clone(),
            zone: member.zone.clone(),
            live: me || peer.is_some_and(|peer| !peer.suspected),
            ready: if me { readiness.was_ready() } else { peer.is_some_and(|peer| peer.ready && !peer.suspected) },
        });
    }
    for member in expected.iter().filter(|member| !seen.contains(&member.name)) {
        let (name, address, zone) = (member.name.clone(), member.address.clone(), member.zone.clone());
        members.push(KnownMember { name, id: None, address, zone, live: false, ready: false });
    }
    members
}

/// For each group led here and each zone whose failure would stop it: the number of up-to-date voters that would be
/// left, the number that is needed, and why too few would be left. A joint membership needs a majority of each of its
/// two sets of voters, not of both together.
pub(super) fn explained_zone_risks<'a>(
    statuses: &[(RaftGroupId, RaftGroupStatus)],
    replicas: &Replicas,
    member_view: MemberView<'a>,
) -> Vec<(RaftGroupId, &'a str, u64, u64, String)> {
    let Some(meta) = member_view.metadata else { return Vec::new() };
    let zone_of = |member: MemberId| meta.member(member).map_or("", |member| member.zone.as_str());
    let mut risks = Vec::new();
    let led = statuses.iter().filter(|(_, status)| status.me_leading);
    let voter_sets = |group| replicas.hosts().map(|hosts| hosts.voter_sets(group)).unwrap_or_default();
    for ((group, status), set) in led.flat_map(|led| voter_sets(led.0).into_iter().map(move |set| (led, set))) {
        let voters: Vec<_> =
            status.peers.iter().filter(|peer| peer.voter && set.contains(&peer.replica.member)).collect();
        let needed = voters.len() / 2 + 1;
        let zones: BTreeSet<&str> = voters.iter().map(|peer| zone_of(peer.replica.member)).collect();
        for zone in zones {
            let elsewhere = voters.iter().copied().filter(|peer| zone_of(peer.replica.member) != zone);
            let (up_to_date, behind): (Vec<&PeerStatus>, Vec<&PeerStatus>) =
                elsewhere.partition(|peer| peer.is_caught_up());
            if up_to_date.len() < needed {
                let why = match up_to_date.len() + behind.len() < needed {
                    true => "too few replicas in other zones".to_owned(),
                    false => {
                        let name = |peer: &&PeerStatus| {
                            let member = peer.replica.member;
                            member_view.name_or_number(member)
                        };
                        let names: Vec<String> = behind.iter().map(name).collect();
                        format!("replicas on {} are down or behind", names.join(" and "))
                    }
                };
                risks.push((*group, zone, up_to_date.len() as u64, needed as u64, why));
            }
        }
    }
    risks
}

/// Finds the groups led here that would stop if some zone failed.
fn zone_faults_here(
    statuses: &[(RaftGroupId, RaftGroupStatus)],
    replicas: &Replicas,
    member_view: MemberView<'_>,
) -> Vec<ZoneFault> {
    let Some(meta) = member_view.metadata else { return Vec::new() };
    let queue = |group: RaftGroupId| {
        let info = meta.group(group)?.queues.first().and_then(|queue| meta.queue(*queue))?;
        Some((info.vhost.to_string(), info.name.to_string()))
    };
    let risk = |(group, zone, _, _, why): (RaftGroupId, &str, u64, u64, String)| Risk {
        queue: queue(group),
        zone: zone.to_owned(),
        why,
    };
    zone_faults(explained_zone_risks(statuses, replicas, member_view).into_iter().map(risk).collect())
}

pub(super) fn group_reports(limit: usize, member_view: MemberView<'_>, replicas: &Replicas) -> Vec<GroupReport> {
    let Some(host) = replicas.hosts() else { return Vec::new() };
    let reports = host
        .groups()
        .take(limit)
        .filter_map(|group| Some(group_report(group, host.status(group)?, member_view, replicas)));
    reports.collect()
}

pub(super) fn group_report(
    group: RaftGroupId,
    status: RaftGroupStatus,
    member_view: MemberView<'_>,
    replicas: &Replicas,
) -> GroupReport {
    let name = |member: MemberId| member_view.name_or_number(member);
    let unknown = |member: &ReplicaId, voter| ReplicaReport {
        member_id: member.member.0,
        name: name(member.member),
        voter,
        matched: 0,
        lag: 0,
    };
    let reports = if status.peers.is_empty() {
        let voters = status.voters.iter().map(|member| unknown(member, true));
        voters.chain(status.learners.iter().map(|member| unknown(member, false))).collect()
    } else {
        let known = status.peers.iter().map(|peer| ReplicaReport {
            member_id: peer.replica.member.0,
            name: name(peer.replica.member),
            voter: peer.voter,
            matched: peer.matched,
            lag: peer.lag,
        });
        known.collect()
    };
    GroupReport {
        id: group.0,
        queues: member_view.queue_names(group),
        voters_expected: member_view.metadata.map_or(0, |meta| meta.voters_expected(group)),
        leader: status.leader.map(name),
        leading: status.me_leading,
        term: status.term,
        commit: status.commit,
        applied: status.applied,
        quarantined: status.role == Role::Quarantined,
        in_sync_replicas: status.me_leading.then(|| replicas.hosts().map_or(0, |it| it.voters_known_in_sync(group))),
        min_in_sync_replicas: member_view.metadata.map_or(0, |meta| meta.group_min_in_sync_replicas(group) as usize),
        replicas: reports,
    }
}

impl Member {
    /// Returns the summary for `GET /v1/health`.
    /// The process adds what only it knows, such as its version and its disk.
    pub fn health(&self) -> Health {
        let statuses = self.cluster.replicas.statuses();
        let zone_faults = zone_faults_here(&statuses, &self.cluster.replicas, self.cluster.member_view());
        let blocker = match self.cluster.metadata() {
            _ if self.cluster.diverged.kept(&self.cluster.replicas).next().is_some() => {
                Some("this member has diverged replicas".into())
            }
            None => Some("the cluster is not started".to_owned()),
            Some(_) => described(&zone_faults),
        };
        let own = self.cluster.local.identity().membership.as_ref();
        let leader = self.cluster.leaders.leader_of(RaftGroupId::META);
        Health {
            member_uuid: self.cluster.local.identity().uuid.to_string(),
            member_id: own.map(|own| own.member.0),
            name: self.cx.config.name.clone(),
            zone: self.cx.config.zone.clone(),
            boot_id: format!("{:016x}", self.cluster.local.boot().0),
            cluster_id: own.map(|own| own.cluster_id.clone()),
            cluster_epoch: own.map_or(1, |own| own.cluster_epoch),
            ancestors: self.cluster.metadata().map(|meta| meta.ancestors().to_vec()).unwrap_or_default(),
            stores_verifiers: super::storable_password_hashes::stores_verifiers(self.cluster.metadata(), &self.cx),
            holds_machine_version: self.cx.config.holds_version,
            machine_version: self.cluster.metadata().map(|meta| meta.version().0),
            rabbitmq_compatibility: self.cluster.rabbitmq_compatibility().name().map(str::to_owned),
            state: match (own, self.cluster.readiness.was_ready()) {
                (None, _) => MemberState::Blank,
                (Some(_), false) => MemberState::Joining,
                (Some(_), true) => MemberState::Started,
            },
            ready: self.cluster.readiness.was_ready(),
            catching_up: self.cluster.readiness.catch_up.progress,
            metadata_leader: leader.and_then(|leader| self.cluster.member_view().name_of(leader)),
            quorum: self.cluster.lease_fresh(&self.cx),
            groups: group_counts(&statuses, self.cluster.me(), &self.cluster.replicas),
            behind: members_behind(&statuses, self.cluster.member_view())
                .into_iter()
                .map(|(name, groups)| (name, groups as u64))
                .collect(),
            diverged: Some(self.cluster.diverged.names(self.cluster.me(), &self.cluster.replicas, &self.cx))
                .filter(|names| !names.is_empty())
                .map(Into::into),
            diverged_without_quorum: Some(self.cluster.diverged.without_quorum(
                self.cluster.me(),
                &self.cluster.replicas,
                &self.cx,
            ))
            .filter(|names| !names.is_empty())
            .map(Into::into),
            stuck: stuck_by_member(self.cluster.member_view(), &self.cluster.replicas)
                .into_iter()
                .map(|(member, names)| (member, names.into()))
                .collect(),
            last_failover: self.admin.last_failover,
            failovers: self.admin.failovers,
            members: members_health(self.cluster.member_view(), &self.cluster.readiness),
            data: data_by_member(&self.cluster),
            bytes_to_move: bytes_to_move(&self.cluster),
            slow_members: self.cluster.slow_members_by_name(),
            alarms: alarms_by_name(self.cluster.member_view(), &self.cluster.alarms, &self.cx),
            blocked_connections: self.clients.connections.blocked_connections() as u64,
            lacking_copies: lacking_copies(self.cluster.metadata()),
            links_paused_by_restore: self.cluster.metadata().is_some_and(|meta| meta.links_paused_by_restore()),
            zone_fault_tolerant: blocker.is_none(),
            zone_fault_blocker: blocker,
            zone_faults,
            archive: self.backup_recovery.archive.status(&self.cluster, &self.cx),
            ..Health::default()
        }
    }
}
