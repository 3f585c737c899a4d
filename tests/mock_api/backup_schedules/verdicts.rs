//! What a schedule says of backups that no longer exist.

use http::Method;

use super::*;

/// BackupHealthy and BackupVerified.
fn verdicts(world: &World) -> [String; 2] {
    let of = |type_| status(world).conditions.into_iter().find(|it| it.type_ == type_).expect("a condition").reason;
    ["BackupHealthy", "BackupVerified"].map(of)
}

/// Makes the next backup. Returns its path.
async fn next_day(world: &World, phase: &str, verification: Value) -> String {
    world.seconds.fetch_add(DAY, Ordering::Relaxed);
    pass(world).await;
    end_backups(world, phase);
    let path = world.api.below(BACKUPS).pop().expect("a backup");
    world.api.change(&path, |backup| backup["status"]["verification"] = verification);
    path
}

fn ended(world: &World, result: &str) -> Value {
    json!({ "result": result, "cluster": "v", "startedAt": world.now(), "endedAt": world.now() })
}

async fn with_a_good_backup() -> World {
    let world = world(json!({ "retention": { "count": 2 }, "failedHistoryLimit": 0, "verification": {} })).await;
    next_day(&world, "Completed", ended(&world, "Verified")).await;
    pass(&world).await;
    world
}

#[tokio::test]
async fn a_bad_verdict_outlives_its_backup_until_a_later_one_is_good() {
    let world = with_a_good_backup().await;
    for (phase, result, expected) in [
        ("Failed", None, ["BackupFailed", "Verified"]),
        ("Completed", Some("Damaged"), ["BackupDamaged", "BackupDamaged"]),
        ("Failed", None, ["BackupFailed", "BackupDamaged"]),
        ("Completed", Some("Verified"), ["BackupCompleted", "Verified"]),
    ] {
        let path = next_day(&world, phase, result.map_or(Value::Null, |it| ended(&world, it))).await;
        for _ in 0..3 {
            pass(&world).await;
        }
        assert_eq!(verdicts(&world), expected);
        assert_eq!(world.api.get(&path).is_some(), result == Some("Verified"));
    }
}

#[tokio::test]
async fn a_damaged_backup_is_deleted_only_after_its_verdict_is_written() {
    let world = with_a_good_backup().await;
    let path = next_day(&world, "Completed", ended(&world, "Damaged")).await;
    world.api.refuse(Method::PATCH, "/status", 500, "the operator has ended", 1);
    let result = messagequeuebackupschedule::reconcile(Arc::new(schedule(&world)), world.ctx.clone()).await;
    assert!(result.is_err() && world.api.get(&path).is_some());
    pass(&world).await;
    pass(&world).await;
    world.seconds.fetch_add(2 * DAY, Ordering::Relaxed);
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::BackupHealthy), ("False".into(), "BackupDamaged".into()));
    assert_eq!(world.condition(ConditionType::BackupVerified), ("False".into(), "BackupDamaged".into()));
}

#[tokio::test]
async fn backups_whose_verifications_wait_do_not_pile_up() {
    let world = with_a_good_backup().await;
    for _ in 0..6 {
        let waits = json!({ "cluster": "", "startedAt": world.now(), "message": "waiting: for a repair" });
        next_day(&world, "Completed", waits).await;
        pass(&world).await;
    }
    assert_eq!(names(&world).len(), 3, "the verified one, and the newest two");
    assert!(status(&world).conditions[0].message.ends_with("is waiting: for a repair"));
}
