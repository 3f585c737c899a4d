//! Builds the admin API's reports on policies and queues.

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, QueueId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::{MetaCommand, MetaMachine, Placement, PolicyKind, QueueInfo};
use holdfast_replica::RaftGroupStatus;

use crate::admin::{AdminError, AdminErrorKind, PolicyReport, QueueReplica, QueueReport};
use crate::api::refused;
use crate::cluster::Cluster;
use crate::cluster::membership::member_list::MemberView;
use crate::cluster::pending_admin_requests::need_metadata;
use crate::cluster::replicas::Replicas;
use crate::cluster::replicas::known_leaders::KnownLeaders;

pub(crate) fn policy_reports(kind: PolicyKind, metadata: Option<&MetaMachine>) -> Vec<PolicyReport> {
    let Some(meta) = metadata else { return Vec::new() };
    let report = |(vhost, name, policy): (&str, &str, &holdfast_machines::meta::Policy)| PolicyReport {
        vhost: vhost.to_owned(),
        name: name.to_owned(),
        policy: policy.asked().clone(),
    };
    meta.policies(kind).map(report).collect()
}

pub(crate) fn queue_reports(limit: usize, cluster: &Cluster) -> Vec<QueueReport> {
    let Some(meta) = cluster.metadata() else { return Vec::new() };
    meta.queues().take(limit).map(|(queue, info)| queue_report(meta, queue, info, cluster)).collect()
}

pub(super) fn queue_report(meta: &MetaMachine, queue: QueueId, info: &QueueInfo, cluster: &Cluster) -> QueueReport {
    let name = |member: MemberId| cluster.member_view().name_or_number(member);
    let mut report = QueueReport {
        vhost: info.vhost.clone(),
        name: info.name.clone(),
        group: None,
        policy: meta.policy_of(queue).cloned(),
        leader: None,
        replicas_wanted: 1,
        min_in_sync_replicas: meta.min_in_sync_replicas(queue),
        replicas: Vec::new(),
        moving_to: Vec::new(),
        unsynchronised: Vec::new(),
    };
    let group = match info.placement {
        Placement::Replicated { group } => group,
        Placement::Transient { owner } => return QueueReport { leader: Some(name(owner.member)), ..report },
    };
    let leader = cluster.replicas.hosts().and_then(|host| host.leader(group));
    let announced = cluster.leaders.leader_of(group);
    report.group = Some(group);
    report.leader = leader.or(announced).map(name);
    report.replicas_wanted = meta.replicas_wanted(queue);
    if let Some(known) = meta.group(group) {
        let replica = |replica: &ReplicaId, voter| QueueReplica {
            name: name(replica.member),
            voter,
            synchronised: is_synchronised(group, replica.member, &cluster.replicas, &cluster.leaders),
        };
        let voters = known.voters.iter().map(|it| replica(it, true));
        let follow = |it: &&ReplicaId| !known.target.waits(it.member);
        let learners = known.learners.iter().filter(follow).map(|it| replica(it, false));
        report.replicas = voters.chain(learners).collect();
        let new_replicas = known.target.replicas().filter(|wanted| known.replicas().all(|there| there != *wanted));
        let waiting = || known.target.unsynchronised.iter().map(|member| name(*member));
        let without_old = |name| QueueReplica { name, voter: false, synchronised: Some(false) };
        report.replicas.extend(waiting().map(without_old));
        report.unsynchronised = waiting().collect();
        report.moving_to = new_replicas.map(|wanted| name(wanted.member)).collect();
    }
    report
}

/// Tells whether a group that this member leads has fewer voters than it should, or a voter that does not answer.
pub(crate) fn is_under_replicated(
    group: RaftGroupId,
    status: &RaftGroupStatus,
    metadata: Option<&MetaMachine>,
) -> bool {
    let voters = || status.peers.iter().filter(|peer| peer.voter);
    let expected = metadata.map_or(0, |meta| meta.voters_expected(group));
    voters().count() < expected || voters().any(|peer| !peer.live)
}

/// Counts by the metadata, so that queues without a leader are among them.
pub(crate) fn queues_lacking_replicas(member_view: MemberView<'_>) -> u64 {
    let Some(meta) = member_view.metadata else { return 0 };
    let is_heard = |voter: &&ReplicaId| {
        voter.member == member_view.me || member_view.peers.get(voter.member).is_some_and(|peer| !peer.suspected)
    };
    let lacking = meta
        .groups()
        .filter(|(group, info)| info.voters.iter().filter(is_heard).count() < meta.voters_expected(*group));
    lacking.map(|(_, info)| info.queues.len() as u64).sum()
}

/// Looks at the groups that this member leads. Returns each member whose voters are behind or do not answer, with
/// the number of groups in which this is so.
pub(crate) fn members_behind(
    statuses: &[(RaftGroupId, RaftGroupStatus)],
    member_view: MemberView<'_>,
) -> BTreeMap<String, usize> {
    let mut behind = BTreeMap::new();
    for (_, status) in statuses.iter().filter(|(_, status)| status.me_leading) {
        for peer in status.peers.iter().filter(|peer| peer.voter && !peer.is_caught_up()) {
            let name = member_view.name_or_number(peer.replica.member);
            *behind.entry(name).or_default() += 1;
        }
    }
    behind
}

/// Tells whether the member's replica is in sync, or `None` if this member does not lead the group.
fn is_synchronised(group: RaftGroupId, member: MemberId, replicas: &Replicas, leaders: &KnownLeaders) -> Option<bool> {
    let host = replicas.hosts().filter(|_| leaders.leads(group))?;
    Some(host.is_in_sync(group, member))
}

/// The command that deletes a queue through the metadata, whether or not its group answers.
pub(super) fn queue_deletion(
    vhost: &str,
    name: &str,
    metadata: Option<&MetaMachine>,
) -> Result<MetaCommand, AdminError> {
    need_metadata(metadata)?;
    let queue = metadata.and_then(|meta| meta.vhost(vhost)?.queues.get(name).copied());
    let Some(queue) = queue else {
        let error = format!("there is no queue '{name}' in vhost '{vhost}'");
        return Err(refused(AdminErrorKind::NotFound, error, "GET /v1/queues lists them"));
    };
    Ok(MetaCommand::DeleteQueue { queue })
}
