//! Decides which backup of a schedule is due, and which old backups to delete.
//!
//! These are steps 2 and 3 of a reconcile. They do no I/O.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use kube::ResourceExt;

use super::{
    observe::{BackupFacts, ObservedSchedule},
    retention::{self, Candidate},
};
use crate::{
    api::v1alpha1::{
        BackupPhase, ConcurrencyPolicy, MessageQueueBackupSchedule, Reason, RetentionSpec, VerificationResult,
    },
    formats::cron_schedule::{CronSchedule, CronScheduleError},
    reconciler::blocked_reason::Blocker,
};

/// The longest time between two passes. If somebody changes the clock, a backup may be due earlier than expected.
const LONGEST: Duration = Duration::from_secs(300);
/// Time between passes while the cluster to back up does not exist.
pub(super) const SOON: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchedulePlan {
    /// Why no backup can be made.
    pub problem: Option<Blocker>,
    /// No backup is made, because a hibernated cluster does not change.
    pub is_hibernated: bool,
    /// No backup is made, because another cluster is or becomes the primary.
    pub stands_aside: Option<Blocker>,
    /// The backup to create. Its name follows from its time, so a repeated pass does not create a second one.
    pub create: Option<String>,
    /// Should the new backup be verified?
    pub verify: bool,
    /// The new backup's [`SINCE_VERIFIED_ANNOTATION`](crate::api::v1alpha1::SINCE_VERIFIED_ANNOTATION).
    pub since_verified: Option<u32>,
    /// The due time that this pass handles.
    pub acted_on: Option<Timestamp>,
    /// A due time that is skipped, because the named backup is still being made.
    pub left_out: Option<(Timestamp, String)>,
    pub remove: Vec<(String, DeletionCause)>,
    /// Says which backups stay only because the store cannot be told to release them.
    pub unreleased: Option<String>,
    pub next_due: Option<Timestamp>,
    pub next: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionCause {
    /// No rule of `retention` keeps it.
    Surplus,
    /// The backup failed or is damaged, and enough newer ones like it are kept.
    Failed,
    /// The backup is still being made, and the next one replaces it.
    Replaced,
    /// The store no longer keeps the backup, and has a newer one. An earlier pass may have released it.
    Released,
}

pub fn plan(
    schedule: &MessageQueueBackupSchedule,
    cron: Result<&CronSchedule, &CronScheduleError>,
    observed: &ObservedSchedule,
    now: Timestamp,
) -> SchedulePlan {
    let spec = &schedule.spec;
    let cron = match cron {
        Ok(cron) => cron,
        Err(error) => {
            let problem = Some(Blocker { reason: Reason::InvalidSpec, message: error.to_string() });
            return SchedulePlan { problem, next: LONGEST, ..SchedulePlan::default() };
        }
    };
    let next_due = cron.next(now);
    let mut plan = SchedulePlan { next_due, next: wait(next_due, now), ..SchedulePlan::default() };
    if spec.suspend {
        return SchedulePlan { next_due: None, next: LONGEST, ..plan };
    }
    (plan.remove, plan.unreleased) = releasable(surplus(schedule, cron, observed, now), observed);
    if next_due.is_none() {
        let message = format!("schedule: '{}' names a day that never comes", spec.schedule);
        plan.problem = Some(Blocker { reason: Reason::InvalidSpec, message });
    }
    if !observed.has_cluster {
        let message = format!("there is no MessageQueueCluster {} in this namespace: create it", spec.cluster.name);
        plan.problem = Some(Blocker { reason: Reason::ClusterMissing, message });
        plan.next = SOON;
        return plan;
    }
    if observed.is_hibernated {
        // No backup is made now. When the cluster runs again, one backup is made for the last due time that has passed.
        return SchedulePlan { is_hibernated: true, next_due: None, ..plan };
    }
    if observed.stands_aside.is_some() {
        return SchedulePlan { stands_aside: observed.stands_aside.clone(), next_due: None, ..plan };
    }
    let Some(due) = due(schedule, cron, now) else { return plan };
    plan.acted_on = Some(due);
    // An earlier pass may have created the backup without recording it in the status.
    let name = format!("{}-{}", schedule.name_any(), due.strftime("%Y%m%d%H%M%S"));
    let is_made = observed.backups.iter().any(|backup| backup.name == name);
    match (at_work(observed).find(|active| **active != name), spec.concurrency_policy) {
        (Some(active), ConcurrencyPolicy::Forbid) if !is_made => plan.left_out = Some((due, active.clone())),
        (active, policy) => {
            let replaced = active.filter(|_| policy == ConcurrencyPolicy::Replace);
            plan.remove.extend(replaced.map(|active| (active.clone(), DeletionCause::Replaced)));
            let since = since_verified(observed);
            let every = schedule.spec.verification.as_ref().map(|verification| verification.every.max(1) as u32);
            let is_owed = unverified(observed).is_some();
            plan.verify = every.is_some_and(|every| is_owed || since.is_none_or(|since| since >= every));
            plan.since_verified = since.filter(|_| !plan.verify);
            plan.create = Some(name);
        }
    }
    plan
}

/// Takes out the backups that a store keeps and that their cluster cannot release now, and says why. Without its
/// object, nobody would release such a backup later.
fn releasable(
    mut surplus: Vec<(String, DeletionCause)>,
    observed: &ObservedSchedule,
) -> (Vec<(String, DeletionCause)>, Option<String>) {
    let kept = observed.backups.iter().filter(|backup| backup.has_something);
    let hindered: BTreeMap<&String, &String> =
        kept.filter_map(|backup| Some((&backup.name, backup.in_archive.as_ref()?.hindrance.as_ref()?))).collect();
    let held: Vec<_> = surplus.extract_if(.., |(name, _)| hindered.contains_key(name)).collect();
    let message = held.first().map(|(name, _)| {
        let more = if held.len() > 1 { format!(" and {} more", held.len() - 1) } else { String::new() };
        format!("retention cannot release {name}{more} in the bucket: {}", hindered[name])
    });
    (surplus, message)
}

/// Counts the backups since the last one with a verification, including the new backup. None if no backup had a
/// verification. Each backup stores its count in an annotation, because older backups may be deleted.
fn since_verified(observed: &ObservedSchedule) -> Option<u32> {
    let good = observed.backups.iter().filter(|backup| backup.phase == BackupPhase::Completed);
    let mut newest_first: Vec<_> = good.collect();
    newest_first.sort_by_key(|backup| std::cmp::Reverse((backup.created, backup.name.as_str())));
    (1..).zip(newest_first).find_map(|(later, backup)| {
        let before = if backup.is_verified { Some(0) } else { backup.since_verified };
        Some(before?.saturating_add(later))
    })
}

/// The last backup that was to be verified, if its verification waits or could not be carried out. The next backup
/// is then verified too.
fn unverified(observed: &ObservedSchedule) -> Option<&BackupFacts> {
    let was_to_be = |backup: &&BackupFacts| backup.phase == BackupPhase::Completed && backup.is_verified;
    let last = observed.backups.iter().filter(was_to_be).max_by_key(|backup| (backup.created, &backup.name))?;
    last.verification.as_ref().is_some_and(|v| v.result == VerificationResult::Failed || v.is_waiting()).then_some(last)
}

pub fn last_verified(observed: &ObservedSchedule) -> Option<&BackupFacts> {
    observed
        .backups
        .iter()
        .filter(|backup| backup.is_verified_and_intact())
        .max_by_key(|backup| (backup.completed, &backup.name))
}

pub fn at_work(observed: &ObservedSchedule) -> impl Iterator<Item = &String> {
    observed.backups.iter().filter(|backup| !backup.phase.is_finished()).map(|backup| &backup.name)
}

/// The last due time, if it was not handled.
fn due(schedule: &MessageQueueBackupSchedule, cron: &CronSchedule, now: Timestamp) -> Option<Timestamp> {
    let created = schedule.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0);
    let status = schedule.status.clone().unwrap_or_default();
    let last = status.last_schedule_time.and_then(|at| at.parse::<Timestamp>().ok());
    match last {
        None if schedule.spec.immediate => Some(cron.due(created, now).unwrap_or(created)),
        last => cron.due(last.unwrap_or(created), now),
    }
}

