//! Judges a schedule's last backup and its last verification: the conditions `BackupHealthy` and `BackupVerified`.
//!
//! A bad verdict outlives its backup, whoever deletes that. Only a later success ends it.

use jiff::Timestamp;

use super::{
    observe::{BackupFacts, ObservedSchedule},
    plan,
};
use crate::{
    api::v1alpha1::{
        BackupMention, BackupPhase, ConditionType, MessageQueueBackupSchedule, MessageQueueBackupScheduleStatus,
        Reason, VerificationResult, VerificationStatus,
    },
    formats::pluralize::counted,
    reconciler::conditions::{ConditionState, ConditionStatus},
};

/// Returns the conditions, and updates the backups that `status` mentions. Pure.
pub fn judge(
    schedule: &MessageQueueBackupSchedule,
    observed: &ObservedSchedule,
    status: &mut MessageQueueBackupScheduleStatus,
) -> Vec<(ConditionType, ConditionState)> {
    let before = status.clone();
    let mut healthy = health(observed, status);
    let subject = before.last_failed.as_ref().or(before.last_completed.as_ref());
    let is_gone = subject.is_some_and(|it| observed.backups.iter().all(|backup| backup.name != it.name));
    let newest = time(status.last_failed.as_ref().or(status.last_completed.as_ref()));
    if let Some(bad) = bad_verdict(&before, ConditionType::BackupHealthy).filter(|_| is_gone && time(subject) > newest)
    {
        (healthy, status.last_failed) = (bad, subject.cloned());
    }

    status.last_verified = plan::last_verified(observed).and_then(|backup| {
        let at = backup.verification.as_ref()?.ended_at.clone()?;
        Some(BackupMention { name: backup.name.clone(), at })
    });
    let mut verified = verified_condition(schedule, observed);
    let has_new_success = time(status.last_verified.as_ref()) > time(before.last_verified.as_ref());
    let is_good = verified.as_ref().is_some_and(|verdict| verdict.status != ConditionStatus::False);
    if is_good && !has_new_success && schedule.spec.verification.is_some() {
        verified = bad_verdict(&before, ConditionType::BackupVerified).or(verified);
    }
    let verified = verified.map(|verdict| (ConditionType::BackupVerified, verdict));
    [(ConditionType::BackupHealthy, healthy)].into_iter().chain(verified).collect()
}

fn time(mention: Option<&BackupMention>) -> Option<Timestamp> {
    mention?.at.parse().ok()
}

fn bad_verdict(status: &MessageQueueBackupScheduleStatus, type_: ConditionType) -> Option<ConditionState> {
    let condition = status.conditions.iter().find(|it| it.type_ == type_.to_string() && it.status == "False")?;
    let reason = serde_json::from_value(condition.reason.as_str().into()).ok()?;
    Some(ConditionState::new(ConditionStatus::False, reason, &condition.message))
}

/// The verdict on the last backup that exists.
fn health(observed: &ObservedSchedule, status: &mut MessageQueueBackupScheduleStatus) -> ConditionState {
    let ended = |phase| observed.backups.iter().filter(move |backup| backup.phase == phase);
    let newest = |phase| {
        let when = |backup: &BackupFacts| backup.completed.or(backup.created);
        let found = ended(phase).filter_map(|b| Some((when(b)?, b))).max_by_key(|(at, b)| (*at, b.name.clone()));
        found.map(|(at, backup)| (BackupMention { name: backup.name.clone(), at: at.to_string() }, at, backup))
    };
    let (completed, failed) = (newest(BackupPhase::Completed), newest(BackupPhase::Failed));
    let failed = failed.filter(|(_, at, _)| completed.as_ref().is_none_or(|(_, good, _)| at > good));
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
    health
}

/// The verdict if the last backup is damaged.
fn damaged(observed: &ObservedSchedule, last: &BackupMention, backup: &BackupFacts) -> ConditionState {
    let others = observed.backups.iter().filter(|b| b.phase == BackupPhase::Completed && !b.is_damaged());
    let good = others.filter_map(|b| Some((b.completed?, &b.name))).max();
    let good =
        good.map_or("there is no other".to_owned(), |(at, name)| format!("the previous backup is {name} of {at}"));
    let told = backup.verification.as_ref().and_then(|verification| verification.message.as_deref());
    let message = format!("{} is damaged: {}; {good}", last.name, told.unwrap_or("see its status"));
    ConditionState::new(ConditionStatus::False, Reason::BackupDamaged, message)
}

/// The verdict if the last backup lacks queues, as `allowPartial` permits. A person should repair these queues before
/// their last backup is deleted.
fn partial(observed: &ObservedSchedule, last: &BackupMention, backup: &BackupFacts) -> ConditionState {
    let good = observed.backups.iter().filter(|b| b.phase == BackupPhase::Completed && !b.is_damaged());
    let whole = good.filter(|b| b.left_out.is_empty()).filter_map(|b| Some((b.completed?, &b.name))).max();
    let whole = whole.map_or("no backup has them all".to_owned(), |(at, name)| {
        format!("the last backup with all queues is {name} of {at}")
    });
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
