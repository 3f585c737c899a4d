//! Reports the shovels and federation links that are paused after a restore from backup, and resumes them when the
//! cluster's spec requests it.

use super::{apply::ApplyOutcome, observe::ObservedCluster, validate::ValidatedCluster};
use crate::{
    api::v1alpha1::{ConditionType, MessageQueueCluster, Reason},
    reconciler::{
        Context,
        conditions::{ConditionState, ConditionStatus},
    },
};

pub async fn resume(ctx: &Context, cluster: &ValidatedCluster, observed: &ObservedCluster, outcome: &mut ApplyOutcome) {
    let due = observed.quorum_member().filter(|(_, health)| cluster.resumes_links && health.links_paused_by_restore);
    let Some((number, _)) = due else { return };
    let Some(endpoint) = observed.members.get(&number).and_then(|member| member.endpoint.as_ref()) else { return };
    match ctx.brokers.resume_links(endpoint).await {
        Ok(()) => outcome.did(Reason::LinksResumed, "the links that a restore had paused are resumed".into()),
        Err(error) => outcome.hold(Reason::PausedByRestore, format!("shovels.resumeAfterRestore: {error}")),
    }
}

/// The condition `LinksPaused`. Nobody is asked to resume the links of a cluster that verifies a backup.
pub fn paused(
    mqc: &MessageQueueCluster,
    cluster: &ValidatedCluster,
    observed: &ObservedCluster,
    outcome: &ApplyOutcome,
) -> Option<(ConditionType, ConditionState)> {
    let was_paused = mqc.status.as_ref().is_some_and(|status| status.is(ConditionType::LinksPaused));
    let is_paused = observed.quorum_member().map_or(was_paused, |(_, health)| health.links_paused_by_restore);
    let remedy = match cluster.resumes_links {
        false => {
            "Once the original no longer runs them, set shovels.resumeAfterRestore to true, or run `rabbitmqctl resume_links`"
        }
        true => "shovels.resumeAfterRestore is not in effect yet: see the other conditions, and status.decisions",
    };
    let message = format!(
        "shovels and federation links are paused since the restore, so that they take no messages from the original's sources. {remedy}"
    );
    let is_resumed = outcome.done.iter().any(|done| done.reason == Reason::LinksResumed);
    let is_reported = is_paused && !is_resumed && !cluster.proves_backup;
    is_reported.then(|| {
        (ConditionType::LinksPaused, ConditionState::new(ConditionStatus::True, Reason::PausedByRestore, message))
    })
}
