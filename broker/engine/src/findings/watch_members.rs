//! Finds this member's alarms, the members that it cannot reach, and the queues that lack them or a leader.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::MemberId;
use holdfast_machines::meta::{CANARY_VHOST, MemberLifecycle, MetaMachine};

use super::collector::{Collector, Object};
use super::rules::members::{AlarmStats, OutageStats};
use super::rules::{Stats, judge as apply_rules};
use super::watch_queues::QueueWatch;
use crate::clients::Clients;
use crate::cluster::Cluster;

pub(super) fn judge(queues: &QueueWatch, clients: &Clients, cluster: &Cluster, out: &mut Collector<'_>) {
    let (Some(meta), view) = (cluster.metadata(), cluster.member_view()) else { return };
    let alarms = cluster.alarms.own;
    if alarms.any() || alarms.transient {
        let blocked_connections = clients.connections.blocked_connections() as u64;
        apply_rules(
            &Stats::Alarms(AlarmStats { member: &view.name_or_number(view.me), alarms, blocked_connections }),
            out,
        );
    }
    let is_missing = |member: &MemberId| *member != view.me && !view.hears(*member);
    let missing: BTreeSet<MemberId> = meta.members().map(|(member, _)| member).filter(is_missing).collect();
    if !missing.is_empty() {
        return outages(&missing, meta, cluster).for_each(|outage| apply_rules(&Stats::Outage(outage), out));
    }
    let Some(hosts) = cluster.replicas.hosts() else { return };
    for (queue, it) in queues.watched.iter().filter(|(_, it)| it.group != cluster.local.transient_group()) {
        if let Some(info) = meta.queue(*queue).filter(|_| hosts.leader(it.group).is_none()) {
            out.group = Some(it.group);
            apply_rules(&Stats::Leaderless(Object::of_queue(info)), out);
        }
    }
}

/// One for each missing member, and one for each set of them that leaves queues without quorum.
fn outages(missing: &BTreeSet<MemberId>, meta: &MetaMachine, cluster: &Cluster) -> impl Iterator<Item = OutageStats> {
    let is_expected = |member: &&MemberId| {
        meta.member(**member).is_some_and(|it| !matches!(it.lifecycle, MemberLifecycle::Replaced { .. }))
    };
    let mut counts: BTreeMap<(Vec<MemberId>, usize), u64> =
        missing.iter().filter(is_expected).map(|it| ((vec![*it], 0), 0)).collect();
    for (_, group) in meta.groups() {
        let queues =
            group.queues.iter().filter(|it| meta.queue(**it).is_some_and(|info| info.vhost != CANARY_VHOST)).count()
                as u64;
        let lacking: Vec<MemberId> =
            missing.iter().copied().filter(|member| group.voters.iter().any(|it| it.member == *member)).collect();
        for member in &lacking {
            counts.entry((vec![*member], 0)).and_modify(|count| *count += queues);
        }
        let needed = (group.voters.len() / 2 + 1).saturating_sub(group.voters.len() - lacking.len());
        if needed > 0 && queues > 0 && !lacking.is_empty() {
            *counts.entry((lacking, needed)).or_default() += queues;
        }
    }
    counts.into_iter().map(|((members, needed), queues)| {
        let mut members: Vec<String> = members.into_iter().map(|it| cluster.member_view().name_or_number(it)).collect();
        members.sort();
        OutageStats { members, queues, needed }
    })
}
