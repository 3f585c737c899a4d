//! Identifies members that are unready only because the operator is adding, restarting or removing them. Such downtime
//! needs no attention from a person.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;

use super::{
    super::{
        observe::{MemberFacts, MembershipState, ObservedCluster},
        validate::ValidatedCluster,
    },
    rollout_progress::{SKEW, TIMEOUT},
};
use crate::{
    api::v1alpha1::{ConditionType, Decision, DecisionOutcome, MessageQueueClusterStatus, Reason},
    reconciler::elapsed,
};

/// By member, the kind of change that explains why it is not ready.
pub type PlannedDowntime = BTreeMap<u32, Reason>;

/// `status` has the decisions of this pass.
pub fn planned(
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    status: &MessageQueueClusterStatus,
    now: Timestamp,
) -> PlannedDowntime {
    let absent = MemberFacts::default();
    let reason = |number: &u32| {
        let member = observed.members.get(number).unwrap_or(&absent);
        let restarted = restarted_at(status, &cluster.names.pod(*number)).filter(|at| is_recent(*at, now));
        let is_leaving = status.leaving_member() == Some(*number);
        let is_replaced = status.leaving.as_ref().is_some_and(|leaving| leaving.replaced_because.is_some());
        // Lost members are replaced because they cannot become ready. Members of a drained zone or another storage
        // class are replaced too, but they work, so the replacement alone does not explain why one is not ready.
        let is_lost = observed.is_given_up(*number);
        let is_moved = status.leaving.as_ref().is_some_and(|leaving| leaving.target_zone.is_some());
        let should_work = is_moved
            || cluster.places.is_drained(*number)
            || cluster.of_other_classes.contains(number)
            || observed.requests.replacements.contains(number);
        if is_leaving && is_replaced && !cluster.paused && (is_lost || !should_work) {
            return Some(Reason::Scaling);
        }
        // Once the replicas of a leaving member have moved, the operator restarts it, and the brokers then shut it out.
        let has_left = || observed.membership_state(&cluster.names.pod(*number)) == MembershipState::Gone;
        if is_leaving && (restarted.is_some() || has_left()) {
            return Some(Reason::Scaling);
        }
        if fails(member) {
            return None;
        }
        let is_joining = |since| is_recent(since, now) && !was_ready_after(status, since);
        let created = member.stateful_set.as_ref().map(|set| set.created);
        let is_new = created.is_none_or(|at| at.is_some_and(is_joining));
        // The other members join only after the bootstrap member has read its archive.
        let promoted = status.standby.as_ref().and_then(|standby| standby.promoted_at.as_ref());
        let bootstrapped =
            promoted.or(status.restore.as_ref().and_then(|it| it.archive.as_ref().and(it.completed_at.as_ref())));
        let is_new = is_new || bootstrapped.and_then(|at| at.parse().ok()).is_some_and(|at| is_recent(at, now));
        restarted.map(|_| Reason::RollingOut).or(is_new.then_some(Reason::Scaling))
    };
    let members = cluster.members.iter().filter(|n| !observed.members.get(n).is_some_and(MemberFacts::is_ready));
    members.filter_map(|number| Some((*number, reason(number)?))).collect()
}

/// A member that is not ready after this time needs attention, even if the operator has added or restarted it.
fn is_recent(at: Timestamp, now: Timestamp) -> bool {
    elapsed(at, now) < TIMEOUT
}

/// Has the cluster been Ready since `at`? A member that was added then is no longer new.
fn was_ready_after(status: &MessageQueueClusterStatus, at: Timestamp) -> bool {
    // Adding a member ends `Ready` at about the same time.
    let margin = if status.is(ConditionType::Ready) { Duration::ZERO } else { SKEW };
    status.condition(ConditionType::Ready).is_some_and(|ready| elapsed(at, ready.last_transition_time.0) > margin)
}

/// Has the member stopped although its present pod was ready, or is its node silent?
fn fails(member: &MemberFacts) -> bool {
    let Some(pod) = &member.pod else { return false };
    pod.node_unreachable_since.is_some() || (member.was_ready && !pod.going)
}

/// When the operator last restarted the pod.
fn restarted_at(status: &MessageQueueClusterStatus, pod: &str) -> Option<Timestamp> {
    let is_restart = |decision: &&Decision| {
        decision.outcome == DecisionOutcome::Done
            && decision.reason == Reason::MemberRestarted.to_string()
            && decision.message.split(' ').next() == Some(pod)
    };
    status.decisions.iter().filter(is_restart).find_map(|decision| decision.since.parse().ok())
}
