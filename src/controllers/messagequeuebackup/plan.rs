//! Decides the next step of a backup. Does no I/O.
//!
//! These are steps 2 and 3 of a reconcile.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;

use super::{
    backup_to_archive,
    observe::{BackedUpFacts, ObservedBackup, SnapshotFacts},
    snapshot_errors::is_of_storage,
};
use crate::{
    api::v1alpha1::{BackupPhase, HoldUntil, MessageQueueBackup, MessageQueueBackupStatus, Reason, SnapshotStatus},
    reconciler::{blocked_reason::Blocker, elapsed},
};

/// Time between passes while brokers hold files. Short, so that they release the files soon after the last snapshot was
/// taken.
const HOLDING: Duration = Duration::from_millis(200);
/// Time between passes while no broker holds files.
pub(super) const SOON: Duration = Duration::from_secs(2);
/// How long a backup waits for a missing object, such as its cluster, before it fails. One Git commit may create both,
/// the backup first.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// A hold expires after this time unless a pass renews it.
pub const HOLD: Duration = Duration::from_secs(60);
/// Brokers count holds in whole seconds, and refuse 0.
const SHORTEST_HOLD: Duration = Duration::from_secs(1);
/// The pause after the first failed attempt, in which a problem of brokers or storage can end.
const INITIAL_BACKOFF: Duration = Duration::from_secs(60);
/// Each pause is longer than the previous one by this factor. A lost member may then be back before the third attempt.
const GROWTH: u32 = 10;
/// An attempt fails if the storage has reported errors for this long without taking the snapshot. A single error is no
/// reason to give up: by default, the csi-snapshotter reports one every 60 s while a slow snapshot is being taken. The
/// default of `errorTimeoutSeconds` is not longer because held files take disk space.
const CUT_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupPlan {
    pub step: BackupStep,
    pub next: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupStep {
    /// The next attempt cannot begin yet. The blocker says why.
    Wait(Blocker),
    /// Record a new attempt and the members that will be asked to hold files.
    Begin {
        attempt: i32,
        asked: Vec<String>,
    },
    /// Take the barrier. The first hold lasts until the backup's deadline: it cannot be renewed before the manifest is
    /// complete, and nobody knows how long that takes.
    TakeBarrier {
        hold: Duration,
    },
    /// Renew the holds, then request the missing snapshots.
    Cut {
        create: Vec<SnapshotStatus>,
    },
    /// Every snapshot is taken. Renew each hold once more, which proves that the files were held all the time.
    Prove,
    Release,
    /// With `method: Archive`: ask the brokers to make the backup, or how far it is.
    Keep,
    Await(Blocker),
    Complete,
    /// The attempt failed: clean up. The next attempt begins at `again`, if any.
    Abandon {
        why: Blocker,
        again: Option<Timestamp>,
    },
}

pub fn plan(backup: &MessageQueueBackup, observed: &ObservedBackup, now: Timestamp) -> BackupPlan {
    let mut status = backup.status_or_default();
    observed.record_snapshots(&mut status.snapshots, now);
    let left = time_left(backup, now);
    if let (BackupPhase::Archiving, Some(writer)) = (status.phase, &observed.writer) {
        return BackupPlan { step: backup_to_archive::step(backup, writer, now), next: SOON };
    }
    let (step, next) = match status.phase {
        BackupPhase::Pending => pending(backup, &status, observed, now),
        // After the deadline, the backup still completes if all its snapshots are ready to use. Otherwise it fails.
        BackupPhase::Finishing => match finishing(backup, &status, observed, now) {
            (BackupStep::Await(_), next) if left.is_zero() => {
                (BackupStep::Abandon { why: too_late(backup, &status), again: None }, next)
            }
            other => other,
        },
        _ if left.is_zero() => (BackupStep::Abandon { why: too_late(backup, &status), again: None }, SOON),
        BackupPhase::Archiving => (BackupStep::Keep, SOON),
        BackupPhase::Barrier => (BackupStep::TakeBarrier { hold: left.max(SHORTEST_HOLD) }, HOLDING),
        BackupPhase::Cutting => cutting(backup, &status, observed, now),
        BackupPhase::Completed | BackupPhase::Failed => (BackupStep::Complete, SOON),
    };
    BackupPlan { step, next }
}

/// The time until the deadline.
pub fn time_left(backup: &MessageQueueBackup, now: Timestamp) -> Duration {
    backup.spec.template.deadline().saturating_sub(elapsed(backup.started_at(now), now))
}

/// The step after a failed attempt. `spec.retries` and the deadline limit the number of attempts.
pub fn abandon(backup: &MessageQueueBackup, why: Blocker, now: Timestamp) -> BackupStep {
    BackupStep::Abandon { why, again: next_try(backup, now) }
}

/// When the next attempt begins: after the usual pause, or earlier if the time until the deadline is short.
fn next_try(backup: &MessageQueueBackup, now: Timestamp) -> Option<Timestamp> {
    let failed = u32::try_from(backup.status_or_default().attempt.max(1)).ok()?;
    let tries = u32::try_from(backup.spec.template.retries + 1).ok()?.checked_sub(failed)?;
    let left = time_left(backup, now);
    if tries == 0 || left.is_zero() {
        return None;
    }
    let pause = INITIAL_BACKOFF.saturating_mul(GROWTH.saturating_pow(failed - 1));
    now.checked_add(pause.min(left / (tries + 1))).ok()
}

fn pending(
    backup: &MessageQueueBackup,
    status: &MessageQueueBackupStatus,
    observed: &ObservedBackup,
    now: Timestamp,
) -> (BackupStep, Duration) {
    if let Some(at) = backup.next_attempt_at(now) {
        let why = status.failures.first().map(String::as_str).unwrap_or_default();
        let message = format!("the next attempt begins at {at}; {why}");
        // The next pass comes after [`INITIAL_BACKOFF`] at the latest, since somebody may change the clock.
        return (
            BackupStep::Wait(Blocker { reason: Reason::BackupRetried, message }),
            elapsed(now, at).min(INITIAL_BACKOFF),
        );
    }
    let asked_for = backup.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0);
    let waited = elapsed(asked_for, now);
    match (missing(backup, observed), &observed.cluster) {
        (Some(why), _) if waited >= backup.spec.template.deadline() => (BackupStep::Abandon { why, again: None }, SOON),
        (Some(why), _) if is_ours_to_give_up(why.reason) && waited >= TIMEOUT => {
            (BackupStep::Abandon { why, again: None }, SOON)
        }
        (None, Some(cluster)) => {
            let asked = cluster.brokers.keys().cloned().collect();
            (BackupStep::Begin { attempt: status.attempt + 1, asked }, Duration::ZERO)
        }
        (why, _) => (BackupStep::Wait(why.unwrap_or_else(|| no_cluster(backup))), SOON),
    }
}

