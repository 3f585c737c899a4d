//! Creates a schedule's backup when it is due, and deletes the backups that are no longer retained.
//!
//! These are steps 4 and 5 of a reconcile.

use kube::{
    Api, ResourceExt,
    api::{DeleteParams, PostParams},
};

use super::{
    observe::ObservedSchedule,
    plan::{DeletionCause, SchedulePlan},
};
use crate::{
    api::v1alpha1::{
        MessageQueueBackup, MessageQueueBackupSchedule, MessageQueueBackupSpec, Reason, SCHEDULE_LABEL,
        SINCE_VERIFIED_ANNOTATION, object_labels, scheduled_annotations,
    },
    reconciler::{Context, Error, ErrorContext},
    resources::retained_snapshots::RetainedContents,
};

#[derive(Debug, Default)]
pub struct ScheduleOutcome {
    pub failure: Option<Error>,
    /// Reason and text of an Event for each action taken.
    pub done: Vec<(Reason, String)>,
    /// Was the due time handled?
    pub acted: bool,
    /// Has a deleted backup left snapshots in the storage?
    pub has_discarded: bool,
}

pub async fn apply(
    ctx: &Context,
    schedule: &MessageQueueBackupSchedule,
    observed: &ObservedSchedule,
    plan: &SchedulePlan,
) -> ScheduleOutcome {
    let mut outcome = ScheduleOutcome::default();
    if let Err(error) = carry_out(ctx, schedule, observed, plan, &mut outcome).await {
        outcome.failure = Some(error);
    }
    outcome
}

async fn carry_out(
    ctx: &Context,
    schedule: &MessageQueueBackupSchedule,
    observed: &ObservedSchedule,
    plan: &SchedulePlan,
    outcome: &mut ScheduleOutcome,
) -> Result<(), Error> {
    let namespace = schedule.namespace().unwrap_or_default();
    let backups = Api::<MessageQueueBackup>::namespaced(ctx.client.clone(), &namespace);
    // The new backup is created before old ones are deleted. A crash in between then leaves one backup too many, not
    // one too few.
    if let Some(name) = &plan.create {
        match backups.create(&PostParams::default(), &backup(schedule, plan, name)).await {
            Ok(_) => outcome.done.push((Reason::BackupBegun, format!("created {name}"))),
            // The backup is from an earlier pass, or not from this schedule.
            Err(kube::Error::Api(status)) if status.code == 409 => {
                let found = backups.get_opt(name).await.doing(|| format!("cannot read backup {name}"))?;
                let is_ours =
                    |found: &MessageQueueBackup| found.labels().get(SCHEDULE_LABEL) == Some(&schedule.name_any());
                if found.is_some_and(|found| !is_ours(&found)) {
                    let why =
                        format!("it lacks the label {SCHEDULE_LABEL}={}; delete or rename it", schedule.name_any());
                    return Err(Error::Taken { what: format!("MessageQueueBackup {name}"), why });
                }
            }
            Err(error) => return Err(error).doing(|| format!("cannot make backup {name}")),
        }
    }
    if let Some((time, active)) = &plan.left_out {
        outcome.done.push((Reason::BackupLeftOut, format!("no backup for {time}: {active} is still being made")));
    }
    outcome.acted = true;
    for (name, why) in &plan.remove {
        let backup = observed.backups.iter().find(|backup| backup.name == *name);
        let in_archive = backup.and_then(|backup| backup.in_archive.as_ref()).filter(|it| it.hindrance.is_none());
        let release = async || match in_archive.zip(observed.leader.as_ref()) {
            Some((it, leader)) => ctx.brokers.release_archive_backup(leader, &it.name).await,
            None => Ok(()),
        };
        // A backup that the store keeps is released first: a crash in between must not leave it there without an
        // object. After one failure no other is tried, since each may take long.
        if in_archive.is_some() && backup.is_some_and(|backup| backup.has_something) {
            if outcome.failure.is_none() {
                outcome.failure = release().await.err().map(|source| Error::Unreleased { name: name.clone(), source });
            }
            if outcome.failure.is_some() {
                continue;
            }
        }
        let retained = match backup.filter(|backup| backup.in_archive.is_none()) {
            Some(backup) => RetainedContents::label(ctx, &namespace, &backup.uid).await?,
            None => RetainedContents::default(),
        };
        match backups.delete(name, &DeleteParams::background()).await {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.code == 404 => continue,
            Err(error) => return Err(error).doing(|| format!("cannot delete backup {name}")),
        }
        // The finalizer releases an unfinished backup, but this one may have been completed since it was read.
        if *why == DeletionCause::Replaced
            && let Err(error) = release().await
        {
            tracing::info!(backup = name, %error, "cannot release a replaced backup at once");
        }
        let why = match why {
            DeletionCause::Surplus => "no retention rule keeps it",
            DeletionCause::Failed => "it failed or is damaged, and there are newer ones like it",
            DeletionCause::Released => "the bucket no longer keeps it",
            DeletionCause::Replaced => "it was still being made when the next one was due",
        };
        outcome.done.push((Reason::BackupRemoved, format!("deleted {name}: {why}")));
        // Only now, since a backup that could not be deleted still needs its snapshots.
        if let Some(note) = retained.discard(ctx).await? {
            outcome.has_discarded = true;
            outcome.done.push((Reason::SnapshotsRetained, format!("{name}: {note}")));
        }
    }
    for name in observed.leftovers.delete(ctx, schedule).await? {
        outcome.done.push((Reason::BackupRemoved, format!("deleted VolumeSnapshotContent {name} with its data")));
    }
    Ok(())
}

/// The backup to create. It has no owner, so that it outlives its schedule. A later schedule with the same name manages
/// it.
fn backup(schedule: &MessageQueueBackupSchedule, plan: &SchedulePlan, name: &str) -> MessageQueueBackup {
    let verification = schedule.spec.verification.as_ref().filter(|_| plan.verify);
    let spec = MessageQueueBackupSpec {
        cluster: schedule.spec.cluster.clone(),
        template: schedule.spec.backup.clone(),
        verification: verification.map(|verification| verification.how.clone()),
    };
    let mut backup = MessageQueueBackup::new(name, spec);
    let mut labels = object_labels(&schedule.spec.cluster.name, "backup");
    labels.insert(SCHEDULE_LABEL.into(), schedule.name_any());
    backup.metadata.labels = Some(labels);
    let mut annotations = scheduled_annotations();
    annotations.extend(plan.since_verified.map(|count| (SINCE_VERIFIED_ANNOTATION.to_owned(), count.to_string())));
    backup.metadata.annotations = Some(annotations);
    backup
}
