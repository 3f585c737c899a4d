//! Writes the status of a backup schedule.
//!
//! This is step 6 of a reconcile.

use jiff::Timestamp;
use kube::{Resource, ResourceExt, runtime::events::EventType};

use super::{
    apply::ScheduleOutcome,
    observe::ObservedSchedule,
    plan::{self, SchedulePlan},
    verdicts,
};
use crate::{
    api::v1alpha1::{BackupPhase, ConditionType, MessageQueueBackupSchedule, MessageQueueBackupScheduleStatus, Reason},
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

/// Writes the verdicts on the backups, if they have changed. This precedes deletions, which destroy the evidence.
pub async fn record_verdicts(
    ctx: &Context,
    schedule: &mut MessageQueueBackupSchedule,
    observed: &ObservedSchedule,
    now: Timestamp,
) -> Result<(), Error> {
    let before = schedule.status.clone().unwrap_or_default();
    let mut after = before.clone();
    let verdicts = verdicts::judge(schedule, observed, &mut after);
    for new in merged(&before.conditions, verdicts, schedule.metadata.generation, now) {
        match after.conditions.iter_mut().find(|condition| condition.type_ == new.type_) {
            Some(condition) => *condition = new,
            None => after.conditions.push(new),
        }
    }
    if before != after {
        write_status(ctx, schedule, &after).await?;
        schedule.status = Some(after);
    }
    Ok(())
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
    status.kept = observed.backups.iter().filter(|backup| backup.phase == BackupPhase::Completed).count() as i32;
    status.active = plan::at_work(observed).next().cloned();
    let mut ready = ready(schedule, plan, outcome);
    if let Some(unreleased) = &plan.unreleased {
        ready.message = format!("{}; {unreleased}", ready.message);
    }
    let earlier = observed.backups.iter().filter(|backup| observed.is_of_earlier_cluster(backup)).count();
    if earlier > 0 {
        ready.message =
            format!("{}; retention skips {} of an earlier cluster", ready.message, counted(earlier, "backup"));
    }
    let waiting = observed.backups.iter().filter_map(|it| Some((it, it.verification.as_ref()?)));
    if let Some((backup, verification)) = waiting.filter(|(_, it)| it.is_waiting()).min_by_key(|(it, _)| it.completed) {
        let why = verification.message.as_deref().unwrap_or("waiting");
        ready.message = format!("{}; the verification of {} is {why}", ready.message, backup.name);
    }
    if let Some(left) = observed.leftovers.describe(schedule) {
        ready.message = format!("{}; {left}", ready.message);
    }
    if schedule.is_idle() && !MessageQueueBackupSchedule::IDLE_REASONS.contains(&ready.reason) {
        status.resumed_at = Some(now.to_string());
    }
    let mut verdicts = vec![(ConditionType::Ready, ready)];
    verdicts.extend(verdicts::judge(schedule, observed, &mut status));
    if let Some(problem) = plan.problem.as_ref().filter(|problem| problem.reason == Reason::InvalidSpec) {
        let stalled = ConditionState::new(ConditionStatus::True, problem.reason, problem.message.clone());
        verdicts.push((ConditionType::Stalled, stalled));
    }
    status.conditions = merged(&status.conditions, verdicts, schedule.metadata.generation, now);
    status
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