/// Does the backup fail if this problem lasts longer than [`TIMEOUT`]? Other problems, such as a missing quorum, may
/// last until the deadline.
fn is_ours_to_give_up(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::ClusterMissing
            | Reason::SnapshotsNotInstalled
            | Reason::SnapshotClassMissing
            | Reason::ArchiveMissing
            | Reason::Superseded
    )
}

fn no_cluster(backup: &MessageQueueBackup) -> Blocker {
    let message = format!("there is no MessageQueueCluster {} in this namespace: create it", backup.spec.cluster.name);
    Blocker { reason: Reason::ClusterMissing, message }
}

fn missing(backup: &MessageQueueBackup, observed: &ObservedBackup) -> Option<Blocker> {
    let blocker = |reason, message: String| Some(Blocker { reason, message });
    let Some(cluster) = &observed.cluster else { return Some(no_cluster(backup)) };
    if observed.not_installed {
        let message = "the API server knows no VolumeSnapshots: install the snapshot CRDs and the snapshot-controller, or use method Archive";
        return blocker(Reason::SnapshotsNotInstalled, message.into());
    }
    let lack = match &observed.writer {
        Some(writer) => writer.leader.as_ref().err().cloned(),
        None => {
            let mixed = observed.classes.mixed().filter(|_| cluster.storage_class.is_some());
            mixed.or_else(|| observed.classes.why_unsupported(backup))
        }
    };
    if lack.is_some() {
        return lack;
    }
    if cluster.hibernated {
        return blocker(Reason::Hibernated, "the cluster is hibernated: set its spec.hibernate to false".into());
    }
    if cluster.paused {
        return blocker(Reason::Paused, "the cluster is paused: set its spec.paused to false".into());
    }
    if let Some(other) = &observed.goes_first {
        return blocker(Reason::OtherBackup, format!("backup {other} of the same cluster has to end first"));
    }
    if cluster.quorum_member().is_none() {
        return cluster
            .stands_aside
            .clone()
            .or_else(|| blocker(Reason::QuorumLost, "no broker reports a quorum".into()));
    }
    None
}

