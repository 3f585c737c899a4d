//! Computes the status conditions that summarise a cluster's scheduled backups.
//!
//! These conditions are omitted if the cluster has no backup schedule.

use super::super::super::observe::scheduled_backup_health::ScheduleFacts;
use crate::{
    api::v1alpha1::{BackupMention, Reason},
    reconciler::conditions::{ConditionState, ConditionStatus},
};

/// Does every active schedule have a good backup from its last due time?
pub fn healthy(schedules: &[ScheduleFacts]) -> Option<ConditionState> {
    let working: Vec<&ScheduleFacts> = schedules.iter().filter(|schedule| !schedule.suspended).collect();
    if working.is_empty() {
        let all = names(schedules)?;
        return Some(ConditionState::new(
            ConditionStatus::Unknown,
            Reason::Suspended,
            format!("no backup is made: {all} suspended"),
        ));
    }
    together(working.into_iter().map(health).collect())
}

/// Was the last verified backup of each schedule good? Suspended schedules count too, because their backups still
/// exist.
pub fn verified(schedules: &[ScheduleFacts]) -> Option<ConditionState> {
    together(schedules.iter().filter_map(verification).collect())
}

fn names(schedules: &[ScheduleFacts]) -> Option<String> {
    let names: Vec<&str> = schedules.iter().map(|schedule| schedule.name.as_str()).collect();
    match names.as_slice() {
        [] => None,
        [one] => Some(format!("{one} is")),
        all => Some(format!("{} are", all.join(", "))),
    }
}

/// The worst verdict, with the messages of all equally bad ones.
fn together(verdicts: Vec<ConditionState>) -> Option<ConditionState> {
    let badness = |verdict: &ConditionState| match verdict.status {
        ConditionStatus::False => 2,
        ConditionStatus::Unknown => 1,
        ConditionStatus::True => 0,
    };
    let worst = verdicts.iter().map(badness).max()?;
    let mut worst = verdicts.into_iter().filter(|verdict| badness(verdict) == worst);
    let first = worst.next()?;
    Some(worst.fold(first, |all, next| ConditionState { message: format!("{}; {}", all.message, next.message), ..all }))
}

fn health(schedule: &ScheduleFacts) -> ConditionState {
    let ScheduleFacts { name, namespace, last_completed, overdue, healthy, verified, .. } = schedule;
    let said = healthy.as_ref().map(|c| (c.status.as_str(), c.message.as_str()));
    let says = |reason: Reason| healthy.as_ref().is_some_and(|c| c.reason == reason.to_string());
    // The last backup was completed, but has a defect.
    let flaw = [Reason::BackupPartial, Reason::BackupDamaged].into_iter().find(|reason| says(*reason));
    // If a later backup has failed, `BackupHealthy` reports only that failure. `BackupVerified` then still names the
    // damaged backup.
    let is_damaged = |last: &BackupMention| {
        let proven = verified.as_ref().filter(|c| c.reason == Reason::BackupDamaged.to_string());
        proven.is_some_and(|c| c.message.starts_with(&format!("{}: ", last.name)))
    };
    // The backup with the defect may have been deleted.
    let has_flaw = |last: &BackupMention| said.is_some_and(|(_, it)| it.starts_with(&format!("{} ", last.name)));
    let last = match last_completed {
        Some(last) if (flaw == Some(Reason::BackupDamaged) && has_flaw(last)) || is_damaged(last) => {
            format!("{} of {} is damaged", last.name, last.at)
        }
        Some(last) => format!("the last good backup is {} of {}", last.name, last.at),
        None => "there is no good backup yet".into(),
    };
    match (said, overdue) {
        (Some(("False", message)), _) if flaw.is_none() => {
            ConditionState::new(ConditionStatus::False, Reason::BackupFailed, format!("{name}: {message}; {last}"))
        }
        (_, Some(due)) if flaw.is_none() || last_completed.as_ref().is_some_and(has_flaw) => {
            let message = format!(
                "{name}: the backup that was due at {due} is missing; {last}: see kubectl get mqb -n {namespace}"
            );
            ConditionState::new(ConditionStatus::False, Reason::BackupOverdue, message)
        }
        // The message says what is wrong with the last backup.
        (Some(("False", message)), _) => ConditionState::new(
            ConditionStatus::False,
            flaw.unwrap_or(Reason::BackupFailed),
            format!("{name}: {message}"),
        ),
        (Some(("True", _)), None) => {
            ConditionState::new(ConditionStatus::True, Reason::BackupCompleted, format!("{name}: {last}"))
        }
        _ => ConditionState::new(ConditionStatus::Unknown, Reason::Pending, format!("{name}: {last}")),
    }
}

