//! When a restore waits, and when it fails.

use serde_json::{Value, json};

use super::{super::observe::TargetFacts, *};
use crate::resources::volume_snapshot_checks::SourceSnapshot;

const CREATED: &str = "2026-11-23T03:00:00Z";

fn restore(status: Value) -> MessageQueueRestore {
    serde_json::from_value(json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueRestore",
        "metadata": { "name": "monday", "uid": "u", "creationTimestamp": CREATED },
        "spec": {
            "cluster": { "name": "demo" }, "from": { "backup": { "name": "nightly" } },
            "queue": { "name": "orders", "newName": "orders-monday" },
        },
        "status": status,
    }))
    .expect("a restore")
}

/// The cluster exists, but neither the backup nor a Job does.
fn without_backup() -> ObservedRestore {
    let built = Err(Blocker { reason: Reason::InvalidSpec, message: "its spec is invalid".into() });
    ObservedRestore {
        cluster: Some(TargetFacts { built, unavailable: None }),
        copies: Err(Blocker { reason: Reason::BackupMissing, message: "there is none".into() }),
        archive: None,
        loaders: Default::default(),
    }
}

fn step(restore: &MessageQueueRestore, observed: &ObservedRestore, now: &str) -> RestoreStep {
    plan(restore, observed, now.parse().expect("a time")).step
}

#[test]
fn a_restore_does_not_time_out_when_the_operators_clock_is_behind() {
    let (restore, observed) = (restore(Value::Null), without_backup());
    assert!(matches!(step(&restore, &observed, "2026-11-22T03:00:00Z"), RestoreStep::Wait(_)));
    assert!(matches!(step(&restore, &observed, "2026-11-23T03:00:59Z"), RestoreStep::Wait(_)));
    assert!(matches!(step(&restore, &observed, "2026-11-23T03:01:00Z"), RestoreStep::GiveUp(_)));
}

#[test]
fn a_half_finished_restore_fails_if_its_backup_or_its_cluster_is_deleted() {
    let snapshots = json!([{ "name": "a", "state": "Done" }, { "name": "b", "state": "Reading" }]);
    let restore = restore(json!({ "phase": "Restoring", "snapshots": snapshots }));
    let without_cluster = ObservedRestore { cluster: None, ..without_backup() };
    for (observed, reason) in [(without_backup(), Reason::NotRestorable), (without_cluster, Reason::ClusterMissing)] {
        match step(&restore, &observed, CREATED) {
            RestoreStep::GiveUp(why) => assert_eq!(why.reason, reason),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn partial_data_is_removed_once_no_pod_sends_more_or_after_a_minute() {
    let failure = json!({ "reason": "DeadlineExceeded", "message": "too late", "at": CREATED });
    let (restore, mut observed) = (restore(json!({ "phase": "CleaningUp", "failure": failure })), without_backup());
    assert!(matches!(step(&restore, &observed, CREATED), RestoreStep::Abandon(_)));
    observed.loaders.running.insert("monday-loader".into());
    assert_eq!(step(&restore, &observed, "2026-11-23T03:00:59Z"), RestoreStep::Await);
    assert!(matches!(step(&restore, &observed, "2026-11-23T03:01:00Z"), RestoreStep::Abandon(_)));
}

#[test]
fn snapshots_of_unknown_members_are_tried_one_at_a_time() {
    let mut copies = BackupSnapshots::default();
    copies.source.snapshots.extend(["a", "b"].map(|name| SourceSnapshot { name: name.into(), restore_size: None }));
    let reading = |name: &str| SnapshotReading { name: name.into(), ..SnapshotReading::default() };
    assert_eq!(choose(&copies, &[]), [reading("a")]);
    let tried = SnapshotReading { state: ReadingState::Unusable, ..reading("a") };
    assert_eq!(choose(&copies, &[tried]), [reading("b")]);
}