/// Does the backup count as failed? Damaged and incomplete backups do, so that they do not displace good ones. But
/// without retention rules, every backup with any data is kept.
fn is_bad(schedule: &MessageQueueBackupSchedule, backup: &BackupFacts) -> bool {
    let is_kept = backup.has_something && schedule.spec.retention == RetentionSpec::default();
    !is_kept && (backup.phase == BackupPhase::Failed || backup.is_damaged())
}

/// Is the backup being verified, restored or released, or about to be?
fn is_in_use(backup: &BackupFacts) -> bool {
    // Verifications may be slower than the schedule. Those that wait must not pile backups up.
    let is_open =
        backup.verification.as_ref().is_none_or(|v| v.result == VerificationResult::Running && !v.is_waiting());
    let is_unreleased = backup.in_archive.as_ref().is_some_and(|it| it.is_unfinished);
    backup.is_needed || is_unreleased || (backup.phase == BackupPhase::Completed && backup.is_verified && is_open)
}

fn surplus(
    schedule: &MessageQueueBackupSchedule,
    cron: &CronSchedule,
    observed: &ObservedSchedule,
    now: Timestamp,
) -> Vec<(String, DeletionCause)> {
    let good = observed.backups.iter().filter(|b| b.phase == BackupPhase::Completed && !is_bad(schedule, b));
    let good: Vec<&BackupFacts> = good.filter(|backup| !observed.is_of_earlier_cluster(backup)).collect();
    let candidates = good.iter().copied();
    let candidates: Vec<Candidate<'_>> = candidates
        .filter_map(|b| {
            Some(Candidate {
                name: &b.name,
                at: b.completed?,
                left_out: &b.left_out,
                is_proven: b.is_verified_and_intact(),
            })
        })
        .collect();
    // A backup whose verification could not be carried out is kept until a later backup that is to be verified is
    // complete. Its presence says that a verification is still due.
    let is_owed = |name: &str| unverified(observed).is_some_and(|backup| backup.name == name);
    let in_use = |name: &str| is_owed(name) || good.iter().any(|backup| backup.name == name && is_in_use(backup));
    let (rules, day) = (&schedule.spec.retention, |at: Timestamp| cron.day(at));
    // A backup without a verdict displaces no verified one.
    let is = |name: &str, so: fn(&BackupFacts) -> bool| good.iter().any(|backup| backup.name == name && so(backup));
    let judged: Vec<Candidate<'_>> =
        candidates.iter().filter(|it| !is(it.name, BackupFacts::lacks_verdict)).copied().collect();
    let displaced = retention::surplus(rules, &judged, day, now);
    let surplus = retention::surplus(rules, &candidates, day, now).into_iter();
    let surplus = surplus
        .filter(|name| !in_use(name) && (displaced.contains(name) || !is(name, BackupFacts::is_verified_and_intact)));
    let surplus = surplus.map(|name| (name.to_owned(), DeletionCause::Surplus));
    let is_protected = |name: &str| observed.backups.iter().any(|backup| backup.name == name && backup.is_protected);
    surplus.chain(old_failures(schedule, observed, &good)).filter(|(name, _)| !is_protected(name)).collect()
}

