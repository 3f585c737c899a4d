//! Verifications take turns, and make way for repairs.

use holdfast::api::v1alpha1::{RequestKind, VerificationResult, VerificationStatus};

use super::*;

const QUOTA: &str = "exceeded quota: storage, requested: requests.storage=10Gi";

fn completed(world: &World, name: &str) {
    create(world, name, json!({ "verification": { "deadlineSeconds": 600 } }));
    let status = json!({ "phase": "Completed", "completedAt": world.now() });
    world.api.change(&BACKUP.replace("first", name), |backup| backup["status"] = status);
    world.seconds.fetch_add(1, Ordering::Relaxed);
}

fn verification(world: &World, name: &str) -> VerificationStatus {
    backup(world, name).status_or_default().verification.expect("a verification")
}

/// Runs passes over these backups. Returns those that have a cluster then.
async fn verifying<'a>(world: &World, names: &[&'a str]) -> Vec<&'a str> {
    for name in names.repeat(4) {
        step_of(world, name).await;
    }
    let path = |name: &str| CLUSTER.replace("demo", &backup(world, name).verification_cluster());
    names.iter().copied().filter(|name| world.api.get(&path(name)).is_some()).collect()
}

#[tokio::test]
async fn one_backup_is_verified_at_a_time_and_the_wait_does_not_count() {
    let world = world().await;
    completed(&world, "older");
    completed(&world, "newer");
    assert_eq!(verifying(&world, &["newer", "older"]).await, ["older"]);
    let said = verification(&world, "newer").message;
    assert_eq!(said.as_deref(), Some("waiting: the verification of backup older goes first"));
    world.seconds.fetch_add(600, Ordering::Relaxed);
    assert_eq!(verifying(&world, &["newer", "older"]).await, ["newer"]);
    let results = ["older", "newer"].map(|name| verification(&world, name).result);
    assert_eq!(results, [VerificationResult::Failed, VerificationResult::Running]);
}

#[tokio::test]
async fn of_two_verifications_that_have_begun_the_later_one_makes_way() {
    let world = world().await;
    for name in ["a", "b"] {
        completed(&world, name);
        let begun = json!({ "cluster": backup(&world, name).verification_cluster(), "startedAt": world.now() });
        world.api.change(&BACKUP.replace("first", name), |backup| backup["status"]["verification"] = begun);
    }
    assert_eq!(verifying(&world, &["b", "a"]).await, ["a"]);
}

#[tokio::test]
async fn a_verification_makes_way_for_a_replacement_and_names_the_quota() {
    let world = world().await;
    completed(&world, "first");
    assert_eq!(verifying(&world, &["first"]).await, ["first"]);
    crate::restart_requests::ask(&world, RequestKind::ReplaceMember, "demo-1-0");
    for _ in 0..4 {
        world.pass().await.expect("a pass");
    }
    assert!(verifying(&world, &["first"]).await.is_empty());

    let set = world.api.get(&format!("{SETS}demo-3")).expect("the successor");
    world.api.put(
        "/api/v1/namespaces/shop/events/refused",
        json!({
            "metadata": { "name": "refused" }, "involvedObject": { "uid": set["metadata"]["uid"] },
            "type": "Warning", "reason": "FailedCreate", "message": QUOTA,
        }),
    );
    world.pass().await.expect("a pass");
    world.seconds.fetch_add(3600, Ordering::Relaxed);
    assert!(verifying(&world, &["first"]).await.is_empty());
    assert!(verification(&world, "first").message.is_some_and(|it| it.contains(QUOTA)), "{:#?}", status(&world));

    world.run(20).await;
    assert_eq!(verifying(&world, &["first"]).await, ["first"]);
}

#[tokio::test]
async fn a_spec_that_exceeds_the_quota_holds_verifications_up_only_for_a_while() {
    let world = world().await;
    completed(&world, "first");
    let stalled = json!({
        "type": "Stalled", "status": "True", "reason": "x", "message": QUOTA, "lastTransitionTime": world.now(),
    });
    world.api.change(CLUSTER, |cluster| cluster["status"]["conditions"] = json!([stalled]));
    assert!(verifying(&world, &["first"]).await.is_empty());
    world.seconds.fetch_add(600, Ordering::Relaxed);
    assert_eq!(verifying(&world, &["first"]).await, ["first"]);
}

#[tokio::test]
async fn a_backup_that_has_lost_its_snapshots_gives_up_its_turn() {
    let world = world().await;
    completed(&world, "first");
    completed(&world, "second");
    assert_eq!(verifying(&world, &["first", "second"]).await, ["first"]);
    world
        .api
        .change(BACKUP, |backup| backup["status"]["snapshots"] = json!([{ "name": "gone", "member": "demo-0-0" }]));
    assert_eq!(verifying(&world, &["first", "second"]).await, ["second"]);
    assert_eq!((status(&world).phase, reason(&world).as_str()), (BackupPhase::Failed, "SnapshotMissing"));
}