fn too_late(backup: &MessageQueueBackup, status: &MessageQueueBackupStatus) -> Blocker {
    let slow: Vec<String> = status.snapshots.iter().filter(|s| !s.ready_to_use).map(state_of).collect();
    let what = if slow.is_empty() { "the brokers did not complete the barrier".into() } else { slow.join("; ") };
    let message = format!("not complete after {} s: {what}", backup.spec.template.deadline().as_secs());
    Blocker { reason: Reason::DeadlineExceeded, message }
}

pub fn state_of(snapshot: &SnapshotStatus) -> String {
    let so_far = match (&snapshot.error, &snapshot.creation_time) {
        (Some(error), _) if !is_of_storage(error) => error.clone(),
        (Some(error), None) => format!("the storage says: {error}"),
        (Some(error), Some(at)) => format!("taken at {at}, but not ready to use yet; the storage says: {error}"),
        (None, None) => {
            "the storage has not taken it yet; see the logs of the CSI driver and of csi-snapshotter".into()
        }
        (None, Some(at)) => format!("taken at {at}, but not ready to use yet"),
    };
    format!("VolumeSnapshot {} of {}: {so_far}", snapshot.name, snapshot.member)
}

fn cutting(
    backup: &MessageQueueBackup,
    status: &MessageQueueBackupStatus,
    observed: &ObservedBackup,
    now: Timestamp,
) -> (BackupStep, Duration) {
    let silent = status.barrier.as_ref().and_then(|barrier| barrier.silent_since.as_ref()?.parse().ok());
    if silent.is_some_and(|since| elapsed(since, now) >= HOLD) {
        return (abandon(backup, silence(status, observed), now), SOON);
    }
    let found = |snapshot: &SnapshotStatus| observed.snapshots.get(&snapshot.name);
    if let Some(gone) = status.snapshots.iter().find(|s| found(s).is_some_and(|facts| facts.going)) {
        let message = format!("VolumeSnapshot {} was deleted while it was made", gone.name);
        return (abandon(backup, Blocker { reason: Reason::SnapshotFailed, message }, now), SOON);
    }
    let seconds = backup.spec.template.volume_snapshot.error_timeout_seconds;
    let timeout = seconds.map_or(CUT_TIMEOUT, |seconds| Duration::from_secs(seconds.max(1) as u64));
    if let Some(failed) = status.snapshots.iter().find(|snapshot| cannot_be_cut(snapshot, timeout, now)) {
        let message = format!(
            "{}; given up after {} s of errors (volumeSnapshot.errorTimeoutSeconds)",
            state_of(failed),
            timeout.as_secs()
        );
        return (abandon(backup, Blocker { reason: Reason::SnapshotFailed, message }, now), SOON);
    }
    let create: Vec<SnapshotStatus> = status.snapshots.iter().filter(|s| found(s).is_none()).cloned().collect();
    let is_cut = |facts: &SnapshotFacts| match backup.spec.template.volume_snapshot.hold_until {
        HoldUntil::Cut => facts.creation_time.is_some() || facts.ready_to_use,
        HoldUntil::ReadyToUse => facts.ready_to_use,
    };
    if create.is_empty() && status.snapshots.iter().all(|s| found(s).is_some_and(is_cut)) {
        return (BackupStep::Prove, Duration::ZERO);
    }
    let was_rejected = create.iter().any(|snapshot| snapshot.error.is_some());
    (BackupStep::Cut { create }, if was_rejected { SOON } else { HOLDING })
}

