//! Handles a `MessageQueueBackup` resource that a tool such as Velero has recreated, treating it as a read-only
//! reference to the original backup.
//!
//! Such a resource has the original's annotations. It never creates, owns, deletes or releases snapshots, or a backup
//! in an archive.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use kube::{ResourceExt, runtime::controller::Action};

use super::{
    plan::{SOON, TIMEOUT},
    status::completed,
};
use crate::{
    api::v1alpha1::{
        BackupPhase, ConditionType, MessageQueueBackup, MessageQueueBackupStatus, Reason, SCHEDULE_LABEL,
        VerificationResult, VerificationStatus, scheduled_annotations,
    },
    reconciler::{
        Context, Error,
        conditions::{ConditionState, ConditionStatus, merged},
        elapsed,
        status::write_status,
    },
    resources::{
        backup_restore_rerun_guard::{self, OUTCOME_ANNOTATION, Outcome, RunsOnce, ended, of_copy},
        volume_snapshot_checks::BackupSnapshots,
    },
};

/// Time between two checks of a failed copy, whose snapshots may still be imported.
const POLL_INTERVAL: Duration = Duration::from_secs(30);

impl RunsOnce for MessageQueueBackup {
    fn cluster_name(&self) -> &str {
        &self.spec.cluster.name
    }

    fn due_annotations(&self) -> BTreeMap<String, String> {
        let mut due = BTreeMap::new();
        if self.labels().contains_key(SCHEDULE_LABEL) {
            due.extend(scheduled_annotations().into_iter().filter(|(key, _)| !self.annotations().contains_key(key)));
        }
        let status = self.status_or_default();
        let has_begun = status.attempt > 0 || status.phase.is_finished();
        if has_begun
            && !(backup_restore_rerun_guard::is_copied_backup(self)
                && self.annotations().contains_key(OUTCOME_ANNOTATION))
        {
            due.extend([outcome_of(self).annotation()]);
        }
        due
    }
}

/// What a copy needs to know. Until the backup ends, that is only that it has begun.
pub fn outcome_of(backup: &MessageQueueBackup) -> Outcome<MessageQueueBackupStatus> {
    let mut status = backup.status_or_default();
    let uid = status.copy_of.take().or_else(|| backup.uid()).unwrap_or_default();
    (status.conditions, status.observed_generation) = (Vec::new(), None);
    status.failures.truncate(1);
    status.verification.take_if(|verification| verification.result == VerificationResult::Running);
    Outcome {
        uid,
        result: if status.completed_at.is_some() || status.phase.is_finished() { status } else { Default::default() },
    }
}

/// Gives a copy its status. None if the backup is no copy, or is now checked like any backup that has ended.
pub async fn restore_status(
    ctx: &Context,
    backup: &MessageQueueBackup,
    now: Timestamp,
) -> Result<Option<Action>, Error> {
    let before = backup.status_or_default();
    let is_settled = before.phase == BackupPhase::Completed || (before.phase.is_finished() && before.archive.is_some());
    let original = Outcome::of(backup).unwrap_or_else(|| Ok(outcome_of(backup)));
    // An export may be applied over a newer backup of the same name.
    let completed_at = original.as_ref().ok().and_then(|original| original.result.completed_at.as_ref());
    let is_of_other_data = completed_at.is_some() && completed_at != before.completed_at.as_ref();
    if (is_settled && !is_of_other_data) || !backup_restore_rerun_guard::is_copied_backup(backup) {
        return Ok(None);
    }
    if !backup_restore_rerun_guard::is_ours(ctx, backup).await? {
        return Ok(Some(Action::await_change()));
    }
    let mut status = original.as_ref().map(|original| inherited(backup, original, now)).unwrap_or_default();
    let failed = |why: &str| ended(ConditionState::new(ConditionStatus::False, Reason::BackupFailed, of_copy(why)));
    let (phase, verdicts) = match (&original, status.failures.first()) {
        (Err(why), _) => (BackupPhase::Failed, failed(&why.to_string())),
        _ if status.completed_at.is_some() => find_data(ctx, backup, &status, now).await?,
        (_, Some(why)) => (BackupPhase::Failed, failed(&format!("the original had failed: {why}"))),
        (_, None) => (BackupPhase::Failed, failed("the original was not complete when it was copied")),
    };
    (status.phase, status.observed_generation) = (phase, backup.metadata.generation);
    status.conditions = merged(&before.conditions, verdicts, backup.metadata.generation, now);
    if status != before {
        write_status(ctx, backup, &status).await?;
    }
    Ok(Some(match phase {
        BackupPhase::Failed if status.completed_at.is_none() => Action::await_change(),
        BackupPhase::Failed => Action::requeue(POLL_INTERVAL),
        _ => Action::requeue(SOON),
    }))
}

fn inherited(
    backup: &MessageQueueBackup,
    original: &Outcome<MessageQueueBackupStatus>,
    now: Timestamp,
) -> MessageQueueBackupStatus {
    let mut status = MessageQueueBackupStatus { copy_of: Some(original.uid.clone()), ..original.result.clone() };
    // Whoever may create a backup can write the annotation. A verification would run the image that it names.
    status.verification.take_if(|verification| verification.result == VerificationResult::Running);
    if backup.spec.verification.is_some() && status.completed_at.is_some() {
        status.verification.get_or_insert_with(|| VerificationStatus {
            result: VerificationResult::Failed,
            started_at: created(backup, now).to_string(),
            message: Some("the original was not verified when it was copied: restore the copy to test it".into()),
            ..VerificationStatus::default()
        });
    }
    status
}

fn created(backup: &MessageQueueBackup, now: Timestamp) -> Timestamp {
    backup.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0)
}

/// The phase and conditions of a completed backup's copy. Its snapshots may be applied after it.
async fn find_data(
    ctx: &Context,
    backup: &MessageQueueBackup,
    status: &MessageQueueBackupStatus,
    now: Timestamp,
) -> Result<(BackupPhase, Vec<(ConditionType, ConditionState)>), Error> {
    let namespace = backup.namespace().unwrap_or_default();
    let copies = BackupSnapshots::of_backup(ctx, &namespace, status).await?;
    let (age, problem) = (elapsed(created(backup, now), now), copies.problem());
    let is_importing = !copies.unfinished.is_empty() && copies.why_incomplete().is_some();
    let timeout = if is_importing { backup.spec.template.deadline().max(TIMEOUT) } else { TIMEOUT };
    let missing = |condition_status: ConditionStatus| {
        let advice = format!(
            "to import missing snapshots, give the output of `kubectl holdfast export --to-namespace {namespace}` to `kubectl create -n {namespace} -f`"
        );
        ConditionState::new(condition_status, Reason::SnapshotMissing, of_copy(&format!("{problem}; {advice}")))
    };
    Ok(if !problem.is_empty() && age < timeout {
        let waits = vec![
            (ConditionType::Ready, missing(ConditionStatus::False)),
            (ConditionType::Reconciling, missing(ConditionStatus::True)),
        ];
        (BackupPhase::Pending, waits)
    } else if status.archive.is_some() || (!copies.source.snapshots.is_empty() && !is_importing) {
        (BackupPhase::Completed, ended(completed(status)))
    } else {
        (BackupPhase::Failed, ended(missing(ConditionStatus::False)))
    })
}