fn verification(schedule: &ScheduleFacts) -> Option<ConditionState> {
    let said = schedule.verified.as_ref()?;
    let (status, reason) = match said.status.as_str() {
        "True" => (ConditionStatus::True, Reason::Verified),
        "False" if said.reason == Reason::BackupDamaged.to_string() => (ConditionStatus::False, Reason::BackupDamaged),
        "False" => (ConditionStatus::False, Reason::VerificationFailed),
        _ => (ConditionStatus::Unknown, Reason::Pending),
    };
    Some(ConditionState::new(status, reason, format!("{}: {}", schedule.name, said.message)))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;

    fn said(status: &str, reason: &str) -> Option<k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition> {
        let condition = json!({
            "type": "x", "status": status, "reason": reason, "message": "so it is",
            "lastTransitionTime": "2026-11-23T03:00:00Z",
        });
        Some(serde_json::from_value(condition).expect("a condition"))
    }

    fn schedule(name: &str) -> ScheduleFacts {
        let last_completed = Some(BackupMention { name: format!("{name}-1"), at: "2026-11-23T03:01:00Z".into() });
        ScheduleFacts {
            name: name.into(),
            last_completed,
            healthy: said("True", "BackupCompleted"),
            ..ScheduleFacts::default()
        }
    }

    #[test]
    fn the_worst_active_schedule_decides_the_backup_condition() {
        let late = || ScheduleFacts { overdue: Some(Timestamp::UNIX_EPOCH), ..schedule("late") };
        let failed = || ScheduleFacts { healthy: said("False", "BackupFailed"), ..schedule("failed") };
        let new = || ScheduleFacts { healthy: said("Unknown", "Pending"), last_completed: None, ..schedule("new") };
        let partial = || ScheduleFacts { healthy: said("False", "BackupPartial"), ..schedule("partial") };
        let off = || ScheduleFacts { suspended: true, ..late() };
        let table = [
            (vec![], None),
            (
                vec![schedule("a"), schedule("b")],
                Some((ConditionStatus::True, Reason::BackupCompleted, "b: the last good")),
            ),
            (
                vec![schedule("a"), new()],
                Some((ConditionStatus::Unknown, Reason::Pending, "new: there is no good backup yet")),
            ),
            (
                vec![schedule("a"), late(), new()],
                Some((ConditionStatus::False, Reason::BackupOverdue, "late: the backup that was due")),
            ),
            (vec![failed(), schedule("a")], Some((ConditionStatus::False, Reason::BackupFailed, "failed-1 of 2026"))),
            (vec![schedule("a"), off()], Some((ConditionStatus::True, Reason::BackupCompleted, "a: the last good"))),
            (
                vec![partial(), schedule("a")],
                Some((ConditionStatus::False, Reason::BackupPartial, "partial: so it is")),
            ),
            (vec![off()], Some((ConditionStatus::Unknown, Reason::Suspended, "late is suspended"))),
        ];
        for (row, (schedules, expected)) in table.into_iter().enumerate() {
            let found = healthy(&schedules);
            assert_eq!(found.as_ref().map(|v| (v.status, v.reason)), expected.map(|(s, r, _)| (s, r)), "row {row}");
            let message = found.map(|v| v.message).unwrap_or_default();
            assert!(message.contains(expected.map_or("", |(.., words)| words)), "row {row}: {message}");
        }
    }

    #[test]
    fn a_damaged_backup_is_not_reported_as_the_last_good_one() {
        let mut damaged = ScheduleFacts {
            healthy: said("False", "BackupFailed"),
            verified: said("False", "BackupDamaged"),
            ..schedule("daily")
        };
        let told = |schedule: &ScheduleFacts| healthy(std::slice::from_ref(schedule)).expect("a verdict").message;
        assert!(told(&damaged).ends_with("the last good backup is daily-1 of 2026-11-23T03:01:00Z"), "another one is");
        if let Some(verified) = &mut damaged.verified {
            verified.message = "daily-1: a byte has changed".into();
        }
        assert!(told(&damaged).ends_with("daily-1 of 2026-11-23T03:01:00Z is damaged"), "{}", told(&damaged));
    }

    #[test]
    fn a_damaged_backup_of_one_schedule_shows_in_the_cluster_status() {
        let proven =
            |name: &str, status: &str, reason: &str| ScheduleFacts { verified: said(status, reason), ..schedule(name) };
        assert_eq!(verified(&[schedule("a")]), None, "nothing is to be proven");
        let good = verified(&[schedule("a"), proven("b", "True", "Verified")]).expect("a verdict");
        assert_eq!((good.status, good.reason), (ConditionStatus::True, Reason::Verified));
        let bad = [proven("b", "True", "Verified"), proven("c", "False", "BackupDamaged")];
        let bad = verified(&bad).expect("a verdict");
        assert_eq!(
            (bad.status, bad.reason, bad.message.as_str()),
            (ConditionStatus::False, Reason::BackupDamaged, "c: so it is")
        );
    }
}
