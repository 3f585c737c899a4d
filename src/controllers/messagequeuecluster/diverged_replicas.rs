//! Reports replicas that have diverged from the rest of the cluster, or do not catch up.
//!
//! The operator never discards a diverged replica, which may have the only copy of confirmed messages.

use super::{observe::ObservedCluster, validate::ValidatedCluster};
use crate::{
    api::v1alpha1::{MessageQueueClusterStatus, Reason},
    reconciler::blocked_reason::Blocker,
};

/// Names the diverged replicas of the members that respond, and the remedy.
pub fn found(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<Blocker> {
    let diverged = || observed.health().filter_map(|(_, health)| Some((&health.name, health.diverged.as_ref()?)));
    let (first, _) = diverged().next()?;
    let all: Vec<String> = diverged().map(|(member, replicas)| format!("{member} ({replicas})")).collect();
    let (name, namespace) = (&cluster.names.cluster, &cluster.names.namespace);
    let reported = observed.health().find_map(|(_, health)| health.diverged_without_quorum.as_ref());
    // Older brokers do not report this, and others only after some seconds.
    let is_on_majority =
        |queue: &&String| diverged().filter(|(_, it)| it.names.contains(queue)).count() * 2 > cluster.members.len();
    let on_majority = || diverged().flat_map(|(_, replicas)| &replicas.names).find(is_on_majority).cloned();
    let remedy = match reported.map(ToString::to_string).or_else(on_majority) {
        Some(stopped) => format!(
            "The other replicas of {stopped} have no quorum, so discard nothing. Start all members; if they run, continue with one history: kubectl holdfast recover {name} -n {namespace}"
        ),
        None => format!(
            "To discard those messages and restore redundancy: kubectl exec -n {namespace} {first} -- holdfast-broker \
             discard-diverged"
        ),
    };
    let message = format!(
        "replicas on {} have diverged from the cluster, and may have the only copy of confirmed messages. {remedy}",
        all.join(" and ")
    );
    Some(Blocker { reason: Reason::ReplicaDiverged, message })
}

/// Names the replicas that their leaders report as stuck.
pub fn stuck(observed: &ObservedCluster) -> Option<(Reason, String)> {
    let reports = observed.health().flat_map(|(_, health)| &health.stuck);
    let all: Vec<String> = reports.take(3).map(|(member, replicas)| format!("{member} ({replicas})")).collect();
    let message =
        format!("replicas on {} are behind and make no progress: check the log and the disk there", all.join(" and "));
    (!all.is_empty()).then_some((Reason::ReplicaStuck, message))
}

/// The next `status.divergedMembers`. A silent member stays listed until its removal is complete.
pub fn members(status: &MessageQueueClusterStatus, observed: &ObservedCluster) -> Vec<String> {
    let is_diverged = |name: &&String| match observed.health().find(|(_, health)| health.name == **name) {
        Some((_, health)) => health.diverged.is_some(),
        None => status.diverged_members.contains(name),
    };
    let names = status.members.iter().map(|member| &member.name).chain(status.leaving.iter().map(|it| &it.name));
    let mut names: Vec<String> = names.filter(is_diverged).cloned().collect();
    names.sort();
    names.dedup();
    names
}
