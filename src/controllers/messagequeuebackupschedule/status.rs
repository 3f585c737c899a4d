//! Writes the status of a backup schedule.
//!
//! This is step 6 of a reconcile.

use jiff::Timestamp;
use kube::{Resource, ResourceExt, runtime::events::EventType};

use super::{
    apply::ScheduleOutcome,
    observe::{BackupFacts, ObservedSchedule},
    plan::{self, SchedulePlan},
};
use crate::{
    api::v1alpha1::{
        BackupMention, BackupPhase, ConditionType, MessageQueueBackupSchedule, MessageQueueBackupScheduleStatus,
        Reason, VerificationResult, VerificationStatus,
    },
    formats::pluralize::counted,
    reconciler::{
        Context, Error,
        conditions::{ConditionState, ConditionStatus, merged},
        status::{publish_event, write_status},
    },
};

/// Writes the status if it changed.
pub async fn report(
    ctx: &Context,
    schedule: &MessageQueueBackupSchedule,
    observed: &ObservedSchedule,
    plan: &SchedulePlan,
    outcome: &ScheduleOutcome,
    now: Timestamp,
) -> Result<(), Error> {
    let reference = schedule.object_ref(&());
    for (reason, message) in &outcome.done {
        let type_ = if *reason == Reason::BackupLeftOut { EventType::Warning } else { EventType::Normal };
        publish_event(ctx, &reference, type_, *reason, message).await;
    }
    let before = schedule.status.clone().unwrap_or_default();
    let after = next(schedule, observed, plan, outcome, now);
    if before == after {
        return Ok(());
    }
    write_status(ctx, schedule, &after).await
}

/// The next status. Pure.
pub fn next(
    schedule: &MessageQueueBackupSchedule,
    observed: &ObservedSchedule,
    plan: &SchedulePlan,
    outcome: &ScheduleOutcome,
    now: Timestamp,
) -> MessageQueueBackupScheduleStatus {
    let mut status = schedule.status.clone().unwrap_or_default();
    status.observed_generation = schedule.metadata.generation;
    if let (true, Some(time)) = (outcome.acted, plan.acted_on) {
        status.last_schedule_time = Some(time.to_string());
    }
    status.next_schedule_time = plan.next_due.map(|time| time.to_string());
    let ended = |phase| observed.backups.iter().filter(move |backup| backup.phase == phase);
    let newest = |phase| {
        let when = |backup: &super::observe::BackupFacts| backup.completed.or(backup.created);
        let found = ended(phase).filter_map(|b| Some((when(b)?, b))).max_by_key(|(at, b)| (*at, b.name.clone()));
        found.map(|(at, backup)| (BackupMention { name: backup.name.clone(), at: at.to_string() }, at, backup))
    };
    let (completed, failed) = (newest(BackupPhase::Completed), newest(BackupPhase::Failed));
    let failed = failed.filter(|(_, at, _)| completed.as_ref().is_none_or(|(_, good, _)| at > good));
    status.kept = ended(BackupPhase::Completed).count() as i32;
    status.active = plan::at_work(observed).next().cloned();
    let health = match (&completed, &failed) {
        (_, Some((last, _, backup))) => ConditionState::new(
            ConditionStatus::False,
            Reason::BackupFailed,
            format!("{} failed: {}", last.name, backup.message),
        ),
        (Some((last, _, backup)), None) if backup.is_damaged() => damaged(observed, last, backup),
        (Some((last, _, backup)), None) if !backup.left_out.is_empty() => partial(observed, last, backup),
        (Some((last, ..)), None) => ConditionState::new(
            ConditionStatus::True,
            Reason::BackupCompleted,
            format!("{} completed at {}", last.name, last.at),
        ),
        (None, None) => ConditionState::new(ConditionStatus::Unknown, Reason::Pending, "no backup has ended yet"),
    };
    status.last_completed = completed.map(|(mention, ..)| mention);
    status.last_failed = failed.map(|(mention, ..)| mention);
    let mut ready = ready(schedule, plan, outcome);
    if let Some(unreleased) = &plan.unreleased {
        ready.message = format!("{}; {unreleased}", ready.message);
    }
    let earlier = observed.backups.iter().filter(|backup| observed.is_of_earlier_cluster(backup)).count();
    if earlier > 0 {
        ready.message =
            format!("{}; retention skips {} of an earlier cluster", ready.message, counted(earlier, "backup"));
    }
    if schedule.is_idle() && !MessageQueueBackupSchedule::IDLE_REASONS.contains(&ready.reason) {
        status.resumed_at = Some(now.to_string());
    }
    let mut verdicts = vec![(ConditionType::Ready, ready), (ConditionType::BackupHealthy, health)];
    let verified = plan::last_verified(observed);
    status.last_verified = verified.and_then(|backup| {
        let at = backup.verification.as_ref()?.ended_at.clone()?;
        Some(BackupMention { name: backup.name.clone(), at })
    });
    verdicts.extend(verified_condition(schedule, observed).map(|verdict| (ConditionType::BackupVerified, verdict)));
    if let Some(problem) = plan.problem.as_ref().filter(|problem| problem.reason == Reason::InvalidSpec) {
        let stalled = ConditionState::new(ConditionStatus::True, problem.reason, problem.message.clone());
        verdicts.push((ConditionType::Stalled, stalled));
    }
    status.conditions = merged(&status.conditions, verdicts, schedule.metadata.generation, now);
    status
}