/// Has the snapshot had errors for `timeout` without being taken? Once the snapshot is taken, errors
/// do not count: the csi-snapshotter clears them only when the snapshot is ready to use.
fn cannot_be_cut(snapshot: &SnapshotStatus, timeout: Duration, now: Timestamp) -> bool {
    let is_cut = snapshot.creation_time.is_some() || snapshot.ready_to_use;
    let since = snapshot.error_since.as_ref().and_then(|at| at.parse().ok());
    !is_cut && since.is_some_and(|since| elapsed(since, now) >= timeout)
}

/// Explains a failed attempt: a member was silent for longer than its hold lasts. Names the members that are still
/// silent.
fn silence(status: &MessageQueueBackupStatus, observed: &ObservedBackup) -> Blocker {
    let broker = |member: &String| observed.cluster.as_ref().and_then(|cluster| cluster.brokers.get(member));
    let answers = |member: &&String| broker(member).is_some_and(|broker| broker.health.is_some());
    let silent: Vec<&str> =
        status.snapshots.iter().map(|s| &s.member).filter(|m| !answers(m)).map(String::as_str).collect();
    let who = if silent.is_empty() { "a member".into() } else { silent.join(" and ") };
    let message = format!("{who} did not respond for {} s, and its hold has ended meanwhile", HOLD.as_secs());
    Blocker { reason: Reason::HoldEnded, message }
}

fn finishing(
    backup: &MessageQueueBackup,
    status: &MessageQueueBackupStatus,
    observed: &ObservedBackup,
    now: Timestamp,
) -> (BackupStep, Duration) {
    if status.barrier.as_ref().is_some_and(|barrier| barrier.released_at.is_none()) {
        return (BackupStep::Release, HOLDING);
    }
    let is_there = |snapshot: &SnapshotStatus| observed.snapshots.get(&snapshot.name).is_some_and(|facts| !facts.going);
    if let Some(gone) = status.snapshots.iter().find(|snapshot| !is_there(snapshot)) {
        let message = format!("VolumeSnapshot {} was deleted before all were ready to use", gone.name);
        return (abandon(backup, Blocker { reason: Reason::SnapshotFailed, message }, now), SOON);
    }
    // Copying the snapshots may take hours.
    match status.snapshots.iter().find(|snapshot| !snapshot.ready_to_use) {
        None => (BackupStep::Complete, SOON),
        Some(snapshot) => {
            (BackupStep::Await(Blocker { reason: Reason::SnapshotsFinishing, message: state_of(snapshot) }), SOON)
        }
    }
}