/// Failed and damaged backups beyond `failedHistoryLimit`.
fn old_failures(
    schedule: &MessageQueueBackupSchedule,
    observed: &ObservedSchedule,
    good: &[&BackupFacts],
) -> Vec<(String, DeletionCause)> {
    let bad = observed.backups.iter().filter(|backup| is_bad(schedule, backup));
    let mut newest_first: Vec<_> = bad.filter(|backup| !observed.is_of_earlier_cluster(backup)).collect();
    newest_first.sort_by_key(|backup| (std::cmp::Reverse(backup.created), backup.name.as_str()));
    // The newest damaged backup of a cluster without a good one may be the last copy of its data, so it is kept.
    let mut has_copy = !good.is_empty();
    let kept = schedule.spec.failed_history_limit.max(0) as usize;
    let mut old = Vec::new();
    let is_released = |backup: &mut &BackupFacts| {
        let was_kept = backup.in_archive.is_some() && backup.completed.is_some() && !backup.has_something;
        was_kept && good.iter().any(|good| good.completed > backup.completed)
    };
    old.extend(newest_first.extract_if(.., is_released).map(|backup| (backup.name.clone(), DeletionCause::Released)));
    for (rank, backup) in newest_first.into_iter().enumerate() {
        let is_last_copy = backup.has_something && !has_copy;
        has_copy |= is_last_copy;
        if !is_last_copy && rank >= kept && !is_in_use(backup) {
            old.push((backup.name.clone(), DeletionCause::Failed));
        }
    }
    old
}