/// The verdict if the last backup is damaged.
fn damaged(observed: &ObservedSchedule, last: &BackupMention, backup: &BackupFacts) -> ConditionState {
    let others = observed.backups.iter().filter(|b| b.phase == BackupPhase::Completed && !b.is_damaged());
    let good = others.filter_map(|b| Some((b.completed?, &b.name))).max();
    let good = good.map_or("there is no other".to_owned(), |(at, name)| format!("the one before is {name} of {at}"));
    let told = backup.verification.as_ref().and_then(|verification| verification.message.as_deref());
    let message = format!("{} is damaged: {}; {good}", last.name, told.unwrap_or("see its status"));
    ConditionState::new(ConditionStatus::False, Reason::BackupDamaged, message)
}

/// The verdict if the last backup lacks queues, as `allowPartial` permits. A person should repair these queues before
/// their last backup is deleted.
fn partial(observed: &ObservedSchedule, last: &BackupMention, backup: &BackupFacts) -> ConditionState {
    let good = observed.backups.iter().filter(|b| b.phase == BackupPhase::Completed && !b.is_damaged());
    let whole = good.filter(|b| b.left_out.is_empty()).filter_map(|b| Some((b.completed?, &b.name))).max();
    let whole =
        whole.map_or("no backup has them all".to_owned(), |(at, name)| format!("the last with all is {name} of {at}"));
    let message = format!("{} lacks queues that had no quorum: {}; {whole}", last.name, backup.left_out);
    ConditionState::new(ConditionStatus::False, Reason::BackupPartial, message)
}

/// The verdict on the last verification; None if none is asked for.
fn verified_condition(schedule: &MessageQueueBackupSchedule, observed: &ObservedSchedule) -> Option<ConditionState> {
    let there = observed.backups.iter().filter(|backup| backup.phase == BackupPhase::Completed);
    let verified = there.filter_map(|backup| Some((backup, backup.verification.as_ref()?)));
    let ended = verified.filter(|(_, verification)| verification.result != VerificationResult::Running);
    let last = ended.max_by_key(|(backup, verification)| (&verification.ended_at, &backup.name));
    let Some((backup, VerificationStatus { result, message, messages, seconds, .. })) = last else {
        let none = ConditionState::new(ConditionStatus::Unknown, Reason::Pending, "no backup has been verified yet");
        return schedule.spec.verification.is_some().then_some(none);
    };
    let name = &backup.name;
    let told = message.clone().unwrap_or_default();
    Some(match result {
        VerificationResult::Verified => {
            let (messages, seconds) = (messages.unwrap_or_default(), seconds.unwrap_or_default());
            let mut message = format!(
                "{name} is verified: a test restore took {seconds} s, and every queue has the contents of the backup ({})",
                counted(messages, "message")
            );
            if !backup.left_out.is_empty() {
                message.push_str(&format!("; not in the backup: {}", backup.left_out));
            }
            ConditionState::new(ConditionStatus::True, Reason::Verified, message)
        }
        VerificationResult::Damaged => {
            ConditionState::new(ConditionStatus::False, Reason::BackupDamaged, format!("{name}: {told}"))
        }
        _ => ConditionState::new(ConditionStatus::False, Reason::VerificationFailed, format!("{name}: {told}")),
    })
}

fn ready(schedule: &MessageQueueBackupSchedule, plan: &SchedulePlan, outcome: &ScheduleOutcome) -> ConditionState {
    if let Some(problem) = &plan.problem {
        return ConditionState::new(ConditionStatus::False, problem.reason, problem.message.clone());
    }
    if let Some(failure) = &outcome.failure {
        return ConditionState::new(ConditionStatus::False, Reason::ApplyFailed, failure.to_string());
    }
    if schedule.spec.suspend {
        return ConditionState::new(
            ConditionStatus::True,
            Reason::Suspended,
            "suspend is true: no backup is created or deleted",
        );
    }
    if plan.is_hibernated {
        let message = format!(
            "{} is hibernated: no backup is created; one that is due meanwhile is made when the cluster runs again",
            schedule.spec.cluster.name
        );
        return ConditionState::new(ConditionStatus::True, Reason::Hibernated, message);
    }
    if let Some(why) = &plan.stands_aside {
        return ConditionState::new(
            ConditionStatus::True,
            why.reason,
            format!("no backup is created, since {}", why.message),
        );
    }
    let next = plan.next_due.map_or_else(|| "never".into(), |time| time.to_string());
    ConditionState::new(
        ConditionStatus::True,
        Reason::Scheduled,
        format!("{}: the next backup is due at {next}", schedule.name_any()),
    )
}
