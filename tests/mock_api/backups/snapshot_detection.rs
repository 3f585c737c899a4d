//! How soon the operator learns that the storage has taken the snapshots.

use super::*;

const CONTENTS: &str = "/apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents";

/// The driver's sidecar reports in the VolumeSnapshotContent that the snapshot is taken. The snapshot-controller copies
/// the report to the VolumeSnapshot later.
fn driver_reports(world: &World, of_uid: impl Fn(&str) -> String) {
    for path in world.api.below(&format!("{SNAPSHOTS}/")) {
        let snapshot = world.api.get(&path).expect("a snapshot");
        let uid = snapshot["metadata"]["uid"].as_str().expect("a uid");
        let name = format!("snapcontent-{uid}");
        world.api.put(&format!("{CONTENTS}/{name}"), json!({
            "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshotContent", "metadata": { "name": name },
            "spec": { "volumeSnapshotRef": { "uid": of_uid(uid) } },
            "status": { "creationTime": 1_800_000_000_250_000_000_i64, "readyToUse": false },
        }));
    }
}

#[tokio::test]
async fn holds_end_once_the_snapshot_contents_report_the_cut() {
    let world = cutting().await;
    driver_reports(&world, |_| "another".into());
    step(&world).await;
    assert_eq!(status(&world).phase, BackupPhase::Cutting, "the contents of other snapshots prove nothing");
    driver_reports(&world, str::to_owned);
    until(&world, BackupPhase::Finishing).await;
    step(&world).await;
    assert_eq!(world.brokers.holds().len(), 0);
    assert_eq!(status(&world).snapshots[0].creation_time.as_deref(), Some("2027-01-15T08:00:00.25Z"));
    storage_cuts(&world, true);
    until(&world, BackupPhase::Completed).await;
}