pub fn snapshots(
    backup: &MessageQueueBackup,
    cluster: &BackedUpFacts,
    members: &BTreeSet<String>,
) -> Vec<SnapshotStatus> {
    let attempt = backup.status_or_default().attempt;
    let snapshot = |member: &String| SnapshotStatus {
        name: backup.snapshot_name(attempt, member),
        member: member.clone(),
        zone: cluster.brokers.get(member).and_then(|broker| broker.zone.clone()),
        ..SnapshotStatus::default()
    };
    members.iter().map(snapshot).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const CREATED: &str = "2026-11-23T03:00:00Z";

    fn backup(status: Value) -> MessageQueueBackup {
        serde_json::from_value(json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackup",
            "metadata": { "name": "nightly", "namespace": "shop", "uid": "u", "creationTimestamp": CREATED },
            "spec": { "cluster": { "name": "demo" }, "deadlineSeconds": 7200 }, "status": status,
        }))
        .expect("a backup")
    }

    fn at(seconds: i64) -> Timestamp {
        let created: Timestamp = CREATED.parse().expect("a time");
        Timestamp::from_second(created.as_second() + seconds).expect("a time")
    }

    #[test]
    fn the_first_hold_lasts_until_the_backups_deadline() {
        let taking = backup(json!({ "phase": "Barrier", "startedAt": CREATED, "attempt": 1 }));
        let hold = |seconds| match plan(&taking, &ObservedBackup::default(), at(seconds)).step {
            BackupStep::TakeBarrier { hold } => Some(hold.as_secs()),
            _ => None,
        };
        assert_eq!([hold(0), hold(1200), hold(7199), hold(7200)], [Some(7200), Some(6000), Some(1), None]);
    }

    #[test]
    fn a_backup_with_all_snapshots_ready_completes_after_its_deadline() {
        let released = |at: Value| {
            backup(json!({
                "phase": "Finishing", "startedAt": CREATED, "attempt": 1,
                "barrier": { "id": "u-1", "releasedAt": at },
                "snapshots": [{ "name": "a", "member": "demo-0-0" }, { "name": "b", "member": "demo-1-0" }],
            }))
        };
        let storage = |ready: [bool; 2]| {
            let facts = |ready_to_use| SnapshotFacts { ready_to_use, ..SnapshotFacts::default() };
            let snapshots = [("a".to_owned(), facts(ready[0])), ("b".to_owned(), facts(ready[1]))].into();
            ObservedBackup { snapshots, ..ObservedBackup::default() }
        };
        let late = at(4 * 3600);
        assert_eq!(plan(&released(Value::Null), &storage([true; 2]), late).step, BackupStep::Release);
        assert_eq!(plan(&released(json!(CREATED)), &storage([true; 2]), late).step, BackupStep::Complete);
        assert!(matches!(plan(&released(json!(CREATED)), &storage([true, false]), at(60)).step, BackupStep::Await(_)));
        match plan(&released(json!(CREATED)), &storage([true, false]), late).step {
            BackupStep::Abandon { why, again: None } => {
                assert_eq!(why.reason, Reason::DeadlineExceeded);
                assert!(why.message.contains("VolumeSnapshot b") && !why.message.contains("VolumeSnapshot a"));
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_snapshot_error_fails_the_attempt_only_after_five_minutes() {
        let step = |phase: &str, hold_until: HoldUntil, since: Option<i64>, cut: bool, now: i64| {
            let since = since.map(|seconds| at(seconds).to_string());
            let snapshot = json!({ "name": "a", "member": "demo-0-0", "error": "no such pool", "errorSince": since });
            let mut backup =
                backup(json!({ "phase": phase, "startedAt": CREATED, "attempt": 1, "snapshots": [snapshot] }));
            backup.spec.template.volume_snapshot.hold_until = hold_until;
            let creation_time = cut.then(|| CREATED.to_owned());
            let facts = SnapshotFacts { error: Some("no such pool".into()), creation_time, ..SnapshotFacts::default() };
            let observed = ObservedBackup { snapshots: [("a".to_owned(), facts)].into(), ..ObservedBackup::default() };
            plan(&backup, &observed, at(now)).step
        };
        let waits = |step: BackupStep| matches!(step, BackupStep::Cut { .. } | BackupStep::Await(_));
        assert!(waits(step("Cutting", HoldUntil::Cut, None, false, 1900)), "it is new");
        assert!(waits(step("Cutting", HoldUntil::Cut, Some(1800), false, 2000)), "three calls may have timed out");
        match step("Cutting", HoldUntil::Cut, Some(1800), false, 2100) {
            BackupStep::Abandon { why, again: Some(_) } => {
                assert!(why.message.contains("no such pool"), "{}", why.message)
            }
            other => panic!("{other:?}"),
        }
        // Once the snapshot is taken, an error does not count: it stays in the status until the snapshot is ready to
        // use.
        assert!(waits(step("Cutting", HoldUntil::ReadyToUse, Some(10), true, 7100)));
        assert!(waits(step("Finishing", HoldUntil::Cut, Some(10), true, 7100)));
        match step("Finishing", HoldUntil::Cut, Some(10), true, 7200) {
            BackupStep::Abandon { why, again: None } => {
                assert_eq!(why.reason, Reason::DeadlineExceeded);
                assert!(why.message.contains("the storage says: no such pool"), "{}", why.message);
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn retries_are_spread_over_the_time_until_the_deadline() {
        let table = [
            // deadline, retries, failed attempts, seconds since the backup began, the next attempt
            (3600, 2, 1, 10, Some(70)),
            (3600, 2, 2, 80, Some(680)),
            (3600, 2, 3, 700, None),
            (3600, 0, 1, 10, None),
            (3600, 5, 3, 700, Some(700 + 2900 / 4)),
            (60, 2, 1, 0, Some(20)),
            (60, 2, 2, 30, Some(45)),
            (60, 2, 1, 60, None),
        ];
        for (deadline, retries, attempt, seconds, expected) in table {
            let mut backup = backup(json!({ "phase": "Barrier", "startedAt": CREATED, "attempt": attempt }));
            backup.spec.template.deadline_seconds = deadline;
            backup.spec.template.retries = retries;
            let found = next_try(&backup, at(seconds)).map(|next| next.as_second() - at(0).as_second());
            assert_eq!(found, expected, "{deadline} {retries} {attempt} {seconds}");
        }
    }

    #[test]
    fn a_backup_does_not_time_out_when_the_operators_clock_is_behind() {
        // Nothing that the backup needs exists.
        let pending = backup(json!({}));
        assert!(matches!(plan(&pending, &ObservedBackup::default(), at(-9000)).step, BackupStep::Wait(_)));
        assert!(matches!(plan(&pending, &ObservedBackup::default(), at(61)).step, BackupStep::Abandon { .. }));
        let taking = backup(json!({ "phase": "Barrier", "startedAt": CREATED, "attempt": 1 }));
        assert!(matches!(plan(&taking, &ObservedBackup::default(), at(-9000)).step, BackupStep::TakeBarrier { .. }));

        let snapshots = json!([{ "name": "a", "member": "demo-0-0" }]);
        let cutting = backup(json!({ "phase": "Cutting", "startedAt": CREATED, "attempt": 1, "snapshots": snapshots }));
        let error = SnapshotFacts { error: Some("busy".into()), error_at: Some(at(0)), ..SnapshotFacts::default() };
        let observed = ObservedBackup { snapshots: [("a".to_owned(), error)].into(), ..ObservedBackup::default() };
        assert!(matches!(plan(&cutting, &observed, at(-9000)).step, BackupStep::Cut { .. }));
        assert!(matches!(plan(&cutting, &observed, at(301)).step, BackupStep::Abandon { .. }));
    }

    #[test]
    fn an_attempt_fails_if_a_snapshot_is_deleted_although_it_was_ready() {
        let going = || Some(SnapshotFacts { ready_to_use: true, going: true, ..SnapshotFacts::default() });
        for (phase, facts) in [("Cutting", going()), ("Finishing", going()), ("Finishing", None)] {
            let recorded = json!([{ "name": "a", "member": "demo-0-0", "readyToUse": true }]);
            let backup = backup(json!({ "phase": phase, "startedAt": CREATED, "attempt": 1, "snapshots": recorded }));
            let snapshots = facts.into_iter().map(|facts| ("a".to_owned(), facts)).collect();
            match plan(&backup, &ObservedBackup { snapshots, ..ObservedBackup::default() }, at(10)).step {
                BackupStep::Abandon { why, again: Some(_) } => assert_eq!(why.reason, Reason::SnapshotFailed),
                other => panic!("{phase}: {other:?}"),
            }
        }
    }
}
