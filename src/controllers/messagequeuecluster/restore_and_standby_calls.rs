//! Sends the admin API calls that tell brokers to restore from a backup archive, to follow one as a standby, or to
//! switch over to a standby cluster.
//!
//! A refusal does not end the reconcile: its remedy may be the rolling restart that follows.

use super::{
    apply::ApplyOutcome,
    build::Children,
    observe::ObservedCluster,
    plan::{BootstrapGuard, ClusterPlan, HandOverStep, SourceStep},
    validate::ValidatedCluster,
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Reason},
    broker_admin::{AdminError, ApplySourceRequest, SourceOrder, Until},
    reconciler::{Context, blocked_reason::Blocker},
};

pub async fn send(
    ctx: &Context,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    children: &Children,
    outcome: &mut ApplyOutcome,
) {
    if cluster.hibernate {
        return;
    }
    if let Some(step) = plan.archives.source_step()
        && let Err(error) = send_to_reader(ctx, cluster, observed, plan, children, step).await
    {
        outcome.bootstrap_refused = Some(refusal(&error, Reason::RestoreBlocked));
    }
    let leader = observed.quorum_member().and_then(|(number, _)| observed.members.get(&number)?.endpoint.as_ref());
    if let (Some(step), Some(endpoint)) = (&plan.archives.hand_over.step, leader) {
        let (id, done) = match step {
            HandOverStep::Begin { id } => (Some(id.as_str()), "the cluster is asked to hand over"),
            HandOverStep::TakeBack => (None, "the cluster is asked to take its hand-over back"),
        };
        match ctx.brokers.hand_over(endpoint, id).await {
            Ok(()) => outcome.did(Reason::HandingOver, done.into()),
            Err(error) => outcome.hold(Reason::HandingOver, error.to_string()),
        }
    }
}

async fn send_to_reader(
    ctx: &Context,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    children: &Children,
    step: &SourceStep,
) -> Result<(), AdminError> {
    // If the spec names no source any more, the member that was told to read one is meant.
    let was_told = || observed.health().find(|(_, health)| health.source.as_ref().is_some_and(|it| it.order.is_some()));
    let member = cluster.archives.source.as_ref().map(|source| source.member).or_else(|| Some(was_told()?.0));
    let Some(endpoint) = member.and_then(|member| observed.members.get(&member)?.endpoint.as_ref()) else {
        return Ok(());
    };
    match (step, &plan.guard, &children.bootstrap) {
        (SourceStep::Read { until, allow_partial }, ..) => {
            let order = SourceOrder { until: until.clone(), allow_partial: *allow_partial, cancel_promotion: false };
            ctx.brokers.read_source(endpoint, &order).await
        }
        (SourceStep::Discard, ..) => ctx.brokers.discard_source(endpoint).await,
        (SourceStep::Withdraw, ..) => {
            let order = SourceOrder { until: Until::Promoted, allow_partial: false, cancel_promotion: true };
            ctx.brokers.read_source(endpoint, &order).await
        }
        (
            &SourceStep::Apply { promotion, allow_partial },
            BootstrapGuard::Bootstrap { member: bootstrap_member, .. },
            Some(request),
        ) if member == Some(*bootstrap_member) => {
            let name = cluster.ca_name.clone();
            let request = ApplySourceRequest { bootstrap: request.clone(), promotion, name, allow_partial };
            ctx.brokers.apply_source(endpoint, &request).await
        }
        // The cluster's id is not recorded yet.
        (SourceStep::Apply { .. }, ..) => Ok(()),
    }
}

/// Has the bootstrap member accepted to bootstrap the cluster? It refuses if its own archive has pages, or if that
/// store does not answer.
pub fn accepted(
    mqc: &MessageQueueCluster,
    answer: Result<(), AdminError>,
    outcome: &mut ApplyOutcome,
) -> Result<bool, AdminError> {
    match answer {
        Err(error @ AdminError::Refused { .. }) if mqc.spec.archive.is_some() => {
            outcome.bootstrap_refused = Some(refusal(&error, Reason::OwnArchiveUnusable));
            Ok(false)
        }
        answer => answer.map(|()| true),
    }
}

fn refusal(error: &AdminError, otherwise: Reason) -> Blocker {
    let message = error.to_string();
    let reason = match error {
        AdminError::Refused { status: 409, .. } if message.contains("bootstrap.recovery") => Reason::ArchiveTaken,
        AdminError::Refused { status: 503, .. } => Reason::StoreUnreachable,
        AdminError::Refused { .. } => otherwise,
        AdminError::NoAnswer { .. } => Reason::NoAnswer,
    };
    Blocker { reason, message }
}
