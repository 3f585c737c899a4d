//! Files that brokers hold for a backup that no longer exists.

use super::*;

#[tokio::test]
async fn holds_of_a_deleted_backup_are_released() {
    let world = world().await;
    create(&world, "first", json!({}));
    world.api.change(BACKUP, |backup| backup["metadata"]["uid"] = json!("0b6f2f4e-8f0e-4c3c-9d0a-2f4be1f0c7aa"));
    until(&world, BackupPhase::Cutting).await;
    world.brokers.hold("demo-0-0", "monday-1");
    world.seconds.fetch_add(60, Ordering::Relaxed);
    world.pass().await.expect("a pass");
    assert_eq!(world.brokers.holds().len(), 3, "the backup is at work");

    // Delete the backup after the operator that took the barrier has ended. Then only the cluster's passes can release
    // the holds.
    world.api.remove(BACKUP);
    world.seconds.fetch_add(60, Ordering::Relaxed);
    world.pass().await.expect("a pass");
    let held: Vec<(String, BTreeSet<String>)> = world.brokers.holds().into_iter().collect();
    assert_eq!(held, [("demo-0-0".to_owned(), BTreeSet::from(["monday-1".to_owned()]))]);
}
