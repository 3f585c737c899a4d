//! Lets a broken member be updated outside the maintenance window. A member that cannot run has no clients to disturb,
//! and the pending change may fix it.
//!
//! The other members go on waiting.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::super::{
    observe::{MemberFacts, ObservedCluster},
    plan::PODLESS,
    validate::{ValidatedCluster, validate},
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, MessageQueueClusterSpec},
    cluster_view::deferred_changes::{DeferredChanges, EarlyUpdate},
    reconciler::{Settings, elapsed},
};

/// Why the member cannot run. After an eviction, a short time without a pod or a node is normal.
pub fn why_down(member: &MemberFacts, now: Timestamp) -> Option<String> {
    let lasts = |since: Timestamp| elapsed(since, now) >= PODLESS;
    let Some(pod) = &member.pod else {
        return member.podless_since.is_some_and(lasts).then(|| "Kubernetes does not create its pod".into());
    };
    let unschedulable = pod.unschedulable.as_ref().filter(|_| pod.created.is_none_or(lasts));
    let is_silent = !pod.ready && pod.node_unreachable_since.is_none() && member.lasting_silence().is_some();
    let sidecar = pod.sidecars.first().filter(|_| is_silent);
    unschedulable
        .map(|why| format!("it is unschedulable ({why})"))
        .or_else(|| Some(pod.lasting_failure(now)?.message.clone()))
        .or_else(|| member.start_blocker.clone())
        .or_else(|| sidecar.map(|name| format!("it is not ready, and does not respond behind its sidecar {name}")))
}

/// Do its StatefulSet and any pod have one of these hashes?
pub fn has_template(member: &MemberFacts, inputs: &BTreeSet<String>) -> bool {
    let is_among = |noted: &Option<String>| noted.as_ref().is_some_and(|noted| inputs.contains(noted));
    member.stateful_set.as_ref().is_some_and(|set| is_among(&set.inputs))
        && member.pod.as_ref().is_none_or(|pod| is_among(&pod.inputs))
}

/// The cluster with the waiting change, except for what members must agree on: they are behind the same Services, and
/// write one archive.
pub fn cluster(
    mqc: &MessageQueueCluster,
    running: &MessageQueueClusterSpec,
    observed: &ObservedCluster,
    settings: &Settings,
) -> Option<ValidatedCluster> {
    let mut mqc = mqc.clone();
    mqc.spec.listeners = running.listeners.clone();
    let location = |spec: &MessageQueueClusterSpec| spec.archive.as_ref().map(|it| it.store.url.clone());
    if location(&mqc.spec) != location(running) {
        mqc.spec.archive = running.archive.clone();
    }
    validate(&mqc, observed, settings).cluster
}

/// Finds the members that are ahead of `unchanged`, and those that get the template of `changed` now.
pub fn add_to(
    deferred: &mut DeferredChanges,
    unchanged: &ValidatedCluster,
    changed: impl FnOnce() -> Option<ValidatedCluster>,
    observed: &ObservedCluster,
    leaf: &str,
    now: Timestamp,
) {
    let old = unchanged.current_inputs(leaf);
    let (mut members, mut causes) = (BTreeSet::new(), BTreeMap::new());
    for (number, member) in &observed.members {
        let cause = if member.is_ahead_of(&old) {
            members.insert(*number);
            why_down(member, now).or_else(|| fails_canary(unchanged, member).then(|| "it fails the canary".into()))
        } else {
            // A member with a failed template is rolled back first.
            why_down(member, now).filter(|_| has_template(member, &old))
        };
        causes.extend(cause.map(|cause| (*number, cause)));
    }
    if members.is_empty() && causes.is_empty() {
        return;
    }
    let Some(changed) = changed() else { return };
    let new = changed.current_inputs(leaf);
    let is_bad = observed.members.values().any(|member| has_template(member, &new) && fails_canary(unchanged, member));
    causes.retain(|number, _| !is_bad && !has_template(&observed.members[number], &new));
    members.extend(causes.keys());
    deferred.early = (!members.is_empty()).then(|| EarlyUpdate { cluster: Box::new(changed), members });
    deferred.causes = causes;
}

/// Without quorum every canary fails, whatever its template.
fn fails_canary(cluster: &ValidatedCluster, member: &MemberFacts) -> bool {
    let canary = member.health().filter(|health| health.quorum).and_then(|health| health.canary.as_ref());
    cluster.rollout.canary.zip(canary).is_some_and(|(spec, canary)| spec.is_failing(canary.consecutive_failures))
}
