//! Reports whether the brokers' test messages (the canary) get through, and whether an update was rolled back.
//!
//! After a good update, lets the brokers raise the version of their Raft state machines.

use holdfast_admin::{CANARY_FEATURE, Canary, CanaryState};

use super::{apply::ApplyOutcome, observe::ObservedCluster, plan::ClusterPlan, validate::ValidatedCluster};
use crate::{
    api::v1alpha1::Reason,
    reconciler::{
        Context,
        conditions::{ConditionState, ConditionStatus},
    },
};

pub async fn release(ctx: &Context, observed: &ObservedCluster, plan: &ClusterPlan, outcome: &mut ApplyOutcome) {
    for number in &plan.rollout.release {
        let Some(endpoint) = observed.members.get(number).and_then(|it| it.endpoint.as_ref()) else { continue };
        if let Err(error) = ctx.brokers.release_machine_version(endpoint).await {
            outcome.hold(Reason::RollingOut, format!("cannot release the machine version yet: {error}"));
        }
    }
}

/// The message of `Stalled` after a failed update.
pub fn rolled_back(cluster: &ValidatedCluster, plan: &ClusterPlan) -> Option<(Reason, String)> {
    let evidence = cluster.rollout.failure()?;
    let stage = if plan.outdated.is_empty() { "was" } else { "is being" };
    let message = format!(
        "the update {stage} rolled back to the last good template (image {}): {evidence}. Correct or revert the change. See docs/canary.md",
        cluster.template.image
    );
    Some((Reason::RolledBack, message))
}

/// The condition `CanaryHealthy`. Its message has no number that changes with each probe.
pub fn healthy(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<ConditionState> {
    let serves = cluster.rollout.recorded.is_some() && !cluster.hibernate && !observed.has_stepped_down();
    let spec = cluster.rollout.canary.filter(|_| serves)?;
    let canary = |number: &u32| observed.members.get(number)?.health()?.canary.as_ref();
    let said = |counts: &dyn Fn(&Canary) -> bool| {
        let found =
            cluster.members.iter().filter_map(|n| Some((cluster.names.pod(*n), canary(n).filter(|it| counts(it))?)));
        let lines: Vec<String> = found.map(|(name, canary)| format!("{name}: {}", canary.message)).collect();
        (!lines.is_empty()).then(|| lines.join("; "))
    };
    if let Some(failing) = said(&|it| spec.is_failing(it.consecutive_failures)) {
        return Some(ConditionState::new(
            ConditionStatus::False,
            Reason::CanaryFailing,
            format!("the canary fails on {failing}"),
        ));
    }
    if let Some(blocked) = said(&|it| it.state == CanaryState::Blocked) {
        return Some(ConditionState::new(
            ConditionStatus::Unknown,
            Reason::CanaryBlocked,
            format!("the canary is blocked on {blocked}"),
        ));
    }
    if let Some((_, old)) = observed.health().find(|(_, it)| it.features.iter().all(|it| it != CANARY_FEATURE)) {
        return Some(ConditionState::new(
            ConditionStatus::Unknown,
            Reason::BrokerTooOld,
            format!("{} is too old for a canary", old.name),
        ));
    }
    let pending = cluster.members.iter().filter(|n| canary(n).is_none_or(|it| it.state != CanaryState::Passing));
    let pending: Vec<String> = pending.map(|number| cluster.names.pod(*number)).collect();
    Some(match pending.is_empty() {
        true => {
            let message = format!("every member confirms and delivers a message within {} s", spec.timeout_seconds);
            ConditionState::new(ConditionStatus::True, Reason::CanaryPassing, message)
        }
        false => {
            let message = format!("waiting for a successful probe on {}", pending.join(", "));
            ConditionState::new(ConditionStatus::Unknown, Reason::CanaryPending, message)
        }
    })
}
