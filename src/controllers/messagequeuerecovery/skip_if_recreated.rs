//! Keeps a `MessageQueueRecovery` from running again when a tool such as Velero has recreated it. The copy only reports
//! the original's outcome, taken from its annotations.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::ResourceExt;

use super::status::{self, StepReport};
use crate::{
    api::v1alpha1::{MessageQueueRecovery, MessageQueueRecoveryStatus, Reason, RecoveryPhase},
    reconciler::{Context, Error, status::write_status},
    resources::backup_restore_rerun_guard::{OUTCOME_ANNOTATION, Outcome, RunsOnce, is_ours, of_copy},
};

impl RunsOnce for MessageQueueRecovery {
    fn cluster_name(&self) -> &str {
        &self.spec.cluster.name
    }

    fn due_annotations(&self) -> BTreeMap<String, String> {
        // The forecast may be too large for an annotation.
        let result = MessageQueueRecoveryStatus { forecast: None, conditions: Vec::new(), ..self.status_or_default() };
        if result.ended_at.is_none() || self.annotations().contains_key(OUTCOME_ANNOTATION) {
            return BTreeMap::new();
        }
        [Outcome { uid: self.uid().unwrap_or_default(), result }.annotation()].into()
    }
}

/// Gives a copy its status. False if the recovery is no copy.
pub async fn restore_status(ctx: &Context, recovery: &MessageQueueRecovery, now: Timestamp) -> Result<bool, Error> {
    let is_new = recovery.status_or_default().phase == RecoveryPhase::Pending;
    let Some(outcome) = Outcome::<MessageQueueRecoveryStatus>::of(recovery).filter(|_| is_new) else {
        return Ok(false);
    };
    let (status, said) = match outcome {
        Ok(Outcome { result, .. }) if result.phase == RecoveryPhase::Completed => {
            let finding = format!("the original was completed at {}", result.ended_at.as_deref().unwrap_or_default());
            (result, StepReport::new(Reason::Recovered, of_copy(&finding)))
        }
        other => {
            let (phase, ended_at) = (RecoveryPhase::Failed, Some(now.to_string()));
            let finding = other.err().map_or_else(|| "the original had failed".into(), |why| why.to_string());
            (
                MessageQueueRecoveryStatus { phase, ended_at, ..Default::default() },
                StepReport::new(Reason::NothingToRecover, of_copy(&finding)),
            )
        }
    };
    if is_ours(ctx, recovery).await? {
        write_status(ctx, recovery, &status::next(recovery, status, &said, now)).await?;
    }
    Ok(true)
}