fn wait(next: Option<Timestamp>, now: Timestamp) -> Duration {
    let until = next.map_or(LONGEST, |next| next.duration_since(now).unsigned_abs());
    until.clamp(Duration::from_millis(100), LONGEST)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::v1alpha1::VerificationStatus;

    fn at(text: &str) -> Timestamp {
        format!("2026-11-{text}Z").parse().expect("a time")
    }

    fn schedule(change: Value, last: Option<&str>) -> MessageQueueBackupSchedule {
        let mut spec = json!({ "cluster": { "name": "demo" }, "schedule": "0 3 * * *" });
        let fields = change.as_object().cloned().unwrap_or_default();
        spec.as_object_mut().expect("an object").extend(fields);
        let last = last.map(|last| at(last).to_string());
        serde_json::from_value(json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackupSchedule", "spec": spec,
            "metadata": { "name": "nightly", "namespace": "shop", "creationTimestamp": "2026-11-20T12:00:00Z" },
            "status": { "lastScheduleTime": last },
        }))
        .expect("a schedule")
    }

    fn planned(schedule: &MessageQueueBackupSchedule, backups: Vec<BackupFacts>, now: &str) -> SchedulePlan {
        let cron = CronSchedule::of(&schedule.spec);
        let observed = ObservedSchedule { has_cluster: true, backups, ..ObservedSchedule::default() };
        plan(schedule, cron.as_ref(), &observed, at(now))
    }

    fn backup(name: &str, phase: BackupPhase, day: &str) -> BackupFacts {
        let (when, has_something) = (Some(at(day)), phase == BackupPhase::Completed);
        BackupFacts {
            name: name.into(),
            created: when,
            phase,
            has_something,
            completed: when,
            ..BackupFacts::default()
        }
    }

    #[test]
    fn one_backup_makes_up_for_all_missed_times() {
        let table = [
            // last, now, created backup
            (None, "21T02:59:59", None),
            (None, "21T03:00:00", Some("nightly-20261121030000")),
            (Some("21T03:00:00"), "21T18:00:00", None),
            (Some("21T03:00:00"), "24T18:00:00", Some("nightly-20261124030000")),
        ];
        for (last, now, made) in table {
            let plan = planned(&schedule(json!({}), last), Vec::new(), now);
            assert_eq!(plan.create.as_deref(), made, "{last:?} {now}");
        }
        assert_eq!(planned(&schedule(json!({}), None), Vec::new(), "20T13:00:00").next_due, Some(at("21T03:00:00")));
    }

    #[test]
    fn an_immediate_schedule_makes_its_first_backup_when_it_is_created() {
        let immediate = json!({ "immediate": true });
        let plan = planned(&schedule(immediate.clone(), None), Vec::new(), "20T12:00:01");
        assert_eq!((plan.create.as_deref(), plan.acted_on), (Some("nightly-20261120120000"), Some(at("20T12:00:00"))));
        assert_eq!(planned(&schedule(immediate, Some("20T12:00:00")), Vec::new(), "20T12:00:01").create, None);
    }

    #[test]
    fn the_concurrency_policy_applies_to_overlapping_backups() {
        let at_work = || vec![backup("nightly-1", BackupPhase::Cutting, "21T03:00:00")];
        let forbid = planned(&schedule(json!({}), Some("21T03:00:00")), at_work(), "22T03:00:01");
        assert_eq!((forbid.create, forbid.remove), (None, Vec::new()));
        assert_eq!(forbid.left_out, Some((at("22T03:00:00"), "nightly-1".into())));
        assert_eq!(forbid.acted_on, Some(at("22T03:00:00")), "it does not come again when the other is done");
        let replace = json!({ "concurrencyPolicy": "Replace" });
        let replace = planned(&schedule(replace, Some("21T03:00:00")), at_work(), "22T03:00:01");
        assert_eq!(replace.remove, [("nightly-1".to_owned(), DeletionCause::Replaced)]);
        assert_eq!(replace.create.as_deref(), Some("nightly-20261122030000"));
    }

    #[test]
    fn a_repeated_pass_does_not_replace_the_backup_it_just_made() {
        for policy in ["Forbid", "Replace"] {
            let schedule = schedule(json!({ "concurrencyPolicy": policy }), Some("21T03:00:00"));
            let made = backup("nightly-20261122030000", BackupPhase::Pending, "22T03:00:00");
            let older = backup("nightly-20261121030000", BackupPhase::Cutting, "21T03:00:00");
            let again = planned(&schedule, vec![made.clone()], "22T03:00:01");
            assert_eq!((again.remove, again.left_out), (Vec::new(), None), "{policy}");
            assert_eq!(again.acted_on, Some(at("22T03:00:00")), "{policy}");
            // The earlier pass has created the new backup, but has failed to delete the older one.
            let again = planned(&schedule, vec![older, made], "22T03:00:01");
            let removed: Vec<&str> = again.remove.iter().map(|(name, _)| name.as_str()).collect();
            let expected: &[&str] = if policy == "Replace" { &["nightly-20261121030000"] } else { &[] };
            assert_eq!((removed.as_slice(), again.left_out), (expected, None), "{policy}");
        }
    }

    #[test]
    fn surplus_and_old_failed_backups_are_removed() {
        let backups = vec![
            backup("a", BackupPhase::Completed, "18T03:00:00"),
            backup("b", BackupPhase::Failed, "19T03:00:00"),
            backup("c", BackupPhase::Completed, "20T03:00:00"),
            backup("d", BackupPhase::Failed, "21T03:00:00"),
            backup("e", BackupPhase::Pending, "22T03:00:00"),
        ];
        let rules = json!({ "retention": { "count": 1 }, "failedHistoryLimit": 1 });
        let plan = planned(&schedule(rules.clone(), Some("22T03:00:00")), backups.clone(), "22T12:00:00");
        assert_eq!(plan.remove, [("a".to_owned(), DeletionCause::Surplus), ("b".to_owned(), DeletionCause::Failed)]);
        let mut suspended = rules;
        suspended["suspend"] = json!(true);
        let plan = planned(&schedule(suspended, Some("21T03:00:00")), backups, "24T12:00:00");
        assert_eq!((plan.create, plan.remove, plan.next_due), (None, Vec::new(), None));
    }

    fn proven(name: &str, day: &str, result: VerificationResult) -> BackupFacts {
        let verification = Some(VerificationStatus { result, cluster: "v".into(), ..VerificationStatus::default() });
        BackupFacts { is_verified: true, verification, ..backup(name, BackupPhase::Completed, day) }
    }

    #[test]
    fn every_nth_backup_is_verified() {
        let every = |n: i32| schedule(json!({ "verification": { "every": n } }), Some("21T03:00:00"));
        let plain = |name, day| backup(name, BackupPhase::Completed, day);
        let verified = || proven("a", "19T03:00:00", VerificationResult::Verified);
        let table = [
            (every(1), vec![verified()], true),
            (every(3), vec![], true),
            (every(3), vec![verified(), plain("b", "20T03:00:00")], false),
            (every(3), vec![verified(), plain("b", "20T03:00:00"), plain("c", "21T03:00:00")], true),
            (
                every(3),
                vec![verified(), plain("b", "20T03:00:00"), backup("c", BackupPhase::Failed, "21T03:00:00")],
                false,
            ),
            (schedule(json!({}), Some("21T03:00:00")), vec![], false),
        ];
        for (row, (schedule, backups, expected)) in table.into_iter().enumerate() {
            assert_eq!(planned(&schedule, backups, "22T03:00:01").verify, expected, "row {row}");
        }
    }

    #[test]
    fn a_failed_verification_is_repeated_with_the_next_backup() {
        let rules = json!({ "verification": { "every": 7 }, "retention": { "count": 1 } });
        let schedule = schedule(rules, Some("21T03:00:00"));
        let later = || BackupFacts { since_verified: Some(1), ..backup("b", BackupPhase::Completed, "20T03:00:00") };
        let table = [
            (VerificationResult::Failed, true),
            (VerificationResult::Verified, false),
            (VerificationResult::Damaged, false),
        ];
        for (result, verify) in table {
            // The first backup was still being verified when the next one was made.
            let plan = planned(&schedule, vec![proven("a", "19T03:00:00", result), later()], "22T03:00:01");
            assert_eq!((plan.verify, plan.remove), (verify, Vec::new()), "{result:?}");
        }
        let made_up = vec![
            proven("a", "19T03:00:00", VerificationResult::Failed),
            proven("b", "20T03:00:00", VerificationResult::Verified),
        ];
        assert!(!planned(&schedule, made_up, "22T03:00:01").verify);
    }

    #[test]
    fn the_last_verified_backup_is_never_removed() {
        let backups = vec![
            proven("a", "17T03:00:00", VerificationResult::Verified),
            proven("b", "18T03:00:00", VerificationResult::Verified),
            proven("c", "19T03:00:00", VerificationResult::Damaged),
            proven("d", "20T03:00:00", VerificationResult::Running),
            backup("e", BackupPhase::Completed, "21T03:00:00"),
            backup("f", BackupPhase::Completed, "22T03:00:00"),
        ];
        let plan =
            planned(&schedule(json!({ "retention": { "count": 1 } }), Some("22T03:00:00")), backups, "22T12:00:00");
        let removed: Vec<&str> = plan.remove.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(removed, ["e", "a"]);
    }

    #[test]
    fn a_damaged_backup_outlives_retention_only_if_no_good_one_is_left() {
        use VerificationResult::Damaged;
        let damaged = |name, day| proven(name, day, Damaged);
        let plain = |name, day| backup(name, BackupPhase::Completed, day);
        // A backup that has lost some of its snapshots.
        let in_part = |name, day| BackupFacts { has_something: true, ..backup(name, BackupPhase::Failed, day) };
        let of_another = |backup: BackupFacts| BackupFacts { cluster_id: "lost".into(), ..backup };
        let count = json!({ "retention": { "count": 1 }, "failedHistoryLimit": 0 });
        let table: [(&Value, Vec<BackupFacts>, &[&str]); 8] = [
            (&count, vec![plain("a", "18T03:00:00"), damaged("b", "19T03:00:00")], &["b"]),
            (&count, vec![damaged("a", "18T03:00:00"), damaged("b", "19T03:00:00")], &["a"]),
            (&count, vec![of_another(damaged("a", "18T03:00:00")), plain("b", "19T03:00:00")], &[]),
            (&count, vec![of_another(plain("a", "18T03:00:00")), plain("b", "19T03:00:00")], &[]),
            (&json!({ "failedHistoryLimit": 0 }), vec![damaged("a", "18T03:00:00"), plain("b", "19T03:00:00")], &[]),
            (&json!({ "failedHistoryLimit": 0 }), vec![in_part("a", "18T03:00:00"), plain("b", "19T03:00:00")], &[]),
            (&count, vec![in_part("a", "18T03:00:00"), plain("b", "19T03:00:00")], &["a"]),
            (&count, vec![in_part("a", "18T03:00:00"), backup("b", BackupPhase::Failed, "19T03:00:00")], &["b"]),
        ];
        for (row, (rules, backups, expected)) in table.into_iter().enumerate() {
            let plan = planned(&schedule(rules.clone(), Some("22T03:00:00")), backups, "22T12:00:00");
            let removed: Vec<&str> = plan.remove.iter().map(|(name, _)| name.as_str()).collect();
            assert_eq!(removed, expected, "row {row}");
        }
    }

    #[test]
    fn a_schedule_without_its_cluster_makes_no_backup() {
        let schedule = schedule(json!({}), None);
        let cron = CronSchedule::of(&schedule.spec);
        let plan = plan(&schedule, cron.as_ref(), &ObservedSchedule::default(), at("21T04:00:00"));
        assert_eq!((plan.create, plan.acted_on), (None, None));
        assert_eq!(plan.problem.map(|problem| problem.reason), Some(Reason::ClusterMissing));
    }
}
