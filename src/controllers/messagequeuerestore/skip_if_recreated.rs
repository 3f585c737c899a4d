//! Keeps a `MessageQueueRestore` from running again when a tool such as Velero has recreated it.
//!
//! The recreated resource only reports the outcome of the original restore, which is saved in its annotations.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};

use super::status::done;
use crate::{
    api::v1alpha1::{
        MessageQueueRestore, MessageQueueRestoreSpec, MessageQueueRestoreStatus, Reason, RestoreFailure, RestorePhase,
    },
    reconciler::{
        Context, Error,
        conditions::{ConditionState, ConditionStatus, merged},
        status::write_status,
    },
    resources::backup_restore_rerun_guard::{OUTCOME_ANNOTATION, Outcome, RunsOnce, ended, is_ours, of_copy},
};

#[derive(Serialize, Deserialize)]
struct Original {
    spec: MessageQueueRestoreSpec,
    status: MessageQueueRestoreStatus,
}

impl RunsOnce for MessageQueueRestore {
    fn cluster_name(&self) -> &str {
        &self.spec.cluster.name
    }

    fn due_annotations(&self) -> BTreeMap<String, String> {
        let status = MessageQueueRestoreStatus { conditions: Vec::new(), ..self.status_or_default() };
        if !status.phase.is_finished() || self.annotations().contains_key(OUTCOME_ANNOTATION) {
            return BTreeMap::new();
        }
        [Outcome { uid: self.id(), result: Original { spec: self.spec.clone(), status } }.annotation()].into()
    }
}

/// Gives a copy its status. False if the restore is no copy.
pub async fn restore_status(ctx: &Context, restore: &MessageQueueRestore, now: Timestamp) -> Result<bool, Error> {
    let is_new = restore.status_or_default().phase == RestorePhase::Pending;
    let Some(outcome) = Outcome::<Original>::of(restore).filter(|_| is_new) else { return Ok(false) };
    let failed = |message: String| MessageQueueRestoreStatus {
        phase: RestorePhase::Failed,
        ended_at: Some(now.to_string()),
        failure: Some(RestoreFailure { reason: Reason::RestoreRefused, message, at: now.to_string() }),
        ..MessageQueueRestoreStatus::default()
    };
    let mut status = match outcome.map(|outcome| outcome.result) {
        Ok(Original { spec, status }) if spec == restore.spec && status.phase.is_finished() => status,
        Ok(_) => failed("the original had another spec".into()),
        Err(why) => failed(why.to_string()),
    };
    let at = status.ended_at.as_deref().unwrap_or_default();
    let ready = match &status.failure {
        Some(failure) => ConditionState::new(ConditionStatus::False, failure.reason, of_copy(&failure.message)),
        None => {
            let finding = format!("the original reported at {at} that {}", done(restore, &status));
            ConditionState::new(ConditionStatus::True, Reason::Restored, of_copy(&finding))
        }
    };
    status.observed_generation = restore.metadata.generation;
    status.conditions = merged(&[], ended(ready), restore.metadata.generation, now);
    if is_ours(ctx, restore).await? {
        write_status(ctx, restore, &status).await?;
    }
    Ok(true)
}
